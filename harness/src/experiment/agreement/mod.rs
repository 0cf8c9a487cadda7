//! `agreement`: sends random operations of many clients to every node. Afterwards all nodes must hold the same
//! instances, as acknowledged to the clients. The experiment measures how long after the last acknowledgement the nodes
//! agree, and checks that they keep agreeing.
//!
//! - `plan`: the operations, derived from the seed alone, and the expected final states
//! - `request`, `drive`: sending the operations, and recording every answer
//! - `pairs`: every kind of change along every pair of nodes
//! - `grpc`: the experiment for gRPC clients, which the engine of scenarios runs
//!
//! An operation without an answer may or may not have been applied. Both results are correct, but the nodes must agree
//! on one of them.

mod drive;
pub(crate) mod grpc;
mod pairs;
mod plan;
mod request;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::LocalBoxFuture;
use tokio::time::{Instant, sleep};

use super::about::{About, Shape};
use super::{Done, Experiment, NotMeasured, Observation, Session, keep_first};
use crate::cluster::{NodeKind, remote};
use crate::history;
use crate::results::stats::Round;
use crate::results::{Agreement, Outcome};
use crate::workload::replicas::content::NodeContent;
use crate::workload::replicas::differ::{Difference, Expected, between, from_model};
use crate::workload::replicas::members::{self, Member};
use crate::workload::replicas::read::{Reader, Scope};
use drive::Driven;
pub(crate) use pairs::ABOUT as ABOUT_PAIRS;

/// Name in the record.
pub const NAME: &str = "agreement-latency";

/// Texts of the report.
pub(crate) const ABOUT: About = About {
    name: NAME,
    title: "Agreement after random operations",
    does: "converges after random operations in",
    shape: Shape::Bars,
    method: "Clients register, update, send heartbeats, deregister and let instances expire, at random and at every \
        node. The value is the time from the last acknowledgement until all nodes replicate and serve the same lists, \
        and these match what was acknowledged. The nodes are then watched for two rounds of checksums; agreement that \
        does not last gives no value. Over gRPC, clients register and deregister, and the lists are read ten times a second.",
    ..About::TIME
};

/// Nodes that do not agree this long after the last acknowledgement have failed.
pub const AGREEMENT_LIMIT: Duration = Duration::from_secs(10);

/// Time until all official nodes know that an instance is unhealthy: its timeout of one second, five until the
/// responsible node checks, seven until the other nodes are told (`compat/spec/distro.md` D30). The plan schedules such
/// changes early enough. If requests were slower than planned, the agreement limit is extended to cover this time.
const TIMED_WINDOW: Duration = Duration::from_secs(13);

/// How long the nodes are observed after the limit, to distinguish late agreement from none.
const PATIENCE: Duration = Duration::from_secs(30);

/// Pause between two readings of all nodes.
const PAUSE: Duration = Duration::from_millis(100);

/// Pause between two readings after the nodes have agreed.
const WATCH_PAUSE: Duration = Duration::from_millis(500);

/// Maximum number of differences in the record.
const DIFFERENCES_KEPT: usize = 40;

/// An official node first reports health to its peers a minute after it has set up its services, which is some seconds
/// before it is usable (`compat/spec/health-and-push.md` §3). Until then, "unhealthy" cannot reach the peers.
const FIRST_STATUS_REPORT: Duration = Duration::from_secs(62);

/// The size of the experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AgreementPlan {
    /// Random operations.
    pub operations: usize,
    /// Operations per second.
    pub rate: u32,
    /// How long the nodes are watched after they agreed; two verify rounds take ten seconds.
    pub watch: Duration,
    /// Whether changes along every pair of nodes are followed at the same time.
    pub pairs: bool,
    /// Whether everything that the nodes hold is compared, and not only what the operations changed.
    pub all: bool,
}

impl Experiment for AgreementPlan {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn needs_v1(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(run(session, *self))
    }
}

