//! Messages to one client. A message waits until the client reads it, or a later one with the same subject replaces it,
//! so a slow client gets the latest state and nothing queues without bound.
//!
//! A message without an acknowledgement is repeated once after [`ACK_TIMEOUT`], and counts as failed after the same time
//! again. The connection is reliable, so a client that is alive has got it.
//!
//! A list for which there is no memory is postponed. Its service stays due, and the client gets the latest list later.

use std::collections::HashMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use indexmap::IndexMap;
use parking_lot::Mutex;
use serde::Serialize;
use tandem_common::budget::{Asker, Budget};
use tandem_config::key::ConfigKey;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::ServiceId;
use tandem_naming::push::PushCount;
use tandem_naming::push::connected::{Connection, ListMessage};
use tokio::time::Instant;

use tandem_nacos2::payload;

/// The official time for acknowledgements of pushes.
pub(super) const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The type of a message with the instances of a service.
const LIST: &str = "NotifySubscriberRequest";

/// What a message is about. Only the latest message of each subject is sent.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Subject {
    /// The instances of a service.
    Service(ServiceId),
    /// A changed configuration.
    Config(ConfigKey),
    /// A message of a fuzzy watch, by its number. None replaces another.
    Watch(u64),
    /// The connection itself; the type of the message.
    Connection(&'static str),
}

/// The messages to one client.
#[derive(Debug)]
pub(super) struct Outbox {
    asker: Asker,
    answers: Arc<Budget>,
    count: Arc<PushCount>,
    messages: Mutex<Messages>,
}

#[derive(Debug, Default)]
struct Messages {
    waiting: IndexMap<Subject, Message>,
    unacknowledged: HashMap<Subject, Sent>,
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
struct Message {
    bytes: Bytes,
    /// The number in the acknowledgement; `None` if there is none.
    number: Option<u64>,
    is_repeated: bool,
}

#[derive(Debug)]
struct Sent {
    number: u64,
    at: Instant,
    is_repeated: bool,
}

impl Messages {
    fn next_number(&mut self) -> u64 {
        self.number += 1;
        self.number
    }

    fn put(&mut self, subject: Subject, message: Message) {
        if self.is_closed {
            return;
        }
        if let Subject::Service(service) = &subject {
            self.postponed.swap_remove(service);
        }
        self.waiting.insert(subject, message);
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }

    fn postpone(&mut self, service: &ServiceId, bytes: usize) {
        self.waiting.shift_remove(&Subject::Service(service.clone()));
        self.postponed.insert(service.clone(), bytes);
    }
}

impl Outbox {
    pub(super) fn new(asker: Asker, answers: Arc<Budget>, count: Arc<PushCount>) -> Arc<Self> {
        Arc::new(Outbox { asker, answers, count, messages: Mutex::default() })
    }

    /// Sends a message without an acknowledgement.
    pub(super) fn tell(&self, kind: &'static str, json: Vec<u8>) {
        let bytes = payload::write(kind, json);
        self.messages.lock().put(Subject::Connection(kind), Message { bytes, number: None, is_repeated: false });
    }

    /// Sends a request of this type, which the client has to acknowledge. `fields` are its own fields as JSON, each
    /// after a comma.
    pub(super) fn ask(&self, subject: Subject, kind: &'static str, fields: &[u8], is_repeated: bool) {
        let mut messages = self.messages.lock();
        let number = messages.next_number();
        let bytes = payload::write(kind, request(number, fields));
        messages.put(subject, Message { bytes, number: Some(number), is_repeated });
    }

    /// Asks the client for a sign of life.
    pub(super) fn probe(&self) {
        const KIND: &str = "ClientDetectionRequest";
        self.ask(Subject::Connection(KIND), KIND, b",\"module\":\"internal\"", false);
    }

    /// As [`Outbox::ask`], with the fields of a struct.
    pub(super) fn request(&self, subject: Subject, kind: &'static str, fields: &impl Serialize) {
        let object = serde_json::to_string(fields).unwrap_or_default();
        let fields = object.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or_default();
        self.ask(subject, kind, format!(",{fields}").as_bytes(), false);
    }

    /// Sends the list of a service to this client alone. It is written under the lock, so that it cannot replace a later one.
    pub(super) fn list(&self, service: &ServiceId, is_repeated: bool, write: impl FnOnce() -> Vec<u8>) {
        let mut messages = self.messages.lock();
        let number = messages.next_number();
        let bytes = payload::write(LIST, request(number, &list_fields(&write())));
        match self.answers.take(self.asker, bytes.len()) {
            Some(share) => {
                let message = Message { bytes: share.hold(bytes), number: Some(number), is_repeated };
                messages.put(Subject::Service(service.clone()), message);
            }
            None => messages.postpone(service, bytes.len()),
        }
    }

