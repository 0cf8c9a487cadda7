//! Running members with real threads and real gRPC on loopback, but with stores in memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tandem_test_support::wait::{PATIENCE, eventually, eventually_ok, within};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::compaction;
use super::network::{Network, Readers};
use super::{GroupOptions, NotDone, Parts, RaftGroup};
use crate::core::memory::MemoryStore;
use crate::core::message::{
    AppendKind, AppendRequest, LogId, MembershipChange, NoAnswer, RaftError, Request, Response as Answer, Role,
};
use crate::core::options::{Options, Timing};
use crate::core::store::{Applied, ApplyError, Chunk, Incoming, Snapshots, StateMachine, Store as _, StoreError};
use crate::core::{Configuration, Entry, Index, Payload, PeerId, SnapshotMeta};
use crate::snapshot::meta::FilesMeta;
use crate::transport::client::RaftClient;
use crate::transport::peers::Peers;
use crate::transport::server::{Admission, Application, ApplicationCall, RaftServer};

const GROUP: &str = "g";
const FILE: &str = "lines";

/// Long timeouts, so that a busy machine does not cause elections.
const PATIENT: Timing = Timing {
    election_ms: 1_500,
    election_spread_ms: 500,
    lease_ms: 1_350,
    heartbeat_timeout_ms: 1_000,
    ..Timing::FAST
};

type Lines = Vec<Bytes>;

/// Snapshots in memory: the lines up to each index.
#[derive(Default)]
struct MemorySnapshots {
    all: Mutex<BTreeMap<Index, (SnapshotMeta, Vec<u8>)>>,
}

struct Receiving {
    to: Arc<MemorySnapshots>,
    bytes: Vec<u8>,
}

impl Incoming for Receiving {
    fn write(&mut self, file: &str, data: &[u8]) -> Result<(), StoreError> {
        assert_eq!(file, FILE);
        self.bytes.extend_from_slice(data);
        Ok(())
    }

    fn finish(self: Box<Self>, meta_file: &[u8]) -> Result<SnapshotMeta, StoreError> {
        let meta = FilesMeta::from_wire(meta_file).unwrap().snapshot()?;
        self.to.all.lock().insert(meta.last_included_index, (meta.clone(), self.bytes));
        Ok(meta)
    }
}

struct Shared(Arc<MemorySnapshots>);

impl Snapshots for Shared {
    fn latest(&self) -> Result<Option<SnapshotMeta>, StoreError> {
        Ok(self.0.all.lock().values().next_back().map(|(meta, _)| meta.clone()))
    }

    fn read(&self, index: Index, file: &str, offset: u64, count: usize) -> Result<Option<Chunk>, StoreError> {
        let all = self.0.all.lock();
        let Some((meta, bytes)) = all.get(&index) else { return Ok(None) };
        let meta = FilesMeta::new(meta, &[(FILE, "0")]).to_wire();
        let bytes = if file == FILE { bytes } else { &meta };
        let start = usize::try_from(offset).unwrap().min(bytes.len());
        // Small parts, so that a file needs several.
        let end = (start + count.min(100)).min(bytes.len());
        Ok(Some(Chunk { data: Bytes::copy_from_slice(&bytes[start..end]), eof: end == bytes.len() }))
    }

    fn receive(&self) -> Result<Box<dyn Incoming>, StoreError> {
        Ok(Box::new(Receiving { to: Arc::clone(&self.0), bytes: Vec::new() }))
    }
}

/// A state machine that stores all commands as lines.
struct Machine {
    lines: Arc<Mutex<Lines>>,
    snapshots: Arc<MemorySnapshots>,
}

impl StateMachine for Machine {
    fn apply(&mut self, index: Index, data: &Bytes) -> Result<Applied, ApplyError> {
        assert_ne!(data.as_ref(), b"panic", "on purpose");
        if data.as_ref() == b"poison" {
            return Err(ApplyError { index, reason: "it is poison".to_owned() });
        }
        self.lines.lock().push(data.clone());
        Ok(Applied { success: true, ..Applied::default() })
    }

    fn save(&mut self, meta: &SnapshotMeta) -> Result<(), StoreError> {
        let bytes = self.lines.lock().join(&b'\n');
        self.snapshots.all.lock().insert(meta.last_included_index, (meta.clone(), bytes));
        Ok(())
    }

