//! Tests the detection of regressions and the refusal of runs that do not match.

use tandem_results::experiments::load::{PROCESSOR_TIME_OF, SERVERS};
use tandem_results::{Answer, Differs, Level, Outcome, Results, RoundStats};

use super::fixture::{NACOS, TANDEM, sample};
use super::unmoved;
use crate::baseline::Move;
use crate::render::Renderer;
use crate::{against, sections};

fn set_outcome(results: &mut Results, id: &str, target: &str, outcome: Outcome) {
    let cases = &mut results.conformance.as_mut().unwrap().cases;
    cases.iter_mut().find(|it| it.id == id && it.target == target).unwrap().outcome = outcome;
}

#[test]
fn a_run_does_not_regress_against_itself() {
    let comparison = unmoved();
    assert!(!comparison.regressed());
    assert_eq!(comparison.ratios_compared, 9);
    assert!(comparison.verdict().starts_with("No regression") && comparison.verdict().contains("nothing changed"));
}

#[test]
fn a_case_that_moves_off_pass_regresses_and_one_that_moves_to_pass_does_not() {
    let old = sample();
    for (outcome, failing, unjudged) in [(Outcome::Fail, 1, 0), (Outcome::Error, 0, 1), (Outcome::Skip, 0, 1)] {
        let mut new = sample();
        set_outcome(&mut new, "A001", TANDEM, outcome);
        let comparison = against(&new, &old, 0.1).unwrap();
        assert!(comparison.regressed());
        assert_eq!(
            (comparison.of(Move::NewlyFailing).len(), comparison.of(Move::NoLongerJudged).len()),
            (failing, unjudged)
        );
    }
    let mut new = sample();
    set_outcome(&mut new, "A003", TANDEM, Outcome::Pass);
    let comparison = against(&new, &old, 0.1).unwrap();
    assert!(!comparison.regressed());
    assert_eq!(comparison.of(Move::NewlyPassing).len(), 1);
}

#[test]
fn a_difference_that_is_kept_now_is_told_and_one_that_broke_regresses() {
    let mut new = sample();
    set_outcome(&mut new, "A001", TANDEM, Outcome::Kept);
    let comparison = against(&new, &sample(), 0.1).unwrap();
    assert!(!comparison.regressed(), "{}", comparison.verdict());
    assert_eq!((comparison.of(Move::NowKept).len(), comparison.of(Move::NewlyFailing).len()), (1, 0));
    assert!(comparison.markdown().unwrap().contains("A001"), "it is still told");
    for (outcome, failing, unjudged) in [(Outcome::Fail, 1, 0), (Outcome::Error, 0, 1), (Outcome::Skip, 0, 1)] {
        let mut new = sample();
        set_outcome(&mut new, "A017", TANDEM, outcome);
        let comparison = against(&new, &sample(), 0.1).unwrap();
        assert!(comparison.regressed(), "kept → {outcome:?}");
        assert_eq!(
            (comparison.of(Move::NewlyFailing).len(), comparison.of(Move::NoLongerJudged).len()),
            (failing, unjudged)
        );
    }
}

#[test]
fn a_server_that_fails_every_case_can_still_get_worse() {
    let dressed = Differs { level: Level::Wire, what: "reason phrase".into() };
    let mut old = sample();
    old.conformance.as_mut().unwrap().level = Level::Wire;
    for case in &mut old.conformance.as_mut().unwrap().cases {
        (case.outcome, case.differs) = (Outcome::Fail, vec![dressed.clone()]);
    }
    assert!(!against(&old, &old, 0.1).unwrap().regressed());
    let mut new = old.clone();
    let cases = &mut new.conformance.as_mut().unwrap().cases;
    cases.iter_mut().for_each(|it| it.differs.push(Differs { level: Level::Text, what: "status 200 ≠ 500".into() }));
    let all = cases.len();
    let comparison = against(&new, &old, 0.1).unwrap();
    assert_eq!((comparison.regressed(), comparison.of(Move::FurtherOff).len()), (true, all));
    assert!(!against(&old, &new, 0.1).unwrap().regressed());
    new.conformance.as_mut().unwrap().level = Level::Meaning;
    assert!(!against(&new, &old, 0.1).unwrap().regressed(), "no client would notice");
}

