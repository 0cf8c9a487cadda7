//! One file of the embedded database, with its connections. Everything here blocks.
//!
//! A file that turns out to be damaged answers nothing any more.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::Context as _;
use parking_lot::Mutex;
use rusqlite::{Connection, OpenFlags};

use super::seal::Seal;
use super::statement::{Found, Row, Statement};
use super::transaction::Outcome;
use super::{DatabaseError, drivers, sqlite};

/// Idle connections for reads that are kept. Each has a cache of up to 2 MiB.
const READERS_KEPT: usize = 8;

/// An open file, removed when its last user is done.
pub(super) struct WorkingCopy {
    path: PathBuf,
    readers: Mutex<Vec<Connection>>,
    writer: Mutex<Connection>,
    seal: Seal,
    damage: OnceLock<String>,
}

impl WorkingCopy {
    pub(super) fn open(path: &Path) -> anyhow::Result<Self> {
        let writer = sqlite::open(path, "WAL")?;
        // The first read creates the write-ahead log, which must be there before the seal.
        writer.query_row("SELECT count(*) FROM users", [], |_| Ok(()))?;
        let (readers, damage) = (Mutex::default(), OnceLock::new());
        Ok(WorkingCopy { path: path.to_owned(), readers, writer: writer.into(), seal: Seal::of(path), damage })
    }

    /// Why the file must not be used.
    pub(super) fn damage(&self) -> Option<&String> {
        if let Some(path) = self.seal.broken() {
            self.condemn(format!("{} was changed, truncated or removed by another program", path.display()));
        }
        self.damage.get()
    }

    pub(super) fn condemn(&self, why: String) {
        self.damage.get_or_init(|| {
            tracing::error!(
                why,
                "the working copy of the embedded database is damaged, and is rebuilt from the Raft log"
            );
            why
        });
    }

    pub(super) fn check(&self) -> Result<(), DatabaseError> {
        self.damage().map_or(Ok(()), |why| Err(DatabaseError::Failed(format!("the database is being repaired: {why}"))))
    }

    fn note(&self, error: &rusqlite::Error) {
        if drivers::is_corrupt(error) {
            self.condemn(format!("{}: {error}", self.path.display()));
        }
    }

    /// A further connection.
    pub(super) fn connect(&self) -> rusqlite::Result<Connection> {
        sqlite::connect(&self.path, OpenFlags::empty())
    }

    /// The rows that a statement finds, as long as they are not too many.
    pub(super) fn query(&self, statement: &Statement) -> Result<Vec<Row>, DatabaseError> {
        let idle = self.readers.lock().pop();
        let reader = idle.map_or_else(|| self.connect().inspect_err(|error| self.note(error)), Ok);
        let reader = reader.map_err(|error| self.check().err().unwrap_or(error.into()))?;
        let rows = self.read(&reader, statement)?;
        let mut readers = self.readers.lock();
        if readers.len() < READERS_KEPT {
            readers.push(reader);
        }
        Ok(rows)
    }

    /// As [`WorkingCopy::query`], for a few rows by a key. It takes the connection that writes, if that is free: all others
    /// forget their cached pages at every write.
    pub(super) fn look_up(&self, statement: &Statement) -> Result<Vec<Row>, DatabaseError> {
        self.writer.try_lock().map_or_else(|| self.query(statement), |writer| self.read(&writer, statement))
    }

    fn read(&self, connection: &Connection, statement: &Statement) -> Result<Vec<Row>, DatabaseError> {
        let mut found = Found::by(statement);
        let read = drivers::each(connection, statement, &mut |row| found.add(row).map_err(anyhow::Error::msg));
        let read = read.map_err(|error| match error.downcast::<rusqlite::Error>() {
            Ok(error) => {
                self.note(&error);
                error.into()
            }
            Err(error) => DatabaseError::failed(error),
        });
        // After the read, so that damage during it counts.
        self.check().and(read).map(|()| found.rows)
    }

    /// Executes transactions of the log.
    pub(super) fn apply(&self, transactions: &[&[Statement]]) -> anyhow::Result<Vec<Outcome>> {
        let writer = self.writer.lock();
        self.check()?;
        self.seal.open();
        let applied = drivers::apply(&writer, transactions).inspect_err(|error| self.note(error));
        self.seal.close();
        if !writer.is_autocommit() {
            self.condemn(format!("{}: a transaction cannot be rolled back", self.path.display()));
        }
        applied.with_context(|| format!("{} cannot be written", self.path.display()))
    }

    /// Copies everything into an empty file.
    pub(super) fn copy_to(&self, path: &str) -> anyhow::Result<()> {
        self.writer.lock().execute("VACUUM INTO ?", [path])?;
        Ok(self.check()?)
    }
}

impl Drop for WorkingCopy {
    fn drop(&mut self) {
        // The next start removes files that remain.
        self.seal.paths.iter().for_each(|path| drop(fs::remove_file(path)));
    }
}
