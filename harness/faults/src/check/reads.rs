//! *linearizable-reads*: no read returns a value that was overwritten by an acknowledged write.
//!
//! Official nodes answer reads from their local state, and so does any node without a quorum. So this is a measurement
//! unless a scenario demands it. A read is *stale* when, before the read began, a write was acknowledged that certainly
//! came after the one it shows. The staleness is the time since the first such acknowledgement.

use tandem_results::history::Us;

use super::finding::{Check, Figure, Finding, ms, seconds};
use super::history_index::HistoryIndex;
use super::linear::{self, Call, Order, Value};
use super::registers::{self, Entry, Register, value_name};

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let registers = registers::registers(history);
    registers.values().any(|it| it.reads().next().is_some()).then_some(())?;
    let mut finding = Finding::new(Check::LinearizableReads);
    let mut stale: Vec<Vec<f64>> = vec![Vec::new(); history.nodes.len()];
    let mut reads = vec![0_u64; history.nodes.len()];
    for (number, register) in &registers {
        let overwrites = Overwrites::of(register);
        let first = register.writes().filter_map(|it| it.call.done).min();
        let due = register.reads().filter(|it| first.is_some_and(|done| done < it.call.sent)).count();
        finding.examined_of(due, register.reads().count(), "no write was acknowledged before them");
        let mut is_stale = false;
        for read in register.reads() {
            if let Some(it) = reads.get_mut(read.op.node) {
                *it += 1;
            }
            let Some((since, by)) = read.read().and_then(|it| overwrites.first_after(register, it)) else { continue };
            if since >= read.call.sent {
                continue;
            }
            is_stale = true;
            let behind = read.call.sent - since;
            if let Some(it) = stale.get_mut(read.op.node) {
                it.push(ms(behind));
            }
            finding.violated(history, || {
                let says = format!(
                    "register {number}: {} reads {} at {}, {} after {}",
                    history.node_name(read.op.node),
                    value_name(read.read().flatten()),
                    seconds(read.op.done),
                    seconds(behind),
                    by.acknowledged()
                );
                (says, vec![by.line, read.line])
            });
        }
        if !is_stale {
            otherwise(history, *number, register, &mut finding);
        }
    }
    for (node, (stale, reads)) in stale.into_iter().zip(reads).enumerate() {
        let share = if reads == 0 { 0.0 } else { 100.0 * stale.len() as f64 / reads as f64 };
        finding.figures.push(Figure::new("reads that are stale", "%", vec![share]).at(node));
        finding.figures.push(Figure::new("how stale", "ms", stale).at(node));
    }
    Some(finding)
}

/// Finds a violation that no single read shows: no order explains all operations.
fn otherwise(history: &HistoryIndex<'_>, number: u32, register: &Register<'_>, finding: &mut Finding) {
    let calls: Vec<Call> = register.entries.iter().map(|it| it.call).collect();
    match linear::order(&calls) {
        Order::Exists(_) => {}
        Order::TooMany => {
            finding.unknown(format!("too many operations on register {number} were concurrent to check their order"))
        }
        Order::Impossible(at) => {
            let Some(entry) = register.entries.get(at) else { return };
            finding.violated(history, || {
                let what = match entry.read() {
                    Some(value) => format!("the read of {}", value_name(value)),
                    None => "the write".to_owned(),
                };
                let name = history.node_name(entry.op.node);
                let setter = entry.read().flatten().and_then(|it| register.setter(it));
                let says = format!(
                    "register {number}: no order of all reads and writes explains {what} on {name} at {}",
                    seconds(entry.op.done)
                );
                (says, setter.map(|it| it.line).into_iter().chain([entry.line]).collect())
            });
        }
    }
}

/// Acknowledged writes in order of their beginning. `first` has, for each position, the earliest acknowledged write
/// from there on.
struct Overwrites<'a, 'b> {
    sent: Vec<Us>,
    first: Vec<&'b Entry<'a>>,
}

impl<'a, 'b> Overwrites<'a, 'b> {
    fn of(register: &'b Register<'a>) -> Self {
        let writes: Vec<_> = register.writes().filter(|it| it.call.done.is_some()).collect();
        let sent = writes.iter().map(|it| it.call.sent).collect();
        let mut first = writes.clone();
        for position in (1..first.len()).rev() {
            if let Some(pair) = first.get_mut(position - 1..=position)
                && let [before, after] = pair
                && after.call.done < before.call.done
            {
                *before = *after;
            }
        }
        Self { sent, first }
    }

    /// The earliest acknowledgement of a write that certainly came after the write of `value`.
    fn first_after(&self, register: &Register<'a>, value: Value) -> Option<(Us, &'b Entry<'a>)> {
        let end = match value {
            Some(value) => register.setter(value)?.call.done?,
            // A register is empty at first, and after any removal.
            None => {
                let removes = register.writes().filter(|it| it.written() == Some(None));
                removes.map(|it| it.call.done.unwrap_or(Us::MAX)).max().unwrap_or(0)
            }
        };
        let next = self.sent.partition_point(|it| *it < end.saturating_add(u64::from(value.is_some())));
        let by = self.first.get(next)?;
        Some((by.call.done?, by))
    }
}
