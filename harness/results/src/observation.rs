//! What an experiment has seen in one round.

use std::time::Duration;

use crate::stats::{Round, Variant};

/// Keeps only the first few problems: they are enough for a diagnosis, and a row must stay readable.
pub fn keep_first(notes: &mut Vec<String>, note: String) {
    const NOTES_MAX: usize = 3;
    if notes.len() < NOTES_MAX {
        notes.push(note);
    }
}

/// The observation of an experiment in a round, for one row.
#[derive(Debug, Clone)]
pub struct Observation {
    /// Name of the experiment.
    pub experiment: &'static str,
    /// Labels that distinguish the row.
    pub variant: Variant,
    /// Unit of the values.
    pub unit: &'static str,
    /// The values.
    pub values: Round,
    /// Operations that failed and are not among the values.
    pub errors: u64,
    /// Notes for the reader of the row.
    pub notes: Vec<String>,
    /// Open loop only: delay of the generator behind its schedule, ms.
    pub generator_lag: Option<Round>,
    /// Load only: whether the target had not reached a steady rate before.
    pub is_cold: bool,
}

impl Observation {
    /// Values without a variant, errors or notes.
    pub fn new(experiment: &'static str, unit: &'static str, values: Round) -> Self {
        let variant = Variant::new();
        Self { experiment, variant, unit, values, errors: 0, notes: Vec::new(), generator_lag: None, is_cold: false }
    }

    /// Adds a label.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<String>) -> Self {
        self.variant.insert(name.to_owned(), value.into());
        self
    }

    /// Adds a latency, or an error when there is none.
    pub fn record(&mut self, latency: Option<Duration>) {
        match latency {
            Some(it) => self.values.record_duration(it),
            None => self.errors += 1,
        }
    }
}
