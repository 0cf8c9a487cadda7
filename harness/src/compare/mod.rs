//! The main job: runs every experiment at every target, and records the results.
//!
//! Only the measured cluster runs, because even idle JVMs take CPU time. Mostly each cluster is started once, for all rounds
//! and the fault scenarios. With [`Profile::starts_each_round`], rounds visit the targets in turn (A B C, B C A, …), so that
//! drift of the machine affects all alike. Conformance follows, on nodes of its own. `results.json` is written after every
//! visit. An experiment that is skipped or fails is listed with the reason, and the run goes on.
//!
//! - `parts`: starts and stops targets; `steps`: the plan that a run announces
//! - `scenarios`: fault scenarios at several targets; `rehearsal`: one at a copy of an operator's cluster
//! - [`expect`]: expectations on a run, for use as a gate

pub mod expect;
mod parts;
pub(crate) mod rehearsal;
pub(crate) mod scenarios;
pub(crate) mod steps;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use futures::future::join_all;
use tandem_bench::fixture::Fixture;
use tandem_bench::profile::Profile;
use tandem_bench::{Session, bulk, census, memory, startup, visit};
use tandem_client::NacosClient;
use tandem_faults::scenario::Scenario;
use tandem_report as report;
use tandem_results::NOT_PLANNED;
use tandem_targets::{Cluster, NodeKind, TargetSpec};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub(crate) use self::parts::Parts;
use crate::run::Run;

/// Time limit of the API cases.
const CONFORMANCE_LIMIT: Duration = Duration::from_secs(900);

/// What to run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The targets in the order of the command line.
    pub targets: Vec<TargetSpec>,
    /// How much of everything.
    pub profile: Profile,
    /// Fault scenarios after all rounds.
    pub scenarios: Vec<Scenario>,
    /// Whether each target goes through them alone, instead of all side by side.
    pub one_by_one: bool,
    /// The version of Nacos for the API cases.
    pub version: &'static str,
    /// Every random choice comes from it.
    pub seed: u64,
    /// A target that cannot be started fails the run instead of being skipped.
    pub require_all: bool,
}

impl Plan {
    /// The targets that run at the same time: those that the harness starts alone, and running ones together.
    fn groups(&self) -> impl Iterator<Item = &[TargetSpec]> {
        self.targets.chunk_by(|one, next| one.urls().is_some() && next.urls().is_some())
    }

    /// The targets of a round in which they alternate.
    fn in_round(&self, round: usize) -> impl Iterator<Item = &TargetSpec> {
        order(round, self.targets.len()).filter_map(|position| self.targets.get(position))
    }

    /// Whether the run ends with the API cases. They go only to servers that the harness starts.
    fn sends_cases(&self) -> bool {
        self.profile.has_conformance && self.targets.iter().any(|target| target.urls().is_none())
    }

    /// The plan of the scenarios that get clusters of their own, after all rounds.
    fn of_scenarios(&self) -> Option<Self> {
        let targets: Vec<TargetSpec> = self.targets.iter().filter(|target| takes_faults(target)).cloned().collect();
        let has_some = self.profile.starts_each_round && !self.scenarios.is_empty() && !targets.is_empty();
        has_some.then(|| Self { targets, ..self.clone() })
    }
}

/// Faults would disturb the users of a running cluster, and tuned timers do not concern them.
fn takes_faults(target: &TargetSpec) -> bool {
    target.urls().is_none() && !target.is_tuned
}

/// Runs the plan into the record of the run.
///
/// # Errors
/// When no target could be started, when one could not and all are required, when a server forbids a request, or when
/// the results cannot be written.
pub async fn run(plan: &Plan, parts: &Parts, run: &mut Run) -> Result<()> {
    let reference = plan.sends_cases().then_some(plan.version);
    parts.prepare(&plan.targets, reference, steps::of_comparison(plan), run).await;
    // A 403 also stops the stages.
    let stop = run.stop.child_token();
    let mut runner = Runner { plan, parts, run, stop, clusters: Vec::new(), denial: None };
    let outcome = runner.stages().await;
    runner.give_back().await;
    if let Some(denial) = runner.denial.take() {
        run.record.skip("the rest of the run", &denial);
        return Err(anyhow!(denial));
    }
    outcome?;
    for target in plan.targets.iter().filter(|target| target.urls().is_some() && !plan.scenarios.is_empty()) {
        run.record.skip(&format!("fault scenarios on {target}"), "they would disturb a running cluster");
    }
    for target in plan.targets.iter().filter(|target| target.urls().is_some() && plan.profile.has_conformance) {
        run.record.skip(&format!("API cases on {target}"), "use tandem conform to send them to a running server");
    }
    if let Some(plan) = plan.of_scenarios() {
        scenarios::play(&plan, parts, run, |_| {}).await?;
    }
    Ok(())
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

struct Runner<'a> {
    plan: &'a Plan,
    parts: &'a Parts,
    run: &'a mut Run,
    stop: CancellationToken,
    /// The clusters that run now.
    clusters: Vec<Running>,
    /// The first request that a server forbade, in words.
    denial: Option<String>,
}

