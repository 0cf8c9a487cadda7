//! `tandem bench persistent`: persistent data, which is committed before it is acknowledged.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::load;
use crate::cli::measure::{self, MeasureArgs};
use crate::cli::time::duration;
use crate::compare::profile::{LOAD_CONNECTIONS, PERSISTENT_RATE, Planned, Profile};
use crate::experiment::latency::Change;
use crate::experiment::persistent::LoadPersistent;
use crate::results::Outcome;
use crate::scenario::Scenario;

/// Measure persistent writes under load, and how long nodes take to show them.
///
/// With --transfers or --kills, exits with 1 when a target with a Tandem node fails the scenario. A running cluster
/// gets no scenario. Speaks only HTTP v1.
#[derive(Debug, Args)]
pub(in crate::cli) struct PersistentArgs {
    /// Changes per second of the open loop
    #[arg(long, default_value_t = PERSISTENT_RATE, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: u32,
    /// Connections over all nodes
    #[arg(long, default_value_t = LOAD_CONNECTIONS as u32, value_parser = clap::value_parser!(u32).range(1..=4096))]
    connections: u32,
    /// Length of the open loop in each round; the load at full speed takes half as long
    #[arg(long, value_name = "TIME", default_value = "8s", value_parser = duration)]
    duration: Duration,
    /// Rounds; a ratio needs three
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Reads after writes in each round
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(0..=100_000))]
    reads: u32,
    /// Afterwards, transfer the Raft leadership so many times (scenario leader-transfer)
    #[arg(long, default_value_t = 0, overrides_with = "transfers", value_parser = clap::value_parser!(u32).range(0..=100))]
    transfers: u32,
    /// Afterwards, kill the Raft leader so many times (scenario leader-killed)
    #[arg(long, default_value_t = 0, overrides_with = "kills", value_parser = clap::value_parser!(u32).range(0..=100_000))]
    kills: u32,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: PersistentArgs) -> anyhow::Result<ExitCode> {
    args.measure.only_v1("persistent")?;
    let plan = load::plan(args.rate, args.connections, args.duration);
    let mut plan = vec![Planned::new(LoadPersistent(plan), args.duration * 3 / 2 + load::SET_UP)];
    if args.reads > 0 {
        plan.insert(0, Planned::single_changes(Change::Persist, args.reads as usize));
    }
    let mut begun = measure::prepare(args.measure, Profile::of("persistent", args.rounds as usize, plan)).await?;
    for (name, step, times) in [
        ("leader-transfer", r#"do = "transfer-leader", after = 12"#, args.transfers),
        ("leader-killed", r#"do = "kill", nodes = ["leader"], for = 10, one-by-one = true"#, args.kills),
    ] {
        if times > 0 {
            let steps = format!("step=[{{ {step}, times = {times} }}]").parse().map_err(anyhow::Error::msg)?;
            let file = begun.parts.compat.join(format!("cases/faults/{name}.toml"));
            begun.plan.scenarios.push(Scenario::read(&file, &[steps])?);
        }
    }
    let official: Vec<String> =
        begun.plan.targets.iter().filter(|it| it.is_all_nacos()).map(ToString::to_string).collect();
    begun
        .run(|results| results.faults.iter().all(|it| it.outcome == Outcome::Pass || official.contains(&it.target)))
        .await
}
