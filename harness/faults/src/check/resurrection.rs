//! *no-resurrection*: deregistered instances do not come back.
//!
//! A look that shows an instance between the acknowledgement of its deregistration and its next registration is
//! *stale*. Stale looks are measured. They are a violation only in two cases:
//! - The instance *came back*: after the acknowledgement, the node had shown the service without the instance, and then
//!   shows it again without an excuse. Excused are changes that travel for up to the [settling
//!   time](super::lifetimes::settling_time), and instances that an open request of the client may have registered,
//!   until they expire. Also excused is an instance that the node shows for the first time while a fault slows its
//!   connections, because the registration may have been under way for long. The same holds for an official node of
//!   2.x or 3.x within a settling time after a pause: it reads what has waited, and remembers no removal.
//! - The instance is *still there*: the last look at the node shows it without an excuse.
//!
//! If several nodes show the instance, the first one counts. In a mixed cluster, the violation *began at a Tandem node*
//! in two cases:
//! - The first node is a Tandem node, no official node showed the instance in its last look before, and some Tandem
//!   node had the instance. If no Tandem node had ever shown the instance or received it from the client, an official
//!   node must have sent it in a delayed list.
//! - The first node is official, no other official node showed the instance, and a Tandem node still showed it although
//!   it had been told of the removal. A Tandem node had been told if it acknowledged the deregistration itself, or if a
//!   node other than the acknowledging one had shown the instance and then dropped it: a removal reaches all nodes
//!   within the settling time. If the node that dropped it is official, this proof counts only a settling time later,
//!   because official nodes may also learn of a removal from a checksum, one after the other.
//!
//! A Tandem node that took an official seat after the deregistration has inherited the instance, and counts as official unless it
//! alone shows it. In a cluster of 2.x or 3.x, [`origin`] decides for the client of a node that was taken away, for one whose
//! official owner is starting, and for one that has left during a partition or pause.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};

use tandem_results::history::{Phase, Us};

use super::finding::{Check, Figure, Finding, ms, seconds};
use super::history_index::{HistoryIndex, Line};
use super::lifetimes::Departed;
use super::looks::Seen;
use super::{origin, owner};

/// Figure with a value for each instance that came back because its official owner missed the removal while it started: the
/// time until it was back.
const BACK_FROM_START: &str = "back from a starting official node";

/// The behaviours of Nacos 2.x and 3.x that bring an instance back.
const MISSED_AT_START: &str = "a Nacos node missed the removal while it was starting";
const MISSED_WHILE_SEPARATED: &str = "a Nacos node missed the removal during a partition or pause";

/// A departed instance that a node still shows or shows again.
struct Back {
    departed: Departed,
    node: usize,
    /// When the look that shows the instance was sent.
    sent: Us,
    /// Time and line of that look.
    shown: (Us, Line),
    /// The previous look, which did not show the instance; `None` without such a look since the deregistration.
    gone: Option<(Us, Line)>,
}

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    history.lifetimes.iter().any(|it| !it.departed.is_empty()).then_some(())?;
    let mut finding = Finding::new(Check::NoResurrection);
    let Some(calm) = history.began(Phase::Final) else {
        finding.unknown("the history ends before the final phase");
        return Some(finding);
    };
    let mut backs: BTreeMap<u32, Back> = BTreeMap::new();
    for (node, looks) in history.nodes.iter().enumerate() {
        let mut stale = Vec::new();
        let mut is_seen = true;
        for (service, looks) in looks.services.iter().enumerate() {
            is_seen &= looks.last().is_some_and(|it| it.sent >= calm);
            count_departures(history, service, looks, &mut finding);
            let shown = service_shows(history, (node, service), looks, calm, &mut backs);
            stale.extend(shown.into_iter().map(ms));
        }
        if !is_seen {
            finding.unknown(format!("{} returned no instance list in the final phase", history.node_name(node)));
        }
        finding.figures.push(Figure::new("shown after deregistration", "ms", stale).at(node));
    }
    let mut missed = Vec::new();
    for (instance, back) in &backs {
        let left = back.departed.at;
        let has_returned = back.gone.is_some();
        if began_at_tandem(history, *instance, back) {
            finding.of_tandem += 1;
        } else if has_returned && origin::is_missed_by_owner(history, *instance, left) {
            finding.official_causes.push(MISSED_AT_START);
            missed.push(ms(back.sent - left));
        } else if has_returned && origin::is_back_after_separation(history, left, back.sent) {
            if origin::is_sent_by_official(history, *instance, left, back.sent) {
                finding.official_causes.push(MISSED_WHILE_SEPARATED);
            } else {
                finding.of_tandem += 1;
            }
        }
        finding.violated(history, || {
            let left = seconds(back.departed.at);
            let (name, shown) = (history.node_name_at(back.node, back.sent), seconds(back.shown.0));
            let before = back.gone.map(|it| format!(", after it had disappeared there at {}", seconds(it.0)));
            let how = before.unwrap_or_else(|| " at the end".to_owned());
            let owned = owner::clause(history, *instance, back.departed.at);
            let says = format!(
                "instance {instance}, whose deregistration was acknowledged at {left}, is listed by {name} at \
                 {shown}{how}{owned}"
            );
            let lines = [back.departed.line, back.shown.1].into_iter().chain(back.gone.map(|it| it.1));
            (says, lines.collect())
        });
    }
    if !missed.is_empty() {
        finding.figures.push(Figure::new(BACK_FROM_START, "ms", missed));
    }
    Some(finding)
}

