//! Searches by data id and group in memory, so that a page costs only its entries. The names are those of the embedded database:
//! at a server, other nodes change them unannounced.

use std::sync::Arc;

use tandem_common::memo::Memo;
use tandem_common::name_index::{self, NameIndex, Pattern};
use tandem_database::DatabaseError;

use super::Store;
use super::search::Search;
use crate::key::ConfigKey;

/// The namespaces whose names are kept. Each configuration takes about 200 bytes.
pub(super) const INDEXES_KEPT: usize = 32;

/// The id and the name of a configuration.
pub(crate) type Named = (i64, ConfigKey);

pub(super) type Indexes = Memo<Selection, Arc<NameIndex<Named>>>;

/// The configurations in an index, and their order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Selection {
    tenant: String,
    hides_library: bool,
    is_by_name: bool,
}

impl Store {
    /// All that a search finds. `None` if only the database can tell.
    pub(crate) async fn find_in_memory(
        &self,
        search: Search<'_>,
        is_by_name: bool,
    ) -> Result<Option<Arc<[Named]>>, DatabaseError> {
        let Some((revision, patterns)) = self.database.names_revision().zip(search.patterns()) else { return Ok(None) };
        let Search { tenant, hides_library, .. } = search;
        let key = Selection { tenant: tenant.to_owned(), hides_library, is_by_name };
        if let Some(index) = self.indexes.get(revision, &key) {
            return Ok(Some(index.find(&patterns)));
        }
        let all = self.query_keys(Search { tenant, hides_library, ..Search::default() }, is_by_name).await?;
        let index = NameIndex::new(all.into_iter().map(|(id, key)| {
            let [data_id, group, _] = key.parts();
            ((id, key), data_id, group)
        }));
        Ok(Some(self.indexes.keep(revision, key, Arc::new(index)).find(&patterns)))
    }
}

impl Search<'_> {
    /// The patterns for data id and group, with the wildcards of `LIKE`. `None` if it asks for more than names.
    fn patterns(self) -> Option<name_index::Search> {
        let pattern = |text: &str| match (text.trim().is_empty(), self.is_blur) {
            (true, _) => Pattern::any(),
            (false, true) => Pattern::new(text, &['*', '%'], &['_']),
            (false, false) => Pattern::new(text, &[], &[]),
        };
        let others = [self.app_name, self.config_tags, self.content, self.types];
        let is_by_names = others.iter().all(|text| text.trim().is_empty());
        is_by_names.then(|| name_index::Search { name: pattern(self.data_id), group: pattern(self.group) })
    }
}
