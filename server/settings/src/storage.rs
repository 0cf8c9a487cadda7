//! Where configurations, users and namespaces are kept: `spring.sql.init.platform` and `db.*`.
//!
//! | settings | storage |
//! |---|---|
//! | the platform `mysql` or `postgresql` | that of `db.url` |
//! | the platform `derby`, `embeddedStorage=true`, or no `db.url` | embedded |
//! | a `db.url` in cluster mode | that of `db.url`, as at official nodes |
//! | a `db.url` in standalone mode | [`Choice::Unclear`] |

use std::time::Duration;

use tandem_common::SettingsError;
use tandem_common::key_files::KeyFile;

use super::environment::MYSQL_HOST;
use super::jdbc::{self, PoolSettings, SqlServer, TlsMode};
use super::layers::{Found, Layers, masked};
use super::{Note, read};

const PLATFORM: &str = "spring.datasource.platform";

/// Where configurations, users and namespaces are kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StorageSettings {
    /// In a file below the data folder.
    Embedded,
    /// In the first of these servers that takes writes.
    MySql(Vec<MySqlServer>),
    /// The same, with PostgreSQL.
    PostgreSql(Vec<SqlServer>),
}

/// One MySQL or MariaDB server with the database on it.
pub type MySqlServer = SqlServer;

impl StorageSettings {
    /// The name of the kind of database.
    pub fn kind(&self) -> &'static str {
        match self {
            StorageSettings::Embedded => "embedded",
            StorageSettings::MySql(_) => "MySQL",
            StorageSettings::PostgreSql(_) => "PostgreSQL",
        }
    }

    /// The database servers; none for the embedded database.
    pub fn servers(&self) -> &[SqlServer] {
        match self {
            StorageSettings::Embedded => &[],
            StorageSettings::MySql(servers) | StorageSettings::PostgreSql(servers) => servers,
        }
    }
}

/// How firmly the settings choose their storage. Released versions of this node used a `db.url` only together with
/// `spring.datasource.platform`, so a home may have embedded data beside any other `db.url`. Such data stays in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Choice {
    /// The storage is used whatever the home holds.
    Stated,
    /// The database servers are used unless the home has embedded data.
    Implied,
    /// There is a `db.url` that cannot be used. This error prevents the start unless the home has embedded data.
    Unclear(SettingsError),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Platform {
    Embedded,
    MySql,
    PostgreSql,
}

/// Reads all of it.
pub(crate) fn read(
    layers: &Layers,
    is_standalone: bool,
    notes: &mut Vec<Note>,
) -> Result<(StorageSettings, Choice), SettingsError> {
    let platform = layers.parsed(PLATFORM, None, "mysql, postgresql, or derby for the embedded database", |text| {
        Some(Some(match text.to_ascii_lowercase().as_str() {
            "mysql" | "mariadb" => Platform::MySql,
            "postgresql" | "postgres" => Platform::PostgreSql,
            "derby" => Platform::Embedded,
            _ => return None,
        }))
    })?;
    if platform.is_some_and(|it| it != Platform::Embedded) && layers.named(PLATFORM)?.is_some() {
        return Ok((servers(layers, platform, notes)?, Choice::Stated));
    }
    // The files of the official images always have a URL, whose placeholders may have no values.
    let is_of_image = layers.is_placeholder(MYSQL_HOST) || layers.environment(MYSQL_HOST).is_some();
    let url = indexed(layers, "db.url", 0).or_else(|error| if is_of_image { Ok(None) } else { Err(error) });
    let is_embedded = layers.switch("embeddedStorage", false)? || is_standalone && is_of_image;
    let implied = match (platform, url) {
        (Some(Platform::MySql | Platform::PostgreSql), _) => servers(layers, platform, notes),
        (_, Ok(None)) => {
            let unused =
                ["db.user", "db.password"].into_iter().find(|it| matches!(indexed(layers, it, 0), Ok(Some(_))));
            let unused = layers.environment(MYSQL_HOST).map(|_| MYSQL_HOST).or(unused);
            let said = |name| format!("{name} has no effect without a complete db.url: the embedded database is used");
            notes.extend(unused.map(said).map(Note::Warning));
            return Ok((StorageSettings::Embedded, Choice::Stated));
        }
        _ if platform.is_some() || is_embedded => {
            let said = format!("db.url has no effect without {PLATFORM}=mysql: the embedded database is used");
            notes.push(Note::Warning(said));
            return Ok((StorageSettings::Embedded, Choice::Stated));
        }
        (_, Ok(Some(url))) if is_standalone => Err(SettingsError(format!(
            "db.url is set (from {}), but a standalone node also needs a platform: set spring.sql.init.platform to \
             mysql or postgresql, or to derby for the embedded database",
            url.origin
        ))),
        _ => servers(layers, None, notes),
    };
    Ok(match implied {
        Ok(storage) => (storage, Choice::Implied),
        Err(error) => (StorageSettings::Embedded, Choice::Unclear(error)),
    })
}

