//! `tandem bench load`: latency at a fixed rate and the rate at which it ends, alone.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use tandem_bench::load::{Calls, Load, LoadPlan};
use tandem_bench::profile::{LOAD_CONNECTIONS, Planned, Profile, REGISTER_RATE, WARM_UP};
use tandem_targets::LaunchOptions;
use tandem_targets::kubernetes::{WORKERS_MAX, Workers};

use crate::cli::kubernetes_args::image;
use crate::cli::measure::{MeasureArgs, Measuring};
use crate::cli::time::duration;

/// Time for set-up and clean-up in a round.
const SET_UP: Duration = Duration::from_secs(90);

/// Measure latency at a fixed request rate (open loop), and then the highest throughput and its CPU time.
///
/// In every round, each kind of load begins with a warm-up at full speed. A ratio is reported only if the throughput
/// became steady during the warm-up. With --max-rate, everything that runs at full speed is skipped. Over gRPC, a
/// heartbeat has a constant response, so its cost is the lower bound for the other kinds.
#[derive(Debug, Args)]
pub(in crate::cli) struct LoadArgs {
    /// Kinds of request, separated by commas
    #[arg(long = "kind", value_enum, value_delimiter = ',', default_values_t = [Calls::Register, Calls::Beat, Calls::Query])]
    kinds: Vec<Calls>,
    /// Requests per second in the fixed-rate phase. 0 skips that phase
    #[arg(long, default_value_t = REGISTER_RATE, value_parser = clap::value_parser!(u32).range(0..=1_000_000))]
    rate: u32,
    /// Total number of connections to all nodes
    #[arg(long, hide_short_help = true, default_value_t = LOAD_CONNECTIONS as u32, value_parser = clap::value_parser!(u32).range(1..=4096))]
    connections: u32,
    /// Length of the fixed-rate phase in each round. The full-speed phase takes half as long, or equally long with
    /// --rate 0
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    duration: Duration,
    /// Time limit of the warm-up, which ends earlier when the throughput is steady [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    warm_up: Option<Duration>,
    /// Number of rounds. A ratio needs at least three
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    #[command(flatten)]
    workers: WorkerArgs,
    #[command(flatten)]
    measure: MeasureArgs,
}

/// Flags that move the generator into pods.
#[derive(Debug, Args)]
pub(super) struct WorkerArgs {
    /// Generate the load in this many pods, as an Indexed Job. bench load then skips the full-speed phase
    #[arg(long, help_heading = "Kubernetes", hide_short_help = true, value_name = "N", requires_all = ["kube_context", "worker_image"], conflicts_with = "cacert",
        value_parser = clap::value_parser!(u32).range(1..=WORKERS_MAX as i64))]
    workers: Option<u32>,
    /// Image for the worker pods. It must have this version of tandem in its PATH
    #[arg(long, help_heading = "Kubernetes", hide_short_help = true, value_name = "IMAGE", value_parser = image, requires = "workers")]
    worker_image: Option<String>,
}

impl WorkerArgs {
    pub(super) fn apply(self, options: &mut LaunchOptions) {
        if let Some(kubernetes) = &mut options.kubernetes {
            let workers = self.workers.zip(self.worker_image);
            kubernetes.workers = workers.map(|(count, image)| Workers { count: count as usize, image });
        }
    }
}

pub(super) async fn run(args: LoadArgs) -> anyhow::Result<ExitCode> {
    let has_enough_connections = args.workers.workers.is_none_or(|workers| workers <= args.connections);
    ensure!(has_enough_connections, "every worker needs a connection, so --connections must be at least --workers");
    let has_open_loop = args.rate > 0;
    ensure!(
        has_open_loop || args.workers.workers.is_none(),
        "--workers send only the fixed-rate load, which --rate 0 turns off"
    );
    let plan = LoadPlan {
        rate: args.rate,
        warm_up: args.warm_up.unwrap_or(WARM_UP),
        open_loop: if has_open_loop { args.duration } else { Duration::ZERO },
        saturation: if has_open_loop { args.duration / 2 } else { args.duration },
        connections: args.connections as usize,
    };
    let limit = plan.open_loop + plan.saturation + SET_UP;
    let experiments = args.kinds.iter().map(|calls| Planned::new(Load(*calls, plan), limit)).collect();
    let mut measuring =
        Measuring::of_profile(args.measure, Profile::of("load", args.rounds as usize, experiments)).await?;
    args.workers.apply(&mut measuring.parts.options);
    if let Some(rate_max) = measuring.parts.options.access.rate_max {
        ensure!(has_open_loop, "--rate 0 leaves only the full-speed phase, which --max-rate {rate_max} does not allow");
        ensure!(
            args.warm_up.is_none(),
            "--warm-up sends requests at full speed, which --max-rate {rate_max} does not allow"
        );
        ensure!(
            args.rate <= rate_max,
            "--rate {} is above --max-rate {rate_max}; lower the rate or raise the limit",
            args.rate
        );
    }
    measuring.measure(|_| true).await
}
