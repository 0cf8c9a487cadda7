//! All configurations in memory. The database is their source; nothing here outlasts a restart.
//!
//! Contents are kept as far as there is room. One that a client reads takes the room of others, which give it up in turn.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use indexmap::IndexMap;
use parking_lot::RwLock;
use tokio::sync::watch;

use super::key::ConfigKey;
use super::releases::{Concerned, Item};

/// Group of the configurations that steer this service.
const STEERING_GROUP: &str = "DEFAULT_GROUP";
/// The beginning of their data ids. Their contents always stay in memory.
const STEERING_PREFIX: &str = "com.alibaba.nacos.meta";
/// Maximum length of the part that is read of them, bytes. Every publication and every poll reads one.
const STEERING_BYTES_MAX: usize = 16 * 1024;

/// Maximum number of changed names that are kept for [`Cache::changed_in`].
const FOLLOWED_MAX: usize = 100_000;

/// The answer of [`Cache::changed_in`].
#[derive(Debug)]
pub struct Followed {
    /// The configurations that were created, changed or removed.
    pub keys: HashSet<ConfigKey>,
    /// Whether these are all that exist, in place of the changes.
    pub is_all: bool,
}

fn is_in(groups: &[&str], key: &ConfigKey) -> bool {
    groups.contains(&key.escaped_group())
}

/// The configurations.
#[derive(Debug)]
pub struct Cache {
    state: RwLock<State>,
    content_bytes_max: usize,
    /// Counts the configurations that were created or removed.
    names: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct State {
    items: IndexMap<ConfigKey, Arc<Item>>,
    content_bytes: usize,
    /// The position of the item that last gave up its contents.
    evicted: usize,
    /// The groups that are followed, and their changes.
    followed: Option<(&'static [&'static str], HashSet<ConfigKey>)>,
}

impl State {
    /// Drops contents until they take at most so many bytes. Returns false if that is impossible.
    fn shrink_to(&mut self, bytes: usize) -> bool {
        for _ in 0..self.items.len() {
            if self.content_bytes <= bytes {
                break;
            }
            self.evicted = (self.evicted + 1) % self.items.len();
            if let Some((key, item)) = self.items.get_index_mut(self.evicted)
                && item.content_bytes() > 0
                && !key.as_str().starts_with(STEERING_PREFIX)
            {
                self.content_bytes -= item.content_bytes();
                Arc::make_mut(item).releases_mut().for_each(|release| release.content = None);
            }
        }
        self.content_bytes <= bytes
    }
}

impl Cache {
    /// An empty cache that holds contents of at most so many bytes.
    pub fn new(content_bytes_max: usize) -> Self {
        Cache { state: RwLock::default(), content_bytes_max, names: watch::Sender::default() }
    }

    /// One configuration.
    pub fn get(&self, key: &ConfigKey) -> Option<Arc<Item>> {
        self.state.read().items.get(key).cloned()
    }

    /// The content of a configuration that steers this service. Each use reads it again, so a change applies at once.
    pub(crate) fn steering(&self, data_id: &str) -> String {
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
        self.state.read().items.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All names.
    pub fn keys(&self) -> Vec<ConfigKey> {
        self.state.read().items.keys().cloned().collect()
    }

    /// The namespaces that have configurations.
    pub fn tenants(&self) -> Vec<String> {
        let state = self.state.read();
        let mut seen = std::collections::HashSet::new();
        let examples = state.items.keys().filter(|key| seen.insert(key.escaped_tenant()));
        examples.map(ConfigKey::parts).map(|[.., tenant]| tenant).collect()
    }

    /// Whether it has the published content of every configuration.
    pub fn has_all_contents(&self) -> bool {
        self.state.read().items.values().filter_map(|item| item.formal.as_ref()).all(|it| it.content.is_some())
    }

    /// Whether reading the contents of a configuration is worth it before a client asks for them.
    pub(super) fn has_room_for(&self, key: &ConfigKey) -> bool {
        let state = self.state.read();
        state.content_bytes < self.content_bytes_max - self.content_bytes_max / 16
            || key.as_str().starts_with(STEERING_PREFIX)
            || state.items.get(key).is_some_and(|item| item.content_bytes() > 0)
    }

    /// Changes whenever a configuration is created or removed.
    pub fn names_revision(&self) -> watch::Receiver<u64> {
        self.names.subscribe()
    }

    /// What has changed in some groups since the last call. There can be only one caller.
    pub fn changed_in(&self, groups: &'static [&'static str]) -> Followed {
        let mut state = self.state.write();
        match state.followed.replace((groups, HashSet::new())) {
            Some((_, keys)) => Followed { keys, is_all: false },
            None => {
                Followed { keys: state.items.keys().filter(|key| is_in(groups, key)).cloned().collect(), is_all: true }
            }
        }
    }

