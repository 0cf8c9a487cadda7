//! *linearizable-writes*: all nodes apply writes in the same order, which is consistent with the times of the
//! acknowledgements.
//!
//! A node answers reads from its local state, so reads may be stale. But no node may show two writes in a different
//! order than another node, or than they were made in. The check fails in these cases:
//! - No order of all writes and the last reads of the final phase explains them ([`linear`]).
//! - A node shows a write, and later for the first time a write that was acknowledged before the first one began.
//! - Two nodes show two writes in opposite orders.
//! - A node shows a value again after another value, or after none.
//!
//! In a mixed cluster, a violation *began at a Tandem node* when a Tandem node acknowledged the misplaced write.
//!
//! A restarted process may pass through old states again, so the reads of a node are split at every fault that involves
//! it.

use std::collections::{HashMap, HashSet};

use tandem_results::history::Us;

use super::finding::{Check, Finding, seconds};
use super::history_index::HistoryIndex;
use super::linear::{self, Call, Order};
use super::registers::{self, Entry, Register, value_name};

/// The values that a node shows between two faults, in order, each with the read that showed it first.
type Stretch<'a, 'b> = Vec<(u64, &'b Entry<'a>)>;

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let registers = registers::registers(history);
    if registers.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::LinearizableWrites);
    let Some(calm) = registers::calm(history) else {
        finding.unknown("the history ends before the final phase");
        return Some(finding);
    };
    for (number, register) in &registers {
        let (stretches, returns) = stretches(history, register);
        let is_torn = backwards(history, *number, register, &stretches, &mut finding)
            | opposite(history, *number, register, &stretches, &mut finding)
            | back_again(history, *number, register, &returns, &mut finding);
        if !is_torn {
            at_the_end(history, *number, register, calm, &mut finding);
        }
    }
    registers::account(history, &registers, calm, &mut finding);
    Some(finding)
}

fn at_the_end(history: &HistoryIndex<'_>, number: u32, register: &Register<'_>, calm: Us, finding: &mut Finding) {
    let last = register.last_reads(calm);
    let entries: Vec<&Entry<'_>> = register.writes().chain(last.values()).collect();
    let calls: Vec<Call> = entries.iter().map(|it| it.call).collect();
    match linear::order(&calls) {
        Order::Exists(_) => {}
        Order::TooMany => {
            finding.unknown(format!("too many writes to register {number} were concurrent to check their order"))
        }
        Order::Impossible(at) => {
            let last_write = register.writes().filter(|it| it.call.done.is_some()).max_by_key(|it| it.call.done);
            finding.of_tandem += u64::from(last_write.is_some_and(|it| history.was_tandem(it.op.node, it.op.sent)));
            finding.violated(history, || {
                let reads = last.values().map(|it| {
                    let value = value_name(it.read().flatten());
                    format!("{} reads {value} at {}", history.node_name(it.op.node), seconds(it.op.done))
                });
                let reads: Vec<_> = reads.collect();
                let after = last_write.map(|it| format!(" after {}", it.acknowledged())).unwrap_or_default();
                let says = format!(
                    "register {number}: no order of the writes explains what is read{after}: {}",
                    reads.join(", ")
                );
                let lines = last.values().map(|it| it.line).chain(last_write.map(|it| it.line));
                (says, lines.chain(entries.get(at).map(|it| it.line)).collect())
            });
        }
    }
}

/// A value that a node shows again after another one: node, value, read of the other value, and read of the returned
/// value.
type Return<'a, 'b> = (usize, u64, &'b Entry<'a>, &'b Entry<'a>);

fn stretches<'a, 'b>(
    history: &HistoryIndex<'_>,
    register: &'b Register<'a>,
) -> (Vec<(usize, Stretch<'a, 'b>)>, Vec<Return<'a, 'b>>) {
    let (mut all, mut returns) = (Vec::new(), Vec::new());
    for node in 0..history.nodes.len() {
        let involved = history.faults.iter().filter(|it| it.involves(node));
        let mut cuts: Vec<Us> = involved.flat_map(|it| [it.fault.at, it.until()]).collect();
        cuts.sort_unstable();
        let mut reads: Vec<&Entry<'_>> = register.reads().filter(|it| it.op.node == node).collect();
        reads.sort_by_key(|it| it.op.done);
        let mut stretch: Stretch<'_, '_> = Vec::new();
        let mut seen: HashSet<u64> = HashSet::new();
        let mut before: Option<&Entry<'_>> = None;
        for read in reads {
            let is_cut = before.is_some_and(|before| {
                let next = cuts.partition_point(|it| *it < before.call.sent);
                cuts.get(next).is_some_and(|it| *it <= read.op.done)
            });
            if is_cut {
                all.push((node, std::mem::take(&mut stretch)));
                seen.clear();
            }
            // The order of two concurrent reads is unknown.
            if before.is_some_and(|it| it.op.done > read.call.sent) && !is_cut {
                continue;
            }
            let earlier = before.filter(|_| !is_cut);
            before = Some(read);
            let Some(Some(value)) = read.read() else { continue };
            if seen.insert(value) {
                stretch.push((value, read));
            } else if let Some(earlier) = earlier.filter(|it| it.read() != read.read()) {
                returns.push((node, value, earlier, read));
            }
        }
        all.push((node, stretch));
    }
    (all, returns)
}

