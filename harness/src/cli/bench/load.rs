//! `tandem bench load`: latency at a fixed rate and the rate at which it ends, alone.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;

use crate::cli::kubernetes_args::image;
use crate::cli::measure::{self, MeasureArgs};
use crate::cli::time::duration;
use crate::cluster::LaunchOptions;
use crate::cluster::kubernetes::{WORKERS_MAX, Workers};
use crate::compare::profile::{LOAD_CONNECTIONS, Planned, Profile, REGISTER_RATE, WARM_UP};
use crate::experiment::load::{Calls, Load, LoadPlan};

/// Time for set-up and clean-up in a round.
pub(super) const SET_UP: Duration = Duration::from_secs(90);

/// Measure latency at a fixed rate (open loop), then the rate that the target reaches.
///
/// Each kind of load begins with a warm-up at full speed, and gets a ratio only if its rate became steady. --max-rate
/// leaves out everything at full speed.
#[derive(Debug, Args)]
pub(in crate::cli) struct LoadArgs {
    /// Kind of request; may be repeated
    #[arg(long = "kind", value_enum, default_values_t = [Calls::Register, Calls::Beat, Calls::Query])]
    kinds: Vec<Calls>,
    /// Requests per second of the open loop
    #[arg(long, default_value_t = REGISTER_RATE, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: u32,
    /// Connections over all nodes
    #[arg(long, default_value_t = LOAD_CONNECTIONS as u32, value_parser = clap::value_parser!(u32).range(1..=4096))]
    connections: u32,
    /// Length of the open loop in each round; the load at full speed takes half as long
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    duration: Duration,
    /// Longest warm-up; it ends when the rate is steady [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    warm_up: Option<Duration>,
    /// Rounds; a ratio needs three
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
    /// Generate the load in this many pods, as an Indexed Job; bench load then leaves out the rate that the target reaches
    #[arg(long, value_name = "N", requires_all = ["kube_context", "worker_image"], conflicts_with = "cacert",
        value_parser = clap::value_parser!(u32).range(1..=WORKERS_MAX as i64))]
    workers: Option<u32>,
    /// Image of the workers, with this version of tandem in its PATH
    #[arg(long, value_name = "IMAGE", value_parser = image, requires = "workers")]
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

/// The plan of a load from the flags.
pub(super) fn plan(rate: u32, connections: u32, duration: Duration) -> LoadPlan {
    LoadPlan {
        rate,
        warm_up: WARM_UP,
        open_loop: duration,
        saturation: duration / 2,
        connections: connections as usize,
    }
}

pub(super) async fn run(args: LoadArgs) -> anyhow::Result<ExitCode> {
    let plan =
        LoadPlan { warm_up: args.warm_up.unwrap_or(WARM_UP), ..plan(args.rate, args.connections, args.duration) };
    let limit = args.duration * 3 / 2 + SET_UP;
    let plan = args.kinds.iter().map(|calls| Planned::new(Load(*calls, plan), limit)).collect();
    ensure!(
        args.workers.workers.is_none_or(|it| it <= args.connections),
        "each of the --workers needs one of the --connections"
    );
    let mut begun = measure::prepare(args.measure, Profile::of("load", args.rounds as usize, plan)).await?;
    args.workers.apply(&mut begun.parts.options);
    let rate_max = begun.parts.options.access.rate_max.unwrap_or(u32::MAX);
    ensure!(args.rate <= rate_max, "--rate {} is above --max-rate {rate_max}", args.rate);
    begun.run(|_| true).await
}
