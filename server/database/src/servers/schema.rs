//! Recognises the tables of a server. Tables and the first user are created only in an empty database.

use std::time::Duration;

use super::connection::{Connection, Failure};
use crate::collations::{Collations, TextColumn};
use crate::layout::{DATA_KEY, DefaultTenant, GRAY, GrayRule, KEYED, Layout, TWIN_USER};
use crate::tables::{NAMES, is_time, own_rows};
use crate::{DatabaseError, Statement, sql};

const MYSQL: &str = include_str!("../schema/mysql.sql");
const POSTGRES: &str = include_str!("../schema/postgres.sql");
/// The tables of every version. Capacities are not needed for a start.
const NEEDED: [&str; 7] =
    ["config_info", "config_tags_relation", "his_config_info", "tenant_info", "users", "roles", "permissions"];
/// Longest time for creating all tables.
const CREATION_MAX: Duration = Duration::from_secs(120);

/// Selects from the description of the columns in the schema of the tables. Further conditions may follow.
pub(crate) fn columns(is_postgres: bool, selected: &str) -> Statement {
    let schema = if is_postgres { super::postgres::SCHEMA } else { "DATABASE()" };
    sql(format!("SELECT {selected} FROM information_schema.columns WHERE table_schema = {schema}"))
}

/// Selects as `width` how many characters of a client's address all tables can hold. 0 stands for no limit.
pub(crate) fn address_width(is_postgres: bool) -> Statement {
    columns(is_postgres, "min(character_maximum_length) AS width")
        .and(" AND column_name = 'src_ip' AND table_name LIKE '%config_info%'")
}

/// The layout of the tables. `None` for a database without data, in which they can be created.
pub(super) async fn recognise(connection: &mut Connection) -> Result<Option<Layout>, Failure> {
    match read_layout(connection).await {
        // Another node may have finished creating the tables, and written rows, after the tables were listed.
        // A node writes rows only when all tables exist, so the second listing is final.
        Err(Failure::Refused(_)) => read_layout(connection).await,
        outcome => outcome,
    }
}

async fn read_layout(connection: &mut Connection) -> Result<Option<Layout>, Failure> {
    let is_postgres = connection.is_postgres();
    let selected = match is_postgres {
        true => "table_name::text AS t, column_name::text AS c, '' AS charset, udt_name::text AS kind",
        false => "table_name AS t, column_name AS c, character_set_name AS charset, data_type AS kind",
    };
    let rows = connection.rows(&columns(is_postgres, selected)).await?;
    let columns = rows.iter().map(|row| Ok([row.text("t")?, row.text("c")?, row.text("charset")?, row.text("kind")?]));
    let columns = columns.collect::<Result<Vec<_>, DatabaseError>>()?;
    let has = |table: &str| columns.iter().any(|[name, ..]| **name == *table);
    let column = |table: &str, name: &str| columns.iter().find(|[t, c, ..]| **t == *table && **c == *name);
    let charset = |table: &str, name: &str| column(table, name).map(|it| &*it[2]);
    if !has("config_info") && !has_data(connection, &has).await? {
        return Ok(None);
    }
    let has_beta_tables = has("config_info_beta") && has("config_info_tag");
    let mut missing: Vec<_> = NEEDED.into_iter().filter(|table| !has(table)).collect();
    missing.extend(
        (!has_beta_tables && !has(GRAY)).then_some("config_info_gray, or config_info_beta and config_info_tag"),
    );
    if !missing.is_empty() {
        return Err(Failure::Refused(DatabaseError::Failed(format!(
            "the database already has Nacos tables, but it lacks {}: add what is missing from the schema of Nacos \
             1.4 or later, or let the database user read it",
            missing.join(", ")
        ))));
    }
    let width = connection.rows(&address_width(is_postgres)).await?;
    let width = width.first().map_or(Ok(0), |row| row.integer("width"))?;
    Ok(Some(Layout {
        has_beta_tables,
        has_gray_table: has(GRAY),
        has_gray_history: charset("his_config_info", "publish_type").is_some(),
        has_ai_tables: has("ai_resource"),
        default_tenant: if has(GRAY) { examine_gray(connection).await? } else { DefaultTenant::Empty },
        char_max: if matches!(charset("config_info", "content"), Some("utf8" | "utf8mb3")) {
            '\u{ffff}'
        } else {
            char::MAX
        },
        is_postgres,
        is_own: has("tandem_schema"),
        collations: collations(connection).await?,
        has_database_clock: false,
        has_gray_entries: ["publish_type", "gray_name", "ext_info"]
            .iter()
            .all(|it| column("his_config_info", it).is_some()),
        has_dated_namespaces: column("tenant_info", "gmt_create").is_some_and(|it| is_time(&it[3])),
        address_chars: usize::try_from(width).unwrap_or(0),
        keyed: KEYED.map(|table| charset(table, DATA_KEY).is_some()),
    }))
}

