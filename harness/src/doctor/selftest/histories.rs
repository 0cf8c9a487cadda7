//! The checks of histories: runs a small scenario without faults at nodes with a bug.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::Complaint;
use super::bugs::{Bug, By};
use super::relay::behind_relays;
use crate::check::{Check, Verdict, judge};
use crate::client::Protocol;
use crate::cluster::{Cluster, LaunchOptions, Silent, launch};
use crate::scenario::{self, Context, Scenario};

/// Delay of every request. The check of sync latency compares two phases; with this delay, a busy machine does not make
/// one of them look twice as slow as the other.
const LATENCY: Duration = Duration::from_millis(100);

/// Number of simultaneous runs with a bug for each core. More would overload the machine, and the checks would judge that.
const RUNS_PER_CORE: u32 = 3;

/// Runs the scenario without a bug and with each of `bugs`, side by side at one cluster. Returns the complaints in this
/// order.
pub(super) async fn complaints(
    protocol: Protocol,
    bugs: &[&'static Bug],
    options: &LaunchOptions,
) -> Result<Vec<Vec<Complaint>>> {
    if bugs.is_empty() {
        return Ok(Vec::new());
    }
    let cluster = launch(&"3xtandem".parse()?, options).await?;
    let runs = std::iter::once(None).chain(bugs.iter().copied().map(Some)).enumerate();
    let turns = Semaphore::new(RUNS_PER_CORE as usize * std::thread::available_parallelism().map_or(1, usize::from));
    let run = async |(number, bug): (usize, Option<_>)| {
        // The run without a bug has the whole load, and takes a core of its own.
        let _turn = turns.acquire_many(if bug.is_some() { 1 } else { RUNS_PER_CORE }).await?;
        of_run(&cluster, number, protocol, bug, options).await
    };
    let complaints = try_join_all(runs.map(run)).await?;
    cluster.shutdown().await?;
    Ok(complaints)
}

/// `number` tells apart the runs at a cluster.
async fn of_run(
    cluster: &Cluster,
    number: usize,
    protocol: Protocol,
    bug: Option<&'static Bug>,
    options: &LaunchOptions,
) -> Result<Vec<Complaint>> {
    let mut scenario = Scenario::parse("selftest", include_str!("scenario.toml"))?;
    if let Some(By::History(check)) = bug.map(|it| it.by) {
        narrow(&mut scenario, check);
    }
    let (mut cluster, _relays) = behind_relays(cluster, "3xtandem", protocol, bug, LATENCY).await?;
    let stop = CancellationToken::new();
    let context = Context { tag: format!("bug{number}"), seed: 1, options, stop: &stop, progress: &Silent };
    let events = scenario::run(&mut cluster, &scenario, context).await?;
    let judgement = judge(&events).context("the history has no beginning")?;
    let unready = judgement.unready.iter().map(|it| Complaint { by: None, says: it.clone() });
    let findings = judgement.findings.iter().filter_map(|it| {
        // A check that could not judge has not noticed anything.
        let by = (it.verdict == Verdict::Fail && judgement.unready.is_empty()).then_some(By::History(it.check));
        Some(Complaint { by, says: format!("{}: {}", it.check.name(), it.says()?) })
    });
    Ok(unready.chain(findings).collect())
}

/// Leaves only the part of the load that `check` judges, which saves most of the CPU time.
fn narrow(scenario: &mut Scenario, check: Check) {
    scenario.hold.checks = vec![check.name().to_owned()];
    let (whole, load) = (scenario.load.clone(), &mut scenario.load);
    (load.instances, load.rate, load.sweeps, load.registers, load.publishes) = (1, 0, 0.3, 0, 0);
    load.probe.clear();
    match check {
        Check::Agreement
        | Check::NoLostInstance
        | Check::NoResurrection
        | Check::NoZombie
        | Check::NoEmptiedService
        | Check::Availability => (load.instances, load.rate, load.sweeps) = (whole.instances, whole.rate, whole.sweeps),
        Check::SyncLatency => load.probe = whole.probe,
        Check::NoLostWrite | Check::LinearizableWrites | Check::LinearizableReads | Check::WritePause => {
            load.registers = whole.registers;
        }
        Check::NoLostConfig | Check::NoRefusedConfig | Check::EqualReplicas => load.publishes = whole.publishes,
    }
}
