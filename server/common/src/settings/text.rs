//! Decodes the files in `conf/`, however an editor has saved them.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use encoding_rs::WINDOWS_1252;

use super::properties::SyntaxError;

/// Maximum bytes of a file.
pub const FILE_BYTES_MAX: u64 = 4 << 20;

/// Reads a file of at most [`FILE_BYTES_MAX`].
///
/// # Errors
/// If it is larger, or cannot be read.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 {
        ..=FILE_BYTES_MAX => Ok(bytes),
        _ => Err(io::Error::other(format!("it has more than {} MiB", FILE_BYTES_MAX >> 20))),
    }
}

/// The text of a file in UTF-8 or UTF-16, without byte order marks, and with `\n` as line end. A line that is not UTF-8
/// counts as Latin-1, as at official nodes.
///
/// # Errors
/// The first line whose encoding is unknown.
pub fn decode(bytes: &[u8]) -> Result<String, SyntaxError> {
    let converted = of_utf16(bytes);
    let bytes = converted.as_ref().map_or(bytes, String::as_bytes);
    // DOS editors end a file with Ctrl-Z.
    let bytes = bytes.strip_suffix(b"\x1a").unwrap_or(bytes);
    let lines = bytes.split(|byte| *byte == b'\n');
    let lines = lines.flat_map(|line| line.strip_suffix(b"\r").unwrap_or(line).split(|byte| *byte == b'\r'));
    let decoded = lines.zip(1..).map(|(bytes, line)| {
        of_line(bytes).map_err(|what| SyntaxError { line, what: format!("{what}: save the file as UTF-8") })
    });
    Ok(decoded.collect::<Result<Vec<_>, _>>()?.join("\n"))
}

fn of_utf16(bytes: &[u8]) -> Option<String> {
    let unit: fn([u8; 2]) -> u16 = match bytes {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => u16::from_be_bytes,
        _ => return None,
    };
    let (pairs, rest) = bytes.as_chunks();
    let text = String::from_utf16(&pairs.iter().copied().map(unit).collect::<Vec<_>>()).ok()?;
    // Lines that a shell has appended in ASCII would become Chinese characters, two bytes each.
    let has_ascii = |line: &str| {
        let is_pair = |c: char| u16::try_from(c).is_ok_and(|it| it.to_le_bytes().iter().all(|b| matches!(b, 1..0x80)));
        line.chars().rev().take_while(|c| is_pair(*c)).count() >= 8
    };
    (rest.is_empty() && !text.split('\n').next_back().is_some_and(has_ascii)).then_some(text)
}

fn of_line(bytes: &[u8]) -> Result<String, &'static str> {
    // A file that was joined from several has a mark in the middle.
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    let is_comment = bytes.trim_ascii_start().starts_with(b"#");
    match std::str::from_utf8(bytes) {
        _ if bytes.contains(&0) => Err("it has NUL bytes, as a mix of UTF-16 and another encoding has"),
        Ok(text) => Ok(text.to_owned()),
        // Such pairs are characters of GBK or a similar encoding, which Latin-1 would garble.
        Err(_) if !is_comment && bytes.windows(2).any(|pair| pair.iter().all(|byte| !byte.is_ascii())) => {
            Err("it is not UTF-8")
        }
        Err(_) => Ok(WINDOWS_1252.decode_without_bom_handling(bytes).0.into_owned()),
    }
}

/// Whether editors show nothing, or a blank, for this character. Copies from web pages bring them along.
pub fn is_invisible(c: char) -> bool {
    c.is_whitespace()
        || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}')
}
