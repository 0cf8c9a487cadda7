//! `fleet`: what thousands of applications cost the servers, and how stale their lists get, in each phase of their life.
//!
//! The applications are those of [`tandem_client::applications`]. A small fleet goes first, as a warm-up.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::LocalBoxFuture;
use rustix::process::{Pid, Signal, kill_process};
use tandem_client::applications::plan::{FleetPlan, LEAD, Phase};
use tandem_client::applications::tally::{Step, Tally};
use tandem_client::applications::{AFTERMATH, Applications};
use tandem_client::{Api, Protocol};
use tandem_results::experiments::About;
use tandem_results::experiments::fleet::{
    BYTES, CPU, GENERATOR, MEMORY, PHASE, PUSHES, QUIET, SECOND, STALENESS, TIMELINE,
};
use tandem_results::experiments::load::MEASURE;
use tandem_results::stats::Round;
use tandem_targets::procfs;
use tokio::time::sleep;

use super::load::workers::FleetWorkers;
use super::{Done, Experiment, Observation, Session, bulk, configs};

const PHASES: [Phase; 5] = [Phase::Start, Phase::Rest, Phase::Deployment, Phase::Configuration, Phase::Loss];

/// The life of a fleet.
#[derive(Debug)]
pub struct Fleet(pub FleetPlan);

impl Fleet {
    /// The longest time that a round takes.
    pub fn limit(&self) -> Duration {
        2 * PHASES.iter().map(|phase| self.0.length(*phase) + self.0.patience + AFTERMATH).sum::<Duration>()
    }

    fn warm_up(&self, tag: &str) -> FleetPlan {
        let (mut plan, usual) = (self.0.clone(), FleetPlan::default());
        (plan.tag, plan.applications) =
            (format!("{tag}-warm-up"), plan.applications.min(usual.applications).div_ceil(4));
        (plan.instances, plan.pace) = (plan.instances.min(usual.instances), plan.pace.min(usual.pace / 4));
        plan
    }
}

impl Experiment for Fleet {
    fn about(&self) -> &'static About {
        &STALENESS
    }

    fn length(&self, _has_timers: bool) -> Duration {
        let phases: Duration = PHASES.iter().map(|phase| self.0.length(*phase) + AFTERMATH).sum();
        // A small fleet goes first.
        phases * 3 / 2
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move {
            ensure!(session.api().protocol == Protocol::Grpc, "the fleet benchmark needs nodes that support gRPC");
            let warm_up = self.warm_up(&session.tag);
            let cold = live(session, &warm_up, &[Phase::Start, Phase::Deployment, Phase::Configuration]).await?;
            let wrong = cold.iter().find(|it| it.errors > 0);
            ensure!(wrong.is_none(), "in the warm-up, {}", wrong.map(|it| it.notes.join("; ")).unwrap_or_default());
            sleep(AFTERMATH).await;
            let mut plan = self.0.clone();
            plan.tag = format!("{}-fleet", session.tag);
            let phases = PHASES.into_iter().filter(|it| *it != Phase::Loss || victim(session).is_some());
            let mut rows = live(session, &plan, &Vec::from_iter(phases)).await?;
            if let Some(row) = rows.first_mut().filter(|_| victim(session).is_none()) {
                row.notes.push(
                    "the node failure was skipped, because it needs several nodes that this run has started as \
                         processes"
                        .into(),
                );
            }
            Ok(Done { observations: rows, left_behind: None })
        })
    }
}

/// The process of the node that is killed.
fn victim(session: &Session<'_>) -> Option<Pid> {
    let [_, .., last] = session.cluster.nodes.as_slice() else { return None };
    Pid::from_raw(last.pid.filter(|_| !session.outlives_the_run)?.try_into().ok()?)
}

/// Runs phases of a fleet, in this process or in the workers of the cluster.
async fn live(session: &Session<'_>, plan: &FleetPlan, phases: &[Phase]) -> Result<Vec<Observation>> {
    let (ids, nodes) = ([plan.data_id()], &session.cluster.nodes);
    let work = async {
        configs::place(session, &ids, &FleetPlan::content(Phase::Start)).await?;
        if session.cluster.workers().is_none() {
            bulk::allow_connections(plan.connections()).map_err(anyhow::Error::msg)?;
            let access = nodes.first().context("the cluster has no nodes")?.access.clone();
            let addresses = nodes.iter().map(|it| it.address.clone()).collect();
            let mut applications = Applications::new(plan.clone(), addresses, access, (0, 1));
            return measure(session, plan, phases, async |phase| Ok(applications.run(phase).await?)).await;
        }
        let job = session.cluster.start_workers().await?;
        let rows = async {
            let mut workers = FleetWorkers::start(job.commands()?, nodes, plan).await?;
            measure(session, plan, phases, async |phase| workers.run(phase).await).await
        };
        let rows = rows.await;
        job.remove().await;
        rows
    };
    let rows = session.stop.run_until_cancelled(work).await.context("the run was interrupted").flatten();
    if phases.contains(&Phase::Loss) {
        // The cluster is discarded, and lacks a node.
        return rows;
    }
    bulk::remove_all(session, |api: &Api, id: &String| api.remove(id), &ids, rows).await
}

