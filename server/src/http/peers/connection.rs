//! Tells another member whether a gRPC client is connected to this node. That member asks before it lets a new connection release
//! the lock of a former one.

use std::sync::Arc;

use crate::connections::IS_CONNECTED;
use crate::http::guard::Resource;
use crate::http::request::Request;
use crate::http::response::Response;
use crate::http::routes::{Answer, Caller, Route};
use crate::node::Node;

/// The endpoints.
pub(super) fn routes() -> Vec<Route> {
    vec![Route::local("GET", IS_CONNECTED, is_connected).meant_for(Caller::Member).reads(Resource::Everything)]
}

fn is_connected<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { Response::json(&node.has_connection(request.params.spring_required("id")?)) })
}
