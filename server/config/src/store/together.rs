//! Changes several configurations in one transaction, on the condition that none of them has changed since it was read.
//!
//! SQL has no portable way to abort a transaction. A condition that does not hold therefore inserts a row twice, which the unique
//! key refuses.

use std::sync::Arc;

use bytes::Bytes;
use tandem_database::{DatabaseError, Parameter, Statement, sql};

use super::write::{Formal, Source, WRITTEN, lock};
use super::{KEY, Store, of_key};
use crate::key::ConfigKey;
use crate::releases;

/// A change of one configuration among several.
#[derive(Debug, Clone)]
pub struct Edit {
    /// Its name.
    pub key: ConfigKey,
    /// The MD5 that it must have. `None` if it must not exist.
    pub present_md5: Option<Arc<str>>,
    /// Its next version. `None` removes it.
    pub next: Option<Formal>,
    /// A tag that no other configuration of its group and namespace may have.
    pub unique_tag: Option<String>,
    /// Its present content, if it is a list that grows with every change. The edit then stores no whole copy of it for long
    /// (`growing`).
    pub grows_from: Option<Bytes>,
}

impl Store {
    /// Makes all edits, or none if a condition does not hold. Returns which.
    pub(crate) async fn write_together(&self, edits: &[Edit], source: &Source) -> Result<bool, DatabaseError> {
        let (mut transaction, mut keys) = (Vec::new(), Vec::new());
        for Edit { key, present_md5, next, unique_tag, grows_from } in edits {
            let place = self.place(key).await?.own()?;
            let stored = &place.stored;
            transaction.extend(unique_tag.iter().flat_map(|tag| self.claim(stored, tag)));
            if let Some(md5) = present_md5 {
                transaction.push(lock(&format!("WHERE {KEY}"), &self.dating(source), |it| of_key(it, stored)));
                let has_changed = format!("NOT EXISTS (SELECT 1 FROM config_info WHERE {WRITTEN})");
                transaction.push(of_key(self.abort_if(stored, &has_changed), stored).bind(Arc::clone(md5)));
            }
            transaction.extend(match (present_md5, next) {
                (None, Some(next)) => self.creation(&place, next, source)?,
                (Some(_), Some(next)) => match grows_from {
                    Some(present) => self.change_of_growing(&place, present, next, source).await?,
                    None => self.change_at(&place, next, None, source).await?,
                },
                (Some(_), None) => self.removal(&place, source).await?.0,
                (None, None) => Vec::new(),
            });
            keys.push(place.key);
        }
        match self.write(&keys, transaction).await {
            Err(DatabaseError::Duplicate(_)) => Ok(false),
            written => written.map(|_| true),
        }
    }

    /// Waits until this node has every acknowledged write of these configurations.
    ///
    /// # Errors
    /// When nothing can be written.
    pub async fn catch_up(&self, keys: &[ConfigKey]) -> Result<(), DatabaseError> {
        self.write(keys, Vec::new()).await.map(drop)
    }

    /// The statements that fail if another configuration has this tag. The row that comes and goes makes claims of one tag wait
    /// for each other.
    fn claim(&self, stored: &ConfigKey, tag: &str) -> [Statement; 3] {
        let (turn, [data_id, group, tenant]) = (releases::md5(tag.as_bytes()), stored.parts());
        let wait = "INSERT INTO config_tags_relation (id, tag_name, tag_type, data_id, group_id, tenant_id) VALUES (0, ?, 'turn', '', '', '')";
        let is_taken = "EXISTS (SELECT 1 FROM config_tags_relation WHERE tenant_id = ? AND group_id = ? AND tag_name = ? AND data_id <> ?)";
        [
            sql(wait).bind(&turn),
            sql("DELETE FROM config_tags_relation WHERE id = 0 AND tag_name = ?").bind(&turn),
            self.abort_if(stored, is_taken).bind(tenant).bind(group).bind(tag).bind(data_id),
        ]
    }

    /// The statement that fails as a duplicate if a condition holds. The placeholders of the condition are left.
    fn abort_if(&self, stored: &ConfigKey, condition: &str) -> Statement {
        let (key_column, no_key, _) = self.key_column("config_info");
        let text = format!(
            "INSERT INTO config_info (data_id, group_id, tenant_id, content, gmt_create, gmt_modified{key_column}) \
             SELECT ?, ?, ?, '', ?, ?{no_key} FROM (SELECT 1 AS n UNION ALL SELECT 2) twice WHERE {condition}"
        );
        of_key(sql(text), stored).bind_all([SOME_TIME_MS; 2].map(Parameter::time))
    }
}

/// A time that every database can store.
const SOME_TIME_MS: i64 = 1_000_000_000_000;
