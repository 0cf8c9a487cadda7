//! `tandem bench latency`: how long single changes take until every node shows them.

use std::process::ExitCode;

use clap::Args;

use crate::cli::measure::{self, MeasureArgs, Samples};
use crate::compare::profile::{Planned, Profile};
use crate::experiment::latency::Change;

/// Measure how long a registration takes until every node shows it.
#[derive(Debug, Args)]
pub(in crate::cli) struct LatencyArgs {
    #[command(flatten)]
    samples: Samples,
    /// Also measure as many deregistrations
    #[arg(long)]
    deregister: bool,
    /// Also measure as many pushes
    #[arg(long)]
    push: bool,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: LatencyArgs) -> anyhow::Result<ExitCode> {
    let samples = args.samples.per_round();
    let changes = [(Change::Register, true), (Change::Deregister, args.deregister), (Change::Push, args.push)];
    let plan = changes.into_iter().filter(|it| it.1).map(|it| Planned::single_changes(it.0, samples)).collect();
    measure::run(args.measure, Profile::of("latency", args.samples.rounds(), plan), |_| true).await
}
