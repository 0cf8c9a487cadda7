//! `tandem bench fleet`: what thousands of applications cost, from their start to the loss of a node.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, value_parser};

use super::load::WorkerArgs;
use crate::cli::access_args::ProtocolName;
use crate::cli::measure::{self, MeasureArgs};
use crate::cli::time::duration;
use crate::client::applications::plan::{APPLICATIONS_MAX, FleetPlan, INSTANCES_MAX, SUBSCRIPTIONS_MAX, TIME_MAX};
use crate::compare::profile::{Planned, Profile};
use crate::experiment::fleet::Fleet;
use crate::results::experiments::fleet::STALENESS;

/// Measure CPU time, memory, pushes and staleness while a fleet of gRPC applications starts, rests, sees a rolling
/// deployment and a changed configuration, and loses a node.
///
/// Each round starts its targets anew. Exits with 1 when an application does not end a phase with the right lists.
#[derive(Debug, Args)]
#[command(mut_arg("targets", |it| it.default_values(["tandem", "rnacos", "nacos@2.3.2"])))]
pub(in crate::cli) struct FleetArgs {
    /// Applications, each with two connections, an instance and a listener
    #[arg(long, default_value_t = 2000, value_parser = value_parser!(u16).range(1..=i64::from(APPLICATIONS_MAX)))]
    applications: u16,
    /// Applications that form a service
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u16).range(1..=i64::from(INSTANCES_MAX)))]
    service_size: u16,
    /// Services that each application subscribes to; one of them is shared by all
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u16).range(1..=i64::from(SUBSCRIPTIONS_MAX)))]
    subscriptions: u16,
    /// Instances of the shared service, which the deployment replaces
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u16).range(1..=i64::from(INSTANCES_MAX)))]
    instances: u16,
    /// Time between two replaced instances
    #[arg(long, value_name = "TIME", default_value = "50ms", value_parser = duration)]
    pace: Duration,
    /// Time between the starts of two applications
    #[arg(long, value_name = "TIME", default_value = "4ms", value_parser = duration)]
    start_pace: Duration,
    /// Length of the rest
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    rest: Duration,
    /// Time after the last change of a phase until every application must have it
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration)]
    patience: Duration,
    /// Rounds, in which the targets alternate; a ratio needs three
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..=1000))]
    rounds: u32,
    #[command(flatten)]
    workers: WorkerArgs,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(mut args: FleetArgs) -> anyhow::Result<ExitCode> {
    let protocol = *args.measure.run.protocol.get_or_insert(ProtocolName::Grpc);
    ensure!(protocol == ProtocolName::Grpc, "bench fleet speaks only gRPC");
    let mut plan = FleetPlan::default();
    (plan.applications, plan.service_size) = (args.applications, args.service_size);
    (plan.subscriptions, plan.instances) = (args.subscriptions, args.instances);
    (plan.pace, plan.start_pace, plan.rest, plan.patience) = (args.pace, args.start_pace, args.rest, args.patience);
    ensure!(plan.is_within_limits(), "the times of bench fleet are at most {} s", TIME_MAX.as_secs());
    let fleet = Fleet(plan);
    let limit = fleet.limit();
    let profile = Profile { rounds: args.rounds as usize, ..Profile::alone("fleet", Planned::new(fleet, limit)) };
    let mut begun = measure::prepare(args.measure, profile).await?;
    args.workers.apply(&mut begun.parts.options);
    begun
        .run(|results| {
            let wrong = || results.measurements.iter().filter(|it| it.experiment == STALENESS.name && it.errors > 0);
            wrong().for_each(|it| eprintln!("NOT HELD: {}: {}", it.target, it.notes.join("; ")));
            wrong().next().is_none()
        })
        .await
}
