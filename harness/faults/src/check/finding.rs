//! The result of a checker: the verdict, the violations with their evidence, and the measurements.

use tandem_results::history::{Phase, Us};
use tandem_results::named;
use tandem_results::{Examination, Outcome};

use super::history_index::{HistoryIndex, Line};

/// Maximum number of violations per check that are kept with their evidence; all are counted.
pub(super) const SHOWN_MAX: usize = 10;

/// The verdict on a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The requirements were met.
    Pass,
    /// The scenario could not be judged.
    Unknown,
    /// A requirement was not met.
    Fail,
}

impl From<Verdict> for Outcome {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Pass => Self::Pass,
            Verdict::Unknown => Self::Error,
            Verdict::Fail => Self::Fail,
        }
    }
}

named! {
    /// A property that a history must have.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
    pub enum Check {
        /// All nodes show the same instances in time after the heal.
        Agreement = "agreement",
        /// At the end, every node serves all instances with live clients.
        NoLostInstance = "no-lost-instance",
        /// Deregistered instances do not come back.
        NoResurrection = "no-resurrection",
        /// Instances without a live client disappear in time.
        NoZombie = "no-zombie",
        /// A service with living clients is never shown empty.
        NoEmptiedService = "no-emptied-service",
        /// Enough requests are answered.
        Availability = "availability",
        /// Nodes without a fault show each other's changes as fast as before the fault.
        SyncLatency = "sync-latency",
        /// An acknowledged write to a register is present at the end, or was overwritten.
        NoLostWrite = "no-lost-write",
        /// All nodes apply writes in the same order, which is consistent with the times of the acknowledgements.
        LinearizableWrites = "linearizable-writes",
        /// No read returns a value that was overwritten by an acknowledged write.
        LinearizableReads = "linearizable-reads",
        /// Persistent writes through nodes without a fault are acknowledged again in time.
        WritePause = "write-pause",
        /// Every node and listener gets the last acknowledged content of every configuration.
        NoLostConfig = "no-lost-config",
        /// No node serves a configuration whose publish was refused.
        NoRefusedConfig = "no-refused-config",
        /// At the end, all nodes have the same registers and configurations.
        EqualReplicas = "equal-replicas",
    }
}

impl Check {
    /// The check with the given name.
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    /// Whether its findings count the violations that began at a Tandem node. No other check has an excuse.
    pub(crate) fn tells_origin(self) -> bool {
        !matches!(self, Check::Availability | Check::LinearizableReads | Check::NoRefusedConfig | Check::EqualReplicas)
    }

    /// Whether a scenario that names no checks demands this check. The other checks are measurements until a scenario
    /// names them.
    pub(crate) fn is_default(self) -> bool {
        !matches!(self, Check::Availability | Check::SyncLatency | Check::LinearizableReads | Check::WritePause)
    }
}

/// An event of the history that proves a violation.
#[derive(Debug, Clone, PartialEq)]
pub struct Evidence {
    /// Line of the history, from 1.
    pub line: Line,
    /// When the event ended.
    pub at: Us,
    /// The node at which it happened.
    pub node: Option<usize>,
    /// The event in words.
    pub what: String,
}

/// A violation of a check.
#[derive(Debug, Clone, PartialEq)]
pub struct Violation {
    /// A short explanation.
    pub says: String,
    /// The events that prove it, in order of time.
    pub evidence: Vec<Evidence>,
}

/// A distribution that was measured.
#[derive(Debug, Clone, PartialEq)]
pub struct Figure {
    /// Name of the quantity, e.g. `missing`.
    pub what: String,
    /// The node, for figures of a single node.
    pub node: Option<usize>,
    /// The phase, for figures of a single phase.
    pub phase: Option<Phase>,
    /// `ms`, `%` or `1`.
    pub unit: &'static str,
    /// The values, in no order.
    pub values: Vec<f64>,
}

impl Figure {
    /// Creates a figure of the whole run.
    pub fn new(what: impl Into<String>, unit: &'static str, values: Vec<f64>) -> Self {
        Self { what: what.into(), node: None, phase: None, unit, values }
    }

    /// Assigns the figure to a node.
    #[must_use]
    pub fn at(self, node: usize) -> Self {
        Self { node: Some(node), ..self }
    }

    /// Assigns the figure to a phase.
    #[must_use]
    pub fn during(self, phase: Phase) -> Self {
        Self { phase: Some(phase), ..self }
    }

