//! Tests that every output shows a figure whose rounds disagree as inconclusive, with its range.

use tandem_results::Results;

use super::decision::{first_page, overview};
use super::figures::released;
use super::{html, markdown};
use crate::{Move, against, brief, summary};

const NACOS: &str = "3xnacos@2.3.2";

/// A run in which the queries at Nacos fell from 14,385 a second in the first round to 3,981.
fn collapse() -> Results {
    released("7834b002-20270109-025039-load")
}

/// The text below a heading of the first page; empty if the page lacks the heading.
fn listed(results: &Results, heading: &str) -> String {
    markdown(results).split(heading).nth(1).unwrap_or_default().split("##").next().unwrap().to_owned()
}

#[test]
fn a_stored_rate_that_collapsed_is_a_range_in_every_output() {
    let results = collapse();
    for text in [brief(&results, "out".as_ref()), summary(&results), markdown(&results), html(&results)] {
        let text = text.replace("&#x2f;", "/");
        assert!(text.contains("inconclusive") && text.contains("3,981 /s to 14,385 /s"), "{text}");
        assert!(!text.contains("4,719"), "{text}");
    }
    assert!(html(&results).contains("无定论"));
    assert!(results.ratios.iter().all(|ratio| ratio.experiment != "load-query"));
}

#[test]
fn a_large_gain_or_loss_without_steady_rounds_is_not_said_to_stay_the_same() {
    let mut results = collapse();
    let publishes = |results: &Results| {
        let not_judged = listed(results, "What could not be compared");
        not_judged.lines().find(|line| line.contains("Configuration publish")).unwrap().to_owned()
    };
    assert_eq!(listed(&results, "What stays about the same"), "");
    assert!(publishes(&results).contains("better in every round"));

    for row in &mut results.measurements {
        row.target = if row.target == NACOS { "3xtandem" } else { NACOS }.to_owned();
    }
    assert_eq!(listed(&results, "What stays about the same"), "");
    assert!(publishes(&results).contains("worse in every round"));
}

/// The overview, in which one round of the sync latency at a target took `factor` times as long.
fn with_outlier(target: &str, factor: f64) -> Results {
    let mut results = overview();
    for row in results.measurements.iter_mut().filter(|row| row.target == target && row.experiment == "sync-latency") {
        row.rounds[1].p50 *= factor;
    }
    results.mark_inconclusive();
    results
}

#[test]
fn a_latency_with_a_slow_or_a_fast_round_is_not_judged_at_either_side() {
    assert!(listed(&overview(), "What gets better").contains("Sync latency"));
    for (target, factor) in [("3xtandem", 10.0), (NACOS, 10.0), (NACOS, 0.1)] {
        let results = with_outlier(target, factor);
        assert!(listed(&results, "What could not be compared").contains("Sync latency"), "{target} {factor}");
        assert!(!listed(&results, "What gets better").contains("Sync latency"), "{target} {factor}");
    }
}

#[test]
fn a_comparison_with_a_baseline_names_inconclusive_ratios() {
    let comparison = against(&with_outlier(NACOS, 10.0), &overview(), 0.1).unwrap();
    assert!(
        comparison.of(Move::Inconclusive).iter().any(|line| line.starts_with("sync-latency p50 (from the request)"))
    );
    assert!(!comparison.regressed());
}

#[test]
fn the_first_page_names_the_figures_of_cold_jvms() {
    let mut results = overview();
    assert!(first_page(&results).contains("were cold: Sync latency, Push latency, Burst convergence."));
    assert!(!first_page(&collapse()).contains("were cold"), "load has a warm-up");
    results.measurements.retain(|row| row.target == "3xtandem");
    assert!(!first_page(&results).contains("were cold"));
}
