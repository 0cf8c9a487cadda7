//! Metadata, and its texts as clients write them: a JSON object, or `a=1,b=2` (compat/spec/naming-api.md §2.1).

use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use indexmap::IndexMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tandem_java as java;
use tandem_java::jackson::{self, Jackson};

use crate::error::NamingError;

/// Metadata of an instance, service or cluster, in the order in which official Nacos shows it. Copies share their entries
/// until one is changed, because thousands of instances have the same metadata.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "IndexMap<String, String>")]
pub struct Metadata(Arc<Entries>);

#[derive(Debug, Clone)]
struct Entries {
    map: IndexMap<String, String>,
    order: Order,
}

/// Where official Nacos has keys that are added later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    /// At the end. Metadata from JSON keeps its order.
    Given,
    /// Where their hashes say, in a hash table with this many places. 1 stands for a table that was never filled.
    Hashed(u32),
}

/// Metadata with the same entries is equal in any order.
impl PartialEq for Metadata {
    fn eq(&self, other: &Self) -> bool {
        self.0.map == other.0.map
    }
}

impl Eq for Metadata {}

/// Metadata that was never given, or is missing in the JSON of an instance.
static MISSING: LazyLock<Metadata> = LazyLock::new(|| Metadata::new(IndexMap::new(), Order::Hashed(1)));
/// Metadata that was given as `{}`.
static EMPTY: LazyLock<Metadata> = LazyLock::new(|| Metadata::new(IndexMap::new(), Order::Given));

impl Metadata {
    fn new(map: IndexMap<String, String>, order: Order) -> Self {
        Metadata(Arc::new(Entries { map, order }))
    }

    /// Uses the entries of `known` if they are the same in the same order, so that they are kept once.
    pub(crate) fn share(&mut self, known: &Metadata) {
        if self.0.order == known.0.order && self.0.map.iter().eq(known.0.map.iter()) {
            self.0 = Arc::clone(&known.0);
        }
    }

    /// Adds entries, or replaces their values.
    pub fn add(&mut self, given: &Metadata) {
        let Entries { map, order } = Arc::make_mut(&mut self.0);
        map.extend(given.iter().map(|(name, value)| (name.clone(), value.clone())));
        if let Order::Hashed(places) = order {
            *places = places_after(*places, given.len(), map.len());
            hash_order(map, *places);
        }
    }

    /// Removes the keys of `given`.
    pub fn remove(&mut self, given: &Metadata) {
        Arc::make_mut(&mut self.0).map.retain(|name, _| !given.contains_key(name));
    }
}

impl Default for Metadata {
    fn default() -> Self {
        MISSING.clone()
    }
}

impl Deref for Metadata {
    type Target = IndexMap<String, String>;

    fn deref(&self) -> &Self::Target {
        &self.0.map
    }
}

impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.map.serialize(serializer)
    }
}

impl From<IndexMap<String, String>> for Metadata {
    fn from(entries: IndexMap<String, String>) -> Self {
        if entries.is_empty() { EMPTY.clone() } else { Metadata::new(entries, Order::Given) }
    }
}

impl<const N: usize> From<[(String, String); N]> for Metadata {
    fn from(entries: [(String, String); N]) -> Self {
        IndexMap::from(entries).into()
    }
}

impl FromIterator<(String, String)> for Metadata {
    fn from_iter<T: IntoIterator<Item = (String, String)>>(entries: T) -> Self {
        entries.into_iter().collect::<IndexMap<_, _>>().into()
    }
}

impl<'a> IntoIterator for &'a Metadata {
    type Item = (&'a String, &'a String);
    type IntoIter = indexmap::map::Iter<'a, String, String>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.map.iter()
    }
}

impl<'de> Jackson<'de> for Metadata {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        IndexMap::read(json).map(Self::from)
    }
}

/// Parses metadata. The text `null` gives `None`.
pub fn parse(text: &str) -> Result<Option<Metadata>, NamingError> {
    if java::is_blank(text) {
        return Ok(Some(Metadata::default()));
    }
    match from_json(text) {
        Some(metadata) => Ok(metadata),
        None => {
            from_pairs(text).map(Some).ok_or_else(|| NamingError::invalid(format!("metadata format incorrect:{text}")))
        }
    }
}

