//! `expiry-latency`: stops the heartbeats of instances, and measures when every node shows them as unhealthy and when
//! they are gone. For some instances, heartbeats resume, and the experiment measures when every node shows them as
//! healthy. Persistent instances that the server checks over TCP are measured likewise, when their port closes and opens.
//!
//! The times have a distribution, which depends on the phase of the server's five-second checks, and must lie in the
//! window of the official server ([`window`]). Services exist before the instances are registered, and last heartbeats
//! are spread over two checks, so that the distribution is that of a random moment (`compat/spec/health-and-push.md`
//! §2.1). Every node is read through `instance/statuses`, the only request that always shows the true health, and has a
//! UDP subscriber.
//!
//! - [`window`]: official times, and the verdict
//! - [`track`]: the states of an instance that an observer has seen
//! - `board`: all observers; `act`: heartbeats and ports of the instances
//! - [`verdicts`]: all targets of a run, compared with the official one
//! - `grpc`: the experiment for gRPC clients, which the engine of scenarios runs

mod act;
mod board;
pub(crate) mod grpc;
pub mod track;
pub mod verdicts;
pub mod window;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::LocalBoxFuture;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::act::{Draw, act};
use self::board::{Board, Subject};
use self::track::Sighting;
use self::window::{Moment, Seat, Via};
use super::about::About;
use super::visibility::{Wanted, seen_everywhere};
use super::{Done, Experiment, Observation, Session, bulk, is_mixed, loopback};
use crate::client::{Call, Instance};
use crate::cluster::NodeKind;
use crate::results::stats::Round;
use crate::workload::replicas::ring::service_of;

pub use self::board::Group;

/// Name in the record.
pub const NAME: &str = "expiry-latency";

/// Texts of the report.
pub(crate) const ABOUT: About = About {
    name: NAME,
    title: "Expiry and health",
    does: "shows a change of health in",
    method: "Instances stop sending heartbeats at staggered times, and ports that the servers check are closed and \
        opened. The clock starts at the last acknowledged heartbeat, or when the port was closed or opened, and stops \
        when a read of a node's true health or a pushed list first shows the change. A gRPC client closes its \
        connection or falls silent after a last health check.",
    ..About::TIME
};

/// Limit for the first status reports. A cluster sends them a minute after its start (health-and-push.md §3); before
/// that, health does not reach other nodes. On a busy machine they came half a minute later.
const REPORTS_LIMIT: Duration = Duration::from_secs(150);

/// Time to wait for a change beyond the longest window.
const GRACE: Duration = Duration::from_secs(6);

/// The size of the experiment.
#[derive(Debug, Clone, Copy)]
pub struct ExpiryPlan {
    /// Instances with default timeouts, and the same number with timeouts in their metadata.
    pub instances: usize,
    /// Instances whose heartbeats resume.
    pub revived: usize,
    /// Persistent instances that are checked over TCP.
    pub checked: usize,
}

impl ExpiryPlan {
    /// The plan that gives enough samples for the figures.
    pub const USUAL: Self = Self { instances: 50, revived: 20, checked: 12 };
}

impl Experiment for ExpiryPlan {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn needs_expiry(&self) -> bool {
        true
    }

    fn needs_v1(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move {
            let seen = run(session, *self).await?;
            Ok(Done { health: Some(seen.clone()), ..seen.observations().into() })
        })
    }
}

/// The properties that distinguish a row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// The change.
    pub moment: Moment,
    /// The group of instances.
    pub group: Group,
    /// The place of observation.
    pub seat: Seat,
    /// The way of observation.
    pub via: Via,
    /// In a mixed cluster, the kinds of the responsible and the observed node.
    pub path: Option<Path>,
}

/// The kinds of the responsible node and of the node that showed the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Path {
    /// Kind of the responsible node.
    pub owner: &'static str,
    /// Kind of the node that showed the change.
    pub observer: &'static str,
}

impl Path {
    /// Whether both nodes are official.
    pub fn is_real(self) -> bool {
        let real = NodeKind::Nacos.name();
        self.owner == real && self.observer == real
    }
}

/// The observations of a row.
#[derive(Debug, Clone, Default)]
pub struct Row {
    /// Every change.
    pub sightings: Vec<Sighting>,
    /// Expected changes that were never seen.
    pub missing: u64,
    /// Instances that disappeared and came back before their final removal.
    pub flickers: u64,
}

