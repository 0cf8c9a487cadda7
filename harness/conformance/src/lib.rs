//! Conformance: sends the same cases to every target and compares the answers with those of a live reference.
//!
//! - [`case`]: the case files (`compat/cases`, format in its README)
//! - `later`: adapts the cases of 1.x to 2.x and 3.x
//! - `group`: endpoint and group of parameters of a case
//! - `recording`: recorded answers of real servers (`compat/recordings`)
//! - `answer`: the compared parts of an answer
//! - `normal`: placeholders for addresses and for values that differ between any two servers
//! - `compare`: the differences between two answers, by level
//! - [`logins`]: servers at which callers must log in
//! - `meaning`: decides whether a client would notice a difference
//! - `place`: addresses of the server, and ports for health checks
//! - `play`: sends the cases of a sequence to one target
//! - `taken`: texts of earlier answers in later requests
//! - `raw`: cases of raw bytes, and conversations on their connections; `grpc`: those of gRPC clients
//! - `runner`: runs reference and subjects side by side
//! - `verdict`: the expected answer of a case and the verdict
//! - [`session`]: the whole run, including the start and end of servers
//! - `visit`: puts a running server back as it was; `confined`: the cases that a server with data gets
//! - [`own`]: the cases of a user's files; [`expect`]: what such a case may demand; `own_secrets`: what must be masked of it
//! - `needs`: the earlier cases that one relies on; `script`: the commands that show a difference again
//! - `record`: new recordings
//! - `clients`: conformance as official SDKs see it
//! - [`random`]: random sequences on a reference and a subject; differences are shrunk to cases
//! - [`members`]: the cases about requests between the members of a mixed cluster
//! - `difference`: the expected differences (`compat/differences.toml`)
//! - `hole`: known security holes
//! - [`verify`]: compares what the nodes of running clusters serve
//! - `kept`: required answers where Tandem differs on purpose

pub mod answer;
pub mod case;
pub mod clients;
pub mod compare;
mod confined;
#[cfg(test)]
mod data_tests;
pub mod difference;
pub mod expect;
pub(crate) mod group;
mod grpc;
pub mod hole;
pub mod kept;
mod later;
pub mod logins;
pub(crate) mod meaning;
pub mod members;
pub mod needs;
pub mod normal;
pub mod own;
mod own_secrets;
pub mod place;
pub mod play;
pub mod random;
pub(crate) mod raw;
pub mod record;
pub mod recording;
pub mod runner;
#[cfg(test)]
mod runner_tests;
mod script;
pub mod session;
mod taken;
pub mod verdict;
pub mod verify;
pub mod visit;
