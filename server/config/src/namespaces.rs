//! Namespaces, which official nodes keep in the table `tenant_info` (compat/spec/config-auth-console.md §6).

use std::sync::Arc;

use serde::Serialize;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;
use tandem_database::{Database, DatabaseError, Row, sql};

use crate::permitted::Permitted;

/// Longest id.
pub const ID_CHARS_MAX: usize = 128;
/// Longest name and description.
const TEXT_CHARS_MAX: usize = 1024;
/// Value of the column `kp` for all namespaces of Nacos.
const PRODUCT: &str = "1";
/// Configurations that a namespace may have, as official nodes show it. Nothing depends on it.
const QUOTA: i64 = 200;

/// A namespace as lists show it.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the official JSON keys")]
pub struct Namespace {
    pub namespace: Arc<str>,
    pub namespace_show_name: Arc<str>,
    quota: i64,
    config_count: i64,
    #[serde(rename = "type")]
    pub kind: u8,
}

/// A namespace with its description.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the official JSON keys")]
pub struct Detail {
    #[serde(flatten)]
    pub namespace: Namespace,
    pub namespace_desc: Option<Arc<str>>,
}

impl Namespace {
    /// As [`count_for`], for one namespace.
    pub fn count_for(&mut self, configs: Option<Permitted<'_>>) {
        count_for([self], configs);
    }
}

/// Counts only the configurations that a user may read, and none for a caller that is not logged in.
pub fn count_for<'a>(namespaces: impl IntoIterator<Item = &'a mut Namespace>, configs: Option<Permitted<'_>>) {
    let mut counts = None;
    let mut barred_counts = None;
    for Namespace { namespace, config_count, .. } in namespaces {
        let tenant = tandem_auth::resource::namespace(namespace);
        *config_count = match configs {
            None => 0,
            Some(configs) if configs.may_read_all(tenant) => {
                let barred = barred_counts.get_or_insert_with(|| configs.barred_counts()).get(tenant);
                (*config_count - barred.unwrap_or(&0)).max(0)
            }
            Some(configs) => counts.get_or_insert_with(|| configs.counts()).get(tenant).copied().unwrap_or(0),
        };
    }
}

/// The built-in namespace: without an id, and not in the table.
fn public(name: &str, configs: i64) -> Namespace {
    Namespace { namespace: "".into(), namespace_show_name: name.into(), quota: QUOTA, config_count: configs, kind: 0 }
}

fn created(row: &Row) -> Result<Detail, DatabaseError> {
    let namespace = Namespace {
        namespace: row.text("tenant_id")?,
        namespace_show_name: row.text("tenant_name")?,
        quota: QUOTA,
        config_count: row.integer("configs")?,
        kind: 2,
    };
    Ok(Detail { namespace, namespace_desc: row.optional("tenant_desc")? })
}

/// Id, name and description of every created namespace. Unlike [`all_details`], it counts no configurations.
///
/// # Errors
/// When the database does not answer.
pub async fn names(database: &Database) -> Result<Vec<[Arc<str>; 3]>, DatabaseError> {
    let rows = sql("SELECT tenant_id, tenant_name, tenant_desc FROM tenant_info WHERE kp = ? ORDER BY tenant_id");
    let named = |row: &Row| {
        Ok([row.text("tenant_id")?, row.text("tenant_name")?, row.optional("tenant_desc")?.unwrap_or_default()])
    };
    database.query(rows.bind(PRODUCT).of_any_size()).await?.iter().map(named).collect()
}

/// All namespaces with their descriptions, the built-in one first.
///
/// # Errors
/// When the database does not answer.
pub async fn all_details(database: &Database) -> Result<Vec<Detail>, DatabaseError> {
    let (condition, tenants) = database.layout().configs_in("");
    let counted = sql(format!("SELECT count(*) AS configs FROM config_info a WHERE {condition}")).bind_all(tenants);
    let counted = database.query_names(counted).await?;
    let configs = counted.first().map_or(Ok(0), |row| row.integer("configs"))?;
    let id = database.layout().collations.convert("n.tenant_id", "config_info", "tenant_id");
    let rows = sql(format!(
        "SELECT n.tenant_id, tenant_name, tenant_desc, counted.configs FROM tenant_info n LEFT JOIN \
         (SELECT tenant_id, count(*) AS configs FROM config_info GROUP BY tenant_id) counted \
         ON counted.tenant_id = {id} WHERE kp = ? ORDER BY n.tenant_id"
    ));
    let rows = database.query_names(rows.bind(PRODUCT).of_any_size()).await?;
    std::iter::once(Ok(Detail { namespace: public("public", configs), namespace_desc: None }))
        .chain(rows.iter().map(created))
        .collect()
}

