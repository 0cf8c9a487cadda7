//! The verdicts of a site's page on faults.

use tandem_results::{Fault, FaultCheck, Outcome, Results, Skipped};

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
    results.skipped.push(Skipped { what: "s at u".into(), reason: "it has no database".into() });
    let cell = Matrix::of(std::slice::from_ref(&results)).verdict("s", "u");
    assert_eq!([cell.text, cell.note], ["not run", "it has no database"]);
}
