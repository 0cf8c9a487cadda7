//! Elections: pre-vote, vote, changes of term, and elections on request (compat/spec/jraft.md §5).
//!
//! A member votes for a candidate under these conditions:
//! - The candidate is in the newest configuration.
//! - The member has not voted for another candidate in this term.
//! - The last entry of the candidate is not older: it has a higher term, or the same term and at least the same index.
//! - A member that lost its log, or never had one, follows the rules of `newcomer`.
//!
//! An election begins with a pre-vote, which changes no term. There, a member also refuses while it hears from a
//! leader.
//!
//! | | official timing | among Tandem nodes |
//! |---|---|---|
//! | a follower begins an election without a message of the leader for | 5 to 6 s | 0.75 to 1 s |
//! | after failed elections, that time grows to | the same | 2 to 2.7 s |
//! | a leader steps down without answers of a majority for | 4.5 s | 2 s |
//!
//! The times are in [`super::options::Timing`]. A follower also begins an election when the process of its leader ends,
//! and when the leader asks for it, to hand over. A leader also steps down when it sees a later term, and when it is
//! removed from the group.

use rand::RngExt;

use super::leader::Leadership;
use super::member::{Flaw, Member, Part};
use super::message::{CallId, NoAnswer, Output, RaftError, Request, Response, Ticket, VoteRequest};
use super::progress::{Outgoing, Purpose};
use super::store::{Store, StoreError};
use super::types::{PeerId, Term};

impl Member {
    pub(super) fn rearm_election(&mut self) {
        let (timing, timeout_ms) = (self.options.timing, self.election_timeout_ms());
        let spread_ms = timing.election_spread_ms.saturating_mul(timeout_ms) / timing.election_ms.max(1);
        self.election_due_ms = self.now_ms + timeout_ms + self.rng.random_range(0..spread_ms.max(1));
    }

    /// Doubles with each failed election, up to the timeout of other calls. An election waits for two writes, which
    /// on a slow disk take longer than a short timeout.
    fn election_timeout_ms(&self) -> u64 {
        let timing = self.options.timing;
        let failed = self.leaderless_terms.saturating_sub(1);
        let grown_ms = timing.election_ms.saturating_mul(2_u64.saturating_pow(failed));
        grown_ms.min(timing.call_timeout_ms).max(timing.election_ms)
    }

    pub(super) fn tick_election(&mut self) {
        if self.now_ms < self.election_due_ms {
            return;
        }
        match self.part {
            Part::Leader(_) => {}
            Part::Follower { .. } => {
                self.rearm_election();
                self.leader = None;
                self.pre_vote();
            }
            Part::Candidate { .. } => {
                self.step_down(self.hard.term, "no majority voted in time");
                self.pre_vote();
            }
        }
    }

    /// Begins an election soon if this member has led. The pause is random, because all followers learn of it at the same
    /// time.
    pub(super) fn on_ended(&mut self, peer: &PeerId) {
        if self.leader.as_ref() == Some(peer) && *peer != self.me {
            self.leader = None;
            let pause = self.rng.random_range(0..self.options.timing.election_spread_ms.max(1));
            self.election_due_ms = self.election_due_ms.min(self.now_ms + pause);
        }
    }

    /// Asks whether this member could win an election. The term does not change.
    fn pre_vote(&mut self) {
        // While a snapshot is being installed, the known configuration may be outdated.
        if self.installing.is_some() {
            return;
        }
        self.drop_calls(|purpose| matches!(purpose, Purpose::PreVote | Purpose::Vote));
        if !self.may_stand() {
            // These pre-votes only show the other members how far this log reaches.
            self.part = Part::Follower { pre_votes: None };
            return self.ask_for_votes(self.surveyed_members(), Purpose::PreVote);
        }
        self.part = Part::Follower { pre_votes: Some(vec![self.me.clone()]) };
        self.ask_for_votes(self.voters_but_me(), Purpose::PreVote);
        self.count_pre_votes();
    }

