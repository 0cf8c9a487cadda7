//! Changes of voters and transfers of leadership (compat/spec/jraft.md §1, §5). A change of voters goes through a joint
//! configuration, after new peers have received the log.

use super::member::{Member, Part};
use super::message::{MembershipChange, NoAnswer, Output, RaftError, Request, Response, Token};
use super::progress::{Feeding, Outgoing, Progress, Purpose};
use super::store::{Store, StoreError};
use super::types::{Configuration, Index, PeerId};

/// A transfer of leadership.
#[derive(Debug)]
pub(super) struct Transfer {
    to: PeerId,
    /// Last entry that the new leader must have.
    index: Index,
    /// Whether the request to stand for election was sent.
    sent: bool,
    /// The transfer fails at this time, and the leader continues.
    pub(super) deadline_ms: u64,
}

/// A change of voters.
#[derive(Debug)]
pub(super) struct PeersChange {
    pub(super) token: Token,
    peers: Vec<PeerId>,
    /// The last committed entry when the change began.
    since: Index,
    /// New peers, which receive the log before they vote. Empty once the change is in the log.
    adding: Vec<PeerId>,
    /// Whether the log contains the change, as a joint configuration or as the final one.
    written: bool,
    /// When to check again whether the new peers have received the log.
    pub(super) due_ms: u64,
}

fn error(code: i32, message: &str) -> RaftError {
    RaftError::new(code, message)
}

impl Member {
    fn done(&mut self, token: Token, result: Result<(), RaftError>) {
        self.out.push(Output::Done(token, result));
    }

    /// Whether the voters are being changed, or the first entry of the term is not committed yet.
    fn is_changing(&self) -> bool {
        let under_way = matches!(&self.part, Part::Leader(leadership) if leadership.change.is_some());
        under_way || self.log.configuration_index() > self.commit || self.log.configuration().is_joint()
    }

    pub(super) fn transfer(&mut self, token: Token, to: Option<PeerId>, store: &dyn Store) -> Result<(), StoreError> {
        let result = self.start_transfer(to);
        let to = result.as_ref().ok().cloned().flatten();
        self.done(token, result.map(|_| ()));
        if let Some(to) = to {
            self.feed(&to, store)?;
            self.tell_next_leader();
        }
        Ok(())
    }

    fn start_transfer(&mut self, to: Option<PeerId>) -> Result<Option<PeerId>, RaftError> {
        let changing = self.is_changing();
        let (index, deadline_ms) = (self.log.last(), self.now_ms + self.options.timing.election_ms);
        let is_voter = to.as_ref().is_some_and(|to| self.log.configuration().contains(to));
        let me = self.me.clone();
        let leadership = self.leadership().ok_or_else(|| error(RaftError::EPERM, "Not a leader"))?;
        if leadership.transfer.is_some() {
            return Err(error(RaftError::EBUSY, "Not a leader"));
        }
        if changing {
            return Err(error(RaftError::EBUSY, "Changing the configuration"));
        }
        let to = match to {
            Some(to) if to == me => return Ok(None),
            Some(_) if !is_voter => return Err(error(RaftError::EINVAL, "Not in current configuration")),
            Some(to) => to,
            None => {
                let best = leadership.followers.iter().max_by_key(|(_, follower)| follower.next);
                best.map(|(peer, _)| peer.clone()).ok_or_else(|| error(-1, "Candidate not found for any peer"))?
            }
        };
        leadership.transfer = Some(Transfer { to: to.clone(), index, sent: false, deadline_ms });
        Ok(Some(to))
    }

