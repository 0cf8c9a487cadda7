//! Messages to one client. A message waits until the client reads it, or a later one with the same subject replaces it,
//! so a slow client gets the latest state and nothing queues without bound.
//!
//! A message without an acknowledgement is repeated once after [`ACK_TIMEOUT`], and counts as failed after the same time
//! again. The connection is reliable, so a client that is alive has got it. A message at which the client fails is repeated until
//! it succeeds, and so is a list that SDKs may have dropped for its stamp.
//!
//! A list for which there is no memory is postponed. Its service stays due, and the client gets the latest list later.
//!
//! A list waits for the acknowledgement of the last one of its service: a slow client would only find it outdated in its
//! socket. It waits at most for [`ACK_TIMEOUT`], or for the longest pause of pushes if the client acknowledges no lists.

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

/// The official time for acknowledgements of pushes.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// How long [`Outbox::hold_lists`] holds them. Official nodes push a change after this time.
const HOLD: Duration = Duration::from_millis(500);

/// The type of a message with the instances of a service.
const LIST_REQUEST: &str = "NotifySubscriberRequest";

/// What a message is about. Only the latest message of each subject is sent.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum PushSubject {
    /// The instances of a service.
    Service(ServiceId),
    /// A changed configuration.
    Config(ConfigKey),
    /// A message of a fuzzy watch, by its number. None replaces another.
    Watch(u64),
    /// A lock that has become free, with the owner that waits for it.
    Lock(Arc<[String; 2]>),
    /// The connection itself; the type of the message.
    Connection(&'static str),
}

/// The messages to one client.
#[derive(Debug)]
pub(crate) struct Outbox {
    asker: Asker,
    answers: Arc<Budget>,
    count: Arc<PushCount>,
    stamps: Arc<Stamps>,
    longest_pause: Duration,
    messages: Mutex<OutboxState>,
}

#[derive(Debug, Default)]
struct OutboxState {
    waiting: IndexMap<PushSubject, QueuedPush>,
    unacknowledged: HashMap<PushSubject, SentPush>,
    /// Subjects whose last message the client may not have taken.
    to_repeat: IndexSet<PushSubject>,
    /// The last list of each subscription.
    lists: HashMap<ServiceId, LastList>,
    held_until: Option<Instant>,
    acknowledges_lists: bool,
    /// Services whose list is postponed, each with its last known size.
    postponed: IndexMap<ServiceId, usize>,
    /// Since when the client has not read the last message.
    blocked: Option<Instant>,
    /// The last number of a message that only this client gets.
    number: u64,
    reader: Option<Waker>,
    is_closed: bool,
}

#[derive(Debug)]
struct QueuedPush {
    bytes: Bytes,
    /// The number in the acknowledgement; `None` if there is none.
    number: Option<u64>,
    is_repeated: bool,
    /// Since when it waits, or the message that it has replaced.
    since: Instant,
}

impl QueuedPush {
    fn new(bytes: Bytes, number: Option<u64>, is_repeated: bool) -> Self {
        QueuedPush { bytes, number, is_repeated, since: Instant::now() }
    }
}

#[derive(Debug)]
struct SentPush {
    number: u64,
    at: Instant,
    is_repeated: bool,
}

impl OutboxState {
    fn next_number(&mut self) -> u64 {
        self.number += 1;
        self.number
    }

    fn put(&mut self, subject: PushSubject, mut message: QueuedPush) {
        if self.is_closed {
            return;
        }
        if let PushSubject::Service(service) = &subject {
            self.postponed.swap_remove(service);
        }
        message.since = self.waiting.get(&subject).map_or(message.since, |replaced| replaced.since);
        self.waiting.insert(subject, message);
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }

    fn put_list(&mut self, service: &ServiceId, message: &ListMessage) {
        if !message.has_room {
            return self.postpone(service, message.bytes.len());
        }
        self.put(
            PushSubject::Service(service.clone()),
            QueuedPush::new(message.bytes.clone(), Some(message.number), false),
        );
    }

