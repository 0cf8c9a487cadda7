//! `tandem bench expiry`: when beats stop and when checked ports close, until every node shows it; and whether that is
//! when official nodes do.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;

use crate::cli::measure::{self, MeasureArgs};
use crate::compare::profile::{Planned, Profile};
use crate::experiment::expiry::grpc::OverGrpc;
use crate::experiment::expiry::verdicts::held;
use crate::experiment::expiry::{ExpiryPlan, NAME};
use crate::results::Results;

/// Longest time at one target.
const LIMIT: Duration = Duration::from_secs(600);

/// Stop the beats of instances, and close the ports of checked ones; say when every node shows it.
///
/// Every change is held to the time in which official nodes make it, or in which real Nacos made it in the same run.
/// Exits with 1 when an instance at a node that is not real was outside of that, or could not be judged. Takes about
/// a minute per target, and up to two and a half more for clusters: official nodes do not report health to each other
/// in their first minute. Speaks HTTP v1 by default, and gRPC beside a mixed 2.x or 3.x cluster. Over gRPC, --instances
/// clients close their connection and as many fall silent; --revived and --checked are for HTTP v1.
#[derive(Debug, Args)]
pub(in crate::cli) struct ExpiryArgs {
    /// Instances with default timeouts, and as many with their own
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=2000))]
    instances: u32,
    /// Number of instances whose heartbeats return [default: 20]
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=2000))]
    revived: Option<u32>,
    /// Persistent instances that the server checks over TCP [default: 12]
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=500))]
    checked: Option<u32>,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: ExpiryArgs) -> Result<ExitCode> {
    let targets: Vec<String> = args.measure.targets.iter().map(ToString::to_string).collect();
    if args.measure.takes_grpc("expiry")? {
        ensure!(args.revived.max(args.checked).unwrap_or(0) == 0, "--revived and --checked need --protocol v1");
        let profile = Profile::alone("expiry", Planned::new(OverGrpc(args.instances), LIMIT));
        return measure::run(args.measure, profile, |results| targets.iter().all(|it| has_no_error(results, it))).await;
    }
    let plan = ExpiryPlan {
        instances: args.instances as usize,
        revived: args.revived.map_or(ExpiryPlan::USUAL.revived, |it| it as usize),
        checked: args.checked.map_or(ExpiryPlan::USUAL.checked, |it| it as usize),
    };
    let profile = Profile::alone("expiry", Planned::new(plan, LIMIT));
    measure::run(args.measure, profile, |results| held(&targets, &results.windows)).await
}

fn has_no_error(results: &Results, target: &str) -> bool {
    let mut rows = results.measurements.iter().filter(|it| it.target == target && it.experiment == NAME).peekable();
    rows.peek().is_some() && rows.all(|it| it.errors == 0)
}
