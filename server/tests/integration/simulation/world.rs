//! A world: nodes, clients and faults, from the start to the final check.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method};
use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tandem_cluster::conf_syntax::Entry;
use tandem_cluster::ring::Ring;
use tandem_common::flaw::Flaw;
use tandem_common::peers::transport::Call;
use tandem_common::simulation::{Clock, Process};
use tandem_naming::expiry::empty_services::EMPTY_RUNS;
use tandem_node::Node;
use tandem_settings::discovery::Discovery;
use tandem_settings::{LookupKind, Settings};
use tokio::time::{Instant, sleep};

use super::checks::{CLIENT_IP, Violation, service, shown};
use super::clients::Client;
use super::consumers::Consumers;
use super::network::{Connected, FIRST_PORT, Host, Network, OUTSIDE, Port, address, index};
use super::operator::{OUTLAST, Operator};
use super::plan::{BY_PORT, OF_NACOS_2, ONE_VICTIM, Plan};
use super::{connections, nacos2};

/// Time after the last fault until the nodes must agree.
const AGREE: Duration = Duration::from_secs(20);
/// The same by the protocol of Nacos 2.x, in which a copy ends 180 s after its last verification.
const AGREE_BY_ADDRESS: Duration = Duration::from_secs(205);
/// Time after the last fault until missing clients must be gone: 30 s without a beat, 5 s between two checks, and the
/// time until the members agree on the owner.
const EXPIRE: Duration = Duration::from_secs(30);
/// How long no message is delivered, and how long after that all nodes must have the changes. Retries follow 0.1, 0.3
/// and 0.7 s after the first attempt, up to a fifth later. An answer may then ask for more, twice.
const HICCUP: Duration = Duration::from_millis(500);
const RETRIED: Duration = Duration::from_millis(1_500);
/// Time after the death of an owner until all nodes must have the changes that reached one of them: a second to notice
/// the death, and some messages.
const TAKEN_OVER: Duration = Duration::from_secs(3);
/// Time until the new owner has sent its checksums.
const VERIFIED: Duration = Duration::from_secs(6);
/// How often the final check may find differences, each time with enough time for a request and its answer.
const LOOKS: u32 = 3;
/// Ports that no client registers, for writes of the simulation itself.
const PROBE: i32 = 998;
const SECOND_PROBE: i32 = 999;
/// Time between two checks for violations.
const LOOK: Duration = Duration::from_millis(250);

/// Statistics of a world.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) requests: u64,
    /// Digest of all events.
    pub(super) trace: u64,
    pub(super) emptied: u64,
    pub(super) starts: u64,
    pub(super) moves: u64,
    /// Looks at connected clients while another node had a fault.
    pub(super) judged: u64,
    /// Settings that the operator has made, and those that have ended after their instances.
    pub(super) settings: u64,
    pub(super) ended_settings: u64,
}

/// A world.
pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) network: Arc<Network>,
    flaw: Option<Flaw>,
    /// The members in the list of the operators.
    pub(super) listed: Mutex<BTreeSet<usize>>,
    starts: Mutex<u64>,
    moves: Arc<Mutex<u64>>,
    /// Worlds in which a node may lack the stream have neither.
    operated: Option<(Arc<Operator>, Consumers)>,
}

/// Runs a world: first faults, then healing, after which all invariants must hold. With `keeps_log`, returns the events
/// as well.
pub(super) fn run(seed: u64, flaw: Option<Flaw>, keeps_log: bool) -> (Result<Outcome, Violation>, Vec<String>) {
    simulated(async {
        let (seed, is_of_nacos_2) = (seed % OF_NACOS_2, seed >= OF_NACOS_2);
        let mut rng = SmallRng::seed_from_u64(seed);
        let plan = Plan::draw(&mut rng);
        let plan = match seed {
            ..ONE_VICTIM => plan,
            ONE_VICTIM..BY_PORT => plan.with_one_victim(),
            _ => plan.with_ports(),
        };
        let plan = if is_of_nacos_2 { plan.of_nacos_2() } else { plan };
        let world = World::new(plan, seed, flaw, keeps_log);
        let ended = Arc::clone(&world).live().await;
        let (requests, trace) = world.network.summary();
        let (starts, moves) = (*world.starts.lock(), *world.moves.lock());
        let (emptied, judged) = (world.network.checks.emptied(), *world.network.checks.connections.judged.lock());
        let (settings, ended_settings) =
            world.operated.as_ref().map_or((0, 0), |(operator, _)| *operator.counts.lock());
        (
            ended.map(|()| Outcome { requests, trace, emptied, starts, moves, judged, settings, ended_settings }),
            world.network.log(),
        )
    })
}

