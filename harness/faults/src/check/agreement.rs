//! *agreement*: after the heal, all nodes show the same instances, and the correct ones.
//!
//! A look is *wrong* when it lacks an instance that has been owed for the [settling
//! time](super::lifetimes::settling_time), or shows a departed instance without an excuse. A node agrees from its first
//! look after the last wrong look of any service. The time from the heal to this look is accurate to one round of
//! looks. Instances with an indefinite operation, and instances that are about to expire, do not make a look wrong. But
//! in the last looks, all nodes must agree on them too. Where a scenario has several faults, nodes must also agree in
//! time after each earlier heal, unless the next fault begins before. In the last looks, every instance whose client
//! sends heartbeats must also be healthy, because clients do not call unhealthy instances.
//!
//! [`origin`] tells where a violation began. [`replacement`] has further rules.

use std::collections::BTreeMap;

use tandem_results::history::{Phase, Us};

use super::finding::{Check, Figure, Finding, ms, seconds};
use super::history_index::{HistoryIndex, Line};
use super::looks::Seen;
use super::{origin, replacement};

/// Time from the heal to the first look after which all looks are right.
pub(super) const AGREED: &str = "heal → agreement";
/// Time from the heal to the end of the run, for nodes that never agreed.
pub(super) const WATCHED: &str = "heal → end, without agreement";

/// The error in a look.
struct Wrong {
    instance: u32,
    is_missing: bool,
    /// The line of its deregistration, if it has left.
    departure: Option<Line>,
}

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    if history.nodes.iter().all(|it| it.answered().next().is_none() && it.unanswered.is_empty()) {
        return None;
    }
    let mut finding = Finding::new(Check::Agreement);
    let (Some(healed), Some(calm)) = (history.healed(), history.began(Phase::Final)) else {
        finding.unknown("the history ends before the final phase");
        return Some(finding);
    };
    let registered = history.lifetimes.iter().filter(|it| !it.owed.is_empty()).count();
    for node in 0..history.nodes.len() {
        if history.is_watched_since(node, calm) {
            finding.examined_of(registered, history.lifetimes.len(), "their registration was never acknowledged");
        }
        let (what, after) = match node_agrees(history, node, healed, calm.max(healed), &mut finding) {
            Some(after) => (AGREED, after),
            None if history.is_watched_since(node, healed) => (WATCHED, history.end.saturating_sub(healed)),
            None => continue,
        };
        finding.figures.push(Figure::new(what, "ms", vec![ms(after)]).at(node));
    }
    between_faults(history, &mut finding);
    replacement::failed_checks(history, &mut finding);
    if finding.is_but_silence() {
        last_looks_differ(history, calm, &mut finding);
        unhealthy_at_the_end(history, calm, &mut finding);
    }
    Some(finding)
}

