//! Whether a wrong list of instances *began at an official node*. Only then can it be excused.
//!
//! An official node must have the same error within a [settling time](super::lifetimes::settling_time). And the node that
//! acknowledged the instance last must be an official one, because that node tells the others. An instance that is shown
//! too long may also be of a node that a fault has taken away: members of both kinds keep its clients for three minutes.

use super::history_index::{HistoryIndex, Spell};
use crate::history::Us;

/// Faults after which a node sends no deletions for its clients.
const REMOVALS: [&str; 4] = ["kill", "stop", "empty", "become"];

/// How long a member keeps the copy of a gRPC client without a verification (`compat/spec/members-2.md` §3). A restarted
/// member counts from its start.
const COPY_KEPT: Us = 180_000_000;

/// Whether an official node is the origin of a missing instance, or of a listed one that has left.
pub(super) fn is_official(history: &HistoryIndex<'_>, instance: u32, at: Us, is_missing: bool) -> bool {
    let (service, local) = ((instance % history.services()) as usize, instance / history.services());
    let has_error = |node: usize| {
        let looks = history.nodes.get(node).and_then(|it| it.services.get(service)).map_or(&[][..], Vec::as_slice);
        let near = looks[looks.partition_point(|it| it.sent + history.settled < at)..].iter();
        let mut near = near.take_while(|it| it.sent <= at + history.settled);
        near.any(|it| !history.was_tandem(node, it.sent) && it.present.binary_search(&local).is_ok() != is_missing)
    };
    let holder = history.holders(instance, at).last();
    let is_of_official = holder.is_some_and(|(acknowledged, node)| !history.was_tandem(*node, *acknowledged));
    (0..history.nodes.len()).any(has_error) && (is_of_official || !is_missing && is_orphan(history, instance, at))
}

/// Whether members of Nacos 2.x or 3.x still keep the instance for a node that a fault has taken away.
pub(super) fn is_orphan(history: &HistoryIndex<'_>, instance: u32, at: Us) -> bool {
    let removals = history.faults.iter().filter(|it| REMOVALS.contains(&it.fault.kind.as_str()));
    let mut recent = removals.filter(|it| (it.fault.at..it.until().saturating_add(COPY_KEPT)).contains(&at));
    let held_it =
        |it: &Spell<'_>| history.holders(instance, it.fault.at).last().is_some_and(|(_, node)| it.involves(*node));
    history.has_later_nacos && recent.any(held_it)
}
