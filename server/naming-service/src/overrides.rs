//! An operator's changes to instances: weight, `enabled` and metadata as a layer over what clients register
//! ([`tandem_naming::model::Override`]). The Raft group keeps them, so they outlast connections, nodes and restarts.
//! The `cleaner` ends them after their instance has gone, unless it stays offline (`offline`).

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
        self.metadata.iter().for_each(|metadata| changes.set_metadata(metadata));
        self.weight.into_iter().for_each(|weight| changes.set_weight(weight));
        self.enabled.into_iter().for_each(|enabled| changes.set_enabled(enabled));
    }
}

impl NamingService {
    /// Whether a change by HTTP v1 belongs into the layer: the instance came by a later API, or has such changes. So does
    /// a change at a free address of a service with later clients, such as that of a stop hook that comes too late.
    pub fn uses_override(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        let registry = &self.parts.registry;
        let is_later = |state: &ServiceState| match state.record(key) {
            Some(record) => record.origin.is_some(),
            None => state.had_later_client || state.all().any(|record| record.origin.is_some()),
        };
        let is_later = registry.get(id).is_some_and(|service| is_later(&service.read()));
        (is_later || registry.overrides(id).is_some_and(|all| all.contains_key(key))) && self.follows_2x_rules()
    }

    /// Changes the named parts of the layer at an address, whether or not an instance is registered there.
    ///
    /// # Errors
    /// When the weight is invalid, a member could not hold the change, or the Raft group does not commit it.
    pub async fn patch(&self, id: &ServiceId, key: &InstanceKey, patch: OverridePatch) -> Result<(), Rejection> {
        self.check_weight(patch.weight)?;
        self.admit_override(id, key, patch.metadata.as_ref())?;
        self.change(id, std::slice::from_ref(key), &|changes| patch.apply(changes)).await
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
        let registered = self.registered_values(id, key);
        let (weight, enabled) = registered.ok_or_else(|| NamingError::illegal("instance not found"))?;
        let mut handed_back = Vec::new();
        if self.can_leave_to_client() {
            handed_back.extend((patch.weight == Some(weight)).then_some(Field::Weight));
            handed_back.extend((enabled && patch.enabled == Some(true)).then_some(Field::Enabled));
        }
        let change = |changes: &mut OverrideRecord| {
            patch.apply(changes);
            changes.leave_to_client(&handed_back);
        };
        self.change(id, std::slice::from_ref(key), &change).await
    }

    /// Removes the layer at an address, so that the registration counts again.
    ///
    /// # Errors
    /// When a member could not hold a layer, or the Raft group does not commit the removal.
    pub async fn remove_override(&self, id: &ServiceId, key: &InstanceKey) -> Result<(), Rejection> {
        let writer = self.writer()?;
        let empty = |_: &InstanceKey, changes: &mut OverrideRecord| {
            *changes = OverrideRecord::default();
            if let Some(registered) = self.registered_values(id, key) {
                (changes.weight, changes.enabled) = registered;
            }
            changes.leave_to_client(&[Field::Weight, Field::Enabled]);
        };
        let removal = async {
            // In a cluster of Nacos 2.x or 3.x, members write a removed layer again unless it was empty.
            writer.edit(id, std::slice::from_ref(key), &empty).await?;
            writer.remove(id, &|address: &InstanceKey, _: &Override| address == key).await
        };
        Ok(audit::change(audited::INSTANCE_UPDATE, audited::instance(id, key), removal).await?)
    }

    /// Deregisters an instance, and removes the layer at its address. The next registration there starts afresh.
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

    /// How long a layer outlasts its instance, unless the instance stays offline.
    pub fn overrides_outlast(&self) -> Duration {
        self.settings.overrides_outlast
    }

    pub(crate) fn stored_override(&self, id: &ServiceId, key: &InstanceKey) -> Option<Override> {
        self.parts.registry.overrides(id)?.get(key).cloned()
    }

    /// The weight and `enabled` that a client has registered.
    fn registered_values(&self, id: &ServiceId, key: &InstanceKey) -> Option<(f64, bool)> {
        self.parts.registry.get(id)?.read().record(key).map(|it| (it.weight, it.enabled))
    }

    /// Whether all members can tell that a field is left to the client.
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
        match named.is_empty() {
            true => state.all_shown().map(|shown| address(&shown)).collect(),
            false => named.iter().filter_map(|key| state.record(key)).map(address).collect(),
        }
    }

    /// Adds metadata to the layer at these addresses, or removes its keys there. Returns the official names of the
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
        let (bytes, count) =
            (given.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>(), addresses.len());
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
            self.change(id, &addresses.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>(), &edit).await?;
        }
        let kind = |is_ephemeral| if is_ephemeral { "ephemeral" } else { "persist" };
        Ok(addresses.iter().map(|(key, is_ephemeral)| format!("{}:{}", key.datum_key(), kind(*is_ephemeral))).collect())
    }

    /// Weight and `enabled` stay the client's until an operator names them. While a member cannot tell that, they keep their
    /// present values.
    pub(crate) async fn change(
        &self,
        id: &ServiceId,
        addresses: &[InstanceKey],
        change: &(dyn Fn(&mut OverrideRecord) + Sync),
    ) -> Result<(), Rejection> {
        let left: &[Field] = if self.can_leave_to_client() { &[Field::Weight, Field::Enabled] } else { &[] };
        let change = |key: &InstanceKey, changes: &mut OverrideRecord| {
            if !self.parts.registry.overrides(id).is_some_and(|all| all.contains_key(key)) {
                (changes.weight, changes.enabled) =
                    self.registered_values(id, key).unwrap_or((changes.weight, changes.enabled));
                changes.leave_to_client(left);
            }
            change(changes);
        };
        let edit = self.writer()?.edit(id, addresses, &change);
        Ok(audit::change(audited::INSTANCE_UPDATE, audited::instances(id, addresses), edit).await?)
    }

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
        let lasts = |state: &ServiceState| state.persistent.contains_key(key) && state.is_unchecked(key);
        match self.overriding.get().filter(|_| self.parts.registry.get(id).is_some_and(|it| lasts(&it.read()))) {
            Some(group) => group.keep_health(id, key, healthy).await,
            None => Ok(()),
        }
    }
}
