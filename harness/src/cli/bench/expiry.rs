//! `tandem bench expiry`: when beats stop and when checked ports close, until every node shows it; and whether that is
//! when official nodes do.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use clap::Args;

use crate::cli::measure::{self, MeasureArgs};
use crate::compare::profile::{Planned, Profile};
use crate::experiment::expiry::ExpiryPlan;
use crate::experiment::expiry::verdicts::held;

/// Longest time at one target.
const LIMIT: Duration = Duration::from_secs(600);

/// Stop the beats of instances, and close the ports of checked ones; say when every node shows it.
///
/// Every change is held to the time in which official nodes make it, or in which real Nacos made it in the same run.
/// Exits with 1 when an instance at a node that is not real was outside of that, or could not be judged. Takes about
/// a minute per target, and up to two and a half more for clusters: official nodes do not report health to each other
/// in their first minute. Speaks only HTTP v1.
#[derive(Debug, Args)]
pub(in crate::cli) struct ExpiryArgs {
    /// Instances with default timeouts, and as many with their own
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=2000))]
    instances: u32,
    /// Number of instances whose heartbeats return
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(0..=2000))]
    revived: u32,
    /// Persistent instances that the server checks over TCP
    #[arg(long, default_value_t = 12, value_parser = clap::value_parser!(u32).range(0..=500))]
    checked: u32,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: ExpiryArgs) -> Result<ExitCode> {
    args.measure.only_v1("expiry")?;
    let plan = ExpiryPlan {
        instances: args.instances as usize,
        revived: args.revived as usize,
        checked: args.checked as usize,
    };
    let targets: Vec<String> = args.measure.targets.iter().map(ToString::to_string).collect();
    let profile = Profile::alone("expiry", Planned::new(plan, LIMIT));
    measure::run(args.measure, profile, |results| held(&targets, &results.windows)).await
}
