//! The verdicts of a site's page on faults.

use tandem_results::{Fault, FaultCheck, Outcome, Results, Skipped, Target, TargetNode};

use super::markdown;
use crate::site::matrix::Matrix;

/// A run in which this check has failed, if any.
fn run(violated: Option<&str>) -> Results {
    let mut results = Results::default();
    results.run.profile = "fault".into();
    results.run.load.generator_kept_up = true;
    let outcome = if violated.is_some() { Outcome::Fail } else { Outcome::Pass };
    let check = FaultCheck { check: violated.unwrap_or("a").into(), is_demanded: true, outcome, ..Default::default() };
    results.faults.push(Fault {
        scenario: "s".into(),
        target: "t".into(),
        outcome,
        checks: vec![check],
        ..Fault::default()
    });
    results
}

fn verdict(runs: &[Results]) -> String {
    Matrix::of(runs).verdict("s", "t").text
}

#[test]
fn a_violation_is_a_finding_once_a_second_undisturbed_run_has_it() {
    assert_eq!(verdict(&[run(None)]), "pass");
    assert_eq!(verdict(&[run(Some("a")), run(Some("a"))]), "fail");
    assert_eq!(verdict(&[run(Some("a"))]), "not confirmed");
    assert_eq!(verdict(&[run(Some("a")), run(Some("b"))]), "not confirmed");
    assert_eq!(verdict(&[run(None), run(Some("a"))]), "not confirmed", "a later pass does not hide it");
    let mut busy = run(Some("a"));
    busy.run.load.cpu_busy_share_before = Some(0.9);
    assert_eq!(verdict(&[run(Some("a")), busy]), "not confirmed");
    let mut mended = run(None);
    mended.run.git_commit = "later".into();
    assert_eq!(verdict(&[mended, run(Some("a")), run(Some("a"))]), "pass");
}

#[test]
fn a_cell_without_a_run_has_the_reason() {
    let mut results = run(None);
    results.skipped.push(Skipped { what: "s on u".into(), reason: "it has no database".into() });
    let cell = Matrix::of(std::slice::from_ref(&results)).verdict("s", "u");
    assert_eq!([cell.text, cell.note], ["not run", "it has no database"]);
}

#[test]
fn what_a_product_does_not_offer_is_not_supported() {
    let mut results = run(None);
    results.skipped.push(Skipped { what: "s on u".into(), reason: "not supported: it has no locks".into() });
    results.faults[0].outcome = Outcome::Skip;
    results.faults[0].unsupported = "its manual rules this out".into();
    let matrix = Matrix::of(std::slice::from_ref(&results));
    for (target, reason) in [("u", "it has no locks"), ("t", "its manual rules this out")] {
        let cell = matrix.verdict("s", target);
        assert_eq!([cell.text, cell.note], ["not supported", reason]);
    }
}

#[test]
fn scenarios_with_one_cause_are_one_finding_with_its_remedy() {
    let mut results = run(Some("no-lost-instance"));
    let node = TargetNode { kind: "nacos".into(), version: "2.3.2".into(), ..TargetNode::default() };
    results.targets.push(Target { target: "t".into(), nodes: vec![node], ..Target::default() });
    results.faults[0].scenario = "all-restart".into();
    for scenario in ["disk-lost", "leader-dead", "majority-down", "node-frozen"] {
        let slow = Fault { scenario: scenario.into(), recovery_ms: Some(180_000.0), ..run(None).faults.remove(0) };
        results.faults.push(slow);
    }
    let report = markdown(&results);
    assert_eq!(report.matches("nacos.naming.client.expired.time").count(), 1, "{report}");
    assert_eq!(report.matches("Fixed in Nacos 2.5.5 and 3.3.0").count(), 1, "{report}");
    assert_eq!(report.matches("The cause is not known").count(), 1, "the timer does not explain node-frozen");
}
