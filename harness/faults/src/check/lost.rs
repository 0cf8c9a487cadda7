//! *no-lost-instance*: at the end, every node shows all instances with live clients.
//!
//! The last look at every service of every node is judged. Before that, the time for which owed instances were missing
//! is only measured. An instance is *late* while it has not been shown since its acknowledgement (to the last look
//! without it), and *gone* when it is missing after that (to the first look that shows it again). While a node gives no
//! answer, nothing counts as missing there.
//!
//! Where clients fall silent, every look before the first fault must also have their instances, until these time out.
//!
//! [`origin`] tells where a violation began. While nodes are replaced, every look counts ([`replacement`]).

use std::collections::{BTreeMap, HashMap, HashSet};

use tandem_results::history::{Phase, Us};

use super::finding::{Check, Figure, Finding, ms, seconds};
use super::history_index::{HistoryIndex, Line};
use super::looks::{Looks, Seen};
use super::{origin, owner, replacement};

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    history.lifetimes.iter().any(|it| !it.owed.is_empty()).then_some(())?;
    let mut finding = Finding::new(Check::NoLostInstance);
    if let Some(excused) = replacement::gaps(history, &mut finding) {
        finding.figures.push(Figure::new("looks with a gap that an official node caused", "1", vec![excused as f64]));
    }
    let Some(calm) = history.began(Phase::Final) else {
        finding.unknown("the history ends before the final phase");
        return Some(finding);
    };
    let mut lost: BTreeMap<u32, Vec<(usize, Us, Line)>> = BTreeMap::new();
    for (node, looks) in history.nodes.iter().enumerate() {
        for (service, looks) in looks.services.iter().enumerate() {
            let Some(last) = looks.last().filter(|it| it.sent >= calm) else {
                let why = format!("{} returned no instance list in the final phase", history.node_name(node));
                finding.unanswered(history, node, why);
                break;
            };
            let all = history.lifetimes.iter().skip(service).step_by(history.services() as usize).len();
            finding.examined_of(last.owed(), all, "they had no live client at the end");
            for local in last.short(history.settled) {
                lost.entry(history.instance(service, local)).or_default().push((node, last.done, last.line));
            }
        }
    }
    if history.header.clients_fall_silent {
        add_early_expiries(history, &mut lost);
    }
    for (instance, nodes) in &lost {
        let Some((_, at, _)) = nodes.first().copied() else { continue };
        finding.of_tandem += u64::from(!origin::is_official(history, *instance, at, true));
        finding.violated(history, || {
            let names: Vec<_> = nodes.iter().map(|it| history.node_name(it.0)).collect();
            let ack = history.last_ack(*instance, at);
            let alive = ack.map(|it| format!(", last acknowledged at {},", seconds(it.0))).unwrap_or_default();
            let (names, owned) = (names.join(", "), owner::clause(history, *instance, at));
            let says = format!("instance {instance}{alive} is not listed by {names} at {}{owned}", seconds(at));
            (says, ack.map(|it| it.1).into_iter().chain(nodes.iter().map(|it| it.2)).collect())
        });
    }
    for (node, looks) in history.nodes.iter().enumerate() {
        let Missing { gone, late, unhealthy } = missing(history, looks);
        finding.figures.push(Figure::new("gone again", "ms", gone).at(node));
        finding.figures.push(Figure::new("not there yet", "ms", late).at(node));
        finding.figures.push(Figure::new("owed instances shown unhealthy", "1", vec![unhealthy as f64]).at(node));
    }
    Some(finding)
}

/// Adds the instances that a node lacks before the first fault, while their silent clients still count as live.
fn add_early_expiries(history: &HistoryIndex<'_>, lost: &mut BTreeMap<u32, Vec<(usize, Us, Line)>>) {
    for (node, looks) in history.nodes.iter().enumerate() {
        for (service, look) in looks.answered() {
            if history.faults.iter().any(|spell| spell.fault.at <= look.done) {
                continue;
            }
            for local in look.short(history.settled) {
                let instance = history.instance(service, local);
                let abandoned = history.lifetimes.get(instance as usize).and_then(|lifetime| lifetime.abandoned);
                if abandoned.is_some_and(|abandoned| abandoned.at <= look.sent) {
                    lost.entry(instance).or_insert_with(|| vec![(node, look.done, look.line)]);
                }
            }
        }
    }
}

