//! Reads whatever is intact of a journal, and changes nothing. For tools, and for mending a damaged journal.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::reach::Reach;
use super::record::{Record, records};
use super::state::Position;
use super::{Held, damaged, lock, segment};
use crate::core::store::StoreError;
use crate::core::{Entry, Index, SnapshotMeta, Term};
use crate::format::{Format, UNNUMBERED};

/// The intact parts of a journal.
#[derive(Debug)]
pub struct Remains {
    /// The format of its newest file.
    pub format: Format,
    /// The highest term.
    pub term: Term,
    /// The newest snapshot that it knows of.
    pub snapshot: SnapshotMeta,
    /// The last entry that it is known to have had.
    pub last: Index,
    /// Whether it certainly had no entry after [`Remains::last`].
    pub is_end_known: bool,
    /// Why [`Journal::open`](super::Journal::open) refuses it.
    pub damage: Option<String>,
    folder: PathBuf,
    positions: BTreeMap<Index, Position>,
    files: BTreeMap<u64, File>,
    lock: Option<File>,
}

impl Remains {
    /// Reads the journal in this folder, which may be missing.
    ///
    /// # Errors
    /// If a process uses it, the disk fails, or it is of a newer format.
    pub fn read(folder: &Path) -> Result<Self, StoreError> {
        let unreadable = |error: std::io::Error| StoreError::Io(error.to_string()).at(folder);
        let lock = File::open(folder.join(super::LOCK)).ok().map(|file| lock(file, folder)).transpose()?;
        let numbers = if folder.exists() { segment::numbers(folder).map_err(unreadable)? } else { Vec::new() };
        let damage = match Held::read_all(folder, &numbers) {
            Ok(_) => None,
            Err(StoreError::Damaged(what)) => Some(what),
            Err(error) => return Err(error),
        };
        let mut remains = Remains {
            format: UNNUMBERED,
            term: 0,
            snapshot: SnapshotMeta::default(),
            last: 0,
            is_end_known: damage.is_none(),
            damage,
            folder: folder.to_owned(),
            positions: BTreeMap::new(),
            files: BTreeMap::new(),
            lock,
        };
        let mut newest = (0, Vec::new());
        for number in numbers {
            let path = segment::path(folder, number);
            let bytes = fs::read(&path).map_err(unreadable)?;
            for (at, body) in segment::intact(number, &bytes) {
                remains.take(number, at, body).map_err(|error| error.at(&path))?;
            }
            remains.files.insert(number, File::open(&path).map_err(unreadable)?);
            newest = (number, bytes);
        }
        if let Some(reach) = Reach::read(folder) {
            remains.find_end(reach, newest.0, &newest.1)?;
        }
        Ok(remains)
    }

    /// The end is known if no frame after the note is damaged. A kill between a write and its note leaves such frames.
    fn find_end(&mut self, reach: Reach, newest: u64, bytes: &[u8]) -> Result<(), StoreError> {
        if (newest, bytes.len() as u64) <= (reach.segment, reach.end) {
            (self.last, self.is_end_known) = (reach.last, true);
        } else if newest == reach.segment {
            let end = segment::read_from(newest, bytes, reach.end, |_, _| Ok(()))?;
            if end == bytes.len() as u64 || segment::is_cut_off(newest, bytes, end) {
                (self.last, self.is_end_known) = (reach.last, true);
                segment::read_from(newest, bytes, reach.end, |at, body| self.take(newest, at, body))?;
            }
        }
        Ok(())
    }

    fn take(&mut self, segment: u64, at: u64, body: &[u8]) -> Result<(), StoreError> {
        for record in records(body) {
            match record? {
                Record::Format(format) => self.format = format,
                Record::Start { last, .. } => self.last = last,
                Record::HardState(state) => self.term = state.term,
                Record::Snapshot(snapshot) => self.snapshot = snapshot,
                Record::Entry { index, offset, length } => {
                    self.positions.split_off(&index);
                    self.positions.insert(index, Position { segment, at: at + offset, length });
                    self.last = index;
                }
                Record::TruncateSuffix(from) => {
                    self.positions.split_off(&from);
                    self.last = self.last.min(from.saturating_sub(1));
                }
                // Such entries may still lead from an older snapshot to the end.
                Record::TruncatePrefix(_) => {}
                Record::Reset(snapshot) => {
                    self.positions.clear();
                    (self.last, self.snapshot) = (snapshot.last_included_index, snapshot);
                }
            }
        }
        Ok(())
    }

    /// Lets other processes use the journal again.
    pub fn unlock(&mut self) {
        self.lock = None;
    }

    /// The last of the entries that follow `index` without a gap, or `index` itself.
    pub fn unbroken_after(&self, index: Index) -> Index {
        (index + 1..).take_while(|next| self.positions.contains_key(next)).last().unwrap_or(index)
    }

    /// An entry.
    ///
    /// # Errors
    /// If it is lost.
    pub fn entry(&self, index: Index) -> Result<Entry, StoreError> {
        let found = self.positions.get(&index).and_then(|it| Some((it, self.files.get(&it.segment)?)));
        let (position, file) = found.ok_or_else(|| damaged(format!("entry {index} is lost")).at(&self.folder))?;
        position.read(&self.folder, file, index)
    }
}
