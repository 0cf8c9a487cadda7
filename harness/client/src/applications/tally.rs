//! What the applications have seen in a phase.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The observations of a phase.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Tally {
    /// By the number of the step since the beginning of the phase.
    pub steps: BTreeMap<u32, Step>,
    /// The changes of the quiet service, which are in no step.
    pub quiet: Step,
    /// Connections that ended or could not be opened, and the reason of the first one.
    pub reconnects: Cases,
    /// Applications that did not end with the right lists and configuration, and what the first one lacked.
    pub behind: Cases,
}

/// The observations of a short time.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Step {
    /// Pushed lists and notifications.
    pub pushes: u64,
    /// Bytes of their JSON.
    pub bytes: u64,
    /// How often a change reached a subscriber after so many microseconds, rounded to three or four digits.
    pub staleness: BTreeMap<u64, u64>,
}

/// A count with an example.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cases {
    /// How many.
    pub count: u64,
    /// The first one, in words.
    pub first: Option<String>,
}

impl Cases {
    pub(super) fn add(&mut self, case: String) {
        self.merge(Self { count: 1, first: Some(case) });
    }

    fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.first = self.first.take().or(other.first);
    }
}

impl Step {
    pub(super) fn arrived(&mut self, after: Duration) {
        let micros = after.as_micros() as u64;
        let unit = 1 << micros.checked_ilog2().unwrap_or(0).saturating_sub(10);
        *self.staleness.entry(micros.next_multiple_of(unit)).or_default() += 1;
    }

    fn merge(&mut self, other: Self) {
        self.pushes += other.pushes;
        self.bytes += other.bytes;
        other.staleness.into_iter().for_each(|(micros, count)| *self.staleness.entry(micros).or_default() += count);
    }
}

impl Tally {
    /// Adds the observations of other applications.
    pub fn merge(&mut self, other: Self) {
        for (number, more) in other.steps {
            self.steps.entry(number).or_default().merge(more);
        }
        self.quiet.merge(other.quiet);
        self.reconnects.merge(other.reconnects);
        self.behind.merge(other.behind);
    }
}
