//! What became of the heartbeats and reads in a span of time.

use std::time::Duration;

/// Resolution of measured times.
const STEP: Duration = Duration::from_micros(100);

/// Times are counted exactly up to this number of steps. Longer ones count as this long.
const STEPS_MAX: usize = 60_000;

/// Times, counted in steps of 0.1 ms.
#[derive(Debug, Clone, Default)]
pub struct Times {
    counts: Vec<u64>,
    len: u64,
}

impl Times {
    /// Adds a time.
    pub fn add(&mut self, time: Duration) {
        let step = usize::try_from(time.as_micros() / STEP.as_micros()).unwrap_or(STEPS_MAX).min(STEPS_MAX);
        if self.counts.len() <= step {
            self.counts.resize(step + 1, 0);
        }
        if let Some(count) = self.counts.get_mut(step) {
            *count += 1;
            self.len += 1;
        }
    }

    /// Number of times.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Each occurring time in ascending order, with its count.
    pub fn counts(&self) -> impl Iterator<Item = (Duration, u64)> {
        let steps = (1..).zip(&self.counts).filter(|(_, count)| **count > 0);
        steps.map(|(step, count)| (STEP * step, *count))
    }

    /// Number of times that are longer than `limit`.
    pub fn longer_than(&self, limit: Duration) -> u64 {
        self.counts().filter(|(time, _)| *time > limit).map(|(_, count)| count).sum()
    }
}

/// The heartbeats that were due in a span of time, and what the nodes showed meanwhile.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// Time from due to answered, of all successful heartbeats; over gRPC, of the reads.
    pub latency: Times,
    /// Time from due to sent: the generator's own delay.
    pub lag: Times,
    /// Heartbeats and reads without a valid answer.
    pub failed: u64,
    /// Description of the first of them.
    pub first_failure: Option<String>,
    /// Services that were read, each at one node.
    pub reads: u64,
    /// Instances that a read showed as unhealthy.
    pub unhealthy: u64,
    /// Instances that were missing in a read, or unknown to the node that got their heartbeat.
    pub missing: u64,
    /// Where the first unhealthy or missing instance was seen.
    pub first_wrong: Option<String>,
}

impl Tally {
    /// Share of the heartbeats that failed or took longer than `limit`, 0 to 1. Without heartbeats it is 1.
    pub fn late_share(&self, limit: Duration) -> f64 {
        let all = self.latency.len() + self.failed;
        if all == 0 { 1.0 } else { self.late(limit) as f64 / all as f64 }
    }

    /// Number of heartbeats that failed or took longer than `limit`.
    pub fn late(&self, limit: Duration) -> u64 {
        self.latency.longer_than(limit) + self.failed
    }

    /// Number of times that an instance was shown as unhealthy or was missing.
    pub fn wrong(&self) -> u64 {
        self.unhealthy + self.missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rounded_up_to_a_step() {
        let mut times = Times::default();
        for micros in [10, 90, 150, 7_000_000_000] {
            times.add(Duration::from_micros(micros));
        }
        let counts: Vec<_> = times.counts().map(|(time, count)| (time.as_micros(), count)).collect();
        assert_eq!(counts, [(100, 2), (200, 1), (6_000_100, 1)]);
        assert_eq!((times.len(), times.longer_than(Duration::from_micros(100))), (4, 2));
    }

    #[test]
    fn a_failed_heartbeat_is_a_late_one() {
        let mut tally = Tally { failed: 1, ..Tally::default() };
        for ms in [1, 2, 200] {
            tally.latency.add(Duration::from_millis(ms));
        }
        assert!((tally.late_share(Duration::from_millis(100)) - 0.5).abs() < 1e-9);
        assert!((Tally::default().late_share(Duration::ZERO) - 1.0).abs() < 1e-9);
    }
}
