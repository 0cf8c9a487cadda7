//! `agreement`: sends random operations of many clients to every node. Afterwards all nodes must hold the same
//! instances, as acknowledged to the clients. The experiment measures how long after the last acknowledgement the nodes
//! agree, and checks that they keep agreeing.
//!
//! - `tally`: the final states that the answers allow
//! - `pairs`: every kind of change along every pair of nodes
//! - `grpc`: connections that come and go meanwhile
//!
//! An operation without an answer may or may not have been applied. Both results are correct, but the nodes must agree
//! on one of them.

pub(crate) mod grpc;
mod pairs;
mod tally;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::StreamExt as _;
use futures::future::{LocalBoxFuture, OptionFuture, try_join_all};
use tokio::time::{Instant, sleep};

use super::about::{About, Shape};
use super::{Done, Experiment, NotMeasured, Observation, Session, keep_first};
use crate::client::Protocol;
use crate::cluster::{NodeKind, remote};
use crate::results::stats::Round;
use crate::results::{Agreement, Outcome};
use crate::workload::replicas::content::NodeContent;
use crate::workload::replicas::differ::{Difference, Expected, between, from_model};
use crate::workload::replicas::members::{self, Member};
use crate::workload::replicas::read::{Reader, Scope};
use crate::workload::scripts::random::{self, RandomLoad};
use crate::workload::scripts::{Action, Script, listed_by_grpc, play};
pub(crate) use pairs::ABOUT as ABOUT_PAIRS;
use pairs::Pairs;

/// Name in the record.
pub(crate) const NAME: &str = "agreement-latency";

/// Texts of the report.
pub(crate) const ABOUT: About = About {
    name: NAME,
    title: "Agreement after random operations",
    does: "converges after random operations in",
    shape: Shape::Bars,
    method: "Clients register, update, send heartbeats, deregister and let instances expire, at random and at every \
        node. The value is the time from the last acknowledgement until all nodes replicate and serve the same lists, \
        and these match what was acknowledged. The nodes are then watched for two rounds of checksums; agreement that \
        does not last gives no value. Over gRPC, clients register, update and deregister, and only the served lists are compared.",
    ..About::TIME
};

/// Nodes that do not agree this long after the last acknowledgement have failed.
pub(crate) const AGREEMENT_LIMIT: Duration = Duration::from_secs(10);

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
pub(crate) struct AgreementPlan {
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
    let (readers, is_grpc) = (session.readers(), is_grpc(session));
    let tag = format!("{}-agree", session.tag);
    let mut namespaces = Vec::from([session.api().naming_namespace().to_owned()]);
    namespaces.extend([format!("{tag}-n1"), format!("{tag}-n2")].into_iter().filter(|_| has_all_namespaces(session)));
    let scope = Scope::Named { namespaces: namespaces.clone(), part: tag.clone() };
    let ring = if is_grpc { Vec::new() } else { prepare_v1(session, plan, &readers, &scope).await? };
    let (count, nodes) = (plan.operations, readers.len());
    let load = RandomLoad { tag: &tag, namespaces: &namespaces, count, rate: plan.rate, nodes, is_grpc };
    let scripts = if count > 0 { random::plan(session.random(NAME), load) } else { Vec::new() };
    let pairs = if plan.pairs { Pairs::plan(session, &ring) } else { Pairs::default() };
    session.progress.status(&format!("{count} operations at {}", session.cluster.target));
    // Without operations, there is only the rest to watch.
    let (watch, watch_all) = if count > 0 { (plan.watch, Duration::ZERO) } else { (Duration::ZERO, plan.watch) };
    let judging = async {
        let (history, began) = play(session.clients, &scripts, &[], session.stop).await;
        let tally = tally::tally(&scripts, &history);
        let instant = |time| began + Duration::from_micros(time);
        let last_ack = tally.last_ack.map_or_else(Instant::now, instant);
        let timed = tally.last_timed.map_or(Duration::ZERO, |it| (instant(it) + TIMED_WINDOW).duration_since(last_ack));
        let judge = Judge { session, readers: &readers, scope: &scope, expected: &tally.expected };
        (judge.run(last_ack, AGREEMENT_LIMIT.max(timed), watch).await, tally.counts, history)
    };
    let following = play(session.clients, &pairs.scripts, &pairs.watches, session.stop);
    let churning = OptionFuture::from(is_grpc.then(|| grpc::churn(session, plan)));
    let ((mut verdict, counts, history), (followed, _), churned) = tokio::join!(judging, following, churning);
    if plan.all {
        let lasting = lasting_differences(session, &readers, watch_all).await?;
        verdict.breaks += u64::from(!lasting.is_empty());
        verdict.differences.extend(lasting);
    }
    verdict.stopped = session.stop.is_cancelled();
    let members = if is_grpc { Vec::new() } else { member_problems(&readers).await };
    let has_agreed = verdict.agreed_after.is_some() && verdict.breaks == 0;
    clean_up(session, scripts.iter().chain(&pairs.scripts), has_agreed).await;
    // Over gRPC, the history of the connections has the name of the experiment.
    session.keep(if is_grpc { "agreement-updates" } else { "agreement" }, |path| history.write(path))?;
    let (checks, rows) = pairs.results(session, &followed);
    let mut notes = Vec::new();
    history.failures.into_iter().map(|it| it.1).chain(verdict.unread.clone()).for_each(|it| keep_first(&mut notes, it));
    let counts = Agreement { planned: count as u64, members, pairs: checks, notes, ..counts };
    let (mut agreement, latency) = record(session, counts, verdict);
    if let Some(churned) = churned.transpose()?.filter(|it| it.outcome != Outcome::Pass) {
        agreement.outcome = if agreement.outcome == Outcome::Pass { churned.outcome } else { agreement.outcome };
        agreement.differing += churned.checks.iter().filter(|it| it.is_demanded).map(|it| it.count).sum::<u64>();
        agreement.differences.extend(churned.violations);
    }
    Ok(Done { agreement: Some(agreement), ..Vec::from_iter([latency].into_iter().chain(rows)).into() })
}

