//! Walks the central directory of an archive before the library loads it, which takes about 600 bytes for each entry.

use std::collections::HashSet;
use std::io::{self, BufReader, Read, Seek, SeekFrom};

use tandem_common::limits::{ARCHIVE_BYTES_MAX, ARCHIVE_ENTRIES_MAX, CONTENT_BYTES_MAX};
use zip::ZipArchive;

use super::Unusable;
use super::meta::Layout;

const RECORD: &[u8] = b"PK\x01\x02";
const RECORD_BYTES: usize = 46;
const END: &[u8] = b"PK\x05\x06";
const END_64: &[u8] = b"PK\x06\x06";
/// The end records, with the longest comment.
const TAIL_BYTES: u64 = 66 * 1024;
/// Maximum bytes of the directory: 200 for each entry of the largest archive.
const DIRECTORY_BYTES_MAX: u64 = 96 * 1024 * 1024;
/// Maximum number of records. Folders and the metadata come on top of the configurations.
const RECORDS_MAX: usize = ARCHIVE_ENTRIES_MAX + 50_000;
/// How often the library may look at a record while it searches for the directory.
const LOOKS_MAX: usize = 16;

/// Opens an archive that is within its limits. Returns the names that it has twice, of which the library shows only
/// the last entry.
pub(super) fn open<R: Read + Seek>(mut input: R) -> Result<(ZipArchive<R>, Vec<String>), Unusable> {
    let (start, bytes) = locate(&mut input).ok_or(Unusable::Empty)?;
    if bytes > DIRECTORY_BYTES_MAX {
        return Err(Unusable::Large);
    }
    let (mut records, mut configs, mut unpacked) = (0, 0, 0);
    walk(&mut input, start, |name, size| {
        let is_meta = [Layout::V1, Layout::V2].iter().any(|layout| name.ends_with(layout.entry().as_bytes()));
        let is_config = !is_meta && !name.ends_with(b"/");
        records += 1;
        configs += usize::from(is_config);
        // A larger content is named later.
        unpacked += if is_config { size.min(CONTENT_BYTES_MAX as u64) } else { 0 };
        records <= RECORDS_MAX && configs <= ARCHIVE_ENTRIES_MAX && unpacked <= ARCHIVE_BYTES_MAX
    })?;
    // The library turns to an earlier end record if it dislikes the last one.
    let counted =
        ZipArchive::new(Counted { input: &mut input, left: records + LOOKS_MAX }).map_err(|_| Unusable::Empty)?;
    let start = counted.central_directory_start();
    drop(counted);
    let (mut seen, mut repeated) = (HashSet::new(), Vec::new());
    walk(&mut input, start, |name, _| {
        if !name.ends_with(b"/") && !seen.insert(name.to_vec()) {
            repeated.push(String::from_utf8_lossy(name).into_owned());
        }
        seen.len() + repeated.len() <= RECORDS_MAX
    })?;
    drop(seen);
    Ok((ZipArchive::new(input).map_err(|_| Unusable::Empty)?, repeated))
}

/// Where the directory begins, and its bytes. It ends at the end record, also behind the program of a self-extracting
/// archive.
fn locate(input: &mut (impl Read + Seek)) -> Option<(u64, u64)> {
    let from = input.seek(SeekFrom::End(0)).ok()?.saturating_sub(TAIL_BYTES);
    input.seek(SeekFrom::Start(from)).ok()?;
    let mut tail = Vec::new();
    input.read_to_end(&mut tail).ok()?;
    let number = |at: usize, bytes: usize| {
        Some(tail.get(at..at + bytes)?.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    let end = tail.windows(END.len()).rposition(|it| it == END)?;
    // The record of Zip64 has 56 bytes, and its locator 20.
    let (end, bytes) = match end.checked_sub(76).filter(|at| tail[*at..].starts_with(END_64)) {
        Some(end) => (end, number(end + 40, 8)?),
        None => (end, number(end + 12, 4)?),
    };
    Some(((from + end as u64).checked_sub(bytes)?, bytes))
}

/// Passes name and unpacked size of each entry to `is_within`, which returns false beyond a limit.
fn walk(
    input: &mut (impl Read + Seek),
    start: u64,
    mut is_within: impl FnMut(&[u8], u64) -> bool,
) -> Result<(), Unusable> {
    let damaged = |_| Unusable::Empty;
    input.seek(SeekFrom::Start(start)).map_err(damaged)?;
    let (mut input, mut head, mut name) = (BufReader::new(input), [0; RECORD_BYTES], Vec::new());
    while input.read_exact(&mut head).is_ok() && head.starts_with(RECORD) {
        let [name_bytes, extra, comment] = [28, 30, 32].map(|at| u16::from_le_bytes([head[at], head[at + 1]]));
        name.resize(name_bytes.into(), 0);
        input.read_exact(&mut name).map_err(damaged)?;
        input.seek_relative(i64::from(extra) + i64::from(comment)).map_err(damaged)?;
        // With Zip64 the size is elsewhere, and counts when the entry is read.
        let size = Some(u32::from_le_bytes([head[24], head[25], head[26], head[27]])).filter(|it| *it != u32::MAX);
        if !is_within(&name, size.unwrap_or_default().into()) {
            return Err(Unusable::Large);
        }
    }
    Ok(())
}

/// Fails when the library reads more records than the walk has found.
struct Counted<R> {
    input: R,
    left: usize,
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        if buffer.len() <= RECORD_BYTES && buffer[..length].starts_with(RECORD) {
            self.left = self.left.checked_sub(1).ok_or_else(|| io::Error::other("a second directory"))?;
        }
        Ok(length)
    }
}

impl<R: Seek> Seek for Counted<R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.input.seek(to)
    }
}
