//! Snapshots on disk in JRaft's form: a folder with the files of the state machine and a record of their names and
//! checksums (compat/spec/jraft.md §5).
//!
//! # Layout
//! - `meta`: the record of names and checksums
//! - `receive`: receives a snapshot from the leader
//!
//! A snapshot is written to a temporary folder, which is then renamed. Incomplete ones are removed at the start.
//! `driver::compaction` decides when one is made, and what remains of the log.

pub(crate) mod meta;
mod receive;

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use self::meta::FilesMeta;
use crate::core::store::{Chunk, Incoming, Snapshots, StoreError};
use crate::core::{Index, SnapshotMeta};
use crate::crc;
use crate::format::{self, FORMAT, Format};
use crate::{paced, private};

/// Name of the record of files and checksums, on disk and in requests.
pub const META_FILE: &str = "__raft_snapshot_meta";
const PREFIX: &str = "snapshot_";
/// How the names of folders begin that are not complete yet.
const WRITING: &str = "temp";
const RECEIVING: &str = "receiving";
/// Number of snapshots that are kept. A follower may still read the previous one.
const KEPT: usize = 2;
/// Maximum bytes per request. Official members ask for 128 KiB.
const CHUNK_MAX: usize = 1024 * 1024;

/// The snapshots of this node.
#[derive(Debug, Clone)]
pub struct Archive {
    folder: PathBuf,
    /// Locked while the folder changes.
    changing: Arc<Mutex<()>>,
}

/// A snapshot whose files are what was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// Its place in the log.
    pub meta: SnapshotMeta,
    /// The folder with its files.
    pub folder: PathBuf,
    /// Their names.
    pub files: Vec<String>,
    /// Their format, if the record has one.
    pub format: Option<Format>,
}

/// A folder that is removed unless it becomes a snapshot.
struct Unfinished(PathBuf);

impl Unfinished {
    fn create(within: &Path, name: &str) -> Result<Self, StoreError> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let path = within.join(format!("{name}_{}", NEXT.fetch_add(1, Ordering::Relaxed)));
        fs::create_dir(&path).map_err(|error| failed("cannot make", &path, &error))?;
        Ok(Unfinished(path))
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        remove(&self.0);
    }
}

fn failed(what: &str, path: &Path, error: &io::Error) -> StoreError {
    StoreError::Io(format!("{what} {}: {error}", path.display()))
}

impl Archive {
    /// Opens this folder, or creates it. Incomplete snapshots in it are removed.
    ///
    /// # Errors
    /// If the folder cannot be used.
    pub fn open(folder: impl Into<PathBuf>) -> Result<Self, StoreError> {
        let folder = folder.into();
        crate::folders::create(&folder).map_err(|error| failed("cannot make", &folder, &error))?;
        let archive = Archive::at(folder);
        for name in archive.names()?.iter().filter(|name| name.starts_with(WRITING) || name.starts_with(RECEIVING)) {
            remove(&archive.folder.join(name));
        }
        Ok(archive)
    }

    /// The snapshots in this folder as they are. It may be missing.
    pub fn at(folder: impl Into<PathBuf>) -> Self {
        Archive { folder: folder.into(), changing: Arc::default() }
    }

    /// Makes a snapshot of these files, which `write` writes durably into the folder it gets, and makes it the latest
    /// one.
    ///
    /// # Errors
    /// If it cannot be written. The previous snapshot stays the latest.
    pub fn save(
        &self,
        meta: &SnapshotMeta,
        files: &[&str],
        write: impl FnOnce(&Path) -> io::Result<()>,
    ) -> Result<(), StoreError> {
        self.make(meta, |folder| {
            write(folder).map_err(|error| failed("cannot write a snapshot into", folder, &error))?;
            Ok((FORMAT, files.to_vec()))
        })
    }

