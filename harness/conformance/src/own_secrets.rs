//! Finds the secrets of a user's own cases: those in the requests, and the values that the cases take from responses.

use tandem_results::secrets::{Masker, is_secret_name};

use super::case::Case;
use super::play::described;
use super::raw::Step;
use super::taken::Taken;
use super::verdict::Given;

/// A masker that knows the secrets in the requests. Unlike in built-in cases, a well-known password is a secret too.
pub(super) fn of_requests(cases: &[Case]) -> Masker {
    let mut masker = Masker::default();
    for case in cases {
        for (_, value) in case.params.iter().chain(&case.headers).filter(|(name, _)| is_secret_name(name)) {
            masker.add_secret(value.strip_prefix("Bearer ").unwrap_or(value));
        }
        for step in &case.raw {
            if let Step::Token(token) = step {
                masker.add_secret(token);
            }
        }
        masker.add_secrets_in(&described(case));
    }
    masker
}

/// Adds every value that the cases have taken from the responses of one server. The harness cannot tell a token from an id.
pub(super) fn add_taken(masker: &mut Masker, cases: &[Case], answers: &[Given]) {
    for (case, answer) in cases.iter().zip(answers) {
        for (_, value) in answer.iter().flat_map(|answer| Taken::values(case, answer)) {
            masker.add_secret(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tandem_results::{CaseResult, Conformance, Results};

    use super::*;
    use crate::case::{ALL_SEQUENCES, CaseSet};

    /// A password of a new built-in case belongs into `harness/results/src/secrets/well-known.txt`.
    #[test]
    fn the_requests_of_built_in_cases_hold_no_secret_so_their_scripts_stay_as_they_are() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/cases");
        let shown = |case: Case| CaseResult { request: described(&case), id: case.id, ..CaseResult::default() };
        let all = ALL_SEQUENCES.iter().flat_map(|sequence| CaseSet::load(&folder.join(sequence)).unwrap().cases);
        let cases: Vec<CaseResult> = all.map(shown).collect();
        let conformance = Conformance { cases: cases.clone(), ..Conformance::default() };
        let mut results = Results { conformance: Some(conformance), ..Results::default() };
        results.mask_secrets().unwrap();
        let masked = results.conformance.unwrap().cases;
        let changed = cases.iter().zip(&masked).filter(|(before, after)| before.request != after.request);
        let changed = Vec::from_iter(changed.map(|(_, after)| format!("{}: {:.300}", after.id, after.request)));
        assert!(cases.len() > 2000 && changed.is_empty(), "{changed:#?}");
    }
}
