//! Runs fault scenarios. A cluster is used for several scenarios, and is replaced when it does not become usable again,
//! or when the next scenario differs in logins or a database.
//!
//! Scenarios that measure short times come first, at one target after the other, while no other cluster runs. Each of
//! the other scenarios then runs at all targets side by side.

use std::time::Duration;

use anyhow::{Result, bail};
use tandem_client::Protocol;
use tandem_conformance::clients::{self, sdk::Sdk};
use tandem_faults::scenario::{self, Attendants, JudgedRun, Program, Scenario};
use tandem_results::NO_START;
use tandem_targets::access::AccessOptions;
use tandem_targets::{Cluster, LaunchOptions, NodeKind, Progress, TargetSpec, nacos2};
use tokio_util::sync::CancellationToken;

use super::{Parts, Plan, steps};
use crate::run::stop::unless_stopped;
use crate::run::{Record, Run};

/// Time limit until a cluster is usable again between two scenarios. It includes the restart of an official node that
/// hangs during its start.
const READY_LIMIT: Duration = Duration::from_secs(150);

const NO_DATABASE: &str = "the nodes must share a database, and the harness provides a database only if every target is a cluster that \
     contains Nacos 2.x or 3.x";

/// A target and its running cluster, if there is one.
struct Seat {
    target: TargetSpec,
    cluster: Option<Cluster>,
    /// Kind and address of each node after the launch, and whether it ran a former commit.
    members: Vec<(NodeKind, String, bool)>,
    /// What the cluster was given for its scenario.
    additions: Additions,
}

/// What a scenario needs of a cluster, and the target and the options do not give it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Additions {
    logins: bool,
    database: bool,
}

impl Additions {
    fn of(scenario: &Scenario, target: &TargetSpec, options: &LaunchOptions) -> Self {
        let is_mixed_nacos_2 = nacos2::is_cluster(target) && !target.is_all_nacos();
        let has_database = target.has_database || options.with_mariadb || options.setup.is_some() || is_mixed_nacos_2;
        let takes_database = target.is_of_processes() && !target.has_rnacos() && options.kubernetes.is_none();
        Self {
            logins: scenario.needs.logins && target.urls().is_none(),
            database: scenario.needs_database() && takes_database && !has_database,
        }
    }

    fn to(self, parts: &Parts) -> Parts {
        let mut parts = parts.clone();
        if self.logins {
            parts.options.authenticate();
        }
        parts.options.with_mariadb |= self.database;
        parts
    }
}

/// The result of a scenario at a target.
#[derive(Debug)]
pub(crate) enum Done {
    /// The scenario ran and was judged.
    Ran(Box<JudgedRun>),
    /// The scenario was skipped for this reason.
    Skipped {
        /// Name of the scenario.
        scenario: String,
        /// Name of the target.
        target: String,
        /// Whether the scenario is meaningless for this target. Otherwise, this machine lacks something.
        is_unsuitable: bool,
        /// The reason.
        reason: String,
    },
}

impl Done {
    /// The names of scenario and target.
    pub(crate) fn names(&self) -> (&str, &str) {
        match self {
            Self::Ran(judged) => (&judged.judgement.header.scenario, &judged.judgement.header.target),
            Self::Skipped { scenario, target, .. } => (scenario, target),
        }
    }

    /// The judged run, if the scenario of this name was run.
    fn judged(&mut self, scenario: &str) -> Option<&mut JudgedRun> {
        match self {
            Self::Ran(judged) if judged.judgement.header.scenario == scenario => Some(judged),
            _ => None,
        }
    }
}

/// Clusters that run at the same time, and the scenarios that they go through.
pub(super) struct Sitting<'a> {
    pub(super) targets: &'a [TargetSpec],
    /// With their positions in the plan.
    pub(super) scenarios: Vec<(usize, &'a Scenario)>,
    /// Where the logs of a failure go, below the folder of the run.
    logs: &'static str,
}

/// Measurements of milliseconds run alone, because even idle JVMs of other clusters would disturb them.
pub(super) fn sittings(plan: &Plan) -> Vec<Sitting<'_>> {
    let (alone, together): (Vec<_>, Vec<_>) = plan.scenarios.iter().enumerate().partition(|(_, it)| it.needs.alone);
    let sits_alone = |targets| Sitting { targets, scenarios: alone.clone(), logs: "logs/alone" };
    let mut sittings: Vec<Sitting<'_>> = plan.targets.chunks(1).map(sits_alone).collect();
    sittings.push(Sitting { targets: &plan.targets, scenarios: together, logs: "logs" });
    sittings.retain(|sitting| !sitting.scenarios.is_empty());
    sittings
}

