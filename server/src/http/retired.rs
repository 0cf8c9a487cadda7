//! The endpoints that the Nacos of `tandem.compat` no longer serves (compat/spec/v1-of-later-versions.md §4). This is no
//! access control: [`super::guard`] is.
//!
//! What runs a cluster is always served: the messages of members, probes, `/v1/core`, `/v2/core`, and every request of this
//! program's own commands.

use tandem_common::compat::{Api, Behaviour};

use super::guard;
use super::https::OWN_AGENT;
use super::request::Request;
use super::routes::{Caller, Route};
use crate::node::Node;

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
pub(super) fn refusal(node: &Node, route: &Route, request: &Request) -> Option<(u16, String)> {
    let compat = node.compat();
    if compat.has(Behaviour::NoLegacyPaths) && route.path.starts_with("/v1/ns/api") {
        return Some((501, format!("no such api:{}:{}", request.method, request.raw_path)));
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

fn api(route: &Route, request: &Request) -> Option<Api> {
    let (_, api) = APIS.iter().find(|(beginning, _)| route.path.starts_with(beginning))?;
    let api = if guard::is_of_clients(route, &request.params) { Some(Api::Client) } else { *api };
    api.filter(|_| route.caller != Caller::Member)
}
