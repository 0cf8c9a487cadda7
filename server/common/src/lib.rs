//! What every part of the server needs.
//!
//! # Layout
//! - [`settings`]: settings of the operator
//! - [`compat`]: the version of Nacos that the node stands in for
//! - [`limits`], [`budget`]: limits on everything from outside; resources shared by address; `memory`: how much there is
//! - [`peers`]: the one HTTP client for other members
//! - [`listener`]: accepts connections
//! - [`memo`], [`by_text`]: keep what is derived from data, and from a text; [`name_index`]: searches names by patterns
//! - [`tasks`]: background work
//! - [`telemetry`]: log and metrics
//! - [`clock`]: the clock for timestamps
//! - [`yaml`], [`key_files`]: read YAML; read certificates and keys; [`certificates`]: when those expire
//! - [`java`]: behaviour of Java that is visible on the wire
//! - `simulation`, [`flaw`]: several nodes in one process, and bugs that tests plant; only with the feature
//!   `simulation`

pub mod budget;
pub mod by_text;
pub mod certificates;
pub mod clock;
pub mod compat;
pub mod flaw;
pub mod java;
pub mod key_files;
pub mod limits;
pub mod listener;
pub mod memo;
mod memory;
pub mod name_index;
pub mod peers;
pub mod settings;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod tasks;
pub mod telemetry;
pub mod yaml;
