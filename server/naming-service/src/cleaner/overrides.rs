//! Removes an *override*, which is an operator's change to the instance at an address, after that instance has gone.
//!
//! | the instance | its override is removed |
//! |---|---|
//! | is registered | never |
//! | [was taken offline until further notice](Override::stays_offline) | never |
//! | has gone | 60 s after that, or after the last change (`nacos.naming.clean.expired-metadata.expired-time`), as in Nacos 2.x |
//! | was not registered since the change | after 30 days; Nacos 2.x keeps it for ever |

use std::collections::HashMap;
use std::time::Duration;

use tandem_common::clock::{self, now_ms};
use tandem_common::telemetry::audit;
use tandem_naming::error::NamingError;
use tandem_naming::model::{InstanceKey, Override, ServiceId};
use tokio::time::Instant;

use super::CleanerContext;
use super::state_file::StoredServiceId;
use crate::audited;

/// The time between two checks for instances that have gone.
const PERIOD: Duration = Duration::from_secs(1);
/// How long an override waits for its first instance.
const UNSEEN_MAX_MS: i64 = 30 * 24 * 3600 * 1000;
/// How much longer the other members wait than the owner of the service. They take over if the owner has not seen the instance.
const NON_OWNER_DELAY: Duration = Duration::from_secs(10);

/// An override, and what this node has observed about its instance.
struct TrackedOverride {
    changes: Override,
    /// When the instance was last seen, or the override last changed.
    since: Instant,
    /// When the override was made, in milliseconds since the epoch. `None` once an instance has been seen.
    unseen_since_ms: Option<i64>,
}

impl TrackedOverride {
    /// Records the present state. Returns whether `unseen_since_ms`, which the state file stores, has changed.
    fn update(&mut self, changes: &Override, has_instance: bool, now: Instant) -> bool {
        let was_unseen = self.unseen_since_ms.is_some();
        let has_new_changes = self.changes != *changes;
        if has_new_changes {
            self.changes = changes.clone();
            self.since = now;
            if was_unseen {
                self.unseen_since_ms = Some(now_ms());
            }
        }
        if has_instance {
            self.since = now;
            self.unseen_since_ms = None;
        }
        was_unseen && (has_new_changes || has_instance)
    }
}

type OverridesByAddress = HashMap<InstanceKey, TrackedOverride>;

/// The values of `unseen_since_ms` from the previous run of this node.
type SavedTimes = HashMap<(ServiceId, InstanceKey), Option<i64>>;

impl CleanerContext<'_> {
    /// Runs until the future is dropped.
    pub(super) async fn keep_removing_overrides(&self) {
        let saved = std::mem::take(&mut self.state_file.state.lock().overrides);
        let mut saved: SavedTimes = saved.into_iter().map(|(service, key, time)| ((service.id(), key), time)).collect();
        let mut tracked = HashMap::new();
        loop {
            // The saved times count only in the first round.
            let must_save = self.update_tracked(&mut tracked, std::mem::take(&mut saved));
            if must_save {
                self.save_tracked(&tracked);
            }
            for (id, overrides) in &tracked {
                // Without a Raft leader, each further removal would wait for its timeout too.
                if let Err(error) = self.remove_expired(id, overrides).await {
                    tracing::debug!(service = %id.name, %error, "operators' changes to instances that no longer exist could \
                        not be removed yet");
                    break;
                }
            }
            clock::next_tick(PERIOD).await;
        }
    }

    fn save_tracked(&self, tracked: &HashMap<ServiceId, OverridesByAddress>) {
        let mut entries = Vec::new();
        for (id, overrides) in tracked {
            for (key, one) in overrides {
                entries.push((StoredServiceId::of(id), key.clone(), one.unseen_since_ms));
            }
        }
        self.state_file.change(|state| state.overrides = entries);
    }

    /// Brings the tracked overrides up to date with the registry. Returns whether the state file must be written.
    fn update_tracked(&self, tracked: &mut HashMap<ServiceId, OverridesByAddress>, saved: SavedTimes) -> bool {
        let registry = &self.naming.parts.registry;
        let now = Instant::now();
        let present = registry.all_overrides();
        let removed_services = tracked.extract_if(|id, _| !present.contains_key(id)).count();
        let mut must_save = !saved.is_empty() || removed_services > 0;
        for (id, overrides) in present {
            let of_service = tracked.entry(id.clone()).or_default();
            let removed_addresses = of_service.extract_if(|key, _| !overrides.contains_key(key)).count();
            must_save |= removed_addresses > 0;
            let service = registry.get(&id);
            let state = service.as_ref().map(|service| service.read());
            for (key, changes) in overrides.iter() {
                must_save |= !of_service.contains_key(key);
                let one = of_service.entry(key.clone()).or_insert_with(|| {
                    // A stop hook may change an instance that then leaves before this check. That instance counts as seen.
                    let has_just_left = state.as_ref().is_some_and(|state| state.has_lost(key));
                    let unseen_since_ms = match saved.get(&(id.clone(), key.clone())) {
                        Some(saved_time) => *saved_time,
                        None if has_just_left => None,
                        None => Some(now_ms()),
                    };
                    TrackedOverride { changes: changes.clone(), since: now, unseen_since_ms }
                });
                let has_instance = state.as_ref().is_some_and(|state| state.record(key).is_some());
                must_save |= one.update(changes, has_instance, now);
            }
        }
        must_save
    }

    /// Whether an override must be removed whose instance has to be absent for the time `needed`.
    fn has_expired(&self, tracked: &TrackedOverride, needed: Duration) -> bool {
        let absent = tracked.since.elapsed();
        if tracked.changes.stays_offline() || absent < needed {
            return false;
        }
        let awaits_first_instance =
            tracked.unseen_since_ms.is_some_and(|since| now_ms().saturating_sub(since) <= UNSEEN_MAX_MS);
        !awaits_first_instance && self.reachability.confirms_absence(absent, needed, true)
    }

    /// Removes the expired overrides of a service. Fails if the Raft group does not commit that.
    async fn remove_expired(&self, id: &ServiceId, overrides: &OverridesByAddress) -> Result<(), NamingError> {
        let delay = if self.naming.owns(&id.name) { PERIOD } else { NON_OWNER_DELAY };
        let needed = self.naming.settings.overrides_outlast.saturating_add(delay);
        let expired: Vec<_> =
            overrides.iter().filter(|(_, one)| self.has_expired(one, needed)).map(|(key, _)| key).collect();
        if expired.is_empty() {
            return Ok(());
        }
        // While the cluster has a Nacos 1.4 member, overrides can be neither written nor removed.
        let Ok(writer) = self.naming.writer() else { return Ok(()) };
        // The write may wait for a leader. Meanwhile the instance may return, or the operator may change the override.
        let is_still_expired = |key: &InstanceKey, changes: &Override| {
            let Some(tracked) = overrides.get(key) else { return false };
            tracked.changes == *changes && self.has_expired(tracked, needed) && !self.naming.is_registered(id, key)
        };
        writer.remove(id, &is_still_expired).await?;
        let remaining = self.naming.parts.registry.overrides(id).unwrap_or_default();
        for key in expired.into_iter().filter(|key| !remaining.contains_key(*key)) {
            audit::done(audited::INSTANCE_RESET, audited::instance(id, key));
        }
        Ok(())
    }
}
