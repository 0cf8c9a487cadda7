//! The routes of instances and services.

use tandem_distro::forward_writes::Kind;
use tandem_naming_service::v1::{BEAT, INSTANCE};

use super::ADMIN;
use crate::handlers::instances::{self, health, heartbeat, metadata, registration, update};
use crate::handlers::services::{self, clients, clusters, lists, manage, prometheus, subscribers};
use crate::route::{Caller, Family, Resource, Route};

pub(super) fn all() -> Vec<Route> {
    [instance_writes(), instance_reads(), legacy_paths(), service_routes(), client_routes(), prometheus_routes()]
        .concat()
}

fn instance_writes() -> Vec<Route> {
    let writes = [
        operation!(registration::register:
            V1 "POST" INSTANCE, Nacos14 "POST" "/v1/ns/api", V2 "POST" "/v2/ns/instance", V3 "POST" "/v3/admin/ns/instance")
        .forwarded_as(Kind::Register),
        operation!(registration::register_or_beat: V3Client "POST" "/v3/client/ns/instance"),
        operation!(update::update:
            V1 "PUT" INSTANCE, Nacos14 "PUT" "/v1/ns/api", V2 "PUT" "/v2/ns/instance", V3 "PUT" "/v3/admin/ns/instance")
        .forwarded_as(Kind::Update),
        operation!(update::patch:
            V1 "PATCH" INSTANCE, Nacos14 "PATCH" "/v1/ns/api",
            V2 "PATCH" "/v2/ns/instance", V3 "PUT" "/v3/admin/ns/instance/partial")
        .forwarded(),
        operation!(registration::deregister:
            V1 "DELETE" INSTANCE, Nacos14 "DELETE" "/v1/ns/api", V2 "DELETE" "/v2/ns/instance",
            V3Client "DELETE" "/v3/client/ns/instance", V3 "DELETE" "/v3/admin/ns/instance")
        .forwarded_as(Kind::Deregister),
        operation!(heartbeat::beat: V1 "PUT" BEAT, Nacos14 "PUT" "/v1/ns/api/beat", V2 "PUT" "/v2/ns/instance/beat")
            .forwarded_as(Kind::Beat),
        operation!(metadata::add:
            V1 "PUT" "/v1/ns/instance/metadata/batch", Nacos14 "PUT" "/v1/ns/api/metadata/batch",
            V2 "PUT" "/v2/ns/instance/metadata/batch", V3 "PUT" "/v3/admin/ns/instance/metadata/batch")
        .forwarded(),
        operation!(metadata::remove:
            V1 "DELETE" "/v1/ns/instance/metadata/batch", Nacos14 "DELETE" "/v1/ns/api/metadata/batch",
            V2 "DELETE" "/v2/ns/instance/metadata/batch", V3 "DELETE" "/v3/admin/ns/instance/metadata/batch")
        .forwarded(),
        operation!(health::set:
            V2 "PUT" "/v2/ns/health", V2 "PUT" "/v2/ns/health/instance", V3 "PUT" "/v3/admin/ns/health/instance"),
    ];
    // In `/v1`, official nodes find no name for what this operation changes, so that nobody has the permission.
    let health_in_v1 = operation!(health::set: Nacos14 "PUT" "/v1/ns/health", Nacos14 "PUT" "/v1/ns/health/instance")
        .forwarded()
        .writes(Resource::Named(""));
    Family::Naming.of(writes.map(|endpoints| endpoints.writes(Resource::Service)).into_iter().chain([health_in_v1]))
}

fn instance_reads() -> Vec<Route> {
    Family::Naming.of([
        operation!(instances::detail::detail:
            V1 "GET" INSTANCE, Nacos14 "GET" "/v1/ns/api", V2 "GET" "/v2/ns/instance", V3 "GET" "/v3/admin/ns/instance")
        .reads(Resource::Service),
        operation!(instances::query::query:
            V1 "GET" "/v1/ns/instance/list", Nacos14 "GET" "/v1/ns/api/list",
            V2 "GET" "/v2/ns/instance/list", V3Client "GET" "/v3/client/ns/instance/list")
        .reads(Resource::Service),
        operation!(instances::catalog::list:
            V1 "GET" "/v1/ns/catalog/instances", V2 "GET" "/v2/ns/catalog/instances", V3 "GET" "/v3/admin/ns/instance/list")
        .reads(Resource::Service),
        // Nacos declares this endpoint without a method, which registers it for GET only.
        operation!(health::statuses: V1 "GET" "/v1/ns/instance/statuses", V1 "GET" "/v1/ns/api/statuses")
            .reads(Resource::Everything),
        operation!(health::statuses: V2 "GET" "/v2/ns/instance/statuses/{key}").reads(ADMIN),
    ])
}

/// The paths of clients before 1.0 (compat/spec/naming-api.md §15). Official nodes guard none of these.
fn legacy_paths() -> Vec<Route> {
    Family::Naming.of([
        operation!(instances::query::query_by_dom: Nacos14 "GET" "/v1/ns/api/srvIPXT").reads(Resource::LegacyService),
        operation!(heartbeat::beat_by_dom: Nacos14 "GET" "/v1/ns/api/clientBeat")
            .forwarded_as(Kind::Beat)
            .writes(Resource::LegacyService),
        operation!(services::search::all_names: Nacos14 "GET" "/v1/ns/api/allDomNames")
            .reads(Resource::Everything)
            .reading_all(),
    ])
}

