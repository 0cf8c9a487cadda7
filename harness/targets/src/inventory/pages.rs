//! Reads lists that come in pages.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::Inventory;

/// Most entries of a list.
const LIST_MAX: usize = 5_000_000;

/// The names that the APIs give the entries of a page, and the length of the list.
const ENTRIES: [&str; 4] = ["pageItems", "serviceList", "list", "doms"];
const TOTALS: [&str; 2] = ["totalCount", "count"];

/// What the pages of a list had.
#[derive(Debug)]
pub struct Listed<T> {
    /// The distinct entries, sorted.
    pub entries: Vec<T>,
    path: String,
    /// The smallest length that a page has stated.
    total: usize,
}

impl<T> Default for Listed<T> {
    fn default() -> Self {
        Self { entries: Vec::new(), path: String::new(), total: 0 }
    }
}

impl<T> Listed<T> {
    /// The entries.
    ///
    /// # Errors
    /// When the node counts more.
    pub fn whole(self) -> Result<Vec<T>> {
        let Self { entries, path, total } = self;
        ensure!(entries.len() >= total, "{path} reports {total} entries, but lists {} distinct entries", entries.len());
        Ok(entries)
    }
}

impl Inventory {
    /// Reads a list by pages of this size, and keeps what `pick` makes of each entry. A list that changes meanwhile is read
    /// twice, because a removal moves an entry to a page that was read already. So is one whose pages overlap.
    pub async fn list<T: Ord>(
        &self,
        path: &str,
        query: &[(&str, &str)],
        page_size: usize,
        pick: impl Fn(&Value) -> T,
    ) -> Result<Listed<T>> {
        let mut distinct = BTreeSet::new();
        let mut totals = BTreeSet::new();
        for _ in 0..2 {
            let mut count = 0;
            for number in 1.. {
                let (page, total) = self.page(path, query, number, page_size).await?;
                distinct.extend(page.iter().map(&pick));
                totals.insert(total);
                count += page.len();
                ensure!(count <= LIST_MAX, "{path} has more than {LIST_MAX} entries");
                if count >= total || page.is_empty() {
                    break;
                }
            }
            if totals.len() == 1 && totals.first() <= Some(&distinct.len()) {
                break;
            }
        }
        let total = totals.first().copied().unwrap_or_default();
        Ok(Listed { entries: distinct.into_iter().collect(), path: path.to_owned(), total })
    }

    /// The entries of a page, counted from 1, and the length of the whole list.
    pub(super) async fn page(
        &self,
        path: &str,
        query: &[(&str, &str)],
        number: usize,
        size: usize,
    ) -> Result<(Vec<Value>, usize)> {
        let paging = [("pageNo", &*number.to_string()), ("pageSize", &size.to_string())];
        let mut page = self.get(path, &[query, &paging].concat()).await?;
        let total = TOTALS.iter().find_map(|name| page[name].as_u64());
        let total = total.with_context(|| format!("{path} does not respond with a list"))?;
        let entries = ENTRIES.iter().find_map(|name| page.get_mut(name)?.as_array_mut().map(std::mem::take));
        Ok((entries.unwrap_or_default(), total as usize))
    }
}