/// Fails early if the nodes cannot be compared, and waits until they report health. Returns the members that own services.
async fn prepare_v1(
    session: &Session<'_>,
    plan: AgreementPlan,
    readers: &[Reader],
    scope: &Scope,
) -> Result<Vec<String>> {
    if let Some(node) = session.cluster.nodes.first().filter(|_| plan.operations > 0)
        && let Ok(Some(version)) = remote::version(node).await
    {
        // From 2.0 on, an update outlasts the next registration.
        ensure!(!version.starts_with(['2', '3']), NotMeasured::LaterRules(version));
    }
    let nodes = Reader::read_all(readers, scope).await;
    let nodes = nodes
        .context("the nodes cannot be read by the API of Nacos 1.x and Tandem (later versions need --protocol grpc)")?;
    if plan.operations > 0 {
        wait_for_status_reports(session, plan.pairs).await;
    }
    let members = nodes.first().map(|it| it.members.as_slice()).unwrap_or_default();
    Ok(members.iter().filter(|it| it.is_in_ring()).map(|it| it.address.clone()).collect())
}

/// Whether the experiment may make up namespaces. At a running cluster, with `--namespace` and over gRPC, it stays in one.
fn has_all_namespaces(session: &Session<'_>) -> bool {
    !session.outlives_the_run && session.api().namespace.is_empty() && !is_grpc(session)
}

fn is_grpc(session: &Session<'_>) -> bool {
    session.api().protocol == Protocol::Grpc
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
        let nodes = match is_grpc(self.session) {
            true => try_join_all(self.readers.iter().map(|reader| self.served_by_grpc(reader))).await?,
            false => Reader::read_all(self.readers, self.scope).await?,
        };
        let mut all = from_model(&nodes, self.expected);
        all.extend(between(&nodes, !is_grpc(self.session)));
        Ok(all)
    }

    async fn served_by_grpc(&self, reader: &Reader) -> Result<NodeContent> {
        let mut content = NodeContent { address: reader.address().to_owned(), ..NodeContent::default() };
        for service in self.expected.keys() {
            let name = service.name.split_once("@@").map_or("", |(_, name)| name);
            content.registry.insert(service.clone(), listed_by_grpc(&reader.0, name).await?);
        }
        Ok(content)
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
        let lists = try_join_all(readers.iter().map(Reader::members)).await;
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
async fn clean_up(session: &Session<'_>, scripts: impl Iterator<Item = &Script>, has_agreed: bool) {
    let clients = session.clients;
    let removals = scripts.enumerate().flat_map(|(number, script)| {
        let asked = clients.iter().cycle().skip(number % clients.len().max(1));
        asked.take(if has_agreed { 1 } else { clients.len() }).map(|it| Action::Deregister.send(it, &script.subject))
    });
    futures::stream::iter(removals).buffer_unordered(8).count().await;
}

/// Completes a record with the verdict, and returns it with its row.
fn record(session: &Session<'_>, counts: Agreement, verdict: Verdict) -> (Agreement, Observation) {
    let in_time = verdict.agreed_after.is_some_and(|it| it <= verdict.limit);
    let stays = verdict.breaks == 0;
    let pairs_hold = counts.pairs.iter().all(|it| it.failed == 0);
    let outcome = match &verdict {
        it if it.unread.is_some() || it.stopped => Outcome::Error,
        _ if in_time && stays && counts.members.is_empty() && pairs_hold => Outcome::Pass,
        _ => Outcome::Fail,
    };
    let ms = |it: Duration| it.as_secs_f64() * 1000.0;
    let mut latency = Observation::new(NAME, "ms", Round::new());
    // Late agreement counts as a latency; missing or lost agreement does not.
    latency.record(verdict.agreed_after.filter(|_| stays && verdict.unread.is_none()));
    latency.notes.extend(verdict.differences.first().map(ToString::to_string));
    let agreement = Agreement {
        target: session.cluster.target.clone(),
        outcome,
        seed: session.seed,
        agreed_after_ms: verdict.agreed_after.map(ms),
        limit_ms: ms(verdict.limit),
        watched_ms: ms(verdict.watched),
        breaks: verdict.breaks,
        differing: verdict.differences.len() as u64,
        differences: verdict.differences.iter().take(DIFFERENCES_KEPT).map(ToString::to_string).collect(),
        ..counts
    };
    (agreement, latency)
}
