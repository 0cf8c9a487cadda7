//! The record of one run: `results.json`, schema `tandem-results/1`.
//!
//! Everything a report shows is read from here and from nowhere else, so a report can be rendered again, compared
//! with a baseline or read by another program. Times are milliseconds, sizes bytes, rates per second, unless a field
//! says otherwise.
//!
//! - [`experiments`]: their names and texts; [`rows`], [`ratios`], [`stats`]: from observations to measurements
//! - [`resolution`], `inconclusive`: what a measurement can support
//! - [`products`]: what each product documents, and the known causes of its findings
//! - [`cases`], [`client_calls`], [`refusal`], [`harm`]: what the verdict on an API case means
//! - [`history`]: the events of a fault scenario; [`host`]: the machine and its load
//! - [`secrets`]: masks passwords and tokens in results, histories and logs

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub mod cases;
pub mod client_calls;
mod conformance;
pub mod deletions;
mod examination;
pub mod experiments;
mod fault;
pub mod harm;
pub mod history;
pub mod host;
mod inconclusive;
mod measurement;
mod named;
mod observation;
pub mod products;
pub mod ratios;
pub mod refusal;
mod released_cases;
mod released_texts;
mod rename;
pub mod resolution;
pub mod rows;
pub mod secrets;
mod shell;
pub mod stats;

pub use conformance::{
    Answer, CaseResult, ClientRun, ClientStep, Conformance, Counts, Coverage, Differs, Field, Hostile, Level, Listed,
    Random, RandomDifference, Tally, Translated,
};
pub use examination::Examination;
pub use fault::{
    Fault, FaultCheck, FaultEvidence, FaultFigure, FaultViolation, Lane, LogLine, TimelineEvent, TimelineSample,
    unseen_bugs,
};
pub use measurement::{Agreement, Measurement, PairCheck, Range, Ratio, RoundStats, WindowCheck};
pub use observation::{Observation, keep_first};
pub use shell::quoted;

/// Reason of a skip that the user chose with the profile.
pub const NOT_PLANNED: &str = "not in this profile for such a target";
/// Beginning of the reason of a skip for a measurement that failed.
pub const NO_VALUE: &str = "no value";
/// Beginning of the reason of a skip for a target that failed to start.
pub const NO_START: &str = "did not start";
/// Beginning of the reason of a skip for a scenario that needs something which the product does not offer.
pub const NOT_SUPPORTED: &str = "not supported: ";
/// Value of [`Run::profile`] in the default comparison.
pub const OVERVIEW: &str = "overview";
/// Value of [`Run::profile`] of `tandem verify`, whose result is an [`Agreement`] without operations.
pub const VERIFY: &str = "verify";
/// The suffix of a target whose real Nacos runs without its delays.
pub const TUNED: &str = "tuned";
/// Value of [`Results::schema`] that this version writes and reads.
pub const SCHEMA: &str = "tandem-results/1";

/// A whole run.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Results {
    /// Always `tandem-results/1`.
    pub schema: String,
    /// What ran, where and how to repeat it.
    pub run: Run,
    /// The clusters that were measured, in the order they were named.
    pub targets: Vec<Target>,
    /// Byte-for-byte API cases; absent when the run had none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conformance: Option<Conformance>,
    /// Runs of official clients; the verdicts on their steps are among the conformance cases, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<ClientRun>,
    /// Generated sequences of API calls beside a reference, one entry per target; empty when the run had none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub random: Vec<Random>,
    /// By what the compatibility of each target was judged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coverage: Vec<Coverage>,
    /// Hostile clients, one entry per target and attack; empty when the run had none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hostile: Vec<Hostile>,
    /// One row per target, experiment and variant.
    #[serde(default)]
    pub measurements: Vec<Measurement>,
    /// Whether the nodes of a target hold the same after random operations; empty when the run did not look.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agreements: Vec<Agreement>,
    /// Whether changes of health fell into the times in which official nodes make them; empty when the run did not look.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<WindowCheck>,
    /// Fault scenarios; empty until a run injects faults.
    #[serde(default)]
    pub faults: Vec<Fault>,
    /// Target over target, within this run.
    #[serde(default)]
    pub ratios: Vec<Ratio>,
    /// What was asked for and not done, with the reason.
    #[serde(default)]
    pub skipped: Vec<Skipped>,
}

