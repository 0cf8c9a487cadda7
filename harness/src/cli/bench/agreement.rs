//! `tandem bench agreement`: do all nodes of a cluster hold the same, after random operations and right now?

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;

use crate::cli::measure::{self, MeasureArgs};
use crate::cli::time::duration;
use crate::cluster::reference::FIRST_VERSION;
use crate::compare::profile::{Planned, Profile};
use crate::experiment::agreement::AgreementPlan;
use crate::experiment::agreement::grpc::OverGrpc;
use crate::results::{Outcome, Results};

/// Time for everything besides the operations and the watching: the first status reports of official nodes, the limit
/// for agreement, and the clean-up.
const SET_UP: Duration = Duration::from_secs(300);

const GRPC_WATCH_MAX: Duration = Duration::from_secs(3600);

/// Check that all nodes hold the same: after random operations, along every pair of nodes, and in their member lists.
///
/// Works on services of its own and removes them again. Exits with 1 when the nodes of a target did not agree. Speaks
/// HTTP v1 by default, and gRPC beside a mixed 2.x or 3.x cluster.
#[derive(Debug, Args)]
pub(in crate::cli) struct AgreementArgs {
    /// Random operations; 0 writes nothing and compares what the nodes hold
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(0..=1_000_000))]
    ops: u32,
    /// Operations per second
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rate: u32,
    /// Leave out the changes along every pair of nodes
    #[arg(long)]
    no_pairs: bool,
    /// Also compare everything else that the nodes hold
    #[arg(long, overrides_with = "all")]
    all: bool,
    /// How long to watch the nodes after they agreed; without a time, for a day or until Ctrl-C. Two rounds of Distro's
    /// checksums take ten seconds
    #[arg(long, value_name = "TIME", default_value = "11s", num_args = 0..=1, default_missing_value = "24h")]
    #[arg(value_parser = duration)]
    watch: Duration,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: AgreementArgs) -> Result<ExitCode> {
    let only_reads = args.all || args.ops == 0;
    let is_grpc = args.measure.takes_grpc("agreement")?;
    ensure!(!is_grpc || !only_reads, "--all and --ops 0 read the Distro data of Nacos 1.x, and need --protocol v1");
    ensure!(!is_grpc || args.watch <= GRPC_WATCH_MAX, "over gRPC every read is recorded, so --watch is at most 1h");
    ensure!(args.ops == 0 || args.ops >= 60, "--ops {} is too few to mean anything; give 0 or at least 60", args.ops);
    let plan = AgreementPlan {
        operations: args.ops as usize,
        rate: args.rate,
        watch: args.watch,
        pairs: args.ops > 0 && !args.no_pairs,
        all: only_reads,
    };
    let limit = Duration::from_secs(u64::from(args.ops / args.rate)) + args.watch + SET_UP;
    let planned = if is_grpc { Planned::new(OverGrpc(plan), limit) } else { Planned::new(plan, limit) };
    let (targets, profile) = (args.measure.targets.len(), Profile::alone("agreement", planned));
    let held = |results: &Results| {
        results.agreements.len() == targets && results.agreements.iter().all(|it| it.outcome == Outcome::Pass)
    };
    let mut begun = measure::prepare(args.measure, profile).await?;
    if !is_grpc {
        // Over HTTP v1, the operations expect the rules of 1.x.
        begun.parts.options.stand_in_for(FIRST_VERSION);
    }
    begun.run(held).await
}
