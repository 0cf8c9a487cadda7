//! PostgreSQL, also behind a pooler such as PgBouncer.
//!
//! A pooler may give each transaction another session. So nothing is kept in one: every statement runs in a transaction
//! that brings its own settings, and no prepared statement has a name.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use sqlx::postgres::{PgConnectOptions, PgRow, PgSslMode};
use sqlx::{
    Column as _, ConnectOptions as _, Either, Executor as _, PgConnection, Row as _, TypeInfo as _, ValueRef as _,
};
use tandem_settings::jdbc::{SqlServer, TlsMode, ZONE_OF_SERVER};

use super::connection::{Failure, OLD_CERTIFICATE, advised, certificates_in_pem, identity_in_pem, within};
use super::unverified::Unverified;
use crate::{DatabaseError, Row, Statement, Value, dialect};

/// The schema with the tables, as queries find them by the search path; else the one in which they would be created.
pub(super) const SCHEMA: &str = "COALESCE((SELECT n.nspname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE c.oid = to_regclass('config_info')), current_schema())";

/// How to connect to one server.
pub(super) struct Target {
    options: PgConnectOptions,
    /// The second attempt of a mode that verifies nothing.
    unverified: Option<Unverified>,
    settings: Arc<str>,
}

/// An open connection.
pub(crate) struct Link {
    connection: PgConnection,
    /// The statements that follow each `BEGIN`.
    settings: Arc<str>,
}

impl Target {
    pub(super) fn new(server: &SqlServer) -> anyhow::Result<Self> {
        let options = options(server)?;
        let verifies_nothing = matches!(server.tls.mode, TlsMode::Preferred | TlsMode::Required);
        let unverified = verifies_nothing.then(|| Unverified::new(server.tls.identity.as_ref())).transpose()?;
        Ok(Target { options, unverified, settings: settings(server).into() })
    }

    pub(super) async fn connect(&self) -> Result<Link, Failure> {
        let of_tls =
            |error: &dyn std::fmt::Display| DatabaseError::Failed(format!("TLS fails: {}", advised(error))).into();
        let connected = match (self.options.connect().await, &self.unverified) {
            (Err(error), Some(unverified)) if error.to_string().contains(OLD_CERTIFICATE) => {
                unverified.connect(&self.options).await
            }
            (connected, _) => connected,
        };
        match connected {
            Ok(connection) => Ok(Link { connection, settings: Arc::clone(&self.settings) }),
            Err(sqlx::Error::Tls(error)) => Err(of_tls(&error)),
            Err(sqlx::Error::Io(error)) if error.kind() == std::io::ErrorKind::InvalidData => Err(of_tls(&error)),
            Err(error) => Err(error.into()),
        }
    }
}

/// The statements that give a transaction the schema and the time zone of the URL.
fn settings(server: &SqlServer) -> String {
    let quoted = |text: &str| format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"));
    let schema = server.schema.iter().map(|path| format!("; SELECT set_config('search_path', {}, true)", quoted(path)));
    let zone =
        server.time_zone.iter().filter(|zone| *zone != ZONE_OF_SERVER).map(|zone| match zone.starts_with(['+', '-']) {
            // As a plain text, an offset would count westwards.
            true => format!("; SET LOCAL TIME ZONE INTERVAL {} HOUR TO MINUTE", quoted(zone)),
            false => format!("; SET LOCAL TIME ZONE {}", quoted(zone)),
        });
    schema.chain(zone).collect()
}

