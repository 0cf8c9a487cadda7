//! The warm-up that each kind of request gets directly before it is measured.
//!
//! Every target gets the same: that request at full speed, until the rates of two successive periods are similar and no
//! JVM is compiling, or until the time limit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tandem_client::Call;
use tandem_results::experiments::load::WARMED_UP;
use tandem_targets::procfs;

use super::LoadPlan;
use super::saturation::{self, SLICE};
use crate::{Observation, Session};

/// The period of a load. The rate of a JVM rests for seconds between two rounds of its compiler.
pub(super) const LOAD_PERIOD: Duration = Duration::from_secs(10);

/// A short time limit shortens the periods, so that it has room for this many.
const PERIODS_MIN: u32 = 6;

/// Largest difference between similar rates, as a share of the higher one.
const STEADY_SHARE: f64 = 0.05;

/// The most CPU time that the compilers of warm JVMs take, as a share of one core. A rate can rest for half a minute
/// while they take more, and then rise by half.
const COMPILER_SHARE: f64 = 0.1;

/// The result of a warm-up.
#[derive(Debug, Default)]
pub(crate) struct WarmUp {
    /// Number of calls sent.
    pub calls: usize,
    /// Duration of the warm-up.
    pub took: Duration,
    /// Whether the rate was steady at the end.
    pub is_steady: bool,
}

impl WarmUp {
    /// Records the warm-up in a row that was measured after it. `round` counts from 0.
    pub(crate) fn describe(&self, row: &mut Observation, round: usize) {
        row.is_cold = !self.is_steady;
        row.notes.push(WARMED_UP.to_owned());
        if !self.is_steady {
            row.notes.push(format!("round {}: the warm-up ended before the rate was steady", round + 1));
        }
    }
}

/// The CPU time that the compilers of the nodes have taken until a moment.
#[derive(Clone, Copy)]
struct Compilers {
    at: Instant,
    seconds: f64,
}

impl Compilers {
    fn read(session: &Session<'_>) -> Self {
        let pids = session.cluster.nodes.iter().filter_map(|node| node.pid);
        Self { at: Instant::now(), seconds: pids.map(procfs::compiler_seconds).sum() }
    }

    fn were_busy_since(self, session: &Session<'_>) -> bool {
        Self::read(session).seconds - self.seconds > self.at.elapsed().as_secs_f64() * COMPILER_SHARE
    }
}

/// Warms up the target with `calls`, in periods of at most `period`, and for at most `plan.warm_up`.
///
/// # Errors
/// When the connections cannot be opened, or every request of a period fails.
pub(crate) async fn run(session: &Session<'_>, plan: LoadPlan, period: Duration, calls: Arc<[Call]>) -> Result<WarmUp> {
    let period = period.min(plan.warm_up / PERIODS_MIN).max(SLICE);
    let began = Instant::now();
    let has_time = || began.elapsed() + period <= plan.warm_up && !session.stop.is_cancelled();
    let mut done = WarmUp::default();
    let mut answered_before = 0;
    loop {
        let compilers = Compilers::read(session);
        let sent = saturation::run(session, period, plan.connections, calls.clone(), done.calls).await?;
        let error = sent.first_error.as_deref().unwrap_or("no answer");
        ensure!(sent.answered > 0 || sent.errors == 0, "no request succeeded: {error}");
        done.calls += (sent.answered + sent.errors) as usize;
        done.is_steady = are_similar(answered_before, sent.answered) && !compilers.were_busy_since(session);
        answered_before = sent.answered;
        if done.is_steady || !has_time() {
            done.took = began.elapsed();
            return Ok(done);
        }
        // Under load a compiler gets its share of the cores among hundreds of threads. A pause lets it finish.
        let mut pause = compilers;
        while pause.were_busy_since(session) && has_time() {
            pause = Compilers::read(session);
            tokio::time::sleep(SLICE).await;
        }
    }
}

/// Whether two periods had similar numbers of responses.
fn are_similar(one: u64, other: u64) -> bool {
    let fewer = one.min(other);
    let more = one.max(other);
    fewer > 0 && fewer as f64 >= more as f64 * (1.0 - STEADY_SHARE)
}

#[cfg(test)]
mod tests {
    use super::are_similar;

    #[test]
    fn a_rate_that_rises_or_falls_is_not_steady() {
        assert!(are_similar(100, 96) && are_similar(96, 100));
        assert!(!are_similar(100, 110) && !are_similar(110, 100));
        assert!(!are_similar(0, 0) && !are_similar(0, 100));
    }
}
