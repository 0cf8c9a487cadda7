//! Log and metrics of a node.
//!
//! # Layout
//! - [`logs`]: structured log on standard output
//! - [`metrics`]: figures for Prometheus
//! - `process`: figures of the process

mod log_targets;
pub mod logs;
pub mod metrics;
mod process;
