//! One member of a group: takes one input at a time and returns the actions to perform.
//!
//! A member has no clock, no socket and no disk. Time comes with each input, randomness comes from a seed, and data
//! that must survive a crash is returned as [`Output::Persist`]. Outputs that depend on that data carry the ticket to
//! wait for. Every run can therefore be repeated exactly, and the simulator can crash a member between any two outputs.

use std::collections::BTreeMap;

use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::leader::Leadership;
use super::log::Log;
use super::log_survey::LogSurvey;
use super::message::{CallId, Input, Output, RaftError, Request, Response, Role, Status, Ticket};
use super::options::Options;
use super::progress::Outgoing;
use super::reads::Reads;
use super::store::{Change, Store, StoreError, Stored};
use super::types::{Configuration, HardState, Index, PeerId, SnapshotMeta, Term};

/// Maximum entries and bytes that the state machine gets at once.
const APPLY_ENTRIES: usize = 512;
const APPLY_BYTES: usize = 1024 * 1024;

/// The role of a member, with the state of that role.
#[derive(Debug)]
pub(super) enum Part {
    /// Waits for a leader. `pre_votes` are the votes for this member while it asks whether it could win an election.
    Follower { pre_votes: Option<Vec<PeerId>> },
    /// Runs an election. The vote for itself counts once it is durable.
    Candidate { votes: Vec<PeerId>, vote: Ticket },
    /// Leads the group.
    Leader(Box<Leadership>),
}

/// Bugs that tests plant on purpose, to check that the simulator finds them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flaw {
    /// The answer of a single follower is enough to commit.
    CommitWithoutMajority,
    /// A leader answers reads without checking that it still leads.
    StaleRead,
    /// Entries of earlier terms are committed by counting copies.
    CommitOlderTerm,
    /// A member votes more than once in a term.
    VoteTwice,
    /// A candidate with an outdated log gets votes.
    VoteForOlderLog,
}

/// One member of a group.
#[derive(Debug)]
pub struct Member {
    pub(super) me: PeerId,
    pub(super) options: Options,
    pub(super) rng: SmallRng,
    /// The time of the current input, ms. Only differences matter.
    pub(super) now_ms: u64,
    pub(super) hard: HardState,
    pub(super) log: Log,
    pub(super) commit: Index,
    /// The highest commit index that leaders have reported.
    pub(super) known_commit: Index,
    /// The last entry that was passed to the state machine.
    applying: Index,
    /// The last entry that the state machine has applied.
    applied: Index,
    pub(super) part: Part,
    pub(super) leader: Option<PeerId>,
    /// When the last message of the leader arrived.
    pub(super) leader_heard_ms: u64,
    loaded_ms: u64,
    pub(super) election_due_ms: u64,
    /// The terms that this member has entered since it last knew a leader.
    pub(super) leaderless_terms: u32,
    pub(super) log_survey: Option<LogSurvey>,
    pub(super) calls: BTreeMap<CallId, Outgoing>,
    next_call: CallId,
    /// The number of the last batch of changes, which may still be incomplete.
    pub(super) ticket: Ticket,
    /// The batch with the last change of term or vote.
    pub(super) term_ticket: Ticket,
    changes: Vec<Change>,
    /// The snapshot that is being fetched, and the call to answer after that.
    pub(super) installing: Option<(CallId, SnapshotMeta)>,
    pub(super) reads: Reads,
    pub(super) out: Vec<Output>,
    reported: Status,
    stopped: bool,
    #[cfg(test)]
    pub(super) flaw: Option<Flaw>,
}

impl Member {
    /// Loads a member. `initial` are the voters if the store contains none, and `seed` determines the randomness.
    ///
    /// # Errors
    /// If the store cannot be read or contradicts itself.
    pub fn load(
        me: PeerId,
        options: Options,
        initial: Configuration,
        seed: u64,
        now_ms: u64,
        store: &dyn Store,
    ) -> Result<Self, StoreError> {
        let stored: Stored = store.load()?;
        let hard = stored.hard_state.clone();
        let log = Log::load(stored, initial, options.cache_bytes_max, store)?;
        if log.last_id().term > hard.term {
            let (entry, term) = (log.last_id().term, hard.term);
            return Err(StoreError::Damaged(format!("the log is of term {entry}, the member of term {term}")));
        }
        // A snapshot contains only committed entries. For later ones, the leader reports the commit index.
        let commit = log.snapshot().last_included_index;
        let mut member = Member {
            me,
            options,
            rng: SmallRng::seed_from_u64(seed),
            now_ms,
            hard,
            log,
            commit,
            known_commit: commit,
            applying: commit,
            applied: commit,
            part: Part::Follower { pre_votes: None },
            leader: None,
            leader_heard_ms: now_ms,
            loaded_ms: now_ms,
            election_due_ms: 0,
            leaderless_terms: 0,
            log_survey: None,
            calls: BTreeMap::new(),
            // Answers to calls before a restart must not count for calls after it.
            next_call: seed << 20,
            ticket: 0,
            term_ticket: 0,
            changes: Vec::new(),
            installing: None,
            reads: Reads::default(),
            out: Vec::new(),
            reported: Status::default(),
            stopped: false,
            #[cfg(test)]
            flaw: None,
        };
        member.rearm_election();
        Ok(member)
    }