    /// As [`Archive::save`], where `write` returns the format and the names of the files. Replaces a snapshot of the same
    /// index.
    ///
    /// # Errors
    /// As there, and those of `write`.
    pub fn make<'a>(
        &self,
        meta: &SnapshotMeta,
        write: impl FnOnce(&Path) -> Result<(Format, Vec<&'a str>), StoreError>,
    ) -> Result<(), StoreError> {
        let aside = Unfinished::create(&self.folder, WRITING)?;
        let (format, files) = write(&aside.0)?;
        let checksums: io::Result<Vec<_>> = files.iter().map(|file| checksum(&aside.0.join(file))).collect();
        let checksums = checksums.map_err(|error| failed("cannot read", &aside.0, &error))?;
        let files: Vec<_> = files.into_iter().zip(checksums.iter().map(String::as_str)).collect();
        self.put_in_place(&aside.0, meta.last_included_index, &FilesMeta::new(meta, &files).in_format(format))
    }

    /// Verifies the checksums of the latest snapshot and returns the folder with its files.
    ///
    /// # Errors
    /// When the snapshot cannot be parsed or is damaged.
    pub fn load(&self) -> Result<Option<(SnapshotMeta, PathBuf)>, StoreError> {
        let newest = self.indices()?.pop().map(|index| self.verified(index)).transpose()?;
        Ok(newest.map(|snapshot| (snapshot.meta, snapshot.folder)))
    }

    /// The snapshot of this index, after its checksums were verified.
    ///
    /// # Errors
    /// When it is missing, damaged, or of a newer format.
    pub fn verified(&self, index: Index) -> Result<Snapshot, StoreError> {
        let (folder, record) = (self.place(index), self.complete_record(index)?);
        if let Some(found) = record.format() {
            format::check(found, folder.display())?;
        }
        let meta = record.snapshot().map_err(|error| error.at(&folder))?;
        if meta.last_included_index != index {
            return Err(StoreError::Damaged(format!("its record is of entry {}", meta.last_included_index)).at(&folder));
        }
        verify(&folder, &record)?;
        let files = record.files().map(|(name, _)| name.to_owned()).collect();
        Ok(Snapshot { meta, folder, files, format: record.format() })
    }

    /// The folder of the snapshot of this index.
    pub fn place(&self, index: Index) -> PathBuf {
        self.folder.join(format!("{PREFIX}{index}"))
    }

    /// Makes a complete folder a snapshot. The record is written last.
    fn put_in_place(&self, aside: &Path, index: Index, record: &FilesMeta) -> Result<(), StoreError> {
        let path = aside.join(META_FILE);
        let write = || -> io::Result<()> {
            let mut file = private::create(&path)?;
            file.write_all(&record.to_disk())?;
            file.sync_all()?;
            File::open(aside)?.sync_all()
        };
        write().map_err(|error| failed("cannot write", &path, &error))?;
        // Removing large files takes long, so they are only moved while others wait for the lock.
        let obsolete = Unfinished::create(&self.folder, WRITING)?;
        let retire = |index: Index| drop(fs::rename(self.place(index), obsolete.0.join(index.to_string())));
        let place = self.place(index);
        {
            let _changing = self.changing.lock();
            // A snapshot of the same index has the same content.
            retire(index);
            fs::rename(aside, &place).map_err(|error| failed("cannot put in place", &place, &error))?;
        }
        let sync = File::open(&self.folder).and_then(|folder| folder.sync_all());
        sync.map_err(|error| failed("cannot make durable", &self.folder, &error))?;
        self.indices()?.into_iter().rev().skip(KEPT).for_each(retire);
        Ok(())
    }

    fn names(&self) -> Result<Vec<String>, StoreError> {
        let unreadable = |error| failed("cannot read", &self.folder, &error);
        let mut names = Vec::new();
        if self.folder.exists() {
            for entry in fs::read_dir(&self.folder).map_err(unreadable)? {
                names.extend(entry.map_err(unreadable)?.file_name().into_string());
            }
        }
        Ok(names)
    }

    /// Indices of all snapshots, ascending.
    ///
    /// # Errors
    /// If the folder cannot be read.
    pub fn indices(&self) -> Result<Vec<Index>, StoreError> {
        let index = |name: String| name.strip_prefix(PREFIX)?.parse::<Index>().ok();
        let mut indices: Vec<Index> = self.names()?.into_iter().filter_map(index).collect();
        indices.sort_unstable();
        Ok(indices)
    }

