//! Roles and permissions (compat/spec/config-auth-console.md §5.4).

use std::sync::Arc;

use tandem_auth::manage::NameFilter;
use tandem_java as java;

use super::users::{Confirmation, check_search_parameter};
use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::{Data, Render};
use crate::request::Params;
use crate::services::{AccountCall, NamingCall};

pub(crate) async fn list(call: AccountCall<'_>) -> Outcome<impl Render> {
    let (page, size) = call.page()?;
    let of_one_user = NameFilter { user: call.params().spring_optional("username", ""), ..NameFilter::default() };
    Ok(Data(call.services.auth()?.roles(call.filter().unwrap_or(of_one_user), page, size).await?))
}

/// The names of the roles that contain a text.
pub(crate) async fn search(call: AccountCall<'_>) -> Outcome<Data<Vec<Arc<str>>>> {
    Ok(Data(call.services.auth()?.roles_like(call.text_argument("role")?).await?))
}

pub(crate) async fn add(call: AccountCall<'_>) -> Outcome<Confirmation> {
    call.services.auth()?.add_role(call.text_field("role")?, call.user_name()?).await?;
    Ok(Confirmation("add role ok!".to_owned()))
}

/// Takes a role from one user, or without a name from all users.
pub(crate) async fn remove(call: AccountCall<'_>) -> Outcome<Confirmation> {
    let role = call.text_field("role")?;
    let user = if call.api.is_v1() { call.params().spring_optional("username", "") } else { call.text("username") };
    let is_for_all = if call.api.is_v1() { java::is_blank(user) } else { user.is_empty() };
    call.services.auth()?.delete_role(role, (!is_for_all).then_some(user)).await?;
    Ok(Confirmation(format!("delete role of user {user} ok!")))
}

/// Whether a request of `/v1` asks if a permission exists, instead of listing some.
pub(crate) fn names_a_permission(params: &Params) -> bool {
    let has = |name| params.get(name).is_some();
    !has("search") && ["role", "resource", "action"].into_iter().all(has)
}

/// What later versions of Nacos demand of a request for permissions by `/v1`.
pub(crate) fn check_permission_parameters(call: NamingCall<'_>) -> Result<(), ApiError> {
    if names_a_permission(call.params()) { Ok(()) } else { check_search_parameter(call) }
}

pub(crate) async fn permissions(call: AccountCall<'_>) -> Outcome<impl Render> {
    let (page, size) = call.page()?;
    let of_one_role = NameFilter { role: call.params().spring_optional("role", ""), ..NameFilter::default() };
    Ok(Data(call.services.auth()?.permissions(call.filter().unwrap_or(of_one_role), page, size).await?))
}

pub(crate) async fn has_permission(call: AccountCall<'_>) -> Outcome<Data<bool>> {
    let [role, resource, action] = permission(call)?;
    Ok(Data(call.services.auth()?.has_permission(role, resource, action).await?))
}

pub(crate) async fn add_permission(call: AccountCall<'_>) -> Outcome<Confirmation> {
    let [role, resource, action] = permission(call)?;
    call.services.auth()?.add_permission(role, resource, action).await?;
    Ok(Confirmation("add permission ok!".to_owned()))
}

pub(crate) async fn remove_permission(call: AccountCall<'_>) -> Outcome<Confirmation> {
    let [role, resource, action] = permission(call)?;
    call.services.auth()?.delete_permission(role, resource, action).await?;
    Ok(Confirmation("delete permission ok!".to_owned()))
}

/// Role, resource and action.
fn permission(call: AccountCall<'_>) -> Outcome<[&str; 3]> {
    Ok([call.text_field("role")?, call.text_field("resource")?, call.text_field("action")?])
}
