//! Converts a judgement to a fault scenario of the record.

use tandem_results::history::Us;
use tandem_results::{Fault, FaultCheck, FaultEvidence, FaultFigure, FaultViolation};

use super::finding::{Check, Figure, Finding, ms};
use super::{Judgement, agreement};

impl Judgement {
    /// Time from the heal until the last node agreed; `None` when a node did not agree or was not observed.
    pub(crate) fn recovery_us(&self) -> Option<Us> {
        let agreed = self.finding(Check::Agreement)?.figures.iter().filter(|it| it.what == agreement::AGREED);
        (agreed.count() == self.header.nodes.len()).then(|| self.longest(agreement::AGREED)).flatten()
    }

    /// Time from the heal to the end, if agreement was demanded but a node never agreed.
    pub(crate) fn unrecovered_us(&self) -> Option<Us> {
        self.finding(Check::Agreement).filter(|it| it.is_demanded)?;
        self.longest(agreement::WATCHED)
    }

    fn longest(&self, what: &str) -> Option<Us> {
        let figures = self.finding(Check::Agreement)?.figures.iter().filter(|it| it.what == what);
        figures.flat_map(|it| &it.values).map(|it| (it * 1000.0) as Us).max()
    }

    /// The scenario for the record. `history` is the path of the judged file, relative to the folder of the results.
    pub fn fault(&self, history: &str) -> Fault {
        let count = |check| self.finding(check).map_or(0, |it| it.count);
        let demanded = self.findings.iter().filter(|it| it.is_demanded);
        let wrong = demanded.filter_map(|it| Some(format!("{}: {}", it.check.name(), it.says()?)));
        let of_checks = self.findings.iter().flat_map(|it| it.figures.iter().map(|figure| (Some(it.check), figure)));
        let figures = of_checks.chain(self.figures.iter().map(|it| (None, it)));
        Fault {
            target: self.header.target.clone(),
            scenario: self.header.scenario.clone(),
            title: self.header.title.clone(),
            unsupported: self.header.unsupported.clone(),
            exemption: String::new(),
            deadline_ms: Some(ms(self.header.agree_within_us)),
            issues: self.header.issues.clone(),
            outcome: self.verdict.into(),
            recovery_ms: self.recovery_us().map(ms),
            unrecovered_ms: self.unrecovered_us().map(ms),
            lost_acked: count(Check::NoLostInstance) + count(Check::NoLostWrite) + count(Check::NoLostConfig),
            resurrected: count(Check::NoResurrection),
            violations: self.unready.iter().cloned().chain(wrong).collect(),
            timeline: self.timeline.clone(),
            samples: self.samples.clone(),
            lanes: self.lanes.clone(),
            log: self.log.clone(),
            checks: self.findings.iter().map(check).collect(),
            figures: figures.filter_map(|(check, it)| figure(check, it)).collect(),
            history: history.to_owned(),
        }
    }
}

fn check(finding: &Finding) -> FaultCheck {
    let violation = |it: &super::Violation| FaultViolation {
        says: it.says.clone(),
        evidence: it
            .evidence
            .iter()
            .map(|it| FaultEvidence { line: it.line as u64, at_ms: ms(it.at), node: it.node, what: it.what.clone() })
            .collect(),
    };
    FaultCheck {
        check: finding.check.name().to_owned(),
        is_demanded: finding.is_demanded,
        outcome: finding.verdict.into(),
        count: finding.count,
        violations: finding.violations.iter().map(violation).collect(),
        unknown: finding.examination.gaps(),
        examined: Some(finding.examination.examined),
        exempt: finding.examination.exempt.clone(),
    }
}

fn figure(check: Option<Check>, figure: &Figure) -> Option<FaultFigure> {
    let [p50, p99, max] = figure.quantiles()?;
    Some(FaultFigure {
        check: check.map(|it| it.name().to_owned()),
        what: figure.what.clone(),
        node: figure.node.map(|it| it as u64),
        phase: figure.phase.map(|it| it.name().to_owned()),
        unit: figure.unit.to_owned(),
        samples: figure.values.len() as u64,
        p50,
        p99,
        max,
    })
}
