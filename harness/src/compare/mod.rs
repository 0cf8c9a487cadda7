//! The main job: runs every experiment at every target, and records the results.
//!
//! Only the measured cluster runs, because even idle JVMs take CPU time. In a short profile each cluster is started once,
//! for all rounds and the fault scenarios. In a long one ([`Profile::one_at_a_time`]) rounds visit the targets in turn
//! (A B C, B C A, …), so that drift of the machine affects all alike, and every visit starts its cluster. Conformance
//! follows, on nodes of its own. `results.json` is written after every visit, so an interrupted run keeps its results.
//! An experiment that is skipped or fails is listed in `skipped` with the reason, and the run goes on.
//!
//! - `rehearsal`: the replacement of nodes at a copy of an operator's cluster
//! - [`profile`]: the amount of each experiment in a run; [`expect`]: expectations on a run, for use as a gate

pub(crate) mod allowance;
mod estimate;
pub(crate) mod expect;
pub(crate) mod parts;
pub(crate) mod profile;
pub(crate) mod ratios;
pub(crate) mod record;
pub(crate) mod rehearsal;
pub(crate) mod rows;
pub(crate) mod scenarios;
mod visit;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use allowance::{Limits, RoundTime};
use anyhow::{Result, anyhow, bail, ensure};
use futures::future::join_all;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::client::NacosClient;
use crate::cluster::guest::sweep_runs;
use crate::cluster::{Cluster, Progress, TargetSpec};
use crate::compare::profile::{Planned, Profile};
use crate::experiment::fixture::Fixture;
use crate::experiment::{Session, bulk, census, is_mixed, memory, startup};
use crate::report;
use crate::results::Results;
use crate::scenario::Scenario;
pub(crate) use parts::Parts;
use record::Record;

/// What to run.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    /// Unique name of the run.
    pub id: String,
    /// The targets in the order of the command line.
    pub targets: Vec<TargetSpec>,
    /// How much of everything.
    pub profile: Profile,
    /// Fault scenarios after all rounds ([`Profile::scenarios`]).
    pub scenarios: Vec<Scenario>,
    /// Whether each target goes through them alone, instead of all side by side.
    pub one_by_one: bool,
    /// Every random choice comes from it.
    pub seed: u64,
    /// Folder of the results.
    pub out: PathBuf,
    /// A target that cannot be started fails the run instead of being skipped.
    pub require_all: bool,
}

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// Everything was visited.
    Complete,
    /// The user stopped it; the record holds what there was.
    Interrupted,
}

/// Runs the plan, with the API cases of this version of Nacos. Cancelling `stop` ends it in good order.
///
/// # Errors
/// When no target could be started, when one could not and all are required, when a server forbids a request, or when
/// the results cannot be written.
pub(crate) async fn run(
    version: &str,
    plan: &Plan,
    parts: &Parts,
    stop: &CancellationToken,
    progress: &dyn Progress,
) -> Result<(Results, Ending)> {
    let record = Record::begin_settled(&plan.id, &plan.profile.name, plan.seed).await;
    let began = Instant::now();
    // A 403 also stops the stages.
    let (stages_stop, clusters) = (&stop.child_token(), Vec::new());
    let mut run = Runner { plan, parts, stop: stages_stop, progress, began, record, clusters, denial: None };
    let mut outcome = run.stages(version).await;
    run.give_back().await;
    if let Some(denial) = run.denial.take() {
        run.record.skip("the rest of the run", &denial);
        outcome = Err(anyhow!(denial));
    }
    if outcome.is_ok() && !plan.scenarios.is_empty() {
        let (running, targets): (Vec<_>, _) = plan.targets.iter().cloned().partition(|it| it.urls().is_some());
        for target in running {
            run.record.skip(&format!("fault scenarios at {target}"), "they would disturb a running cluster");
        }
        let own = Plan { targets, ..plan.clone() };
        if !own.targets.is_empty() && !plan.profile.breaks_measured_clusters() {
            outcome = scenarios::play(&own, parts, &mut run.record, stop, progress, |_| {}).await.map(drop);
        }
    }
    let ended = run.record.end(&plan.out, stop)?;
    outcome.map(|()| ended)
}

/// A started target.
struct Running {
    target: TargetSpec,
    cluster: Cluster,
    clients: Vec<Arc<NacosClient>>,
    fixture: Option<Fixture>,
    /// Instances every node holds between experiments.
    resident: Option<u64>,
}

