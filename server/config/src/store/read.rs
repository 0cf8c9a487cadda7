//! The versions of one configuration, or of all, for the cache.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use tandem_database::layout::{GRAY, GrayRule};
use tandem_database::{DatabaseError, Row, sql};

use super::write::placeholders;
use super::{KEY, Store, damaged, of_key};
use crate::key::ConfigKey;
use crate::labels::LabelRule;
use crate::notices::Kind;
use crate::releases::{self, Item, Release};

/// Rows without contents that are read at a time.
const PAGE: i64 = 5_000;
/// Contents of tag releases that are read at a time: their number, and their bytes.
const PART_RELEASES: usize = 500;
const PART_BYTES: i64 = 4 << 20;
/// Bytes of the contents of a configuration's tag releases that are kept before a client asks for them.
const KEPT_BYTES_MAX: i64 = 32 << 20;

const FORMAL: &str = "config_info";
pub(super) const BETA: &str = "config_info_beta";
pub(super) const TAG: &str = "config_info_tag";
const TABLES: [&str; 4] = [FORMAL, BETA, TAG, GRAY];
/// The columns of every kind of release, besides its content and its time.
const COLUMNS: &str = "data_id, group_id, tenant_id, md5 AS stored_md5";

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

/// A release as the tables list it.
pub(super) struct StoredRelease {
    table: &'static str,
    pub(super) audience: Audience,
    pub(super) row: Row,
}

/// The clients of a release.
#[derive(PartialEq, Eq)]
pub(super) enum Audience {
    Formal,
    Beta(String),
    Tag(String),
    Labels(LabelRule),
}

impl Audience {
    /// Decodes a stored tag, which may stand for a rule.
    fn of_tag(tag: String) -> Self {
        LabelRule::of_tag(&tag).map_or(Audience::Tag(tag), Audience::Labels)
    }
}

impl StoredRelease {
    /// `None` for a gray release that is not served.
    fn of(table: &'static str, row: Row) -> Result<Option<Self>, DatabaseError> {
        let clients = row.text("clients")?.to_string();
        let audience = match table {
            FORMAL => Audience::Formal,
            BETA => Audience::Beta(clients),
            TAG => Audience::of_tag(clients),
            _ => match GrayRule::of_row(&row.text("name")?, &clients) {
                Some(rule) if rule.is_beta() => Audience::Beta(rule.clients),
                Some(rule) => Audience::of_tag(rule.clients),
                None => return Ok(None),
            },
        };
        Ok(Some(StoredRelease { table, audience, row }))
    }
}

/// The contents that a read includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Contents<'a> {
    /// None. The sums are those that the database holds.
    None,
    /// Those of the formal and the beta release, and of this release by a tag or by labels.
    With(Option<&'a Kind>),
    /// All are read, and those of tags are kept up to [`KEPT_BYTES_MAX`].
    Fitting,
    All,
}

impl Store {
    /// All versions of a configuration; an empty item when there are none. A damaged version has no content.
    ///
    /// # Errors
    /// Errors of the database.
    pub async fn item(&self, key: &ConfigKey) -> Result<Item, DatabaseError> {
        self.read_item(key, Contents::All).await
    }

    /// As [`Store::item`], with some of the contents. No query reads more than a few of them.
    pub(crate) async fn read_item(&self, key: &ConfigKey, contents: Contents<'_>) -> Result<Item, DatabaseError> {
        let (key, mut item, mut unread) = (&self.normal(key), Item::default(), Vec::new());
        for listed in self.list_releases(key, contents != Contents::None).await? {
            let is_wanted = match (contents, &listed.audience) {
                (Contents::None, _) => false,
                (Contents::With(wanted), Audience::Tag(tag)) => matches!(wanted, Some(Kind::Tag(its)) if its == tag),
                (Contents::With(wanted), Audience::Labels(rule)) => {
                    matches!(wanted, Some(Kind::Labels(its)) if its == rule)
                }
                _ => true,
            };
            match is_wanted && matches!(listed.table, TAG | GRAY) {
                true => unread.push(listed),
                false => self.add_release(&mut item, key, listed, is_wanted, true)?,
            }
        }
        let mut bytes = 0;
        for part in parts(&unread)? {
            let Some(table) = part.first().map(|listed| listed.table) else { continue };
            let ids = part.iter().map(|listed| listed.row.integer("id")).collect::<Result<Vec<_>, _>>()?;
            let select =
                self.select(table, true, &format!("id IN ({}) ORDER BY gmt_modified", placeholders(ids.len())));
            for row in self.database.query(sql(select).bind_all(ids).of_any_size()).await? {
                bytes += row.integer("bytes")?;
                let is_kept = contents != Contents::Fitting || bytes <= KEPT_BYTES_MAX;
                StoredRelease::of(table, row)?
                    .map_or(Ok(()), |it| self.add_release(&mut item, key, it, true, is_kept))?;
            }
        }
        Ok(item)
    }

    fn add_release(
        &self,
        item: &mut Item,
        key: &ConfigKey,
        StoredRelease { audience, row, .. }: StoredRelease,
        has_content: bool,
        keeps_content: bool,
    ) -> Result<(), DatabaseError> {
        let Some(mut release) = self.release(key, &row, has_content)? else { return Ok(()) };
        release.content = release.content.filter(|_| keeps_content);
        match audience {
            Audience::Formal => {
                (item.file_type, item.app_name) = (row.optional("type")?, row.optional("app_name")?);
                item.formal = Some(release);
            }
            Audience::Beta(clients) => item.beta = Some((release, addresses(&clients))),
            Audience::Tag(tag) => drop(item.tags.insert(tag, release)),
            Audience::Labels(rule) => drop(item.by_labels.insert(rule, release)),
        }
        Ok(())
    }

