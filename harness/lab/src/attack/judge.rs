//! Computes figures and verdicts from the calls of the normal client.

use std::time::Duration;

use tandem_results::Outcome;
use tandem_results::stats::Round;

use super::neighbour::CALL_LIMIT;

/// Largest allowed 99th percentile of the normal client's calls, ms.
pub(crate) const P99_MS_MAX: f64 = 250.0;
/// Largest allowed resident memory of the node, bytes.
pub(crate) const MEMORY_MAX: u64 = 300 << 20;

/// A call of the normal client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call {
    /// Time at which the call was due, on the client's clock.
    pub due: Duration,
    /// Time from then until the answer or the timeout.
    pub took: Duration,
    /// The error, if the call failed.
    pub failed: Option<String>,
}

impl Call {
    /// Latency of the call. A failed call counts like a timeout, because a quick refusal is no service either.
    fn ms(&self) -> f64 {
        let counted = if self.failed.is_some() { self.took.max(CALL_LIMIT) } else { self.took };
        counted.as_secs_f64() * 1000.0
    }

    /// Whether the client would notice that something is wrong.
    pub(crate) fn is_disturbed(&self) -> bool {
        self.ms() > P99_MS_MAX
    }
}

/// Figures of the client's calls in a period.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Figures {
    /// 99th percentile, ms.
    pub p99_ms: f64,
    /// Largest latency, ms.
    pub max_ms: f64,
    /// Number of failed calls.
    pub errors: u64,
    /// Time from the first disturbed call, when it was due, to the end of the last disturbed call, ms.
    pub disturbed_ms: f64,
}

impl Figures {
    /// Computes the figures of these calls.
    pub(crate) fn of<'a>(calls: impl Iterator<Item = &'a Call> + Clone) -> Self {
        let round = Round::of(calls.clone().map(Call::ms));
        let disturbed = calls.clone().filter(|call| call.is_disturbed());
        let first = disturbed.clone().map(|call| call.due).min().unwrap_or_default();
        let last = disturbed.map(|call| call.due + call.took).max().unwrap_or_default();
        Figures {
            p99_ms: if round.is_empty() { 0.0 } else { round.quantile(0.99) },
            max_ms: round.max(),
            errors: calls.filter(|call| call.failed.is_some()).count() as u64,
            disturbed_ms: last.saturating_sub(first).as_secs_f64() * 1000.0,
        }
    }
}

/// The effect of an attack at a node.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Effect {
    /// Figures before the attack.
    pub calm: Figures,
    /// Figures from the start of the attack until the node was normal again.
    pub attacked: Figures,
    /// Number of instances that were missing in a list although they sent heartbeats.
    pub lost: u64,
    /// Peak resident memory of the node, bytes.
    pub memory_bytes: u64,
    /// Whether the node's process survived.
    pub survived: bool,
}

/// The verdict on an attack, with the reason for a failure.
pub(crate) fn verdict(effect: &Effect) -> (Outcome, String) {
    let mut wrong = Vec::new();
    if !effect.survived {
        wrong.push("the process ended".to_owned());
    }
    if effect.lost > 0 {
        wrong.push(format!("{} live instances were missing in lists", effect.lost));
    }
    if effect.memory_bytes >= MEMORY_MAX {
        wrong.push(format!("{} MiB of memory, {} are allowed", effect.memory_bytes >> 20, MEMORY_MAX >> 20));
    }
    if !wrong.is_empty() {
        return (Outcome::Fail, wrong.join("; "));
    }
    if effect.attacked.p99_ms < P99_MS_MAX {
        return (Outcome::Pass, String::new());
    }
    if effect.calm.p99_ms >= P99_MS_MAX {
        let calm = effect.calm.p99_ms;
        return (Outcome::Error, format!("the machine is too busy: p99 was {calm:.0} ms before the attack"));
    }
    (Outcome::Fail, format!("p99 of the normal client is {:.0} ms, {P99_MS_MAX} are allowed", effect.attacked.p99_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(due: u64, took: u64, failed: bool) -> Call {
        let (due, took) = (Duration::from_millis(due), Duration::from_millis(took));
        Call { due, took, failed: failed.then(|| "refused".to_owned()) }
    }

    #[test]
    fn a_quick_refusal_is_a_disturbance() {
        let calls = [call(0, 5, false), call(20, 400, false), call(40, 1, true), call(100, 5, false)];
        let figures = Figures::of(calls.iter());
        assert_eq!((figures.errors, figures.disturbed_ms), (1, 400.0));
        assert!(figures.p99_ms >= 2990.0, "{figures:?}");
        assert_eq!(Figures::of([].iter()), Figures::default());
    }

    #[test]
    fn every_goal_counts() {
        let quick = Figures { p99_ms: 20.0, ..Figures::default() };
        let slow = Figures { p99_ms: 251.0, ..Figures::default() };
        let good = Effect { calm: quick, attacked: quick, survived: true, memory_bytes: 100 << 20, lost: 0 };
        for (effect, outcome) in [
            (good, Outcome::Pass),
            (Effect { attacked: slow, ..good }, Outcome::Fail),
            (Effect { attacked: slow, calm: slow, ..good }, Outcome::Error),
            (Effect { calm: slow, ..good }, Outcome::Pass),
            (Effect { lost: 1, calm: slow, attacked: slow, ..good }, Outcome::Fail),
            (Effect { memory_bytes: 300 << 20, ..good }, Outcome::Fail),
            (Effect { survived: false, ..good }, Outcome::Fail),
        ] {
            assert_eq!(verdict(&effect).0, outcome, "{effect:?}");
        }
    }
}
