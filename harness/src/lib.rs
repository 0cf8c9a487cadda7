//! The harness: starts real Nacos and Tandem (or any server that claims to be Nacos), drives the same load and API
//! calls at each, and reports the differences in numbers. It judges by the traffic on the wire and never imports the
//! server.
//!
//! This crate is its command line. Each job has a crate of its own in a folder beside this one's source.
//!
//! - [`cli`]: commands and flags
//! - [`compare`]: strings benchmarks, fault scenarios and API cases together
//! - [`run`]: the folder, Ctrl-C, progress and exit code of every command
//! - [`doctor`]: what this machine has; [`compat`]: the folder with cases and recordings
//! - [`results`], [`client`]: the two crates that are meant for other programs

pub use tandem_client as client;
pub use tandem_results as results;

pub mod cli;
pub mod compare;
pub mod compat;
pub mod doctor;
pub mod run;
