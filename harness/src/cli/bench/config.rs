//! `tandem bench config`: configurations of clusters with a MariaDB, and listeners at one node.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::cli::LaunchArgs;
use crate::cli::measure::NOT_HELD;
use crate::cluster::mariadb::MariaDb;
use crate::cluster::{TargetSpec, interrupted, launch};
use crate::experiment::configs::{self, held};

/// Longest time from a publication at one Tandem node to the answer of another one, at the 99th percentile.
const TANDEM_P99_MS: f64 = 30.0;

/// Additional memory for 10,000 listeners.
const HELD_MIB: f64 = 60.0;

/// Time until the listeners that a publication concerns are answered.
const HELD_LIMIT: Duration = Duration::from_millis(50);

/// Measure how soon published configurations reach listeners at every node, and what waiting listeners cost.
///
/// All nodes of a target use one MariaDB. Exits with 1 when Tandem nodes are slower than official ones in the same
/// cluster, or than 30 ms among themselves, when nodes disagree after writes from everywhere, or when listeners take more
/// than 60 MiB or 50 ms.
#[derive(Debug, Args)]
pub(in crate::cli) struct ConfigArgs {
    /// Clusters to measure
    #[arg(value_name = "TARGET", default_values = ["2xnacos+tandem", "3xtandem"])]
    targets: Vec<TargetSpec>,
    /// Publications at each node
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    samples: u32,
    /// Listeners that wait at a single Tandem node; 0 leaves this part out
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(0..=12_000))]
    listeners: u32,
    #[command(flatten)]
    launch: LaunchArgs,
}

pub(super) async fn run(args: ConfigArgs) -> Result<ExitCode> {
    let work = async {
        let mut broken: Vec<String> = Vec::new();
        for target in &args.targets {
            broken.extend(changes(target, &args).await.with_context(|| format!("configurations at {target}"))?);
        }
        if args.listeners > 0 {
            broken.extend(listeners(&args).await?);
        }
        anyhow::Ok(broken)
    };
    let broken = tokio::select! {
        done = work => done?,
        signal = interrupted() => bail!("{signal}: stopped before everything was measured"),
    };
    broken.iter().for_each(|it| eprintln!("NOT HELD: {it}"));
    Ok(if broken.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(NOT_HELD) })
}

/// Measures a cluster. Returns the bounds that it does not keep.
async fn changes(target: &TargetSpec, args: &ConfigArgs) -> Result<Vec<String>> {
    let mut options = args.launch.options();
    let _database = MariaDb::start_for(&mut options).await?;
    let cluster = launch(target, &options).await?;
    let found = configs::latency(&cluster, args.samples as usize).await?;
    let agreed = configs::agreement(&cluster).await?;
    cluster.shutdown().await?;
    println!("{target}: a publication reaches listeners after");
    for (direction, round) in &found {
        let [p50, p99] = [0.5, 0.99].map(|q| round.quantile(q));
        println!("  {direction:<18} p50 {p50:>6.1} ms, p99 {p99:>6.1} ms, most {:>6.1} ms", round.max());
    }
    println!("  after 500 publications from all nodes at once, all serve the same within {} ms", agreed.as_millis());
    let mut broken = Vec::new();
    if let Some(round) = found.get("tandem→tandem").filter(|it| it.quantile(0.99) > TANDEM_P99_MS) {
        broken.push(format!("{target}: tandem→tandem in {TANDEM_P99_MS} ms (p99 {:.1} ms)", round.quantile(0.99)));
    }
    let official = found.get("nacos→nacos").map(|it| it.quantile(0.5));
    for (direction, round) in found.iter().filter(|(direction, _)| direction.contains("tandem")) {
        if let Some(official) = official.filter(|official| round.quantile(0.5) > *official) {
            broken.push(format!("{target}: {direction} no slower than official nodes (p50 {official:.1} ms)"));
        }
    }
    Ok(broken)
}

/// Has listeners wait at one node. Returns the bounds that it does not keep.
async fn listeners(args: &ConfigArgs) -> Result<Vec<String>> {
    let options = args.launch.options();
    let cluster = launch(&"tandem".parse()?, &options).await?;
    let held = held::run(&cluster, args.listeners as usize).await;
    cluster.shutdown().await?;
    let held = held?;
    let (few, all) = (held.few.as_millis(), held.all.as_millis());
    println!(
        "{} listeners at one Tandem node take {:.1} MiB; a publication reaches the last of a few after {few} ms, of all \
         others after {all} ms",
        args.listeners, held.memory_mib
    );
    let mut broken = Vec::new();
    if held.memory_mib > HELD_MIB {
        broken.push(format!("waiting listeners take at most {HELD_MIB} MiB"));
    }
    if held.few > HELD_LIMIT {
        broken.push(format!("a publication reaches those concerned within {} ms", HELD_LIMIT.as_millis()));
    }
    Ok(broken)
}
