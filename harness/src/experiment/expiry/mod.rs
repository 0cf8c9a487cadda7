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
//! - `schedule`: the scripts of the instances; `rows`: the times in their history
//! - [`verdicts`]: all targets of a run, compared with the official one
//! - `grpc`: the experiment for gRPC clients, which the engine of scenarios runs

pub(crate) mod grpc;
mod rows;
mod schedule;
pub(crate) mod track;
pub(crate) mod verdicts;
pub(crate) mod window;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::LocalBoxFuture;
use tokio::time::{Instant, sleep, sleep_until};

use self::rows::Placement;
use self::track::Sighting;
use self::window::{Moment, Seat, Via};
use super::about::About;
use super::visibility::{Wanted, seen_everywhere};
use super::{Done, Experiment, Observation, Session, bulk, loopback};
use crate::client::{Call, Instance};
use crate::cluster::NodeKind;
use crate::history::Outcome;
use crate::history::updates::UpdateHistory;
use crate::results::stats::Round;
use crate::workload::replicas::content::Metadata;
use crate::workload::replicas::differ::Wanted as Record;
use crate::workload::replicas::ring::service_of;
use crate::workload::scripts::{Action, Script, Source, Subject, Watch, play};

/// Name in the record.
pub(crate) const NAME: &str = "expiry-latency";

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

named! {
    /// Kinds of instances.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Group {
        /// Instances with the default timeouts of the server.
        Default = "default timeouts",
        /// Instances with timeouts in their metadata.
        Own = "timeouts in metadata",
        /// Instances whose heartbeats resume before the removal.
        Revived = "beats again",
        /// Persistent instances, checked by the server over TCP.
        Checked = "checked over TCP",
    }
}

impl Group {
    /// Time without a heartbeat until unhealthy, and until removal.
    fn timeouts(self) -> (Duration, Duration) {
        match self {
            Self::Own => (Duration::from_secs(4), Duration::from_secs(16)),
            _ => (Duration::from_secs(15), Duration::from_secs(30)),
        }
    }

    /// What its instances register.
    fn record(self) -> Record {
        let (beat, delete) = self.timeouts();
        let metadata = if self == Self::Own { timeouts(beat, delete) } else { Metadata::new() };
        Record { weight: 1.0, enabled: true, healthy: true, metadata }
    }
}

/// The size of the experiment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ExpiryPlan {
    /// Instances with default timeouts, and the same number with timeouts in their metadata.
    pub instances: usize,
    /// Instances whose heartbeats resume.
    pub revived: usize,
    /// Persistent instances that are checked over TCP.
    pub checked: usize,
}