    /// Asks the next leader to start an election, once it has the log. The log should be committed as well: otherwise
    /// the writes at its end get no clear answer. A leader whose disk fails may never commit, so that wait is limited.
    pub(super) fn tell_next_leader(&mut self) {
        let (commit, hurry_ms) = (self.commit, self.now_ms + self.options.timing.election_ms * 2 / 3);
        let Some(leadership) = self.leadership() else { return };
        let Some(transfer) = &mut leadership.transfer else { return };
        let next = leadership.followers.get(&transfer.to).filter(|follower| follower.agreed).map_or(0, |it| it.next);
        let is_due = commit >= transfer.index || hurry_ms >= transfer.deadline_ms;
        if !transfer.sent && next > transfer.index && is_due {
            transfer.sent = true;
            let to = transfer.to.clone();
            self.send_timeout_now(to);
        }
    }

    fn send_timeout_now(&mut self, to: PeerId) {
        let outgoing = Outgoing { to, sent_ms: self.now_ms, purpose: Purpose::TimeoutNow };
        let request = Request::TimeoutNow { from: self.me.clone(), term: self.hard.term };
        // The request depends on no pending write: this term was durable before the election was won. A leader whose
        // disk fails can therefore still transfer leadership.
        self.call(outgoing, request, 0, self.options.timing.call_timeout_ms);
    }

    pub(super) fn on_timeout_now_answer(&mut self, answer: &Result<Response, NoAnswer>) {
        if let Ok(Response::TimeoutNow { term, .. }) = *answer
            && term > self.hard.term
        {
            self.step_down(term, "another member is a candidate, as requested");
        }
    }

    pub(super) fn tick_transfer(&mut self) {
        self.tell_next_leader();
        let now_ms = self.now_ms;
        if let Some(leadership) = self.leadership() {
            // The transfer failed, and the leader goes on.
            leadership.transfer.take_if(|transfer| transfer.deadline_ms <= now_ms);
        }
    }

    pub(super) fn change_peers(
        &mut self,
        token: Token,
        change: MembershipChange,
        store: &dyn Store,
    ) -> Result<(), StoreError> {
        match self.start_change(token, change) {
            Ok(true) => self.go_on_changing(store),
            Ok(false) => {
                self.done(token, Ok(()));
                Ok(())
            }
            Err(error) => {
                self.done(token, Err(error));
                Ok(())
            }
        }
    }

    /// Starts a change. Returns whether there is anything to change.
    fn start_change(&mut self, token: Token, change: MembershipChange) -> Result<bool, RaftError> {
        let (now_ms, timing) = (self.now_ms, self.options.timing);
        let present = self.log.configuration().peers.clone();
        let changing = self.is_changing();
        let me = self.me.clone();
        let (since, next) = (self.commit, self.log.last() + 1);
        let leadership = self.leadership().ok_or_else(|| error(RaftError::EPERM, "Not leader"))?;
        if leadership.transfer.is_some() {
            return Err(error(RaftError::EBUSY, "Is transferring leadership."));
        }
        if changing {
            return Err(error(RaftError::EBUSY, "Doing another configuration change."));
        }
        let mut peers = present.clone();
        match change {
            MembershipChange::Add(peer) if peers.contains(&peer) => {}
            MembershipChange::Add(peer) => peers.push(peer),
            MembershipChange::Remove(peer) => peers.retain(|it| *it != peer),
            MembershipChange::To(to) => peers = to,
        }
        peers.dedup();
        if peers.is_empty() {
            return Err(error(RaftError::EINVAL, "A group needs a peer."));
        }
        if peers.len() == present.len() && peers.iter().all(|peer| present.contains(peer)) {
            return Ok(false);
        }
        let adding: Vec<PeerId> = peers.iter().filter(|it| !present.contains(it) && **it != me).cloned().collect();
        for peer in &adding {
            let new = || Progress::new(next, now_ms, timing.heartbeat_ms);
            leadership.followers.entry(peer.clone()).or_insert_with(new);
        }
        let due_ms = now_ms + timing.call_timeout_ms;
        leadership.change = Some(PeersChange { token, peers, since, adding, written: false, due_ms });
        Ok(true)
    }

