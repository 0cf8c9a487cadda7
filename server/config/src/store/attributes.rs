//! Type, description and tags of a former version. A rollback publishes them again.
//!
//! From Nacos 2.5 on, each entry of the history has them in the column `ext_info`. In other tables, a write that changes them adds a
//! row with the former ones, under a tenant that no client can have. They hold for all entries since the previous such row.

use std::sync::Arc;

use indexmap::IndexMap;
use tandem_database::{DatabaseError, Statement, sql};
use tandem_java as java;

use super::history::Change;
use super::write::{Formal, Source};
use super::{KEY, Store, of_key};
use crate::key::ConfigKey;

/// The `tenant_id` of the rows with attributes. Their `app_name` is the real one.
pub(super) const KEPT: &str = "(attributes)";
const USER: &str = "src_user";
const TAGS: &str = "config_tags";
/// The columns of `config_info` that an entry keeps, under the same names.
const COLUMNS: [&str; 6] = ["type", "effect", USER, "c_desc", "c_use", "c_schema"];

type Attributes = IndexMap<&'static str, Option<Arc<str>>>;

fn json(mut attributes: Attributes) -> Option<String> {
    attributes.retain(|_, text| text.as_deref().is_some_and(|text| !java::is_blank(text)));
    serde_json::to_string(&attributes).ok()
}

impl Formal {
    fn attributes<'a>(
        &'a self,
        user: &'a Option<String>,
    ) -> impl Iterator<Item = (&'static str, Option<Arc<str>>)> + 'a {
        let texts = [&self.file_type, &self.effect, user, &self.desc, &self.usage, &self.schema];
        let named = COLUMNS.into_iter().zip(texts).chain([(TAGS, &self.config_tags)]);
        named.map(|(name, text)| (name, text.as_deref().map(Arc::from)))
    }
}

impl Store {
    /// The `extInfo` of a history entry, as JSON. Without a stored one, the attributes have not changed since.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn attributes_of(&self, change: &Change) -> Result<Option<String>, DatabaseError> {
        if let Some(release) = &change.release {
            return Ok(Some(release.ext_info.clone()));
        }
        let nid = change.id.parse().unwrap_or(i64::MAX);
        let own = sql("SELECT ext_info AS attributes FROM his_config_info WHERE nid = ? AND ext_info <> ''").bind(nid);
        let kept = format!(
            "SELECT content AS attributes FROM his_config_info WHERE {KEY} AND COALESCE(app_name, '') = ? AND nid > ? ORDER BY nid LIMIT 1"
        );
        let kept = sql(kept).bind(&change.data_id).bind(&change.group).bind(KEPT).bind(&change.tenant).bind(nid);
        for query in self.layout().has_gray_entries().then_some(own).into_iter().chain([kept]) {
            if let Some(row) = self.database.query(query).await?.first() {
                return Ok(Some(row.text("attributes")?.to_string()));
            }
        }
        let mut present = self.present_attributes(&self.stored(&change.key()).await?).await?;
        present.shift_remove(USER);
        Ok(json(present))
    }

    /// The version in a history entry, as a rollback publishes it: an attribute that it has lacked is cleared.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn former_version(&self, change: &Change) -> Result<Formal, DatabaseError> {
        let json = self.attributes_of(change).await?.unwrap_or_default();
        let known: serde_json::Value = serde_json::from_str(&json).unwrap_or_default();
        let text = |name: &str| Some(known.get(name).and_then(|it| it.as_str()).unwrap_or_default().to_owned());
        Ok(Formal {
            content: change.content.as_deref().unwrap_or_default().into(),
            app_name: Some(change.app_name.clone()),
            config_tags: text(TAGS),
            desc: text("c_desc"),
            usage: text("c_use"),
            effect: text("effect"),
            file_type: text("type"),
            schema: text("c_schema"),
            data_key: Some(change.encrypted_data_key.clone()).filter(|key| !key.is_empty()),
        })
    }

    /// The statements that copy a version into the history, before `next` replaces it or it is removed. As at official nodes,
    /// its attributes are read before the transaction.
    pub(super) async fn remember_version(
        &self,
        stored: &ConfigKey,
        next: Option<&Formal>,
        condition: &str,
        source: &Source,
        bind: impl Fn(Statement) -> Statement,
    ) -> Result<Vec<Statement>, DatabaseError> {
        let operation = if next.is_some() { "U" } else { "D" };
        let entry = |attributes| self.remember(operation, condition, source, attributes, &bind);
        let named: Option<Vec<_>> =
            next.map(|next| next.attributes(&None).filter_map(|(name, text)| Some((name, text?))).collect());
        let has_column = self.layout().has_gray_entries();
        if !has_column && named.as_ref().is_some_and(Vec::is_empty) {
            return Ok(vec![entry(None)]);
        }
        let mut present = self.present_attributes(stored).await?;
        if has_column {
            return Ok(vec![entry(json(present))]);
        }
        let is_present =
            |(name, text): &(&str, Arc<str>)| present.get(name).cloned().flatten().unwrap_or_default() == *text;
        if named.is_some_and(|named| named.iter().all(is_present)) {
            return Ok(vec![entry(None)]);
        }
        present.shift_remove(USER);
        let (key_column, no_key, _) = self.key_column("his_config_info");
        let text = format!(
            "INSERT INTO his_config_info (id, data_id, group_id, tenant_id, app_name, content, gmt_create, gmt_modified, op_type{key_column}) \
             SELECT 0, data_id, group_id, '{KEPT}', ?, ?, ?, ?, 'A'{no_key} FROM config_info {condition}"
        );
        let [.., namespace] = self.normal(stored).parts();
        Ok(vec![
            entry(None),
            bind(sql(text).bind(namespace).bind(json(present)).bind_all([source.time(), source.time()])),
        ])
    }

    /// The `ext_info` for a new row. `None` if the history has no such column.
    pub(super) fn first_attributes(&self, formal: &Formal, source: &Source) -> Option<String> {
        self.layout().has_gray_entries().then(|| json(formal.attributes(&source.user).collect()))?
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
