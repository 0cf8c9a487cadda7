//! Runs a scenario at a cluster: load, observers, and phases.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tandem_client::Protocol;
use tandem_results::history::{Event, Header, Ownership, Phase, Recorder, Us};
use tandem_results::stats::derived_seed;
use tandem_results::{NOT_SUPPORTED, products};
use tandem_targets::access::AccessOptions;
use tandem_targets::network::Fabric;
use tandem_targets::spec::Kind;
use tandem_targets::{Cluster, LaunchOptions, Node, NodeKind, Progress, TargetSpec, obtain};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::choose::chosen;
use super::costs::Meter;
use super::file::{Action, Scenario, Shape};
use super::inject;
use super::leader;
use super::official_subscribers::OfficialSubscribers;
use super::rehearsal::{Attendants, Rehearsal};
use super::timeline::Timeline;
use super::verdict::JudgedRun;
use crate::check::Figure;
use crate::workload::{
    Configs, Load, Locks, Observer, Population, Probe, RegisterPlan, Registers, SecondHost, Server, Settings, Stay,
    Subscribers, all_show,
};

/// How long to wait for a leader of the persistent group.
const LEADER_LIMIT: Duration = Duration::from_secs(30);

/// Extra time at the end, so that the verdict does not rest on the very last look.
const LAST_LOOKS: Duration = Duration::from_secs(1);

/// Number of instances from which gRPC lists are too large to be read several times a second.
const LISTED_MAX: u32 = 5_000;

/// The context of a run, besides cluster and scenario.
pub struct Context<'a> {
    /// Start of every service name; unique among the runs at a cluster.
    pub tag: String,
    /// Seed of every random choice.
    pub seed: u64,
    /// Launch options for nodes that replace others.
    pub options: &'a LaunchOptions,
    /// Cancelled when the user wants to stop.
    pub stop: &'a CancellationToken,
    /// Receiver of progress messages.
    pub progress: &'a dyn Progress,
}

/// The kinds of nodes in a cluster.
pub(crate) fn shape_of(cluster: &Cluster) -> Shape {
    Shape::of(cluster.nodes.iter().map(|it| it.kind.name()))
}

/// Why a scenario is meaningless for a cluster with these clients, if it is.
pub fn unsuitable(cluster: &Cluster, scenario: &Scenario, access: &AccessOptions) -> Option<String> {
    let shape = shape_of(cluster);
    let has_former = cluster.nodes.iter().any(|node| node.is_former);
    if let Some(reason) = scenario.unsuitable(shape, cluster.nodes.len(), has_former) {
        return Some(reason);
    }
    let is_all_grpc = cluster.access().api().protocol == Protocol::Grpc && !access.has_http_clients;
    let grpc_nodes = cluster.nodes.iter().filter(|node| node.serves_grpc()).count();
    if scenario.needs_grpc() && !is_all_grpc {
        return Some("the scenario tests gRPC clients, so it needs --protocol grpc without --with-http".to_owned());
    }
    let lack = if scenario.load.grpc_at.is_some() && grpc_nodes < 2 {
        "fewer than two of the target's nodes support gRPC clients"
    } else if scenario.hold.has_settings() && shape != Shape::Tandem && !cluster.is_nacos_2() {
        "only Tandem and Nacos 2.0 or later store an operator's changes separately from the registration"
    } else if scenario.needs_database() && cluster.nodes.iter().any(|node| node.kind == NodeKind::Rnacos) {
        "r-nacos uses no database"
    } else if scenario.hold.has_locks() && cluster.lacks_locks() {
        "only Tandem and Nacos 3.0 or later have locks, and a cluster that was migrated from Nacos 2.x has none"
    } else {
        return None;
    };
    Some(format!("{NOT_SUPPORTED}{lack}"))
}

/// Whether the scenario replaces nodes as `docs/move-from-nacos.md` does for Nacos 2.x and 3.x.
pub fn is_rehearsal(cluster: &Cluster, scenario: &Scenario) -> bool {
    scenario.replaces() && cluster.is_nacos_2()
}

