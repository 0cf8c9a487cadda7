//! Turns the bytes of a file into text, and refuses values with bytes that cannot be read.

use std::char::REPLACEMENT_CHARACTER;
use std::io;
use std::path::Path;

use toml_parser::lexer::TokenKind;

use crate::properties::{self, Property};

/// An error in a line of a text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {what}")]
pub struct SyntaxError {
    /// Line, from 1.
    pub line: usize,
    /// The error.
    pub what: String,
}

impl SyntaxError {
    /// The error for a key or value with bytes that cannot be read.
    pub fn unreadable(line: usize) -> Self {
        SyntaxError { line, what: "it is not UTF-8: save the file as UTF-8".to_owned() }
    }

    pub(crate) fn nul(line: usize) -> Self {
        let what = "it contains NUL bytes, so it may be UTF-16 without a byte order mark: save the file as UTF-8";
        SyntaxError { line, what: what.to_owned() }
    }
}

impl From<SyntaxError> for io::Error {
    fn from(error: SyntaxError) -> Self {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// The text of a file, without byte order marks and with `\n` as line end.
#[derive(Debug)]
pub struct Text {
    content: String,
    /// Without such bytes, a U+FFFD in the content is a character like any other.
    has_unreadable_bytes: bool,
}

impl Text {
    /// Reads a file of at most 4 MiB.
    ///
    /// # Errors
    /// As [`read_bytes`](crate::read_bytes) and [`Text::decode`].
    pub fn read(path: &Path) -> io::Result<Self> {
        Ok(Text::decode(&crate::read_bytes(path)?)?)
    }

    /// Decodes UTF-8, or what a byte order mark says.
    ///
    /// # Errors
    /// The first line with a NUL. UTF-16 without a byte order mark is valid UTF-8 with such characters.
    pub fn decode(bytes: &[u8]) -> Result<Self, SyntaxError> {
        let (decoded, _, has_unreadable_bytes) = encoding_rs::UTF_8.decode(bytes);
        // A file that was joined from several has a mark in the middle.
        let content = decoded.replace("\r\n", "\n").replace('\r', "\n").replace("\n\u{feff}", "\n");
        let text = Text { content, has_unreadable_bytes };
        match text.content.find('\0') {
            Some(offset) => Err(SyntaxError::nul(text.line_at(offset))),
            None => Ok(text),
        }
    }

    /// The content, with U+FFFD for bytes that cannot be read.
    pub fn as_str(&self) -> &str {
        &self.content
    }

    /// Checks a key or value that was parsed from this line.
    ///
    /// # Errors
    /// If it had bytes that cannot be read.
    pub fn check(&self, value: &str, line: usize) -> Result<(), SyntaxError> {
        if self.has_unreadable_bytes && value.contains(REPLACEMENT_CHARACTER) {
            return Err(SyntaxError::unreadable(line));
        }
        Ok(())
    }

    /// The content of a file that has no comments.
    ///
    /// # Errors
    /// The first line with bytes that cannot be read.
    pub fn into_string(self) -> Result<String, SyntaxError> {
        self.content.lines().zip(1..).try_for_each(|(value, line)| self.check(value, line))?;
        Ok(self.content)
    }

    /// The content of a TOML file, for its parser.
    ///
    /// # Errors
    /// The first line with bytes that cannot be read outside a comment.
    pub fn into_toml(self) -> Result<String, SyntaxError> {
        let mut line = 1;
        for token in toml_parser::Source::new(&self.content).lex().filter(|token| token.kind() != TokenKind::Comment) {
            let written = &self.content[token.span().start()..token.span().end()];
            written.lines().zip(line..).try_for_each(|(value, line)| self.check(value, line))?;
            line += written.matches('\n').count();
        }
        Ok(self.content)
    }

    /// The assignments of a `.properties` file, in order. Keys lose their invisible characters.
    ///
    /// # Errors
    /// As [`properties::parse`], and the first assignment with bytes that cannot be read.
    pub fn properties(&self) -> Result<Vec<Property>, SyntaxError> {
        let mut properties = properties::parse(&self.content)?;
        for Property { key, value, line } in &mut properties {
            self.check(key, *line)?;
            self.check(value, *line)?;
            key.retain(|c| !is_invisible(c));
        }
        Ok(properties)
    }

    fn line_at(&self, offset: usize) -> usize {
        self.content[..offset].matches('\n').count() + 1
    }
}

/// Whether editors show nothing, or a blank, for this character. Copies from web pages bring them along.
pub fn is_invisible(c: char) -> bool {
    c.is_whitespace()
        || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    fn decoded(bytes: &[u8]) -> Text {
        Text::decode(bytes).unwrap()
    }

    #[test]
    fn text_is_utf_8_or_what_its_mark_says() {
        for bytes in [
            "größe\n配置\n".into(),
            "\u{feff}größe\r\n\u{feff}配置\r".into(),
            utf16("\u{feff}größe\r\n配置\r\n", u16::to_le_bytes),
            utf16("\u{feff}größe\n配置\n", u16::to_be_bytes),
        ] {
            assert_eq!(decoded(&bytes).into_string().unwrap(), "größe\n配置\n", "{bytes:?}");
        }
    }

    #[test]
    fn utf_16_without_a_mark_is_refused_with_the_cause() {
        for (bytes, line) in [
            (utf16("# only a comment", u16::to_le_bytes), 1),
            (utf16("a=1\n", u16::to_be_bytes), 1),
            ([b"a=1\r\n".to_vec(), utf16("b=2", u16::to_le_bytes)].concat(), 2),
        ] {
            let error = Text::decode(&bytes).unwrap_err();
            assert_eq!(error.line, line);
            assert!(error.what.contains("UTF-16 without a byte order mark"), "{error}");
        }
    }

    #[test]
    fn unreadable_bytes_are_harmless_in_a_comment() {
        let properties = decoded(b"# gr\xf6\xdfe C:\\users\n! \xc5\xe4\xd6\x5c\na=1").properties().unwrap();
        assert_eq!(properties, [Property { key: "a".to_owned(), value: "1".to_owned(), line: 3 }]);
        assert_eq!(decoded(b"a = 'x' # \xe4").into_toml().unwrap(), "a = 'x' # \u{fffd}");
    }

    #[test]
    fn unreadable_bytes_in_a_value_are_refused_with_line_and_remedy() {
        for error in [
            decoded(b"# \xe4\na=1\nb=gr\xf6\xdfe").properties().unwrap_err(),
            decoded(b"\n\n\xe4=1").properties().unwrap_err(),
            decoded(b"a=1\\\n2\nb=x # \xe4").properties().unwrap_err(),
            decoded(b"# \xe4\na = '''\n# \xe4'''").into_toml().unwrap_err(),
            decoded(b"\r\r# \xe4").into_string().unwrap_err(),
        ] {
            assert_eq!(error.to_string(), "line 3: it is not UTF-8: save the file as UTF-8");
        }
    }

    #[test]
    fn a_replacement_character_in_valid_text_is_kept() {
        assert_eq!(decoded("\"\u{fffd}\"".as_bytes()).into_string().unwrap(), "\"\u{fffd}\"");
    }
}
