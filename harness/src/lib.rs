//! The harness: starts real Nacos and Tandem (or any server that claims to be Nacos), drives the same load and API
//! calls at each, and reports the differences in numbers. It judges by the traffic on the wire and never imports the
//! server.
//!
//! # Layout
//! From the top down; a part imports only those below it.
//! - [`cli`]: subcommands and flags
//! - [`doctor`]: checks the machine, and the harness' own checks
//! - `compare`: runs every experiment at every target, alternating
//! - [`report`]: renders `results.json` as Markdown, HTML and JUnit; compares with a baseline
//! - `verify`: compares what the nodes of running clusters serve
//! - [`conformance`]: API cases as data, run live against every target; [`experiment`]: latency, load, capacity
//! - `scenario`: fault scenarios as files, and the engine that runs them
//! - [`check`]: judges a history; `workload`: simulated clients and observers that write it
//! - [`cluster`]: the grammar of targets; starts, breaks and releases clusters
//! - [`history`]: the events of a run; [`results`]: its record
//! - [`client`]: the client of all protocols
//!
//! Helpers: `compat` finds the folder with cases and recordings, `named` gives enums names, `unpacked` opens compressed files, and `spelling` finds the
//! nearest known word.

pub use tandem_client as client;

#[macro_use]
mod named;

pub mod check;
pub mod cli;
pub mod cluster;
pub(crate) mod compare;
mod compat;
pub mod conformance;
pub mod doctor;
pub mod experiment;
pub mod history;
pub mod report;
pub mod results;
pub(crate) mod scenario;
mod verify;
pub mod workload;