/// Runs the experiment once and writes its history beside the results. All registered instances are deregistered again.
///
/// # Errors
/// When the cluster has a single node, a node cannot be read at all or the history cannot be written.
async fn run(session: &Session<'_>, plan: AgreementPlan) -> Result<Done> {
    ensure!(session.clients.len() > 1, NotMeasured::SingleNode);
    if let Some(node) = session.cluster.nodes.first().filter(|_| plan.operations > 0)
        && let Ok(Some(version)) = remote::version(node).await
    {
        // From 2.0 on, an update outlasts the next registration.
        ensure!(!version.starts_with(['2', '3']), NotMeasured::LaterRules(version));
    }
    let readers = session.readers();
    let tag = format!("{}-agree", session.tag);
    let mut namespaces = Vec::from([session.api().naming_namespace().to_owned()]);
    namespaces.extend([format!("{tag}-n1"), format!("{tag}-n2")].into_iter().filter(|_| has_all_namespaces(session)));
    let scope = Scope::Named { namespaces: namespaces.clone(), part: tag.clone() };
    // The first reading fails early if the nodes cannot be compared.
    let before = Reader::read_all(&readers, &scope).await;
    let before = before
        .context("the nodes cannot be read by the API of Nacos 1.x and Tandem (later versions need --protocol grpc)")?;
    let ring = ring_of(&before);
    let mut lifetimes = Vec::new();
    if plan.operations > 0 {
        wait_for_status_reports(session, plan.pairs).await;
        lifetimes = plan::plan(session.random(NAME), &tag, &namespaces, plan.operations, plan.rate);
    }
    let status = format!("{} operations at {}", plan.operations, session.cluster.target);
    session.progress.status(&status);
    // Without operations, there is only the rest to watch.
    let (watch, watch_all) =
        if plan.operations > 0 { (plan.watch, Duration::ZERO) } else { (Duration::ZERO, plan.watch) };
    let pairs = async {
        match plan.pairs {
            // The clean-up of the run removes what stopped pairs leave.
            true => session.stop.run_until_cancelled(pairs::run(session, &readers, &ring)).await.unwrap_or_default(),
            false => pairs::Pairs::default(),
        }
    };
    let judging = async {
        let driven = drive::drive(session, &lifetimes).await;
        let judged = Judge { session, readers: &readers, scope: &scope, expected: &driven.expected };
        let last_ack = driven.last_ack.unwrap_or_else(Instant::now);
        let timed = driven.last_timed.map_or(Duration::ZERO, |it| (it + TIMED_WINDOW).duration_since(last_ack));
        let limit = AGREEMENT_LIMIT.max(timed);
        (judged.run(last_ack, limit, watch).await, driven)
    };
    let ((mut verdict, driven), pairs) = tokio::join!(judging, pairs);
    if plan.all {
        let lasting = lasting_differences(session, &readers, watch_all).await?;
        verdict.breaks += u64::from(!lasting.is_empty());
        verdict.differences.extend(lasting);
    }
    verdict.stopped = session.stop.is_cancelled();
    let members = member_problems(&readers).await;
    clean_up(session, &driven, verdict.agreed_after.is_some() && verdict.breaks == 0).await;
    if let Some(out) = session.out {
        let file = format!("agreement/{}.jsonl", session.cluster.target.replace(['/', ':', ','], "_"));
        history::write(&out.join(file), &driven.history)?;
    }
    Ok(round(session, plan, driven, verdict, members, pairs))
}

/// Whether the experiment may make up namespaces. At a running cluster, and with `--namespace`, it stays in one.
fn has_all_namespaces(session: &Session<'_>) -> bool {
    !session.outlives_the_run && session.api().namespace.is_empty()
}

/// The members that share the services, according to the first node.
fn ring_of(nodes: &[NodeContent]) -> Vec<String> {
    let members = nodes.first().map(|it| it.members.as_slice()).unwrap_or_default();
    members.iter().filter(|it| it.is_in_ring()).map(|it| it.address.clone()).collect()
}

/// Waits until official nodes report health to each other. For servers that the harness did not start, neither the
/// start time nor always the kind is known. If every change is timed, such servers get the whole minute. So do
/// official pods, whose age is not read.
async fn wait_for_status_reports(session: &Session<'_>, pairs: bool) {
    let has = |kind| session.cluster.nodes.iter().any(|it| it.kind == kind);
    let of_others = pairs && has(NodeKind::Url) || session.cluster.is_on_kubernetes() && has(NodeKind::Nacos);
    let official = session.cluster.nodes.iter().filter(|it| it.kind == NodeKind::Nacos);
    let youngest = official.filter_map(|it| crate::cluster::age(it.pid?)).min().or(of_others.then_some(Duration::ZERO));
    let first = session.cluster.ready + FIRST_STATUS_REPORT;
    let Some(wait) = youngest.map(|it| first.saturating_sub(it)).filter(|it| !it.is_zero()) else { return };
    let seconds = wait.as_secs();
    session.progress.status(&format!("official nodes first report health a minute after their start: {seconds} s"));
    tokio::select! {
        () = sleep(wait) => {}
        () = session.stop.cancelled() => {}
    }
}

