//! Writes and removes large files in steps. A file system makes every sync wait for a large write or removal that is
//! under way, so one of 500 MiB would hold up the log for a third of a second.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

const STEP_BYTES: u64 = 8 * 1024 * 1024;

/// Syncs a file after each step of writes.
#[derive(Debug)]
pub struct Writer<'a> {
    file: &'a File,
    unsynced: u64,
}

impl<'a> Writer<'a> {
    /// Writes to this file.
    pub fn new(file: &'a File) -> Self {
        Writer { file, unsynced: 0 }
    }
}

impl Write for Writer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= STEP_BYTES {
            self.flush()?;
        }
        self.file.write(bytes).inspect(|written| self.unsynced += *written as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unsynced = 0;
        self.file.sync_data()
    }
}

/// Removes a file, or a folder with all in it.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if found.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| remove(&entry?.path()))?;
        return fs::remove_dir(path);
    }
    // A second name may be somebody's copy.
    if found.is_file() && found.nlink() == 1 && found.len() >= STEP_BYTES {
        let file = File::options().write(true).open(path)?;
        (0..found.len() / STEP_BYTES)
            .rev()
            .try_for_each(|steps| file.set_len(steps * STEP_BYTES).and_then(|()| file.sync_all()))?;
    }
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_leaves_other_names_of_a_file_whole() {
        let folder = tempfile::tempdir().unwrap();
        let (snapshot, copy) = (folder.path().join("snapshot"), folder.path().join("copy"));
        fs::create_dir(&snapshot).unwrap();
        for name in ["linked", "alone"] {
            File::create(snapshot.join(name)).unwrap().set_len(3 * STEP_BYTES).unwrap();
        }
        fs::hard_link(snapshot.join("linked"), &copy).unwrap();
        remove(&snapshot).unwrap();
        assert_eq!((snapshot.exists(), copy.metadata().unwrap().len()), (false, 3 * STEP_BYTES));
    }
}
