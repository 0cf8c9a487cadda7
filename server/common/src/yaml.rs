//! Reads YAML as Spring does: as a flat list of keys such as `db.url[0]`, each with its text.

use std::cell::Cell;
use std::collections::HashMap;

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, Span};
use tandem_text::SyntaxError;

/// Maximum bytes of a key, which also limits the nesting.
const KEY_BYTES_MAX: usize = 512;
/// Maximum bytes that anchors hold and aliases repeat.
const REPEATED_BYTES_MAX: usize = 4 << 20;
/// Maximum characters that the parser reads ahead. It keeps a whole `[…]` or `{…}` in memory.
const AHEAD_MAX: usize = 1 << 20;

/// A value with its place.
#[derive(Debug, Clone, Copy)]
pub struct Scalar<'a> {
    /// The number of its document, from 0.
    pub document: usize,
    /// The path to the value.
    pub key: &'a str,
    /// The text. `None` for `null`.
    pub value: Option<&'a str>,
    /// The line, from 1.
    pub line: usize,
}

/// Receives a value. An error says what is wrong with it.
pub type Take<'a> = &'a mut dyn FnMut(Scalar<'_>) -> Result<(), String>;

/// Passes on all values of a text, in order.
///
/// # Errors
/// The first error of the syntax or of `take`.
pub fn flatten(text: &str, take: Take<'_>) -> Result<(), SyntaxError> {
    let ahead = Cell::new(0);
    let characters = text.chars().take_while(|_| ahead.replace(ahead.get() + 1) < AHEAD_MAX);
    let mut events = Parser::new_from_iter(characters).map(|event| match ahead.get() > AHEAD_MAX {
        true => Err(ScanError::new_str(event.map_or_else(|it| *it.marker(), |it| it.1.start), "a value exceeds 1 MiB")),
        false => event.inspect(|_| ahead.set(0)),
    });
    let mut reader = Reader {
        events: &mut events,
        take,
        document: 0,
        line: 1,
        anchors: HashMap::new(),
        open_anchors: Vec::new(),
        repeated_bytes: 0,
    };
    reader.documents().map_err(|what| SyntaxError { line: reader.line, what })
}

/// A text in double quotes, which every YAML parser reads as that text.
pub fn quoted(text: &str) -> String {
    let escaped = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        _ if c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}') => {
            format!("\\u{:04x}", u32::from(c))
        }
        // Old versions of SnakeYAML fail on a surrogate pair at the end of their buffer.
        '\u{10000}'.. => format!("\\U{:08x}", u32::from(c)),
        _ => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escaped).collect::<String>())
}

struct Reader<'a, 'text> {
    events: &'a mut dyn Iterator<Item = Result<(Event<'text>, Span), ScanError>>,
    take: Take<'a>,
    document: usize,
    line: usize,
    /// The values below each anchor, by the rest of their keys.
    anchors: HashMap<usize, Vec<(String, Option<String>)>>,
    /// The anchors of the nodes that are being read, with the lengths of their keys.
    open_anchors: Vec<(usize, usize)>,
    repeated_bytes: usize,
}

