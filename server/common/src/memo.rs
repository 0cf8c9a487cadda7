//! Keeps what was derived from some data, until that data changes.

use std::hash::Hash;

use indexmap::IndexMap;
use parking_lot::Mutex;

/// The values that were last asked for. A revision is a number that grows with every change of their source. Read it before
/// the source: a value that misses a change is then kept under the older number, which nobody asks for any more.
#[derive(Debug)]
pub struct Memo<K, V> {
    kept: Mutex<Kept<K, V>>,
    values_max: usize,
}

#[derive(Debug)]
struct Kept<K, V> {
    revision: u64,
    /// The least recently used one first.
    values: IndexMap<K, V>,
}

impl<K: Hash + Eq, V: Clone> Memo<K, V> {
    /// A memo for so many values.
    pub fn new(values_max: usize) -> Self {
        Memo { kept: Mutex::new(Kept { revision: 0, values: IndexMap::new() }), values_max }
    }

    /// The value for a key at this revision, if it is kept.
    pub fn get(&self, revision: u64, key: &K) -> Option<V> {
        let mut kept = self.kept.lock();
        let place = kept.values.get_index_of(key).filter(|_| kept.revision == revision)?;
        let last = kept.values.len() - 1;
        kept.values.move_index(place, last);
        kept.values.get_index(last).map(|(_, value)| value.clone())
    }

    /// Keeps a value that was derived at this revision, and returns it.
    pub fn keep(&self, revision: u64, key: K, value: V) -> V {
        self.expire(revision);
        let mut kept = self.kept.lock();
        if kept.revision == revision {
            kept.values.insert(key, value.clone());
        }
        if kept.values.len() > self.values_max {
            kept.values.shift_remove_index(0);
        }
        value
    }

    /// Drops the values of earlier revisions.
    pub fn expire(&self, revision: u64) {
        let mut kept = self.kept.lock();
        if kept.revision < revision {
            kept.revision = revision;
            kept.values.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_of_an_earlier_revision_is_neither_kept_nor_returned() {
        let memo = Memo::new(4);
        memo.keep(1, "a", 10);
        assert_eq!([memo.get(1, &"a"), memo.get(2, &"a")], [Some(10), None]);
        memo.expire(2);
        assert_eq!(memo.keep(1, "a", 11), 11);
        assert_eq!([memo.get(1, &"a"), memo.get(2, &"a")], [None, None]);
    }

    #[test]
    fn the_least_recently_used_value_makes_room() {
        let memo = Memo::new(2);
        memo.keep(0, "a", 1);
        memo.keep(0, "b", 2);
        memo.get(0, &"a");
        memo.keep(0, "c", 3);
        assert_eq!(["a", "b", "c"].map(|key| memo.get(0, &key)), [Some(1), None, Some(3)]);
    }
}
