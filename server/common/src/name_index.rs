//! Finds services or configurations by patterns for their names and groups.
//!
//! All names stand in one text. One pass over it finds those that have the longest plain part of a pattern, and only they are
//! compared with the whole pattern.

use std::sync::Arc;

use memchr::memmem::Finder;
use smol_str::SmolStr;
use wildmatch::WildMatchPattern;

use crate::memo::Memo;

/// The searches whose results are kept, so that their further pages cost only their entries.
const SEARCHES_KEPT: usize = 8;

/// The wildcards within a [`Pattern`]. No name has them.
const ANY_TEXT: char = '\u{1}';
const ANY_CHARACTER: char = '\u{2}';

/// A pattern for a whole name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Pattern(String);

impl Pattern {
    /// Reads a pattern with these wildcards for any text, and for any one character.
    pub fn new(text: &str, any_text: &[char], any_character: &[char]) -> Self {
        let meaning = |character| match character {
            _ if any_text.contains(&character) => ANY_TEXT,
            _ if any_character.contains(&character) => ANY_CHARACTER,
            plain => plain,
        };
        Pattern(text.chars().map(meaning).collect())
    }

    /// The pattern of every name.
    pub fn any() -> Self {
        Pattern(ANY_TEXT.into())
    }

    fn is_any(&self) -> bool {
        !self.0.is_empty() && self.0.chars().all(|character| character == ANY_TEXT)
    }

    fn longest_plain_part(&self) -> &str {
        self.0.split([ANY_TEXT, ANY_CHARACTER]).max_by_key(|part| part.len()).unwrap_or_default()
    }

    fn matcher(&self) -> WildMatchPattern<ANY_TEXT, ANY_CHARACTER> {
        WildMatchPattern::new(&self.0)
    }
}

/// The patterns that an entry must match.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the two parts of a name")]
pub struct Search {
    pub name: Pattern,
    pub group: Pattern,
}

/// Entries in a fixed order.
#[derive(Debug)]
pub struct NameIndex<T> {
    entries: Arc<[T]>,
    names: String,
    /// The start of each name in `names`, and the end of the last one.
    starts: Vec<usize>,
    groups: Vec<SmolStr>,
    found: Memo<Search, Arc<[T]>>,
}

impl<T: Clone> NameIndex<T> {
    /// An index of entries, each with its name and its group.
    pub fn new(named: impl Iterator<Item = (T, impl AsRef<str>, impl AsRef<str>)>) -> Self {
        let (mut entries, mut names, mut starts, mut groups) = (Vec::new(), String::new(), vec![0], Vec::new());
        for (entry, name, group) in named {
            entries.push(entry);
            names.push_str(name.as_ref());
            starts.push(names.len());
            groups.push(SmolStr::new(group));
        }
        NameIndex { entries: entries.into(), names, starts, groups, found: Memo::new(SEARCHES_KEPT) }
    }

    /// All entries.
    pub fn all(&self) -> Arc<[T]> {
        Arc::clone(&self.entries)
    }

    /// The entries that a search finds.
    pub fn find(&self, search: &Search) -> Arc<[T]> {
        if search.name.is_any() && search.group.is_any() {
            return self.all();
        }
        self.found.get(0, search).unwrap_or_else(|| self.found.keep(0, search.clone(), self.scan(search)))
    }

    fn scan(&self, search: &Search) -> Arc<[T]> {
        let (part, name, group) =
            (Finder::new(search.name.longest_plain_part()), search.name.matcher(), search.group.matcher());
        let (mut found, mut next) = (Vec::new(), 0);
        while let Some(place) = self.next_with(&part, next) {
            if name.matches(&self.names[self.starts[place]..self.starts[place + 1]])
                && group.matches(&self.groups[place])
            {
                found.push(self.entries[place].clone());
            }
            next = place + 1;
        }
        found.into()
    }

    /// The place of the next name in which this text begins.
    fn next_with(&self, part: &Finder<'_>, first: usize) -> Option<usize> {
        let start = *self.starts.get(first).filter(|_| first < self.entries.len())?;
        match part.find(&self.names.as_bytes()[start..])? {
            0 => Some(first),
            offset => Some(self.starts.partition_point(|other| *other <= start + offset) - 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_finds_whole_names_in_their_order() {
        let named = [("ab", "G"), ("", "G"), ("cd", "H"), ("xbcx", "G"), ("bc", "H"), ("订单.c", "G"), ("a_c", "G")];
        let index = NameIndex::new(named.into_iter().map(|(name, group)| (name, name, group)));
        for (name, group, found) in [
            ("*bc*", "*", vec!["xbcx", "bc"]),
            ("bc", "*", vec!["bc"]),
            ("*", "H", vec!["cd", "bc"]),
            ("*c*", "G", vec!["xbcx", "订单.c", "a_c"]),
            ("??.c", "*", vec!["订单.c"]),
            ("a_c", "?", vec!["a_c"]),
            ("", "*", vec![""]),
            ("*", "", vec![]),
            ("**", "*", named.map(|(name, _)| name).to_vec()),
        ] {
            let [name, group] = [name, group].map(|text| Pattern::new(text, &['*'], &['?']));
            let search = Search { name, group };
            assert_eq!([&*index.find(&search), &*index.find(&search)], [&found[..]; 2], "{search:?}");
        }
    }
}
