//! Finds summaries by the names in them. Every client polls its MCP servers by name, so that must not reach the database.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use serde::Deserialize;
use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_config::cache::{Cache, Followed};
use tandem_config::key::ConfigKey;
use tandem_database::page::Page;
use tokio::sync::Mutex;

use crate::documents::{self, Document};
use crate::error::{INVALID, Result};
use crate::{Registries, agent, library, mcp};

/// Maximum bytes of the summaries on a page.
const PAGE_BYTES_MAX: usize = 32 << 20;

/// The summaries among the configurations of a node. It follows them when it is used.
#[derive(Debug, Default)]
pub(crate) struct NameIndex(Mutex<Summaries>);

/// By namespace and group.
type Summaries = HashMap<[String; 2], Names>;

/// The summaries of one registry in one namespace.
#[derive(Debug, Default)]
struct Names {
    by_key: HashMap<ConfigKey, Arc<str>>,
    by_name: BTreeSet<(Arc<str>, ConfigKey)>,
    /// Those that have changed since they were read.
    unread: BTreeSet<ConfigKey>,
}

impl Names {
    /// Notes the name in a summary. It is empty if there is no such summary.
    fn set(&mut self, key: ConfigKey, name: Arc<str>) {
        self.unread.remove(&key);
        if let Some(former) = self.by_key.remove(&key) {
            self.by_name.remove(&(former, key.clone()));
        }
        if !name.is_empty() {
            self.by_name.insert((Arc::clone(&name), key.clone()));
            self.by_key.insert(key, name);
        }
    }
}

fn follow(summaries: &mut Summaries, cache: &Cache) {
    let Followed { keys, is_all } =
        cache.changed_in(&[mcp::Summary::GROUP, agent::Summary::GROUP, library::Entry::GROUP]);
    if is_all {
        summaries.clear();
    }
    for key in keys {
        let [_, group, tenant] = key.parts();
        let names = summaries.entry([tenant, group]).or_default();
        if cache.get(&key).is_some() {
            names.unread.insert(key);
        } else {
            names.set(key, Arc::default());
        }
    }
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
    ignores_case: bool,
    page: i32,
    size: i32,
}

impl<'a> Listing<'a> {
    /// The entries with this name, or all if it is empty. With `is_part`, it is a part of their names in which a star stands for
    /// any text. Pages count from 1.
    pub fn new(name: &'a str, is_part: bool, page: i32, size: i32) -> Self {
        Listing { name, is_part: is_part || name.is_empty(), ignores_case: false, page, size }
    }

    /// The entries with this part in their names, in any case.
    pub fn of_part_in_any_case(part: &'a str, page: i32, size: i32) -> Self {
        Listing { ignores_case: true, ..Listing::new(part, true, page, size) }
    }
}

impl Registries<'_> {
    /// Whether another namespace has a summary with this data id.
    pub(crate) async fn exists_elsewhere<T: Document>(self, data_id: &str) -> bool {
        let (mut summaries, cache) = (self.names.0.lock().await, &self.configs.cache);
        follow(&mut summaries, cache);
        let mut others = summaries.keys().filter(|[tenant, _]| tenant != self.tenant);
        others.any(|[tenant, _]| cache.get(&ConfigKey::new(data_id, T::GROUP, tenant)).is_some())
    }

    /// Looks at the summaries of a registry by their names.
    async fn with_names<T: Document, R: Default>(
        self,
        look: impl FnOnce(&BTreeSet<(Arc<str>, ConfigKey)>) -> R,
    ) -> Result<R> {
        let mut summaries = self.names.0.lock().await;
        follow(&mut summaries, &self.configs.cache);
        let Some(names) = summaries.get_mut(&[self.tenant, T::GROUP].map(str::to_owned)) else {
            return Ok(R::default());
        };
        while let Some(key) = names.unread.first().cloned() {
            let content = self.content(&key).await?;
            let named: Named =
                content.and_then(|(content, _)| serde_json::from_slice(&content).ok()).unwrap_or_default();
            names.set(key, named.name.into());
        }
        Ok(look(&names.by_name))
    }

    /// The summary with this name.
    pub(crate) async fn named<T: Document>(self, name: &str) -> Result<Option<ConfigKey>> {
        let least = (Arc::from(name), ConfigKey::of_text(""));
        self.with_names::<T, _>(|all| {
            all.range(least..).next().filter(|(known, _)| **known == *name).map(|(_, key)| key.clone())
        })
        .await
    }

    /// The summaries with wanted names, in the order of those names.
    pub(crate) async fn all_named<T: Document>(self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<ConfigKey>> {
        self.with_names::<T, _>(|all| {
            all.iter().filter(|(name, _)| is_wanted(name)).map(|(_, key)| key.clone()).collect()
        })
        .await
    }

    /// A page of the summaries that the user may read.
    pub(crate) async fn list<T: Document, R>(self, listing: Listing<'_>, row: impl Fn(T) -> R) -> Result<Page<R>> {
        self.page_of(self.listed::<T>(listing).await?, listing, row).await
    }

    /// The summaries on all pages of a list.
    pub(crate) async fn listed<T: Document>(
        self,
        Listing { name, is_part, ignores_case, .. }: Listing<'_>,
    ) -> Result<Vec<ConfigKey>> {
        self.user.map_or(Ok(()), |user| user.check_some(ResourceKind::Ai, Some(self.tenant), Action::Read))?;
        let folded = |text: &str| if ignores_case { text.to_lowercase() } else { text.to_owned() };
        let pattern = format!("*{}*", folded(name));
        let is_wanted = |known: &str| {
            (known == name || is_part && resource::is_match(&pattern, &folded(known)))
                && self.user.is_none_or(|user| user.may(&resource::of_ai(self.tenant, known), Action::Read))
        };
        self.all_named::<T>(is_wanted).await
    }

    /// A page of these summaries. Each becomes a row at once, because it can take many times its bytes.
    pub(crate) async fn page_of<T: Document, R>(
        self,
        all: Vec<ConfigKey>,
        Listing { page, size, .. }: Listing<'_>,
        row: impl Fn(T) -> R,
    ) -> Result<Page<R>> {
        let Page { total_count, page_number, pages_available, page_items: keys } = Page::of(all, page, size);
        let (_turn, mut page_items, mut bytes) = (self.configs.lists.acquire().await, Vec::new(), 0);
        for key in &keys {
            let Some((content, _)) = self.content(key).await? else { continue };
            bytes += content.len();
            if bytes > PAGE_BYTES_MAX {
                return Err(INVALID.because(format!(
                    "a page may have at most {} MiB: use a smaller page size",
                    PAGE_BYTES_MAX >> 20
                )));
            }
            // One damaged summary must not hide the others.
            page_items.extend(documents::parsed(key, &content).ok().map(&row));
        }
        Ok(Page { total_count, page_number, pages_available, page_items })
    }
}
