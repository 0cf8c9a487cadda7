//! Remembers removed instances for a while.
//!
//! A list from another node may be older than a removal that is known here, and the list itself does not show it.
//! Without this memory such a list would restore the instance until its beats are missed, 30 s later. A record with a
//! later beat than the removal is a new registration and wins.

use indexmap::IndexMap;
use tandem_common::flaw::{Flaw, is_broken};

use super::{Instance, InstanceKey, ServiceId};

/// How long a removal is remembered, ms. No node has older records: a node without news from the owner has considered
/// it dead by then (after 20 s, compat/spec/distro.md §4.1), and has removed the instance by its missing beats (35 s
/// later).
const REMEMBERED_MS: i64 = 90_000;
/// Maximum number of removals per service. The oldest are dropped first.
const REMEMBERED_MAX: usize = 1000;
/// Number of removed services whose removals are remembered. The oldest are dropped first.
const ABSENT_MAX: usize = 1000;
/// Maximum number of their removals, for all these services together.
const ABSENT_REMOVALS_MAX: usize = 20_000;

/// One removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Removal {
    /// The removal covers records up to this last beat, ms since the epoch.
    until: i64,
    /// When it became known here, ms since the epoch.
    at: i64,
    /// Sequence number of the removal on this node.
    number: u64,
}

/// Removals from the ephemeral list of a service, oldest first. An instance is never in both lists.
#[derive(Debug, Clone, Default)]
pub struct Removals {
    removed: IndexMap<InstanceKey, Removal>,
    next: u64,
}

impl Removals {
    /// Remembers that records with a last beat up to `until` were removed. Both times in ms since the epoch.
    pub fn record(&mut self, key: InstanceKey, until: i64, now: i64) {
        if is_broken(Flaw::ForgetsRemovals) {
            return;
        }
        let until = self.removed.shift_remove(&key).map_or(until, |known| known.until.max(until));
        if self.removed.len() >= REMEMBERED_MAX {
            self.removed.shift_remove_index(0);
        }
        self.removed.insert(key, Removal { until, at: now, number: self.next });
        self.next += 1;
    }

    /// Whether this record was removed.
    pub fn covers(&self, record: &Instance) -> bool {
        !self.removed.is_empty() && self.removed.get(&record.key()).is_some_and(|known| record.last_beat <= known.until)
    }

    /// The instance is registered again. Its last beat is raised above the removal, so that every node sees the right
    /// order even if both happened in the same millisecond or with different clocks.
    pub fn returned(&mut self, record: &mut Instance) {
        if let Some(known) = self.removed.shift_remove(&record.key()) {
            record.last_beat = record.last_beat.max(known.until + 1);
        }
    }

    /// Drops the removal, because the list has a later record.
    pub fn outdated(&mut self, key: &InstanceKey) {
        if !self.removed.is_empty() {
            self.removed.shift_remove(key);
        }
    }

    /// Forgets removals that are older than `REMEMBERED_MS`.
    pub(crate) fn forget_old(&mut self, now: i64) {
        self.removed.retain(|_, known| now - known.at < REMEMBERED_MS);
    }

    pub(crate) fn forget_future(&mut self, now: i64) {
        self.removed.retain(|_, known| known.at.max(known.until) <= now);
    }

    /// Removals from sequence number `first` on, each with the last beat that it covers.
    pub fn since(&self, first: u64) -> impl Iterator<Item = (&InstanceKey, i64)> {
        let earlier = self.removed.partition_point(|_, known| known.number < first);
        self.removed.get_range(earlier..).into_iter().flatten().map(|(key, known)| (key, known.until))
    }

    /// The sequence number of the next removal.
    pub fn next(&self) -> u64 {
        self.next
    }

    /// Whether there are no removals.
    pub fn is_empty(&self) -> bool {
        self.removed.is_empty()
    }
}

/// Removals of services that do not exist here: they were empty and removed, or unknown when an instance left. A peer
/// that missed the removal may still offer the instance.
#[derive(Debug, Default)]
pub(crate) struct Absent(IndexMap<ServiceId, (Removals, i64)>);

