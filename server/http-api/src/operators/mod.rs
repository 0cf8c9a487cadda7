//! Endpoints for operators and their tools. Everybody may read. Changes and backups need an operator
//! ([`Caller::Operator`](super::routes::Caller::Operator)); [`tandem_cluster::callers`] says which callers count as
//! one.
//!
//! # Layout
//! - [`operator`]: `OperatorController`, switches and figures of naming
//! - [`core_cluster`]: the member list, and commands for the consensus group
//! - [`config_ops`]: upkeep of configurations
//! - [`backup`]: all persistent data in one file
//! - [`report`]: the state of the node for its commands; [`served`]: its configurations for `tandem verify`
//! - [`status_page`]: a read-only page, for nodes without a console
//! - [`actuator`]: health for probes, metrics for Prometheus

use super::routes::{Family, Route};

pub(crate) mod actuator;
pub(crate) mod backup;
pub(crate) mod config_ops;
pub(crate) mod core_cluster;
pub(crate) mod operator;
pub(crate) mod report;
pub(crate) mod served;
pub(crate) mod status_page;

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    [
        Family::NamingV1.of([operator::routes()]),
        Family::ConfigV1.of([config_ops::routes()]),
        Family::Plain.of([
            core_cluster::routes(),
            backup::routes(),
            report::routes(),
            served::routes(),
            status_page::routes(),
            actuator::routes(),
        ]),
    ]
    .concat()
}
