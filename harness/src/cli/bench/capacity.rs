//! `tandem bench capacity`: how many live instances a cluster serves.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use tandem_bench::capacity::{Capacity, PER_CONNECTION, Sizes};
use tandem_bench::profile::{Planned, Profile};
use tandem_client::Protocol;
use tandem_results::Results;
use tandem_results::experiments::capacity::NAME;
use tandem_targets::TargetSpec;

use crate::cli::measure::{MeasureArgs, Measuring};
use crate::cli::time::duration;

/// The first number of instances that the search tries.
const FIRST_SIZE: usize = 1000;

/// Longest time for the search at a target.
const SEARCH_LIMIT: Duration = Duration::from_secs(3 * 3600);

/// The usual number of HTTP connections to each node.
const HTTP_CONNECTIONS: usize = 8;

/// The longest measurement of one size.
const HOLD_MAX: Duration = Duration::from_secs(600);

/// Find the highest number of instances whose heartbeats a cluster handles in time.
///
/// Each instance sends a heartbeat every 5 s, and the heartbeats are spread over that interval. A number of instances
/// passes if 99 % of the heartbeats get a response within 100 ms, and no node ever omits a live instance or lists it
/// as unhealthy. With --instances, the command exits with 1 if that number does not pass.
///
/// Over gRPC, an open connection keeps an instance alive. Each connection sends a health check every 5 s, and the
/// limit of 100 ms applies to list queries.
#[derive(Debug, Args)]
pub(in crate::cli) struct CapacityArgs {
    /// Test only this number of instances
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=2_000_000))]
    instances: Option<u32>,
    /// Measurement time for each number of instances, at most 10m
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = hold)]
    duration: Duration,
    /// Instances per service
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    per_service: u32,
    /// Instances per gRPC connection, each in a different service [default: 10]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    per_connection: Option<u32>,
    /// HTTP connections to each node. A connection has several requests in flight, or only one with TLS,
    /// authentication or --max-rate [default: 8]
    #[arg(long, hide_short_help = true, value_parser = clap::value_parser!(u32).range(1..=1000))]
    connections: Option<u32>,
    #[command(flatten)]
    measure: MeasureArgs,
}

fn hold(text: &str) -> Result<Duration, String> {
    duration(text).and_then(|it| if it <= HOLD_MAX { Ok(it) } else { Err(format!("{text:?} is longer than 10m")) })
}

pub(super) async fn run(args: CapacityArgs) -> anyhow::Result<ExitCode> {
    let capacity = Capacity {
        sizes: args.instances.map_or(Sizes::From(FIRST_SIZE), |it| Sizes::Only(it as usize)),
        hold: args.duration,
        per_service: args.per_service as usize,
        connections: args.connections.map_or(HTTP_CONNECTIONS, |count| count as usize),
        per_connection: args.per_connection.map_or(PER_CONNECTION, |count| count as usize),
    };
    let (wanted, targets) = (f64::from(args.instances.unwrap_or_default()), args.measure.targets.len());
    let held = move |results: &Results| {
        let found = results.measurements.iter().filter(|it| it.experiment == NAME);
        wanted == 0.0 || found.filter(|it| it.p50 >= wanted).count() == targets
    };
    let profile = Profile::alone(NAME, 1, Planned::new(capacity, SEARCH_LIMIT));
    let mut measuring = Measuring::of_profile(args.measure, profile).await?;
    let usual = measuring.parts.options.access.protocol;
    let speaks_grpc = |target: &TargetSpec| target.protocol.unwrap_or(usual) == Protocol::Grpc;
    ensure!(
        args.per_connection.is_none() || measuring.plan.targets.iter().any(speaks_grpc),
        "--per-connection is for gRPC, but the clients of this run use HTTP; use --connections instead"
    );
    ensure!(
        args.connections.is_none() || !measuring.plan.targets.iter().all(speaks_grpc),
        "--connections is for HTTP, but the clients of this run use gRPC; use --per-connection, or add --protocol v1"
    );
    measuring.measure(held).await
}
