//! Measurements in the record: distributions, their ratios, and the agreement of members.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Outcome;

/// One distribution that was measured.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Measurement {
    /// The target as written on the command line.
    pub target: String,
    /// The name of the experiment, such as `sync-latency` or `push-latency`.
    pub experiment: String,
    /// What distinguishes this row from others of the experiment, e.g. `{"direction":"nacos→tandem"}`.
    #[serde(default)]
    pub variant: BTreeMap<String, String>,
    /// Unit of every number of the row: `ms`, `bytes`, `1/s`, `instances`, `% of a core`.
    pub unit: String,
    /// How many values the distribution holds.
    pub samples: u64,
    /// Operations that failed or timed out and are not among the samples.
    pub errors: u64,
    /// Median.
    pub p50: f64,
    /// 90th percentile.
    pub p90: f64,
    /// 99th percentile.
    pub p99: f64,
    /// 99.9th percentile.
    pub p999: f64,
    /// Largest value.
    pub max: f64,
    /// Arithmetic mean.
    pub mean: f64,
    /// Figures of each round, in round order.
    #[serde(default)]
    pub rounds: Vec<RoundStats>,
    /// The whole distribution as an HdrHistogram V2 (deflate), base64, in thousandths of `unit`.
    pub histogram: String,
    /// Anything the reader must know, e.g. that the generator fell behind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Load only: the target had no steady rate, in its warm-up or over the rounds. The row has no ratio.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not_warm: bool,
    /// The figures whose rounds disagree, `p50` or `p99`, each with its range over the rounds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inconclusive: BTreeMap<String, Range>,
}

/// The lowest and the highest value that a figure had in a round.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Range {
    /// The lowest value.
    pub low: f64,
    /// The highest value.
    pub high: f64,
}

/// One round's share of a measurement.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RoundStats {
    /// Values in this round.
    pub samples: u64,
    /// Median of the round.
    pub p50: f64,
    /// 99th percentile of the round.
    pub p99: f64,
    /// Mean of the round.
    pub mean: f64,
}

/// Random operations at one target, and whether all nodes then held the same, as the clients were told.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Agreement {
    /// The target as written on the command line.
    pub target: String,
    /// Pass: the nodes agreed with each other and with the answers within the limit, and went on to; every member list
    /// was right; every change came through along every pair of nodes. Error: it could not be judged.
    pub outcome: Outcome,
    /// Seed of the operations.
    pub seed: u64,
    /// Operations that were planned.
    pub planned: u64,
    /// Operations that were acknowledged.
    pub acknowledged: u64,
    /// Requests that were repeated at another node, as official clients do.
    pub retried: u64,
    /// Operations without a clear answer: either state of their instance is right.
    pub indefinite: u64,
    /// Operations that the servers refused.
    pub refused: u64,
    /// Operations left out because an earlier one of their instance failed.
    pub left_out: u64,
    /// Deletions of empty services that were refused.
    pub deletions_refused: u64,
    /// Services that were worked on.
    pub services: u64,
    /// Instances that must be there in the end.
    pub instances: u64,
    /// Last acknowledgement to agreement, ms; absent when it never came.
    pub agreed_after_ms: Option<f64>,
    /// Agreement later than this is a failure, ms.
    pub limit_ms: f64,
    /// How long agreement was watched afterwards, ms.
    pub watched_ms: f64,
    /// How often nodes that had agreed no longer did.
    pub breaks: u64,
    /// Differences when patience ended, or at the first break.
    pub differing: u64,
    /// The first of them, in words.
    #[serde(default)]
    pub differences: Vec<String>,
    /// What is wrong with the member lists, in words.
    #[serde(default)]
    pub members: Vec<String>,
    /// Every kind of change along every pair of nodes; their times are among the measurements.
    #[serde(default)]
    pub pairs: Vec<PairCheck>,
    /// The first answers that were not as expected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// One kind of change in one direction.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct PairCheck {
    /// `registered`, `updated`, `unhealthy`, `deregistered` or `expired`.
    pub change: String,
    /// From the kind of node that was written to, to the kind that was looked at, e.g. `nacos→tandem`.
    pub direction: String,
    /// How often it was right there in time.
    pub held: u64,
    /// How often it was not.
    pub failed: u64,
    /// What was there instead, in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<String>,
}

/// One kind of change of health at one target, against the time in which official nodes make it. The times themselves
/// are the row of `expiry-latency` with the same words.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct WindowCheck {
    /// The target as written on the command line.
    pub target: String,
    /// `last beat → unhealthy`, `last beat → gone`, `beat again → healthy`, `port closed → unhealthy`, …
    pub change: String,
    /// Which instances: `default timeouts`, `timeouts in metadata`, `beats again`, `checked over TCP`.
    pub instances: String,
    /// Seen at `the owner` or at `another node`.
    pub at: String,
    /// Seen by `read` or by `push`.
    pub by: String,
    /// In a mixed cluster, from the kind of the responsible node to the kind of the one that showed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub direction: Option<String>,
    /// Whether only real nodes had a part in it: what the others are held to.
    pub is_real: bool,
    /// Pass: every instance inside. Fail: one outside or never seen. Error: it could not be judged.
    pub outcome: Outcome,
    /// Official nodes are never as early as this, ms.
    pub above_ms: f64,
    /// Official nodes have done it by then, ms.
    pub at_most_ms: f64,
    /// Changes that were seen.
    pub samples: u64,
    /// Changes that never were.
    pub missing: u64,
    /// Instances that were gone for a while and came back before they went for good.
    pub flickered: u64,
    /// Changes outside both the official time and what the real server showed in this run.
    pub outside: u64,
    /// Earliest, ms.
    pub min_ms: Option<f64>,
    /// Latest, ms.
    pub max_ms: Option<f64>,
    /// Earliest at the real server in this run, ms; absent when there was none.
    pub real_min_ms: Option<f64>,
    /// Latest at the real server in this run, ms.
    pub real_max_ms: Option<f64>,
    /// Largest difference between the cumulative distributions of the target and of the real server, 0 to 1.
    pub difference: Option<f64>,
    /// Why it is not a pass, in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reasons: Vec<String>,
}

/// Target over target, within one run.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Ratio {
    /// The experiment compared.
    pub experiment: String,
    /// The variant compared.
    #[serde(default)]
    pub variant: BTreeMap<String, String>,
    /// `p50`, `p99`, `mean`.
    pub stat: String,
    /// Target above the line.
    pub numerator: String,
    /// Target below the line.
    pub denominator: String,
    /// The ratio.
    pub value: f64,
    /// Lower end of the 95 % bootstrap interval, or of the range.
    pub low: f64,
    /// Upper end of the 95 % bootstrap interval, or of the range.
    pub high: f64,
    /// Whether the ends are the extreme ratios of single rounds: a confidence interval needs five rounds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_range: bool,
    /// Whether the rounds of either target disagree. Only the range from `low` to `high` is known then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inconclusive: bool,
}