async fn collations(connection: &mut Connection) -> Result<Collations, Failure> {
    if connection.is_postgres() {
        return Ok(Collations(Vec::new()));
    }
    let selected = "table_name AS t, column_name AS c, character_set_name AS charset, collation_name AS sorting";
    let mut found = Vec::new();
    for row in connection.rows(&columns(false, selected).and(" AND collation_name IS NOT NULL")).await? {
        let table = row.text("t")?;
        if NAMES.contains(&&*table) {
            found.push(TextColumn {
                table,
                name: row.text("c")?,
                charset: row.text("charset")?,
                collation: row.text("sorting")?,
            });
        }
    }
    Ok(Collations(found))
}

/// As [`recognise`], after creating the tables where there are none.
pub(super) async fn recognise_or_create(connection: &mut Connection) -> Result<Layout, Failure> {
    if let Some(layout) = recognise(connection).await? {
        return Ok(layout);
    }
    let silence = std::mem::replace(&mut connection.silence, CREATION_MAX);
    // Nodes that start together take turns. The lock ends with the transaction in PostgreSQL, else with the connection.
    let is_postgres = connection.is_postgres();
    connection.begin(if is_postgres { "BEGIN ISOLATION LEVEL READ COMMITTED" } else { "BEGIN" }).await?;
    connection
        .run(if is_postgres { "SELECT pg_advisory_xact_lock(8848)" } else { "DO GET_LOCK('tandem', 60)" })
        .await
        .or_else(|failure| match failure {
            // Galera has no locks, and the script for MySQL is safe without.
            Failure::Refused(_) if !is_postgres => Ok(()),
            failure => Err(failure),
        })?;
    if recognise(connection).await?.is_none() {
        connection.run(if is_postgres { POSTGRES } else { MYSQL }).await?;
        tracing::info!("the database was empty, so this node created the tables and the user nacos");
    }
    connection.end(Ok(())).await?;
    connection.silence = silence;
    recognise(connection).await?.ok_or_else(|| DatabaseError::failed("the tables were not created").into())
}

/// Whether a table has more than an interrupted creation leaves.
async fn has_data(connection: &mut Connection, exists: &(dyn Fn(&str) -> bool + Sync)) -> Result<bool, Failure> {
    for table in NAMES {
        if exists(table) && !connection.rows(&own_rows(table)).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Tells the rows of 3.x from those of 2.5, which has the same tables, and names the releases that are not served.
async fn examine_gray(connection: &mut Connection) -> Result<DefaultTenant, Failure> {
    let gray = connection.rows(&sql(format!("SELECT data_id, gray_name, gray_rule FROM {GRAY}"))).await?;
    for row in gray {
        let (data_id, name) = (row.text("data_id")?, row.text("gray_name")?);
        if GrayRule::of_row(&name, &row.text("gray_rule")?).is_none() {
            tracing::warn!(?data_id, ?name, "a gray release has a rule of an unknown type: it is kept and not served");
        }
    }
    // Nacos 2.x stores rows under `public` too, but it makes no twins, and has rows under the empty tenant.
    let of_3 = "SELECT 1 FROM config_info WHERE tenant_id IN ('', 'public') AND src_user = ? \
        UNION ALL SELECT 1 FROM config_info WHERE tenant_id = 'public' \
        AND NOT EXISTS (SELECT 1 FROM config_info WHERE tenant_id = '') LIMIT 1";
    Ok(if connection.rows(&sql(of_3).bind(TWIN_USER)).await?.is_empty() {
        DefaultTenant::Empty
    } else {
        DefaultTenant::Both
    })
}
