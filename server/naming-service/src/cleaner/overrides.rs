//! Ends an operator's changes to instances.
//!
//! | the instance | its changes end |
//! |---|---|
//! | is registered | never |
//! | [stays offline](Override::stays_offline) | never |
//! | has gone | 60 s after that, or after the last change (`nacos.naming.clean.expired-metadata.expired-time`), as in Nacos 2.x |
//! | was not registered since the change | after 30 days; Nacos 2.x keeps them for ever |

use std::collections::HashMap;
use std::time::Duration;

use tandem_common::clock::{self, now_ms};
use tandem_common::telemetry::audit;
use tandem_naming::model::{InstanceKey, Override, ServiceId};
use tokio::time::Instant;

use super::CleanerContext;
use super::state_file::StoredServiceId;
use crate::audited;

/// Time between two looks for instances that have gone.
const PERIOD: Duration = Duration::from_secs(1);
/// How long changes wait for their first instance, ms.
const UNSEEN_MAX_MS: i64 = 30 * 24 * 3600 * 1000;
/// How much longer the other members wait than the owner, which may not have seen the instance.
const NON_OWNER_DELAY: Duration = Duration::from_secs(10);

/// The changes at one address.
struct TrackedOverride {
    changes: Override,
    /// When the instance was last seen, or the changes were made.
    since: Instant,
    /// Since when they have waited for their first instance, ms since the epoch.
    unseen_since_ms: Option<i64>,
}

type OverridesByAddress = HashMap<InstanceKey, TrackedOverride>;

impl CleanerContext<'_> {
    /// Runs until dropped.
    pub(super) async fn end_overrides(&self) {
        let remembered = std::mem::take(&mut self.state_file.state.lock().overrides);
        let mut remembered: HashMap<_, _> =
            remembered.into_iter().map(|(names, key, at)| ((names.id(), key), at)).collect();
        let mut watched = HashMap::new();
        loop {
            if self.look(&mut watched, std::mem::take(&mut remembered)) {
                let entries = watched.iter().flat_map(|(id, all)| all.iter().map(move |one| (id, one)));
                let entries = entries.map(|(id, (key, it))| (StoredServiceId::of(id), key.clone(), it.unseen_since_ms));
                self.state_file.change(|remembered| remembered.overrides = entries.collect());
            }
            for (id, all) in &watched {
                // Without a leader, each removal would wait for its timeout.
                if !self.end_in(id, all).await {
                    break;
                }
            }
            clock::next_tick(PERIOD).await;
        }
    }

    /// Notes which instances are there. Returns whether the memory must change.
    fn look(
        &self,
        watched: &mut HashMap<ServiceId, OverridesByAddress>,
        remembered: HashMap<(ServiceId, InstanceKey), Option<i64>>,
    ) -> bool {
        let (registry, now) = (&self.naming.parts.registry, Instant::now());
        let (present, mut has_changed) = (registry.all_overrides(), !remembered.is_empty());
        has_changed |= watched.extract_if(|id, _| !present.contains_key(id)).count() > 0;
        for (id, overrides) in present {
            let (all, service) = (watched.entry(id.clone()).or_default(), registry.get(&id));
            let state = service.as_ref().map(|service| service.read());
            has_changed |= all.extract_if(|key, _| !overrides.contains_key(key)).count() > 0;
            for (key, changes) in overrides.iter() {
                let one = all.entry(key.clone()).or_insert_with(|| {
                    has_changed = true;
                    // A stop hook changes the instance, and the instance leaves before the next look.
                    let unseen = (!state.as_ref().is_some_and(|state| state.has_lost(key))).then(now_ms);
                    let unseen_since_ms = remembered.get(&(id.clone(), key.clone())).copied().unwrap_or(unseen);
                    TrackedOverride { changes: changes.clone(), since: now, unseen_since_ms }
                });
                if one.changes != *changes {
                    (one.changes, one.since) = (changes.clone(), now);
                    has_changed |= one.unseen_since_ms.as_mut().map(|since| *since = now_ms()).is_some();
                }
                if state.as_ref().is_some_and(|state| state.record(key).is_some()) {
                    one.since = now;
                    has_changed |= one.unseen_since_ms.take().is_some();
                }
            }
        }
        has_changed
    }

    /// Removes the changes of a service that are over. Returns false if the Raft group does not commit that.
    async fn end_in(&self, id: &ServiceId, all: &OverridesByAddress) -> bool {
        let delay = if self.naming.owns(&id.name) { PERIOD } else { NON_OWNER_DELAY };
        let needed = self.naming.settings.overrides_outlast.saturating_add(delay);
        let has_ended = |it: &TrackedOverride| {
            !it.changes.stays_offline()
                && it.since.elapsed() >= needed
                && it.unseen_since_ms.is_none_or(|since| now_ms().saturating_sub(since) > UNSEEN_MAX_MS)
                && self.reachability.confirms_absence(it.since.elapsed(), needed, true)
        };
        let ended = Vec::from_iter(all.iter().filter(|(_, it)| has_ended(it)).map(|(key, _)| key));
        let Some(writer) = (!ended.is_empty()).then(|| self.naming.writer().ok()).flatten() else { return true };
        // The write may wait for a leader. Meanwhile the instance may return, or the operator may change it.
        let is_over = |key: &InstanceKey, changes: &Override| {
            all.get(key).is_some_and(|it| it.changes == *changes && has_ended(it))
                && !self.naming.is_registered(id, key)
        };
        if let Err(error) = writer.remove(id, &is_over).await {
            tracing::debug!(service = %id.name, %error, "operators' changes to instances that no longer exist could \
                not be removed yet");
            return false;
        }
        let left = self.naming.parts.registry.overrides(id).unwrap_or_default();
        for key in ended.into_iter().filter(|key| !left.contains_key(*key)) {
            audit::done(audited::INSTANCE_RESET, audited::instance(id, key));
        }
        true
    }
}
