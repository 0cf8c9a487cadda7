//! The clients of this node that wait for a lock. A waiter is told when the lock is free, and then asks for it as any other client.
//! So the queues need no replication, and a lost one only costs time.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use tandem_common::tasks;
use tokio::time::{Instant, sleep};

use super::client::Client;
use super::outbox::Subject;
use crate::node::Node;

/// Maximum number of waiters at a node. A connection gets another place only while more are free than it has.
const WAITERS_MAX: usize = 10_000;
/// The longest wait. The Java client asks again every minute.
const WAIT_MAX: Duration = Duration::from_secs(300);
/// Time between two looks at a lock. While it is free, each look tells one more waiter.
const LOOK_PERIOD: Duration = Duration::from_millis(50);
/// A waiter is told again after this time. The Java client misses a notice that arrives before it has begun to wait.
const REPEAT_AFTER: Duration = Duration::from_millis(500);
const NOTICE: &str = "LockNotificationRequest";

/// The thread of a client that asks for a lock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wish<'a> {
    pub(super) client: &'a Arc<Client>,
    pub(super) key: &'a str,
    pub(super) lock_type: &'a str,
    pub(super) owner: &'a str,
}

#[derive(Debug)]
struct Waiter {
    client: Weak<Client>,
    lock_type: String,
    owner: String,
    until: Instant,
    told: Option<Instant>,
}

impl Waiter {
    fn is_at(&self, client: &Arc<Client>) -> bool {
        self.client.as_ptr() == Arc::as_ptr(client)
    }

    fn is_of(&self, wish: Wish<'_>) -> bool {
        self.is_at(wish.client) && self.owner == wish.owner
    }

    fn tell(&mut self, key: &str) {
        self.told = Some(Instant::now());
        let Some(client) = self.client.upgrade() else { return };
        let notice = json!({
            "lockKey": key, "lockType": self.lock_type, "owner": self.owner, "notificationType": "AVAILABLE", "module": "lock",
        });
        client.outbox.request(Subject::Lock(Arc::new([key.to_owned(), self.owner.clone()])), NOTICE, &notice);
    }
}

/// The queue of each lock. A queue has a task, which alone removes it.
#[derive(Debug, Default)]
pub(super) struct Waiters(Mutex<HashMap<String, VecDeque<Waiter>>>);

impl Waiters {
    /// Puts a client into the queue, where it keeps a place that it has. Returns the place, counted from 0.
    ///
    /// # Errors
    /// Without room.
    pub(super) fn join(self: &Arc<Self>, wish: Wish<'_>, patience: Duration) -> Result<usize, String> {
        let (mut queues, until) = (self.0.lock(), Instant::now() + patience.min(WAIT_MAX));
        let mut places = queues.get_mut(wish.key).into_iter().flatten().enumerate();
        if let Some((place, waiter)) = places.find(|(_, waiter)| waiter.is_of(wish)) {
            (waiter.until, waiter.told) = (until, None);
            return Ok(place);
        }
        let all: usize = queues.values().map(|queue| queue.len().max(1)).sum();
        let own = queues.values().flatten().filter(|waiter| waiter.is_at(wish.client)).count();
        if own + all >= WAITERS_MAX {
            return Err(format!("there is no room for another waiter: this client has {own} of {all}"));
        }
        let queue = queues.entry(wish.key.to_owned()).or_insert_with(|| {
            tasks::spawn(Arc::clone(self).watch(Arc::downgrade(&wish.client.node), wish.key.to_owned()));
            VecDeque::new()
        });
        let (client, lock_type, owner) = (Arc::downgrade(wish.client), wish.lock_type.into(), wish.owner.into());
        queue.push_back(Waiter { client, lock_type, owner, until, told: None });
        Ok(queue.len() - 1)
    }

    /// Takes a client out of the queue, if it is there.
    pub(super) fn leave(&self, wish: Wish<'_>) {
        if let Some(queue) = self.0.lock().get_mut(wish.key) {
            queue.retain(|waiter| !waiter.is_of(wish));
        }
    }

    async fn watch(self: Arc<Self>, node: Weak<Node>, key: String) {
        loop {
            sleep(LOOK_PERIOD).await;
            let Some(is_free) = node.upgrade().map(|node| node.replication.is_lock_free(&node, &key)) else { return };
            let (mut queues, now) = (self.0.lock(), Instant::now());
            let Some(queue) = queues.get_mut(&key) else { return };
            queue.retain(|waiter| waiter.until > now && waiter.client.strong_count() > 0);
            if queue.is_empty() {
                queues.remove(&key);
                return;
            }
            let is_due = |waiter: &&mut Waiter| is_free && waiter.told.is_none_or(|told| told + REPEAT_AFTER <= now);
            if let Some(waiter) = queue.iter_mut().filter(is_due).min_by_key(|waiter| waiter.told) {
                waiter.tell(&key);
            }
        }
    }
}