impl Row {
    /// Combines two rows.
    pub fn merged(mut self, other: &Self) -> Self {
        self.sightings.extend(&other.sightings);
        self.missing += other.missing;
        self.flickers += other.flickers;
        self
    }
}

/// The observations at one target.
#[derive(Debug, Clone)]
pub struct Seen {
    /// The target as written on the command line.
    pub target: String,
    /// Whether all nodes of the target are official.
    pub is_real: bool,
    /// The rows of the target.
    pub rows: BTreeMap<Key, Row>,
    /// Skipped parts of the experiment, each with the reason.
    pub not_done: Vec<(String, String)>,
}

impl Seen {
    /// The rows of the record.
    pub fn observations(&self) -> Vec<Observation> {
        let row = |(key, row): (&Key, &Row)| {
            let mut observation = Observation::new(NAME, "ms", Round::of(row.sightings.iter().map(|it| it.value_ms)))
                .with("change", key.moment.name())
                .with("instances", key.group.name())
                .with("at", key.seat.name())
                .with("by", key.via.name());
            if let Some(path) = key.path {
                observation = observation.with("direction", format!("{}→{}", path.owner, path.observer));
            }
            observation.errors = row.missing;
            observation
        };
        self.rows.iter().map(row).collect()
    }
}

/// Runs the plan at one cluster and removes the registered instances. This takes about a minute, and up to two and a
/// half more if status reports have not begun yet.
///
/// # Errors
/// When the set-up fails, or the nodes do not report health to each other.
async fn run(session: &Session<'_>, plan: ExpiryPlan) -> Result<Seen> {
    // Official nodes refuse persistent writes before the switch.
    session.cluster.wait_consensus_switch().await?;
    let services = owned(session, "e");
    let residents: Vec<Instance> =
        services.iter().enumerate().map(|(index, service)| session.instance(service, 60_000 + index)).collect();
    let placed = bulk::register(session, &residents).await?;
    ensure!(placed.failed == 0, "the first instance of a service was refused: {}", placed.first_error());
    for resident in &residents {
        let seen = seen_everywhere(session.clients, session.stop, resident, Wanted::Present, Instant::now()).await;
        ensure!(seen.iter().all(Option::is_some), "{} did not reach every node", resident.service);
    }
    let mut not_done = Vec::new();
    let checked = checkable(session, plan.checked, &mut not_done).await?;
    let probes = if session.clients.len() > 1 { reports_begin(session, &services).await? } else { Vec::new() };
    let subjects = subjects(plan, &services, &checked).await?;
    let board = Arc::new(Board::new(subjects));
    watch(session, &board).await;
    clean_up(session, &board, residents.into_iter().chain(probes).collect()).await?;
    for problem in board.problems().into_iter().take(3) {
        not_done.push(("an instance".to_owned(), problem));
    }
    Ok(Seen {
        target: session.cluster.target.clone(),
        is_real: session.cluster.nodes.iter().all(|it| it.kind == NodeKind::Nacos),
        rows: rows(session, &board),
        not_done,
    })
}

/// One service per node, in node order. Each node is responsible for its service.
fn owned(session: &Session<'_>, what: &str) -> Vec<String> {
    let addresses: Vec<&str> = session.cluster.nodes.iter().map(|it| it.address.as_str()).collect();
    addresses.iter().map(|it| service_of(it, &format!("{}-{what}", session.tag), &addresses)).collect()
}

/// The services for checked instances; empty when the cluster refuses persistent instances.
async fn checkable(session: &Session<'_>, count: usize, not_done: &mut Vec<(String, String)>) -> Result<Vec<String>> {
    let Some(client) = session.clients.first().filter(|_| count > 0) else { return Ok(Vec::new()) };
    let what = format!("instances {}", Group::Checked.name());
    if session.cluster.is_on_kubernetes() {
        not_done.push((what, "pods cannot check ports on the loopback of the harness".to_owned()));
        return Ok(Vec::new());
    }
    let (api, services) = (session.api(), owned(session, "p"));
    let service = services.first().context("a cluster without nodes")?;
    let probe = Instance { metadata: String::new(), ..session.instance(service, 61_000) };
    let probe = Instance { ip: "127.0.0.1".to_owned(), ..probe };
    match client.send(&api.scoped(Call::register_checked(&api.context, &probe, "probe")?)?).await {
        Ok(_) => {
            client.send(&api.scoped(Call::deregister_checked(&api.context, &probe, "probe")?)?).await?;
            Ok(services)
        }
        Err(error) => {
            not_done.push((what, format!("a persistent instance was refused: {error}")));
            Ok(Vec::new())
        }
    }
}

