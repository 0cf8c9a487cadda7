//! The queue of pushes to one client. A *list* is a push with the instances of a service.
//!
//! A push waits until the client reads it, or until a later push with the same subject replaces it. So a slow client gets the
//! latest state, and the queue cannot grow without bound.
//!
//! A push that is not acknowledged is repeated once after [`ACK_TIMEOUT`], and counts as failed after the same time again. TCP is
//! reliable, so a client that is still alive has received it. Two kinds of pushes are repeated until they succeed: a push that the
//! client fails to handle, and a list that an SDK may have dropped because its timestamp was not newer than that of the last list.
//!
//! A list for which the node has no memory is *postponed*: the outbox remembers the service, and sends its latest list later.
//!
//! A list also waits until the previous list of its service is acknowledged, because it would only become outdated in the socket
//! of a slow client. It waits for at most [`ACK_TIMEOUT`]. If the client has never acknowledged a list, it waits only for the
//! longest pause between two pushes that the settings allow.

use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use indexmap::{IndexMap, IndexSet};
use parking_lot::Mutex;
use serde::Serialize;
use tandem_common::budget::{Asker, Budget};
use tandem_common::telemetry::metrics::GrpcClients;
use tandem_config::key::ConfigKey;
use tandem_grpc_wire::payload;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::ServiceId;
use tandem_naming::push::PushCount;
use tandem_naming::push::connected::{Connection, ListMessage};
use tandem_naming::push::fingerprint::{Fingerprint, LastList};
use tandem_naming::read::stamps::Stamps;
use tandem_node::Node;
use tokio::time::{Instant, sleep_until};

/// How long the node waits for the acknowledgement of a push, as in Nacos.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// How long [`Outbox::hold_lists`] delays lists. Nacos delays every push by this time.
const HOLD_TIME: Duration = Duration::from_millis(500);

/// The type of a message with the instances of a service.
const LIST_REQUEST: &str = "NotifySubscriberRequest";

/// What a push is about. Only the latest push of each subject is sent.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum PushSubject {
    /// The instances of a service.
    Service(ServiceId),
    /// A changed configuration.
    Config(ConfigKey),
    /// A message of a fuzzy watch. Each has a number of its own, so that none replaces another.
    Watch(u64),
    /// A notice to a waiter for a lock: the key of the lock, and the owner that waits.
    Lock(Arc<[String; 2]>),
    /// The connection itself. The value is the type of the request.
    Connection(&'static str),
}

/// Whether a push repeats one that was not acknowledged. A repetition is not repeated again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    First,
    Repeated,
}

/// The pushes to one client that are not sent or not acknowledged yet.
#[derive(Debug)]
pub(crate) struct Outbox {
    asker: Asker,
    memory_budget: Arc<Budget>,
    push_count: Arc<PushCount>,
    /// The source of the timestamps in lists.
    stamps: Arc<Stamps>,
    longest_pause: Duration,
    state: Mutex<OutboxState>,
}

#[derive(Debug, Default)]
struct OutboxState {
    queued: IndexMap<PushSubject, QueuedPush>,
    unacknowledged: HashMap<PushSubject, SentPush>,
    /// The subjects whose last push the client has failed to handle, or may have dropped.
    to_repeat: IndexSet<PushSubject>,
    /// The last list of each subscription.
    lists: HashMap<ServiceId, LastList>,
    /// No list is sent before this time.
    held_until: Option<Instant>,
    /// Whether the client has ever acknowledged a list.
    acknowledges_lists: bool,
    /// Services whose list is postponed, each with its last known size.
    postponed: IndexMap<ServiceId, usize>,
    /// Since when the client has not read the last message.
    blocked_since: Option<Instant>,
    /// The last request id of a push that was written for this client alone.
    request_id: u64,
    /// Wakes the task that sends the pushes.
    stream_waker: Option<Waker>,
    is_closed: bool,
}

