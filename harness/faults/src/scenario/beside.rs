//! Compares a target with the official cluster of the same run: its violations, and how long instances were missing.

use std::collections::BTreeSet;

use super::JudgedRun;
use crate::check::{Check, Figure, Finding, Verdict};

/// Figures of the time for which instances with a live client were missing.
const MISSING: [&str; 2] = ["gone again", "not there yet"];

/// Figure of the time between two looks: the resolution of all others.
const LOOKS: &str = "between two looks";

/// Completes the verdicts on the runs of one scenario. Returns the positions of those whose result changed.
pub fn compare_runs(runs: &mut [&mut JudgedRun]) -> BTreeSet<usize> {
    let mut changed = BTreeSet::from_iter(share_violations(runs));
    if runs.iter().any(|it| it.judgement.header.as_official) {
        changed.extend(compare_with_official(runs));
    }
    changed
}

/// Compares for how long instances were missing.
fn compare_with_official(runs: &mut [&mut JudgedRun]) -> Vec<usize> {
    let Some(official) = runs.iter().find(|it| it.is_reference) else { return Vec::new() };
    let name = official.judgement.header.target.clone();
    let is_known = official.judgement.verdict != Verdict::Unknown;
    let allowed = MISSING.map(|what| longest(official, what));
    let mut changed = Vec::new();
    for (position, run) in runs.iter_mut().enumerate().filter(|(_, it)| !it.is_reference) {
        let resolution = run.judgement.figures.iter().find(|it| it.what == LOOKS).and_then(Figure::quantiles);
        let room = 2.0 * resolution.map_or(0.0, |[median, ..]| median);
        let own = MISSING.map(|what| longest(run, what));
        let worse = MISSING.iter().zip(own).zip(allowed).find(|((_, own), allowed)| *own > allowed + room);
        let beside = match worse {
            _ if !is_known => Some((Verdict::Unknown, format!("{name} has no verdict, so there is no comparison"))),
            Some(((what, own), allowed)) => {
                Some((Verdict::Fail, format!("{what}: up to {own:.0} ms, compared with {allowed:.0} ms on {name}")))
            }
            None => continue,
        };
        changed.extend((run.beside != beside).then_some(position));
        run.beside = beside;
    }
    changed
}

/// Tells each mixed cluster of Nacos 2.x or 3.x how often the official one has violated each check.
fn share_violations(runs: &mut [&mut JudgedRun]) -> Vec<usize> {
    let violated = |run: &JudgedRun| {
        let failed = run.judgement.findings.iter().filter(|it| it.verdict == Verdict::Fail);
        (run.later_version(), failed.map(|it| (it.check, comparable_count(it))).collect())
    };
    let official: Vec<_> = runs.iter().filter(|it| it.is_reference).map(|it| violated(it)).collect();
    let mut changed = Vec::new();
    for (position, run) in runs.iter_mut().enumerate() {
        let Some((_, checks)) = official.iter().find(|(version, _)| *version == run.later_version()) else { continue };
        let has_held = run.held();
        run.official_violations.clone_from(checks);
        changed.extend((has_held != run.held()).then_some(position));
    }
    changed
}

/// The violations that are compared between clusters. Those with a proven official cause are left out, because chance decides their
/// number.
pub(super) fn comparable_count(finding: &Finding) -> u64 {
    finding.count - finding.official_causes.len() as u64
}

/// The largest value of a figure over all nodes, ms.
fn longest(run: &JudgedRun, what: &str) -> f64 {
    let finding = run.judgement.finding(Check::NoLostInstance);
    let figures = finding.into_iter().flat_map(|it| &it.figures).filter(|it| it.what == what);
    figures.flat_map(|it| &it.values).copied().fold(0.0, f64::max)
}