/// Runs `scenario` at `cluster` and judges it, even if the run ended early. All
/// faults are healed before the return. Only a rehearsal, or a scenario with official subscribers, has `attendants`.
///
/// # Errors
/// When the run cannot begin, because the target is unsuitable or lacks a capability. The message is the reason for
/// skipping the scenario.
pub async fn run(
    cluster: &mut Cluster,
    scenario: &Scenario,
    context: Context<'_>,
    attendants: Attendants,
) -> Result<JudgedRun> {
    let shape = shape_of(cluster);
    if let Some(reason) = unsuitable(cluster, scenario, &context.options.access) {
        bail!("{reason}");
    }
    if let Some(reason) = scenario.steps.iter().find_map(|step| inject::impossible(cluster, step)) {
        bail!("{reason}");
    }
    if scenario.seats_tandem() {
        // Cargo may have to build it, which must not happen under load.
        obtain(&TargetSpec::of(1, Kind::Tandem), context.options).await;
    }
    if scenario.upgrades() {
        cluster.prepare_upgrade(context.options).await?;
    }
    if scenario.load.registers > 0 || scenario.needs_leader() {
        // Before the switch, official nodes write persistent data with another protocol, and faults of the Raft group
        // have no effect.
        cluster.wait_consensus_switch().await?;
    }
    if scenario.needs_leader() {
        await_leader(cluster, context.stop).await?;
    }
    let clients = Clients::of(cluster, scenario, &context).await?;
    let recorder = clients.recorder.clone();
    let (mut rehearsal, mut official_subscribers) = (None, None);
    if is_rehearsal(cluster, scenario) {
        let shared = (recorder.clone(), clients.configs.clone());
        let prepared = context.stop.run_until_cancelled(Rehearsal::prepare(cluster, attendants, &context.tag, shared));
        rehearsal = Some(Arc::new(prepared.await.context("the run was interrupted")??));
    } else if scenario.load.official_subscribers {
        let started = OfficialSubscribers::start(cluster, attendants.programs, &context.tag);
        official_subscribers =
            Some(context.stop.run_until_cancelled(started).await.context("the run was interrupted")??);
    }
    recorder.add(Event::Run(header(cluster, scenario, shape, &clients, &context)));
    let over = CancellationToken::new();
    // Cancels the tasks on every return path.
    let _guard = over.clone().drop_guard();
    let working = over.child_token();
    let mut tasks = clients.start(&over, &working);
    tasks.extend(rehearsal.clone().map(|it| it.watch(over.clone())));
    let mut loading = JoinSet::new();
    loading.spawn(clients.load.clone().run());
    let random = StdRng::seed_from_u64(derived_seed(context.seed, &["timeline", &scenario.name]));
    let mut timeline = Timeline::new(
        cluster,
        &context,
        recorder.clone(),
        clients.observers.clone(),
        clients.load.population.names(),
        random,
    );
    timeline.rehearsal = rehearsal;
    if let Some(host) = &clients.load.second_host {
        timeline.host_is_cut = host.is_cut.clone();
    }
    let witness = timeline.witness.clone();
    witness.start(&mut tasks, &over);
    let phases = Phases { scenario, shape, clients: &clients, working, context: &context };
    let outcome = phases.all(&mut timeline, official_subscribers).await;
    timeline.heal_all().await;
    if let Err(error) = &outcome {
        context.progress.line(&format!("{} on {}: {error:#}", scenario.name, timeline.target()));
        recorder.add(Event::GaveUp { at: recorder.now(), reason: format!("{error:#}") });
    }
    if let Some(reason) = cluster.fabric().and_then(Fabric::failure) {
        recorder.add(Event::GaveUp { at: recorder.now(), reason });
    }
    over.cancel();
    finish(tasks).await;
    // Instances of clients that speak gRPC end with their clients, so the last looks come first.
    clients.load.over.cancel();
    finish(loading).await;
    // An upgraded cluster is no longer its target, so no later scenario uses it.
    if !scenario.upgrades() {
        clients.clear().await;
    }
    let mut judged = JudgedRun::of(recorder.take())?;
    judged.judgement.figures.extend(outcome.unwrap_or_default());
    judged.judgement.log = witness.quote(&judged.judgement.moments());
    judged.events.extend(judged.judgement.log.iter().cloned().map(Event::Logged));
    Ok(judged)
}

async fn finish(mut tasks: JoinSet<()>) {
    while tasks.join_next().await.is_some() {}
}

