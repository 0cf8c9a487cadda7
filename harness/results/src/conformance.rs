//! API compatibility in the record: cases, official clients, generated requests and attacks.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Outcome;
use crate::cases::{INTENDED, KNOWN, Likeness, add_tag, has_tag};
use crate::named;

/// All conformance cases of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Conformance {
    /// What the targets were compared with: a live target, or `recordings/1.4.1` when the real server was not there.
    pub reference: String,
    /// Targets that are shown and not held to anything: real Nacos of another version than the one cases are held to.
    /// Where they differ, the versions of Nacos do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub informative: Vec<String>,
    /// The differences that count in this run. Results up to 0.2.0 have none, and count by meaning.
    #[serde(default)]
    pub level: Level,
    /// The rows of `compat/DIFFERENCES.md` that cases name, by id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub listed: BTreeMap<String, Listed>,
    /// One entry per case and target.
    pub cases: Vec<CaseResult>,
    /// The outcomes of the cases, counted by target and then by area.
    pub summary: BTreeMap<String, BTreeMap<String, Counts>>,
}

impl Conformance {
    /// Gives each case its verdict at [`Self::level`], and counts the verdicts. The differences and tags of a case stay,
    /// so it can still be judged at every other level.
    pub fn settle(&mut self) {
        for case in &mut self.cases {
            if case.outcome == Outcome::Kept && !has_tag(case, KNOWN) {
                add_tag(case, INTENDED);
            }
            case.outcome = Likeness::of(case, self.level).outcome();
        }
        self.summary = self.counted();
    }

    /// Keeps these cases, and counts them again.
    pub fn retain(&mut self, is_kept: impl Fn(&CaseResult) -> bool) {
        self.cases.retain(is_kept);
        self.summary = self.counted();
    }

    /// What [`Self::summary`] must be.
    pub fn counted(&self) -> BTreeMap<String, BTreeMap<String, Counts>> {
        let mut summary: BTreeMap<String, BTreeMap<String, Counts>> = BTreeMap::new();
        for case in &self.cases {
            let areas = summary.entry(case.target.clone()).or_default();
            areas.entry(case.area.clone()).or_default().add(case.outcome);
        }
        summary
    }
}

/// An expected difference of Tandem.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Listed {
    /// What Nacos does; empty for a shortcoming.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub nacos: String,
    /// What Tandem does.
    pub tandem: String,
    /// What no longer works, in a sentence for the first page. Absent if no request fails by it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stops: Option<Translated>,
}

/// A text in the languages of the first page.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Translated {
    /// English.
    pub en: String,
    /// Simplified Chinese.
    pub zh: String,
}

/// Counts of outcomes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Counts {
    /// Cases with the same response, at the level of the run.
    pub pass: u32,
    /// Cases with a difference that nothing explains.
    pub fail: u32,
    /// Cases with a listed difference: an intended one, or a known shortcoming.
    #[serde(default)]
    pub kept: u32,
    /// Cases that were not tested.
    pub skip: u32,
    /// Cases that could not be judged.
    pub error: u32,
}

impl Counts {
    /// Adds one outcome.
    pub fn add(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Pass => self.pass += 1,
            Outcome::Fail => self.fail += 1,
            Outcome::Kept => self.kept += 1,
            Outcome::Skip => self.skip += 1,
            Outcome::Error => self.error += 1,
        }
    }

    /// Adds other counts.
    pub fn merge(&mut self, other: &Self) {
        self.pass += other.pass;
        self.fail += other.fail;
        self.kept += other.kept;
        self.skip += other.skip;
        self.error += other.error;
    }
}

/// By what the compatibility of one target was judged. The three are counted apart: a percentage of one says nothing about
/// the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Coverage {
    /// The target as written on the command line.
    pub target: String,
    /// Calls whose answers were recorded from real Nacos.
    pub recorded: Tally,
    /// Ways in which Nacos was reported to be used; a case of several steps counts once.
    pub field: Tally,
    /// Generated requests, each written in a way that was chosen at random.
    pub generated: Tally,
}

