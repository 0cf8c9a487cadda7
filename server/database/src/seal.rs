//! Notices when something else changes, cuts or removes the files of the embedded database. SQLite has no checksums,
//! and would answer from them all the same.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

/// Inode, length and time of the last change. `None` for a missing file.
type Stamp = Option<(u64, u64, i64, i64)>;

/// The state in which this process left a database file and its write-ahead log.
pub(super) struct Seal {
    pub(super) paths: [PathBuf; 2],
    /// `None` while this process writes.
    stamps: Mutex<Option<[Stamp; 2]>>,
}

impl Seal {
    /// Seals the files as they are.
    pub(super) fn of(path: &Path) -> Self {
        let mut log = path.as_os_str().to_owned();
        log.push("-wal");
        let seal = Seal { paths: [path.to_owned(), log.into()], stamps: Mutex::default() };
        seal.close();
        seal
    }

    /// This process begins to write.
    pub(super) fn open(&self) {
        *self.stamps.lock() = None;
    }

    /// It has finished.
    pub(super) fn close(&self) {
        *self.stamps.lock() = Some(self.paths.each_ref().map(|path| stamp(path)));
    }

    /// A file that is not as this process left it.
    pub(super) fn broken(&self) -> Option<&Path> {
        let stamps = self.stamps.lock();
        let changed = self.paths.iter().zip(stamps.as_ref()?).find(|(path, left)| stamp(path) != **left);
        changed.map(|(path, _)| path.as_path())
    }
}

fn stamp(path: &Path) -> Stamp {
    fs::metadata(path).ok().map(|it| (it.ino(), it.len(), it.mtime(), it.mtime_nsec()))
}