    /// The commit index for an append to this peer that ends at `last`. A `newcomer` votes only once it has all that
    /// was reported to it. One that is being added must be able to vote when the change is written, because a group of
    /// one then needs it for every election.
    pub(super) fn commit_for(&self, peer: &PeerId, last: Index) -> Index {
        let Part::Leader(leadership) = &self.part else { return self.commit };
        let is_added = |change: &&PeersChange| change.peers.contains(peer) && !self.log.configuration().contains(peer);
        leadership.change.as_ref().filter(is_added).map_or(self.commit, |change| last.clamp(change.since, self.commit))
    }

    fn go_on_changing(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        self.feed_all(store)?;
        self.write_change(store)
    }

    /// Appends the change once all new peers and a majority of the voters to come have nearly the whole log. The group
    /// could elect no leader otherwise: a member without the log does not vote, and does not know who the voters are.
    fn write_change(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        let almost_all = self.log.last().saturating_sub(self.options.catch_up_margin);
        let (me, present) = (self.me.clone(), self.log.configuration().clone());
        let Some(leadership) = self.leadership() else { return Ok(()) };
        let followers = &leadership.followers;
        let Some(change) = leadership.change.as_mut().filter(|change| !change.written) else { return Ok(()) };
        let needed = almost_all.max(change.since);
        // A snapshot alone does not let a newcomer vote.
        let is_near = |follower: &Progress| follower.feeding == Feeding::Entries && follower.next > needed;
        let has_log = |peer: &PeerId| *peer == me || followers.get(peer).is_some_and(is_near);
        change.adding.retain(|peer| !has_log(peer));
        let ready = change.peers.iter().filter(|peer| has_log(peer)).count();
        if !change.adding.is_empty() || ready * 2 <= change.peers.len() {
            return Ok(());
        }
        change.written = true;
        change.due_ms = u64::MAX;
        let joint = Configuration { peers: change.peers.clone(), old_peers: present.peers.clone(), ..present };
        self.append_configuration(joint, store)
    }

    /// Gives up a change whose peer is silent, or still fetches a snapshot, so that other changes get their turn. That
    /// peer goes on fetching, and asks again. Probes may take any time, because each attempt begins them anew.
    pub(super) fn tick_change(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        self.write_change(store)?;
        let (now_ms, patience_ms) = (self.now_ms, self.options.timing.call_timeout_ms);
        let first = self.log.first();
        let voters: Vec<PeerId> = self.log.configuration().voters().cloned().collect();
        let me = self.me.clone();
        let Some(leadership) = self.leadership() else { return Ok(()) };
        let Some(change) = leadership.change.as_mut().filter(|it| !it.written && it.due_ms <= now_ms) else {
            return Ok(());
        };
        change.due_ms = now_ms + patience_ms;
        let followers = &leadership.followers;
        let is_silent = |follower: &Progress| now_ms.saturating_sub(follower.answered_ms) >= patience_ms;
        let lacks_snapshot = |follower: &Progress| !follower.agreed && follower.next < first;
        let is_late = |peer: &&PeerId| followers.get(*peer).is_none_or(|it| is_silent(it) || lacks_snapshot(it));
        let awaited = if change.adding.is_empty() { &change.peers } else { &change.adding };
        let Some(late) = awaited.iter().filter(|peer| **peer != me).find(is_late).cloned() else { return Ok(()) };
        let token = change.token;
        leadership.change = None;
        leadership.followers.retain(|peer, _| voters.contains(peer));
        let failed = RaftError::new(RaftError::ECATCHUP, format!("Peer {late} failed to catch up."));
        self.done(token, Err(failed));
        Ok(())
    }

