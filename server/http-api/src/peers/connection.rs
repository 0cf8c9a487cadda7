//! Tells another member whether a gRPC client is connected to this node. That member asks before it lets a new connection release
//! the lock of a former one.

use std::sync::Arc;

use tandem_http_server::response::Response;
use tandem_node::Node;
use tandem_node::connections::IS_CONNECTED;

use crate::guard::Resource;
use crate::request::Request;
use crate::routes::{Answer, Caller, Route};

/// The endpoints.
pub(super) fn routes() -> Vec<Route> {
    vec![Route::local("GET", IS_CONNECTED, is_connected).meant_for(Caller::Member).reads(Resource::Everything)]
}

fn is_connected<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { Response::json(&node.has_connection(request.params.spring_required("id")?)) })
}
