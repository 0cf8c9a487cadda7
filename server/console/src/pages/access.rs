//! Users, roles and permissions. Only administrators see and change them.

use minijinja::{Value, context};
use tandem_auth::account::ADMIN;
use tandem_auth::manage::{InvalidChange, NameFilter};
use tandem_auth::resource;
use tandem_database::page::Page;

use super::permission_pattern::can_match_data;
use super::question::{Subject, ask_first};
use super::session::{new_password, set_password};
use super::{Outcome, Reply, done};
use crate::basis;
use crate::failure::Failure;
use crate::visit::{ROWS, Visit};

/// Maximum characters of names and patterns: the official tables hold no more.
const NAME_CHARS_MAX: usize = 50;
const RESOURCE_CHARS_MAX: usize = 128;
/// The resources outside namespaces that a permission can name.
const OF_CLUSTER: [&str; 2] = [resource::ADMIN, resource::SWITCHES];

/// The entries that a list shows: those of one user or role, or those that a search finds.
struct Wanted {
    name: String,
    is_blur: bool,
    page: i32,
}

impl Wanted {
    fn of(visit: &Visit<'_>) -> Result<Self, Failure> {
        visit.need_admin()?;
        let (exact, search) = (visit.given("of").map(str::to_owned), visit.search("q")?);
        Ok(Wanted {
            is_blur: exact.is_none(),
            name: exact.unwrap_or_else(|| format!("*{search}*")),
            page: visit.page() as i32,
        })
    }

    fn by_user(&self) -> NameFilter<'_> {
        NameFilter { user: &self.name, role: "", is_blur: self.is_blur }
    }
}

fn list(visit: &Visit<'_>, found: Page<Value>) -> Value {
    visit.list(found.page_items, found.total_count as usize)
}

pub(super) async fn users(visit: &Visit<'_>) -> Outcome {
    let (wanted, auth) = (Wanted::of(visit)?, visit.host.auth()?);
    let found = auth.users(wanted.by_user(), wanted.page, ROWS as i32).await?;
    let present = basis::fingerprint(&auth.password_version(visit.raw("edit")).await?);
    Ok(Reply::Page(
        "users",
        context! { list => list(visit, found.map(|it| context! { name => it.username })), present },
    ))
}

pub(super) async fn roles(visit: &Visit<'_>) -> Outcome {
    let wanted = Wanted::of(visit)?;
    let found = visit.host.auth()?.roles(wanted.by_user(), wanted.page, ROWS as i32).await?;
    let rows = found.map(|it| context! { is_fixed => &*it.role == ADMIN, role => it.role, name => it.username });
    Ok(Reply::Page("roles", context! { list => list(visit, rows) }))
}

pub(super) async fn permissions(visit: &Visit<'_>) -> Outcome {
    let Wanted { name, is_blur, page } = Wanted::of(visit)?;
    let found =
        visit.host.auth()?.permissions(NameFilter { user: "", role: &name, is_blur }, page, ROWS as i32).await?;
    let rows = found.map(|it| context! { role => it.role, resource => it.resource, action => it.action });
    Ok(Reply::Page("permissions", context! { list => list(visit, rows) }))
}

/// Notes the permissions that end with the last user of a role.
async fn note_orphans(visit: &Visit<'_>, role: &str, subject: &mut Subject) -> Result<(), Failure> {
    let auth = visit.host.auth()?;
    let of_role = NameFilter { role, ..NameFilter::default() };
    let (holders, count) =
        (auth.roles(of_role, 1, 1).await?.total_count, auth.permissions(of_role, 1, 1).await?.total_count);
    if holders == 1 && count > 0 {
        subject.note(
            format!("No other user has the role {role}, so its permissions are deleted too ({count})."),
            format!("没有其他用户拥有角色 {role}，它的 {count} 条权限将一并删除。"),
        );
    }
    Ok(())
}

