//! The checks of histories: runs a small scenario without faults at nodes with a bug.
//!
//! A run has only the part of the load that its checks judge, which saves most of the CPU time. Each part also runs
//! without a bug.

use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use tandem_client::Protocol;
use tandem_faults::check::{Check, MUTUAL_EXCLUSION, Verdict};
use tandem_faults::scenario::{self, Context, Scenario};
use tandem_targets::{Cluster, LaunchOptions, Silent, launch};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::Complaint;
use super::bugs::{Bug, By};
use super::operations::{ACQUISITIONS, OWNED_ACQUISITIONS};
use super::relay::behind_relays;

/// Delay of every request. The check of sync latency compares two phases; with this delay, a busy machine does not make
/// one of them look twice as slow as the other.
const LATENCY: Duration = Duration::from_millis(100);

/// Number of simultaneous runs for each core. More would overload the machine, and the checks would judge that.
const RUNS_PER_CORE: u32 = 3;

/// A part of the scenario's load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Instances,
    Probe,
    Registers,
    Locks,
    Publishes,
}

impl Part {
    const ALL: [Self; 5] = [Self::Probe, Self::Instances, Self::Registers, Self::Locks, Self::Publishes];

    fn judged_by(check: Check) -> Self {
        match check {
            Check::Agreement
            | Check::NoLostInstance
            | Check::NoResurrection
            | Check::NoZombie
            | Check::NoEmptiedService
            | Check::Availability => Self::Instances,
            Check::SyncLatency => Self::Probe,
            Check::NoLostWrite | Check::LinearizableWrites | Check::LinearizableReads | Check::WritePause => {
                Self::Registers
            }
            Check::NoLostConfig | Check::NoRefusedConfig | Check::EqualReplicas => Self::Publishes,
        }
    }

    /// Whether a check judges this part. Locks have no check of their own.
    fn is_for(self, check: Check) -> bool {
        if self == Self::Locks { check == Check::LinearizableWrites } else { Self::judged_by(check) == self }
    }

    fn of(bug: &Bug) -> Option<Self> {
        let By::History(check) = bug.by else { return None };
        Some(if [ACQUISITIONS, OWNED_ACQUISITIONS].contains(&bug.operation) {
            Self::Locks
        } else {
            Self::judged_by(check)
        })
    }

    /// The scenario with this part of its load, and with the checks of that part.
    pub(super) fn scenario(self) -> Result<Scenario> {
        let mut scenario = Scenario::parse("selftest", include_str!("scenario.toml"))?.strictly();
        scenario.hold.checks.retain(|it| Check::of_name(it).map(Self::judged_by) == Some(self));
        let (whole, load) = (scenario.load.clone(), &mut scenario.load);
        (load.instances, load.rate, load.sweeps, load.registers, load.publishes) = (1, 0, 0.3, 0, 0);
        load.probe.clear();
        match self {
            Self::Instances => (load.instances, load.rate, load.sweeps) = (whole.instances, whole.rate, whole.sweeps),
            Self::Probe => load.probe = whole.probe,
            Self::Registers => load.registers = whole.registers,
            Self::Locks => scenario.hold.checks.push(MUTUAL_EXCLUSION.to_owned()),
            Self::Publishes => load.publishes = whole.publishes,
        }
        Ok(scenario)
    }
}

/// Runs the scenario without a bug and with each of `bugs`, side by side at one cluster. Returns the complaints in this
/// order.
pub(super) async fn complaints(
    protocol: Protocol,
    bugs: &[&'static Bug],
    options: &LaunchOptions,
) -> Result<Vec<Vec<Complaint>>> {
    let with: Vec<_> = bugs.iter().filter_map(|bug| Some((Part::of(bug)?, Some(*bug)))).collect();
    if with.is_empty() {
        return Ok(Vec::new());
    }
    let without = Part::ALL.into_iter().filter(|part| with.iter().any(|it| it.0 == *part)).map(|part| (part, None));
    let cluster = launch(&"3xtandem".parse()?, options).await?;
    let cores = std::thread::available_parallelism().map_or(1, |it| u32::try_from(it.get()).unwrap_or(1));
    let turns = Semaphore::new((RUNS_PER_CORE * cores) as usize);
    let run = async |(number, (part, bug)): (usize, (Part, Option<&'static Bug>))| {
        // Over gRPC the probe needs a connection for each pending change, so its load grows when the machine is slow.
        let is_heavy = part == Part::Probe && protocol == Protocol::Grpc;
        let _turn = turns.acquire_many(if is_heavy { RUNS_PER_CORE * cores.min(2) } else { 1 }).await?;
        of_run(&cluster, number, protocol, part, bug, options).await
    };
    let mut complaints = try_join_all(without.chain(with.iter().copied()).enumerate().map(run)).await?;
    cluster.shutdown().await?;
    let of_bugs = complaints.split_off(complaints.len() - with.len());
    Ok(std::iter::once(complaints.concat()).chain(of_bugs).collect())
}

/// `number` tells apart the runs at a cluster.
async fn of_run(
    cluster: &Cluster,
    number: usize,
    protocol: Protocol,
    part: Part,
    bug: Option<&'static Bug>,
    options: &LaunchOptions,
) -> Result<Vec<Complaint>> {
    let (mut cluster, _relays) = behind_relays(cluster, "3xtandem", protocol, bug, LATENCY).await?;
    play(&mut cluster, &part.scenario()?, part, number, options).await
}

/// Runs a scenario, and returns the complaints of the checks of a part.
pub(super) async fn play(
    cluster: &mut Cluster,
    scenario: &Scenario,
    part: Part,
    number: usize,
    options: &LaunchOptions,
) -> Result<Vec<Complaint>> {
    let stop = CancellationToken::new();
    let context = Context { tag: format!("bug{number}"), seed: 1, options, stop: &stop, progress: &Silent };
    let judgement = scenario::run(cluster, scenario, context, scenario::Attendants::default()).await?.judgement;
    let unready = judgement.unready.iter().map(|it| Complaint { by: None, says: it.clone() });
    let findings = judgement.findings.iter().filter(|it| part.is_for(it.check)).filter_map(|it| {
        // A check that could not judge has not noticed anything.
        let by = (it.verdict == Verdict::Fail && judgement.unready.is_empty()).then_some(By::History(it.check));
        Some(Complaint { by, says: format!("{}: {}", it.check.name(), it.says()?) })
    });
    Ok(unready.chain(findings).collect())
}
