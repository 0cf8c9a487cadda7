//! Endpoints for members. Other callers are answered as well, because an official member behind address translation
//! looks like one. Their messages count only if the member concerned confirms them
//! (`Caller::Member`).
//!
//! # Layout
//! - `distro`: `DistroController`, instance lists and their checksums
//! - `tandem`: changes and beats of other Tandem nodes
//! - `report`: what a member says of itself
//! - `profile`: the settings that members compare
//! - `config`: changes of configurations in a shared database
//! - `connection`: whether a gRPC client is connected
//! - `health_report`: health of persistent instances
//! - `before_jraft`: `RaftController`, the consensus protocol before 1.4

use super::routes::{Family, Route};

pub(crate) mod before_jraft;
pub mod config;
mod connection;
pub(crate) mod distro;
pub(crate) mod health_report;
mod profile;
pub(crate) mod report;
mod tandem;

/// The endpoints.
pub fn routes() -> Vec<Route> {
    [
        Family::NamingV1.of([distro::routes(), tandem::routes(), health_report::routes()]),
        Family::ConfigV1.of([config::routes()]),
        Family::Plain.of([report::routes(), profile::routes(), connection::routes()]),
        before_jraft::routes(),
    ]
    .concat()
}
