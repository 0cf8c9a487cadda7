//! Lists of configurations, and all that is known of one (compat/spec/config-auth-console.md §2.3, §2.4).

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use serde::Serialize;
use tandem_common::limits::{ARCHIVE_BYTES_MAX, ARCHIVE_ENTRIES_MAX};
use tandem_database::layout::{GRAY, GrayRule, Layout};
use tandem_database::page::Page;
use tandem_database::{DatabaseError, Dialect, Parameter, Row, Statement, sql};

use super::names::Named;
use super::write::{Formal, placeholders};
use super::{KEY, Store, of_key};
use crate::archive;
use crate::key::ConfigKey;
use crate::permitted::{LIBRARY_GROUPS, is_library_group};

/// Maximum number of ids that a request may name.
const IDS_MAX: usize = 10_000;
/// Configurations, and bytes of their contents, that an export reads at a time.
const PART_IDS: usize = 500;
const PART_BYTES: u64 = 4 * 1024 * 1024;

/// A configuration in a list. Official nodes give ids as texts and leave the sum out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the official JSON keys")]
pub struct Listed {
    pub id: String,
    pub data_id: String,
    pub group: String,
    pub content: String,
    pub md5: Option<String>,
    pub tenant: String,
    pub app_name: Option<String>,
    #[serde(rename = "type")]
    pub file_type: Option<String>,
    /// Only of beta releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub beta_ips: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub encrypted_data_key: String,
}

impl Listed {
    /// The configuration.
    pub fn key(&self) -> ConfigKey {
        ConfigKey::new(&self.data_id, &self.group, &self.tenant)
    }
}

/// The filter of a list. Empty texts match everything.
#[derive(Debug, Clone, Copy, Default)]
pub struct Search<'a> {
    /// A data id, or a pattern.
    pub data_id: &'a str,
    /// A group, or a pattern.
    pub group: &'a str,
    /// The namespace.
    pub tenant: &'a str,
    /// An application.
    pub app_name: &'a str,
    /// Comma-separated tags, of which one must be there.
    pub config_tags: &'a str,
    /// Whether data id and group are patterns with `*`.
    pub is_blur: bool,
    /// A pattern with `*` for a part of the content.
    pub content: &'a str,
    /// Comma-separated types, of which the configuration must have one.
    pub types: &'a str,
    /// Whether it leaves out the [`LIBRARY_GROUPS`].
    pub hides_library: bool,
}

/// All that is known of a configuration besides its content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Notes {
    create_time: i64,
    modify_time: i64,
    create_user: Option<String>,
    create_ip: Option<String>,
    desc: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    effect: Option<String>,
    #[serde(rename = "type")]
    file_type: Option<String>,
    schema: Option<String>,
    config_tags: Option<String>,
}

/// All that is known of a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the official JSON keys")]
pub struct Detail {
    pub id: String,
    pub data_id: String,
    pub group: String,
    pub content: String,
    pub md5: Option<String>,
    pub tenant: String,
    pub app_name: Option<String>,
    #[serde(rename = "type")]
    pub file_type: Option<String>,
    pub create_time: i64,
    pub modify_time: i64,
    pub create_user: Option<String>,
    pub create_ip: Option<String>,
    pub desc: Option<String>,
    #[serde(rename = "use")]
    pub usage: Option<String>,
    pub effect: Option<String>,
    pub schema: Option<String>,
    pub config_tags: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub encrypted_data_key: String,
}

/// A configuration in a list without contents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// Its id.
    pub id: i64,
    /// Its name.
    pub key: ConfigKey,
    /// The MD5 of its content.
    pub md5: Option<String>,
    /// The type of its content.
    pub file_type: Option<String>,
    /// Its application.
    pub app_name: String,
    /// Its last change, ms since the epoch.
    pub modified_ms: i64,
}

/// A configuration to take elsewhere.
#[derive(Debug, Clone)]
pub struct Exported {
    /// Its id.
    pub id: i64,
    /// Its name.
    pub key: ConfigKey,
    /// Its content, with all attributes that it has.
    pub formal: Formal,
}

fn text(row: &Row, column: &str) -> Result<String, DatabaseError> {
    Ok(row.text(column)?.to_string())
}

