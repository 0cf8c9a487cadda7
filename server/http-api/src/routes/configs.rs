//! The routes of configurations. In `/v1`, many operations share one path, and a parameter selects among them.

use tandem_node::Node;

use super::ADMIN;
use crate::handlers::configs::listeners::{CONFIG_WATCHERS, LABELLED, WATCHER_CONFIGS};
use crate::handlers::configs::{
    capacity, client_metrics, content, detail, export, gray, history, import, listeners, lists, long_poll, upkeep,
    write,
};
use crate::render::Api;
use crate::request::Request;
use crate::route::{Caller, Endpoints, Family, PendingResponse, Resource, Route};

const CONFIGS: &str = "/v1/cs/configs";
const GRAY: &str = "/v3/admin/cs/config/gray";
pub(super) const IMPORT: &str = "/v3/admin/cs/config/import";
pub(super) const CONSOLE_IMPORT: &str = "/v3/console/cs/config/import";

/// The paths at which configurations are published or imported.
pub(super) const TAKING_CONTENTS: [&str; 8] = [
    CONFIGS,
    "/v1/cs/configs/",
    "/v2/cs/config",
    "/v3/admin/cs/config",
    "/v3/console/cs/config",
    IMPORT,
    CONSOLE_IMPORT,
    GRAY,
];

pub(super) fn all() -> Vec<Route> {
    // This endpoint of `/v2` has the parameters, the filters and the response of `/v1`.
    let search_in_v2 = operation!(lists::search: V1 "GET" "/v2/cs/config/searchDetail").reads(Resource::Config);
    let search_in_v2 = search_in_v2.into_iter().map(|route| Route { family: Family::ConfigV1, ..route }).collect();
    [single(), several(), search_in_v2, history_routes(), listener_routes(), operator_routes()].concat()
}

fn single() -> Vec<Route> {
    Family::Config.of([
        Endpoints::new(select_read, [(Api::V1, "GET", CONFIGS)]).reads(Resource::Config),
        Endpoints::new(select_write, [(Api::V1, "POST", CONFIGS)]).writes(Resource::Config),
        Endpoints::new(select_deletion, [(Api::V1, "DELETE", CONFIGS)]).writes(Resource::Config),
        operation!(content::read: V2 "GET" "/v2/cs/config", V3Client "GET" "/v3/client/cs/config")
            .reads(Resource::Config),
        operation!(detail::detail: V3 "GET" "/v3/admin/cs/config").reads(Resource::Config),
        operation!(detail::notes: V1 "GET" "/v1/cs/configs/catalog").reads(Resource::Config),
        operation!(detail::beta: V3 "GET" "/v3/admin/cs/config/beta").reads(Resource::Config),
        operation!(write::publish: V2 "POST" "/v2/cs/config", V3 "POST" "/v3/admin/cs/config").writes(Resource::Config),
        operation!(write::remove: V2 "DELETE" "/v2/cs/config", V3 "DELETE" "/v3/admin/cs/config")
            .writes(Resource::Config),
        operation!(write::describe: V3 "PUT" "/v3/admin/cs/config/metadata").writes(Resource::Config),
        operation!(write::stop_beta: V3 "DELETE" "/v3/admin/cs/config/beta").writes(Resource::Config),
        operation!(gray::publish: V3 "POST" GRAY).writes(Resource::Config),
        operation!(gray::read: V3 "GET" GRAY).reads(Resource::Config),
        operation!(gray::stop: V3 "DELETE" GRAY).writes(Resource::Config),
    ])
}

fn several() -> Vec<Route> {
    Family::Config.of([
        operation!(lists::list: V3 "GET" "/v3/admin/cs/config/list").reads(Resource::Config),
        operation!(lists::of_namespace: V2 "GET" "/v2/cs/history/configs", V3 "GET" "/v3/admin/cs/history/configs")
            .reads(Resource::Configs),
        operation!(lists::of_tenant: V2 "GET" "/v1/cs/history/configs").reads(Resource::FoundConfigs),
        operation!(write::remove_by_ids: V3 "DELETE" "/v3/admin/cs/config/batch").writes(Resource::FoundConfigs),
        operation!(export::export: V3 "GET" "/v3/admin/cs/config/export").reads(Resource::FoundConfigs),
        operation!(import::import: V3 "POST" IMPORT).writes(Resource::Configs),
        operation!(import::clone: V3 "POST" "/v3/admin/cs/config/clone").writes(Resource::Configs),
    ])
}

