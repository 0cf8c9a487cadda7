//! The routes of the built-in console, and `/v3/console`, the API of the official console (compat/spec/http-v2-v3.md §9).

use super::configs::CONSOLE_IMPORT;
use crate::handlers::configs::lists;
use crate::handlers::console;
use crate::render::Api;
use crate::route::{Endpoints, Family, Resource, Route};

/// The endpoints of `/v3/console` that share handler and permission with one of `/v3/admin`: their methods, the path below
/// `/v3/admin`, and their own path.
const SHARED_WITH_ADMIN: [(&[&str], &str, &str); 29] = [
    (&["GET", "POST", "DELETE"], "/cs/config", "/v3/console/cs/config"),
    (&["GET", "DELETE"], "/cs/config/beta", "/v3/console/cs/config/beta"),
    (&["GET"], "/cs/config/list", "/v3/console/cs/config/list"),
    (&["DELETE"], "/cs/config/batch", "/v3/console/cs/config/batchDelete"),
    (&["GET"], "/cs/config/export", "/v3/console/cs/config/export2"),
    (&["POST"], "/cs/config/import", CONSOLE_IMPORT),
    (&["POST"], "/cs/config/clone", "/v3/console/cs/config/clone"),
    (&["GET"], "/cs/config/listener", "/v3/console/cs/config/listener"),
    (&["GET"], "/cs/listener", "/v3/console/cs/config/listener/ip"),
    (&["GET"], "/cs/history", "/v3/console/cs/history"),
    (&["GET"], "/cs/history/list", "/v3/console/cs/history/list"),
    (&["GET"], "/cs/history/previous", "/v3/console/cs/history/previous"),
    (&["GET"], "/cs/history/configs", "/v3/console/cs/history/configs"),
    (&["PUT"], "/ns/instance", "/v3/console/ns/instance"),
    (&["GET"], "/ns/instance/list", "/v3/console/ns/instance/list"),
    (&["GET", "POST", "PUT", "DELETE"], "/ns/service", "/v3/console/ns/service"),
    (&["GET"], "/ns/service/list", "/v3/console/ns/service/list"),
    (&["GET"], "/ns/service/selector/types", "/v3/console/ns/service/selector/types"),
    (&["GET"], "/ns/service/subscribers", "/v3/console/ns/service/subscribers"),
    (&["PUT"], "/ns/cluster", "/v3/console/ns/service/cluster"),
    (&["GET"], "/core/cluster/node/list", "/v3/console/core/cluster/nodes"),
    (&["GET", "POST", "PUT", "DELETE"], "/core/namespace", "/v3/console/core/namespace"),
    (&["GET"], "/core/namespace/list", "/v3/console/core/namespace/list"),
    (&["GET"], "/core/namespace/check", "/v3/console/core/namespace/exist"),
    (&["GET", "POST", "PUT", "DELETE"], "/ai/mcp", "/v3/console/ai/mcp"),
    (&["GET"], "/ai/mcp/list", "/v3/console/ai/mcp/list"),
    (&["GET", "POST", "PUT", "DELETE"], "/ai/a2a", "/v3/console/ai/a2a"),
    (&["GET"], "/ai/a2a/list", "/v3/console/ai/a2a/list"),
    (&["GET"], "/ai/a2a/version/list", "/v3/console/ai/a2a/version/list"),
];

/// The routes of `/v3/console`, given those of `/v3/admin`.
pub(super) fn of_official_console(others: &[Route]) -> Vec<Route> {
    let search = operation!(lists::search_for_console: V3Console "GET" "/v3/console/cs/config/searchDetail");
    let mut routes = Family::Config.of([search.reads(Resource::Config)]);
    for (methods, admin_path, path) in SHARED_WITH_ADMIN {
        let is_shared = |route: &&Route| {
            methods.contains(&route.method) && route.path.strip_prefix("/v3/admin") == Some(admin_path)
        };
        routes.extend(others.iter().filter(is_shared).map(|route| Route { path, api: Api::V3Console, ..*route }));
    }
    routes
}

/// These routes have no guard: a browser proves its user by a cookie, which only the console reads.
pub(super) fn of_built_in_console() -> impl Iterator<Item = Route> {
    let pages = tandem_console::routes().map(|(method, path)| (Api::V1, method, path));
    Endpoints::new(handler!(console::serve), pages).into_iter().map(|route| Route { family: Family::Console, ..route })
}
