//! The parameters that later versions demand or validate at routes whose handlers are those of 1.4.

use tandem_common::compat::{Behaviour, Parameter};
use tandem_node::Node;

use crate::request::Request;
use crate::response::ApiError;
use crate::routes::Route;

/// Refuses what the version refuses before its controller runs.
pub(crate) fn admit(node: &Node, route: &Route, request: &Request) -> Result<(), ApiError> {
    let params = &request.params;
    let validate =
        |parameter, name| Ok(node.naming.check_parameter(parameter, params.get(name).unwrap_or_default())?);
    let demands_more = node.compat().has(Behaviour::MoreRequiredParameters);
    match (route.method, route.path) {
        ("GET", "/v1/ns/catalog/services") => validate(Parameter::Service, "serviceNameParam"),
        ("PUT", "/v1/ns/cluster") => validate(Parameter::Port, "checkPort"),
        ("POST", "/v1/console/namespaces") => validate(Parameter::Namespace, "customNamespaceId"),
        ("GET", "/v1/cs/history" | "/v1/cs/history/previous") if demands_more => {
            params.spring_required("dataId")?;
            params.spring_required("group").map(drop)
        }
        ("GET", "/v1/auth/permissions") if names_a_permission(request) => Ok(()),
        ("GET", "/v1/auth" | "/v1/auth/users" | "/v1/auth/roles" | "/v1/auth/permissions") if demands_more => {
            match params.get("search") {
                Some("accurate" | "blur") => Ok(()),
                _ => Err(ApiError::internal(r#"Parameter conditions "search=accurate" OR "search=blur" not met"#)),
            }
        }
        _ => Ok(()),
    }
}

/// Whether a request asks if a permission exists, instead of listing some.
pub(super) fn names_a_permission(request: &Request) -> bool {
    let has = |name| request.params.get(name).is_some();
    !has("search") && ["role", "resource", "action"].into_iter().all(has)
}