async fn measure(
    session: &Session<'_>,
    plan: &FleetPlan,
    phases: &[Phase],
    mut run: impl AsyncFnMut(Phase) -> Result<Tally>,
) -> Result<Vec<Observation>> {
    let (mut rows, cluster) = (Vec::new(), session.cluster);
    let own_cpu = || procfs::cpu_seconds(std::process::id()).filter(|_| cluster.workers().is_none());
    for &phase in phases {
        session.progress.status(&format!("{} applications on {}: {}", plan.applications, cluster.target, phase.name()));
        let (before, own_before) = (cluster.cpu_seconds(), own_cpu());
        let kill = async {
            let Some(pid) = victim(session).filter(|_| phase == Phase::Loss) else { return Ok(()) };
            sleep(LEAD).await;
            kill_process(pid, Signal::KILL).context("cannot kill the last node")
        };
        let (tally, ()) = tokio::try_join!(run(phase), kill)?;
        ensure!(phase != Phase::Loss || tally.reconnects.count > 0, "no connection noticed the loss of a node");
        let spent = cluster.cpu_seconds().into_iter().zip(before).map(|(after, before)| (after - before).max(0.0));
        let sum = |of: fn(&Step) -> u64| tally.steps.values().map(of).sum::<u64>() as f64;
        let costs = [
            (CPU, "ms", spent.reduce(|one, other| one + other).map(|seconds| seconds * 1000.0)),
            (MEMORY, "bytes", cluster.rss_bytes().into_iter().reduce(u64::saturating_add).map(|bytes| bytes as f64)),
            (PUSHES, "", Some(sum(|it| it.pushes))),
            (BYTES, "bytes", Some(sum(|it| it.bytes))),
            (GENERATOR, "ms", own_cpu().zip(own_before).map(|(after, before)| (after - before) * 1000.0)),
        ];
        let cost = |(about, unit, value): (About, _, Option<f64>)| {
            Some(Observation::new(about.name, unit, Round::of([value?])))
        };
        let quiet =
            Some(Observation::new(QUIET.name, "ms", staleness([&tally.quiet]))).filter(|it| !it.values.is_empty());
        let of_phase = verdict(phase, &tally).into_iter().chain(quiet).chain(costs.into_iter().filter_map(cost));
        rows.extend(of_phase.chain(timeline(plan, phase, &tally)).map(|it| it.with(PHASE, phase.name())));
    }
    Ok(rows)
}

fn staleness<'a>(steps: impl IntoIterator<Item = &'a Step>) -> Round {
    let mut round = Round::new();
    let values = steps.into_iter().flat_map(|it| &it.staleness);
    values.for_each(|(micros, count)| round.record_many(*micros as f64 / 1000.0, *count));
    round
}

/// The staleness of a phase, whose errors are the applications that did not end with the right lists.
fn verdict(phase: Phase, tally: &Tally) -> Option<Observation> {
    let (behind, reconnects) = (&tally.behind, &tally.reconnects);
    let mut row = Observation::new(STALENESS.name, "ms", staleness(tally.steps.values()));
    row.errors = behind.count;
    let name = phase.name();
    row.notes.extend(
        behind
            .first
            .iter()
            .map(|it| format!("{} applications have outdated data after the phase \"{name}\"; {it}", behind.count)),
    );
    let unplanned = reconnects.first.iter().filter(|_| phase != Phase::Loss);
    row.notes
        .extend(unplanned.map(|it| format!("{} reconnections; the first happened because {it}", reconnects.count)));
    (!row.values.is_empty() || !row.notes.is_empty()).then_some(row)
}

fn timeline(plan: &FleetPlan, phase: Phase, tally: &Tally) -> Vec<Observation> {
    let (step, last) = (plan.step(phase).as_secs_f64(), tally.steps.keys().next_back());
    let rows = last.into_iter().flat_map(|last| 0..=*last).flat_map(|number| {
        let seen = tally.steps.get(&number);
        let pushes = Round::of([seen.map_or(0, |it| it.pushes) as f64 / step]);
        let row = |(figure, unit, values)| {
            let second = (f64::from(number) * step).to_string();
            Observation::new(TIMELINE, unit, values).with(MEASURE, figure).with(SECOND, second)
        };
        [("pushes", "1/s", pushes), ("staleness", "ms", staleness(seen))].map(row)
    });
    rows.filter(|it| !it.values.is_empty()).collect()
}
