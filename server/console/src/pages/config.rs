//! One configuration: its content and releases, and its listeners.

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Listener;
use tandem_config::notices::Kind;
use tandem_config::releases::Item;

use super::configs::ask_before_deletion;
use super::{Outcome, Reply, gray, rules};
use crate::diff;
use crate::failure::Failure;
use crate::render::shortened;
use crate::visit::{Visit, encode};

/// Maximum characters of a content on its page. The editor and the export have all of it.
const SHOWN_CHARS_MAX: usize = 500_000;

/// The configuration that the parameters name, if the user has this permission for it.
pub(super) fn key(visit: &Visit<'_>, action: Action) -> Result<ConfigKey, Failure> {
    let key = ConfigKey::new(visit.text("dataId"), visit.text("group"), visit.namespace());
    visit.need(&key.resource(), action)?;
    rules::check_name(&key)?;
    Ok(key)
}

/// The query that names a configuration.
pub(super) fn query(key: &ConfigKey) -> String {
    let [data_id, group, namespace] = key.parts().map(|part| encode(&part));
    format!("ns={namespace}&group={group}&dataId={data_id}")
}

/// The values for the heading and the tabs.
pub(super) fn heading(visit: &Visit<'_>, key: &ConfigKey) -> Value {
    let [data_id, group, _] = key.parts();
    context! { data_id, group, at => query(key), may_write => visit.may(&key.resource(), Action::Write) }
}

/// The releases of a configuration, with the contents of those by tags and labels. Most have none, and need no query.
pub(super) async fn releases(visit: &Visit<'_>, key: &ConfigKey) -> Result<Item, Failure> {
    let cached = visit.host.configs()?.cache.get(key).unwrap_or_default();
    Ok(if cached.has_grays() { visit.configs()?.releases(key).await? } else { Item::clone(&cached) })
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let (key, store) = (key(visit, Action::Read)?, &visit.host.configs()?.store);
    let (detail, beta) = (store.detail(&key).await?, store.beta(&key).await?);
    let formal = detail.as_ref().map_or("", |detail| &detail.content);
    let beta = beta.map(|beta| context! { addresses => beta.beta_ips, diff => diff::view(formal, &beta.content) });
    let grays = gray::cards(&releases(visit, &key).await?, formal);
    let detail = detail.map(|it| {
        context! {
            content => shortened(&it.content, SHOWN_CHARS_MAX), is_cut => it.content.chars().nth(SHOWN_CHARS_MAX).is_some(),
            bytes => it.content.len(), md5 => it.md5, kind => it.file_type, modified => it.modify_time,
            author => it.create_user, address => it.create_ip, description => it.desc, app => it.app_name, tags => it.config_tags,
        }
    });
    Ok(Reply::Page("config", context! { config => heading(visit, &key), detail, beta, grays }))
}

pub(super) async fn delete(visit: &Visit<'_>) -> Outcome {
    let key = key(visit, Action::Write)?;
    let configs = visit.host.configs()?;
    configs.look(&key).await;
    if configs.cache.get(&key).is_none() {
        return Err(Failure::absent("This configuration has already been deleted.", "此配置已被删除。"));
    }
    if let Some(question) = ask_before_deletion(visit, std::slice::from_ref(&key))? {
        return Ok(question);
    }
    visit.configs()?.remove(&key, &visit.source()).await?;
    Ok(Reply::Go(format!("history?{}&done=deleted", query(&key))))
}

/// Members take 200 ms to sample their listeners. So the page comes with those of this node, and its script asks for all.
pub(super) async fn listeners(visit: &Visit<'_>) -> Outcome {
    let (key, configs) = (key(visit, Action::Read)?, visit.host.configs()?);
    let asks_all = visit.given("all").is_some();
    let found = if asks_all { visit.host.listeners(&key).await? } else { configs.polls.listeners(&key) };
    let item = configs.cache.get(&key).unwrap_or_default();
    // Official members tell no labels.
    let has_some_release =
        |it: &Listener| it.labels.iter().next().is_none() && item.grays().any(|release| *release.md5 == it.md5);
    let judged =
        found.into_iter().map(|it| (item.md5_for(&it.address, &it.labels) == it.md5 || has_some_release(&it), it));
    // Stale listeners come first.
    let all: Vec<_> = judged.collect::<std::collections::BTreeSet<_>>().into_iter().collect();
    let row = |(is_current, it): &(bool, Listener)| {
        let kind = item.kind_for(&it.address, &it.labels);
        let gray = match &kind {
            Some(Kind::Tag(tag)) => tag,
            Some(Kind::Labels(rule)) => &rule.name,
            _ => "",
        };
        context! {
            address => &it.address, md5 => &it.md5, labels => gray::labels_of(it), gray, is_beta => kind == Some(Kind::Beta),
            is_current => *is_current,
        }
    };
    let list = visit.list(visit.on_page(&all).map(row).collect(), all.len());
    let (stale, is_partial) =
        (all.iter().filter(|it| !it.0).count(), !asks_all && !visit.host.members().peers().is_empty());
    let all_url = visit.url_without(&["all"]) + "all=1";
    Ok(Reply::Page("listeners", context! { config => heading(visit, &key), list, stale, is_partial, all_url }))
}
