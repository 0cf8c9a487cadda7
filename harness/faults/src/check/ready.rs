//! Checks whether a history can be judged at all: the generator kept up, the cluster was well before the first fault,
//! every fault had an effect, and the run reached its end.

use tandem_results::history::{Event, Phase, Us};

use super::FURTHER_NAMES;
use super::finding::{Check, seconds};
use super::health;
use super::history_index::HistoryIndex;

/// Largest delay of operations behind their due time, at the 99th percentile. With a larger delay, the load was not the
/// requested one.
const LAG_P99_MAX: Us = 1_000_000;

/// Reasons why the scenario cannot be judged, most important first: the generator, the cluster, the faults, the end.
pub(super) fn reasons(history: &HistoryIndex<'_>) -> Vec<String> {
    let mut reasons = Vec::new();
    let unsent = history.events.iter().filter(|it| matches!(it, Event::Unsent { .. })).count();
    if unsent > 0 {
        reasons.push(format!("the load generator could not keep up: {unsent} operations were due and not sent"));
    }
    if let Some(lag) = lag_p99(history).filter(|it| *it > LAG_P99_MAX) {
        reasons.push(format!("the load generator could not keep up: operations were {} late at p99", seconds(lag)));
    }
    reasons.extend(health::problems_before_the_fault(history));
    for spell in &history.faults {
        let (number, what) = (spell.fault.fault, &spell.fault.what);
        if !spell.proofs.iter().any(|it| it.0) {
            let proof = spell.proofs.first().and_then(|it| history.event(it.1));
            let seen = match proof {
                Some(Event::Proof { what, .. }) => format!(": {what}"),
                _ => ": no effect could be confirmed".to_owned(),
            };
            reasons.push(format!("fault {number} ({what}) had no effect{seen}"));
        }
    }
    let gave_up = history.events.iter().filter_map(|it| match it {
        Event::GaveUp { at, reason } => Some(format!("the scenario was aborted at {}: {reason}", seconds(*at))),
        _ => None,
    });
    reasons.extend(gave_up);
    if history.began(Phase::End).is_none() {
        reasons.push("the history is incomplete".to_owned());
    }
    let is_known = |name: &str| Check::of_name(name).is_some() || FURTHER_NAMES.iter().any(|it| it.0 == name);
    let strange = history.header.checks.iter().filter(|it| !is_known(it));
    reasons.extend(strange.map(|it| format!("the scenario requires {it:?}, which is not a known check")));
    reasons
}

/// Delay of client operations behind their due time, at the 99th percentile.
pub(super) fn lag_p99(history: &HistoryIndex<'_>) -> Option<Us> {
    let mut lags: Vec<Us> = history
        .events
        .iter()
        .filter_map(|it| match it {
            Event::Op(op) => Some(op.sent.saturating_sub(op.due)),
            _ => None,
        })
        .collect();
    lags.sort_unstable();
    lags.get((lags.len() * 99 / 100).min(lags.len().saturating_sub(1))).copied()
}
