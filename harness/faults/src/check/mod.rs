//! Judges a history. The judgement is a pure function: the same history always gives the same result.
//!
//! The file of every checker begins with the exact rules of the check. A check passes only if it has examined
//! something, and all that was due ([`tandem_results::Examination`]). Each violation comes
//! with a short explanation and the lines of the history that prove it. The scenario passes when every demanded check
//! passes. It is unknown, whatever the checks find, when the load was not sent, when the cluster was unwell before the
//! first fault, when a fault had no effect, or when the run did not reach its end. The run then did not test what the
//! scenario describes.

use tandem_results::history::{Event, Header, Us};
use tandem_results::{Lane, LogLine, TimelineEvent, TimelineSample};

mod agreement;
mod availability;
mod configs;
mod curves;
mod emptied;
mod exclusion;
mod felt;
mod finding;
mod health;
mod history_index;
mod lanes;
mod lifetimes;
mod linear;
mod looks;
mod lost;
mod lost_config;
mod lost_write;
mod origin;
mod owner;
mod reads;
mod ready;
mod record;
mod refused_config;
mod registers;
mod replacement;
mod replicas;
mod resurrection;
mod stale_list;
mod sync;
mod visibility;
mod write_order;
mod write_pause;
mod zombie;

pub use finding::{Check, Evidence, Figure, Finding, Verdict, Violation};
pub(crate) use replacement::RENEWAL;
pub(crate) use stale_list::STALE_MAX;

use history_index::HistoryIndex;

/// The name by which a scenario demands an operator's settings. They are registers, so [`Check::NoLostWrite`] judges them.
pub(crate) const NO_LOST_SETTING: &str = "no-lost-setting";
/// The name by which a scenario demands locks. Their verdict is part of [`Check::LinearizableWrites`].
pub const MUTUAL_EXCLUSION: &str = "mutual-exclusion";
/// The name by which a scenario demands the lists of gRPC subscribers. Their verdict is part of [`Check::Agreement`].
pub(crate) const NO_STALE_LIST: &str = "no-stale-list";
/// The names that scenarios have for a further load and its check.
pub(crate) const FURTHER_NAMES: [(&str, Check); 3] = [
    (NO_LOST_SETTING, Check::NoLostWrite),
    (MUTUAL_EXCLUSION, Check::LinearizableWrites),
    (NO_STALE_LIST, Check::Agreement),
];

/// The judgement of a history.
#[derive(Debug, Clone)]
pub struct Judgement {
    /// The parameters of the run.
    pub header: Header,
    /// Reasons why the scenario cannot be judged, whatever the checks found; most important first. Empty when it can be
    /// judged.
    pub unready: Vec<String>,
    /// The results of the checks for which the history has data.
    pub findings: Vec<Finding>,
    /// Further measurements: what clients felt, and how long changes took to reach other nodes, according to the looks.
    pub figures: Vec<Figure>,
    /// Faults with their duration, and the phases.
    pub timeline: Vec<TimelineEvent>,
    /// Answered requests and missing instances over time.
    pub samples: Vec<TimelineSample>,
    /// What each node did.
    pub lanes: Vec<Lane>,
    /// What the nodes logged around the violations.
    pub log: Vec<LogLine>,
    /// The verdict on the scenario.
    pub verdict: Verdict,
}

impl Judgement {
    /// The times of the events that prove the first violation of each demanded check.
    pub(crate) fn moments(&self) -> Vec<Us> {
        let demanded = self.findings.iter().filter(|finding| finding.is_demanded);
        let violations = demanded.filter_map(|finding| finding.violations.first());
        violations.flat_map(|violation| &violation.evidence).map(|evidence| evidence.at).collect()
    }

    /// The result of a check.
    pub fn finding(&self, check: Check) -> Option<&Finding> {
        self.findings.iter().find(|it| it.check == check)
    }
}

/// Judges a history; `None` when it has no header.
pub fn judge(events: &[Event]) -> Option<Judgement> {
    let history = HistoryIndex::new(events)?;
    let header = history.header.clone();
    let unready = ready::reasons(&history);
    let findings: Vec<_> = Check::ALL.into_iter().filter_map(|it| finding(&history, it)).collect();
    let demanded = findings.iter().filter(|it| it.is_demanded);
    let verdict = match demanded.map(|it| it.verdict).max() {
        _ if !unready.is_empty() => Verdict::Unknown,
        // No demanded check was judged.
        None => Verdict::Unknown,
        Some(worst) => worst,
    };
    Some(Judgement {
        header,
        unready,
        findings,
        figures: [felt::figures(&history), visibility::figures(&history)].concat(),
        timeline: curves::timeline(&history),
        samples: curves::samples(&history),
        lanes: lanes::lanes(&history),
        log: events
            .iter()
            .filter_map(|event| if let Event::Logged(line) = event { Some(line.clone()) } else { None })
            .collect(),
        verdict,
    })
}

fn finding(history: &HistoryIndex<'_>, check: Check) -> Option<Finding> {
    let checks = &history.header.checks;
    let names = |name: &str| checks.iter().any(|it| it == name);
    let is_named = names(check.name()) || FURTHER_NAMES.iter().any(|(name, of)| *of == check && names(name));
    let is_demanded = is_named || (checks.is_empty() && check.is_default());
    let found = match check {
        Check::Agreement if names(NO_STALE_LIST) => {
            agreement::check(history).map(|found| stale_list::check(history, found))
        }
        Check::Agreement => agreement::check(history),
        Check::NoLostInstance => lost::check(history),
        Check::NoResurrection => resurrection::check(history),
        Check::NoZombie => zombie::check(history),
        Check::NoEmptiedService => emptied::check(history),
        Check::Availability => availability::check(history),
        Check::SyncLatency => sync::check(history),
        Check::NoLostWrite => lost_write::check(history, names(NO_LOST_SETTING)),
        Check::LinearizableWrites if names(MUTUAL_EXCLUSION) || exclusion::applies(history) => {
            Some(exclusion::check(history, write_order::check(history).unwrap_or_else(|| Finding::new(check))))
        }
        Check::LinearizableWrites => write_order::check(history),
        Check::LinearizableReads => reads::check(history),
        Check::WritePause => write_pause::check(history),
        Check::NoLostConfig => lost_config::check(history),
        Check::NoRefusedConfig => refused_config::check(history),
        // Only on demand: it would repeat most violations of the checks on registers.
        Check::EqualReplicas => is_named.then(|| replicas::check(history)).flatten(),
    };
    let missing = || {
        let mut finding = Finding::new(check);
        finding.unknown(format!("the history contains nothing that {} could check", check.name()));
        finding
    };
    let finding = found.or_else(|| is_named.then(missing))?;
    // Without a bound, these two are only measurements.
    let is_bounded = match check {
        Check::Availability => history.header.answered_min.is_some() || history.header.answered_within_us > 0,
        Check::WritePause => history.header.writes_within_us > 0,
        _ => true,
    };
    Some(finding.concluded(is_demanded && is_bounded))
}

#[cfg(test)]
mod tests;
