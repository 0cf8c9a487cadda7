//! *sync-latency*: during a fault, nodes without a fault show each other's changes as fast as before.
//!
//! A probe repeatedly makes a change at one node and reads another node until it shows the change. Only pairs in which
//! neither node has a fault are judged. During the faults, the 99th percentile of the time from acknowledgement to
//! visibility must be at most [`SLOWER_MAX`] times the value before, and every acknowledged change must become visible.

use tandem_results::history::{Change, Event, Phase, Us};

use super::finding::{Check, Figure, Finding, ms, seconds};
use super::history_index::{HistoryIndex, Line};

/// Largest accepted ratio of the latency during the faults to the latency before.
const SLOWER_MAX: f64 = 2.0;

/// Minimum number of changes per phase. With fewer, the 99th percentile would be the slowest change, and the slowest
/// changes of two phases differ by chance.
const CHANGES_MIN: usize = 200;

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let changes: Vec<(Line, &Change)> = history
        .events
        .iter()
        .enumerate()
        .filter_map(|(position, event)| match event {
            Event::Change(it) if it.is_made => Some((position + 1, it)),
            _ => None,
        })
        .collect();
    if changes.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::SyncLatency);
    let apart = |it: &Change| history.faults.iter().all(|fault| !fault.involves(it.from) && !fault.involves(it.to));
    finding.examined_of(changes.iter().filter(|it| apart(it.1)).count(), changes.len(), "a fault affected their node");
    let of = |phase| {
        let of_it = changes.iter().filter(move |it| history.phase_at(it.1.done) == phase);
        let seen = of_it.filter(|it| apart(it.1)).filter_map(|(_, it)| Some(ms(it.shown?.saturating_sub(it.done))));
        Figure::new("a probe's change → another node", "ms", seen.collect()).during(phase)
    };
    for (line, change) in changes.iter().filter(|it| it.1.shown.is_none() && apart(it.1)) {
        finding.of_tandem += u64::from(history.was_tandem(change.from, change.sent));
        finding.violated(history, || {
            let (from, to) = (history.node_name(change.from), history.node_name(change.to));
            let at = seconds(change.done);
            (format!("{to} did not list in time the change that {from} acknowledged at {at}"), vec![*line])
        });
    }
    let (before, during, after) = (of(Phase::Before), of(Phase::During), of(Phase::After));
    match (before.quantiles(), during.quantiles()) {
        (Some([_, usual, _]), Some([_, p99, _])) if before.values.len().min(during.values.len()) >= CHANGES_MIN => {
            if p99 > SLOWER_MAX * usual {
                finding.of_tandem +=
                    u64::from(changes.iter().any(|it| apart(it.1) && history.was_tandem(it.1.from, it.1.sent)));
                slower(history, &changes, (usual, p99), apart, &mut finding);
            }
        }
        _ => finding.unknown(format!(
            "{} changes were seen before the fault and {} during it, but {CHANGES_MIN} are needed",
            before.values.len(),
            during.values.len()
        )),
    }
    finding.figures.extend([before, during, after].into_iter().filter(|it| !it.values.is_empty()));
    Some(finding)
}

fn slower(
    history: &HistoryIndex<'_>,
    changes: &[(Line, &Change)],
    (usual, p99): (f64, f64),
    apart: impl Fn(&Change) -> bool,
    finding: &mut Finding,
) {
    finding.violated(history, || {
        let took = |it: &Change| it.shown.map_or(0, |shown| shown.saturating_sub(it.done));
        let during = changes.iter().filter(|it| history.phase_at(it.1.done) == Phase::During && apart(it.1));
        let mut slowest: Vec<(Us, Line)> = during.map(|(line, it)| (took(it), *line)).collect();
        slowest.sort_unstable();
        let says = format!(
            "between nodes without a fault, a change took {p99:.1} ms at p99 during the fault, and {usual:.1} ms \
             before it"
        );
        (says, slowest.iter().rev().take(3).map(|it| it.1).collect())
    });
}