#[derive(Debug)]
struct QueuedPush {
    bytes: Bytes,
    /// The id that the acknowledgement will have. `None` if the push needs no acknowledgement.
    request_id: Option<u64>,
    delivery: Delivery,
    /// When this push was queued, or the push that it has replaced.
    queued_at: Instant,
}

impl QueuedPush {
    fn new(bytes: Bytes, request_id: Option<u64>, delivery: Delivery) -> Self {
        QueuedPush { bytes, request_id, delivery, queued_at: Instant::now() }
    }
}

/// A push that waits for its acknowledgement.
#[derive(Debug)]
struct SentPush {
    request_id: u64,
    at: Instant,
    delivery: Delivery,
}

/// The result of asking the queue for its next push.
enum Dequeued {
    Push(Bytes),
    /// All queued pushes are delayed, and the first of them until this time.
    DelayedUntil(Instant),
    Empty,
    Closed,
}

impl OutboxState {
    fn next_request_id(&mut self) -> u64 {
        self.request_id += 1;
        self.request_id
    }

    fn enqueue(&mut self, subject: PushSubject, mut message: QueuedPush) {
        if self.is_closed {
            return;
        }
        if let PushSubject::Service(service) = &subject {
            self.postponed.swap_remove(service);
        }
        message.queued_at = self.queued.get(&subject).map_or(message.queued_at, |replaced| replaced.queued_at);
        self.queued.insert(subject, message);
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(stream_waker) = self.stream_waker.take() {
            stream_waker.wake();
        }
    }

    fn enqueue_list(&mut self, service: &ServiceId, message: &ListMessage) {
        if !message.has_room {
            return self.postpone(service, message.bytes.len());
        }
        self.enqueue(
            PushSubject::Service(service.clone()),
            QueuedPush::new(message.bytes.clone(), Some(message.number), Delivery::First),
        );
    }

    /// Records that the client is sent this list, and schedules a repetition if the SDK may drop the list as outdated.
    fn note_list(&mut self, service: &ServiceId, list: Fingerprint) {
        let Some(last) = self.lists.get_mut(service) else { return };
        let is_surely_accepted = last.replace(list);
        if !is_surely_accepted {
            self.to_repeat.insert(PushSubject::Service(service.clone()));
        } else if !self.to_repeat.is_empty() {
            self.to_repeat.swap_remove(&PushSubject::Service(service.clone()));
        }
    }

    /// Returns the time before which a queued push must not be sent, if there is one.
    fn earliest_send_time(
        &self,
        subject: &PushSubject,
        message: &QueuedPush,
        longest_pause: Duration,
    ) -> Option<Instant> {
        if self.is_closed || !matches!(subject, PushSubject::Service(_)) {
            return None;
        }
        let held = self.held_until.map(|until| until.min(message.queued_at + 2 * HOLD_TIME));
        let patience = if self.acknowledges_lists { ACK_TIMEOUT } else { longest_pause };
        held.max(self.unacknowledged.get(subject).map(|sent| sent.at + patience))
    }

    fn postpone(&mut self, service: &ServiceId, bytes: usize) {
        self.queued.shift_remove(&PushSubject::Service(service.clone()));
        self.postponed.insert(service.clone(), bytes);
        if let Some(last) = self.lists.get_mut(service) {
            last.forget(0);
        }
    }
}

impl Outbox {
    pub(crate) fn new(asker: Asker, node: &Node) -> Arc<Self> {
        let memory_budget = Arc::clone(&node.budgets.answers);
        let push_count = Arc::clone(&node.pushes);
        let longest_pause = node.settings.naming.longest_push_pause.get();
        let stamps = Arc::clone(node.naming.read().stamps());
        Arc::new(Outbox { asker, memory_budget, push_count, stamps, longest_pause, state: Mutex::default() })
    }