/// Runs the work on the simulated clock.
pub(super) fn simulated<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let _clock = Clock::start();
        work.await
    })
}

impl World {
    pub(super) fn new(plan: Plan, seed: u64, flaw: Option<Flaw>, keeps_log: bool) -> Arc<Self> {
        let network = Network::new(plan.clone(), seed, keeps_log);
        network.record(|| format!("{plan:?}"));
        let listed = Mutex::new((0..plan.nodes).collect());
        let (starts, moves) = (Mutex::default(), Arc::default());
        let operated = (seed >= ONE_VICTIM).then(|| (Operator::new(&network, &plan), Consumers::new(plan.connected)));
        Arc::new(World { plan, network, flaw, listed, starts, moves, operated })
    }

    /// Starts the network and all nodes.
    pub(super) fn begin(&self) {
        let network = Arc::clone(&self.network);
        self.network.spawn(async move { network.scheduler.dispatch().await });
        (0..self.plan.nodes).for_each(|node| self.boot(node));
    }

    async fn live(self: Arc<Self>) -> Result<(), Violation> {
        self.begin();
        for number in 0..self.plan.clients {
            self.network.spawn(Client::new(number, self.plan.clone(), Arc::clone(&self.network)).run());
        }
        let connected = |number| connections::Client::new(number, self.plan.clone(), Arc::clone(&self.network));
        (0..self.plan.connected).for_each(|number| self.network.spawn(connected(number).run()));
        if self.plan.has_passer_by {
            self.network.spawn(connected(0).pass_by());
        }
        if let Some((operator, _)) = &self.operated {
            self.network.spawn(Arc::clone(&operator.raft).run());
            self.network.spawn(Arc::clone(operator).run());
        }
        self.network.spawn(Arc::clone(&self).trouble());
        self.pass(Duration::from_millis(self.plan.troubled_ms)).await?;
        self.heal();
        if self.plan.may_own_by_address() {
            self.pass(AGREE_BY_ADDRESS).await?;
            return self.final_state(true).await;
        }
        self.pass(AGREE).await?;
        self.final_state(false).await?;
        self.hiccup().await?;
        self.pass(EXPIRE).await?;
        self.final_state(true).await?;
        self.moves_of_subscribers().await?;
        self.succession().await
    }

    /// Lets subscribers change between the Tandem members, whose clocks may differ.
    async fn moves_of_subscribers(&self) -> Result<(), Violation> {
        let Some((_, consumers)) = &self.operated else { return Ok(()) };
        let mut hosts = self.hosts();
        hosts.retain(|(_, host)| host.node.settings.distro.peer_stream);
        consumers.move_on(&hosts);
        self.pass(4 * LOOK).await
    }

    /// The final check. A recent change, such as an expired instance, may still be under way.
    async fn final_state(&self, over: bool) -> Result<(), Violation> {
        for _ in 0..LOOKS {
            if self.network.checks.agree(&self.hosts()) {
                break;
            }
            self.pass(2 * Duration::from_millis(self.plan.delay_ms_max)).await?;
        }
        self.network.checks.final_state(&self.hosts(), over);
        if let Some((operator, _)) = &self.operated {
            operator.final_state(&self.hosts()).unwrap_or_else(|what| self.network.checks.violated(what));
        }
        self.network.checks.verdict()
    }

