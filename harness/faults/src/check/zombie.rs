//! *no-zombie*: instances without a live client disappear from every node in time.
//!
//! The time starts with the last operation of the client. For a node with a fault, it starts again at the heal, because
//! a node that is cut off, paused or stopped cannot notice missing heartbeats. So it does for the majority, if the client
//! has last spoken to a node that is cut off from them. How long instances remain visible is
//! also measured.
//!
//! In a mixed cluster, the violation *began at a Tandem node* when a Tandem node shows the instance too late, and for
//! more than the [settling time](super::lifetimes::settling_time) longer than any official node. As long as an official
//! node has the instance, it may send it to Tandem nodes.

use std::collections::BTreeMap;

use tandem_results::history::{Phase, Us};

use super::finding::{Check, Figure, Finding, ms, seconds};
use super::history_index::{HistoryIndex, Line};
use super::lifetimes::Abandoned;
use super::looks::Seen;
use super::owner;

/// Time by which a node must have dropped an instance whose client is gone.
fn gone_by(history: &HistoryIndex<'_>, instance: u32, abandoned: Abandoned, node: usize) -> Us {
    let within = history.header.gone_within_us;
    let mut by = abandoned.at.saturating_add(within);
    let holder = history.holders(instance, abandoned.at).last().map_or(node, |it| it.1);
    for spell in history.faults.iter().filter(|it| it.involves(node) || it.touches(node) && it.involves(holder)) {
        if spell.fault.at <= by && spell.until() > abandoned.at {
            by = by.max(spell.over().saturating_add(within));
        }
    }
    by
}

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let services = history.services();
    let gone: Vec<(u32, Abandoned)> = history
        .lifetimes
        .iter()
        .enumerate()
        .filter_map(|(index, lifetime)| Some((index as u32, lifetime.abandoned?)))
        .collect();
    if gone.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::NoZombie);
    if history.header.gone_within_us == 0 {
        finding.unknown("the scenario does not specify how long an instance may outlive its client");
        return Some(finding);
    }
    let mut zombies: BTreeMap<u32, (usize, Us, Line, Abandoned)> = BTreeMap::new();
    // The last time that an official node showed an instance, and that a Tandem node showed a zombie.
    let (mut by_official, mut by_tandem) = (BTreeMap::<u32, Us>::new(), BTreeMap::<u32, Us>::new());
    for (node, looks) in history.nodes.iter().enumerate() {
        let mut remained = BTreeMap::new();
        for (service, look) in looks.answered() {
            for local in &look.extra {
                let instance = history.instance(service, *local);
                let Some(abandoned) = history.lifetimes.get(instance as usize).and_then(|it| it.abandoned) else {
                    continue;
                };
                if look.sent < abandoned.at || history.phase_at(look.sent) == Phase::Fill {
                    continue;
                }
                remained.insert(instance, look.sent - abandoned.at);
                let is_zombie = look.sent > gone_by(history, instance, abandoned, node);
                if is_zombie {
                    let sighting = (node, look.done, look.line, abandoned);
                    let first = zombies.entry(instance).or_insert(sighting);
                    // The others only repeat what the owner tells them.
                    if first.0 != node && owner::at(history, instance, abandoned.at) == Some(node) {
                        *first = sighting;
                    }
                }
                let last = match history.was_tandem(node, look.sent) {
                    true if is_zombie => by_tandem.entry(instance).or_default(),
                    true => continue,
                    false => by_official.entry(instance).or_default(),
                };
                *last = look.sent.max(*last);
            }
        }
        let unseen = gone.iter().filter(|(instance, abandoned)| {
            let last = looks.services.get((instance % services) as usize).and_then(|it| it.last());
            // An instance that the last look does not show is gone, even before its time. Another check judges whether
            // it comes back.
            let still_shown = |it: &Seen<'_>| it.extra.contains(&(instance / services));
            last.is_none_or(|it| {
                it.sent < abandoned.at || (it.sent <= gone_by(history, *instance, *abandoned, node) && still_shown(it))
            })
        });
        let unseen = unseen.count();
        finding.examination.examine(gone.len() - unseen);
        if unseen > 0 {
            let name = history.node_name(node);
            finding
                .unknown(format!("{name} was not seen after the deadline for removing {unseen} abandoned instances"));
        }
        finding
            .figures
            .push(Figure::new("shown after its client", "ms", remained.into_values().map(ms).collect()).at(node));
    }
    for (instance, (node, at, line, abandoned)) in zombies {
        let official = by_official.get(&instance).map_or(0, |it| it + history.settled);
        finding.of_tandem += u64::from(by_tandem.get(&instance).is_some_and(|it| *it > official));
        finding.violated(history, || {
            let by = gone_by(history, instance, abandoned, node);
            let (last, shown) = (seconds(abandoned.at), seconds(at));
            let (name, by) = (history.node_name(node), seconds(by));
            let owned = owner::clause(history, instance, abandoned.at);
            let says = format!(
                "instance {instance}, whose client was last active at {last}, is listed by {name} at {shown}, but \
                 should have been removed by {by}{owned}"
            );
            (says, vec![abandoned.line, line])
        });
    }
    Some(finding)
}
