//! *availability*: the share of answered requests and their latency, by node and phase.
//!
//! A request is answered when the server responds with a status of 2xx. A client operation is answered when any of the
//! tried servers answered, and its latency counts from its due time. A scenario may set a minimum share of answered
//! operations, and a maximum latency from the first fault on. Without either, the check is only a measurement.

use std::collections::BTreeMap;

use tandem_results::history::{Ended, Event, OpKind, Outcome, Phase, Us};

use super::finding::{Check, Figure, Finding, ms};
use super::history_index::{HistoryIndex, Line};

/// Counts of a kind of request.
#[derive(Default)]
struct Tally {
    all: u64,
    answered: u64,
    took: Vec<f64>,
    /// Lines of the first unanswered requests.
    failed: Vec<Line>,
}

impl Tally {
    fn add(&mut self, is_answered: bool, took: Us, line: Line) {
        self.all += 1;
        if is_answered {
            self.answered += 1;
            self.took.push(ms(took));
        } else if self.failed.len() < 3 {
            self.failed.push(line);
        }
    }

    fn share(&self) -> f64 {
        self.answered as f64 / self.all.max(1) as f64
    }
}

/// By phase, node (`None` for client operations) and kind of request.
type Tallies = BTreeMap<(Phase, Option<usize>, &'static str), Tally>;

/// Kind of request: client operations, failover included.
const OPERATIONS: &str = "operations, all servers tried";

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let tallies = tallies(history);
    if tallies.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::Availability);
    for ((phase, ..), tally) in tallies.iter().filter(|((.., kind), _)| *kind == OPERATIONS) {
        let all = tally.all as usize;
        finding.examined_of(if *phase == Phase::Before { 0 } else { all }, all, "they came before the first fault");
    }
    if let Some(least) = history.header.answered_min {
        bound(history, &tallies, least, &mut finding);
    }
    if history.header.answered_within_us > 0 {
        bound_latency(history, &mut finding);
    }
    for ((phase, node, kind), tally) in tallies {
        let share = Figure::new(format!("answered: {kind}"), "%", vec![tally.share() * 100.0]).during(phase);
        let took = Figure::new(format!("latency: {kind}"), "ms", tally.took).during(phase);
        finding.figures.extend([share, took].map(|it| Figure { node, ..it }));
    }
    Some(finding)
}

fn bound(history: &HistoryIndex<'_>, tallies: &Tallies, least: f64, finding: &mut Finding) {
    for phase in [Phase::During, Phase::After, Phase::Final] {
        let Some(tally) = tallies.get(&(phase, None, OPERATIONS)) else { continue };
        if tally.share() < least {
            finding.violated(history, || {
                let says = format!(
                    "{} of {} operations got a response in phase {}, which is {:.2} %, but {:.2} % are required",
                    tally.answered,
                    tally.all,
                    phase.name(),
                    tally.share() * 100.0,
                    least * 100.0
                );
                (says, tally.failed.clone())
            });
        }
    }
}

/// Operations other than heartbeats have a figure of their own: how long clients were without an instance or a
/// subscription that a server had acknowledged.
fn bound_latency(history: &HistoryIndex<'_>, finding: &mut Finding) {
    let limit = history.header.answered_within_us;
    let Some(begins) = history.began(Phase::During) else {
        return finding.unknown("the history ends before the first fault");
    };
    let mut waits = Vec::new();
    for (position, event) in history.events.iter().enumerate() {
        let Event::Op(op) = event else { continue };
        if op.due < begins {
            continue;
        }
        let took = op.done.saturating_sub(op.due);
        if op.kind != OpKind::Beat {
            waits.push(ms(took));
        }
        if took > limit || op.ended == Ended::Failed {
            finding.violated(history, || {
                let answered = if op.ended == Ended::Failed { "not answered" } else { "answered" };
                let says = format!(
                    "an operation of client {} was {answered} after {:.1} s, but the limit is {:.1} s",
                    op.instance,
                    ms(took) / 1000.0,
                    ms(limit) / 1000.0
                );
                (says, vec![position + 1])
            });
        }
    }
    finding.figures.push(Figure::new("until a client is served again", "ms", waits));
}

fn tallies(history: &HistoryIndex<'_>) -> Tallies {
    let mut tallies = Tallies::new();
    for (position, event) in history.events.iter().enumerate() {
        let line = position + 1;
        let mut add = |at: Us, node, kind, is_answered, took| {
            let phase = history.phase_at(at);
            if !matches!(phase, Phase::Fill | Phase::End) {
                tallies.entry((phase, node, kind)).or_default().add(is_answered, took, line);
            }
        };
        match event {
            Event::Op(op) => {
                add(op.due, None, OPERATIONS, op.ended != Ended::Failed, op.done.saturating_sub(op.due));
                let mut at = op.sent;
                for it in &op.tries {
                    let is_answered = it.status.is_some_and(|it| (200..300).contains(&it));
                    add(at, Some(it.node), "requests of clients", is_answered, it.took);
                    at += it.took;
                }
            }
            Event::Look(it) => {
                add(it.sent, Some(it.node), "looks", it.present.is_some(), it.done.saturating_sub(it.sent));
            }
            Event::Persistent(it) => {
                let is_answered = matches!(it.outcome, Outcome::Ok | Outcome::Value(_));
                let took = it.done.saturating_sub(it.sent);
                add(it.sent, Some(it.node), "persistent operations", is_answered, took);
            }
            _ => {}
        }
    }
    tallies
}