    /// The postponed services for whose lists there is room now.
    pub(super) fn resumable(&self) -> Vec<ServiceId> {
        let (messages, mut room) = (self.messages.lock(), self.answers.open(self.asker));
        let postponed = messages.postponed.iter().filter(|(_, bytes)| messages.blocked.is_none() && room.grow(**bytes));
        postponed.map(|(service, _)| service.clone()).collect()
    }

    /// Whether the client reads, and a list waits for room.
    pub(super) fn lacks_room(&self) -> bool {
        let messages = self.messages.lock();
        messages.blocked.is_none() && !messages.postponed.is_empty()
    }

    /// Notes whether the last message still waits for the client to read it.
    pub(super) fn set_blocked(&self, is_blocked: bool) {
        self.messages.lock().blocked = is_blocked.then(Instant::now);
    }

    /// Whether the client has not finished reading a message within [`ACK_TIMEOUT`].
    pub(super) fn is_stalled(&self) -> bool {
        self.messages.lock().blocked.is_some_and(|since| since.elapsed() >= ACK_TIMEOUT)
    }

    /// The number of messages that wait for the client or for its acknowledgement.
    pub(super) fn under_way(&self) -> usize {
        let messages = self.messages.lock();
        messages.waiting.len() + messages.unacknowledged.len()
    }

    /// The client has acknowledged the message with this number.
    pub(super) fn acknowledged(&self, number: &str) {
        let Ok(number) = number.parse::<u64>() else { return };
        let mut messages = self.messages.lock();
        let found = messages.unacknowledged.iter().find(|(_, sent)| sent.number == number);
        let Some(subject) = found.map(|(subject, _)| subject.clone()) else { return };
        if let Some(sent) = messages.unacknowledged.remove(&subject)
            && matches!(subject, Subject::Service(_))
        {
            self.count.acknowledged(sent.at.elapsed());
        }
        if messages.unacknowledged.is_empty() {
            messages.unacknowledged = HashMap::new();
        }
    }

    /// Whether something waits for the client, for its acknowledgement or for room.
    pub(super) fn is_waiting(&self) -> bool {
        let messages = self.messages.lock();
        !messages.unacknowledged.is_empty() || !messages.postponed.is_empty() || messages.blocked.is_some()
    }

    /// Subjects to tell the client once more, because it did not acknowledge the last message about them.
    pub(super) fn overdue(&self) -> Vec<Subject> {
        let mut overdue = Vec::new();
        self.messages.lock().unacknowledged.retain(|subject, sent| {
            if sent.at.elapsed() < ACK_TIMEOUT {
                return true;
            }
            if !sent.is_repeated {
                overdue.push(subject.clone());
            } else if matches!(subject, Subject::Service(_)) {
                self.count.failed();
            }
            false
        });
        overdue
    }

    /// Forgets what the client no longer wants to know.
    pub(super) fn forget(&self, subject: &Subject) {
        let mut messages = self.messages.lock();
        messages.waiting.swap_remove(subject);
        messages.unacknowledged.remove(subject);
        if let Subject::Service(service) = subject {
            messages.postponed.swap_remove(service);
        }
    }

    /// The next message. `None` after the end.
    pub(super) fn poll_next(&self, context: &Context<'_>) -> Poll<Option<Bytes>> {
        let mut messages = self.messages.lock();
        let Some((subject, message)) = messages.waiting.shift_remove_index(0) else {
            if messages.is_closed {
                return Poll::Ready(None);
            }
            // Idle connections keep no room for messages.
            messages.waiting = IndexMap::new();
            messages.reader = Some(context.waker().clone());
            return Poll::Pending;
        };
        if let Some(number) = message.number {
            let sent = Sent { number, at: Instant::now(), is_repeated: message.is_repeated };
            messages.unacknowledged.insert(subject, sent);
        }
        Poll::Ready(Some(message.bytes))
    }

    /// Ends the messages after those that wait.
    pub(super) fn close(&self) {
        let mut messages = self.messages.lock();
        messages.is_closed = true;
        if let Some(reader) = messages.reader.take() {
            reader.wake();
        }
    }
}

/// The fields of a message of the type [`LIST`].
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
        payload::write(LIST, request(number, &list_fields(list))).into()
    }

    fn send(&self, service: &ServiceId, message: &ListMessage) {
        let mut messages = self.messages.lock();
        if !message.has_room {
            return messages.postpone(service, message.bytes.len());
        }
        let message = Message { bytes: message.bytes.clone(), number: Some(message.number), is_repeated: false };
        messages.put(Subject::Service(service.clone()), message);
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
