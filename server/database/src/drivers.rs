//! Runs statements through `sqlx`. Both drivers get the same functions from one macro: their types have no trait in
//! common that counts matched rows.

use std::sync::Arc;

use futures::TryStreamExt as _;
use futures::executor::block_on_stream;
use sqlx::{Column as _, Row as _, TypeInfo as _, ValueRef as _};

use super::statement::{Row, Statement, Value};
use super::{DatabaseError, dialect};

/// Maximum size of the texts in the result of one query, bytes.
const FOUND_BYTES_MAX: usize = 64 << 20;
/// Longer statements are prepared anew each time: those with long lists differ each time.
const KEPT_BYTES_MAX: usize = 2 << 10;

macro_rules! driver {
    ($name:ident, $database:ident) => {
        pub(super) mod $name {
            use super::*;

            type Query = sqlx::query::Query<'static, sqlx::$database, <sqlx::$database as sqlx::Database>::Arguments>;

            fn prepared(statement: &Statement) -> Query {
                let text = dialect::$name(&statement.text).into_owned();
                let is_kept = text.len() <= KEPT_BYTES_MAX;
                let query: Query = sqlx::query(sqlx::AssertSqlSafe(text)).persistent(is_kept);
                statement.values.iter().fold(query, |query, value| match value {
                    Value::Null => query.bind(None::<&str>),
                    Value::Integer(value) => query.bind(*value),
                    Value::Text(value) => query.bind(&**value),
                })
            }

            /// Decodes a row. All rows of a result share the names of their `columns`.
            fn decoded(
                row: &<sqlx::$database as sqlx::Database>::Row,
                columns: &mut Option<Arc<[String]>>,
            ) -> sqlx::Result<Row> {
                let columns =
                    columns.get_or_insert_with(|| row.columns().iter().map(|it| it.name().to_owned()).collect());
                let mut values = Vec::with_capacity(columns.len());
                for at in 0..columns.len() {
                    let raw = row.try_get_raw(at)?;
                    values.push(if raw.is_null() {
                        Value::Null
                    } else if is_integer(raw.type_info().name()) {
                        Value::Integer(row.try_get_unchecked(at)?)
                    } else {
                        Value::Text(row.try_get_unchecked::<&str, _>(at)?.into())
                    });
                }
                Ok(Row { columns: Arc::clone(columns), values })
            }

            /// The rows that a statement finds, as long as they are not too many.
            pub(crate) async fn query(
                pool: &sqlx::Pool<sqlx::$database>,
                statement: &Statement,
            ) -> sqlx::Result<Vec<Row>> {
                let mut found = prepared(statement).fetch(pool);
                let (mut rows, mut columns, mut bytes) = (Vec::new(), None, 0);
                while let Some(row) = found.try_next().await? {
                    let row = decoded(&row, &mut columns)?;
                    bytes += row.values.iter().map(Value::text_bytes).sum::<usize>();
                    if bytes > FOUND_BYTES_MAX {
                        let why = format!("there are more than {} MiB to read; ask for less", FOUND_BYTES_MAX >> 20);
                        return Err(sqlx::Error::InvalidArgument(why));
                    }
                    rows.push(row);
                }
                Ok(rows)
            }

            /// Passes on the rows that a statement finds, however many they are. Blocks.
            pub(crate) fn each(
                connection: &mut <sqlx::$database as sqlx::Database>::Connection,
                statement: &Statement,
                take: &mut dyn FnMut(Row) -> anyhow::Result<()>,
            ) -> anyhow::Result<()> {
                let mut columns = None;
                block_on_stream(prepared(statement).fetch(connection))
                    .try_for_each(|row| take(decoded(&row?, &mut columns)?))
            }

            /// Executes statements in an open transaction and commits it.
            pub(crate) async fn commit(
                mut transaction: sqlx::Transaction<'_, sqlx::$database>,
                statements: &[Statement],
            ) -> Result<Vec<u64>, sqlx::Error> {
                let mut matched = Vec::with_capacity(statements.len());
                for statement in statements {
                    matched.push(prepared(statement).execute(&mut *transaction).await?.rows_affected());
                }
                transaction.commit().await?;
                Ok(matched)
            }
        }
    };
}

driver!(sqlite, Sqlite);
driver!(mysql, MySql);

/// Whether a type of either kind holds whole numbers.
fn is_integer(name: &str) -> bool {
    name.contains("INT") || name == "BOOLEAN"
}

impl From<sqlx::Error> for DatabaseError {
    fn from(error: sqlx::Error) -> Self {
        /// Deadlock, and a lock that was waited for in vain.
        const LOST: [u16; 2] = [1213, 1205];
        let Some(refusal) = error.as_database_error() else { return DatabaseError::failed(&error) };
        let text = refusal.message().to_owned();
        let number = refusal.try_downcast_ref::<sqlx::mysql::MySqlDatabaseError>().map(|error| error.number());
        match number {
            _ if refusal.is_unique_violation() => DatabaseError::Duplicate(text),
            Some(number) if LOST.contains(&number) => DatabaseError::Conflict(text),
            _ => DatabaseError::Failed(text),
        }
    }
}
