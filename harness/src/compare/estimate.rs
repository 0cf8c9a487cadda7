//! Estimates the rest of a short run from the usual times on two cores. The estimate is renewed after each part.

use std::time::Duration;

use super::Plan;
use crate::cluster::TargetSpec;
use crate::cluster::spec::Kind;
use crate::scenario::Scenario;

/// The start of a JVM, and its share of the timers that single changes and faults wait for.
const PER_JVM: Duration = Duration::from_secs(45);

/// The rounds at a cluster without timers.
const ROUNDS: Duration = Duration::from_secs(10);

/// The API cases beside real Nacos.
const CONFORMANCE: Duration = Duration::from_secs(170);

/// The time for these targets and the API cases; `None` for profiles in which a warm-up or the user decides.
pub(super) fn time_left(plan: &Plan, targets: &[TargetSpec]) -> Option<Duration> {
    let faults: Duration = plan.scenarios.iter().map(Scenario::length).sum();
    let jvms = targets.iter().flat_map(TargetSpec::node_kinds).filter(|it| matches!(it, Kind::Nacos(_))).count();
    let clusters = (ROUNDS + faults) * targets.len() as u32 + PER_JVM * jvms as u32;
    let cases = plan.profile.conformance.map_or(Duration::ZERO, |_| CONFORMANCE);
    plan.profile.breaks_measured_clusters().then_some(clusters + cases)
}
