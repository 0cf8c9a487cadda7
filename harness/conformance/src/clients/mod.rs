//! Conformance as official clients see it: the same script on four SDKs (`compat/clients`) runs against a target, and
//! every step is judged.
//!
//! - [`sdk`]: the clients and the sources of their programs
//! - [`toolchain`]: the tools that each client needs
//! - `install`: installation into the cache, from sources and pinned packages
//! - [`script`]: the steps and the format of the reports
//! - `program`: runs a program
//! - [`pairs`]: choice of the node for writes and of the node for subscriptions
//! - `meeting`: two generations of the Java client find and call each other
//! - `witness`: the harness' own observations: an instance without heartbeats, push counters, leftover instances
//! - [`judge`]: verdicts from reports, without I/O
//! - [`session`]: the whole run

mod install;
pub(crate) mod judge;
mod meeting;
pub(crate) mod pairs;
mod program;
pub(crate) mod script;
pub mod sdk;
pub mod session;
#[cfg(test)]
mod tests;
pub mod toolchain;
mod witness;

pub use install::command;