/// The places of a hash table after `given` keys were added at once, when it then holds `held` keys. A table that was never
/// filled gets the places for the new keys. Others double when they are three quarters full, also with keys that are still
/// to be added.
fn places_after(places: u32, given: usize, held: usize) -> u32 {
    let made = match places {
        1 if given == 0 => return places,
        1 => u32::try_from(given * 4 / 3 + 1).unwrap_or(u32::MAX / 2).next_power_of_two(),
        _ => grown(places, given),
    };
    grown(made, held)
}

fn grown(mut places: u32, held: usize) -> u32 {
    while held > places as usize * 3 / 4 && places < 1 << 30 {
        places *= 2;
    }
    places
}

/// Sorts the keys as a hash table with this many places does.
fn hash_order(map: &mut IndexMap<String, String>, places: u32) {
    if places > 1 {
        map.sort_by_cached_key(|name, _| java::bucket(name, places as usize));
    }
}

/// Parses a JSON object of scalars. Any other JSON is parsed as pairs, as in official Nacos.
fn from_json(text: &str) -> Option<Option<Metadata>> {
    jackson::read(text).ok()
}

fn from_pairs(text: &str) -> Option<Metadata> {
    let mut pairs = IndexMap::new();
    for pair in java::split(text, ",") {
        match java::split(pair, "=").as_slice() {
            [name, value] => {
                pairs.insert((*name).to_owned(), (*value).to_owned());
            }
            _ => return None,
        }
    }
    let places = grown(16, pairs.len());
    hash_order(&mut pairs, places);
    Some(Metadata::new(pairs, Order::Hashed(places)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_keys_go_where_official_nacos_has_them() {
        let given = Metadata::from([("k".to_owned(), "w".to_owned()), ("m".to_owned(), "2".to_owned())]);
        let order = |mut metadata: Metadata| {
            metadata.add(&given);
            metadata.keys().cloned().collect::<String>()
        };
        let parsed = |text: &str| parse(text).unwrap().unwrap();
        for (metadata, expected) in [
            (Metadata::default(), "mk"),
            (parsed(""), "mk"),
            (parsed("{}"), "km"),
            (parsed(r#"{"z":"1"}"#), "zkm"),
            (parsed("z=1"), "zkm"),
            (parsed("l=1"), "klm"),
        ] {
            assert_eq!(order(metadata.clone()), expected, "{metadata:?}");
        }
        assert_eq!((places_after(1, 0, 0), places_after(1, 1, 1), places_after(2, 1, 2)), (1, 2, 4));
    }

    #[test]
    fn the_same_entries_in_another_order_are_kept_apart() {
        let parsed = |text: &str| parse(text).unwrap().unwrap();
        let known = parsed(r#"{"a":"1","b":"2"}"#);
        for (text, is_shared) in [(r#"{"a":"1","b":"2"}"#, true), (r#"{"b":"2","a":"1"}"#, false), ("a=1,b=2", false)] {
            let mut metadata = parsed(text);
            metadata.share(&known);
            assert_eq!(Arc::ptr_eq(&metadata.0, &known.0), is_shared, "{text}");
        }
    }

    #[test]
    fn forms() {
        let show = |text: &str| {
            parse(text)
                .map(|map| map.map(|map| map.iter().map(|(k, v)| format!("{k}:{v}")).collect::<Vec<_>>().join(" ")))
        };
        for (text, shown) in [
            (r#"{"a":"1"}"#, "a:1"),
            (r#"{"a":"1"}trailing"#, "a:1"),
            (r#"{"z":1.50,"b":true,"n":null}"#, "z:1.50 b:true"),
            (r#"{"a":"1","a":"2"}"#, "a:2"),
            ("b=2,a=1", "a:1 b:2"),
            ("=b", ":b"),
            (",", ""),
            ("  ", ""),
        ] {
            assert_eq!(show(text), Ok(Some(shown.to_owned())), "{text}");
        }
        assert_eq!(parse("null"), Ok(None));
        for bad in ["a", "a=", "a=b=c", "a=1,,b=2", "123", "[]", "{bad json", r#"{"a":{"b":1}}"#, "true", r#""x""#] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