impl Coverage {
    /// Whether anything was asked of the target.
    pub fn is_judged(&self) -> bool {
        [&self.recorded, &self.field, &self.generated].iter().any(|it| it.judged > 0)
    }
}

/// How many of something were answered as the reference answers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Tally {
    /// Answered as the reference does.
    pub alike: u64,
    /// Answered otherwise on purpose, as said.
    pub kept: u64,
    /// All that were tried.
    pub judged: u64,
}

impl Tally {
    /// Adds one outcome.
    pub fn add(&mut self, outcome: Outcome) {
        self.alike += u64::from(outcome == Outcome::Pass);
        self.kept += u64::from(outcome == Outcome::Kept);
        self.judged += u64::from(outcome != Outcome::Skip);
    }
}

named! {
    /// How closely an answer is compared with the reference's. An answer that is alike at one level is alike at those before it.
    #[derive(
        Debug,
        Clone,
        Copy,
        Default,
        PartialEq,
        Eq,
        PartialOrd,
        Ord,
        Hash,
        Serialize,
        Deserialize,
        JsonSchema,
        clap::ValueEnum,
    )]
    #[serde(rename_all = "lowercase")]
    pub enum Level {
        /// What a client observes: success or failure, and the data
        #[default]
        Meaning = "meaning",
        /// Status and body, byte for byte
        Text = "text",
        /// Everything that is sent, including headers, framing and reason phrase
        Wire = "wire",
    }
}

/// One way in which an answer is not the reference's.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Differs {
    /// The first level at which it counts.
    pub level: Level,
    /// What, without the values: equal differences of many cases have the same text.
    pub what: String,
}

/// A part of a response in which a client notices a difference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Field {
    /// `status`, `body`, or the path of a JSON field, such as `hosts.weight`.
    pub name: String,
    /// The value at the reference, cut to 600 characters.
    pub expected: String,
    /// The value at the target.
    pub observed: String,
}

/// One case at one target.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct CaseResult {
    /// Stable id, e.g. `A001`; in a cluster `A001@cluster`.
    pub id: String,
    /// `instance`, `beat`, `service`, `operator`, …
    pub area: String,
    /// Method and path template, e.g. `POST /nacos/v1/ns/instance`.
    pub endpoint: String,
    /// Group of parameters the case is about, e.g. `metadata`; empty in runs recorded before there were groups.
    #[serde(default)]
    pub group: String,
    /// The target as written on the command line.
    pub target: String,
    /// The verdict at the level of the run. Results up to 0.3.0 have that of the level `wire`.
    pub outcome: Outcome,
    /// Tags of the case: `ephemeral`, `quirk`, `persistent`, `mutates-global`, `known-difference`, …
    #[serde(default)]
    pub tags: Vec<String>,
    /// Row of `compat/DIFFERENCES.md` that the case is in at this target; also when the difference does not hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub difference: Option<String>,
    /// Why it failed, was skipped or could not be judged, or what is kept. A pass has a reason where it differs beyond the level
    /// of the run.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Every way in which the answer is not the reference's, also where that is on purpose; empty where answers were not
    /// compared by level.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<Differs>,
    /// The first of the parts in which a client notices a difference.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<Field>,
    /// A shell script that shows the difference at a fresh server. Empty where the run's level sees none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub script: String,
    /// The request line and what was sent with it.
    pub request: String,
    /// What the reference answered; absent where both answers are equal, to keep the file small.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<Answer>,
    /// What the target answered; absent where both answers are equal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed: Option<Answer>,
}

impl CaseResult {
    /// The id of the case, without the name of a cluster behind an `@`.
    pub fn case_id(&self) -> &str {
        self.id.split('@').next().unwrap_or_default()
    }

    /// Whether the answer is the reference's, looked at that closely.
    pub fn is_alike(&self, level: Level) -> bool {
        if self.differs.is_empty() {
            return self.outcome == Outcome::Pass;
        }
        self.differs.iter().all(|it| it.level > level)
    }
}

