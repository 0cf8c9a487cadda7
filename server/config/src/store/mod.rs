//! Configurations in the database, in the official tables (compat/spec/config-auth-console.md §4.1).
//!
//! # Layout
//! - `write`: publishing and removing, with history
//! - [`search`]: lists, details, export
//! - [`history`]: former versions
//! - [`capacity`]: limits and use of groups and namespaces
//! - here: the versions of one configuration, or of all, for the cache

pub mod capacity;
pub mod history;
pub mod search;
pub mod write;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use tandem_database::transaction::{Changed, Outcome};
use tandem_database::{Database, DatabaseError, Row, Statement, sql};

use super::key::ConfigKey;
use super::releases::{self, Item, Release};

/// Rows without contents that are read at a time.
const PAGE: i64 = 5_000;

/// The condition for one configuration; [`of_key`] binds its values.
const KEY: &str = "data_id = ? AND group_id = ? AND tenant_id = ?";

/// The configurations of a database.
#[derive(Debug, Clone)]
pub struct Store {
    database: Arc<Database>,
}

impl Store {
    /// The configurations of this database.
    pub fn new(database: Arc<Database>) -> Self {
        Store { database }
    }

    /// Waits for changes by the consensus log, and returns all since the last call.
    pub async fn changed(&self) -> Changed {
        self.database.changed().await
    }

    /// Changes configurations. With a consensus log, all nodes learn of the change.
    async fn write(&self, keys: &[ConfigKey], transaction: Vec<Statement>) -> Outcome {
        self.database.write_about(keys.iter().map(ToString::to_string).collect(), transaction).await
    }

    /// All versions of a configuration; an empty item when there are none. A damaged version has no content.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn item(&self, key: &ConfigKey) -> Result<Item, DatabaseError> {
        let text = format!(
            "SELECT 1 AS kind, '' AS name, type, content, md5 AS stored_md5, TO_MILLIS(gmt_modified) AS modified \
             FROM config_info WHERE {KEY} \
             UNION ALL SELECT 2, beta_ips, NULL, content, md5, TO_MILLIS(gmt_modified) FROM config_info_beta WHERE {KEY} \
             UNION ALL SELECT 3, tag_id, NULL, content, md5, TO_MILLIS(gmt_modified) FROM config_info_tag WHERE {KEY}"
        );
        let statement = (0..3).fold(sql(text), |statement, _| of_key(statement, key));
        let mut item = Item::default();
        for row in self.database.query(statement).await? {
            let content = Bytes::copy_from_slice(row.text("content")?.as_bytes());
            let (md5, stored) = (releases::md5(&content).into(), row.text("stored_md5")?);
            let mut release = Release { md5, content: Some(content), modified_ms: row.integer("modified")? };
            // In MySQL, people edit contents and leave the sum.
            if release.md5 != stored && !self.database.is_shared() {
                let why = damaged(key).to_string();
                tracing::error!("{why}");
                self.database.suspect(why);
                (release.md5, release.content) = (stored, None);
            }
            let name = row.text("name")?;
            match row.integer("kind")? {
                1 => (item.file_type, item.formal) = (row.optional("type")?, Some(release)),
                2 => item.beta = Some((release, addresses(&name))),
                _ => drop(item.tags.insert(name.to_string(), release)),
            }
        }
        Ok(item)
    }

    /// [`Item::versions`] of every configuration, by the sums that the database holds.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn versions(&self) -> Result<HashMap<ConfigKey, BTreeSet<String>>, DatabaseError> {
        let mut all: HashMap<_, BTreeSet<_>> = HashMap::new();
        if self.database.is_untouched() {
            return Ok(all);
        }
        for (table, version) in [("config_info", "''"), ("config_info_beta", "''"), ("config_info_tag", "tag_id")] {
            let text = format!(
                "SELECT id, data_id, group_id, tenant_id, md5, {version} AS version FROM {table} WHERE id > ? ORDER BY id LIMIT ?"
            );
            let mut last = 0;
            loop {
                let rows = self.database.query(sql(text.clone()).bind(last).bind(PAGE)).await?;
                for row in &rows {
                    let version = match table {
                        "config_info" => releases::FORMAL.to_owned(),
                        "config_info_beta" => releases::BETA.to_owned(),
                        _ => releases::of_tag(&row.text("version")?),
                    };
                    all.entry(key(row)?).or_default().insert(releases::version(&version, &row.text("md5")?));
                }
                match rows.last() {
                    Some(row) if rows.len() as i64 == PAGE => last = row.integer("id")?,
                    _ => break,
                }
            }
        }
        Ok(all)
    }
}

pub(crate) fn damaged(key: &ConfigKey) -> DatabaseError {
    DatabaseError::Failed(format!(
        "the stored content of {:?} is damaged: if that lasts, publish it again",
        key.as_str()
    ))
}

fn of_key(statement: Statement, key: &ConfigKey) -> Statement {
    statement.bind_all(key.parts())
}

fn key(row: &Row) -> Result<ConfigKey, DatabaseError> {
    Ok(ConfigKey::new(&row.text("data_id")?, &row.text("group_id")?, &row.text("tenant_id")?))
}

/// A number in the only row of an answer.
fn number(rows: &[Row], column: &str) -> Result<i64, DatabaseError> {
    rows.first().map_or(Ok(0), |row| row.integer(column))
}

/// The comma-separated addresses of a beta release.
fn addresses(text: &str) -> Vec<String> {
    text.split(',').map(|address| address.trim().to_owned()).filter(|address| !address.is_empty()).collect()
}