    async fn pass(&self, time: Duration) -> Result<(), Violation> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.hosts().iter().for_each(|(at, host)| look_at_connections(*at, &host.node, &self.network));
            if let Some((operator, consumers)) = &self.operated {
                let hosts = self.hosts();
                consumers
                    .pass(&hosts, &operator.raft)
                    .and(operator.look(&hosts))
                    .unwrap_or_else(|what| self.network.checks.violated(what));
            }
            self.network.checks.verdict()?;
            sleep(LOOK).await;
        }
        self.network.checks.verdict()
    }

    /// Delivers no message between nodes for a moment. The changes of that time must arrive before the next checksums.
    async fn hiccup(&self) -> Result<(), Violation> {
        let owner = self.hosts().into_iter().find(|(_, host)| host.node.distro.responsible(&service(0).name));
        let Some((owner, _)) = owner else { return Ok(()) };
        self.network.record(|| "nothing is delivered for a moment".to_owned());
        self.network.drop_replication_to((0..self.plan.nodes).collect());
        probe(&self.network, owner, Method::POST, PROBE).await;
        self.pass(HICCUP).await?;
        self.network.drop_replication_to(Vec::new());
        self.pass(RETRIED).await?;
        for (at, host) in self.hosts() {
            if !shown(&host.node, &service(0)).iter().any(|one| one.port == PROBE) {
                self.network.checks.violated(format!("node {at} does not show what could not be delivered at first"));
            }
        }
        probe(&self.network, owner, Method::DELETE, PROBE).await;
        self.network.checks.verdict()
    }

    /// Kills an owner after its last changes have reached all members except the next owner. While there are other
    /// faults, this goes unnoticed: a lost registration comes back with the next beat of its client. Only the stream
    /// can tell the next owner.
    async fn succession(&self) -> Result<(), Violation> {
        let (hosts, name) = (self.hosts(), service(0).name.clone());
        let Some((owner, _)) = hosts.iter().find(|(_, host)| host.node.distro.responsible(&name)) else {
            return Ok(());
        };
        if hosts.len() < 3 || !self.plan.stream.iter().all(|it| *it) {
            return Ok(());
        }
        let rest = hosts.iter().filter(|(at, _)| at != owner).map(|(at, _)| address(*at)).collect();
        let Some(new_owner) = Ring::new(rest).owner(&name).and_then(index) else { return Ok(()) };
        let [removed, added] = [PROBE, SECOND_PROBE];
        probe(&self.network, *owner, Method::POST, removed).await;
        self.pass(RETRIED).await?;
        self.network.record(|| format!("node {new_owner} is told nothing by {owner}, which dies"));
        self.network.checks.connections.fault(new_owner..new_owner + 1, true);
        self.network.drop_replication_to(vec![new_owner]);
        probe(&self.network, *owner, Method::DELETE, removed).await;
        probe(&self.network, *owner, Method::POST, added).await;
        self.pass(RETRIED).await?;
        self.network.checks.connections.fault(*owner..*owner + 1, true);
        self.stop(*owner);
        self.network.drop_replication_to(Vec::new());
        for time in [TAKEN_OVER, VERIFIED] {
            self.pass(time).await?;
            for (at, host) in self.hosts() {
                let shown = shown(&host.node, &service(0));
                let [removed, added] = [removed, added].map(|port| shown.iter().any(|one| one.port == port));
                if removed || !added {
                    self.network.checks.violated(format!("node {at} lacks the last changes of an owner that died"));
                }
            }
        }
        self.network.checks.verdict()
    }

    fn hosts(&self) -> Vec<(usize, Host)> {
        (0..self.plan.nodes).filter_map(|node| Some((node, self.network.host(node)?))).collect()
    }

    /// Ends all faults: all nodes run, are members and can reach each other.
    fn heal(&self) {
        self.network.calm();
        self.network.record(|| "all faults end".to_owned());
        self.listed.lock().extend(0..self.plan.nodes);
        for node in 0..self.plan.nodes {
            self.boot(node);
            if let Some(host) = self.network.host(node) {
                host.process.resume();
            }
            self.tell_members(node);
        }
    }

    /// Kills a node, unless the faults are over.
    pub(super) fn kill(&self, node: usize) {
        if !self.network.is_calm() {
            self.stop(node);
        }
    }

    pub(super) fn stop(&self, node: usize) {
        if let Some(host) = self.network.close(node) {
            host.process.resume();
            host.process.died.cancel();
            self.network.checks.stopped(node, &self.hosts());
        }
    }

    /// Starts a node that is not running, with empty memory.
    pub(super) fn boot(&self, node: usize) {
        self.boot_with_delay(node, Duration::ZERO);
    }

    /// As [`World::boot`]. The node gets its persistent data after `delay`, or when the faults end.
    pub(super) fn boot_with_delay(&self, node: usize, delay: Duration) {
        if self.network.host(node).is_some() || !self.listed.lock().contains(&node) {
            return;
        }
        *self.starts.lock() += 1;
        let connected = Arc::new(Connected(Arc::clone(&self.network)));
        let scheduler = Arc::clone(&self.network.scheduler);
        let process = Process::new(node, connected, scheduler, self.flaw, self.plan.clocks_ahead_ms[node]);
        let (is_of_nacos_2, mut settings) = (self.plan.is_of_nacos_2, self.settings(node));
        let is_official = is_of_nacos_2 && self.plan.officials_return && self.network.random(0..3) == 0;
        settings.distro.peer_stream &= !is_official;
        let made = process.within(|| if is_of_nacos_2 { nacos2::node(settings) } else { Node::new(settings) });
        let host = Host { process: Arc::clone(&process), node: made, protocol: Arc::default() };
        if let Some((operator, consumers)) = &self.operated {
            consumers.start(node, &host);
            operator.raft.join(node, &host);
        }
        self.network.open(node, host.clone());
        self.tell_members(node);
        let (network, moves) = (Arc::clone(&self.network), Arc::clone(&self.moves));
        let had = self.have_the_first_service(node);
        let network_is_good = self.plan.lost + self.plan.broken + self.plan.late == 0 && !had.is_empty();
        let others = self.others_of(node);
        let cuts = self.network.cuts();
        self.network.spawn(process.run(async move {
            watch(node, &host, &network, &moves);
            // A real node waits for the Raft log.
            let (status, watching, end) = (Arc::clone(&host.node.status), Arc::clone(&network), Instant::now() + delay);
            tandem_common::tasks::spawn(async move {
                while Instant::now() < end && !watching.is_calm() {
                    sleep(LOOK).await;
                }
                status.consensus_is_ready();
            });
            if host.node.members.secret().is_some() {
                host.node.lookup.start().await.unwrap();
            }
            if is_of_nacos_2 {
                nacos2::start(&host).await;
            } else {
                host.node.start_reporter();
                host.node.start_upkeep();
                host.node.distro.start(&host.node.tasks, Arc::clone(&host.node.status)).await;
            }
            host.node.status.started();
            let still = |other: &usize| others(*other, &network);
            // A cut loses an answer for good.
            let network_is_good = network_is_good && network.cuts() == cuts;
            if network_is_good && had.iter().all(still) && shown(&host.node, &service(0)).is_empty() {
                network.checks.violated(format!("node {node} starts with nothing, though {had:?} have a service"));
            }
        }));
    }

    /// The other nodes, if all running ones are listed, can be reached and have instances of the first service.
    fn have_the_first_service(&self, node: usize) -> Vec<usize> {
        let others: Vec<_> =
            (0..self.plan.nodes).filter(|one| *one != node && self.network.host(*one).is_some()).collect();
        let (can, listed) = (self.others_of(node), self.listed.lock());
        if others.iter().all(|other| listed.contains(other) && can(*other, &self.network)) {
            others
        } else {
            Vec::new()
        }
    }

    fn others_of(&self, node: usize) -> impl Fn(usize, &Network) -> bool + Send + 'static {
        move |other, network| {
            let Some(host) = network.host(other) else { return false };
            !network.is_cut(node, other)
                && !network.is_cut(other, node)
                && !network.is_port_cut(Port::Http, node, other)
                && !network.is_slow(other)
                && !network.is_slow(node)
                && !host.process.is_paused()
                && !shown(&host.node, &service(0)).is_empty()
        }
    }

    fn settings(&self, node: usize) -> Settings {
        let mut settings = Settings { standalone: false, ..Settings::loopback("/nowhere", port(node)) };
        settings.distro.peer_stream = self.plan.stream[node];
        settings.distro.batch_sync_key_count = self.plan.batch_keys_max;
        if self.plan.discovery {
            let names = (0..self.plan.nodes).map(|one| ("127.0.0.1".to_owned(), port(one))).collect();
            settings.members.discovery = Some(Discovery { names, size: 1, own: vec![[127, 0, 0, 1].into()] });
            settings.members.lookup = LookupKind::Dns;
            settings.identity = Some(("id".to_owned(), "the secret of a simulated cluster".to_owned()));
        }
        if self.plan.cleaning {
            settings.naming.empty_service_initial_delay = Duration::from_secs(3);
            settings.naming.empty_service_period = Duration::from_secs(2);
        }
        if self.operated.is_some() {
            settings.naming.overrides_outlast = OUTLAST;
            settings.naming.empty_service_period = OUTLAST / EMPTY_RUNS;
        }
        settings
    }

    /// Lets a node read the present member list.
    pub(super) fn tell_members(&self, node: usize) {
        let Some(host) = self.network.host(node).filter(|_| !self.plan.discovery) else { return };
        let listed = self.listed.lock();
        let entries: Vec<_> =
            listed.iter().map(|one| Entry { host: "127.0.0.1".to_owned(), port: port(*one) }).collect();
        host.process.within(|| host.node.members.replace(&entries));
    }
}

