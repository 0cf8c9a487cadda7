//! Shared by all measuring commands: flags, the run, and the summary at its end.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::Args;
use tandem_bench::NEEDS_V1;
use tandem_bench::profile::Profile;
use tandem_client::Protocol;
use tandem_faults::scenario::Scenario;
use tandem_report as report;
use tandem_results::{Outcome, Results, Skipped};
use tandem_targets::reference::DEFAULT_VERSION;
use tandem_targets::setup::Setup;
use tandem_targets::spec::Kind;
use tandem_targets::{KEEP, LaunchOptions, TargetSpec, check_versions, nacos2, remote};

use super::LaunchArgs;
use super::access_args::{AccessArgs, ProtocolName};
use super::kubernetes_args::{KubernetesArgs, check_context};
use super::launch_args::{HEADING, SETUP_HELP, check_auth_and_setup};
use crate::compare::expect::{Expectations, Judged};
use crate::compare::{self, Parts, Plan};
use crate::doctor::is_reference_required;
use crate::run::{Beginning, Run, exit_code, pass_if};
use crate::{compat, say};

/// The targets of a command line that names none.
pub(super) const DEFAULT_TARGETS: [&str; 3] = ["3xtandem", "3xnacos", "2xnacos+tandem"];

/// Flags of every command that measures targets.
#[derive(Debug, Args)]
pub(super) struct MeasureArgs {
    /// Clusters to measure, such as 3xnacos@1.4.1 or prod=host1:8848,host2:8848
    #[arg(value_name = "TARGET", default_values = DEFAULT_TARGETS, value_parser = TargetSpec::of_user)]
    pub(super) targets: Vec<TargetSpec>,
    #[command(flatten)]
    pub(super) run: RunArgs,
}

/// Flags of every command that writes results.
#[derive(Debug, Args)]
pub(super) struct RunArgs {
    /// Client protocol: grpc, v1, v2 or v3 [default: grpc if every target supports it, otherwise v1]
    #[arg(long, value_enum, hide_possible_values = true)]
    pub(super) protocol: Option<ProtocolName>,
    /// Start the servers with authentication enabled. The user and the password are both nacos
    #[arg(long)]
    auth: bool,
    /// Directory for the results [default: tandem-results/ID]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Seed for all random choices
    #[arg(long, default_value_t = 1, hide_short_help = true)]
    pub(super) seed: u64,
    /// File with expectations. The run exits with 1 if an expectation fails or was not measured
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    expect: Option<PathBuf>,
    /// Print results.json on standard output
    #[arg(long, hide_short_help = true)]
    json: bool,
    /// Directory with cases, recordings and scenarios [default: compat, or the copy built into this program]
    #[arg(long, value_name = "DIR", hide = true)]
    pub(super) compat: Option<PathBuf>,
    #[arg(long, value_name = "CHOICES", help = SETUP_HELP, help_heading = HEADING, hide_short_help = true)]
    setup: Option<Setup>,
    #[command(flatten)]
    launch: LaunchArgs,
    #[command(flatten)]
    access: AccessArgs,
    #[command(flatten)]
    pub(super) kubernetes: KubernetesArgs,
}

impl RunArgs {
    /// The options that say where servers come from and where they run.
    pub(super) fn launch_options(&self) -> LaunchOptions {
        LaunchOptions { kubernetes: self.kubernetes.options(), ..self.launch.options() }
    }

    /// Finds what would end a run halfway: an unknown version, or a running cluster that does not answer. Lowers the
    /// rate if somebody uses a target.
    pub(super) async fn look_at(&mut self, targets: &[TargetSpec]) -> Result<()> {
        for target in targets {
            check_versions(target, &self.launch_options()).await?;
        }
        self.access.spare_users(targets).await
    }

