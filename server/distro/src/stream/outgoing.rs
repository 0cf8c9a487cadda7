//! Tracks the lists that one peer has, and writes the next message to it.
//!
//! For each list it keeps the digest and the number of its next change. The list itself remembers what changed since
//! ([`tandem_naming::model::Instances`]). The list is read at the moment when the message is written.

use std::collections::{HashMap, HashSet};

use tandem_naming::datum::brief;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::fingerprint::{Digest, Fingerprint};
use tandem_naming::model::{Difference, Instance, InstanceKey, Instances, ServiceId};
use tandem_naming::registry::Registry;
use tokio::time::Instant;

use super::Answer;

/// Size of a usual entry in a message, bytes.
const ENTRY_BYTES: usize = 400;

/// The list of a service that the peer has.
#[derive(Debug)]
struct SentList {
    digest: Digest,
    /// The number of the next change of the list.
    next_change: u64,
    /// When the list was read.
    at: Instant,
    /// Number of the next removal to send, see `tandem_naming::model::removals`.
    removals: u64,
}

/// The part of a list that a message contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    /// The changes since the last message.
    Changes,
    /// The whole list. A former owner adds the time since when it received the beats of the clients itself
    /// ([`tandem_naming::expiry::beat_grace`]).
    Whole { was_owner: bool },
    /// The digest of the list. A peer with another list answers "behind". A former owner adds the same time, and the
    /// last beats.
    Digest { was_owner: bool },
}

/// The lists that one peer has.
#[derive(Debug, Default)]
pub(crate) struct Outgoing {
    /// The session, as the peer issued it. The first message has none, and the answer to it contains one.
    session: String,
    sequence: u64,
    sent: HashMap<ServiceId, SentList>,
    /// Services without an answer to their last message, which may still arrive. They are sent again even if they are
    /// unchanged, because only a later accepted message invalidates an earlier one.
    unsure: HashSet<ServiceId>,
}

/// A message and what the peer will have once it accepts the message.
#[derive(Debug, Default)]
pub(crate) struct Message {
    /// JSON, ready to send.
    pub(crate) body: Vec<u8>,
    /// Number of instances in the message.
    pub(crate) instances: usize,
    entries: Vec<(ServiceId, SentList)>,
}

/// The result of a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The peer applied the message, except for these services, whose whole lists must be sent.
    Applied(Vec<ServiceId>),
    /// The peer ignored the message, because its session had ended. The message must be sent again in the new session.
    Reopened,
}

impl Message {
    /// The services in it.
    pub(crate) fn services(&self) -> impl Iterator<Item = &ServiceId> {
        self.entries.iter().map(|(id, _)| id)
    }
}

impl Outgoing {
    /// Forgets the list of this service at the peer: it is unknown from now on, or gone.
    pub(crate) fn forget(&mut self, id: &ServiceId) {
        self.sent.remove(id);
        self.unsure.remove(id);
    }

