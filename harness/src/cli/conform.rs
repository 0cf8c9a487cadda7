//! `tandem conform`: every recorded API call at a target, beside real Nacos, compared to the byte.

mod clients;
mod grpc;
pub(super) mod guest;
mod hostile;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};

use self::guest::AtUsed;
use super::LaunchArgs;
use super::access_args::LoginArgs;
use super::measure::run_id;
use super::random;
use super::repeat::Repeat;
use crate::cluster::options::COMPAT;
use crate::cluster::reference::{DEFAULT_VERSION, FIRST_VERSION};
use crate::cluster::spec::Kind;
use crate::cluster::users::GENTLE_RATE;
use crate::cluster::{LaunchOptions, TargetSpec, interrupted, remote};
use crate::compare::record::Record;
use crate::compat;
use crate::conformance::case::{CaseSet, GRPC, GRPC_REFERENCES, Topology, sequences_of};
use crate::conformance::clients::sdk::Sdk;
use crate::conformance::difference::{is_known, is_open};
use crate::conformance::hole;
use crate::conformance::members::session::MixedSession;
use crate::conformance::runner;
use crate::conformance::session::{LIVE_REFERENCE, Outcome as Verdicts, Session};
use crate::conformance::verdict::NO_EXPECTATION;
use crate::doctor::is_reference_required;
use crate::report;
use crate::results::{CaseResult, Conformance, Counts, Examination, Level, Outcome, Skipped};
use tandem_text::typos;

/// Compare every recorded API request with real Nacos, byte by byte.
///
/// Exits with 1 when an answer differs and the difference is not listed, and with 2 without a verdict. Real Nacos of
/// another version than `--as` shows what an upgrade breaks, and does not affect the exit code.
///
/// A running server gets its switches back, and the data of the cases is removed. If it holds data or has clients, it gets
/// only the cases that concern their own services and configurations, at a gentle rate.
#[derive(Debug, Args)]
pub(super) struct Conform {
    /// Servers to judge, without a count. For example tandem, nacos@1.3.0, http://host:8848
    #[arg(value_name = "TARGET", default_value = "tandem", value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Version of Nacos that the target is compared with: 1.4.1, 2.3.2 or 3.1.0 [default: the nearest to that of a
    /// running server, 1.4.1 with --topology mixed, else 2.3.2]
    #[arg(long = "as", value_name = "VERSION", id = "version")]
    stated_version: Option<String>,
    #[arg(skip)]
    version: String,
    #[arg(skip)]
    rate_max: Option<u32>,
    /// Topology: one server, a cluster of three, both, or one target between two real nodes
    #[arg(long, value_enum, default_value_t = Shape::Standalone)]
    topology: Shape,
    /// Run programs on official clients instead, all or those named, at targets of any shape: --clients=java,go.
    /// java, go, python and node speak HTTP; java2, java3, go2 and python3 speak gRPC
    #[arg(
        long,
        value_enum,
        value_name = "CLIENT",
        value_delimiter = ',',
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "java,go,python,node,java2,java3,go2,python3",
        conflicts_with_all = ["topology", "areas", "recordings_only", "version"]
    )]
    clients: Vec<Sdk>,
    /// Enable authentication at the servers, so that the official clients log in
    #[arg(long, requires = "clients")]
    logins: bool,
    /// Strictness of the comparison: exit with 1 for differences that count at this level
    #[arg(long, value_enum, default_value_t = Level::Wire)]
    level: Level,
    /// Compare with the recordings, without starting real Nacos
    #[arg(long)]
    recordings_only: bool,
    /// Only areas with this text in their name; several separated by commas. Other areas are still sent, because
    /// cases build on each other (not with `--topology mixed`). `grpc` compares gRPC messages with real 2.3.2 and 3.1.0.
    /// `hostile` attacks the target instead while a normal client uses it, and then real Nacos
    #[arg(long = "area", value_name = "AREA", value_delimiter = ',')]
    areas: Vec<String>,
    /// Only the cases with these ids, with the request and both responses; the others are still sent, because cases
    /// build on each other
    #[arg(long = "case", value_name = "ID", value_delimiter = ',', conflicts_with_all = ["areas", "clients"])]
    cases: Vec<String>,
    /// Send every case to a running server that holds data. Cases then overwrite data of the same names, change
    /// switches for minutes, and may copy configurations into the report
    #[arg(long)]
    all_cases: bool,
    /// Print every case that did not pass
    #[arg(long, short)]
    verbose: bool,
    /// Folder with cases and recordings [default: compat, or the copy in this program]
    #[arg(long, value_name = "DIR")]
    compat: Option<PathBuf>,
    /// Print the verdicts as JSON on standard output
    #[arg(long)]
    json: bool,
    /// Folder for results.json and its report, to keep, publish or compare with a later run
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    hostile: hostile::HostileArgs,
    #[command(flatten)]
    random: random::RandomArgs,
    #[command(flatten)]
    launch: LaunchArgs,
    #[command(flatten)]
    login: LoginArgs,
}

