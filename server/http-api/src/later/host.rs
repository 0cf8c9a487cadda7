//! Finds instances for `/v2` and `/v3`.

use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming::read::host::Host;
use tandem_node::Node;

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