/// Time from the heal until the node agreed; `None` if it never did.
fn node_agrees(history: &HistoryIndex<'_>, node: usize, healed: Us, calm: Us, finding: &mut Finding) -> Option<Us> {
    let name = history.node_name(node);
    let looks = history.nodes.get(node)?;
    if !looks.answered().any(|it| it.1.sent >= healed) {
        let says = || format!("{name} responded to no poll after the last fault ended at {}", seconds(healed));
        match looks.unanswered.iter().filter(|it| it.0 >= healed).map(|it| it.1).collect::<Vec<_>>().as_slice() {
            [] => finding.unknown(format!("{name} was not polled after the last fault ended")),
            [_, ..] if history.is_official_beside_tandem(node) => finding.unanswered(history, node, says()),
            [first, .., last] => {
                finding.of_tandem += u64::from(history.was_tandem(node, healed));
                finding.violated(history, || (says(), vec![*first, *last]));
            }
            [_] => {
                finding.unknown(format!("{name} was polled only once after the last fault ended, and did not respond"))
            }
        }
        return None;
    }
    // The last wrong look of a service counts if the next one comes too late, or never.
    let is_judged =
        |_: &Seen<'_>, next: Option<&Seen<'_>>| next.is_none_or(|it| it.sent > healed + history.header.agree_within_us);
    let (mut after, mut last): (Us, Option<(usize, usize)>) = (0, None);
    for (service, looks) in looks.services.iter().enumerate() {
        if looks.last().is_none_or(|it| it.sent < calm) {
            finding.unanswered(
                history,
                node,
                format!("{name} did not respond for service {service} in the final phase"),
            );
            return None;
        }
        let begin = looks.partition_point(|it| it.sent < healed);
        let is_wrong = |it: &Seen<'_>| wrong(history, node, service, it).is_some();
        let Some(bad) = looks.iter().skip(begin).rposition(is_wrong).map(|it| it + begin) else { continue };
        match looks.get(bad + 1) {
            Some(right) if right.sent - healed <= after => {}
            Some(right) => (after, last) = (right.sent - healed, Some((service, bad))),
            None => {
                disagrees(history, node, service, bad, finding, "at the end");
                weigh(history, node, is_judged, finding);
                return None;
            }
        }
    }
    if after > history.header.agree_within_us
        && let Some((service, bad)) = last
    {
        let (after, limit) = (seconds(after), seconds(history.header.agree_within_us));
        let how = format!("and converged only {after} after the fault ended (the limit is {limit})");
        disagrees(history, node, service, bad, finding, &how);
        weigh(history, node, is_judged, finding);
    }
    Some(after)
}

/// Reports nodes that still did not agree when the time allowed after an earlier heal was over.
fn between_faults(history: &HistoryIndex<'_>, finding: &mut Finding) {
    let mut whole: Us = 0;
    for (spell, next) in history.faults.iter().zip(history.faults.iter().skip(1)) {
        whole = whole.max(spell.until());
        let due = whole.saturating_add(history.header.agree_within_us);
        let judged = |it: &Seen<'_>| it.sent >= due && it.done < next.fault.at;
        for (node, looks) in history.nodes.iter().enumerate() {
            let first = looks.services.iter().enumerate().find_map(|(service, looks)| {
                Some((service, looks.iter().position(|it| judged(it) && wrong(history, node, service, it).is_some())?))
            });
            if let Some((service, bad)) = first {
                let how = format!("more than {} after a fault ended and before the next fault", seconds(due - whole));
                disagrees(history, node, service, bad, finding, &how);
                weigh(history, node, |it, _| judged(it), finding);
            }
        }
    }
}

/// Counts the further instances about which a node with a violation is wrong, and those whose origin is no official node.
/// `is_judged` gets a look and the next one.
fn weigh(
    history: &HistoryIndex<'_>,
    node: usize,
    is_judged: impl Fn(&Seen<'_>, Option<&Seen<'_>>) -> bool,
    finding: &mut Finding,
) {
    let mut is_of_tandem = BTreeMap::<u32, bool>::new();
    for (service, looks) in history.nodes.get(node).into_iter().flat_map(|it| it.services.iter().enumerate()) {
        for (_, look) in looks.iter().enumerate().filter(|(at, it)| is_judged(it, looks.get(at + 1))) {
            for Wrong { instance, is_missing, .. } in errors(history, node, service, look) {
                let known = is_of_tandem.entry(instance).or_default();
                *known = *known || !origin::is_official(history, instance, look.sent, is_missing);
            }
        }
    }
    finding.count += is_of_tandem.len().saturating_sub(1) as u64;
    finding.of_tandem += is_of_tandem.values().filter(|it| **it).count() as u64;
}