fn history_routes() -> Vec<Route> {
    Family::Config.of([
        Endpoints::new(select_history, [(Api::V1, "GET", "/v1/cs/history")])
            .reads(Resource::FoundConfigs)
            .checked_first(history::check_parameters),
        operation!(history::previous: V1 "GET" "/v1/cs/history/previous")
            .reads(Resource::FoundConfigs)
            .checked_first(history::check_parameters),
        operation!(history::list: V2 "GET" "/v2/cs/history/list", V3 "GET" "/v3/admin/cs/history/list")
            .reads(Resource::Config),
        operation!(history::entry: V2 "GET" "/v2/cs/history", V3 "GET" "/v3/admin/cs/history").reads(Resource::Config),
        operation!(history::previous: V2 "GET" "/v2/cs/history/previous", V3 "GET" "/v3/admin/cs/history/previous")
            .reads(Resource::Config),
        operation!(history::before_and_after: V2 "GET" "/v2/cs/history/detail").reads(Resource::Config),
    ])
}

fn listener_routes() -> Vec<Route> {
    let for_members = |endpoints: Endpoints| endpoints.meant_for(Caller::Member).reads(Resource::Everything);
    Family::Config.of([
        operation!(long_poll::listen: V1 "POST" "/v1/cs/configs/listener").reads(Resource::Config),
        operation!(listeners::of_config: V1 "GET" "/v1/cs/configs/listener", V3 "GET" "/v3/admin/cs/config/listener")
            .reads(Resource::Config),
        operation!(listeners::of_client: V1 "GET" "/v1/cs/listener", V3 "GET" "/v3/admin/cs/listener")
            .reads(Resource::FoundConfigs),
        for_members(operation!(listeners::own_of_config: V1 "GET" CONFIG_WATCHERS)),
        for_members(operation!(listeners::own_of_client: V1 "GET" WATCHER_CONFIGS)),
        for_members(operation!(listeners::own_labelled: V1 "GET" LABELLED)),
        operation!(client_metrics::of_node: V2 "GET" client_metrics::OF_NODE_IN_V1)
            .reads(Resource::Configs)
            .unknown_to_1_4(),
        operation!(client_metrics::of_cluster: V2 "GET" "/v1/cs/metrics/cluster")
            .reads(Resource::Configs)
            .unknown_to_1_4(),
        operation!(client_metrics::of_node: V3 "GET" client_metrics::OF_NODE_IN_V3).reads(Resource::Configs),
        operation!(client_metrics::of_cluster: V3 "GET" "/v3/admin/cs/metrics/cluster").reads(Resource::Configs),
    ])
}

fn operator_routes() -> Vec<Route> {
    Family::Config.of([
        operation!(capacity::read: V1 "GET" "/v1/cs/capacity").reads(Resource::Config),
        operation!(capacity::read: V3 "GET" "/v3/admin/cs/capacity").reads(Resource::Configs),
        operation!(capacity::set: V1 "POST" "/v1/cs/capacity").writes(Resource::Everything),
        operation!(capacity::set: V3 "POST" "/v3/admin/cs/capacity").writes(ADMIN),
        operation!(upkeep::reload: V1 "POST" "/v1/cs/ops/localCache").meant_for(Caller::Operator),
        operation!(upkeep::reload: V3 "POST" "/v3/admin/cs/ops/localCache").meant_for(Caller::Operator).writes(ADMIN),
        operation!(upkeep::query_derby: V1 "GET" "/v1/cs/ops/derby").reads(Resource::Everything),
        operation!(upkeep::served: V1 "GET" "/v1/core/ops/tandem/configs").reads(Resource::FoundConfigs).reading_all(),
    ])
}

fn is_set(request: &Request, name: &str) -> bool {
    request.params.get(name) == Some("true")
}

/// `GET /v1/cs/configs`
fn select_read<'a>(node: &'a Node, request: &'a Request, api: Api) -> PendingResponse<'a> {
    let selected = match (request.params.get("show"), request.params.get("search")) {
        (Some("all"), _) => handler!(detail::detail),
        (_, Some("accurate" | "blur")) => handler!(lists::search),
        _ if is_set(request, "beta") => handler!(detail::beta),
        _ if is_set(request, "export") || is_set(request, "exportV2") => handler!(export::export),
        _ => handler!(content::read),
    };
    selected(node, request, api)
}

/// `POST /v1/cs/configs`
fn select_write<'a>(node: &'a Node, request: &'a Request, api: Api) -> PendingResponse<'a> {
    let selected = if is_set(request, "import") {
        handler!(import::import)
    } else if is_set(request, "clone") {
        handler!(import::clone)
    } else {
        handler!(write::publish)
    };
    selected(node, request, api)
}

/// `DELETE /v1/cs/configs`
fn select_deletion<'a>(node: &'a Node, request: &'a Request, api: Api) -> PendingResponse<'a> {
    let selected = if request.params.get("delType") == Some("ids") {
        handler!(write::remove_by_ids)
    } else if is_set(request, "beta") {
        handler!(write::stop_beta)
    } else {
        handler!(write::remove)
    };
    selected(node, request, api)
}

/// `GET /v1/cs/history`
fn select_history<'a>(node: &'a Node, request: &'a Request, api: Api) -> PendingResponse<'a> {
    let is_list = request.params.get("search") == Some("accurate");
    let selected = if is_list { handler!(history::list) } else { handler!(history::entry) };
    selected(node, request, api)
}
