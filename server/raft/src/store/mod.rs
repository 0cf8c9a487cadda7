//! Term, vote and log of a group on disk: a journal of append-only files.
//!
//! A batch of changes is one frame, which is durable as a whole after one `fdatasync`. A frame that a crash left
//! incomplete is dropped: no message depended on it yet. Damage of any other kind is reported as an error, and the data
//! is not used. When the medium refuses a write, the same batch can be written again later.
//!
//! Each file starts with the complete state except for entries, so older files can be removed as soon as no entry in
//! them is needed. The files are small, so a start reads little more than the log itself.
//!
//! # Layout
//! - `segment`: files and frames
//! - `record`: the content of frames: changes, and entries in JRaft's form, with checksums
//! - `state`: the state that results from all changes
//! - `reach`: a note of where the journal ends
//! - [`remains`]: what is intact of a damaged journal

pub(crate) mod fuzz;
mod reach;
mod record;
pub mod remains;
mod segment;
mod state;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use self::reach::Reach;
use self::segment::Segment;
use self::state::State;
use super::core::store::{Change, Store, StoreError, Stored};
use super::core::{Configuration, Entry, Index, Payload, Term};
use super::format::{FORMAT, UNNUMBERED};
use super::{paced, private};

/// Size from which on a new file is started.
const SEGMENT_BYTES: u64 = 8 * 1024 * 1024;
/// Name of the log file of old development versions.
const FORMER: &str = "log.redb";
/// Extension of the files that are being removed.
const OBSOLETE: &str = "obsolete";
/// Name of the file whose lock keeps other processes away.
const LOCK: &str = "lock";

/// The store of one group.
#[derive(Debug)]
pub struct Journal {
    folder: PathBuf,
    /// The current file. Locked during a write.
    writer: Mutex<Segment>,
    /// The file with the [`Reach`], from the first write on.
    reach: Mutex<Option<File>>,
    /// The durable state. Never locked during a disk access.
    held: Mutex<Held>,
    /// Keeps other processes away while it is open.
    _lock: File,
}

#[derive(Debug, Default)]
struct Held {
    state: State,
    files: BTreeMap<u64, Arc<File>>,
}

/// How long the lock of another process is awaited before that process counts as running.
const LOCK_WAIT: Duration = Duration::from_secs(1);

fn damaged(what: impl Into<String>) -> StoreError {
    StoreError::Damaged(what.into())
}

/// Locks the file for as long as it is open.
fn lock(file: File, folder: &Path) -> Result<File, StoreError> {
    // A process that was just killed, or a child that it was starting, may still hold the lock.
    let deadline = Instant::now() + LOCK_WAIT;
    while let Err(refused) = file.try_lock() {
        match refused {
            fs::TryLockError::WouldBlock if Instant::now() < deadline => thread::sleep(Duration::from_millis(10)),
            fs::TryLockError::WouldBlock => {
                return Err(StoreError::Io(format!("{} is in use by another process", folder.display())));
            }
            fs::TryLockError::Error(error) => return Err(StoreError::Io(error.to_string()).at(folder)),
        }
    }
    Ok(file)
}

impl Journal {
    /// Whether a process has the store in this folder open.
    pub fn is_in_use(folder: &Path) -> bool {
        File::open(folder.join(LOCK)).is_ok_and(|file| lock(file, folder).is_err())
    }

    /// Whether this folder contains a store.
    pub fn is_in(folder: &Path) -> bool {
        segment::numbers(folder).is_ok_and(|numbers| !numbers.is_empty())
    }

