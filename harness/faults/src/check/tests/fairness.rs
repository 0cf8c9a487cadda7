//! The verdict does not depend on the product, and needs a cluster that was well before the fault.

use tandem_results::history::{Change, Event};
use tandem_results::{Fault, FaultFigure, Outcome};

use super::tale::{S, Tale};
use crate::scenario::JudgedRun;

fn recorded(tale: &Tale) -> Fault {
    JudgedRun::of(tale.events()).unwrap().fault("")
}

fn on_nodes(tale: &Tale, kinds: [&str; 3]) -> Tale {
    let mut tale = tale.clone();
    tale.header.nodes = kinds.map(str::to_owned).into();
    tale.is_strict = false;
    tale
}

#[test]
fn the_same_history_has_the_same_verdict_for_every_product() {
    let back_within_5_s = Tale::lying(1, 12, 32, 33, true);
    let back_later = Tale::lying(1, 12, 41, 43, true);
    let lost = Tale::lying(1, 5, 45, 90, false);
    for (tale, outcome) in [(back_within_5_s, Outcome::Pass), (back_later, Outcome::Fail), (lost, Outcome::Fail)] {
        for kinds in [["tandem"; 3], ["nacos"; 3], ["rnacos"; 3], ["url"; 3], ["nacos", "nacos", "tandem"]] {
            assert_eq!(recorded(&on_nodes(&tale, kinds)).outcome, outcome, "{kinds:?}");
        }
    }
}

#[test]
fn only_a_failure_of_real_nacos_leaves_the_exit_code_alone() {
    let lost = Tale::lying(1, 5, 45, 90, false);
    let is_acceptable = |kind| recorded(&on_nodes(&lost, [kind; 3])).is_acceptable();
    assert_eq!(["nacos", "tandem", "rnacos", "docker", "url"].map(is_acceptable), [true, false, false, false, false]);
}

#[test]
fn a_product_cannot_fail_at_a_fault_that_it_does_not_support() {
    let mut lost = Tale::lying(1, 5, 45, 90, false);
    lost.header.unsupported = "its manual rules this out".into();
    let fault = recorded(&lost);
    assert_eq!((fault.outcome, fault.is_acceptable()), (Outcome::Skip, true));
    assert_eq!(fault.lost_acked, 1, "the record still shows what happened");
}

#[test]
fn a_cluster_that_is_unwell_before_the_fault_has_no_verdict() {
    // The fault begins at 20 s, and node 1 lacks instance 5 at the end of every run.
    let lost = Tale::lying(1, 5, 45, 90, false);
    let refused =
        |at| Event::Change(Change { from: 0, to: 1, sent: at * S, done: at * S, is_made: false, shown: None });
    for (tale, problem) in [
        (Tale { others: (10..70).map(refused).collect(), ..lost.clone() }, "10 of 10 writes of the probe failed"),
        (Tale { silent: vec![(0, 0, 25)], ..lost.clone() }, "node 0 (tandem) responded to no query"),
        (Tale::lying(1, 5, 0, 90, false), "node 1 (tandem) was missing 1 of the live instances"),
    ] {
        let fault = recorded(&tale);
        assert_eq!(fault.outcome, Outcome::Error, "{problem}");
        assert_eq!(fault.violations[0], format!("the cluster was unhealthy before the fault: {problem}"));
    }
    let refused_later = Tale { others: (21..70).map(refused).collect(), ..lost };
    assert_eq!(recorded(&refused_later).outcome, Outcome::Fail);
}

#[test]
fn the_record_counts_the_clients_that_the_fault_has_hit() {
    // Node 2 is cut off. It has the clients of the instances 2, 5, 8 and 11.
    assert_eq!(recorded(&Tale::default()).figure(FaultFigure::CLIENTS_HIT).unwrap().max, 4.0);
}
