//! Services and their instances: the state that is served, replicated and pushed. This module knows neither peers nor
//! HTTP.
//!
//! # Layout
//! - [`registry`]: all services; every change goes through it
//! - [`changes`]: notifies subscribers of changes, without a queue that can grow
//! - [`clients`]: the table of connected clients, whose instances the services list
//! - [`model`]: services and instances as data, with the rules for valid values
//! - [`mod@write`]: changes by clients, operators and the consensus group
//! - [`read`]: answers to clients and to the console
//! - [`expiry`]: removes instances without beats, and services without instances
//! - [`push`]: sends changes to subscribers by UDP
//! - [`health_check`]: active checks of persistent instances
//! - [`datum`]: keys and JSON values of what members exchange about a service
//! - [`switches`], [`switch_entries`]: settings that operators change at run time
//! - [`json`]: writes and reads JSON as official nodes do; [`error`]: why an operation was refused

pub mod changes;
pub mod clients;
pub mod datum;
pub mod error;
pub mod expiry;
pub mod health_check;
pub mod json;
pub mod model;
pub mod push;
pub mod read;
pub mod registry;
pub mod switch_entries;
pub mod switches;
pub mod write;
