//! The course of a scenario on one clock: a lane for each node, and the same in words.

use tandem_results::{Fault, FaultViolation, Lane, TimelineEvent};

use crate::page::{Block, Cell, Span, Table, Timeline, TimelineLane, Tone, Track};
use crate::{format, plot};

/// The most spans of a track, and the most events in words.
const SPANS_MAX: usize = 100;
const EVENTS_MAX: usize = 200;
/// The number of times on the axis, roughly.
const TICKS: usize = 6;

/// A violation that the timeline marks by its number.
struct Mark<'a> {
    check: &'a str,
    violation: &'a FaultViolation,
    at_ms: f64,
    node: Option<usize>,
}

/// Something that happened, for the table.
struct Event {
    at_ms: f64,
    who: String,
    what: Cell,
}

/// The drawing, and the events in order of time. The table is open if it explains a violation.
pub(super) fn blocks(fault: &Fault) -> Vec<Block> {
    let marks = marks(fault);
    let mut events = events(fault, &marks);
    events.sort_by(|one, other| one.at_ms.total_cmp(&other.at_ms));
    let mut table = Table::new(&["Time", "Who", "What"], &[]);
    let row =
        |event: Event| vec![Cell::new(format!("{:.1} s", event.at_ms / 1000.0)), Cell::new(event.who), event.what];
    table.rows = events.into_iter().map(row).collect();
    let words =
        table.block().map(|table| if marks.is_empty() { Block::folded("List of events", vec![table]) } else { table });
    Axis::of(fault).map(|axis| Block::Timeline(axis.draw(fault, &marks))).into_iter().chain(words).collect()
}

/// The first violation of each demanded check, at the last event that proves it.
fn marks(fault: &Fault) -> Vec<Mark<'_>> {
    let demanded = fault.checks.iter().filter(|check| check.is_demanded);
    let mut marks = Vec::new();
    for check in demanded {
        let Some(violation) = check.violations.first() else { continue };
        let last = violation.evidence.iter().max_by(|one, other| one.at_ms.total_cmp(&other.at_ms));
        marks.extend(last.map(|last| Mark { check: &check.check, violation, at_ms: last.at_ms, node: last.node }));
    }
    marks.sort_by(|one, other| one.at_ms.total_cmp(&other.at_ms));
    marks
}