#[derive(Default)]
struct Missing {
    gone: Vec<f64>,
    late: Vec<f64>,
    unhealthy: usize,
}

/// A period in which an owed instance is missing.
struct Gap {
    first: Us,
    last: Us,
    is_late: bool,
}

/// Measures how long each owed instance was missing at a node, after the population is complete.
fn missing(history: &HistoryIndex<'_>, looks: &Looks<'_>) -> Missing {
    let filled = history.began(Phase::Before).or_else(|| history.began(Phase::During)).unwrap_or_default();
    let mut all = Missing::default();
    for (service, looks_at) in looks.services.iter().enumerate() {
        let begin = looks_at.partition_point(|it| it.sent < filled);
        let seen = looks_at.get(begin..).unwrap_or_default();
        let mut times = Times::default();
        let mut before: Option<&Seen<'_>> = None;
        let mut unhealthy: HashSet<u32> = HashSet::new();
        for look in seen {
            let was_away = before.is_some_and(|before| {
                let next = looks.unanswered.partition_point(|it| it.0 <= before.sent);
                looks.unanswered.get(next).is_some_and(|it| it.0 < look.sent)
            });
            times.step(look, before, was_away, filled);
            unhealthy.extend(look.unhealthy.iter().filter(|it| look.extra.binary_search(it).is_err()));
            before = Some(look);
        }
        times.finish();
        all.unhealthy += unhealthy.len();
        let lifetimes = history.lifetimes.iter().enumerate().skip(service).step_by(history.services() as usize);
        for (index, lifetime) in lifetimes {
            let local = index as u32 / history.services();
            for owed in &lifetime.owed {
                let first = seen.partition_point(|it| it.sent < owed.from);
                if seen.get(first).is_some_and(|it| it.done < owed.until) {
                    all.gone.push(ms(times.gone.get(&(local, owed.from)).copied().unwrap_or(0)));
                    if owed.from >= filled {
                        all.late.push(ms(times.late.get(&(local, owed.from)).copied().unwrap_or(0)));
                    }
                }
            }
        }
    }
    all
}

/// Durations, keyed by the number within the service and the start of the owed period.
#[derive(Default)]
struct Times {
    open: HashMap<(u32, Us), Gap>,
    gone: HashMap<(u32, Us), Us>,
    late: HashMap<(u32, Us), Us>,
}

impl Times {
    fn step(&mut self, look: &Seen<'_>, before: Option<&Seen<'_>>, was_away: bool, filled: Us) {
        if was_away {
            self.finish();
        }
        if !self.open.is_empty() {
            let missing: HashSet<_> = look.missing.iter().collect();
            let back: Vec<_> = self.open.keys().filter(|it| !missing.contains(it)).copied().collect();
            for key in back {
                let shown = look.present.binary_search(&key.0).is_ok().then_some(look.sent);
                self.close(key, shown);
            }
        }
        for key in &look.missing {
            let first_look = before.is_none_or(|it| it.sent < key.1) && key.1 >= filled;
            // The node could not show instances that were acknowledged while it gave no answer.
            let first = if first_look && !was_away { key.1 } else { look.sent };
            let gap = self.open.entry(*key).or_insert(Gap { first, last: look.sent, is_late: first_look });
            gap.last = look.sent;
        }
    }

    fn close(&mut self, key: (u32, Us), shown: Option<Us>) {
        let Some(gap) = self.open.remove(&key) else { return };
        if gap.is_late {
            self.late.insert(key, gap.last - gap.first);
        } else {
            *self.gone.entry(key).or_default() += shown.unwrap_or(gap.last) - gap.first;
        }
    }

    fn finish(&mut self) {
        let keys: Vec<_> = self.open.keys().copied().collect();
        keys.into_iter().for_each(|it| self.close(it, None));
    }
}