/// One namespace; `None` when there is none with this id.
///
/// # Errors
/// When the database does not answer.
pub async fn detail(database: &Database, id: &str) -> Result<Option<Detail>, DatabaseError> {
    if id.is_empty() {
        let public = all_details(database).await?.into_iter().next();
        let description = Some("Public Namespace".into());
        return Ok(public.map(|it| Detail {
            namespace: Namespace { namespace_show_name: "Public".into(), ..it.namespace },
            namespace_desc: description,
        }));
    }
    let rows = sql(
        "SELECT tenant_id, tenant_name, tenant_desc, (SELECT count(*) FROM config_info WHERE config_info.tenant_id = ?) \
         AS configs FROM tenant_info WHERE kp = ? AND tenant_id = ?",
    );
    let rows = database.query(rows.bind(id).bind(PRODUCT).bind(id)).await?;
    rows.first().map(created).transpose()
}

/// Whether there is a namespace with this id. The built-in one has none.
///
/// # Errors
/// When the database does not answer.
pub async fn exists(database: &Database, id: &str) -> Result<bool, DatabaseError> {
    let rows = sql("SELECT id FROM tenant_info WHERE kp = ? AND tenant_id = ?").bind(PRODUCT).bind(id);
    Ok(id.is_empty() || !database.query(rows).await?.is_empty())
}

/// Adds a namespace; one without an id gets a random one. `false` when the id is malformed or taken.
///
/// # Errors
/// When it was not written.
pub async fn create(
    database: &Database,
    id: &str,
    name: &str,
    description: Option<&str>,
) -> Result<bool, DatabaseError> {
    let id = if id.is_empty() { random_id() } else { id.to_owned() };
    let is_legal = id.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'));
    // Permissions and clients take `Public` and `null` for the default namespace.
    if !is_legal || tandem_auth::resource::namespace(&id) != id || id.len() > ID_CHARS_MAX {
        return Ok(false);
    }
    check_texts(name, description)?;
    let insert = sql(
        "INSERT INTO tenant_info (kp, tenant_id, tenant_name, tenant_desc, create_source, gmt_create, gmt_modified) \
         VALUES (?, ?, ?, ?, ?, ?, ?)",
    );
    let now = database.layout().namespace_time(now_ms());
    let insert = insert.bind(PRODUCT).bind(&id).bind(name).bind(description).bind("nacos").bind(now.clone()).bind(now);
    match audit::changed("namespace.create", id, database.write(vec![insert]).await) {
        Err(DatabaseError::Duplicate(_)) => Ok(false),
        done => done.map(|_| true),
    }
}

/// Renames a namespace, if there is one with this id.
///
/// # Errors
/// When it was not written.
pub async fn rename(database: &Database, id: &str, name: &str, description: Option<&str>) -> Result<(), DatabaseError> {
    check_texts(name, description)?;
    let update = sql(
        "UPDATE tenant_info SET tenant_name = ?, tenant_desc = COALESCE(?, tenant_desc), gmt_modified = ? WHERE kp = ? AND tenant_id = ?",
    );
    let now = database.layout().namespace_time(now_ms());
    let update = update.bind(name).bind(description).bind(now).bind(PRODUCT).bind(id);
    audit::changed("namespace.rename", id, database.write(vec![update]).await.map(drop))
}

/// Removes a namespace from the list, if there is one with this id. Configurations and services in the namespace stay,
/// as in official nodes.
///
/// # Errors
/// When it was not written.
pub async fn remove(database: &Database, id: &str) -> Result<(), DatabaseError> {
    let delete = sql("DELETE FROM tenant_info WHERE kp = ? AND tenant_id = ?").bind(PRODUCT).bind(id);
    audit::changed("namespace.delete", id, database.write(vec![delete]).await.map(drop))
}

fn check_texts(name: &str, description: Option<&str>) -> Result<(), DatabaseError> {
    match description.into_iter().chain([name]).any(|text| text.chars().count() > TEXT_CHARS_MAX) {
        true => Err(DatabaseError::unfit(format!(
            "a namespace's name or description has more than {TEXT_CHARS_MAX} characters"
        ))),
        false => Ok(()),
    }
}

/// A random UUID (version 4).
fn random_id() -> String {
    let bits = rand::random::<u128>() & !(0xf << 76) & !(0x3 << 62) | (0x4 << 76) | (0x2 << 62);
    let hex = format!("{bits:032x}");
    let part = |from, to| hex.get(from..to).unwrap_or_default();
    [part(0, 8), part(8, 12), part(12, 16), part(16, 20), part(20, 32)].join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_ids_are_uuids() {
        let id = random_id();
        let lengths: Vec<_> = id.split('-').map(str::len).collect();
        assert_eq!((lengths, id.as_bytes()[14]), (vec![8, 4, 4, 4, 12], b'4'), "{id}");
        assert!(matches!(id.as_bytes()[19], b'8' | b'9' | b'a' | b'b'), "{id}");
        assert_ne!(id, random_id());
    }
}