/// Reasons for differences that the terminal shows; reports have all.
const REASONS_MAX: usize = 12;

/// Shape of the judged cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Shape {
    /// One server
    Standalone,
    /// Three servers; requests go to the first
    Cluster,
    /// Both, one after the other
    All,
    /// Two real nodes and one target, judged by what they send each other
    Mixed,
}

impl Conform {
    /// The folder with cases and recordings.
    fn compat(&self) -> Result<PathBuf> {
        compat::folder(self.compat.as_deref())
    }

    /// How servers are started, and how running ones are reached.
    fn options(&self) -> Result<LaunchOptions> {
        let mut access = self.login.options(&self.targets)?;
        access.rate_max = self.rate_max;
        Ok(LaunchOptions { access, ..self.launch.options() })
    }

    /// The reference of the generation that the first running server says it is of.
    async fn usual_version(&self) -> Result<&'static str> {
        let Some(urls) = self.targets.iter().find_map(TargetSpec::urls) else { return Ok(DEFAULT_VERSION) };
        let nodes = remote::reach(urls, &self.options()?.access).await?;
        let generation = nodes.first().and_then(|node| node.version.split_inclusive('.').next());
        let mut references = GRPC_REFERENCES.into_iter().chain([FIRST_VERSION]);
        Ok(generation.and_then(|start| references.find(|it| it.starts_with(start))).unwrap_or(DEFAULT_VERSION))
    }

    /// Whether the verdict on a case is asked for.
    fn asks_for(&self, case: &CaseResult) -> bool {
        let of_area = self.areas.is_empty() || self.areas.iter().any(|area| case.area.contains(area.as_str()));
        // Calls to a cluster have its name behind an `@`.
        let id = case.id.split('@').next().unwrap_or_default();
        of_area && (self.cases.is_empty() || self.cases.iter().any(|it| it == id))
    }
}

pub(super) async fn run(mut args: Conform) -> Result<ExitCode> {
    args.version = match &args.stated_version {
        Some(version) => version.clone(),
        // What members send each other is specified for 1.4.
        None if args.topology == Shape::Mixed => FIRST_VERSION.to_owned(),
        None => args.usual_version().await?.to_owned(),
    };
    let is_special = grpc::is_asked_for(&args)? || args.areas.iter().any(|it| it == hostile::AREA);
    let at_used = match () {
        // The official clients use names of their own and change no switch.
        () if args.all_cases || !args.clients.is_empty() => AtUsed::All,
        () if is_special || args.random.random.is_some() => AtUsed::Nothing,
        () => AtUsed::Confined,
    };
    let (targets, compat, options) = (args.targets.clone(), args.compat()?, args.options()?);
    let sends_cases =
        args.clients.is_empty() && args.random.random.is_none() && !args.areas.contains(&hostile::AREA.into());
    ensure!(
        sends_cases || guest::is_plain(&targets, &options),
        "--clients, --random and --area hostile need a server with plain HTTP and no authentication"
    );
    guest::guarded((&targets, &compat, &options), at_used, async |withheld| judge(args, withheld).await).await
}

async fn judge(mut args: Conform, withheld: runner::Withheld) -> Result<ExitCode> {
    args.rate_max = (!withheld.is_empty()).then_some(GENTLE_RATE);
    if !args.clients.is_empty() {
        return clients::run(&args, &args.clients).await;
    }
    if grpc::is_asked_for(&args)? {
        return grpc::run(&args).await;
    }
    check_version(&args)?;
    if hostile::is_asked_for(&args)? {
        return hostile::run(&args).await;
    }
    let mut sequences = sequences_of(&args.version).to_vec();
    let is_filtered = !args.areas.is_empty() || !args.cases.is_empty();
    if is_filtered && args.topology != Shape::Mixed {
        sequences = sequences_with(&args)?;
    }
    if let Some(file) = &args.random.keep {
        return random::keep(file, &args.compat()?, &args.version, &args.launch.options()).await;
    }
    if let Some(operations) = args.random.random {
        return generated(&args, operations).await;
    }
    let session = Session {
        subjects: subjects(&args.targets)?,
        live_reference: !args.recordings_only,
        sequences,
        topologies: match args.topology {
            Shape::Standalone => vec![Topology::Standalone],
            Shape::Cluster => vec![Topology::Cluster3],
            Shape::All => vec![Topology::Standalone, Topology::Cluster3],
            Shape::Mixed => return mixed(args).await,
        },
        shown: args.cases.clone(),
        version: args.version.clone(),
        compat: args.compat()?,
        launch: args.options()?,
    };
    let record = record();
    let mut verdicts = tokio::select! {
        done = session.run(withheld) => done?,
        signal = interrupted() => bail!("{signal}: stopped before the verdicts were in"),
    };
    if is_filtered {
        let Conformance { reference, informative, mut cases, .. } = verdicts.conformance;
        cases.retain(|case| args.asks_for(case));
        verdicts.conformance = Conformance { informative, ..runner::summarised(reference, cases) };
    }
    if is_reference_required() && !args.recordings_only && !verdicts.skipped.is_empty() {
        bail!("real Nacos is required and {} was not judged beside it", verdicts.skipped[0].what);
    }
    finish(&args, &verdicts, record)
}

