//! Fault scenarios in the record: verdicts with their evidence, and what happened and was seen on one time axis.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Outcome;
use super::products::RECOVERY_DEADLINE;

/// The checks that a cluster can still come to pass while the timers for its instances run.
const CHECKS_OF_INSTANCES: [&str; 4] = ["agreement", "no-lost-instance", "no-resurrection", "no-zombie"];

/// The result of a fault scenario at one target.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Fault {
    /// The target as written on the command line.
    pub target: String,
    /// Name of the scenario.
    pub scenario: String,
    /// What the scenario does, in one line. Empty up to 0.3.0.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// Numbers of Nacos issues whose bug the scenario is meant to find.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub issues: Vec<u32>,
    /// The verdict. It is `skip` if the product does not support the fault.
    pub outcome: Outcome,
    /// Why the product does not support the fault. Empty if it does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub unsupported: String,
    /// Why a verdict other than a pass does not affect the exit code. Empty if it does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub exemption: String,
    /// How long the nodes were allowed to take to agree after the heal, ms. Absent up to 0.3.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<f64>,
    /// Heal to agreement, ms.
    pub recovery_ms: Option<f64>,
    /// Heal to the end, ms, where there was no agreement until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrecovered_ms: Option<f64>,
    /// Acknowledged writes that were lost.
    pub lost_acked: u64,
    /// Deregistered instances that came back.
    pub resurrected: u64,
    /// The violation, in words.
    pub violations: Vec<String>,
    /// What happened when. All times of a scenario, of events and of samples, are on one axis that begins with it.
    pub timeline: Vec<TimelineEvent>,
    /// Requests and observations per interval, in order; empty when they were not counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub samples: Vec<TimelineSample>,
    /// What each node did, in the order of the nodes. Empty up to 0.2.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lanes: Vec<Lane>,
    /// What the nodes logged around the violations, in order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<LogLine>,
    /// The verdict of each check, in the order of reports; empty when the scenario has a single verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<FaultCheck>,
    /// What was measured.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub figures: Vec<FaultFigure>,
    /// The history that it was judged by, below the folder of the results; empty when none was kept.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub history: String,
}

impl Fault {
    /// Whether the run lets its command exit with 0.
    pub fn is_acceptable(&self) -> bool {
        matches!(self.outcome, Outcome::Pass | Outcome::Skip) || !self.exemption.is_empty()
    }

    /// The figure with this name, if the run has measured it.
    pub fn figure(&self, what: &str) -> Option<&FaultFigure> {
        self.figures.iter().find(|figure| figure.what == what)
    }

    /// Withdraws the verdicts on instances of a run of 0.3.0 or earlier that ended before its nodes had their time to
    /// recover. The run remains a failure if it has violated another check.
    pub fn withdraw_early_failure(&mut self) {
        let Some(watched_ms) = self.unrecovered_ms else { return };
        let deadline_s = RECOVERY_DEADLINE.as_secs();
        let has_ended_early = self.deadline_ms.is_none() && watched_ms < deadline_s as f64 * 1000.0;
        if self.outcome != Outcome::Fail || !has_ended_early {
            return;
        }
        let watched_s = watched_ms / 1000.0;
        let reason =
            format!("the run ended {watched_s:.0} s after the fault, but a product may take {deadline_s} s to recover");
        let is_about_instances = |check: &&mut FaultCheck| CHECKS_OF_INSTANCES.contains(&check.check.as_str());
        for check in self.checks.iter_mut().filter(is_about_instances).filter(|check| check.outcome == Outcome::Fail) {
            check.outcome = Outcome::Error;
            check.unknown.push(reason.clone());
        }
        if !self.checks.iter().any(|check| check.is_demanded && check.outcome == Outcome::Fail) {
            self.outcome = Outcome::Error;
            self.violations.insert(0, reason);
        }
    }
}

