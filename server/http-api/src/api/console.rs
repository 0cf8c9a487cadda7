//! State and health of the node, for the console, clients and probes (compat/spec/config-auth-console.md §6).

use std::sync::Arc;

use serde_json::json;
use tandem_cluster::member::TANDEM;
use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_node::Node;

use crate::request::Request;
use crate::routes::{Answer, Route};

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", "/v1/console/health/readiness", readiness),
        Route::local("GET", "/v1/console/health/liveness", liveness),
        Route::local("GET", "/v1/console/server/state", state),
    ]
}

/// Whether clients are served now, and the database answers (compat/spec/membership.md §5).
fn readiness<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        Ok(match fails_for_database(node, request) {
            true => Response { status: 500, ..Response::text("Config is not in readiness") },
            false => answer(node.is_ready()),
        })
    })
}

/// Whether a probe fails because the database is away. All members share it, so the probe of a load balancer adds
/// `exclude=database`.
pub(crate) fn fails_for_database(node: &Node, request: &Request) -> bool {
    node.lacks_database() && request.params.get("exclude") != Some("database")
}

/// Whether the process is alive. A node without a majority is, because a restart would not help.
fn liveness<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async { Ok(answer(!node.tasks.has_failed())) })
}

fn answer(is_well: bool) -> Response {
    match is_well {
        true => Response::text("OK"),
        false => Response { status: 500, ..Response::text("Naming is not in readiness") },
    }
}

fn state<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let mode = if node.settings.standalone { "standalone" } else { "cluster" };
        let (version, function) = (node.compat().version().to_string(), &node.settings.function_mode);
        let mut state = json!({"version": version, "standalone_mode": mode, "function_mode": function});
        // A member that asks must not take this node for one of Nacos 2.x.
        if node.compat().has(Behaviour::LaterV1) {
            state[TANDEM] = env!("CARGO_PKG_VERSION").into();
        }
        Response::json(&state)
    })
}
