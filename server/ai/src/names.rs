//! Finds summaries by the names in them. Every client polls its MCP servers by name, so that must not reach the database.

use std::collections::HashMap;
use std::sync::Arc;

use serde::Deserialize;
use tandem_auth::resource::{self, Action, Kind};
use tandem_config::cache::Cache;
use tandem_config::key::ConfigKey;
use tandem_database::page::Page;
use tokio::sync::Mutex;

use crate::documents::{self, Document};
use crate::error::{INVALID, Result};
use crate::{Registries, agent, json, mcp};

/// Maximum bytes of the summaries on a page.
const PAGE_BYTES_MAX: usize = 32 << 20;

/// The summaries among the configurations of a node. It follows them when it is used.
#[derive(Debug, Default)]
pub struct NameIndex(Mutex<Summaries>);

#[derive(Debug, Default)]
struct Summaries {
    /// The revision of the names of all configurations at which they were collected.
    revision: Option<u64>,
    /// By namespace and group.
    entries: HashMap<[String; 2], Vec<Entry>>,
}

impl Summaries {
    fn follow(&mut self, cache: &Cache) {
        let revision = Some(*cache.names_revision().borrow());
        if self.revision != revision {
            *self = Summaries { revision, entries: collect(cache.keys()) };
        }
    }
}

#[derive(Debug)]
struct Entry {
    key: ConfigKey,
    /// Of the content that had this name.
    md5: Option<Arc<str>>,
    /// Empty if the content is no summary.
    name: Arc<str>,
}

#[derive(Default, Deserialize)]
struct Named {
    name: String,
}

/// A page of a list that a request asks for.
#[derive(Debug, Clone, Copy)]
pub struct Listing<'a> {
    name: &'a str,
    is_part: bool,
    page: i32,
    size: i32,
}

impl<'a> Listing<'a> {
    /// The entries with this name, or all if it is empty. With `is_part`, it is a part of their names in which a star stands for
    /// any text. Pages count from 1.
    pub fn new(name: &'a str, is_part: bool, page: i32, size: i32) -> Self {
        Listing { name, is_part: is_part || name.is_empty(), page, size }
    }
}

fn collect(keys: Vec<ConfigKey>) -> HashMap<[String; 2], Vec<Entry>> {
    let mut entries = HashMap::<_, Vec<_>>::new();
    let is_summary =
        |key: &ConfigKey| matches!(key.as_str().split('+').nth(1), Some(mcp::Summary::GROUP | agent::Summary::GROUP));
    for key in keys.into_iter().filter(is_summary) {
        let [_, group, tenant] = key.parts();
        entries.entry([tenant, group]).or_default().push(Entry { key, md5: None, name: Arc::default() });
    }
    entries
}

impl Registries<'_> {
    /// Whether another namespace has a summary with this data id.
    pub(crate) async fn exists_elsewhere<T: Document>(self, data_id: &str) -> bool {
        let (mut summaries, cache) = (self.names.0.lock().await, &self.configs.cache);
        summaries.follow(cache);
        let mut others = summaries.entries.keys().filter(|[tenant, _]| tenant != self.tenant);
        others.any(|[tenant, _]| cache.get(&ConfigKey::new(data_id, T::GROUP, tenant)).is_some())
    }

    /// The summaries of a registry with wanted names, in the order of those names.
    pub(crate) async fn named<T: Document>(self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<ConfigKey>> {
        let (mut summaries, cache) = (self.names.0.lock().await, &self.configs.cache);
        summaries.follow(cache);
        let mut found = Vec::new();
        for entry in summaries.entries.get_mut(&[self.tenant, T::GROUP].map(str::to_owned)).into_iter().flatten() {
            if cache.get(&entry.key).and_then(|item| Some(Arc::clone(&item.formal.as_ref()?.md5))) != entry.md5 {
                let (content, md5) = self.content(&entry.key).await?.unzip();
                let named: Named = content.and_then(|content| json::parse(&content).ok()).unwrap_or_default();
                (entry.md5, entry.name) = (md5, named.name.into());
            }
            if !entry.name.is_empty() && is_wanted(&entry.name) {
                found.push((Arc::clone(&entry.name), entry.key.clone()));
            }
        }
        found.sort();
        Ok(found.into_iter().map(|(_, key)| key).collect())
    }

    /// A page of the summaries that the user may read.
    pub(crate) async fn list<T: Document>(self, Listing { name, is_part, page, size }: Listing<'_>) -> Result<Page<T>> {
        self.user.map_or(Ok(()), |user| user.check_some(Kind::Ai, Some(self.tenant), Action::Read))?;
        let pattern = format!("*{name}*");
        let is_wanted = |known: &str| {
            (known == name || is_part && resource::is_match(&pattern, known))
                && self.user.is_none_or(|user| user.may(&resource::of_ai(self.tenant, known), Action::Read))
        };
        let Page { total_count, page_number, pages_available, page_items: keys } =
            Page::of(self.named::<T>(is_wanted).await?, page, size);
        let (_turn, mut page_items, mut bytes) = (self.configs.lists.acquire().await, Vec::new(), 0);
        for key in &keys {
            let Some((content, _)) = self.content(key).await? else { continue };
            bytes += content.len();
            if bytes > PAGE_BYTES_MAX {
                return Err(INVALID.because(format!("a page has at most {} MiB: ask for less", PAGE_BYTES_MAX >> 20)));
            }
            // One damaged summary must not hide the others.
            page_items.extend(documents::parsed(key, &content).ok());
        }
        Ok(Page { total_count, page_number, pages_available, page_items })
    }
}
