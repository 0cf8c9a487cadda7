//! Namespaces: their list, and the choice among them on other pages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use minijinja::{Value, context};
use tandem_auth::resource::{self, Action};
use tandem_config::namespaces;

use super::question::{Subject, ask_first};
use super::{Outcome, Reply, done, is_found};
use crate::basis;
use crate::failure::Failure;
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

impl Namespace {
    /// Its name, and its id where that differs. Several namespaces can have one name.
    fn label(&self) -> String {
        let id = in_registry(&self.id);
        if *self.name == *id { id.to_owned() } else { format!("{} ({id})", self.name) }
    }
}

/// What the form for a namespace is based on.
fn state(name: &str, description: &str) -> String {
    format!("{name}\n{description}\n")
}

/// The label of a namespace that configurations can be copied into. `None` if it was not created.
pub(super) async fn label(visit: &Visit<'_>, id: &str) -> Result<Option<String>, Failure> {
    let all = visible(visit).await?;
    Ok(all.iter().find(|it| *it.id == *id && (it.is_created || id.is_empty())).map(Namespace::label))
}

/// The id under which the registry has a namespace.
pub(super) fn in_registry(id: &str) -> &str {
    if id.is_empty() { "public" } else { id }
}

/// The namespaces that the user sees: the default one, the created ones, and those that only services or configurations name.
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
    named.extend(visit.host.naming().services_with_offline().into_iter().map(|id| id.namespace.clone()));
    let tenants = visit.host.configs().map(|configs| configs.cache.tenants()).unwrap_or_default();
    named.extend(tenants.into_iter().filter(|id| !id.is_empty()).map(Into::into));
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
    let is_listed = |(place, it): &(usize, &Namespace)| *place < CHOICES_MAX || *it.id == *chosen;
    let mut choices: Vec<_> = all.iter().enumerate().filter(is_listed).map(|(_, it)| (&*it.id, it.label())).collect();
    // The picker never shows another namespace than the one that the page acts on.
    if choices.iter().all(|(id, _)| *id != chosen) && visit.sees(chosen) {
        choices.push((chosen, in_registry(chosen).to_owned()));
    }
    choices.into_iter().map(|(id, label)| context! { id, label }).collect()
}

fn services_in(visit: &Visit<'_>, id: &str) -> usize {
    super::services::readable_in(visit, id).len()
}

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    let (mut all, search) = (visible(visit).await?, visit.search("q")?.to_lowercase());
    let row = |it: &Namespace, configs: usize| {
        let services = services_in(visit, &it.id);
        context! { id => &it.id, name => &it.name, description => &it.description, is_created => it.is_created, configs, services,
        present => basis::fingerprint(&state(&it.name, &it.description)) }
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

async fn created(visit: &Visit<'_>, id: &str) -> Result<Namespace, Failure> {
    let found = visible(visit).await?.into_iter().find(|it| it.is_created && *it.id == *id);
    found.ok_or_else(|| Failure::absent("There is no such namespace.", "命名空间不存在。"))
}

pub(super) async fn change(visit: &Visit<'_>, action: &str) -> Outcome {
    visit.need(RESOURCE, Action::Write)?;
    let (database, id) = (visit.host.database()?, visit.text("id"));
    if action == "delete" {
        let english = "Delete this namespace? Its configurations and services stay, and clients still get them.";
        let known = created(visit, id).await?;
        let subject = Subject::named(known.label()).in_state(&*known.description);
        if let Some(question) =
            ask_first(visit, english, "删除此命名空间？其中的配置和服务会保留，客户端仍可访问。", &[subject])
        {
            return Ok(question);
        }
        namespaces::remove(database, id).await?;
        return done(visit, "deleted");
    }
    let name = visit.field("name", ["The name", "名称"], 1, 128)?;
    let description = visit.field("description", ["The description", "描述"], 0, 256)?;
    match action {
        "create" if namespaces::create(database, id, name, Some(description)).await? => {}
        "create" => {
            let english = "The ID is taken, or it is not made of at most 128 letters, digits, - and _.";
            return Err(Failure::invalid(english, "ID 已被占用，或不是由最多 128 个字母、数字、- 和 _ 组成。"));
        }
        "rename" => {
            let known = created(visit, id).await?;
            let name = visit.edited_or("name", &known.name);
            let description = visit.edited("description", &known.description);
            let wanted = state(&name, description.as_deref().unwrap_or(&known.description));
            basis::check(visit, &state(&known.name, &known.description), &wanted)?;
            namespaces::rename(database, id, &name, description.as_deref()).await?;
        }
        _ => return Err(Failure::unknown_action()),
    }
    done(visit, "saved")
}
