//! Heartbeats of known instances (compat/spec/health-and-push.md §1). `http::api::instance_beat` decides whether a beat
//! registers an unknown one.

use crate::changes::Change;
use crate::expiry::heart_beat_interval;
use crate::model::{HEART_BEAT_INTERVAL, Instance, InstanceKey, ServiceId};
use crate::registry::Registry;

/// The answer to a beat of a known instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BeatAnswer {
    /// The beat interval in the metadata of the instance, ms.
    pub interval: Option<i64>,
}

impl BeatAnswer {
    /// The answer to a beat of this instance.
    pub fn of(instance: &Instance) -> Self {
        BeatAnswer { interval: instance.meta(HEART_BEAT_INTERVAL).map(|_| heart_beat_interval(instance)) }
    }
}

/// Refreshes an instance, which sent a beat at this time, ms since the epoch. If it was unhealthy, it becomes healthy, and
/// the change is announced. Persistent instances are not refreshed. Returns `None` for an unknown instance.
pub fn refresh(registry: &Registry, id: &ServiceId, key: &InstanceKey, at: i64) -> Option<BeatAnswer> {
    let service = registry.get(id)?;
    registry.update(&service, |state| {
        let ephemeral = state.ephemeral.beat(key, at);
        let revived =
            ephemeral.is_some_and(|instance| !instance.healthy && !instance.marked && !instance.stays_unhealthy());
        let answer = ephemeral.map(BeatAnswer::of);
        if revived {
            service.keep_checksum(state);
            state.ephemeral.change(key, |instance| instance.healthy = true);
        }
        let known = state.persistent.get(key).map(BeatAnswer::of).or(answer);
        (known, Change { health: revived, ..Change::default() })
    })
}