    fn load(&mut self) -> Result<Option<SnapshotMeta>, StoreError> {
        let latest = self.snapshots.all.lock().values().next_back().cloned();
        let (meta, bytes) = latest.unzip();
        let bytes = bytes.unwrap_or_default();
        let lines = bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        *self.lines.lock() = lines.map(Bytes::copy_from_slice).collect();
        Ok(meta)
    }
}

/// Admits all callers, but only leaders of the group.
struct Everybody;

impl Admission for Everybody {
    fn admits(&self, _: std::net::IpAddr) -> bool {
        true
    }

    fn knows(&self, _: &PeerId) -> bool {
        false
    }
}

/// An application without calls of its own.
pub(crate) struct NoCalls;

impl Application for NoCalls {
    fn call(&self, _: &str, _: Bytes) -> Option<ApplicationCall> {
        None
    }
}

/// Serves connections until `stop`. Returns their running count.
pub(crate) fn serve(server: Arc<RaftServer>, listener: TcpListener, stop: CancellationToken) -> Arc<AtomicUsize> {
    let connections = Arc::new(AtomicUsize::new(0));
    let accepted = Arc::clone(&connections);
    tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
        while let Ok((stream, peer)) = listener.accept().await {
            accepted.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(server.connection(stream, peer, stop.clone()));
        }
    }));
    connections
}

/// The data that survives a restart.
#[derive(Default)]
struct Disk {
    store: Arc<MemoryStore>,
    snapshots: Arc<MemorySnapshots>,
}

pub(crate) struct TestNode {
    pub(crate) group: Arc<RaftGroup>,
    pub(crate) connections: Arc<AtomicUsize>,
    lines: Arc<Mutex<Lines>>,
    disk: Disk,
    stop: CancellationToken,
}

impl Drop for TestNode {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

fn start(listener: TcpListener, initial: &Configuration, disk: Disk) -> TestNode {
    let network = Peers::new(Arc::new(RaftClient::default()));
    start_over(Arc::new(network), listener, initial, disk)
}

fn start_over(network: Arc<dyn Network>, listener: TcpListener, initial: &Configuration, disk: Disk) -> TestNode {
    let me = PeerId::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let (lines, readers) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Readers::default()));
    let options = GroupOptions {
        group: GROUP.to_owned(),
        me,
        initial: initial.clone(),
        options: Options { timing: PATIENT, ..Options::default() },
        snapshot_interval: None,
    };
    let parts = Parts {
        store: Arc::clone(&disk.store) as _,
        snapshots: Arc::new(Shared(Arc::clone(&disk.snapshots))),
        machine: Box::new(Machine { lines: Arc::clone(&lines), snapshots: Arc::clone(&disk.snapshots) }),
        network,
        readers: Arc::clone(&readers),
    };
    let group = Arc::new(RaftGroup::start(options, parts).unwrap());
    let server = Arc::new(RaftServer::new([Arc::clone(&group)], readers, Arc::new(NoCalls), Arc::new(Everybody)));
    let stop = CancellationToken::new();
    TestNode { group, connections: serve(server, listener, stop.clone()), lines, disk, stop }
}

impl TestNode {
    async fn restart(self, initial: &Configuration, wiped: bool) -> TestNode {
        let at = self.group.me().to_string();
        self.group.stop().await;
        self.stop.cancel();
        let disk = if wiped {
            Disk::default()
        } else {
            Disk { store: Arc::clone(&self.disk.store), snapshots: Arc::clone(&self.disk.snapshots) }
        };
        drop(self);
        start(bind(&at).await, initial, disk)
    }

    fn leads(&self) -> bool {
        self.group.status().role == Role::Leader
    }
}

async fn bind(at: &str) -> TcpListener {
    eventually_ok(PATIENCE, async || TcpListener::bind(at).await).await
}

pub(crate) async fn cluster(count: usize) -> (Vec<TestNode>, Configuration) {
    let mut listeners = Vec::new();
    for _ in 0..count {
        listeners.push(bind("127.0.0.1:0").await);
    }
    let peer = |listener: &TcpListener| PeerId::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let initial = Configuration::of(listeners.iter().map(peer));
    let nodes = listeners.into_iter().map(|listener| start(listener, &initial, Disk::default()));
    (nodes.collect(), initial)
}

/// Waits for a leader that can write, and returns its position.
pub(crate) async fn leader(nodes: &[TestNode]) -> usize {
    eventually("one leads", async || nodes.iter().any(TestNode::leads)).await;
    nodes.iter().position(TestNode::leads).unwrap_or_default()
}

