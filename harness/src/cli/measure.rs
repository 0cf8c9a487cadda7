//! Shared by all measuring commands: flags, the run, and the summary at its end.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Result, ensure};
use clap::Args;
use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::access_args::{AccessArgs, ProtocolName};
use super::kubernetes_args::KubernetesArgs;
use super::launch_args::SETUP_HELP;
use super::{COULD_NOT_RUN, LaunchArgs};
use crate::client::Protocol;
use crate::client::text::visible;
use crate::cluster::reference::DEFAULT_VERSION;
use crate::cluster::setup::Setup;
use crate::cluster::spec::Kind;
use crate::cluster::{LaunchOptions, Progress, TargetSpec, check_versions, interrupted, nacos2, remote};
use crate::compare::expect::{Expectations, Judged};
use crate::compare::profile::Profile;
use crate::compare::{self, Ending, Parts, Plan};
use crate::compat;
use crate::doctor::is_reference_required;
use crate::experiment::{KEEP, NEEDS_V1};
use crate::report;
use crate::results::{Results, Skipped};
use crate::scenario::Scenario;

/// Exit code of a run that did not show what it must.
pub(super) const NOT_HELD: u8 = 1;

/// Flags of every command that measures targets.
#[derive(Debug, Args)]
pub(super) struct MeasureArgs {
    /// Clusters to measure. For example 3xtandem, 3xnacos@1.4.1, 2xnacos+tandem, http://host1:8848,http://host2:8848
    #[arg(value_name = "TARGET", default_values_t = default_targets(), value_parser = TargetSpec::of_user)]
    pub(super) targets: Vec<TargetSpec>,
    #[command(flatten)]
    pub(super) run: RunArgs,
}

impl MeasureArgs {
    /// Refuses every protocol but HTTP v1, for the benchmark of this name.
    pub(super) fn only_v1(&self, bench: &str) -> Result<()> {
        ensure!(matches!(self.run.protocol, None | Some(ProtocolName::V1)), "bench {bench} cannot run: {NEEDS_V1}");
        Ok(())
    }
}

/// Flags of every command that writes results.
#[derive(Debug, Args)]
pub(super) struct RunArgs {
    /// Seed of every random choice
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Folder for the results [default: tandem-results/ID]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Folder with cases, recordings and scenarios [default: compat, or the copy in this program]
    #[arg(long, value_name = "DIR")]
    pub(super) compat: Option<PathBuf>,
    /// File with expectations; exits with 1 when one does not hold or was not measured
    #[arg(long, value_name = "FILE")]
    pub(super) expect: Option<PathBuf>,
    /// Print results.json on standard output
    #[arg(long)]
    json: bool,
    /// Protocol of the clients [default: grpc where every target serves it, else v1]
    #[arg(long, value_enum)]
    pub(super) protocol: Option<ProtocolName>,
    /// Start the servers with authentication; the user is nacos, with the password nacos
    #[arg(long)]
    auth: bool,
    #[arg(long, value_name = "CHOICES", help = SETUP_HELP)]
    setup: Option<Setup>,
    #[command(flatten)]
    pub(super) launch: LaunchArgs,
    #[command(flatten)]
    pub(super) access: AccessArgs,
    #[command(flatten)]
    pub(super) kubernetes: KubernetesArgs,
}

impl RunArgs {
    /// The options that say where servers come from and where they run.
    pub(super) fn launch_options(&self) -> LaunchOptions {
        LaunchOptions { kubernetes: self.kubernetes.options(), ..self.launch.options() }
    }
}

/// Number of samples of a latency.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct Samples {
    /// Changes to measure at each target
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    samples: u32,
    /// Rounds that the samples are spread over; a ratio needs three
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
}

impl Samples {
    pub(super) fn per_round(self) -> usize {
        self.samples.div_ceil(self.rounds) as usize
    }

    pub(super) fn rounds(self) -> usize {
        self.rounds as usize
    }
}

/// The targets of a command line that names none.
pub(super) fn default_targets() -> Vec<TargetSpec> {
    ["3xtandem", "3xnacos", "2xnacos+tandem"].iter().filter_map(|it| TargetSpec::of_user(it).ok()).collect()
}

/// A command that measures, ready to run.
pub(super) struct Begun {
    pub(super) plan: Plan,
    pub(super) parts: Parts,
    /// Cancelled when the user wants to stop.
    pub(super) stop: CancellationToken,
    pub(super) progress: Arc<dyn Progress>,
    pub(super) output: Output,
    /// The version of Nacos for the API cases.
    pub(super) version: &'static str,
    expectations: Option<Expectations>,
}

