//! `tandem judge`: judges recorded histories with the checkers of this version.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use tandem_faults::check::{Finding, Verdict};
use tandem_faults::scenario::{JudgedRun, compare_runs};
use tandem_results::history::{self, Header};
use tandem_targets::NodeKind;

use crate::run::pass_if;
use crate::say;

/// Check the recorded histories of a fault run again, without starting any server.
///
/// The verdicts and the exit code follow the same rules as in `tandem fault`.
#[derive(Debug, Args)]
pub(super) struct JudgeArgs {
    /// Run directories, directories with history files, or single history files
    #[arg(value_name = "DIR", required = true)]
    of: Vec<PathBuf>,
    /// Print the verdicts as JSON, in the format of results.json
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &JudgeArgs) -> Result<ExitCode> {
    let mut asked: BTreeMap<(PathBuf, String, u64), BTreeSet<PathBuf>> = BTreeMap::new();
    for file in args.of.iter().map(|it| histories(it)).collect::<Result<Vec<_>>>()?.concat() {
        let Header { scenario, seed, .. } = history::header(&file)?;
        let folder = file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
        asked.entry((folder.to_owned(), scenario, seed)).or_default().insert(file);
    }
    let (mut held, mut all) = (true, Vec::new());
    for ((folder, scenario, seed), files) in asked {
        let official = official_runs(&folder, &scenario, seed, &files);
        let judge = |file: &PathBuf| JudgedRun::of(history::load(file)?).with_context(|| file.display().to_string());
        let mut runs: Vec<_> = files.iter().chain(&official).map(judge).collect::<Result<_>>()?;
        compare_runs(&mut Vec::from_iter(&mut runs));
        for (file, run) in files.iter().zip(&runs) {
            held &= run.is_acceptable();
            if !args.json {
                print_run(run);
            }
            all.push(run.fault(&file.display().to_string()));
        }
    }
    if args.json {
        println!("{}", serde_json::to_string_pretty(&all)?);
    }
    Ok(pass_if(held))
}

/// The further histories of the same run at official clusters, on which the verdicts of the others depend.
fn official_runs(folder: &Path, scenario: &str, seed: u64, asked: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    let is_official = |header: Header| {
        let is_nacos = header.nodes.iter().all(|kind| kind == NodeKind::Nacos.name());
        header.scenario == scenario && header.seed == seed && is_nacos
    };
    let mut files = histories(folder).unwrap_or_default();
    files.retain(|file| asked.iter().all(|it| it.file_name() != file.file_name()));
    files.retain(|file| history::header(file).is_ok_and(is_official));
    files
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
        bail!(
            "there is no history file (*.jsonl) in {}; specify the results directory of a `tandem fault` run",
            folder.display()
        );
    }
    Ok(files)
}

/// The lines of `tandem fault`, and then every check.
fn print_run(run: &JudgedRun) {
    say!("{run}");
    run.judgement.findings.iter().for_each(say_check);
}

fn say_check(finding: &Finding) {
    let demanded = if finding.is_demanded { "" } else { " (not required)" };
    let examination = &finding.examination;
    say!("  {}: {}{demanded}, {} examined", finding.check.name(), word(finding.verdict), examination.examined);
    if finding.verdict == Verdict::Fail {
        say!("    {}", finding.says().unwrap_or_default());
        for it in finding.violations.first().into_iter().flat_map(|it| &it.evidence) {
            say!("      line {}, {:.3} s: {}", it.line, it.at as f64 / 1e6, it.what);
        }
    }
    examination.gaps().iter().for_each(|it| say!("    unknown: {it}"));
    examination.exemptions().iter().for_each(|it| say!("    exempt: {it}"));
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
    use tandem_results::history::Event;

    #[test]
    fn histories_are_found_and_an_empty_run_is_no_pass() {
        let dir = tempfile::tempdir().unwrap();
        assert!(histories(dir.path()).unwrap_err().to_string().contains("no history"));
        let (nodes, services) = (vec!["tandem".into()], vec!["a".into()]);
        let header = Header { scenario: "pause".into(), nodes, services, ..Header::default() };
        let file = dir.path().join("history/pause-3xtandem.jsonl");
        history::write(&file, &[Event::Run(header)]).unwrap();
        fs::write(dir.path().join("history/notes.txt"), "").unwrap();
        assert_eq!(histories(dir.path()).unwrap(), std::slice::from_ref(&file));
        assert_eq!(histories(&file).unwrap(), std::slice::from_ref(&file));
        let args = JudgeArgs { of: vec![file], json: false };
        assert_eq!(run(&args).unwrap(), ExitCode::FAILURE);
    }
}
