//! Gives the results of earlier releases the present wording, where reports match a stored text or would repeat it.

use crate::Results;
use crate::experiments::burst;

impl Results {
    /// Updates the texts that an earlier release has stored. Later results stay as they are.
    pub fn update_released_texts(&mut self) {
        // Reports find a skipped part by "PART on TARGET". The name of a target may itself contain " at ".
        let is_target = |text: &str| self.targets.iter().any(|target| target.target == text);
        for skipped in &mut self.skipped {
            if !skipped.what.contains(" on ") && !is_target(&skipped.what) {
                skipped.what = skipped.what.replacen(" at ", " on ", 1);
            }
        }
        for measurement in self.measurements.iter_mut().filter(|row| row.experiment == burst::NAME) {
            if measurement.notes.iter().any(|note| present_burst_note(note).is_some()) {
                for note in std::mem::take(&mut measurement.notes) {
                    let note = present_burst_note(&note).map_or(note, str::to_owned);
                    if !measurement.notes.contains(&note) {
                        measurement.notes.push(note);
                    }
                }
            }
        }
    }
}

/// The present form of a note on the method of a burst, which earlier releases stored for each round and node.
fn present_burst_note(stored: &str) -> Option<&'static str> {
    if stored.ends_with("services were incomplete; time by lists") {
        Some(burst::COUNTER_WAS_EARLY)
    } else if stored.ends_with("time by lists, so it includes reading them") {
        Some(burst::TIMED_BY_LISTS)
    } else {
        None
    }
}
