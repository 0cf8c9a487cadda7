//! Fault scenarios: runs one at a cluster, and judges its history.
//!
//! - [`scenario`]: a scenario's file, and the engine that runs it
//! - `workload`: the simulated clients and observers that write the history
//! - [`check`]: the checks, each a pure function of a history

pub mod check;
pub mod scenario;
mod workload;
