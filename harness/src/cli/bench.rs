//! `tandem bench`: one measurement alone.

mod capacity;
mod config;
mod fleet;
mod latency;
mod load;
mod requests;
mod scaling;

use std::process::ExitCode;

use anyhow::Result;
use clap::Subcommand;

/// The measurements.
#[derive(Debug, Subcommand)]
pub(super) enum Bench {
    /// Measure how long an instance change takes to reach all nodes and subscribers
    Latency(latency::LatencyArgs),
    /// Measure how long a configuration change takes to reach listeners
    Config(config::ConfigArgs),
    /// Measure latency, throughput and CPU time under load
    Load(load::LoadArgs),
    /// Measure the CPU time of about 90 kinds of request on each server
    Requests(requests::RequestsArgs),
    /// Measure the cost of thousands of applications during start-up, a deployment and a node failure
    Fleet(fleet::FleetArgs),
    /// Find how many live instances a cluster can serve
    Capacity(capacity::CapacityArgs),
    /// Measure how costs grow with the number of instances, services and nodes
    Scaling(scaling::ScalingArgs),
}

impl Bench {
    pub(super) fn may_need_namespaces(&self) -> bool {
        matches!(self, Self::Scaling(args) if args.own_network)
    }
}

pub(super) async fn run(bench: Bench) -> Result<ExitCode> {
    match bench {
        Bench::Latency(args) => latency::run(args).await,
        Bench::Load(args) => load::run(args).await,
        Bench::Requests(args) => requests::run(args).await,
        Bench::Capacity(args) => capacity::run(args).await,
        Bench::Scaling(args) => scaling::run(args).await,
        Bench::Config(args) => config::run(args).await,
        Bench::Fleet(args) => fleet::run(args).await,
    }
}