async fn await_leader(cluster: &Cluster, stop: &CancellationToken) -> Result<()> {
    let began = Instant::now();
    while leader::find(cluster).await.is_none() {
        if began.elapsed() > LEADER_LIMIT || stop.is_cancelled() {
            bail!("no node reports a Raft leader for persistent data");
        }
        sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

fn header(cluster: &Cluster, scenario: &Scenario, shape: Shape, clients: &Clients, context: &Context<'_>) -> Header {
    let us = |time: Duration| time.as_micros() as Us;
    let limits = scenario.limits(shape);
    let nodes = cluster.described().nodes;
    let unsupported = scenario.steps.iter().find_map(|step| products::unsupported(&nodes, &step.action.to_string()));
    Header {
        scenario: scenario.name.clone(),
        title: scenario.title.clone(),
        unsupported: unsupported.unwrap_or_default().to_owned(),
        target: cluster.target.clone(),
        nodes: cluster.nodes.iter().map(|it| it.kind.name().to_owned()).collect(),
        addresses: cluster.nodes.iter().map(|it| it.address.clone()).collect(),
        seed: context.seed,
        services: clients.load.population.names().to_vec(),
        checks: scenario.hold.checks.clone(),
        visible_within_us: limits.visible_within.map(us),
        agree_within_us: us(limits.agree_within),
        gone_within_us: us(limits.gone_within),
        answered_min: scenario.hold.answered,
        answered_within_us: scenario.hold.answered_within.map_or(0, |it| us(it.get())),
        registers: scenario.load.registers,
        writes_within_us: limits.writes_within.map_or(0, us),
        as_official: scenario.hold.as_official,
        clients_fall_silent: scenario.load.silent,
        seats_tandem: scenario.seats_tandem(),
        issues: scenario.issues.clone(),
        ownership: ownership(cluster, scenario, &clients.load),
    }
}

fn ownership(cluster: &Cluster, scenario: &Scenario, load: &Load) -> Option<Ownership> {
    if cluster.nodes.len() < 2 {
        return None;
    }
    if load.is_grpc {
        return (!load.has_http_clients).then_some(Ownership::Connection);
    }
    let has_ring = cluster.nodes.iter().all(|node| [NodeKind::Tandem, NodeKind::Nacos].contains(&node.kind));
    let rule = if cluster.is_nacos_2() { Ownership::Address } else { Ownership::Service };
    (has_ring && !scenario.replaces()).then_some(rule)
}

/// All clients and observers of a run.
struct Clients {
    recorder: Arc<Recorder>,
    load: Arc<Load>,
    observers: Vec<Arc<Observer>>,
    subscribers: Arc<Subscribers>,
    registers: Option<Arc<Registers>>,
    settings: Option<Arc<Settings>>,
    locks: Option<Arc<Locks>>,
    configs: Option<Arc<Configs>>,
    probe: Option<Arc<Probe>>,
}

impl Clients {
    async fn of(cluster: &Cluster, scenario: &Scenario, context: &Context<'_>) -> Result<Self> {
        let spec = &scenario.load;
        let recorder = Arc::new(Recorder::begin());
        let all: Vec<Server> = cluster.nodes.iter().map(|it| Arc::new(it.client())).enumerate().collect();
        let addresses: Vec<&str> = cluster.nodes.iter().map(|it| it.address.as_str()).collect();
        let spread = |what: &str, count| Population::spread(&format!("{}-{what}", context.tag), count, &addresses);
        let mut population = spread("fault", spec.services);
        if let Some(beat) = spec.beat {
            population = population.beating_every(beat.get());
        }
        let mut random = StdRng::seed_from_u64(derived_seed(context.seed, &["clients", &scenario.name]));
        let mut lists: Vec<Arc<[Server]>> = Vec::new();
        for group in &spec.groups {
            let nodes = chosen(&group.servers, cluster, population.names(), &mut random).await?;
            let list: Arc<[Server]> = all.iter().filter(|it| nodes.contains(&it.0)).cloned().collect();
            lists.extend(std::iter::repeat_n(list, group.share as usize));
        }
        if lists.is_empty() {
            lists.push(all.clone().into());
        }
        let is_grpc = cluster.access().api().protocol == Protocol::Grpc;
        let mut grpc_at = None;
        if let Some(selector) = &spec.grpc_at {
            lists =
                vec![all.iter().filter(|it| cluster.nodes.get(it.0).is_some_and(Node::serves_grpc)).cloned().collect()];
            let first = chosen(std::slice::from_ref(selector), cluster, population.names(), &mut random).await?;
            grpc_at = lists.first().and_then(|list| list.iter().position(|it| first.contains(&it.0)));
            ensure!(grpc_at.is_some(), "{selector} does not support gRPC clients");
        }
        let fabric = cluster.fabric().filter(|_| scenario.does(Action::CutHost));
        let second_host =
            fabric.map(|fabric| SecondHost { address: fabric.second_host().into(), is_cut: CancellationToken::new() });
        let load = Arc::new(Load {
            lists: lists.clone(),
            context: all.first().map_or_else(String::new, |it| it.1.context().to_owned()),
            population: population.clone(),
            recorder: recorder.clone(),
            residents: spec.instances,
            fill_rate: spec.fill_rate,
            rate: spec.rate,
            is_grpc: is_grpc || grpc_at.is_some(),
            has_http_clients: context.options.access.has_http_clients,
            subscribes: spec.subscribers > 0 || grpc_at.is_some(),
            grpc_at,
            second_host,
            stay: Stay { lifetime: spec.lifetime.get(), dies: spec.dies, hangs: spec.silent },
            seed: context.seed,
            calm: AtomicBool::new(false),
            over: CancellationToken::new(),
            live: Mutex::new(BTreeSet::new()),
        });
        let pace = Duration::from_secs(1).div_f64((spec.sweeps * f64::from(spec.services)).max(0.1));
        let reads_lists = is_grpc && spec.instances < LISTED_MAX;
        let observer = |server: &Server| {
            Arc::new(Observer::new(server.clone(), population.clone(), recorder.clone(), pace, reads_lists))
        };
        let observers = all.iter().map(observer).collect();
        let subscribers = Arc::new(Subscribers {
            // gRPC clients subscribe by themselves.
            count: if is_grpc { 0 } else { spec.subscribers },
            lists,
            population: population.clone(),
            recorder: recorder.clone(),
            seed: context.seed,
        });
        let configs = Duration::from_secs(1).checked_div(spec.publishes).map(|pace| {
            Arc::new(Configs {
                pace,
                servers: all.clone(),
                errors_are_refusals: scenario.is_strict && shape_of(cluster) == Shape::Tandem,
                has_invalid_publishes: scenario.is_strict || scenario.hold.has_refusals(),
                tag: context.tag.clone(),
                recorder: recorder.clone(),
                count: AtomicU32::new(0),
                writers: Mutex::default(),
                spared: Mutex::new(None),
                seed: context.seed,
            })
        });
        let settings = scenario
            .hold
            .has_settings()
            .then(|| Settings::new(all.clone(), population.clone(), recorder.clone()).into());
        let mut clients = Self {
            recorder,
            load,
            observers,
            subscribers,
            registers: None,
            settings,
            locks: None,
            configs,
            probe: None,
        };
        if scenario.hold.has_locks() {
            clients.locks = Some(Locks::new(all.clone(), &context.tag, clients.recorder.clone()).await?.into());
        }
        if spec.registers > 0 {
            let registers = Registers {
                plan: RegisterPlan {
                    count: spec.registers,
                    processes: spec.processes,
                    turns: spec.turns,
                    pause: spec.pause.get(),
                },
                servers: all.clone(),
                writes_over_http: cluster.nodes.iter().any(Node::is_nacos_2_before_2_3),
                population: spread("kept", spec.registers),
                recorder: clients.recorder.clone(),
                seed: context.seed,
                taken: AtomicU32::new(0),
                values: AtomicU64::new(1),
                processes: AtomicU32::new(0),
            };
            registers.prepare().await?;
            clients.registers = Some(Arc::new(registers));
        }
        let mut probed = Vec::new();
        for selector in &spec.probe {
            probed.extend(chosen(std::slice::from_ref(selector), cluster, population.names(), &mut random).await?);
        }
        if let [from, to @ ..] = probed.as_slice() {
            let server = |node: &usize| all.get(*node).cloned().context("there is no such node to probe");
            // Service `i` belongs to the node at place `i` of the sorted addresses.
            let services = spread("probe", addresses.len() as u32);
            let mut sorted = addresses.clone();
            sorted.sort_unstable();
            let own = sorted.iter().position(|it| addresses.get(*from) == Some(it)).unwrap_or_default();
            clients.probe = Some(Arc::new(Probe {
                from: server(from)?,
                to: to.iter().map(server).collect::<Result<_>>()?,
                service: services.service_name(own as u32).to_owned(),
                recorder: clients.recorder.clone(),
            }));
        }
        Ok(clients)
    }

    /// Starts all tasks but the load. Cancelling `working` ends those that only run until the final phase.
    fn start(&self, over: &CancellationToken, working: &CancellationToken) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        for observer in &self.observers {
            tasks.spawn(observer.clone().run(over.clone()));
        }
        tasks.spawn(self.subscribers.clone().run(over.clone()));
        if let Some(registers) = &self.registers {
            tasks.spawn(registers.clone().run(working.clone()));
        }
        if let Some(configs) = &self.configs {
            tasks.spawn(configs.clone().run(working.clone()));
        }
        if let Some(settings) = &self.settings {
            tasks.spawn(settings.clone().run(working.clone()));
        }
        if let Some(locks) = &self.locks {
            tasks.spawn(locks.clone().run(working.clone()));
        }
        if let Some(probe) = &self.probe {
            tasks.spawn(probe.clone().run(working.clone()));
        }
        tasks
    }

    /// Removes the persistent data of the run.
    async fn clear(self) {
        if let Some(registers) = self.registers {
            registers.clear().await;
        }
        if let Some(configs) = self.configs {
            configs.clear().await;
        }
    }
}

/// The phases of a run.
struct Phases<'a> {
    scenario: &'a Scenario,
    shape: Shape,
    clients: &'a Clients,
    /// Cancelled at the start of the final phase, to end the tasks that only run until then.
    working: CancellationToken,
    context: &'a Context<'a>,
}

