//! The Raft group of a world: one log, which the real writer and state machine of each node use. Consensus itself is simulated
//! in `raft/core`. Here, a node leads while it exchanges calls with a majority, and the others follow while they reach it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_persistent::before_jraft::Blocked;
use tandem_persistent::messages::{Forwarded, WriteRequest};
use tandem_persistent::state::{NamingData, NamingState};
use tandem_persistent::writer::{Consensus, Writer};
use tandem_raft::core::message::{RaftError, Role, Status};
use tandem_raft::core::store::{Applied, StateMachine as _};
use tandem_raft::driver::NotDone;
use tandem_raft::format::Format;
use tandem_raft::snapshot::Archive;
use tandem_raft::{Index, PeerId};
use tokio::sync::watch;
use tokio::time::sleep;

use super::network::{Host, Network, address, index};

/// Time between two rounds of elections and replication.
const ROUND: Duration = Duration::from_millis(200);

pub(super) struct Raft {
    network: Arc<Network>,
    nodes: usize,
    /// What the committed entries make of an empty node.
    pub(super) committed: Arc<Registry>,
    state: Mutex<State>,
}

struct State {
    log: Vec<Bytes>,
    committed: NamingState,
    leader: Option<usize>,
    term: u64,
    members: BTreeMap<usize, Member>,
}

struct Member {
    machine: NamingState,
    applied: watch::Sender<Index>,
    writer: Arc<Writer>,
}

fn machine(registry: &Arc<Registry>, switches: &Arc<Switches>) -> (Arc<NamingData>, NamingState) {
    let data = Arc::new(NamingData::new(Arc::clone(registry), Arc::clone(switches)));
    (Arc::clone(&data), NamingState::new(data, Arc::new(Archive::at("/nowhere"))))
}

impl Raft {
    pub(super) fn new(network: &Arc<Network>, nodes: usize) -> Arc<Self> {
        let committed = Arc::new(Registry::new());
        let (_, machine) = machine(&committed, &Arc::new(Switches::default()));
        let state = State { log: Vec::new(), committed: machine, leader: None, term: 0, members: BTreeMap::new() };
        Arc::new(Raft { network: Arc::clone(network), nodes, committed, state: state.into() })
    }

    /// Gives a starting node the log.
    pub(super) fn join(self: &Arc<Self>, at: usize, host: &Host) {
        let (registry, switches) = (&host.node.registry, &host.node.switches);
        let ((data, machine), consensus) =
            (machine(registry, switches), Arc::new(Seat { raft: Arc::downgrade(self), at }));
        let writer = Arc::new(Writer::new(consensus, data, Arc::clone(registry), Arc::clone(switches)));
        host.node.members.note_voters(self.nodes);
        host.node.naming.write_through(Arc::clone(&writer));
        let mut state = self.state.lock();
        state.leader = state.leader.filter(|leader| *leader != at);
        state.members.insert(at, Member { machine, applied: watch::Sender::new(0), writer });
        state.catch_up(at, host);
    }

    /// Elects and replicates for ever.
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            sleep(ROUND).await;
            let mut state = self.state.lock();
            match state.leader {
                Some(leader) if !self.has_quorum(leader) => state.leader = None,
                Some(leader) => {
                    for at in (0..self.nodes).filter(|at| self.are_linked(leader, *at)) {
                        state.catch_up(at, &self.network.host(at).unwrap());
                    }
                }
                None => {
                    let first = self.network.random(0..self.nodes);
                    state.leader = (0..self.nodes).map(|at| (first + at) % self.nodes).find(|at| self.has_quorum(*at));
                    state.term += 1;
                }
            }
        }
    }

    /// Whether a node has applied every committed entry.
    pub(super) fn is_current(&self, at: usize) -> bool {
        let state = self.state.lock();
        *state.members[&at].applied.borrow() == state.log.len() as Index
    }

    fn are_linked(&self, one: usize, other: usize) -> bool {
        let runs = |at| self.network.host(at).is_some_and(|host| !host.process.is_paused());
        runs(one) && runs(other) && !self.network.is_raft_cut(one, other)
    }

    fn has_quorum(&self, at: usize) -> bool {
        (0..self.nodes).filter(|other| self.are_linked(at, *other)).count() * 2 > self.nodes
    }

    /// The leader, if its calls reach this node.
    fn leader_of(&self, at: usize) -> Option<usize> {
        let leader = self.state.lock().leader;
        leader.filter(|leader| self.are_linked(*leader, at))
    }

    async fn travel(&self) {
        sleep(Duration::from_millis(self.network.random(1..50))).await;
    }
}