    /// Writes the next message with the services of `pending`, in their order. Also returns how many of them are
    /// settled: sent, already up to date at the peer, or gone. The message ends at `services_max` or `bytes_max`.
    /// `content` tells what is sent of each service. `received` tells when a list of it last arrived from a peer, which
    /// may have changed what that peer has.
    pub(crate) fn next<'a>(
        &mut self,
        registry: &Registry,
        pending: impl Iterator<Item = &'a ServiceId>,
        (services_max, bytes_max): (usize, usize),
        content: impl Fn(&ServiceId) -> Content,
        received: impl Fn(&ServiceId) -> Option<Instant>,
    ) -> (Message, usize) {
        let expected = pending.size_hint().0.min(services_max);
        let mut message = Message { entries: Vec::with_capacity(expected), ..Message::default() };
        let mut settled = 0;
        self.sequence += 1;
        let mut json = JsonBuffer::for_members();
        json.reserve(expected * ENTRY_BYTES);
        json.raw("{\"session\":").string(&self.session);
        json.raw(&format!(",\"sequence\":{},\"services\":[", self.sequence));
        for id in pending {
            if message.entries.len() >= services_max || json.len() >= bytes_max {
                break;
            }
            settled += 1;
            let service = registry.get(id);
            let state = service.as_ref().map(|service| service.read()).filter(|state| state.has_datum);
            let Some(state) = state else {
                self.forget(id);
                continue;
            };
            let (content, at) = (content(id), Instant::now());
            let list = &state.ephemeral;
            let now = SentList {
                digest: list.digest(),
                next_change: list.next_change(),
                at,
                removals: state.removals.next(),
            };
            let mut sent = self
                .sent
                .get_mut(id)
                .filter(|sent| content == Content::Changes && received(id).is_none_or(|at| at < sent.at));
            if let Some(sent) = &mut sent
                && (sent.digest, sent.removals) == (now.digest, now.removals)
                && !self.unsure.contains(id)
            {
                // The list returned to what the peer has.
                sent.next_change = now.next_change;
                continue;
            }
            let gone = state.removals.since(sent.as_ref().map_or(0, |sent| sent.removals));
            let (part, was_owner) = match content {
                Content::Changes => (sent.and_then(|sent| Part::since(list, sent)), false),
                Content::Whole { was_owner } => (None, was_owner),
                Content::Digest { was_owner } => (Some(Part::nothing(now.digest)), was_owner),
            };
            let beats_since = was_owner.then(|| state.beat_grace.to_transfer());
            if !message.entries.is_empty() {
                json.raw(",");
            }
            message.instances += write_entry(&mut json, id, list, part, gone, beats_since);
            self.unsure.insert(id.clone());
            message.entries.push((id.clone(), now));
        }
        if !message.entries.is_empty() {
            json.raw("]}");
            message.body = json.into_bytes();
        }
        (message, settled)
    }

    /// Applies the answer to the last message.
    pub(crate) fn answered(&mut self, message: Message, answer: Answer) -> Outcome {
        if !answer.accepted {
            self.session = answer.session;
            self.sequence = 0;
            return Outcome::Reopened;
        }
        let mut behind = Vec::new();
        for (position, (id, sent)) in message.entries.into_iter().enumerate() {
            self.unsure.remove(&id);
            if answer.behind.contains(&position) {
                self.sent.remove(&id);
                behind.push(id);
            } else {
                self.sent.insert(id, sent);
            }
        }
        Outcome::Applied(behind)
    }
}

/// The changes of a list since a base.
struct Part<'a> {
    base: Digest,
    put: Vec<&'a Instance>,
    removed: Vec<Fingerprint>,
}

impl<'a> Part<'a> {
    /// What the peer lacks. `None` if it lacks every record, or if the list does not remember so many changes.
    fn since(list: &'a Instances, sent: &SentList) -> Option<Self> {
        let Difference { put, removed } = list.since(sent.next_change)?;
        (put.len() < list.len() || sent.digest == list.digest()).then_some(Part { base: sent.digest, put, removed })
    }

    /// No change, to ask whether the lists are equal.
    fn nothing(base: Digest) -> Self {
        Part { base, put: Vec::new(), removed: Vec::new() }
    }
}

/// Writes the whole list of a service.
pub(super) fn write_whole(json: &mut JsonBuffer, id: &ServiceId, list: &Instances) {
    write_entry(json, id, list, None, std::iter::empty(), None);
}

/// Writes one service: the whole list, or a part of it. Returns how many instances were written.
fn write_entry<'a>(
    json: &mut JsonBuffer,
    id: &ServiceId,
    list: &Instances,
    part: Option<Part<'_>>,
    gone: impl Iterator<Item = (&'a InstanceKey, i64)>,
    beats_since: Option<i64>,
) -> usize {
    json.raw("{\"namespace\":").string(&id.namespace).raw(",\"name\":").string(&id.name);
    let put = match part {
        Some(Part { base, put, removed }) => {
            json.raw(",\"since\":{\"base\":").quoted(base).raw(",\"result\":").quoted(list.digest());
            json.raw(",\"removed\":").array(removed, |json, removed| {
                json.quoted(removed);
            });
            json.raw("}");
            put
        }
        None => list.values().collect(),
    };
    json.raw(",\"put\":").array(&put, |json, instance| brief::write(json, instance));
    let mut gone = gone.peekable();
    if gone.peek().is_some() {
        json.raw(",\"gone\":").array(gone, |json, (key, until)| {
            json.raw("{\"ip\":").string(&key.ip).raw(",\"port\":").int(i64::from(key.port));
            json.raw(",\"cluster\":").string(&key.cluster).raw(",\"until\":").int(until).raw("}");
        });
    }
    if let Some(since) = beats_since {
        json.raw(",\"heard\":").int(since);
        // The records contain their own last beats.
        if put.len() < list.len() {
            json.raw(",\"beats\":");
            let mut comma = "{";
            for (fingerprint, one) in list.fingerprinted() {
                json.raw(comma).quoted(fingerprint).raw(":").int(one.last_beat);
                comma = ",";
            }
            json.raw("}");
        }
    }
    json.raw("}");
    put.len()
}