/// What ran, where and how to repeat it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Run {
    /// Unique name of the run, also its default folder.
    pub id: String,
    /// RFC 3339, UTC.
    pub started_at: String,
    /// Wall time of the whole run, seconds.
    pub duration_s: f64,
    /// `overview` or `full`; the other commands write their own name. Up to 0.2.0 also `quick`, `warm` or `standard`.
    pub profile: String,
    /// Seed of every random choice of the run.
    pub seed: u64,
    /// The command line that repeats the run.
    pub command: String,
    /// Version of the harness.
    pub version: String,
    /// Commit of the tree it was built from, `unknown` outside a checkout, with `-dirty` when it had changes.
    pub git_commit: String,
    /// The machine.
    pub host: Host,
    /// How busy the machine was besides the run, and whether the load generator kept up.
    pub load: MachineLoad,
}

/// The machine of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Host {
    /// Model name from `/proc/cpuinfo`.
    pub cpu: String,
    /// Logical processors.
    pub cores: usize,
    /// Physical memory, bytes.
    pub memory_bytes: u64,
    /// Kernel release.
    pub kernel: String,
}

/// How busy the machine was.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct MachineLoad {
    /// One-minute load average when the run began.
    pub load_average_before: f64,
    /// Share of all processor time that was in use just before the run, 0 to 1. Unlike the load average, it does not
    /// remember the harness' own build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_busy_share_before: Option<f64>,
    /// One-minute load average when it ended.
    pub load_average_after: f64,
    /// Share of all processor time used by the whole machine during the run, 0 to 1.
    pub cpu_busy_share: f64,
    /// Share of processor time stolen by the hypervisor, 0 to 1.
    pub cpu_steal_share: f64,
    /// Worst 99th percentile over all open-loop experiments of how late a request was sent, ms.
    pub generator_lag_p99_ms: Option<f64>,
    /// False when a generator fell so far behind its schedule that the figures say more about it than about the target.
    pub generator_kept_up: bool,
}

/// One cluster that was measured.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Target {
    /// The target as written on the command line, e.g. `3xnacos@1.4.1`.
    pub target: String,
    /// Its members.
    pub nodes: Vec<TargetNode>,
    /// Start of the first process to the cluster being usable, ms; one per start.
    pub ready_ms: Vec<f64>,
    /// Resident memory of each node when idle and empty, bytes; empty where it cannot be read.
    pub rss_bytes: Vec<u64>,
    /// Processor seconds each node used from its start until it was ready.
    pub cpu_seconds: Vec<f64>,
    /// Protocol of the clients: `HTTP v1`, `HTTP v2`, `HTTP v3` or `gRPC`. Empty in old results, which used HTTP v1.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub protocol: String,
    /// Whether the clients logged in.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub authenticated: bool,
}

impl Target {
    /// The version of real Nacos as numbers, which sort from old to new. `None` for every other server, which sorts
    /// first.
    pub fn nacos_release(&self) -> Option<Vec<u32>> {
        let node = self.nodes.first().filter(|_| self.nodes.iter().all(|node| node.kind == "nacos"))?;
        Some(node.version.trim_start_matches('v').split('.').map(|part| part.parse().unwrap_or_default()).collect())
    }
}

/// One member of a target.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct TargetNode {
    /// `tandem`, `nacos`, `docker` or `url`.
    pub kind: String,
    /// Version it runs, as far as known.
    pub version: String,
    /// How it was launched, in words: `process`, `JDK 17 + Maven artifacts`, `container`, `already running`.
    pub launch: String,
    /// `host:port`.
    pub address: String,
    /// What exactly ran: coordinates and hash, image and digest, path of the binary.
    pub artifact: String,
    /// Where it keeps configurations, such as `embedded Derby` or `MariaDB`. Empty if that is not known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub storage: String,
    /// Every setting that the harness gave it besides the product's defaults, addresses, ports and folders. Secrets are
    /// masked. Absent for a server that the harness did not start, and up to 0.3.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<Vec<String>>,
}

/// The verdict on one case or property.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It held.
    Pass,
    /// It did not hold.
    Fail,
    /// It differs on purpose, and exactly as said: the case names the row of `compat/DIFFERENCES.md` and what must be
    /// answered instead. One that does not hold, or that is gone, is a failure.
    Kept,
    /// It was not tried; the reason says why.
    Skip,
    /// It could not be judged: set-up failed, no answer came, or the harness itself failed.
    #[default]
    Error,
}

/// Something asked for and not done.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Skipped {
    /// What: an experiment, a target, an area.
    pub what: String,
    /// Why, and what would make it run.
    pub reason: String,
}

impl Skipped {
    /// Whether this was tried and failed as a whole: a measurement, or the start of a target.
    pub fn is_failure(&self) -> bool {
        self.reason.starts_with(NO_VALUE) || self.reason.starts_with(NO_START)
    }
}
