//! Changes the metadata of several instances (compat/spec/naming-api.md §8.3).

use serde::{Deserializer, Serialize};
use tandem_auth::resource::Action::Write;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_java::jackson::{self, Jackson};
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, InstanceKey, ServiceId, metadata, validate};
use tandem_naming::write::metadata_batch::{Action, Targets};

use super::parameters::namespace;
use crate::api_error::ApiError;
use crate::failure::{Outcome, PARAMETER_INVALID};
use crate::render::{Api, Data, Dialect, Render};
use crate::services::NamingCall;

const NO_ARRAY: &str = "Param 'instances' is not a JSON array of instances";

/// The instances whose metadata was changed.
#[derive(Serialize)]
pub(crate) struct UpdatedInstances {
    updated: Vec<String>,
}

impl Render for UpdatedInstances {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api == Api::Nacos14 { Ok(Response::jackson(&self)) } else { Data(self).render(dialect) }
    }
}

/// Adds or replaces keys.
pub(crate) async fn add(call: NamingCall<'_>) -> Outcome<UpdatedInstances> {
    edit(call, Action::Update).await
}

/// Removes keys.
pub(crate) async fn remove(call: NamingCall<'_>) -> Outcome<UpdatedInstances> {
    edit(call, Action::Remove).await
}

async fn edit(call: NamingCall<'_>, action: Action) -> Outcome<UpdatedInstances> {
    if call.api == Api::Nacos14 {
        return Ok(UpdatedInstances { updated: edit_as_owner(call, action).await? });
    }
    let id = call.service(Write)?;
    let (instances, metadata) = if call.api == Api::V1 {
        call.params().required("metadata")?;
        let metadata = call.metadata()?;
        (selected_in_v1(call, &id).await?, metadata)
    } else {
        call.field("metadata", "String")?;
        (selected_in_form(call, &id)?, call.metadata()?)
    };
    let updated = call.naming().edit_metadata(&id, &instances, &metadata.unwrap_or_default(), action).await?;
    Ok(UpdatedInstances { updated })
}

/// Without `instances`, `/v1` selects all, whatever `consistencyType` says. Each instance comes with whether it is ephemeral.
async fn selected_in_v1(call: NamingCall<'_>, id: &ServiceId) -> Outcome<Vec<(InstanceKey, bool)>> {
    let named = addresses(&call.params().optional("instances", "[]")).ok_or_else(|| ApiError::illegal(NO_ARRAY))?;
    call.naming().wait_until_known(id, named.last()).await;
    Ok(call.naming().registered(id, &named))
}

/// The same for `/v2` and `/v3`.
fn selected_in_form(call: NamingCall<'_>, id: &ServiceId) -> Outcome<Vec<(InstanceKey, bool)>> {
    if let Some(text) = call.given("instances") {
        // Nacos takes a list that it cannot parse for all instances.
        let named = addresses(text).ok_or_else(|| PARAMETER_INVALID.because(NO_ARRAY))?;
        return Ok(if named.is_empty() { Vec::new() } else { call.naming().registered(id, &named) });
    }
    let mut instances = call.naming().registered(id, &[]);
    match call.given("consistencyType") {
        None => {}
        Some("ephemeral") => instances.retain(|(_, is_ephemeral)| *is_ephemeral),
        Some("persist") => instances.retain(|(_, is_ephemeral)| !is_ephemeral),
        Some(_) => return Err(PARAMETER_INVALID.because("Param 'consistencyType' must be ephemeral or persist")),
    }
    Ok(instances)
}

/// Changes the metadata by the rules of Nacos 1.4.
async fn edit_as_owner(call: NamingCall<'_>, action: Action) -> Outcome<Vec<String>> {
    let params = call.params();
    let name = params.required("serviceName")?;
    let kind = params.optional("consistencyType", "");
    let named = params.optional("instances", "");
    let given = metadata::parse(&params.required("metadata")?)?;
    // From here on every error gives an empty response, also the metadata `null`.
    let id = ServiceId::new(namespace(params), name.as_ref());
    let targets = if kind.is_empty() && named.is_empty() { Some(None) } else { targets(&kind, &named).map(Some) };
    match targets.zip(given) {
        Some((targets, given)) if validate::service_name_format(&name).is_ok() => {
            let named = addresses(&named).unwrap_or_default();
            Ok(call.naming().edit_all_here(&id, targets, &named, &given, action).await?)
        }
        _ => Ok(Vec::new()),
    }
}

/// The addresses in the parameter `instances`. `None` if it cannot be parsed.
fn addresses(named: &str) -> Option<Vec<InstanceKey>> {
    Some(jackson::read::<Vec<NamedInstance>>(named).ok()?.into_iter().map(|instance| instance.key).collect())
}

fn targets(kind: &str, named: &str) -> Option<Targets> {
    match kind {
        "ephemeral" => Some(Targets::Kind { ephemeral: true }),
        "persist" => Some(Targets::Kind { ephemeral: false }),
        "" => {
            let named: Vec<NamedInstance> = jackson::read(named).ok()?;
            Some(Targets::Instances(named.into_iter().map(|instance| (instance.key, instance.ephemeral)).collect()))
        }
        _ => None,
    }
}

/// An instance that a request names. It is parsed like a whole instance, which would take five times as much memory to keep.
struct NamedInstance {
    key: InstanceKey,
    ephemeral: bool,
}

impl<'de> Jackson<'de> for NamedInstance {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let Instance { ip, port, cluster_name, ephemeral, .. } = Instance::read(json)?;
        let cluster = if java::is_blank(&cluster_name) { DEFAULT_CLUSTER.into() } else { cluster_name };
        Ok(NamedInstance { key: InstanceKey { ip, port, cluster }, ephemeral })
    }
}
