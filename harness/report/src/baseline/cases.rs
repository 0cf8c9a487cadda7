//! Compares the API cases and fault scenarios of a run with those of a baseline, and groups what moved by its cause.
//!
//! Both runs are judged at the level of the new one. The cause of a regression is a difference that the baseline does not have.

use std::borrow::Cow;
use std::collections::BTreeMap;

use tandem_results::cases::Likeness;
use tandem_results::harm::{self, Cause, Harm};
use tandem_results::{Answer, CaseResult, Fault, Level, Outcome, Results};

use super::{Comparison, Move};
use crate::page::Cell;
use crate::{compatibility, format};

/// The most cases that the line of a cause names.
const EXAMPLES_MAX: usize = 3;

/// The longest value of a field in the line of a cause, in characters.
const VALUE_CHARS_MAX: usize = 60;

/// Cases by target and id.
type Cases<'a> = BTreeMap<(&'a str, &'a str), Cow<'a, CaseResult>>;

/// A case that moved.
struct Moved<'a> {
    kind: Move,
    case: &'a CaseResult,
    /// The case with its verdicts in both runs.
    line: String,
    /// Empty where the verdicts say all.
    causes: Vec<Cause>,
}

/// Adds every case and scenario that moved.
pub(super) fn compare(comparison: &mut Comparison, new: &Results, old: &Results) {
    let level = new.conformance.as_ref().map(|conformance| conformance.level).unwrap_or_default();
    let (new, old) = (cases_of(new), cases_of(old));
    let mut all = Vec::new();
    for (key, before) in &old {
        all.extend(moved(Some(before), new.get(key).map(AsRef::as_ref), level));
    }
    for (_, after) in new.iter().filter(|(key, _)| !old.contains_key(*key)) {
        all.extend(moved(None, Some(after), level));
    }
    let mut by_kind: BTreeMap<Move, Vec<&Moved<'_>>> = BTreeMap::new();
    for moved in &all {
        comparison.add(moved.kind, moved.line.clone());
        by_kind.entry(moved.kind).or_default().push(moved);
    }
    comparison.causes = by_kind.into_iter().map(|(kind, of_kind)| (kind, lines_by_cause(&of_kind))).collect();
}

/// The API cases of the judged servers, and the fault scenarios as cases.
fn cases_of(results: &Results) -> Cases<'_> {
    // Other versions of Nacos are only reported, not judged.
    let is_judged = |it: &&CaseResult| results.conformance.iter().all(|all| !all.informative.contains(&it.target));
    let cases = results.conformance.iter().flat_map(|it| &it.cases).filter(is_judged);
    let cases = cases.map(|case| ((case.target.as_str(), case.id.as_str()), Cow::Borrowed(case)));
    let as_case = |it: &Fault| CaseResult {
        id: it.scenario.clone(),
        target: it.target.clone(),
        endpoint: "fault scenario".to_owned(),
        outcome: it.outcome,
        reason: it.violations.first().cloned().unwrap_or_default(),
        ..CaseResult::default()
    };
    let scenarios =
        results.faults.iter().map(|it| ((it.target.as_str(), it.scenario.as_str()), Cow::Owned(as_case(it))));
    cases.chain(scenarios).collect()
}

/// The verdict on a case at a level. A known shortcoming is a failure here, so that a new one is a regression.
fn outcome(case: &CaseResult, level: Level) -> Outcome {
    match Likeness::of(case, level) {
        Likeness::Known => Outcome::Fail,
        likeness => likeness.outcome(),
    }
}

fn moved<'a>(before: Option<&'a CaseResult>, after: Option<&'a CaseResult>, level: Level) -> Option<Moved<'a>> {
    let case = after.or(before)?;
    let [then, now] = [before, after].map(|case| case.map(|case| outcome(case, level)));
    let mut causes = after.map(|after| Cause::all_of(after, level)).unwrap_or_default();
    let earlier = before.map(|before| Cause::all_of(before, level)).unwrap_or_default();
    causes.retain(|cause| earlier.iter().all(|known| known.what != cause.what));
    // Results without levels have no differences to compare.
    let has_new_difference = !earlier.is_empty() && !causes.is_empty();
    let kind = match (then, now) {
        (None, _) => Move::Appeared,
        (_, None) => Move::Vanished,
        (Some(Outcome::Pass), Some(Outcome::Kept)) => Move::NowKept,
        (Some(Outcome::Pass | Outcome::Kept), Some(Outcome::Fail)) => Move::NewlyFailing,
        (Some(Outcome::Pass | Outcome::Kept), Some(Outcome::Skip | Outcome::Error)) => Move::NoLongerJudged,
        (Some(Outcome::Pass), Some(Outcome::Pass)) => return None,
        (_, Some(Outcome::Pass)) => Move::NewlyPassing,
        (Some(Outcome::Fail), Some(Outcome::Fail | Outcome::Error))
            if has_new_difference || before.is_some_and(|before| has_worse_status(before, case)) =>
        {
            Move::FurtherOff
        }
        _ => return None,
    };
    if causes.is_empty() && now.is_some_and(|now| now != Outcome::Pass) {
        causes.extend(other_cause(case, level));
    }
    // What differs in meaning also differs in text, and that is no second cause.
    let lowest = causes.iter().map(|cause| cause.level).min();
    causes.retain(|cause| Some(cause.level) == lowest);
    let [then, now] = [then, now].map(|it| it.map_or_else(|| "absent".to_owned(), |it| Cell::verdict(it).text));
    let line = format!("{} on {} ({}): {then} → {now}", case.id, case.target, case.endpoint);
    Some(Moved { kind, case, line, causes })
}

