//! `/v3/auth`: logins, users, roles and permissions. The rules are those of v1.

use tandem_auth::manage::Filter;
use tandem_auth::resource;

use super::call::Call;
use super::envelope::{Failure, Outcome, enveloped, ok};
use crate::api::users::{asker, log_in, replace_password, set_up_admin};
use crate::guard::Resource;
use crate::routes::{Caller, Route};

const USERS: Resource = Resource::Named("console/users");
const ROLES: Resource = Resource::Named("console/roles");
const PERMISSIONS: Resource = Resource::Named("console/permissions");

pub(super) fn routes() -> Vec<Route> {
    let open = [
        Route::local("POST", "/v3/auth/user/login", |node, request| log_in(node, request, true)),
        route!(V3 "POST" "/v3/auth/user/admin" => admin),
    ];
    let managing = [
        route!(V3 "POST" "/v3/auth/user" => create_user).writes(USERS),
        route!(V3 "DELETE" "/v3/auth/user" => remove_user).writes(USERS),
        route!(V3 "PUT" "/v3/auth/user" => change_password).writes(Resource::Named(resource::PASSWORD)),
        route!(V3 "GET" "/v3/auth/user/list" => users).reads(USERS),
        route!(V3 "GET" "/v3/auth/user/search" => users_like).reads(USERS),
        route!(V3 "POST" "/v3/auth/role" => add_role).writes(ROLES),
        route!(V3 "DELETE" "/v3/auth/role" => remove_role).writes(ROLES),
        route!(V3 "GET" "/v3/auth/role/list" => roles).reads(ROLES),
        route!(V3 "GET" "/v3/auth/role/search" => roles_like).reads(ROLES),
        route!(V3 "POST" "/v3/auth/permission" => add_permission).writes(PERMISSIONS),
        route!(V3 "DELETE" "/v3/auth/permission" => remove_permission).writes(PERMISSIONS),
        route!(V3 "GET" "/v3/auth/permission" => has_permission).reads(PERMISSIONS),
        route!(V3 "GET" "/v3/auth/permission/list" => permissions).reads(PERMISSIONS),
    ];
    open.into_iter().chain(managing.map(|route| route.meant_for(Caller::Operator))).collect()
}

async fn admin(call: Call<'_>) -> Outcome {
    set_up_admin(call.node, call.request)
        .await?
        .map_or_else(|| enveloped(409, "have admin user cannot use it.", ()), ok)
}

fn filter(call: Call<'_>) -> Filter<'_> {
    Filter { user: call.text("username"), role: call.text("role"), is_blur: call.text("search") == "blur" }
}

async fn create_user(call: Call<'_>) -> Outcome {
    let name = call.field("username", "String")?;
    call.field("password", "String")?;
    // Blanks are a part of a password.
    let password = call.request.params.spring_required("password")?;
    call.node.auth()?.create_user(name, password, asker(call.request)).await?;
    ok("create user ok!")
}

async fn remove_user(call: Call<'_>) -> Outcome {
    call.node.auth()?.delete_user(call.field("username", "String")?).await?;
    ok("delete user ok!")
}

async fn change_password(call: Call<'_>) -> Outcome {
    call.field("username", "String")?;
    call.field("newPassword", "String")?;
    replace_password(call.node, call.request).await?;
    ok("update user ok!")
}

async fn users(call: Call<'_>) -> Outcome {
    let (page, size) = call.page()?;
    ok(call.node.auth()?.users(filter(call), page, size).await?)
}

async fn users_like(call: Call<'_>) -> Outcome {
    ok(call.node.auth()?.users_like(call.argument("username", "String")?).await?)
}

async fn add_role(call: Call<'_>) -> Outcome {
    call.node.auth()?.add_role(call.field("role", "String")?, call.field("username", "String")?).await?;
    ok("add role ok!")
}

async fn remove_role(call: Call<'_>) -> Outcome {
    call.node.auth()?.delete_role(call.field("role", "String")?, call.given("username")).await?;
    ok(format!("delete role of user {} ok!", call.text("username")))
}

async fn roles(call: Call<'_>) -> Outcome {
    let (page, size) = call.page()?;
    ok(call.node.auth()?.roles(filter(call), page, size).await?)
}

async fn roles_like(call: Call<'_>) -> Outcome {
    ok(call.node.auth()?.roles_like(call.argument("role", "String")?).await?)
}

/// Role, resource and action.
fn permission(call: Call<'_>) -> Result<[&str; 3], Failure> {
    Ok([call.field("role", "String")?, call.field("resource", "String")?, call.field("action", "String")?])
}

async fn add_permission(call: Call<'_>) -> Outcome {
    let [role, resource, action] = permission(call)?;
    call.node.auth()?.add_permission(role, resource, action).await?;
    ok("add permission ok!")
}

async fn remove_permission(call: Call<'_>) -> Outcome {
    let [role, resource, action] = permission(call)?;
    call.node.auth()?.delete_permission(role, resource, action).await?;
    ok("delete permission ok!")
}

pub(super) async fn has_permission(call: Call<'_>) -> Outcome {
    let [role, resource, action] = permission(call)?;
    ok(call.node.auth()?.has_permission(role, resource, action).await?)
}

async fn permissions(call: Call<'_>) -> Outcome {
    let (page, size) = call.page()?;
    ok(call.node.auth()?.permissions(filter(call), page, size).await?)
}
