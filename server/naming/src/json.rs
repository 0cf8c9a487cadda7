//! Writes JSON directly into a buffer, and in the same form as Jackson (compat/spec/naming-api.md §1.3). That is for instance
//! lists, the content of configurations and replication. Other responses are serde types.

use serde::de::{Deserialize, Deserializer, Error as _};
use serde_json::value::RawValue;
use tandem_java as java;
use tandem_java::jackson::{self, Jackson};

use super::error::NamingError;
use super::model::Metadata;

/// The official message for invalid JSON.
pub const UNREADABLE: &str = "errCode: 101, errMsg: Nacos deserialize failed.  ";

/// Reads a parameter with JSON into a `bean!` of [`Text`] fields. All fields are missing if the JSON is not an object.
/// Other fields of the object are skipped: parsed, they would take up to 36 times the memory of their text.
///
/// # Errors
/// Two causes, as in official Nacos: [`UNREADABLE`], and the message of Jackson.
pub fn parse<T: for<'de> Jackson<'de> + Default>(text: &str) -> Result<T, NamingError> {
    let read = |text: &str| match jackson::value_in(text)? {
        object if object.starts_with('{') => jackson::read(object),
        _ => Ok(T::default()),
    };
    read(text).map_err(|_| NamingError::Internal(vec![UNREADABLE.to_owned(), jackson::complaint(text)]))
}

/// A field of such a parameter, as the official `JsonNode.asText` returns it.
#[derive(Debug, Default)]
pub struct Text(Option<String>);

impl<'de> Jackson<'de> for Text {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let text = match <&RawValue>::deserialize(json)?.get() {
            text if text.starts_with(['{', '[']) => String::new(),
            text => jackson::as_text(&serde_json::from_str(text).map_err(D::Error::custom)?),
        };
        Ok(Text(Some(text)))
    }
}

impl Text {
    /// The text. `None` if the field is missing.
    pub fn get(self) -> Option<String> {
        self.0
    }

    /// The text.
    ///
    /// # Errors
    /// The message of the JVM if the field is missing.
    pub fn required(self) -> Result<String, NamingError> {
        self.0.ok_or_else(|| {
            NamingError::internal(
                "Cannot invoke \"com.fasterxml.jackson.databind.JsonNode.asText()\" because the return value of \
                 \"com.fasterxml.jackson.databind.JsonNode.get(String)\" is null",
            )
        })
    }
}

/// A buffer for a JSON text.
#[derive(Debug, Default)]
pub struct JsonBuffer {
    out: Vec<u8>,
    /// Whether characters outside the basic plane are written as they are, and not as escaped surrogates.
    keeps_wide: bool,
}

impl JsonBuffer {
    /// An empty buffer.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty buffer with this capacity.
    pub fn with_capacity(bytes: usize) -> Self {
        JsonBuffer { out: Vec::with_capacity(bytes), keeps_wide: false }
    }

    /// An empty buffer for messages to other members. They are shorter, because only control characters and quotes are
    /// escaped.
    pub fn for_members() -> Self {
        JsonBuffer { out: Vec::new(), keeps_wide: true }
    }

    /// Makes room for so many more bytes.
    pub fn reserve(&mut self, bytes: usize) {
        self.out.reserve(bytes);
    }

    /// Number of bytes so far.
    pub fn len(&self) -> usize {
        self.out.len()
    }

    /// Whether nothing was written yet.
    pub fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    /// Writes text that is already JSON.
    #[inline]
    pub fn raw(&mut self, json: &str) -> &mut Self {
        self.out.extend_from_slice(json.as_bytes());
        self
    }

    /// Writes bytes that are already JSON.
    #[inline]
    pub fn raw_bytes(&mut self, json: &[u8]) -> &mut Self {
        self.out.extend_from_slice(json);
        self
    }

    /// Writes a value in quotes. Its text must need no escapes.
    pub fn quoted(&mut self, value: impl std::fmt::Display) -> &mut Self {
        use std::io::Write as _;
        // Writing into memory does not fail.
        let _ = write!(self.out, "\"{value}\"");
        self
    }

    /// Writes a quoted string.
    pub fn string(&mut self, text: &str) -> &mut Self {
        self.out.push(b'"');
        let wide = if self.keeps_wide { 0xff } else { 0xf0 };
        let is_special = |byte: &u8| *byte < 0x20 || *byte == b'"' || *byte == b'\\' || *byte >= wide;
        let mut rest = text;
        loop {
            // Whole blocks first, which the compiler tests without a branch for each byte.
            let blocks = rest.as_bytes().as_chunks::<16>().0.iter();
            let skipped =
                16 * blocks.take_while(|it| !it.iter().fold(false, |any, byte| any | is_special(byte))).count();
            let Some(at) = rest.as_bytes()[skipped..].iter().position(is_special) else { break };
            let (plain, special) = rest.split_at(skipped + at);
            let mut special = special.chars();
            self.raw(plain);
            special.next().into_iter().for_each(|c| self.escaped(c));
            rest = special.as_str();
        }
        self.raw(rest).raw("\"")
    }

