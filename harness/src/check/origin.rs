//! Whether a wrong list of instances *began at an official node*. Only then can it be excused.
//!
//! An official node must have the same error within a [settling time](super::lifetimes::settling_time). And the node that
//! acknowledged the instance last must be an official one, because that node tells the others. An instance that is shown
//! too long may also be of a node that a fault has taken away: members of both kinds keep its clients for three minutes.

use super::history_index::HistoryIndex;
use crate::history::Us;

/// Faults after which a node tells nobody that its clients have gone.
const REMOVALS: [&str; 4] = ["kill", "stop", "empty", "become"];

/// Whether it began at an official node that an instance is missing at this time, or is shown although it has left.
pub(super) fn is_official(history: &HistoryIndex<'_>, instance: u32, at: Us, is_missing: bool) -> bool {
    let (service, local) = ((instance % history.services()) as usize, instance / history.services());
    let has_error = |node: usize| {
        let looks = history.nodes.get(node).and_then(|it| it.services.get(service)).map_or(&[][..], Vec::as_slice);
        let near = looks[looks.partition_point(|it| it.sent + history.settled < at)..].iter();
        let mut near = near.take_while(|it| it.sent <= at + history.settled);
        near.any(|it| !history.was_tandem(node, it.sent) && it.present.binary_search(&local).is_ok() != is_missing)
    };
    let was_orphaned = |&(acknowledged, node): &(Us, usize)| {
        let mut removals = history.faults.iter().filter(|it| REMOVALS.contains(&it.fault.kind.as_str()));
        removals.any(|it| it.involves(node) && (acknowledged..at).contains(&it.fault.at))
    };
    let holders = history.holders(instance, at);
    let is_of_official = holders.last().is_some_and(|(acknowledged, node)| !history.was_tandem(*node, *acknowledged));
    (0..history.nodes.len()).any(has_error) && (is_of_official || !is_missing && holders.iter().any(was_orphaned))
}