impl State {
    fn catch_up(&mut self, at: usize, host: &Host) -> Applied {
        let (Member { machine, applied, .. }, mut last) = (self.members.get_mut(&at).unwrap(), Applied::default());
        let known = *applied.borrow() as usize;
        for (position, entry) in self.log.iter().enumerate().skip(known) {
            last = host.process.within(|| machine.apply(position as Index + 1, entry)).unwrap();
        }
        applied.send_if_modified(|applied| std::mem::replace(applied, self.log.len() as Index) != *applied);
        last
    }
}

/// The group as one node uses it.
#[derive(Debug)]
struct Seat {
    raft: Weak<Raft>,
    at: usize,
}

impl Seat {
    fn raft(&self) -> Arc<Raft> {
        self.raft.upgrade().unwrap()
    }
}

impl Consensus for Seat {
    fn status(&self) -> Status {
        let (leader, term) = (self.raft().leader_of(self.at), self.raft().state.lock().term);
        let role = if leader == Some(self.at) { Role::Leader } else { Role::Follower };
        Status { role, term, leader: leader.and_then(|at| PeerId::parse(&address(at))), ..Status::default() }
    }

    fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<(Index, Applied), NotDone>> {
        Box::pin(async move {
            let raft = self.raft();
            raft.travel().await;
            let host = raft
                .network
                .host(self.at)
                .filter(|_| raft.leader_of(self.at) == Some(self.at) && raft.has_quorum(self.at));
            let host = host.ok_or_else(|| NotDone::Unknown("the leader has lost its quorum".to_owned()))?;
            let mut state = raft.state.lock();
            state.log.push(command.clone());
            let index = state.log.len() as Index;
            state.committed.apply(index, &command).unwrap();
            raft.network.record(|| format!("node {} commits entry {index}", self.at));
            Ok((index, state.catch_up(self.at, &host)))
        })
    }

    fn read(&self) -> BoxFuture<'_, Result<(), RaftError>> {
        Box::pin(async {
            let raft = self.raft();
            raft.travel().await;
            raft.leader_of(self.at).ok_or_else(|| RaftError::new(RaftError::EAGAIN, "no leader"))?;
            let index = raft.state.lock().log.len() as Index;
            self.applied(index).await;
            Ok(())
        })
    }

    fn applied(&self, index: Index) -> BoxFuture<'_, ()> {
        let mut applied = self.raft().state.lock().members[&self.at].applied.subscribe();
        Box::pin(async move { drop(applied.wait_for(|applied| *applied >= index).await) })
    }

    fn forward(&self, to: &PeerId, request: WriteRequest) -> BoxFuture<'_, Forwarded> {
        let (raft, to) = (self.raft(), index(to.as_str()).unwrap());
        Box::pin(async move {
            raft.travel().await;
            let Some(host) = raft.network.host(to).filter(|_| raft.are_linked(self.at, to)) else {
                return Forwarded::NotSent("no connection".to_owned());
            };
            let writer = Arc::clone(&raft.state.lock().members[&to].writer);
            let answer = tokio::spawn(host.process.run(async move { writer.on_write(request).await })).await;
            match raft.are_linked(self.at, to) {
                true => Forwarded::Answered(answer.unwrap()),
                false => Forwarded::Unknown("the connection broke".to_owned()),
            }
        })
    }

    fn is_tandem(&self, _: &PeerId) -> bool {
        true
    }

    fn all_may_be_tandem(&self) -> bool {
        true
    }

    fn takes(&self, _: Format) -> bool {
        true
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn blocked(&self) -> Option<Blocked> {
        None
    }
}
