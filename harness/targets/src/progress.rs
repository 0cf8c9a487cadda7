//! The receiver of progress messages.

use std::time::Duration;

/// A part of a run that its plan names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// What happens, such as `measure 3xtandem`.
    pub title: String,
    /// Its usual length on two cores.
    pub expected: Duration,
}

/// Receiver of progress messages.
pub trait Progress: Send + Sync {
    /// Shows an event that stays on the screen.
    fn line(&self, text: &str);

    /// Shows the current activity, in place of the previous one.
    fn status(&self, text: &str);

    /// Announces the steps of a run.
    fn plan(&self, _steps: Vec<Step>) {}

    /// Begins the next step of the plan that has this title. Those before it are over.
    fn step(&self, _title: &str) {}

    /// Removes the status, before results are printed.
    fn clear(&self) {}
}

/// Discards all messages.
#[derive(Debug, Default, Clone, Copy)]
pub struct Silent;

impl Progress for Silent {
    fn line(&self, _text: &str) {}
    fn status(&self, _text: &str) {}
}
