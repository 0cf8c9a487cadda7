//! Notifies subscribers of changes, without a queue that can grow.
//!
//! A subscriber holds at most one entry per service. Changes that arrive before it reads the entry are merged, and it
//! then reads the current state of the service. This bounds memory, and a slow subscriber reads less often instead of
//! falling behind.
//!
//! Waking a task costs more than most writes. Therefore subscribers name the changes that they need, and those that are in
//! no hurry rest between two reads.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::model::ServiceId;

/// An empty inbox has room for at most this many services.
const ROOM_MAX: usize = 1024;

/// The changes of a service since the last read of a subscriber; merged with `|`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Change {
    /// This node changed the list of ephemeral instances, so the list must be replicated.
    pub ephemeral_local: bool,
    /// A peer changed the list of ephemeral instances.
    pub ephemeral_peer: bool,
    /// The health of an instance changed on this node.
    pub health: bool,
    /// Persistent instances, the service's settings or its clusters changed.
    pub persistent: bool,
    /// The service was removed.
    pub removed: bool,
}

impl Change {
    /// Whether only health flags changed.
    pub(crate) fn is_health_alone(self) -> bool {
        self == Change { health: true, ..Change::default() }
    }

    /// Combines two changes.
    pub fn merge(self, other: Change) -> Change {
        Change {
            ephemeral_local: self.ephemeral_local | other.ephemeral_local,
            ephemeral_peer: self.ephemeral_peer | other.ephemeral_peer,
            health: self.health | other.health,
            persistent: self.persistent | other.persistent,
            removed: self.removed | other.removed,
        }
    }
}

/// Whether a subscriber needs this change of this service.
type Needs = dyn Fn(&ServiceId, Change) -> bool + Send + Sync;

struct Inbox {
    needs: Box<Needs>,
    pending: Mutex<IndexMap<ServiceId, Change>>,
    wake: Notify,
}

impl Inbox {
    /// Takes all entries, and leaves room for as many: a busy node would otherwise grow the table anew for every read.
    fn take(&self) -> IndexMap<ServiceId, Change> {
        let mut pending = self.pending.lock();
        match pending.len() {
            0 => IndexMap::new(),
            taken => std::mem::replace(&mut pending, IndexMap::with_capacity(taken.min(ROOM_MAX))),
        }
    }
}

impl fmt::Debug for Inbox {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Inbox").field("pending", &self.pending).finish_non_exhaustive()
    }
}

/// The sending side. The registry owns it.
#[derive(Debug, Default)]
pub(super) struct Announcer {
    /// Number of changes so far.
    announced: AtomicU64,
    inboxes: parking_lot::RwLock<Vec<std::sync::Weak<Inbox>>>,
}

impl Announcer {
    pub(super) fn subscribe(&self, needs: Box<Needs>) -> Changes {
        let inbox = Arc::new(Inbox { needs, pending: Mutex::default(), wake: Notify::new() });
        let mut inboxes = self.inboxes.write();
        inboxes.retain(|inbox| inbox.strong_count() > 0);
        inboxes.push(Arc::downgrade(&inbox));
        Changes { inbox, rest: Duration::ZERO, resting_until: None }
    }

    pub(super) fn announced(&self) -> u64 {
        self.announced.load(Ordering::Acquire)
    }

    pub(super) fn announce(&self, id: &ServiceId, change: Change) {
        self.announced.fetch_add(1, Ordering::Release);
        let inboxes = self.inboxes.read();
        for inbox in inboxes.iter().filter_map(std::sync::Weak::upgrade).filter(|inbox| (inbox.needs)(id, change)) {
            let mut pending = inbox.pending.lock();
            let is_first = pending.is_empty();
            match pending.get_mut(id) {
                Some(known) => *known = known.merge(change),
                None => {
                    pending.insert(id.clone(), change);
                }
            }
            drop(pending);
            if is_first {
                inbox.wake.notify_one();
            }
        }
    }
}

/// The receiving side. Dropping it ends the subscription.
#[derive(Debug)]
pub struct Changes {
    inbox: Arc<Inbox>,
    /// The least time between two reads.
    rest: Duration,
    resting_until: Option<Instant>,
}

impl Changes {
    /// Lets at least this time pass between two reads. Changes meanwhile wake nobody.
    pub fn with_rest(self, rest: Duration) -> Self {
        Changes { rest, ..self }
    }

    /// Number of services with changes that were not read yet.
    pub fn waiting(&self) -> usize {
        self.inbox.pending.lock().len()
    }

    /// Returns all changes since the last call, oldest first. Waits until there is one. Safe to cancel.
    pub async fn next(&mut self) -> Vec<(ServiceId, Change)> {
        if let Some(end) = self.resting_until {
            sleep_until(end).await;
            self.resting_until = None;
        }
        loop {
            let notified = self.inbox.wake.notified();
            let taken = self.inbox.take();
            if !taken.is_empty() {
                self.resting_until = (!self.rest.is_zero()).then(|| Instant::now() + self.rest);
                return taken.into_iter().collect();
            }
            notified.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn subscribers_get_what_they_need_and_rest_as_long_as_they_ask_for() {
        let announcer = Announcer::default();
        let id = ServiceId::new("public", "g@@s");
        let (written, health) =
            (Change { ephemeral_local: true, ..Change::default() }, Change { health: true, ..Change::default() });
        let mut of_health = announcer.subscribe(Box::new(|_, change| change.health));
        let mut calm = announcer.subscribe(Box::new(|_, _| true)).with_rest(Duration::from_secs(1));
        announcer.announce(&id, written);
        assert_eq!(of_health.next().now_or_never(), None);
        assert_eq!(calm.next().await, [(id.clone(), written)]);

        announcer.announce(&id, health);
        announcer.announce(&id, written);
        assert_eq!(of_health.next().await, [(id.clone(), health)]);
        assert_eq!(calm.next().now_or_never(), None);
        let began = Instant::now();
        assert_eq!(calm.next().await, [(id, written.merge(health))]);
        assert_eq!(began.elapsed().as_secs(), 1);
    }
}
