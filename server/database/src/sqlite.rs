//! Opens SQLite files and migrates their schema.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use anyhow::Context as _;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqliteSynchronous};
use sqlx::{ConnectOptions as _, Connection as _, SqliteConnection};
use tandem_raft::core::store::StoreError;

use super::statement::Statement;
use super::transaction::Outcome;
use super::{DatabaseError, drivers};

/// `PRAGMA user_version` counts how many of these a file has had. Only add to the end, together with a new data format,
/// and keep the statements of older logs valid. Files of format 2 have the tables of the first one, and version 0.
const MIGRATIONS: [&str; 2] = [include_str!("schema/sqlite.sql"), include_str!("schema/sqlite-2.sql")];

/// How to open a file. None is ever synced by SQLite: the log is what is durable.
pub(super) fn options(path: &Path, journal: SqliteJournalMode) -> SqliteConnectOptions {
    SqliteConnectOptions::new()
        .filename(path)
        // Keeps the index of the write-ahead log in memory, and not in one more file that could be damaged.
        .vfs("unix-excl")
        .journal_mode(journal)
        .synchronous(SqliteSynchronous::Off)
        // As in MySQL with the collation of the official schema.
        .pragma("case_sensitive_like", "ON")
        // A row may have 10 MiB.
        .row_buffer_size(4)
        .disable_statement_logging()
}

/// Opens a file, or creates it, with the present schema.
pub(super) async fn open(options: SqliteConnectOptions) -> anyhow::Result<SqliteConnection> {
    let mut connection = options.create_if_missing(true).connect().await?;
    migrate(&mut connection, &MIGRATIONS).await?;
    Ok(connection)
}

/// Checks, without opening it as a database, that an intact file is not of a newer release.
///
/// # Errors
/// If it is, or cannot be read.
pub fn check_schema(path: &Path) -> Result<(), StoreError> {
    /// Offset of `user_version` in the file header.
    const AT: u64 = 60;
    let mut version = [0; 4];
    let read = File::open(path).and_then(|file| file.read_exact_at(&mut version, AT));
    read.map_err(|error| StoreError::Io(error.to_string()).at(path))?;
    match u32::from_be_bytes(version) {
        version if version as usize > MIGRATIONS.len() => Err(newer(version, MIGRATIONS.len()).at(path)),
        _ => Ok(()),
    }
}

fn newer(version: u32, known: usize) -> StoreError {
    StoreError::Newer(format!("the embedded database has schema {version}, and this program reads up to {known}"))
}

async fn migrate(connection: &mut SqliteConnection, migrations: &[&'static str]) -> anyhow::Result<()> {
    let version: u32 = sqlx::query_scalar("PRAGMA user_version").fetch_one(&mut *connection).await?;
    let lacking = migrations.get(version as usize..).ok_or_else(|| newer(version, migrations.len()))?;
    for (migration, number) in lacking.iter().zip(version + 1..) {
        let text = format!("BEGIN; {migration}; PRAGMA user_version = {number}; COMMIT");
        let migrated = sqlx::raw_sql(sqlx::AssertSqlSafe(text)).execute(&mut *connection).await;
        migrated.with_context(|| format!("migration {number} of the embedded database fails"))?;
    }
    Ok(())
}

/// Executes statements of the log. A refusal that every node comes to is an outcome, anything else an error.
pub(super) async fn apply(connection: &mut SqliteConnection, statements: &[Statement]) -> sqlx::Result<Outcome> {
    /// `SQLITE_ERROR`, `SQLITE_TOOBIG`, `SQLITE_CONSTRAINT`, `SQLITE_MISMATCH` and `SQLITE_RANGE`. The first depends on
    /// the schema alone, and a node stops before an entry that is newer than its schema.
    const REFUSALS: [u32; 5] = [1, 18, 19, 20, 25];
    match drivers::commit(connection.begin().await?, statements).await {
        Ok(matched) => Ok(Ok(matched)),
        Err(error) if code(&error).is_some_and(|code| REFUSALS.contains(&code)) => Ok(Err(DatabaseError::from(error))),
        Err(error) => Err(error),
    }
}

/// Whether SQLite found that the file is not what it wrote: `SQLITE_CORRUPT` or `SQLITE_NOTADB`.
pub(super) fn is_corrupt(error: &sqlx::Error) -> bool {
    matches!(code(error), Some(11 | 26))
}

fn code(error: &sqlx::Error) -> Option<u32> {
    error.as_database_error()?.code()?.parse::<u32>().ok().map(|code| code & 0xff)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_migration_runs_once_and_newer_files_are_refused() {
        let steps = ["CREATE TABLE t (a INTEGER)", "INSERT INTO t VALUES (1)", "ALTER TABLE t ADD b INTEGER DEFAULT 2"];
        let mut connection = SqliteConnectOptions::new().connect().await.unwrap();
        for known in [2, 2, 3, 3] {
            migrate(&mut connection, &steps[..known]).await.unwrap();
        }
        let rows: Vec<(i64, i64)> = sqlx::query_as("SELECT a, b FROM t").fetch_all(&mut connection).await.unwrap();
        assert_eq!(rows, [(1, 2)]);
        let refusal = migrate(&mut connection, &steps[..2]).await.unwrap_err();
        assert!(matches!(refusal.downcast_ref(), Some(StoreError::Newer(what)) if what.contains("schema 3")));
    }
}