    /// Replaces the versions in memory by those of the database. Returns the clients that the difference concerns.
    pub fn put(&self, key: &ConfigKey, mut next: Item) -> Option<Concerned> {
        let mut state = self.state.write();
        if key.as_str().starts_with(STEERING_PREFIX) {
            state.shrink_to(self.content_bytes_max.saturating_sub(next.content_bytes()));
        }
        let State { items, content_bytes, followed, .. } = &mut *state;
        if let Some((_, keys)) = followed.as_mut().filter(|(groups, _)| is_in(groups, key)) {
            keys.insert(key.clone());
        }
        followed.take_if(|(_, keys)| keys.len() > FOLLOWED_MAX);
        let before = items.get(key).cloned().unwrap_or_default();
        let mut total = *content_bytes - before.content_bytes();
        for release in next.releases_mut() {
            let bytes = release.content.as_ref().map_or(0, Bytes::len);
            match total + bytes <= self.content_bytes_max {
                true => total += bytes,
                false => release.content = None,
            }
        }
        *content_bytes = total;
        let concerned = before.concerned(&next);
        if before.is_empty() != next.is_empty() {
            self.names.send_modify(|count| *count += 1);
        }
        match next.is_empty() {
            true => drop(items.swap_remove(key)),
            false => drop(items.insert(key.clone(), Arc::new(next))),
        }
        concerned
    }

    /// Keeps the contents that a client has read, as far as they are those of the versions in memory.
    pub(super) fn fill(&self, key: &ConfigKey, read: &Item) {
        let (mut state, bytes) = (self.state.write(), read.content_bytes());
        let is_current =
            state.items.get(key).is_some_and(|known| known.releases().any(|it| read.content_of(it).is_some()));
        if !is_current || !self.content_bytes_max.checked_sub(bytes).is_some_and(|others| state.shrink_to(others)) {
            return;
        }
        let State { items, content_bytes, .. } = &mut *state;
        let Some(known) = items.get_mut(key).map(Arc::make_mut) else { return };
        for release in known.releases_mut().filter(|release| release.content.is_none()) {
            let fits = |content: &Bytes| *content_bytes + content.len() <= self.content_bytes_max;
            release.content = read.content_of(release).filter(fits);
            *content_bytes += release.content.as_ref().map_or(0, Bytes::len);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::labels::Labels;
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
        assert_eq!(
            (known.md5_for("y", &Labels::default()), known.md5_for("x", &Labels::default())),
            (&*md5(b"2"), &*md5(b"1"))
        );
        let tagged = Item { tags: [("t".to_owned(), release("3"))].into(), ..item("1") };
        assert_eq!(cache.put(&key, tagged.clone()), Some(Concerned::All));
        assert_eq!(
            (
                tagged.md5_for("x", &Labels::default().with_tag("t")),
                tagged.md5_for("x", &Labels::default().with_tag("u"))
            ),
            (&*md5(b"3"), &*md5(b"1"))
        );
        assert_eq!(cache.put(&key, Item::default()), Some(Concerned::All));
        assert!(cache.is_empty() && Item::default().md5_for("x", &Labels::default()).is_empty());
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
        assert_eq!(cache.state.read().content_bytes, 7);
    }

    #[test]
    fn a_content_that_is_read_takes_the_room_of_others_but_never_replaces_a_newer_one() {
        let item = |content: &str| {
            let (md5, content) = (content.into(), Some(content.to_owned().into()));
            let release = crate::releases::Release { md5, content, modified_ms: 0, data_key: None };
            Item { formal: Some(release), ..Item::default() }
        };
        let cache = Cache::new(10);
        let keys = ["a", "b", "com.alibaba.nacos.metadata.x"].map(|name| ConfigKey::new(name, STEERING_GROUP, ""));
        let kept = || keys.each_ref().map(|key| cache.get(key).unwrap().content_bytes());
        for (key, content) in keys.iter().zip(["aaaaaa", "bbbbbb", "xx"]) {
            cache.put(key, item(content));
        }
        assert_eq!(kept(), [6, 0, 2]);
        cache.fill(&keys[1], &item("former"));
        assert_eq!(kept(), [6, 0, 2]);
        cache.fill(&keys[1], &item("bbbbbb"));
        assert_eq!(kept(), [0, 6, 2]);
        assert!(!cache.has_all_contents());
        cache.put(&keys[0], Item::default());
        assert!(cache.has_all_contents());
    }
}