    /// Notes that the client is sent this list of a service.
    fn note_list(&mut self, service: &ServiceId, list: Fingerprint) {
        let Some(last) = self.lists.get_mut(service) else { return };
        if !last.replace(list) {
            self.to_repeat.insert(PushSubject::Service(service.clone()));
        } else if !self.to_repeat.is_empty() {
            self.to_repeat.swap_remove(&PushSubject::Service(service.clone()));
        }
    }

    /// The time before which a waiting message is not sent.
    fn not_before(&self, subject: &PushSubject, message: &QueuedPush, longest_pause: Duration) -> Option<Instant> {
        if self.is_closed || !matches!(subject, PushSubject::Service(_)) {
            return None;
        }
        let held = self.held_until.map(|until| until.min(message.since + 2 * HOLD));
        let patience = if self.acknowledges_lists { ACK_TIMEOUT } else { longest_pause };
        held.max(self.unacknowledged.get(subject).map(|sent| sent.at + patience))
    }

    fn postpone(&mut self, service: &ServiceId, bytes: usize) {
        self.waiting.shift_remove(&PushSubject::Service(service.clone()));
        self.postponed.insert(service.clone(), bytes);
        if let Some(last) = self.lists.get_mut(service) {
            last.forget(0);
        }
    }
}

impl Outbox {
    pub(crate) fn new(asker: Asker, node: &Node) -> Arc<Self> {
        let (answers, count) = (Arc::clone(&node.budgets.answers), Arc::clone(&node.pushes));
        let longest_pause = node.settings.naming.longest_push_pause.get();
        let stamps = Arc::clone(node.naming.read().stamps());
        Arc::new(Outbox { asker, answers, count, stamps, longest_pause, messages: Mutex::default() })
    }

    /// The numbers of lists, and of notices about configurations, that are not sent yet.
    pub(crate) fn backlog(&self) -> (usize, usize) {
        let messages = self.messages.lock();
        let lists = messages.waiting.keys().filter(|subject| matches!(subject, PushSubject::Service(_))).count();
        let notices = messages.waiting.keys().filter(|subject| matches!(subject, PushSubject::Config(_))).count();
        (lists + messages.postponed.len(), notices)
    }

    /// Sends a message without an acknowledgement.
    pub(crate) fn tell(&self, kind: &'static str, json: Vec<u8>) {
        let bytes = payload::write(kind, json);
        self.messages.lock().put(PushSubject::Connection(kind), QueuedPush::new(bytes, None, false));
    }

    /// Sends a request of this type, which the client has to acknowledge. `fields` are its own fields as JSON, each
    /// after a comma. Returns the number of the request.
    pub(crate) fn ask(&self, subject: PushSubject, kind: &'static str, fields: &[u8], is_repeated: bool) -> u64 {
        let mut messages = self.messages.lock();
        let number = messages.next_number();
        let bytes = payload::write(kind, request(number, fields));
        messages.put(subject, QueuedPush::new(bytes, Some(number), is_repeated));
        number
    }

    /// Asks the client for a sign of life.
    pub(crate) fn probe(&self) {
        const KIND: &str = "ClientDetectionRequest";
        self.ask(PushSubject::Connection(KIND), KIND, b",\"module\":\"internal\"", false);
    }

    /// As [`Outbox::ask`], with the fields of a struct.
    pub(crate) fn request(&self, subject: PushSubject, kind: &'static str, fields: &impl Serialize) -> u64 {
        let mut json = JsonBuffer::new();
        json.fields(fields);
        self.ask(subject, kind, &json.into_bytes(), false)
    }

    /// Sends the list of a service to this client alone. It is written under the lock, so that it cannot replace a later one.
    pub(crate) fn list(&self, service: &ServiceId, is_repeated: bool, write: impl FnOnce() -> Vec<u8>) {
        let mut messages = self.messages.lock();
        let number = messages.next_number();
        let list = write();
        messages.note_list(service, Fingerprint::of(&list));
        let bytes = payload::write(LIST_REQUEST, request(number, &list_fields(&list)));
        match self.answers.take(self.asker, bytes.len()) {
            Some(share) => {
                let message = QueuedPush::new(share.hold(bytes), Some(number), is_repeated);
                messages.put(PushSubject::Service(service.clone()), message);
            }
            None => messages.postpone(service, bytes.len()),
        }
    }

