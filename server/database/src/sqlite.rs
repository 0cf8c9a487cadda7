//! Opens SQLite files and migrates their schema.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use anyhow::Context as _;
use rusqlite::functions::FunctionFlags;
use rusqlite::{Connection, OpenFlags};
use tandem_raft::core::store::StoreError;

/// `PRAGMA user_version` counts how many of these a file has had. Only add to the end, together with a new data format,
/// and keep the statements of older logs valid. Files of format 2 have the tables of the first one, and version 0.
const MIGRATIONS: [&str; 2] = [include_str!("schema/sqlite.sql"), include_str!("schema/sqlite-2.sql")];

/// Prepared statements that a connection keeps.
const STATEMENTS_MAX: usize = 100;

/// Connects to a file. None is ever synced by SQLite: the log is what is durable.
pub(super) fn connect(path: &Path, flags: OpenFlags) -> rusqlite::Result<Connection> {
    let flags = flags | OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    // This VFS keeps the index of the write-ahead log in memory, and not in one more file that could be damaged.
    let connection = Connection::open_with_flags_and_vfs(path, flags, c"unix-excl")?;
    connection.set_prepared_statement_cache_capacity(STATEMENTS_MAX);
    // `LIKE` as in MySQL with the collation of the official schema.
    connection.execute_batch("PRAGMA synchronous = OFF; PRAGMA case_sensitive_like = ON")?;
    // Several times as fast as `LIKE` and `instr`, which compare byte by byte.
    connection.create_scalar_function("contains", 2, FunctionFlags::SQLITE_UTF8, |call| {
        let [text, part] = [0, 1].map(|at| call.get_raw(at).as_bytes().unwrap_or_default());
        Ok(memchr::memmem::find(text, part).is_some())
    })?;
    // The Raft logs of releases up to 0.3.0 wrap each time in this function.
    connection
        .create_scalar_function("FROM_MILLIS", 1, FunctionFlags::SQLITE_UTF8, |call| call.get::<Option<i64>>(0))?;
    Ok(connection)
}

/// Opens a file, or creates it, with the present schema and this `journal_mode`.
pub(super) fn open(path: &Path, journal: &str) -> anyhow::Result<Connection> {
    let connection = connect(path, OpenFlags::SQLITE_OPEN_CREATE)?;
    connection.pragma_update(None, "journal_mode", journal)?;
    migrate(&connection, &MIGRATIONS)?;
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

fn migrate(connection: &Connection, migrations: &[&'static str]) -> anyhow::Result<()> {
    let version: u32 = connection.pragma_query_value(None, "user_version", |row| row.get(0))?;
    let lacking = migrations.get(version as usize..).ok_or_else(|| newer(version, migrations.len()))?;
    for (migration, number) in lacking.iter().zip(version + 1..) {
        let migrated = connection.execute_batch(&format!("BEGIN; {migration}; PRAGMA user_version = {number}; COMMIT"));
        migrated.with_context(|| format!("migration {number} of the embedded database failed"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_migration_runs_once_and_newer_files_are_refused() {
        let steps = ["CREATE TABLE t (a INTEGER)", "INSERT INTO t VALUES (1)", "ALTER TABLE t ADD b INTEGER DEFAULT 2"];
        let connection = Connection::open_in_memory().unwrap();
        for known in [2, 2, 3, 3] {
            migrate(&connection, &steps[..known]).unwrap();
        }
        let rows: String = connection.query_row("SELECT group_concat(a || b) FROM t", [], |row| row.get(0)).unwrap();
        assert_eq!(rows, "12");
        let refusal = migrate(&connection, &steps[..2]).unwrap_err();
        assert!(matches!(refusal.downcast_ref(), Some(StoreError::Newer(what)) if what.contains("schema 3")));
    }
}