/// How agreement was reached and kept.
#[derive(Debug, Default)]
struct Verdict {
    /// Agreement after this time is late.
    limit: Duration,
    /// Time from the last acknowledgement to agreement.
    agreed_after: Option<Duration>,
    /// The differences at the end of the patience, or at the first break.
    differences: Vec<Difference>,
    /// How often nodes disagreed after they had agreed.
    breaks: u64,
    watched: Duration,
    /// The last error while reading the nodes; without a reading there is no verdict.
    unread: Option<String>,
    stopped: bool,
}

struct Judge<'a> {
    session: &'a Session<'a>,
    readers: &'a [Reader],
    scope: &'a Scope,
    expected: &'a Expected,
}

impl Judge<'_> {
    async fn run(&self, last_ack: Instant, limit: Duration, watch: Duration) -> Verdict {
        let mut verdict = Verdict { limit, ..Verdict::default() };
        self.until_agreed(last_ack, &mut verdict).await;
        if verdict.agreed_after.is_some() {
            self.watch(watch, &mut verdict).await;
        }
        verdict
    }

    async fn until_agreed(&self, last_ack: Instant, verdict: &mut Verdict) {
        // A run without time left still waits for the limit.
        let patience = (last_ack + verdict.limit + PATIENCE).min(self.session.deadline);
        let end = patience.max(last_ack + verdict.limit);
        loop {
            match self.differences().await {
                Ok(differences) if differences.is_empty() => {
                    verdict.agreed_after = Some(last_ack.elapsed());
                    verdict.differences.clear();
                    verdict.unread = None;
                    return;
                }
                Ok(differences) => (verdict.differences, verdict.unread) = (differences, None),
                Err(error) => verdict.unread = Some(format!("{error:#}")),
            }
            if Instant::now() >= end || self.session.stop.is_cancelled() {
                return;
            }
            let (differ, age) = (verdict.differences.len(), last_ack.elapsed().as_secs());
            self.session.progress.status(&format!("{differ} differences {age} s after the last operation"));
            sleep(PAUSE).await;
        }
    }

    async fn watch(&self, watch: Duration, verdict: &mut Verdict) {
        let began = Instant::now();
        let mut agreed = true;
        while began.elapsed() < watch && !self.session.stop.is_cancelled() {
            self.session.progress.status(&format!("watching that it stays: {} s", began.elapsed().as_secs()));
            match self.differences().await {
                Ok(differences) if differences.is_empty() => agreed = true,
                Ok(differences) => {
                    if agreed {
                        verdict.breaks += 1;
                        let (count, target) = (differences.len(), &self.session.cluster.target);
                        let first = differences.first().map(ToString::to_string).unwrap_or_default();
                        self.session.progress.line(&format!("{target}: {count} differences, the first: {first}"));
                    }
                    if verdict.differences.is_empty() {
                        verdict.differences = differences;
                    }
                    agreed = false;
                }
                Err(error) => verdict.unread = Some(format!("{error:#}")),
            }
            sleep(WATCH_PAUSE).await;
        }
        verdict.watched = began.elapsed();
    }

    async fn differences(&self) -> Result<Vec<Difference>> {
        let nodes = Reader::read_all(self.readers, self.scope).await?;
        let mut all = from_model(&nodes, self.expected);
        all.extend(between(&nodes, true));
        Ok(all)
    }
}

/// Compares everything that the nodes hold, for the given time and until it is the same. A change that is under way looks
/// like a difference, so only differences that outlast the limit are returned.
async fn lasting_differences(session: &Session<'_>, readers: &[Reader], watch: Duration) -> Result<Vec<Difference>> {
    let began = Instant::now();
    let mut last_alike = began;
    while !session.stop.is_cancelled() {
        let differences = between(&Reader::read_all(readers, &Scope::All).await?, false);
        if differences.is_empty() {
            last_alike = Instant::now();
            if began.elapsed() >= watch {
                break;
            }
        } else if last_alike.elapsed() > AGREEMENT_LIMIT {
            return Ok(differences);
        }
        session.progress.status(&format!("comparing everything: {} s", began.elapsed().as_secs()));
        sleep(WATCH_PAUSE).await;
    }
    Ok(Vec::new())
}

