//! Refuses the writes of clients that would take the instances beyond their limit of memory.
//!
//! Every node holds the instances of the whole cluster, so the limit applies to all that its registry holds. Replication and
//! stored data count, but are never refused.
//!
//! | the write | is admitted |
//! |---|---|
//! | needs no more memory than what it replaces | always |
//! | changes the weight of a registered instance, or takes it offline | always |
//! | repeats, on another connection, instances that are listed | up to one and a half times the limit |
//! | any other | up to the limit |
//!
//! The third row lets clients move when their node dies: their former registrations stay for some time.

use std::time::Duration;

use tandem_common::limits::INSTANCES_KEY;
use tandem_common::telemetry::logs::Seldom;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, InstanceKey, Metadata, ServiceId, memory};

use crate::NamingService;

static REFUSED: Seldom = Seldom::every(Duration::from_secs(10));

impl NamingService {
    /// Checks the limit for registrations that replace the record at one address. All of them must have that address.
    pub(crate) fn admit_record(&self, id: &ServiceId, given: &[Instance]) -> Result<(), NamingError> {
        let bytes = memory::bytes_of(given);
        if self.fits(bytes, self.instance_bytes_max) {
            return Ok(());
        }
        let replaced = given.first().map_or(0, |first| self.listed_bytes(id, first));
        self.admit_growth(bytes.saturating_sub(replaced))
    }

    /// Checks the limit for the instances of one gRPC connection in a service. They replace instances that took `former_bytes`.
    pub(crate) fn admit_publication(
        &self,
        id: &ServiceId,
        given: &[Instance],
        former_bytes: usize,
    ) -> Result<(), NamingError> {
        let growth = memory::bytes_of(given).saturating_sub(former_bytes);
        if self.fits(growth, self.instance_bytes_max) {
            return Ok(());
        }
        let is_listed = |instance: &Instance| self.listed_bytes(id, instance) >= instance.memory_bytes();
        let with_headroom = self.instance_bytes_max.saturating_add(self.instance_bytes_max / 2);
        if self.fits(growth, with_headroom) && given.iter().all(is_listed) {
            return Ok(());
        }
        Err(self.refusal())
    }

    /// Checks the limit for an operator's change at an address, which sets this metadata.
    pub(crate) fn admit_override(
        &self,
        id: &ServiceId,
        address: &InstanceKey,
        metadata: Option<&Metadata>,
    ) -> Result<(), NamingError> {
        if metadata.is_none_or(|metadata| metadata.is_empty()) && self.is_registered(id, address) {
            return Ok(());
        }
        let former = self.parts.registry.overrides(id).and_then(|all| Some(all.get(address)?.memory_bytes(address)));
        let bytes = memory::bytes_of_override(address, metadata.unwrap_or(&Metadata::default()));
        self.admit_growth(bytes.saturating_sub(former.unwrap_or(0)))
    }

    /// Checks the limit for metadata that is added to `count` instances.
    pub(crate) fn admit_added_metadata(&self, added: &Metadata, count: usize) -> Result<(), NamingError> {
        self.admit_growth(added.memory_bytes().saturating_mul(count))
    }

    /// Checks the limit for a write that makes the instances grow by these bytes.
    pub(crate) fn admit_growth(&self, bytes: usize) -> Result<(), NamingError> {
        if self.fits(bytes, self.instance_bytes_max) { Ok(()) } else { Err(self.refusal()) }
    }

    fn fits(&self, growth: usize, limit: usize) -> bool {
        growth == 0 || self.parts.registry.instance_bytes().saturating_add(growth) <= limit
    }

    /// Returns the size of the registered instance that has the same address, and is ephemeral or persistent like this one.
    fn listed_bytes(&self, id: &ServiceId, instance: &Instance) -> usize {
        let Some(service) = self.parts.registry.get(id) else { return 0 };
        let state = service.read();
        let key = instance.key();
        let mut records = state.instances(instance.ephemeral).get(&key).into_iter().chain(state.record(&key));
        records.find(|record| record.ephemeral == instance.ephemeral).map_or(0, Instance::memory_bytes)
    }

    /// Returns the error for a refused write, and logs a warning.
    fn refusal(&self) -> NamingError {
        if REFUSED.is_due() {
            tracing::warn!(
                used = self.parts.registry.instance_bytes(),
                limit = self.instance_bytes_max,
                "registrations are refused, because the instances have reached their memory limit; raise \
                 {INSTANCES_KEY}"
            );
        }
        NamingError::Nacos(503, format!("the instances have reached their memory limit ({INSTANCES_KEY})"))
    }
}
