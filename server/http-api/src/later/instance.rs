//! Registrations, heartbeats and deregistrations.

use serde::Serialize;
use smol_str::SmolStr;
use tandem_common::telemetry::metrics;
use tandem_naming::model::{Instance, InstanceId};
use tandem_naming::write::beat::BeatAnswer;
use tandem_naming_service::v1::UNKNOWN_INSTANCE;
use tandem_node::Node;

use super::call::Call;
use super::envelope::{Outcome, bare, enveloped, ok};
use crate::api::instance_beat;
use crate::guard::Resource;
use crate::routes::Route;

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
    let (naming, id) = (&call.node.naming, call.service()?);
    naming.register_all(&id, &[naming.check_registration(&id, call.instance()?, &SmolStr::default())?]).await?;
    ok("ok")
}

async fn deregister(call: Call<'_>) -> Outcome {
    call.node.naming.deregister(&call.service()?, &call.address()?).await?;
    ok("ok")
}

async fn register_or_beat(call: Call<'_>) -> Outcome {
    if call.flag("heartBeat")? != Some(true) {
        return register(call).await;
    }
    metrics::beat();
    match call.node.naming.beat_or_register(&call.service()?, call.address()?, false).await? {
        Some(_) => ok("ok"),
        None => enveloped(21_003, "instance not found", ()),
    }
}

/// The response to a heartbeat.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Beat {
    client_beat_interval: i64,
    code: i64,
    light_beat_enabled: bool,
}

impl Beat {
    /// Counts a heartbeat of a known or an unknown instance.
    pub(super) fn of(node: &Node, known: Option<BeatAnswer>) -> Self {
        metrics::beat();
        let switches = node.switches.get();
        Beat {
            client_beat_interval: known.and_then(|it| it.interval).unwrap_or(switches.client_beat_interval),
            code: if known.is_some() { 10_200 } else { UNKNOWN_INSTANCE },
            light_beat_enabled: switches.light_beat_enabled,
        }
    }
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
    let instance = call.node.naming.check_address(Instance { instance_id: InstanceId::Usual, ..instance })?;
    bare(&Beat::of(call.node, call.node.naming.beat_or_register(&id, instance, is_full).await?))
}
