//! Endpoints for clients: one file per official controller, and one per large method.
//!
//! # Layout
//! - [`instance`]: `InstanceController`; its beats are in `instance_beat`, its list in `instance_list`, batches of
//!   metadata in `instance_metadata`
//! - [`service`]: `ServiceController`; lists of services and of subscribers are in `service_list`
//! - [`cluster`], [`health`]: health checks of a cluster, health of an instance
//! - [`catalog`]: `CatalogController`, the data of the official console
//! - [`legacy`]: `ApiController`, the paths of clients before 1.0
//! - [`config`]: `ConfigController`; its lists, listeners and archives are in `config_list`, `config_listener` and
//!   `config_transfer` with `config_upload`, former versions and capacities in `config_history`
//! - [`console`]: health and state; [`namespaces`]: `NamespaceController`
//! - [`users`]: `UserController` with the login; [`roles`]: `RoleController` and `PermissionController`

use super::routes::{Family, Route};

pub(crate) mod catalog;
pub(crate) mod cluster;
pub(crate) mod config;
mod config_history;
mod config_list;
pub(super) mod config_listener;
pub(super) mod config_transfer;
mod config_upload;
pub(crate) mod console;
pub(crate) mod health;
pub(crate) mod instance;
pub(super) mod instance_beat;
pub(super) mod instance_list;
pub(super) mod instance_metadata;
pub(crate) mod legacy;
pub(crate) mod namespaces;
pub(crate) mod roles;
pub(crate) mod service;
pub(super) mod service_list;
mod subscribers;
pub(crate) mod users;

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    [
        Family::NamingV1.of([
            instance::routes(),
            service::routes(),
            cluster::routes(),
            health::routes(),
            catalog::routes(),
            legacy::routes(),
        ]),
        Family::ConfigV1.of([
            config::routes(),
            config_history::routes(),
            config_list::routes(),
            config_listener::routes(),
        ]),
        Family::Plain.of([console::routes(), namespaces::routes(), users::routes(), roles::routes()]),
    ]
    .concat()
}
