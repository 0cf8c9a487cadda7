//! Spreads a fleet of applications over workers. Each gets the plan, and then the name of one phase after the other.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use tandem_client::applications::Applications;
use tandem_client::applications::plan::{FleetPlan, Phase};
use tandem_client::applications::tally::Tally;
use tandem_client::portable::PortableAccess;
use tandem_targets::Node;
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::message::Report;
use super::serve::say;
use super::{REPORT_LIMIT, Worker};
use crate::bulk;

/// The order for a fleet.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FleetOrder {
    plan: FleetPlan,
    /// `host:port` of the nodes.
    addresses: Vec<String>,
    access: PortableAccess,
    worker: u16,
    workers: u16,
}

/// Workers that share a fleet. They end with this value.
pub struct FleetWorkers {
    plan: FleetPlan,
    workers: Vec<Worker>,
}

impl FleetWorkers {
    /// Starts one worker per command.
    ///
    /// # Errors
    /// When a worker does not get ready.
    pub async fn start(commands: Vec<Command>, nodes: &[Node], plan: &FleetPlan) -> Result<Self> {
        let workers = u16::try_from(commands.len())?;
        let access = &nodes.first().context("the cluster has no nodes")?.access;
        let prepare = async |(worker, command)| {
            let addresses = nodes.iter().map(|it| it.address.clone()).collect();
            let order = FleetOrder { plan: plan.clone(), addresses, access: access.as_ref().into(), worker, workers };
            let prepared = Worker::prepare(command, &order).await;
            prepared.with_context(|| format!("worker {worker} of {workers} did not become ready"))
        };
        Ok(Self { plan: plan.clone(), workers: try_join_all((0..).zip(commands).map(&prepare)).await? })
    }

    /// Runs a phase at all workers.
    ///
    /// # Errors
    /// When one of them fails or dies.
    pub async fn run(&mut self, phase: Phase) -> Result<Tally> {
        let (line, limit) =
            (serde_json::to_string(&phase)?, self.plan.length(phase) + self.plan.patience + REPORT_LIMIT);
        let mut all = Tally::default();
        let reports = try_join_all(self.workers.iter_mut().map(|it| it.exchange(&line, limit))).await;
        for report in reports.context("a worker failed")? {
            let Report::Phase(tally) = report else { bail!("a worker sent no results") };
            all.merge(tally);
        }
        Ok(all)
    }
}

/// The worker's side: runs phases until its input ends.
pub(super) async fn work(
    order: FleetOrder,
    lines: &mut mpsc::Receiver<String>,
    ended: &CancellationToken,
) -> Result<()> {
    let FleetOrder { plan, addresses, access, worker, workers } = order;
    ensure!(
        plan.is_within_limits() && worker < workers && !addresses.is_empty(),
        "the worker's task exceeds the allowed limits"
    );
    bulk::allow_connections(plan.connections().div_ceil(workers.into())).map_err(anyhow::Error::msg)?;
    let access = Arc::new(access.shared_by(workers.into()));
    let mut applications = Applications::new(plan, addresses, access, (worker, workers));
    say(&Report::Ready)?;
    while let Some(line) = lines.recv().await {
        let phase = serde_json::from_str(&line)
            .context("this version of tandem does not know the phase; use the same version in the worker image")?;
        let Some(tally) = ended.run_until_cancelled(applications.run(phase)).await else { break };
        say(&Report::Phase(tally?))?;
    }
    Ok(())
}
