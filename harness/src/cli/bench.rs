//! `tandem bench`: one measurement alone.

mod burst;
mod calls;
mod capacity;
mod config;
mod fleet;
mod latency;
mod load;
mod persistent;
mod push;
mod scaling;

use std::process::ExitCode;

use anyhow::Result;
use clap::Subcommand;

/// The measurements.
#[derive(Debug, Subcommand)]
pub(super) enum Bench {
    /// Time until every node shows a single change
    Latency(latency::LatencyArgs),
    /// Time from the acknowledgement of a registration until subscribers at every node have the push that lists it
    Push(push::PushArgs),
    /// Time until every node shows thousands of registrations at once
    Burst(burst::BurstArgs),
    /// Latency at a fixed rate, then the highest rate that a cluster sustains
    Load(load::LoadArgs),
    /// The highest rate and the CPU time of each kind of call
    Calls(calls::CallsArgs),
    /// The highest number of live instances that a cluster serves
    Capacity(capacity::CapacityArgs),
    /// Growth of latency, CPU time and memory with instances, services and nodes
    Scaling(scaling::ScalingArgs),
    /// Persistent writes under load, and the time until nodes show them
    Persistent(persistent::PersistentArgs),
    /// Time until listeners at every node have a published configuration
    Config(config::ConfigArgs),
    /// CPU time, pushes and staleness while thousands of applications start, see a deployment, and lose a node
    Fleet(fleet::FleetArgs),
}

impl Bench {
    pub(super) fn may_need_namespaces(&self) -> bool {
        matches!(self, Self::Scaling(args) if args.own_network)
    }
}

pub(super) async fn run(bench: Bench) -> Result<ExitCode> {
    match bench {
        Bench::Latency(args) => latency::run(args).await,
        Bench::Push(args) => push::run(args).await,
        Bench::Burst(args) => burst::run(args).await,
        Bench::Load(args) => load::run(args).await,
        Bench::Calls(args) => calls::run(args).await,
        Bench::Capacity(args) => capacity::run(args).await,
        Bench::Scaling(args) => scaling::run(args).await,
        Bench::Persistent(args) => persistent::run(args).await,
        Bench::Config(args) => config::run(args).await,
        Bench::Fleet(args) => fleet::run(args).await,
    }
}
