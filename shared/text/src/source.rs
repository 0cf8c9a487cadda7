//! Gets the bytes of a text: all of them up to a limit, or as a stream.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::read::MultiGzDecoder;

use crate::SyntaxError;

/// Maximum bytes of a file that a person writes.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Reads a file of at most 4 MiB.
///
/// # Errors
/// If it is larger, or cannot be read.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(File::open(path)?, FILE_BYTES_MAX)
}

/// Opens a file, and unpacks it if its name ends in `.gz`.
///
/// # Errors
/// If it cannot be opened, or is a zip archive.
pub fn open_unpacked(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    let file = File::open(path)?;
    match path.extension().and_then(OsStr::to_str) {
        Some("gz") => Ok(Box::new(MultiGzDecoder::new(file))),
        Some("zip") => Err(io::Error::other("it is a zip archive: unpack it")),
        _ => Ok(Box::new(file)),
    }
}

/// The sorted paths of all `.toml` files in a folder and below it.
///
/// # Errors
/// If a folder cannot be read, or there is no such file. The message names the folder.
pub fn toml_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    collect_toml_files(folder, &mut paths)
        .map_err(|error| io::Error::other(format!("cannot read the files in {}: {error}", folder.display())))?;
    if paths.is_empty() {
        return Err(io::Error::other(format!("no TOML files in {}", folder.display())));
    }
    paths.sort();
    Ok(paths)
}

fn collect_toml_files(folder: &Path, paths: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect_toml_files(&path, paths)?;
        } else if path.extension() == Some(OsStr::new("toml")) {
            paths.push(path);
        }
    }
    Ok(())
}

/// Reads a source to its end.
///
/// # Errors
/// If it has more than `bytes_max`, or cannot be read.
pub fn read_at_most(source: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if source.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(io::Error::other(format!("it is larger than {} MiB", bytes_max as f64 / f64::from(1 << 20))));
    }
    Ok(bytes)
}

/// A text of any size as UTF-8, without its byte order mark. Bytes that are not UTF-8 pass unchanged, so the caller
/// refuses those in its values with [`SyntaxError::unreadable`].
///
/// # Errors
/// If the source cannot be read, or is UTF-16 without a byte order mark.
pub fn stream<R: Read>(source: R) -> io::Result<impl BufRead + use<R>> {
    let mut text = BufReader::new(DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source));
    // Later bytes may be binary values of a dump.
    if text.fill_buf()?.iter().take(4).any(|byte| *byte == 0) {
        return Err(SyntaxError::nul(1).into());
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_may_reach_its_limit() {
        let mebibyte = vec![b'a'; 1 << 20];
        assert_eq!(read_at_most(&mebibyte[..], 1 << 20).unwrap(), mebibyte);
        assert_eq!(read_at_most(io::repeat(b'a'), 1 << 20).unwrap_err().to_string(), "it is larger than 1 MiB");
    }

    #[test]
    fn a_stream_follows_its_byte_order_mark() {
        let streamed = |bytes: &[u8]| read_at_most(stream(bytes)?, 100);
        assert_eq!(streamed(b"\xff\xfea\0\xe4\0").unwrap(), "aä".as_bytes());
        assert_eq!(streamed(b"\xef\xbb\xbfa\xe4").unwrap(), b"a\xe4");
        for unmarked in [b"a\0b\0", b"\0a\0b"] {
            assert!(streamed(unmarked).unwrap_err().to_string().contains("UTF-16 without a byte order mark"));
        }
    }
}