impl Runner<'_> {
    async fn stages(&mut self) -> Result<()> {
        if self.plan.profile.starts_each_round {
            self.round_by_round().await?;
        } else {
            self.cluster_by_cluster().await?;
        }
        let is_empty = self.run.record.has_no_target() && !self.stop.is_cancelled();
        ensure!(!is_empty, "no target could be started: {}", self.run.record.reasons());
        self.conformance().await
    }

    /// Each cluster is started once. Clusters that run anyway alternate in each round.
    async fn cluster_by_cluster(&mut self) -> Result<()> {
        for targets in self.plan.groups() {
            if self.stop.is_cancelled() {
                break;
            }
            self.run.progress.step(&steps::measure(targets));
            self.rounds(targets).await?;
            self.faults().await?;
            self.give_back().await;
        }
        Ok(())
    }

    fn show_medians(&self) {
        let results = self.run.record.results();
        for running in &self.clusters {
            let medians = report::medians(&results, self.run.record.name_of(&running.cluster.target));
            if !medians.is_empty() {
                self.run.progress.line(&medians);
            }
        }
    }

    /// Plays the scenarios at the cluster that was just measured.
    async fn faults(&mut self) -> Result<()> {
        for running in self.clusters.iter_mut().filter(|running| takes_faults(&running.target)) {
            for scenario in self.plan.scenarios.iter().take_while(|_| !self.stop.is_cancelled()) {
                self.run.progress.step(&steps::scenario(scenario, std::slice::from_ref(&running.target)));
                let context = tandem_faults::scenario::Context {
                    tag: format!("t{}-{}", self.run.record.stamp(), scenario.name),
                    seed: self.plan.seed,
                    options: &self.parts.options,
                    stop: &self.stop,
                    progress: self.run.progress.as_ref(),
                };
                let done = scenarios::at_running(&mut running.cluster, self.parts, scenario, context).await;
                self.run.record.faulted(&done, &self.run.folder)?;
                if let scenarios::Done::Ran(judged) = done {
                    self.run.progress.line(&judged.to_string());
                }
            }
        }
        self.run.save()
    }

    async fn rounds(&mut self, targets: &[TargetSpec]) -> Result<()> {
        self.launch(0, targets).await?;
        self.place_fixtures().await;
        let rounds = self.plan.profile.rounds;
        for round in 0..rounds {
            for position in order(round, self.clusters.len()) {
                if self.stop.is_cancelled() {
                    return Ok(());
                }
                self.visit(round, position).await;
                self.run.save()?;
            }
        }
        self.show_medians();
        Ok(())
    }

    /// Each visit starts its cluster and stops it afterwards. No other server takes processor time meanwhile, and what
    /// depends on a start differs from round to round.
    async fn round_by_round(&mut self) -> Result<()> {
        for round in 0..self.plan.profile.rounds {
            for target in self.plan.in_round(round) {
                if self.stop.is_cancelled() {
                    return Ok(());
                }
                self.run.progress.step(&steps::round(round, target));
                self.launch(round, std::slice::from_ref(target)).await?;
                if !self.clusters.is_empty() && !self.stop.is_cancelled() {
                    self.place_fixtures().await;
                    self.visit(round, 0).await;
                    self.show_medians();
                    self.give_back().await;
                    self.run.save()?;
                }
            }
        }
        Ok(())
    }

    async fn conformance(&mut self) -> Result<()> {
        if !self.plan.sends_cases() || self.stop.is_cancelled() {
            return Ok(());
        }
        if self.parts.options.kubernetes.is_some() {
            self.run.record.skip("conformance", "the API cases need nodes on this machine; run tandem conform instead");
            return Ok(());
        }
        self.run.progress.step(&steps::conformance(self.plan.version).title);
        let work =
            tokio::time::timeout(CONFORMANCE_LIMIT, self.parts.conformance(&self.plan.targets, self.plan.version));
        let Some(outcome) = self.stop.run_until_cancelled(work).await else { return Ok(()) };
        match outcome {
            Ok(Ok(done)) => self.run.record.conformance(done.conformance, done.skipped),
            Ok(Err(error)) => self.run.record.skip("conformance", &format!("{error:#}")),
            Err(_) => {
                self.run.record.skip("conformance", &format!("it took more than {} s", CONFORMANCE_LIMIT.as_secs()))
            }
        }
        if self.plan.require_all && self.run.record.lacks_live_conformance() {
            bail!("the API cases ran without a live reference: {}", self.run.record.reasons());
        }
        self.run.save()
    }

    async fn launch(&mut self, round: usize, targets: &[TargetSpec]) -> Result<()> {
        for target in targets {
            let launched = self.stop.run_until_cancelled(self.parts.launch(target)).await;
            let Some(launched) = launched else { return Ok(()) };
            match launched {
                Ok(cluster) => self.started(round, target.clone(), cluster),
                Err(error) if self.plan.require_all => return Err(error.context(format!("{target} is required"))),
                Err(error) => self.parts.record_failed_launch(target, &error, &mut self.run.record).await,
            }
            self.run.save()?;
        }
        for running in &self.clusters {
            self.run.record.idle_memory(&running.cluster, running.cluster.rss_bytes());
            let rows = memory::observe_idle(&running.cluster);
            rows.for_each(|row| self.run.record.rows.add(&running.cluster.target, round, row));
        }
        self.run.save()
    }

    fn started(&mut self, round: usize, target: TargetSpec, cluster: Cluster) {
        let wall = cluster.ready.as_secs_f64();
        self.run.progress.line(&format!("{} is ready after {wall:.1} s", cluster.target));
        self.run.record.target(&cluster);
        for row in startup::observe(&cluster) {
            self.run.record.rows.add(&cluster.target, round, row);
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
                    let what = format!("load-beat and load-query on {}", running.cluster.target);
                    self.run.record.skip(&what, &format!("{error:#}"));
                }
            }
        }
    }

    /// The number of instances that a cluster held before, and the fixture if its plan needs one.
    async fn place_fixture(&self, running: &Running) -> (Option<u64>, Result<Option<Fixture>>) {
        let plan = self.plan.profile.due(0, running.target.is_tuned);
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
            tag: format!("t{}-{tag}", self.run.record.stamp()),
            fixture: running.fixture.as_ref(),
            resident: running.resident,
            outlives_the_run: outlives_the_run(&running.cluster),
            seed: self.plan.seed,
            deadline,
            stop: &self.stop,
            progress: self.run.progress.as_ref(),
        }
    }

    async fn visit(&mut self, round: usize, position: usize) {
        let Some(running) = self.clusters.get(position) else { return };
        let target = running.cluster.target.clone();
        let plan = self.plan.profile.due(round, running.target.is_tuned);
        let session = self.session(running, round, &format!("r{round}"), Instant::now());
        let seen = visit::run(session, &plan).await;
        if let Some(running) = self.clusters.get_mut(position) {
            running.resident = seen.left_behind.and_then(|left| running.resident.map(|it| it + left));
        }
        for row in seen.observations {
            self.run.record.rows.add(&target, round, row);
        }
        for skipped in seen.skipped {
            self.run.record.skip(&format!("{} on {target}", skipped.what), &skipped.reason);
        }
        for planned in self.plan.profile.due(round, false) {
            if plan.iter().all(|due| due.name() != planned.name()) {
                self.run.record.skip(&format!("{} on {target}", planned.name()), NOT_PLANNED);
            }
        }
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
            self.parts.sweep(&running.cluster, &mut self.run.record).await;
            let logs = self.run.record.went_wrong(&target).then(|| self.run.folder.join("logs"));
            if let Err(error) = self.parts.shut_down(running.cluster, logs.as_deref()).await {
                self.run.record.skip(&format!("shutting down {target}"), &format!("{error:#}"));
            }
        }
    }
}

/// The positions of `count` targets in a round. Each round begins with another one, so that none is always the first.
fn order(round: usize, count: usize) -> impl Iterator<Item = usize> {
    (0..count).map(move |it| (it + round) % count)
}

fn outlives_the_run(cluster: &Cluster) -> bool {
    cluster.nodes.iter().any(|it| it.kind == NodeKind::Url)
}
