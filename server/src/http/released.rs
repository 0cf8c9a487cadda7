//! Public functions of released versions that run HTTP requests inside the process. The node itself calls
//! [`Node::naming`] instead.

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use http::Method;

use super::forward::{self, Filtered};
use super::headers::Headers;
use super::pipeline;
use super::request::{Params, Request};
use super::response::ApiError;
use super::routes::{self, Found, Router};
use crate::node::Node;

impl Request {
    /// A request for [`run`]. `path` is the path below the context path.
    #[deprecated = "call `Node::naming`"]
    pub fn internal(node: &Node, method: Method, path: &str, params: Params) -> Self {
        Request {
            method,
            raw_path: format!("{}{path}", node.settings.context_path),
            path: path.to_owned(),
            raw_query: None,
            headers: Headers::default(),
            params,
            body: Bytes::new(),
            upload: None,
            peer: SocketAddr::from(([127, 0, 0, 1], node.settings.port)),
            is_https: false,
            is_member: false,
            user: None,
        }
    }
}

/// Runs a request without checking permissions: here, or at the owner of the service. Returns the body of the response.
///
/// # Errors
/// Those of the controller, here or there.
#[deprecated = "call `Node::naming`"]
pub async fn run(node: &Arc<Node>, router: &Router, request: &Request) -> Result<Bytes, ApiError> {
    let Found::Endpoint(route) = router.find(request.method.as_str(), &request.path) else {
        return Err(ApiError::internal(format!("no such api:{}:{}", request.method, request.path)));
    };
    if route.forwarded {
        if !node.naming.wait_started().await {
            return Err(ApiError { status: 503, causes: vec!["this node still starts".to_owned()] });
        }
        if let Filtered::Answered(answer) =
            forward::relay(node, &route, request, request.params.get("serviceName")).await
        {
            let error = || String::from_utf8_lossy(&answer.body).into_owned();
            return match answer.status {
                200 => Ok(answer.body),
                status => Err(ApiError { status, causes: vec![error()] }),
            };
        }
    }
    pipeline::call(node, &route, request).await.map(|answer| answer.body)
}

/// Forwards a request unless this node owns the service. `sent_name` is the name of the service that the owner gets.
#[deprecated = "call `Node::naming`"]
pub async fn filter(node: &Arc<Node>, request: &Request, sent_name: Option<&str>) -> Filtered {
    static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(routes::all()));
    match ROUTER.find(request.method.as_str(), &request.path) {
        Found::Endpoint(route) => forward::relay(node, &route, request, sent_name).await,
        Found::OtherMethod | Found::Nothing => Filtered::Here,
    }
}
