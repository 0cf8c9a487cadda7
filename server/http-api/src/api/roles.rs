//! `RoleController` and `PermissionController` (compat/spec/config-auth-console.md §5.4).

use std::sync::Arc;

use tandem_auth::manage::Filter;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_node::Node;

use super::users;
use crate::guard::Resource;
use crate::request::Request;
use crate::response::ApiError;
use crate::rest_result;
use crate::routes::{Answer, Caller, Route};

const ROLES: Resource = Resource::Named("console/roles");
const PERMISSIONS: Resource = Resource::Named("console/permissions");

/// The endpoints. Without logins, operators call them from their addresses.
pub(crate) fn routes() -> Vec<Route> {
    [
        Route::local("GET", "/v1/auth/roles", list).reads(ROLES),
        Route::local("GET", "/v1/auth/roles/search", search).reads(ROLES),
        Route::local("POST", "/v1/auth/roles", add).writes(ROLES),
        Route::local("DELETE", "/v1/auth/roles", remove).writes(ROLES),
        Route::local("GET", "/v1/auth/permissions", permissions).reads(PERMISSIONS),
        Route::local("POST", "/v1/auth/permissions", add_permission).writes(PERMISSIONS),
        Route::local("DELETE", "/v1/auth/permissions", remove_permission).writes(PERMISSIONS),
    ]
    .map(|route| route.meant_for(Caller::Operator))
    .to_vec()
}

fn list<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (page, size) = request.params.spring_page()?;
        let user = request.params.spring_optional("username", "");
        let filter = users::filter(&request.params).unwrap_or(Filter { user, ..Filter::default() });
        Response::json(&node.auth()?.roles(filter, page, size).await?)
    })
}

fn search<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { Response::json(&node.auth()?.roles_like(request.params.spring_required("role")?).await?) })
}

fn add<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        node.auth()?.add_role(params.spring_required("role")?, params.spring_once("username")?).await?;
        rest_result::said("add role ok!")
    })
}

fn remove<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let role = request.params.spring_required("role")?;
        let user = request.params.spring_optional("username", "");
        node.auth()?.delete_role(role, Some(user).filter(|user| !java::is_blank(user))).await?;
        rest_result::said(format!("delete role of user {user} ok!"))
    })
}

pub(crate) fn permissions<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (page, size) = request.params.spring_page()?;
        let role = request.params.spring_optional("role", "");
        let filter = users::filter(&request.params).unwrap_or(Filter { role, ..Filter::default() });
        Response::json(&node.auth()?.permissions(filter, page, size).await?)
    })
}

/// Role, resource and action.
fn permission(request: &Request) -> Result<[&str; 3], ApiError> {
    let given = |name| request.params.spring_required(name);
    Ok([given("role")?, given("resource")?, given("action")?])
}

fn add_permission<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let [role, resource, action] = permission(request)?;
        node.auth()?.add_permission(role, resource, action).await?;
        rest_result::said("add permission ok!")
    })
}

fn remove_permission<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let [role, resource, action] = permission(request)?;
        node.auth()?.delete_permission(role, resource, action).await?;
        rest_result::said("delete permission ok!")
    })
}
