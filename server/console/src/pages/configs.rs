//! The list of configurations. It is searched in the node's memory. The database is asked for applications and tags, and for
//! contents that the memory lacks.

use memchr::memmem::Finder;
use minijinja::{Value, context};
use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_common::tasks;
use tandem_config::cache::Cache;
use tandem_config::key::ConfigKey;
use tandem_config::releases::Item;
use tandem_config::store::search::Search;

use super::question::{Subject, ask_first};
use super::{Outcome, Reply, done, is_found, namespaces, rules, selection};
use crate::failure::Failure;
use crate::visit::{PICKS_MAX, ROWS, Visit, encode, with_picks};

/// The start page: the configurations of the first namespace that the user sees.
pub(super) async fn home(visit: &Visit<'_>) -> Outcome {
    if !visit.sees(visit.namespace()) {
        return match namespaces::visible(visit).await?.first() {
            Some(first) => Ok(Reply::Go(format!("configs?ns={}", encode(&first.id)))),
            None if visit.may(resource::ADMIN, Action::Read) => Ok(Reply::Go("cluster".to_owned())),
            None => Err(Failure::new(
                403,
                "You have no permission yet. Ask an administrator for a role.",
                "您还没有任何权限，请联系管理员分配角色。",
            )),
        };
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
    let (app_name, config_tags, kind) =
        (visit.search("byApp")?, &rules::tidy_list(visit.search("byTag")?), visit.search("byType")?);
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
    let picks = visit.picks();
    let row = |key: &ConfigKey| {
        let pick = selection::token(key);
        let ([data_id, group, _], item) = (key.parts(), configs.cache.get(key).unwrap_or_default());
        context! {
            data_id, group, is_picked => picks.contains(pick.as_str()), pick, has_grays => item.has_grays(),
            kind => item.file_type.as_deref().unwrap_or_default(),
            modified => item.formal.as_ref().map(|formal| formal.modified_ms), has_beta => item.beta.is_some(),
            may_write => visit.may(&key.resource(), Action::Write),
        }
    };
    let rows = visit.on_page(&found).map(row).collect();
    let may_write = visit.may_some(ResourceKind::Config, namespace, Action::Write);
    let page = context! { list => visit.list(rows, found.len()), selection => selection_in(visit, &found)?, may_write };
    Ok(Reply::Page("configs", page))
}

/// The selection beyond the rows of the page, which the form of the list sends along with its own ticks.
fn selection_in(visit: &Visit<'_>, found: &[ConfigKey]) -> Result<Value, Failure> {
    let selected = selection::existing(visit)?;
    let on_page: Vec<_> = visit.on_page(found).collect();
    let elsewhere: Value = selected.iter().filter(|key| !on_page.contains(key)).map(selection::token).collect();
    let can_select_all = (ROWS + 1..=PICKS_MAX).contains(&found.len());
    let all_url = can_select_all.then(|| with_picks(visit.url_without(&[]), found.iter().map(selection::token)));
    Ok(context! { count => selected.len(), elsewhere, all_url })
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

/// How questions name a configuration.
pub(super) fn title(key: &ConfigKey) -> String {
    let [data_id, group, namespace] = key.parts();
    format!("{} / {group} / {data_id}", namespaces::in_registry(&namespace))
}

/// A text that changes with every publication of a configuration, for all clients or for some.
pub(super) fn state(item: &Item) -> String {
    let releases = item.formal.iter().chain(item.beta.iter().map(|(release, _)| release)).chain(item.grays());
    releases.map(|release| format!("{} {}\n", release.md5, release.modified_ms)).collect()
}

/// The question before configurations are deleted. It names the releases that end with them.
pub(super) fn ask_before_deletion(visit: &Visit<'_>, keys: &[ConfigKey]) -> Result<Option<Reply>, Failure> {
    let cache = &visit.host.configs()?.cache;
    let subject = |key: &ConfigKey| {
        let item = cache.get(key).unwrap_or_default();
        let mut subject = Subject::named(title(key)).in_state(state(&item));
        if let Some((_, addresses)) = &item.beta {
            let addresses = addresses.join(",");
            subject.note(format!("Its beta for {addresses} ends."), format!("面向 {addresses} 的 Beta 将结束。"));
        }
        for name in item.tags.keys().chain(item.by_labels.keys().map(|rule| &rule.name)).take(ROWS) {
            subject.note(format!("Its gray release {name} ends."), format!("灰度发布 {name} 将结束。"));
        }
        subject
    };
    let english = "Delete for all clients? The history keeps the content.";
    let subjects: Vec<_> = keys.iter().map(subject).collect();
    Ok(ask_first(visit, english, "对所有客户端删除？内容保留在历史版本中。", &subjects))
}

pub(super) async fn delete(visit: &Visit<'_>) -> Outcome {
    visit.need_some(ResourceKind::Config, visit.namespace(), Action::Write)?;
    let (keys, configs) = (selection::picked(visit, Action::Write)?, visit.configs()?);
    if keys.is_empty() {
        return Err(Failure::invalid("Select the configurations to delete.", "请先选择要删除的配置。"));
    }
    if let Some(question) = ask_before_deletion(visit, &keys)? {
        return Ok(question);
    }
    for key in &keys {
        configs.remove(key, &visit.source()).await?;
    }
    done(visit, "deleted")
}
