//! The versions of one configuration, or of all, for the cache.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use tandem_database::layout::{GRAY, GrayRule};
use tandem_database::{DatabaseError, Row, sql};

use super::{KEY, Store, damaged, of_key};
use crate::key::ConfigKey;
use crate::releases::{self, Item, Release};

/// Rows without contents that are read at a time.
const PAGE: i64 = 5_000;
/// The columns of every kind of release, besides its content.
const COLUMNS: &str = "data_id, group_id, tenant_id, md5 AS stored_md5, TO_MILLIS(gmt_modified) AS modified";

/// The time and the MD5 of each version of a configuration, by its name among [`Item::versions`].
#[derive(Debug, Default)]
pub(crate) struct Stamps(BTreeMap<String, (i64, String)>);

impl Stamps {
    fn versions(&self) -> BTreeSet<String> {
        self.0.iter().map(|(name, (_, md5))| releases::version(name, md5)).collect()
    }

    /// Whether the item has these versions. An edit by SQL often changes the time and leaves the sum.
    pub(crate) fn are_those_of(&self, item: &Item) -> bool {
        self.versions() == item.versions() && self.0.values().map(|(modified, _)| *modified).max() == item.modified_ms()
    }
}

impl Store {
    /// All versions of a configuration; an empty item when there are none. A damaged version has no content.
    ///
    /// # Errors
    /// Errors of the database.
    pub async fn item(&self, key: &ConfigKey) -> Result<Item, DatabaseError> {
        self.read_item(key, true).await
    }

    /// As [`Store::item`]. Without contents, the sums are those that the database holds.
    pub(crate) async fn read_item(&self, key: &ConfigKey, with_contents: bool) -> Result<Item, DatabaseError> {
        let (layout, key) = (self.layout(), &self.normal(key));
        let content = if with_contents { ", content" } else { "" };
        let select = |table: &str, kind: u8, name: &str, file_type: &str, condition: &str| {
            let data_key = layout.key_of(table);
            format!(
                "SELECT {kind} AS kind, {name} AS name, {file_type} AS type, {data_key} AS data_key, {COLUMNS}{content} \
                 FROM {table} a WHERE {condition}"
            )
        };
        let [data_id, group, namespace] = key.parts();
        let (counts, tenants) = layout.configs_in(&namespace);
        // A part for each tenant, because SQLite builds a temporary table to search a list.
        let formal = select("config_info", 1, "''", "type", &format!("{KEY} AND {counts}"));
        let mut selects = vec![formal; tenants.len()];
        if layout.has_beta_tables {
            selects.extend([
                select("config_info_beta", 2, "beta_ips", "NULL", KEY),
                select("config_info_tag", 3, "tag_id", "NULL", KEY),
            ]);
        }
        let of_tenant = |tenant| [&*data_id, &group, tenant].into_iter().chain(tenants.iter().copied());
        let statement = sql(selects.join(" UNION ALL ")).bind_all(tenants.iter().copied().flat_map(of_tenant));
        let statement = (tenants.len()..selects.len()).fold(statement, |statement, _| of_key(statement, key));
        let mut item = Item::default();
        for row in self.database.look_up(statement).await? {
            let Some(release) = self.release(key, &row, with_contents)? else { continue };
            let name = row.text("name")?;
            match row.integer("kind")? {
                1 => (item.file_type, item.formal) = (row.optional("type")?, Some(release)),
                2 => item.beta = Some((release, addresses(&name))),
                _ => drop(item.tags.insert(name.to_string(), release)),
            }
        }
        for (rule, row) in self.gray_rows(key).await? {
            let Some(release) = self.release(key, &row, with_contents)? else { continue };
            match rule.is_beta() {
                true => item.beta = Some((release, addresses(&rule.clients))),
                false => drop(item.tags.insert(rule.clients, release)),
            }
        }
        Ok(item)
    }

