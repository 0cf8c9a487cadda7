//! The instances of one kind in a service, in list order.
//!
//! The list knows its digest, its checksum and its last changes. To replicate a changed instance, nobody has to look at
//! the others.

use std::collections::{HashSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::ops::Index;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use indexmap::set::MutableValues;
use indexmap::{Equivalent, IndexMap, IndexSet};

use super::checksum::{self, Checksum};
use super::fingerprint::{Digest, Fingerprint};
use super::{Instance, InstanceId, InstanceKey};
use crate::clients::connected::Connected;

/// How many changes a list remembers, besides a quarter of its length. A peer that lacks more gets the whole list.
const CHANGES_MIN: usize = 4;

/// Up to this many instances are removed one by one. For more, building the index of the list anew costs less.
const SHIFTS_MAX: usize = 8;

/// Every list counts its changes from another number, so that a number never belongs to two lists.
static LISTS: AtomicU64 = AtomicU64::new(1);

/// Instances of one kind (ephemeral or persistent), each identity once.
#[derive(Debug, Clone)]
pub struct Instances {
    records: IndexSet<Record>,
    digest: Digest,
    /// The sum of [`Instance::memory_bytes`] of all records.
    bytes: usize,
    /// The last changes, oldest first.
    changes: VecDeque<Replacement>,
    /// The number of the next change.
    next: u64,
    /// Until the next change.
    checksum: OnceLock<Checksum>,
    /// The instances of connected clients, beside an ephemeral list. They are no part of the list.
    connected: Option<Box<Connected>>,
}

/// An instance, found by its identity.
#[derive(Debug, Clone)]
struct Record {
    instance: Instance,
    fingerprint: Fingerprint,
}

impl Record {
    /// The parts of an [`InstanceKey`], in the same order.
    fn identity(&self) -> (&str, i32, &str) {
        (&self.instance.ip, self.instance.port, &self.instance.cluster_name)
    }
}

impl Hash for Record {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.identity().hash(state);
    }
}

impl PartialEq for Record {
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for Record {}

impl Equivalent<Record> for InstanceKey {
    fn equivalent(&self, record: &Record) -> bool {
        (&*self.ip, self.port, &*self.cluster) == record.identity()
    }
}

/// A record that was added, removed or replaced.
#[derive(Debug, Clone, Copy)]
struct Replacement {
    before: Option<Fingerprint>,
    after: Option<Fingerprint>,
    /// Where the new record was then.
    position: usize,
}

/// What changed in a list.
#[derive(Debug)]
pub struct Difference<'a> {
    /// New and changed instances, in list order.
    pub put: Vec<&'a Instance>,
    /// Records that are no longer in the list, including those that were replaced.
    pub removed: Vec<Fingerprint>,
}

impl Default for Instances {
    fn default() -> Self {
        Instances {
            records: IndexSet::new(),
            digest: Digest::default(),
            bytes: 0,
            changes: VecDeque::new(),
            next: LISTS.fetch_add(1, Ordering::Relaxed) << 32,
            checksum: OnceLock::new(),
            connected: None,
        }
    }
}

/// Equal if both contain the same records, in any order.
impl PartialEq for Instances {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.values().all(|one| other.get(&one.key()) == Some(one))
    }
}

impl FromIterator<Instance> for Instances {
    fn from_iter<T: IntoIterator<Item = Instance>>(instances: T) -> Self {
        let mut list = Instances::default();
        instances.into_iter().for_each(|instance| list.insert(instance));
        list
    }
}

impl Index<usize> for Instances {
    type Output = Instance;

    fn index(&self, position: usize) -> &Instance {
        &self.records[position].instance
    }
}

impl Instances {
    /// An empty list with room for so many instances.
    pub fn with_capacity(length: usize) -> Self {
        Instances { records: IndexSet::with_capacity(length), ..Instances::default() }
    }

    /// Replaces the list by another one. The instances of connected clients stay.
    pub fn replace(&mut self, other: Instances) {
        *self = Instances { connected: self.connected.take(), ..other };
    }

    pub(crate) fn connected(&self) -> Option<&Connected> {
        self.connected.as_deref()
    }

    pub(crate) fn connected_mut(&mut self) -> &mut Connected {
        self.connected.get_or_insert_default()
    }

    /// Gives back the room that no instance takes.
    pub fn shrink_to_fit(&mut self) {
        self.records.shrink_to_fit();
    }

