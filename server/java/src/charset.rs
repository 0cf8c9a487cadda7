//! Charsets that clients name, decoded as by Java.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};

const MALFORMED: char = char::REPLACEMENT_CHARACTER;

/// A charset.
#[derive(Debug, Clone, Copy)]
pub enum Charset {
    /// US-ASCII. Browsers read this name as `windows-1252`; Java does not.
    Ascii,
    /// ISO-8859-1, whose bytes are the first 256 characters. Browsers read this as `windows-1252`, too.
    Latin1,
    /// UTF-8.
    Utf8,
    /// A charset that Java and browsers decode alike.
    Common(&'static Encoding),
}

impl Charset {
    /// The charset with this name; `None` if browsers do not know it (compat/DIFFERENCES.md, C14).
    pub fn named(name: &str) -> Option<Self> {
        let encoding = Encoding::for_label(name.as_bytes())?;
        Some(match encoding == WINDOWS_1252 && !name.contains("1252") {
            true if name.to_ascii_lowercase().contains("ascii") => Charset::Ascii,
            true => Charset::Latin1,
            false if encoding == UTF_8 => Charset::Utf8,
            false => Charset::Common(encoding),
        })
    }

    /// Decodes these bytes. Malformed ones become U+FFFD.
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, str> {
        match self {
            Charset::Ascii => {
                bytes.iter().map(|byte| if byte.is_ascii() { char::from(*byte) } else { MALFORMED }).collect()
            }
            Charset::Latin1 => encoding_rs::mem::decode_latin1(bytes),
            Charset::Utf8 => utf8(bytes),
            Charset::Common(encoding) => encoding.decode_without_bom_handling(bytes).0,
        }
    }
}

/// Decodes UTF-8 as Java does: half a surrogate pair is one malformed character, while Rust counts three. Old clients
/// send such halves for characters beyond the basic plane.
fn utf8(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(bytes.len());
    let mut bytes_of_half = 0;
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        bytes_of_half = match chunk.invalid() {
            [] => 0,
            [0x80..=0xbf] if chunk.valid().is_empty() && bytes_of_half > 0 => bytes_of_half - 1,
            invalid => {
                text.push(MALFORMED);
                if invalid == [0xed] { 2 } else { 0 }
            }
        };
    }
    Cow::Owned(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_meaning_of_java() {
        for (name, text) in [
            ("ISO-8859-1", Some("ä¸\u{8a}")),
            ("latin1", Some("ä¸\u{8a}")),
            ("US-ASCII", Some("\u{fffd}\u{fffd}\u{fffd}")),
            ("windows-1252", Some("ä¸Š")),
            ("utf-8", Some("上")),
            ("nope", None),
        ] {
            assert_eq!(Charset::named(name).map(|it| it.decode("上".as_bytes())).as_deref(), text, "{name}");
        }
    }

    #[test]
    fn malformed_characters_are_counted_as_by_java() {
        for (bytes, text) in [
            (&b"a\xed\xa0\xbd\xed\xb8\x80b"[..], "a\u{fffd}\u{fffd}b"),
            (b"\xed\xa0b", "\u{fffd}b"),
            (b"\xe4\xb8", "\u{fffd}"),
            (b"\xc9\xcf\xba\xa3", "\u{fffd}\u{3fa}\u{fffd}"),
            (b"\xe0\x80\x80", "\u{fffd}\u{fffd}\u{fffd}"),
        ] {
            assert_eq!(Charset::Utf8.decode(bytes), text, "{bytes:x?}");
        }
    }
}
