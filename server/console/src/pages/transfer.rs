//! Import, export and clone of configurations. Without a selection, export and clone take all that the user may read
//! in the namespace.

use std::collections::HashMap;

use minijinja::value::Serde;
use minijinja::{Value, context};
use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_config::key::ConfigKey;
use tandem_config::store::search::{Exported, Search};
use tandem_config::store::write::Formal;
use tandem_config::transfer::{Outcome as Transferred, Policy};

use super::configs::{state, title};
use super::question::{Subject, ask_first};
use super::selection::{picked, token};
use super::{IMPORT, Outcome, Reply, namespaces, rules};
use crate::failure::Failure;
use crate::visit::{ROWS, Visit};

fn page(visit: &Visit<'_>, result: Value) -> Result<Value, Failure> {
    let (namespace, is_import) = (visit.need_namespace()?, visit.request.path == IMPORT);
    if is_import {
        visit.need_some(ResourceKind::Config, namespace, Action::Write)?;
    }
    let pick = |key: &ConfigKey| context! { token => token(key), title => title(key) };
    Ok(context! { is_import, picks => picked(visit, Action::Read)?.iter().map(pick).collect::<Value>(), result })
}

/// The form of an import or a clone.
pub(super) fn form(visit: &Visit<'_>) -> Outcome {
    Ok(Reply::Page("transfer", page(visit, Value::UNDEFINED)?))
}

/// The form with the result, which is in the form of the API. Its lists of names are cut to a page. `unlisted` is the number of
/// configurations that were not written and are in none of those lists.
fn report(visit: &Visit<'_>, mut data: serde_json::Value, unlisted: usize) -> Outcome {
    let listed: usize = ["failData", "skipData"].iter().map(|name| data[name].as_array().map_or(0, Vec::len)).sum();
    data["unwrittenCount"] = (listed + unlisted).into();
    let lists = data.as_object_mut().into_iter().flatten().filter_map(|(_, value)| value.as_array_mut());
    lists.for_each(|list| list.truncate(ROWS));
    Ok(Reply::Report("transfer", page(visit, Value::from(Serde(data)))?))
}

/// The ids of the ticked configurations; none for the whole namespace.
async fn ids(visit: &Visit<'_>) -> Result<Vec<i64>, Failure> {
    let (keys, mut ids) = (picked(visit, Action::Read)?, Vec::new());
    if keys.is_empty() {
        visit.need_some(ResourceKind::Config, visit.namespace(), Action::Read)?;
        let search = Search { tenant: visit.namespace(), ..Search::default() };
        if visit.configs()?.summaries(search, 1, 1).await?.total_count == 0 {
            return Err(Failure::absent(
                "This namespace has no configuration that is published to all clients. Beta and gray releases are \
                 not copied.",
                "此命名空间没有正式发布的配置。Beta 和灰度发布不会被复制。",
            ));
        }
    }
    for key in &keys {
        let id = visit.host.configs()?.store.detail(key).await?.and_then(|detail| detail.id.parse::<i64>().ok());
        let absent =
            || Failure::absent("It is not published to all clients.", "没有正式发布的内容。").about(&title(key));
        ids.push(id.ok_or_else(absent)?);
    }
    Ok(ids)
}

pub(super) async fn export(visit: &Visit<'_>) -> Outcome {
    visit.host.send_export(visit.checked_user(), visit.namespace(), &ids(visit).await?).await?;
    Ok(Reply::Download)
}

pub(super) async fn import(visit: &Visit<'_>) -> Outcome {
    visit.need_some(ResourceKind::Config, visit.namespace(), Action::Write)?;
    let check = |key: &ConfigKey, formal: &Formal| {
        rules::check(visit, key, formal).map_err(|failure| failure.sentence(visit.is_chinese).to_owned())
    };
    report(visit, visit.host.import(visit.checked_user(), &check).await?, 0)
}

/// Where a clone writes.
struct Target<'a> {
    namespace: &'a str,
    /// Empty if every configuration keeps its group.
    group: &'a str,
}

