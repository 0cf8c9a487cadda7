//! Overrides: an operator's changes to the weight, `enabled` and metadata of the instance at an address.
//!
//! An override is stored apart from the client's registration, and is applied on top of it when the instance is shown. The Raft
//! group stores it, so it outlasts connections and restarts. It is removed some time after its instance has gone, unless the
//! operator has taken that instance offline until further notice.
//!
//! An override always stores a weight and `enabled`. It can mark either field as *left to the client*, which means that the
//! registered value counts. Nacos members do not understand that mark, so it is used only if all members are Tandem nodes.

use std::time::Duration;

use tandem_cluster::member::Member;
use tandem_common::compat::Behaviour;
use tandem_common::telemetry::audit;
use tandem_naming::error::NamingError;
use tandem_naming::model::{
    Field, Instance, InstanceKey, Metadata, Override, OverrideRecord, ServiceId, ServiceState, validate,
};
use tandem_naming::write::consistency::Overriding;
use tandem_naming::write::metadata_batch::Action;

use crate::rules::Rejection;
use crate::{NamingService, audited};

/// Maximum bytes of metadata that one request adds to all its instances together.
const BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The parts of an [`OverrideRecord`] that a request replaces.
#[derive(Debug, Clone, Default)]
#[allow(missing_docs, reason = "the fields of `OverrideRecord`")]
pub struct OverridePatch {
    pub weight: Option<f64>,
    pub enabled: Option<bool>,
    pub metadata: Option<Metadata>,
}

impl OverridePatch {
    fn apply(&self, changes: &mut OverrideRecord) {
        if let Some(metadata) = &self.metadata {
            changes.set_metadata(metadata);
        }
        if let Some(weight) = self.weight {
            changes.set_weight(weight);
        }
        if let Some(enabled) = self.enabled {
            changes.set_enabled(enabled);
        }
    }
}

struct RegisteredValues {
    weight: f64,
    enabled: bool,
}

impl NamingService {
    /// Whether a change by HTTP v1 must be stored as an override, instead of replacing the registration.
    ///
    /// That is so if the address has an override already, or its instance was registered by the rules of Nacos 2.x. It is also so for
    /// an address without an instance, in a service with such clients: a stop hook may send its change after the instance has left.
    pub fn uses_override(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        let registry = &self.parts.registry;
        let is_of_2x_client = |state: &ServiceState| match state.record(key) {
            Some(record) => record.origin.is_some(),
            None => state.had_later_client || state.all().any(|record| record.origin.is_some()),
        };
        let has_2x_client = registry.get(id).is_some_and(|service| is_of_2x_client(&service.read()));
        (has_2x_client || self.has_override(id, key)) && self.follows_2x_rules()
    }

    /// Changes the named parts of the override at an address, whether or not an instance is registered there.
    ///
    /// # Errors
    /// When the weight is invalid, a member could not hold the change, or the Raft group does not commit it.
    pub async fn patch(&self, id: &ServiceId, key: &InstanceKey, patch: OverridePatch) -> Result<(), Rejection> {
        self.check_weight(patch.weight)?;
        self.admit_override(id, key, patch.metadata.as_ref())?;
        self.change_overrides(id, std::slice::from_ref(key), &|changes| patch.apply(changes)).await
    }

    /// As [`Self::patch`], for a registered instance. Putting it online, or back to the weight that it has
    /// registered, hands that field back to its client.
    pub(crate) async fn patch_registered(
        &self,
        id: &ServiceId,
        key: &InstanceKey,
        patch: OverridePatch,
    ) -> Result<(), Rejection> {
        self.check_weight(patch.weight)?;
        self.admit_override(id, key, patch.metadata.as_ref())?;
        let registered = self.registered_values(id, key).ok_or_else(|| NamingError::illegal("instance not found"))?;
        let mut handed_back = Vec::new();
        if self.can_leave_to_client() {
            if patch.weight == Some(registered.weight) {
                handed_back.push(Field::Weight);
            }
            if registered.enabled && patch.enabled == Some(true) {
                handed_back.push(Field::Enabled);
            }
        }
        let change = |changes: &mut OverrideRecord| {
            patch.apply(changes);
            changes.leave_to_client(&handed_back);
        };
        self.change_overrides(id, std::slice::from_ref(key), &change).await
    }

    /// Removes the override at an address, so that the registration counts again.
    ///
    /// # Errors
    /// When a member could not hold an override, or the Raft group does not commit the removal.
    pub async fn remove_override(&self, id: &ServiceId, key: &InstanceKey) -> Result<(), Rejection> {
        let writer = self.writer()?;
        let empty = |_: &InstanceKey, changes: &mut OverrideRecord| {
            *changes = OverrideRecord::default();
            self.copy_registered_values(id, key, changes);
            changes.leave_to_client(&[Field::Weight, Field::Enabled]);
        };
        let removal = async {
            // In a cluster of Nacos 2.x or 3.x, members write a removed override again unless it was empty.
            writer.edit(id, std::slice::from_ref(key), &empty).await?;
            writer.remove(id, &|address: &InstanceKey, _: &Override| address == key).await
        };
        Ok(audit::change(audited::INSTANCE_UPDATE, audited::instance(id, key), removal).await?)
    }

    /// Deregisters an instance, and removes the override at its address. The next registration there starts afresh.
    ///
    /// # Errors
    /// As [`Self::deregister`] and [`Self::remove_override`].
    pub async fn remove_instance(&self, id: &ServiceId, instance: &Instance) -> Result<(), Rejection> {
        self.deregister(id, instance).await?;
        if self.stored_override(id, &instance.key()).is_some() {
            self.remove_override(id, &instance.key()).await?;
        }
        Ok(())
    }

