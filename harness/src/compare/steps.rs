//! The steps that a run announces, with their usual lengths on two cores.

use std::time::Duration;

use tandem_faults::scenario::{Action, Scenario};
use tandem_targets::spec::Kind;
use tandem_targets::{Step, TargetSpec};

use super::{Plan, takes_faults};

/// The start of a JVM.
const JVM_START: Duration = Duration::from_secs(25);

/// The start of a cluster without JVMs.
const START: Duration = Duration::from_secs(3);

/// How long Nacos 2.x and 3.x keep the clients of a node that has stopped.
const CLIENT_EXPIRY: Duration = Duration::from_secs(180);

/// The API cases beside real Nacos.
const CONFORMANCE: Duration = Duration::from_secs(170);

/// The steps of [`super::run`].
pub(super) fn of_comparison(plan: &Plan) -> Vec<Step> {
    let mut steps = Vec::new();
    let rounds = 0..plan.profile.rounds;
    if plan.profile.starts_each_round {
        for number in rounds {
            let step =
                |target| Step { title: round(number, target), expected: start(target) + visit(plan, number, target) };
            steps.extend(plan.in_round(number).map(step));
        }
    } else {
        for targets in plan.groups() {
            let all_rounds = |target| rounds.clone().map(|number| visit(plan, number, target)).sum::<Duration>();
            let expected = targets.iter().map(|target| start(target) + all_rounds(target)).sum();
            steps.push(Step { title: measure(targets), expected });
            if targets.iter().all(takes_faults) {
                let step =
                    |played: &Scenario| Step { title: scenario(played, targets), expected: length(played, targets) };
                steps.extend(plan.scenarios.iter().map(step));
            }
        }
    }
    steps.extend(plan.sends_cases().then(|| conformance(plan.version)));
    steps.extend(plan.of_scenarios().iter().flat_map(of_scenarios));
    steps
}

/// The steps of [`super::scenarios::play`].
pub(crate) fn of_scenarios(plan: &Plan) -> Vec<Step> {
    let mut steps = Vec::new();
    for sitting in super::scenarios::sittings(plan) {
        let targets = sitting.targets;
        steps.push(Step { title: launch(targets), expected: targets.iter().map(start).sum() });
        let in_a_row = if plan.one_by_one { targets.len() as u32 } else { 1 };
        for (_, played) in sitting.scenarios {
            steps.push(Step { title: scenario(played, targets), expected: length(played, targets) * in_a_row });
        }
    }
    steps
}

/// The API cases.
pub(crate) fn conformance(version: &str) -> Step {
    Step { title: format!("send the API cases of Nacos {version}"), expected: CONFORMANCE }
}

pub(super) fn measure(targets: &[TargetSpec]) -> String {
    format!("measure {}", names(targets))
}

pub(super) fn round(round: usize, target: &TargetSpec) -> String {
    format!("measure {}, round {}", target.shown(), round + 1)
}

pub(super) fn launch(targets: &[TargetSpec]) -> String {
    format!("start {}", names(targets))
}

pub(super) fn scenario(scenario: &Scenario, targets: &[TargetSpec]) -> String {
    format!("run {} on {}", scenario.name, names(targets))
}

fn names(targets: &[TargetSpec]) -> String {
    targets.iter().map(TargetSpec::shown).collect::<Vec<_>>().join(", ")
}

fn start(target: &TargetSpec) -> Duration {
    let jvms = target.node_kinds().filter(|kind| matches!(kind, Kind::Nacos(_))).count();
    START + JVM_START * jvms as u32
}

/// The usual length of a scenario at the slowest of these targets.
fn length(scenario: &Scenario, targets: &[TargetSpec]) -> Duration {
    let restarts = [Action::Kill, Action::Stop, Action::Empty, Action::NewAddress];
    let restarts_nacos = restarts.into_iter().any(|action| scenario.does(action))
        && targets.iter().any(|target| target.later_nacos().is_some());
    scenario.length() + if restarts_nacos { JVM_START + CLIENT_EXPIRY } else { Duration::ZERO }
}

fn visit(plan: &Plan, round: usize, target: &TargetSpec) -> Duration {
    let has_timers = !target.is_all_tandem() && !target.is_tuned;
    let due = plan.profile.due(round, target.is_tuned);
    due.iter().map(|planned| planned.experiment.length(has_timers).min(planned.limit)).sum()
}
