//! `tandem fault`: scenarios of faults under load, at several targets, recorded and judged.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use tandem_bench::profile::Profile;
use tandem_client::Protocol;
use tandem_faults::scenario::{Action, Scenario, Setting};
use tandem_results::{Examination, NO_START, Outcome, unseen_bugs};
use tandem_targets::nemesis::{Clocks, find_library};
use tandem_targets::network;
use tandem_targets::{Network, TargetSpec, nacos2};
use tandem_text::typos;

use super::measure::{DEFAULT_TARGETS, Measuring, Output, RunArgs};
use super::repeat::Repeat;
use super::time::duration;
use crate::compare::scenarios::{self, Done};
use crate::compare::{Plan, steps};
use crate::compat;
use crate::say;

/// The word for the scenarios that every product is compared by, and their folder.
const CORE: &str = "core";

/// Inject the same faults into clusters under load, and check which guarantees each cluster keeps.
///
/// A scenario is a file that describes the load, the faults and the checks. --list shows the built-in scenarios, and
/// docs/faults.md explains how to write your own. Every product gets the same time to recover.
///
/// Exits with 1 if a target fails a check, gets no verdict or does not run. Nacos is the reference, so a check that it
/// fails is only reported. Exits with 2 if nothing could be run on this machine.
#[derive(Debug, Args)]
pub(super) struct FaultArgs {
    /// Scenarios and targets in any order, such as: kill-and-restart mine.toml 3xtandem 2xnacos+tandem. `core` selects
    /// the twelve faults that operators meet most often
    #[arg(value_name = "SCENARIO|TARGET")]
    words: Vec<String>,
    /// Run all built-in scenarios
    #[arg(long)]
    all: bool,
    /// List the scenarios with their purpose and duration, without running them
    #[arg(long)]
    list: bool,
    /// Length of the random phase, for example 5m (only for scenarios that have one)
    #[arg(long, value_name = "TIME", value_parser = duration)]
    duration: Option<Duration>,
    /// Override a key of the scenarios, such as load.rate=50 or step.1.for=2. May be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<Setting>,
    /// Add the checks and shorter limits in each scenario's [strict] table. They detect regressions in Tandem, and are
    /// not meant for comparing products
    #[arg(long, hide_short_help = true)]
    strict: bool,
    /// Run all nodes on the loopback interface. This skips network, disk and clock faults, but avoids the harness's
    /// packet forwarding, which slows down a large load
    #[arg(long, hide_short_help = true)]
    loopback: bool,
    /// In a gRPC run, make every second client use HTTP v1
    #[arg(long)]
    with_http: bool,
    /// Test targets one by one instead of in parallel
    #[arg(long, hide_short_help = true)]
    one_by_one: bool,
    #[command(flatten)]
    run: RunArgs,
}

impl FaultArgs {
    /// The scenarios and targets of the command line.
    pub(super) fn chosen(&self) -> Result<(Vec<Scenario>, Vec<TargetSpec>)> {
        let folder = compat::folder(self.run.compat.as_deref())?.join("cases/faults");
        let known = tandem_text::toml_files(&folder)?;
        let core = || known.iter().filter(|file| file.starts_with(folder.join(CORE))).cloned();
        let names = || known.iter().filter_map(|file| file.file_stem()?.to_str()).chain([CORE]);
        let (mut files, mut targets) = (Vec::new(), Vec::new());
        for word in &self.words {
            let named = known.iter().find(|file| file.file_stem().is_some_and(|it| it == word.as_str()));
            match (named, TargetSpec::of_user(word)) {
                _ if self.all && (named.is_some() || word == CORE) => {
                    bail!("--all already selects every built-in scenario; remove --all or the scenario names")
                }
                _ if word == CORE => files.extend(core()),
                (Some(file), _) => files.push(file.clone()),
                _ if word.ends_with(".toml") => files.push(word.into()),
                (_, Ok(target)) => targets.push(target),
                _ if Path::new(word).is_file() => files.push(word.into()),
                (_, Err(error)) => match typos::nearest(word, names()) {
                    Some(name) => bail!("there is no scenario {word:?}; did you mean {name:?}?"),
                    None => bail!("{word:?} is neither a scenario (--list shows them) nor a target: {error}"),
                },
            }
        }
        if self.all || self.list && files.is_empty() {
            files.splice(..0, known);
        }
        let mut scenarios: Vec<Scenario> =
            files.iter().map(|file| Scenario::read(file, &self.settings)).collect::<Result<_>>()?;
        if self.strict {
            scenarios = scenarios.into_iter().map(Scenario::strictly).collect();
        }
        if let Some(duration) = self.duration {
            let elastic = scenarios.iter().any(Scenario::is_elastic);
            ensure!(
                elastic,
                "--duration applies only to scenarios with a random phase, and no selected scenario has such a phase"
            );
            scenarios = scenarios.into_iter().map(|it| it.lasting(duration)).collect();
        }
        if targets.is_empty() {
            targets = DEFAULT_TARGETS.into_iter().map(TargetSpec::of_user).collect::<Result<_, _>>()?;
        }
        Ok((scenarios, targets))
    }
}

