//! Log and metrics of a node.
//!
//! # Layout
//! - [`alarm`]: the faults that a node reports
//! - [`audit`]: who did what, in files of their own
//! - [`logs`]: structured log on standard output
//! - [`metrics`]: figures for Prometheus
//! - [`host`], `process`: figures of the host and of the process

pub mod alarm;
pub mod audit;
pub mod host;
pub mod logs;
pub mod metrics;
mod process;