async fn question(visit: &Visit<'_>, action: &str) -> Result<Option<Reply>, Failure> {
    let [name, role, pattern, access] = ["name", "role", "resource", "access"].map(|name| visit.raw(name));
    Ok(match action {
        "delete-user" => {
            if visit.host.auth()?.password_version(name).await?.is_empty() {
                return Err(InvalidChange::NoUser(name.to_owned()).into());
            }
            let mut subject = Subject::named(name);
            let of_user = NameFilter { user: name, ..NameFilter::default() };
            for held in visit.host.auth()?.roles(of_user, 1, ROWS as i32).await?.page_items {
                subject.state += &format!("{}\n", held.role);
                note_orphans(visit, &held.role, &mut subject).await?;
            }
            ask_first(
                visit,
                "Delete this user and the user's roles? The user is logged out.",
                "删除此用户及其角色？其登录将失效。",
                &[subject],
            )
        }
        "delete-role" => {
            let mut subject = Subject::named(format!("{name}: {role}"));
            note_orphans(visit, role, &mut subject).await?;
            ask_first(visit, "Remove this role from the user?", "解除此用户的角色？", &[subject])
        }
        "delete-permission" => {
            let subject = Subject::named(format!("{role}: {pattern} ({access})"));
            ask_first(visit, "Revoke this permission?", "撤销此权限？", &[subject])
        }
        _ => None,
    })
}

/// The resource in the form for a new permission. One that could never match is refused.
fn typed_resource(visit: &Visit<'_>) -> Result<String, Failure> {
    let within = visit.text("within");
    let pattern = match visit.raw("kind") {
        kind if OF_CLUSTER.contains(&kind) => kind.to_owned(),
        "pattern" => visit.text("pattern").to_owned(),
        _ if OF_CLUSTER.contains(&within) => within.to_owned(),
        _ => format!("{}:{within}", resource::namespace(visit.text("namespace"))),
    };
    if !can_match_data(&pattern) && !OF_CLUSTER.iter().any(|name| resource::is_match(&pattern, name)) {
        return Err(Failure::invalid(
            "This pattern would match nothing. In a namespace, write *:*, GROUP:config/NAME, GROUP:naming/NAME or *:ai/NAME.",
            "此模式不会匹配任何资源。命名空间内请写 *:*、分组:config/名称、分组:naming/名称 或 *:ai/名称。",
        ));
    }
    if pattern.chars().count() > RESOURCE_CHARS_MAX {
        return Err(Failure::invalid(
            "Namespace and pattern exceed 128 characters.",
            "命名空间与匹配模式合计超过 128 个字符。",
        ));
    }
    Ok(pattern)
}

pub(super) async fn change(visit: &Visit<'_>, action: &str) -> Outcome {
    visit.need_admin()?;
    if let Some(question) = question(visit, action).await? {
        return Ok(question);
    }
    let auth = visit.host.auth()?;
    // Existing entries are named exactly, because the API allows blanks around a name.
    let [name, role, pattern, access] = ["name", "role", "resource", "access"].map(|name| visit.raw(name));
    let new_name = || visit.field("name", ["The user name", "用户名"], 1, NAME_CHARS_MAX);
    let new_role = || visit.field("role", ["The role", "角色名"], 1, NAME_CHARS_MAX);
    match action {
        "add-user" => auth.create_user(new_name()?, new_password(visit, "password")?, visit.asker()).await?,
        "set-password" => set_password(visit, name).await?,
        "delete-user" => auth.delete_user(name).await?,
        "add-role" => auth.add_role(new_role()?, new_name()?).await?,
        "delete-role" if role.trim_end().eq_ignore_ascii_case(ADMIN) => {
            return Err(Failure::invalid("This role could not be assigned again.", "此角色解除后无法再次授予。"));
        }
        "delete-role" => auth.delete_role(role, Some(name)).await?,
        "add-permission" if ["r", "w", "rw"].contains(&access) => {
            auth.add_permission(new_role()?, &typed_resource(visit)?, access).await?;
        }
        "delete-permission" => auth.delete_permission(role, pattern, access).await?,
        _ => return Err(Failure::unknown_action()),
    }
    done(visit, if action.starts_with("delete") { "deleted" } else { "saved" })
}