pub(super) async fn run(mut args: FaultArgs) -> Result<ExitCode> {
    let (scenarios, targets) = args.chosen()?;
    if args.list {
        scenarios.iter().for_each(list);
        return Ok(ExitCode::SUCCESS);
    }
    if scenarios.is_empty() {
        bail!(
            "no scenario was specified; specify a scenario name, a scenario file or --all (--list shows the built-in \
             scenarios)"
        );
    }
    for scenario in &scenarios {
        for target in &targets {
            let checked = scenario.check_node_numbers(target.node_count());
            checked.with_context(|| format!("the scenario {} cannot run on {}", scenario.name, target.shown()))?;
        }
    }
    args.run.look_at(&targets).await?;
    if args.loopback || args.run.kubernetes.options().is_some() {
        return measured(args, scenarios, targets, Network::Loopback).await;
    }
    let foreign = targets.iter().find(|it| !it.is_of_processes());
    let missing = match foreign {
        Some(target) => {
            Err(format!("the nodes of {target} are not local processes, so the harness does not control their network"))
        }
        None => network::check(),
    };
    match missing {
        Ok(()) => {
            let (seed, clocks) = (args.run.seed, clocks(&scenarios));
            let inside = move |side| measured(args, scenarios, targets, Network::Own { side, seed, clocks });
            network::inside(inside).await
        }
        Err(why) if foreign.is_none() && is_required() => bail!("{why}"),
        Err(why) => {
            eprintln!("Network, disk and clock faults are skipped: {why}");
            measured(args, scenarios, targets, Network::Loopback).await
        }
    }
}

fn is_required() -> bool {
    std::env::var_os(network::REQUIRE_VARIABLE).is_some_and(|it| it == "1")
}

/// Settable clocks make every read of a clock slower, so they are used only when a scenario sets one.
fn clocks(scenarios: &[Scenario]) -> Clocks {
    let is_set = scenarios.iter().any(|scenario| scenario.does(Action::Clock));
    if is_set && find_library().is_ok() { Clocks::Settable } else { Clocks::Real }
}

fn list(it: &Scenario) {
    let about: Vec<_> = it.issues.iter().map(|it| format!("#{it}")).chain(it.spec.iter().cloned()).collect();
    let only: Vec<_> = it.not_for.iter().map(|it| format!("; not for targets that are {}", it.shape)).collect();
    println!("{} (about {} s{})", it.name, it.length().as_secs(), only.concat());
    println!("    {}", it.title);
    println!("    {} [{}]", it.why.split_whitespace().collect::<Vec<_>>().join(" "), about.join(", "));
}