/// One run of a program on an official client.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClientRun {
    /// `java`, `go`, `python` or `node`.
    pub client: String,
    /// The package and its version.
    pub package: String,
    /// What it ran with, as that says itself; empty when it did not run.
    pub runtime: String,
    /// The target as written on the command line.
    pub target: String,
    /// From the kind of the node written to, to the kind of the node subscribed to; absent when all are of one kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub direction: Option<String>,
    /// The steps in order.
    pub steps: Vec<ClientStep>,
}

/// One step of a program on an official client.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClientStep {
    /// `connect`, `register`, `appear`, … as in `compat/clients`.
    pub step: String,
    /// The verdict.
    pub outcome: Outcome,
    /// `push` or `poll`: by what the subscriber was told, in steps that wait for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way: Option<String>,
    /// End of the step since the start of the program, ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<f64>,
    /// From the call that made a change until the subscriber was told, ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_ms: Option<f64>,
    /// Why it failed, was skipped or could not be judged; empty on a pass.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Generated sequences of API calls at one target and a reference, side by side.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Random {
    /// The server that says what is right.
    pub reference: String,
    /// The target as written on the command line.
    pub target: String,
    /// The same seed makes the same sequences.
    pub seed: u64,
    /// Sequences that were played.
    pub sequences: u64,
    /// Calls of the sequences that were made; a sequence ends where it differs.
    pub operations: u64,
    /// Calls that were asked for.
    pub planned: u64,
    /// Answers that were compared: those of the calls, and what the harness read after each write.
    pub compared: u64,
    /// Sequences that took too long to be compared to their end.
    pub cut_short: u64,
    /// Answers that differ and are excused, by row of `compat/DIFFERENCES.md`.
    pub kept: BTreeMap<String, u64>,
    /// Sequences that differ without excuse.
    pub differing: u64,
    /// Of these, those that were shrunk.
    pub differences: Vec<RandomDifference>,
    /// Differences that did not show again when their sequence was played again with a pause after each write.
    pub unrepeated: Vec<String>,
    /// What could not be judged because the reference gave no answer.
    pub errors: Vec<String>,
    /// Wall time, seconds.
    pub duration_s: f64,
}

/// The shortest sequence that shows a difference.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RandomDifference {
    /// Number of the sequence it was found in.
    pub sequence: u64,
    /// The calls, the last one answered differently.
    pub steps: Vec<String>,
    /// What differs.
    pub reason: String,
    /// What the reference answered.
    pub expected: Answer,
    /// What the target answered; absent when it gave no answer.
    pub observed: Option<Answer>,
    /// The sequence as cases, where it was written.
    pub case_file: Option<String>,
}

/// One attack at one target, as a normal client saw it that worked at the same node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Hostile {
    /// The target as written on the command line.
    pub target: String,
    /// Name of the attack.
    pub attack: String,
    /// What was sent.
    pub does: String,
    /// Why it was tried.
    pub why: String,
    /// How often it was sent, over all connections.
    pub turns: u64,
    /// The verdict; absent at the reference, which is only shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// Why it is not a pass.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// 99th percentile of the normal client's calls from the beginning of the attack until the node was normal again, from
    /// when a call was due, ms; a call that failed counts with the 3 s for which a client waits.
    pub p99_ms: f64,
    /// The longest of these, ms.
    pub max_ms: f64,
    /// 99th percentile before the attack, ms.
    pub calm_p99_ms: f64,
    /// Calls of the normal client that failed.
    pub errors: u64,
    /// The first of them, in words.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub first_error: String,
    /// Instances that beat all the time and were missing in a list.
    pub lost: u64,
    /// From the first disturbed call to the end of the last one, ms.
    pub disturbed_ms: f64,
    /// Resident memory of the node at most, bytes.
    pub memory_bytes: u64,
    /// Whether the node's process lived on.
    pub survived: bool,
}

/// One HTTP answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Answer {
    /// Status code as sent; may be illegal HTTP (40301), which real Nacos does.
    pub status: u32,
    /// Content-Type header, absent when there was none.
    pub content_type: Option<String>,
    /// Selected response headers, lower-case names.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    /// Body as text, cut to 4096 characters.
    pub body: String,
}
