//! Tests of the short summary of `compare`.

use std::path::Path;

use tandem_results::{Outcome, Results, Skipped};

use super::fixture;
use crate::brief;

fn lines(results: &Results) -> Vec<String> {
    brief(results, Path::new("out")).lines().map(str::to_owned).collect()
}

#[test]
fn a_run_reads_at_a_glance() {
    let results = super::figures::released("57eccb3-20261230-143301-overview");
    insta::assert_snapshot!("brief", lines(&results).join("\n"));
}

#[test]
fn no_failure_and_no_warning_is_cut() {
    let mut results = fixture::sample();
    results.conformance.iter_mut().flat_map(|it| &mut it.cases).for_each(|it| it.outcome = Outcome::Fail);
    let skipped = |number| Skipped { what: format!("part {number}"), reason: "two\nlines \u{1b}[31m".into() };
    results.skipped = (0..100).map(skipped).collect();
    let reason = format!("no value, 9 errors: {}", "long ".repeat(200));
    results.skipped.push(Skipped { what: "sync-latency at t".into(), reason: reason.clone() });
    results.run.load.cpu_steal_share = 0.5;
    let lines = lines(&results);
    let count = |start: &str| lines.iter().filter(|it| it.starts_with(start)).count();
    // Stolen time, cold JVMs under load and in the latencies, and the summary that the changed cases contradict.
    assert_eq!((count("Not measured: part "), count("Warning: ")), (100, 4), "{lines:#?}");
    assert!(lines.contains(&format!("Failed: sync-latency at t: {reason}")), "{lines:#?}");
    assert!(lines.iter().any(|it| it.starts_with("Failed: ") && it.contains("API cases on ")), "{lines:#?}");
    assert!(
        !lines.concat().contains('…') && lines.last().unwrap().starts_with("Report: out/report.html"),
        "{lines:#?}"
    );
    assert!(!lines.concat().contains('\u{1b}') && !lines.contains(&"Failed: nothing".to_owned()));
}

#[test]
fn a_dead_worker_is_a_warning() {
    let mut results = fixture::sample();
    let note = format!("round 1: worker 2 of 4 died (killed); its 500 {}", tandem_results::experiments::load::LOST);
    results.measurements[0].notes.push(note.clone());
    let summary = crate::summary(&results);
    assert!(summary.lines().any(|it| it.starts_with("Warning: ") && it.contains(&note)), "{summary}");
}

#[test]
fn a_run_without_api_cases_says_so() {
    let results = Results { conformance: None, ..fixture::sample() };
    assert!(lines(&results).contains(&"Compatibility: not measured".to_owned()));
}
