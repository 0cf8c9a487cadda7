//! The publications of one holder, in the order of their revisions. A publication replaces the former one of its
//! connection and service, so the log grows with the instances and not with their changes.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use smol_str::SmolStr;
use twox_hash::XxHash3_64;

use super::publication::Publication;
use crate::model::ServiceId;

/// How long a tombstone stays. Its claims must outlast the registrations of a dead holder.
const TOMBSTONE_TICKS: u64 = 60;
/// Maximum number of tombstones. A member that misses one finds another digest, and fetches the whole log.
const TOMBSTONES_MAX: usize = 200_000;

#[derive(Debug, Default)]
pub(super) struct Log {
    publications: BTreeMap<u64, Arc<Publication>>,
    /// The revisions of each connection.
    clients: HashMap<SmolStr, HashMap<ServiceId, u64>>,
    /// Revisions of tombstones with the tick at which they came, oldest first.
    tombstones: VecDeque<(u64, u64)>,
    ticks: u64,
    digest: u64,
}

impl Log {
    /// Covers the revisions of all publications with instances.
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn get(&self, connection: &str, service: &ServiceId) -> Option<&Arc<Publication>> {
        self.publications.get(self.clients.get(connection)?.get(service)?)
    }

    pub(super) fn has(&self, connection: &str) -> bool {
        self.clients.contains_key(connection)
    }

    /// The publications of a connection that have instances, oldest first.
    pub(super) fn held_by(&self, connection: &str) -> Vec<Arc<Publication>> {
        let revisions = self.clients.get(connection).into_iter().flat_map(HashMap::values);
        let all = revisions.filter_map(|revision| self.publications.get(revision));
        let mut held: Vec<_> = all.filter(|one| !one.held.is_empty()).cloned().collect();
        held.sort_unstable_by_key(|one| one.revision);
        held
    }

    pub(super) fn after(&self, revision: u64) -> impl Iterator<Item = &Arc<Publication>> {
        self.publications.range((Bound::Excluded(revision), Bound::Unbounded)).map(|(_, publication)| publication)
    }

    /// Adds a publication, and returns the one that it replaces.
    pub(super) fn insert(&mut self, publication: &Arc<Publication>) -> Option<Arc<Publication>> {
        let Publication { revision, connection, service, held, .. } = &**publication;
        let former = self.clients.entry(connection.clone()).or_default().insert(service.clone(), *revision);
        let former = former.and_then(|former| self.publications.remove(&former));
        self.digest ^= share(publication) ^ former.as_deref().map_or(0, share);
        self.publications.insert(*revision, Arc::clone(publication));
        if held.is_empty() {
            self.tombstones.push_back((*revision, self.ticks));
        }
        former
    }

    pub(super) fn remove(&mut self, revision: u64) -> Option<Arc<Publication>> {
        let removed = self.publications.remove(&revision)?;
        self.digest ^= share(&removed);
        if let Some(services) = self.clients.get_mut(&removed.connection) {
            services.remove(&removed.service);
            if services.is_empty() {
                self.clients.remove(&removed.connection);
            }
        }
        Some(removed)
    }

    /// Counts a tick. Returns the tombstones that end with it.
    pub(super) fn tick(&mut self) -> Vec<Arc<Publication>> {
        self.ticks += 1;
        let old = self.tombstones.partition_point(|(_, since)| since + TOMBSTONE_TICKS <= self.ticks);
        let ended: Vec<_> =
            self.tombstones.drain(..old.max(self.tombstones.len().saturating_sub(TOMBSTONES_MAX))).collect();
        ended.into_iter().filter_map(|(revision, _)| self.remove(revision)).collect()
    }
}

/// What a publication adds to the digest.
fn share(publication: &Publication) -> u64 {
    if publication.held.is_empty() { 0 } else { XxHash3_64::oneshot(&publication.revision.to_le_bytes()) }
}
