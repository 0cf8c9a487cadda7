//! *equal-replicas*: the last reads of every register and every configuration are the same at all nodes.
//!
//! This also covers indefinite writes, which the other checks accept at each node either way: all nodes must have
//! applied such a write, or none. The verdict is unknown when a node did not answer one of the last reads.

use std::collections::BTreeSet;

use super::configs::{self, content_name};
use super::finding::{Check, Finding};
use super::history_index::{HistoryIndex, Line};
use super::registers::{self, value_name};

/// A last read: the node, its value in words, and the line.
type Last = (usize, String, Line);

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let all = last_reads(history)?;
    if all.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::EqualReplicas);
    let mut unread = BTreeSet::new();
    for (what, reads) in &all {
        unread.extend((0..history.nodes.len()).filter(|node| reads.iter().all(|it| it.0 != *node)));
        finding.examined_of(usize::from(reads.len() > 1), 1, "fewer than two nodes were read");
        if reads.iter().map(|it| &it.1).collect::<BTreeSet<_>>().len() > 1 {
            finding.violated(history, || {
                let each = reads.iter().map(|(node, value, _)| format!("{} reads {value}", history.node_name(*node)));
                let says = format!("{what} differs at the end: {}", each.collect::<Vec<_>>().join(", "));
                (says, reads.iter().map(|it| it.2).collect())
            });
        }
    }
    for node in unread {
        finding.unknown(format!("{} did not respond to every read at the end", history.node_name(node)));
    }
    Some(finding)
}

/// Each register and configuration by name, with its last reads; `None` when the history has no final phase.
fn last_reads(history: &HistoryIndex<'_>) -> Option<Vec<(String, Vec<Last>)>> {
    let calm = registers::calm(history)?;
    let registers = registers::registers(history).into_iter().map(|(number, register)| {
        let reads = register.last_reads(calm).into_iter();
        let reads = reads.map(|(node, it)| (node, value_name(it.read().flatten()), it.line));
        (format!("register {number}"), reads.collect())
    });
    let configs = configs::configs(history).into_iter().map(|(number, config)| {
        let reads = config.last.into_iter().map(|(node, (line, it))| (node, content_name(it.content.as_deref()), line));
        (format!("configuration {number}"), reads.collect())
    });
    Some(registers.chain(configs).collect())
}
