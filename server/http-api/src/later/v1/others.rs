//! Publications, namespaces, logins, permissions and the state of the node.

use std::sync::Arc;

use tandem_common::limits::truncated;
use tandem_config::namespaces::all_details;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_node::Node;

use crate::api::{config, namespaces, roles, users};
use crate::later::auth::has_permission;
use crate::later::call::{Call, Version};
use crate::later::console::state_for_consoles;
use crate::later::envelope::Failure;
use crate::request::Request;
use crate::response::ApiError;
use crate::rest_result;
use crate::routes::Answer;

/// How much of the parameter `src_user` is kept.
const USER_MAX: usize = 128;

/// A caller that need not log in may name itself.
pub(super) fn publish<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    let mut source = config::source(request);
    let named = request.params.get("src_user").filter(|name| !java::is_blank(name) && !name.contains('\0'));
    source.user = source.user.or_else(|| named.map(|name| truncated(name, USER_MAX).to_owned()));
    config::publish_from(node, request, source)
}

/// The list has the descriptions.
pub(super) async fn namespaces(node: &Arc<Node>, request: &Request) -> Result<Response, ApiError> {
    if ["show", "checkNamespaceIdExist"].iter().any(|name| request.params.get(name).is_some()) {
        return namespaces::read(node, request).await;
    }
    let mut all = all_details(node.current_database()?).await?;
    namespaces::keep_readable(node, request, &mut all).await;
    rest_result::success(all)
}

pub(super) fn login<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    users::log_in(node, request, true)
}

/// A request that names a whole permission asks whether it exists.
pub(super) fn permissions<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    if !super::parameters::names_a_permission(request) {
        return roles::permissions(node, request);
    }
    Box::pin(async {
        has_permission(Call { node, request, version: Version::V3 }).await.or_else(Failure::into_response)
    })
}

/// The state of `/v3`, with the name that 2.x has for its mode.
pub(super) async fn state(node: &Node, _: &Request) -> Result<Response, ApiError> {
    let mut state = state_for_consoles(node).await;
    state["standalone_mode"] = state["startup_mode"].clone();
    Response::json(&state)
}