fn servers(
    layers: &Layers,
    mut platform: Option<Platform>,
    notes: &mut Vec<Note>,
) -> Result<StorageSettings, SettingsError> {
    let (count, pool) = (read::number(layers, "db.num", 1, 1, 100)?, pool(layers)?);
    let mut servers = Vec::new();
    for index in 0..count {
        let Some(Found { value, origin }) = indexed(layers, "db.url", index)? else {
            return Err(SettingsError(format!(
                "{PLATFORM} specifies a database server, but db.url.{index} is not set"
            )));
        };
        let said = format!("db.url.{index} is \"{}\" (from {origin})", masked("db.url", &value));
        let url = jdbc::parse(&value, pool).map_err(|why| SettingsError(format!("{said}, but {why}")))?;
        let of_url = if url.is_postgres { Platform::PostgreSql } else { Platform::MySql };
        if *platform.get_or_insert(of_url) != of_url {
            return Err(SettingsError(format!(
                "{said}, but {PLATFORM} or db.url.0 specifies another kind of database"
            )));
        }
        let unknown = url.unknown.iter().map(|name| format!("the parameter {name:?} of db.url.{index} has no effect"));
        notes.extend(unknown.map(Note::Warning));
        for server in url.servers {
            servers.push(completed(layers, index, server)?);
        }
    }
    let text = |index| indexed(layers, "db.url", index).ok().flatten().map(|found| found.value);
    if text(count).is_some_and(|further| Some(further) != text(0)) {
        notes.push(Note::Warning(format!("db.url.{count} has no effect: db.num is {count}")));
    }
    Ok(match platform {
        Some(Platform::PostgreSql) => StorageSettings::PostgreSql(servers),
        _ => StorageSettings::MySql(servers),
    })
}

/// Adds the settings beside the URL. As at official nodes, the first user is also that of further servers.
fn completed(layers: &Layers, index: u64, mut server: SqlServer) -> Result<SqlServer, SettingsError> {
    for (key, place) in [("db.user", &mut server.user), ("db.password", &mut server.password)] {
        let first = || if place.is_empty() { indexed(layers, key, 0) } else { Ok(None) };
        if let Some(found) = indexed(layers, key, index)?.map_or_else(first, |own| Ok(Some(own)))? {
            *place = found.value;
        }
    }
    const STORE: &str = "javax.net.ssl.trustStore";
    if let Some(path) = layers.text(STORE)?.filter(|_| server.tls.mode >= TlsMode::VerifyIssuer) {
        let password = layers.text("javax.net.ssl.trustStorePassword")?.unwrap_or_default();
        server.tls.issuers.get_or_insert(KeyFile::at(STORE, &path, password)?);
    }
    Ok(server)
}

fn pool(layers: &Layers) -> Result<PoolSettings, SettingsError> {
    let default = PoolSettings::default();
    let size = read::number(layers, "db.pool.config.maximumPoolSize", default.size as u64, 1, 10_000)?;
    // Zero means no limit to official nodes.
    let wait = read::number(layers, "db.pool.config.connectionTimeout", 0, 0, u32::MAX.into())?;
    let wait = if wait == 0 { default.wait } else { Duration::from_millis(wait) };
    Ok(PoolSettings { size: size as usize, wait, ..default })
}

/// `key.0` or `key[0]`, or `key` for all.
fn indexed(layers: &Layers, key: &str, index: u64) -> Result<Option<Found>, SettingsError> {
    layers.get(&format!("{key}.{index}"))?.map_or_else(|| layers.get(key), |own| Ok(Some(own)))
}
