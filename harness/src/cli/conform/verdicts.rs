//! Keeps and prints the verdicts on API cases.

use std::process::ExitCode;

use anyhow::{Result, bail};
use tandem_conformance::session::{LIVE_REFERENCE, Outcome as Verdicts};
use tandem_conformance::verdict::NO_EXPECTATION;
use tandem_report as report;
use tandem_results::cases::{self, is_known, is_open};
use tandem_results::{CaseResult, Conformance, Counts, Examination, Level, Outcome, Results};
use tandem_targets::options::COMPAT;

use super::OutputArgs;
use crate::cli::repeat::Repeat;
use crate::run::{Run, exit_code};
use crate::say;

/// Reasons for differences that the terminal shows; reports have all.
const REASONS_MAX: usize = 12;

/// How verdicts are judged and shown.
#[derive(Debug, Default)]
pub struct Showing {
    /// Differences below this level do not count.
    pub level: Level,
    /// Whether the request and both responses of each case are printed.
    pub has_answers: bool,
    /// Whether `--case` repeats a case of this run.
    pub can_repeat: bool,
}

/// Keeps and prints the verdicts. One that differs fails the run, be it a difference on purpose that is otherwise than said.
///
/// # Errors
/// When the results cannot be written, or not all cases that were due have a verdict.
pub fn finish(mut run: Run, verdicts: Verdicts, output: &OutputArgs, showing: &Showing) -> Result<ExitCode> {
    let examination = examination(&verdicts);
    run.record.conformance(verdicts.conformance, verdicts.skipped);
    run.record.targets(verdicts.targets);
    run.record.found.clients = verdicts.clients;
    let mut results = run.report()?;
    let conformance = results.conformance.take().unwrap_or_default();
    let difference = differs(&conformance, showing.level);
    if output.json {
        println!("{}", serde_json::to_string_pretty(&conformance)?);
    } else {
        print(&conformance, &results, output.verbose, showing.level);
        if showing.has_answers {
            print_answers(&conformance);
        }
        say!("{}", run.place());
        if let Some(case) = difference.filter(|_| showing.can_repeat) {
            let line = Repeat::of_this_run().without_option("--area").without_option("--case");
            say!("repeat the first difference: {}", line.with(&["--case", super::id_of(case)]));
        }
    }
    match examination.outcome(u64::from(difference.is_some())) {
        Outcome::Error => bail!("there is no verdict: {}", examination.gaps().join("; ")),
        outcome => Ok(exit_code(outcome)),
    }
}

/// A case that a server must not get is exempt. A server or client that did not start leaves its cases unknown.
fn examination(verdicts: &Verdicts) -> Examination {
    let mut examination = Examination::default();
    let (skipped, judged): (Vec<_>, Vec<_>) =
        verdicts.conformance.cases.iter().partition(|it| it.outcome == Outcome::Skip);
    let (unknown, exempt): (Vec<&CaseResult>, Vec<_>) = skipped.into_iter().partition(|it| it.reason == NO_EXPECTATION);
    examination.examine(judged.len());
    exempt.iter().for_each(|it| examination.exempt(1, &it.reason));
    examination
        .unknown
        .extend(unknown.first().map(|it| format!("{} and {} more: {NO_EXPECTATION}", it.id, unknown.len() - 1)));
    let missed = verdicts.skipped.iter().filter(|it| !it.what.starts_with(LIVE_REFERENCE));
    examination.unknown.extend(missed.map(|it| format!("{}: {}", it.what, it.reason)));
    examination
}

/// The first answer that is unexplained at that level, at a target that is held to the reference.
fn differs(conformance: &Conformance, level: Level) -> Option<&CaseResult> {
    conformance.cases.iter().find(|case| is_open(case, level) && !conformance.informative.contains(&case.target))
}

