//! What a response must hold, whatever its envelope and its order.

use std::collections::HashSet;
use std::sync::Arc;

use serde_json::Value;

/// The entries of a page.
pub(super) const PAGE: usize = 10;

/// The pages of a list that are asked for in turn.
pub(super) const PAGES: usize = 5;

/// The addresses, names or contents that a response must hold. The default asks for none.
#[derive(Debug, Clone, Default)]
pub(super) struct Entries {
    among: Arc<HashSet<String>>,
    /// So many of them.
    count: usize,
    /// Whether the response must tell how many there are.
    is_page: bool,
}

impl Entries {
    /// All of these.
    pub(super) fn all(entries: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let among: HashSet<String> = entries.into_iter().map(Into::into).collect();
        Self { count: among.len(), among: among.into(), is_page: false }
    }

    /// As many of these as the page with this number has, counted from 1.
    pub(super) fn page(&self, number: usize) -> Self {
        let count = self.among.len().saturating_sub((number - 1) * PAGE).min(PAGE);
        Self { count, is_page: true, ..self.clone() }
    }

    /// Checks a response: JSON, or a content alone.
    ///
    /// # Errors
    /// The difference, in words.
    pub(super) fn check(&self, body: &[u8]) -> Result<(), String> {
        let response = serde_json::from_slice(body).unwrap_or_else(|_| String::from_utf8_lossy(body).into());
        let values = leaves(&response);
        // Some responses put the group before a name.
        let texts = values.iter().filter_map(|value| value.as_str()?.rsplit("@@").next());
        let found: HashSet<&str> = texts.filter(|text| self.among.contains(*text)).collect();
        if found.len() != self.count {
            return Err(format!("the response has {} of the expected entries instead of {}", found.len(), self.count));
        }
        let total = self.among.len();
        match !self.is_page || values.iter().any(|value| **value == total) {
            true => Ok(()),
            false => Err(format!("the response does not report a total of {total} entries")),
        }
    }
}

fn leaves(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) => items.iter().flat_map(leaves).collect(),
        Value::Object(fields) => fields.values().flat_map(leaves).collect(),
        leaf => vec![leaf],
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_page_needs_its_number_of_the_right_entries_and_their_total() {
        let names = |range: std::ops::Range<u32>| Vec::from_iter(range.map(|number| format!("s{number}")));
        let entries = Entries::all(names(0..25)).page(2);
        let check = |page, count| entries.check(json!({"data": {"count": count, "list": page}}).to_string().as_bytes());
        assert_eq!(check(names(5..15), 25), Ok(()));
        assert_eq!(check(names(5..15), 24).unwrap_err(), "the response does not report a total of 25 entries");
        assert_eq!(check(names(20..30), 25).unwrap_err(), "the response has 5 of the expected entries instead of 10");
        assert_eq!(check(names(0..25), 25).unwrap_err(), "the response has 25 of the expected entries instead of 10");
    }

    #[test]
    fn a_content_counts_alone_and_in_an_envelope() {
        let entries = Entries::all(["a: \"1\"\n"]);
        assert_eq!([entries.check(b"a: \"1\"\n"), entries.check(br#"{"data":"a: \"1\"\n"}"#)], [Ok(()), Ok(())]);
        assert!(entries.check(b"a: \"2\"\n").is_err());
    }
}
