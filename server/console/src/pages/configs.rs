//! The list of configurations. It is searched in the node's memory. The database is asked for applications and tags, and for
//! contents that the memory lacks.

use memchr::memmem::Finder;
use minijinja::context;
use tandem_auth::resource::{self, Action};
use tandem_common::tasks;
use tandem_config::cache::Cache;
use tandem_config::key::ConfigKey;
use tandem_config::store::search::Search;

use super::{Outcome, Reply, ask_first, done, is_found, namespaces};
use crate::exchange::Failure;
use crate::visit::{ROWS, Visit, encode};

/// The start page: the configurations of the first namespace that the user sees.
pub(super) async fn home(visit: &Visit<'_>) -> Outcome {
    if !visit.sees(visit.namespace()) {
        let none = visit.say(
            "You have no permission yet. Ask an administrator for a role.",
            "您还没有任何权限，请联系管理员分配角色。",
        );
        let first = namespaces::visible(visit).await?.into_iter().next().ok_or_else(|| Failure::new(403, none))?;
        return Ok(Reply::Go(format!("configs?ns={}", encode(&first.id))));
    }
    match visit.host.configs() {
        Ok(_) => list(visit).await,
        Err(_) => super::services::list(visit),
    }
}

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    let (namespace, configs) = (visit.need_namespace()?, visit.host.configs()?);
    let (name, group, content) =
        (visit.search("q")?.to_lowercase(), visit.search("g")?.to_lowercase(), visit.search("text")?);
    // A search for content reads all contents, so only a few run at once.
    let _turn = if content.is_empty() { None } else { configs.lists.acquire().await.ok() };
    let (finder, asks_database) = (Finder::new(content), !content.is_empty() && !configs.cache.has_all_contents());
    let mut found =
        if asks_database { configs.store.containing(namespace, content).await? } else { configs.cache.keys() };
    let (app_name, config_tags, kind) = (visit.search("byApp")?, visit.search("byTag")?, visit.search("byType")?);
    if !app_name.is_empty() || !config_tags.is_empty() {
        let noted =
            configs.store.matching(Search { tenant: namespace, app_name, config_tags, ..Search::default() }).await?;
        found.retain(|key| noted.contains(key));
    }
    tasks::wait(|| {
        found.retain(|key| {
            let [data_id, of_group, tenant] = key.parts();
            let is_named = tenant == namespace && is_found(&data_id, &name) && is_found(&of_group, &group);
            if !is_named || !visit.may(&resource::of_config(namespace, &of_group, &data_id), Action::Read) {
                return false;
            }
            let item = configs
                .cache
                .get(key)
                .filter(|it| kind.is_empty() || it.file_type.as_deref().unwrap_or("text") == kind);
            match item.as_ref().map(|item| item.formal.as_ref().map(|formal| &formal.content)) {
                Some(_) if content.is_empty() => true,
                Some(Some(Some(text))) => finder.find(text).is_some(),
                Some(Some(None)) => asks_database,
                Some(None) | None => false,
            }
        });
        sort(&mut found, visit.text("order"), &configs.cache);
    });
    let row = |key: &ConfigKey| {
        let ([data_id, group, _], item) = (key.parts(), configs.cache.get(key).unwrap_or_default());
        context! {
            data_id, group, key => key.as_str(), kind => item.file_type.as_deref().unwrap_or_default(),
            modified => item.formal.as_ref().map(|formal| formal.modified_ms), has_beta => item.beta.is_some(),
            may_write => visit.may(&key.resource(), Action::Write),
        }
    };
    let rows = visit.on_page(&found).map(row).collect();
    let may_write = visit.may_some_configs(namespace, Action::Write);
    Ok(Reply::Page("configs", context! { list => visit.list(rows, found.len()), may_write }))
}

/// Sorts by data id, and before that by the chosen order.
fn sort(keys: &mut [ConfigKey], order: &str, cache: &Cache) {
    let modified = |key: &ConfigKey| cache.get(key).and_then(|item| Some(item.formal.as_ref()?.modified_ms));
    keys.sort_unstable();
    match order {
        "group" => keys.sort_by_cached_key(|key| key.parts().into_iter().nth(1)),
        "type" => keys.sort_by_cached_key(|key| cache.get(key).and_then(|item| item.file_type.clone())),
        "newest" => keys.sort_by_cached_key(|key| std::cmp::Reverse(modified(key))),
        "oldest" => keys.sort_by_cached_key(modified),
        _ => {}
    }
}

/// The ticked configurations of a page, if the user has this permission for all of them.
pub(super) fn picked(visit: &Visit<'_>, action: Action) -> Result<Vec<ConfigKey>, Failure> {
    let checked = |text: &str| {
        let [data_id, group, _] = ConfigKey::of_text(text).parts();
        let key = ConfigKey::new(&data_id, &group, visit.namespace());
        visit.need(&key.resource(), action).map(|()| key)
    };
    (1..=ROWS).filter_map(|row| visit.given(&format!("pick{row}"))).map(checked).collect()
}

/// How questions name a configuration.
pub(super) fn title(key: &ConfigKey) -> String {
    let [data_id, group, namespace] = key.parts();
    format!("{} / {group} / {data_id}", namespaces::in_registry(&namespace))
}

pub(super) async fn delete(visit: &Visit<'_>) -> Outcome {
    let (keys, configs) = (picked(visit, Action::Write)?, visit.configs()?);
    if keys.is_empty() {
        return Err(visit.invalid("Select the configurations to delete.", "请先选择要删除的配置。"));
    }
    if let Some(question) =
        ask_first(visit, "Delete these configurations?", "删除这些配置？", keys.iter().map(title).collect())
    {
        return Ok(question);
    }
    for key in &keys {
        configs.remove(key, &visit.source()).await?;
    }
    done(visit, "deleted")
}