impl Phases<'_> {
    /// Returns the costs of each node.
    async fn all(&self, timeline: &mut Timeline<'_>, sdks: Option<OfficialSubscribers>) -> Result<Vec<Figure>> {
        let times = &self.scenario.times;
        self.begin(Phase::Fill, timeline.target());
        timeline.pass(self.clients.load.fill() + Duration::from_secs(1)).await?;
        if let Some(settings) = &self.clients.settings {
            self.context.stop.run_until_cancelled(settings.make_all()).await.context("the run was interrupted")??;
        }
        self.begin(Phase::Before, timeline.target());
        timeline.pass(times.before.get()).await?;
        self.begin(Phase::During, timeline.target());
        timeline.run(&self.scenario.steps).await?;
        self.begin(Phase::After, timeline.target());
        let meter = Meter::start(timeline.cluster());
        if let Some(sdks) = sdks {
            sdks.end(&self.clients.recorder).await?;
        }
        timeline.pass(times.after.get()).await?;
        self.clients.load.calm.store(true, Ordering::Relaxed);
        self.working.cancel();
        self.begin(Phase::Final, timeline.target());
        self.calm(timeline).await?;
        self.begin(Phase::End, timeline.target());
        Ok(meter.read(timeline.cluster()))
    }

    /// Whether configurations differ between nodes, which may still repair them by a timer, as Nacos does every 30 s. In
    /// a strict run, a Tandem node gets no such time, neither to serve a configuration nor to tell others of one.
    async fn awaits_repair(&self, nodes: &[Node]) -> bool {
        let Some(configs) = &self.clients.configs else { return false };
        let is_strict = self.scenario.is_strict;
        if is_strict && (self.shape == Shape::Tandem || self.scenario.seats_tandem()) {
            return false;
        }
        let parties = configs.parties_to_differences().await;
        let is_tandem = |party: &usize| nodes.get(*party).is_some_and(|node| node.kind == NodeKind::Tandem);
        let is_due_now = is_strict && parties.iter().any(is_tandem);
        !parties.is_empty() && !is_due_now
    }

    /// The final phase: no client starts or stops. Waits until all nodes show the same instances, at most for the
    /// longest bound of the scenario.
    async fn calm(&self, timeline: &mut Timeline<'_>) -> Result<()> {
        let limits = self.scenario.limits(self.shape);
        let limit = limits.agree_within.max(limits.gone_within);
        let began = Instant::now();
        timeline.pass(self.scenario.times.last.get()).await?;
        while !all_show(&self.clients.load, &self.clients.observers) && began.elapsed() < limit {
            timeline.pass(Duration::from_millis(100)).await?;
        }
        while began.elapsed() < limit && self.awaits_repair(&timeline.cluster().nodes).await {
            timeline.pass(Duration::from_secs(1)).await?;
        }
        timeline.pass(LAST_LOOKS).await?;
        if let Some(registers) = &self.clients.registers {
            registers.read_all().await;
        }
        if let Some(settings) = &self.clients.settings {
            settings.read_all().await;
        }
        if let Some(configs) = &self.clients.configs {
            configs.read_all().await;
            if self.scenario.does(Action::RestoreDatabase) {
                configs.record_rows(timeline.cluster().rows().await?);
            }
        }
        if let Some(rehearsal) = &timeline.rehearsal {
            self.context.stop.run_until_cancelled(rehearsal.end()).await.context("the run was interrupted")?;
        }
        Ok(())
    }

    fn begin(&self, phase: Phase, target: &str) {
        let recorder = &self.clients.recorder;
        recorder.add(Event::Phase { at: recorder.now(), phase });
        let what = match phase {
            Phase::Fill => "registering the instances",
            Phase::Before => "full load, no fault",
            Phase::During => "full load under faults",
            Phase::After => "recovering after the faults",
            Phase::Final => "waiting for the nodes to converge",
            Phase::End => return,
        };
        self.context.progress.status(&format!("{} on {target}: {what}", self.scenario.name));
    }
}
