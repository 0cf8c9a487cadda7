//! `tandem report`: renders a recorded run and compares it with a baseline.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use tandem_conformance::difference::{Differences, REFERENCE};
use tandem_report as report;
use tandem_results::{Listed, Outcome, Results};

use crate::compat;
use crate::run::{exit_code, pass_if};

/// Render the reports of stored runs. With a baseline, also list what changed.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Args {
    /// Run directories that contain a results.json, or such files themselves, plain or compressed with gzip
    #[arg(value_name = "DIR", required = true)]
    pub(super) dirs: Vec<PathBuf>,

    /// Add the runs to the static site in this directory, and regenerate all of its pages
    #[arg(long, value_name = "DIR", conflicts_with = "against")]
    pub(super) publish: Option<PathBuf>,

    /// Also publish runs from a busy machine, or from a checkout with uncommitted changes or an unknown commit
    #[arg(long, requires = "publish")]
    pub(super) force: bool,

    /// Compare with the baseline run in this directory. Exits with 1 if there is a regression
    #[arg(long, value_name = "DIR")]
    pub(super) against: Option<PathBuf>,

    /// Largest relative change of a ratio that never counts as a regression
    #[arg(long, value_name = "SHARE", default_value_t = 0.1, value_parser = tolerance, requires = "against")]
    pub(super) tolerance: f64,
}

fn tolerance(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(value) if value.is_finite() && value >= 0.0 => Ok(value),
        _ => Err("expected a fraction such as 0.1".to_owned()),
    }
}

/// Renders the reports beside their results and prints where they are, or publishes the runs. 1 on a regression, 2 on
/// input that cannot be used or compared.
///
/// # Errors
/// When a report cannot be written.
pub(super) fn run(args: &Args) -> anyhow::Result<ExitCode> {
    let runs = read(args)?;
    if let Some(site) = &args.publish {
        let results: Vec<Results> = runs.into_iter().map(|it| it.results).collect();
        for run in results.iter().filter(|_| !args.force) {
            if let Some(reason) = report::objections(run).first() {
                anyhow::bail!(
                    "nothing was published, because of the run {}: {reason} Add --force to publish it anyway",
                    run.run.id
                );
            }
        }
        let published = report::publish(&results, site)?;
        for run in &results {
            for reason in report::reservations(run) {
                eprintln!("tandem: warning: {}: {}", run.run.id, report::one_line(&reason, 400));
            }
        }
        let many = if published.runs == 1 { "run" } else { "runs" };
        println!("{} ({} {many})", published.index.display(), published.runs);
        return Ok(ExitCode::SUCCESS);
    }
    let (mut regressed, mut unjudged) = (false, false);
    for Run { dir, results, comparison } in runs {
        let rendered = report::render(&results, comparison.as_ref(), &dir)?;
        if let Some(comparison) = &comparison {
            println!("{}", comparison.markdown()?.trim_end());
            regressed |= comparison.regressed();
            unjudged |= comparison.ratios_unjudged.is_some();
        }
        for path in [&rendered.html, &rendered.markdown, &rendered.junit] {
            println!("{}", path.display());
        }
    }
    // A gate that passes because nothing could be compared is none.
    Ok(if unjudged && !regressed { exit_code(Outcome::Error) } else { pass_if(!regressed) })
}

/// A run that was read from disk.
struct Run {
    /// Where its report goes.
    dir: PathBuf,
    results: Results,
    comparison: Option<report::Comparison>,
}

fn read(args: &Args) -> anyhow::Result<Vec<Run>> {
    let old = args.against.as_deref().map(report::load).transpose().context("cannot use the baseline")?;
    let read = |dir: &PathBuf| {
        let mut results = report::load(dir)?;
        spell_out_reasons(&mut results)?;
        let comparison = old.as_ref().map(|old| report::against(&results, old, args.tolerance)).transpose()?;
        // A file may be named instead of its folder.
        let dir = if dir.is_file() { dir.parent().unwrap_or(dir).to_path_buf() } else { dir.clone() };
        Ok(Run { dir, results, comparison })
    };
    args.dirs.iter().map(read).collect()
}

