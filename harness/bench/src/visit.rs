//! Runs every planned experiment of a round at one target.

use tandem_client::Protocol;
use tandem_results::{NO_VALUE, Skipped};
use tokio::time::Instant;

use crate::foreign_cpu::CpuClocks;
use crate::profile::Planned;
use crate::{NEEDS_V1, NotMeasured, Observation, Session, memory};

/// The results of a visit.
#[derive(Debug)]
pub struct Visit {
    /// Number of instances that remain in the cluster; `None` if unknown.
    pub left_behind: Option<u64>,
    /// The rows.
    pub observations: Vec<Observation>,
    /// The experiments without a row, and why.
    pub skipped: Vec<Skipped>,
}

/// Runs the planned experiments in their order.
pub async fn run(mut session: Session<'_>, plan: &[&Planned]) -> Visit {
    let mut visit = Visit { left_behind: Some(0), observations: Vec::new(), skipped: Vec::new() };
    let skipped = |what: &str, reason: &str| Skipped { what: what.to_owned(), reason: reason.to_owned() };
    let clocks = CpuClocks::read(session.cluster);
    for part in plan {
        if session.stop.is_cancelled() {
            break;
        }
        if part.experiment.needs_v1() && session.api().protocol != Protocol::V1 {
            visit.skipped.push(skipped(part.name(), NEEDS_V1));
            continue;
        }
        session.progress.status(&format!("{} on {}, round {}", part.name(), session.cluster.target, session.round + 1));
        session.deadline = Instant::now() + part.limit;
        match part.experiment.run(&session).await {
            Ok(done) => {
                visit.left_behind = visit.left_behind.zip(done.left_behind).map(|(before, more)| before + more);
                visit.observations.extend(done.observations);
            }
            Err(error) => {
                visit.left_behind = None;
                let is_failure = !error.is::<NotMeasured>() && !session.stop.is_cancelled();
                let reason = if is_failure { format!("{NO_VALUE}: {error:#}") } else { format!("{error:#}") };
                visit.skipped.push(skipped(part.name(), &reason));
            }
        }
    }
    visit.observations.extend(memory::observe(session.cluster, "at the end of a round"));
    visit.observations.extend(clocks.and_then(|before| CpuClocks::read(session.cluster)?.since(before)));
    visit
}
