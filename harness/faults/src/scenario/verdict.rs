//! The verdict on a run of a scenario, and whether it affects the exit code.
//!
//! The verdict follows from the checks alone, whatever the product is. Real Nacos is the reference, so what it does wrong
//! does not affect the exit code. That also holds in a mixed cluster, if every violation began at an official node. The flaws
//! of 1.4 are known by their cause. With Nacos 2.x and 3.x, the official cluster of the same run must have as many
//! violations, apart from those whose official cause the history proves.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Context as _, Result};
use tandem_results::history::Event;
use tandem_results::{Fault, Outcome, TimelineSample};
use tandem_targets::NodeKind;
use tandem_targets::spec::{Kind, TargetSpec};

use super::beside::comparable_count;
use super::file::Shape;
use crate::check::{Check, Finding, Judgement, Verdict, judge};

/// A judged run of a scenario.
#[derive(Debug, Clone)]
pub struct JudgedRun {
    /// The judgement of the history.
    pub judgement: Judgement,
    /// The kinds of nodes in the target.
    pub shape: Shape,
    /// Whether the target consists of real Nacos alone, from start to end.
    pub is_reference: bool,
    /// Whether Tandem nodes replace official ones. Such a run judges the migration, and not a product.
    is_migration: bool,
    /// The history.
    pub events: Vec<Event>,
    /// The result of the comparison with the official cluster of the same run, unless the target held.
    pub(super) beside: Option<(Verdict, String)>,
    /// How often the official cluster of the same version has violated each check in the same run.
    pub(super) official_violations: BTreeMap<Check, u64>,
}

impl JudgedRun {
    /// Judges a history; [`super::compare_runs`] completes the verdict. An official cluster is mixed if a Tandem node is to take a seat.
    ///
    /// # Errors
    /// When the history has no header.
    pub fn of(events: Vec<Event>) -> Result<Self> {
        let judgement = judge(&events).context("the history lacks its header event")?;
        let seats_tandem =
            |event: &Event| matches!(event, Event::NodeReplaced { by, .. } if by == NodeKind::Tandem.name());
        let kinds = &judgement.header.nodes;
        let first_shape = Shape::of(kinds.iter().map(String::as_str));
        let is_migration =
            first_shape == Shape::Nacos && (judgement.header.seats_tandem || events.iter().any(seats_tandem));
        let shape = if is_migration { Shape::Mixed } else { first_shape };
        let is_reference = !is_migration && kinds.iter().all(|kind| kind == NodeKind::Nacos.name());
        let official_violations = BTreeMap::new();
        Ok(Self { judgement, shape, is_reference, is_migration, events, beside: None, official_violations })
    }

    fn demanded(&self) -> impl Iterator<Item = &Finding> {
        self.judgement.findings.iter().filter(|it| it.is_demanded)
    }

    /// The demanded findings that did not begin at official members of a mixed cluster.
    fn counting(&self) -> impl Iterator<Item = &Finding> {
        self.demanded().filter(|it| self.excuse(it).is_none())
    }

    /// The reason why a finding does not count for the target, if any.
    fn excuse(&self, finding: &Finding) -> Option<String> {
        // Only failures are excused, not checks without a verdict.
        let is_failure = finding.verdict == Verdict::Fail && finding.examination.unknown.len() == finding.of_silence;
        let is_of_others = is_failure && finding.check.tells_origin() && finding.of_tandem == 0;
        let flaw = match self.later_version() {
            Some(_) if comparable_count(finding) == 0 => {
                let causes = BTreeSet::from_iter(finding.official_causes.iter().copied());
                Some(Vec::from_iter(causes).join("; "))
            }
            Some(_) => {
                let is_within =
                    self.official_violations.get(&finding.check).is_some_and(|it| comparable_count(finding) <= *it);
                is_within.then(|| {
                    "the violation began on Nacos nodes, and a cluster of only Nacos nodes violates this check as \
                     often"
                        .to_owned()
                })
            }
            None => official_flaw(finding.check).map(str::to_owned),
        };
        flaw.filter(|_| self.shape == Shape::Mixed && is_of_others)
    }

    /// The official nodes of the target, if they are of Nacos 2.x or 3.x.
    pub(super) fn later_version(&self) -> Option<Kind> {
        let target: TargetSpec = self.judgement.header.target.parse().ok()?;
        target.later_nacos().cloned()
    }

    /// The verdict on the cluster. That on a migration leaves out what began at the official nodes.
    pub fn verdict(&self) -> Verdict {
        if self.is_migration { self.verdict_on(self.counting()) } else { self.verdict_on(self.demanded()) }
    }