/// Runs the scenarios of the plan at all its targets, into the record of the run. Calls `told` with each result as soon
/// as it is judged.
///
/// # Errors
/// When no target could be started, when one could not and all are required, or when the results cannot be written.
pub(crate) async fn play(plan: &Plan, parts: &Parts, run: &mut Run, told: impl Fn(&Done)) -> Result<Vec<Done>> {
    let stop = &run.stop.clone();
    let progress = parts.options.progress.as_ref();
    let mut all = Vec::new();
    let mut has_started = false;
    for Sitting { targets, scenarios, logs } in sittings(plan) {
        if stop.is_cancelled() {
            break;
        }
        let Some(&(_, first)) = scenarios.first() else { continue };
        progress.step(&steps::launch(targets));
        let mut seats = take_seats(targets, first, plan.require_all, parts, &mut run.record, stop, progress).await?;
        has_started |= !seats.is_empty();
        for (number, scenario) in scenarios {
            if stop.is_cancelled() {
                break;
            }
            progress.step(&steps::scenario(scenario, targets));
            // A new name for each scenario, so that it does not see instances of earlier ones.
            let tag = format!("t{}-{number}", run.record.stamp());
            let context =
                || scenario::Context { tag: tag.clone(), seed: plan.seed, options: &parts.options, stop, progress };
            let one = |seat| at(seat, parts, scenario, context());
            let mut done = if plan.one_by_one {
                let mut done = Vec::new();
                for seat in &mut seats {
                    done.push(one(seat).await);
                }
                done
            } else {
                futures::future::join_all(seats.iter_mut().map(one)).await
            };
            scenario::compare_runs(&mut runs_of(&mut done, scenario));
            for it in done {
                run.record.faulted(&it, &run.folder)?;
                told(&it);
                all.push(it);
            }
            run.save()?;
        }
        for seat in seats {
            let Some(cluster) = seat.cluster else { continue };
            parts.sweep(&cluster, &mut run.record).await;
            let logs = run.record.went_wrong(&seat.target.to_string()).then(|| run.folder.join(logs));
            if let Err(error) = parts.shut_down(cluster, logs.as_deref()).await {
                run.record.skip(&format!("shutting down {}", seat.target), &format!("{error:#}"));
            }
        }
    }
    if !has_started && !stop.is_cancelled() {
        bail!("no target could be started: {}", run.record.reasons());
    }
    for scenario in &plan.scenarios {
        let mut runs = runs_of(&mut all, scenario);
        // A scenario that runs alone is judged at one target before it has run at the next.
        for position in scenario::compare_runs(&mut runs) {
            if let Some(judged) = runs.get(position) {
                run.record.compared(judged);
                progress.line(&judged.to_string());
            }
        }
    }
    Ok(all)
}

fn runs_of<'a>(done: &'a mut [Done], scenario: &Scenario) -> Vec<&'a mut JudgedRun> {
    done.iter_mut().filter_map(|it| it.judged(&scenario.name)).collect()
}

/// Starts the targets one after the other, for their first scenario.
async fn take_seats(
    targets: &[TargetSpec],
    first: &Scenario,
    require_all: bool,
    parts: &Parts,
    record: &mut Record,
    stop: &CancellationToken,
    progress: &dyn Progress,
) -> Result<Vec<Seat>> {
    let mut seats = Vec::new();
    for target in targets {
        match launch(parts, target, first, stop, progress).await {
            Ok(seat) => {
                seat.cluster.iter().for_each(|it| record.target(it));
                seats.push(seat);
            }
            Err(_) if stop.is_cancelled() => break,
            Err(error) if require_all => return Err(error.context(format!("{target} is required"))),
            Err(error) => parts.record_failed_launch(target, &error, record).await,
        }
    }
    Ok(seats)
}

async fn launch(
    parts: &Parts,
    target: &TargetSpec,
    scenario: &Scenario,
    stop: &CancellationToken,
    progress: &dyn Progress,
) -> Result<Seat> {
    let additions = Additions::of(scenario, target, &parts.options);
    let cluster = unless_stopped(stop, additions.to(parts).launch(target)).await?;
    progress.line(&format!("{target} is ready after {:.1} s", cluster.ready.as_secs_f64()));
    Ok(Seat { target: target.clone(), members: members(&cluster), cluster: Some(cluster), additions })
}

fn members(cluster: &Cluster) -> Vec<(NodeKind, String, bool)> {
    cluster.nodes.iter().map(|node| (node.kind, node.address.clone(), node.is_former)).collect()
}

/// Runs a scenario at a target, after its cluster has become usable.
async fn at(seat: &mut Seat, parts: &Parts, scenario: &Scenario, context: scenario::Context<'_>) -> Done {
    let (name, target) = (scenario.name.clone(), seat.target.to_string());
    let skipped = |is_unsuitable, reason| Done::Skipped { scenario: name, target, is_unsuitable, reason };
    if let Some(reason) = seat.cluster.as_ref().and_then(|it| unsuitable(it, parts, scenario)) {
        return skipped(true, reason);
    }
    let (stop, progress) = (context.stop, context.progress);
    if let Err(error) = usable(seat, parts, scenario, stop, progress).await {
        return skipped(false, format!("{NO_START}: {error:#}"));
    }
    // A node that takes over a seat must be like the others.
    let options = &seat.additions.to(parts).options;
    match &mut seat.cluster {
        Some(cluster) => judged(cluster, scenario, scenario::Context { options, ..context }).await,
        None => skipped(false, "there is no cluster".to_owned()),
    }
}