/// Generated calls instead of the recorded ones.
async fn generated(args: &Conform, operations: u64) -> Result<ExitCode> {
    if !matches!(args.topology, Shape::Standalone) {
        bail!("--random tests one server, so it cannot be run with --topology");
    }
    let around = random::Around {
        subjects: subjects(&args.targets)?,
        version: &args.version,
        out: args.out.as_deref(),
        json: args.json,
        launch: args.launch.options(),
    };
    random::run(&args.random, operations, around).await
}

/// Every kind of target between two real nodes, one after the other.
async fn mixed(args: Conform) -> Result<ExitCode> {
    if args.recordings_only {
        bail!("--topology mixed needs real nodes, so it cannot be run with --recordings-only");
    }
    let record = record();
    let mut verdicts = Verdicts::default();
    let mut cases = Vec::new();
    for subject in subjects(&args.targets)? {
        let session = MixedSession {
            subject,
            version: args.version.clone(),
            compat: args.compat()?,
            areas: args.areas.clone(),
            launch: args.launch.options(),
        };
        if let Err(reason) = session.target().check_members() {
            let what = format!("{} between real nodes", session.subject);
            verdicts.skipped.push(Skipped { what, reason });
            continue;
        }
        let judged = tokio::select! {
            done = session.run() => done?,
            signal = interrupted() => bail!("{signal}: stopped before the verdicts were in"),
        };
        verdicts.conformance.reference = judged.reference;
        cases.extend(judged.cases);
    }
    verdicts.conformance = runner::summarised(verdicts.conformance.reference, cases);
    finish(&args, &verdicts, record)
}

/// The record of a run that `--out` keeps.
fn record() -> Record {
    Record::begin(&run_id("conform"), "conform", 0)
}