    /// Voters may stand for election. So may a member that is being removed, until the removal is committed: it may
    /// hold the only up-to-date log.
    fn may_stand(&self) -> bool {
        // A member without a log may stand as well: only members without a log vote for it, and that is how a group
        // begins.
        let is_incomplete = self.hard.newcomer && self.log.last() > 0;
        (!is_incomplete || self.is_newest_log(self.log.last_id()))
            && self.log.configurations_since(self.commit).any(|configuration| configuration.contains(&self.me))
    }

    fn ask_for_votes(&mut self, members: Vec<PeerId>, purpose: Purpose) {
        let pre_vote = purpose == Purpose::PreVote;
        let term = self.hard.term + u64::from(pre_vote);
        for to in members {
            let vote = VoteRequest { from: self.me.clone(), term, last: self.log.last_id(), pre_vote };
            let outgoing = Outgoing { to, sent_ms: self.now_ms, purpose };
            let (after, timeout_ms) = (self.ticket, self.election_timeout_ms());
            self.call(outgoing, Request::Vote(vote), after, timeout_ms);
        }
    }

    fn count_pre_votes(&mut self) {
        if let Part::Follower { pre_votes: Some(votes) } = &self.part
            && self.log.configuration().is_majority(|peer| votes.contains(peer))
        {
            self.elect();
        }
    }

    /// Starts an election in the next term.
    fn elect(&mut self) {
        if !self.may_stand() {
            return;
        }
        self.drop_calls(|_| true);
        self.fail_reads("an election is under way");
        self.leader = None;
        self.set_term(self.hard.term + 1, Some(self.me.clone()));
        self.part = Part::Candidate { votes: Vec::new(), vote: self.ticket };
        self.rearm_election();
        self.ask_for_votes(self.voters_but_me(), Purpose::Vote);
    }

    /// Counts the own vote once it is durable, like the votes of others.
    pub(super) fn count_own_vote(&mut self, durable: Ticket, store: &dyn Store) -> Result<(), StoreError> {
        if let Part::Candidate { votes, vote } = &mut self.part
            && *vote <= durable
            && !votes.contains(&self.me)
        {
            votes.push(self.me.clone());
            return self.count_votes(store);
        }
        Ok(())
    }

    fn count_votes(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        if let Part::Candidate { votes, .. } = &self.part
            && self.log.configuration().is_majority(|peer| votes.contains(peer))
        {
            return self.become_leader(store);
        }
        Ok(())
    }

    pub(super) fn on_vote_answer(
        &mut self,
        from: PeerId,
        purpose: Purpose,
        answer: Result<Response, NoAnswer>,
        store: &dyn Store,
    ) -> Result<(), StoreError> {
        let Ok(Response::Vote { term, granted }) = answer else { return Ok(()) };
        if term > self.hard.term {
            self.step_down(term, "a voter is in a later term");
            return Ok(());
        }
        match (&mut self.part, purpose) {
            (Part::Follower { pre_votes: Some(votes) }, Purpose::PreVote) if granted && !votes.contains(&from) => {
                votes.push(from);
                self.count_pre_votes();
                Ok(())
            }
            (Part::Follower { pre_votes: Some(_) }, Purpose::PreVote) if !granted => {
                self.ask_again_soon();
                Ok(())
            }
            (Part::Candidate { votes, .. }, Purpose::Vote) if granted && !votes.contains(&from) => {
                votes.push(from);
                self.count_votes(store)
            }
            _ => Ok(()),
        }
    }

    /// Repeats the pre-vote soon after a refusal. A voter refuses until it, too, has had no heartbeat for an election
    /// timeout, which may be one heartbeat later than here. Waiting for the next election timer would double the time
    /// without a leader. Much later the refusal must have another reason, so there is no hurry.
    fn ask_again_soon(&mut self) {
        let timing = self.options.timing;
        let silence = self.now_ms.saturating_sub(self.leader_heard_ms);
        if silence < 2 * timing.election_ms {
            let pause = timing.heartbeat_ms + self.rng.random_range(0..timing.heartbeat_ms.max(1));
            self.election_due_ms = self.election_due_ms.min(self.now_ms + pause);
        }
    }

