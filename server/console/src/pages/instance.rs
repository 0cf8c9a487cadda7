//! One instance: its metadata, and the removal of a persistent one.

use minijinja::context;
use tandem_auth::resource::Action;
use tandem_naming::model::{Instance, InstanceKey, Metadata, ServiceId};

use super::services::{at, gone, heading, service};
use super::{Outcome, Reply, ask_first};
use crate::exchange::Failure;
use crate::visit::Visit;

/// The value of the parameter `instance`. Only the address can have any character, so it comes last.
pub(super) fn name(key: &InstanceKey) -> String {
    format!("{}/{}/{}", key.cluster, key.port, key.ip)
}

/// The instance that the parameters name, as clients see it.
fn find(visit: &Visit<'_>, action: Action) -> Result<(ServiceId, Instance), Failure> {
    let id = service(visit, action)?;
    let found = || {
        let (cluster, rest) = visit.raw("instance").split_once('/')?;
        let (port, ip) = rest.split_once('/')?;
        let key = InstanceKey { ip: ip.into(), port: port.parse().ok()?, cluster: cluster.into() };
        let service = visit.host.naming().get(&id)?;
        let state = service.read();
        state.shown(state.record(&key)?).next().map(|it| Instance::clone(&it))
    };
    let instance = found().ok_or_else(|| gone(visit))?;
    Ok((id, instance))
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
    serde_json::from_str(text).map_err(|error| {
        visit.invalid(
            &format!(r#"Metadata is a JSON object of strings, such as {{"zone": "a"}}: {error}"#),
            &format!(r#"元数据必须是值为字符串的 JSON 对象，例如 {{"zone": "a"}}：{error}"#),
        )
    })
}

pub(super) fn show(visit: &Visit<'_>) -> Outcome {
    let (id, it) = find(visit, Action::Read)?;
    let page = context! {
        service => heading(visit, &id), ip => it.ip.as_str(), port => it.port, cluster => it.cluster_name.as_str(),
        ephemeral => it.ephemeral, metadata => metadata_text(visit, "save", it.metadata.as_ref()),
        is_layered => visit.host.naming_service()?.is_layered(&id, &it.key()),
    };
    Ok(Reply::Page("instance", page))
}

pub(super) async fn save(visit: &Visit<'_>) -> Outcome {
    let (id, instance) = find(visit, Action::Write)?;
    visit.host.naming_service()?.describe(&id, &instance.key(), typed_metadata(visit)?).await?;
    Ok(Reply::Go(format!("service?{}&done=saved", at(visit, &id))))
}

pub(super) async fn remove(visit: &Visit<'_>) -> Outcome {
    let (id, instance) = find(visit, Action::Write)?;
    if instance.ephemeral {
        return Err(visit.invalid(
            "The client of an ephemeral instance would register it again. Take it offline instead.",
            "临时实例会被其客户端重新注册，请改为下线。",
        ));
    }
    let subject = format!("{} {}:{}", id.name, instance.ip, instance.port);
    if let Some(question) = ask_first(visit, "Remove this instance?", "删除此实例？", vec![subject]) {
        return Ok(question);
    }
    visit.host.naming_service()?.deregister(&id, &instance).await?;
    Ok(Reply::Go(format!("service?{}&done=deleted", at(visit, &id))))
}
