//! Test driver for a single member. The test supplies the responses of its peers.

use super::member::Member;
use super::memory::MemoryStore;
use super::message::{Input, Output};
use super::options::Timing;
use super::store::Store as _;

/// A member, its disk, and the inputs that are to come.
pub(super) struct Script {
    pub(super) member: Member,
    store: MemoryStore,
    /// How long a write takes, ms.
    pub(super) sync_ms: u64,
    pending: Vec<(u64, Input)>,
}

impl Script {
    pub(super) fn new(member: Member, store: MemoryStore, timing: Timing) -> Self {
        Script { member, store, sync_ms: 0, pending: vec![(0, Input::Timing(timing))] }
    }

    pub(super) fn at(&mut self, at_ms: u64, input: Input) {
        self.pending.push((at_ms, input));
    }

    /// Passes the inputs that are due and a tick, and makes the writes. Returns all other outputs.
    pub(super) fn step(&mut self, now_ms: u64) -> Vec<Output> {
        let due: Vec<_> = self.pending.extract_if(.., |(at_ms, _)| *at_ms <= now_ms).map(|(_, input)| input).collect();
        let mut others = Vec::new();
        for input in due.into_iter().chain([Input::Tick]) {
            for output in self.member.step(now_ms, input, &self.store) {
                match output {
                    Output::Persist(ticket, changes) => {
                        self.store.write(&changes).unwrap();
                        self.at(now_ms + self.sync_ms, Input::Persisted(ticket));
                    }
                    other => others.push(other),
                }
            }
        }
        others
    }
}
