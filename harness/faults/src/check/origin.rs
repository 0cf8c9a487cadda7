//! Whether a wrong list of instances *began at an official node*. Only then can it be excused.
//!
//! An official node must have the same error within a [settling time](super::lifetimes::settling_time). And the node that
//! acknowledged the instance last must be an official one, because that node tells the others. An instance that is shown
//! too long may also be of a node that a fault has taken away: members of both kinds keep its clients for three minutes.
//!
//! An official node of 2.x or 3.x that starts again copies all clients long before it answers a look. It misses the
//! removals that follow, and then sends the HTTP clients that it owns to all members. A removal from more than a settling time before
//! the copy is not among them: the member that gave the copy had to know of it.
//!
//! A member that is cut off or paused misses removals too. After the heal, it sends the clients that it has kept
//! (`compat/spec/members-2.md` §3). The looks tell which member that was:
//!
//! | has listed the instance ever since its removal | the origin is an official node |
//! |---|---|
//! | only official nodes | always |
//! | official and Tandem nodes | if an official node owns its address |
//! | only Tandem nodes | never |
//! | no node, so a delayed message has brought it | if an official node had acknowledged it last |

use tandem_results::history::Us;

use super::history_index::{HistoryIndex, Spell};
use super::owner;
use super::replacement::RENEWAL;

/// Faults after which a node sends no deletions for its clients.
const REMOVALS: [&str; 4] = ["kill", "stop", "empty", "become"];

/// Faults during which a running member misses removals.
const SEPARATIONS: [&str; 2] = ["partition", "pause"];

/// A heal is recorded up to this long after members can reach each other again.
const HEAL_RECORDED: Us = 1_000_000;

/// How long a member keeps the copy of a gRPC client without a verification (`compat/spec/members-2.md` §3). A restarted
/// member counts from its start.
const COPY_KEPT: Us = 180_000_000;

/// Whether an official node is the origin of a missing instance, or of a listed one that has left.
pub(super) fn is_official(history: &HistoryIndex<'_>, instance: u32, at: Us, is_missing: bool) -> bool {
    let holder = history.holders(instance, at).last();
    let is_of_official = holder.is_some_and(|(acknowledged, node)| !history.was_tandem(*node, *acknowledged));
    is_wrong_at_official(history, instance, at, is_missing)
        && (is_of_official || !is_missing && is_orphan(history, instance, at))
}

/// Whether an instance that has left at `left` and is back at `at` came from its official owner, which did not answer yet.
pub(super) fn is_of_starting_owner(history: &HistoryIndex<'_>, instance: u32, left: Us, at: Us) -> bool {
    kills_of_owner(history, instance, left).any(|(_, kill)| at < kill.over())
        && is_wrong_at_official(history, instance, at, false)
}

/// Whether the official owner of an instance has provably missed its removal at `left`: it had loaded its clients by then, and
/// its first response afterwards has the instance.
pub(super) fn is_missed_by_owner(history: &HistoryIndex<'_>, instance: u32, left: Us) -> bool {
    let (service, local) = ((instance % history.services()) as usize, instance / history.services());
    kills_of_owner(history, instance, left).any(|(node, kill)| {
        let looks = history.nodes.get(node).and_then(|it| it.services.get(service)).map_or(&[][..], Vec::as_slice);
        let first = kill.loaded.get(&node).and_then(|loaded| looks.iter().find(|it| *loaded <= it.done));
        first.is_some_and(|it| left < it.done && it.present.binary_search(&local).is_ok())
    })
}

/// Whether an instance has left at `left` while members of 2.x or 3.x were separated, and is back at `back` after the heal. A
/// restart in between rules that out, because a snapshot may have brought the instance.
pub(super) fn is_back_after_separation(history: &HistoryIndex<'_>, left: Us, back: Us) -> bool {
    let separated = |spell: &Spell<'_>| {
        SEPARATIONS.contains(&spell.fault.kind.as_str())
            && spell.fault.at <= left + history.settled
            && left < spell.until().saturating_add(RENEWAL)
            && spell.until() <= back + HEAL_RECORDED
    };
    let restarted = |spell: &Spell<'_>| {
        REMOVALS.contains(&spell.fault.kind.as_str()) && spell.fault.at <= back && left < spell.until()
    };
    history.has_later_nacos && history.faults.iter().any(separated) && !history.faults.iter().any(restarted)
}