/// A copy of a server's results, in which only the answers are others.
#[test]
fn a_server_that_answers_500_to_everything_got_worse_even_where_it_failed_before() {
    let answer = |status| Some(Answer { status, content_type: None, headers: Default::default(), body: "{}".into() });
    let answered = |status: u32| {
        let mut results = sample();
        for case in &mut results.conformance.as_mut().unwrap().cases {
            (case.outcome, case.expected, case.observed) = (Outcome::Fail, answer(200), answer(status));
        }
        results
    };
    let new = answered(500);
    for old in [answered(200), answered(400), answered(40301)] {
        let comparison = against(&new, &old, 0.1).unwrap();
        assert_eq!(comparison.of(Move::FurtherOff).len(), old.conformance.as_ref().unwrap().cases.len());
        assert!(comparison.regressed() && !against(&old, &old, 0.1).unwrap().regressed());
        assert!(!against(&old, &new, 0.1).unwrap().regressed());
    }
}

#[test]
fn a_target_that_needs_a_quarter_more_processor_time_regresses() {
    let taking = |factor: f64| {
        let mut results = sample();
        let mut row = results.measurements.iter().find(|it| it.target == TANDEM).unwrap().clone();
        row.experiment = "load-query".into();
        row.variant = [(PROCESSOR_TIME_OF.to_owned(), SERVERS.to_owned())].into();
        row.p50 = 20.0 * factor;
        let round = |p50: f64| RoundStats { samples: 1, p50: p50 * factor, ..RoundStats::default() };
        row.rounds = [19.0, 20.0, 21.0].map(round).to_vec();
        results.measurements.push(row);
        results
    };
    let worse = |factor: f64| against(&taking(factor), &taking(1.0), 0.1).unwrap().of(Move::Worse).len();
    assert_eq!((worse(0.5), worse(1.0), worse(1.15), worse(1.25)), (0, 0, 0, 1));
    assert!(against(&sample(), &taking(1.0), 0.1).unwrap().regressed(), "it was measured before and is not now");
}

#[test]
fn a_case_that_vanished_regresses_and_a_new_one_does_not() {
    let old = sample();
    let mut new = sample();
    new.conformance.as_mut().unwrap().cases.retain(|it| it.id != "A001");
    let comparison = against(&new, &old, 0.1).unwrap();
    assert!(comparison.regressed());
    assert_eq!(comparison.of(Move::Vanished).len(), 3);
    let comparison = against(&old, &new, 0.1).unwrap();
    assert!(!comparison.regressed());
    assert_eq!(comparison.of(Move::Appeared).len(), 3);
}

/// Scales the first ratio of `experiment` and `stat`, with its interval.
fn scale(results: &mut Results, experiment: &str, stat: &str, unit_rate: bool, by: f64) {
    let ratio = results
        .ratios
        .iter_mut()
        .find(|it| it.experiment == experiment && it.stat == stat && it.variant.contains_key("loop") == unit_rate)
        .unwrap();
    for it in [&mut ratio.value, &mut ratio.low, &mut ratio.high] {
        *it *= by;
    }
}

#[test]
fn a_ratio_regresses_only_beyond_interval_and_tolerance() {
    let old = sample();
    // Factor, tolerance, worse, better. The interval of the sync latency is about ±7 %.
    for (factor, tolerance, worse, better) in [(1.05, 0.0, 0, 0), (1.5, 0.1, 1, 0), (1.5, 0.6, 0, 0), (0.5, 0.1, 0, 1)]
    {
        let mut new = sample();
        scale(&mut new, "sync-latency", "p50", false, factor);
        let comparison = against(&new, &old, tolerance).unwrap();
        assert_eq!(
            (comparison.of(Move::Worse).len(), comparison.of(Move::Better).len()),
            (worse, better),
            "{factor} {tolerance}"
        );
        assert_eq!(comparison.regressed(), worse > 0);
    }
}

