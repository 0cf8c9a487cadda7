//! Groups what the scenarios have shown on one target, so that one cause is one finding.

use indexmap::IndexMap;
use tandem_results::products::{self, Cause, Symptom};
use tandem_results::{Fault, FaultCheck, Outcome, Results};

use crate::format;
use crate::page::{Block, Cell};

/// A recovery that takes longer than this is a finding, even if the scenario passes.
const SLOW_RECOVERY_MS: f64 = 45_000.0;

/// One symptom in one run of a scenario.
pub(crate) struct Observation<'a> {
    scenario: &'a str,
    symptom: Symptom<'a>,
    cause: Option<&'static Cause>,
    evidence: String,
    link: String,
}

impl<'a> Observation<'a> {
    /// A failed check. `link` leads to the timeline of the run.
    pub(crate) fn of_violation(results: &Results, fault: &'a Fault, check: &'a FaultCheck, link: String) -> Self {
        let first = check.violations.first().map_or("", |violation| &violation.says);
        Self::new(results, fault, Symptom::Violation(&check.check), format!("{}: {first}", check.check), link)
    }

    /// The recovery of a run, if it was slow.
    pub(crate) fn of_recovery(results: &Results, fault: &'a Fault, link: String) -> Option<Self> {
        let time = |ms: f64| (ms > SLOW_RECOVERY_MS).then(|| format::value(ms, "ms"));
        let has_lost_instances = fault.checks.iter().any(|check| check.check == "no-lost-instance" && check.count > 0);
        let evidence = match fault.outcome {
            Outcome::Pass | Outcome::Fail => format!("the nodes converged after {}", time(fault.recovery_ms?)?),
            // Runs up to 0.3.0 ended before a slow product had recovered.
            Outcome::Error if fault.deadline_ms.is_none() && !has_lost_instances => {
                format!("the nodes had not converged when the run ended after {}", time(fault.unrecovered_ms?)?)
            }
            _ => return None,
        };
        Some(Self::new(results, fault, Symptom::SlowRecovery, evidence, link))
    }

    fn new(results: &Results, fault: &'a Fault, symptom: Symptom<'a>, evidence: String, link: String) -> Self {
        let target = results.targets.iter().find(|target| target.target == fault.target);
        let cause = target.and_then(|target| products::cause(&target.nodes, &fault.scenario, symptom));
        Self { scenario: &fault.scenario, symptom, cause, evidence, link }
    }

    /// The sentence of the finding that this belongs to.
    fn finding(&self) -> String {
        match (self.cause, self.symptom) {
            (Some(cause), _) => cause.finding.to_owned(),
            (None, Symptom::SlowRecovery) => "The nodes are slow to converge after a fault.".to_owned(),
            (None, Symptom::Violation(check)) => format!("The check {check} fails."),
        }
    }
}

/// The demanded checks that a failed run has violated.
pub(crate) fn violated(fault: &Fault) -> impl Iterator<Item = &FaultCheck> {
    let has_failed = fault.outcome == Outcome::Fail;
    fault.checks.iter().filter(move |check| has_failed && check.is_demanded && check.outcome == Outcome::Fail)
}

/// Each finding with its cause, its remedy, and the scenarios that show it.
pub(crate) fn blocks(observations: &[Observation<'_>]) -> Vec<Block> {
    let mut by_finding = IndexMap::<String, Vec<&Observation<'_>>>::new();
    for observation in observations {
        by_finding.entry(observation.finding()).or_default().push(observation);
    }
    let mut blocks = Vec::new();
    for (finding, mut observations) in by_finding {
        let cause = observations.first().and_then(|observation| observation.cause);
        blocks.push(Block::Text(match cause {
            Some(Cause { explanation, remedy, source, .. }) => {
                Cell::new(finding).note(format!("This matches a known cause. {explanation} {remedy}")).link(*source)
            }
            None => Cell::new(finding).note("The cause is not known."),
        }));
        observations.dedup_by_key(|observation| observation.scenario);
        let scenarios = observations.iter().map(|it| Cell::new(it.scenario).note(&it.evidence).link(&it.link));
        blocks.push(Block::List(scenarios.collect()));
    }
    blocks
}
