//! *write-pause*: through every node without a fault, persistent writes are acknowledged again in time.
//!
//! A pause is the time between two acknowledged writes through the same node, from the first fault until the final
//! phase. A pause during which the node itself was stopped, cut off or without its disk does not count. Without a limit
//! in the scenario, the check is only a measurement.

use super::finding::{Check, Figure, Finding, ms, seconds, when};
use super::history_index::{HistoryIndex, Line};
use super::registers;
use crate::history::{Phase, Us};

/// Kinds of faults that take no node out of service.
const HARMLESS: [&str; 4] = ["transfer-leader", "snapshot", "touch-members", "clock"];
/// An official follower of Nacos 2.x or 3.x sends writes to the former leader for up to this long after an election
/// (compat/spec/members-2.md §5). Such nodes get it on top of the limit.
const ROUTE_REFRESH: Us = 10_000_000;

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let begin = history.began(Phase::During)?;
    let end = history.began(Phase::Final).unwrap_or(history.end);
    let mut acks: Vec<Vec<(Us, Line)>> = vec![Vec::new(); history.nodes.len()];
    for register in registers::registers(history).values() {
        for write in register.writes() {
            if let (Some(done), Some(acks)) = (write.call.done, acks.get_mut(write.op.node)) {
                acks.push((done, write.line));
            }
        }
    }
    acks.iter().any(|it| !it.is_empty()).then_some(())?;
    let mut finding = Finding::new(Check::WritePause);
    for (node, acks) in acks.iter_mut().enumerate() {
        acks.sort_unstable();
        // The final phase has no writes, so its beginning ends the last pause.
        let next = acks.iter().skip(1).copied().chain([(end, 0)]);
        let pauses = acks.iter().zip(next).filter(|(from, to)| to.0 > begin && from.0 < end);
        let counted = pauses.filter(|(from, to)| !is_out_of_service(history, node, from.0, to.0));
        let Some((from, to)) = counted.max_by_key(|(from, to)| to.0 - from.0) else { continue };
        let longest = to.0 - from.0;
        finding.figures.push(Figure::new("longest pause of writes", "ms", vec![ms(longest)]).at(node));
        let extra = if history.is_later_nacos(node) { ROUTE_REFRESH } else { 0 };
        let limit = history.header.writes_within_us.saturating_add(extra);
        if history.header.writes_within_us > 0 && longest > limit {
            finding.of_tandem += u64::from(history.was_tandem(node, 0) || history.was_tandem(node, history.end));
            finding.violated(history, || {
                let (name, last) = (history.node_name(node), when(from.0, from.1));
                let says = format!(
                    "{name} acknowledges no write for {} after {last}, where {} are allowed",
                    seconds(longest),
                    seconds(limit)
                );
                (says, [from.1, to.1].into_iter().filter(|it| *it > 0).collect())
            });
        }
    }
    Some(finding)
}

/// Whether a fault took the node out of service during a part of this time.
fn is_out_of_service(history: &HistoryIndex<'_>, node: usize, from: Us, to: Us) -> bool {
    let mut meanwhile = history.faults.iter().filter(|it| it.fault.at <= to && it.until() >= from);
    meanwhile.any(|it| it.involves(node) && !HARMLESS.contains(&it.fault.kind.as_str()))
}