    /// Handles one input at `now_ms` and returns the actions to perform. `store` is only read.
    pub(crate) fn step(&mut self, now_ms: u64, input: Input, store: &dyn Store) -> Vec<Output> {
        // If the clock jumps back, deadlines must not move.
        self.now_ms = self.now_ms.max(now_ms);
        if self.stopped {
            return Vec::new();
        }
        if let Err(error) = self.take(input, store).and_then(|()| self.hand_to_state_machine(store)) {
            self.fatal(error.to_string());
        }
        self.report_status();
        let mut out = std::mem::take(&mut self.out);
        let changes = std::mem::take(&mut self.changes);
        if !changes.is_empty() {
            self.log.write_began(self.ticket);
            out.insert(0, Output::Persist(self.ticket, changes));
        }
        out
    }

    fn take(&mut self, input: Input, store: &dyn Store) -> Result<(), StoreError> {
        match input {
            Input::Tick => {
                self.tick_election();
                self.tick_leader(store)
            }
            Input::Request(call, request) => {
                self.on_request(call, request);
                Ok(())
            }
            Input::Answer(id, answer) => self.on_answer(id, answer, store),
            Input::Propose(proposals) => self.propose(proposals, store),
            Input::Read(token) => {
                self.read_locally(token);
                Ok(())
            }
            Input::Transfer(token, to) => self.transfer(token, to, store),
            Input::ChangePeers(token, change) => self.change_peers(token, change, store),
            Input::Persisted(ticket) => {
                self.log.persisted_up_to(ticket);
                self.count_own_vote(ticket, store)?;
                self.advance_commit(store)
            }
            Input::Applied(index) => {
                self.applied = self.applied.max(index);
                Ok(())
            }
            Input::SnapshotSaved(meta) => {
                self.on_snapshot_saved(meta);
                Ok(())
            }
            Input::SnapshotInstalled(result) => {
                self.on_snapshot_installed(result);
                Ok(())
            }
            Input::Ended(peer) => {
                self.on_ended(&peer);
                Ok(())
            }
            Input::Timing(timing) => {
                self.options.timing = timing;
                self.rearm_election();
                if self.leader.is_none() && self.leader_heard_ms == self.loaded_ms {
                    // The member has just started. A running leader would refuse the pre-vote, and without one there is
                    // no reason to wait.
                    self.election_due_ms = self.election_due_ms.saturating_sub(timing.election_ms);
                }
                Ok(())
            }
            Input::SurveyLogs(members) => {
                self.survey_logs(members);
                Ok(())
            }
            Input::Found(voters) => {
                if self.log.found(voters) {
                    // Without a leader there is no election timeout to wait for.
                    self.rearm_election();
                    self.election_due_ms = self.election_due_ms.saturating_sub(self.options.timing.election_ms);
                }
                Ok(())
            }
        }
    }

    /// Whether this member is a group of one, and `peer` was no voter of it lately. Following such a peer would replace
    /// this log by that of another group.
    fn is_of_another_group(&self, peer: &PeerId) -> bool {
        let voters = self.log.configuration();
        let is_alone = self.log.last() > 0 && !voters.is_joint() && voters.has_peers(std::slice::from_ref(&self.me));
        is_alone && !self.log.configurations_since(self.commit).any(|voters| voters.contains(peer))
    }

    fn on_request(&mut self, call: CallId, request: Request) {
        if let Some(objection) = self.objection(&request) {
            if matches!(self.part, Part::Follower { .. }) {
                // A leader may have sent the invalid request, and an election would only disturb its group.
                self.rearm_election();
            }
            return self.reply_error(call, RaftError::EINVAL, objection);
        }
        let leads = match &request {
            Request::Vote(vote) => Some(&vote.from).filter(|_| !vote.pre_vote),
            Request::Append(append) => Some(&append.from),
            Request::InstallSnapshot { from, .. } | Request::TimeoutNow { from, .. } => Some(from),
            Request::ReadIndex { .. } => None,
        };
        if let Some(peer) = leads.filter(|peer| self.is_of_another_group(peer)) {
            let message = format!("{peer} is not a member of the group of {}", self.me);
            return self.reply_error(call, RaftError::EPERM, message);
        }
        match request {
            Request::Vote(vote) if vote.pre_vote => self.on_pre_vote(call, &vote),
            Request::Vote(vote) => self.on_vote(call, vote),
            Request::Append(append) => self.on_append(call, append),
            Request::InstallSnapshot { from, term, meta, uri } => self.on_install(call, &from, term, meta, uri),
            Request::TimeoutNow { from, term } => self.on_timeout_now(call, &from, term),
            Request::ReadIndex { from } => self.on_read_index(call, &from),
        }
    }