#[test]
fn for_a_rate_more_is_better_also_when_the_reference_is_above_the_line() {
    let old = sample();
    let mut new = sample();
    // The ratio of NACOS to TANDEM grows, so TANDEM became slower.
    scale(&mut new, "load-query", "p50", true, 2.0);
    let comparison = against(&new, &old, 0.1).unwrap();
    assert_eq!(comparison.of(Move::Worse).len(), 1);
    assert!(comparison.of(Move::Worse)[0].contains(&format!(", {TANDEM} relative to {NACOS}: ")));
}

#[test]
fn a_ratio_that_vanished_regresses() {
    let mut new = sample();
    new.ratios.remove(0);
    let comparison = against(&new, &sample(), 0.1).unwrap();
    assert!(comparison.regressed());
    assert_eq!(comparison.of(Move::RatioVanished).len(), 1);
}

#[test]
fn ratios_are_not_judged_when_a_generator_fell_behind() {
    let mut new = sample();
    new.run.load.generator_kept_up = false;
    scale(&mut new, "sync-latency", "p50", false, 10.0);
    let comparison = against(&new, &sample(), 0.1).unwrap();
    assert!(!comparison.regressed());
    assert!(
        comparison
            .markdown()
            .unwrap()
            .contains("Ratios were not compared: the load generator fell behind in the new run")
    );
}

#[test]
fn unaligned_runs_are_refused_with_the_reason() {
    let old = sample();
    let refused = |change: fn(&mut Results)| {
        let mut new = sample();
        change(&mut new);
        against(&new, &old, 0.1).unwrap_err().to_string()
    };
    assert_eq!(
        refused(|it| it.run.profile = "full".into()),
        "the runs are not comparable: the profile was `quick` in the baseline and is `full` in the new run"
    );
    assert!(refused(|it| it.run.host.cores = 8).contains("cores was `2` in the baseline and is `8` in the new run"));
    assert!(refused(|it| it.targets.truncate(2)).contains("list of targets"));
    assert!(refused(|it| it.conformance.as_mut().unwrap().reference = "recordings/1.4.1".into()).contains("reference"));
}

#[test]
fn the_comparison_reads_well() {
    let mut new = sample();
    set_outcome(&mut new, "A001", TANDEM, Outcome::Fail);
    set_outcome(&mut new, "A003", TANDEM, Outcome::Pass);
    scale(&mut new, "sync-latency", "p50", false, 1.5);
    let comparison = against(&new, &sample(), 0.1).unwrap();
    insta::assert_snapshot!("comparison.md", comparison.markdown().unwrap());
    let html = Renderer::new().unwrap().html(&sections::report(&new, Some(&comparison)).unwrap()).unwrap();
    assert!(html.contains("id=\"baseline\"") && html.contains("Newly failing"));
}

#[test]
fn answers_are_compared_across_machines_and_ratios_are_not() {
    let mut old = sample();
    let mut new = sample();
    new.run.host.cpu = "Another CPU".into();
    assert!(against(&new, &old, 0.1).is_err());
    old.ratios.clear();
    new.ratios.clear();
    assert!(!against(&new, &old, 0.1).unwrap().regressed());
    set_outcome(&mut new, "A001", TANDEM, Outcome::Fail);
    assert!(against(&new, &old, 0.1).unwrap().regressed());
}

#[test]
fn a_baseline_of_nothing_gates_nothing_and_is_refused() {
    let mut old = sample();
    old.ratios.clear();
    old.conformance = None;
    old.faults.clear();
    let error = against(&sample(), &old, 0.1).unwrap_err().to_string();
    assert!(error.contains("the baseline has no API cases"), "{error}");
}
