//! HTTP clients that have deregistered at this node while it was cut off. The other side of the partition keeps them until they
//! expire, and sends them after the heal. A copy does not tell whether its registration is older than the removal, so the node
//! ignores it for as long as its sender may still take a silent client for alive.

use std::time::Duration;

use smol_str::SmolStr;
use tandem_naming::model::{Instance, ServiceId};
use tokio::time::Instant;

use super::{Distro, Table};

/// So long after a partition, every owner has called a silent instance unhealthy. Its count may begin anew with the heal.
const HEALTHY_MAX: Duration = Duration::from_secs(25);
/// So long after a partition, every owner has removed a silent instance.
const UNHEALTHY_MAX: Duration = Duration::from_secs(60);

impl Distro {
    /// Whether a received client may be from before a removal that its sender has missed.
    pub(super) fn has_departed(&self, table: &Table, given: &[(ServiceId, Vec<Instance>)]) -> bool {
        let Some(since_partition) = table.cut_off.values().map(Instant::elapsed).min() else { return false };
        let is_stale = |service: &ServiceId, instance: &Instance| {
            let doubted_for = if instance.healthy { HEALTHY_MAX } else { UNHEALTHY_MAX };
            since_partition < doubted_for && self.parts.registry.remembers_removal(service, &instance.key())
        };
        given.iter().any(|(service, instances)| instances.iter().any(|instance| is_stale(service, instance)))
    }

    /// Sends the state of the client to the peers, if this node turns out to own it. Only the owner can end their copies.
    pub(super) fn correct_peers(&self, table: &mut Table, id: &SmolStr) {
        let change = self.due_now(true);
        table.due.values_mut().for_each(|due| _ = due.entry(id.clone()).or_insert(change));
        self.has_changed.send_replace(());
    }
}