async fn measured(
    args: FaultArgs,
    scenarios: Vec<Scenario>,
    targets: Vec<TargetSpec>,
    network: Network,
) -> Result<ExitCode> {
    let asked = args.run.protocol;
    if let Some(reason) = asked.and_then(|it| scenarios::protocol_refusal(it.into())) {
        bail!(reason);
    }
    let mut measuring = Measuring::begin(targets, &args.run, Profile::of("fault", 1, Vec::new()))?;
    if let Some(reason) = scenarios::access_refusal(&measuring.parts.options.access) {
        bail!(reason);
    }
    measuring.choose_protocol(asked).await?;
    let Measuring { plan, parts, run, output, .. } = &mut measuring;
    if args.with_http {
        parts.options.access.add_http_clients();
    }
    parts.options.with_mariadb |=
        scenarios.iter().any(Scenario::replaces) && plan.targets.iter().all(nacos2::is_cluster);
    parts.options.network = network;
    plan.one_by_one = args.one_by_one;
    plan.scenarios = scenarios;
    let tell = |text: String| {
        if *output != Output::Json {
            say!("{text}");
        }
    };

    run.progress.plan(steps::of_scenarios(plan));
    run.record.settle().await;
    let protocol = parts.options.access.protocol;
    let done = scenarios::play(plan, parts, run, |done| tell(line(done, plan, protocol, &args.words))).await?;
    let examination = examination(plan, &done);
    if !examination.unknown.is_empty() && !run.stop.is_cancelled() {
        run.record.skip("some scenarios", &format!("{NO_START}: {}", examination.unknown.join("; ")));
    }
    let results = run.report_so_far()?;
    for scenario in &plan.scenarios {
        if let Some(says) = unseen_bugs(&results.faults, &scenario.name) {
            tell(format!("{}: {says}", scenario.name));
        }
    }
    let failures = done.iter().filter(|done| matches!(done, Done::Ran(judged) if !judged.is_acceptable()));
    let has_passed = examination.outcome(failures.count() as u64) == Outcome::Pass;
    measuring.end(&results, has_passed)
}

/// The runs that were due and have not taken place.
fn examination(plan: &Plan, done: &[Done]) -> Examination {
    let mut examination = Examination::default();
    for (scenario, spec) in plan.scenarios.iter().flat_map(|it| plan.targets.iter().map(move |spec| (it, spec))) {
        let target = spec.to_string();
        match done.iter().find(|it| it.names() == (scenario.name.as_str(), target.as_str())) {
            Some(Done::Ran(_)) => examination.examine(1),
            Some(Done::Skipped { is_unsuitable: true, reason, .. }) => examination.exempt(1, reason),
            _ => examination.unknown.push(format!("{} did not run on {target}", scenario.name)),
        }
    }
    examination
}

/// The result of a scenario in a few lines. A failure ends with the command that repeats it.
fn line(done: &Done, plan: &Plan, protocol: Protocol, words: &[String]) -> String {
    match done {
        Done::Ran(judged) if judged.is_acceptable() => judged.to_string(),
        Done::Ran(judged) => {
            let header = &judged.judgement.header;
            format!("{judged}\n  To reproduce: {}", repeat(&header.scenario, &header.target, plan, protocol, words))
        }
        Done::Skipped { scenario, target, reason, .. } => {
            format!("skipped {scenario} on {target}: {}", reason.lines().next().unwrap_or_default())
        }
    }
}

/// The command that runs one scenario of this run at one target. `words` are the positional arguments of the run.
fn repeat(scenario: &str, target: &str, plan: &Plan, protocol: Protocol, words: &[String]) -> String {
    let mut line = Repeat::of_this_run().without(words).without(&["--all"]).without_option("--protocol");
    if !plan.scenarios.iter().any(|it| it.name == scenario && it.is_elastic()) {
        line = line.without_option("--duration");
    }
    let file = words.iter().find(|it| Path::new(it).file_stem().is_some_and(|stem| stem == scenario));
    // The default protocol depends on the other targets.
    let protocol = if protocol == Protocol::Grpc { "grpc" } else { "v1" };
    line.with(&[file.map_or(scenario, String::as_str), target, "--protocol", protocol])
}