impl Absent {
    /// Remembers the removals until the service exists again. `now` in ms since the epoch.
    pub(crate) fn keep(&mut self, id: &ServiceId, removals: Removals, now: i64) {
        while self.0.first().is_some_and(|(_, (_, at))| self.is_full() || now - at >= REMEMBERED_MS) {
            self.0.shift_remove_index(0);
        }
        if !removals.is_empty() {
            self.0.shift_remove(id);
            self.0.insert(id.clone(), (removals, now));
        }
    }

    fn is_full(&self) -> bool {
        let removals = self.0.values().map(|(removals, _)| removals.removed.len());
        self.0.len() >= ABSENT_MAX || removals.sum::<usize>() >= ABSENT_REMOVALS_MAX
    }

    /// Remembers one more removal.
    pub(crate) fn record(&mut self, id: &ServiceId, key: InstanceKey, now: i64) {
        let mut removals = self.take(id);
        removals.record(key, now, now);
        self.keep(id, removals, now);
    }

    /// Whether this removal is remembered.
    pub(crate) fn remembers(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        self.0.get(id).is_some_and(|(removals, _)| removals.removed.contains_key(key))
    }

    /// Whether a remembered removal is later than this record.
    pub(crate) fn covers(&self, id: &ServiceId, record: &Instance) -> bool {
        self.0.get(id).is_some_and(|(removals, _)| removals.covers(record))
    }

    /// Returns the removals to a service that exists again.
    pub(crate) fn take(&mut self, id: &ServiceId) -> Removals {
        self.0.shift_remove(id).map(|(removals, _)| removals).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn instance(port: i32, last_beat: i64) -> Instance {
        Instance { ip: "10.0.0.1".into(), port, last_beat, ..Instance::default() }
    }

    #[test]
    fn instances_with_later_beats_are_not_covered_by_a_removal() {
        let mut removals = Removals::default();
        removals.record(instance(1, 0).key(), 100, 100);
        assert!(removals.covers(&instance(1, 100)));
        assert!(!removals.covers(&instance(1, 101)) && !removals.covers(&instance(2, 1)));
        // An earlier removal that is learned later does not replace the later one.
        removals.record(instance(1, 0).key(), 50, 110);
        assert!(removals.covers(&instance(1, 100)));
    }

    #[test]
    fn a_registration_outlives_the_removal_it_follows() {
        let mut removals = Removals::default();
        removals.record(instance(1, 0).key(), 100, 100);
        let other = removals.clone();
        let mut again = instance(1, 100);
        removals.returned(&mut again);
        assert!(removals.is_empty() && !other.covers(&again));
    }

    #[test]
    fn bounded_in_time_and_number() {
        let mut removals = Removals::default();
        for port in 0..2 * REMEMBERED_MAX as i32 {
            removals.record(instance(port, 0).key(), 1, i64::from(port));
        }
        assert_eq!(removals.since(0).count(), REMEMBERED_MAX);
        assert!(removals.covers(&instance(REMEMBERED_MAX as i32, 0)));
        assert_eq!(removals.since(removals.next() - 3).count(), 3);
        removals.forget_old(2 * REMEMBERED_MAX as i64 - 1 + REMEMBERED_MS);
        assert!(removals.is_empty());
    }

    #[test]
    fn absent_services_are_bounded_in_time_and_number() {
        let id = |number: usize| ServiceId::new("public", format!("g@@{number}"));
        let mut absent = Absent::default();
        for number in 0..2 * ABSENT_MAX {
            absent.record(&id(number), instance(1, 0).key(), 5);
        }
        assert_eq!(absent.0.len(), ABSENT_MAX);
        assert!(absent.take(&id(0)).is_empty());
        let kept = absent.take(&id(ABSENT_MAX));
        assert!(kept.covers(&instance(1, 5)) && absent.take(&id(ABSENT_MAX)).is_empty());
        absent.keep(&id(0), Removals::default(), 5 + REMEMBERED_MS);
        assert!(absent.0.is_empty());
    }
}
