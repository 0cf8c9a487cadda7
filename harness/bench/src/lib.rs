//! Measurements: each experiment runs once per round at one cluster and returns its observations.
//!
//! - `startup`, `memory`: resources a cluster uses before any load; `foreign_cpu`: what else ran meanwhile
//! - `latency`: time until a single change at one node shows at every node, or subscribers have received it
//! - `burst_convergence`: time until thousands of changes show at every node
//! - [`load`]: latency at a fixed rate, and the highest rate the cluster sustains; `persistent`: the same for
//!   persistent instances
//! - [`requests`]: CPU time of every kind of request, through each interface
//! - `capacity`: the highest number of live instances
//! - `configs`: time until listeners are told a published configuration
//! - `fleet`: costs and staleness while thousands of applications subscribe to a service that is deployed
//! - `scaling`: costs of an operation against the size of the data and the number of nodes
//! - [`profile`]: how much of each a run has; [`visit`]: one round at one target
//! - `fixture`: the instances that the load works on
//! - `bulk`, `census`, `visibility`: shared by several experiments
//!
//! Each experiment implements [`Experiment`], and its texts for reports are in the results' `experiments`. An experiment never
//! judges and never compares. It stops early when its [`Session`] is over, and adds a note.

pub mod bulk;
pub mod burst_convergence;
pub mod capacity;
pub mod census;
pub mod configs;
mod directions;
pub mod fixture;
pub mod fleet;
pub(crate) mod foreign_cpu;
pub mod latency;
pub mod load;
pub mod memory;
pub mod persistent;
pub mod profile;
pub mod requests;
pub mod scaling;
pub mod startup;
pub mod visibility;
pub mod visit;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use fixture::Fixture;
use futures::future::LocalBoxFuture;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tandem_client::{Api, Instance, NacosClient};
use tandem_results::experiments::About;
use tandem_results::history::addresses::loopback;
use tandem_results::stats::derived_seed;
use tandem_results::{Observation, keep_first};
use tandem_targets::{Cluster, KEEP, Node, Progress};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Minimum number of samples of a series per round, however slow the machine. Official nodes take seconds for each
/// sample, and a round without a sample says nothing about its target.
const SAMPLES_MIN: usize = 3;

/// Why an experiment that [needs HTTP v1](Experiment::needs_v1) takes no other protocol.
pub const NEEDS_V1: &str = "it measures HTTP v1 requests, and supports no other --protocol";

/// An error of an experiment that is not the fault of its target. Every other error fails the run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotMeasured {
    #[error("the time limit was reached before this measurement")]
    NoTime,
    #[error("it needs more than one node")]
    SingleNode,
    #[error("the nodes do not share configurations; use `tandem bench config`, which gives them a database")]
    NoSharedConfigurations,
    #[error("{0}, so its writes would be unrealistically fast")]
    NoFsync(String),
}

/// An experiment that runs once in each round. The value holds its size.
pub trait Experiment: fmt::Debug + Send + Sync {
    /// Its texts in reports.
    fn about(&self) -> &'static About;

    /// Runs the experiment, and removes its instances again.
    ///
    /// # Errors
    /// When nothing could be measured.
    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>>;

    /// The usual length of a round. `has_timers` says that the target holds changes back, as real Nacos does.
    fn length(&self, has_timers: bool) -> Duration;

    /// Whether the experiment times single changes, one after the other.
    fn times_single_changes(&self) -> bool {
        false
    }

    /// Whether the experiment works on the instances of the `Fixture`.
    fn needs_fixture(&self) -> bool {
        false
    }

    /// Whether the experiment is about requests that only HTTP v1 has. The others work with every protocol.
    fn needs_v1(&self) -> bool {
        false
    }

    /// Whether instances without heartbeats must expire as usual.
    fn needs_expiry(&self) -> bool {
        false
    }
}

/// The results of an experiment in one round.
#[derive(Debug)]
pub struct Done {
    /// The rows.
    pub observations: Vec<Observation>,
    /// Instances that every node now holds in addition; `None` when the number is unknown.
    pub left_behind: Option<u64>,
}

impl From<Vec<Observation>> for Done {
    fn from(observations: Vec<Observation>) -> Self {
        Self { observations, left_behind: Some(0) }
    }
}

/// The context of one run of an experiment at one cluster.
pub struct Session<'a> {
    /// The cluster under measurement.
    pub cluster: &'a Cluster,
    /// One client per node, in node order.
    pub clients: &'a [Arc<NacosClient>],
    /// Number of the round, counted from 0.
    pub round: usize,
    /// Unique in the run for every target and round. Every service name starts with it.
    pub tag: String,
    /// The instances for load, where load is planned and they could be registered.
    pub fixture: Option<&'a Fixture>,
    /// Instances that every node holds while nothing is being measured; `None` when the number is unknown.
    pub resident: Option<u64>,
    /// Whether the servers live on after the run. If not, data that is expensive to clean up may stay.
    pub outlives_the_run: bool,
    /// Seed of the run.
    pub seed: u64,
    /// Time at which the experiment must end by itself.
    pub deadline: Instant,
    /// Cancelled when the user wants to stop.
    pub stop: &'a CancellationToken,
    /// Receiver of progress messages.
    pub progress: &'a dyn Progress,
}

impl Session<'_> {
    /// Random choices for the given purpose. They do not depend on the target, so every target gets the same choices in
    /// the same round.
    pub fn random(&self, purpose: &str) -> StdRng {
        StdRng::seed_from_u64(derived_seed(self.seed, &[purpose, &self.round.to_string()]))
    }

    /// Whether the experiment must end now.
    pub(crate) fn is_over(&self) -> bool {
        self.stop.is_cancelled() || Instant::now() >= self.deadline
    }

    /// Context path of the cluster; all nodes share it.
    pub fn context(&self) -> &str {
        self.clients.first().map_or("", |it| it.context())
    }

    /// The requests in the cluster's protocol and namespace.
    pub fn api(&self) -> &Api {
        self.cluster.access().api()
    }

    /// Creates instance number `index` of the experiment in `service`.
    pub fn instance(&self, service: &str, index: usize) -> Instance {
        Instance::kept(service, loopback(index), 8000 + (index % 1000) as u16, KEEP)
    }

    /// Shows the progress of an experiment.
    pub fn show(&self, experiment: &str, done: usize, planned: usize) {
        let (round, target) = (self.round + 1, &self.cluster.target);
        self.progress.status(&format!("{experiment} on {target}, round {round}: {done}/{planned}"));
    }

    /// If a series of samples must end early, returns the note that says so. Even without time left, a series gets
    /// `SAMPLES_MIN` samples.
    pub(crate) fn cut_short(&self, done: usize, planned: usize) -> Option<String> {
        let why = if self.stop.is_cancelled() {
            "the run was interrupted"
        } else if done >= SAMPLES_MIN && self.is_over() {
            "the time limit was reached"
        } else {
            return None;
        };
        Some(format!("round {}: {done} of {planned} samples, then {why}", self.round + 1))
    }
}

/// Whether the nodes are of different kinds.
pub fn is_mixed(nodes: &[Node]) -> bool {
    nodes.windows(2).any(|it| matches!(it, [a, b] if a.kind != b.kind))
}
