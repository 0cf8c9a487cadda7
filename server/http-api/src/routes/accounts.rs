//! The routes of namespaces, users, roles and permissions. Where nobody must log in, operators manage users from their addresses.

use tandem_auth::resource;
use tandem_node::Node;
use tandem_node::command_api::NAMESPACES_IN_USE;

use super::ADMIN;
use crate::handlers::{namespaces, roles, users};
use crate::render::Api;
use crate::request::Request;
use crate::route::{Caller, Endpoints, Family, PendingResponse, Resource, Route};

const NAMESPACES: Resource = Resource::Named("console/namespaces");
const USERS: Resource = Resource::Named("console/users");
const ROLES: Resource = Resource::Named("console/roles");
const PERMISSIONS: Resource = Resource::Named("console/permissions");

pub(super) fn all() -> Vec<Route> {
    let managing = user_management().into_iter().chain(role_management());
    let managing = Family::Plain.of(managing.map(|endpoints| endpoints.meant_for(Caller::Operator)));
    [namespace_routes(), logins(), managing].concat()
}

fn namespace_routes() -> Vec<Route> {
    const V1_PATH: &str = "/v1/console/namespaces";
    const V2_PATH: &str = "/v2/console/namespace";
    const V3_PATH: &str = "/v3/admin/core/namespace";
    Family::Plain.of([
        // In `/v1` and `/v2`, everybody may see the list.
        Endpoints::new(select_namespace_read, [(Api::V1, "GET", V1_PATH)]),
        operation!(namespaces::list: V2 "GET" "/v2/console/namespace/list"),
        operation!(namespaces::list: V3 "GET" "/v3/admin/core/namespace/list").reads(Resource::FoundConfigs),
        operation!(namespaces::exists: V3 "GET" "/v3/admin/core/namespace/check").reads(Resource::FoundConfigs),
        operation!(namespaces::detail: V2 "GET" V2_PATH, V3 "GET" V3_PATH).reads(NAMESPACES),
        operation!(namespaces::create: V1 "POST" V1_PATH, V2 "POST" V2_PATH, V3 "POST" V3_PATH)
            .writes(NAMESPACES)
            .checked_first(namespaces::check_new_id),
        operation!(namespaces::rename: V1 "PUT" V1_PATH, V2 "PUT" V2_PATH, V3 "PUT" V3_PATH).writes(NAMESPACES),
        operation!(namespaces::remove: V1 "DELETE" V1_PATH, V2 "DELETE" V2_PATH, V3 "DELETE" V3_PATH)
            .writes(NAMESPACES),
        operation!(namespaces::in_use: V1 "GET" NAMESPACES_IN_USE).reads(ADMIN),
    ])
}

fn logins() -> Vec<Route> {
    Family::Plain.of([
        operation!(users::log_in: V1 "POST" "/v1/auth/users/login", V1 "POST" "/v1/auth/login", V3 "POST" "/v3/auth/user/login"),
        operation!(users::set_up_admin:
            V1 "POST" "/v1/auth/users/admin", V1 "POST" "/v1/auth/admin", V3 "POST" "/v3/auth/user/admin"),
    ])
}

fn user_management() -> Vec<Endpoints> {
    vec![
        operation!(users::create: V1 "POST" "/v1/auth/users", V1 "POST" "/v1/auth", V3 "POST" "/v3/auth/user")
            .writes(USERS),
        operation!(users::remove: V1 "DELETE" "/v1/auth/users", V1 "DELETE" "/v1/auth", V3 "DELETE" "/v3/auth/user")
            .writes(USERS),
        operation!(users::change_password: V1 "PUT" "/v1/auth/users", V1 "PUT" "/v1/auth", V3 "PUT" "/v3/auth/user")
            .writes(Resource::Named(resource::PASSWORD)),
        operation!(users::list: V1 "GET" "/v1/auth/users", V1 "GET" "/v1/auth", V3 "GET" "/v3/auth/user/list")
            .reads(USERS)
            .checked_first(users::check_search_parameter),
        // In `/v1`, Nacos demands the permission to write for this search.
        operation!(users::search: V1 "GET" "/v1/auth/users/search", V1 "GET" "/v1/auth/search").writes(USERS),
        operation!(users::search: V3 "GET" "/v3/auth/user/search").reads(USERS),
    ]
}

fn role_management() -> Vec<Endpoints> {
    vec![
        operation!(roles::list: V1 "GET" "/v1/auth/roles", V3 "GET" "/v3/auth/role/list")
            .reads(ROLES)
            .checked_first(users::check_search_parameter),
        operation!(roles::search: V1 "GET" "/v1/auth/roles/search", V3 "GET" "/v3/auth/role/search").reads(ROLES),
        operation!(roles::add: V1 "POST" "/v1/auth/roles", V3 "POST" "/v3/auth/role").writes(ROLES),
        operation!(roles::remove: V1 "DELETE" "/v1/auth/roles", V3 "DELETE" "/v3/auth/role").writes(ROLES),
        Endpoints::new(select_permission_read, [(Api::V1, "GET", "/v1/auth/permissions")])
            .reads(PERMISSIONS)
            .checked_first(roles::check_permission_parameters),
        operation!(roles::permissions: V3 "GET" "/v3/auth/permission/list").reads(PERMISSIONS),
        operation!(roles::has_permission: V3 "GET" "/v3/auth/permission").reads(PERMISSIONS),
        operation!(roles::add_permission: V1 "POST" "/v1/auth/permissions", V3 "POST" "/v3/auth/permission")
            .writes(PERMISSIONS),
        operation!(roles::remove_permission: V1 "DELETE" "/v1/auth/permissions", V3 "DELETE" "/v3/auth/permission")
            .writes(PERMISSIONS),
    ]
}

/// `GET /v1/console/namespaces`
fn select_namespace_read<'a>(node: &'a Node, request: &'a Request, api: Api) -> PendingResponse<'a> {
    let selected = if request.params.get("show") == Some("all") {
        handler!(namespaces::detail)
    } else if request.params.get("checkNamespaceIdExist") == Some("true") {
        handler!(namespaces::exists)
    } else {
        handler!(namespaces::list)
    };
    selected(node, request, api)
}

/// `GET /v1/auth/permissions`. From Nacos 2.x on, a request that names a whole permission gets the response of `/v3`.
fn select_permission_read<'a>(node: &'a Node, request: &'a Request, api: Api) -> PendingResponse<'a> {
    if api == Api::V1 && roles::names_a_permission(&request.params) {
        let response = handler!(roles::has_permission)(node, request, Api::V3);
        let dialect = crate::render::Dialect { api: Api::V3, compat: node.compat() };
        return Box::pin(async move { Ok(response.await.or_else(|failure| failure.render(dialect))?) });
    }
    handler!(roles::permissions)(node, request, api)
}
