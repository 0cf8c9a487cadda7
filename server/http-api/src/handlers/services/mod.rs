//! Services (compat/spec/naming-api.md §9, §10).
//!
//! # Layout
//! - `manage`: creates, changes and removes a service; `clusters`: the settings of its clusters
//! - `detail`: one service; `lists`: pages of services; `search`: the names of services in all namespaces
//! - `subscribers`, `clients`: who subscribes and registers
//! - `prometheus`: instances as targets for Prometheus

pub(crate) mod clients;
pub(crate) mod clusters;
pub(crate) mod detail;
pub(crate) mod lists;
pub(crate) mod manage;
pub(crate) mod prometheus;
pub(crate) mod search;
pub(crate) mod subscribers;
