//! *no-lost-write*: an acknowledged write is present at the end, or was overwritten by a write that may have come after
//! it.
//!
//! A write is lost in two cases:
//! - The last read of the final phase at some node shows a value that is impossible, given all acknowledged writes.
//! - The write was overwritten later, but no read ever returned it, and between its acknowledgement and the beginning
//!   of the next write every node was read and showed another value. The node that acknowledged the write had to show
//!   it by then, unless its process lost its memory. So this rule does not apply to periods in which a process was
//!   stopped. Official nodes show a write some time after they acknowledge it, so only reads after the [settling
//!   time](super::lifetimes::settling_time) count against their writes.
//!
//! A write that becomes visible late is not lost; it causes [stale reads](super::reads).
//!
//! In a mixed cluster, the loss *began at a Tandem node* when a Tandem node acknowledged the write, and a Tandem node
//! or most nodes do not show it.

use std::collections::{BTreeMap, BTreeSet};

use tandem_results::history::{SETTINGS, Us};

use super::finding::{Check, Finding, seconds};
use super::history_index::{HistoryIndex, Line};
use super::linear::{self, Call, Order, Value};
use super::registers::{self, Entry, Register, value_name};

/// Kinds of faults after which a node may show an older state: its process was stopped or replaced, or could not write.
const FORGETFUL: [&str; 8] = ["kill", "stop", "empty", "become", "upgrade", "full-disk", "read-only", "remove-member"];

/// With `demands_settings`, those of an operator must be among the acknowledged writes.
pub(super) fn check(history: &HistoryIndex<'_>, demands_settings: bool) -> Option<Finding> {
    let registers = registers::registers(history);
    if registers.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::NoLostWrite);
    let Some(calm) = registers::calm(history) else {
        finding.unknown("the history ends before the final phase");
        return Some(finding);
    };
    registers::account(history, &registers, calm, &mut finding);
    let is_setting = |it: &Entry<'_>| it.call.done.is_some() && SETTINGS.contains(&it.op.on.as_str());
    if demands_settings && !registers.values().flat_map(Register::writes).any(is_setting) {
        finding.unknown("no change by an operator was acknowledged");
    }
    for (number, register) in &registers {
        let last = register.last_reads(calm);
        if !at_the_end(history, *number, register, &last, &mut finding) {
            overwritten(history, *number, register, &mut finding);
        }
    }
    Some(finding)
}

/// Reports a last read with an impossible value, if any node has one.
fn at_the_end(
    history: &HistoryIndex<'_>,
    number: u32,
    register: &Register<'_>,
    last: &BTreeMap<usize, Entry<'_>>,
    finding: &mut Finding,
) -> bool {
    let writes: Vec<Call> = register.writes().map(|it| it.call).collect();
    let possible = match linear::order(&writes) {
        Order::Exists(possible) => possible,
        Order::Impossible(_) | Order::TooMany => {
            finding.unknown(format!("too many writes to register {number} were concurrent to check their order"));
            return false;
        }
    };
    let wrong: Vec<_> = last.values().filter(|it| it.read().is_some_and(|it| !possible.contains(&it))).collect();
    let Some(read) = wrong.first() else { return false };
    let value = read.read().flatten();
    let lost = last_write_after(register, value);
    let by_tandem = lost.is_some_and(|it| history.was_tandem(it.op.node, it.op.sent));
    let is_lost_by_most = wrong.len() * 2 > history.nodes.len();
    let is_lost_by_tandem = wrong.iter().any(|it| history.was_tandem(it.op.node, it.op.sent));
    finding.of_tandem += u64::from(by_tandem && (is_lost_by_most || is_lost_by_tandem));
    finding.violated(history, || {
        let nodes: Vec<_> = wrong.iter().map(|it| history.node_name(it.op.node)).collect();
        let reads = format!("{} reads {} at {}", nodes.join(", "), value_name(value), seconds(read.op.done));
        let lines = wrong.iter().map(|it| it.line);
        let Some(lost) = lost else {
            return (format!("register {number}: {reads}, which no client wrote"), lines.collect());
        };
        let says = format!("register {number}: {}, never overwritten; {reads}", lost.acknowledged());
        (says, lines.chain([lost.line]).collect())
    });
    true
}

/// The last acknowledged write that certainly came after the write of `value`; `None` when `value` has no acknowledged
/// write.
fn last_write_after<'a, 'b>(register: &'b Register<'a>, value: Value) -> Option<&'b Entry<'a>> {
    let after = match value {
        Some(value) => register.setter(value)?.call.done?,
        None => 0,
    };
    let later = register.writes().filter(|it| it.call.done.is_some() && it.call.sent >= after);
    later.filter(|it| it.written() != Some(value)).max_by_key(|it| it.call.done)
}

/// Reports writes that no read ever returned, although every node was read before the next write.
fn overwritten(history: &HistoryIndex<'_>, number: u32, register: &Register<'_>, finding: &mut Finding) {
    let read: BTreeSet<Value> = register.reads().filter_map(Entry::read).collect();
    let writes: Vec<&Entry<'_>> = register.writes().collect();
    for (position, write) in writes.iter().enumerate() {
        let (Some(value), Some(done)) = (write.written(), write.call.done) else { continue };
        let Some(next) = writes.get(position + 1) else { continue };
        // An earlier write that is still under way may also have overwritten this one.
        let beside = writes.iter().take(position).any(|it| it.call.done.is_none_or(|it| it >= write.call.sent));
        if value.is_none() || read.contains(&value) || beside || next.call.sent <= done {
            continue;
        }
        let until = next.call.sent;
        let shown_from = if history.was_tandem(write.op.node, write.op.sent) { done } else { done + history.settled };
        let between = register.reads().filter(|it| it.call.sent >= shown_from && it.op.done < until);
        let seen: BTreeMap<usize, &Entry<'_>> = between.map(|it| (it.op.node, it)).collect();
        if seen.len() < history.nodes.len() || forgot(history, write.call.sent, until) {
            continue;
        }
        finding.of_tandem += u64::from(history.was_tandem(write.op.node, write.op.sent));
        finding.violated(history, || {
            let read = seen.values().map(|it| value_name(it.read().flatten())).collect::<BTreeSet<_>>();
            let read: Vec<_> = read.into_iter().collect();
            let says = format!(
                "register {number}: {} is lost: before the next write at {}, every node reads {}, and the written \
                 value is never read",
                write.acknowledged(),
                seconds(until),
                read.join(" or ")
            );
            let lines: Vec<Line> = seen.values().map(|it| it.line).chain([write.line, next.line]).collect();
            (says, lines)
        });
    }
}

/// Whether a node may have returned to an older state in the given period.
fn forgot(history: &HistoryIndex<'_>, from: Us, until: Us) -> bool {
    let mut beside = history.faults.iter().filter(|it| it.fault.at <= until && it.until() >= from);
    beside.any(|it| FORGETFUL.contains(&it.fault.kind.as_str()))
}