/// Keeps and prints the verdicts; 1 when one differs, be it a kept difference that is otherwise than said.
fn finish(args: &Conform, verdicts: &Verdicts, mut record: Record) -> Result<ExitCode> {
    if let Some(out) = &args.out {
        record.conformance(verdicts.conformance.clone(), verdicts.skipped.clone());
        record.targets(verdicts.targets.iter().cloned());
        record.found.clients.clone_from(&verdicts.clients);
        record.report(out)?;
    }
    if args.json {
        println!("{}", serde_json::to_string_pretty(&verdicts.conformance)?);
    } else {
        print(verdicts, args.verbose, args.level);
        if !args.cases.is_empty() {
            print_answers(&verdicts.conformance);
        }
    }
    if let Some(out) = args.out.as_ref().filter(|_| !args.json) {
        say!("results and report: {}", out.display());
    }
    let differs = differs(&verdicts.conformance, args.level);
    if let Some(case) = differs.filter(|_| !args.json && args.clients.is_empty() && args.topology == Shape::Standalone)
    {
        let id = case.id.split('@').next().unwrap_or_default();
        let line = Repeat::of_this_run().without_option("--area").without_option("--case");
        say!("repeat the first difference: {}", line.with(&["--case", id]));
    }
    let examination = examination(verdicts);
    match examination.outcome(u64::from(differs.is_some())) {
        Outcome::Error => bail!("there is no verdict: {}", examination.gaps().join("; ")),
        outcome => Ok(ExitCode::from(u8::from(outcome == Outcome::Fail))),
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

/// A version without recordings has nothing to hold a target to.
fn check_version(args: &Conform) -> Result<()> {
    let folder = args.compat()?.join("recordings");
    if folder.join(&args.version).is_dir() {
        return Ok(());
    }
    let entries = std::fs::read_dir(&folder).with_context(|| format!("no recordings in {}", folder.display()))?;
    let known: BTreeSet<String> =
        entries.filter_map(|it| Some(it.ok()?.file_name().to_string_lossy().into_owned())).collect();
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    bail!("there are no recordings of Nacos {:?}, only of {}", args.version, known.join(", "))
}

/// The sequences with an area or a case that is asked for. Looked at first: a slip must not cost a run.
fn sequences_with(args: &Conform) -> Result<Vec<&'static str>> {
    let mut known = BTreeSet::new();
    let mut unknown: BTreeSet<&str> = args.cases.iter().map(String::as_str).collect();
    let mut wanted = Vec::new();
    let folder = args.compat()?.join("cases");
    for &name in sequences_of(&args.version) {
        let mut cases = CaseSet::load(&folder.join(name))?.cases;
        cases.retain(|case| case.applies_to(&args.version));
        let is_of_area = |area: &String| cases.iter().any(|case| case.area.contains(area.as_str()));
        if args.areas.iter().any(is_of_area) || cases.iter().any(|case| args.cases.contains(&case.id)) {
            wanted.push(name);
        }
        unknown.retain(|id| cases.iter().all(|case| case.id != *id));
        known.extend(cases.into_iter().map(|case| case.area));
    }
    let known: BTreeSet<&str> = known.iter().map(String::as_str).chain([hostile::AREA, GRPC]).collect();
    args.areas.iter().try_for_each(|area| check_area(area, &known))?;
    if let Some(id) = unknown.first() {
        bail!("there is no case {id:?} for Nacos {} in {}", args.version, folder.display());
    }
    Ok(wanted)
}

/// A filter that matches nothing is a slip, not a run without failures.
fn check_area(wanted: &str, areas: &BTreeSet<&str>) -> Result<()> {
    if areas.iter().any(|area| area.contains(wanted)) {
        return Ok(());
    }
    match typos::nearest(wanted, areas.iter().copied()) {
        Some(area) => bail!("no area has {wanted:?} in its name; did you mean {area:?}?"),
        None => {
            bail!("no area has {wanted:?} in its name; there are {}", Vec::from_iter(areas.iter().copied()).join(", "))
        }
    }
}

fn subjects(targets: &[TargetSpec]) -> Result<Vec<Kind>> {
    targets
        .iter()
        .map(|target| match target.groups.as_slice() {
            [group] if group.count == 1 => Ok(group.kind.clone()),
            _ => bail!("conform judges one kind of server: write for example `tandem` rather than `{target}`"),
        })
        .collect()
}

fn print(verdicts: &Verdicts, verbose: bool, level: Level) {
    say!("compared with {}", verdicts.conformance.reference);
    for (target, areas) in &verdicts.conformance.summary {
        let is_informative = verdicts.conformance.informative.contains(target);
        say!("{target}{}", if is_informative { " (another version: shown, not held to anything)" } else { "" });
        let nodes = verdicts.targets.iter().filter(|it| it.target == *target).flat_map(|it| it.nodes.first());
        nodes.take(1).filter(|node| node.launch.contains(COMPAT)).for_each(|node| say!("  {}", node.launch));
        areas.iter().for_each(|(area, counts)| line(area, counts));
        say!("{}", summary(target, &verdicts.conformance, level));
        let holes = hole::told(target, &verdicts.conformance.cases);
        holes.iter().for_each(|it| say!("  known security holes: {it}"));
        let Some(levels) = report::levels_of(target, &verdicts.conformance) else { continue };
        levels.text().iter().for_each(|it| say!("  {it}"));
        if is_informative {
            let most = if verbose { usize::MAX } else { REASONS_MAX };
            report::upgrade_text(&verdicts.conformance, target, most).iter().for_each(|it| say!("  {it}"));
        } else {
            levels.reasons.iter().take(REASONS_MAX).for_each(|it| say!("    {}", it.text()));
        }
    }
    report::clients_text(&verdicts.clients).iter().for_each(|it| say!("{it}"));
    for case in &verdicts.conformance.cases {
        let is_alike = case.outcome == Outcome::Pass || case.outcome == Outcome::Fail && case.is_alike(level);
        if verbose && (!is_alike || is_open(case, level)) {
            say!("{:?} {} {} {}: {}", case.outcome, case.target, case.id, case.request, case.reason);
        }
    }
    for skipped in &verdicts.skipped {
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
    say!("  {area:<22} {pass:>5} of {judged:>5}, {kept} kept, {skip} skipped");
}

/// `  1,190 of 1,213 recorded requests; 21 of 23 field cases; …; 23 kept differences, 0 unexplained`. Only
/// differences at the level count as unexplained.
fn summary(target: &str, conformance: &Conformance, level: Level) -> String {
    let covered = report::coverage_of(target, Some(conformance), &[]);
    let cases = conformance.cases.iter().filter(|case| case.target == target);
    let kept = cases.clone().filter(|case| case.outcome == Outcome::Kept).count();
    let known = cases.clone().filter(|case| is_known(case) && !case.is_alike(level)).count();
    let unexplained = cases.filter(|case| is_open(case, level)).count();
    let known = if known == 0 { String::new() } else { format!("{known} known shortcomings, ") };
    format!("  {}; {kept} kept differences, {known}{unexplained} unexplained", report::coverage_text(&covered))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::Differs;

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
