//! Finds the instance that the request of an HTTP client refers to.
//!
//! Nacos 1.4 identifies an instance by its address, port and cluster. Nacos 2.x identifies the client by address and port alone.
//! There, a heartbeat or a deregistration counts whichever cluster it names, and a registration in another cluster moves the
//! instance to that cluster.

use tandem_common::clock::now_ms;
use tandem_naming::changes::Change;
use tandem_naming::model::{Instance, InstanceKey, ServiceId};

use crate::NamingService;
use crate::rules::RequestRules;

impl NamingService {
    /// Notes a heartbeat that did not reach the owner of its address. Official members take seconds to agree on a new
    /// owner, and this node tells them meanwhile that the client is alive.
    pub fn note_undelivered_beat(&self, id: &ServiceId, key: &InstanceKey) {
        if !self.parts.members.owns_by_address() {
            return;
        }
        let Some(service) = self.parts.registry.get(id) else { return };
        let Some(key) = self.heartbeat_target(&self.rules(), id, key) else { return };
        self.parts.registry.update(&service, |state| {
            state.ephemeral.beat(&key, now_ms());
            ((), Change::default())
        });
    }

    /// Returns the instances that the same HTTP client has in other clusters. By the rules of Nacos 1.4, there are none.
    pub(crate) fn in_other_clusters(
        &self,
        rules: &RequestRules,
        id: &ServiceId,
        key: &InstanceKey,
        ephemeral: bool,
    ) -> Vec<InstanceKey> {
        if !rules.knows_clients_by_address() {
            return Vec::new();
        }
        let Some(service) = self.parts.registry.get(id) else { return Vec::new() };
        let state = service.read();
        let clusters = state.clusters.keys().filter(|cluster| **cluster != key.cluster);
        let others = clusters.map(|cluster| InstanceKey { cluster: cluster.into(), ..key.clone() });
        let is_of_http = |record: &Instance| record.connection().is_none();
        others.filter(|other| state.instances(ephemeral).get(other).is_some_and(is_of_http)).collect()
    }

    /// Returns the ephemeral instance for which a heartbeat counts: the one with this key, or else one in another cluster.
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
