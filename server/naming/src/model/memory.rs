//! Estimates how much memory instances take, for the limit on registrations.
//!
//! The estimates are close to the measured costs in docs/scale.md. Metadata that several instances share counts for each of
//! them, because every list for clients repeats it.

use super::{Instance, InstanceId, InstanceKey, Metadata, Override, Overrides, ServiceState};

/// An instance without its texts, including its part of indexes and lists.
const INSTANCE_BYTES: usize = 768;
/// An entry of metadata without its texts.
const ENTRY_BYTES: usize = 96;
/// A service with instances, and each of its clusters.
const SERVICE_BYTES: usize = 1024;
const CLUSTER_BYTES: usize = 256;

/// The estimated bytes of these records, each with its twins.
pub fn bytes_of<'a>(records: impl IntoIterator<Item = &'a Instance>) -> usize {
    records.into_iter().map(Instance::memory_bytes).sum()
}

/// The estimated bytes of an operator's changes at an address, which count like a further instance.
pub fn bytes_of_override(address: &InstanceKey, metadata: &Metadata) -> usize {
    INSTANCE_BYTES + address.ip.len() + address.cluster.len() + metadata.memory_bytes()
}

/// The estimated bytes of an operator's changes in a service.
pub(crate) fn bytes_of_overrides(all: &Overrides) -> usize {
    all.iter().map(|(address, changes)| changes.memory_bytes(address)).sum()
}

impl Override {
    /// The estimated bytes of these changes at an address.
    pub fn memory_bytes(&self, address: &InstanceKey) -> usize {
        bytes_of_override(address, self.metadata())
    }
}

impl Metadata {
    /// The estimated bytes of all entries.
    pub fn memory_bytes(&self) -> usize {
        self.iter().map(|(name, value)| ENTRY_BYTES + name.len() + value.len()).sum()
    }
}

impl Instance {
    /// The estimated bytes of this record with its twins.
    pub fn memory_bytes(&self) -> usize {
        let own_id = match &self.instance_id {
            InstanceId::Other(id) if !self.is_usual_id(id) => id.len(),
            _ => 0,
        };
        let app = self.app.as_ref().map_or(0, |app| app.len());
        let texts = self.ip.len() + self.cluster_name.len() + self.service_name.len() + own_id + app;
        INSTANCE_BYTES + texts + self.metadata.as_ref().map_or(0, Metadata::memory_bytes) + bytes_of(self.twins())
    }
}

impl ServiceState {
    /// The estimated bytes of a service with all its instances. A service without instances counts as nothing.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self.ephemeral.memory_bytes() + self.persistent.memory_bytes() {
            0 => 0,
            instances => SERVICE_BYTES + self.clusters.len() * CLUSTER_BYTES + instances,
        }
    }
}
