//! The patterns of fuzzy watches, and the names that they match (compat/spec/grpc.md §7). Clients with the same pattern
//! share one search.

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

/// What a pattern is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum WatchKind {
    Services,
    Configs,
}

/// `namespace>>group>>name`, where `*` in group and name stands for any text.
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
        let mut parts = Some(text).filter(|text| text.len() <= PATTERN_BYTES_MAX)?.splitn(3, ">>").map(str::to_owned);
        Some(WatchPattern { kind, namespace: parts.next()?, group: parts.next()?, name: parts.next()? })
    }

    /// The name that a permission must match. Only a star of the permission matches a star in it.
    pub(crate) fn resource(&self) -> String {
        match self.kind {
            WatchKind::Services => resource::of_service(&self.namespace, &self.group, &self.name),
            WatchKind::Configs => resource::of_config(&self.namespace, &self.group, &self.name),
        }
    }

    fn search(&self, node: &Node) -> MatchedKeys {
        let WatchPattern { kind, namespace, .. } = self;
        let is_meant =
            |group: &str, name: &str| resource::is_match(&self.group, group) && resource::is_match(&self.name, name);
        let mut found: Vec<Arc<str>> = Vec::new();
        match kind {
            WatchKind::Services => {
                let services = node.naming.read().namespace(namespace).unwrap_or_default();
                let names = services.iter().map(|service| &service.id().name);
                let names =
                    names.filter(|name| validate::split_group(name).is_some_and(|(group, name)| is_meant(group, name)));
                found.extend(names.map(|name| format!("{namespace}@@{name}").into()));
            }
            WatchKind::Configs => {
                let keys = node.configs.get().map(|configs| configs.cache.keys()).unwrap_or_default();
                for [data_id, group, tenant] in keys.iter().map(ConfigKey::parts) {
                    // Clients of all users share the result, so it has nothing that only administrators may read.
                    if tenant == resource::namespace(namespace)
                        && is_meant(&group, &data_id)
                        && !is_library_group(&group)
                    {
                        found.push(ConfigKey::new(&data_id, &group, namespace).as_str().into());
                    }
                }
            }
        }
        found.sort_unstable();
        found.into_iter().take(MATCHES_MAX).collect()
    }
}

/// The patterns that clients watch.
#[derive(Debug, Default)]
pub(crate) struct WatchPatterns(Mutex<HashMap<WatchPattern, Weak<SharedSearch>>>);

/// The result of the last search for a pattern.
#[derive(Debug)]
pub(crate) struct SharedSearch {
    pattern: WatchPattern,
    /// With the revision of the names at that time.
    last: Mutex<Option<(u64, Arc<MatchedKeys>)>>,
}

impl WatchPatterns {
    /// `None` if there are too many other patterns.
    pub(crate) fn matches(&self, pattern: &WatchPattern) -> Option<Arc<SharedSearch>> {
        let mut known = self.0.lock();
        known.retain(|_, matches| matches.strong_count() > 0);
        if let Some(matches) = known.get(pattern).and_then(Weak::upgrade) {
            return Some(matches);
        }
        let matches = Arc::new(SharedSearch { pattern: pattern.clone(), last: Mutex::default() });
        (known.len() < PATTERNS_MAX).then(|| known.insert(pattern.clone(), Arc::downgrade(&matches)))?;
        Some(matches)
    }
}

impl SharedSearch {
    /// The keys that match now. Marks the revision as seen.
    pub(crate) fn now(&self, node: &Node, revision: &mut watch::Receiver<u64>) -> Arc<MatchedKeys> {
        let revision = *revision.borrow_and_update();
        let mut last = self.last.lock();
        match &*last {
            Some((searched, keys)) if *searched >= revision => Arc::clone(keys),
            _ => Arc::clone(&last.insert((revision, Arc::new(self.pattern.search(node)))).1),
        }
    }
}
