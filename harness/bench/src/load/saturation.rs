//! Measures the highest rate of a target: every connection sends its next call as soon as the last is answered.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tandem_client::Call;
use tandem_client::load::saturate;
use tandem_results::stats::Round;
use tandem_targets::{NodeKind, procfs};

use super::LoadPlan;
use crate::{Session, bulk};

/// Duration of a rate sample.
pub(crate) const SLICE: Duration = Duration::from_millis(250);

/// Length of a step of the warm-up.
const STEP: Duration = Duration::from_secs(1);

/// Steps whose mean rate is compared with that of as many steps before. The rate of a JVM rests for seconds between two
/// rounds of its compiler.
const STEADY_STEPS_NATIVE: usize = 2;
const STEADY_STEPS_JVM: usize = 10;

/// Largest difference between similar rates, as a share of the higher one.
const STEADY_SHARE: f64 = 0.05;

/// The most CPU time that the compilers of warm JVMs take, as a share of one core. A rate can rest for half a minute
/// while they take more, and then rise by half.
const COMPILER_SHARE: f64 = 0.1;

/// The results of a saturation.
#[derive(Debug, Default)]
pub(crate) struct SaturationDone {
    /// Successful answers per second, one value per [`SLICE`].
    pub rates: Round,
    /// Calls with the expected answer.
    pub answered: u64,
    /// Calls without the expected answer; the rates exclude them.
    pub errors: u64,
    /// Error of the first failed call.
    pub first_error: Option<String>,
}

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
    /// Description for the notes of the figures.
    pub(crate) fn note(&self) -> String {
        let end = if self.is_steady { "until its rate was steady" } else { "and its rate still changed" };
        format!("warmed up for {} s, {end}", self.took.as_secs())
    }
}

/// Saturates the target until the rates of two successive periods are similar and its JVMs have stopped compiling, or for
/// `plan.warm_up`.
///
/// # Errors
/// When the connections cannot be opened, or every request of a second fails.
pub(crate) async fn warm_up(session: &Session<'_>, plan: LoadPlan, calls: Arc<[Call]>) -> Result<WarmUp> {
    let began = Instant::now();
    let (mut done, mut rates) = (WarmUp::default(), Vec::new());
    let is_native = session.cluster.nodes.iter().all(|it| matches!(it.kind, NodeKind::Tandem | NodeKind::Rnacos));
    let steps = if is_native { STEADY_STEPS_NATIVE } else { STEADY_STEPS_JVM };
    let compiled = || session.cluster.nodes.iter().filter_map(|it| it.pid).map(procfs::compiler_seconds).sum::<f64>();
    let is_compiling =
        |(then, before): (Instant, f64)| compiled() - before > then.elapsed().as_secs_f64() * COMPILER_SHARE;
    let has_time = || began.elapsed() < plan.warm_up && !session.stop.is_cancelled();
    while !done.is_steady && has_time() {
        let period = (Instant::now(), compiled());
        for _ in (0..steps).take_while(|_| has_time()) {
            let second = run(session, STEP, plan.connections, calls.clone(), done.calls).await?;
            let error = second.first_error.as_deref().unwrap_or("no answer");
            ensure!(second.answered > 0 || second.errors == 0, "no request succeeded: {error}");
            done.calls += (second.answered + second.errors) as usize;
            rates.push(second.answered as f64);
        }
        // Under load a compiler gets its share of the cores among hundreds of threads. A pause lets it finish.
        let mut pause = period;
        while is_compiling(pause) && has_time() {
            pause = (Instant::now(), compiled());
            tokio::time::sleep(SLICE).await;
        }
        done.is_steady = is_steady(&rates, steps) && !is_compiling(period);
    }
    done.took = began.elapsed();
    Ok(done)
}

/// Whether the last `steps` rates are similar to the `steps` before them.
fn is_steady(rates: &[f64], steps: usize) -> bool {
    let mut sums = rates.rchunks_exact(steps).map(|it| it.iter().sum::<f64>());
    sums.next().zip(sums.next()).is_some_and(|(a, b)| a > 0.0 && a.min(b) >= a.max(b) * (1.0 - STEADY_SHARE))
}

/// Saturates the target for `time`, rounded down to whole slices. `first` is the index of the first call.
///
/// # Errors
/// When the connections cannot be opened.
pub(crate) async fn run(
    session: &Session<'_>,
    time: Duration,
    connections: usize,
    calls: Arc<[Call]>,
    first: usize,
) -> Result<SaturationDone> {
    let connections = bulk::connect(&session.cluster.nodes, connections).await?;
    let slices = (time.as_millis() / SLICE.as_millis()).max(1) as usize;
    let done = saturate(connections, calls, first, (slices, SLICE), session.stop.clone()).await?;
    let whole = done.intervals.iter().filter(|_| !session.stop.is_cancelled());
    let rates = Round::of(whole.map(|count| *count as f64 / SLICE.as_secs_f64()));
    Ok(SaturationDone { rates, answered: done.answered, errors: done.errors, first_error: done.first_error })
}

#[cfg(test)]
mod tests {
    use super::is_steady;

    #[test]
    fn a_rate_that_still_grows_is_not_steady() {
        assert!(!is_steady(&[], 2) && !is_steady(&[100.0; 3], 2) && !is_steady(&[0.0; 5], 2));
        assert!(!is_steady(&[100.0, 110.0, 120.0, 130.0], 2) && is_steady(&[10.0, 100.0, 98.0, 96.0, 99.0], 2));
        let with_a_rest: Vec<f64> = (0..20).map(|second| f64::from(200 + 10 * second.min(15))).collect();
        assert!(is_steady(&with_a_rest, 2) && !is_steady(&with_a_rest, 10));
    }
}
