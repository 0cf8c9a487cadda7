//! The node itself and its cluster, for operators and their tools.
//!
//! # Layout
//! - `probes`, `actuator`: health and metrics; `state`: the version and settings of the node; `notices`: texts for the official console
//! - `members`: the member list, and commands for it; `nacos_1_members`: the same as the naming API of 1.x shows it
//! - `switches`, `naming_figures`: the run-time settings and the counts of naming
//! - `loader`: moves gRPC clients between nodes; `log_level`: the level of the log
//! - `report`, `backup`: what the commands of `tandem-server` ask for

pub(crate) mod actuator;
pub(crate) mod backup;
pub(crate) mod loader;
pub(crate) mod log_level;
pub(crate) mod members;
pub(crate) mod nacos_1_members;
pub(crate) mod naming_figures;
pub(crate) mod notices;
pub(crate) mod probes;
pub(crate) mod report;
pub(crate) mod state;
pub(crate) mod switches;
