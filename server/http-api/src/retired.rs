//! The endpoints that the Nacos of `tandem.compat` no longer serves (compat/spec/v1-of-later-versions.md §4). This is no
//! access control: [`super::guard`] is.
//!
//! What runs a cluster is always served: the messages of its members, probes, `/v1/core`, `/v2/core`, and every request of this
//! program's own commands.

use tandem_common::compat::{Api, Behaviour, Compat};
use tandem_node::Node;
use tandem_node::command_api::OWN_AGENT;

use crate::guard;
use crate::request::Request;
use crate::route::{Caller, Family, Route};

/// The beginnings of the paths of [`Behaviour::NoPathsOfFirstMembers`].
const OF_FIRST_MEMBERS: [&str; 6] = [
    "/v1/cs/communication/dataChange",
    "/v1/ns/catalog/rt/",
    "/v1/ns/distro/checksum",
    "/v1/ns/distro/datum",
    "/v1/ns/service/checksum",
    "/v1/ns/service/status",
];
/// The same below `/v1/ns/operator` and `/v1/ns/ops`.
const ABOUT_FIRST_MEMBERS: [&str; 5] =
    ["/cluster/state", "/distro/server", "/distro/status", "/server/status", "/servers"];

/// The API of a path by its beginning; the first match counts. `None` is always served.
const APIS: [(&str, Option<Api>); 24] = [
    ("/v1/core/", None),
    ("/v2/core/", None),
    ("/v1/raft/", None),
    ("/v1/console/health/", None),
    ("/v2/console/health/", None),
    ("/v1/console/server/", None),
    ("/v2/cs/history/detail", None),
    ("/v1/auth/login", Some(Api::Client)),
    ("/v1/auth/users/login", Some(Api::Client)),
    ("/v1/ns/ops/metrics", Some(Api::Client)),
    ("/v1/cs/configs/catalog", Some(Api::Admin)),
    ("/v1/auth", Some(Api::Console)),
    ("/v1/console/", Some(Api::Console)),
    ("/v2/console/", Some(Api::Console)),
    ("/v1/cs/configs", Some(Api::Console)),
    ("/v1/cs/history", Some(Api::Console)),
    ("/v1/cs/listener", Some(Api::Console)),
    ("/v2/cs/config/searchDetail", Some(Api::Console)),
    ("/v1/ns/catalog/", Some(Api::Console)),
    ("/v1/ns/cluster", Some(Api::Console)),
    ("/v1/cs/", Some(Api::Admin)),
    ("/v2/cs/", Some(Api::Admin)),
    ("/v1/ns/", Some(Api::Admin)),
    ("/v2/ns/", Some(Api::Admin)),
];

/// Status and message for a request that is not served.
pub(crate) fn refusal(node: &Node, route: &Route, request: &Request) -> Option<(u16, String)> {
    let compat = node.compat();
    if route.caller == Caller::Member && !node.settings.standalone {
        return None;
    }
    if is_dropped(compat, route.path) {
        return Some(match route.family {
            Family::NamingV1 => (501, format!("no such api:{}:{}", request.method, request.raw_path)),
            _ => (404, "No message available".to_owned()),
        });
    }
    if !compat.has(Behaviour::RetiredApis) || request.header("user-agent") == OWN_AGENT {
        return None;
    }
    let key = api(route, request).filter(|api| !compat.serves(*api))?.key();
    let message = format!(
        "Current API will be deprecated, please use /v3 instead, or set `{key}=true` in application.properties."
    );
    Some((410, serde_json::json!({"code": 40_000, "message": message}).to_string()))
}

fn is_dropped(compat: &Compat, path: &str) -> bool {
    let of_operator = path.strip_prefix("/v1/ns/operator").or(path.strip_prefix("/v1/ns/ops"));
    let is_of_first_members = of_operator.is_some_and(|rest| ABOUT_FIRST_MEMBERS.contains(&rest))
        || OF_FIRST_MEMBERS.iter().any(|beginning| path.starts_with(beginning));
    is_of_first_members && compat.has(Behaviour::NoPathsOfFirstMembers)
        || path.starts_with("/v1/ns/api") && compat.has(Behaviour::NoLegacyPaths)
}

fn api(route: &Route, request: &Request) -> Option<Api> {
    let (_, api) = APIS.iter().find(|(beginning, _)| route.path.starts_with(beginning))?;
    if guard::is_of_clients(route, &request.params) { Some(Api::Client) } else { *api }
}