    /// Adds the lists and configuration notices that are not sent yet to the totals of all clients.
    pub(crate) fn add_to_metrics(&self, totals: &mut GrpcClients) {
        let state = self.state.lock();
        totals.waiting_lists += state.postponed.len();
        for subject in state.queued.keys() {
            match subject {
                PushSubject::Service(_) => totals.waiting_lists += 1,
                PushSubject::Config(_) => totals.waiting_notices += 1,
                PushSubject::Watch(_) | PushSubject::Lock(_) | PushSubject::Connection(_) => {}
            }
        }
    }

    /// Queues a request of this type that the client does not acknowledge.
    pub(crate) fn push_without_ack(&self, kind: &'static str, json: Vec<u8>) {
        let push = QueuedPush::new(payload::write(kind, json), None, Delivery::First);
        self.state.lock().enqueue(PushSubject::Connection(kind), push);
    }

    /// Queues a request of this type with the fields of a struct. The client must acknowledge it. Returns the request id.
    pub(crate) fn push(&self, subject: PushSubject, kind: &'static str, fields: &impl Serialize) -> u64 {
        self.push_as(Delivery::First, subject, kind, fields)
    }

    /// As [`Outbox::push`], for a request that may be a repetition.
    pub(crate) fn push_as(
        &self,
        delivery: Delivery,
        subject: PushSubject,
        kind: &'static str,
        fields: &impl Serialize,
    ) -> u64 {
        let mut json = JsonBuffer::new();
        json.fields(fields);
        let mut state = self.state.lock();
        let request_id = state.next_request_id();
        let bytes = payload::write(kind, request(request_id, &json.into_bytes()));
        state.enqueue(subject, QueuedPush::new(bytes, Some(request_id), delivery));
        request_id
    }

    /// Asks the client to show that it is alive.
    pub(crate) fn send_health_check(&self) {
        const KIND: &str = "ClientDetectionRequest";
        self.push(PushSubject::Connection(KIND), KIND, &serde_json::json!({"module": "internal"}));
    }

    /// Queues the list that `write` returns. `write` runs under the lock, so that its list cannot replace a later one.
    pub(crate) fn push_list(&self, service: &ServiceId, delivery: Delivery, write: impl FnOnce() -> Vec<u8>) {
        let mut state = self.state.lock();
        let request_id = state.next_request_id();
        let list = write();
        state.note_list(service, Fingerprint::of(&list));
        let bytes = payload::write(LIST_REQUEST, request(request_id, &list_fields(&list)));
        match self.memory_budget.take(self.asker, bytes.len()) {
            Some(share) => {
                let message = QueuedPush::new(share.hold(bytes), Some(request_id), delivery);
                state.enqueue(PushSubject::Service(service.clone()), message);
            }
            None => state.postpone(service, bytes.len()),
        }
    }

    /// Starts to track which list of this service the client has, so that it is not sent the same list twice.
    pub(crate) fn track_lists_of(&self, service: &ServiceId) {
        self.state.lock().lists.entry(service.clone()).or_default().forget(0);
    }

    /// Calls `write`, which puts the list of a service into a response.
    ///
    /// Some SDKs replace the pushed list by that of a response. So the next push is sent even if it equals the last one.
    pub(crate) fn note_list_in_response(&self, service: &ServiceId, write: impl FnOnce()) {
        let mut state = self.state.lock();
        let Some(last) = state.lists.get_mut(service) else {
            drop(state);
            return write();
        };
        write();
        last.forget(self.stamps.now());
    }

    /// Delays all lists by [`HOLD_TIME`]. Repeated calls delay a list by at most twice that time.
    pub(crate) fn hold_lists(&self) {
        self.state.lock().held_until = Some(Instant::now() + HOLD_TIME);
    }

    /// Returns when the oldest unsent list was queued.
    pub(crate) fn oldest_list_queued_at(&self) -> Option<Instant> {
        let state = self.state.lock();
        let lists = state.queued.iter().filter(|(subject, _)| matches!(subject, PushSubject::Service(_)));
        lists.map(|(_, message)| message.queued_at).min()
    }

