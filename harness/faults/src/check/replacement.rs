//! The rules for a cluster of Nacos 2.x or 3.x whose nodes are replaced one by one. Clients must not notice that.
//!
//! For *no-lost-instance*, every look counts then. A look has a *gap* if it lacks an instance that has been owed for the
//! [settling time](super::lifetimes::settling_time), or shows it as unhealthy. Official nodes that replace each other have
//! four kinds of gap. A gap is excused only for the instances of the official node that causes it:
//!
//! | an official node | the gap | lasts until |
//! |---|---|---|
//! | stops | the instances of its connections are missing | [`SPREAD`] after their client has registered again |
//! | starts | the HTTP clients that it owns expire, because it takes no heartbeats yet | [`RENEWAL`] after it answers |
//! | hangs | the same | [`RENEWAL`] after a look that it has left unanswered for [`HANG`] |
//! | of 2.2 drops a live client | that node lacks instances of other official nodes | [`RESENT`] after its log says so |
//!
//! For *agreement*, a check of the rehearsal that has failed is a violation, and the gap of a dropped client is none.

use std::collections::BTreeSet;

use tandem_results::history::{Event, OpKind, Us};

use super::finding::{Figure, Finding, seconds};
use super::history_index::{HistoryIndex, Spell};
use super::looks::Seen;
use super::owner;

/// Official nodes send a registration on after a second, and read their lists anew half a second later.
const SPREAD: Us = 3_000_000;

/// A heartbeat is due within 5 s, and members learn of a new owner within 15 s.
pub(crate) const RENEWAL: Us = 20_000_000;

/// A node that answers nothing for so long misses a heartbeat of most of its clients.
const HANG: Us = 4_000_000;

/// The next verification is due within 5 s, and has the client sent again.
const RESENT: Us = 5_000_000 + SPREAD;

/// The harness reads the logs twice a second, so a look can notice a drop first.
const LOG_DELAY: Us = 1_000_000;

fn replacements<'a, 'b>(history: &'b HistoryIndex<'a>) -> impl Iterator<Item = &'b Spell<'a>> {
    history.faults.iter().filter(|it| it.fault.kind == "become" && history.has_later_nacos)
}

/// Reports the checks of the rehearsal that have failed.
pub(super) fn failed_checks(history: &HistoryIndex<'_>, finding: &mut Finding) {
    for &(at, line, what) in replacements(history).flat_map(|spell| &spell.failed_checks) {
        finding.of_tandem += 1;
        finding.violated(history, || (format!("{what}, at {}", seconds(at)), vec![line]));
    }
}

/// Reports the first gap of each instance that has no excuse. Returns the number of looks with an excused gap.
pub(super) fn gaps(history: &HistoryIndex<'_>, finding: &mut Finding) -> Option<usize> {
    let first = replacements(history).next()?.fault.at;
    let (mut reported, mut excused) = (BTreeSet::new(), BTreeSet::new());
    for (node, looks) in history.nodes.iter().enumerate() {
        for (service, look) in looks.answered().filter(|it| it.1.sent >= first) {
            let missing = look.short(history.settled).map(|it| (history.instance(service, it), true));
            let unhealthy = look.unhealthy.iter().map(|it| (history.instance(service, *it), false));
            for (instance, is_missing) in missing.chain(unhealthy.filter(|it| history.is_owed(it.0, look))) {
                let is_taken_away =
                    || is_withdrawn(history, instance, look) || is_dropped(history, node, instance, look);
                if is_missing && is_taken_away() || has_no_owner(history, instance, look.sent) {
                    excused.insert(look.line);
                } else if reported.insert(instance) {
                    finding.of_tandem += 1;
                    finding.violated(history, || {
                        let (name, at) = (history.node_name_at(node, look.sent), seconds(look.done));
                        let verb = if is_missing { "lacks" } else { "reports as unhealthy" };
                        let ack = history.last_ack(instance, look.sent).map(|it| it.1);
                        let says = format!("{name} {verb} instance {instance} at {at}, although its client is alive");
                        (says, ack.into_iter().chain([look.line]).collect())
                    });
                }
            }
        }
    }
    let drops = replacements(history).map(|spell| spell.drops.len()).sum::<usize>();
    if drops > 0 {
        finding.figures.push(Figure::new("live clients that Nacos 2.2 dropped", "1", vec![drops as f64]));
    }
    Some(excused.len())
}

/// Whether this node has just dropped a live client, and the instance is of another official node.
pub(super) fn is_dropped(history: &HistoryIndex<'_>, node: usize, instance: u32, look: &Seen<'_>) -> bool {
    let mut drops = replacements(history).flat_map(|spell| &spell.drops);
    drops.any(|&(at, dropping)| dropping == node && at <= look.done + LOG_DELAY && look.sent <= at + RESENT)
        && history
            .holders(instance, look.sent)
            .last()
            .is_some_and(|&(_, holder)| holder != node && !history.was_tandem(holder, look.sent))
}

/// Whether the client had its connection at an official node that has stopped, and has only just registered again.
fn is_withdrawn(history: &HistoryIndex<'_>, instance: u32, look: &Seen<'_>) -> bool {
    replacements(history).map(|it| (it, it.fault.at)).filter(|it| it.1 <= look.done).any(|(spell, stop)| {
        let again = history.events.iter().find_map(|event| match event {
            Event::Op(op) if op.instance == instance && op.kind == OpKind::Register && op.due >= stop => Some(op),
            _ => None,
        });
        let holder = history.holders(instance, stop).last().map(|it| it.1);
        holder.is_some_and(|node| spell.involves(node) && !history.was_tandem(node, stop))
            && again.is_some_and(|op| op.due <= spell.until() && look.sent <= op.done + SPREAD)
    })
}

/// Whether the member that owns the address of the instance is an official node that starts or hangs.
fn has_no_owner(history: &HistoryIndex<'_>, instance: u32, at: Us) -> bool {
    let Some(node) = owner::of_address(history, instance) else { return false };
    let starts = |it: &Spell<'_>| {
        it.involves(node) && it.seated.is_some_and(|(from, _)| (from..it.until().saturating_add(RENEWAL)).contains(&at))
    };
    let hangs = |(_, line): &(Us, usize)| {
        let Some(Event::Look(look)) = history.event(*line) else { return false };
        look.done - look.sent > HANG && (look.sent..look.done + RENEWAL).contains(&at)
    };
    !history.was_tandem(node, at)
        && (replacements(history).any(starts)
            || history.nodes.get(node).is_some_and(|it| it.unanswered.iter().any(hangs)))
}
