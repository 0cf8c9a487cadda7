//! All configurations in memory. The database is their source; nothing here outlasts a restart.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;
use tokio::sync::watch;

use super::key::ConfigKey;
use super::releases::{Concerned, Item};

/// Group of the configurations that steer this service.
const STEERING_GROUP: &str = "DEFAULT_GROUP";
/// Maximum length of the part that is read of them, bytes. Every publication and every poll reads one.
const STEERING_BYTES_MAX: usize = 16 * 1024;

/// The configurations.
#[derive(Debug)]
pub struct Cache {
    items: RwLock<HashMap<ConfigKey, Arc<Item>>>,
    content_bytes: AtomicUsize,
    content_bytes_max: usize,
    /// Counts the configurations that were created or removed.
    names: watch::Sender<u64>,
}

impl Cache {
    /// An empty cache that holds contents of at most so many bytes.
    pub fn new(content_bytes_max: usize) -> Self {
        Cache {
            items: RwLock::default(),
            content_bytes: AtomicUsize::new(0),
            content_bytes_max,
            names: watch::Sender::default(),
        }
    }

    /// One configuration.
    pub fn get(&self, key: &ConfigKey) -> Option<Arc<Item>> {
        self.items.read().get(key).cloned()
    }

    /// The content of a configuration that steers this service. Each use reads it again, so a change applies at once.
    pub fn steering(&self, data_id: &str) -> String {
        let item = self.get(&ConfigKey::new(data_id, STEERING_GROUP, ""));
        let content = item.and_then(|item| item.formal.as_ref()?.content.clone()).unwrap_or_default();
        String::from_utf8_lossy(content.get(..STEERING_BYTES_MAX).unwrap_or(&content)).into_owned()
    }

    /// A cache with one such configuration.
    #[cfg(test)]
    pub(super) fn with_steering(data_id: &str, content: &str) -> Self {
        let cache = Cache::new(1000);
        let release = super::releases::Release {
            md5: "".into(),
            content: Some(content.to_owned().into()),
            modified_ms: 0,
            data_key: None,
        };
        let item = Item { formal: Some(release), ..Item::default() };
        cache.put(&ConfigKey::new(data_id, STEERING_GROUP, ""), item);
        cache
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.items.read().len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All names.
    pub fn keys(&self) -> Vec<ConfigKey> {
        self.items.read().keys().cloned().collect()
    }

    /// Changes whenever a configuration is created or removed.
    pub fn names_revision(&self) -> watch::Receiver<u64> {
        self.names.subscribe()
    }

    /// Replaces the versions in memory by those of the database. Returns the clients that the difference concerns.
    pub fn put(&self, key: &ConfigKey, mut next: Item) -> Option<Concerned> {
        let mut items = self.items.write();
        let before = items.get(key).cloned().unwrap_or_default();
        let mut total = self.content_bytes.load(Ordering::Relaxed) - before.content_bytes();
        for release in next.releases_mut() {
            let bytes = release.content.as_ref().map_or(0, Bytes::len);
            match total + bytes <= self.content_bytes_max {
                true => total += bytes,
                false => release.content = None,
            }
        }
        self.content_bytes.store(total, Ordering::Relaxed);
        let concerned = before.concerned(&next);
        if before.is_empty() != next.is_empty() {
            self.names.send_modify(|count| *count += 1);
        }
        match next.is_empty() {
            true => drop(items.remove(key)),
            false => drop(items.insert(key.clone(), Arc::new(next))),
        }
        concerned
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::releases::{Release, md5};

    pub(crate) fn release(content: &str) -> Release {
        Release {
            md5: md5(content.as_bytes()).into(),
            content: Some(content.to_owned().into()),
            modified_ms: 0,
            data_key: None,
        }
    }

    fn item(formal: &str) -> Item {
        Item { formal: Some(release(formal)), ..Item::default() }
    }

    #[test]
    fn sums_keep_their_zeros() {
        // Found by search: alibaba/nacos#2618 is about such texts.
        let text = (0..).map(|number: u32| number.to_string()).find(|text| md5(text.as_bytes()).starts_with("00"));
        assert_eq!(text.map(|text| md5(text.as_bytes()).len()), Some(32));
        assert_eq!(md5(b"hello"), "5d41402abc4b2a76b9719d911017c592");
    }

    #[test]
    fn a_change_concerns_those_who_see_it() {
        let (cache, key) = (Cache::new(1000), ConfigKey::new("a", "G", ""));
        assert_eq!(cache.put(&key, item("1")), Some(Concerned::All));
        assert_eq!(cache.put(&key, item("1")), None);
        let with_beta =
            |content: &str, ip: &str| Item { beta: Some((release(content), vec![ip.to_owned()])), ..item("1") };
        assert_eq!(cache.put(&key, with_beta("2", "x")), Some(Concerned::Addresses(vec!["x".to_owned()])));
        let both = Concerned::Addresses(vec!["x".to_owned(), "y".to_owned()]);
        assert_eq!(cache.put(&key, with_beta("2", "y")), Some(both));
        let known = cache.get(&key).unwrap();
        assert_eq!((known.md5_for("y", ""), known.md5_for("x", "")), (&*md5(b"2"), &*md5(b"1")));
        let tagged = Item { tags: [("t".to_owned(), release("3"))].into(), ..item("1") };
        assert_eq!(cache.put(&key, tagged.clone()), Some(Concerned::All));
        assert_eq!((tagged.md5_for("x", "t"), tagged.md5_for("x", "u")), (&*md5(b"3"), &*md5(b"1")));
        assert_eq!(cache.put(&key, Item::default()), Some(Concerned::All));
        assert!(cache.is_empty() && Item::default().md5_for("x", "").is_empty());
    }

    #[test]
    fn contents_take_so_much_memory_and_no_more() {
        let cache = Cache::new(10);
        let key = |name: &str| ConfigKey::new(name, "G", "");
        let content = |name: &str| cache.get(&key(name)).unwrap().formal.clone().unwrap().content;
        cache.put(&key("a"), item("123456"));
        cache.put(&key("b"), item("123456"));
        assert!(content("a").is_some() && content("b").is_none());
        cache.put(&key("a"), item("1"));
        cache.put(&key("b"), item("123456"));
        assert!(content("b").is_some());
        assert_eq!(cache.content_bytes.load(Ordering::Relaxed), 7);
    }
}
