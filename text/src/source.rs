//! Gets the bytes of a text: all of them up to a limit, or as a stream.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;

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