/// Replaces a reason such as `As B52`, which the results of 0.3.0 have without that row, by the text of this program's list.
fn spell_out_reasons(results: &mut Results) -> anyhow::Result<()> {
    let rows = results.conformance.iter_mut().flat_map(|conformance| conformance.listed.values_mut());
    let referring: Vec<&mut Listed> =
        rows.filter(|row| row.nacos.starts_with(REFERENCE) || row.tandem.starts_with(REFERENCE)).collect();
    if referring.is_empty() {
        return Ok(());
    }
    let differences = Differences::load(&compat::folder(None)?)?;
    for row in referring {
        differences.spell_out(row);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Results {
        let stored = "compat/released/results/fcccfc17-20270105-090846-overview.json.gz";
        let results = report::load(&std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(stored)).unwrap();
        Results { conformance: None, ..results }
    }

    fn exit(dir: &std::path::Path, against: Option<&std::path::Path>) -> String {
        let args = Args {
            dirs: vec![dir.into()],
            publish: None,
            force: false,
            against: against.map(Into::into),
            tolerance: 0.1,
        };
        format!("{:?}", run(&args).unwrap_or(exit_code(Outcome::Error)))
    }

    #[test]
    fn a_stored_reason_that_refers_to_another_row_gets_its_text() {
        let mut results = sample();
        let row = Listed { nacos: "As B52, also here".to_owned(), tandem: "As B52".to_owned(), stops: None };
        results.conformance.get_or_insert_default().listed.insert("L31".to_owned(), row);
        spell_out_reasons(&mut results).unwrap();
        let row = &results.conformance.unwrap().listed["L31"];
        assert!(row.nacos.starts_with("An update resets") && row.nacos.ends_with(", also here"), "{row:?}");
        assert!(row.tandem.starts_with("An absent parameter keeps its field"), "{row:?}");
    }

    #[test]
    fn busy_dirty_and_unidentified_runs_are_published_only_by_force() {
        let publishes = |commit: &str, busy: f64, force: bool| {
            let (dir, site) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
            let mut results = sample();
            (results.run.git_commit, results.run.load.cpu_busy_share_before) = (commit.to_owned(), Some(busy));
            report::write_results(&results, dir.path()).unwrap();
            let (dirs, publish) = (vec![dir.path().into()], Some(site.path().into()));
            let done = run(&Args { dirs, publish, force, against: None, tolerance: 0.1 });
            assert_eq!(done.is_ok(), site.path().join("index.html").exists());
            done.is_ok()
        };
        assert!(publishes("1f58d26", 0.1, false));
        for (commit, busy) in [("1f58d26", 0.9), ("1f58d26-dirty", 0.1), ("unknown", 0.1)] {
            assert!(!publishes(commit, busy, false) && publishes(commit, busy, true), "{commit} {busy}");
        }
    }

    #[test]
    fn the_exit_code_tells_a_regression_from_unusable_input() {
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        report::write_results(&sample(), old.path()).unwrap();
        let mut results = sample();
        results.faults[0].outcome = Outcome::Fail;
        report::write_results(&results, new.path()).unwrap();
        let code = |code: u8| format!("{:?}", ExitCode::from(code));
        assert_eq!(exit(new.path(), None), code(0));
        assert_eq!(exit(new.path(), Some(old.path())), code(1));
        assert_eq!(exit(old.path(), Some(new.path())), code(0));
        assert_eq!(exit(new.path(), Some(&new.path().join("nothing"))), code(2));
        let mut behind = sample();
        behind.run.load.generator_kept_up = false;
        report::write_results(&behind, new.path()).unwrap();
        assert_eq!(exit(new.path(), Some(old.path())), code(2));
        results.run.profile = "full".into();
        report::write_results(&results, new.path()).unwrap();
        assert_eq!(exit(new.path(), Some(old.path())), code(2));
    }
}