/// Waits until every node shows a health change of each responsible node. Returns the instances that were registered
/// for this purpose.
async fn reports_begin(session: &Session<'_>, services: &[String]) -> Result<Vec<Instance>> {
    let probe = |(index, service): (usize, &String)| Instance {
        metadata: timeouts(Duration::from_secs(1), super::KEEP),
        ..session.instance(service, 62_000 + index)
    };
    let probes: Vec<Instance> = services.iter().enumerate().map(probe).collect();
    let placed = bulk::register(session, &probes).await?;
    ensure!(placed.failed == 0, "an instance was refused: {}", placed.first_error());
    let began = Instant::now();
    for probe in &probes {
        let unhealthy = format!("{}:{}_false", probe.ip, probe.port);
        for client in session.clients {
            while !client.statuses(&probe.service).await.is_ok_and(|it| it.ips.contains(&unhealthy)) {
                ensure!(!session.is_over(), "interrupted, or out of time, before health was reported between nodes");
                let waited = began.elapsed();
                ensure!(
                    waited < REPORTS_LIMIT,
                    "{} did not hear within {} s that an instance is unhealthy",
                    client.address(),
                    waited.as_secs()
                );
                session.progress.status(&format!(
                    "{NAME} at {}: waiting for the first status reports, {} s",
                    session.cluster.target,
                    waited.as_secs()
                ));
                sleep(Duration::from_millis(250)).await;
            }
        }
    }
    Ok(probes)
}

/// Metadata with timeouts of at least a second. Nacos 2.x refuses a timeout below the interval of heartbeats.
fn timeouts(beat: Duration, delete: Duration) -> String {
    let [beat, delete] = [beat, delete].map(|it| it.as_millis().to_string());
    let metadata = serde_json::json!({
        "preserved.heart.beat.interval": "1000", "preserved.heart.beat.timeout": beat,
        "preserved.ip.delete.timeout": delete,
    });
    metadata.to_string()
}

/// Creates all instances, distributed over the services.
async fn subjects(plan: ExpiryPlan, services: &[String], checked: &[String]) -> Result<Vec<Subject>> {
    let mut subjects = Vec::new();
    let groups = [(Group::Default, plan.instances), (Group::Own, plan.instances), (Group::Revived, plan.revived)];
    for (group, count) in groups {
        for number in 0..count {
            let index = subjects.len();
            let owner = number % services.len().max(1);
            let service = services.get(owner).context("a cluster without nodes")?;
            let (beat, delete) = group.timeouts();
            let metadata = if group == Group::Own { timeouts(beat, delete) } else { String::new() };
            let instance = Instance { service: service.clone(), ip: loopback(index), port: 9000, metadata };
            subjects.push(Subject { instance, group, owner });
        }
    }
    for number in 0..if checked.is_empty() { 0 } else { plan.checked } {
        let owner = number % checked.len();
        let service = checked.get(owner).context("a cluster without nodes")?.clone();
        let port = free_port().await?;
        let instance = Instance { service, ip: "127.0.0.1".to_owned(), port, metadata: String::new() };
        subjects.push(Subject { instance, group: Group::Checked, owner });
    }
    Ok(subjects)
}

/// An unused port. If another process takes the port before its use, the experiment fails with an error.
async fn free_port() -> Result<u16> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.context("a free port")?;
    Ok(listener.local_addr().context("a free port")?.port())
}

