//! Runs every planned experiment of a round at one target.

use tokio::time::Instant;

use super::allowance::{Limits, RoundTime};
use crate::client::Protocol;
use crate::compare::profile::Planned;
use crate::experiment::foreign_cpu::CpuClocks;
use crate::experiment::{NEEDS_V1, NotMeasured, Observation, Session, memory};
use crate::results::{NO_VALUE, Skipped};

/// The results of a visit.
#[derive(Debug)]
pub(super) struct Visit {
    /// Number of instances that remain in the cluster; `None` if unknown.
    pub(super) left_behind: Option<u64>,
    pub(super) observations: Vec<Observation>,
    pub(super) skipped: Vec<Skipped>,
}

fn limits_of(part: &Planned) -> Limits {
    if part.experiment.is_elastic() { Limits::elastic(part.limit) } else { Limits::fixed(part.limit) }
}

/// The experiments that are due in a round.
fn due(plan: &[Planned], is_last_round: bool) -> impl Iterator<Item = &Planned> {
    plan.iter().filter(move |it| is_last_round || !it.is_only_last)
}

/// Time limits of everything planned at one target in one round.
pub(super) fn limits(plan: &[Planned], is_last_round: bool) -> Limits {
    due(plan, is_last_round).map(limits_of).fold(Limits::default(), |sum, it| sum + it)
}

/// Runs the planned experiments in their order.
pub(super) async fn run(
    mut session: Session<'_>,
    plan: &[Planned],
    time: &mut RoundTime,
    is_last_round: bool,
) -> Visit {
    let mut visit = Visit { left_behind: Some(0), observations: Vec::new(), skipped: Vec::new() };
    let skipped = |what: &str, reason: &str| Skipped { what: what.to_owned(), reason: reason.to_owned() };
    let clocks = CpuClocks::read(session.cluster);
    for part in due(plan, is_last_round) {
        if session.stop.is_cancelled() {
            break;
        }
        if part.experiment.needs_v1() && session.api().protocol != Protocol::V1 {
            visit.skipped.push(skipped(part.name(), NEEDS_V1));
            continue;
        }
        session.progress.status(&format!("{} at {}, round {}", part.name(), session.cluster.target, session.round + 1));
        session.deadline = time.next_deadline(Instant::now(), limits_of(part));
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