    fn verdict_on<'a>(&self, findings: impl Iterator<Item = &'a Finding>) -> Verdict {
        if !self.judgement.unready.is_empty() {
            return Verdict::Unknown;
        }
        let worst = findings.map(|it| it.verdict).chain(self.beside.iter().map(|it| it.0)).max();
        // If nothing was judged, the verdict is not a pass.
        worst.or_else(|| self.demanded().next().map(|_| Verdict::Pass)).unwrap_or(Verdict::Unknown)
    }

    /// Whether every check passed, apart from violations that began at official members of a mixed cluster.
    pub fn held(&self) -> bool {
        self.verdict_on(self.counting()) == Verdict::Pass
    }

    /// The verdict for the record. A product cannot fail at a fault that it does not support.
    fn outcome(&self) -> Outcome {
        if self.judgement.header.unsupported.is_empty() { self.verdict().into() } else { Outcome::Skip }
    }

    /// Why a failed or unknown verdict does not affect the exit code, if it does not.
    fn exemption(&self) -> Option<&'static str> {
        match self.outcome() {
            Outcome::Pass | Outcome::Skip => None,
            _ if self.is_reference => Some("Nacos is the reference"),
            _ if self.held() => Some("every violation began on a Nacos node"),
            _ => None,
        }
    }

    /// Whether the run lets its command exit with 0.
    pub fn is_acceptable(&self) -> bool {
        self.fault("").is_acceptable()
    }

    /// The scenario for the record. `history` is the path of the judged file.
    pub fn fault(&self, history: &str) -> Fault {
        let mut fault = self.judgement.fault(history);
        fault.outcome = self.outcome();
        fault.exemption = self.exemption().unwrap_or_default().to_owned();
        for violation in &mut fault.violations {
            let mut findings = self.judgement.findings.iter();
            let finding = findings.find(|it| violation.starts_with(&format!("{}: ", it.check.name())));
            if let Some(reason) = finding.and_then(|it| self.excuse(it)) {
                violation.push_str(&format!(" [{reason}]"));
            }
        }
        fault.violations.extend(self.beside.iter().map(|it| it.1.clone()));
        fault
    }
}

/// The known flaw with which members of Nacos 1.4 violate a check even if all Tandem nodes behave correctly.
fn official_flaw(check: Check) -> Option<&'static str> {
    match check {
        Check::NoResurrection => Some("Nacos nodes treat the list that arrives last as the newest (distro.md §9.5)"),
        Check::NoEmptiedService => Some(
            "Nacos nodes remove instances that look stale when a service's owner changes (distro.md §9.2), and \
             replicate the removal to all nodes",
        ),
        Check::NoZombie => Some(
            "Nacos nodes restart the heartbeat timeout when a service's owner changes, and measure it with a clock \
             that can jump (distro.md §9.2)",
        ),
        Check::SyncLatency => {
            Some("Nacos nodes wait for an unresponsive peer without a timeout, and have only two workers (#7151)")
        }
        Check::NoLostWrite | Check::LinearizableWrites => {
            Some("Nacos nodes acknowledge writes that they did not commit (jraft.md §8)")
        }
        Check::Agreement
        | Check::NoLostInstance
        | Check::Availability
        | Check::LinearizableReads
        | Check::WritePause
        | Check::NoLostConfig
        | Check::NoRefusedConfig
        | Check::EqualReplicas => None,
    }
}

impl fmt::Display for JudgedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header = &self.judgement.header;
        let verdict = match self.outcome() {
            Outcome::Pass => "pass",
            Outcome::Fail => "FAIL",
            Outcome::Skip => "not supported",
            Outcome::Kept | Outcome::Error => "UNKNOWN",
        };
        write!(f, "{verdict}: {} on {}", header.scenario, header.target)?;
        let samples = || self.judgement.samples.iter();
        let unanswered =
            |it: &TimelineSample| (100 * (it.requests - it.answered)).checked_div(it.requests).unwrap_or(0);
        if let Some(worst) = samples().map(unanswered).max().filter(|it| *it > 0) {
            write!(f, ", up to {worst} % of requests failed on the first try")?;
        }
        if let Some(missing) = samples().filter_map(|it| it.missing).max().filter(|it| *it > 0) {
            write!(f, ", up to {missing} instances missing")?;
        }
        match self.judgement.recovery_us() {
            Some(0) => write!(f, ", converged by the first poll after the fault")?,
            Some(recovery) => write!(f, ", converged {:.0} ms after the fault", recovery as f64 / 1000.0)?,
            None => {}
        }
        if let Some(watched) = self.judgement.unrecovered_us() {
            write!(f, ", not converged {:.0} s after the fault", watched as f64 / 1e6)?;
        }
        if !header.unsupported.is_empty() {
            write!(f, "\n  {}", header.unsupported)?;
        }
        if let Some(reason) = self.exemption() {
            write!(f, "\n  this does not affect the exit code: {reason}")?;
        }
        for why in &self.judgement.unready {
            write!(f, "\n  unknown: {why}")?;
        }
        for finding in self.demanded() {
            let Some(says) = finding.says() else { continue };
            let excused = self.excuse(finding).map(|reason| format!(" ({reason})")).unwrap_or_default();
            write!(f, "\n  {}{excused}: {says}", finding.check.name())?;
        }
        if let Some((_, says)) = &self.beside {
            write!(f, "\n  {says}")?;
        }
        let costs = super::costs::summary(&self.judgement.figures);
        if !costs.is_empty() {
            write!(f, "\n  {costs}")?;
        }
        Ok(())
    }
}
