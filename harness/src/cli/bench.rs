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
    /// How soon do all nodes and subscribers have a changed instance?
    Latency(latency::LatencyArgs),
    /// How soon do listeners have a published configuration?
    Config(config::ConfigArgs),
    /// What are latency, highest rate and CPU time of each kind of request?
    Load(load::LoadArgs),
    /// How much CPU time does each of about 90 requests take at each server?
    Requests(requests::RequestsArgs),
    /// What does it cost when thousands of applications start, see a deployment, and lose a node?
    Fleet(fleet::FleetArgs),
    /// How many live instances does a cluster serve?
    Capacity(capacity::CapacityArgs),
    /// How do the costs grow with instances, services and nodes?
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
