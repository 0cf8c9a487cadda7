//! Former versions (compat/spec/config-auth-console.md §2.9). `write` adds the entries.

use serde::Serialize;
use tandem_database::page::Page;
use tandem_database::{DatabaseError, Row, sql};

use super::attributes::KEPT;
use super::twin::NO_REPETITION;
use super::write::placeholders;
use super::{KEY, Store, number};
use crate::key::ConfigKey;

/// Maximum number of rows that one transaction removes, as at official nodes.
const CLEAN_MAX: i64 = 1_000;

/// Maximum number of deletions that are listed.
const DELETIONS_MAX: i64 = 10_000;

const COLUMNS: &str = "nid, data_id, group_id, tenant_id, app_name, src_ip, src_user, op_type, \
                       TO_MILLIS(gmt_create) AS created, TO_MILLIS(gmt_modified) AS modified";

/// A change of a configuration. The content is what it was before, or the first one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the official JSON keys")]
pub struct Change {
    pub id: String,
    pub last_id: i64,
    pub data_id: String,
    pub group: String,
    pub tenant: String,
    pub app_name: String,
    pub md5: Option<String>,
    pub content: Option<String>,
    pub src_ip: Option<String>,
    pub src_user: Option<String>,
    pub op_type: String,
    pub created_time: String,
    pub last_modified_time: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub encrypted_data_key: String,
    /// `created_time` and `last_modified_time` in ms since the epoch.
    #[serde(skip)]
    pub times_ms: [i64; 2],
}

impl Change {
    /// The change as Nacos shows it from 2.0 on, with a colon in the offsets of its times.
    #[must_use]
    pub fn with_later_times(self) -> Self {
        let with_colon = |time: &str| {
            let split = time.len().checked_sub(2).and_then(|at| time.split_at_checked(at));
            split.map(|(rest, minutes)| format!("{rest}:{minutes}")).unwrap_or_default()
        };
        Change {
            created_time: with_colon(&self.created_time),
            last_modified_time: with_colon(&self.last_modified_time),
            ..self
        }
    }

    /// The configuration that changed.
    pub fn key(&self) -> ConfigKey {
        ConfigKey::new(&self.data_id, &self.group, &self.tenant)
    }
}

