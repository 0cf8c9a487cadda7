//! Syntax checks for the types of configurations. No check resolves references or reads anything but the text.

use serde::de::IgnoredAny;
use tandem_text::{SyntaxError, properties};
use xmlparser::{ElementEnd, Token, Tokenizer};

/// Maximum bytes of a content that is checked. Parsers take many times its size in memory.
const BYTES_MAX: usize = 1024 * 1024;

/// The first error in a content.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mistake {
    /// Its line, from 1.
    pub(crate) line: usize,
    pub(crate) what: String,
}

/// Checks a content. `None` for a type without a check, and beyond [`BYTES_MAX`].
pub(crate) fn check(file_type: &str, content: &str) -> Option<Result<(), Mistake>> {
    let text = content.strip_prefix('\u{feff}').unwrap_or(content);
    let of_settings = |error: SyntaxError| Mistake { line: error.line, what: error.what };
    Some(match file_type {
        _ if text.len() > BYTES_MAX => return None,
        "yaml" => saphyr_parser::Parser::new_from_str(text)
            .try_for_each(|event| event.map(drop))
            .map_err(|error| Mistake { line: error.marker().line(), what: error.info().to_owned() }),
        "properties" => properties::parse(text).map(drop).map_err(of_settings),
        "json" => serde_json::from_str::<IgnoredAny>(text)
            .map(drop)
            .map_err(|error| Mistake { line: error.line(), what: error.to_string() }),
        "toml" => toml::de::DeTable::parse(text)
            .map(drop)
            .map_err(|error| at(text, error.span().map_or(0, |span| span.start), error.message().to_owned())),
        "xml" => xml(text),
        _ => return None,
    })
}

fn at(text: &str, offset: usize, what: String) -> Mistake {
    Mistake { line: 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count(), what }
}

/// The tokenizer needs no recursion, so any depth is safe. It leaves the matching of tags to its caller.
fn xml(text: &str) -> Result<(), Mistake> {
    let (mut open, mut has_root) = (Vec::new(), false);
    for token in Tokenizer::from(text) {
        match token.map_err(|error| Mistake { line: error.pos().row as usize, what: error.to_string() })? {
            Token::ElementStart { prefix, local, span } => {
                has_root = true;
                open.push(((prefix.as_str(), local.as_str()), span.start()));
            }
            Token::ElementEnd { end: ElementEnd::Empty, .. } => drop(open.pop()),
            Token::ElementEnd { end: ElementEnd::Close(prefix, local), span } => match open.pop() {
                Some((name, _)) if name == (prefix.as_str(), local.as_str()) => {}
                _ => return Err(at(text, span.start(), format!("{span} does not close the open element"))),
            },
            Token::Text { text: value } | Token::Attribute { value, .. } => {
                let mut stream = xmlparser::Stream::from_substr(text, value.range());
                while !stream.at_end() {
                    stream.skip_bytes(|_, byte| byte != b'&');
                    if !stream.at_end() && stream.try_consume_reference().is_none() {
                        return Err(at(text, stream.pos(), "& must be written as &amp;".to_owned()));
                    }
                }
            }
            _ => {}
        }
    }
    match open.pop() {
        Some(((_, name), start)) => Err(at(text, start, format!("<{name}> is not closed"))),
        None if has_root => Ok(()),
        None => Err(at(text, 0, "there is no root element".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_accepts_good_content_and_names_the_line_of_a_mistake() {
        for (file_type, good, bad) in [
            ("yaml", "a: ${x:1}\n---\nb: [1]\n", "a: 1\nb: c: d\n"),
            ("yaml", "- a\n- b: 1\n", "- a\n- b: c: d\n"),
            (
                "yaml",
                "a: &a {x: 1}\nb: &b {y: 1}\nc:\n  z: 1\n  <<: *a\nd: {<<: [*a, *b]}\n? [k]\n: v\n",
                "a: 1\nb: *c\n",
            ),
            ("json", "\u{feff}{\"a\": [1]}", "{\n\"a\": }"),
            ("toml", "[a]\nb = 1\n", "a = 1\na = 2\n"),
            ("xml", "<?xml version=\"1.0\"?><a b=\"&lt;\"><c/>&#65;</a>", "<a>\n</b>"),
            ("xml", "<p:a></p:a>", "<a>\nx & y</a>"),
            ("xml", "<a/>", "<a>\n<b>"),
            ("properties", "a=\\u00e4\nb\n", "a=1\nb=\\u00g\n"),
        ] {
            assert_eq!(check(file_type, good), Some(Ok(())), "{good}");
            assert_eq!(check(file_type, bad).unwrap().unwrap_err().line, 2, "{bad}");
        }
        assert_eq!([check("text", "{"), check("json", &"{".repeat(BYTES_MAX + 1))], [None, None]);
    }

    #[test]
    fn deep_nesting_is_a_mistake_and_no_crash() {
        for (file_type, start, open) in
            [("yaml", "a: ", "["), ("json", "", "["), ("toml", "a = ", "["), ("xml", "", "<a>")]
        {
            assert!(check(file_type, &(start.to_owned() + &open.repeat(100_000))).unwrap().is_err(), "{file_type}");
        }
    }
}