    fn complete_record(&self, index: Index) -> Result<FilesMeta, StoreError> {
        self.record(index)?.ok_or_else(|| missing(&self.place(index).join(META_FILE)))
    }

    fn record(&self, index: Index) -> Result<Option<FilesMeta>, StoreError> {
        let path = self.place(index).join(META_FILE);
        match fs::read(&path) {
            Ok(bytes) => FilesMeta::from_disk(&bytes)
                .map(Some)
                .map_err(|error| StoreError::Damaged(format!("{} cannot be read: {error}", path.display()))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed("cannot read", &path, &error)),
        }
    }
}

fn missing(path: &Path) -> StoreError {
    StoreError::Damaged(format!("{} is missing", path.display()))
}

fn remove(path: &Path) {
    if let Err(error) = paced::remove(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "an obsolete snapshot could not be removed");
    }
}

/// Checks that every file in the record exists with the recorded checksum.
fn verify(folder: &Path, record: &FilesMeta) -> Result<(), StoreError> {
    for (name, recorded) in record.files() {
        let path = folder.join(name);
        if !is_file_name(name) || !path.exists() {
            return Err(missing(&path));
        }
        let found = checksum(&path).map_err(|error| failed("cannot read", &path, &error))?;
        if let Some(said) = recorded.filter(|said| *said != found) {
            let path = path.display();
            return Err(StoreError::Damaged(format!("the checksum of {path} is {found}, not {said} as recorded")));
        }
    }
    Ok(())
}

/// Whether a name from the network is a plain file name and not a path.
pub fn is_file_name(name: &str) -> bool {
    !name.is_empty() && !matches!(name, "." | "..") && !name.contains(['/', '\\', '\0']) && name.len() <= 255
}

impl Snapshots for Archive {
    fn latest(&self) -> Result<Option<SnapshotMeta>, StoreError> {
        let _changing = self.changing.lock();
        self.indices()?.pop().map(|index| self.complete_record(index)?.snapshot()).transpose()
    }

    fn read(&self, index: Index, file: &str, offset: u64, count: usize) -> Result<Option<Chunk>, StoreError> {
        let count = count.min(CHUNK_MAX);
        if file == META_FILE {
            let Some(record) = self.record(index)? else { return Ok(None) };
            let bytes = record.to_wire();
            let from = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
            let data: Vec<u8> = bytes.into_iter().skip(from).collect();
            let eof = data.len() <= count;
            return Ok(Some(Chunk { data: data.into_iter().take(count).collect::<Vec<u8>>().into(), eof }));
        }
        if !is_file_name(file) {
            return Ok(None);
        }
        let path = self.place(index).join(file);
        let read = || -> io::Result<Chunk> {
            let mut opened = File::open(&path)?;
            let length = opened.metadata()?.len();
            opened.seek(SeekFrom::Start(offset))?;
            let mut data = Vec::new();
            opened.take(count as u64).read_to_end(&mut data)?;
            Ok(Chunk { eof: offset.saturating_add(data.len() as u64) >= length, data: data.into() })
        };
        match read() {
            Ok(chunk) => Ok(Some(chunk)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed("cannot read", &path, &error)),
        }
    }

    fn receive(&self) -> Result<Box<dyn Incoming>, StoreError> {
        Ok(Box::new(receive::Receiving::start(self.clone())?))
    }
}

/// CRC-64/ECMA-182 of a file as Java prints it: hexadecimal without leading zeros.
fn checksum(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let (mut digest, mut buffer) = (crc::digest(), vec![0; 64 * 1024]);
    loop {
        let read = file.read(&mut buffer)?;
        if read == 0 {
            return Ok(format!("{:x}", digest.finalize()));
        }
        digest.update(buffer.get(..read).unwrap_or_default());
    }
}

#[cfg(test)]
mod tests;
