//! Keeps a change of health from undoing a registration.
//!
//! A `CHANGE` entry replaces the whole persistent instance, with data that a later write may have outdated. Members must apply it as
//! official ones do. So the leader takes the writes of an instance one at a time, and puts the current data into such an entry.

use std::hash::{BuildHasher as _, RandomState};

use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming::registry::Registry;
use tandem_persistent::messages::WriteRequest;
use tokio::sync::{Mutex, MutexGuard};

use super::machine::Operation;
use super::persistent::Persistent;

/// So many that simultaneous writes of different instances rarely share one.
const LOCKS: usize = 1024;

/// The leader holds the lock of a persistent instance, or of a client's lock, until a write of it has an outcome.
pub(super) struct InstanceLocks {
    locks: Vec<Mutex<()>>,
    hasher: RandomState,
}

impl InstanceLocks {
    pub(super) fn new() -> Self {
        InstanceLocks { locks: (0..LOCKS).map(|_| Mutex::new(())).collect(), hasher: RandomState::new() }
    }

    pub(super) async fn lock(&self, key: &impl std::hash::Hash) -> MutexGuard<'_, ()> {
        self.locks[self.hasher.hash_one(key) as usize % LOCKS].lock().await
    }
}

/// The entry that gives an instance this health, with the data that it has at this node. `None` if there is no such instance.
pub(super) fn change(registry: &Registry, id: &ServiceId, key: &InstanceKey, healthy: bool) -> Option<WriteRequest> {
    let mut instance = registry.get(id)?.read().persistent.get(key)?.clone();
    instance.healthy = healthy;
    Some(Persistent::request(Operation::Change, id, &instance))
}