/// Observes every node while the instances change, until all expected changes were seen or are overdue.
async fn watch(session: &Session<'_>, board: &Arc<Board>) {
    let clients: Arc<[_]> = session.clients.to_vec().into();
    let mut observers = JoinSet::new();
    let mut services: Vec<&String> = board.subjects.iter().map(|it| &it.instance.service).collect();
    services.sort_unstable();
    services.dedup();
    let beating = |service: &&&String| {
        board.subjects.iter().any(|it| it.instance.service == ***service && it.group != Group::Checked)
    };
    for (node, client) in clients.iter().enumerate() {
        for service in &services {
            observers.spawn(board::read(board.clone(), client.clone(), node, (*service).clone()));
        }
        let pushed = services.iter().filter(beating).map(|it| (*it).clone()).collect();
        observers.spawn(board::listen(board.clone(), client.clone(), node, pushed));
    }
    let mut random = session.random(NAME);
    let mut actors = JoinSet::new();
    for index in 0..board.subjects.len() {
        let draw = Draw::of(&mut random, clients.len());
        actors.spawn(act(board.clone(), clients.clone(), index, draw));
    }
    loop {
        while actors.try_join_next().is_some() {}
        let due = due(session, board);
        let done = due.iter().filter(|it| it.is_seen).count();
        session.show(NAME, done, due.len());
        let longest = window::official(Moment::Gone, Seat::Other, Via::Push, Group::Default.timeouts()).at_most_ms;
        let over = board.last_origin() + Duration::from_secs_f64(longest / 1000.0) + GRACE;
        let is_overdue = board.now() > over && actors.is_empty();
        if session.is_over() || (actors.is_empty() && (done == due.len() || is_overdue)) {
            break;
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// A change that an observer must see.
struct Due {
    key: Key,
    subject: usize,
    node: usize,
    is_seen: bool,
}

/// All changes that have begun, per observer.
fn due(session: &Session<'_>, board: &Board) -> Vec<Due> {
    let nodes = &session.cluster.nodes;
    let mixed = is_mixed(nodes);
    let mut all = Vec::new();
    for (subject, it) in board.subjects.iter().enumerate() {
        let vias: &[Via] = if it.group == Group::Checked { &[Via::Read] } else { &[Via::Read, Via::Push] };
        for moment in it.group.moments().iter().filter(|moment| board.origin(subject, **moment).is_some()) {
            for node in 0..nodes.len() {
                let seat = if node == it.owner { Seat::Owner } else { Seat::Other };
                let kinds = nodes.get(it.owner).zip(nodes.get(node)).filter(|_| mixed);
                let path = kinds.map(|(owner, at)| Path { owner: owner.kind.name(), observer: at.kind.name() });
                for via in vias {
                    if !board.can_show(subject, node, *via, *moment) {
                        continue;
                    }
                    let key = Key { moment: *moment, group: it.group, seat, via: *via, path };
                    let is_seen = board.change(subject, node, *via, *moment).is_some();
                    all.push(Due { key, subject, node, is_seen });
                }
            }
        }
    }
    all
}

fn rows(session: &Session<'_>, board: &Board) -> BTreeMap<Key, Row> {
    let mut rows: BTreeMap<Key, Row> = BTreeMap::new();
    for due in due(session, board) {
        let change = board.change(due.subject, due.node, due.key.via, due.key.moment);
        let origin = board.origin(due.subject, due.key.moment);
        let is_gone = due.key.moment == Moment::Gone;
        let flickers = if is_gone { board.flickers(due.subject, due.node, due.key.via) } else { 0 };
        let row = rows.entry(due.key).or_default();
        row.flickers += u64::from(flickers > 0);
        match change.zip(origin) {
            Some((change, origin)) => row.sightings.push(Sighting::of(change, origin)),
            None => row.missing += 1,
        }
    }
    rows
}

/// Removes all instances that may be left.
async fn clean_up(session: &Session<'_>, board: &Board, mut left: Vec<Instance>) -> Result<()> {
    let beating = board.subjects.iter().filter(|it| it.group != Group::Checked);
    left.extend(beating.map(|it| it.instance.clone()));
    let removed = bulk::deregister(session, &left).await?;
    ensure!(removed.failed == 0, "{} instances could not be removed: {}", removed.failed, removed.first_error());
    let Some(client) = session.clients.first() else { return Ok(()) };
    for (index, it) in board.subjects.iter().enumerate().filter(|(_, it)| it.group == Group::Checked) {
        let call = Call::deregister_checked(session.context(), &it.instance, &act::cluster(index))?;
        client.send(&session.api().scoped(call)?).await.context("removing a persistent instance")?;
    }
    Ok(())
}