    /// Returns the postponed services for whose lists the node has memory now.
    pub(crate) fn postponed_lists_that_fit(&self) -> Vec<ServiceId> {
        let state = self.state.lock();
        if state.blocked_since.is_some() {
            return Vec::new();
        }
        // This share only tests whether the lists fit. It is returned at the end of the function.
        let mut trial = self.memory_budget.open(self.asker);
        let mut fitting = Vec::new();
        for (service, bytes) in &state.postponed {
            if trial.grow(*bytes) {
                fitting.push(service.clone());
            }
        }
        fitting
    }

    /// Whether a list is postponed although the client reads its pushes.
    pub(crate) fn waits_for_memory(&self) -> bool {
        let state = self.state.lock();
        state.blocked_since.is_none() && !state.postponed.is_empty()
    }

    /// Records whether the stream is blocked, because the client has not read the last push.
    pub(crate) fn set_blocked(&self, is_blocked: bool) {
        self.state.lock().blocked_since = is_blocked.then(Instant::now);
    }

    /// Whether the client has not finished reading a message within [`ACK_TIMEOUT`].
    pub(crate) fn is_stalled(&self) -> bool {
        self.state.lock().blocked_since.is_some_and(|queued_at| queued_at.elapsed() >= ACK_TIMEOUT)
    }

    /// Returns the number of pushes that are not sent or not acknowledged yet.
    pub(crate) fn pending_count(&self) -> usize {
        let state = self.state.lock();
        state.queued.len() + state.unacknowledged.len()
    }

    /// Handles the client's response to the push with this request id.
    pub(crate) fn handle_reply(&self, request_id: &str, has_failed: bool) {
        let Ok(request_id) = request_id.parse::<u64>() else { return };
        let mut state = self.state.lock();
        let found = state.unacknowledged.iter().find(|(_, sent)| sent.request_id == request_id);
        let Some(subject) = found.map(|(subject, _)| subject.clone()) else { return };
        if let Some(sent) = state.unacknowledged.remove(&subject)
            && matches!(subject, PushSubject::Service(_))
        {
            if has_failed {
                self.push_count.failed()
            } else {
                self.push_count.acknowledged(sent.at.elapsed())
            }
            state.acknowledges_lists = true;
        }
        if has_failed {
            state.to_repeat.insert(subject.clone());
        }
        if state.queued.contains_key(&subject) {
            state.wake();
        }
        // An idle connection keeps no capacity in this map.
        if state.unacknowledged.is_empty() {
            state.unacknowledged = HashMap::new();
        }
    }

    /// Whether a push is unacknowledged, due for a repetition, postponed, or blocked.
    pub(crate) fn has_pending_work(&self) -> bool {
        let state = self.state.lock();
        let is_unconfirmed = !state.unacknowledged.is_empty() || !state.to_repeat.is_empty();
        is_unconfirmed || !state.postponed.is_empty() || state.blocked_since.is_some()
    }

    /// Removes and returns the subjects that must be pushed again. Pushes that were repeated already are counted as failed.
    pub(crate) fn take_overdue(&self) -> IndexSet<PushSubject> {
        let mut state = self.state.lock();
        let mut overdue = std::mem::take(&mut state.to_repeat);
        state.unacknowledged.retain(|subject, sent| {
            if sent.at.elapsed() < ACK_TIMEOUT {
                return true;
            }
            if sent.delivery == Delivery::First {
                overdue.insert(subject.clone());
            } else if matches!(subject, PushSubject::Service(_)) {
                self.push_count.failed();
            }
            false
        });
        overdue
    }

    /// Drops all pushes about a subject that the client is no longer interested in.
    pub(crate) fn forget(&self, subject: &PushSubject) {
        let mut state = self.state.lock();
        state.queued.swap_remove(subject);
        state.unacknowledged.remove(subject);
        state.to_repeat.swap_remove(subject);
        if let PushSubject::Service(service) = subject {
            state.postponed.swap_remove(service);
            state.lists.remove(service);
        }
    }

