//! Assigns time limits to steps so that a run keeps its budget where that costs samples and no result.
//!
//! The remaining time is shared evenly among the remaining rounds. Within a round, steps of a fixed size (load, bursts)
//! always get their limits. The rest is shared among steps that can be shortened (experiments that take one sample after
//! the other) in proportion to their limits. Time that a fast target does not use goes to the next steps. A slow machine
//! therefore overruns the budget, by the fixed steps at most: a ratio needs every round of them.

use std::ops::Add;
use std::time::Duration;

use tokio::time::Instant;

/// Time reserved for the clean-up, the end of the clusters and the report.
const RESERVE: Duration = Duration::from_secs(8);

/// Without time left, a step that can be shortened still gets its limit divided by this number. A target that answers
/// in milliseconds gives all samples in that time. Slower targets give the minimum number of samples.
const FLOOR: u32 = 8;

/// The least time of such a step, unless its limit is shorter. Twenty fast samples need it for their set-up and pauses.
const FLOOR_MIN: Duration = Duration::from_secs(6);

/// Limits of steps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Limits {
    /// Limits of steps that can be shortened.
    pub elastic: Duration,
    /// Limits of steps of a fixed size.
    pub fixed: Duration,
}

impl Limits {
    /// A step that can be shortened.
    pub(crate) fn elastic(limit: Duration) -> Self {
        Self { elastic: limit, ..Self::default() }
    }

    /// A step of a fixed size.
    pub(crate) fn fixed(limit: Duration) -> Self {
        Self { fixed: limit, ..Self::default() }
    }
}

impl Add for Limits {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { elastic: self.elastic + other.elastic, fixed: self.fixed + other.fixed }
    }
}

/// The time of one round.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RoundTime {
    end: Instant,
    /// Limits of the remaining steps, including the next one.
    left: Limits,
}

impl RoundTime {
    /// Begins a round. `rounds_left` includes this round.
    pub(crate) fn begin(now: Instant, run_end: Instant, rounds_left: usize, limits: Limits) -> Self {
        let left = run_end.saturating_duration_since(now).saturating_sub(RESERVE);
        Self { end: now + left / rounds_left.max(1) as u32, left: limits }
    }

    /// The deadline of the next step, which has the limit `step`.
    pub(crate) fn next_deadline(&mut self, now: Instant, step: Limits) -> Instant {
        let mut allowed = step.fixed;
        if !step.elastic.is_zero() {
            let elastic = self.end.saturating_duration_since(now).saturating_sub(self.left.fixed);
            let share = step.elastic.as_secs_f64() / self.left.elastic.max(step.elastic).as_secs_f64();
            allowed = elastic.mul_f64(share).max(FLOOR_MIN.max(step.elastic / FLOOR)).min(step.elastic);
        }
        self.left.elastic = self.left.elastic.saturating_sub(step.elastic);
        self.left.fixed = self.left.fixed.saturating_sub(step.fixed);
        now + allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(value: u64) -> Duration {
        Duration::from_secs(value)
    }

    #[test]
    fn with_time_enough_a_step_has_its_limit() {
        let now = Instant::now();
        let limits = Limits { elastic: s(40), fixed: s(60) };
        let mut round = RoundTime::begin(now, now + s(308), 3, limits);
        assert_eq!(round.next_deadline(now, Limits::elastic(s(40))), now + s(40));
        assert_eq!(round.next_deadline(now + s(10), Limits::fixed(s(60))), now + s(70));
    }

    #[test]
    fn scarce_time_cuts_what_can_be_cut_and_what_is_not_used_is_passed_on() {
        let now = Instant::now();
        // 50 s for 30 s of load and 40 s + 40 s of samples.
        let limits = Limits { elastic: s(80), fixed: s(30) };
        let mut round = RoundTime::begin(now, now + s(158), 3, limits);
        assert_eq!(round.next_deadline(now, Limits::elastic(s(40))), now + s(10), "half of what load leaves");
        assert_eq!(round.next_deadline(now + s(2), Limits::fixed(s(30))), now + s(32), "its limit");
        assert_eq!(round.next_deadline(now + s(12), Limits::elastic(s(40))), now + s(50), "all that is left");
    }

    #[test]
    fn without_time_samples_are_cut_to_the_floor_and_load_is_not_cut() {
        let now = Instant::now();
        let mut round = RoundTime::begin(now, now, 1, Limits::elastic(s(16)));
        assert_eq!(round.next_deadline(now, Limits::elastic(s(16))), now + s(6));
        assert_eq!(round.next_deadline(now, Limits::elastic(s(80))), now + s(10));
        assert_eq!(round.next_deadline(now, Limits::fixed(s(10))), now + s(10));
    }
}
