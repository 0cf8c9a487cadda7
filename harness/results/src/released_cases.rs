//! Reads the API cases in the results of releases up to 0.3.0, and adds the facts that later releases record themselves.

use std::collections::BTreeSet;

use crate::cases::{AUTHENTICATED, PROGRAM, REFUSED, RETIRED, add_tag, has_tag};
use crate::harm::SUCCEEDS;
use crate::refusal::is_refusal;
use crate::{CaseResult, Conformance, Outcome, Results, deletions};

/// The beginnings of the versions whose results lack these facts.
const VERSIONS: [&str; 3] = ["0.1.", "0.2.", "0.3."];

/// The areas of the sequence with authentication. Other sequences have areas of these names too.
const AUTHENTICATED_AREAS: [&str; 4] = ["auth", "security", "field", "grpc-login"];

/// Only the requests of that sequence have the token of the administrator.
const ADMINISTRATOR_TOKEN: &str = "{admin}";

/// The reason of a case that the results have only for other targets.
const NOT_SENT: &str = "the run did not send it to this server";

impl Results {
    /// Brings the API cases of an earlier release into the present form. Later results stay as they are.
    pub fn update_released_cases(&mut self) {
        let is_earlier = VERSIONS.iter().any(|version| self.run.version.starts_with(version));
        let Some(conformance) = self.conformance.as_mut().filter(|_| is_earlier) else { return };
        let had_right_summary = conformance.summary == conformance.counted();
        let stored_summary = conformance.summary.clone();
        let targets: BTreeSet<String> = conformance.cases.iter().map(|case| case.target.clone()).collect();
        tag_refusals(&mut conformance.cases);
        for target in &targets {
            tag_authenticated(&mut conformance.cases, target);
        }
        for target in &targets {
            add_unsent(conformance, target);
        }
        skip_retired(conformance);
        deletions::tag_reads(&mut conformance.cases);
        conformance.settle();
        if !had_right_summary {
            // The report warns of a file that contradicts itself.
            conformance.summary = stored_summary;
        }
    }
}

/// Tags the cases that the reference has refused, as far as the result of any target has its response.
fn tag_refusals(cases: &mut [CaseResult]) {
    let is_refused = |case: &&CaseResult| {
        let has_refusal = case.expected.as_ref().is_some_and(|it| is_refusal(&case.endpoint, it.status, &it.body));
        has_refusal || case.differs.iter().any(|differs| differs.what == SUCCEEDS)
    };
    let refused: BTreeSet<String> = cases.iter().filter(is_refused).map(|case| case.id.clone()).collect();
    for case in cases.iter_mut().filter(|case| refused.contains(&case.id)) {
        add_tag(case, REFUSED);
    }
}

/// Tags the cases of the sequence with authentication, which follow each other among the cases of a target.
fn tag_authenticated(cases: &mut [CaseResult], target: &str) {
    let mut of_target: Vec<&mut CaseResult> = cases.iter_mut().filter(|case| case.target == target).collect();
    for stretch in of_target.split_mut(|case| !AUTHENTICATED_AREAS.contains(&case.area.as_str())) {
        if stretch.iter().any(|case| case.request.contains(ADMINISTRATOR_TOKEN) && case.reason != NOT_SENT) {
            stretch.iter_mut().for_each(|case| add_tag(case, AUTHENTICATED));
        }
    }
}

/// Spares every judged server the cases of a retired API. These releases spared only Tandem.
fn skip_retired(conformance: &mut Conformance) {
    let Conformance { cases, reference, informative, .. } = conformance;
    let retired: BTreeSet<String> =
        cases.iter().filter(|case| case.reason == RETIRED).map(|case| case.id.clone()).collect();
    let is_judged = |case: &CaseResult| case.target != *reference && !informative.contains(&case.target);
    for case in cases.iter_mut().filter(|case| retired.contains(&case.id) && is_judged(case)) {
        *case = skipped(case, &case.target, RETIRED);
    }
}

/// The result of a case that a target did not get.
fn skipped(case: &CaseResult, target: &str, reason: &str) -> CaseResult {
    CaseResult {
        id: case.id.clone(),
        area: case.area.clone(),
        endpoint: case.endpoint.clone(),
        group: case.group.clone(),
        target: target.to_owned(),
        outcome: Outcome::Skip,
        tags: Vec::from_iter(has_tag(case, AUTHENTICATED).then(|| AUTHENTICATED.to_owned())),
        reason: reason.to_owned(),
        request: case.request.clone(),
        ..CaseResult::default()
    }
}

/// Adds the cases that only other targets of the same size got, as not tested.
fn add_unsent(conformance: &mut Conformance, target: &str) {
    if target == conformance.reference {
        return;
    }
    let topology = |case: &CaseResult| case.id.split_once('@').map(|(_, suffix)| suffix.to_owned());
    let own = || conformance.cases.iter().filter(|case| case.target == target);
    let topologies: BTreeSet<Option<String>> = own().map(topology).collect();
    let mut ids: BTreeSet<&str> = own().map(|case| case.id.as_str()).collect();
    let mut unsent = Vec::new();
    for case in &conformance.cases {
        let is_due = !case.area.starts_with(PROGRAM) && topologies.contains(&topology(case));
        if is_due && ids.insert(&case.id) {
            unsent.push(skipped(case, target, NOT_SENT));
        }
    }
    conformance.cases.extend(unsent);
}
