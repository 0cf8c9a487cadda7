//! The headers of a request.
//!
//! Official clients send about ten headers with every heartbeat, and a node needs few of them. They are therefore kept
//! in one buffer and searched in order. A `HeaderMap` would hash each name and allocate each value.
//! [`HEADER_LINES_MAX`](tandem_common::limits::HEADER_LINES_MAX) bounds a search.

use std::ops::Range;

use http::{HeaderMap, HeaderName, HeaderValue};

/// Headers in the order sent. Names are compared without regard to case.
#[derive(Debug, Clone, Default)]
pub struct Headers {
    bytes: Vec<u8>,
    fields: Vec<Field>,
    /// The [`length_bit`] of every name. Most searches are for a header that was not sent, and end at this filter.
    name_lengths: u64,
}

/// The position of one header in the buffer.
#[derive(Debug, Clone)]
struct Field {
    name: Range<usize>,
    value: Range<usize>,
}

impl Headers {
    /// No headers yet, but room for those of an official client.
    pub fn with_usual_capacity() -> Self {
        Headers { bytes: Vec::with_capacity(512), fields: Vec::with_capacity(16), name_lengths: 0 }
    }

    /// Adds a header after all others.
    pub fn append(&mut self, name: &[u8], value: &[u8]) {
        let (start, middle) = (self.bytes.len(), self.bytes.len() + name.len());
        self.bytes.extend_from_slice(name);
        self.bytes.extend_from_slice(value);
        self.fields.push(Field { name: start..middle, value: middle..self.bytes.len() });
        self.name_lengths |= length_bit(name.len());
    }

    /// Continues the value of the last header.
    pub fn extend_last(&mut self, more: &[u8]) {
        if let Some(last) = self.fields.last_mut() {
            self.bytes.extend_from_slice(more);
            last.value.end = self.bytes.len();
        }
    }

    /// Replaces all values of a header.
    pub fn set(&mut self, name: &str, value: &str) {
        let others = self.iter().filter(|(known, _)| !known.eq_ignore_ascii_case(name.as_bytes()));
        *self = others.chain([(name.as_bytes(), value.as_bytes())]).collect();
    }

    /// All values of a header.
    pub fn get_all(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let is_named = |field: &&Field| {
            field.name.len() == name.len() && self.part(&field.name).eq_ignore_ascii_case(name.as_bytes())
        };
        let may_be_present = self.name_lengths & length_bit(name.len()) != 0;
        let candidates = if may_be_present { self.fields.as_slice() } else { &[] };
        candidates.iter().filter(is_named).map(|field| self.part(&field.value))
    }

    /// The first value of a header.
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.get_all(name).next()
    }

    /// The first value of a header, if it is ASCII.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name).and_then(ascii)
    }

    /// The same headers, for a request to another node.
    pub fn to_map(&self) -> HeaderMap {
        let typed = |(name, value)| Some((HeaderName::from_bytes(name).ok()?, HeaderValue::from_bytes(value).ok()?));
        self.iter().filter_map(typed).collect()
    }

    fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.fields.iter().map(|field| (self.part(&field.name), self.part(&field.value)))
    }

    fn part(&self, range: &Range<usize>) -> &[u8] {
        self.bytes.get(range.clone()).unwrap_or_default()
    }
}

impl<N: AsRef<[u8]>, V: AsRef<[u8]>> FromIterator<(N, V)> for Headers {
    fn from_iter<T: IntoIterator<Item = (N, V)>>(fields: T) -> Self {
        let mut headers = Headers::default();
        fields.into_iter().for_each(|(name, value)| headers.append(name.as_ref(), value.as_ref()));
        headers
    }
}

/// The bit that stands for names of this length. Lengths that differ by 64 share a bit.
fn length_bit(length: usize) -> u64 {
    1 << (length % 64)
}

/// A value as text, if it is ASCII.
pub fn ascii(value: &[u8]) -> Option<&str> {
    std::str::from_utf8(value).ok().filter(|text| text.is_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_in_any_case_and_values_keep_their_order() {
        let mut headers = Headers::from_iter([("Ab", "1"), ("A", "b2"), ("aB", "3"), ("c", "ä")]);
        assert_eq!(headers.get_all("AB").collect::<Vec<_>>(), [b"1", b"3"]);
        assert_eq!(headers.to_map().get_all("ab").iter().collect::<Vec<_>>(), ["1", "3"]);
        assert_eq!((headers.get("c"), headers.text("c"), headers.get("b")), (Some("ä".as_bytes()), None, None));
        headers.set("ab", "4");
        assert_eq!((headers.get_all("ab").count(), headers.text("ab"), headers.text("a")), (1, Some("4"), Some("b2")));
    }
}
