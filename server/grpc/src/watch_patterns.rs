//! The patterns of fuzzy watches, and the search for the names that they match (compat/spec/grpc.md §7).
//!
//! With a fuzzy watch, a client of Nacos 3 learns which services or configurations exist under a pattern. All clients that watch
//! the same pattern share one search.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tandem_auth::resource;
use tandem_config::key::ConfigKey;
use tandem_config::permitted::is_library_group;
use tandem_naming::model::validate;
use tandem_node::Node;
use tokio::sync::watch;

/// Maximum number of different patterns at a node. Nacos 3 allows 20 of each kind.
const PATTERNS_MAX: usize = 200;
/// Maximum length of a pattern, bytes.
const PATTERN_BYTES_MAX: usize = 2048;
/// Maximum number of names that a pattern matches. Nacos 3 allows 500.
pub(crate) const MATCHES_MAX: usize = 10_000;

/// Whether a pattern matches services or configurations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum WatchKind {
    Services,
    Configs,
}

/// A pattern of the form `namespace>>group>>name`, where `*` in group and name stands for any text.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct WatchPattern {
    pub(crate) kind: WatchKind,
    namespace: String,
    group: String,
    name: String,
}

/// Keys of services or configurations, as clients write them.
pub(crate) type MatchedKeys = BTreeSet<Arc<str>>;

impl WatchPattern {
    pub(crate) fn parse(kind: WatchKind, text: &str) -> Option<Self> {
        if text.len() > PATTERN_BYTES_MAX {
            return None;
        }
        let mut parts = text.splitn(3, ">>").map(str::to_owned);
        Some(WatchPattern { kind, namespace: parts.next()?, group: parts.next()?, name: parts.next()? })
    }

    /// Returns the resource that a user needs permission for. A star in it is covered only by a star in the permission.
    pub(crate) fn resource(&self) -> String {
        match self.kind {
            WatchKind::Services => resource::of_service(&self.namespace, &self.group, &self.name),
            WatchKind::Configs => resource::of_config(&self.namespace, &self.group, &self.name),
        }
    }

    fn matches(&self, group: &str, name: &str) -> bool {
        resource::is_match(&self.group, group) && resource::is_match(&self.name, name)
    }

    /// Returns the first [`MATCHES_MAX`] matching keys, in sorted order.
    fn search(&self, node: &Node) -> MatchedKeys {
        let mut found = match self.kind {
            WatchKind::Services => self.search_services(node),
            WatchKind::Configs => self.search_configs(node),
        };
        found.sort_unstable();
        found.into_iter().take(MATCHES_MAX).collect()
    }

    fn search_services(&self, node: &Node) -> Vec<Arc<str>> {
        let mut found = Vec::new();
        for service in node.naming.read().namespace(&self.namespace).unwrap_or_default().iter() {
            let grouped_name = &service.id().name;
            if validate::split_group(grouped_name).is_some_and(|(group, name)| self.matches(group, name)) {
                found.push(format!("{}@@{grouped_name}", self.namespace).into());
            }
        }
        found
    }

    fn search_configs(&self, node: &Node) -> Vec<Arc<str>> {
        let Some(configs) = node.configs.get() else { return Vec::new() };
        let mut found = Vec::new();
        for [data_id, group, tenant] in configs.cache.keys().iter().map(ConfigKey::parts) {
            // The clients of all users share the result, so it must not contain what only administrators may read.
            if is_library_group(&group) {
                continue;
            }
            if tenant == resource::namespace(&self.namespace) && self.matches(&group, &data_id) {
                found.push(ConfigKey::new(&data_id, &group, &self.namespace).as_str().into());
            }
        }
        found
    }
}

/// The patterns that the clients of this node watch. An entry lives as long as a client holds its search.
#[derive(Debug, Default)]
pub(crate) struct WatchPatterns(Mutex<HashMap<WatchPattern, Weak<SharedSearch>>>);

impl WatchPatterns {
    /// Returns the search for a pattern, or `None` if the pattern is new and the node has too many others.
    pub(crate) fn search_for(&self, pattern: &WatchPattern) -> Option<Arc<SharedSearch>> {
        let mut searches = self.0.lock();
        searches.retain(|_, search| search.strong_count() > 0);
        if let Some(search) = searches.get(pattern).and_then(Weak::upgrade) {
            return Some(search);
        }
        if searches.len() >= PATTERNS_MAX {
            return None;
        }
        let search = Arc::new(SharedSearch { pattern: pattern.clone(), cached: Mutex::default() });
        searches.insert(pattern.clone(), Arc::downgrade(&search));
        Some(search)
    }
}

/// The search for one pattern, which caches its last result.
#[derive(Debug)]
pub(crate) struct SharedSearch {
    pattern: WatchPattern,
    cached: Mutex<Option<SearchResult>>,
}

#[derive(Debug)]
struct SearchResult {
    /// The revision of the node's names when the search ran. It increases whenever a name is added or removed.
    revision: u64,
    keys: Arc<MatchedKeys>,
}

impl SharedSearch {
    /// Returns the keys that match now, and marks the present revision of the names as seen.
    pub(crate) fn refresh_keys(&self, node: &Node, revision: &mut watch::Receiver<u64>) -> Arc<MatchedKeys> {
        let revision = *revision.borrow_and_update();
        let mut cached = self.cached.lock();
        if let Some(result) = &*cached
            && result.revision >= revision
        {
            return Arc::clone(&result.keys);
        }
        let keys = Arc::new(self.pattern.search(node));
        *cached = Some(SearchResult { revision, keys: Arc::clone(&keys) });
        keys
    }
}