    /// How long an override outlasts its instance, unless the instance stays offline.
    pub fn overrides_outlast(&self) -> Duration {
        self.settings.overrides_outlast
    }

    pub(crate) fn stored_override(&self, id: &ServiceId, key: &InstanceKey) -> Option<Override> {
        self.parts.registry.overrides(id)?.get(key).cloned()
    }

    /// The weight and `enabled` that a client has registered.
    fn registered_values(&self, id: &ServiceId, key: &InstanceKey) -> Option<RegisteredValues> {
        let service = self.parts.registry.get(id)?;
        service.read().record(key).map(|record| RegisteredValues { weight: record.weight, enabled: record.enabled })
    }

    /// Gives an override the weight and `enabled` of the registered instance, if there is one.
    fn copy_registered_values(&self, id: &ServiceId, key: &InstanceKey, changes: &mut OverrideRecord) {
        if let Some(registered) = self.registered_values(id, key) {
            changes.weight = registered.weight;
            changes.enabled = registered.enabled;
        }
    }

    fn has_override(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        self.parts.registry.overrides(id).is_some_and(|overrides| overrides.contains_key(key))
    }

    /// Whether all members understand that a field of an override is left to the client.
    pub(crate) fn can_leave_to_client(&self) -> bool {
        self.parts.members.peers().iter().all(Member::is_supported_tandem)
    }

    fn check_weight(&self, weight: Option<f64>) -> Result<(), NamingError> {
        match weight {
            // The general check accepts `NaN`, which JSON cannot store.
            Some(weight) if weight.is_nan() => validate::weight(-1.0),
            // Nacos 2.x takes a negative weight here, and SDKs treat it as 0.
            Some(weight) if self.compat.has(Behaviour::LaterV1) => validate::weight(weight.abs()),
            weight => weight.map_or(Ok(()), validate::weight),
        }
    }

    /// The registered addresses among `named`, or all of the service if none is named; each with whether it is ephemeral.
    pub fn registered(&self, id: &ServiceId, named: &[InstanceKey]) -> Vec<(InstanceKey, bool)> {
        let Some(service) = self.parts.registry.get(id) else { return Vec::new() };
        let state = service.read();
        let address = |record: &Instance| (record.key(), record.ephemeral);
        if named.is_empty() {
            return state.all_shown().map(|shown| address(&shown)).collect();
        }
        named.iter().filter_map(|key| state.record(key)).map(address).collect()
    }

    /// Adds metadata to the override at these addresses, or removes its keys there. Returns the official names of the
    /// instances.
    ///
    /// # Errors
    /// As [`Self::patch`], and when the request would add too much.
    pub async fn edit_metadata(
        &self,
        id: &ServiceId,
        addresses: &[(InstanceKey, bool)],
        given: &Metadata,
        action: Action,
    ) -> Result<Vec<String>, Rejection> {
        let bytes: usize = given.iter().map(|(name, value)| name.len() + value.len()).sum();
        let count = addresses.len();
        if bytes.saturating_mul(count) > BATCH_BYTES_MAX {
            let message = format!("{bytes} bytes of metadata for {count} instances are too much for one request");
            return Err(NamingError::illegal(message).into());
        }
        if action == Action::Update {
            self.admit_added_metadata(given, count)?;
        }
        let edit = |OverrideRecord { metadata, .. }: &mut OverrideRecord| match action {
            Action::Update => metadata.add(given),
            Action::Remove => metadata.remove(given),
        };
        if count > 0 {
            self.change_overrides(id, &addresses.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>(), &edit).await?;
        }
        let kind = |is_ephemeral| if is_ephemeral { "ephemeral" } else { "persist" };
        Ok(addresses.iter().map(|(key, is_ephemeral)| format!("{}:{}", key.datum_key(), kind(*is_ephemeral))).collect())
    }

    /// Applies a change to the override at each address, and records that in the audit log.
    ///
    /// A new override starts with the registered weight and `enabled`. If all members support it, both are left to the client.
    pub(crate) async fn change_overrides(
        &self,
        id: &ServiceId,
        addresses: &[InstanceKey],
        change: &(dyn Fn(&mut OverrideRecord) + Sync),
    ) -> Result<(), Rejection> {
        let left: &[Field] = if self.can_leave_to_client() { &[Field::Weight, Field::Enabled] } else { &[] };
        let change = |key: &InstanceKey, changes: &mut OverrideRecord| {
            if !self.has_override(id, key) {
                self.copy_registered_values(id, key, changes);
                changes.leave_to_client(left);
            }
            change(changes);
        };
        let edit = self.writer()?.edit(id, addresses, &change);
        Ok(audit::change(audited::INSTANCE_UPDATE, audited::instances(id, addresses), edit).await?)
    }

    /// Returns the Raft group that stores overrides. Fails while the cluster has a Nacos 1.4 member.
    pub(crate) fn writer(&self) -> Result<&dyn Overriding, Rejection> {
        self.rules()
            .require_2x("it cannot store a change separately from the registration; change the instance through /v1")?;
        Ok(&**self.overriding.get().ok_or(NamingError::NeedsConsensus("a change to an instance"))?)
    }

    /// Lets a health that was set by hand outlast restarts, if the instance is persistent and no check corrects it.
    pub(crate) async fn keep_health(
        &self,
        id: &ServiceId,
        key: &InstanceKey,
        healthy: bool,
    ) -> Result<(), NamingError> {
        let Some(group) = self.overriding.get() else { return Ok(()) };
        let must_be_stored = self.parts.registry.get(id).is_some_and(|service| {
            let state = service.read();
            state.persistent.contains_key(key) && state.is_unchecked(key)
        });
        if must_be_stored { group.keep_health(id, key, healthy).await } else { Ok(()) }
    }
}
