//! Locks that serialise the changes of a service, or of the switches.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::Either;
use parking_lot::Mutex;
use tandem_naming::datum::health;
use tandem_naming::datum::keys::Key;
use tandem_naming::model::ServiceId;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};
use twox_hash::XxHash3_64;

/// Locks that are kept before unused ones are dropped.
const LOCKS_MAX: usize = 1_000;

/// The record that a lock protects.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Record {
    /// All switches, which are one record.
    Switches,
    /// A service.
    Service(ServiceId),
    /// The number of instances of a service, and that of its overrides. Taken before any other lock.
    Counts(ServiceId),
    /// The other records whose keys have this hash.
    Other(u8),
}

impl Record {
    /// The lock for a key.
    pub(super) fn of(key: &[u8]) -> Self {
        match Key::of(key) {
            Key::Meta(id) | Key::List(id) => Record::Service(id),
            Key::Switches => Record::Switches,
            Key::Other => match health::address(key) {
                Some((id, _)) => Record::Service(id),
                None => Record::Other(XxHash3_64::oneshot(key).to_le_bytes()[0]),
            },
        }
    }
}

/// All locks.
#[derive(Debug, Default)]
pub(super) struct ServiceLocks(Mutex<HashMap<Record, Arc<RwLock<()>>>>);

/// Held while a change is planned and committed.
pub(super) type Guard = OwnedRwLockWriteGuard<()>;

impl ServiceLocks {
    /// Waits for a lock. Waiting requests get it in the order of their calls.
    pub(super) async fn of(&self, what: Record) -> Guard {
        self.find(what).write_owned().await
    }

    /// Waits for a lock that changes of single instances share, because none depends on another.
    pub(super) async fn shared(&self, what: Record) -> OwnedRwLockReadGuard<()> {
        self.find(what).read_owned().await
    }

    /// Waits until a write may check a limit on a count in a service. Writes that add at most one go side by side while there is
    /// `room` for all of them.
    pub(super) async fn for_adding(
        &self,
        id: &ServiceId,
        room: impl FnOnce() -> usize,
    ) -> Either<OwnedRwLockReadGuard<()>, Guard> {
        let shared = self.shared(Record::Counts(id.clone())).await;
        // Counted before the room, so that a write that ends in between is not missed by both.
        if Arc::strong_count(OwnedRwLockReadGuard::rwlock(&shared)) <= room() {
            return Either::Left(shared);
        }
        drop(shared);
        Either::Right(self.of(Record::Counts(id.clone())).await)
    }

    fn find(&self, what: Record) -> Arc<RwLock<()>> {
        let mut locks = self.0.lock();
        if locks.len() > LOCKS_MAX {
            locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        }
        Arc::clone(locks.entry(what).or_default())
    }

    /// Waits for several locks. They are taken in one global order, so that two requests cannot deadlock.
    pub(super) async fn all(&self, mut what: Vec<Record>) -> Vec<Guard> {
        what.sort();
        what.dedup();
        let mut locks = Vec::with_capacity(what.len());
        for one in what {
            locks.push(self.of(one).await);
        }
        locks
    }
}
