//! The routes by which operators and their tools see and change the node and its cluster.
//!
//! In `/v1`, everybody may read. Changes and backups need an operator ([`Caller::Operator`]).

use tandem_node::command_api::{BACKUP, CLIENTS, IDENTITY, STATUS};

use super::ADMIN;
use crate::handlers::node::{
    actuator, backup, loader, log_level, members, nacos_1_members, naming_figures, notices, probes, report, state,
    switches,
};
use crate::route::{Caller, Endpoints, Family, Resource, Route};

const SWITCHES: Resource = Resource::Named(tandem_auth::resource::SWITCHES);

/// An operation of the official `OperatorController`, which has two prefixes in `/v1` and in `/v2`.
macro_rules! of_operator {
    ($function:path: $($api:ident $method:literal $version:literal $path:literal),+) => {
        operation!($function: $(
            $api $method concat!($version, "/ns/operator", $path),
            $api $method concat!($version, "/ns/ops", $path)
        ),+)
    };
}

pub(super) fn all() -> Vec<Route> {
    let commands = commands().into_iter().map(|endpoints| endpoints.meant_for(Caller::Operator));
    Family::Plain.of(health().into_iter().chain(naming_state()).chain(cluster_state()).chain(commands))
}

fn health() -> Vec<Endpoints> {
    vec![
        operation!(probes::liveness:
            V1 "GET" "/v1/console/health/liveness", V2 "GET" "/v2/console/health/liveness",
            V3Console "GET" "/v3/console/health/liveness", V3 "GET" "/v3/admin/core/state/liveness"),
        // The maintainer client 3.1.0 asks at `/v3/admin/core/ops`.
        operation!(probes::readiness:
            V1 "GET" "/v1/console/health/readiness", V2 "GET" "/v2/console/health/readiness",
            V3Console "GET" "/v3/console/health/readiness", V3 "GET" "/v3/admin/core/state/readiness",
            V3 "GET" "/v3/admin/core/ops/readiness"),
        operation!(probes::config_health: V1 "GET" "/v1/cs/health"),
        operation!(probes::naming_health: V1 "GET" "/v1/ns/health/server"),
        operation!(state::state:
            V1 "GET" "/v1/console/server/state", V3 "GET" "/v3/admin/core/state", V3Console "GET" "/v3/console/server/state"),
        operation!(notices::announcement: V1 "GET" "/v1/console/server/announcement").unknown_to_1_4(),
        operation!(notices::announcement: V3Console "GET" "/v3/console/server/announcement"),
        operation!(notices::guide: V1 "GET" "/v1/console/server/guide").unknown_to_1_4(),
        operation!(notices::guide: V3Console "GET" "/v3/console/server/guide"),
        operation!(actuator::links: V1 "GET" "/actuator"),
        operation!(actuator::health: V1 "GET" "/actuator/health"),
        operation!(actuator::info: V1 "GET" "/actuator/info"),
        operation!(actuator::prometheus: V1 "GET" "/actuator/prometheus"),
        operation!(report::identity: V1 "GET" IDENTITY),
    ]
}

fn naming_state() -> Vec<Endpoints> {
    vec![
        of_operator!(switches::read: V1 "GET" "/v1" "/switches", V2 "GET" "/v2" "/switches"),
        operation!(switches::read: V3 "GET" "/v3/admin/ns/ops/switches").reads(ADMIN),
        of_operator!(naming_figures::counts: V1 "GET" "/v1" "/metrics", V2 "GET" "/v2" "/metrics"),
        operation!(naming_figures::counts: V3 "GET" "/v3/admin/ns/ops/metrics").reads(ADMIN),
        of_operator!(naming_figures::pushes: V1 "GET" "/v1" "/push/state"),
        of_operator!(nacos_1_members::servers: V1 "GET" "/v1" "/servers"),
        of_operator!(nacos_1_members::owner_of_service: V1 "GET" "/v1" "/distro/server"),
        of_operator!(nacos_1_members::distro_status: V1 "GET" "/v1" "/distro/status"),
        of_operator!(nacos_1_members::server_status: V1 "GET" "/v1" "/server/status"),
        of_operator!(nacos_1_members::old_raft_state: V1 "GET" "/v1" "/cluster/state"),
        of_operator!(log_level::ignore_for_naming: V1 "PUT" "/v1" "/log"),
        operation!(log_level::ignore_for_configs: V1 "PUT" "/v1/cs/ops/log"),
    ]
}