    fn options_for(&self, targets: &[TargetSpec], profile: &Profile) -> Result<LaunchOptions> {
        // The API cases have a reference of their own, and a fault scenario may replace a node with real Nacos.
        let starts_some = targets.iter().any(|target| target.urls().is_none());
        let is_of_scenarios = profile.experiments.is_empty();
        self.launch.check(targets, starts_some && (profile.has_conformance || is_of_scenarios))?;
        check_auth_and_setup(targets, self.auth, self.setup.is_some())?;
        if is_of_scenarios {
            check_context(self.kubernetes.options().as_ref(), targets)?;
        }
        let mut options = self.launch.options_with(self.auth, self.access.options(targets)?);
        options.kubernetes = self.kubernetes.options();
        if let Some(setup) = &self.setup {
            options.set_up(setup)?;
        }
        options.stand_in_beside(targets);
        // Beside a mixed cluster, official ones get a database too, so that all have the same storage.
        options.with_mariadb = targets.iter().all(nacos2::is_cluster) && !targets.iter().all(TargetSpec::is_all_nacos);
        Ok(options)
    }
}

/// What a run prints at its end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Output {
    /// The headline figures.
    Brief,
    /// Every figure.
    Full,
    /// The results as JSON, and nothing else.
    Json,
}

/// A command that measures, ready to run.
pub(super) struct Measuring {
    pub(super) plan: Plan,
    pub(super) parts: Parts,
    pub(super) run: Run,
    pub(super) output: Output,
    expectations: Option<Expectations>,
}

impl Measuring {
    /// Looks at the targets, and plans the benchmarks of a profile.
    pub(super) async fn of_profile(mut args: MeasureArgs, profile: Profile) -> Result<Self> {
        let asked = args.run.protocol;
        let of_v1 = profile.experiments.iter().find(|planned| planned.experiment.needs_v1());
        if let Some(planned) = of_v1 {
            ensure!(matches!(asked, None | Some(ProtocolName::V1)), "{} cannot run: {NEEDS_V1}", planned.name());
        }
        let asked = of_v1.map(|_| ProtocolName::V1).or(asked);
        args.run.look_at(&args.targets).await?;
        let mut measuring = Self::begin(args.targets, &args.run, profile)?;
        let options = &mut measuring.parts.options;
        options.keep_instances = (!measuring.plan.profile.needs_expiry()).then_some(KEEP);
        options.access.is_guest = true;
        measuring.choose_protocol(asked).await?;
        Ok(measuring)
    }

    /// Reads the files that the flags name, and begins the run.
    pub(super) fn begin(targets: Vec<TargetSpec>, args: &RunArgs, profile: Profile) -> Result<Self> {
        let expectations = args.expect.as_deref().map(Expectations::load).transpose()?;
        let compat = compat::folder(args.compat.as_deref())?;
        let scenarios = match profile.scenarios {
            [] => Vec::new(),
            names => Scenario::named(&Scenario::all(&compat.join("cases/faults"))?, names)?,
        };
        let mut options = args.options_for(&targets, &profile)?;
        let beginning = Beginning {
            name: &profile.name,
            seed: args.seed,
            targets: &targets,
            out: args.out.as_deref(),
            is_private: false,
        };
        let run = Run::begin(&beginning, &options.progress)?;
        options.keep_logs = Some(run.folder.join("logs/failed-launch"));
        let plan = Plan {
            targets,
            profile,
            scenarios,
            one_by_one: false,
            version: DEFAULT_VERSION,
            seed: args.seed,
            require_all: is_reference_required(),
        };
        let output = if args.json { Output::Json } else { Output::Full };
        Ok(Self { plan, parts: Parts { options, compat }, run, output, expectations })
    }

    /// Sets the protocol that the user asked for. Without one, it is gRPC if every target serves it: all targets of a run get
    /// the same requests.
    pub(super) async fn choose_protocol(&mut self, asked: Option<ProtocolName>) -> Result<()> {
        let mut protocol = asked.map_or(Protocol::Grpc, Protocol::from);
        for target in self.plan.targets.iter().filter(|target| target.protocol.is_none()) {
            if protocol != Protocol::Grpc || remote::serves_grpc(target, &self.parts.options).await {
                continue;
            }
            let is_old = target.node_kinds().any(Kind::is_nacos_1);
            ensure!(
                asked.is_none() || !is_old,
                "{target} contains Nacos 1.x, which does not support gRPC; use --protocol v1"
            );
            if asked.is_none() {
                protocol = Protocol::V1;
            }
        }
        self.parts.options.access.protocol = protocol;
        Ok(())
    }