fn service_routes() -> Vec<Route> {
    Family::Naming.of([
        operation!(manage::create: V1 "POST" "/v1/ns/service", V2 "POST" "/v2/ns/service", V3 "POST" "/v3/admin/ns/service")
            .writes(Resource::Service),
        operation!(manage::update: V1 "PUT" "/v1/ns/service", V2 "PUT" "/v2/ns/service", V3 "PUT" "/v3/admin/ns/service")
            .writes(Resource::Service),
        operation!(manage::remove:
            V1 "DELETE" "/v1/ns/service", V2 "DELETE" "/v2/ns/service", V3 "DELETE" "/v3/admin/ns/service")
        .writes(Resource::Service),
        operation!(services::detail::detail:
            V1 "GET" "/v1/ns/service", V2 "GET" "/v2/ns/service", V3 "GET" "/v3/admin/ns/service")
        .reads(Resource::Service),
        operation!(services::detail::catalog_entry: V1 "GET" "/v1/ns/catalog/service").reads(Resource::Service),
        operation!(services::detail::checksum: V1 "PUT" "/v1/ns/service/checksum").reads(Resource::Service),
        operation!(manage::selector_types: V1 "GET" "/v1/ns/service/selector/types").unknown_to_1_4(),
        operation!(manage::selector_types: V3 "GET" "/v3/admin/ns/service/selector/types").reads(Resource::FoundServices),
        operation!(lists::names: V1 "GET" "/v1/ns/service/list", V2 "GET" "/v2/ns/service/list").reads(Resource::Services),
        operation!(lists::catalog: V1 "GET" "/v1/ns/catalog/services", V3 "GET" "/v3/admin/ns/service/list")
            .reads(Resource::Services)
            .checked_first(lists::check_catalog_parameters),
        operation!(services::search::search: V1 "GET" "/v1/ns/service/names").reads(Resource::Services).reading_all(),
        operation!(subscribers::list: V1 "GET" "/v1/ns/service/subscribers")
            .meant_for(Caller::Member)
            .reads(Resource::Service)
            .reading_all(),
        operation!(subscribers::list: V3 "GET" "/v3/admin/ns/service/subscribers").reads(Resource::Service).reading_all(),
        operation!(clusters::update: V1 "PUT" "/v1/ns/cluster", V3 "PUT" "/v3/admin/ns/cluster")
            .writes(Resource::Service)
            .checked_first(clusters::check_parameters),
        operation!(clusters::response_times: V1 "GET" "/v1/ns/catalog/rt/service").reads(Resource::Service),
        operation!(clusters::checker_types: V1 "GET" "/v1/ns/health/checkers").unknown_to_1_4(),
        operation!(clusters::checker_types: V3 "GET" "/v3/admin/ns/health/checkers").reads(Resource::FoundServices),
    ])
}

fn client_routes() -> Vec<Route> {
    let endpoints = [
        operation!(clients::list: V2 "GET" "/v2/ns/client/list", V3 "GET" "/v3/admin/ns/client/list").reads(ADMIN),
        operation!(clients::detail: V2 "GET" "/v2/ns/client", V3 "GET" "/v3/admin/ns/client").reads(ADMIN),
        operation!(clients::published: V2 "GET" "/v2/ns/client/publish/list", V3 "GET" "/v3/admin/ns/client/publish/list")
            .reads(ADMIN),
        operation!(clients::subscribed:
            V2 "GET" "/v2/ns/client/subscribe/list", V3 "GET" "/v3/admin/ns/client/subscribe/list")
        .reads(ADMIN),
        operation!(clients::publishers:
            V2 "GET" "/v2/ns/client/service/publisher/list", V3 "GET" "/v3/admin/ns/client/service/publisher/list")
        .reads(Resource::Service),
        operation!(clients::subscribers:
            V2 "GET" "/v2/ns/client/service/subscriber/list", V3 "GET" "/v3/admin/ns/client/service/subscriber/list")
        .reads(Resource::Service),
        operation!(clients::owner: V1 "GET" "/v1/ns/operator/distro/client", V1 "GET" "/v1/ns/ops/distro/client")
            .reads(ADMIN)
            .unknown_to_1_4(),
        operation!(clients::owner: V3 "GET" "/v3/admin/ns/client/distro").reads(ADMIN),
    ];
    Family::Naming.of(endpoints.map(|endpoints| endpoints.reading_all()))
}

fn prometheus_routes() -> Vec<Route> {
    let targets = operation!(prometheus::targets:
        V2 "GET" "/prometheus",
        V2 "GET" "/prometheus/namespaceId/{namespaceId}",
        V2 "GET" "/prometheus/namespaceId/{namespaceId}/service/{service}");
    Family::Prometheus.of([targets.reads(Resource::FoundServices).reading_all()])
}
