//! Keeps and prints the verdicts on API cases.

use std::process::ExitCode;

use anyhow::{Result, bail};
use tandem_conformance::session::{LIVE_REFERENCE, Outcome as Verdicts};
use tandem_conformance::verdict::NO_EXPECTATION;
use tandem_report as report;
use tandem_results::cases::Likeness;
use tandem_results::{CaseResult, Examination, Outcome, Results};

use super::OutputArgs;
use crate::cli::repeat::Repeat;
use crate::run::{Run, exit_code};
use crate::say;

/// The cases that are printed with their responses and scripts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Panels {
    /// The report has them.
    #[default]
    None,
    /// Those that differ.
    Differences,
    /// Every case.
    All,
}

/// How verdicts are shown.
#[derive(Debug, Default)]
pub struct Showing {
    /// The cases that are printed whole.
    pub panels: Panels,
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
    let results = run.report()?;
    let difference = report::unexplained(&results).into_iter().next();
    if output.json {
        println!("{}", serde_json::to_string_pretty(&results.conformance)?);
    } else {
        print(&results, output.verbose, showing.panels);
        say!("{}", run.place());
        if let Some(case) = difference.filter(|_| showing.can_repeat) {
            let line = Repeat::of_this_run().without_option("--area").without_option("--case");
            say!("To reproduce the first difference: {}", line.with(&["--case", case.case_id()]));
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

fn print(results: &Results, is_verbose: bool, panels: Panels) {
    let Some(conformance) = &results.conformance else { return };
    if panels != Panels::None {
        say!("{}\n", report::cases_text(conformance, |likeness| panels == Panels::All || likeness.is_difference()));
    }
    if panels != Panels::All {
        say!("{}\n", report::compatibility_text(results, is_verbose));
    }
    let unlike = conformance.cases.iter().filter(|case| Likeness::of(case, conformance.level) != Likeness::Same);
    for case in unlike.filter(|_| is_verbose) {
        say!("{:?} {} {} {}: {}", case.outcome, case.target, case.id, case.request, case.reason);
    }
    for skipped in &results.skipped {
        say!("skipped: {}: {}", skipped.what, skipped.reason);
    }
}
