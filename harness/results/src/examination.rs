//! What a verdict rests on. The checks of scenarios, API cases, `verify` and `rehearse` all come to their verdict in this way.

use std::collections::BTreeMap;

use super::Outcome;

/// What was examined, what was due as well, and what was not due.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Examination {
    /// Number of the subjects that were examined.
    pub examined: u64,
    /// What was due and could not be examined, each with its reason.
    pub unknown: Vec<String>,
    /// Numbers of the subjects that were not due, by reason.
    pub exempt: BTreeMap<String, u64>,
}

impl Examination {
    /// Counts subjects as examined.
    pub fn examine(&mut self, count: usize) {
        self.examined += count as u64;
    }

    /// Counts subjects that are not due.
    pub fn exempt(&mut self, count: usize, reason: &str) {
        if count > 0 {
            *self.exempt.entry(reason.to_owned()).or_default() += count as u64;
        }
    }

    /// The verdict after so many violations. It is a pass only if something was examined, and all that was due.
    pub fn outcome(&self, violations: u64) -> Outcome {
        match (violations, self.gaps().is_empty()) {
            (1.., _) => Outcome::Fail,
            (0, true) => Outcome::Pass,
            (0, false) => Outcome::Error,
        }
    }

    /// All that stands in the way of a pass, in words.
    pub fn gaps(&self) -> Vec<String> {
        match (self.examined, self.unknown.as_slice()) {
            (0, []) if self.exempt.is_empty() => vec!["there was nothing to examine".to_owned()],
            (0, []) => {
                vec![format!("nothing was examined, because everything was exempt ({})", self.exemptions().join("; "))]
            }
            (_, unknown) => unknown.to_vec(),
        }
    }

    /// A line for each exemption, such as `3: their client had gone`.
    pub fn exemptions(&self) -> Vec<String> {
        self.exempt.iter().map(|(reason, count)| format!("{count}: {reason}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_needs_something_examined_and_nothing_unknown() {
        let mut examination = Examination::default();
        assert_eq!(examination.outcome(0), Outcome::Error);
        examination.exempt(2, "their node was away");
        assert_eq!(
            examination.gaps(),
            ["nothing was examined, because everything was exempt (2: their node was away)"]
        );
        examination.examine(1);
        assert_eq!((examination.outcome(0), examination.outcome(1)), (Outcome::Pass, Outcome::Fail));
        examination.unknown.push("node 1 did not answer".to_owned());
        assert_eq!((examination.outcome(0), examination.outcome(1)), (Outcome::Error, Outcome::Fail));
    }
}
