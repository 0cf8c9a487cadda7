//! `tandem bench push`: how long a change takes until subscribers have it.

use std::process::ExitCode;

use clap::Args;

use crate::cli::measure::{self, MeasureArgs, Samples};
use crate::compare::profile::{Planned, Profile};
use crate::experiment::latency::Change;

/// Measure how long a registration takes until a subscriber of every node has the push that lists it.
#[derive(Debug, Args)]
pub(in crate::cli) struct PushArgs {
    #[command(flatten)]
    samples: Samples,
    /// Subscribe over gRPC, whatever the protocol of the registrations
    #[arg(long)]
    grpc: bool,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: PushArgs) -> anyhow::Result<ExitCode> {
    let change = if args.grpc { Change::PushGrpc } else { Change::Push };
    let plan = vec![Planned::single_changes(change, args.samples.per_round())];
    measure::run(args.measure, Profile::of("push", args.samples.rounds(), plan), |_| true).await
}
