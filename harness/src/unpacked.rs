//! Opens a file that may be compressed.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use flate2::read::MultiGzDecoder;

/// The bytes of a file. A file is unpacked if its name ends in `.gz`.
pub(crate) fn open(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    let file = File::open(path)?;
    match path.extension().and_then(OsStr::to_str) {
        Some("gz") => Ok(Box::new(MultiGzDecoder::new(file))),
        Some("zip") => Err(io::Error::other("it is a zip archive: unpack it")),
        _ => Ok(Box::new(file)),
    }
}