impl Target<'_> {
    /// The copy of a configuration.
    fn copy(&self, Exported { key, formal, .. }: Exported) -> (ConfigKey, Formal) {
        let [data_id, own_group, _] = key.parts();
        (ConfigKey::new(&data_id, if self.group.is_empty() { &own_group } else { self.group }, self.namespace), formal)
    }

    /// Checks every copy before the first is written. Returns those that exist already.
    async fn check(&self, visit: &Visit<'_>, parts: &[Vec<i64>]) -> Result<Vec<ConfigKey>, Failure> {
        let (mut sources, cache) = (HashMap::new(), &visit.host.configs()?.cache);
        for part in parts {
            for original in visit.configs()?.export(part).await? {
                let source = title(&original.key);
                let (key, formal) = self.copy(original);
                visit.need(&key.resource(), Action::Write)?;
                rules::check(visit, &key, &formal).map_err(|failure| failure.about(&source))?;
                if let Some(other) = sources.insert(key, source.clone()) {
                    let english = "Both would get the same name. Keep their groups, or clone one of them.";
                    let failure = Failure::invalid(english, "两者克隆后同名。请保持原分组，或只克隆其中一个。");
                    return Err(failure.about(&format!("{other}, {source}")));
                }
            }
        }
        let mut existing: Vec<_> =
            sources.into_keys().filter(|key| cache.get(key).is_some_and(|it| it.formal.is_some())).collect();
        existing.sort_unstable();
        Ok(existing)
    }
}

pub(super) async fn clone(visit: &Visit<'_>) -> Outcome {
    let (namespace, configs) = (resource::namespace(visit.text("to")), visit.configs()?);
    visit.need_some(ResourceKind::Config, namespace, Action::Write)?;
    let (ids, group) = (ids(visit).await?, visit.field("to_group", ["The group", "分组"], 0, 128)?);
    let policy = match Policy::named(visit.text("policy")).ok_or_else(Failure::unknown_action)? {
        Policy::Overwrite => Policy::Replace,
        other => other,
    };
    if namespace == visit.namespace() && group.is_empty() {
        return Err(Failure::invalid(
            "Choose another namespace or group as the target.",
            "请选择其他命名空间或分组作为目标。",
        ));
    }
    let label = namespaces::label(visit, namespace).await?;
    let label = label.ok_or_else(|| Failure::absent("Create the target namespace first.", "请先创建目标命名空间。"))?;
    let _turn = visit.host.configs()?.transfers.acquire().await;
    let parts = configs.export_parts(&ids, Search { tenant: visit.namespace(), ..Search::default() }).await?;
    let target = Target { namespace, group };
    let existing = target.check(visit, &parts).await?;
    if policy == Policy::Replace && !existing.is_empty() {
        let english = format!(
            "Overwrite these configurations in {label}? They lose their content, type, description, application and \
             tags. Their beta and gray releases stay."
        );
        let chinese =
            format!("覆盖 {label} 中的这些配置？其内容、格式、描述、应用和标签将被替换，Beta 和灰度发布保持不变。");
        let cache = &visit.host.configs()?.cache;
        let subject = |key| Subject::named(title(key)).in_state(state(&cache.get(key).unwrap_or_default()));
        let subjects: Vec<_> = existing.iter().map(subject).collect();
        if let Some(question) = ask_first(visit, &english, &chinese, &subjects) {
            return Ok(question);
        }
    }
    let mut all = Transferred::default();
    let mut remaining = parts.iter();
    for part in remaining.by_ref() {
        let copies = configs.export(part).await?.into_iter().map(|original| target.copy(original)).collect();
        let Transferred { written, skipped, failed, left } = configs.transfer(copies, policy, &visit.source()).await?;
        all.written += written;
        all.skipped += skipped;
        all.failed = failed;
        all.left.extend(left);
        if !all.failed.is_empty() {
            break;
        }
    }
    report(visit, serde_json::to_value(all).unwrap_or_default(), remaining.map(Vec::len).sum())
}