fn cluster_state() -> Vec<Endpoints> {
    vec![
        operation!(members::own: V1 "GET" "/v1/core/cluster/self"),
        operation!(members::own: V2 "GET" "/v2/core/cluster/node/self", V3 "GET" "/v3/admin/core/cluster/node/self")
            .reads(ADMIN),
        operation!(members::list: V1 "GET" "/v1/core/cluster/nodes"),
        operation!(members::list: V2 "GET" "/v2/core/cluster/node/list", V3 "GET" "/v3/admin/core/cluster/node/list")
            .reads(ADMIN),
        operation!(members::addresses: V1 "GET" "/v1/core/cluster/simple/nodes"),
        operation!(members::own_state: V1 "GET" "/v1/core/cluster/health"),
        operation!(members::own_state: V2 "GET" "/v2/core/cluster/node/self/health").reads(ADMIN),
        operation!(members::id_generators: V1 "GET" "/v1/core/ops/idInfo"),
        operation!(members::id_generators: V2 "GET" "/v2/core/ops/ids", V3 "GET" "/v3/admin/core/ops/ids").reads(ADMIN),
        operation!(loader::current: V2 "GET" "/v2/core/loader/current", V3 "GET" "/v3/admin/core/loader/current")
            .reads(ADMIN),
        operation!(loader::cluster: V2 "GET" "/v2/core/loader/cluster", V3 "GET" "/v3/admin/core/loader/cluster")
            .reads(ADMIN),
        operation!(loader::own: V2 "GET" loader::OWN_LOAD).meant_for(Caller::Member).reads(Resource::Everything),
    ]
}

fn commands() -> Vec<Endpoints> {
    vec![
        operation!(report::status: V1 "GET" STATUS).reads(Resource::Everything),
        operation!(report::clients: V1 "GET" CLIENTS).reads(Resource::Everything).reading_all(),
        operation!(backup::backup: V1 "GET" BACKUP).writes(ADMIN),
        of_operator!(switches::set: V1 "PUT" "/v1" "/switches", V2 "PUT" "/v2" "/switches").writes(SWITCHES),
        operation!(switches::set: V3 "PUT" "/v3/admin/ns/ops/switches").writes(SWITCHES),
        operation!(members::switch_lookup: V1 "POST" "/v1/core/cluster/switch/lookup"),
        operation!(members::switch_lookup: V2 "PUT" "/v2/core/cluster/lookup", V3 "PUT" "/v3/admin/core/cluster/lookup")
            .writes(ADMIN),
        operation!(members::leave: V1 "POST" "/v1/core/cluster/server/leave"),
        operation!(members::edit:
            V2 "PUT" "/v2/core/cluster/node/list", V2 "DELETE" "/v2/core/cluster/nodes",
            V3 "PUT" "/v3/admin/core/cluster/node/list")
        .writes(ADMIN),
        operation!(members::maintain_raft: V1 "POST" "/v1/core/ops/raft"),
        operation!(members::maintain_raft: V2 "POST" "/v2/core/ops/raft", V3 "POST" "/v3/admin/core/ops/raft").writes(ADMIN),
        operation!(log_level::of_core_by_parameters: V2 "PUT" "/v1/core/ops/log").writes(ADMIN).unknown_to_1_4(),
        operation!(log_level::of_core: V2 "PUT" "/v2/core/ops/log", V3 "PUT" "/v3/admin/core/ops/log").writes(ADMIN),
        operation!(log_level::of_naming: V3 "PUT" "/v3/admin/ns/ops/log").writes(ADMIN),
        operation!(log_level::of_configs: V3 "PUT" "/v3/admin/cs/ops/log").writes(ADMIN),
        operation!(loader::reload_current: V2 "GET" loader::RELOAD).writes(Resource::Everything),
        operation!(loader::reload_current: V3 "POST" "/v3/admin/core/loader/reloadCurrent").writes(ADMIN),
        operation!(loader::reload_client: V2 "GET" "/v2/core/loader/reloadClient", V3 "POST" "/v3/admin/core/loader/reloadClient")
            .writes(ADMIN),
        operation!(loader::balance:
            V2 "GET" "/v2/core/loader/smartReloadCluster", V3 "POST" "/v3/admin/core/loader/smartReloadCluster")
        .writes(ADMIN),
    ]
}
