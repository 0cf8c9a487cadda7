//! A file of the journal. It consists of frames, and each frame is a batch that was made durable at once.
//!
//! A frame has a head (length and checksum of the body, then a checksum of these and of the position) and a body.
//! Frames are only appended, and each is durable before the next one begins. A crash can therefore leave at most one
//! incomplete frame, at the end.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::core::store::StoreError;
use crate::crc;
use crate::private;

const SUFFIX: &str = ".journal";
const HEAD: usize = 24;
/// Size of an atomic write on common disks.
const SECTOR: u64 = 512;

/// The files in a folder, by number.
pub(super) fn numbers(folder: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        numbers.extend(name.to_str().and_then(|name| name.strip_suffix(SUFFIX)?.parse::<u64>().ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

pub(super) fn path(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("{number:020}{SUFFIX}"))
}

/// A file to which frames are appended.
#[derive(Debug)]
pub(super) struct Segment {
    number: u64,
    file: File,
    /// Position of the next frame.
    end: u64,
    /// Whether an attempt to append failed. Everything after the end must then be removed first.
    is_unsure: bool,
}

impl Segment {
    /// Creates a file with this first body. It is written under a temporary name, so every file under its final name
    /// was complete once.
    pub(super) fn make(folder: &Path, number: u64, body: &[u8]) -> io::Result<Self> {
        let aside = folder.join("next");
        let file = private::create(&aside)?;
        let mut segment = Segment { number, file, end: 0, is_unsure: false };
        segment.add(body)?;
        fs::rename(&aside, path(folder, number))?;
        File::open(folder)?.sync_all()?;
        Ok(segment)
    }

    /// Opens a file and cuts off everything after `end`.
    pub(super) fn open(folder: &Path, number: u64, end: u64) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).open(path(folder, number))?;
        let is_unsure = file.metadata()?.len() > end;
        Ok(Segment { number, file, end, is_unsure })
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// Whether something may follow the last complete frame.
    pub(super) fn is_unsure(&self) -> bool {
        self.is_unsure
    }

    /// Removes what an interrupted write left.
    pub(super) fn cut_to_end(&mut self) -> io::Result<()> {
        if self.is_unsure {
            self.file.set_len(self.end)?;
            self.file.sync_data()?;
            self.is_unsure = false;
        }
        Ok(())
    }

    /// Opens the same file for reading.
    pub(super) fn reader(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// Appends a frame and makes it durable. Returns the position of its body. After an error nothing counts as
    /// appended, and the call can be repeated.
    pub(super) fn add(&mut self, body: &[u8]) -> io::Result<u64> {
        self.cut_to_end()?;
        self.is_unsure = true;
        let mut frame = Vec::with_capacity(HEAD + body.len());
        frame.extend_from_slice(&head(self.number, self.end, body));
        frame.extend_from_slice(body);
        self.file.write_all_at(&frame, self.end)?;
        self.file.sync_data()?;
        self.is_unsure = false;
        let begins = self.end + HEAD as u64;
        self.end += frame.len() as u64;
        Ok(begins)
    }

    /// Replaces the file, for tests with failing disks.
    #[cfg(test)]
    pub(super) fn swap(&mut self, file: File) -> File {
        std::mem::replace(&mut self.file, file)
    }
}

fn head(number: u64, at: u64, body: &[u8]) -> [u8; HEAD] {
    let (length, sum) = ((body.len() as u64).to_be_bytes(), crc::checksum(body).to_be_bytes());
    let mut head = [0; HEAD];
    head[..8].copy_from_slice(&length);
    head[8..16].copy_from_slice(&sum);
    let sum = head_sum(number, at, &head[..16]).to_be_bytes();
    head[16..].copy_from_slice(&sum);
    head
}

fn head_sum(number: u64, at: u64, of: &[u8]) -> u64 {
    let mut digest = crc::digest();
    digest.update(&number.to_be_bytes());
    digest.update(&at.to_be_bytes());
    digest.update(of);
    digest.finalize()
}

/// Length and checksum of the body, according to the head of the frame at this position. `None` if no frame begins
/// there.
fn begin(number: u64, bytes: &[u8], at: u64) -> Option<(u64, u64)> {
    let rest = bytes.get(usize::try_from(at).ok()?..)?;
    let field = |from: usize| rest.get(from..from + 8)?.try_into().ok().map(u64::from_be_bytes);
    let (length, sum, of_head) = (field(0)?, field(8)?, field(16)?);
    // Most bytes are no length, which is cheaper to see than a wrong checksum.
    (length >> 40 == 0 && head_sum(number, at, &rest[..16]) == of_head).then_some((length, sum))
}

/// The position and the body of the complete frame at this position.
fn frame(number: u64, bytes: &[u8], at: u64) -> Option<(u64, &[u8])> {
    let (length, sum) = begin(number, bytes, at)?;
    let begins = at + HEAD as u64;
    let body = bytes.get(usize::try_from(begins).ok()?..)?.get(..length.try_into().ok()?)?;
    (crc::checksum(body) == sum).then_some((begins, body))
}

/// Passes on the bodies of all frames with their positions, up to the first incomplete one. Returns where that begins.
pub(super) fn read(
    number: u64,
    bytes: &[u8],
    take: impl FnMut(u64, &[u8]) -> Result<(), StoreError>,
) -> Result<u64, StoreError> {
    read_from(number, bytes, 0, take)
}

/// As [`read`], from the frame at this position on.
pub(super) fn read_from(
    number: u64,
    bytes: &[u8],
    mut at: u64,
    mut take: impl FnMut(u64, &[u8]) -> Result<(), StoreError>,
) -> Result<u64, StoreError> {
    while let Some((begins, body)) = frame(number, bytes, at) {
        take(begins, body)?;
        at = begins + body.len() as u64;
    }
    Ok(at)
}

/// The positions and bodies of all complete frames, also of those after damaged ones.
pub(super) fn intact(number: u64, bytes: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    let mut from = 0;
    std::iter::from_fn(move || {
        let (begins, body) = (from..bytes.len() as u64).find_map(|at| frame(number, bytes, at))?;
        from = begins + body.len() as u64;
        Some((begins, body))
    })
}

/// Whether the data after the last complete frame is a frame that a crash interrupted: it ends too early, or a whole
/// sector of it was never written. Otherwise the disk has damaged it later.
pub(super) fn is_cut_off(number: u64, bytes: &[u8], at: u64) -> bool {
    let end = bytes.len() as u64;
    let within = match begin(number, bytes, at) {
        Some((length, _)) => at.saturating_add(HEAD as u64).saturating_add(length) > end,
        None => end - at < HEAD as u64,
    };
    let is_followed = (at + 1..end).any(|later| begin(number, bytes, later).is_some());
    let unwritten = |from: u64| {
        let to = (from / SECTOR * SECTOR + SECTOR).min(end);
        let piece = usize::try_from(from).ok().zip(usize::try_from(to).ok()).and_then(|(from, to)| bytes.get(from..to));
        piece.is_some_and(|piece| piece.iter().all(|byte| *byte == 0))
    };
    let sectors =
        std::iter::successors(Some(at), |from| Some(from / SECTOR * SECTOR + SECTOR)).take_while(|it| *it < end);
    !is_followed && (within || sectors.into_iter().any(unwritten))
}
