//! PostgreSQL.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use sqlx::postgres::{PgConnectOptions, PgRow, PgSslMode};
use sqlx::{
    Column as _, ConnectOptions as _, Either, Executor as _, PgConnection, Row as _, TypeInfo as _, ValueRef as _,
};
use tandem_common::settings::jdbc::{SqlServer, TlsMode};

use super::connection::{Failure, certificates_in_pem, identity_in_pem, within};
use crate::{DatabaseError, Row, Statement, Value, dialect};

pub(super) fn options(server: &SqlServer) -> anyhow::Result<PgConnectOptions> {
    let mut options = PgConnectOptions::new_without_pgpass()
        .host(&server.host)
        .port(server.port)
        .username(&server.user)
        .password(&server.password)
        .database(&server.database)
        .application_name("tandem")
        .options(server.schema.iter().map(|schema| ("search_path", schema.replace(' ', ""))))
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

pub(super) async fn connect(options: &PgConnectOptions) -> Result<PgConnection, Failure> {
    let of_tls = |error: &dyn std::fmt::Display| DatabaseError::Failed(format!("TLS fails: {error}")).into();
    options.connect().await.map_err(|error| match error {
        sqlx::Error::Tls(error) => of_tls(&error),
        sqlx::Error::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => of_tls(&error),
        error => error.into(),
    })
}

pub(super) async fn run(link: &mut PgConnection, text: &'static str) -> sqlx::Result<()> {
    link.execute(sqlx::raw_sql(text)).await.map(drop)
}

pub(super) async fn each(
    link: &mut PgConnection,
    statement: &Statement,
    silence: Duration,
    mut take: impl FnMut(Row) -> Result<(), Failure>,
) -> Result<u64, Failure> {
    let query = sqlx::query(sqlx::AssertSqlSafe(dialect::postgres(statement))).persistent(statement.is_kept());
    let query = statement.values.iter().fold(query, |query, value| match value {
        Value::Null => query,
        Value::Integer(value) => query.bind(*value),
        Value::Text(value) => query.bind(&**value),
    });
    let (mut results, mut columns, mut matched) = (link.fetch_many(query), None, 0);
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
