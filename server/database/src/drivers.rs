//! Runs statements on a SQLite connection. Everything here blocks.

use std::sync::Arc;

use rusqlite::types::ValueRef;
use rusqlite::{Connection, ErrorCode, ffi};

use super::DatabaseError;
use super::statement::{Row, Statement, Value};
use super::transaction::Outcome;

/// Prepares a statement, binds its values, and passes it on.
fn prepared<T, E: From<rusqlite::Error>>(
    connection: &Connection,
    statement: &Statement,
    run: impl FnOnce(&mut rusqlite::Statement<'_>) -> Result<T, E>,
) -> Result<T, E> {
    let bound = |prepared: &mut rusqlite::Statement<'_>| {
        for (at, value) in (1..=prepared.parameter_count()).zip(statement.values()) {
            match value {
                Value::Null => prepared.raw_bind_parameter(at, rusqlite::types::Null)?,
                Value::Integer(value) => prepared.raw_bind_parameter(at, value)?,
                Value::Text(value) => prepared.raw_bind_parameter(at, &**value)?,
            }
        }
        run(prepared)
    };
    match statement.is_kept() {
        true => bound(&mut *connection.prepare_cached(&statement.text)?),
        false => bound(&mut connection.prepare(&statement.text)?),
    }
}

fn decoded(value: ValueRef<'_>) -> rusqlite::Result<Value> {
    Ok(match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => Value::Integer(number),
        ValueRef::Real(number) => number.to_string().into(),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => str::from_utf8(bytes)?.into(),
    })
}

/// Passes on the rows that a statement finds, however many they are.
pub(crate) fn each(
    connection: &Connection,
    statement: &Statement,
    take: &mut dyn FnMut(Row) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    prepared(connection, statement, |prepared| {
        let columns: Arc<[String]> = prepared.column_names().map(str::to_owned).collect();
        let mut rows = prepared.raw_query();
        while let Some(row) = rows.next()? {
            let values = (0..columns.len()).map(|at| decoded(row.get_ref(at)?)).collect::<Result<_, _>>()?;
            take(Row { columns: Arc::clone(&columns), values })?;
        }
        Ok(())
    })
}

/// Executes transactions of the log. A refusal that every node comes to is an outcome. After an error nothing has
/// changed.
pub(crate) fn apply(connection: &Connection, transactions: &[&[Statement]]) -> rusqlite::Result<Vec<Outcome>> {
    // Refusals are rare, and a savepoint copies every page that its transaction changes.
    match commit(connection, transactions, |statements| execute(connection, statements).map(Ok)) {
        Err(error) if is_refusal(&error) => commit(connection, transactions, |statements| {
            connection.execute_batch("SAVEPOINT one")?;
            match execute(connection, statements) {
                Ok(matched) => connection.execute_batch("RELEASE one").map(|()| Ok(matched)),
                Err(error) if is_refusal(&error) => {
                    connection.execute_batch("ROLLBACK TO one; RELEASE one").map(|()| Err(error.into()))
                }
                Err(error) => Err(error),
            }
        }),
        done => done,
    }
}

/// Runs all transactions within one of SQLite, which writes each changed page once.
fn commit(
    connection: &Connection,
    transactions: &[&[Statement]],
    run: impl Fn(&[Statement]) -> rusqlite::Result<Outcome>,
) -> rusqlite::Result<Vec<Outcome>> {
    let all = connection.unchecked_transaction()?;
    let outcomes = transactions.iter().map(|statements| run(statements)).collect::<Result<_, _>>()?;
    all.commit().map(|()| outcomes)
}

fn execute(connection: &Connection, statements: &[Statement]) -> rusqlite::Result<Vec<u64>> {
    statements.iter().map(|statement| prepared(connection, statement, |it| Ok(it.raw_execute()? as u64))).collect()
}

fn failure(error: &rusqlite::Error) -> Option<(&ffi::Error, &str)> {
    match error {
        rusqlite::Error::SqliteFailure(failure, message) => Some((failure, message.as_deref().unwrap_or_default())),
        rusqlite::Error::SqlInputError { error, msg, .. } => Some((error, msg)),
        _ => None,
    }
}

/// Whether every node comes to this error. `SQLITE_ERROR` depends on the schema alone, and a node stops before an entry
/// that is newer than its schema.
fn is_refusal(error: &rusqlite::Error) -> bool {
    let refusals =
        [ffi::SQLITE_ERROR, ffi::SQLITE_TOOBIG, ffi::SQLITE_CONSTRAINT, ffi::SQLITE_MISMATCH, ffi::SQLITE_RANGE];
    failure(error).is_some_and(|(failure, _)| refusals.contains(&(failure.extended_code.get() & 0xff)))
}

/// Whether the file is not what SQLite wrote.
pub(crate) fn is_corrupt(error: &rusqlite::Error) -> bool {
    let code = error.sqlite_error_code();
    matches!(code, Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
        || matches!(error, rusqlite::Error::Utf8Error(..))
}

impl From<rusqlite::Error> for DatabaseError {
    fn from(error: rusqlite::Error) -> Self {
        const DUPLICATE: [i32; 2] = [ffi::SQLITE_CONSTRAINT_UNIQUE, ffi::SQLITE_CONSTRAINT_PRIMARYKEY];
        match failure(&error).filter(|(_, message)| !message.is_empty()) {
            Some((failure, message)) if DUPLICATE.contains(&failure.extended_code.get()) => {
                DatabaseError::Duplicate(message.to_owned())
            }
            Some((_, message)) => DatabaseError::failed(message),
            None => DatabaseError::failed(&error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql;

    #[test]
    fn a_refused_transaction_leaves_nothing_and_spares_the_others_of_its_batch() {
        let connection = Connection::open_in_memory().unwrap();
        connection.execute_batch("CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE)").unwrap();
        let add = |name: &str| sql("INSERT INTO t (name) VALUES (?)").bind(name);
        let outcomes = apply(&connection, &[&[add("a")], &[add("b"), add("a")], &[add("c")]]).unwrap();
        let duplicate = DatabaseError::Duplicate("UNIQUE constraint failed: t.name".to_owned());
        assert_eq!(outcomes, [Ok(vec![1]), Err(duplicate), Ok(vec![1])]);
        let rows: String =
            connection.query_row("SELECT group_concat(id || name) FROM t", [], |row| row.get(0)).unwrap();
        assert_eq!(rows, "1a,2c", "the same ids as with one transaction at a time");
    }
}
