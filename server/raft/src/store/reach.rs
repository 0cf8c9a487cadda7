//! How far the journal reaches at least. Without this note, a journal that lost its end would look like one whose last
//! write a crash interrupted.
//!
//! The note is written after each durable frame, and never synced: after a power cut it is only older.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::core::Index;
use crate::crc;

/// The end of a durable frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reach {
    pub(super) segment: u64,
    pub(super) end: u64,
    /// The last entry of the log at that time.
    pub(super) last: Index,
}

pub(super) fn path(folder: &Path) -> PathBuf {
    folder.join("reach")
}

impl Reach {
    /// The note in this folder, if there is an intact one.
    pub(super) fn read(folder: &Path) -> Option<Self> {
        let bytes = fs::read(path(folder)).ok()?;
        let number = |at: usize| Some(u64::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
        let reach = Reach { segment: number(0)?, end: number(8)?, last: number(16)? };
        (reach.segment > 0 && bytes.starts_with(&reach.encode())).then_some(reach)
    }

    pub(super) fn write(self, file: &File) -> io::Result<()> {
        file.write_all_at(&self.encode(), 0)
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = [self.segment, self.end, self.last].map(u64::to_be_bytes).concat();
        bytes.extend(crc::checksum(&bytes).to_be_bytes());
        bytes
    }
}