    /// The query for the releases in a table that meet a condition.
    fn select(&self, table: &str, with_content: bool, condition: &str) -> String {
        let (name, clients) = match table {
            FORMAL => ("''", "''"),
            BETA => ("''", "beta_ips"),
            TAG => ("''", "tag_id"),
            _ => ("gray_name", "gray_rule"),
        };
        let of_formal = if table == FORMAL { "type, app_name" } else { "NULL AS type, NULL AS app_name" };
        let (place, data_key) = (TABLES.iter().take_while(|it| **it != table).count(), self.layout().key_of(table));
        // MySQL reads a content to tell its length.
        let bytes = if matches!(table, TAG | GRAY) { "octet_length(content)" } else { "0" };
        let content = if with_content { "content" } else { "NULL" };
        let modified = self.modified_column();
        format!(
            "SELECT {place} AS place, id, {name} AS name, {clients} AS clients, {of_formal}, {data_key} AS data_key, \
             {bytes} AS bytes, {content} AS content, {COLUMNS}, {modified} FROM {table} a WHERE {condition}"
        )
    }

    /// The releases of a configuration. Of two for the same clients, the last one counts.
    pub(super) async fn list_releases(
        &self,
        key: &ConfigKey,
        with_contents: bool,
    ) -> Result<Vec<StoredRelease>, DatabaseError> {
        let (layout, [data_id, group, namespace]) = (self.layout(), key.parts());
        let (counts, tenants) = layout.configs_in(&namespace);
        // A part for each tenant, because SQLite builds a temporary table to search a list.
        let mut selects = vec![self.select(FORMAL, with_contents, &format!("{KEY} AND {counts}")); tenants.len()];
        let mut apart = Vec::new();
        if layout.has_beta_tables {
            let parts = if layout.collations.are_uniform(&[FORMAL, BETA, TAG]) { &mut selects } else { &mut apart };
            parts.extend([self.select(BETA, with_contents, KEY), self.select(TAG, false, KEY)]);
        }
        let of_tenant = |tenant| [&*data_id, &group, tenant].into_iter().chain(tenants.iter().copied());
        let statement = sql(selects.join(" UNION ALL ")).bind_all(tenants.iter().copied().flat_map(of_tenant));
        let statement = (tenants.len()..selects.len()).fold(statement, |statement, _| of_key(statement, key));
        let mut rows = self.database.look_up(statement.of_any_size()).await?;
        for select in apart {
            rows.extend(self.database.look_up(of_key(sql(select), key).of_any_size()).await?);
        }
        if layout.has_gray_table {
            let (condition, values) = self.any_spelling(key);
            let select = self.select(GRAY, false, &format!("{condition} ORDER BY gmt_modified"));
            rows.extend(self.database.query(sql(select).bind_all(values).of_any_size()).await?);
        }
        let listed = |row: Row| StoredRelease::of(TABLES.get(row.integer("place")? as usize).unwrap_or(&GRAY), row);
        rows.into_iter().filter_map(|row| listed(row).transpose()).collect()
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

    /// The stamps of every configuration.
    pub(crate) async fn stamps(&self) -> Result<HashMap<ConfigKey, Stamps>, DatabaseError> {
        let (mut all, layout) = (HashMap::<_, Stamps>::new(), self.layout());
        let tables = [
            (FORMAL, "''", !self.database.is_untouched()),
            (BETA, "''", !self.database.is_untouched() && layout.has_beta_tables),
            (TAG, "tag_id", !self.database.is_untouched() && layout.has_beta_tables),
            (GRAY, "gray_rule", layout.has_gray_table),
        ];
        let modified = self.modified_column();
        for (table, version, _) in tables.into_iter().filter(|(.., is_read)| *is_read) {
            let name = if table == GRAY { "gray_name" } else { "''" };
            let text = format!(
                "SELECT id, data_id, group_id, tenant_id, md5, {modified}, {version} AS version, \
                 {name} AS name FROM {table} WHERE id > ? ORDER BY id LIMIT ?"
            );
            let mut last = 0;
            loop {
                let rows = self.database.query(sql(text.clone()).bind(last).bind(PAGE).of_any_size()).await?;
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

/// Divides releases into those that one query reads.
fn parts(mut releases: &[StoredRelease]) -> Result<Vec<&[StoredRelease]>, DatabaseError> {
    let mut parts = Vec::new();
    while let Some(first) = releases.first() {
        let (mut count, mut bytes) = (0, 0);
        for listed in releases.iter().take(PART_RELEASES).take_while(|listed| listed.table == first.table) {
            (count, bytes) = (count + 1, bytes + listed.row.integer("bytes")?);
            if bytes >= PART_BYTES {
                break;
            }
        }
        parts.extend(releases.split_off(..count));
    }
    Ok(parts)
}

/// The name of a row among [`Item::versions`]. `None` for a gray release that is not served.
fn version_name(table: &str, name: &str, version: &str) -> Option<String> {
    match table {
        FORMAL => Some(releases::FORMAL.to_owned()),
        BETA => Some(releases::BETA.to_owned()),
        TAG => Some(releases::of_tag(version)),
        _ => GrayRule::of_row(name, version)
            .map(|rule| if rule.is_beta() { releases::BETA.to_owned() } else { releases::of_tag(&rule.clients) }),
    }
}

/// The comma-separated addresses of a beta release.
fn addresses(text: &str) -> Vec<String> {
    text.split(',').map(|address| address.trim().to_owned()).filter(|address| !address.is_empty()).collect()
}
