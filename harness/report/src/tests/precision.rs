//! Tests that reports claim no more than their measurements support.

use tandem_results::Observation;
use tandem_results::Results;
use tandem_results::experiments::foreign_cpu;
use tandem_results::experiments::load::MEASURE;
use tandem_results::ratios::ratios;
use tandem_results::rows::Rows;
use tandem_results::stats::Round;

use super::fixture::sample;
use super::{html, markdown};
use crate::{figures, objections, summary};

/// A run with three rounds of these rows, at Tandem and at Nacos.
fn run(observations: [Observation; 2]) -> Results {
    let Results { run, mut targets, .. } = sample();
    targets.truncate(2);
    let mut rows = Rows::default();
    for (target, observation) in targets.iter().zip(observations) {
        (0..3).for_each(|round| rows.add(&target.target, round, observation.clone()));
    }
    Results {
        measurements: rows.measurements(),
        ratios: ratios(&rows, &targets, 1),
        run,
        targets,
        ..Results::default()
    }
}

fn pushes(ms: f64, count: usize) -> Observation {
    Observation::new("push-latency", "ms", Round::of(vec![ms; count]))
}

fn reports(results: &Results) -> [String; 3] {
    let all = [summary(results), markdown(results), html(results)];
    all.map(|it| it.replace("&lt;", "<"))
}

#[test]
fn a_figure_below_the_resolution_is_a_bound_without_a_ratio() {
    for ms in [0.0, 0.175] {
        for text in reports(&run([pushes(ms, 9), pushes(1610.0, 9)])) {
            assert!(text.contains("< 1 ms") && text.contains("from the acknowledgement"), "{text}");
            assert!(!text.contains("× lower") && !text.contains("0.175 ms"), "{text}");
        }
    }
}

#[test]
fn a_push_from_the_request_has_a_finer_clock() {
    for text in reports(&run([0.5, 1000.0].map(|ms| pushes(ms, 9).with("from", "request")))) {
        assert!(text.contains("0.5 ms") && text.contains("2,000× lower"), "{text}");
    }
}

#[test]
fn a_percentile_needs_a_sample_above_it() {
    for (per_round, shown) in [(3, 0), (6, 1), (34, 2), (334, 3)] {
        let groups = figures::groups(&run([pushes(5.0, per_round), pushes(9.0, per_round)]));
        assert_eq!(["p90", "p99", "p99.9"].iter().filter(|it| groups[0].has(it)).count(), shown, "{per_round}");
        assert!(groups[0].has("p50") && groups[0].has("max"));
    }
}

#[test]
fn more_than_a_tenth_of_foreign_cpu_time_prevents_publishing() {
    let turn = |percent| Observation::new(foreign_cpu::NAME, "%", Round::of([percent])).with(MEASURE, "machine");
    assert_eq!(objections(&run([turn(10.0), turn(0.0)])), [""; 0]);
    let objections = objections(&run([turn(10.5), turn(0.0)]));
    assert_eq!(objections, ["Other processes took 10.5 % of the CPU time in a measurement round of 3xtandem."]);
}
