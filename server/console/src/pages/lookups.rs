//! Finds configurations by something other than their names: deleted ones, those that an address listens to, and the twin in
//! another namespace.

use std::collections::BTreeSet;

use minijinja::{Value, context};
use tandem_auth::resource::{self, Action};
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::store::history::Change;

use super::config::{self, heading};
use super::draft::{changed_notes, notes_of};
use super::{Outcome, Reply, is_found};
use crate::diff;
use crate::visit::Visit;

/// The latest deletion of each configuration that does not exist now.
pub(super) async fn deleted(visit: &Visit<'_>) -> Outcome {
    let (namespace, configs) = (visit.need_namespace()?, visit.host.configs()?);
    let (name, group) = (visit.search("q")?.to_lowercase(), visit.search("g")?.to_lowercase());
    let (_turn, mut seen) = (configs.lists.acquire().await, BTreeSet::new());
    let mut found = configs.store.deletions(namespace).await?;
    found.retain(|it| {
        let key = it.key();
        is_found(&it.data_id, &name)
            && is_found(&it.group, &group)
            && visit.may(&key.resource(), Action::Read)
            && configs.cache.get(&key).is_none_or(|item| item.formal.is_none())
            && seen.insert(key)
    });
    let row = |it: &Change| {
        context! {
            config => heading(visit, &it.key()), id => &it.id, time => it.times_ms[1], author => it.src_user.as_deref(),
            address => it.src_ip.as_deref(),
        }
    };
    Ok(Reply::Page("deleted", context! { list => visit.list(visit.on_page(&found).map(row).collect(), found.len()) }))
}

/// The configurations of all namespaces that the clients at an address listen to, at any member.
pub(super) async fn listening(visit: &Visit<'_>) -> Outcome {
    let (address, configs) = (visit.search("q")?, visit.host.configs()?);
    let found = if address.is_empty() { Vec::new() } else { visit.host.listened_by(address).await? };
    let judged = found.into_iter().filter_map(|(key, md5)| {
        let key = configs.store.normal(&key);
        // The labels of the client are unknown here, so every release by a tag or by labels counts.
        let item = configs.cache.get(&key).unwrap_or_default();
        let is_current =
            item.md5_for(address, &Labels::default()) == md5 || item.grays().any(|release| *release.md5 == md5);
        visit.may(&key.resource(), Action::Read).then_some((is_current, key, md5))
    });
    // Stale ones come first.
    let all: Vec<_> = judged.collect::<BTreeSet<_>>().into_iter().collect();
    let row = |(is_current, key, md5): &(bool, ConfigKey, String)| {
        let [.., namespace] = key.parts();
        context! { config => heading(visit, key), namespace, md5 => md5.as_str(), is_current => *is_current }
    };
    Ok(Reply::Page("listening", context! { list => visit.list(visit.on_page(&all).map(row).collect(), all.len()) }))
}

/// The diff from a configuration to one in the namespace `with`. Both have the same group and data id, unless others are named.
pub(super) async fn compare(visit: &Visit<'_>) -> Outcome {
    let (key, configs) = (config::key(visit, Action::Read)?, visit.configs()?);
    let mut compared = Value::UNDEFINED;
    if let Some(namespace) = visit.given("with") {
        let [data_id, group] = [("withDataId", "dataId"), ("withGroup", "group")]
            .map(|(other, own)| if visit.text(other).is_empty() { visit.text(own) } else { visit.text(other) });
        let other = ConfigKey::new(data_id, group, resource::namespace(namespace.trim()));
        visit.need(&other.resource(), Action::Read)?;
        let (own, theirs) = (configs.detail(&key).await?, configs.detail(&other).await?);
        let side = |key: &ConfigKey, exists: bool| {
            let [.., namespace] = key.parts();
            context! { config => heading(visit, key), namespace, exists }
        };
        compared = context! {
            sides => Value::from_iter([side(&key, own.is_some()), side(&other, theirs.is_some())]),
            notes => changed_notes(&notes_of(own.as_ref()), &notes_of(theirs.as_ref())),
            diff => own.zip(theirs).map(|(own, theirs)| diff::view(&own.content, &theirs.content)),
        };
    }
    Ok(Reply::Page("compare", context! { config => heading(visit, &key), compared }))
}