/// Counts the deregistrations of a service after which a node was looked at while nothing would have excused the instance.
fn count_departures(history: &HistoryIndex<'_>, service: usize, looks: &[Seen<'_>], finding: &mut Finding) {
    let lifetimes = history.lifetimes.iter().skip(service).step_by(history.services() as usize);
    for departed in lifetimes.flat_map(|it| &it.departed) {
        let first = looks.get(looks.partition_point(|it| it.sent < departed.forbidden_from));
        let is_examined = first.is_some_and(|it| it.done < departed.until);
        finding.examined_of(usize::from(is_examined), 1, "a request may have registered them again");
    }
}

/// Whether a Tandem node brought the instance back.
fn began_at_tandem(history: &HistoryIndex<'_>, instance: u32, back: &Back) -> bool {
    if back.gone.is_none() && origin::is_orphan(history, instance, back.sent) {
        return !origin::is_official(history, instance, back.sent, false);
    }
    if origin::is_of_starting_owner(history, instance, back.departed.at, back.sent) {
        return false;
    }
    let is_tandem = |node: usize| [back.departed.at, back.sent].iter().all(|at| history.was_tandem(node, *at));
    let (service, local) = ((instance % history.services()) as usize, instance / history.services());
    let shows = |look: &Seen<'_>| look.present.binary_search(&local).is_ok();
    let looks_before = |node: usize| {
        let looks = history.nodes.get(node).and_then(|it| it.services.get(service)).map_or(&[][..], Vec::as_slice);
        &looks[..looks.partition_point(|it| it.sent <= back.sent)]
    };
    let showed = |node: usize| looks_before(node).last().is_some_and(shows);
    let others_than = |node: Option<usize>| (0..history.nodes.len()).filter(move |it| Some(*it) != node);
    let others = || others_than(Some(back.node)).filter(|it| showed(*it));
    let by_official = others().any(|it| !is_tandem(it));
    let forgot = |node: usize| {
        let looks = looks_before(node);
        let (before, after) = looks.split_at(looks.partition_point(|it| it.sent < back.departed.at));
        let spread = if is_tandem(node) { 0 } else { history.settled };
        before.iter().any(shows) && after.iter().find(|it| !shows(it)).is_some_and(|it| it.sent + spread <= back.sent)
    };
    let by = back.departed.by;
    let was_told = || by.is_some_and(is_tandem) || others_than(by).any(forgot);
    let had = |node: usize| {
        let lifetime = history.lifetimes.get(instance as usize);
        let took = lifetime.is_some_and(|it| it.owed.iter().any(|owed| owed.by == Some(node)));
        let looks = looks_before(node);
        took || looks[..looks.partition_point(|it| it.sent < back.sent)].iter().any(shows)
    };
    let was_tandem = |node: usize| history.was_tandem(node, back.sent);
    let had_by_tandem = || (0..history.nodes.len()).any(|it| was_tandem(it) && had(it));
    let is_alone = others().next().is_none();
    let is_first = if is_alone { was_tandem(back.node) } else { is_tandem(back.node) };
    !by_official && (is_first && had_by_tandem() || !is_alone && was_told())
}

/// Whether an official node of 2.x or 3.x is reading the messages that came during its pause.
fn catches_up(history: &HistoryIndex<'_>, node: usize, at: Us) -> bool {
    let mut pauses = history.faults.iter().filter(|it| it.fault.kind == "pause" && it.involves(node));
    history.is_later_nacos(node) && pauses.any(|it| (it.over()..it.over() + history.settled).contains(&at))
}

/// Measures how long a node still showed each departed instance of a service.
fn service_shows(
    history: &HistoryIndex<'_>,
    (node, service): (usize, usize),
    looks: &[Seen<'_>],
    calm: Us,
    backs: &mut BTreeMap<u32, Back>,
) -> Vec<Us> {
    // Position of the last look that showed an instance, by its number and departure.
    let mut shown: HashMap<(u32, Us), usize> = HashMap::new();
    let mut stale: HashMap<(u32, Us), Us> = HashMap::new();
    for (position, look) in looks.iter().enumerate() {
        for local in &look.extra {
            let instance = history.instance(service, *local);
            let lifetime = history.lifetimes.get(instance as usize);
            let departed = lifetime.and_then(|it| it.departed_at(look.sent)).filter(|it| look.done < it.until);
            let Some(departed) = departed else { continue };
            let key = (*local, departed.at);
            stale.insert(key, look.sent - departed.at);
            let first = looks.partition_point(|it| it.sent < departed.at);
            let expected = shown.insert(key, position).map_or(first, |it| it + 1);
            let gone = position.checked_sub(1).filter(|_| expected < position).and_then(|it| looks.get(it));
            let is_late = || {
                let first = !looks[..position].iter().any(|it| it.present.binary_search(local).is_ok());
                first
                    && (history.faults.iter().any(|it| it.delays(node, look.sent))
                        || catches_up(history, node, look.sent))
            };
            let gone = gone.filter(|_| !is_late());
            let is_last = position + 1 == looks.len() && look.sent >= calm;
            if look.sent >= departed.forbidden_from && (gone.is_some() || is_last) {
                let back = Back {
                    departed: *departed,
                    node,
                    sent: look.sent,
                    shown: (look.done, look.line),
                    gone: gone.map(|it| (it.done, it.line)),
                };
                match backs.entry(instance) {
                    Entry::Vacant(vacant) => drop(vacant.insert(back)),
                    Entry::Occupied(mut known) if back.sent < known.get().sent => drop(known.insert(back)),
                    Entry::Occupied(_) => {}
                }
            }
        }
    }
    let lifetimes = history.lifetimes.iter().enumerate().skip(service).step_by(history.services() as usize);
    let departures = lifetimes.flat_map(|(index, lifetime)| {
        let local = index as u32 / history.services();
        lifetime.departed.iter().map(move |it| (local, it.at))
    });
    departures.map(|it| stale.get(&it).copied().unwrap_or(0)).collect()
}