fn optional(row: &Row, column: &str) -> Result<Option<String>, DatabaseError> {
    Ok(row.optional(column)?.map(|text| text.to_string()))
}

fn order(is_by_name: bool) -> &'static str {
    if is_by_name { "ORDER BY a.data_id, a.group_id, a.tenant_id" } else { "ORDER BY a.id" }
}

impl Store {
    /// The names of all that a search finds.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn matching(&self, search: Search<'_>) -> Result<HashSet<ConfigKey>, DatabaseError> {
        Ok(self.keys(search, false).await?.iter().map(|(_, key)| key.clone()).collect())
    }

    /// Ids and names of all that a search finds, in the order of names or of creation.
    pub(crate) async fn keys(&self, search: Search<'_>, is_by_name: bool) -> Result<Arc<[Named]>, DatabaseError> {
        match self.find_in_memory(search, is_by_name).await? {
            Some(found) => Ok(found),
            None => Ok(self.query_keys(search, is_by_name).await?.into()),
        }
    }

    pub(super) async fn query_keys(&self, search: Search<'_>, is_by_name: bool) -> Result<Vec<Named>, DatabaseError> {
        let ((condition, bind), order) = (search.condition(self.layout()), order(is_by_name));
        let text = format!("SELECT id, data_id, group_id, tenant_id FROM config_info a {condition} {order}");
        self.ids_and_keys(bind(sql(text))).await
    }

    /// Ids and names of the configurations with these ids.
    pub(crate) async fn keys_of(&self, ids: &[i64]) -> Result<Vec<Named>, DatabaseError> {
        self.ids_and_keys(chosen("id, data_id, group_id, tenant_id", ids, Search::default(), self.layout())?).await
    }

    async fn ids_and_keys(&self, statement: Statement) -> Result<Vec<Named>, DatabaseError> {
        let rows = self.database.query(statement.of_any_size()).await?;
        rows.iter().map(|row| Ok((row.integer("id")?, self.key(row)?))).collect()
    }

    /// A page of a search. `ids` is that page, if the caller has chosen its configurations already.
    async fn page<T>(
        &self,
        (columns, is_by_name): (&str, bool),
        (search, ids): (Search<'_>, Option<Page<i64>>),
        (page, size): (i32, i32),
        read: impl Fn(&Row) -> Result<T, DatabaseError>,
    ) -> Result<Page<T>, DatabaseError> {
        // With its pattern, a database would search the index of names for rows that it can find by their ids.
        let search = if ids.is_some() { Search { tenant: search.tenant, ..Search::default() } } else { search };
        let ((condition, bind), order) = (search.condition(self.layout()), order(is_by_name));
        let select = |what: &str, rest: &str| bind(sql(format!("SELECT {what} FROM config_info a {condition} {rest}")));
        let Some(Page { total_count, page_number, pages_available, page_items: ids }) = ids else {
            return self.database.page(select("count(*) AS total", ""), select(columns, order), page, size, read).await;
        };
        let mut page_items = Vec::new();
        for ids in ids.chunks(PART_IDS) {
            let rows = select(columns, &format!("AND a.id IN ({}) {order}", placeholders(ids.len())));
            for row in &self.database.query(rows.bind_all(ids.iter().copied())).await? {
                page_items.push(read(row)?);
            }
        }
        Ok(Page { total_count, page_number, pages_available, page_items })
    }

    /// A page of the configurations that a search finds; pages count from 1.
    /// `ids` is that page, if the caller has chosen its configurations already.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn search(
        &self,
        search: Search<'_>,
        ids: Option<Page<i64>>,
        page: i32,
        size: i32,
    ) -> Result<Page<Listed>, DatabaseError> {
        let layout = self.layout();
        let columns = "a.id, a.data_id, a.group_id, a.tenant_id, a.app_name, a.content, a.md5, a.type";
        let listed = |row: &Row| {
            Ok(Listed {
                id: row.integer("id")?.to_string(),
                data_id: text(row, "data_id")?,
                group: text(row, "group_id")?,
                content: text(row, "content")?,
                md5: None,
                tenant: layout.namespace(&row.text("tenant_id")?).to_owned(),
                app_name: optional(row, "app_name")?,
                file_type: if search.shows_types() { optional(row, "type")? } else { None },
                beta_ips: None,
                encrypted_data_key: String::new(),
            })
        };
        // As there, patterns are looked up in the index of names.
        self.page((columns, search.is_blur), (search, ids), (page, size), listed).await
    }

    /// The same without contents, in the order of creation.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn summaries(
        &self,
        search: Search<'_>,
        ids: Option<Page<i64>>,
        page: i32,
        size: i32,
    ) -> Result<Page<Summary>, DatabaseError> {
        let columns = format!("id, data_id, group_id, tenant_id, app_name, md5, type, {}", self.modified_column());
        let summary = |row: &Row| {
            Ok(Summary {
                id: row.integer("id")?,
                key: self.key(row)?,
                md5: optional(row, "md5")?,
                file_type: optional(row, "type")?,
                app_name: text(row, "app_name")?,
                modified_ms: row.integer("modified")?,
            })
        };
        self.page((&columns, false), (search, ids), (page, size), summary).await
    }

    /// The configurations of a namespace whose content has exactly this text.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn containing(&self, tenant: &str, text: &str) -> Result<Vec<ConfigKey>, DatabaseError> {
        let (of_namespace, tenants) = self.layout().configs_in(tenant);
        let has_text = match self.database.dialect() {
            Dialect::Sqlite => "contains(a.content, ?)".to_owned(),
            dialect => format!("{} > 0", dialect.position("a.content", "?")),
        };
        let select = format!("SELECT data_id, group_id, tenant_id FROM config_info a WHERE {of_namespace}");
        // Each half is read by a thread of its own.
        let half = |rest: u8| {
            let statement = sql(format!("{select} AND a.id % 2 = {rest} AND {has_text}"));
            self.database.query(statement.bind_all(tenants.iter().copied()).bind(text))
        };
        let (even, odd) = futures::try_join!(half(0), half(1))?;
        even.iter().chain(&odd).map(|row| self.key(row)).collect()
    }

    /// All that is known of a configuration.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn detail(&self, key: &ConfigKey) -> Result<Option<Detail>, DatabaseError> {
        let text_of_tags = "SELECT tag_name FROM config_tags_relation WHERE id = ? ORDER BY nid";
        let columns = "id, data_id, group_id, tenant_id, app_name, content, md5, type, c_desc, c_use, effect, c_schema, src_user, src_ip";
        let (layout, key) = (self.layout(), &self.stored(key).await?);
        let data_key = layout.key_of("config_info");
        let modified = self.modified_column();
        let statement =
            sql(format!("SELECT {columns}, {data_key} AS data_key, {modified} FROM config_info WHERE {KEY}"));
        let rows = self.database.query(of_key(statement, key)).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        // A collation that ignores accents must not open a closed group under another name.
        if is_library_group(&row.text("group_id")?) && !is_library_group(key.escaped_group()) {
            return Ok(None);
        }
        let tags = self.database.look_up(sql(text_of_tags).bind(row.integer("id")?)).await?;
        let tags = tags.iter().map(|row| text(row, "tag_name")).collect::<Result<Vec<_>, _>>()?;
        // Official nodes give the time of the last change for both.
        let modified = row.integer("modified")?;
        Ok(Some(Detail {
            id: row.integer("id")?.to_string(),
            data_id: text(row, "data_id")?,
            group: text(row, "group_id")?,
            content: text(row, "content")?,
            md5: optional(row, "md5")?,
            tenant: layout.namespace(&row.text("tenant_id")?).to_owned(),
            app_name: optional(row, "app_name")?,
            file_type: optional(row, "type")?,
            create_time: modified,
            modify_time: modified,
            create_user: optional(row, "src_user")?,
            create_ip: optional(row, "src_ip")?,
            desc: optional(row, "c_desc")?,
            usage: optional(row, "c_use")?,
            effect: optional(row, "effect")?,
            schema: optional(row, "c_schema")?,
            config_tags: Some(tags.join(",")).filter(|tags| !tags.is_empty()),
            encrypted_data_key: text(row, "data_key")?,
        }))
    }

    /// The beta release of a configuration.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn beta(&self, key: &ConfigKey) -> Result<Option<Listed>, DatabaseError> {
        let mut found = None;
        if self.layout().has_gray_table {
            let ((condition, values), data_key) = (self.any_spelling(key), self.layout().key_of(GRAY));
            let text = format!(
                "SELECT id, app_name, content, gray_rule, {data_key} AS data_key FROM {GRAY} WHERE {condition} \
                 AND gray_name = 'beta' ORDER BY gmt_modified"
            );
            for row in self.database.query(sql(text).bind_all(values)).await? {
                let rule = GrayRule::of_row("beta", &row.text("gray_rule")?).filter(GrayRule::is_beta);
                found = rule.map(|rule| (Some(rule.clients), row)).or(found);
            }
        }
        if found.is_none() && self.layout().has_beta_tables {
            let data_key = self.layout().key_of("config_info_beta");
            let text = format!(
                "SELECT id, data_id, app_name, content, md5, beta_ips, {data_key} AS data_key FROM config_info_beta WHERE {KEY}"
            );
            let row = self.database.query(of_key(sql(text), key)).await?.pop();
            found = row.map(|row| optional(&row, "beta_ips").map(|addresses| (addresses, row))).transpose()?;
        }
        let Some((beta_ips, row)) = found else { return Ok(None) };
        let row = &row;
        let [data_id, group, tenant] = key.parts();
        Ok(Some(Listed {
            id: row.integer("id")?.to_string(),
            data_id,
            group,
            content: text(row, "content")?,
            md5: None,
            tenant,
            app_name: optional(row, "app_name")?,
            file_type: None,
            beta_ips,
            encrypted_data_key: text(row, "data_key")?,
        }))
    }

    /// The ids of what [`Store::export`] finds, in parts that each take little memory.
    /// With `among`, which is sorted, only those ids count.
    ///
    /// # Errors
    /// If it is more than an archive may hold, and those of the database.
    pub async fn export_parts(
        &self,
        ids: &[i64],
        search: Search<'_>,
        among: Option<Vec<i64>>,
    ) -> Result<Vec<Vec<i64>>, DatabaseError> {
        let found = chosen("a.id, octet_length(a.content) AS bytes", ids, search, self.layout())?;
        let found = self.database.query(found.and(" LIMIT ?").bind(ARCHIVE_ENTRIES_MAX as i64 + 1)).await?;
        let (mut parts, mut of_part, mut of_all) = (Vec::<Vec<i64>>::new(), 0, 0);
        for row in &found {
            let (id, bytes) = (row.integer("id")?, row.integer("bytes")?.unsigned_abs());
            if among.as_ref().is_some_and(|among| among.binary_search(&id).is_err()) {
                continue;
            }
            match parts.last_mut().filter(|part| part.len() < PART_IDS && of_part < PART_BYTES) {
                Some(part) => part.push(id),
                None => {
                    parts.push(vec![id]);
                    of_part = 0;
                }
            }
            (of_part, of_all) = (of_part + bytes, of_all + bytes);
        }
        match found.len() <= ARCHIVE_ENTRIES_MAX && of_all <= ARCHIVE_BYTES_MAX {
            true => Ok(parts),
            false => Err(DatabaseError::Failed(format!(
                "{}: export fewer configurations, or make a backup",
                archive::too_large()
            ))),
        }
    }

    /// The configurations with these ids, or without ids all that a search finds.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn export(&self, ids: &[i64], search: Search<'_>) -> Result<Vec<Exported>, DatabaseError> {
        let data_key = self.layout().key_of("config_info");
        let columns = format!(
            "id, data_id, group_id, tenant_id, app_name, content, md5, type, c_desc, c_use, effect, c_schema, {data_key} AS data_key"
        );
        let rows = self.database.query(chosen(&columns, ids, search, self.layout())?).await?;
        let mut tags = HashMap::<i64, Vec<String>>::new();
        for rows in rows.chunks(IDS_MAX) {
            let ids = rows.iter().map(|row| row.integer("id")).collect::<Result<Vec<_>, _>>()?;
            let query = format!(
                "SELECT id, tag_name FROM config_tags_relation WHERE id IN ({}) ORDER BY nid",
                placeholders(ids.len())
            );
            for row in self.database.query(sql(query).bind_all(ids)).await? {
                tags.entry(row.integer("id")?).or_default().push(text(&row, "tag_name")?);
            }
        }
        let exported = |row: &Row| {
            let id = row.integer("id")?;
            let formal = Formal {
                content: row.text("content")?,
                app_name: Some(text(row, "app_name")?),
                config_tags: tags.get(&id).map(|tags| tags.join(",")),
                desc: optional(row, "c_desc")?,
                usage: optional(row, "c_use")?,
                effect: optional(row, "effect")?,
                file_type: optional(row, "type")?,
                schema: optional(row, "c_schema")?,
                data_key: optional(row, "data_key")?.filter(|key| !key.is_empty()),
            };
            Ok(Exported { id, key: self.key(row)?, formal })
        };
        rows.iter().map(exported).collect()
    }
}