    /// Time of the next [`Input::Tick`], ms.
    pub(crate) fn next_tick_ms(&self) -> u64 {
        match &self.part {
            Part::Leader(leadership) => leadership.next_tick_ms(),
            Part::Follower { .. } | Part::Candidate { .. } => self.election_due_ms,
        }
    }

    /// The present status.
    pub fn status(&self) -> Status {
        Status {
            role: match &self.part {
                Part::Follower { .. } => Role::Follower,
                Part::Candidate { .. } => Role::Candidate,
                Part::Leader(leadership) if leadership.transfer.is_some() => Role::Transferring,
                Part::Leader(_) => Role::Leader,
            },
            term: self.hard.term,
            leader: self.leader.clone(),
            configuration: self.log.configuration().clone(),
            is_newcomer: self.hard.newcomer,
            has_entries: self.log.last() > 0,
        }
    }

    /// The last entry that is committed, as far as this member knows.
    pub(crate) fn commit_index(&self) -> Index {
        self.commit
    }

    /// The last entry in the latest snapshot. 0 if there is no snapshot.
    pub(crate) fn snapshot_index(&self) -> Index {
        self.log.snapshot().last_included_index
    }

    /// The first and the last entry of the log.
    #[cfg(test)]
    pub(crate) fn log_range(&self) -> (Index, Index) {
        (self.log.first(), self.log.last())
    }

    /// The metadata of a snapshot at `index`. `None` if that entry is compacted or missing.
    pub(crate) fn snapshot_meta(&self, index: Index) -> Option<SnapshotMeta> {
        self.log.snapshot_meta(index)
    }

    /// Whether the answer to this call still matters.
    pub(crate) fn awaits(&self, call: CallId) -> bool {
        self.calls.contains_key(&call)
    }

    /// The voters that answered this leader lately, which `GetPeers` shows with `only_alive`.
    pub fn alive_peers(&self) -> Vec<PeerId> {
        let Part::Leader(leadership) = &self.part else { return Vec::new() };
        let peers = self.log.configuration().peers.iter();
        peers.filter(|peer| leadership.is_alive(peer, self.now_ms, &self.me, &self.options)).cloned().collect()
    }

    pub(super) fn voters_but_me(&self) -> Vec<PeerId> {
        self.log.configuration().voters().filter(|peer| **peer != self.me).cloned().collect()
    }

    /// Adds a change to the batch of this step.
    pub(super) fn persist(&mut self, change: Change) {
        if self.changes.is_empty() {
            self.ticket += 1;
        }
        self.changes.push(change);
    }

    /// Answers a call once all changes so far are durable.
    pub(super) fn reply(&mut self, call: CallId, response: Response) {
        self.out.push(Output::Reply(call, response, self.ticket));
    }

    pub(super) fn reply_error(&mut self, call: CallId, code: i32, message: impl Into<String>) {
        self.reply(call, Response::Error(RaftError::new(code, message)));
    }

    /// Calls a peer.
    pub(super) fn call(&mut self, outgoing: Outgoing, request: Request, after: Ticket, timeout_ms: u64) -> CallId {
        self.next_call += 1;
        let (id, to) = (self.next_call, outgoing.to.clone());
        self.calls.insert(id, outgoing);
        self.out.push(Output::Call { id, to, request, after, timeout_ms });
        id
    }

    pub(super) fn set_term(&mut self, term: Term, voted_for: Option<PeerId>) {
        self.leaderless_terms = self.leaderless_terms.saturating_add((term > self.hard.term).into());
        self.hard = HardState { term, voted_for, ..self.hard };
        self.persist(Change::HardState(self.hard.clone()));
        self.term_ticket = self.ticket;
    }

    pub(super) fn fatal(&mut self, why: impl Into<String>) {
        if !self.stopped {
            self.stopped = true;
            self.out.push(Output::Fatal(why.into()));
        }
    }

    /// Sets the position of the state machine after a snapshot was installed.
    pub(super) fn applied_by_snapshot(&mut self, index: Index) {
        self.applying = index;
        self.applied = index;
        self.commit = self.commit.max(index);
    }

