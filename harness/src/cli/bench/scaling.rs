//! `tandem bench scaling`: how the costs of a cluster grow with its data and its nodes.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{anyhow, bail};
use clap::Args;
use tandem_bench::load::LoadPlan;
use tandem_bench::profile::{LOAD_CONNECTIONS, Planned, Profile};
use tandem_bench::scaling::{CURVES, Scaling};
use tandem_targets::nemesis::Clocks;
use tandem_targets::network;
use tandem_targets::{Network, TargetSpec};

use crate::cli::access_args::ProtocolName;
use crate::cli::measure::{MeasureArgs, Measuring, RunArgs};
use crate::cli::time::duration;

/// Longest warm-up of each kind of request at each size.
const WARM_UP: Duration = Duration::from_secs(20);

/// Longest time for a curve at a target. It ends before the size that would take longer.
const CURVE_LIMIT: Duration = Duration::from_secs(1200);

/// Measure how latency, CPU time and memory grow with the number of instances per service, of services, and of nodes.
///
/// Registrations, heartbeats and list queries are measured for each size. The cluster is restarted for every curve. To
/// see the growth with the number of nodes, specify clusters of one kind with different sizes. The default protocol is
/// v1, because gRPC needs a separate connection for each instance of a service.
#[derive(Debug, Args)]
pub(in crate::cli) struct ScalingArgs {
    /// Clusters to measure
    #[arg(value_name = "TARGET", default_values = ["tandem", "3xtandem", "5xtandem"], value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Highest number of instances per service. The sizes 1, 10, 100 and so on are measured
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    instances: u32,
    /// Highest number of services. The sizes 1, 10, 100 and so on are measured
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    services: u32,
    /// Requests per second while latency is measured
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// Time for which latency is measured, for each kind of request and size. The full-speed phase takes half as long
    #[arg(long, value_name = "TIME", default_value = "4s", value_parser = duration)]
    duration: Duration,
    /// Run each node in its own network namespace, and also count the bytes between nodes. Latencies then include this
    /// virtual network
    #[arg(long)]
    pub(super) own_network: bool,
    #[command(flatten)]
    run: RunArgs,
}

pub(super) async fn run(mut args: ScalingArgs) -> anyhow::Result<ExitCode> {
    args.run.protocol.get_or_insert(ProtocolName::V1);
    let load = LoadPlan {
        rate: args.rate,
        open_loop: args.duration,
        warm_up: WARM_UP,
        saturation: args.duration / 2,
        connections: LOAD_CONNECTIONS,
    };
    let (instances_max, services_max) = (args.instances as usize, args.services as usize);
    let plan = Planned::new(Scaling { instances_max, services_max, load }, CURVE_LIMIT);
    let profile = Profile::alone("scaling", CURVES, plan);
    let (seed, measure) = (args.run.seed, MeasureArgs { targets: args.targets, run: args.run });
    if !args.own_network {
        return Measuring::of_profile(measure, profile).await?.measure(|_| true).await;
    }
    if let Some(target) = measure.targets.iter().find(|it| !it.is_of_processes()) {
        bail!("--own-network needs nodes that run as local processes, and the nodes of {target} do not");
    }
    network::check().map_err(|why| anyhow!(why))?;
    network::inside(move |side| async move {
        let mut measuring = Measuring::of_profile(measure, profile).await?;
        measuring.parts.options.network = Network::Own { side, seed, clocks: Clocks::Real };
        measuring.measure(|_| true).await
    })
    .await
}
