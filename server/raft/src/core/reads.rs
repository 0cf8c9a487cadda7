//! Linearizable reads: a leader confirms by a round of heartbeats that it still leads, and a follower asks its leader
//! (compat/spec/jraft.md §5, ReadIndex).
//!
//! A read that arrives during a round waits for the next one, because the answers of this round may be older than the
//! read.

use super::member::{Flaw, Member, Part};
use super::message::{CallId, NoAnswer, Output, RaftError, Request, Response, Token};
use super::progress::{Outgoing, Purpose};
use super::types::{Configuration, Index, PeerId};

/// Maximum number of waiting reads.
const WAITING_MAX: usize = 16_384;

/// The origin of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reader {
    Here(Token),
    Peer(CallId),
}

/// Reads that are confirmed together.
#[derive(Debug)]
struct Round {
    index: Index,
    readers: Vec<Reader>,
    confirmed: Vec<PeerId>,
}

/// The reads of a member.
#[derive(Debug, Default)]
pub(super) struct Reads {
    waiting: Vec<Reader>,
    /// The current round of a leader.
    current: Option<Round>,
    rounds: u64,
    /// Reads for which this follower has asked its leader.
    asked: Option<Vec<Reader>>,
}

impl Reads {
    /// The round that a heartbeat confirms if it is sent now.
    pub(super) fn round(&self) -> u64 {
        self.rounds
    }
}

impl Member {
    pub(super) fn read_locally(&mut self, token: Token) {
        self.read(Reader::Here(token));
    }

    pub(super) fn on_read_index(&mut self, call: CallId, from: &PeerId) {
        // A follower of an official group forwards such a request, and returns the refusal of the leader.
        let is_led = self.leader.is_some() || matches!(self.part, Part::Leader(_));
        if is_led && !self.log.configuration().contains(from) {
            let message = format!("Peer {from} is not in current configuration: {}.", self.configuration_entry());
            return self.reply_error(call, RaftError::EPERM, message);
        }
        self.read(Reader::Peer(call));
    }

    /// The configuration entry, as official members print it.
    fn configuration_entry(&self) -> String {
        let index = self.log.configuration_index();
        let term = self.log.term_at(index).unwrap_or_default();
        let list = |peers: &[PeerId]| peers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        let Configuration { peers, old_peers, .. } = self.log.configuration();
        let (conf, old) = (list(peers), list(old_peers));
        format!("ConfigurationEntry [id=LogId [index={index}, term={term}], conf={conf}, oldConf={old}]")
    }

    fn read(&mut self, reader: Reader) {
        if self.reads.waiting.len() >= WAITING_MAX {
            let error = RaftError::new(RaftError::EBUSY, "Node is busy, has too many read-index requests.");
            return self.answer_read(reader, Err(error));
        }
        self.reads.waiting.push(reader);
        self.serve_reads();
    }

    /// Starts the next round, if there is none.
    fn serve_reads(&mut self) {
        if self.reads.waiting.is_empty() {
            return;
        }
        let (code, message) = match &self.part {
            Part::Leader(_) if self.log.term_at(self.commit) != Some(self.hard.term) => {
                let message = format!(
                    "ReadIndex request rejected because leader has not committed any log entry at its term, \
                     logIndex={}, currTerm={}.",
                    self.commit, self.hard.term
                );
                (RaftError::EAGAIN, message)
            }
            Part::Leader(_) => return self.start_round(),
            Part::Follower { .. } => match self.leader.clone() {
                Some(leader) => return self.ask_leader(leader),
                None => (RaftError::EPERM, format!("No leader at term {}.", self.hard.term)),
            },
            Part::Candidate { .. } => (RaftError::EPERM, "Invalid state for readIndex: STATE_CANDIDATE.".to_owned()),
        };
        for reader in std::mem::take(&mut self.reads.waiting) {
            self.answer_read(reader, Err(RaftError::new(code, message.clone())));
        }
    }

    fn start_round(&mut self) {
        if self.reads.current.is_some() {
            return;
        }
        let readers = std::mem::take(&mut self.reads.waiting);
        if self.is_broken(Flaw::StaleRead) {
            return readers.into_iter().for_each(|reader| self.answer_read(reader, Ok(self.commit)));
        }
        self.reads.rounds += 1;
        self.reads.current = Some(Round { index: self.commit, readers, confirmed: vec![self.me.clone()] });
        for peer in self.voters_but_me() {
            self.heartbeat(&peer);
        }
        self.finish_round();
    }