    /// Continues a change after a commit: appends the final configuration after the joint one, or ends the change.
    pub(super) fn on_commit(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        self.tell_next_leader();
        let configuration = self.log.configuration().clone();
        if self.log.configuration_index() > self.commit {
            return Ok(());
        }
        if configuration.is_joint() {
            let (peers, learners) = (configuration.peers, configuration.learners);
            let after = Configuration { peers, learners, ..Configuration::default() };
            // Removed peers receive the entry as well, if they can be reached.
            return self.append_configuration(after, store);
        }
        let Some(leadership) = self.leadership() else { return Ok(()) };
        let change = leadership.change.take_if(|change| change.written);
        // New peers of a pending change also receive the log.
        let coming = leadership.change.as_ref().map(|change| change.peers.clone()).unwrap_or_default();
        leadership.followers.retain(|peer, _| configuration.contains(peer) || coming.contains(peer));
        if let Some(change) = change {
            self.done(change.token, Ok(()));
        }
        if !configuration.contains(&self.me) {
            let leadership = self.leadership();
            let followers = leadership.map(|leadership| &leadership.followers).into_iter().flatten();
            let next = followers.max_by_key(|(_, follower)| follower.next).map(|(peer, _)| peer.clone());
            if let Some(next) = next {
                self.send_timeout_now(next);
            }
            self.step_down(self.hard.term, "this node was removed");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::memory::MemoryStore;
    use super::super::message::Input;
    use super::super::options::{Options, Timing};
    use super::super::script::Script;
    use super::super::store::Change;
    use super::super::types::{HardState, SnapshotMeta};
    use super::*;

    const ASKED_MS: u64 = 10_000;

    /// Asks the only voter, whose snapshot has the first entry, to add a peer. That has the entries up to `its_last`,
    /// responds after `delay_ms`, and never gets to the end of a snapshot. Returns the outcome, and how long it took.
    fn add_peer(mut its_last: Index, delay_ms: u64) -> (Result<(), RaftError>, u64) {
        let [leader, new] = ["h:1", "h:2"].map(|name| PeerId::parse(name).unwrap());
        let (store, configuration) = (MemoryStore::default(), Configuration::of([leader.clone()]));
        let snapshot = SnapshotMeta { last_included_index: 1, last_included_term: 1, configuration };
        let hard = HardState { term: 1, voted_for: None, newcomer: false };
        store.write(&[Change::HardState(hard), Change::Reset(snapshot)]).unwrap();
        let member = Member::load(leader, Options::default(), Configuration::default(), 1, 0, &store).unwrap();
        let mut script = Script::new(member, store, Timing::FAST);
        script.at(ASKED_MS, Input::ChangePeers(1, MembershipChange::Add(new)));
        for now_ms in (0..3 * ASKED_MS).step_by(10) {
            for output in script.step(now_ms) {
                match output {
                    Output::Call { id, request: Request::Append(append), timeout_ms, .. } => {
                        let success = append.prev.index <= its_last;
                        its_last = append.entries.last().map_or(its_last, |entry| entry.index);
                        let response = Response::Append { term: append.term, success, last_log_index: Some(its_last) };
                        let answer = (delay_ms < timeout_ms).then_some(response).ok_or(NoAnswer);
                        script.at(now_ms + delay_ms.min(timeout_ms), Input::Answer(id, answer));
                    }
                    Output::Done(_, outcome) => return (outcome, now_ms - ASKED_MS),
                    _ => {}
                }
            }
        }
        panic!("the change has no end");
    }

    #[test]
    fn a_peer_on_a_busy_machine_is_added() {
        for delay_ms in [10, 900, 1_200, 1_600] {
            assert_eq!(add_peer(1, delay_ms).0, Ok(()), "it responds after {delay_ms} ms");
        }
    }

    #[test]
    fn a_silent_peer_or_its_snapshot_holds_up_other_changes_for_one_timeout() {
        for (outcome, taken_ms) in [add_peer(1, u64::MAX), add_peer(0, 10)] {
            assert_eq!((outcome.unwrap_err().code, taken_ms), (RaftError::ECATCHUP, Timing::FAST.call_timeout_ms));
        }
    }
}
