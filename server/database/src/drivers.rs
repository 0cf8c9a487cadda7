//! Runs statements on SQLite through `sqlx`.

use std::sync::Arc;

use futures::TryStreamExt as _;
use futures::executor::block_on_stream;
use sqlx::sqlite::{SqliteArguments, SqliteRow};
use sqlx::{Column as _, Row as _, Sqlite, SqliteConnection, SqlitePool, TypeInfo as _, ValueRef as _};

use super::statement::{Found, Row, Statement, Value};
use super::{DatabaseError, dialect};

fn prepared(statement: &Statement) -> sqlx::query::Query<'static, Sqlite, SqliteArguments> {
    let text = dialect::sqlite(&statement.text).into_owned();
    let query = sqlx::query(sqlx::AssertSqlSafe(text)).persistent(statement.is_kept());
    statement.values.iter().fold(query, |query, value| match value {
        Value::Null => query.bind(None::<&str>),
        Value::Integer(value) => query.bind(*value),
        Value::Text(value) => query.bind(&**value),
    })
}

/// Decodes a row. All rows of a result share the names of their `columns`.
fn decoded(row: &SqliteRow, columns: &mut Option<Arc<[String]>>) -> sqlx::Result<Row> {
    let columns = columns.get_or_insert_with(|| row.columns().iter().map(|it| it.name().to_owned()).collect());
    let mut values = Vec::with_capacity(columns.len());
    for at in 0..columns.len() {
        let raw = row.try_get_raw(at)?;
        values.push(match raw.type_info().name() {
            _ if raw.is_null() => Value::Null,
            "INTEGER" | "BOOLEAN" => Value::Integer(row.try_get_unchecked(at)?),
            _ => Value::Text(row.try_get_unchecked::<&str, _>(at)?.into()),
        });
    }
    Ok(Row { columns: Arc::clone(columns), values })
}

/// The rows that a statement finds, as long as they are not too many.
pub(crate) async fn query(pool: &SqlitePool, statement: &Statement) -> sqlx::Result<Vec<Row>> {
    let (mut rows, mut found, mut columns) = (prepared(statement).fetch(pool), Found::default(), None);
    while let Some(row) = rows.try_next().await? {
        found.add(decoded(&row, &mut columns)?).map_err(sqlx::Error::InvalidArgument)?;
    }
    Ok(found.rows)
}

/// Passes on the rows that a statement finds, however many they are. Blocks.
pub(crate) fn each(
    connection: &mut SqliteConnection,
    statement: &Statement,
    take: &mut dyn FnMut(Row) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut columns = None;
    block_on_stream(prepared(statement).fetch(connection)).try_for_each(|row| take(decoded(&row?, &mut columns)?))
}

/// Executes statements in an open transaction and commits it.
pub(crate) async fn commit(
    mut transaction: sqlx::Transaction<'_, Sqlite>,
    statements: &[Statement],
) -> sqlx::Result<Vec<u64>> {
    let mut matched = Vec::with_capacity(statements.len());
    for statement in statements {
        matched.push(prepared(statement).execute(&mut *transaction).await?.rows_affected());
    }
    transaction.commit().await?;
    Ok(matched)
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
