//! Pages of configurations from the cache. It follows the embedded database at once, and a database server only within a second.

use tandem_database::page::Page;

use super::Configs;
use super::releases::{Item, Release};
use super::store::names::Named;
use super::store::search::{Listed, Search, Summary};

/// Larger pages are read from the database, which limits their size and has threads for long work.
const ENTRIES_MAX: usize = 500;
const CONTENT_BYTES_MAX: usize = 1 << 20;

impl Configs {
    /// `None` if only the database has this page.
    pub(crate) fn listed_from_cache(&self, page: Page<&Named>, search: Search<'_>) -> Option<Page<Listed>> {
        let mut room = CONTENT_BYTES_MAX;
        self.entries(page, |(id, key), item, formal| {
            let (content, [data_id, group, tenant]) = (formal.content.as_ref()?, key.parts());
            room = room.checked_sub(content.len())?;
            Some(Listed {
                id: id.to_string(),
                data_id,
                group,
                content: str::from_utf8(content).ok()?.to_owned(),
                md5: None,
                tenant,
                app_name: item.app_name.as_deref().map(str::to_owned),
                file_type: item.file_type.as_deref().filter(|_| search.shows_types()).map(str::to_owned),
                beta_ips: None,
                encrypted_data_key: String::new(),
            })
        })
    }

    /// The same without contents.
    pub(crate) fn summaries_from_cache(&self, page: Page<&Named>) -> Option<Page<Summary>> {
        self.entries(page, |(id, key), item, formal| {
            Some(Summary {
                id: *id,
                key: key.clone(),
                md5: Some(formal.md5.to_string()),
                file_type: item.file_type.as_deref().map(str::to_owned),
                app_name: item.app_name.as_deref().unwrap_or_default().to_owned(),
                modified_ms: formal.modified_ms,
            })
        })
    }

    fn entries<T>(
        &self,
        page: Page<&Named>,
        mut entry: impl FnMut(&Named, &Item, &Release) -> Option<T>,
    ) -> Option<Page<T>> {
        let Page { total_count, page_number, pages_available, page_items } = page;
        if self.is_shared() || page_items.len() > ENTRIES_MAX {
            return None;
        }
        let of_cache = |named: &Named| {
            let item = self.cache.get(&named.1)?;
            entry(named, &item, item.formal.as_ref()?)
        };
        let page_items = page_items.into_iter().map(of_cache).collect::<Option<_>>()?;
        Some(Page { total_count, page_number, pages_available, page_items })
    }
}
