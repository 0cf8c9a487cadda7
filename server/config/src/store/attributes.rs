//! Type, description and tags of a former version: the column `ext_info`, which the history has from Nacos 2.5 on. The official
//! console publishes them again in a rollback, which would otherwise clear them.

use std::sync::Arc;

use indexmap::IndexMap;
use tandem_common::java;
use tandem_database::{DatabaseError, sql};

use super::history::Change;
use super::write::{Formal, Source};
use super::{KEY, Store, of_key};
use crate::key::ConfigKey;

const USER: &str = "src_user";
const TAGS: &str = "config_tags";
/// The columns of `config_info` that an entry keeps, under the same names.
const COLUMNS: [&str; 6] = ["type", "effect", USER, "c_desc", "c_use", "c_schema"];

type Attributes = IndexMap<&'static str, Option<Arc<str>>>;

fn json(mut attributes: Attributes) -> Option<String> {
    attributes.retain(|_, text| text.as_deref().is_some_and(|text| !java::is_blank(text)));
    serde_json::to_string(&attributes).ok()
}

impl Store {
    /// The `extInfo` of a history entry, as JSON. An entry without one gets the attributes of the present version, so that a
    /// rollback keeps those.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn attributes_of(&self, change: &Change) -> Result<Option<String>, DatabaseError> {
        if self.layout().has_gray_entries() {
            let entry = sql("SELECT ext_info FROM his_config_info WHERE nid = ? AND ext_info <> ''");
            if let Some(row) = self.database.query(entry.bind(change.id.parse().unwrap_or(i64::MAX))).await?.first() {
                return Ok(Some(row.text("ext_info")?.to_string()));
            }
        }
        let mut present = self.present_attributes(&self.stored(&change.key()).await?).await?;
        present.shift_remove(USER);
        Ok(json(present))
    }

    /// The `ext_info` for a row that is about to change. `None` if the history has no such column. As at official nodes, it
    /// is read before the transaction.
    pub(super) async fn attributes_before(&self, stored: &ConfigKey) -> Result<Option<String>, DatabaseError> {
        Ok(if self.layout().has_gray_entries() { json(self.present_attributes(stored).await?) } else { None })
    }

    /// The `ext_info` for a new row. `None` if the history has no such column.
    pub(super) fn first_attributes(&self, formal: &Formal, source: &Source) -> Option<String> {
        let texts = [&formal.file_type, &formal.effect, &source.user, &formal.desc, &formal.usage, &formal.schema];
        let named = COLUMNS.into_iter().zip(texts).chain([(TAGS, &formal.config_tags)]);
        let attributes = named.map(|(name, text)| (name, text.as_deref().map(Arc::from)));
        self.layout().has_gray_entries().then(|| json(attributes.collect()))?
    }

    async fn present_attributes(&self, stored: &ConfigKey) -> Result<Attributes, DatabaseError> {
        let columns = COLUMNS.join(", ");
        let text = format!(
            "SELECT {columns}, tag_name FROM (SELECT id, {columns} FROM config_info WHERE {KEY}) config \
             LEFT JOIN config_tags_relation tag ON tag.id = config.id ORDER BY tag.nid"
        );
        let rows = self.database.query(of_key(sql(text), stored)).await?;
        let Some(row) = rows.first() else { return Ok(Attributes::new()) };
        let tags = rows.iter().filter_map(|row| row.optional("tag_name").transpose()).collect::<Result<Vec<_>, _>>()?;
        let mut attributes = COLUMNS
            .into_iter()
            .map(|name| Ok((name, row.optional(name)?)))
            .collect::<Result<Attributes, DatabaseError>>()?;
        // The official order has the tags after the type.
        attributes.shift_insert(1, TAGS, Some(tags.join(",").into()));
        Ok(attributes)
    }
}
