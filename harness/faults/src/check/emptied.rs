//! *no-emptied-service*: a service with live clients is never shown empty.
//!
//! A node that answers looks is in service, even if it was started just now. Its answer must not be empty when any
//! instance of the service has been owed for the [settling time](super::lifetimes::settling_time) and the node has
//! shown an instance of the service before. For a subscriber, an empty push at such a time is the same violation.
//! Pushes older than a previous push of the same node are only counted: datagrams are not ordered, and clients drop old
//! ones.
//!
//! In a mixed cluster, the violation *began at a Tandem node* when a Tandem node shows the empty service, and no
//! official node showed it empty from one settling time before until then. If an official node gave no
//! answer in this time, the origin is unknown.

use std::collections::HashMap;

use tandem_results::history::{Event, Phase, Push, Us};

use super::finding::{Check, Figure, Finding, ms, seconds};
use super::history_index::{HistoryIndex, Line};
use super::looks::Seen;

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    history.lifetimes.iter().any(|it| !it.owed.is_empty()).then_some(())?;
    let mut finding = Finding::new(Check::NoEmptiedService);
    for (node, looks) in history.nodes.iter().enumerate() {
        let mut empty = Vec::new();
        for (service, looks) in looks.services.iter().enumerate() {
            empty.extend(service_empties(history, (node, service), looks, &mut finding));
        }
        finding.figures.push(Figure::new("a service shown empty", "ms", empty).at(node));
        if looks.answered().next().is_none() {
            finding.unknown(format!("{} never returned an instance list", history.node_name(node)));
        }
    }
    pushes(history, &mut finding);
    Some(finding)
}

/// Measures how long a node showed the service empty, each time, in ms.
fn service_empties(
    history: &HistoryIndex<'_>,
    (node, service): (usize, usize),
    looks: &[Seen<'_>],
    finding: &mut Finding,
) -> Vec<f64> {
    let is_empty = |it: &Seen<'_>| it.present.is_empty() && it.short(history.settled).next().is_some();
    let after_first = looks.iter().skip_while(|it| it.present.is_empty()).skip(1);
    let due = after_first.filter(|it| it.owed() > 0 && history.phase_at(it.sent) != Phase::Fill).count();
    finding.examined_of(
        due,
        looks.len(),
        "the service had no live client, or the node had not listed an instance of it yet",
    );
    let mut times = Vec::new();
    let mut full: Option<Line> = None;
    let mut rest = looks.iter().peekable();
    while let Some(look) = rest.next() {
        if !look.present.is_empty() {
            full = Some(look.line);
            continue;
        }
        let Some(before) = full.filter(|_| is_empty(look) && history.phase_at(look.sent) != Phase::Fill) else {
            continue;
        };
        let mut last = look;
        while let Some(next) = rest.next_if(|it| is_empty(it)) {
            last = next;
        }
        let after = rest.peek();
        let length = after.map_or(last.sent, |it| it.sent) - look.sent;
        times.push(ms(length));
        finding.of_tandem += u64::from(began_at_tandem(history, (node, service), look.sent, last.sent));
        finding.violated(history, || {
            let alive: Vec<u32> = look.short(history.settled).map(|it| history.instance(service, it)).collect();
            let ack = alive.first().and_then(|it| history.last_ack(*it, look.sent));
            let example = alive
                .first()
                .zip(ack)
                .map(|(instance, (at, _))| format!(", such as instance {instance}, acknowledged at {}", seconds(at)));
            let says = format!(
                "{} lists service {service} as empty at {}, for {}, although clients keep {} alive{}",
                history.node_name_at(node, look.sent),
                seconds(look.done),
                seconds(length),
                count(alive.len()),
                example.unwrap_or_default()
            );
            let lines = [Some(before), ack.map(|it| it.1), Some(look.line), after.map(|it| it.line)];
            (says, lines.into_iter().flatten().collect())
        });
    }
    times
}

/// Whether a Tandem node emptied the service by itself.
fn began_at_tandem(history: &HistoryIndex<'_>, (node, service): (usize, usize), from: Us, until: Us) -> bool {
    let had = |other: usize| {
        let Some(looks) = history.nodes.get(other).and_then(|it| it.services.get(service)) else { return true };
        let mut meanwhile = looks.iter().filter(|it| it.sent + history.settled >= from && it.sent <= until).peekable();
        meanwhile.peek().is_none() || meanwhile.any(|it| it.present.is_empty())
    };
    let mut official = (0..history.nodes.len()).filter(|it| !history.was_tandem(*it, from));
    history.was_tandem(node, from) && !official.any(had)
}

fn count(instances: usize) -> String {
    if instances == 1 { "an instance".to_owned() } else { format!("{instances} instances") }
}

fn pushes(history: &HistoryIndex<'_>, finding: &mut Finding) {
    let mut newest: HashMap<(u32, u32, usize), u64> = HashMap::new();
    let (mut all, mut older) = (0_u64, 0_u64);
    for (position, event) in history.events.iter().enumerate() {
        let Event::Push(push) = event else { continue };
        all += 1;
        if let Some(node) = push.node {
            let newest = newest.entry((push.subscriber, push.service, node)).or_default();
            older += u64::from(push.last_ref_time < *newest);
            *newest = push.last_ref_time.max(*newest);
        }
        if push.present.is_empty() && history.phase_at(push.at) != Phase::Fill {
            empty_push(history, push, position + 1, finding);
        }
    }
    if all > 0 {
        finding.figures.push(Figure::new("pushes", "1", vec![all as f64]));
        finding.figures.push(Figure::new("pushes older than one before", "1", vec![older as f64]));
    }
}

fn empty_push(history: &HistoryIndex<'_>, push: &Push, line: Line, finding: &mut Finding) {
    let of_service =
        history.lifetimes.iter().enumerate().skip(push.service as usize).step_by(history.services() as usize);
    let mut alive = of_service.filter_map(|(index, lifetime)| {
        let is_owed = lifetime.owed.iter().any(|it| it.from + history.settled <= push.at && push.at < it.until);
        is_owed.then_some(index as u32)
    });
    let Some(instance) = alive.next() else { return };
    let by_tandem = push.node.is_some_and(|it| began_at_tandem(history, (it, push.service as usize), push.at, push.at));
    finding.of_tandem += u64::from(by_tandem);
    finding.violated(history, || {
        let ack = history.last_ack(instance, push.at);
        let alive = ack.map(|it| format!(", acknowledged at {},", seconds(it.0))).unwrap_or_default();
        let says = format!(
            "an empty list for service {} is pushed to subscriber {} at {}, although instance {instance}{alive} is \
             alive",
            push.service,
            push.subscriber,
            seconds(push.at)
        );
        (says, ack.map(|it| it.1).into_iter().chain([line]).collect())
    });
}
