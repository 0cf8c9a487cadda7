//! Text of a server or a file, made safe to show.

use md5::Digest as _;

/// Replaces control characters by visible signs (`␀`, `␛`), and characters that reorder or hide text by U+FFFD. Line
/// breaks and tabs stay.
#[must_use]
pub fn visible(text: &str) -> String {
    text.chars()
        .map(|c| match c {
            '\n' | '\t' => c,
            '\u{0}'..='\u{1f}' => char::from_u32(0x2400 + c as u32).unwrap_or('\u{fffd}'),
            '\u{7f}' => '\u{2421}',
            '\u{80}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}' => '\u{fffd}',
            '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}' => '\u{fffd}',
            _ => c,
        })
        .collect()
}

/// The first 200 characters of a response on one line, for a message.
#[must_use]
pub fn excerpt(text: &str) -> String {
    visible(&text.chars().take(200).collect::<String>()).replace(['\n', '\t'], " ")
}

/// The MD5 of a content, as Nacos writes it.
#[must_use]
pub fn md5(content: &[u8]) -> String {
    format!("{:032x}", u128::from_be_bytes(md5::Md5::digest(content).into()))
}