impl ExpiryPlan {
    /// The plan that gives enough samples for the figures.
    pub(crate) const USUAL: Self = Self { instances: 50, revived: 20, checked: 12 };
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
    pub(crate) fn merged(mut self, other: &Self) -> Self {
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
    pub(crate) fn observations(&self) -> Vec<Observation> {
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
    let (scripts, placements) = scripts(session, plan, &services, &checked).await?;
    let history = observe(session, &scripts, &services, &checked).await;
    clean_up(session, &scripts, &placements, residents.into_iter().chain(probes).collect()).await?;
    session.keep("expiry", |path| history.write(path))?;
    // Any other failure shows in a row.
    let is_measured = |script: usize| {
        let first = scripts.get(script).and_then(|it| it.operations.iter().position(|it| it.change.is_some()));
        history.updates.iter().any(|it| (it.script, Some(it.operation), it.outcome) == (script, first, Outcome::Ok))
    };
    let failures = history.failures.iter().filter(|it| !is_measured(it.0)).map(|it| &it.1);
    not_done.extend(history.unwatched.iter().chain(failures).take(3).map(|it| ("an instance".to_owned(), it.clone())));
    Ok(Seen {
        target: session.cluster.target.clone(),
        is_real: session.cluster.nodes.iter().all(|it| it.kind == NodeKind::Nacos),
        rows: rows::rows(&session.cluster.nodes, &scripts, &placements, &history),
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
        metadata: serde_json::json!(timeouts(Duration::from_secs(1), super::KEEP)).to_string(),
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
fn timeouts(beat: Duration, delete: Duration) -> Metadata {
    let times =
        [("heart.beat.interval", Duration::from_secs(1)), ("heart.beat.timeout", beat), ("ip.delete.timeout", delete)];
    times.into_iter().map(|(key, time)| (format!("preserved.{key}"), time.as_millis().to_string())).collect()
}

/// Plans all instances, distributed over the services.
async fn scripts(
    session: &Session<'_>,
    plan: ExpiryPlan,
    services: &[String],
    checked: &[String],
) -> Result<(Vec<Script>, Vec<Placement>)> {
    let (mut scripts, mut placements, mut random) = (Vec::new(), Vec::new(), session.random(NAME));
    for (group, count) in Group::ALL.into_iter().zip([plan.instances, plan.instances, plan.revived, plan.checked]) {
        let services = if group == Group::Checked { checked } else { services };
        for (owner, service) in services.iter().enumerate().cycle().take(count) {
            // Each checked instance has its own cluster, because one task checks all instances of a cluster, and a failing
            // instance slows the checks of all (health-and-push.md §4.1).
            let (ip, port, cluster) = match group {
                Group::Checked => ("127.0.0.1".to_owned(), free_port().await?, format!("c{}", scripts.len())),
                _ => (loopback(scripts.len()), 9000, "DEFAULT".to_owned()),
            };
            let subject =
                Subject::new(session.api().naming_namespace(), "DEFAULT_GROUP", service, ip, port.into(), &cluster);
            scripts.push(Script { subject, operations: schedule::operations(group, services.len(), &mut random) });
            placements.push((group, owner));
        }
    }
    Ok((scripts, placements))
}

/// An unused port. If another process takes the port before its use, the experiment fails with an error.
async fn free_port() -> Result<u16> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.context("a free port")?;
    Ok(listener.local_addr().context("a free port")?.port())
}

/// Runs the scripts while every node is read and has a subscriber, at most until the session's deadline.
async fn observe(session: &Session<'_>, scripts: &[Script], services: &[String], checked: &[String]) -> UpdateHistory {
    let at_node = |node: usize| {
        let reads = services.iter().chain(checked).cloned().map(Source::Statuses);
        reads.chain(services.iter().cloned().map(Source::Pushes)).map(move |source| Watch { node, source })
    };
    let watches: Vec<Watch> = (0..session.clients.len()).flat_map(at_node).collect();
    session.progress.status(&format!("{NAME} at {}: {} instances", session.cluster.target, scripts.len()));
    let stop = session.stop.child_token();
    let mut playing = std::pin::pin!(play(session.clients, scripts, &watches, &stop));
    tokio::select! {
        (history, _) = &mut playing => return history,
        () = sleep_until(session.deadline) => stop.cancel(),
    }
    playing.await.0
}

/// Removes all instances that may be left.
async fn clean_up(
    session: &Session<'_>,
    scripts: &[Script],
    placements: &[Placement],
    mut left: Vec<Instance>,
) -> Result<()> {
    let (checked, beating): (Vec<_>, Vec<_>) = scripts.iter().zip(placements).partition(|it| it.1.0 == Group::Checked);
    left.extend(beating.iter().map(|it| it.0.subject.with_metadata(String::new())));
    let removed = bulk::deregister(session, &left).await?;
    ensure!(removed.failed == 0, "{} instances could not be removed: {}", removed.failed, removed.first_error());
    let Some(client) = session.clients.first() else { return Ok(()) };
    for (script, _) in checked {
        let result = Action::DeregisterChecked.send(client, &script.subject).await;
        ensure!(result.outcome == Outcome::Ok, "a persistent instance could not be removed: {}", result.text);
    }
    Ok(())
}
