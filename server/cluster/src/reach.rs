//! How much of the cluster this node reaches. Members both push and pull their clients, so reports must pass in both directions.
//! A member's state says less: one direction makes it `UP`.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::member::Outcome;

/// A member is lost after this many failed reports in a row.
const FAILURES_MAX: u8 = 2;
/// At its slowest, a member reports to one other after the other, with this time in between.
const TURN: Duration = Duration::from_secs(2);

/// The part of the cluster whose clients this node knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// At most half of the members, this node included.
    Minority,
    /// More than half. The silent others may still have clients.
    Majority,
    /// More than half, and no process listens at the others.
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Contact {
    Answers { failures: u8 },
    Refuses,
}

#[derive(Debug, Default)]
pub(crate) struct Contacts {
    /// The members at which the last reports had an answer or a refusal.
    asked: Mutex<HashMap<String, Contact>>,
    /// When each member last sent a report.
    called: Mutex<HashMap<String, Instant>>,
    /// The voters of the Raft group. A node that finds no member by DNS lists itself alone, and is still one of many.
    pub(crate) voters: AtomicUsize,
}

impl Contacts {
    pub(crate) fn note_call(&self, address: &str) {
        self.called.lock().insert(address.to_owned(), Instant::now());
    }

    /// Whether a member has reported within its last round in a cluster of this size.
    pub(crate) fn has_called(&self, address: &str, members: usize) -> bool {
        let round = TURN.saturating_mul(members.try_into().unwrap_or(u32::MAX));
        self.called.lock().get(address).is_some_and(|at| at.elapsed() < round)
    }

    pub(crate) fn note(&self, address: &str, outcome: Outcome) {
        let mut contacts = self.asked.lock();
        let contact = match (outcome, contacts.remove(address)) {
            (Outcome::Accepted | Outcome::Unsupported, _) => Contact::Answers { failures: 0 },
            (Outcome::Refused, _) => Contact::Refuses,
            (Outcome::Failed, Some(Contact::Answers { failures })) if failures + 1 < FAILURES_MAX => {
                Contact::Answers { failures: failures + 1 }
            }
            (Outcome::Failed, _) => return,
        };
        contacts.insert(address.to_owned(), contact);
    }

    pub(crate) fn answers(&self, address: &str) -> bool {
        matches!(self.asked.lock().get(address), Some(Contact::Answers { .. }))
    }

    pub(crate) fn refuses(&self, address: &str) -> bool {
        self.asked.lock().get(address) == Some(&Contact::Refuses)
    }

    /// The reach among these other members. All further ones are forgotten.
    pub(crate) fn reach(&self, peers: &[&str]) -> Reach {
        let mut contacts = self.asked.lock();
        contacts.retain(|address, _| peers.contains(&address.as_str()));
        self.called.lock().retain(|address, _| peers.contains(&address.as_str()));
        let reached = 1 + contacts.values().filter(|contact| **contact != Contact::Refuses).count();
        let members = self.voters.load(Ordering::Relaxed).max(peers.len() + 1);
        match (reached * 2 > members, contacts.len() + 1 == members) {
            (false, _) => Reach::Minority,
            (true, false) => Reach::Majority,
            (true, true) => Reach::All,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_prove_absence_only_beside_a_majority() {
        let contacts = Contacts::default();
        let after = |address, outcome| {
            contacts.note(address, outcome);
            contacts.reach(&["a", "b"])
        };
        assert_eq!(contacts.reach(&[]), Reach::All);
        assert_eq!(after("a", Outcome::Accepted), Reach::Majority);
        assert_eq!(after("b", Outcome::Refused), Reach::All);
        assert_eq!(after("a", Outcome::Failed), Reach::All);
        assert_eq!(after("a", Outcome::Failed), Reach::Minority);
        assert_eq!(after("a", Outcome::Refused), Reach::Minority);
        assert_eq!(after("b", Outcome::Accepted), Reach::All);
        assert_eq!(after("a", Outcome::Failed), Reach::Majority);
        contacts.voters.store(3, Ordering::Relaxed);
        assert_eq!(contacts.reach(&[]), Reach::Minority);
    }
}