fn disagrees(history: &HistoryIndex<'_>, node: usize, service: usize, bad: usize, finding: &mut Finding, how: &str) {
    let Some(look) = history.nodes.get(node).and_then(|it| it.services.get(service)?.get(bad)) else { return };
    let Some(wrong) = wrong(history, node, service, look) else { return };
    finding.violated(history, || {
        let verb = if wrong.is_missing { "lacks" } else { "lists" };
        let (name, at) = (history.node_name_at(node, look.sent), seconds(look.done));
        let ack = || history.last_ack(wrong.instance, look.sent).map(|it| it.1);
        let says = format!("{name} {verb} instance {} of service {service} at {at}, {how}", wrong.instance);
        (says, wrong.departure.or_else(ack).into_iter().chain([look.line]).collect())
    });
}

fn wrong(history: &HistoryIndex<'_>, node: usize, service: usize, look: &Seen<'_>) -> Option<Wrong> {
    errors(history, node, service, look).next()
}

fn errors(history: &HistoryIndex<'_>, node: usize, service: usize, look: &Seen<'_>) -> impl Iterator<Item = Wrong> {
    let missing = look.short(history.settled).map(move |local| history.instance(service, local));
    let missing = missing.filter(move |instance| !replacement::is_dropped(history, node, *instance, look));
    let departed = look.extra.iter().filter_map(move |local| {
        let instance = history.instance(service, *local);
        let lifetime = history.lifetimes.get(instance as usize)?;
        let departed =
            lifetime.departed_at(look.sent).filter(|it| it.forbidden_from <= look.sent && look.done < it.until)?;
        Some(Wrong { instance, is_missing: false, departure: Some(departed.line) })
    });
    missing.map(|instance| Wrong { instance, is_missing: true, departure: None }).chain(departed)
}

fn last_looks_differ(history: &HistoryIndex<'_>, calm: Us, finding: &mut Finding) {
    for service in 0..history.services() as usize {
        // Nodes without an answer in the final phase are not compared.
        let last = |node: usize| history.nodes.get(node)?.services.get(service)?.last().filter(|it| it.sent >= calm);
        let mut answered = (0..history.nodes.len()).filter_map(|node| Some((node, last(node)?)));
        let Some((first, one)) = answered.next() else { continue };
        for (node, other) in answered {
            let differs = |it: &&u32| one.present.binary_search(it).is_ok() != other.present.binary_search(it).is_ok();
            let Some(local) = one.present.iter().chain(other.present).find(differs) else { continue };
            let instance = history.instance(service, *local);
            let is_missing = history.is_owed(instance, one);
            finding.of_tandem += u64::from(!origin::is_official(history, instance, one.sent, is_missing));
            finding.violated(history, || {
                let (with, without) = if one.present.contains(local) { (first, node) } else { (node, first) };
                let (with, without) = (history.node_name(with), history.node_name(without));
                let says = format!(
                    "in the last poll, {with} lists instance {instance} of service {service}, but {without} does not"
                );
                (says, vec![one.line, other.line])
            });
        }
    }
}

/// Reports instances that a node shows as unhealthy in its last look although their clients send heartbeats.
fn unhealthy_at_the_end(history: &HistoryIndex<'_>, calm: Us, finding: &mut Finding) {
    for (node, looks) in history.nodes.iter().enumerate() {
        for (service, looks) in looks.services.iter().enumerate() {
            let Some(last) = looks.last().filter(|it| it.sent >= calm) else { continue };
            let unhealthy: Vec<u32> = last.unhealthy.iter().map(|it| history.instance(service, *it)).collect();
            let unhealthy: Vec<u32> = unhealthy.into_iter().filter(|it| history.is_owed(*it, last)).collect();
            let Some(first) = unhealthy.first() else { continue };
            // The history does not tell who has marked them.
            finding.of_tandem += 1;
            finding.violated(history, || {
                let (name, at, count) = (history.node_name(node), seconds(last.done), unhealthy.len());
                let ack = history.last_ack(*first, last.sent);
                let says = format!(
                    "{name} lists {count} instances of service {service} as unhealthy at {at}, such as instance \
                     {first}, whose client is sending heartbeats"
                );
                (says, ack.map(|it| it.1).into_iter().chain([last.line]).collect())
            });
        }
    }
}