fn print(conformance: &Conformance, results: &Results, verbose: bool, level: Level) {
    say!("compared with {}", conformance.reference);
    for (target, areas) in &conformance.summary {
        let is_informative = conformance.informative.contains(target);
        say!("{target}{}", if is_informative { " (another version: shown, not held to anything)" } else { "" });
        let nodes = results.targets.iter().filter(|it| it.target == *target).flat_map(|it| it.nodes.first());
        nodes.take(1).filter(|node| node.launch.contains(COMPAT)).for_each(|node| say!("  {}", node.launch));
        areas.iter().for_each(|(area, counts)| line(area, counts));
        say!("{}", summary(target, conformance, level));
        let holes = cases::holes(target, &conformance.cases);
        holes.iter().for_each(|it| say!("  known security holes: {it}"));
        let Some(levels) = report::levels_of(target, conformance) else { continue };
        levels.text().iter().for_each(|it| say!("  {it}"));
        if is_informative {
            let most = if verbose { usize::MAX } else { REASONS_MAX };
            report::upgrade_text(conformance, target, most).iter().for_each(|it| say!("  {it}"));
        } else {
            levels.reasons.iter().take(REASONS_MAX).for_each(|it| say!("    {}", it.text()));
        }
    }
    report::clients_text(&results.clients).iter().for_each(|it| say!("{it}"));
    for case in &conformance.cases {
        let is_alike = case.outcome == Outcome::Pass || case.outcome == Outcome::Fail && case.is_alike(level);
        if verbose && (!is_alike || is_open(case, level)) {
            say!("{:?} {} {} {}: {}", case.outcome, case.target, case.id, case.request, case.reason);
        }
    }
    for skipped in &results.skipped {
        say!("skipped: {}: {}", skipped.what, skipped.reason);
    }
}

/// Prints the request and both responses of each case.
fn print_answers(conformance: &Conformance) {
    for case in &conformance.cases {
        say!("\n{} {}", case.id, case.request);
        // The expectation of the reference itself is its recording.
        let reference = if case.target == conformance.reference { "recorded" } else { conformance.reference.as_str() };
        for (who, answer) in [(reference, &case.expected), (case.target.as_str(), &case.observed)] {
            match answer {
                Some(answer) => say!("  {who}: {} {}", answer.status, answer.body),
                None => say!("  {who}: no response"),
            }
        }
    }
}

fn line(area: &str, counts: &Counts) {
    let judged = counts.pass + counts.kept + counts.fail + counts.error;
    let (pass, kept, skip) = (counts.pass, counts.kept, counts.skip);
    say!("  {area:<22} {pass:>5} of {judged:>5}, {kept} on purpose, {skip} skipped");
}

/// `  1,190 of 1,213 recorded requests; 21 of 23 field cases; …; 23 on purpose, 0 unexplained`. Only
/// differences at the level count as unexplained.
fn summary(target: &str, conformance: &Conformance, level: Level) -> String {
    let covered = report::coverage_of(target, Some(conformance), &[]);
    let cases = conformance.cases.iter().filter(|case| case.target == target);
    let kept = cases.clone().filter(|case| case.outcome == Outcome::Kept).count();
    let known = cases.clone().filter(|case| is_known(case) && !case.is_alike(level)).count();
    let unexplained = cases.filter(|case| is_open(case, level)).count();
    let known = if known == 0 { String::new() } else { format!("{known} known shortcomings, ") };
    format!("  {}; {kept} on purpose, {known}{unexplained} unexplained", report::coverage_text(&covered))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tandem_conformance::runner;
    use tandem_results::Differs;

    fn verdict(target: &str, outcome: Outcome) -> CaseResult {
        CaseResult { id: "A1".to_owned(), target: target.to_owned(), outcome, ..CaseResult::default() }
    }

    #[test]
    fn another_version_does_not_count_and_everything_else_does() {
        let differs = |conformance: &Conformance, level| differs(conformance, level).is_some();
        let of = |cases: Vec<CaseResult>| Conformance {
            informative: vec!["nacos@1.1.4".to_owned()],
            ..runner::summarised("nacos@1.4.1".to_owned(), cases)
        };
        let shown = verdict("nacos@1.1.4", Outcome::Fail);
        assert!(!differs(&of(vec![shown.clone(), verdict("tandem", Outcome::Pass)]), Level::Wire));
        assert!(!differs(&of(vec![verdict("tandem", Outcome::Kept)]), Level::Wire));
        assert!(differs(&of(vec![shown.clone(), verdict("tandem", Outcome::Fail)]), Level::Wire));
        assert!(differs(&of(vec![shown, verdict("nacos@1.4.1", Outcome::Error)]), Level::Wire));
        let mut dressed = verdict("rnacos", Outcome::Fail);
        dressed.differs.push(Differs { level: Level::Wire, what: "reason phrase".to_owned() });
        let all = of(vec![dressed]);
        assert!(differs(&all, Level::Wire) && !differs(&all, Level::Text) && !differs(&all, Level::Meaning));
    }
}
