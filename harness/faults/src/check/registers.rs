//! Operations on persistent data, grouped by register.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tandem_results::history::{Action, Event, LOCK, Outcome, Persistent, Phase, Us};

use super::finding::Finding;
use super::finding::seconds;
use super::history_index::{HistoryIndex, Line, action_name};
use super::linear::{Act, Call, Value};

/// An operation that is relevant for the history of a register. Refused operations and reads without an answer are not.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<'a> {
    pub(super) line: Line,
    pub(super) op: &'a Persistent,
    pub(super) call: Call,
}

impl Entry<'_> {
    /// The written value; `None` for a read.
    pub(super) fn written(&self) -> Option<Value> {
        match self.call.act {
            Act::Write(value) => Some(value),
            Act::Read(_) => None,
        }
    }

    /// The value that was read; `None` for a write.
    pub(super) fn read(&self) -> Option<Value> {
        match self.call.act {
            Act::Read(value) => Some(value),
            Act::Write(_) => None,
        }
    }

    /// `Set(17) at node 1, acknowledged at 12.031 s`.
    pub(super) fn acknowledged(&self) -> String {
        let action = action_name(self.op.action);
        format!("{action} on node {}, acknowledged at {}", self.op.node, seconds(self.op.done))
    }
}

/// The operations on a register.
#[derive(Debug, Default)]
pub(super) struct Register<'a> {
    /// In order of their beginning.
    pub(super) entries: Vec<Entry<'a>>,
    /// Index of the operation that sets a value, by value.
    setters: HashMap<u64, usize>,
}

impl<'a> Register<'a> {
    /// Write operations, including those with an unknown outcome.
    pub(super) fn writes(&self) -> impl Iterator<Item = &Entry<'a>> {
        self.entries.iter().filter(|it| it.written().is_some())
    }

    /// Reads with an answer.
    pub(super) fn reads(&self) -> impl Iterator<Item = &Entry<'a>> {
        self.entries.iter().filter(|it| it.read().is_some())
    }

    /// The operation that sets the given value.
    pub(super) fn setter(&self, value: u64) -> Option<&Entry<'a>> {
        self.entries.get(*self.setters.get(&value)?)
    }

    /// The last read at each node in the final phase.
    pub(super) fn last_reads(&self, calm: Us) -> BTreeMap<usize, Entry<'a>> {
        let reads = self.reads().filter(|it| it.call.sent >= calm);
        reads.map(|it| (it.op.node, *it)).collect()
    }
}

/// All registers by number, without the locks.
pub(super) fn registers<'a>(history: &HistoryIndex<'a>) -> BTreeMap<u32, Register<'a>> {
    let mut registers: BTreeMap<u32, Register<'a>> = BTreeMap::new();
    for (position, event) in history.events.iter().enumerate() {
        let Event::Persistent(op) = event else { continue };
        if op.on == LOCK {
            continue;
        }
        let register = registers.entry(op.register).or_default();
        if let Some(call) = call(op) {
            register.entries.push(Entry { line: position + 1, op, call });
        }
    }
    for register in registers.values_mut() {
        register.entries.sort_by_key(|it| it.call.sent);
        let set = register.entries.iter().enumerate();
        register.setters = set.filter_map(|(index, it)| Some((it.written()??, index))).collect();
    }
    registers
}

fn call(op: &Persistent) -> Option<Call> {
    let act = match (op.action, op.outcome) {
        (_, Outcome::Failed) => return None,
        (Action::Set(value), _) => Act::Write(Some(value)),
        (Action::Remove, _) => Act::Write(None),
        (Action::Read, Outcome::Value(value)) => Act::Read(value),
        (Action::Read, _) => return None,
    };
    let done = (op.outcome != Outcome::Indefinite).then_some(op.done);
    Some(Call { sent: op.sent, done, act })
}

/// A value in words.
pub(super) fn value_name(value: Value) -> String {
    value.map_or_else(|| "nothing".to_owned(), |it| it.to_string())
}

/// Start of the final phase, if the history has one.
pub(super) fn calm(history: &HistoryIndex<'_>) -> Option<Us> {
    history.began(Phase::Final)
}

/// Counts the acknowledged writes as examined. Makes the finding unknown for each node that lacks a last read of a register.
pub(super) fn account(
    history: &HistoryIndex<'_>,
    registers: &BTreeMap<u32, Register<'_>>,
    calm: Us,
    finding: &mut Finding,
) {
    let mut unread = BTreeSet::new();
    for register in registers.values() {
        let acknowledged = register.writes().filter(|it| it.call.done.is_some()).count();
        finding.examined_of(acknowledged, register.writes().count(), "it is unknown whether they were applied");
        let last = register.last_reads(calm);
        unread.extend((0..history.nodes.len()).filter(|it| !last.contains_key(it)));
    }
    for node in unread {
        finding.unknown(format!("{} was not read in the final phase", history.node_name(node)));
    }
}
