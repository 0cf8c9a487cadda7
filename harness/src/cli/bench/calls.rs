//! `tandem bench calls`: what each kind of call costs the servers.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::load::SET_UP;
use crate::cli::measure::{self, MeasureArgs};
use crate::cli::time::duration;
use crate::compare::profile::{LOAD_CONNECTIONS, LONG_WARM_UP, Planned, Profile};
use crate::experiment::load::{Calls, Load, LoadPlan};

/// Measure the highest rate and the servers' CPU time for each kind of call.
///
/// Over gRPC a heartbeat has a constant answer, so its cost is the floor for the other calls at that server.
#[derive(Debug, Args)]
#[command(mut_arg("targets", |it| it.default_values(["tandem", "rnacos", "nacos@2.3.2"])))]
pub(in crate::cli) struct CallsArgs {
    /// Kind of request; may be repeated
    #[arg(long = "kind", value_enum,
        default_values_t = [Calls::Beat, Calls::Query, Calls::Read, Calls::Register, Calls::Publish])]
    kinds: Vec<Calls>,
    /// Length of the load in each round
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = duration)]
    duration: Duration,
    /// Longest warm-up for each kind; it ends when the rate is steady [default: 5m]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    warm_up: Option<Duration>,
    /// Rounds at each target; a ratio needs three
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: CallsArgs) -> anyhow::Result<ExitCode> {
    let plan = LoadPlan {
        rate: 0,
        open_loop: Duration::ZERO,
        warm_up: args.warm_up.unwrap_or(LONG_WARM_UP),
        saturation: args.duration,
        connections: LOAD_CONNECTIONS,
    };
    let plan = args.kinds.iter().map(|calls| Planned::new(Load(*calls, plan), args.duration + SET_UP)).collect();
    let begun = measure::prepare(args.measure, Profile::of("calls", args.rounds as usize, plan)).await?;
    let is_limited = begun.parts.options.access.rate_max.is_some();
    anyhow::ensure!(!is_limited, "bench calls runs at full speed; for a limited rate, use bench load");
    begun.run(|_| true).await
}