/// What a run prints at its end.
#[derive(Clone, Copy)]
pub(super) enum Output {
    /// The headline figures.
    Brief,
    /// Every figure.
    Full,
    /// The results as JSON, and nothing else.
    Json,
}

/// Reads the files that the flags name, and begins to listen for signals.
pub(super) fn begin(targets: Vec<TargetSpec>, args: RunArgs, profile: Profile) -> Result<Begun> {
    // Read first: a file that cannot be read must not cost a run.
    let expectations = args.expect.as_deref().map(Expectations::load).transpose()?;
    let compat = compat::folder(args.compat.as_deref())?;
    let scenarios = match profile.scenarios {
        [] => Vec::new(),
        names => Scenario::named(&Scenario::all(&compat.join("cases/faults"))?, names)?,
    };
    let stop = CancellationToken::new();
    let has_own = targets.iter().any(|it| it.urls().is_none());
    ensure!(!args.auth || has_own, "--auth is for servers that the harness starts; --user is for a running cluster");
    let mut options = args.launch.options_with(args.auth, args.access.options(&targets)?);
    options.kubernetes = args.kubernetes.options();
    args.setup.iter().try_for_each(|it| options.set_up(it))?;
    options.stand_in_beside(&targets);
    // Beside a mixed cluster, official ones get a database too, so that all have the same storage.
    options.with_mariadb = targets.iter().all(nacos2::is_cluster) && !targets.iter().all(TargetSpec::is_all_nacos);
    let progress = options.progress.clone();
    let (told, cancel) = (progress.clone(), stop.clone());
    tokio::spawn(async move {
        let signal = interrupted().await;
        told.line(&format!("{signal}: finishing what is under way and giving everything back"));
        cancel.cancel();
    });
    let id = run_id(&profile.name);
    let out = args.out.unwrap_or_else(|| PathBuf::from("tandem-results").join(&id));
    options.keep_logs = Some(out.join("logs").join("failed-launch"));
    let require_all = is_reference_required();
    let plan = Plan { id, targets, out, profile, scenarios, seed: args.seed, require_all, one_by_one: false };
    let parts = Parts { options, compat };
    let output = if args.json { Output::Json } else { Output::Full };
    Ok(Begun { plan, parts, stop, progress, output, version: DEFAULT_VERSION, expectations })
}

/// Measures the targets as the profile says. `held` is the command's own verdict on the results.
pub(super) async fn run(args: MeasureArgs, profile: Profile, held: impl FnOnce(&Results) -> bool) -> Result<ExitCode> {
    prepare(args, profile).await?.run(held).await
}

/// Checks the targets, and plans the run of a profile.
pub(super) async fn prepare(mut args: MeasureArgs, profile: Profile) -> Result<Begun> {
    for target in &args.targets {
        // Checked first: an unknown version must not end the run halfway.
        check_versions(target, &args.run.launch_options()).await?;
    }
    args.run.access.spare_users(&args.targets).await?;
    let asked = args.run.protocol;
    let mut begun = begin(args.targets, args.run, profile)?;
    begun.parts.options.keep_instances = (!begun.plan.profile.needs_expiry()).then_some(KEEP);
    begun.parts.options.access.is_guest = true;
    let needs_v1 = begun.plan.profile.uniform.iter().any(|it| it.experiment.needs_v1());
    begun.choose_protocol(asked, !needs_v1).await?;
    Ok(begun)
}

impl Begun {
    /// Sets the protocol that the user asked for. Without one, it is gRPC if `prefers_grpc` and every target serves it:
    /// all targets of a run get the same requests.
    pub(super) async fn choose_protocol(&mut self, asked: Option<ProtocolName>, prefers_grpc: bool) -> Result<()> {
        let mut protocol = asked.map_or(if prefers_grpc { Protocol::Grpc } else { Protocol::V1 }, Protocol::from);
        for target in self.plan.targets.iter().filter(|it| it.protocol.is_none()) {
            if protocol != Protocol::Grpc || remote::serves_grpc(target, &self.parts.options).await {
                continue;
            }
            let is_old = target.node_kinds().any(Kind::is_nacos_1);
            ensure!(asked.is_none() || !is_old, "{target} has Nacos 1.x, which serves no gRPC");
            if asked.is_none() {
                protocol = Protocol::V1;
            }
        }
        self.parts.options.access.protocol = protocol;
        Ok(())
    }

