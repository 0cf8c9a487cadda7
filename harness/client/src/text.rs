//! Text of a server or a file, made safe to show.

use md5::Digest as _;
pub use tandem_text::visible;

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