/// Whether a scenario is meant to find bugs of official Nacos and found none: no target violated anything.
pub fn unseen_bugs(faults: &[Fault], scenario: &str) -> Option<String> {
    let mut runs = faults.iter().filter(|it| it.scenario == scenario).peekable();
    let issues: Vec<_> = runs.peek()?.issues.iter().map(|it| format!("#{it}")).collect();
    let is_clean = |it: &Fault| it.outcome == Outcome::Pass && it.checks.iter().all(|it| it.outcome == Outcome::Pass);
    let says = || {
        format!(
            "this scenario targets the Nacos issues {}, which did not occur on any target in this run",
            issues.join(", ")
        )
    };
    (!issues.is_empty() && runs.all(is_clean)).then(says)
}

/// A checked property of a scenario at one target.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FaultCheck {
    /// `agreement`, `no-lost-instance`, `linearizable-writes`, …
    pub check: String,
    /// Whether the scenario demands it; if not, it is a measurement.
    pub is_demanded: bool,
    /// The verdict on it.
    pub outcome: Outcome,
    /// How many violations there were.
    pub count: u64,
    /// The first of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<FaultViolation>,
    /// Why it could not be judged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<String>,
    /// How many subjects it has examined, such as instances at a node, or writes. Absent up to 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub examined: Option<u64>,
    /// How many were not due, by reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub exempt: BTreeMap<String, u64>,
}

/// Something that must not be.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FaultViolation {
    /// The shortest explanation.
    pub says: String,
    /// The events that prove it.
    pub evidence: Vec<FaultEvidence>,
}

/// An event of the history that proves something.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FaultEvidence {
    /// Line of the history, from 1.
    pub line: u64,
    /// Since the start of the scenario, ms.
    pub at_ms: f64,
    /// Position of the node, if the event happened at one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<usize>,
    /// The event in words.
    pub what: String,
}

/// What happened at one node during a scenario.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Lane {
    /// `node 1 (tandem)`.
    pub name: String,
    /// The faults that harmed it.
    pub faults: Vec<TimelineEvent>,
    /// Whom it took for the leader: `leads`, `follows node 0` or `no leader`. Empty if it does not tell.
    pub leaders: Vec<TimelineEvent>,
    /// When it missed members, as `misses node 2`, or was silent itself, as `no response`.
    pub members: Vec<TimelineEvent>,
    /// The writes that it acknowledged in each interval of the samples.
    pub writes: Vec<u64>,
    /// The most live instances that it lacked in each of these intervals.
    pub missing: Vec<u64>,
}

impl Lane {
    /// The event of a node that takes itself for the leader.
    pub const LEADS: &str = "leads";
    /// The event of a node that knows no leader.
    pub const NO_LEADER: &str = "no leader";
}

/// A line of a node's log. Members have their names in it in place of their addresses.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// When the harness first saw it, since the start of the scenario, ms.
    pub at_ms: f64,
    /// Position of the node.
    pub node: usize,
    /// Name of the log.
    pub file: String,
    /// The line without its time.
    pub text: String,
}

/// A distribution measured in a scenario.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FaultFigure {
    /// The check it belongs to, if to one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// What, e.g. `gone again`.
    pub what: String,
    /// Position of the node, if it is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// `before`, `during`, `after` or `final`, if it is about one phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// `ms`, `%`, `bytes`, or `1` for a count.
    pub unit: String,
    /// How many values.
    pub samples: u64,
    /// Median.
    pub p50: f64,
    /// 99th percentile.
    pub p99: f64,
    /// Largest value.
    pub max: f64,
}

impl FaultFigure {
    /// The longest time without an acknowledged publish, from the first fault on.
    pub const PUBLISH_PAUSE: &str = "longest pause of publishes";
    /// For each gRPC subscriber, the longest time for which its list had an instance whose client had stopped.
    pub const KEPT_DEAD: &str = "a subscriber kept a dead instance";
    /// For each gRPC subscriber, the longest time for which its list lacked an instance whose client ran.
    pub const LACKED_LIVE: &str = "a subscriber lacked a live instance";
    /// The number of clients that were using a node when the first fault hit that node.
    pub const CLIENTS_HIT: &str = "clients of the nodes that the first fault hit";
}

