//! `tandem conform` without a subcommand: every recorded request at a target, beside real Nacos.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail, ensure};
use clap::{Args, ValueEnum};
use tandem_conformance::case::{CaseSet, Topology, sequences_of};
use tandem_conformance::own::{self as own_cases, OwnSession};
use tandem_conformance::runner::Withheld;
use tandem_conformance::session::Session;
use tandem_results::{CaseResult, Level};
use tandem_targets::users::GENTLE_RATE;
use tandem_targets::{LaunchOptions, TargetSpec};
use tandem_text::typos;

use super::guest::{AtUsed, Hosts};
use super::verdicts::{Panels, Showing, finish};
use super::{OutputArgs, own, reference_version, subjects};
use crate::cli::LaunchArgs;
use crate::cli::access_args::LoginArgs;
use crate::compare::steps;
use crate::compat;
use crate::doctor::is_reference_required;
use crate::run::stop::unless_stopped;

#[derive(Debug, Args)]
pub(super) struct CasesArgs {
    /// Servers to test, such as nacos@3.1.0 or mine=http://host:8848, and files with your own cases [default: tandem]
    #[arg(value_name = "TARGET|FILE.toml", value_parser = word)]
    words: Vec<Word>,
    /// Nacos version to compare with: 1.4.1, 2.3.2 or 3.1.0 [default: the version closest to a running server,
    /// otherwise 2.3.2]
    #[arg(long = "as", value_name = "VERSION")]
    version: Option<String>,
    /// Compare with the recorded responses, and do not start Nacos
    #[arg(long)]
    pub(super) recordings_only: bool,
    /// Strictness of the comparison
    #[arg(long, value_enum, default_value_t)]
    pub(super) level: Level,
    /// Test only areas whose name contains one of these texts, separated by commas
    #[arg(long = "area", value_name = "AREA", value_delimiter = ',')]
    areas: Vec<String>,
    /// Send only the cases with these IDs and their prerequisites, and print each case with a script that reproduces it
    #[arg(long = "case", value_name = "ID", value_delimiter = ',', conflicts_with = "areas")]
    pub(super) cases: Vec<String>,
    /// Test a standalone node, a cluster of three nodes, or both
    #[arg(long, value_enum, default_value_t = Shape::Standalone, hide_short_help = true)]
    topology: Shape,
    /// Send every case, even to a running server that has data. The cases then overwrite data with the same names,
    /// change switches for several minutes, and may copy configurations into the report
    #[arg(long, hide_short_help = true)]
    all_cases: bool,
    /// Directory with cases and recordings [default: compat, or the copy built into this program]
    #[arg(long, value_name = "DIR", hide = true)]
    compat: Option<PathBuf>,
    #[command(flatten)]
    pub(super) output: OutputArgs,
    #[command(flatten)]
    launch: LaunchArgs,
    #[command(flatten)]
    login: LoginArgs,
}

/// A positional argument.
#[derive(Debug, Clone)]
enum Word {
    File(PathBuf),
    Target(TargetSpec),
}

fn word(text: &str) -> Result<Word, String> {
    let is_file = Path::new(text).extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
    match TargetSpec::of_user(text) {
        _ if is_file => Ok(Word::File(text.into())),
        Ok(target) => Ok(Word::Target(target)),
        Err(_) if Path::new(text).is_file() => Ok(Word::File(text.into())),
        Err(error) => match typos::nearest(text, ["clients", "random"]) {
            Some(command) => Err(format!("did you mean the command {command:?}?")),
            None => Err(error.to_string()),
        },
    }
}

/// Shape of the judged cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Shape {
    /// A standalone node
    Standalone,
    /// A cluster of three nodes. Requests go to the first node
    Cluster,
    /// Both, one after the other
    All,
}

impl CasesArgs {
    /// The files and the targets of the command line.
    fn chosen(&self) -> Result<(Vec<PathBuf>, Vec<TargetSpec>)> {
        let (mut files, mut targets) = (Vec::new(), Vec::new());
        for word in self.words.iter().cloned() {
            match word {
                Word::File(file) => files.push(file),
                Word::Target(target) => targets.push(target),
            }
        }
        if targets.is_empty() {
            targets.push(TargetSpec::of_user("tandem")?);
        }
        Ok((files, targets))
    }

    fn is_filtered(&self) -> bool {
        !self.areas.is_empty() || !self.cases.is_empty()
    }

    /// Whether the verdict on a case is asked for. The others of its sequence are sent too, because cases build on each other.
    fn asks_for(&self, case: &CaseResult) -> bool {
        let is_of_area = self.areas.is_empty() || self.areas.iter().any(|area| case.area.contains(area.as_str()));
        is_of_area && (self.cases.is_empty() || self.cases.iter().any(|id| id == case.case_id()))
    }

    fn topologies(&self) -> Vec<Topology> {
        match self.topology {
            Shape::Standalone => vec![Topology::Standalone],
            Shape::Cluster => vec![Topology::Cluster3],
            Shape::All => vec![Topology::Standalone, Topology::Cluster3],
        }
    }
}