impl Running {
    /// The experiments at this target. Tuned timers concern single changes alone.
    fn plan(&self, profile: &Profile) -> Vec<Planned> {
        let all = if is_mixed(&self.cluster.nodes) { &profile.mixed } else { &profile.uniform };
        let has_changes = all.iter().any(|it| it.experiment.is_elastic());
        all.iter().filter(|it| it.experiment.is_elastic() || !(self.target.is_tuned && has_changes)).cloned().collect()
    }
}

struct Runner<'a> {
    plan: &'a Plan,
    parts: &'a Parts,
    stop: &'a CancellationToken,
    progress: &'a dyn Progress,
    /// Start of the time that the profile's budget is for.
    began: Instant,
    record: Record,
    /// The clusters that run now.
    clusters: Vec<Running>,
    /// The first request that a server forbade, in words.
    denial: Option<String>,
}

impl Runner<'_> {
    async fn stages(&mut self, version: &str) -> Result<()> {
        if self.plan.profile.one_at_a_time {
            self.one_at_a_time().await?
        } else {
            self.cluster_by_cluster().await?
        }
        let is_empty = self.record.has_no_target() && !self.stop.is_cancelled();
        ensure!(!is_empty, "no target could be started: {}", self.record.reasons());
        self.conformance(version).await
    }

    /// Each cluster is started once, and has a budget of its own. Clusters that run anyway alternate in each round. Those
    /// of the first protocol also go through the fault scenarios.
    async fn cluster_by_cluster(&mut self) -> Result<()> {
        let (plan, usual) = (self.plan, self.parts.options.access.protocol);
        let protocol = |targets: &[TargetSpec]| targets.first().and_then(|it| it.protocol).unwrap_or(usual);
        let mut done = 0;
        self.show_time_left(done);
        for targets in plan.targets.chunk_by(|a, b| a.urls().is_some() && b.urls().is_some()) {
            self.began = Instant::now();
            self.rounds(targets).await?;
            if protocol(targets) == protocol(&plan.targets) && plan.profile.breaks_measured_clusters() {
                self.faults().await?;
            }
            self.give_back().await;
            done += targets.len();
            self.show_time_left(done);
        }
        Ok(())
    }

    /// `done` is the number of targets that have been measured.
    fn show_time_left(&self, done: usize) {
        if let Some(left) = self.plan.targets.get(done..).and_then(|it| estimate::time_left(self.plan, it)) {
            self.progress.time_left(left);
        }
    }

    fn show_medians(&self) {
        let results = self.record.results();
        self.clusters.iter().for_each(|it| self.progress.line(&report::medians(&results, &it.cluster.target)));
    }

    /// Plays the scenarios at the running clusters. A running cluster of somebody else gets none, nor does a tuned one.
    async fn faults(&mut self) -> Result<()> {
        for scenario in &self.plan.scenarios {
            let is_fit = |it: &&mut Running| !it.target.is_tuned && !outlives_the_run(&it.cluster);
            let clusters = self.clusters.iter_mut().filter(is_fit).map(|it| (&it.target, &mut it.cluster));
            let (tag, seed) = (format!("t{}-{}", self.record.stamp(), scenario.name), self.plan.seed);
            for done in scenarios::at_running(clusters, self.parts, scenario, (&tag, seed), self.stop).await {
                self.record.faulted(&done, &self.plan.out)?;
                if let scenarios::Done::Ran(judged) = done {
                    self.progress.line(&judged.to_string());
                }
            }
        }
        self.save()
    }

    async fn rounds(&mut self, targets: &[TargetSpec]) -> Result<()> {
        self.launch(0, targets).await?;
        self.place_fixtures().await;
        let rounds = self.plan.profile.rounds;
        for round in 0..rounds {
            let mut time = self.time(round, rounds - round);
            for position in order(round, self.clusters.len()) {
                if self.stop.is_cancelled() {
                    return Ok(());
                }
                self.visit(round, position, &mut time).await;
                self.save()?;
            }
        }
        self.show_medians();
        Ok(())
    }

    /// Each visit starts its cluster and stops it afterwards. No other server takes processor time meanwhile, and what
    /// depends on a start differs from round to round.
    async fn one_at_a_time(&mut self) -> Result<()> {
        let (rounds, targets) = (self.plan.profile.rounds, &self.plan.targets);
        let mut visits = rounds * targets.len();
        for round in 0..rounds {
            for target in order(round, targets.len()).filter_map(|it| targets.get(it)) {
                self.launch(round, std::slice::from_ref(target)).await?;
                if self.stop.is_cancelled() {
                    return Ok(());
                }
                if !self.clusters.is_empty() {
                    self.place_fixtures().await;
                    let mut time = self.time(round, visits);
                    self.visit(round, 0, &mut time).await;
                    self.show_medians();
                    self.give_back().await;
                    self.save()?;
                }
                visits -= 1;
            }
        }
        Ok(())
    }

    async fn conformance(&mut self, version: &str) -> Result<()> {
        let Some(limit) = self.plan.profile.conformance.filter(|_| !self.stop.is_cancelled()) else { return Ok(()) };
        if self.parts.options.kubernetes.is_some() {
            self.record.skip("conformance", "its cases need nodes on this machine; tandem conform starts them");
            return Ok(());
        }
        self.progress
            .line(&format!("compatibility: the same requests at Nacos {version} and every other kind of node"));
        let work = tokio::time::timeout(limit, self.parts.conformance(&self.plan.targets, version));
        let outcome = tokio::select! {
            outcome = work => outcome,
            () = self.stop.cancelled() => return Ok(()),
        };
        match outcome {
            Ok(Ok(done)) => {
                let subjects = done.conformance.summary.keys().filter(|it| **it != done.conformance.reference);
                for levels in subjects.filter_map(|it| report::levels_of(it, &done.conformance)) {
                    self.progress.line(&format!("{}:\n  {}", levels.target, levels.text().join("\n  ")));
                }
                self.record.conformance(done.conformance, done.skipped);
            }
            Ok(Err(error)) => self.record.skip("conformance", &format!("{error:#}")),
            Err(_) => self.record.skip("conformance", &format!("it took more than {} s", limit.as_secs())),
        }
        if self.plan.require_all && self.record.lacks_live_conformance() {
            bail!("conformance had no live reference: {}", self.record.reasons());
        }
        self.save()
    }

    async fn launch(&mut self, round: usize, targets: &[TargetSpec]) -> Result<()> {
        for target in targets {
            let quick_java = self.plan.profile.quick_mixed && target.groups.len() > 1;
            let launched = self.stop.run_until_cancelled(self.parts.launch(target, quick_java)).await;
            let Some(launched) = launched else { return Ok(()) };
            match launched {
                Ok(cluster) => self.started(round, target.clone(), cluster),
                Err(error) if self.plan.require_all => return Err(error.context(format!("{target} is required"))),
                Err(error) => self.record.skip(&target.to_string(), &format!("{error:#}")),
            }
            self.save()?;
        }
        for running in &self.clusters {
            self.record.idle_memory(&running.cluster, running.cluster.rss_bytes());
            let rows = memory::observe_idle(&running.cluster);
            rows.for_each(|row| self.record.rows.add(&running.cluster.target, round, row));
        }
        self.save()
    }

    fn started(&mut self, round: usize, target: TargetSpec, cluster: Cluster) {
        let wall = cluster.ready.as_secs_f64();
        self.progress.line(&format!("{} is ready after {wall:.1} s", cluster.target));
        self.record.target(&cluster);
        for row in startup::observe(&cluster) {
            self.record.rows.add(&cluster.target, round, row);
        }
        let (denied, stop) = (cluster.access().denied(), self.stop.clone());
        tokio::spawn(async move {
            stop.run_until_cancelled(denied.cancelled()).await;
            stop.cancel();
        });
        let clients = cluster.nodes.iter().map(|it| Arc::new(it.client())).collect();
        self.clusters.push(Running { target, cluster, clients, fixture: None, resident: None });
    }

    /// Places what load works on, where load is planned, at all clusters at the same time.
    async fn place_fixtures(&mut self) {
        let placed = join_all(self.clusters.iter().map(|it| self.place_fixture(it))).await;
        for (running, (resident, fixture)) in self.clusters.iter_mut().zip(placed) {
            match fixture {
                Ok(fixture) => {
                    let count = fixture.as_ref().map_or(0, |it| it.instances.len() as u64);
                    running.resident = resident.map(|it| it + count);
                    running.fixture = fixture;
                }
                Err(error) => {
                    let what = format!("load-beat and load-query at {}", running.cluster.target);
                    self.record.skip(&what, &format!("{error:#}"));
                }
            }
        }
    }

    /// The number of instances that a cluster held before, and the fixture if its plan needs one.
    async fn place_fixture(&self, running: &Running) -> (Option<u64>, Result<Option<Fixture>>) {
        let plan = running.plan(&self.plan.profile);
        let session = self.session(running, 0, "f", Instant::now() + Duration::from_secs(30));
        let before = census::settled(&session, None, Duration::from_secs(5)).await;
        let is_needed = plan.iter().any(|it| it.experiment.needs_fixture());
        let fixture = if is_needed { Fixture::place(&session).await.map(Some) } else { Ok(None) };
        (before, fixture)
    }

    fn session<'s>(&'s self, running: &'s Running, round: usize, tag: &str, deadline: Instant) -> Session<'s> {
        Session {
            cluster: &running.cluster,
            clients: &running.clients,
            round,
            is_warm: round > 0 && !self.plan.profile.one_at_a_time,
            tag: format!("t{}-{tag}", self.record.stamp()),
            fixture: running.fixture.as_ref(),
            resident: running.resident,
            outlives_the_run: outlives_the_run(&running.cluster),
            seed: self.plan.seed,
            deadline,
            stop: self.stop,
            progress: self.progress,
        }
    }

    fn is_last(&self, round: usize) -> bool {
        round + 1 == self.plan.profile.rounds
    }

    /// The time for a visit to each running cluster, when as many such times are still to come.
    fn time(&self, round: usize, shares: usize) -> RoundTime {
        let profile = &self.plan.profile;
        let is_last = self.is_last(round);
        let limits = self.clusters.iter().map(|it| visit::limits(&it.plan(profile), is_last));
        let limits = limits.fold(Limits::default(), |sum, it| sum + it);
        RoundTime::begin(Instant::now(), self.began + profile.budget, shares, limits)
    }

    async fn visit(&mut self, round: usize, position: usize, time: &mut RoundTime) {
        let Some(running) = self.clusters.get(position) else { return };
        let target = running.cluster.target.clone();
        self.progress.line(&format!("round {} of {}: {target}", round + 1, self.plan.profile.rounds));
        let profile = &self.plan.profile;
        let plan = running.plan(profile);
        let session = self.session(running, round, &format!("r{round}"), Instant::now());
        let seen = visit::run(session, &plan, time, self.is_last(round)).await;
        if let Some(running) = self.clusters.get_mut(position) {
            running.resident = seen.left_behind.and_then(|left| running.resident.map(|it| it + left));
        }
        for row in seen.observations {
            self.record.rows.add(&target, round, row);
        }
        for skipped in seen.skipped {
            self.record.skip(&format!("{} at {target}", skipped.what), &skipped.reason);
        }
        let elsewhere = profile.uniform.iter().chain(&profile.mixed).map(Planned::name);
        for name in elsewhere.filter(|name| !plan.iter().any(|it| it.name() == *name)) {
            self.record.skip(&format!("{name} at {target}"), crate::results::NOT_PLANNED);
        }
    }

    fn save(&self) -> Result<()> {
        self.record.save(&self.plan.out)
    }

    /// Removes all that has the name of this run: empty services, and whatever an interrupted experiment left.
    async fn sweep(&self, cluster: &Cluster) -> Result<()> {
        self.progress.status(&format!("removing the data of this run from {}", cluster.target));
        let (namespace, tag) = (&cluster.access().api().namespace, format!("t{}-", self.record.stamp()));
        let swept = sweep_runs(&cluster.nodes, namespace, |name| name.starts_with(&tag)).await?;
        ensure!(swept.left.is_empty(), "{} services or configurations named {tag}… remain", swept.left.len());
        Ok(())
    }

    /// Removes what was placed where the servers live on, and stops what was started.
    async fn give_back(&mut self) {
        for running in std::mem::take(&mut self.clusters) {
            let target = running.cluster.target.clone();
            self.denial = self.denial.take().or(running.cluster.access().denial().map(str::to_owned));
            // Nodes that die now need no cleaning.
            if let Some(fixture) = running.fixture.as_ref().filter(|_| outlives_the_run(&running.cluster)) {
                let session = self.session(&running, 0, "f", Instant::now());
                // What remains is found below.
                let _ = bulk::deregister(&session, &fixture.instances).await;
            }
            if outlives_the_run(&running.cluster)
                && let Err(error) = self.sweep(&running.cluster).await
            {
                self.record.skip(&format!("clean-up of {target}"), &format!("{error:#}; tandem clean tries again"));
            }
            let logs = self.record.went_wrong(&target).then(|| self.plan.out.join("logs"));
            if let Err(error) = self.parts.shut_down(running.cluster, logs.as_deref()).await {
                self.record.skip(&format!("shutting down {target}"), &format!("{error:#}"));
            }
        }
    }
}

/// The positions of `count` targets in a round. Each round begins with another one, so that none is always the first.
fn order(round: usize, count: usize) -> impl Iterator<Item = usize> {
    (0..count).map(move |it| (it + round) % count)
}

fn outlives_the_run(cluster: &Cluster) -> bool {
    cluster.nodes.iter().any(|it| it.kind == crate::cluster::NodeKind::Url)
}
