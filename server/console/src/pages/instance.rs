//! One instance: its metadata, an operator's changes to it, and the removal of a persistent one.

use std::collections::BTreeMap;

use minijinja::context;
use tandem_auth::resource::Action;
use tandem_naming::model::{Instance, InstanceKey, Metadata, ServiceId};

use super::question::{Subject, ask_first};
use super::services::{self, at, heading, service};
use super::{Outcome, Reply, done};
use crate::basis;
use crate::failure::Failure;
use crate::visit::Visit;

/// The value of the parameter `instance`. Only the address can have any character, so it comes last.
pub(super) fn name(key: &InstanceKey) -> String {
    format!("{}/{}/{}", key.cluster, key.port, key.ip)
}

/// How questions name an instance.
pub(super) fn title(id: &ServiceId, instance: &Instance) -> String {
    format!("{} / {} {}:{}", id.namespace, id.name, instance.ip, instance.port)
}

/// An instance as clients see it.
pub(super) fn shown(visit: &Visit<'_>, id: &ServiceId, key: &InstanceKey) -> Result<Instance, Failure> {
    let service = visit.host.naming().get(id).ok_or_else(Failure::unregistered)?;
    let state = service.read();
    let found = state.record(key).and_then(|record| state.shown(record).next());
    found.map(|it| Instance::clone(&it)).ok_or_else(Failure::unregistered)
}

/// The instance that the parameters name.
fn find(visit: &Visit<'_>, action: Action) -> Result<(ServiceId, Instance), Failure> {
    let id = service(visit, action)?;
    let key = || {
        let (cluster, rest) = visit.raw("instance").split_once('/')?;
        let (port, ip) = rest.split_once('/')?;
        Some(InstanceKey { ip: ip.into(), port: port.parse().ok()?, cluster: cluster.into() })
    };
    let instance = shown(visit, &id, &key().ok_or_else(Failure::unregistered)?)?;
    Ok((id, instance))
}

/// What a form for metadata is based on: a line for each entry.
pub(super) fn metadata_state(metadata: Option<&Metadata>) -> String {
    let sorted: BTreeMap<_, _> = metadata.into_iter().flatten().collect();
    sorted.iter().map(|(key, value)| format!("{key:?}: {value:?}\n")).collect()
}

/// An instance as the subject of a question, which is asked again if the instance changes.
fn subject(id: &ServiceId, instance: &Instance) -> Subject {
    let state = format!("{} {}\n{}", instance.weight, instance.enabled, metadata_state(instance.metadata.as_ref()));
    Subject::named(title(id, instance)).in_state(state)
}

/// The text of the field for metadata: the input of this action, or what is stored.
pub(super) fn metadata_text(visit: &Visit<'_>, action: &str, stored: Option<&Metadata>) -> String {
    match stored.filter(|stored| !stored.is_empty()) {
        _ if visit.request.is_post && visit.raw("do") == action => visit.raw("metadata").to_owned(),
        Some(stored) => serde_json::to_string_pretty(stored).unwrap_or_default(),
        None => String::new(),
    }
}

/// The metadata in that field.
pub(super) fn typed_metadata(visit: &Visit<'_>) -> Result<Metadata, Failure> {
    let text = Some(visit.text("metadata")).filter(|text| !text.is_empty()).unwrap_or("{}");
    let metadata = serde_json::from_str(text).map_err(|error| {
        Failure::invalid(
            r#"Metadata is a JSON object of strings, such as {"zone": "a"}."#,
            r#"元数据必须是值为字符串的 JSON 对象，例如 {"zone": "a"}。"#,
        )
        .because(error)
    })?;
    let naming = visit.host.naming_service();
    match naming.metadata_max().filter(|_| naming.check_metadata(Some(&metadata)).is_err()) {
        None => Ok(metadata),
        Some(max) => Err(Failure::invalid(
            format!("The keys and values of metadata have at most {max} characters together."),
            format!("元数据的键和值合计最多 {max} 个字符。"),
        )),
    }
}

pub(super) fn show(visit: &Visit<'_>) -> Outcome {
    let (id, it) = find(visit, Action::Read)?;
    let (key, service) = (it.key(), visit.host.naming().get(&id).ok_or_else(Failure::unregistered)?);
    let uses_override = visit.host.naming_service().uses_override(&id, &key);
    let state = service.read();
    let changes = state.override_at(&key).zip(state.record(&key)).map(|(changes, registered)| {
        context! {
            weight => changes.weight().map(|weight| weight.to_string()), enabled => changes.enabled(),
            metadata => services::metadata(Some(changes.metadata())),
            registered_weight => registered.weight.to_string(), registered_enabled => registered.enabled,
            stays_offline => changes.stays_offline(),
            registered_metadata => services::metadata(registered.metadata.as_ref()),
        }
    });
    let page = context! {
        service => heading(visit, &id), ip => it.ip.as_str(), port => it.port, cluster => it.cluster_name.as_str(),
        ephemeral => it.ephemeral, metadata => metadata_text(visit, "save", it.metadata.as_ref()), uses_override, changes,
        outlast_s => visit.host.naming_service().overrides_outlast().as_secs(),
        present => basis::fingerprint(&metadata_state(it.metadata.as_ref())),
    };
    Ok(Reply::Page("instance", page))
}

pub(super) async fn save(visit: &Visit<'_>) -> Outcome {
    let ((id, instance), metadata) = (find(visit, Action::Write)?, typed_metadata(visit)?);
    basis::check(visit, &metadata_state(instance.metadata.as_ref()), &metadata_state(Some(&metadata)))?;
    visit.host.naming_service().describe(&id, &instance.key(), metadata).await?;
    Ok(Reply::Go(format!("service?{}&done=saved", at(visit, &id))))
}

pub(super) async fn hand_back(visit: &Visit<'_>) -> Outcome {
    let (id, instance) = find(visit, Action::Write)?;
    let mut subject = subject(&id, &instance);
    let is_registered_online = || Some(visit.host.naming().get(&id)?.read().record(&instance.key())?.enabled);
    if !instance.enabled && is_registered_online() == Some(true) {
        subject.note("It goes online again.", "它将重新上线。");
    }
    let english = "Remove the operator's changes? The weight, state and metadata return to the values that the client \
         registered.";
    if let Some(question) =
        ask_first(visit, english, "撤销运维修改？权重、状态和元数据将恢复为客户端注册的值。", &[subject])
    {
        return Ok(question);
    }
    visit.host.naming_service().remove_override(&id, &instance.key()).await?;
    done(visit, "handed-back")
}

pub(super) async fn remove(visit: &Visit<'_>) -> Outcome {
    let (id, instance) = find(visit, Action::Write)?;
    if instance.ephemeral {
        return Err(Failure::invalid(
            "The client of an ephemeral instance would register it again. Take it offline instead.",
            "临时实例会被其客户端重新注册，请改为下线。",
        ));
    }
    if let Some(question) = ask_first(
        visit,
        "Remove this instance with its weight and metadata?",
        "删除此实例及其权重和元数据？",
        &[subject(&id, &instance)],
    ) {
        return Ok(question);
    }
    visit.host.naming_service().remove_instance(&id, &instance).await?;
    Ok(Reply::Go(format!("service?{}&done=deleted", at(visit, &id))))
}
