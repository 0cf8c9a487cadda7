//! Instances (compat/spec/naming-api.md §2–§8).
//!
//! Writes follow one of two sets of rules. By those of Nacos 1.4, the pipeline has forwarded a write to the owner of its service, which
//! applies it directly. By those of later versions, the naming service finds the owner itself, and an update is
//! [a layer over the registration](tandem_naming_service::overrides).
//!
//! # Layout
//! - `parameters`: how each API names a service and an instance
//! - `registration`, `heartbeat`: the writes of clients; `update`, `metadata`, `health`: the changes of operators
//! - `query`: the list that clients get; `catalog`: the list for operators; `detail`: one instance

pub(crate) mod catalog;
pub(crate) mod detail;
pub(crate) mod health;
pub(crate) mod heartbeat;
pub(crate) mod metadata;
pub(crate) mod parameters;
pub(crate) mod query;
pub(crate) mod registration;
pub(crate) mod update;
