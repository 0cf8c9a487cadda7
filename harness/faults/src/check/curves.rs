//! The data for the picture of a run: faults and phases over time, answered requests and missing instances.

use tandem_results::history::{Event, Outcome, Phase, Us};
use tandem_results::{TimelineEvent, TimelineSample};

use super::finding::ms;
use super::history_index::HistoryIndex;
use super::looks::Looks;

/// Maximum number of intervals. An interval is a second, or longer if there would be more intervals than this.
const SAMPLES_MAX: u64 = 900;

/// Faults with their duration, and the phases.
pub(super) fn timeline(history: &HistoryIndex<'_>) -> Vec<TimelineEvent> {
    let mut all: Vec<TimelineEvent> = history
        .faults
        .iter()
        .map(|it| TimelineEvent {
            at_ms: ms(it.fault.at),
            event: it.fault.what.clone(),
            until_ms: it.healed.map(|it| ms(it.0)),
        })
        .collect();
    all.extend(history.phases.iter().filter_map(|(at, phase)| {
        let event = match phase {
            Phase::Before => "all instances are registered",
            Phase::Final => "clients stop joining and leaving",
            _ => return None,
        };
        Some(TimelineEvent { at_ms: ms(*at), event: event.to_owned(), until_ms: None })
    }));
    all.sort_by(|a, b| a.at_ms.total_cmp(&b.at_ms));
    all
}

/// Requests per interval, by due time, and the largest number of missing instances. A request counts as answered when
/// the first server that was asked answered.
pub(super) fn samples(history: &HistoryIndex<'_>) -> Vec<TimelineSample> {
    let length = interval(history);
    let place = |at: Us| (at / length) as usize;
    let empty = |it: u64| TimelineSample { at_ms: ms(it * length), ..TimelineSample::default() };
    let mut samples: Vec<_> = (0..=history.end / length).map(empty).collect();
    for event in history.events {
        let (due, is_answered) = match event {
            Event::Op(op) => {
                let first = op.tries.first().and_then(|it| it.status);
                (op.due, first.is_some_and(|it| (200..300).contains(&it)))
            }
            Event::Publish(it) if !it.is_invalid => (it.sent, it.outcome == Outcome::Ok),
            Event::Persistent(it) => (it.sent, matches!(it.outcome, Outcome::Ok | Outcome::Value(_))),
            _ => continue,
        };
        if let Some(sample) = samples.get_mut(place(due)) {
            sample.requests += 1;
            sample.answered += u64::from(is_answered);
        }
    }
    for looks in &history.nodes {
        for (sample, missing) in samples.iter_mut().zip(missing(history, looks)) {
            sample.missing = sample.missing.max(missing);
        }
    }
    samples
}

/// The length of an interval.
pub(super) fn interval(history: &HistoryIndex<'_>) -> Us {
    (history.end / SAMPLES_MAX).max(1_000_000).next_multiple_of(1_000_000)
}

/// The most instances that a node lacked in each interval. `None` where it answered no look.
pub(super) fn missing(history: &HistoryIndex<'_>, looks: &Looks<'_>) -> Vec<Option<u64>> {
    let length = interval(history);
    let mut most = vec![None; (history.end / length) as usize + 1];
    let answered = looks
        .answered()
        .map(|(service, look)| (look.done, Some((service, look.short(history.settled).count() as u64))));
    let mut moments: Vec<_> = answered.chain(looks.unanswered.iter().map(|(sent, _)| (*sent, None))).collect();
    moments.sort_unstable();
    let mut by_service = vec![0; looks.services.len()];
    let mut sum = 0;
    for (at, seen) in moments {
        let Some((service, count)) = seen else {
            // A node without an answer counts as complete, because its content is unknown.
            by_service.fill(0);
            sum = 0;
            continue;
        };
        if let Some(before) = by_service.get_mut(service) {
            sum = sum + count - *before;
            *before = count;
        }
        if let Some(most) = most.get_mut((at / length) as usize) {
            *most = Some(sum).max(*most);
        }
    }
    most
}