    /// Opens the store in this folder, or creates it. A store of an older format gets the present one with the first
    /// write.
    ///
    /// # Errors
    /// If it cannot be used, is of a newer format, or is damaged in a way that cannot be repaired without loss.
    pub fn open(folder: &Path) -> Result<Self, StoreError> {
        let unusable = |error: io::Error| StoreError::Io(format!("{}: {error}", folder.display()));
        crate::folders::create(folder).map_err(unusable)?;
        let lock = lock(File::create(folder.join(LOCK)).map_err(unusable)?, folder)?;
        let mut numbers = segment::numbers(folder).map_err(unusable)?;
        if numbers.is_empty() && Reach::read(folder).is_none() {
            if folder.join(FORMER).exists() {
                return Err(StoreError::Io(format!("{} has a format that is no longer supported", folder.display())));
            }
            numbers.push(Segment::make(folder, 1, &State::default().encode()).map_err(unusable)?.number());
        }
        let (held, number, end) = Held::read_all(folder, &numbers)?;
        if held.state.format > UNNUMBERED && held.state.last() > 0 && Reach::read(folder).is_none() {
            let path = reach::path(folder);
            tracing::warn!(path = %path.display(), "the record of the Raft log's length is missing or damaged, and \
                is rewritten");
        }
        let writer = Mutex::new(Segment::open(folder, number, end).map_err(unusable)?);
        if writer.lock().is_unsure() {
            tracing::warn!("an incomplete write at the end of the raft log is dropped");
        }
        Ok(Journal { folder: folder.to_owned(), writer, reach: Mutex::default(), held: Mutex::new(held), _lock: lock })
    }

    /// The voters in the stored data. `None` if nothing is stored.
    ///
    /// # Errors
    /// If the data cannot be read.
    pub fn configuration(&self) -> Result<Option<Configuration>, StoreError> {
        let (first, last, snapshot) = {
            let held = self.held.lock();
            (held.state.first(), held.state.last(), held.state.snapshot().clone())
        };
        for index in (first..=last).rev() {
            if let Payload::Configuration(configuration) = self.entry(index)?.payload {
                return Ok(Some(configuration));
            }
        }
        Ok((snapshot.last_included_index > 0).then_some(snapshot.configuration))
    }

    /// Checks that nothing has removed the current file, into which entries could still be written without an error.
    ///
    /// # Errors
    /// If something has.
    pub fn check_files(&self) -> Result<(), StoreError> {
        let writer = self.writer.lock();
        let path = segment::path(&self.folder, writer.number());
        if path.exists() { Ok(()) } else { Err(damaged("the file is missing").at(&path)) }
    }

    /// An entry.
    ///
    /// # Errors
    /// If it is not in the log, or cannot be read.
    pub fn entry(&self, index: Index) -> Result<Entry, StoreError> {
        let (position, file) = {
            let held = self.held.lock();
            let position = held.state.position(index).ok_or_else(|| damaged(format!("entry {index} is missing")))?;
            let file = held.files.get(&position.segment).ok_or_else(|| damaged(format!("entry {index} is gone")))?;
            (position, Arc::clone(file))
        };
        position.read(&self.folder, &file, index)
    }

    /// Starts the next file with the complete state except for entries.
    fn next(&self, writer: &mut Segment) -> io::Result<()> {
        writer.cut_to_end()?;
        let body = self.held.lock().state.encode();
        let next = Segment::make(&self.folder, writer.number() + 1, &body)?;
        let reader = Arc::new(next.reader()?);
        let mut held = self.held.lock();
        held.files.insert(next.number(), reader);
        held.state.format = FORMAT;
        *writer = next;
        Ok(())
    }

    /// Notes the end of the durable frames. A note that cannot be written leaves an older one, which is still true.
    fn note(&self, reach: Reach) {
        let mut file = self.reach.lock();
        if file.is_none() {
            *file = private::create(&reach::path(&self.folder)).ok();
        }
        if let Some(Err(error)) = file.as_ref().map(|file| reach.write(file)) {
            tracing::debug!(%error, "the length of the Raft log could not be recorded");
        }
    }