impl<'text> Reader<'_, 'text> {
    fn next(&mut self) -> Result<Event<'text>, String> {
        match self.events.next() {
            None => Ok(Event::StreamEnd),
            Some(Ok((event, span))) => {
                self.line = span.start.line();
                Ok(event)
            }
            Some(Err(error)) => {
                self.line = error.marker().line();
                Err(error.info().to_owned())
            }
        }
    }

    fn documents(&mut self) -> Result<(), String> {
        loop {
            match self.next()? {
                Event::StreamEnd => return Ok(()),
                Event::DocumentEnd => self.document += 1,
                Event::StreamStart | Event::DocumentStart(_) => {}
                first => self.node("", first)?,
            }
        }
    }

    fn node(&mut self, key: &str, first: Event<'text>) -> Result<(), String> {
        if key.len() > KEY_BYTES_MAX {
            return Err(format!("a key has more than {KEY_BYTES_MAX} bytes"));
        }
        let depth = self.open_anchors.len();
        if let Event::Scalar(_, _, anchor @ 1.., _)
        | Event::SequenceStart(anchor @ 1.., _)
        | Event::MappingStart(anchor @ 1.., _) = first
        {
            self.open_anchors.push((anchor, key.len()));
        }
        match first {
            Event::Scalar(text, style, ..) => {
                let is_null = style == ScalarStyle::Plain && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                self.give(key, Some(&*text).filter(|_| !is_null))?;
            }
            Event::Alias(anchor) => self.repeat(key, anchor)?,
            Event::SequenceStart(..) => self.sequence(key)?,
            Event::MappingStart(..) => self.mapping(key)?,
            _ => return Err("a value is missing".to_owned()),
        }
        self.open_anchors.truncate(depth);
        Ok(())
    }

    fn sequence(&mut self, key: &str) -> Result<(), String> {
        for index in 0_usize.. {
            match self.next()? {
                Event::SequenceEnd => break,
                first => self.node(&format!("{key}[{index}]"), first)?,
            }
        }
        Ok(())
    }

    fn mapping(&mut self, key: &str) -> Result<(), String> {
        for index in 0_usize.. {
            match (self.next()?, index) {
                (Event::MappingEnd, _) => break,
                // The keys that follow replace the merged ones.
                (Event::Scalar(name, ..), 0) if name == "<<" => match self.next()? {
                    Event::Alias(anchor) => self.repeat(key, anchor)?,
                    _ => return Err("<< must refer to exactly one alias".to_owned()),
                },
                (Event::Scalar(name, ..), _) if name != "<<" => {
                    let first = self.next()?;
                    self.node(&format!("{key}.{name}"), first)?;
                }
                _ => return Err("a key must be a string, and << must be the first key".to_owned()),
            }
        }
        Ok(())
    }

    fn repeat(&mut self, key: &str, anchor: usize) -> Result<(), String> {
        for (rest, value) in self.anchors.get(&anchor).cloned().unwrap_or_default() {
            self.count(key.len() + rest.len(), value.as_deref())?;
            self.give(&format!("{key}{rest}"), value.as_deref())?;
        }
        Ok(())
    }

    fn give(&mut self, key: &str, value: Option<&str>) -> Result<(), String> {
        for (anchor, start) in self.open_anchors.clone() {
            self.count(key.len(), value)?;
            let rest = key.get(start..).unwrap_or_default().to_owned();
            self.anchors.entry(anchor).or_default().push((rest, value.map(str::to_owned)));
        }
        let key = key.strip_prefix('.').unwrap_or(key);
        (self.take)(Scalar { document: self.document, key, value, line: self.line })
    }

    fn count(&mut self, key_bytes: usize, value: Option<&str>) -> Result<(), String> {
        self.repeated_bytes += size_of::<[String; 2]>() + key_bytes + value.map_or(0, str::len);
        match self.repeated_bytes {
            ..=REPEATED_BYTES_MAX => Ok(()),
            _ => Err(format!("anchors and aliases expand to more than {} MiB", REPEATED_BYTES_MAX >> 20)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flat(text: &str) -> Result<Vec<String>, SyntaxError> {
        let mut all = Vec::new();
        let mut take = |it: Scalar<'_>| {
            all.push(format!("{}/{} {}={}", it.document, it.line, it.key, it.value.unwrap_or("NULL")));
            Ok(())
        };
        flatten(text, &mut take).map(|()| all)
    }

    #[test]
    fn values_have_the_keys_of_spring() {
        let text = "a.b: &x\n  c: 007\n  d: [1, '~']\ne:\n  <<: *x\n  c:\n---\nf: yes";
        let expected =
            ["0/2 a.b.c=007", "0/3 a.b.d[0]=1", "0/3 a.b.d[1]=~", "0/5 e.c=007", "0/5 e.d[0]=1", "0/5 e.d[1]=~"];
        assert_eq!(flat(text).unwrap(), [&expected[..], &["0/6 e.c=NULL", "1/8 f=yes"]].concat());
    }

    #[test]
    fn broken_and_exploding_texts_are_refused() {
        let laughs: String = (1..30).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1)).collect();
        for (text, said) in [
            ("a: 1\nb:\n\tc: 2".to_owned(), "line 3"),
            (format!("a0: &a0 x\n{laughs}"), "aliases expand to"),
            ("- ".repeat(10_000), "a key has more"),
            (format!("[{}]", "a,".repeat(AHEAD_MAX)), "exceeds 1 MiB"),
        ] {
            let error = flat(&text).unwrap_err().to_string();
            assert!(error.contains(said), "{error}");
        }
    }

    #[test]
    fn a_quoted_text_is_read_back() {
        let text = "null: \"a\\b\" #\r\n\t\0\u{85}\u{2028}订单😀 ";
        assert_eq!(flat(&format!("k: {}", quoted(text))).unwrap(), [format!("0/1 k={text}")]);
    }
}
