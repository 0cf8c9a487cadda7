//! Former versions (compat/spec/config-auth-console.md §2.9). `write` and `release_history` add the entries.

use serde::Serialize;
use tandem_common::compat::{Behaviour, Compat};
use tandem_database::page::Page;
use tandem_database::{DatabaseError, Parameter, Row, Statement, sql};

use super::attributes::KEPT;
pub use super::release_history::ReleaseEntry;
use super::release_history::{HIDDEN_TENANT, parse_hidden};
use super::twin::NO_REPETITION;
use super::write::placeholders;
use super::{KEY, Store, number};
use crate::key::ConfigKey;

/// Maximum number of rows that one transaction removes, as at official nodes.
const CLEAN_MAX: i64 = 1_000;

/// Maximum number of deletions that are listed.
const DELETIONS_MAX: i64 = 10_000;

/// Maximum number of entries of other releases among which the next entry of a release is found.
const SKIPPED_MAX: i64 = 10_000;

const COLUMNS: &str = "nid, data_id, group_id, tenant_id, app_name, src_ip, src_user, op_type";

/// The entries of the history that a reader gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Entries {
    /// Only those of the content for all clients.
    Formal,
    /// Also those of beta, tag and gray releases.
    All,
}

impl Entries {
    /// The entries for `/v1` and `/v2`. A tool for an earlier Nacos would roll a gray content back to all clients.
    pub fn of_earlier_apis(compat: &Compat) -> Self {
        if compat.has(Behaviour::GrayHistory) { Entries::All } else { Entries::Formal }
    }

    pub(crate) fn includes(self, change: &Change) -> bool {
        self == Entries::All || change.release.is_none()
    }
}

/// A condition for rows of the history, with the values of its placeholders.
struct Condition {
    text: String,
    values: Vec<String>,
}

impl Condition {
    fn or(self, other: Condition) -> Condition {
        Condition { text: format!("({} OR {})", self.text, other.text), values: [self.values, other.values].concat() }
    }

    /// The statement that begins with `verb`, for these rows.
    fn statement(&self, verb: &str) -> Statement {
        sql(format!("{verb} FROM his_config_info WHERE {}", self.text)).bind_all(&self.values)
    }

