//! What every part of the server needs.
//!
//! # Layout
//! - [`compat`]: the version of Nacos that the node stands in for
//! - [`limits`], [`budget`]: limits on everything from outside; resources shared by address; `memory`: how much there is
//! - [`peers`]: the one HTTP client for other members
//! - [`listener`]: accepts connections; [`client_address`]: the address of a client behind a proxy
//! - [`memo`], [`by_text`]: keep what is derived from data, and from a text; [`name_index`]: searches names by patterns
//! - [`tasks`]: background work
//! - [`telemetry`]: log and metrics
//! - [`clock`]: the clock for timestamps
//! - [`yaml`], [`key_files`]: read YAML; read certificates and keys; [`certificates`]: when those expire
//! - `simulation`, [`flaw`]: several nodes in one process, and bugs that tests plant; only with the feature
//!   `simulation`

pub mod budget;
pub mod by_text;
pub mod certificates;
pub mod client_address;
pub mod clock;
pub mod compat;
pub mod flaw;
pub mod key_files;
pub mod limits;
pub mod listener;
pub mod memo;
pub mod memory;
pub mod name_index;
pub mod peers;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod tasks;
pub mod telemetry;
pub mod yaml;

/// An invalid setting, which prevents the start. One sentence.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SettingsError(pub String);
