//! How both programs read the text files of their users.
//!
//! Text is UTF-8, or what a byte order mark says. Bytes that cannot be read are harmless in a comment. In a value they
//! are refused with the line and the remedy, and the caller adds the name of the file.
//!
//! | file | call |
//! |---|---|
//! | Java properties | `Text::read(path)?.properties()?`, and [`spelling`] to compare keys |
//! | TOML | `Text::read(path)?.into_toml()?` |
//! | without comments: JSON, a password | `Text::read(path)?.into_string()?` |
//! | another syntax | parse [`Text::as_str`], and [`Text::check`] each key and value |
//! | compressed, or with another limit | `Text::decode(&read_at_most(open_unpacked(path)?, bytes_max)?)?` |
//! | too large for memory: a dump, an access log | [`stream`] |
//!
//! For messages about such files, [`typos`] suggests the word that was meant, and [`visible()`] makes their text safe to show.

pub mod properties;
mod source;
pub mod spelling;
mod text;
pub mod typos;
mod visible;

pub use source::{open_unpacked, read_at_most, read_bytes, stream, toml_files};
pub use text::{SyntaxError, Text, is_invisible};
pub use visible::visible;
