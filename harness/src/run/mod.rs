//! What every command has around its work: a folder, Ctrl-C, progress, and an exit code.
//!
//! - [`Record`]: the results while they grow; `commit`: the source of this program
//! - [`progress`]: the plan and the bar; [`stop`]: signals

mod commit;
pub mod progress;
mod record;
pub mod stop;

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use jiff::Timestamp;
use tandem_results::{Outcome, Results};
use tandem_targets::{Progress, TargetSpec};
use tokio_util::sync::CancellationToken;

pub use self::record::Record;

/// Where runs without `--out` get their folders.
const RESULTS_FOLDER: &str = "tandem-results";

/// Runs that may begin in the same second.
const SAME_SECOND_MAX: u32 = 1000;

/// What a command says about its run.
#[derive(Debug, Default)]
pub struct Beginning<'a> {
    /// The profile, or the name of the command.
    pub name: &'a str,
    /// The seed of every random choice.
    pub seed: u64,
    /// The targets, with the names that reports give them.
    pub targets: &'a [TargetSpec],
    /// The folder that the user has chosen.
    pub out: Option<&'a Path>,
    /// Whether only this user may read a new folder.
    pub is_private: bool,
}

/// A run that has begun.
pub struct Run {
    /// Takes the results, the reports, histories and logs.
    pub folder: PathBuf,
    /// What it has found so far.
    pub record: Record,
    /// Cancelled when the user wants to stop.
    pub stop: CancellationToken,
    /// Shows how far it has come.
    pub progress: Arc<dyn Progress>,
    /// Whether the folder was not the user's choice.
    owns_folder: bool,
}

impl Run {
    /// Creates the folder, and listens for signals.
    ///
    /// # Errors
    /// When two targets have one name, or the folder cannot be created.
    pub fn begin(beginning: &Beginning<'_>, progress: &Arc<dyn Progress>) -> Result<Self> {
        let id = format!("{}-{}", Timestamp::now().strftime("%Y%m%d-%H%M%S"), beginning.name);
        let mut record = Record::begin(&id, beginning.name, beginning.seed);
        record.take_names(beginning.targets)?;
        let mut builder = DirBuilder::new();
        builder.mode(if beginning.is_private { 0o700 } else { 0o777 });
        let folder = match beginning.out {
            Some(out) => {
                builder.recursive(true).create(out).map(|()| out.to_owned()).with_context(|| cannot_create(out))
            }
            None => new_folder(&id, &builder),
        }?;
        let stop = stop::on_signal(progress)?;
        Ok(Self { folder, record, stop, progress: progress.clone(), owns_folder: beginning.out.is_none() })
    }

    /// Writes the results so far, so that a killed run keeps them.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn save(&self) -> Result<()> {
        tandem_report::write_results(&self.record.results(), &self.folder).map(drop)
    }

    /// Ends the progress, and writes the results and their reports.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn report(&self) -> Result<Results> {
        self.progress.clear();
        let mut results = self.record.results();
        results.mask_secrets()?;
        tandem_report::write_results(&results, &self.folder)?;
        tandem_report::render(&results, None, &self.folder)?;
        Ok(results)
    }

    /// As [`Self::report`], for a run that leaves a part undone at a stop.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn report_so_far(&mut self) -> Result<Results> {
        if self.stop.is_cancelled() {
            self.record.skip("the rest of the run", "it was interrupted");
        }
        self.report()
    }

    /// The last line of the output.
    pub fn place(&self) -> String {
        format!("Results and report: {}", self.folder.display())
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if self.owns_folder {
            // This removes only the empty folders of a run that has failed before its first result.
            let _ = std::fs::remove_dir(&self.folder);
            let _ = std::fs::remove_dir(RESULTS_FOLDER);
        }
    }
}

/// A folder that no other run has, even one of the same second.
fn new_folder(id: &str, builder: &DirBuilder) -> Result<PathBuf> {
    let parent = Path::new(RESULTS_FOLDER);
    for number in 1..=SAME_SECOND_MAX {
        std::fs::create_dir_all(parent)
            .with_context(|| format!("{}; use --out to choose another directory", cannot_create(parent)))?;
        let folder = parent.join(if number == 1 { id.to_owned() } else { format!("{id}-{number}") });
        match builder.create(&folder) {
            Ok(()) => return Ok(folder),
            Err(error) if matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotFound) => {}
            Err(error) => return Err(error).context(cannot_create(&folder)),
        }
    }
    bail!("{SAME_SECOND_MAX} runs have already started in this second; try again, or use --out")
}

fn cannot_create(folder: &Path) -> String {
    format!("cannot create {}", folder.display())
}

/// The exit code of a verdict: 0 for pass, 1 for fail, and 2 for unknown.
pub fn exit_code(verdict: Outcome) -> ExitCode {
    match verdict {
        Outcome::Pass | Outcome::Kept => ExitCode::SUCCESS,
        Outcome::Fail => ExitCode::FAILURE,
        Outcome::Skip | Outcome::Error => ExitCode::from(2),
    }
}

/// The exit code of a verdict that is known.
pub fn pass_if(has_passed: bool) -> ExitCode {
    exit_code(if has_passed { Outcome::Pass } else { Outcome::Fail })
}
