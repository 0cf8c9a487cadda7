//! *write-pause*: through every node that no fault harms, persistent writes are acknowledged again in time.
//!
//! A pause is the time between two acknowledged writes through the same node, from the first fault until the final
//! phase. The time in which the node itself was stopped, cut off or without its disk does not count, nor [`REJOIN`] after it.
//! The verdict is unknown after a fault that has harmed all nodes. Without a limit in the scenario, the check is only a measurement.

use tandem_results::history::{Phase, Us};

use super::finding::{Check, Figure, Finding, ms, seconds};
use super::history_index::{HistoryIndex, Line, Spell};
use super::registers;

/// Kinds of faults that take no node out of service.
const HARMLESS: [&str; 4] = ["transfer-leader", "snapshot", "touch-members", "clock"];
/// An official follower of Nacos 2.x or 3.x sends writes to the former leader for up to this long after an election
/// (compat/spec/members-2.md §5). Such nodes get it on top of the limit.
const ROUTE_REFRESH: Us = 10_000_000;
/// The time in which a node finds its group again after its own fault.
const REJOIN: Us = 10_000_000;

/// An acknowledged write: its time and line. The bounds of the judged time have the line 0.
type Ack = (Us, Line);

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let begin = history.began(Phase::During)?;
    let end = history.began(Phase::Final).unwrap_or(history.end);
    let mut acks: Vec<Vec<Ack>> = vec![Vec::new(); history.nodes.len()];
    for register in registers::registers(history).values() {
        for write in register.writes() {
            if let (Some(done), Some(acks)) = (write.call.done, acks.get_mut(write.op.node)) {
                acks.push((done, write.line));
            }
        }
    }
    acks.iter().any(|it| !it.is_empty()).then_some(())?;
    let mut finding = Finding::new(Check::WritePause);
    for spell in outages(history).filter(|it| (0..history.nodes.len()).all(|node| it.involves(node))) {
        finding
            .unknown(format!("fault {} affected all nodes, so pauses during it were not checked", spell.fault.fault));
    }
    for (node, acks) in acks.iter_mut().enumerate() {
        // The final phase has no writes, so its beginning ends the last pause.
        acks.push((end, 0));
        if acks.iter().all(|it| it.0 > begin) {
            acks.push((begin, 0));
        }
        acks.sort_unstable();
        let all = Vec::from_iter(acks.array_windows().filter(|[from, to]| to.0 > begin && from.0 < end));
        let pauses = Vec::from_iter(all.iter().filter_map(|&&[from, to]| in_service(history, node, from, to)));
        finding.examined_of(pauses.len(), all.len(), "a fault affected their node");
        if let Some(longest) = pauses.into_iter().max_by_key(|(from, to)| to.0 - from.0) {
            judge(history, node, longest, &mut finding);
        }
    }
    Some(finding)
}

fn judge(history: &HistoryIndex<'_>, node: usize, (from, to): (Ack, Ack), finding: &mut Finding) {
    let pause = to.0 - from.0;
    finding.figures.push(Figure::new("longest pause of writes", "ms", vec![ms(pause)]).at(node));
    let extra = if history.is_later_nacos(node) { ROUTE_REFRESH } else { 0 };
    let limit = history.header.writes_within_us.saturating_add(extra);
    if history.header.writes_within_us == 0 || pause <= limit {
        return;
    }
    finding.of_tandem += u64::from(history.was_tandem(node, 0) || history.was_tandem(node, history.end));
    finding.violated(history, || {
        let since = seconds(from.0);
        let (name, pause, limit) = (history.node_name(node), seconds(pause), seconds(limit));
        let says = format!("{name} acknowledges no write for {pause} after {since}, but the limit is {limit}");
        (says, [from.1, to.1].into_iter().filter(|it| *it > 0).collect())
    });
}

fn outages<'a>(history: &'a HistoryIndex<'a>) -> impl Iterator<Item = &'a Spell<'a>> {
    history.faults.iter().filter(|it| !HARMLESS.contains(&it.fault.kind.as_str()))
}

/// The part of a pause after the node's own faults, if any.
fn in_service(history: &HistoryIndex<'_>, node: usize, from: Ack, to: Ack) -> Option<(Ack, Ack)> {
    let meanwhile = outages(history).filter(|it| it.involves(node) && it.fault.at <= to.0 && it.until() >= from.0);
    let back = meanwhile.map(|it| (it.until().saturating_add(REJOIN), 0)).max();
    Some((back.unwrap_or(from), to)).filter(|(from, to)| from.0 < to.0)
}
