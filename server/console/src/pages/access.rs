//! Users, roles and permissions. Only administrators see and change them.

use minijinja::{Value, context};
use tandem_auth::accounts::ADMIN;
use tandem_auth::manage::Filter;
use tandem_auth::resource;
use tandem_database::page::Page;

use super::session::new_password;
use super::{Outcome, Reply, ask_first, done};
use crate::exchange::Failure;
use crate::visit::{ROWS, Visit};

/// Maximum characters of names and patterns: the official tables hold no more.
const NAME_CHARS_MAX: usize = 50;
const RESOURCE_CHARS_MAX: usize = 128;

/// The pattern of the search, and number and size of the page.
fn wanted(visit: &Visit<'_>) -> Result<(String, i32, i32), Failure> {
    visit.need_admin()?;
    Ok((format!("*{}*", visit.search("q")?), visit.page() as i32, ROWS as i32))
}

fn listed(visit: &Visit<'_>, template: &'static str, found: Page<Value>) -> Outcome {
    Ok(Reply::Page(template, context! { list => visit.list(found.page_items, found.total_count as usize) }))
}

pub(super) async fn users(visit: &Visit<'_>) -> Outcome {
    let (user, page, size) = wanted(visit)?;
    let found = visit.host.auth()?.users(Filter { user: &user, role: "", is_blur: true }, page, size).await?;
    listed(visit, "users", found.map(|it| context! { name => it.username }))
}

pub(super) async fn roles(visit: &Visit<'_>) -> Outcome {
    let (user, page, size) = wanted(visit)?;
    let found = visit.host.auth()?.roles(Filter { user: &user, role: "", is_blur: true }, page, size).await?;
    listed(
        visit,
        "roles",
        found.map(|it| context! { is_fixed => &*it.role == ADMIN, role => it.role, name => it.username }),
    )
}

pub(super) async fn permissions(visit: &Visit<'_>) -> Outcome {
    let (role, page, size) = wanted(visit)?;
    let found = visit.host.auth()?.permissions(Filter { user: "", role: &role, is_blur: true }, page, size).await?;
    listed(
        visit,
        "permissions",
        found.map(|it| context! { role => it.role, resource => it.resource, action => it.action }),
    )
}

pub(super) async fn change(visit: &Visit<'_>, action: &str) -> Outcome {
    visit.need_admin()?;
    let auth = visit.host.auth()?;
    // Existing entries are named exactly, because the API allows blanks around a name.
    let [name, role, pattern, access] = ["name", "role", "resource", "access"].map(|name| visit.raw(name));
    let new_name = || visit.field("name", ["The user name", "用户名"], 1, NAME_CHARS_MAX);
    let new_role = || visit.field("role", ["The role", "角色名"], 1, NAME_CHARS_MAX);
    let question = match action {
        "delete-user" => ask_first(visit, "Delete this user?", "删除此用户？", vec![name.to_owned()]),
        "delete-role" => {
            ask_first(visit, "Take this role from the user?", "解除此用户的角色？", vec![format!("{name}: {role}")])
        }
        "delete-permission" => {
            ask_first(visit, "Revoke this permission?", "撤销此权限？", vec![format!("{role}: {pattern} ({access})")])
        }
        _ => None,
    };
    if let Some(question) = question {
        return Ok(question);
    }
    match action {
        "add-user" => auth.create_user(new_name()?, new_password(visit, "password")?, visit.asker()).await?,
        "set-password" => auth.change_password(name, new_password(visit, "password")?, visit.asker()).await?,
        "delete-user" => auth.delete_user(name).await?,
        "add-role" => auth.add_role(new_role()?, new_name()?).await?,
        "delete-role" if role.trim_end().eq_ignore_ascii_case(ADMIN) => {
            return Err(visit.invalid("This role could not be given again.", "此角色解除后无法再次授予。"));
        }
        "delete-role" => auth.delete_role(role, Some(name)).await?,
        "add-permission" if ["r", "w", "rw"].contains(&access) => {
            let within = visit.field("within", ["The pattern", "匹配模式"], 1, RESOURCE_CHARS_MAX)?;
            let pattern = format!("{}:{within}", resource::namespace(visit.text("namespace")));
            if pattern.chars().count() > RESOURCE_CHARS_MAX {
                return Err(visit.invalid(
                    "Namespace and pattern exceed 128 characters.",
                    "命名空间与匹配模式合计超过 128 个字符。",
                ));
            }
            auth.add_permission(new_role()?, &pattern, access).await?;
        }
        "delete-permission" => auth.delete_permission(role, pattern, access).await?,
        _ => return Err(visit.unknown_action()),
    }
    done(visit, if action.starts_with("delete") { "deleted" } else { "saved" })
}
