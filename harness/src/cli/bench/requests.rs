//! `tandem bench requests`: the CPU time of every kind of request, beside other servers.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use tandem_bench::load::LoadPlan;
use tandem_bench::profile::{LOAD_CONNECTIONS, Planned, Profile, WARM_UP};
use tandem_bench::requests::Requests;
use tandem_results::Results;
use tandem_targets::TargetSpec;

use crate::cli::measure::{MeasureArgs, Measuring, RunArgs};
use crate::cli::time::duration;

/// Longest time for a round at a target, besides its warm-ups and the requests themselves.
const SET_UP: Duration = Duration::from_secs(3600);

/// Measure the CPU time of every kind of request, through each API, with small and large data.
///
/// The table begins with the request for which the first target is furthest behind. Add /logins to a target to start
/// it with authentication enabled, and /database to start it with MariaDB.
#[derive(Debug, Args)]
pub(in crate::cli) struct RequestsArgs {
    /// Clusters to start and measure
    #[arg(value_name = "TARGET", default_values = ["tandem", "tandem/logins", "rnacos", "nacos"], value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Measure only requests whose name contains one of these texts, such as "search,read 2 kB by gRPC"
    #[arg(long = "kind", value_name = "TEXT", value_delimiter = ',')]
    kinds: Vec<String>,
    /// Number of services, and also of configurations. Paged lists are also measured with a tenth of that number
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(1000..=200_000))]
    services: u32,
    /// Total number of connections to all nodes
    #[arg(long, hide_short_help = true, default_value_t = LOAD_CONNECTIONS as u32, value_parser = clap::value_parser!(u32).range(1..=4096))]
    connections: u32,
    /// Measurement time for each request in each round
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration)]
    duration: Duration,
    /// Time limit of each request's warm-up in each round. The warm-up ends earlier when the throughput is steady
    /// [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    warm_up: Option<Duration>,
    /// Number of rounds, in which the targets alternate. A ratio needs at least three
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Exit with 1 if a target does not support a request, a response lacks expected entries, or a request fails
    #[arg(long, hide_short_help = true)]
    strict: bool,
    #[command(flatten)]
    run: RunArgs,
}

pub(super) async fn run(args: RequestsArgs) -> anyhow::Result<ExitCode> {
    for target in &args.targets {
        ensure!(
            target.urls().is_none(),
            "cannot measure the CPU time of {target}, because the harness did not start it; try tandem bench load"
        );
    }
    let is_here = args.run.launch_options().kubernetes.is_none();
    ensure!(
        is_here,
        "bench requests does not support --kube-context, because it cannot measure the CPU time of pods; try tandem \
         bench load"
    );
    let load = LoadPlan {
        rate: 0,
        open_loop: Duration::ZERO,
        warm_up: args.warm_up.unwrap_or(WARM_UP),
        saturation: args.duration,
        connections: args.connections as usize,
    };
    let limit = SET_UP + (load.warm_up + load.saturation) * 200;
    let requests = Requests { entries: args.services as usize, only: args.kinds, load, is_strict: args.strict };
    let planned = Planned::new(requests, limit);
    let profile = Profile::alone("requests", args.rounds as usize, planned);
    let measure = MeasureArgs { targets: args.targets, run: args.run };
    let has_passed = |results: &Results| !args.strict || results.measurements.iter().all(|row| row.errors == 0);
    Measuring::of_profile(measure, profile).await?.measure(has_passed).await
}
