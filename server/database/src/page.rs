//! Lists by pages, as official nodes send them.

use serde::Serialize;

use super::{Database, DatabaseError, Row, Statement};

/// A page of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Page<T> {
    /// Entries of the whole list.
    pub total_count: i64,
    /// Number of this page, from 1.
    pub page_number: i32,
    /// Pages of the whole list.
    pub pages_available: i64,
    /// Entries of this page.
    pub page_items: Vec<T>,
}

impl<T> Page<T> {
    /// A page of a list in memory; pages count from 1.
    pub fn of(all: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>, page: i32, size: i32) -> Self {
        let all = all.into_iter();
        let (count, size) = (all.len(), size.max(1).unsigned_abs() as usize);
        let before = (page.max(1).unsigned_abs() as usize - 1).saturating_mul(size);
        let page_items = all.skip(before).take(size).collect();
        Page { total_count: count as i64, page_number: page, pages_available: count.div_ceil(size) as i64, page_items }
    }

    /// The same page with other entries.
    pub fn map<U>(self, entry: impl FnMut(T) -> U) -> Page<U> {
        let Page { total_count, page_number, pages_available, page_items } = self;
        Page { total_count, page_number, pages_available, page_items: page_items.into_iter().map(entry).collect() }
    }
}

impl Database {
    /// A page of the rows that `rows` selects. `count` selects their number as `total`. A page behind the last one is
    /// empty.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn page<T>(
        &self,
        count: Statement,
        rows: Statement,
        page: i32,
        size: i32,
        read: impl Fn(&Row) -> Result<T, DatabaseError>,
    ) -> Result<Page<T>, DatabaseError> {
        let counted = self.query(count).await?;
        let total_count = counted.first().map_or(Ok(0), |row| row.integer("total"))?;
        let size = i64::from(size.max(1));
        let pages_available = (total_count + size - 1) / size;
        let mut page_items = Vec::new();
        if i64::from(page) <= pages_available {
            let rows = rows.and(" LIMIT ? OFFSET ?").bind(size).bind((i64::from(page) - 1) * size);
            for row in &self.query(rows).await? {
                page_items.push(read(row)?);
            }
        }
        Ok(Page { total_count, page_number: page, pages_available, page_items })
    }
}
