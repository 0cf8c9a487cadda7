//! The recorded messages between members, in the order in which the requests were complete.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::Message;

/// Maximum number of recorded exchanges. Older ones are dropped.
const EXCHANGES_MAX: usize = 100_000;

/// Maximum size of all recorded bodies in bytes. Older exchanges are dropped.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// The process that opened a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Sender {
    /// The member with this index.
    Member(usize),
    /// The harness itself, as a client or as a foreign member.
    Harness,
    /// Another process, or a connection that ended before the kernel could be asked.
    Unknown,
}

/// A request and its answer, if it has arrived.
#[derive(Debug, Clone)]
pub struct Exchange {
    /// Position in the log, counted from zero.
    pub number: u64,
    pub(super) sender: Arc<OnceLock<Sender>>,
    /// Index of the receiving member.
    pub receiver: usize,
    /// The request.
    pub request: Message,
    /// The answer; `None` while it is missing.
    pub answer: Option<Message>,
}

impl Exchange {
    /// The sender of the request.
    pub fn sender(&self) -> Sender {
        self.sender.get().copied().unwrap_or(Sender::Unknown)
    }

    /// Path of the request, without the query.
    pub fn path(&self) -> &str {
        self.request.target().split('?').next().unwrap_or_default()
    }

    fn bytes(&self) -> usize {
        self.request.body.len() + self.answer.as_ref().map_or(0, |answer| answer.body.len())
    }
}

#[derive(Debug, Default)]
struct Kept {
    exchanges: VecDeque<Exchange>,
    /// Number of the oldest recorded exchange.
    first: u64,
    bytes: usize,
}

/// The log, shared by all connections.
#[derive(Debug, Default)]
pub(super) struct Log {
    kept: Mutex<Kept>,
}

impl Log {
    /// Adds a request and returns its number.
    pub(super) fn asked(&self, sender: Arc<OnceLock<Sender>>, receiver: usize, request: Message) -> u64 {
        let mut kept = self.kept.lock();
        let number = kept.first + kept.exchanges.len() as u64;
        kept.bytes += request.body.len();
        kept.exchanges.push_back(Exchange { number, sender, receiver, request, answer: None });
        while kept.exchanges.len() > EXCHANGES_MAX || (kept.bytes > BYTES_MAX && kept.exchanges.len() > 1) {
            let Some(gone) = kept.exchanges.pop_front() else { break };
            kept.bytes = kept.bytes.saturating_sub(gone.bytes());
            kept.first += 1;
        }
        number
    }

    /// Adds the answer to a request, unless the request has been dropped from the log.
    pub(super) fn answered(&self, number: u64, answer: Message) {
        let mut kept = self.kept.lock();
        let place = number.checked_sub(kept.first).and_then(|place| usize::try_from(place).ok());
        let bytes = answer.body.len();
        if let Some(exchange) = place.and_then(|place| kept.exchanges.get_mut(place)) {
            exchange.answer = Some(answer);
            kept.bytes += bytes;
        }
    }

    /// Number of the next request.
    pub(super) fn next(&self) -> u64 {
        let kept = self.kept.lock();
        kept.first + kept.exchanges.len() as u64
    }

    /// The exchanges with this number or a higher one.
    pub(super) fn since(&self, number: u64) -> Vec<Exchange> {
        let kept = self.kept.lock();
        kept.exchanges.iter().filter(|exchange| exchange.number >= number).cloned().collect()
    }
}