    /// The query for these rows, without those that only repeat another one.
    fn select(&self, columns: &str) -> Statement {
        self.statement(&format!("SELECT {columns}")).and(NO_REPETITION)
    }
}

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
    /// The release for some clients that changed. `None` for a change of the content for all clients.
    #[serde(flatten)]
    pub release: Option<ReleaseEntry>,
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

    /// The official name of the release that changed. It is empty for the content for all clients.
    pub fn gray_name(&self) -> &str {
        self.release.as_ref().map_or("", |release| &release.gray_name)
    }

    /// The official `publishType`.
    pub fn publish_type(&self) -> &'static str {
        if self.release.is_some() { "gray" } else { "formal" }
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
    pub async fn changes(
        &self,
        key: &ConfigKey,
        entries: Entries,
        page: i32,
        size: i32,
    ) -> Result<Page<Change>, DatabaseError> {
        let condition = match entries {
            Entries::Formal => self.formal_entries(key),
            Entries::All => self.formal_entries(key).or(self.release_entries(key)),
        };
        let rows = condition.select(&self.history_columns()).and(" ORDER BY nid DESC");
        self.database.page(condition.select("count(*) AS total"), rows, page, size, |row| self.change(row, None)).await
    }

    /// The entries of a configuration's content for all clients.
    fn formal_entries(&self, key: &ConfigKey) -> Condition {
        let (text, values) = self.any_spelling(key);
        Condition { text: text + self.only_formal(), values }
    }

    /// The entries of its releases for some clients. Tables with columns for them can have hidden ones from a backup.
    fn release_entries(&self, key: &ConfigKey) -> Condition {
        let hidden = self.hidden_rows(key, HIDDEN_TENANT);
        if !self.layout().has_gray_history {
            return hidden;
        }
        let (text, values) = self.any_spelling(key);
        hidden.or(Condition { text: text + " AND publish_type = 'gray'", values })
    }

    /// The rows of a configuration under a tenant that no client can have. They have the namespace as their application.
    fn hidden_rows(&self, key: &ConfigKey, tenant: &str) -> Condition {
        let [data_id, group, namespace] = self.normal(key).parts();
        let text = format!("{KEY} AND COALESCE(app_name, '') = ?");
        Condition { text, values: vec![data_id, group, tenant.to_owned(), namespace] }
    }

    /// The columns that [`Store::change`] reads.
    fn history_columns(&self) -> String {
        let ext_info = if self.layout().has_gray_entries() { "COALESCE(ext_info, '')" } else { "''" };
        let created = self.database.dialect().millis_of("gmt_create");
        let columns = format!("{COLUMNS}, {created} AS created, {}", self.modified_column());
        match self.layout().has_gray_history {
            true => format!("{columns}, CASE WHEN publish_type = 'gray' THEN {ext_info} END AS gray_info"),
            false => format!("{columns}, NULL AS gray_info"),
        }
    }

    /// The latest 10,000 deletions in a namespace, the latest first, without their contents.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn deletions(&self, tenant: &str) -> Result<Vec<Change>, DatabaseError> {
        let (tenants, formal) = (self.layout().spellings(tenant), self.only_formal());
        let text = format!(
            "SELECT {} FROM his_config_info WHERE op_type LIKE 'D%' AND tenant_id IN ({}){formal} ORDER BY nid DESC LIMIT ?",
            self.history_columns(),
            placeholders(tenants.len())
        );
        let rows = self.database.query(sql(text).bind_all(tenants).bind(DELETIONS_MAX)).await?;
        rows.iter().map(|row| self.change(row, None)).collect()
    }

    /// The change of the same configuration and release that followed this one, with its content.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn change_after(&self, change: &Change) -> Result<Option<Change>, DatabaseError> {
        let (condition, limit) = match change.release {
            Some(_) => (self.release_entries(&change.key()), SKIPPED_MAX),
            None => (self.formal_entries(&change.key()), 1),
        };
        let later = condition.select(&self.history_columns()).and(" AND nid > ? ORDER BY nid LIMIT ?");
        for row in self.database.query(later.bind(change.id.parse().unwrap_or(i64::MAX)).bind(limit)).await? {
            if self.change(&row, None)?.gray_name() == change.gray_name() {
                return self.change_with_content(row.integer("nid")?).await;
            }
        }
        Ok(None)
    }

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
        self.one(
            &format!("id = ?{} AND tenant_id <> '{HIDDEN_TENANT}' ORDER BY nid DESC LIMIT 1", self.only_formal()),
            id,
        )
        .await
    }

    async fn one(&self, condition: &str, id: i64) -> Result<Option<Change>, DatabaseError> {
        let data_key = self.layout().key_of("his_config_info");
        let text = format!(
            "SELECT {}, content, md5, {data_key} AS data_key FROM his_config_info \
             WHERE (COALESCE(op_type, '') <> 'A' OR tenant_id = '{HIDDEN_TENANT}') AND {condition}",
            self.history_columns()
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
        let [data_id, group, tenant] = self.key_of_entry(row)?.parts();
        let mut change = Change {
            id: row.integer("nid")?.to_string(),
            last_id: -1,
            data_id,
            group,
            tenant,
            app_name: text("app_name")?,
            md5,
            content,
            src_ip: optional("src_ip")?,
            src_user: optional("src_user")?,
            op_type: text("op_type")?,
            created_time: self.database.local_time(row.integer("created")?),
            last_modified_time: self.database.local_time(row.integer("modified")?),
            encrypted_data_key: String::new(),
            release: optional("gray_info")?.map(|ext_info| ReleaseEntry::of_ext_info(&ext_info)),
            times_ms: [row.integer("created")?, row.integer("modified")?],
        };
        if text("tenant_id")? == HIDDEN_TENANT {
            let (header, release) = parse_hidden(&text("src_user")?)?;
            change.op_type = header.operation;
            change.src_user = header.user;
            change.release = Some(release);
            change.app_name.clear();
        }
        // The official embedded database fills the column with blanks, MySQL does not.
        if !self.database.is_shared() {
            change.op_type = format!("{:<10}", change.op_type);
        }
        Ok(change)
    }

    /// The configuration of an entry.
    fn key_of_entry(&self, row: &Row) -> Result<ConfigKey, DatabaseError> {
        match &*row.text("tenant_id")? {
            HIDDEN_TENANT | KEPT => {
                Ok(ConfigKey::new(&row.text("data_id")?, &row.text("group_id")?, &row.text("app_name")?))
            }
            _ => self.key(row),
        }
    }

    /// Names of the configurations that changed after the history entry `after`, with the ids of the entries.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn changed_after(&self, after: i64, max: i64) -> Result<Vec<(i64, ConfigKey)>, DatabaseError> {
        let text = "SELECT nid, data_id, group_id, tenant_id, app_name FROM his_config_info WHERE nid > ? ORDER BY nid LIMIT ?";
        let rows = self.database.query(sql(text).bind(after).bind(max)).await?;
        rows.iter().map(|row| Ok((row.integer("nid")?, self.key_of_entry(row)?))).collect()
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
            let text = "SELECT nid FROM his_config_info WHERE gmt_modified < ? ORDER BY nid LIMIT ?";
            let old = self.database.query(sql(text).bind(Parameter::time(before_ms)).bind(CLEAN_MAX)).await?;
            let Some(last) = old.last() else { return Ok(()) };
            let text = "DELETE FROM his_config_info WHERE nid <= ? AND gmt_modified < ?";
            self.database.write(vec![sql(text).bind(last.integer("nid")?).bind(Parameter::time(before_ms))]).await?;
        }
        Ok(())
    }

    /// Removes all but the latest `kept` entries of a configuration's content for all clients, and as many of its releases for
    /// some clients. They are counted apart, so that many betas cannot displace the versions that a rollback needs.
    pub(crate) async fn trim_history(&self, key: &ConfigKey, kept: u32) -> Result<(), DatabaseError> {
        let with_attributes = self.formal_entries(key).or(self.hidden_rows(key, KEPT));
        self.trim(&self.formal_entries(key), &with_attributes, kept).await?;
        let releases = self.release_entries(key);
        self.trim(&releases, &releases, kept).await
    }

    /// Deletes the `removed` rows up to the newest `counted` one that is not among the latest `kept`, a part of them at a time.
    async fn trim(&self, counted: &Condition, removed: &Condition, kept: u32) -> Result<(), DatabaseError> {
        let beyond = counted.select("nid").and(" ORDER BY nid DESC LIMIT ? OFFSET ?").bind(i64::from(i32::MAX));
        let beyond = self.database.query(beyond.bind(i64::from(kept))).await?;
        for newest in beyond.rchunks(CLEAN_MAX as usize).filter_map(<[Row]>::first) {
            let deletion = removed.statement("DELETE").and(" AND nid <= ?").bind(newest.integer("nid")?);
            self.database.write(vec![deletion]).await?;
        }
        Ok(())
    }
}
