//! Counts the evidence for compatibility: recorded calls, field cases and generated requests. The three numbers stay
//! separate, because a percentage of one says nothing about the others.

use std::collections::BTreeMap;

use tandem_results::cases::{FIELD, Likeness};
use tandem_results::{CaseResult, Conformance, Coverage, Level, Outcome, Random, Results, Tally};

use super::figures;

/// The counts of every target, in the order of the targets. Targets without any evidence are omitted.
pub fn coverage(results: &Results) -> Vec<Coverage> {
    let of = |target: &String| coverage_of(target, results.conformance.as_ref(), &results.random);
    figures::target_names(results).iter().map(of).filter(Coverage::is_judged).collect()
}

/// The counts of one target.
fn coverage_of(target: &str, conformance: Option<&Conformance>, random: &[Random]) -> Coverage {
    let level = conformance.map(|it| it.level).unwrap_or_default();
    let cases = conformance.iter().flat_map(|it| &it.cases);
    let cases: Vec<_> = cases.filter(|it| it.target == target && it.outcome != Outcome::Skip).collect();
    let (field_steps, recorded): (Vec<_>, Vec<_>) = cases.into_iter().partition(|it| it.area == FIELD);
    Coverage {
        target: target.to_owned(),
        recorded: tally(recorded.iter().map(|it| Likeness::of(it, level).outcome())),
        field: field(&field_steps, level),
        generated: generated(target, random),
    }
}

fn tally(outcomes: impl Iterator<Item = Outcome>) -> Tally {
    let mut tally = Tally::default();
    outcomes.for_each(|it| tally.add(it));
    tally
}

/// Counts field cases. The worst step decides the outcome of a case.
fn field(steps: &[&CaseResult], level: Level) -> Tally {
    let mut worst: BTreeMap<&str, Outcome> = BTreeMap::new();
    for step in steps {
        let of_step = Likeness::of(step, level).outcome();
        let outcome = worst.entry(case_of(&step.id)).or_insert(of_step);
        if rank(of_step) > rank(*outcome) {
            *outcome = of_step;
        }
    }
    tally(worst.into_values())
}

/// Id of a step's case: `UN03` for the step `UN03.2`.
fn case_of(step: &str) -> &str {
    step.split('.').next().unwrap_or(step)
}

fn rank(outcome: Outcome) -> u8 {
    match outcome {
        Outcome::Skip | Outcome::Pass => 0,
        Outcome::Kept => 1,
        Outcome::Error => 2,
        Outcome::Fail => 3,
    }
}

/// Counts generated requests. Every sequence ends at its first different answer.
fn generated(target: &str, random: &[Random]) -> Tally {
    let mut tally = Tally::default();
    for it in random.iter().filter(|it| it.target == target) {
        tally.judged += it.operations;
        tally.alike += it.operations.saturating_sub(it.differing);
    }
    tally
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixture;

    #[test]
    fn the_three_numbers_are_counted_apart() {
        let mut results = fixture::sample();
        results.random = vec![Random { target: "t".into(), operations: 100, differing: 2, ..Random::default() }];
        let conformance = results.conformance.as_mut().unwrap();
        let first = conformance.cases[0].clone();
        let case = |id: &str, area: &str, outcome| CaseResult {
            id: id.into(),
            area: area.into(),
            target: "t".into(),
            outcome,
            ..first.clone()
        };
        conformance.cases = vec![
            case("A1", "instance", Outcome::Pass),
            case("A2", "instance", Outcome::Kept),
            case("A3", "instance", Outcome::Skip),
            case("UN1.1", FIELD, Outcome::Pass),
            case("UN1.2", FIELD, Outcome::Fail),
            case("UN2.1", FIELD, Outcome::Pass),
            case("UN2.2", FIELD, Outcome::Pass),
        ];
        let all = coverage(&results);
        let it = all.iter().find(|it| it.target == "t").unwrap();
        let counts = [&it.recorded, &it.field, &it.generated].map(|tally| (tally.alike, tally.judged));
        assert_eq!((counts, it.recorded.kept), ([(1, 2), (1, 2), (98, 100)], 1));
    }
}
