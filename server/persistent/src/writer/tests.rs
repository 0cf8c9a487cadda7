//! Several nodes that share one log. The tests assume that consensus itself works.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures::FutureExt as _;
use tandem_database::transaction::Transaction;
use tandem_database::{DatabaseError, Journal, sql};
use tandem_naming::datum::keys::{list_key, meta_key};
use tandem_naming::model::{Instance, Metadata, OverrideRecord, Selector};
use tandem_naming::write::consistency::Consistency;
use tandem_naming::write::instances;
use tandem_naming::write::services::{self, Settings};
use tandem_raft::core::store::StateMachine as _;
use tandem_raft::snapshot::Archive;
use tokio::sync::watch;

use super::*;
use crate::messages::{ReadRequest, Response};
use crate::state::NamingState;

/// Time that a follower takes to apply an entry.
const LAG: Duration = Duration::from_millis(15);

struct Node {
    machine: Mutex<NamingState>,
    data: Arc<NamingData>,
    registry: Arc<Registry>,
    consistency: Consistency,
    writer: OnceLock<Arc<Writer>>,
    applied: watch::Sender<Index>,
    _folder: tempfile::TempDir,
}

#[derive(Default)]
struct World {
    nodes: OnceLock<Vec<Node>>,
    /// Index of the leader. An index beyond the nodes means that there is no leader.
    leader: AtomicUsize,
    log: Mutex<Vec<Bytes>>,
    /// Why writes are not accepted.
    blocked: Mutex<Option<Blocked>>,
    /// Whether the leader is an official node.
    official: AtomicBool,
    /// Whether a member has data format 3.
    has_older_member: AtomicBool,
    /// Number of proposals that are committed without an answer.
    lost_answers: AtomicUsize,
    reads: AtomicUsize,
}

struct View {
    world: Arc<World>,
    me: usize,
}

impl std::fmt::Debug for View {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "node {}", self.me)
    }
}

fn peer(at: usize) -> PeerId {
    PeerId::parse(&format!("127.0.0.1:{}", 7001 + at)).unwrap()
}

impl World {
    fn node(&self, at: usize) -> &Node {
        &self.nodes.get().unwrap()[at]
    }

    fn leader(&self) -> usize {
        self.leader.load(Ordering::SeqCst)
    }

    fn apply(&self, at: usize, index: Index) {
        let node = self.node(at);
        let mut machine = node.machine.lock();
        let from = *node.applied.borrow();
        let mut last = Applied::default();
        for (offset, data) in self.log.lock().iter().enumerate().skip(from as usize).take((index - from) as usize) {
            last = machine.apply(offset as u64 + 1, data).unwrap();
        }
        let _ = last;
        node.applied.send_replace(index.max(from));
    }

    fn append(self: &Arc<Self>, data: Bytes) -> Index {
        let index = {
            let mut log = self.log.lock();
            log.push(data);
            log.len() as u64
        };
        self.apply(self.leader(), index);
        let world = Arc::clone(self);
        tokio::spawn(async move {
            tokio::time::sleep(LAG).await;
            for at in 0..world.nodes.get().unwrap().len() {
                if *world.node(at).applied.borrow() < index {
                    world.apply(at, index);
                }
            }
        });
        index
    }
}

impl Consensus for View {
    fn status(&self) -> Status {
        let leader = self.world.leader();
        Status {
            role: if leader == self.me { Role::Leader } else { Role::Follower },
            term: 1,
            leader: (leader < 3).then(|| peer(leader)),
            ..Status::default()
        }
    }

    fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<(Index, Applied), NotDone>> {
        async move {
            tokio::time::sleep(Duration::from_millis(2)).await;
            if self.world.leader() != self.me {
                return Err(NotDone::Refused(RaftError::new(RaftError::EPERM, "not the leader")));
            }
            let index = self.world.append(command);
            let lost = self.world.lost_answers.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |n| n.checked_sub(1));
            match lost {
                Ok(_) => Err(NotDone::Unknown("leadership was lost".to_owned())),
                Err(_) => Ok((index, Applied { success: true, ..Applied::default() })),
            }
        }
        .boxed()
    }

    fn read(&self) -> BoxFuture<'_, Result<(), RaftError>> {
        self.world.reads.fetch_add(1, Ordering::SeqCst);
        async move {
            if self.world.leader() > 2 {
                return Err(RaftError::new(RaftError::EAGAIN, "no leader"));
            }
            let index = self.world.log.lock().len() as u64;
            self.applied(index).await;
            Ok(())
        }
        .boxed()
    }

    fn applied(&self, index: Index) -> BoxFuture<'_, ()> {
        let mut applied = self.world.node(self.me).applied.subscribe();
        async move { drop(applied.wait_for(|applied| *applied >= index).await) }.boxed()
    }

    fn forward(&self, to: &PeerId, request: WriteRequest) -> BoxFuture<'_, Forwarded> {
        let at = (0..3).find(|at| peer(*at) == *to).unwrap();
        let official = self.world.official.load(Ordering::SeqCst);
        async move {
            let mut request = request;
            if official {
                request.extend_info.clear();
            }
            let answer = self.world.node(at).writer.get().unwrap().on_write(request).await;
            Forwarded::Answered(answer)
        }
        .boxed()
    }

    fn all_may_be_tandem(&self) -> bool {
        !self.world.official.load(Ordering::SeqCst)
    }

    fn is_tandem(&self, _: &PeerId) -> bool {
        !self.world.official.load(Ordering::SeqCst)
    }

    fn takes(&self, format: Format) -> bool {
        format <= 3 || !self.world.has_older_member.load(Ordering::SeqCst)
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn blocked(&self) -> Option<Blocked> {
        self.world.blocked.lock().clone()
    }
}

fn world() -> Arc<World> {
    let world = Arc::new(World::default());
    let node = |me: usize| {
        let folder = tempfile::tempdir().unwrap();
        let (registry, switches) = (Arc::new(Registry::new()), Arc::new(Switches::default()));
        let data = Arc::new(NamingData::new(Arc::clone(&registry), Arc::clone(&switches)));
        let machine = NamingState::new(Arc::clone(&data), Arc::new(Archive::open(folder.path()).unwrap()));
        let consensus = Arc::new(View { world: Arc::clone(&world), me });
        let writer = Arc::new(Writer::new(consensus, Arc::clone(&data), Arc::clone(&registry), switches));
        let consistency = Consistency::default();
        consistency.join(Arc::clone(&writer) as _);
        Node {
            machine: Mutex::new(machine),
            data,
            registry,
            consistency,
            writer: OnceLock::from(writer),
            applied: watch::channel(0).0,
            _folder: folder,
        }
    };
    assert!(world.nodes.set((0..3).map(node).collect()).is_ok());
    world
}

fn id() -> ServiceId {
    ServiceId::new("public", "DEFAULT_GROUP@@s")
}

fn instance(ip: &str) -> Instance {
    Instance { ip: ip.into(), port: 80, ephemeral: false, ..Instance::default() }
}

impl Node {
    async fn register(&self, ip: &str) -> Result<(), NamingError> {
        let write = |registry: &Registry, consistency: &Consistency| {
            instances::register(registry, consistency, &id(), instance(ip))
        };
        self.consistency.write_persistent(&self.registry, &id(), Subject::Instances, write).await
    }

    async fn create(&self) -> Result<(), NamingError> {
        let write = |registry: &Registry, consistency: &Consistency| {
            let (metadata, selector) = (Metadata::default(), Selector::None);
            services::create(registry, consistency, &id(), Settings { protect_threshold: 0.5, metadata, selector })
        };
        self.consistency.write_persistent(&self.registry, &id(), Subject::Service, write).await
    }

    async fn delete(&self) -> Result<(), NamingError> {
        let write = |registry: &Registry, consistency: &Consistency| services::delete(registry, consistency, &id());
        self.consistency.write_persistent(&self.registry, &id(), Subject::Service, write).await
    }

    fn ips(&self) -> Vec<String> {
        let Some(service) = self.registry.get(&id()) else { return Vec::new() };
        let mut ips: Vec<String> = service.read().persistent.values().map(|one| one.ip.to_string()).collect();
        ips.sort();
        ips
    }
}

