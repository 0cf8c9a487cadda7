//! `tandem bench config`: how soon configurations reach listeners, and what waiting listeners cost.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use tandem_bench::configs::converge::Converge;
use tandem_bench::configs::held::Held;
use tandem_bench::configs::notify::Notify;
use tandem_bench::profile::{Planned, Profile};
use tandem_results::experiments::{converge, notify};
use tandem_results::{Measurement, Results, Target};
use tandem_targets::TargetSpec;
use tandem_targets::spec::Kind;

use crate::cli::measure::{MeasureArgs, Measuring, RunArgs};

/// Time limit of an experiment, which single requests reach long before.
const LIMIT: Duration = Duration::from_secs(12 * 3600);

/// Listeners for each request per second of a rate limit. The health checks of more listeners would take most of the limit.
const LISTENERS_PER_RATE: u32 = 2;

/// The direction between two official nodes of a mixed cluster.
const AMONG_OFFICIAL: &str = "nacos→nacos";

/// Measure how long a configuration change takes to reach listeners on every node, and how much memory waiting
/// listeners use.
///
/// If the harness starts all targets, and all of them are Tandem or Nacos 1.x, the nodes of each target share a
/// MariaDB database. To measure throughput, use `tandem bench load --kind publish,read`.
///
/// Exits with 1 if a listener is not notified, if the nodes disagree after concurrent writes on all nodes, or if
/// another node of a mixed cluster is slower than its Nacos nodes.
#[derive(Debug, Args)]
pub(in crate::cli) struct ConfigArgs {
    /// Clusters to measure
    #[arg(value_name = "TARGET", default_values = ["2xnacos+tandem", "3xtandem"], value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Number of publishes on each node
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    samples: u32,
    /// Number of rounds over which the publishes are spread. A ratio needs at least three
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Also measure with this many waiting listeners on each target, spread over its nodes
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=12_000))]
    listeners: u32,
    #[command(flatten)]
    run: RunArgs,
}

pub(super) async fn run(args: ConfigArgs) -> Result<ExitCode> {
    let is_here = args.run.launch_options().kubernetes.is_none();
    let takes_mariadb =
        |kind: &Kind| kind.is_nacos_1() || matches!(kind, Kind::Tandem | Kind::Former(_) | Kind::Docker(_));
    let with_mariadb = is_here && args.targets.iter().flat_map(TargetSpec::node_kinds).all(takes_mariadb);
    let notify = Notify(args.samples.div_ceil(args.rounds) as usize);
    let mut plan = vec![Planned::new(notify, LIMIT), Planned::new(Converge, LIMIT)];
    let listeners = args.listeners;
    if listeners > 0 {
        plan.push(Planned::new(Held(listeners as usize), LIMIT));
    }
    let profile = Profile { starts_each_round: args.rounds == 1, ..Profile::of("config", args.rounds as usize, plan) };
    let mut measuring = Measuring::of_profile(MeasureArgs { targets: args.targets, run: args.run }, profile).await?;
    if let Some(rate_max) = measuring.parts.options.access.rate_max {
        let needed = listeners.div_ceil(LISTENERS_PER_RATE);
        ensure!(needed <= rate_max, "--listeners {listeners} needs --max-rate {needed} or more, but it is {rate_max}");
    }
    measuring.parts.options.with_mariadb |= with_mariadb;
    measuring.measure(keeps_bounds).await
}

/// Whether every cluster keeps the bounds. Prints those that were not kept.
fn keeps_bounds(results: &Results) -> bool {
    let mut keeps_all = true;
    for target in &results.targets {
        for bound in broken(results, target) {
            eprintln!("FAIL: {}: {bound}", target.target);
            keeps_all = false;
        }
    }
    keeps_all
}

/// The bounds that a cluster does not keep.
fn broken(results: &Results, target: &Target) -> Vec<String> {
    let rows_of = |name: &'static str| {
        results.measurements.iter().filter(move |row| row.target == target.target && row.experiment == name)
    };
    let mut broken = Vec::new();
    if rows_of(notify::NAME).next().is_none() || rows_of(converge::ABOUT.name).next().is_none() {
        broken.push("a listener was not notified, or the nodes disagree".to_owned());
    }
    let direction = |row: &Measurement| row.variant.get("direction").cloned();
    if let Some(official) = rows_of(notify::NAME).find(|row| direction(row).as_deref() == Some(AMONG_OFFICIAL)) {
        let slower = rows_of(notify::NAME).filter(|row| row.p50 > official.p50).filter_map(direction);
        broken.extend(slower.map(|it| format!("{it} is slower than between Nacos nodes (p50 {:.1} ms)", official.p50)));
    }
    broken
}