    /// Removes the oldest files, as long as they contain no needed entries. No file in between may be missing.
    fn remove_old(&self, current: u64) {
        let mut held = self.held.lock();
        let (needed, before) = (held.state.oldest_segment().unwrap_or(current).min(current), held.files.len());
        while let Some(oldest) = held.files.first_entry().filter(|oldest| *oldest.key() < needed) {
            let path = segment::path(&self.folder, *oldest.key());
            if let Err(error) = fs::rename(&path, path.with_extension(OBSOLETE)) {
                tracing::debug!(%error, number = oldest.key(), "an obsolete file of the Raft log could not be removed");
                break;
            }
            oldest.remove();
        }
        if held.files.len() < before {
            // Writes must not wait for that. What a stop leaves goes with the next ones.
            let obsolete = fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|entry| entry.path());
            let obsolete: Vec<_> = obsolete.filter(|path| path.extension().is_some_and(|it| it == OBSOLETE)).collect();
            thread::spawn(move || obsolete.iter().for_each(|path| drop(paced::remove(path))));
        }
    }
}

impl Held {
    /// Reads these files. Also returns the last one, and the end of its last complete frame.
    fn read_all(folder: &Path, numbers: &[u64]) -> Result<(Self, u64, u64), StoreError> {
        let (mut held, mut end) = (Held::default(), 0);
        let newest = numbers.last().copied().unwrap_or_default();
        for number in numbers {
            let path = segment::path(folder, *number);
            end = held.read(&path, *number, *number == newest).map_err(|error| error.at(&path))?;
        }
        match Reach::read(folder) {
            Some(reach) if reach.segment > newest => {
                return Err(damaged("the file is missing").at(&segment::path(folder, reach.segment)));
            }
            Some(reach) if reach.segment == newest && reach.end > end => {
                let what = format!("the file is truncated: {} bytes were written, {end} are intact", reach.end);
                return Err(damaged(what).at(&segment::path(folder, newest)));
            }
            None if numbers.is_empty() => return Err(damaged("the files of the log are missing").at(folder)),
            _ => {}
        }
        held.state.check().map_err(|error| error.at(folder))?;
        Ok((held, newest, end))
    }

    /// Reads a file. Returns the end of its last complete frame.
    fn read(&mut self, path: &Path, number: u64, is_newest: bool) -> Result<u64, StoreError> {
        let unreadable = |error: io::Error| StoreError::Io(error.to_string());
        let bytes = fs::read(path).map_err(unreadable)?;
        let end = segment::read(number, &bytes, |at, body| self.state.take(number, at, body))?;
        let is_whole = end == bytes.len() as u64 || is_newest && segment::is_cut_off(number, &bytes, end);
        if end == 0 || !is_whole {
            return Err(damaged(format!("the file is damaged from byte {end} on")));
        }
        self.files.insert(number, Arc::new(File::open(path).map_err(unreadable)?));
        Ok(end)
    }
}

impl Store for Journal {
    fn load(&self) -> Result<Stored, StoreError> {
        Ok(self.held.lock().state.stored())
    }

    fn write(&self, changes: &[Change]) -> Result<(), StoreError> {
        let failed = |error: io::Error| StoreError::Io(format!("{}: {error}", self.folder.display()));
        let mut writer = self.writer.lock();
        self.held.lock().state.check_follows(changes)?;
        if writer.end() >= SEGMENT_BYTES || self.held.lock().state.format < FORMAT {
            self.next(&mut writer).map_err(failed)?;
        }
        let body = record::encode_changes(changes);
        let at = writer.add(&body).map_err(failed)?;
        self.held.lock().state.take(writer.number(), at, &body)?;
        let last = self.held.lock().state.last();
        self.note(Reach { segment: writer.number(), end: writer.end(), last });
        self.remove_old(writer.number());
        Ok(())
    }

    fn entries(&self, from: Index, to: Index, max_bytes: usize) -> Result<Vec<Entry>, StoreError> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        let to = to.min(self.held.lock().state.last().max(from));
        for index in from..=to {
            let entry = self.entry(index)?;
            bytes += entry.data_len();
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn term_at(&self, index: Index) -> Result<Option<Term>, StoreError> {
        {
            let held = self.held.lock();
            if held.state.position(index).is_none() {
                let snapshot = held.state.snapshot();
                let is_last = snapshot.last_included_index == index && index > 0;
                return Ok(is_last.then_some(snapshot.last_included_term));
            }
        }
        Ok(Some(self.entry(index)?.term))
    }
}

#[cfg(test)]
mod tests;