fn events(fault: &Fault, marks: &[Mark<'_>]) -> Vec<Event> {
    let name =
        |node: Option<usize>| node.and_then(|node| fault.lanes.get(node)).map_or("", |lane| &lane.name).to_owned();
    let mut events = Vec::new();
    for event in &fault.timeline {
        events.push(Event {
            at_ms: event.at_ms,
            who: "harness".to_owned(),
            what: Cell::new(&event.event).note(until(event)),
        });
    }
    for lane in &fault.lanes {
        for event in lane.leaders.iter().chain(&lane.members) {
            events.push(Event {
                at_ms: event.at_ms,
                who: lane.name.clone(),
                what: Cell::new(&event.event).note(until(event)),
            });
        }
        events.extend(shortages(fault, lane));
    }
    events.sort_by(|one, other| one.at_ms.total_cmp(&other.at_ms));
    events.truncate(EVENTS_MAX);
    for (number, mark) in (1..).zip(marks) {
        for evidence in &mark.violation.evidence {
            let what = Cell::new(&evidence.what).note(format!("evidence for violation {number}"));
            events.push(Event { at_ms: evidence.at_ms, who: name(evidence.node), what });
        }
        let what = Cell::new(format!("Violation {number}, {}: {}", mark.check, mark.violation.says)).tone(Tone::Bad);
        events.push(Event { at_ms: mark.at_ms, who: name(mark.node), what });
    }
    for line in fault.log.iter().take(EVENTS_MAX) {
        let what = Cell::new(format!("{}: {}", line.file, line.text)).tone(Tone::Faint);
        events.push(Event { at_ms: line.at_ms, who: name(Some(line.node)), what });
    }
    events
}

fn until(event: &TimelineEvent) -> String {
    event.until_ms.map(|until| format!("until {:.1} s", until / 1000.0)).unwrap_or_default()
}

/// The stretches in which a node lacked live instances.
fn shortages(fault: &Fault, lane: &Lane) -> Vec<Event> {
    let intervals: Vec<(f64, u64)> =
        fault.samples.iter().map(|sample| sample.at_ms).zip(lane.missing.iter().copied()).collect();
    let stretches = intervals.chunk_by(|one, next| (one.1 > 0) == (next.1 > 0));
    let event = |stretch: &[(f64, u64)]| {
        let most = stretch.iter().map(|(_, missing)| *missing).max().filter(|most| *most > 0)?;
        let (first, last) = (stretch.first()?.0, stretch.last()?.0);
        let what = Cell::new(format!("is missing up to {}", format::plural(most, "live instance", "live instances")));
        Some(Event {
            at_ms: first,
            who: lane.name.clone(),
            what: what.note(format!("last seen in the interval that starts at {:.0} s", last / 1000.0)),
        })
    };
    stretches.filter_map(event).collect()
}

/// The time of a scenario.
#[derive(Debug, Clone, Copy)]
struct Axis {
    end_ms: f64,
    interval_ms: f64,
}

impl Axis {
    fn of(fault: &Fault) -> Option<Self> {
        let [first, second, ..] = fault.samples.as_slice() else { return None };
        let interval_ms = second.at_ms - first.at_ms;
        (interval_ms > 0.0).then_some(Self { end_ms: interval_ms * fault.samples.len() as f64, interval_ms })
    }

    fn percent(self, ms: f64) -> f64 {
        ((ms / self.end_ms).clamp(0.0, 1.0) * 1000.0).round() / 10.0
    }

    fn draw(self, fault: &Fault, marks: &[Mark<'_>]) -> Timeline {
        let tick = |ms: f64| Span {
            left: self.percent(ms),
            width: 0.0,
            text: format!("{} s", ms / 1000.0),
            tone: Tone::Faint,
        };
        let failed: Vec<u64> =
            fault.samples.iter().map(|sample| sample.requests.saturating_sub(sample.answered)).collect();
        let mut clients = vec![self.counts("failed requests", &failed, &failed, Tone::Bad)];
        clients.extend(self.marks(marks, |node| node.is_none_or(|node| node >= fault.lanes.len())));
        // Results up to 0.2.0 do not tell the nodes apart.
        if fault.lanes.is_empty() {
            let missing: Vec<u64> = fault.samples.iter().map(|sample| sample.missing.unwrap_or_default()).collect();
            clients.extend(self.spans("faults", &fault.timeline, |_| Tone::Unsure));
            clients.push(self.counts("missing instances", &missing, &missing, Tone::Bad));
        }
        let nodes = fault.lanes.iter().enumerate().map(|(node, lane)| self.lane(fault, (node, lane), marks));
        let lanes = nodes.chain([TimelineLane { name: "clients".to_owned(), tracks: clients }]).collect();
        Timeline { ticks: plot::steps(self.end_ms * 0.95, TICKS).into_iter().map(tick).collect(), lanes }
    }

    fn lane(self, fault: &Fault, (node, lane): (usize, &Lane), marks: &[Mark<'_>]) -> TimelineLane {
        let of_leader = |event: &str| match event {
            Lane::LEADS => Tone::Good,
            Lane::NO_LEADER => Tone::Bad,
            _ => Tone::Faint,
        };
        let all_writes: Vec<u64> = fault.lanes.iter().flat_map(|lane| lane.writes.iter().copied()).collect();
        let all_missing: Vec<u64> = fault.lanes.iter().flat_map(|lane| lane.missing.iter().copied()).collect();
        let tracks = [
            self.marks(marks, |marked| marked == Some(node)),
            self.spans("faults", &lane.faults, |_| Tone::Unsure),
            self.spans("leader", &lane.leaders, of_leader),
            self.spans("members", &lane.members, |_| Tone::Chosen),
            Some(self.counts("acknowledged writes", &lane.writes, &all_writes, Tone::Good)),
            Some(self.counts("missing instances", &lane.missing, &all_missing, Tone::Bad)),
        ];
        TimelineLane { name: format::one_line(&lane.name, 80), tracks: tracks.into_iter().flatten().collect() }
    }

    fn spans(self, label: &str, events: &[TimelineEvent], tone: impl Fn(&str) -> Tone) -> Option<Track> {
        let span = |event: &TimelineEvent| Span {
            left: self.percent(event.at_ms),
            width: self.percent(event.until_ms.unwrap_or(event.at_ms) - event.at_ms),
            text: format::one_line(&event.event, 200),
            tone: tone(&event.event),
        };
        let spans: Vec<Span> = events.iter().take(SPANS_MAX).map(span).collect();
        (!spans.is_empty()).then(|| Track { label: label.to_owned(), spans, ..Track::default() })
    }

    fn marks(self, marks: &[Mark<'_>], is_here: impl Fn(Option<usize>) -> bool) -> Option<Track> {
        let here = (1..).zip(marks).filter(|(_, mark)| is_here(mark.node));
        let span = |(number, mark): (u32, &Mark<'_>)| Span {
            left: self.percent(mark.at_ms),
            width: 0.0,
            text: number.to_string(),
            tone: Tone::Bad,
        };
        let spans: Vec<Span> = here.map(span).collect();
        (!spans.is_empty()).then(|| Track {
            label: "violations".to_owned(),
            spans,
            tone: Tone::Bad,
            ..Track::default()
        })
    }

    /// A count for each interval. The largest of `scale` fills the track, so that nodes can be compared.
    fn counts(self, label: &str, counts: &[u64], scale: &[u64], tone: Tone) -> Track {
        let top = scale.iter().copied().max().unwrap_or_default().max(1);
        let mut outline = "M0 100".to_owned();
        for (position, count) in counts.iter().enumerate() {
            let (height, end) =
                (count.saturating_mul(100).div_ceil(top), self.percent((position + 1) as f64 * self.interval_ms));
            outline += &format!("V{}H{end}", 100 - height);
        }
        let most = counts.iter().max().copied().unwrap_or_default();
        let label = if most == 0 { format!("{label}: none") } else { format!("{label}, up to {most}") };
        Track { label, spans: Vec::new(), outline: outline + "V100Z", tone }
    }
}