fn port(node: usize) -> u16 {
    FIRST_PORT + node as u16
}

pub(super) async fn probe(network: &Arc<Network>, to: usize, method: Method, port: i32) {
    let query = format!("serviceName=service0&ip={CLIENT_IP}&port={port}");
    let url = format!("http://{}/nacos/v1/ns/instance?{query}", address(to));
    let call = Call { method, url, headers: HeaderMap::new(), body: Bytes::new() };
    if !network.call(OUTSIDE, call, AGREE).await.is_ok_and(|answer| answer.status() == 200) {
        network.checks.violated(format!("node {to} does not take a write though all is well"));
    }
}

fn look_at_connections(at: usize, node: &Node, network: &Network) {
    network.checks.connections.look(at, node).unwrap_or_else(|what| network.checks.violated(what));
}

/// Follows the instances that a node shows, and the services that it considers its own. Runs in the process of the
/// node.
fn watch(at: usize, host: &Host, network: &Arc<Network>, moves: &Arc<Mutex<u64>>) {
    let mut changes = host.node.registry.subscribe();
    let (node, watching) = (Arc::clone(&host.node), Arc::clone(network));
    tandem_common::tasks::spawn(async move {
        loop {
            for (id, _) in changes.next().await {
                if id == service(0) {
                    watching.checks.look(at, &node);
                }
            }
            look_at_connections(at, &node, &watching);
        }
    });
    let mut rings = host.node.members.subscribe();
    let (node, watching, moves) = (Arc::clone(&host.node), Arc::clone(network), Arc::clone(moves));
    let mut before = None;
    tandem_common::tasks::spawn(async move {
        loop {
            watching.checks.responsibility(at, &node);
            let ring = Arc::clone(&rings.borrow_and_update());
            if before.replace(Arc::clone(&ring)).is_some_and(|before| before != ring) {
                *moves.lock() += 1;
                watching.record(|| format!("node {at}: {:?}", ring.addresses()));
            }
            if rings.changed().await.is_err() {
                return;
            }
        }
    });
}