impl Store {
    /// The changes of a configuration, the latest first, without their contents.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn changes(&self, key: &ConfigKey, page: i32, size: i32) -> Result<Page<Change>, DatabaseError> {
        let (condition, values) = self.any_spelling(key);
        let formal = self.only_formal();
        let select = |what: &str| {
            sql(format!("SELECT {what} FROM his_config_info WHERE {condition}{formal}{NO_REPETITION}"))
                .bind_all(&values)
        };
        let (count, rows) = (select("count(*) AS total"), select(COLUMNS).and(" ORDER BY nid DESC"));
        self.database.page(count, rows, page, size, |row| self.change(row, None)).await
    }

    /// The latest 10,000 deletions in a namespace, the latest first, without their contents.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn deletions(&self, tenant: &str) -> Result<Vec<Change>, DatabaseError> {
        let (tenants, formal) = (self.layout().spellings(tenant), self.only_formal());
        let text = format!(
            "SELECT {COLUMNS} FROM his_config_info WHERE op_type LIKE 'D%' AND tenant_id IN ({}){formal} ORDER BY nid DESC LIMIT ?",
            placeholders(tenants.len())
        );
        let rows = self.database.query(sql(text).bind_all(tenants).bind(DELETIONS_MAX)).await?;
        rows.iter().map(|row| self.change(row, None)).collect()
    }

    /// The change of the same configuration that followed this one, with its content.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn change_after(&self, change: &Change) -> Result<Option<Change>, DatabaseError> {
        let ((condition, values), formal) = (self.any_spelling(&change.key()), self.only_formal());
        let text = format!(
            "SELECT nid FROM his_config_info WHERE {condition}{formal}{NO_REPETITION} AND nid > ? ORDER BY nid LIMIT 1"
        );
        let next = self.database.query(sql(text).bind_all(&values).bind(change.id.parse().unwrap_or(i64::MAX))).await?;
        match next.first() {
            Some(row) => self.change_with_content(row.integer("nid")?).await,
            None => Ok(None),
        }
    }

    /// The API of 1.x would roll a gray content back to all clients.
    fn only_formal(&self) -> &'static str {
        if self.layout().has_gray_history { " AND COALESCE(publish_type, '') <> 'gray'" } else { "" }
    }

    /// A change with its content, by the id of the change.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn change_with_content(&self, nid: i64) -> Result<Option<Change>, DatabaseError> {
        self.one("nid = ?", nid).await
    }

    /// The latest change of the configuration with this id.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn latest_change(&self, id: i64) -> Result<Option<Change>, DatabaseError> {
        self.one(&format!("id = ?{} ORDER BY nid DESC LIMIT 1", self.only_formal()), id).await
    }

    async fn one(&self, condition: &str, id: i64) -> Result<Option<Change>, DatabaseError> {
        let data_key = self.layout().key_of("his_config_info");
        let text = format!(
            "SELECT {COLUMNS}, content, md5, {data_key} AS data_key FROM his_config_info WHERE COALESCE(op_type, '') <> 'A' AND {condition}"
        );
        let rows = self.database.query(sql(text).bind(id)).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let text = |column| row.optional(column).map(|text| text.map(|text| text.to_string()));
        let change = self.change(row, Some((text("content")?, text("md5")?)))?;
        Ok(Some(Change { encrypted_data_key: text("data_key")?.unwrap_or_default(), ..change }))
    }

    fn change(&self, row: &Row, content: Option<(Option<String>, Option<String>)>) -> Result<Change, DatabaseError> {
        let text = |column| row.text(column).map(|text| text.to_string());
        let optional = |column| row.optional(column).map(|text| text.map(|text| text.to_string()));
        let (content, md5) = content.unwrap_or_default();
        let operation = text("op_type")?;
        Ok(Change {
            id: row.integer("nid")?.to_string(),
            last_id: -1,
            data_id: text("data_id")?,
            group: text("group_id")?,
            tenant: self.layout().namespace(&text("tenant_id")?).to_owned(),
            app_name: text("app_name")?,
            md5,
            content,
            src_ip: optional("src_ip")?,
            src_user: optional("src_user")?,
            // The official embedded database fills the column with blanks, MySQL does not.
            op_type: if self.database.is_shared() { operation } else { format!("{operation:<10}") },
            created_time: self.database.local_time(row.integer("created")?),
            last_modified_time: self.database.local_time(row.integer("modified")?),
            encrypted_data_key: String::new(),
            times_ms: [row.integer("created")?, row.integer("modified")?],
        })
    }

    /// Names of the configurations that changed after the history entry `after`, with the ids of the entries.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn changed_after(&self, after: i64, max: i64) -> Result<Vec<(i64, ConfigKey)>, DatabaseError> {
        let text = "SELECT nid, data_id, group_id, tenant_id FROM his_config_info WHERE nid > ? ORDER BY nid LIMIT ?";
        let rows = self.database.query(sql(text).bind(after).bind(max)).await?;
        rows.iter().map(|row| Ok((row.integer("nid")?, self.key(row)?))).collect()
    }

    /// Id of the latest history entry; 0 without any.
    ///
    /// # Errors
    /// Those of the database.
    pub(crate) async fn last_change(&self) -> Result<i64, DatabaseError> {
        number(&self.database.query(sql("SELECT max(nid) AS latest FROM his_config_info")).await?, "latest")
    }

    /// Removes history from before this time (ms since the epoch), a part of it at a time.
    ///
    /// # Errors
    /// Those of the database.
    pub(crate) async fn clean_history(&self, before_ms: i64) -> Result<(), DatabaseError> {
        while !self.database.is_untouched() {
            let text = "SELECT nid FROM his_config_info WHERE gmt_modified < FROM_MILLIS(?) ORDER BY nid LIMIT ?";
            let old = self.database.query(sql(text).bind(before_ms).bind(CLEAN_MAX)).await?;
            let Some(last) = old.last() else { return Ok(()) };
            let text = "DELETE FROM his_config_info WHERE nid <= ? AND gmt_modified < FROM_MILLIS(?)";
            self.database.write(vec![sql(text).bind(last.integer("nid")?).bind(before_ms)]).await?;
        }
        Ok(())
    }

    /// Removes all but the latest `kept` entries of a configuration, a part of them at a time.
    pub(crate) async fn trim_history(&self, key: &ConfigKey, kept: u32) -> Result<(), DatabaseError> {
        let (condition, values) = self.any_spelling(key);
        let statement = |verb: &str| sql(format!("{verb} FROM his_config_info WHERE {condition}")).bind_all(&values);
        let beyond = statement("SELECT nid").and(NO_REPETITION).and(self.only_formal());
        let beyond = beyond.and(" ORDER BY nid DESC LIMIT ? OFFSET ?").bind(i64::from(i32::MAX));
        let beyond = self.database.query(beyond.bind(i64::from(kept))).await?;
        for newest in beyond.rchunks(CLEAN_MAX as usize).filter_map(<[Row]>::first) {
            let [data_id, group, namespace] = self.normal(key).parts();
            let kept = sql(format!("DELETE FROM his_config_info WHERE {KEY} AND app_name = ?"))
                .bind(data_id)
                .bind(group)
                .bind(KEPT);
            let nid = newest.integer("nid")?;
            let deletions = [statement("DELETE"), kept.bind(namespace)].map(|it| it.and(" AND nid <= ?").bind(nid));
            self.database.write(deletions.into()).await?;
        }
        Ok(())
    }
}