    /// Begins to note which list of this service the client has.
    pub(crate) fn subscribed(&self, service: &ServiceId) {
        self.messages.lock().lists.entry(service.clone()).or_default().forget(0);
    }

    /// Writes the list of a service into a response. Some SDKs keep it in place of the pushed one, so the next push is news.
    pub(crate) fn respond_with_list(&self, service: &ServiceId, write: impl FnOnce()) {
        let mut messages = self.messages.lock();
        let Some(last) = messages.lists.get_mut(service) else {
            drop(messages);
            return write();
        };
        write();
        last.forget(self.stamps.now());
    }

    /// Sends no list for a moment. Repeated calls delay a list by at most twice that time.
    pub(crate) fn hold_lists(&self) {
        self.messages.lock().held_until = Some(Instant::now() + HOLD);
    }

    /// Since when the oldest list waits.
    pub(crate) fn oldest_list_queued_at(&self) -> Option<Instant> {
        let messages = self.messages.lock();
        let lists = messages.waiting.iter().filter(|(subject, _)| matches!(subject, PushSubject::Service(_)));
        lists.map(|(_, message)| message.since).min()
    }

    /// The postponed services for whose lists there is room now.
    pub(crate) fn postponed_lists_that_fit(&self) -> Vec<ServiceId> {
        let (messages, mut room) = (self.messages.lock(), self.answers.open(self.asker));
        let postponed = messages.postponed.iter().filter(|(_, bytes)| messages.blocked.is_none() && room.grow(**bytes));
        postponed.map(|(service, _)| service.clone()).collect()
    }

    /// Whether the client reads, and a list waits for room.
    pub(crate) fn waits_for_memory(&self) -> bool {
        let messages = self.messages.lock();
        messages.blocked.is_none() && !messages.postponed.is_empty()
    }

    /// Notes whether the last message still waits for the client to read it.
    pub(crate) fn set_blocked(&self, is_blocked: bool) {
        self.messages.lock().blocked = is_blocked.then(Instant::now);
    }

    /// Whether the client has not finished reading a message within [`ACK_TIMEOUT`].
    pub(crate) fn is_stalled(&self) -> bool {
        self.messages.lock().blocked.is_some_and(|since| since.elapsed() >= ACK_TIMEOUT)
    }

    /// The number of messages that wait for the client or for its acknowledgement.
    pub(crate) fn pending_count(&self) -> usize {
        let messages = self.messages.lock();
        messages.waiting.len() + messages.unacknowledged.len()
    }

    /// The client has replied to the message with this number.
    pub(crate) fn handle_reply(&self, number: &str, has_failed: bool) {
        let Ok(number) = number.parse::<u64>() else { return };
        let mut messages = self.messages.lock();
        let found = messages.unacknowledged.iter().find(|(_, sent)| sent.number == number);
        let Some(subject) = found.map(|(subject, _)| subject.clone()) else { return };
        if let Some(sent) = messages.unacknowledged.remove(&subject)
            && matches!(subject, PushSubject::Service(_))
        {
            if has_failed {
                self.count.failed()
            } else {
                self.count.acknowledged(sent.at.elapsed())
            }
            messages.acknowledges_lists = true;
        }
        if has_failed {
            messages.to_repeat.insert(subject.clone());
        }
        if messages.waiting.contains_key(&subject) {
            messages.wake();
        }
        if messages.unacknowledged.is_empty() {
            messages.unacknowledged = HashMap::new();
        }
    }

    /// Whether something waits for the client, for its acknowledgement or for room.
    pub(crate) fn has_pending_work(&self) -> bool {
        let messages = self.messages.lock();
        let is_unconfirmed = !messages.unacknowledged.is_empty() || !messages.to_repeat.is_empty();
        is_unconfirmed || !messages.postponed.is_empty() || messages.blocked.is_some()
    }

