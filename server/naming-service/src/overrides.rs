//! An operator's changes to instances: weight, `enabled` and metadata as a layer over what clients register
//! ([`tandem_naming::model::Override`]). The Raft group keeps them, so they outlast connections, nodes and restarts.
//!
//! | the instance | its changes end |
//! |---|---|
//! | is registered | never |
//! | has gone | after 60 s (`nacos.naming.clean.expired-metadata.expired-time`), as in Nacos 2.x |
//! | was not registered since the change, or since the owner started | after 30 days; Nacos 2.x keeps them for ever |

use std::collections::HashMap;
use std::time::Duration;

use tandem_common::clock;
use tandem_common::compat::Behaviour;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, InstanceKey, Metadata, Override, Overrides, ServiceId, ServiceState, validate};
use tandem_naming::write::consistency::Overriding;
use tandem_naming::write::metadata_batch::Action;
use tokio::time::Instant;

use crate::NamingService;
use crate::rules::Rejection;

/// Time between two looks for instances that have gone.
const PERIOD: Duration = Duration::from_secs(1);
/// How long changes wait for an instance that this node has not seen.
const UNSEEN_MAX: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// Maximum bytes of metadata that one request adds to all its instances together.
const BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The parts of an [`Override`] that a request replaces.
#[derive(Debug, Clone, Default)]
#[allow(missing_docs, reason = "the fields of `Override`")]
pub struct Patch {
    pub weight: Option<f64>,
    pub enabled: Option<bool>,
    pub metadata: Option<Metadata>,
}

/// An update replaces all parts.
impl From<Instance> for Patch {
    fn from(Instance { weight, enabled, metadata, .. }: Instance) -> Self {
        Patch { weight: Some(weight), enabled: Some(enabled), metadata: Some(metadata.unwrap_or_default()) }
    }
}

impl NamingService {
    /// Whether a change by HTTP v1 belongs into the layer: the instance came by a later API, or has such changes. So does
    /// a change at a free address of a service with later clients, such as that of a stop hook that comes too late.
    pub fn is_layered(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        let registry = &self.parts.registry;
        let is_later = |state: &ServiceState| match state.record(key) {
            Some(record) => record.origin.is_some(),
            None => state.had_later_client || state.all().any(|record| record.origin.is_some()),
        };
        let is_later = registry.get(id).is_some_and(|service| is_later(&service.read()));
        (is_later || registry.overrides(id).is_some_and(|all| all.contains_key(key))) && self.has_later_rules()
    }

    /// Changes the layer at an address, whether or not an instance is registered there.
    ///
    /// # Errors
    /// When the weight is invalid, a member could not hold the change, or the Raft group does not commit it.
    pub async fn patch(&self, id: &ServiceId, key: &InstanceKey, patch: Patch) -> Result<(), Rejection> {
        match patch.weight {
            // The general check accepts `NaN`, which JSON cannot store.
            Some(weight) if weight.is_nan() => validate::weight(-1.0)?,
            // Nacos 2.x takes a negative weight here, and SDKs treat it as 0.
            Some(weight) if self.compat.has(Behaviour::LaterV1) => validate::weight(weight.abs())?,
            weight => weight.map_or(Ok(()), validate::weight)?,
        }
        self.change(id, std::slice::from_ref(key), &|Override { weight, enabled, metadata }| {
            *weight = patch.weight.unwrap_or(*weight);
            *enabled = patch.enabled.unwrap_or(*enabled);
            *metadata = patch.metadata.as_ref().unwrap_or(metadata).clone();
        })
        .await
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
        let edit = |Override { metadata, .. }: &mut Override| match action {
            Action::Update => metadata.add(given),
            Action::Remove => metadata.remove(given),
        };
        if count > 0 {
            self.change(id, &addresses.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>(), &edit).await?;
        }
        let kind = |is_ephemeral| if is_ephemeral { "ephemeral" } else { "persist" };
        Ok(addresses.iter().map(|(key, is_ephemeral)| format!("{}:{}", key.datum_key(), kind(*is_ephemeral))).collect())
    }

    async fn change(
        &self,
        id: &ServiceId,
        addresses: &[InstanceKey],
        change: &(dyn Fn(&mut Override) + Sync),
    ) -> Result<(), Rejection> {
        Ok(self.writer()?.edit(id, addresses, change).await?)
    }

    fn writer(&self) -> Result<&dyn Overriding, Rejection> {
        self.need_later_rules("it cannot keep a change apart from the registration; change the instance by /v1")?;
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

    /// Removes the changes of instances that have gone, until dropped. Every node keeps the times, and the owner acts.
    pub async fn expire_overrides(&self) {
        let mut ends = HashMap::new();
        loop {
            clock::next_tick(PERIOD).await;
            let mut before = std::mem::take(&mut ends);
            for (id, overrides) in self.parts.registry.all_overrides() {
                let of_service = self.ends(&id, &overrides, before.remove(&id).unwrap_or_default());
                let now = Instant::now();
                if self.owns(&id.name) && of_service.values().any(|end| *end < now) {
                    self.expire(&id, &overrides, &of_service).await;
                }
                ends.insert(id, of_service);
            }
        }
    }

    /// When the changes at each address end, unless its instance is seen again.
    fn ends(&self, id: &ServiceId, overrides: &Overrides, before: Ends) -> Ends {
        let (now, service) = (Instant::now(), self.parts.registry.get(id));
        let state = service.as_ref().map(|service| service.read());
        let after_now = now + PERIOD + self.settings.overrides_outlast.min(UNSEEN_MAX * 120);
        let end = |key| match state.as_ref().map(|state| (state.record(key), state)) {
            Some((Some(_), _)) => after_now,
            _ if before.contains_key(key) => before[key],
            // A stop hook changes the instance, and the instance leaves before the next look.
            Some((None, state)) if state.has_lost(key) => after_now,
            _ => now + UNSEEN_MAX,
        };
        overrides.keys().map(|key| (key.clone(), end(key))).collect()
    }

    async fn expire(&self, id: &ServiceId, seen: &Overrides, ends: &Ends) {
        let is_over = |key: &InstanceKey, changes: &Override| {
            // The write may wait for a leader. Meanwhile the instance may return, or the operator may change it.
            let has_ended = ends.get(key).is_some_and(|end| *end < Instant::now()) && seen.get(key) == Some(changes);
            has_ended && !self.is_registered(id, key)
        };
        let Ok(writer) = self.writer() else { return };
        if let Err(error) = writer.remove(id, &is_over).await {
            tracing::debug!(service = %id.name, %error, "changes to instances that have gone are not removed yet");
        }
    }
}

type Ends = HashMap<InstanceKey, Instant>;