pub(super) async fn run(args: CasesArgs) -> Result<ExitCode> {
    let (files, targets) = args.chosen()?;
    args.launch.check(&targets, !args.recordings_only)?;
    let cases = own_cases::load(&files)?;
    let options = LaunchOptions { access: args.login.options(&targets)?, ..args.launch.options() };
    let compat = compat::folder(args.compat.as_deref())?;
    let version = reference_version(args.version.as_deref(), &targets, &options).await?;
    if !files.is_empty() {
        ensure!(
            args.areas.is_empty() && args.topology == Shape::Standalone,
            "--area and --topology cannot be used with a file of cases"
        );
        let session = OwnSession {
            files: &files,
            cases,
            targets: &targets,
            version: &version,
            level: args.level,
            compat: &compat,
            launch: options,
        };
        return own::run(session, &args).await;
    }
    check_version(&compat, &version)?;
    let mut session = Session {
        subjects: subjects(&targets)?,
        live_reference: !args.recordings_only,
        sequences: if args.is_filtered() {
            sequences_with(&args, &compat, &version)?
        } else {
            sequences_of(&version).to_vec()
        },
        topologies: args.topologies(),
        only: args.cases.clone(),
        level: args.level,
        version: version.clone(),
        compat: compat.clone(),
        launch: options.clone(),
    };
    let run = args.output.begin(&targets, &options)?;
    let mut step = steps::conformance(&version);
    step.expected = step.expected * (session.sequences.len() * session.topologies.len()) as u32
        / sequences_of(&version).len() as u32;
    if args.cases.is_empty() {
        run.progress.plan(vec![step.clone()]);
        run.progress.step(&step.title);
    }

    let hosts = Hosts { targets: &targets, compat: &compat, options: &options, only: &args.cases };
    let send = async |withheld: Withheld| {
        session.launch.access.rate_max = (!withheld.is_empty()).then_some(GENTLE_RATE);
        unless_stopped(&run.stop, session.run(withheld)).await
    };
    let mut verdicts = hosts.guard(if args.all_cases { AtUsed::All } else { AtUsed::Confined }, send).await?;
    verdicts.conformance.retain(|case| args.asks_for(case));
    if let Some(skipped) = verdicts.skipped.first().filter(|_| is_reference_required() && !args.recordings_only) {
        bail!("a running Nacos reference is required, but this part was skipped: {}", skipped.what);
    }
    let panels = if args.cases.is_empty() { Panels::None } else { Panels::All };
    let showing = Showing { panels, can_repeat: args.cases.is_empty() };
    finish(run, verdicts, &args.output, &showing)
}

/// A version without recordings has nothing to hold a target to.
fn check_version(compat: &Path, version: &str) -> Result<()> {
    let folder = compat.join("recordings");
    if folder.join(version).is_dir() {
        return Ok(());
    }
    let entries = std::fs::read_dir(&folder).with_context(|| format!("no recordings in {}", folder.display()))?;
    let known: BTreeSet<String> =
        entries.filter_map(|it| Some(it.ok()?.file_name().to_string_lossy().into_owned())).collect();
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    bail!("there are no recordings of Nacos {:?}, only of {}", version, known.join(", "))
}

/// The sequences with an area or a case that is asked for. Looked at first: a slip must not cost a run.
fn sequences_with(args: &CasesArgs, compat: &Path, version: &str) -> Result<Vec<&'static str>> {
    let mut known = BTreeSet::new();
    let mut unknown: BTreeSet<&str> = args.cases.iter().map(String::as_str).collect();
    let mut wanted = Vec::new();
    let folder = compat.join("cases");
    for &name in sequences_of(version) {
        let mut cases = CaseSet::load(&folder.join(name))?.cases;
        cases.retain(|case| case.applies_to(version));
        let is_of_area = |area: &String| cases.iter().any(|case| case.area.contains(area.as_str()));
        if args.areas.iter().any(is_of_area) || cases.iter().any(|case| args.cases.contains(&case.id)) {
            wanted.push(name);
        }
        unknown.retain(|id| cases.iter().all(|case| case.id != *id));
        known.extend(cases.into_iter().map(|case| case.area));
    }
    let known: BTreeSet<&str> = known.iter().map(String::as_str).collect();
    args.areas.iter().try_for_each(|area| check_area(area, &known))?;
    if let Some(id) = unknown.first() {
        bail!("there is no case {id:?} for Nacos {version} in {}", folder.display());
    }
    Ok(wanted)
}

/// A filter that matches nothing is a slip, not a run without failures.
fn check_area(wanted: &str, areas: &BTreeSet<&str>) -> Result<()> {
    if areas.iter().any(|area| area.contains(wanted)) {
        return Ok(());
    }
    match typos::nearest(wanted, areas.iter().copied()) {
        Some(area) => bail!("no area name contains {wanted:?}; did you mean {area:?}?"),
        None => {
            bail!(
                "no area name contains {wanted:?}; the areas are {}",
                Vec::from_iter(areas.iter().copied()).join(", ")
            )
        }
    }
}
