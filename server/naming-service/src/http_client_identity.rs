//! Which instance an HTTP client means. Nacos 1.4 goes by address, port and cluster. Nacos 2.x knows the client by
//! address and port, so its heartbeats and its deregistration count whatever cluster they name, and a registration in
//! another cluster moves its instance there.

use tandem_common::clock::now_ms;
use tandem_naming::changes::Change;
use tandem_naming::model::{Instance, InstanceKey, ServiceId};

use crate::NamingService;
use crate::rules::RequestRules;

impl NamingService {
    /// Notes a heartbeat that did not reach the owner of its address. Official members take seconds to agree on a new
    /// owner, and this node tells them meanwhile that the client is alive.
    pub fn note_undelivered_beat(&self, id: &ServiceId, key: &InstanceKey) {
        let registry = &self.parts.registry;
        if let (true, Some(service), Some(key)) =
            (self.parts.members.owns_by_address(), registry.get(id), self.heartbeat_target(&self.rules(), id, key))
        {
            registry.update(&service, |state| (state.ephemeral.beat(&key, now_ms()).is_some(), Change::default()));
        }
    }

    /// The instances that the same client has in other clusters. None by the rules of Nacos 1.4.
    pub(crate) fn in_other_clusters(
        &self,
        rules: &RequestRules,
        id: &ServiceId,
        key: &InstanceKey,
        ephemeral: bool,
    ) -> Vec<InstanceKey> {
        let Some(service) = rules.knows_clients_by_address().then(|| self.parts.registry.get(id)).flatten() else {
            return Vec::new();
        };
        let state = service.read();
        let clusters = state.clusters.keys().filter(|cluster| **cluster != key.cluster);
        let others = clusters.map(|cluster| InstanceKey { cluster: cluster.into(), ..key.clone() });
        let is_of_http = |record: &Instance| record.connection().is_none();
        others.filter(|other| state.instances(ephemeral).get(other).is_some_and(is_of_http)).collect()
    }

    /// The ephemeral instance for which a heartbeat counts, by the rules of Nacos 2.x.
    pub(crate) fn heartbeat_target(
        &self,
        rules: &RequestRules,
        id: &ServiceId,
        key: &InstanceKey,
    ) -> Option<InstanceKey> {
        let is_known = self.parts.registry.get(id)?.read().ephemeral.contains_key(key);
        if is_known { Some(key.clone()) } else { self.in_other_clusters(rules, id, key, true).pop() }
    }
}
