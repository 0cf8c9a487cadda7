//! The clients of this node that wait for a lock. A waiter is told when the lock is free, and then asks for it as any other client.
//! So the queues need no replication, and a lost one only costs time.
//!
//! A client may sleep for its whole wait. So a waiter also gets a notice before it loses its place: when its time is over, and when
//! it is asked to connect to another node.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use tandem_common::tasks;
use tandem_node::Node;
use tokio::time::{Instant, sleep};

use super::client::Client;
use super::outbox::PushSubject;

/// Maximum number of waiters at a node. A connection gets another place only while more are free than it has.
const WAITERS_MAX: usize = 10_000;
/// The longest time for which a place is kept. A client that waits for longer is then told to ask again.
const WAIT_MAX: Duration = Duration::from_secs(24 * 3600);
/// Time between two looks at a lock. While it is free, each look tells one more waiter.
const POLL_PERIOD: Duration = Duration::from_millis(50);
/// A waiter is told again after this time. The Java client misses a notice that arrives before it has begun to wait.
const REPEAT_AFTER: Duration = Duration::from_millis(500);
const NOTICE: &str = "LockNotificationRequest";
/// The types of notices. After the first a client asks again, and after the second it may give up.
const AVAILABLE: &str = "AVAILABLE";
const TIMEOUT: &str = "TIMEOUT";

/// The thread of a client that asks for a lock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WaitRequest<'a> {
    pub(crate) client: &'a Arc<Client>,
    pub(crate) key: &'a str,
    pub(crate) lock_type: &'a str,
    pub(crate) owner: &'a str,
}

#[derive(Debug)]
struct LockWaiter {
    client: Weak<Client>,
    lock_type: String,
    owner: String,
    until: Instant,
    /// The type of the notice that it gets at that time.
    last_notice: &'static str,
    told: Option<Instant>,
}

impl LockWaiter {
    fn is_at(&self, client: &Client) -> bool {
        std::ptr::eq(self.client.as_ptr(), client)
    }

    fn is_of(&self, wish: WaitRequest<'_>) -> bool {
        self.is_at(wish.client) && self.owner == wish.owner
    }

    fn tell(&mut self, key: &str, notice_type: &str) {
        self.told = Some(Instant::now());
        let Some(client) = self.client.upgrade() else { return };
        let notice = json!({
            "lockKey": key, "lockType": self.lock_type, "owner": self.owner, "notificationType": notice_type, "module": "lock",
        });
        client.outbox.request(PushSubject::Lock(Arc::new([key.to_owned(), self.owner.clone()])), NOTICE, &notice);
    }
}

/// The queue of each lock. A queue has a task, which alone removes it.
#[derive(Debug, Default)]
pub(crate) struct LockWaiters(Mutex<HashMap<String, VecDeque<LockWaiter>>>);

impl LockWaiters {
    /// Puts a client into the queue, where it keeps a place that it has. Returns the place, counted from 0.
    ///
    /// # Errors
    /// Without room.
    pub(crate) fn join(self: &Arc<Self>, wish: WaitRequest<'_>, patience: Duration) -> Result<usize, String> {
        let until = Instant::now() + patience.min(WAIT_MAX);
        let last_notice = if patience > WAIT_MAX { AVAILABLE } else { TIMEOUT };
        wish.client.has_waited_for_lock.store(true, Ordering::SeqCst);
        let mut queues = self.0.lock();
        let mut places = queues.get_mut(wish.key).into_iter().flatten().enumerate();
        if let Some((place, waiter)) = places.find(|(_, waiter)| waiter.is_of(wish)) {
            waiter.until = until;
            waiter.last_notice = last_notice;
            waiter.told = None;
            return Ok(place);
        }
        let all: usize = queues.values().map(|queue| queue.len().max(1)).sum();
        let own = queues.values().flatten().filter(|waiter| waiter.is_at(wish.client)).count();
        if own + all >= WAITERS_MAX {
            return Err(format!("the limit of waiters is reached: this client has {own} of {all}"));
        }
        let queue = queues.entry(wish.key.to_owned()).or_insert_with(|| {
            tasks::spawn(Arc::clone(self).watch(Arc::downgrade(&wish.client.node), wish.key.to_owned()));
            VecDeque::new()
        });
        let (client, lock_type, owner) = (Arc::downgrade(wish.client), wish.lock_type.into(), wish.owner.into());
        queue.push_back(LockWaiter { client, lock_type, owner, until, last_notice, told: None });
        Ok(queue.len() - 1)
    }

    /// Takes a client out of the queue, if it is there.
    pub(crate) fn leave(&self, wish: WaitRequest<'_>) {
        if let Some(queue) = self.0.lock().get_mut(wish.key) {
            queue.retain(|waiter| !waiter.is_of(wish));
        }
    }

    /// Makes the waiters of a client ask again, because its connection is about to end.
    pub(crate) fn wake_all_of(&self, client: &Client) {
        if !client.has_waited_for_lock.load(Ordering::SeqCst) {
            return;
        }
        for (key, queue) in self.0.lock().iter_mut() {
            for waiter in queue.iter_mut().filter(|waiter| waiter.is_at(client)) {
                waiter.tell(key, AVAILABLE);
            }
        }
    }

    async fn watch(self: Arc<Self>, node: Weak<Node>, key: String) {
        loop {
            sleep(POLL_PERIOD).await;
            let Some(is_free) = node.upgrade().map(|node| node.read_locks(|table| table.is_free(&key))) else { return };
            let (mut queues, now) = (self.0.lock(), Instant::now());
            let Some(queue) = queues.get_mut(&key) else { return };
            for waiter in queue.iter_mut().filter(|waiter| waiter.until <= now) {
                waiter.tell(&key, waiter.last_notice);
            }
            queue.retain(|waiter| waiter.until > now && waiter.client.strong_count() > 0);
            if queue.is_empty() {
                queues.remove(&key);
                return;
            }
            let is_due =
                |waiter: &&mut LockWaiter| is_free && waiter.told.is_none_or(|told| told + REPEAT_AFTER <= now);
            if let Some(waiter) = queue.iter_mut().filter(is_due).min_by_key(|waiter| waiter.told) {
                waiter.tell(&key, AVAILABLE);
            }
        }
    }
}
