//! Import, export and clone of configurations. Without a selection, export and clone take all that the user may read
//! in the namespace.

use minijinja::value::Serde;
use minijinja::{Value, context};
use tandem_auth::resource::{self, Action};
use tandem_config::key::ConfigKey;
use tandem_config::namespaces;
use tandem_config::store::search::{Exported, Search};
use tandem_config::transfer::{Outcome as Transferred, Policy};

use super::configs::{picked, title};
use super::namespaces::in_registry;
use super::{IMPORT, Outcome, Reply, ask_first};
use crate::exchange::Failure;
use crate::visit::{ROWS, Visit};

/// The form of an import or a clone, with the result of the last one.
pub(super) fn form(visit: &Visit<'_>, result: Value) -> Outcome {
    let (namespace, is_import) = (visit.need_namespace()?, visit.request.path == IMPORT);
    if is_import {
        visit.need_some_configs(namespace, Action::Write)?;
    }
    let picks: Value =
        picked(visit, Action::Read)?.iter().map(|key| context! { key => key.as_str(), title => title(key) }).collect();
    Ok(Reply::Page("transfer", context! { is_import, picks, result }))
}

/// The result in the form of the API, with its lists of names cut to a page.
fn result(mut data: serde_json::Value) -> Value {
    let lists = data.as_object_mut().into_iter().flatten().filter_map(|(_, value)| value.as_array_mut());
    lists.for_each(|list| list.truncate(ROWS));
    Value::from(Serde(data))
}

/// The ids of the ticked configurations; none for the whole namespace.
async fn ids(visit: &Visit<'_>) -> Result<Vec<i64>, Failure> {
    let (keys, mut ids) = (picked(visit, Action::Read)?, Vec::new());
    if keys.is_empty() {
        visit.need_some_configs(visit.namespace(), Action::Read)?;
    }
    for key in &keys {
        let id = visit.host.configs()?.store.detail(key).await?.and_then(|detail| detail.id.parse::<i64>().ok());
        ids.push(id.ok_or_else(|| {
            visit.absent(&format!("{} does not exist.", title(key)), &format!("{} 不存在。", title(key)))
        })?);
    }
    Ok(ids)
}

pub(super) async fn export(visit: &Visit<'_>) -> Outcome {
    visit.host.send_export(visit.checked_user(), visit.namespace(), &ids(visit).await?).await?;
    Ok(Reply::Download)
}

pub(super) async fn import(visit: &Visit<'_>) -> Outcome {
    visit.need_some_configs(visit.namespace(), Action::Write)?;
    form(visit, result(visit.host.import(visit.checked_user()).await?))
}

pub(super) async fn clone(visit: &Visit<'_>) -> Outcome {
    let (target, configs) = (resource::namespace(visit.text("to")), visit.configs()?);
    visit.need_some_configs(target, Action::Write)?;
    let (ids, group) = (ids(visit).await?, visit.field("to_group", ["The group", "分组"], 0, 128)?);
    let policy = Policy::named(visit.text("policy")).ok_or_else(|| visit.unknown_action())?;
    if !namespaces::exists(visit.host.database()?, target).await? {
        return Err(visit.absent("Create the target namespace first.", "请先创建目标命名空间。"));
    }
    let english = "Overwrite configurations with the same names in this namespace?";
    let question = ask_first(visit, english, "覆盖此命名空间中的同名配置？", vec![in_registry(target).to_owned()]);
    if let Some(question) = question.filter(|_| policy == Policy::Overwrite) {
        return Ok(question);
    }
    let copy = |Exported { key, formal, .. }| {
        let [data_id, old_group, _] = key.parts();
        let key = ConfigKey::new(&data_id, if group.is_empty() { &old_group } else { group }, target);
        (key, formal)
    };
    let (search, mut all) = (Search { tenant: visit.namespace(), ..Search::default() }, Transferred::default());
    let _turn = visit.host.configs()?.transfers.acquire().await;
    for part in configs.export_parts(&ids, search).await? {
        let copies = configs.export(&part).await?.into_iter().map(copy).collect();
        let Transferred { written, skipped, failed, left } = configs.transfer(copies, policy, &visit.source()).await?;
        (all.written, all.skipped, all.failed) = (all.written + written, all.skipped + skipped, failed);
        all.left.extend(left);
        if !all.failed.is_empty() {
            break;
        }
    }
    form(visit, result(serde_json::to_value(all).unwrap_or_default()))
}
