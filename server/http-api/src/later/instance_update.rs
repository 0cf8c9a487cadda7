//! An operator's changes to instances ([`tandem_naming_service::overrides`]).

use serde_json::json;
use tandem_http_server::response::Response;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming::write::metadata_batch::Action;
use tandem_naming_service::overrides::Patch;

use super::call::Call;
use super::envelope::{Failure, INSTANCE_ERROR, Outcome, PARAMETER_INVALID, ok};
use super::instance_list::find;
use crate::api::instance_metadata;
use crate::guard::Resource;
use crate::routes::Route;

pub(super) fn routes() -> Vec<Route> {
    [
        route!(V2 "PUT" "/v2/ns/instance" => update),
        route!(V2 "PATCH" "/v2/ns/instance" => patch),
        route!(V2 "PUT" "/v2/ns/instance/metadata/batch" => add_metadata),
        route!(V2 "DELETE" "/v2/ns/instance/metadata/batch" => remove_metadata),
        route!(V3 "PUT" "/v3/admin/ns/instance" => update),
        route!(V3 "PUT" "/v3/admin/ns/instance/partial" => partial),
        route!(V3 "PUT" "/v3/admin/ns/instance/metadata/batch" => add_metadata),
        route!(V3 "DELETE" "/v3/admin/ns/instance/metadata/batch" => remove_metadata),
    ]
    .map(|route| route.writes(Resource::NamedService))
    .to_vec()
}

/// The official message for an update in an unknown service.
pub(super) fn no_service(id: &ServiceId, is_ephemeral: bool) -> String {
    let (namespace, group, name) = (&id.namespace, group_of(&id.name), name_of(&id.name));
    format!(
        "service not found, namespace: {namespace}, service: Service{{namespace='{namespace}', group='{group}', \
         name='{name}', ephemeral={is_ephemeral}, revision=0}}"
    )
}

fn named(call: Call<'_>) -> Result<Patch, Failure> {
    Ok(Patch { weight: call.weight()?, enabled: call.flag("enabled")?, metadata: call.named_metadata()? })
}

/// The instance need not be registered.
async fn update(call: Call<'_>) -> Outcome {
    let (id, instance) = (call.service()?, call.instance()?);
    if !call.node.naming.comes_to_know(&id, None).await {
        return Err(INSTANCE_ERROR.because(no_service(&id, instance.ephemeral)));
    }
    call.node.naming.patch(&id, &instance.key(), named(call)?).await?;
    ok("ok")
}

async fn patch(call: Call<'_>) -> Outcome {
    let id = call.asked_service()?;
    for (name, class) in [("weight", "Double"), ("enabled", "Boolean"), ("metadata", "String")] {
        call.argument(name, class)?;
    }
    let mut key = call.address()?.key();
    // This route alone calls the parameter `cluster`.
    key.cluster = call.given("cluster").map_or(key.cluster, Into::into);
    find(call, &id, &key).await?;
    call.node.naming.patch(&id, &key, named(call)?).await?;
    Ok(Response::text("ok"))
}

async fn partial(call: Call<'_>) -> Outcome {
    let (id, instance) = (call.service()?, call.instance()?);
    let key = instance.key();
    find(call, &id, &key).await?;
    call.node.naming.patch(&id, &key, named(call)?).await?;
    ok("ok")
}

async fn add_metadata(call: Call<'_>) -> Outcome {
    edit_metadata(call, Action::Update).await
}

async fn remove_metadata(call: Call<'_>) -> Outcome {
    edit_metadata(call, Action::Remove).await
}

/// Keeps the instances of the kind that `consistencyType` names. Each comes with whether it is ephemeral.
fn of_named_kind(call: Call<'_>, mut instances: Vec<(InstanceKey, bool)>) -> Result<Vec<(InstanceKey, bool)>, Failure> {
    match call.given("consistencyType") {
        None => {}
        Some("ephemeral") => instances.retain(|(_, is_ephemeral)| *is_ephemeral),
        Some("persist") => instances.retain(|(_, is_ephemeral)| !is_ephemeral),
        Some(_) => return Err(PARAMETER_INVALID.because("Param 'consistencyType' must be ephemeral or persist")),
    }
    Ok(instances)
}

async fn edit_metadata(call: Call<'_>, action: Action) -> Outcome {
    let (id, naming) = (call.service()?, &call.node.naming);
    call.field("metadata", "String")?;
    // Nacos takes a list that it cannot parse for all instances.
    let invalid = || PARAMETER_INVALID.because("Param 'instances' is not a JSON array of instances");
    let named =
        call.given("instances").map(|text| instance_metadata::addresses(text).ok_or_else(invalid)).transpose()?;
    let addresses = match named {
        Some(named) if named.is_empty() => Vec::new(),
        Some(named) => naming.registered(&id, &named),
        None => of_named_kind(call, naming.registered(&id, &[]))?,
    };
    let updated = naming.edit_metadata(&id, &addresses, &call.metadata()?.unwrap_or_default(), action).await?;
    ok(json!({"updated": updated}))
}