    /// Subjects to tell the client once more, because it has not acknowledged or taken the last message about them.
    pub(crate) fn take_overdue(&self) -> IndexSet<PushSubject> {
        let mut messages = self.messages.lock();
        let mut take_overdue = std::mem::take(&mut messages.to_repeat);
        messages.unacknowledged.retain(|subject, sent| {
            if sent.at.elapsed() < ACK_TIMEOUT {
                return true;
            }
            if !sent.is_repeated {
                take_overdue.insert(subject.clone());
            } else if matches!(subject, PushSubject::Service(_)) {
                self.count.failed();
            }
            false
        });
        take_overdue
    }

    /// Forgets what the client no longer wants to know.
    pub(crate) fn forget(&self, subject: &PushSubject) {
        let mut messages = self.messages.lock();
        messages.waiting.swap_remove(subject);
        messages.unacknowledged.remove(subject);
        messages.to_repeat.swap_remove(subject);
        if let PushSubject::Service(service) = subject {
            messages.postponed.swap_remove(service);
            messages.lists.remove(service);
        }
    }

    /// The next message. `None` after the end.
    pub(crate) async fn next(&self) -> Option<Bytes> {
        // Boxed, so that idle connections keep no room for it.
        let mut timer = None;
        poll_fn(|context| {
            loop {
                match self.take(context.waker()) {
                    Ok(message) => return Poll::Ready(message),
                    Err(Some(free)) => ready!(timer.insert(Box::pin(sleep_until(free))).as_mut().poll(context)),
                    Err(None) => return Poll::Pending,
                }
            }
        })
        .await
    }

    /// Takes the next message. If none may be sent now, the error has the time when a waiting one may.
    fn take(&self, reader: &Waker) -> Result<Option<Bytes>, Option<Instant>> {
        let (mut messages, now) = (self.messages.lock(), Instant::now());
        let times =
            || messages.waiting.iter().map(|(it, message)| messages.not_before(it, message, self.longest_pause));
        let Some(free) = times().position(|time| time <= Some(now)) else {
            if messages.is_closed {
                return Ok(None);
            }
            let first = times().flatten().min();
            // Idle connections keep no room for messages.
            messages.waiting.shrink_to_fit();
            messages.reader = Some(reader.clone());
            return Err(first);
        };
        let (subject, message) = messages.waiting.shift_remove_index(free).ok_or(None)?;
        if matches!(subject, PushSubject::Service(_)) {
            self.count.left(message.bytes.len());
        }
        if let Some(number) = message.number {
            messages.unacknowledged.insert(subject, SentPush { number, at: now, is_repeated: message.is_repeated });
        }
        Ok(Some(message.bytes))
    }

    /// Ends the messages after those that wait.
    pub(crate) fn close(&self) {
        let mut messages = self.messages.lock();
        messages.is_closed = true;
        messages.wake();
    }
}

/// The fields of a message of the type [`LIST_REQUEST`].
fn list_fields(list: &[u8]) -> Vec<u8> {
    [b",\"module\":\"naming\",\"serviceInfo\":".as_slice(), list].concat()
}

/// The JSON of a request to a client.
fn request(number: u64, fields: &[u8]) -> Vec<u8> {
    let mut json = JsonBuffer::with_capacity(fields.len() + 64);
    json.raw("{\"headers\":{},\"requestId\":\"").raw(&number.to_string()).raw("\"").raw_bytes(fields).raw("}");
    json.into_bytes()
}

impl Connection for Outbox {
    fn message(&self, list: &[u8], number: u64) -> Vec<u8> {
        payload::write(LIST_REQUEST, request(number, &list_fields(list))).into()
    }

    fn send(&self, service: &ServiceId, message: &ListMessage) {
        self.messages.lock().put_list(service, message);
    }

    fn offer(&self, service: &ServiceId, message: &ListMessage, list: Fingerprint) -> bool {
        let mut messages = self.messages.lock();
        if messages.lists.get(service).is_none_or(|last| last.is(list)) {
            return false;
        }
        messages.note_list(service, list);
        messages.put_list(service, message);
        true
    }

    fn find_room(&self, message: &mut ListMessage) {
        if let Some(share) = self.answers.take(self.asker, message.bytes.len()) {
            (message.bytes, message.has_room) = (share.hold(message.bytes.clone()), true);
        }
    }

    fn postpone(&self, service: &ServiceId) {
        self.count.sent();
        self.messages.lock().postpone(service, 0);
    }
}