/// The cause of a case that moved without a new difference. The reason of a compared case is no cause, because it lists the
/// differences of all levels.
fn other_cause(case: &CaseResult, level: Level) -> Option<Cause> {
    let what = match (case.differs.is_empty(), &case.difference) {
        (true, _) => case.reason.clone(),
        (false, Some(row)) => format!("the response does not match row {row} of DIFFERENCES.md"),
        (false, None) => "DIFFERENCES.md does not list the difference".to_owned(),
    };
    (!what.is_empty()).then_some(Cause { level, harm: Harm::Minor, what })
}

/// A line for each cause at each target, the most harmful first, and then the lines of the cases without a cause.
fn lines_by_cause(all: &[&Moved<'_>]) -> Vec<String> {
    let mut by_cause: BTreeMap<(&str, &Cause), Vec<&Moved<'_>>> = BTreeMap::new();
    for moved in all {
        for cause in &moved.causes {
            by_cause.entry((&moved.case.target, cause)).or_default().push(moved);
        }
    }
    let mut groups = Vec::from_iter(by_cause);
    groups.sort_by_cached_key(|((_, cause), group)| {
        (cause.level, compatibility::urgency(cause.harm, &Vec::from_iter(group.iter().map(|moved| moved.case))))
    });
    let of_causes = groups.iter().filter_map(|((_, cause), group)| line_of_cause(cause, group));
    of_causes.chain(all.iter().filter(|moved| moved.causes.is_empty()).map(|moved| moved.line.clone())).collect()
}

/// ``another value of `hosts.weight` at mine, 118 requests (other data): A01, A02, A03, …; A01 has 1.0 in place of 2.0``.
fn line_of_cause(cause: &Cause, group: &[&Moved<'_>]) -> Option<String> {
    let first = group.first()?;
    if group.len() == 1 && first.case.differs.is_empty() {
        return Some(format!("{}, {}", first.line, cause.what));
    }
    let harm = if cause.harm == Harm::Minor { String::new() } else { format!(" ({})", cause.harm.name()) };
    let requests = format::plural(group.len() as u64, "request", "requests");
    let mut ids: Vec<&str> = group.iter().take(EXAMPLES_MAX).map(|moved| moved.case.id.as_str()).collect();
    ids.extend((group.len() > EXAMPLES_MAX).then_some("…"));
    let mut line = format!("{} on {}, {requests}{harm}: {}", cause.what, first.case.target, ids.join(", "));
    let finding = harm::findings(first.case).into_iter().find(|finding| finding.what == cause.what);
    if let Some(field) = finding.and_then(|finding| finding.field) {
        let [expected, observed] = [&field.expected, &field.observed].map(|it| format::beginning(it, VALUE_CHARS_MAX));
        line.push_str(&format!("; {} ({}) has {observed} instead of {expected}", first.case.id, first.case.endpoint));
    }
    Some(line)
}

/// Whether a failed case has a more severe status than before. Old runs did not store levels, but they have the observed answers.
fn has_worse_status(before: &CaseResult, after: &CaseResult) -> bool {
    let status = |it: &Option<Answer>| it.as_ref().map(|it| it.status);
    status(&after.observed) != status(&after.expected)
        && severity(before).zip(severity(after)).is_some_and(|(before, after)| after > before)
}

/// 0 for a success or a redirection, 1 for a refused request, 2 for an error of the server; `None` without an answer.
fn severity(case: &CaseResult) -> Option<u8> {
    Some(match case.observed.as_ref()?.status {
        ..400 => 0,
        500..600 => 2,
        // Real Nacos also refuses requests with numbers that are no HTTP status, such as 40301.
        _ => 1,
    })
}