/// Reports values that a node shows again after another value, or after none. Every value is set only once.
fn back_again(
    history: &HistoryIndex<'_>,
    number: u32,
    register: &Register<'_>,
    returns: &[Return<'_, '_>],
    finding: &mut Finding,
) -> bool {
    for (node, value, other, read) in returns {
        let setter = register.setter(*value);
        finding.of_tandem += u64::from(setter.is_some_and(|it| history.was_tandem(it.op.node, it.op.sent)));
        finding.violated(history, || {
            let (name, other_value) = (history.node_name(*node), value_name(other.read().flatten()));
            let (first, then) = (seconds(other.op.done), seconds(read.op.done));
            let says = format!("register {number}: {name} reads {other_value} at {first} and {value} again at {then}");
            (says, setter.map(|it| it.line).into_iter().chain([other.line, read.line]).collect())
        });
    }
    !returns.is_empty()
}

/// Reports nodes that show an older write after a newer one.
fn backwards(
    history: &HistoryIndex<'_>,
    number: u32,
    register: &Register<'_>,
    stretches: &[(usize, Stretch<'_, '_>)],
    finding: &mut Finding,
) -> bool {
    let mut found = false;
    for (node, stretch) in stretches {
        let mut newest: Option<(&Entry<'_>, &Entry<'_>)> = None;
        for (value, read) in stretch {
            let Some(write) = register.setter(*value) else { continue };
            match newest {
                Some((newer, shown)) if write.call.done.is_some_and(|it| it < newer.call.sent) => {
                    found = true;
                    finding.of_tandem += u64::from(history.was_tandem(write.op.node, write.op.sent));
                    finding.violated(history, || {
                        let (first, then) = (seconds(shown.op.done), seconds(read.op.done));
                        let (old, new) = (value_name(Some(*value)), value_name(newer.written().flatten()));
                        let says = format!(
                            "register {number}: {} reads {new} at {first} and {old} for the first time at {then}, but \
                             {} before the other write began",
                            history.node_name(*node),
                            write.acknowledged()
                        );
                        (says, vec![write.line, newer.line, shown.line, read.line])
                    });
                }
                Some((newer, _)) if newer.call.sent >= write.call.sent => {}
                _ => newest = Some((write, read)),
            }
        }
    }
    found
}

/// Reports two nodes that show two writes in opposite orders.
fn opposite(
    history: &HistoryIndex<'_>,
    number: u32,
    register: &Register<'_>,
    stretches: &[(usize, Stretch<'_, '_>)],
    finding: &mut Finding,
) -> bool {
    for (place, (one, first)) in stretches.iter().enumerate() {
        for (other, second) in stretches.iter().skip(place + 1).filter(|it| it.0 != *one) {
            let positions: HashMap<u64, usize> = second.iter().enumerate().map(|(at, it)| (it.0, at)).collect();
            let common: Vec<_> = first.iter().filter_map(|it| Some((it, *positions.get(&it.0)?))).collect();
            let Some([(a, a_at), (b, b_at)]) = common.array_windows().find(|[a, b]| a.1 > b.1) else { continue };
            let shown = [a.1.line, b.1.line];
            let by_tandem =
                |value: u64| register.setter(value).is_some_and(|it| history.was_tandem(it.op.node, it.op.sent));
            finding.of_tandem += u64::from(by_tandem(a.0) && by_tandem(b.0));
            finding.violated(history, || {
                let (one, other) = (history.node_name(*one), history.node_name(*other));
                let (a, b) = (a.0, b.0);
                let says =
                    format!("register {number}: {one} reads {a} and then {b}, but {other} reads {b} and then {a}");
                let lines = [*a_at, *b_at].map(|it| second.get(it).map(|it| it.1.line));
                (says, lines.into_iter().flatten().chain(shown).collect())
            });
            return true;
        }
    }
    false
}
