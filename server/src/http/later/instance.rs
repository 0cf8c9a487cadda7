//! Registrations, heartbeats and deregistrations.

use serde::Serialize;
use smol_str::SmolStr;
use tandem_common::telemetry::metrics;
use tandem_naming::model::{Instance, InstanceId, ServiceId};
use tandem_naming::write::beat::BeatAnswer;
use tandem_naming_service::v1::UNKNOWN_INSTANCE;

use super::call::Call;
use super::envelope::{Failure, Outcome, bare, enveloped, ok};
use crate::http::api::instance_beat;
use crate::http::guard::Resource;
use crate::http::routes::Route;

pub(super) fn routes() -> Vec<Route> {
    [
        route!(V2 "POST" "/v2/ns/instance" => register),
        route!(V2 "DELETE" "/v2/ns/instance" => deregister),
        route!(V2 "PUT" "/v2/ns/instance/beat" => beat),
        route!(V3 "POST" "/v3/client/ns/instance" => register_or_beat).for_sdks(),
        route!(V3 "DELETE" "/v3/client/ns/instance" => deregister).for_sdks(),
        route!(V3 "POST" "/v3/admin/ns/instance" => register),
        route!(V3 "DELETE" "/v3/admin/ns/instance" => deregister),
    ]
    .map(|route| route.writes(Resource::NamedService))
    .to_vec()
}

async fn register(call: Call<'_>) -> Outcome {
    write(call, &call.service()?, call.instance()?).await?;
    ok("ok")
}

async fn write(call: Call<'_>, id: &ServiceId, given: Instance) -> Result<(), Failure> {
    let naming = &call.node.naming;
    Ok(naming.register_all(id, &[naming.admitted(id, given, &SmolStr::default())?]).await?)
}

async fn deregister(call: Call<'_>) -> Outcome {
    call.node.naming.deregister(&call.service()?, &call.address()?).await?;
    ok("ok")
}

/// Takes a heartbeat. Returns whether the instance is known.
async fn is_known(call: Call<'_>, id: &ServiceId, address: &Instance) -> Result<bool, Failure> {
    metrics::beat();
    Ok(call.node.naming.beat_at_once(id, address.key()) || call.node.naming.beat(id, address).await?)
}

async fn register_or_beat(call: Call<'_>) -> Outcome {
    if call.flag("heartBeat")? != Some(true) {
        return register(call).await;
    }
    match is_known(call, &call.service()?, &Instance { ephemeral: true, ..call.address()? }).await? {
        true => ok("ok"),
        false => enveloped(21_003, "instance not found", ()),
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Beat {
    client_beat_interval: i64,
    code: i64,
    light_beat_enabled: bool,
}

/// As in v1, a heartbeat with the parameter `beat` registers an unknown instance.
async fn beat(call: Call<'_>) -> Outcome {
    let (id, full) = (call.asked_service()?, instance_beat::described(&call.request.params)?);
    let is_full = full.is_some();
    let instance = match full {
        Some(full) if full.cluster_name.is_empty() => {
            Instance { cluster_name: call.text("clusterName").into(), ..full }
        }
        Some(full) => full,
        None => call.address()?,
    };
    let instance = call.node.naming.addressed(Instance { instance_id: InstanceId::Usual, ..instance })?;
    let (key, is_known) =
        (instance.key(), is_known(call, &id, &Instance { ephemeral: true, ..instance.clone() }).await?);
    if !is_known && is_full {
        write(call, &id, instance).await?;
    }
    let own =
        call.node.naming.read().get(&id).and_then(|service| BeatAnswer::of(service.read().record(&key)?).interval);
    let switches = call.node.switches.get();
    bare(&Beat {
        client_beat_interval: own.unwrap_or(switches.client_beat_interval),
        code: if is_known || is_full { 10_200 } else { UNKNOWN_INSTANCE },
        light_beat_enabled: switches.light_beat_enabled,
    })
}
