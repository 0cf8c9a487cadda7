//! `tandem bench fleet`: what thousands of applications cost, from their start to the loss of a node.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, value_parser};
use tandem_bench::fleet::Fleet;
use tandem_bench::profile::{Planned, Profile};
use tandem_client::applications::plan::{APPLICATIONS_MAX, FleetPlan, INSTANCES_MAX, SUBSCRIPTIONS_MAX, TIME_MAX};
use tandem_results::Results;
use tandem_results::experiments::fleet::STALENESS;

use super::load::WorkerArgs;
use crate::cli::access_args::ProtocolName;
use crate::cli::measure::{MeasureArgs, Measuring};
use crate::cli::time::duration;

/// Measure CPU time, memory, pushes and staleness for a fleet of simulated gRPC applications.
///
/// The applications start, stay idle, go through a rolling deployment and a configuration change, and then lose a
/// node. Each round restarts the targets. Exits with 1 if an application has a wrong instance list at the end of a
/// phase.
#[derive(Debug, Args)]
#[command(mut_arg("targets", |it| it.default_values(["tandem", "rnacos", "nacos@2.3.2"])))]
pub(in crate::cli) struct FleetArgs {
    /// Number of applications. Each has two connections, an instance and a listener
    #[arg(long, default_value_t = 2000, value_parser = value_parser!(u16).range(1..=i64::from(APPLICATIONS_MAX)))]
    applications: u16,
    /// Applications per service
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u16).range(1..=i64::from(INSTANCES_MAX)))]
    per_service: u16,
    /// Services that each application subscribes to, including one service that all applications share
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u16).range(1..=i64::from(SUBSCRIPTIONS_MAX)))]
    subscriptions: u16,
    /// Instances of the shared service, which the deployment replaces
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u16).range(1..=i64::from(INSTANCES_MAX)))]
    instances: u16,
    /// Time between two instance replacements
    #[arg(long, value_name = "TIME", default_value = "50ms", value_parser = duration)]
    pace: Duration,
    /// Length of the idle phase, in which nothing changes
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    duration: Duration,
    /// Number of rounds, in which the targets alternate. A ratio needs at least three
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..=1000))]
    rounds: u32,
    #[command(flatten)]
    workers: WorkerArgs,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(mut args: FleetArgs) -> anyhow::Result<ExitCode> {
    let protocol = *args.measure.run.protocol.get_or_insert(ProtocolName::Grpc);
    ensure!(protocol == ProtocolName::Grpc, "bench fleet supports only gRPC; remove --protocol");
    let mut plan = FleetPlan::default();
    plan.applications = args.applications;
    plan.service_size = args.per_service;
    plan.subscriptions = args.subscriptions;
    plan.instances = args.instances;
    plan.pace = args.pace;
    plan.rest = args.duration;
    ensure!(plan.is_within_limits(), "--pace and --duration must be at most {} s", TIME_MAX.as_secs());
    let fleet = Fleet(plan);
    let limit = fleet.limit();
    let profile = Profile::alone("fleet", args.rounds as usize, Planned::new(fleet, limit));
    let mut measuring = Measuring::of_profile(args.measure, profile).await?;
    args.workers.apply(&mut measuring.parts.options);
    measuring.measure(all_are_current).await
}

/// Whether every application has ended each phase with the right lists. Prints those that have not.
fn all_are_current(results: &Results) -> bool {
    let mut are_current = true;
    for row in results.measurements.iter().filter(|row| row.experiment == STALENESS.name && row.errors > 0) {
        eprintln!("FAIL: {}: {}", row.target, row.notes.join("; "));
        are_current = false;
    }
    are_current
}