    fn become_leader(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        self.drop_calls(|_| true);
        self.leader = Some(self.me.clone());
        self.leaderless_terms = 0;
        self.has_caught_up();
        let next = self.log.last() + 1;
        let leadership = Leadership::new(next, self.voters_but_me(), self.now_ms, &self.options);
        self.part = Part::Leader(Box::new(leadership));
        // The first entry of a term is the configuration and never an empty entry (compat/spec/jraft.md §13).
        let configuration = self.log.configuration().clone();
        self.append_configuration(configuration, store)
    }

    /// Becomes a follower without a leader, in the current or a later term.
    pub(super) fn step_down(&mut self, term: Term, why: &str) {
        let was = std::mem::replace(&mut self.part, Part::Follower { pre_votes: None });
        self.drop_calls(|_| true);
        self.fail_reads(why);
        if let Part::Leader(leadership) = was {
            self.out.push(Output::Abandon(self.commit));
            if let Some(change) = leadership.change {
                let error = RaftError::new(RaftError::EPERM, "Leader stepped down.");
                self.out.push(Output::Done(change.token, Err(error)));
            }
        }
        self.leader = None;
        self.leader_heard_ms = self.now_ms;
        if term > self.hard.term {
            self.set_term(term, None);
        }
        self.rearm_election();
    }

    pub(super) fn drop_calls(&mut self, which: impl Fn(Purpose) -> bool) {
        self.calls.retain(|_, outgoing| !which(outgoing.purpose));
    }

    /// Whether the log of a candidate is new enough for the vote of this member.
    fn may_lead(&self, vote: &VoteRequest) -> bool {
        if self.survey_supports(vote) {
            return true;
        }
        if self.hard.newcomer && vote.last.index > 0 {
            return false;
        }
        vote.last >= self.log.last_id() || self.is_broken(Flaw::VoteForOlderLog)
    }

    /// Whether a candidate belongs to the group. A member without a log may not know the voters.
    fn knows_candidate(&self, vote: &VoteRequest) -> bool {
        self.log.configuration().contains(&vote.from) || self.survey_supports(vote)
    }

    pub(super) fn on_pre_vote(&mut self, call: CallId, vote: &VoteRequest) {
        self.note_pre_vote(vote);
        let silence = self.now_ms.saturating_sub(self.leader_heard_ms);
        let led = match self.part {
            // A leader without a majority steps down before this.
            Part::Leader(_) => true,
            _ => self.leader.is_some() && silence < self.options.timing.election_ms,
        };
        let granted = self.knows_candidate(vote) && !led && vote.term >= self.hard.term && self.may_lead(vote);
        self.reply(call, Response::Vote { term: self.hard.term, granted });
    }

    /// Official members vote for any candidate. A candidate outside the group cannot have won its pre-vote, so it gets
    /// no vote here, and its term is ignored.
    pub(super) fn on_vote(&mut self, call: CallId, vote: VoteRequest) {
        if !self.knows_candidate(&vote) {
            return self.reply(call, Response::Vote { term: self.hard.term, granted: false });
        }
        if vote.term > self.hard.term {
            self.step_down(vote.term, "a candidate is in a later term");
        }
        if vote.term == self.hard.term {
            let free = self.hard.voted_for.is_none() || self.is_broken(Flaw::VoteTwice);
            if free && self.may_lead(&vote) && !matches!(self.part, Part::Leader(_)) {
                self.step_down(vote.term, "it votes for another candidate");
                self.set_term(vote.term, Some(vote.from.clone()));
            }
        }
        let granted = vote.term == self.hard.term && self.hard.voted_for.as_ref() == Some(&vote.from);
        self.reply(call, Response::Vote { term: self.hard.term, granted });
    }

