//! `tandem judge`: judges recorded histories with the checkers of this version.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail};
use clap::Args;

use super::measure;
use crate::check::{Finding, Judgement, Verdict, judge};
use crate::history;

/// Judge the recorded histories of a run again.
///
/// Exits with 1 when a scenario fails or has no verdict.
#[derive(Debug, Args)]
pub(super) struct JudgeArgs {
    /// Folders of runs, folders with histories, or single histories
    #[arg(value_name = "DIR", required = true)]
    of: Vec<PathBuf>,
    /// Print the judgements as JSON, in the format of results.json
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &JudgeArgs) -> Result<ExitCode> {
    let mut held = true;
    let mut all = Vec::new();
    for file in args.of.iter().map(|it| histories(it)).collect::<Result<Vec<_>>>()?.concat() {
        let name = file.display().to_string();
        let judgement = judge(&history::load(&file)?).with_context(|| format!("{name} has no beginning"))?;
        held &= judgement.verdict == Verdict::Pass;
        if !args.json {
            say(&judgement);
        }
        all.push(judgement.fault(&name));
    }
    if args.json {
        println!("{}", serde_json::to_string_pretty(&all)?);
    }
    Ok(if held { ExitCode::SUCCESS } else { ExitCode::from(measure::NOT_HELD) })
}

/// The histories of a run, of a folder, or the one file, in order of their names.
fn histories(of: &Path) -> Result<Vec<PathBuf>> {
    if of.is_file() {
        return Ok(vec![of.to_owned()]);
    }
    let folder = Some(of.join("history")).filter(|it| it.is_dir()).unwrap_or_else(|| of.to_owned());
    let failed = || format!("cannot read {}", folder.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(&folder).with_context(failed)? {
        files.push(entry.with_context(failed)?.path());
    }
    files.retain(|it| it.extension().is_some_and(|it| it == "jsonl"));
    files.sort();
    if files.is_empty() {
        bail!("there is no history (*.jsonl) in {}; runs of `tandem fault` keep some", folder.display());
    }
    Ok(files)
}

fn say(judgement: &Judgement) {
    let header = &judgement.header;
    say!("{} at {} (seed {}): {}", header.scenario, header.target, header.seed, word(judgement.verdict));
    judgement.unready.iter().for_each(|it| say!("  unknown: {it}"));
    for finding in &judgement.findings {
        say_check(finding);
    }
    if let Some(us) = judgement.recovery_us() {
        say!("  all nodes agreed {:.3} s after the heal", us as f64 / 1e6);
    }
    if let Some(us) = judgement.unrecovered_us() {
        say!("  no agreement within {:.0} s of the heal", us as f64 / 1e6);
    }
}

fn say_check(finding: &Finding) {
    let demanded = if finding.is_demanded { "" } else { " (not demanded)" };
    say!("  {}: {}{demanded}", finding.check.name(), word(finding.verdict));
    if finding.verdict == Verdict::Fail {
        say!("    {}", finding.says().unwrap_or_default());
        for it in finding.violations.first().into_iter().flat_map(|it| &it.evidence) {
            say!("      line {}, {:.3} s: {}", it.line, it.at as f64 / 1e6, it.what);
        }
    }
    finding.unknown.iter().for_each(|it| say!("    unknown: {it}"));
}

fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Pass => "pass",
        Verdict::Unknown => "unknown",
        Verdict::Fail => "fail",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Event, Header};

    #[test]
    fn histories_are_found_and_an_empty_run_is_no_pass() {
        let dir = tempfile::tempdir().unwrap();
        assert!(histories(dir.path()).unwrap_err().to_string().contains("no history"));
        let header = Header { scenario: "pause".into(), services: vec!["a".into()], ..Header::default() };
        let file = dir.path().join("history/pause-3xtandem.jsonl");
        history::write(&file, &[Event::Run(header)]).unwrap();
        fs::write(dir.path().join("history/notes.txt"), "").unwrap();
        assert_eq!(histories(dir.path()).unwrap(), std::slice::from_ref(&file));
        assert_eq!(histories(&file).unwrap(), std::slice::from_ref(&file));
        let args = JudgeArgs { of: vec![file], json: false };
        assert_eq!(run(&args).unwrap(), ExitCode::from(measure::NOT_HELD));
    }
}