    fn escaped(&mut self, c: char) {
        match c {
            '"' => self.raw("\\\""),
            '\\' => self.raw("\\\\"),
            '\n' => self.raw("\\n"),
            '\r' => self.raw("\\r"),
            '\t' => self.raw("\\t"),
            '\u{8}' => self.raw("\\b"),
            '\u{c}' => self.raw("\\f"),
            c if c < ' ' || c as u32 > 0xffff && !self.keeps_wide => {
                let mut units = [0u16; 2];
                for unit in c.encode_utf16(&mut units) {
                    self.out.extend_from_slice(format!("\\u{unit:04X}").as_bytes());
                }
                self
            }
            c => {
                let mut bytes = [0u8; 4];
                self.raw(c.encode_utf8(&mut bytes))
            }
        };
    }

    /// Writes a string or `null`.
    pub(crate) fn string_or_null(&mut self, text: Option<&str>) -> &mut Self {
        match text {
            Some(text) => self.string(text),
            None => self.raw("null"),
        }
    }

    /// Writes a whole number.
    pub fn int(&mut self, value: i64) -> &mut Self {
        let mut digits = [0u8; 20];
        let mut at = digits.len();
        let mut rest = value.unsigned_abs();
        loop {
            at -= 1;
            if let Some(digit) = digits.get_mut(at) {
                *digit = b'0' + (rest % 10) as u8;
            }
            rest /= 10;
            if rest == 0 {
                break;
            }
        }
        if value < 0 {
            self.out.push(b'-');
        }
        self.out.extend_from_slice(digits.get(at..).unwrap_or_default());
        self
    }

    /// Writes a double in Java's form. Values that JSON numbers cannot express are quoted.
    pub fn double(&mut self, value: f64) -> &mut Self {
        if value == 1.0 {
            return self.raw("1.0");
        }
        let text = java::double_text(value);
        if value.is_finite() { self.raw(&text) } else { self.string(&text) }
    }

    /// Writes a float in Java's form.
    pub(crate) fn float(&mut self, value: f32) -> &mut Self {
        let text = java::float_text(value);
        if value.is_finite() { self.raw(&text) } else { self.string(&text) }
    }

    /// Writes `true` or `false`.
    #[inline]
    pub fn bool(&mut self, value: bool) -> &mut Self {
        self.raw(if value { "true" } else { "false" })
    }

    /// Writes a value by serde. Its maps must have texts as keys.
    pub fn value(&mut self, value: &impl serde::Serialize) -> &mut Self {
        jackson::write(&mut self.out, value);
        self
    }

    /// Adds the fields of a struct to an object that has some already.
    pub fn fields(&mut self, value: &impl serde::Serialize) -> &mut Self {
        let start = self.out.len();
        self.value(value).out.pop();
        match self.out.get_mut(start..) {
            Some([brace, _, ..]) => *brace = b',',
            _ => self.out.truncate(start),
        }
        self
    }

    /// Writes an object of strings.
    pub fn metadata(&mut self, metadata: &Metadata) -> &mut Self {
        self.raw("{");
        for (at, (name, value)) in metadata.iter().enumerate() {
            if at > 0 {
                self.raw(",");
            }
            self.string(name).raw(":").string(value);
        }
        self.raw("}")
    }

    /// Writes an object of strings, or `null`.
    pub(crate) fn metadata_or_null(&mut self, metadata: Option<&Metadata>) -> &mut Self {
        match metadata {
            Some(metadata) => self.metadata(metadata),
            None => self.raw("null"),
        }
    }

    /// Writes items in brackets, separated by commas.
    pub fn array<T>(&mut self, items: impl IntoIterator<Item = T>, mut write: impl FnMut(&mut Self, T)) -> &mut Self {
        self.raw("[");
        for (at, item) in items.into_iter().enumerate() {
            if at > 0 {
                self.raw(",");
            }
            write(self, item);
        }
        self.raw("]")
    }

    /// The finished text.
    pub fn into_bytes(self) -> Vec<u8> {
        self.out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_special_character_is_found_at_every_position() {
        for plain in ["a", "键"] {
            for (special, escaped) in [("\n", "\\n"), ("\"\\", "\\\"\\\\"), ("😀", "\\uD83D\\uDE00")] {
                for (before, after) in (0..40).map(|at| (plain.repeat(at), plain.repeat(39 - at))) {
                    let mut json = JsonBuffer::new();
                    json.string(&format!("{before}{special}{after}{special}"));
                    assert_eq!(json.into_bytes(), format!("\"{before}{escaped}{after}{escaped}\"").into_bytes());
                }
            }
        }
    }

    #[test]
    fn escapes() {
        let mut json = JsonBuffer::new();
        json.string("a/\"\\\n\u{1}键😀").raw(",").int(i64::MIN).raw(",").double(f64::NAN).raw(",").double(10000.0);
        json.raw(",").float(0.7);
        assert_eq!(
            String::from_utf8(json.into_bytes()).unwrap(),
            "\"a/\\\"\\\\\\n\\u0001键\\uD83D\\uDE00\",-9223372036854775808,\"NaN\",10000.0,0.7"
        );
    }
}
