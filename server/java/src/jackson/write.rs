//! Writes serde types as Jackson does (compat/spec/naming-api.md §1.3): numbers in Java's form, and characters outside the
//! basic plane as escaped surrogates.

use std::io::{self, Write};

use serde::{Serialize, Serializer};
use serde_json::ser::{CharEscape, CompactFormatter, Formatter};

/// Appends a value as JSON. Its maps must have texts as keys.
pub fn write(out: &mut Vec<u8>, value: &impl Serialize) {
    // Writing into memory does not fail.
    let _ = value.serialize(&mut serde_json::Serializer::with_formatter(out, JacksonFormatter));
}

/// A value as JSON.
pub fn to_vec(value: &impl Serialize) -> Vec<u8> {
    let mut out = Vec::new();
    write(&mut out, value);
    out
}

/// For `serialize_with`: a float or double that may be NaN or infinite, which Jackson quotes.
///
/// # Errors
/// Those of the serializer.
pub fn any_number<N: Serialize + Copy + Into<f64>, S: Serializer>(
    number: &N,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let value: f64 = (*number).into();
    if value.is_finite() { number.serialize(serializer) } else { serializer.serialize_str(&crate::double_text(value)) }
}

struct JacksonFormatter;

impl Formatter for JacksonFormatter {
    fn write_f32<W: ?Sized + Write>(&mut self, out: &mut W, value: f32) -> io::Result<()> {
        out.write_all(crate::float_text(value).as_bytes())
    }

    fn write_f64<W: ?Sized + Write>(&mut self, out: &mut W, value: f64) -> io::Result<()> {
        out.write_all(crate::double_text(value).as_bytes())
    }

    fn write_string_fragment<W: ?Sized + Write>(&mut self, out: &mut W, text: &str) -> io::Result<()> {
        if text.is_ascii() {
            return out.write_all(text.as_bytes());
        }
        text.chars().try_for_each(|character| match character.encode_utf16(&mut [0; 2]) {
            [high, low] => write!(out, "\\u{high:04X}\\u{low:04X}"),
            _ => write!(out, "{character}"),
        })
    }

    fn write_char_escape<W: ?Sized + Write>(&mut self, out: &mut W, escape: CharEscape) -> io::Result<()> {
        match escape {
            CharEscape::AsciiControl(byte) => write!(out, "\\u{byte:04X}"),
            named => CompactFormatter.write_char_escape(out, named),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_and_numbers_have_the_form_of_java() {
        #[derive(Serialize)]
        struct Number(#[serde(serialize_with = "any_number")] f32);
        let value = ("中😀\u{1f}\n\"", 1.0, 1e7, [0.1, f32::NAN, f32::NEG_INFINITY].map(Number));
        let expected = r#"["中\uD83D\uDE00\u001F\n\"",1.0,1.0E7,[0.1,"NaN","-Infinity"]]"#;
        assert_eq!(String::from_utf8(to_vec(&value)).unwrap(), expected);
    }
}