    /// Runs the plan, and prints the results. `has_passed` is the command's own verdict on them.
    pub(super) async fn measure(&mut self, has_passed: impl FnOnce(&Results) -> bool) -> Result<ExitCode> {
        check_context(self.parts.options.kubernetes.as_ref(), &self.plan.targets)?;
        let outcome = compare::run(&self.plan, &self.parts, &mut self.run).await;
        let results = self.run.report_so_far()?;
        outcome?;
        self.end(&results, has_passed(&results))
    }

    /// Whether the run has a result of anything that was planned. Start-up and memory are measured in passing.
    fn has_measured(&self, results: &Results) -> bool {
        // An experiment may have figures besides the main one, whose names begin like its own.
        let is_planned =
            |name: &str| self.plan.profile.experiments.iter().any(|planned| name.starts_with(planned.name()));
        let has_verdict = results.conformance.is_some() || !results.faults.is_empty();
        has_verdict || results.measurements.iter().any(|row| is_planned(&row.experiment))
    }

    /// Prints the results. `has_passed` is the command's own verdict; the expectations are judged as well.
    pub(super) fn end(&self, results: &Results, has_passed: bool) -> Result<ExitCode> {
        match self.output {
            Output::Json => println!("{}", serde_json::to_string_pretty(results)?),
            Output::Brief => println!("\n{}", report::brief(results, &self.run.folder)),
            Output::Full => say!("{}\n{}", summary(results), self.run.place()),
        }
        if self.run.stop.is_cancelled() || !self.has_measured(results) {
            return Ok(exit_code(Outcome::Error));
        }
        let expectations = self.expectations.as_ref().map(|all| all.judge(results)).unwrap_or_default();
        for expectation in &expectations {
            eprintln!("{}", sentence(expectation));
        }
        // A gate that passes because nothing was measured is useless.
        let is_as_expected = expectations.iter().all(|expectation| expectation.held == Some(true));
        let has_passed = has_passed && !results.skipped.iter().any(Skipped::is_failure);
        // In a run of scenarios alone, each failed one has already said how to repeat it.
        if !is_as_expected || !has_passed && !self.plan.profile.experiments.is_empty() {
            eprintln!("To reproduce: {}", results.run.command);
        }
        Ok(pass_if(has_passed && is_as_expected))
    }
}

fn sentence(judged: &Judged) -> String {
    let verdict = match judged.held {
        Some(true) => "pass",
        Some(false) => "FAIL",
        None => "UNKNOWN",
    };
    let absent = if judged.missing.is_empty() { "not measured in this run" } else { &judged.missing };
    let value = match (judged.value, judged.inconclusive) {
        (Some(_), Some(range)) => format!("inconclusive, {:.4} to {:.4}", range.low, range.high),
        (Some(value), None) => format!("{value:.4}"),
        (None, _) => absent.to_owned(),
    };
    let cases: String = judged.unexplained.iter().map(|case| format!("\n  {case}")).collect();
    format!("{verdict}: {} ({value}; {}){cases}", judged.what, judged.bound)
}

/// The summary with its figures, and what was not measured.
fn summary(results: &Results) -> String {
    let mut lines = vec![report::summary(results), String::new()];
    let mut left_out: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for skipped in &results.skipped {
        if skipped.is_failure() {
            lines.push(format!("FAIL: {}: {}", skipped.what, skipped.reason));
        } else {
            left_out.entry(&skipped.reason).or_default().push(&skipped.what);
        }
    }
    lines.extend(left_out.iter().map(|(reason, what)| format!("not measured: {}: {reason}", what.join(", "))));
    lines.push(format!("The run took {:.0} s.", results.run.duration_s));
    lines.join("\n")
}