/// Whether an official node has sent such an instance after the heal.
pub(super) fn is_sent_by_official(history: &HistoryIndex<'_>, instance: u32, left: Us, back: Us) -> bool {
    let is_official = |node: usize| !history.was_tandem(node, back);
    let keepers = (0..history.nodes.len()).filter(|node| has_kept(history, *node, instance, left, back));
    let (official, tandem): (Vec<_>, Vec<_>) = keepers.partition(|node| is_official(*node));
    match (official.as_slice(), tandem.as_slice()) {
        ([_, ..], []) => true,
        ([_, ..], [_, ..]) => owner::of_address(history, instance).is_some_and(is_official),
        ([], [_, ..]) => false,
        ([], []) => history.holders(instance, left).last().is_some_and(|(_, node)| is_official(*node)),
    }
}

/// Whether a node has listed the instance in every look from `left` until `back`. Without such a look, as during a pause, the
/// one before counts.
fn has_kept(history: &HistoryIndex<'_>, node: usize, instance: u32, left: Us, back: Us) -> bool {
    let service = (instance % history.services()) as usize;
    let local = instance / history.services();
    let Some(looks) = history.nodes.get(node).and_then(|looks| looks.services.get(service)) else { return false };
    let end = looks.partition_point(|look| look.sent <= back);
    let Some(last) = end.checked_sub(1) else { return false };
    let first = looks.partition_point(|look| look.sent < left).min(last);
    looks[first..end].iter().all(|look| look.present.binary_search(&local).is_ok())
}

/// The official owner of an instance, with each of its kills that can have made it miss a removal at `left`.
fn kills_of_owner<'a>(
    history: &'a HistoryIndex<'a>,
    instance: u32,
    left: Us,
) -> impl Iterator<Item = (usize, &'a Spell<'a>)> {
    let owner = owner::of_address(history, instance).filter(|it| history.is_later_nacos(*it));
    let kills = history.faults.iter().filter(move |it| it.fault.kind == "kill" && it.fault.at <= left);
    kills.filter_map(move |kill| {
        let node = owner.filter(|it| kill.involves(*it))?;
        kill.loaded.get(&node).is_none_or(|loaded| *loaded <= left + history.settled).then_some((node, kill))
    })
}

/// Whether an official node has the same error within a settling time.
fn is_wrong_at_official(history: &HistoryIndex<'_>, instance: u32, at: Us, is_missing: bool) -> bool {
    let (service, local) = ((instance % history.services()) as usize, instance / history.services());
    history.nodes.iter().enumerate().any(|(node, looks)| {
        let looks = looks.services.get(service).map_or(&[][..], Vec::as_slice);
        let near = looks[looks.partition_point(|it| it.sent + history.settled < at)..].iter();
        let mut near = near.take_while(|it| it.sent <= at + history.settled);
        near.any(|it| !history.was_tandem(node, it.sent) && it.present.binary_search(&local).is_ok() != is_missing)
    })
}

/// Whether members of Nacos 2.x or 3.x still keep the instance for a node that a fault has taken away.
pub(super) fn is_orphan(history: &HistoryIndex<'_>, instance: u32, at: Us) -> bool {
    let removals = history.faults.iter().filter(|it| REMOVALS.contains(&it.fault.kind.as_str()));
    let mut recent = removals.filter(|it| (it.fault.at..it.until().saturating_add(COPY_KEPT)).contains(&at));
    let held_it =
        |it: &Spell<'_>| history.holders(instance, it.fault.at).last().is_some_and(|(_, node)| it.involves(*node));
    history.has_later_nacos && recent.any(held_it)
}
