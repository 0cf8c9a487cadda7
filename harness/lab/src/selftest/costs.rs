//! The check of processor time: loads one node with queries, and compares the runs as `tandem report --against` does.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tandem::run::Record;
use tandem_bench::Session;
use tandem_bench::load::{self, LoadPlan};
use tandem_client::Protocol;
use tandem_client::call::Expect;
use tandem_report::{self as report, Move};
use tandem_results::Results;
use tandem_targets::{Cluster, Silent};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::bugs::{Bug, By};
use super::relay::{Relays, behind_relays};
use super::{Complaint, record};

/// Rounds per run, each at all runs in turn, so that a change of the machine affects all alike.
const ROUNDS: usize = 4;

/// The load of a round: only saturation, during which processor time is measured.
const LOAD: LoadPlan = LoadPlan {
    rate: 0,
    open_loop: Duration::ZERO,
    warm_up: Duration::ZERO,
    saturation: Duration::from_millis(750),
    connections: 8,
};

/// Measures the node without a bug, again without one, and with `bug`. Returns the complaints about the last two,
/// compared with the first.
pub(super) async fn complaints(node: &Cluster, protocol: Protocol, bug: &'static Bug) -> Result<Vec<Vec<Complaint>>> {
    let begin = |bug| Run::begin(node, protocol, bug);
    let mut runs = [begin(None).await?, begin(None).await?, begin(Some(bug)).await?];
    for round in 0..ROUNDS {
        for run in &mut runs {
            measure(&run.cluster, round, &mut run.record).await?;
        }
    }
    let [baseline, usual, costly] = runs.map(|it| it.record.results());
    Ok(vec![judged(&usual, &baseline)?, judged(&costly, &baseline)?])
}

fn judged(run: &Results, baseline: &Results) -> Result<Vec<Complaint>> {
    let comparison = report::against(run, baseline, 0.0)?;
    let complaint = |says: &String| Complaint { by: Some(By::ProcessorTime), says: says.clone() };
    Ok(comparison.of(Move::Worse).iter().map(complaint).collect())
}

/// A run at the node, with or without a bug.
struct Run {
    cluster: Cluster,
    _relays: Relays,
    record: Record,
}

impl Run {
    async fn begin(node: &Cluster, protocol: Protocol, bug: Option<&'static Bug>) -> Result<Self> {
        let (cluster, relays) = behind_relays(node, &node.target, protocol, bug, Duration::ZERO).await?;
        let mut record = record();
        record.target(&cluster);
        Ok(Self { cluster, _relays: relays, record })
    }
}

async fn measure(cluster: &Cluster, round: usize, record: &mut Record) -> Result<()> {
    let clients: Vec<_> = cluster.nodes.iter().map(|it| Arc::new(it.client())).collect();
    let stop = CancellationToken::new();
    let session = Session {
        cluster,
        clients: &clients,
        round,
        tag: "cost".to_owned(),
        fixture: None,
        resident: None,
        outlives_the_run: false,
        seed: 1,
        deadline: Instant::now() + Duration::from_secs(60),
        stop: &stop,
        progress: &Silent,
    };
    let calls = vec![cluster.access().api().list("cost", Expect::Any)?];
    for row in load::run(&session, tandem_results::experiments::load::QUERY.name, LOAD, calls.into()).await? {
        record.rows.add(&cluster.target, round, row);
    }
    Ok(())
}