/// An event of a scenario: a moment, or a fault with a duration.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TimelineEvent {
    /// Since the start of the scenario, ms.
    pub at_ms: f64,
    /// What happened.
    pub event: String,
    /// For a fault that lasted, when it was over, since the start of the scenario, ms: it is drawn as a band. Absent for
    /// a moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<f64>,
}

/// An interval of a scenario. It lasts until the next one begins; the last one is as long as the previous one.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TimelineSample {
    /// Beginning of the interval since the start of the scenario, ms.
    pub at_ms: f64,
    /// Requests that were due in the interval.
    pub requests: u64,
    /// Requests that the first server answered correctly. Their share is the availability; an interval without requests
    /// has none.
    pub answered: u64,
    /// Instances that had to be there and were not, on the node that lacked most, at the worst moment of the interval.
    /// Absent when no node could be looked at.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_is_unseen_when_every_target_is_without_violation() {
        let check = |outcome| FaultCheck {
            check: "no-zombie".to_owned(),
            is_demanded: false,
            outcome,
            examined: Default::default(),
            exempt: Default::default(),
            count: 0,
            violations: Vec::new(),
            unknown: Vec::new(),
        };
        let fault = |target: &str, outcome, checks| Fault {
            target: target.to_owned(),
            scenario: "drift".to_owned(),
            issues: vec![4829, 7734],
            outcome,
            checks,
            ..Fault::default()
        };
        let of = |outcome, checks| {
            let faults = [fault("a", Outcome::Pass, Vec::new()), fault("b", outcome, checks)];
            unseen_bugs(&faults, "drift")
        };
        let says = of(Outcome::Pass, vec![check(Outcome::Pass)]);
        assert!(says.is_some_and(|it| it.contains("#4829, #7734")));
        assert!(of(Outcome::Fail, Vec::new()).is_none());
        assert!(of(Outcome::Pass, vec![check(Outcome::Fail)]).is_none(), "also what is not demanded");
        assert!(of(Outcome::Error, Vec::new()).is_none(), "nobody can say");
        assert!(unseen_bugs(&[], "drift").is_none());
    }

    #[test]
    fn a_stored_failure_is_withdrawn_only_if_its_run_ended_before_the_deadline() {
        let outcome = |unrecovered_ms, deadline_ms| {
            let mut fault = Fault { outcome: Outcome::Fail, unrecovered_ms, deadline_ms, ..Fault::default() };
            fault.withdraw_early_failure();
            fault.outcome
        };
        assert_eq!(outcome(Some(61_000.0), None), Outcome::Error);
        assert_eq!(outcome(Some(250_000.0), None), Outcome::Fail);
        assert_eq!(outcome(None, None), Outcome::Fail, "the nodes agreed, and another check failed");
        assert_eq!(outcome(Some(61_000.0), Some(45_000.0)), Outcome::Fail, "the scenario has set this deadline");

        let failed = |name: &str| FaultCheck {
            check: name.into(),
            is_demanded: true,
            outcome: Outcome::Fail,
            ..FaultCheck::default()
        };
        let checks = vec![failed("agreement"), failed("equal-replicas")];
        let mut fault = Fault { outcome: Outcome::Fail, unrecovered_ms: Some(61_000.0), checks, ..Fault::default() };
        fault.withdraw_early_failure();
        assert_eq!(Vec::from_iter(fault.checks.iter().map(|check| check.outcome)), [Outcome::Error, Outcome::Fail]);
        assert_eq!(fault.outcome, Outcome::Fail, "no timer for instances explains different configurations");
    }
}
