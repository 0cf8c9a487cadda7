//! The state that results from the changes in a journal. Of entries it contains only the positions.

use std::collections::VecDeque;
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::record::{Record, encode_start, open_entry, records};
use super::{damaged, segment};
use crate::core::store::{Change, StoreError, Stored};
use crate::core::{Entry, HardState, Index, SnapshotMeta};
use crate::format::{Format, UNNUMBERED};

/// Position of an entry's record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) segment: u64,
    pub(super) at: u64,
    pub(super) length: usize,
}

impl Position {
    /// Reads the entry from the file of its segment in `folder`.
    pub(super) fn read(self, folder: &Path, file: &File, index: Index) -> Result<Entry, StoreError> {
        let mut record = vec![0; self.length];
        let entry = match file.read_exact_at(&mut record, self.at) {
            Ok(()) => open_entry(index, &record),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(damaged(format!("entry {index} is cut off"))),
            Err(error) => Err(StoreError::Io(format!("entry {index}: {error}"))),
        };
        entry.map_err(|error| error.at(&segment::path(folder, self.segment)))
    }
}

#[derive(Debug)]
pub(super) struct State {
    /// The format of the newest file.
    pub(super) format: Format,
    hard_state: HardState,
    snapshot: SnapshotMeta,
    /// The first valid entry.
    first: Index,
    last: Index,
    /// Positions of the newest entries, up to the last one. While a journal is read there may be fewer positions than
    /// entries.
    positions: VecDeque<Position>,
    /// Whether the beginning of a file was read.
    has_begun: bool,
}

impl Default for State {
    fn default() -> Self {
        State {
            format: UNNUMBERED,
            hard_state: HardState { newcomer: true, ..HardState::default() },
            snapshot: SnapshotMeta::default(),
            first: 1,
            last: 0,
            positions: VecDeque::new(),
            has_begun: false,
        }
    }
}

impl State {
    pub(super) fn stored(&self) -> Stored {
        Stored {
            hard_state: self.hard_state.clone(),
            snapshot: self.snapshot.clone(),
            first_index: self.first,
            last_index: self.last,
        }
    }

    pub(super) fn first(&self) -> Index {
        self.first
    }

    pub(super) fn last(&self) -> Index {
        self.last
    }

    pub(super) fn snapshot(&self) -> &SnapshotMeta {
        &self.snapshot
    }

    /// Encodes the first body of a file.
    pub(super) fn encode(&self) -> Vec<u8> {
        encode_start(&self.hard_state, &self.snapshot, self.first, self.last)
    }

    pub(super) fn position(&self, index: Index) -> Option<Position> {
        if index < self.first || index > self.last {
            return None;
        }
        let from_the_end = usize::try_from(self.last - index).ok()?;
        self.positions.len().checked_sub(from_the_end + 1).and_then(|at| self.positions.get(at)).copied()
    }

    pub(super) fn oldest_segment(&self) -> Option<u64> {
        self.positions.front().map(|position| position.segment)
    }

    /// Checks that the changes can be applied: entries must be consecutive.
    pub(super) fn check_follows(&self, changes: &[Change]) -> Result<(), StoreError> {
        let (mut first, mut last) = (self.first, self.last);
        for change in changes {
            match change {
                Change::Append(entries) => {
                    for entry in entries {
                        if entry.index != last + 1 {
                            return Err(damaged(format!("entry {} is to be written after {last}", entry.index)));
                        }
                        last = entry.index;
                    }
                }
                Change::TruncateSuffix(from) => last = last.min((*from).max(first) - 1),
                Change::TruncatePrefix(new) => first = first.max((*new).min(last + 1)),
                Change::Reset(snapshot) => {
                    (first, last) = (snapshot.last_included_index + 1, snapshot.last_included_index);
                }
                Change::HardState(_) | Change::Snapshot(_) => {}
            }
        }
        Ok(())
    }

    /// Applies the body of a frame at this position.
    pub(super) fn take(&mut self, segment: u64, at: u64, body: &[u8]) -> Result<(), StoreError> {
        for record in records(body) {
            match record? {
                Record::Format(format) => self.format = format,
                Record::Start { first, last } => self.start(first, last)?,
                Record::HardState(state) => self.hard_state = state,
                Record::Snapshot(snapshot) => self.snapshot = snapshot,
                Record::Entry { index, offset, length } => {
                    if index != self.last + 1 {
                        return Err(damaged(format!("entry {index} stands where {} should be", self.last + 1)));
                    }
                    self.last = index;
                    self.positions.push_back(Position { segment, at: at + offset, length });
                }
                Record::TruncateSuffix(from) => {
                    let last = self.last.min(from.max(self.first).saturating_sub(1));
                    let gone = usize::try_from(self.last - last).unwrap_or(usize::MAX);
                    self.positions.truncate(self.positions.len().saturating_sub(gone));
                    self.last = last;
                }
                Record::TruncatePrefix(first) => {
                    self.first = self.first.max(first.min(self.last + 1));
                    self.forget();
                }
                Record::Reset(snapshot) => {
                    self.positions.clear();
                    (self.first, self.last) = (snapshot.last_included_index + 1, snapshot.last_included_index);
                    self.snapshot = snapshot;
                }
            }
        }
        Ok(())
    }

    /// Reads the beginning of a file. That of the oldest file sets the start of the log, and that of any other file
    /// must continue the previous one.
    fn start(&mut self, first: Index, last: Index) -> Result<(), StoreError> {
        if !self.has_begun {
            (self.first, self.last, self.has_begun) = (first, last, true);
        }
        if (self.first, self.last) != (first, last) {
            return Err(damaged("the file before it is missing or cut short"));
        }
        Ok(())
    }

    fn forget(&mut self) {
        let kept = usize::try_from(self.last + 1 - self.first).unwrap_or(usize::MAX);
        self.positions.drain(..self.positions.len().saturating_sub(kept));
    }

    /// Checks that no valid entry is missing.
    pub(super) fn check(&self) -> Result<(), StoreError> {
        match usize::try_from(self.last + 1 - self.first) {
            Ok(count) if count == self.positions.len() => Ok(()),
            _ => Err(damaged(format!("of the entries {} to {} some are missing", self.first, self.last))),
        }
    }
}