    /// Runs the plan, and prints the results. `held` is the command's own verdict on them.
    pub(super) async fn run(self, held: impl FnOnce(&Results) -> bool) -> Result<ExitCode> {
        // Builds and downloads do not count against the time budget of the run.
        let reference = self.plan.profile.conformance.map(|_| self.version);
        tokio::select! {
            () = self.parts.obtain(&self.plan.targets, reference) => {}
            () = self.stop.cancelled() => {}
        }
        let (results, ending) =
            compare::run(self.version, &self.plan, &self.parts, &self.stop, self.progress.as_ref()).await?;
        let held = held(&results);
        self.end(&results, ending, held)
    }

    /// Prints a text, unless standard output is for JSON.
    pub(super) fn say(&self, text: impl FnOnce() -> String) {
        if !matches!(self.output, Output::Json) {
            say!("{}", text());
        }
    }

    /// Whether the run has a result of anything that was planned. Start-up and memory are measured in passing.
    fn has_measured(&self, results: &Results) -> bool {
        let Profile { uniform, mixed, .. } = &self.plan.profile;
        // An experiment may have figures besides the main one, whose names begin like its own.
        let is_planned = |name: &str| uniform.iter().chain(mixed).any(|it| name.starts_with(it.name()));
        let has_verdict = results.conformance.is_some() || !results.faults.is_empty();
        has_verdict || results.measurements.iter().any(|it| is_planned(&it.experiment))
    }

    /// Prints the results. `held` is the command's own verdict; the expectations are judged as well.
    pub(super) fn end(self, results: &Results, ending: Ending, held: bool) -> Result<ExitCode> {
        self.progress.clear();
        match self.output {
            Output::Json => println!("{}", serde_json::to_string_pretty(results)?),
            Output::Brief => println!("\n{}", report::brief(results, &self.plan.out)),
            Output::Full => println!("{}\nresults and report: {}", summary(results), self.plan.out.display()),
        }
        if ending == Ending::Interrupted || !self.has_measured(results) {
            return Ok(ExitCode::from(COULD_NOT_RUN));
        }
        let judged = self.expectations.map(|it| it.judge(results)).unwrap_or_default();
        judged.iter().for_each(|it| eprintln!("{}", sentence(it)));
        // An expectation without a verdict has not held: a gate that passes because nothing was measured is useless.
        let expected = judged.iter().all(|it| it.held == Some(true));
        let held = held && !results.skipped.iter().any(Skipped::is_failure);
        // In a run of scenarios alone, each failed one has already said how to repeat it.
        if !expected || !held && !self.plan.profile.uniform.is_empty() {
            eprintln!("repeat it: {}", results.run.command);
        }
        Ok(if held && expected { ExitCode::SUCCESS } else { ExitCode::from(NOT_HELD) })
    }
}

fn sentence(judged: &Judged) -> String {
    let verdict = match judged.held {
        Some(true) => "held",
        Some(false) => "NOT HELD",
        None => "UNKNOWN",
    };
    let absent = if judged.missing.is_empty() { "not in this run" } else { &judged.missing };
    let value = judged.value.map_or_else(|| absent.to_owned(), |it| format!("{it:.4}"));
    let cases: String = judged.unexplained.iter().map(|it| format!("\n  {it}")).collect();
    format!("{verdict}: {} ({value}; {}){cases}", judged.what, judged.bound)
}

/// Unique name of a run that begins now.
pub(super) fn run_id(profile: &str) -> String {
    format!("{}-{profile}", Timestamp::now().strftime("%Y%m%d-%H%M%S"))
}

/// The summary with its figures, and what was not measured.
fn summary(results: &Results) -> String {
    let mut lines = vec![report::summary(results), String::new()];
    let mut left_out: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let (failed, skipped): (Vec<_>, Vec<_>) = results.skipped.iter().partition(|it| it.is_failure());
    lines.extend(failed.iter().map(|it| format!("Failed: {}: {}", it.what, it.reason)));
    for it in skipped {
        left_out.entry(&it.reason).or_default().push(&it.what);
    }
    lines.extend(left_out.iter().map(|(reason, what)| format!("not measured, {reason}: {}", what.join(", "))));
    lines.push(format!("it took {:.0} s", results.run.duration_s));
    visible(&lines.join("\n"))
}
