//! Instances as `/v2` and `/v3` show them.

use serde::Serialize;
use smol_str::SmolStr;
use tandem_naming::expiry::{heart_beat_interval, heart_beat_timeout, ip_delete_timeout};
use tandem_naming::model::{Instance, InstanceKey, Metadata, ServiceId};

use crate::node::Node;

/// The official `Instance`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Host {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) instance_id: Option<SmolStr>,
    pub(super) ip: SmolStr,
    pub(super) port: i32,
    pub(super) weight: f64,
    pub(super) healthy: bool,
    pub(super) enabled: bool,
    ephemeral: bool,
    pub(super) cluster_name: SmolStr,
    pub(super) service_name: SmolStr,
    pub(super) metadata: Metadata,
    instance_heart_beat_interval: i64,
    instance_heart_beat_time_out: i64,
    ip_delete_timeout: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    instance_id_generator: Option<SmolStr>,
}

impl From<&Instance> for Host {
    fn from(instance: &Instance) -> Self {
        Host {
            instance_id: instance.id(),
            ip: instance.ip.clone(),
            port: instance.port,
            weight: instance.weight,
            healthy: instance.healthy,
            enabled: instance.enabled,
            ephemeral: instance.ephemeral,
            cluster_name: instance.cluster_name.clone(),
            service_name: instance.service_name.clone(),
            metadata: instance.metadata.clone().unwrap_or_default(),
            instance_heart_beat_interval: heart_beat_interval(instance),
            instance_heart_beat_time_out: heart_beat_timeout(instance),
            ip_delete_timeout: ip_delete_timeout(instance),
            instance_id_generator: instance.id_generator().map(SmolStr::from),
        }
    }
}

/// All instances of a service, disabled ones included. An unknown service has none.
pub(super) fn all(node: &Node, id: &ServiceId) -> Vec<Host> {
    let Some(service) = node.naming.read().get(id) else { return Vec::new() };
    service.read().all_shown().map(|instance| Host::from(&*instance)).collect()
}

/// The instance at an address, or the official message.
pub(super) async fn at(node: &Node, id: &ServiceId, key: &InstanceKey) -> Result<Host, String> {
    node.naming.comes_to_know(id, Some(key)).await;
    let service = node.naming.read().get(id);
    let Some(state) = service.as_ref().map(|service| service.read()).filter(|state| !state.is_empty()) else {
        return Err(format!("no ips found for cluster {} in service {}", key.cluster, id.name));
    };
    let shown = state.record(key).and_then(|record| state.shown(record).next());
    shown.map(|instance| Host::from(&*instance)).ok_or_else(|| "no matched ip found!".to_owned())
}
