//! The invariants of a simulated world:
//!
//! - election safety: at most one leader per term;
//! - log matching: index and term identify an entry and its predecessor;
//! - leader completeness: a new leader has all committed entries;
//! - state machine safety: all members apply the same entry at an index;
//! - linearizability: each write takes effect at its entry, and each read at the last entry applied where it is served.
//!   Both must come after everything that was answered before the request. The log gives the order, so no search is
//!   needed.

use std::collections::HashMap;

use super::node::State;
use crate::core::message::Token;
use crate::core::{Entry, Index, PeerId, Term};

/// The violated invariant, as a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Violation(pub(super) String);

type Checked = Result<(), Violation>;

fn violated<T>(what: String) -> Result<T, Violation> {
    Err(Violation(what))
}

/// The observations so far.
#[derive(Debug, Default)]
pub(super) struct Checks {
    leaders: HashMap<Term, PeerId>,
    /// Each entry with the term of the previous one, by index and term.
    entries: HashMap<(Index, Term), (Entry, Term)>,
    /// The applied entries of all members, each with the state after it, from index 1 on.
    pub(super) applied: Vec<(Entry, State)>,
    /// The highest index of any answered operation.
    answered: Index,
    /// The value of `answered` when each operation was requested.
    asked: HashMap<Token, Index>,
    pub(super) writes_answered: u64,
    pub(super) reads_answered: u64,
}

impl Checks {
    pub(super) fn leads(&mut self, term: Term, peer: &PeerId, first: Index, log: &[Entry]) -> Checked {
        let known = self.leaders.entry(term).or_insert_with(|| peer.clone());
        if known != peer {
            return violated(format!("election safety: {known} and {peer} lead in term {term}"));
        }
        for (entry, _) in self.applied.iter().filter(|(entry, _)| entry.index >= first) {
            let at = usize::try_from(entry.index - first).unwrap();
            if entry.term < term && log.get(at) != Some(entry) {
                let index = entry.index;
                return violated(format!("leader completeness: {peer} leads in term {term} without entry {index}"));
            }
        }
        Ok(())
    }

    pub(super) fn appended(&mut self, entry: &Entry, before: Term) -> Checked {
        let key = (entry.index, entry.term);
        let known = self.entries.entry(key).or_insert_with(|| (entry.clone(), before));
        if known.0 != *entry || known.1 != before {
            return violated(format!("log matching: {known:?} and {:?}", (entry, before)));
        }
        Ok(())
    }

    pub(super) fn applies(&mut self, peer: &PeerId, entry: &Entry, after: &State) -> Checked {
        let at = usize::try_from(entry.index - 1).unwrap();
        if at > self.applied.len() {
            return violated(format!("{peer} applies {} before anybody applied what is before it", entry.index));
        }
        if at == self.applied.len() {
            self.applied.push((entry.clone(), after.clone()));
            return Ok(());
        }
        let known = &self.applied[at];
        if known.0 != *entry || known.1 != *after {
            return violated(format!("state machine safety: {peer} applies {entry:?} after {known:?}"));
        }
        Ok(())
    }

    /// Forgets what no node can know any more after disks were wiped. `logs` has the first index and the entries of each
    /// node. A committed entry that any node still has must not be lost.
    pub(super) fn forget_wiped(&mut self, logs: &[(Index, Vec<Entry>)]) {
        let exists = |entry: &Entry| logs.iter().any(|(first, log)| entry.index < *first || log.contains(entry));
        let surviving = self.applied.iter().take_while(|(entry, _)| exists(entry)).count();
        self.applied.truncate(surviving);
        self.entries.retain(|_, (entry, _)| exists(entry));
        self.leaders.retain(|term, _| self.entries.keys().any(|(_, of_entry)| of_entry == term));
        self.answered = self.answered.min(surviving as Index);
        self.asked.clear();
    }

    pub(super) fn asks(&mut self, token: Token) {
        self.asked.insert(token, self.answered);
    }

    /// Checks the answer to a write that took effect at `index`.
    pub(super) fn write_answered(&mut self, token: Token, index: Index) -> Checked {
        let asked = self.asked.remove(&token).unwrap_or_default();
        self.writes_answered += 1;
        self.answered = self.answered.max(index);
        if index <= asked {
            return violated(format!("linearizability: a write took effect at {index}, asked after {asked}"));
        }
        Ok(())
    }

    /// Checks the answer to a read of the state at `index`.
    pub(super) fn read_answered(&mut self, token: Token, index: Index) -> Checked {
        let asked = self.asked.remove(&token).unwrap_or_default();
        self.reads_answered += 1;
        self.answered = self.answered.max(index);
        if index < asked {
            return violated(format!("linearizability: a read saw the state of {index}, asked after {asked}"));
        }
        Ok(())
    }
}
