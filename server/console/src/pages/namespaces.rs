//! Namespaces: their list, and the choice among them on other pages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use minijinja::{Value, context};
use tandem_auth::resource::{self, Action};
use tandem_config::namespaces;

use super::{Outcome, Reply, ask_first, done, is_found};
use crate::exchange::Failure;
use crate::visit::Visit;

const RESOURCE: &str = "console/namespaces";
/// Maximum entries of the choice. The list of namespaces leads to all of them.
const CHOICES_MAX: usize = 500;

pub(super) struct Namespace {
    /// Empty for the default one.
    pub(super) id: Arc<str>,
    name: Arc<str>,
    description: Arc<str>,
    is_created: bool,
}

/// The id under which the registry has a namespace.
pub(super) fn in_registry(id: &str) -> &str {
    if id.is_empty() { "public" } else { id }
}

/// The namespaces that the user sees: the default one, the created ones, and those that only services name.
pub(super) async fn visible(visit: &Visit<'_>) -> Result<Vec<Namespace>, Failure> {
    let implied =
        |id: &str| Namespace { id: id.into(), name: in_registry(id).into(), description: "".into(), is_created: false };
    let mut all = vec![implied("")];
    for [id, name, description] in namespaces::names(visit.host.database()?).await? {
        // The database of Nacos 3 has a row for the default namespace.
        if !resource::namespace(&id).is_empty() {
            all.push(Namespace { id, name, description, is_created: true });
        }
    }
    let mut named: BTreeSet<_> = visit.host.naming().namespaces().into_iter().collect();
    for known in &all {
        named.remove(in_registry(&known.id));
    }
    all.extend(named.iter().map(|id| implied(id)));
    all.retain(|namespace| visit.sees(&namespace.id));
    Ok(all)
}

/// The entries of a `select`, the chosen namespace among them. Pages of services work without the database, too.
pub(crate) async fn choices(visit: &Visit<'_>) -> Value {
    let (all, chosen) = (visible(visit).await.unwrap_or_default(), visit.namespace());
    let mut choices: Vec<_> = all.iter().take(CHOICES_MAX).map(|it| (&*it.id, &*it.name)).collect();
    if choices.iter().all(|(id, _)| *id != chosen) && visit.sees(chosen) {
        choices.push((chosen, in_registry(chosen)));
    }
    choices.into_iter().map(|(id, name)| context! { id, name }).collect()
}

fn services_in(visit: &Visit<'_>, id: &str) -> usize {
    let services = visit.host.naming().namespace(in_registry(id)).unwrap_or_default();
    services.iter().filter(|service| visit.may(&super::services::resource_of(service.id()), Action::Read)).count()
}

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    let (mut all, search) = (visible(visit).await?, visit.search("q")?.to_lowercase());
    let row = |it: &Namespace, configs: usize| {
        let services = services_in(visit, &it.id);
        context! { id => &it.id, name => &it.name, description => &it.description, is_created => it.is_created, configs, services }
    };
    let edited = all.iter().find(|it| it.is_created && *it.id == *visit.raw("edit")).map(|it| row(it, 0));
    all.retain(|it| is_found(&it.name, &search) || is_found(&it.id, &search));
    let mut configs = BTreeMap::new();
    for key in visit.host.configs().map(|configs| configs.cache.keys()).unwrap_or_default() {
        let [_, _, namespace] = key.parts();
        *configs.entry(namespace).or_default() += usize::from(visit.may(&key.resource(), Action::Read));
    }
    let rows = visit.on_page(&all).map(|it| row(it, configs.get(&*it.id).copied().unwrap_or(0))).collect();
    let may_write = visit.may(RESOURCE, Action::Write);
    Ok(Reply::Page("namespaces", context! { list => visit.list(rows, all.len()), edited, may_write }))
}

pub(super) async fn change(visit: &Visit<'_>, action: &str) -> Outcome {
    visit.need(RESOURCE, Action::Write)?;
    let (database, id) = (visit.host.database()?, visit.text("id"));
    if action == "delete" {
        let english = "Delete this namespace? Its configurations and services stay, and clients still get them.";
        if let Some(question) =
            ask_first(visit, english, "删除此命名空间？其中的配置和服务会保留，客户端仍可访问。", vec![id.to_owned()])
        {
            return Ok(question);
        }
        namespaces::remove(database, id).await?;
        return done(visit, "deleted");
    }
    let name = visit.field("name", ["The name", "名称"], 1, 128)?;
    let description = Some(visit.field("description", ["The description", "描述"], 0, 256)?);
    match action {
        "create" if namespaces::create(database, id, name, description).await? => {}
        "create" => {
            let english = "The ID is taken, or it is not made of at most 128 letters, digits, - and _.";
            return Err(visit.invalid(english, "ID 已被占用，或不是由最多 128 个字母、数字、- 和 _ 组成。"));
        }
        "rename" if namespaces::exists(database, id).await? => {
            namespaces::rename(database, id, name, description).await?
        }
        "rename" => return Err(visit.absent("There is no such namespace.", "命名空间不存在。")),
        _ => return Err(visit.unknown_action()),
    }
    done(visit, "saved")
}