/// The problems of the member lists. Problems that pass within seconds are not counted.
async fn member_problems(readers: &[Reader]) -> Vec<String> {
    let mut problems = Vec::new();
    for _ in 0..5 {
        let lists = futures::future::try_join_all(readers.iter().map(Reader::members)).await;
        problems = match &lists {
            Ok(lists) => {
                let lists: Vec<(&str, &[Member])> =
                    readers.iter().map(Reader::address).zip(lists.iter().map(Vec::as_slice)).collect();
                members::problems(&lists)
            }
            Err(error) => vec![error.to_string()],
        };
        if problems.is_empty() {
            break;
        }
        sleep(Duration::from_secs(1)).await;
    }
    problems
}

/// Deregisters all instances. If the nodes did not agree, every instance is deregistered at every node, because a
/// single node may not know it.
async fn clean_up(session: &Session<'_>, driven: &Driven, agreed: bool) {
    let places = tokio::sync::Semaphore::new(8);
    let remove = |(number, subject): (usize, &request::Subject)| {
        let nodes = session.clients.len();
        let asked: Vec<_> = match agreed {
            true => session.clients.get(number % nodes.max(1)).into_iter().cloned().collect(),
            false => session.clients.to_vec(),
        };
        let (places, subject) = (&places, subject.clone());
        async move {
            for client in asked {
                let _place = places.acquire().await;
                let _ = request::send(&client, &subject, &request::Action::Deregister).await;
            }
        }
    };
    futures::future::join_all(driven.subjects.iter().enumerate().map(remove)).await;
}

fn round(
    session: &Session<'_>,
    plan: AgreementPlan,
    driven: Driven,
    verdict: Verdict,
    members: Vec<String>,
    pairs: pairs::Pairs,
) -> Done {
    let in_time = verdict.agreed_after.is_some_and(|it| it <= verdict.limit);
    let stays = verdict.breaks == 0;
    let pairs_hold = pairs.checks.iter().all(|it| it.failed == 0);
    let outcome = match &verdict {
        it if it.unread.is_some() || it.stopped => Outcome::Error,
        _ if in_time && stays && members.is_empty() && pairs_hold => Outcome::Pass,
        _ => Outcome::Fail,
    };
    let ms = |it: Duration| it.as_secs_f64() * 1000.0;
    let mut notes = driven.notes;
    verdict.unread.iter().for_each(|it| keep_first(&mut notes, it.clone()));
    let mut latency = Observation::new(NAME, "ms", Round::new());
    // Late agreement counts as a latency; missing or lost agreement does not.
    match verdict.agreed_after.filter(|_| stays && verdict.unread.is_none()) {
        Some(it) => latency.values.record_duration(it),
        None => latency.errors = 1,
    }
    latency.notes.extend(verdict.differences.first().map(ToString::to_string));
    let differing = verdict.differences.len() as u64;
    let differences = verdict.differences.iter().take(DIFFERENCES_KEPT).map(ToString::to_string).collect();
    let services = driven.expected.len() as u64;
    let there = |it: &Vec<Option<_>>| it.iter().any(Option::is_some);
    let instances = driven.expected.values().flat_map(|it| it.values()).filter(|it| there(it)).count() as u64;
    let agreement = Agreement {
        target: session.cluster.target.clone(),
        outcome,
        seed: session.seed,
        planned: plan.operations as u64,
        acknowledged: driven.acknowledged,
        retried: driven.retried,
        indefinite: driven.indefinite,
        refused: driven.refused,
        left_out: driven.left_out,
        deletions_refused: driven.deletions_refused,
        services,
        instances,
        agreed_after_ms: verdict.agreed_after.map(ms),
        limit_ms: ms(verdict.limit),
        watched_ms: ms(verdict.watched),
        breaks: verdict.breaks,
        differing,
        differences,
        members,
        pairs: pairs.checks,
        notes,
    };
    let mut observations = vec![latency];
    observations.extend(pairs.observations);
    Done { agreement: Some(agreement), ..observations.into() }
}
