//! The clients of this node that wait for a distributed lock.
//!
//! A waiter is notified when the lock is free, and then requests it like any other client. So the queues need no replication, and
//! losing a queue only costs time.
//!
//! A client may sleep until it is notified. So a waiter is also notified before it loses its position: when its wait times out,
//! and when it is asked to connect to another node.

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

/// The maximum number of waiters at a node. A connection may add a waiter only while more slots are free than it already uses.
const WAITERS_MAX: usize = 10_000;
/// The longest time that a waiter stays in a queue. A client that wants to wait longer is then told to request the lock again.
const WAIT_MAX: Duration = Duration::from_secs(24 * 3600);
/// The time between two checks of a lock. While the lock is free, each check notifies one more waiter.
const POLL_PERIOD: Duration = Duration::from_millis(50);
/// A waiter is told again after this time. The Java client misses a notice that arrives before it has begun to wait.
const REPEAT_AFTER: Duration = Duration::from_millis(500);
const NOTICE: &str = "LockNotificationRequest";
/// After this type of notice, a client requests the lock again.
const AVAILABLE: &str = "AVAILABLE";
/// After this type of notice, a client may give up.
const TIMEOUT: &str = "TIMEOUT";

/// Identifies who wants to wait for which lock. The owner is a thread of the client.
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
    deadline: Instant,
    notice_at_deadline: &'static str,
    notified_at: Option<Instant>,
}

impl LockWaiter {
    fn belongs_to(&self, client: &Client) -> bool {
        std::ptr::eq(self.client.as_ptr(), client)
    }

    fn is_for(&self, request: WaitRequest<'_>) -> bool {
        self.belongs_to(request.client) && self.owner == request.owner
    }

    fn notify(&mut self, key: &str, notice_type: &str) {
        self.notified_at = Some(Instant::now());
        let Some(client) = self.client.upgrade() else { return };
        let notice = json!({
            "lockKey": key, "lockType": self.lock_type, "owner": self.owner, "notificationType": notice_type, "module": "lock",
        });
        client.outbox.push(PushSubject::Lock(Arc::new([key.to_owned(), self.owner.clone()])), NOTICE, &notice);
    }
}

/// The queue of each lock, by its key. Each queue has a task, and only that task removes the queue.
#[derive(Debug, Default)]
pub(crate) struct LockWaiters(Mutex<HashMap<String, VecDeque<LockWaiter>>>);

impl LockWaiters {
    /// Adds a waiter to the queue of its lock, or extends its wait if it is there already. Returns its position, counted from 0.
    ///
    /// # Errors
    /// When the node has too many waiters.
    pub(crate) fn join(self: &Arc<Self>, request: WaitRequest<'_>, wait: Duration) -> Result<usize, String> {
        let deadline = Instant::now() + wait.min(WAIT_MAX);
        let notice_at_deadline = if wait > WAIT_MAX { AVAILABLE } else { TIMEOUT };
        request.client.has_waited_for_lock.store(true, Ordering::SeqCst);
        let mut queues = self.0.lock();
        let mut positions = queues.get_mut(request.key).into_iter().flatten().enumerate();
        if let Some((position, waiter)) = positions.find(|(_, waiter)| waiter.is_for(request)) {
            waiter.deadline = deadline;
            waiter.notice_at_deadline = notice_at_deadline;
            waiter.notified_at = None;
            return Ok(position);
        }
        // An empty queue still has a task, so it counts as one waiter.
        let all: usize = queues.values().map(|queue| queue.len().max(1)).sum();
        let own = queues.values().flatten().filter(|waiter| waiter.belongs_to(request.client)).count();
        if own + all >= WAITERS_MAX {
            return Err(format!("the limit of waiters is reached: this client has {own} of {all}"));
        }
        let queue = queues.entry(request.key.to_owned()).or_insert_with(|| {
            tasks::spawn(Arc::clone(self).serve_queue(Arc::downgrade(&request.client.node), request.key.to_owned()));
            VecDeque::new()
        });
        queue.push_back(LockWaiter {
            client: Arc::downgrade(request.client),
            lock_type: request.lock_type.to_owned(),
            owner: request.owner.to_owned(),
            deadline,
            notice_at_deadline,
            notified_at: None,
        });
        Ok(queue.len() - 1)
    }

    /// Takes a client out of the queue, if it is there.
    pub(crate) fn leave(&self, request: WaitRequest<'_>) {
        if let Some(queue) = self.0.lock().get_mut(request.key) {
            queue.retain(|waiter| !waiter.is_for(request));
        }
    }

    /// Makes the waiters of a client ask again, because its connection is about to end.
    pub(crate) fn wake_all_of(&self, client: &Client) {
        if !client.has_waited_for_lock.load(Ordering::SeqCst) {
            return;
        }
        for (key, queue) in self.0.lock().iter_mut() {
            for waiter in queue.iter_mut().filter(|waiter| waiter.belongs_to(client)) {
                waiter.notify(key, AVAILABLE);
            }
        }
    }

    /// Notifies the waiters for one lock, until none is left.
    async fn serve_queue(self: Arc<Self>, node: Weak<Node>, key: String) {
        loop {
            sleep(POLL_PERIOD).await;
            let Some(is_free) = node.upgrade().map(|node| node.read_locks(|table| table.is_free(&key))) else { return };
            let mut queues = self.0.lock();
            let now = Instant::now();
            let Some(queue) = queues.get_mut(&key) else { return };
            for waiter in queue.iter_mut().filter(|waiter| waiter.deadline <= now) {
                waiter.notify(&key, waiter.notice_at_deadline);
            }
            queue.retain(|waiter| waiter.deadline > now && waiter.client.strong_count() > 0);
            if queue.is_empty() {
                queues.remove(&key);
                return;
            }
            if !is_free {
                continue;
            }
            // The first waiter that was never notified comes first, and then the one whose notice is the oldest.
            let is_due = |waiter: &&mut LockWaiter| waiter.notified_at.is_none_or(|at| at + REPEAT_AFTER <= now);
            if let Some(waiter) = queue.iter_mut().filter(is_due).min_by_key(|waiter| waiter.notified_at) {
                waiter.notify(&key, AVAILABLE);
            }
        }
    }
}