/// Runs a scenario at a cluster that has been measured.
pub(super) async fn at_running(
    cluster: &mut Cluster,
    parts: &Parts,
    scenario: &Scenario,
    context: scenario::Context<'_>,
) -> Done {
    match unsuitable(cluster, parts, scenario) {
        Some(reason) => Done::Skipped {
            scenario: scenario.name.clone(),
            target: cluster.target.clone(),
            is_unsuitable: true,
            reason,
        },
        None => judged(cluster, scenario, context).await,
    }
}

/// The reason to refuse scenarios over a protocol, if any.
pub(crate) fn protocol_refusal(protocol: Protocol) -> Option<&'static str> {
    matches!(protocol, Protocol::V2 | Protocol::V3)
        .then_some("fault scenarios support only --protocol grpc and --protocol v1")
}

/// The reason to refuse scenarios with these options, if any.
pub(crate) fn access_refusal(access: &AccessOptions) -> Option<&'static str> {
    (access.namespace.is_some() || access.rate_max.is_some()).then_some(
        "fault scenarios do not support --namespace or --max-rate; add --full-speed to run them on a cluster that \
             is in use",
    )
}

/// Why a scenario cannot run at a cluster, if so.
fn unsuitable(cluster: &Cluster, parts: &Parts, scenario: &Scenario) -> Option<String> {
    let limit = protocol_refusal(cluster.access().api().protocol)
        .or_else(|| access_refusal(&parts.options.access))
        .or_else(|| parts.keeps_all(cluster))
        .or_else(|| (scenario.replaces() && lacks_database(cluster, scenario)).then_some(NO_DATABASE));
    scenario::unsuitable(cluster, scenario, &parts.options.access).or(limit.map(str::to_owned))
}

/// Whether a node of another kind could not take over from a member.
fn lacks_database(cluster: &Cluster, scenario: &Scenario) -> bool {
    (cluster.is_nacos_2() || scenario.load.publishes > 0) && cluster.needs_official_majority()
}

/// Runs a scenario at a cluster and judges it.
async fn judged(cluster: &mut Cluster, scenario: &Scenario, context: scenario::Context<'_>) -> Done {
    let target = cluster.target.clone();
    let run = async {
        let sdks: &[Sdk] = match (scenario::is_rehearsal(cluster, scenario), scenario.load.official_subscribers) {
            (true, _) => &REHEARSING,
            (false, true) => &[Sdk::Java3, Sdk::Go2, Sdk::Python3],
            (false, false) => &[],
        };
        let programs = installed(sdks, context.options).await?;
        scenario::run(cluster, scenario, context, Attendants { programs, inspections: None }).await
    };
    match run.await {
        Ok(judged) => Done::Ran(Box::new(judged)),
        Err(error) => {
            let (scenario, reason) = (scenario.name.clone(), format!("{error:#}"));
            Done::Skipped { scenario, target, is_unsuitable: false, reason }
        }
    }
}

/// The official clients of a rehearsal.
pub(super) const REHEARSING: [Sdk; 2] = [Sdk::Java, Sdk::Java3];

/// Installs official clients.
pub(super) async fn installed(sdks: &'static [Sdk], options: &LaunchOptions) -> Result<Vec<Program>> {
    let of_clients = options.clone();
    let install = move || {
        let program = |sdk: &Sdk| {
            let command = clients::command(*sdk, &of_clients)?;
            Ok(Program {
                name: sdk.to_string(),
                command,
                speaks_grpc: sdk.speaks_grpc(),
                redo_period: sdk.redo_period(),
            })
        };
        sdks.iter().map(program).collect()
    };
    options.network.outside(async { tokio::task::spawn_blocking(install).await? }).await
}

/// Waits until the cluster is as usable as after its launch. After the time limit, a new cluster replaces it.
async fn usable(
    seat: &mut Seat,
    parts: &Parts,
    scenario: &Scenario,
    stop: &CancellationToken,
    progress: &dyn Progress,
) -> Result<()> {
    let suits = seat.additions == Additions::of(scenario, &seat.target, &parts.options);
    if let Some(cluster) = seat.cluster.as_mut().filter(|_| suits) {
        let is_whole = members(cluster) == seat.members;
        if is_whole && cluster.wait_ready(READY_LIMIT, progress).await.is_ok() {
            cluster.wait_for_peer_data(progress).await;
            return Ok(());
        }
        progress
            .line(&format!("Restarting {}, because its members have changed or it is no longer ready", seat.target));
    }
    if let Some(cluster) = seat.cluster.take() {
        parts.shut_down(cluster, None).await?;
    }
    *seat = launch(parts, &seat.target, scenario, stop, progress).await?;
    Ok(())
}