    /// Median, 99th percentile and largest value; `None` without values.
    pub(crate) fn quantiles(&self) -> Option<[f64; 3]> {
        let mut values = self.values.clone();
        values.sort_by(f64::total_cmp);
        let at = |share: f64| values.get(((values.len() as f64 * share).ceil() as usize).max(1) - 1).copied();
        Some([at(0.5)?, at(0.99)?, at(1.0)?])
    }
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    /// The check.
    pub check: Check,
    /// Whether the scenario demands the check.
    pub is_demanded: bool,
    /// The verdict.
    pub verdict: Verdict,
    /// Number of violations.
    pub count: u64,
    /// Number of violations that began at a Tandem node. Excuses for official nodes do not apply to these.
    pub of_tandem: u64,
    /// The behaviour of Nacos 2.x or 3.x that has caused a violation, for each one whose cause the history proves.
    pub official_causes: Vec<&'static str>,
    /// The first violations.
    pub violations: Vec<Violation>,
    /// What the check has examined, and what not.
    pub examination: Examination,
    /// Number of its unknown parts that are a missing answer of an official node in a mixed cluster. Such a reason says
    /// nothing about the Tandem nodes.
    pub of_silence: usize,
    /// The measurements.
    pub figures: Vec<Figure>,
}

impl Finding {
    pub(super) fn new(check: Check) -> Self {
        Self {
            check,
            is_demanded: false,
            verdict: Verdict::Unknown,
            count: 0,
            of_tandem: 0,
            official_causes: Vec::new(),
            violations: Vec::new(),
            examination: Examination::default(),
            of_silence: 0,
            figures: Vec::new(),
        }
    }

    /// Counts a violation. The first violations are kept with their explanation and the lines that prove them.
    pub(super) fn violated(&mut self, history: &HistoryIndex<'_>, explain: impl FnOnce() -> (String, Vec<Line>)) {
        self.count += 1;
        if self.violations.len() < SHOWN_MAX {
            let (says, mut lines) = explain();
            lines.sort_unstable();
            lines.dedup();
            let evidence = lines.into_iter().filter_map(|it| history.evidence(it)).collect();
            self.violations.push(Violation { says, evidence });
        }
    }

    /// Records that the check could not be judged. Violations found elsewhere still make it fail.
    pub(super) fn unknown(&mut self, why: impl Into<String>) {
        self.examination.unknown.push(why.into());
    }

    /// Counts `examined` of `all` subjects as examined, and the others as exempt for this reason.
    pub(super) fn examined_of(&mut self, examined: usize, all: usize, exemption: &str) {
        self.examination.examine(examined);
        self.examination.exempt(all.saturating_sub(examined), exemption);
    }

    /// The finding with its verdict, after the check has seen all.
    pub(super) fn concluded(self, is_demanded: bool) -> Self {
        let verdict = match self.examination.outcome(self.count) {
            Outcome::Pass => Verdict::Pass,
            Outcome::Fail => Verdict::Fail,
            _ => Verdict::Unknown,
        };
        Self { is_demanded, verdict, ..self }
    }

    /// Records that a node gave no answer, so that its content cannot be judged.
    pub(super) fn unanswered(&mut self, history: &HistoryIndex<'_>, node: usize, why: impl Into<String>) {
        self.unknown(why);
        self.of_silence += usize::from(history.is_official_beside_tandem(node));
    }

    /// Whether there are no problems except missing answers of official nodes in a mixed cluster.
    pub(crate) fn is_but_silence(&self) -> bool {
        self.count == 0 && self.of_silence == self.examination.unknown.len()
    }

    /// The result in one sentence; `None` for a pass.
    pub fn says(&self) -> Option<String> {
        match self.verdict {
            Verdict::Pass => None,
            Verdict::Unknown => self.examination.gaps().into_iter().next(),
            Verdict::Fail => {
                let first = self.violations.first()?;
                let more = self.count.saturating_sub(1);
                Some(if more == 0 { first.says.clone() } else { format!("{} (and {more} more)", first.says) })
            }
        }
    }
}

/// A time as shown in reports: `12.031 s`.
pub(super) fn seconds(at: Us) -> String {
    format!("{}.{:03} s", at / 1_000_000, at % 1_000_000 / 1_000)
}

/// Microseconds as milliseconds.
pub(super) fn ms(time: Us) -> f64 {
    time as f64 / 1000.0
}
