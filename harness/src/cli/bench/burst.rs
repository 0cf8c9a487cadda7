//! `tandem bench burst`: how long thousands of registrations at once take until every node shows them.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use crate::cli::measure::{self, MeasureArgs};
use crate::compare::profile::{BURST, Planned, Profile};
use crate::experiment::burst_convergence::Burst;

/// Time for a round, including the clean-up.
const LIMIT: Duration = Duration::from_secs(120);

/// Register many instances at once, and measure until every node shows them all.
#[derive(Debug, Args)]
pub(in crate::cli) struct BurstArgs {
    /// Instances of a burst
    #[arg(long, default_value_t = BURST.instances as u32, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    instances: u32,
    /// Services that the instances are spread over
    #[arg(long, default_value_t = BURST.services as u32, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    services: u32,
    /// Bursts at each target; a ratio needs three
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: BurstArgs) -> anyhow::Result<ExitCode> {
    let burst = Burst { instances: args.instances as usize, services: args.services as usize, ..BURST };
    let plan = vec![Planned::new(burst, LIMIT)];
    measure::run(args.measure, Profile::of("burst", args.rounds as usize, plan), |_| true).await
}