/// Selects these columns of the configurations with these ids, or without ids of all that a search finds.
fn chosen(columns: &str, ids: &[i64], search: Search<'_>, layout: &Layout) -> Result<Statement, DatabaseError> {
    let selected = |condition: &str| sql(format!("SELECT {columns} FROM config_info a {condition} ORDER BY a.id"));
    match ids.len() {
        0 => {
            let (condition, bind) = search.condition(layout);
            Ok(bind(selected(&condition)))
        }
        count @ ..=IDS_MAX => {
            Ok(selected(&format!("WHERE a.id IN ({})", placeholders(count))).bind_all(ids.iter().copied()))
        }
        _ => Err(DatabaseError::Failed(format!("a request may specify at most {IDS_MAX} ids"))),
    }
}

impl Search<'_> {
    /// Whether official nodes list the types of what it finds.
    pub(crate) fn shows_types(self) -> bool {
        !self.is_blur && self.config_tags.is_empty()
    }

    /// The condition, and what binds its values. Unlike official nodes a pattern never matches other namespaces: `*`
    /// would show the configurations of all.
    fn condition(self, layout: &Layout) -> (String, impl Fn(Statement) -> Statement + use<>) {
        let (of_namespace, tenants) = layout.configs_in(self.tenant);
        let mut condition = format!("WHERE {of_namespace}");
        let mut values: Vec<_> = tenants.into_iter().map(Parameter::from).collect();
        for (column, text) in [("data_id", self.data_id), ("group_id", self.group)] {
            if !text.trim().is_empty() {
                let operator = if self.is_blur { "LIKE" } else { "=" };
                condition += &format!(" AND a.{column} {operator} ?");
                values.push(if self.is_blur { Parameter::pattern(text.replace('*', "%")) } else { text.into() });
            }
        }
        if self.hides_library {
            condition += &format!(" AND LOWER(a.group_id) NOT IN ({})", placeholders(LIBRARY_GROUPS.len()));
            values.extend(LIBRARY_GROUPS.map(Parameter::from));
        }
        if !self.app_name.trim().is_empty() {
            condition += " AND a.app_name = ?";
            values.push(self.app_name.into());
        }
        if !self.content.trim().is_empty() {
            condition += " AND a.content LIKE ?";
            values.push(Parameter::pattern(format!("%{}%", self.content.replace('*', "%"))));
        }
        let types: Vec<_> = self.types.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
        if !types.is_empty() {
            condition += &format!(" AND a.type IN ({})", placeholders(types.len()));
            values.extend(types.into_iter().map(Parameter::from));
        }
        let tags: Vec<_> =
            self.config_tags.split(',').filter(|tag| !tag.trim().is_empty()).map(Parameter::from).collect();
        if !tags.is_empty() {
            let names = placeholders(tags.len());
            condition +=
                &format!(" AND a.id IN (SELECT b.id FROM config_tags_relation b WHERE b.tag_name IN ({names}))");
            values.extend(tags);
        }
        (condition, move |statement: Statement| statement.bind_all(values.clone()))
    }
}

impl Detail {
    /// The same without content and names.
    pub fn notes(self) -> Notes {
        let Detail {
            create_time,
            modify_time,
            create_user,
            create_ip,
            desc,
            usage,
            effect,
            file_type,
            schema,
            config_tags,
            ..
        } = self;
        Notes { create_time, modify_time, create_user, create_ip, desc, usage, effect, file_type, schema, config_tags }
    }
}