    fn hand_to_state_machine(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        // Only durable entries are applied, because a snapshot must never be ahead of its log.
        let up_to = self.commit.min(self.log.persisted());
        let outstanding_max = u64::try_from(self.options.applying_max).unwrap_or(u64::MAX);
        while self.installing.is_none() && self.applying < up_to && self.applying - self.applied < outstanding_max {
            let entries = self.log.entries(self.applying + 1, up_to, APPLY_ENTRIES, APPLY_BYTES, store)?;
            let Some(last) = entries.last() else {
                return Err(StoreError::Damaged(format!("entry {} is missing", self.applying + 1)));
            };
            self.applying = last.index;
            self.out.push(Output::Apply(entries));
        }
        Ok(())
    }

    fn report_status(&mut self) {
        let status = self.status();
        if status != self.reported {
            self.reported = status.clone();
            self.out.push(Output::Status(status));
        }
    }

    /// Whether a test planted this bug.
    #[cfg(test)]
    pub(super) fn is_broken(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    #[cfg(not(test))]
    #[expect(clippy::unused_self, reason = "the tests' twin looks at it")]
    pub(super) const fn is_broken(&self, _: Flaw) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::super::memory::MemoryStore;
    use super::super::message::{AppendKind, AppendRequest, LogId, VoteRequest};
    use super::super::types::{Entry, Payload};
    use super::*;

    fn peer(n: u16) -> PeerId {
        PeerId::parse(&format!("h:{n}")).unwrap()
    }

    #[test]
    fn a_group_of_one_keeps_its_log_when_another_group_calls() {
        let store = MemoryStore::default();
        let alone = Payload::Configuration(Configuration::of([peer(1)]));
        let entries = vec![
            Entry { index: 1, term: 1, payload: alone },
            Entry { index: 2, term: 1, payload: Payload::Data(b"kept"[..].into()) },
        ];
        let hard = HardState { term: 1, voted_for: Some(peer(1)), newcomer: false };
        store.write(&[Change::HardState(hard), Change::Append(entries)]).unwrap();
        let mut member = Member::load(peer(1), Options::default(), Configuration::default(), 1, 0, &store).unwrap();
        let other = vec![Entry { index: 1, term: 7, payload: Payload::NoOp }];
        let prev = LogId { term: 0, index: 0 };
        let last = LogId { term: 7, index: 9 };
        let meta = SnapshotMeta { last_included_index: 9, last_included_term: 7, ..SnapshotMeta::default() };
        for request in [
            Request::Append(AppendRequest {
                from: peer(2),
                term: 7,
                prev,
                entries: other,
                committed: 1,
                kind: AppendKind::Entries,
            }),
            Request::Vote(VoteRequest { from: peer(2), term: 7, last, pre_vote: false }),
            Request::InstallSnapshot { from: peer(2), term: 7, meta, uri: String::new() },
        ] {
            let out = member.step(1, Input::Request(1, request), &store);
            assert!(matches!(out.first(), Some(Output::Reply(1, Response::Error(_), _))), "{out:?}");
        }
        assert_eq!((member.status().term, member.log_range()), (1, (1, 2)));
    }

    #[test]
    fn a_heartbeat_waits_for_the_sync_of_its_term_but_not_of_entries() {
        let (store, voters) = (MemoryStore::default(), Configuration::of([peer(1), peer(2), peer(3)]));
        let mut member = Member::load(peer(1), Options::default(), voters, 1, 0, &store).unwrap();
        let mut awaited_batch = |term, kind, entries| {
            let append = AppendRequest { from: peer(2), term, prev: LogId::default(), entries, committed: 0, kind };
            let out = member.step(1, Input::Request(1, Request::Append(append)), &store);
            out.into_iter().find_map(|output| match output {
                Output::Reply(_, Response::Append { success: true, .. }, after) => Some(after),
                _ => None,
            })
        };
        let entry = Entry { index: 1, term: 1, payload: Payload::NoOp };
        assert_eq!(awaited_batch(1, AppendKind::Heartbeat, Vec::new()), Some(1));
        assert_eq!(awaited_batch(1, AppendKind::Entries, vec![entry]), Some(2));
        assert_eq!(awaited_batch(1, AppendKind::Heartbeat, Vec::new()), Some(1));
        assert_eq!(awaited_batch(1, AppendKind::Probe, Vec::new()), Some(2));
        assert_eq!(awaited_batch(2, AppendKind::Heartbeat, Vec::new()), Some(3));
    }

    #[test]
    fn a_group_is_founded_once() {
        let store = MemoryStore::default();
        let mut member = Member::load(peer(1), Options::default(), Configuration::default(), 1, 0, &store).unwrap();
        let late = 100_000;
        assert!(member.step(late, Input::Tick, &store).is_empty(), "who votes is not known: nobody is asked");
        let both = Configuration::of([peer(1), peer(2)]);
        member.step(late, Input::Found(both.clone()), &store);
        member.step(late, Input::Found(Configuration::of([peer(1)])), &store);
        assert_eq!(member.status().configuration, both);
        assert!(member.next_tick_ms() < late + Options::default().timing.election_ms, "at once");
    }
}