    /// Handles the answer to a heartbeat of this round.
    pub(super) fn confirm_reads(&mut self, peer: &PeerId, round: u64) {
        let rounds = self.reads.rounds;
        if let Some(current) = &mut self.reads.current
            && round >= rounds
            && !current.confirmed.contains(peer)
        {
            current.confirmed.push(peer.clone());
            self.finish_round();
        }
    }

    pub(super) fn finish_round(&mut self) {
        let configuration = self.log.configuration();
        let done = |round: &mut Round| configuration.is_majority(|peer| round.confirmed.contains(peer));
        let Some(round) = self.reads.current.take_if(done) else { return };
        for reader in round.readers {
            self.answer_read(reader, Ok(round.index));
        }
        self.serve_reads();
    }

    fn ask_leader(&mut self, leader: PeerId) {
        if self.reads.asked.is_some() {
            return;
        }
        self.reads.asked = Some(std::mem::take(&mut self.reads.waiting));
        let outgoing = Outgoing { to: leader, sent_ms: self.now_ms, purpose: Purpose::ReadIndex };
        let request = Request::ReadIndex { from: self.me.clone() };
        self.call(outgoing, request, 0, self.options.timing.call_timeout_ms);
    }

    pub(super) fn on_read_index_answer(&mut self, answer: Result<Response, NoAnswer>) {
        let result = match answer {
            Ok(Response::ReadIndex { index }) => Ok(index),
            Ok(Response::Error(error)) => Err(error),
            Ok(_) => Err(RaftError::new(RaftError::EINVAL, "the leader's response is invalid")),
            Err(NoAnswer) => Err(RaftError::new(RaftError::ERAFTTIMEDOUT, "the leader did not respond")),
        };
        for reader in self.reads.asked.take().unwrap_or_default() {
            self.answer_read(reader, result.clone());
        }
        self.serve_reads();
    }

    /// Fails all pending reads after a change of leader.
    pub(super) fn fail_reads(&mut self, why: &str) {
        let current = self.reads.current.take().map(|round| round.readers);
        let asked = self.reads.asked.take();
        let waiting = std::mem::take(&mut self.reads.waiting);
        for reader in current.into_iter().chain(asked).flatten().chain(waiting) {
            self.answer_read(reader, Err(RaftError::new(RaftError::EPERM, format!("No leader any more: {why}."))));
        }
    }

    fn answer_read(&mut self, reader: Reader, result: Result<Index, RaftError>) {
        match (reader, result) {
            (Reader::Here(token), result) => self.out.push(Output::Read(token, result)),
            (Reader::Peer(call), Ok(index)) => self.reply(call, Response::ReadIndex { index }),
            (Reader::Peer(call), Err(error)) => self.reply(call, Response::Error(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::memory::MemoryStore;
    use super::super::message::{AppendKind, Input, MembershipChange};
    use super::super::options::{Options, Timing};
    use super::super::script::Script;
    use super::*;

    #[test]
    fn a_read_ends_when_the_voter_that_it_waits_for_has_left() {
        const READ_MS: u64 = 10_000;
        const CHANGE_MS: u64 = READ_MS + 100;
        let peers = [1, 2, 3, 4].map(|number| PeerId::parse(&format!("h:{number}")).unwrap());
        let (store, voters) = (MemoryStore::default(), Configuration::of(peers.clone()));
        let member = Member::load(peers[0].clone(), Options::default(), voters, 1, 0, &store).unwrap();
        let mut script = Script::new(member, store, Timing::FAST);
        script.at(READ_MS, Input::Read(1));
        script.at(CHANGE_MS, Input::ChangePeers(2, MembershipChange::Remove(peers[3].clone())));
        for now_ms in (0..CHANGE_MS + 1_000).step_by(10) {
            for output in script.step(now_ms) {
                match output {
                    Output::Call { id, to, request, .. } => {
                        let answer = match request {
                            Request::Vote(_) => Ok(Response::Vote { term: 0, granted: true }),
                            // Two voters stop. They still take the entries of the change.
                            Request::Append(it)
                                if it.kind == AppendKind::Heartbeat && to != peers[1] && now_ms >= READ_MS =>
                            {
                                Err(NoAnswer)
                            }
                            _ => Ok(Response::Append { term: 1, success: true, last_log_index: None }),
                        };
                        script.at(now_ms, Input::Answer(id, answer));
                    }
                    Output::Read(_, read) => {
                        return assert!(read.is_ok() && now_ms > CHANGE_MS, "{read:?} at {now_ms} ms");
                    }
                    _ => {}
                }
            }
        }
        panic!("the read still waits");
    }
}