    pub(super) fn on_timeout_now(&mut self, call: CallId, from: &PeerId, term: Term) {
        if !self.log.configuration().contains(from) {
            return self.reply(call, Response::TimeoutNow { term: self.hard.term, success: false });
        }
        if term > self.hard.term {
            self.step_down(term, "the leader is in a later term");
        } else if term == self.hard.term
            && matches!(self.part, Part::Follower { .. })
            && self.installing.is_none()
            && self.may_stand()
        {
            // The new term is exactly one higher. The old leader would refuse the vote in any other one
            // (compat/spec/jraft.md §5).
            self.reply(call, Response::TimeoutNow { term: term + 1, success: true });
            self.elect();
            return;
        }
        self.reply(call, Response::TimeoutNow { term: self.hard.term, success: false });
    }
}

#[cfg(test)]
mod tests {
    use super::super::memory::MemoryStore;
    use super::super::message::{AppendKind, AppendRequest, Input, LogId};
    use super::super::options::{Options, Timing};
    use super::super::script::Script;
    use super::super::store::Change;
    use super::super::types::{Configuration, Entry, HardState, Payload};
    use super::*;

    fn peer(n: u16) -> PeerId {
        PeerId::parse(&format!("h:{n}")).unwrap()
    }

    /// A member that begins without a log in a group of three.
    fn newcomer() -> (Member, MemoryStore) {
        let store = MemoryStore::default();
        store.write(&[Change::HardState(HardState { newcomer: true, ..HardState::default() })]).unwrap();
        let voters = Configuration::of([peer(1), peer(2), peer(3)]);
        let member = Member::load(peer(1), Options::default(), voters, 1, 0, &store).unwrap();
        (member, store)
    }

    fn granted(member: &mut Member, store: &MemoryStore, term: Term, last: LogId, pre_vote: bool) -> bool {
        let vote = VoteRequest { from: peer(2), term, last, pre_vote };
        let out = member.step(10_000, Input::Request(1, Request::Vote(vote)), store);
        let answer = |it: Output| match it {
            Output::Reply(_, Response::Vote { granted, .. }, _) => Some(granted),
            _ => None,
        };
        out.into_iter().find_map(answer).unwrap()
    }

    fn append(member: &mut Member, store: &MemoryStore, term: Term, prev: LogId, upto: u64, committed: u64) {
        let entries = (prev.index + 1..=upto).map(|index| Entry { index, term, payload: Payload::NoOp }).collect();
        let append = AppendRequest { from: peer(3), term, prev, entries, committed, kind: AppendKind::Entries };
        member.step(1, Input::Request(2, Request::Append(append)), store);
    }

    const NONE: LogId = LogId { term: 0, index: 0 };

    #[test]
    fn a_group_of_newcomers_begins() {
        let (mut member, store) = newcomer();
        assert!(granted(&mut member, &store, 1, NONE, true) && granted(&mut member, &store, 1, NONE, false));
        assert!(member.status().is_newcomer);
    }

    /// The pre-votes that a member asks for at this time.
    fn asked_at(member: &mut Member, store: &MemoryStore, now_ms: u64) -> Vec<CallId> {
        let out = member.step(now_ms, Input::Tick, store).into_iter();
        let pre_vote = |it| match it {
            Output::Call { id, request: Request::Vote(vote), .. } if vote.pre_vote => Some(id),
            _ => None,
        };
        out.filter_map(pre_vote).collect()
    }

    #[test]
    fn a_refusal_because_of_a_recent_heartbeat_is_repeated_soon() {
        let timing = Timing::OFFICIAL;
        let (mut member, store) = newcomer();
        let first = timing.election_ms + timing.election_spread_ms;
        let asked = asked_at(&mut member, &store, first);
        assert_eq!(asked.len(), 2);
        let refused = |term| Ok(Response::Vote { term, granted: false });
        member.step(first, Input::Answer(asked[0], refused(0)), &store);
        assert!(asked_at(&mut member, &store, first + timing.heartbeat_ms - 1).is_empty(), "not at once");
        let asked = asked_at(&mut member, &store, first + 2 * timing.heartbeat_ms);
        assert_eq!(asked.len(), 2);

        // Much later the refusal has another reason, so the next election timer is soon enough.
        let late = 3 * timing.election_ms;
        let asked = asked_at(&mut member, &store, late);
        assert_eq!(asked.len(), 2);
        member.step(late, Input::Answer(asked[0], refused(0)), &store);
        assert!(asked_at(&mut member, &store, late + timing.election_ms - 1).is_empty());
    }