#[tokio::test(start_paused = true)]
async fn registrations_through_all_nodes_at_once_are_all_kept() {
    let world = world();
    let all = (0..60).map(|n| {
        let world = Arc::clone(&world);
        async move {
            let node = world.node(n % 3);
            let ip = format!("10.0.0.{n:02}");
            node.register(&ip).await.unwrap();
            assert!(node.ips().contains(&ip), "who wrote it sees it");
        }
    });
    futures::future::join_all(all).await;
    tokio::time::sleep(LAG * 2).await;
    assert!(world.log.lock().len() < 20, "those that wait are committed together");
    for at in 0..3 {
        assert_eq!(world.node(at).ips().len(), 60, "node {at}");
        assert_eq!(world.node(at).data.value(&list_key(&id())), world.node(0).data.value(&list_key(&id())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_request_does_not_cancel_others() {
    let world = world();
    let write = |at: usize, n: usize, patience: u64| {
        let world = Arc::clone(&world);
        async move {
            let ip = format!("10.0.0.{n:02}");
            let limit = Duration::from_micros(patience);
            (ip.clone(), tokio::time::timeout(limit, world.node(at).register(&ip)).await)
        }
    };
    // Some requests are cancelled while they lead a batch, some while they wait, and some while the write is in
    // progress.
    let all = (0..40).map(|n| write(n % 2, n, if n % 3 == 0 { 100_000_000 } else { 1_000 * (n as u64 % 5) }));
    let done = futures::future::join_all(all).await;
    let patient = done.iter().enumerate().filter(|(n, _)| n % 3 == 0);
    assert!(patient.clone().all(|(_, (_, result))| *result == Ok(Ok(()))), "{done:?}");
    tokio::time::sleep(LAG * 2).await;
    let ips = world.node(2).ips();
    assert!(done.iter().all(|(ip, result)| *result != Ok(Ok(())) || ips.contains(ip)), "{done:?}");
    // A refused write does not affect the others in its batch.
    let (bad, good) = tokio::join!(
        async {
            let refuse = |_: &Registry, _: &Consistency| Err::<(), _>(NamingError::illegal("no"));
            let node = world.node(0);
            node.consistency.write_persistent(&node.registry, &id(), Subject::Instances, refuse).await
        },
        write(0, 77, 100_000_000)
    );
    assert_eq!((bad, good.1), (Err(NamingError::illegal("no")), Ok(Ok(()))));
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_is_lost_does_not_make_a_write_fail() {
    let world = world();
    for at in [0, 1] {
        world.lost_answers.store(1, Ordering::SeqCst);
        world.node(at).create().await.unwrap();
        assert_eq!(world.log.lock().len(), 1, "it is not written again");
        let again = world.node(at).create().await;
        assert!(matches!(again, Err(NamingError::Illegal(_))), "{again:?}");
        world.lost_answers.store(1, Ordering::SeqCst);
        world.node(at).delete().await.unwrap();
        assert!(world.node(at).registry.get(&id()).is_none());
        *world.log.lock() = Vec::new();
        for at in 0..3 {
            world.node(at).applied.send_replace(0);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_leader_writes_fail_with_the_official_message() {
    let world = world();
    world.leader.store(9, Ordering::SeqCst);
    let begun = tokio::time::Instant::now();
    let error = world.node(1).register("a").await.unwrap_err();
    let text = "The Raft Group [naming_persistent_service] did not find the Leader node";
    assert_eq!(error, NamingError::Nacos(500, text.to_owned()));
    assert!(begun.elapsed() <= WRITE_TIMEOUT + RETRY);
    assert!(world.node(1).registry.get(&id()).is_none() && world.log.lock().is_empty());
    // A leader that is elected in time accepts the write.
    let elected = async {
        tokio::time::sleep(Duration::from_secs(3)).await;
        world.leader.store(2, Ordering::SeqCst);
    };
    let (written, ()) = tokio::join!(world.node(1).register("a"), elected);
    assert_eq!((written, world.node(1).ips()), (Ok(()), vec!["a".to_owned()]));
}

#[tokio::test(start_paused = true)]
async fn an_official_leader_is_written_to_like_by_its_own_kind() {
    let world = world();
    world.official.store(true, Ordering::SeqCst);
    let node = world.node(1);
    node.register("a").await.unwrap();
    assert_eq!(node.ips(), ["a"], "applied here, though the leader's answer does not say where it is");
    let reads = world.reads.load(Ordering::SeqCst);
    node.register("b").await.unwrap();
    assert!(world.reads.load(Ordering::SeqCst) >= reads + 2, "before it is worked out, and after it is committed");
    assert_eq!(node.ips(), ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn beside_official_members_the_embedded_database_is_not_changed() {
    let world = world();
    world.official.store(true, Ordering::SeqCst);
    let transaction = Transaction { statements: vec![sql("DELETE FROM users")], subjects: Vec::new() };
    let refused = Journal::write(&**world.node(0).writer.get().unwrap(), transaction).await;
    assert!(
        matches!(&refused, Err(DatabaseError::Failed(why)) if why.contains("configure a MySQL server")),
        "{refused:?}"
    );
    assert!(world.log.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_service_goes_with_its_instances_and_leaves_nothing() {
    let world = world();
    world.node(2).register("a").await.unwrap();
    assert_eq!(world.log.lock().len(), 1, "service and instance together");
    world.node(2).delete().await.unwrap();
    assert!(world.node(2).data.is_empty(), "the list went with it");
    world.node(2).create().await.unwrap();
    tokio::time::sleep(LAG * 2).await;
    for at in 0..3 {
        assert_eq!(world.node(at).ips(), Vec::<String>::new());
        assert_eq!(world.node(at).registry.get(&id()).unwrap().read().protect_threshold, 0.5);
    }
    // A write that changes nothing is confirmed by a read, and adds no log entry.
    let (entries, reads) = (world.log.lock().len(), world.reads.load(Ordering::SeqCst));
    let write = |registry: &Registry, consistency: &Consistency| {
        instances::deregister(registry, consistency, &id(), &instance("x").key(), false)
    };
    let node = world.node(1);
    node.consistency.write_persistent(&node.registry, &id(), Subject::Instances, write).await.unwrap();
    assert_eq!((world.log.lock().len(), world.reads.load(Ordering::SeqCst)), (entries, reads + 1));
}

#[tokio::test(start_paused = true)]
async fn switches_are_set_for_all() {
    let world = world();
    let set = |at: usize, entry: &'static str, value: &'static str| {
        let world = Arc::clone(&world);
        async move { world.node(at).consistency.switch(entry, value).await }
    };
    let (one, other) = tokio::join!(set(1, "healthCheckTimes", "9"), set(2, "pushEnabled", "false"));
    assert_eq!((one, other), (Ok(()), Ok(())));
    assert!(matches!(set(0, "distroThreshold", "0").await, Err(NamingError::Illegal(_))));
    assert!(matches!(set(0, "overriddenServerStatus", "BOGUS").await, Err(NamingError::Nacos(500, _))));
    tokio::time::sleep(LAG * 2).await;
    for at in 0..3 {
        let switches = world.node(at).writer.get().unwrap().switches.get();
        assert_eq!((switches.check_times, switches.push_enabled), (9, false));
    }
}

#[tokio::test(start_paused = true)]
async fn entries_that_would_stop_official_members_are_refused() {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    let world = world();
    let leader = world.node(0).writer.get().unwrap();
    let request = |operation: &str, key: &str, value: &str| WriteRequest {
        group: GROUP.to_owned(),
        operation: operation.to_owned(),
        data: format!(r#"{{"keys":["{}"],"values":["{}"]}}"#, STANDARD.encode(key), STANDARD.encode(value))
            .into_bytes(),
        ..WriteRequest::default()
    };
    let key = meta_key(&id());
    let port = r#"{"value":{"clusterMap":{"C":{"defCkport":0}}}}"#;
    for bad in
        [request("Read", "k", ""), request("", "k", ""), request("Write", &key, "{"), request("Write", &key, port)]
    {
        let answer = leader.on_write(bad).await;
        assert!(!answer.success && !answer.err_msg.is_empty(), "{answer:?}");
    }
    // compat/spec/jraft.md §8, §9
    let read = |group: &str| ReadRequest {
        group: group.to_owned(),
        data: format!(r#"["{}","{}"]"#, STANDARD.encode(&key), STANDARD.encode("nope")).into_bytes(),
        ..ReadRequest::default()
    };
    assert_eq!(leader.on_read(read(GROUP)).await.data, br#"{"keys":[],"values":[]}"#);
    assert!(world.log.lock().is_empty());
    assert_eq!(leader.on_read(read("x")).await.err_msg, "Could not find the corresponding Raft Group : x");
    let follower = world.node(1).writer.get().unwrap();
    let refused = follower.on_write(request("Delete", &key, "")).await;
    assert_eq!(refused.err_msg, "Could not find leader : naming_persistent_service");
    assert_eq!(follower.on_read(read(GROUP)).await.err_msg, refused.err_msg);
    // The write of an official member gets the answer of an official leader.
    let taken = leader.on_write(request("Write", &key, r#"{"value":{"name":"x"}}"#)).await;
    assert_eq!(taken, Response { success: true, ..Response::default() });
}

#[tokio::test(start_paused = true)]
async fn writes_that_members_would_not_see_wait_or_are_refused() {
    let world = world();
    let wait = Blocked::NotYet("old:1".to_owned());
    *world.blocked.lock() = Some(wait.clone());
    let refused = world.node(0).register("a").await;
    assert_eq!(refused, Err(NamingError::Nacos(500, wait.to_string())));
    let switched = async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        *world.blocked.lock() = None;
    };
    *world.blocked.lock() = Some(wait);
    let (written, ()) = tokio::join!(world.node(1).register("a"), switched);
    assert_eq!((written, world.node(1).ips()), (Ok(()), vec!["a".to_owned()]));

    let for_good = Blocked::TooOld { address: "old:1".to_owned(), version: "1.3.0".to_owned() };
    *world.blocked.lock() = Some(for_good.clone());
    let begun = tokio::time::Instant::now();
    let refused = world.node(0).register("b").await;
    assert_eq!(refused, Err(NamingError::Nacos(500, for_good.to_string())));
    assert_eq!(begun.elapsed(), Duration::ZERO, "nothing to wait for");
}

#[tokio::test(start_paused = true)]
async fn changes_to_one_address_through_all_nodes_are_all_kept() {
    let (world, address) = (world(), [instance("a").key()]);
    let add = async |at: usize| {
        let added = Metadata::from([(at.to_string(), String::new())]);
        let add = |_: &InstanceKey, changes: &mut OverrideRecord| changes.metadata.add(&added);
        world.node(at % 3).writer.get().unwrap().edit_overrides(&id(), &address, &add).await.unwrap();
    };
    futures::future::join_all((0..9).map(add)).await;
    assert_eq!(world.node(0).registry.overrides(&id()).unwrap()[0].record().metadata.len(), 9);
}

#[tokio::test(start_paused = true)]
async fn overrides_from_before_and_after_an_upgrade_end_together() {
    let world = world();
    let (node, addresses) = (world.node(1), ["a", "b", "c"].map(|ip| instance(ip).key()));
    let writer = node.writer.get().unwrap();
    let shown = || addresses.each_ref().map(|it| Some(node.registry.overrides(&id())?.get(it)?.record().weight));
    let double = |_: &InstanceKey, changes: &mut OverrideRecord| changes.weight *= 2.0;
    world.has_older_member.store(true, Ordering::SeqCst);
    writer.edit_overrides(&id(), &addresses[..2], &double).await.unwrap();
    writer.keep_health(&id(), &addresses[0], false).await.unwrap();
    let format = |entry: &Bytes| crate::entries::format_of(&prost::Message::decode(entry.clone()).unwrap());
    assert_eq!(world.log.lock().iter().map(format).collect::<Vec<_>>(), [3]);

    world.has_older_member.store(false, Ordering::SeqCst);
    writer.edit_overrides(&id(), &addresses[1..], &double).await.unwrap();
    assert_eq!(shown(), [Some(2.0), Some(4.0), Some(2.0)]);
    writer.remove_overrides(&id(), &|address, _| *address == addresses[1]).await.unwrap();
    assert_eq!(shown(), [Some(2.0), None, Some(2.0)]);
    writer.remove_overrides(&id(), &|_, _| true).await.unwrap();
    assert!(node.data.is_empty() && node.registry.all_overrides().is_empty());
}