fn options(server: &SqlServer) -> anyhow::Result<PgConnectOptions> {
    let mut options = PgConnectOptions::new_without_pgpass()
        .host(&server.host)
        .port(server.port)
        .username(&server.user)
        .password(&server.password)
        .database(&server.database)
        .application_name("tandem")
        .extra_float_digits(None)
        .statement_cache_capacity(0)
        .ssl_mode(match server.tls.mode {
            TlsMode::Disabled => PgSslMode::Disable,
            TlsMode::Preferred => PgSslMode::Prefer,
            TlsMode::Required => PgSslMode::Require,
            // The driver always trusts the public authorities as well, so any certificate would do without its name.
            TlsMode::VerifyIssuer | TlsMode::VerifyHost => PgSslMode::VerifyFull,
        })
        .disable_statement_logging();
    if let Some(file) = server.tls.issuers.as_ref().filter(|_| server.tls.mode >= TlsMode::VerifyIssuer) {
        options = options.ssl_root_cert_from_pem(certificates_in_pem(&file.certificates()?));
    }
    if let Some((chain, key)) = server.tls.identity.as_ref().map(identity_in_pem).transpose()? {
        options = options.ssl_client_cert_from_pem(chain).ssl_client_key_from_pem(key);
    }
    Ok(options)
}

pub(super) async fn begin(link: &mut Link, text: &'static str) -> sqlx::Result<()> {
    link.connection.execute(sqlx::raw_sql(sqlx::AssertSqlSafe(format!("{text}{}", link.settings)))).await.map(drop)
}

pub(super) async fn run(link: &mut Link, text: &'static str) -> sqlx::Result<()> {
    link.connection.execute(sqlx::raw_sql(text)).await.map(drop)
}

pub(super) async fn each(
    link: &mut Link,
    statement: &Statement,
    silence: Duration,
    mut take: impl FnMut(Row) -> Result<(), Failure>,
) -> Result<u64, Failure> {
    let query = sqlx::query(sqlx::AssertSqlSafe(dialect::postgres_text(statement))).persistent(false);
    let query = statement.parameters.iter().map(dialect::postgres_value).fold(query, |query, value| match value {
        Value::Null => query,
        Value::Integer(value) => query.bind(value),
        Value::Text(value) => query.bind(&*value),
    });
    let (mut results, mut columns, mut matched) = (link.connection.fetch_many(query), None, 0);
    while let Some(result) = within(silence, results.try_next()).await? {
        match result {
            Either::Left(done) => matched += done.rows_affected(),
            Either::Right(row) => take(decoded(&row, &mut columns)?)?,
        }
    }
    Ok(matched)
}

/// Decodes a row. All rows of a result share the names of their `columns`.
fn decoded(row: &PgRow, columns: &mut Option<Arc<[String]>>) -> sqlx::Result<Row> {
    let columns = columns.get_or_insert_with(|| row.columns().iter().map(|it| it.name().to_owned()).collect());
    let value = |at| {
        let raw = row.try_get_raw(at)?;
        Ok(match raw.type_info().name() {
            _ if raw.is_null() => Value::Null,
            "INT2" | "INT4" | "INT8" => Value::Integer(row.try_get_unchecked(at)?),
            "BOOL" => Value::from(row.try_get::<bool, _>(at)?),
            // MySQL drops the padding by itself.
            "CHAR" => Value::from(row.try_get::<&str, _>(at)?.trim_end_matches(' ')),
            _ => Value::from(row.try_get::<&str, _>(at)?),
        })
    };
    Ok(Row { values: (0..columns.len()).map(value).collect::<sqlx::Result<_>>()?, columns: Arc::clone(columns) })
}

impl From<sqlx::Error> for Failure {
    fn from(error: sqlx::Error) -> Self {
        let Some(refusal) = error.as_database_error() else { return Failure::Broken(error.to_string()) };
        let text = refusal.message().to_owned();
        match refusal.code().unwrap_or_default().get(..2) {
            Some("22") => DatabaseError::unfit(text).into(),
            Some("40") => DatabaseError::Conflict(text).into(),
            // Faults of the connection, lack of resources, and a server that starts or stops.
            Some("08" | "53" | "57") => Failure::Broken(text),
            _ => DatabaseError::from(error).into(),
        }
    }
}

impl From<sqlx::Error> for DatabaseError {
    fn from(error: sqlx::Error) -> Self {
        match error.as_database_error() {
            Some(refusal) if refusal.is_unique_violation() => DatabaseError::Duplicate(refusal.message().to_owned()),
            Some(refusal) => DatabaseError::failed(refusal.message()),
            None => DatabaseError::failed(&error),
        }
    }
}