/// Proposes to the current leader until the line is committed.
async fn write(nodes: &[&TestNode], line: &str) {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        for node in nodes.iter().filter(|node| node.leads()) {
            match node.group.propose(Bytes::copy_from_slice(line.as_bytes())).await {
                Ok((_, applied)) => {
                    assert!(applied.success);
                    return;
                }
                Err(error) => println!("{line}: {error}"),
            }
        }
        assert!(Instant::now() < deadline, "nobody took {line}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn has(node: &TestNode, line: &str) -> bool {
    node.lines.lock().iter().any(|it| it == line.as_bytes())
}

#[tokio::test(flavor = "multi_thread")]
async fn three_members_commit_elect_transfer_and_restart() {
    let (mut nodes, initial) = cluster(3).await;
    let first = leader(&nodes).await;
    write(&nodes.iter().collect::<Vec<_>>(), "a").await;
    // A read at a follower waits until the write is applied there.
    let follower = (first + 1) % 3;
    eventually("the follower knows the leader", async || nodes[follower].group.status().leader.is_some()).await;
    nodes[follower].group.read().await.unwrap();
    assert!(has(&nodes[follower], "a") || leader(&nodes).await == follower);
    let refused = nodes[follower].group.propose(Bytes::from_static(b"b")).await;
    assert!(matches!(refused, Err(NotDone::Refused(_))), "{refused:?}");

    let to = nodes[follower].group.me().clone();
    let from = leader(&nodes).await;
    nodes[from].group.transfer(Some(to)).await.unwrap();
    eventually("the follower leads", async || nodes[follower].leads()).await;
    write(&nodes.iter().collect::<Vec<_>>(), "c").await;

    // The member is stopped and the others continue. After its return it receives the missing entries.
    let gone = nodes.remove(leader(&nodes).await);
    let at = gone.group.me().clone();
    gone.group.stop().await;
    eventually("another leads", async || nodes.iter().any(TestNode::leads)).await;
    write(&nodes.iter().collect::<Vec<_>>(), "d").await;
    let back = gone.restart(&initial, false).await;
    assert_eq!(*back.group.me(), at);
    eventually("it has all", async || has(&back, "a") && has(&back, "c") && has(&back, "d")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_a_leader_is_noticed_before_its_heartbeats_are_missed() {
    let (mut nodes, _) = cluster(3).await;
    let gone = nodes.remove(leader(&nodes).await);
    let (was, slow) = (gone.group.me().clone(), Timing { election_ms: 60_000, ..PATIENT });
    eventually("the others follow", async || {
        nodes.iter().all(|node| node.group.status().leader.as_ref() == Some(&was))
    })
    .await;
    nodes.iter().for_each(|node| node.group.set_timing(slow));
    drop(gone);
    within("the others notice", Duration::from_secs(30), || {
        nodes.iter().all(|node| node.group.status().leader.as_ref() != Some(&was))
    })
    .await;
}

/// Leaves votes for one peer without an answer, as before its connection is ready, and counts them.
struct Connecting {
    peers: Peers,
    to: PeerId,
    waiting: Arc<()>,
    asked: AtomicUsize,
}

impl Network for Connecting {
    fn call(
        &self,
        group: &str,
        to: &PeerId,
        request: Request,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Answer, NoAnswer>> {
        if *to == self.to && matches!(request, Request::Vote(_)) {
            self.asked.fetch_add(1, Ordering::Relaxed);
            let waits = Arc::clone(&self.waiting);
            return Box::pin(async move {
                std::future::pending::<()>().await;
                drop(waits);
                Err(NoAnswer)
            });
        }
        self.peers.call(group, to, request, timeout)
    }

    fn read_file(
        &self,
        uri: &str,
        file: &str,
        offset: u64,
        count: usize,
    ) -> BoxFuture<'static, Result<Chunk, RaftError>> {
        self.peers.read_file(uri, file, offset, count)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn vote_requests_end_with_the_election() {
    let (listeners, absent) = ([bind("127.0.0.1:0").await, bind("127.0.0.1:0").await], bind("127.0.0.1:0").await);
    let peer = |listener: &TcpListener| PeerId::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let initial = Configuration::of(listeners.iter().chain([&absent]).map(peer));
    let waiting = Arc::new(());
    let peers = Peers::new(Arc::new(RaftClient::default()));
    let (to, asked) = (peer(&absent), AtomicUsize::new(0));
    let network = Arc::new(Connecting { peers, to, waiting: Arc::clone(&waiting), asked });
    let nodes = listeners.map(|listener| start_over(Arc::clone(&network) as _, listener, &initial, Disk::default()));
    leader(&nodes).await;
    write(&nodes.iter().collect::<Vec<_>>(), "a").await;
    assert!(network.asked.load(Ordering::Relaxed) >= 2, "for a pre-vote and a vote");
    eventually("nothing waits any more", async || Arc::strong_count(&waiting) == 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_member_is_restored_by_a_snapshot() {
    let (mut nodes, initial) = cluster(3).await;
    leader(&nodes).await;
    for line in 0..50 {
        write(&nodes.iter().collect::<Vec<_>>(), &format!("line {line}")).await;
        // The log keeps the entries back to the previous snapshot.
        if line == 20 || line == 40 {
            for node in &nodes {
                node.group.snapshot().await.unwrap();
            }
        }
    }
    let follower = (leader(&nodes).await + 1) % 3;
    let wiped = nodes.remove(follower);
    let wiped = wiped.restart(&initial, true).await;
    eventually("it has all", async || (0..50).all(|line| has(&wiped, &format!("line {line}")))).await;
    assert!(wiped.disk.snapshots.all.lock().len() == 1, "it got a snapshot");
    assert_eq!(wiped.lines.lock().len(), 50);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_names_a_snapshot_when_it_is_acknowledged() {
    let (nodes, _) = cluster(1).await;
    let node = &nodes[leader(&nodes).await];
    for _ in 0..200 {
        write(&[node], "line").await;
        node.group.snapshot().await.unwrap();
        let stored = node.disk.store.load().unwrap();
        assert_eq!(stored.snapshot.last_included_index, stored.last_index);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_of_few_large_entries_is_compacted() {
    let (nodes, _) = cluster(1).await;
    leader(&nodes).await;
    let line = "x".repeat(1024 * 1024);
    for _ in 0..compaction::BYTES / line.len() {
        write(&[&nodes[0]], &line).await;
    }
    eventually("a snapshot was made", async || !nodes[0].disk.snapshots.all.lock().is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_come_and_go() {
    let (nodes, initial) = cluster(1).await;
    leader(&nodes).await;
    write(&[&nodes[0]], "a").await;
    let listener = bind("127.0.0.1:0").await;
    let peer = PeerId::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let new = start(listener, &initial, Disk::default());
    nodes[0].group.change_peers(MembershipChange::Add(peer.clone())).await.unwrap();
    eventually("it has the log and votes", async || has(&new, "a") && new.group.status().configuration.contains(&peer))
        .await;
    nodes[0].group.change_peers(MembershipChange::Remove(nodes[0].group.me().clone())).await.unwrap();
    eventually("the new one leads alone", async || new.leads()).await;
    write(&[&new], "b").await;
    assert!(has(&new, "b"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_without_majority_is_never_acknowledged() {
    let (mut nodes, _) = cluster(3).await;
    let first = leader(&nodes).await;
    write(&nodes.iter().collect::<Vec<_>>(), "a").await;
    let leading = nodes.swap_remove(leader(&nodes).await);
    assert!(first < 3);
    for node in nodes.drain(..) {
        node.group.stop().await;
    }
    let outcome = tokio::time::timeout(Duration::from_secs(20), leading.group.propose(Bytes::from_static(b"b"))).await;
    let outcome = outcome.expect("an answer soon after it steps down");
    assert!(matches!(outcome, Err(NotDone::Unknown(_) | NotDone::Refused(_))), "{outcome:?}");
    assert!(leading.group.read().await.is_err());
    assert!(!has(&leading, "b"));
}

/// Peers that grant every vote and acknowledge no entry.
struct OnlyVoting;

impl Network for OnlyVoting {
    fn call(&self, _: &str, _: &PeerId, request: Request, _: Duration) -> BoxFuture<'static, Result<Answer, NoAnswer>> {
        Box::pin(std::future::ready(match request {
            Request::Vote(vote) => Ok(Answer::Vote { term: vote.term - u64::from(vote.pre_vote), granted: true }),
            _ => Err(NoAnswer),
        }))
    }

    fn read_file(&self, _: &str, _: &str, _: u64, _: usize) -> BoxFuture<'static, Result<Chunk, RaftError>> {
        unreachable!("no peer offers a snapshot")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_decides_the_proposals_of_a_leader_that_stepped_down() {
    let listeners = [bind("127.0.0.1:0").await, bind("127.0.0.1:0").await];
    let [me, next] = listeners.each_ref().map(|it| PeerId::parse(&it.local_addr().unwrap().to_string()).unwrap());
    let [listener, _of_next] = listeners;
    let node = start_over(Arc::new(OnlyVoting), listener, &Configuration::of([me, next.clone()]), Disk::default());
    node.group.set_timing(Timing { lease_ms: u64::MAX, ..PATIENT });
    eventually("it leads", async || node.leads()).await;
    // Entry 1 is the configuration. The next leader has only the first proposal after it.
    let take_over = async {
        eventually("the proposals are in the log", async || node.disk.store.load().unwrap().last_index == 4).await;
        let prev = LogId { term: node.group.status().term, index: 2 };
        let term = prev.term + 1;
        let entries = vec![Entry { index: 3, term, payload: Payload::NoOp }];
        let append = AppendRequest { from: next, term, prev, entries, committed: 3, kind: AppendKind::Entries };
        node.group.request(Request::Append(append)).await
    };
    let proposals = ["kept", "replaced", "cut off"].map(|line| node.group.propose(line.into()));
    let (outcomes, _) = tokio::join!(futures::future::join_all(proposals), take_over);
    assert!(matches!(outcomes[..], [Ok((2, _)), Err(NotDone::Refused(_)), Err(NotDone::Refused(_))]), "{outcomes:?}");
    assert_eq!(*node.lines.lock(), ["kept"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_command_stops_the_member() {
    let (nodes, _) = cluster(1).await;
    leader(&nodes).await;
    let outcome = nodes[0].group.propose(Bytes::from_static(b"poison")).await;
    assert!(matches!(outcome, Err(NotDone::Unknown(_))), "{outcome:?}");
    eventually("it says why", async || nodes[0].group.failure().is_some_and(|why| why.contains("it is poison"))).await;
    assert!(!nodes[0].leads());
    let panicked = tokio::time::timeout(Duration::from_millis(100), nodes[0].group.panicked()).await;
    assert!(panicked.is_err(), "the node goes on without it");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thread_that_panics_is_noticed() {
    let (nodes, _) = cluster(1).await;
    leader(&nodes).await;
    let outcome = nodes[0].group.propose(Bytes::from_static(b"panic")).await;
    assert!(matches!(outcome, Err(NotDone::Unknown(_))), "{outcome:?}");
    tokio::time::timeout(Duration::from_secs(10), nodes[0].group.panicked()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_disk_is_full_for_a_while_acknowledges_nothing_and_comes_back() {
    let (nodes, _) = cluster(3).await;
    let all: Vec<&TestNode> = nodes.iter().collect();
    write(&all, "a").await;
    let full = leader(&nodes).await;
    nodes[full].disk.store.full.store(true, Ordering::Relaxed);
    // The others may commit the entry, but this member cannot apply it.
    let proposed = nodes[full].group.propose(Bytes::from_static(b"b"));
    let early = tokio::time::timeout(Duration::from_millis(300), proposed).await;
    assert!(!matches!(early, Ok(Ok(_))) && !has(&nodes[full], "b"), "{early:?}");
    // The others continue under another leader.
    let others: Vec<&TestNode> = nodes.iter().filter(|node| node.group.me() != nodes[full].group.me()).collect();
    eventually("another leads", async || others.iter().any(|node| node.leads())).await;
    write(&others, "c").await;
    assert!(!has(&nodes[full], "c") && nodes[full].group.failure().is_none());
    nodes[full].disk.store.full.store(false, Ordering::Relaxed);
    eventually("it has all", async || has(&nodes[full], "c")).await;
    // The copies of the member count again.
    let (gone, left) = others.split_first().unwrap();
    gone.group.stop().await;
    write(&[left[0], &nodes[full]], "d").await;
    eventually("both have it", async || has(left[0], "d") && has(&nodes[full], "d")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_alone_waits_for_its_disk() {
    let (nodes, _) = cluster(1).await;
    leader(&nodes).await;
    nodes[0].disk.store.full.store(true, Ordering::Relaxed);
    let proposed = nodes[0].group.propose(Bytes::from_static(b"a"));
    let early = tokio::time::timeout(Duration::from_millis(300), proposed).await;
    assert!(!matches!(early, Ok(Ok(_))) && !has(&nodes[0], "a"), "{early:?}");
    nodes[0].disk.store.full.store(false, Ordering::Relaxed);
    write(&[&nodes[0]], "b").await;
}