    /// The gray releases of a configuration in the table of Nacos 2.5, the newest last.
    pub(super) async fn gray_rows(&self, key: &ConfigKey) -> Result<Vec<(GrayRule, Row)>, DatabaseError> {
        if !self.layout().has_gray_table {
            return Ok(Vec::new());
        }
        let ((condition, values), data_key) = (self.any_spelling(key), self.layout().key_of(GRAY));
        let text = format!(
            "SELECT id, app_name, gray_name, gray_rule, {data_key} AS data_key, content, {COLUMNS} FROM {GRAY} WHERE {condition} \
             ORDER BY gmt_modified"
        );
        let rows = self.database.query(sql(text).bind_all(values)).await?;
        let rule = |row: &Row| GrayRule::of_row(&row.text("gray_name").ok()?, &row.text("gray_rule").ok()?);
        Ok(rows.into_iter().filter_map(|row| Some((rule(&row)?, row))).collect())
    }

    /// The release in a row. `None` if the database has found the row of another name, because it ignores case.
    fn release(&self, key: &ConfigKey, row: &Row, with_content: bool) -> Result<Option<Release>, DatabaseError> {
        if self.key(row)? != *key {
            return Ok(None);
        }
        let content = with_content.then(|| row.text("content")).transpose()?;
        let (content, stored) = (content.map(|it| Bytes::copy_from_slice(it.as_bytes())), row.text("stored_md5")?);
        let md5 = content.as_ref().map_or_else(|| stored.clone(), |content| releases::md5(content).into());
        let data_key = row.optional("data_key")?.filter(|key| !key.is_empty());
        let mut release = Release { md5, content, modified_ms: row.integer("modified")?, data_key };
        // At a database server, people edit contents and leave the sum.
        if release.md5 != stored && !self.database.is_shared() {
            let why = damaged(key).to_string();
            tracing::error!("{why}");
            self.database.suspect(why);
            (release.md5, release.content) = (stored, None);
        }
        Ok(Some(release))
    }

    /// [`Item::versions`] of every configuration, by the sums that the database holds.
    ///
    /// # Errors
    /// Errors of the database.
    pub async fn versions(&self) -> Result<HashMap<ConfigKey, BTreeSet<String>>, DatabaseError> {
        Ok(self.stamps().await?.into_iter().map(|(key, stamps)| (key, stamps.versions())).collect())
    }

    /// The stamps of every configuration.
    pub(crate) async fn stamps(&self) -> Result<HashMap<ConfigKey, Stamps>, DatabaseError> {
        let (mut all, layout) = (HashMap::<_, Stamps>::new(), self.layout());
        let tables = [
            ("config_info", "''", !self.database.is_untouched()),
            ("config_info_beta", "''", !self.database.is_untouched() && layout.has_beta_tables),
            ("config_info_tag", "tag_id", !self.database.is_untouched() && layout.has_beta_tables),
            (GRAY, "gray_rule", layout.has_gray_table),
        ];
        for (table, version, _) in tables.into_iter().filter(|(.., is_read)| *is_read) {
            let name = if table == GRAY { "gray_name" } else { "''" };
            let text = format!(
                "SELECT id, data_id, group_id, tenant_id, md5, TO_MILLIS(gmt_modified) AS modified, {version} AS version, \
                 {name} AS name FROM {table} WHERE id > ? ORDER BY id LIMIT ?"
            );
            let mut last = 0;
            loop {
                let rows = self.database.query(sql(text.clone()).bind(last).bind(PAGE)).await?;
                for row in &rows {
                    let Some(name) = version_name(table, &row.text("name")?, &row.text("version")?) else { continue };
                    let stamp = (row.integer("modified")?, row.text("md5")?.to_string());
                    let newest = all.entry(self.key(row)?).or_default().0.entry(name).or_insert(stamp.clone());
                    *newest = stamp.max(newest.clone());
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

/// The name of a row among [`Item::versions`]. `None` for a gray release that is not served.
fn version_name(table: &str, name: &str, version: &str) -> Option<String> {
    match table {
        "config_info" => Some(releases::FORMAL.to_owned()),
        "config_info_beta" => Some(releases::BETA.to_owned()),
        "config_info_tag" => Some(releases::of_tag(version)),
        _ => GrayRule::of_row(name, version)
            .map(|rule| if rule.is_beta() { releases::BETA.to_owned() } else { releases::of_tag(&rule.clients) }),
    }
}

/// The comma-separated addresses of a beta release.
fn addresses(text: &str) -> Vec<String> {
    text.split(',').map(|address| address.trim().to_owned()).filter(|address| !address.is_empty()).collect()
}