    /// Number of instances.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// The estimated bytes of the list, and of the instances of connected clients beside it.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes + self.connected().map_or(0, Connected::memory_bytes)
    }

    /// Whether there are no instances.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The instance with this identity.
    pub fn get(&self, key: &InstanceKey) -> Option<&Instance> {
        self.records.get(key).map(|record| &record.instance)
    }

    /// Whether there is an instance with this identity.
    pub fn contains_key(&self, key: &InstanceKey) -> bool {
        self.records.contains(key)
    }

    /// The instances in order.
    pub fn values(&self) -> impl ExactSizeIterator<Item = &Instance> + Clone {
        self.records.iter().map(|record| &record.instance)
    }

    /// The digest of all records. Two lists with the same digest are equal, apart from their order and the last beats.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// The checksum by which official nodes compare lists.
    pub fn checksum(&self) -> String {
        self.checksum.get_or_init(|| checksum::of(self.values())).to_string()
    }

    /// The instances with their fingerprints.
    pub fn fingerprinted(&self) -> impl Iterator<Item = (Fingerprint, &Instance)> {
        self.records.iter().map(|record| (record.fingerprint, &record.instance))
    }

    /// The fingerprint of this instance.
    pub fn fingerprint(&self, key: &InstanceKey) -> Option<Fingerprint> {
        self.records.get(key).map(|record| record.fingerprint)
    }

    /// The number of the next change, for [`Self::since`].
    pub fn next_change(&self) -> u64 {
        self.next
    }

    /// What changed since a change with this number was the next one. `None` if the list does not remember that.
    pub fn since(&self, number: u64) -> Option<Difference<'_>> {
        let count = usize::try_from(self.next.checked_sub(number)?).ok()?;
        let first = self.changes.len().checked_sub(count)?;
        // The usual case: one instance was added or replaced.
        if let (1, Some(&Replacement { before, after: Some(_), position })) = (count, self.changes.back()) {
            let put = vec![&self.records.get_index(position)?.instance];
            return Some(Difference { put, removed: before.into_iter().collect() });
        }
        let (mut put, mut removed) = (IndexMap::new(), HashSet::new());
        for change in self.changes.range(first..) {
            if let Some(before) = change.before
                && put.swap_remove(&before).is_none()
            {
                removed.insert(before);
            }
            if let Some(after) = change.after
                && !removed.remove(&after)
            {
                put.insert(after, change.position);
            }
        }
        let moved = |fingerprint| self.records.iter().position(|record| record.fingerprint == fingerprint);
        let position = |(fingerprint, position): (Fingerprint, usize)| {
            let is_there = self.records.get_index(position).is_some_and(|record| record.fingerprint == fingerprint);
            if is_there { Some(position) } else { moved(fingerprint) }
        };
        let mut positions = put.into_iter().map(position).collect::<Option<Vec<_>>>()?;
        positions.sort_unstable();
        let put = positions.into_iter().filter_map(|at| Some(&self.records.get_index(at)?.instance)).collect();
        Some(Difference { put, removed: removed.into_iter().collect() })
    }

    /// Adds an instance, or replaces the one with the same identity.
    pub fn insert(&mut self, mut instance: Instance) {
        self.share_texts(&mut instance);
        if self.len() == self.records.capacity() {
            // Most lists are short and stay as they are, so doubling would waste a third of the memory.
            self.records.reserve_exact(self.len() / 4 + 1);
        }
        let fingerprint = Fingerprint::of(&instance);
        self.bytes += instance.memory_bytes();
        let (position, before) = self.records.replace_full(Record { instance, fingerprint });
        self.bytes -= before.as_ref().map_or(0, |record| record.instance.memory_bytes());
        self.replaced(before.map(|record| record.fingerprint), Some(fingerprint), position);
    }

    /// Keeps no text twice: most instances of a service have the same metadata as the last one.
    fn share_texts(&self, instance: &mut Instance) {
        if let InstanceId::Other(text) = &instance.instance_id
            && instance.is_usual_id(text)
        {
            instance.instance_id = InstanceId::Usual;
        }
        let Some(Record { instance: known, .. }) = self.records.last() else { return };
        if instance.service_name == known.service_name {
            instance.service_name.clone_from(&known.service_name);
        }
        if let (Some(metadata), Some(known)) = (&mut instance.metadata, &known.metadata) {
            metadata.share(known);
        }
    }

    /// Changes an instance, but not its identity. `None` if there is none with this key.
    pub fn change<R>(&mut self, key: &InstanceKey, change: impl FnOnce(&mut Instance) -> R) -> Option<R> {
        let (position, record) = self.records.get_full_mut2(key)?;
        self.bytes -= record.instance.memory_bytes();
        let result = change(&mut record.instance);
        self.bytes += record.instance.memory_bytes();
        self.changed(position);
        Some(result)
    }

    /// Notes a beat of an instance, and returns its record. An earlier beat than the last one changes nothing.
    pub fn beat(&mut self, key: &InstanceKey, at: i64) -> Option<&Instance> {
        let (_, Record { instance, .. }) = self.records.get_full_mut2(key)?;
        instance.last_beat = instance.last_beat.max(at);
        Some(instance)
    }

    /// Sets the last beats to what `later` makes of them. It gets the fingerprint and the last beat of each instance.
    pub fn change_beats(&mut self, later: impl Fn(Fingerprint, i64) -> i64) {
        for position in 0..self.len() {
            if let Some(Record { instance, fingerprint }) = self.records.get_index_mut2(position) {
                instance.last_beat = later(*fingerprint, instance.last_beat);
            }
        }
    }

    /// Changes all instances, but not their identities.
    pub fn change_all(&mut self, mut change: impl FnMut(&mut Instance)) {
        for position in 0..self.len() {
            if let Some(record) = self.records.get_index_mut2(position) {
                self.bytes -= record.instance.memory_bytes();
                change(&mut record.instance);
                self.bytes += record.instance.memory_bytes();
            }
            self.changed(position);
        }
    }

    /// Removes an instance. The others keep their order.
    pub fn shift_remove(&mut self, key: &InstanceKey) -> Option<Instance> {
        let (position, removed) = self.records.shift_remove_full(key)?;
        self.bytes -= removed.instance.memory_bytes();
        self.replaced(Some(removed.fingerprint), None, position);
        Some(removed.instance)
    }

    /// Removes these instances. The others keep their order.
    pub fn remove_all(&mut self, keys: &HashSet<InstanceKey>) {
        if keys.len() <= SHIFTS_MAX {
            keys.iter().for_each(|key| drop(self.shift_remove(key)));
        } else {
            self.retain(|_, one| !keys.contains(&one.key()));
        }
    }

    /// Removes the instances for which `stays` is false.
    pub fn retain(&mut self, mut stays: impl FnMut(Fingerprint, &Instance) -> bool) {
        let mut gone = Vec::new();
        self.records.retain(|Record { instance, fingerprint }| {
            let stays = stays(*fingerprint, instance);
            if !stays {
                gone.push(*fingerprint);
                self.bytes -= instance.memory_bytes();
            }
            stays
        });
        gone.into_iter().for_each(|before| self.replaced(Some(before), None, 0));
    }

    /// Removes all instances.
    pub fn clear(&mut self) {
        self.retain(|_, _| false);
    }

    /// The record at this position may have changed.
    fn changed(&mut self, position: usize) {
        let Some(Record { instance, fingerprint }) = self.records.get_index_mut2(position) else { return };
        let before = std::mem::replace(fingerprint, Fingerprint::of(instance));
        let after = *fingerprint;
        self.replaced(Some(before), Some(after), position);
    }

    fn replaced(&mut self, before: Option<Fingerprint>, after: Option<Fingerprint>, position: usize) {
        if before == after {
            return;
        }
        self.digest = self.digest.replace(before, after);
        self.checksum = OnceLock::new();
        self.next += 1;
        let most = CHANGES_MIN + self.len() / 4;
        while self.changes.len() >= most {
            self.changes.pop_front();
        }
        self.changes.push_back(Replacement { before, after, position });
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn instance(port: i32, weight: u8) -> Instance {
        Instance { ip: "10.0.0.1".into(), port, weight: f64::from(weight), ..Instance::default() }
    }

    fn fingerprints(list: &Instances) -> HashSet<Fingerprint> {
        list.fingerprinted().map(|(one, _)| one).collect()
    }

    /// A change of a list: the way to make it, a port and a weight.
    fn apply(list: &mut Instances, (way, port, weight): (u8, i32, u8)) {
        let key = instance(port, 0).key();
        match way {
            0 | 1 => list.insert(instance(port, weight)),
            2 => drop(list.shift_remove(&key)),
            3 => drop(list.change(&key, |one| one.healthy = !one.healthy)),
            4 => list.change_all(|one| one.enabled = one.port != port),
            5 => list.retain(|_, one| one.port != port),
            6 => list.remove_all(&(port..port + 6 * i32::from(weight)).map(|it| instance(it, 0).key()).collect()),
            _ => drop(list.beat(&key, 7)),
        }
    }

    proptest! {
        #[test]
        fn a_list_knows_itself_and_its_last_changes(
            steps in prop::collection::vec((0..8u8, 0..6i32, 0..3u8), 1..40),
            seen_after in 0..40usize,
        ) {
            let mut list = Instances::default();
            let mut seen = (list.next_change(), HashSet::new());
            for (number, step) in steps.into_iter().enumerate() {
                apply(&mut list, step);
                if number == seen_after {
                    seen = (list.next_change(), fingerprints(&list));
                }
            }
            for (fingerprint, instance) in list.fingerprinted() {
                prop_assert_eq!(fingerprint, Fingerprint::of(instance));
            }
            prop_assert_eq!(list.digest(), fingerprints(&list).into_iter().collect::<Digest>());
            prop_assert_eq!(list.memory_bytes(), crate::model::memory::bytes_of(list.values()));
            prop_assert_eq!(list.checksum(), checksum::of(list.values()).to_string());
            let Some(difference) = list.since(seen.0) else {
                prop_assert!(list.next_change() - seen.0 > CHANGES_MIN as u64);
                return Ok(());
            };
            let (now, before) = (fingerprints(&list), seen.1);
            let put: HashSet<_> = difference.put.into_iter().map(Fingerprint::of).collect();
            prop_assert_eq!(put, now.difference(&before).copied().collect());
            prop_assert_eq!(difference.removed.into_iter().collect::<HashSet<_>>(), before.difference(&now).copied().collect());
        }
    }

    #[test]
    fn changes_of_another_list_are_unknown() {
        let (mut one, other) = (Instances::default(), Instances::default());
        one.insert(instance(1, 1));
        assert!(one.since(other.next_change()).is_none() && other.since(one.next_change()).is_none());
    }
}
