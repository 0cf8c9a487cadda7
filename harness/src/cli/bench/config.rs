//! `tandem bench config`: how soon configurations reach listeners, and what waiting listeners cost.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use tandem_bench::configs::converge::Converge;
use tandem_bench::configs::held;
use tandem_bench::configs::notify::Notify;
use tandem_bench::profile::{Planned, Profile};
use tandem_results::experiments::converge;
use tandem_results::experiments::notify::{self, ELSEWHERE};
use tandem_results::{Measurement, Results, Target};
use tandem_targets::spec::Kind;
use tandem_targets::{LaunchOptions, TargetSpec, launch};

use crate::cli::measure::{MeasureArgs, Measuring, Output, RunArgs};
use crate::run::pass_if;
use crate::run::stop::unless_stopped;

/// Longest time from a publication at one Tandem node to the answer of another one, at the 99th percentile.
const TANDEM_P99_MS: f64 = 30.0;

/// Listeners at one node, and their additional memory.
const HELD: u32 = 10_000;
const HELD_MIB: f64 = 60.0;

/// Time until the listeners that a publication concerns are answered.
const HELD_LIMIT: Duration = Duration::from_millis(50);

/// Time limit of an experiment, which single requests reach long before.
const LIMIT: Duration = Duration::from_secs(12 * 3600);

/// Measure how soon published configurations reach listeners at every node, and what waiting listeners cost.
///
/// Where all targets are started here and are Tandem or Nacos 1.x, the nodes of each share a MariaDB. Exits with 1 when
/// Tandem nodes are slower than official ones in the same cluster, or than 30 ms among themselves, when nodes disagree
/// after writes from everywhere, or when listeners take more than 60 MiB or 50 ms. `bench load --kind publish,read`
/// measures throughput.
#[derive(Debug, Args)]
pub(in crate::cli) struct ConfigArgs {
    /// Clusters to measure
    #[arg(value_name = "TARGET", default_values = ["2xnacos+tandem", "3xtandem"], value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Publications at each node
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    samples: u32,
    /// Rounds that the publications are spread over; a ratio needs three
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Listeners that wait at a single Tandem node; 0 leaves this part out [default: 10000, or 0 beside a URL]
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=12_000))]
    listeners: Option<u32>,
    #[command(flatten)]
    run: RunArgs,
}

pub(super) async fn run(args: ConfigArgs) -> Result<ExitCode> {
    let kinds = || args.targets.iter().flat_map(TargetSpec::node_kinds);
    let options = args.run.launch_options();
    let is_here = options.kubernetes.is_none();
    if !is_here && args.listeners.is_some_and(|it| it > 0) {
        bail!("--listeners measures the memory of a node, which is not read on Kubernetes");
    }
    let is_remote = !is_here || kinds().any(|it| matches!(it, Kind::Url(_)));
    let count = args.listeners.unwrap_or(if is_remote { 0 } else { HELD });
    let with_mariadb =
        is_here && kinds().all(|it| it.is_nacos_1() || matches!(it, Kind::Tandem | Kind::Former(_) | Kind::Docker(_)));
    let notify = Notify(args.samples.div_ceil(args.rounds) as usize);
    let plan = vec![Planned::new(notify, LIMIT), Planned::new(Converge, LIMIT)];
    let profile = Profile { starts_each_round: args.rounds == 1, ..Profile::of("config", args.rounds as usize, plan) };
    let mut measuring = Measuring::of_profile(MeasureArgs { targets: args.targets, run: args.run }, profile).await?;
    measuring.parts.options.with_mariadb |= with_mariadb;
    let keeps_bounds = |results: &Results| tell(results.targets.iter().flat_map(|it| broken(results, it)).collect());
    let code = measuring.measure(keeps_bounds).await?;
    let stop = &measuring.run.stop;
    if count == 0 || stop.is_cancelled() {
        return Ok(code);
    }
    let broken = unless_stopped(stop, listeners(&options, count, measuring.output == Output::Json)).await?;
    Ok(if tell(broken) { code } else { pass_if(false) })
}

/// Prints the bounds that were not kept. Returns whether there are none.
fn tell(broken: Vec<String>) -> bool {
    broken.iter().for_each(|it| eprintln!("FAIL: {it}"));
    broken.is_empty()
}

/// The bounds that a cluster does not keep.
fn broken(results: &Results, target: &Target) -> Vec<String> {
    let of = |name: &'static str| {
        results.measurements.iter().filter(move |it| it.target == target.target && it.experiment == name)
    };
    let row = |key: &str, value: &str| of(notify::NAME).find(|it| it.variant.get(key).is_some_and(|it| it == value));
    let mut broken = Vec::new();
    if of(notify::NAME).next().is_none() || of(converge::ABOUT.name).next().is_none() {
        broken.push("every listener is told, and all nodes agree".to_owned());
    }
    let is_tandem = target.nodes.iter().all(|it| it.kind == "tandem");
    let among_tandem = if is_tandem { row(ELSEWHERE.0, ELSEWHERE.1) } else { row("direction", "tandem→tandem") };
    if let Some(it) = among_tandem.filter(|it| it.p99 > TANDEM_P99_MS) {
        broken.push(format!("tandem→tandem in {TANDEM_P99_MS} ms (p99 {:.1} ms)", it.p99));
    }
    if let Some(official) = row("direction", "nacos→nacos").map(|it| it.p50) {
        let slower =
            of(notify::NAME).filter(|it| it.p50 > official).filter_map(|it: &Measurement| it.variant.get("direction"));
        let slower = slower.filter(|it| it.contains("tandem"));
        broken.extend(slower.map(|it| format!("{it} no slower than official nodes (p50 {official:.1} ms)")));
    }
    broken.into_iter().map(|it| format!("{}: {it}", target.target)).collect()
}

/// Has listeners wait at one node. Returns the bounds that it does not keep.
async fn listeners(options: &LaunchOptions, count: u32, is_json: bool) -> Result<Vec<String>> {
    let cluster = launch(&"tandem".parse()?, options).await?;
    let held = held::run(&cluster, count as usize).await;
    cluster.shutdown().await?;
    let held = held?;
    let (few, all) = (held.few.as_millis(), held.all.as_millis());
    let line = format!(
        "{count} listeners at one Tandem node take {:.1} MiB; a publication reaches the last of a few after {few} ms, of \
         all others after {all} ms",
        held.memory_mib
    );
    if is_json {
        eprintln!("{line}")
    } else {
        println!("{line}")
    }
    let mut broken = Vec::new();
    if held.memory_mib > HELD_MIB {
        broken.push(format!("waiting listeners take at most {HELD_MIB} MiB"));
    }
    if held.few > HELD_LIMIT {
        broken.push(format!("a publication reaches those concerned within {} ms", HELD_LIMIT.as_millis()));
    }
    Ok(broken)
}