    /// Waits for the next push that may be sent. Returns `None` once the outbox is closed and empty.
    pub(crate) async fn next(&self) -> Option<Bytes> {
        // The timer is boxed, so that an idle connection keeps no memory for it.
        let mut timer = None;
        poll_fn(|context| {
            loop {
                match self.dequeue(context.waker()) {
                    Dequeued::Push(bytes) => return Poll::Ready(Some(bytes)),
                    Dequeued::Closed => return Poll::Ready(None),
                    Dequeued::Empty => return Poll::Pending,
                    Dequeued::DelayedUntil(time) => {
                        let timer = timer.insert(Box::pin(sleep_until(time)));
                        ready!(timer.as_mut().poll(context));
                    }
                }
            }
        })
        .await
    }

    /// Removes the first push that may be sent now. If there is none, the waker is woken by the next change of the queue.
    fn dequeue(&self, waker: &Waker) -> Dequeued {
        let mut state = self.state.lock();
        let now = Instant::now();
        let send_times =
            || state.queued.iter().map(|(subject, push)| state.earliest_send_time(subject, push, self.longest_pause));
        let ready_index = send_times().position(|time| time.is_none_or(|time| time <= now));
        let Some(ready_index) = ready_index else {
            if state.is_closed {
                return Dequeued::Closed;
            }
            let next_send_time = send_times().flatten().min();
            // An idle connection keeps no capacity in the queue.
            state.queued.shrink_to_fit();
            state.stream_waker = Some(waker.clone());
            return next_send_time.map_or(Dequeued::Empty, Dequeued::DelayedUntil);
        };
        let Some((subject, push)) = state.queued.shift_remove_index(ready_index) else { return Dequeued::Empty };
        if matches!(subject, PushSubject::Service(_)) {
            self.push_count.left(push.bytes.len());
        }
        if let Some(request_id) = push.request_id {
            state.unacknowledged.insert(subject, SentPush { request_id, at: now, delivery: push.delivery });
        }
        Dequeued::Push(push.bytes)
    }

    /// Accepts no further push. The queued pushes are still sent.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        state.wake();
    }
}

/// The fields of a message of the type [`LIST_REQUEST`].
fn list_fields(list: &[u8]) -> Vec<u8> {
    [b",\"module\":\"naming\",\"serviceInfo\":".as_slice(), list].concat()
}

/// Returns the JSON of a request to a client. `fields` are the request's own fields, each with a comma before it.
fn request(request_id: u64, fields: &[u8]) -> Vec<u8> {
    let mut json = JsonBuffer::with_capacity(fields.len() + 64);
    json.raw("{\"headers\":{},\"requestId\":\"").raw(&request_id.to_string()).raw("\"").raw_bytes(fields).raw("}");
    json.into_bytes()
}

impl Connection for Outbox {
    fn message(&self, list: &[u8], request_id: u64) -> Vec<u8> {
        payload::write(LIST_REQUEST, request(request_id, &list_fields(list))).into()
    }

    fn send(&self, service: &ServiceId, message: &ListMessage) {
        self.state.lock().enqueue_list(service, message);
    }

    fn offer(&self, service: &ServiceId, message: &ListMessage, list: Fingerprint) -> bool {
        let mut state = self.state.lock();
        if state.lists.get(service).is_none_or(|last| last.is(list)) {
            return false;
        }
        state.note_list(service, list);
        state.enqueue_list(service, message);
        true
    }

    fn find_room(&self, message: &mut ListMessage) {
        if let Some(share) = self.memory_budget.take(self.asker, message.bytes.len()) {
            message.bytes = share.hold(message.bytes.clone());
            message.has_room = true;
        }
    }

    fn postpone(&self, service: &ServiceId) {
        self.push_count.sent();
        self.state.lock().postpone(service, 0);
    }
}