    #[test]
    fn a_leader_keeps_slow_followers_and_steps_down_without_any() {
        let (member, store) = newcomer();
        let (mut script, silent_from_ms) = (Script::new(member, store, Timing::FAST), 10_000);
        for now_ms in (0..silent_from_ms + 2_500).step_by(10) {
            for output in script.step(now_ms) {
                match output {
                    Output::Call { id, request, timeout_ms, .. } if now_ms < silent_from_ms => {
                        let (delay_ms, response) = match request {
                            Request::Vote(_) => (0, Response::Vote { term: 0, granted: true }),
                            _ => (1_200, Response::Append { term: 1, success: true, last_log_index: None }),
                        };
                        let answer = (delay_ms < timeout_ms).then_some(response).ok_or(NoAnswer);
                        script.at(now_ms + delay_ms, Input::Answer(id, answer));
                    }
                    Output::Abandon(_) => return assert!(now_ms > silent_from_ms, "it stepped down at {now_ms} ms"),
                    _ => {}
                }
            }
        }
        panic!("it never stepped down");
    }

    /// Whether the first of these voters comes to lead within 10 s, if each write to a disk takes this long.
    fn is_elected(voters: u16, timing: Timing, sync_ms: u64) -> bool {
        let (store, voters) = (MemoryStore::default(), Configuration::of((1..=voters).map(peer)));
        let member = Member::load(peer(1), Options { timing, ..Options::default() }, voters, 1, 0, &store).unwrap();
        let mut script = Script::new(member, store, timing);
        script.sync_ms = sync_ms;
        (0..10_000).any(|now_ms| {
            for output in script.step(now_ms) {
                if let Output::Call { id, request: Request::Vote(vote), timeout_ms, .. } = output {
                    // The candidate writes its vote before it asks, and the voter before it responds.
                    let write_ms = if vote.pre_vote { 0 } else { sync_ms };
                    let answer = (write_ms < timeout_ms).then_some(Response::Vote { term: 0, granted: true });
                    script.at(now_ms + 2 * write_ms, Input::Answer(id, answer.ok_or(NoAnswer)));
                }
            }
            script.member.status().leader.is_some()
        })
    }

    #[test]
    fn members_with_slow_disks_elect_a_leader() {
        for sync_ms in [1, 300, 600, 900] {
            assert!(is_elected(3, Timing::FAST, sync_ms), "a write takes {sync_ms} ms");
        }
    }

    #[test]
    fn a_member_with_a_slow_disk_elects_itself() {
        let hasty = Timing { election_ms: 10, election_spread_ms: 1, ..Timing::FAST };
        for sync_ms in [1, 30, 900] {
            assert!(is_elected(1, hasty, sync_ms), "a write takes {sync_ms} ms");
        }
    }

    #[test]
    fn one_that_lost_its_log_votes_again_when_a_leader_gave_it_all() {
        let (mut member, store) = newcomer();
        let old = LogId { term: 3, index: 4 };
        for pre_vote in [true, false] {
            // The member may have acknowledged an entry 5 that this candidate does not have.
            assert!(!granted(&mut member, &store, 4, old, pre_vote));
        }
        append(&mut member, &store, 5, NONE, 2, 5);
        assert!(member.status().is_newcomer && !member.may_stand(), "5 are committed, and it has 2");
        assert!(!granted(&mut member, &store, 6, LogId { term: 5, index: 9 }, true));
        append(&mut member, &store, 6, LogId { term: 5, index: 2 }, 5, 5);
        assert!(!member.status().is_newcomer && member.may_stand());
        let (at_five, behind) = (LogId { term: 6, index: 5 }, LogId { term: 5, index: 9 });
        assert!(granted(&mut member, &store, 7, at_five, false) && !granted(&mut member, &store, 8, behind, false));
    }
}
