//! `/v1` as Nacos 2.x and 3.x serve it, for a node that stands in for one of them (compat/spec/v1-of-later-versions.md).
//! Paths, permissions and the spelling of parameters are those of [`crate::api`]; the rules are those of `/v2`.
//!
//! # Layout
//! - `instance`, `service`, `catalog`, `others`: the handlers that replace those of 1.4
//! - `fields`: responses that differ only in some fields; `added`: endpoints that 1.4 lacks
//! - `parameters`, `headers`: what the filters of these versions demand and add

mod added;
mod catalog;
mod fields;
mod headers;
mod instance;
mod others;
mod parameters;
mod service;

use tandem_auth::resource::Action;
use tandem_common::compat::{Behaviour, Parameter};
use tandem_naming::model::{Metadata, ServiceId, metadata, validate};
use tandem_naming_service::permitted;

pub(crate) use self::added::is_new;
pub(super) use self::added::routes;
pub(crate) use self::fields::amend;
pub(crate) use self::headers::add_headers;
pub(crate) use self::parameters::admit;
use crate::api::instance::service_id;
use crate::forward::PEER_AGENT;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::{Handler, Route};
use tandem_http_server::headers::Headers;
use tandem_node::Node;

/// Whether a request is served in this way. Members speak the `/v1` of 1.4 with each other, except
/// beside official members of 2.x.
pub(crate) fn applies(node: &Node, headers: &Headers) -> bool {
    let is_of_member = || headers.text("user-agent").is_some_and(|agent| agent.contains(PEER_AGENT));
    node.compat().has(Behaviour::LaterV1)
        && (node.settings.standalone || node.members.owns_by_address() || !is_of_member())
}

/// The route with its later handler, which finds the owner of a service itself. Writes keep that of 1.4 while a member
/// could not hold their result.
pub(crate) fn route(node: &Node, route: Route) -> Route {
    macro_rules! boxed {
        ($handler:path) => {
            |node, request| Box::pin($handler(node, request))
        };
    }
    let is_naming_write = route.path.starts_with("/v1/ns/") && route.method != "GET";
    let handler: Handler = match (route.method, route.path) {
        _ if is_naming_write && !node.naming.has_later_rules() => return route,
        ("PUT", "/v1/ns/instance/beat") => boxed!(instance::beat),
        ("GET", "/v1/ns/instance/list") => boxed!(instance::list),
        ("POST", "/v1/ns/instance") => boxed!(instance::register),
        ("DELETE", "/v1/ns/instance") => boxed!(instance::deregister),
        ("PUT", "/v1/ns/instance") => boxed!(instance::update),
        ("PATCH", "/v1/ns/instance") => boxed!(instance::patch),
        ("GET", "/v1/ns/instance") => boxed!(instance::detail),
        ("PUT" | "DELETE", "/v1/ns/instance/metadata/batch") => boxed!(instance::edit_metadata),
        ("POST", "/v1/ns/service") => boxed!(service::create),
        ("PUT", "/v1/ns/service") => boxed!(service::update),
        ("DELETE", "/v1/ns/service") => boxed!(service::remove),
        ("GET", "/v1/ns/service") => boxed!(service::detail),
        ("GET", "/v1/ns/service/list") => boxed!(service::list),
        ("GET", "/v1/ns/catalog/services") => boxed!(catalog::services),
        ("POST", "/v1/cs/configs") => others::publish,
        ("GET", "/v1/console/namespaces") => boxed!(others::namespaces),
        ("GET", "/v1/console/server/state") => boxed!(others::state),
        ("GET", "/v1/auth/permissions") => others::permissions,
        ("POST", "/v1/auth/login" | "/v1/auth/users/login") => others::login,
        _ => return route,
    };
    Route { handler, forwarded: false, write: None, ..route }
}

/// Validates parameters as they were sent, like the official filter. Handlers trim them.
fn check_parameters(node: &Node, request: &Request) -> Result<(), ApiError> {
    for (name, value) in request.params.iter() {
        let parameter = match name {
            "namespaceId" => Parameter::Namespace,
            "clusterName" | "cluster" => Parameter::Cluster,
            "ip" => Parameter::Ip,
            "port" => Parameter::Port,
            _ => continue,
        };
        node.naming.check_parameter(parameter, value)?;
    }
    Ok(())
}

/// The service of a request, if the user has this permission for it.
fn service_of(node: &Node, request: &Request, action: Action) -> Result<ServiceId, ApiError> {
    check_parameters(node, request)?;
    let named = service_id(&request.params)?;
    let (group, name) = validate::split_group(&named.name).unwrap_or_default();
    if group.is_empty() {
        return Err(ApiError::illegal("Param 'serviceName' is illegal, groupName can't be empty"));
    }
    Ok(permitted::checked(request.user.as_ref(), node.naming.service(&named.namespace, group, name)?, action)?)
}

/// The parameter `metadata`.
fn metadata_of(node: &Node, request: &Request) -> Result<Option<Metadata>, ApiError> {
    let metadata = metadata::parse(&request.params.optional("metadata", ""))?;
    node.naming.check_metadata(metadata.as_ref())?;
    Ok(metadata)
}
