//! Opens a user's text file as editors and shells save it.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use anyhow::{Result, ensure};
use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::bufread::MultiGzDecoder;

const GZIP: &[u8] = &[0x1f, 0x8b];
const ZIP: &[u8] = b"PK\x03\x04";

/// The bytes of a file, without gzip and without a byte order mark. UTF-16 with such a mark becomes UTF-8.
pub(crate) fn open(path: &Path) -> Result<impl BufRead + Send + use<>> {
    let mut file = BufReader::new(File::open(path)?);
    ensure!(!file.fill_buf()?.starts_with(ZIP), "it is a zip archive: unpack it");
    let bytes: Box<dyn Read + Send> =
        if file.fill_buf()?.starts_with(GZIP) { Box::new(MultiGzDecoder::new(file)) } else { Box::new(file) };
    let mut text = BufReader::new(DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(bytes));
    let begins_as_utf_16 = text.fill_buf()?.iter().take(4).any(|byte| *byte == 0);
    ensure!(!begins_as_utf_16, "it is no text, or UTF-16 without a byte order mark: save it as UTF-8");
    Ok(text)
}
