//! The embedded database. Durable are only the consensus log and its snapshots. The database files are a working copy:
//! they begin empty at each start and are filled from the log, so they are never synced to the disk. A node without
//! configurations opens none, which spares it a quarter of its memory.
//!
//! A working copy that turns out to be damaged answers nothing until it is replaced.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use futures::executor::block_on;
use parking_lot::RwLock;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions};
use sqlx::{ConnectOptions as _, SqliteConnection, SqlitePool};
use tandem_common::telemetry::logs::Seldom;
use tandem_raft::private;
use tokio::runtime::Handle;
use tokio::sync::Mutex;

use super::seal::Seal;
use super::statement::{Row, Statement};
use super::tables::Tables;
use super::transaction::Outcome;
use super::{DatabaseError, drivers, sqlite};

/// Connections that read beside the one that writes. Each has a thread.
const READERS_MAX: u32 = 3;
/// A connection that is not used for so long ends.
const IDLE: Duration = Duration::from_secs(60);
/// A wrong content has the working copy replaced at most this often. That does not help if a snapshot has it, too.
const SUSPICION_PERIOD: Duration = Duration::from_secs(600);

/// The embedded database.
pub(super) struct Embedded {
    folder: PathBuf,
    runtime: Handle,
    /// Number of the next file.
    next: AtomicU64,
    /// The open file. `None` as long as the log has nothing for it.
    current: RwLock<Option<Arc<File>>>,
    opening: Mutex<()>,
    suspicion: Seldom,
}

/// An open file, removed when its last user is done.
struct File {
    options: SqliteConnectOptions,
    readers: SqlitePool,
    writer: Mutex<Writer>,
    seal: Seal,
    damage: OnceLock<String>,
}

struct Writer {
    connection: SqliteConnection,
    /// Whether it failed. SQLite and its driver may then disagree on whether a transaction is open.
    has_failed: bool,
}

impl File {
    async fn open(path: &Path, runtime: &Handle) -> anyhow::Result<Self> {
        let options = sqlite::options(path, SqliteJournalMode::Wal);
        let mut connection = sqlite::open(options.clone()).await?;
        // The first read creates the write-ahead log, which must be there before the seal.
        sqlx::query("SELECT count(*) FROM users").execute(&mut connection).await?;
        // The pool starts a task, also when a thread outside the runtime opens it.
        let _runtime = runtime.enter();
        let readers = SqlitePoolOptions::new()
            .max_connections(READERS_MAX)
            .idle_timeout(IDLE)
            .test_before_acquire(false)
            .connect_lazy_with(options.clone());
        let writer = Mutex::new(Writer { connection, has_failed: false });
        Ok(File { options, readers, writer, seal: Seal::of(path), damage: OnceLock::new() })
    }

    /// Why the file must not be used.
    fn damage(&self) -> Option<&String> {
        if let Some(path) = self.seal.broken() {
            self.condemn(format!("{} was changed, cut or removed by something else", path.display()));
        }
        self.damage.get()
    }

    fn condemn(&self, why: String) {
        self.damage.get_or_init(|| {
            tracing::error!(why, "the working copy of the embedded database is damaged, and is made anew from the log");
            why
        });
    }

    fn check(&self) -> Result<(), DatabaseError> {
        self.damage().map_or(Ok(()), |why| Err(DatabaseError::Failed(format!("the database is being mended: {why}"))))
    }

    fn note(&self, error: &sqlx::Error) {
        if sqlite::is_corrupt(error) || matches!(error, sqlx::Error::ColumnDecode { .. }) {
            self.condemn(format!("{}: {error}", self.options.get_filename().display()));
        }
    }

    async fn apply(&self, statements: &[Statement]) -> anyhow::Result<Outcome> {
        let mut writer = self.writer.lock().await;
        self.check()?;
        self.seal.open();
        let applied = async {
            if writer.has_failed {
                writer.connection = self.options.connect().await?;
            }
            sqlite::apply(&mut writer.connection, statements).await
        };
        let applied = applied.await.inspect_err(|error| self.note(error));
        self.seal.close();
        writer.has_failed = applied.is_err();
        applied.with_context(|| format!("{} cannot be written", self.options.get_filename().display()))
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // The next start removes files that remain.
        self.seal.paths.iter().for_each(|path| drop(fs::remove_file(path)));
    }
}

impl Embedded {
    /// An empty database with its files in this folder, which is emptied.
    pub(super) fn open(folder: PathBuf) -> anyhow::Result<Self> {
        let shown = folder.display().to_string();
        if folder.exists() {
            fs::remove_dir_all(&folder).with_context(|| format!("cannot empty {shown}"))?;
        }
        private::folder(&folder).with_context(|| format!("cannot make {shown}"))?;
        let (current, opening, suspicion) = (RwLock::default(), Mutex::default(), Seldom::every(SUSPICION_PERIOD));
        Ok(Embedded { folder, runtime: Handle::current(), next: AtomicU64::new(0), current, opening, suspicion })
    }

    /// Whether nothing was ever written.
    pub(super) fn is_untouched(&self) -> bool {
        self.current.read().is_none()
    }

    async fn current(&self) -> anyhow::Result<Arc<File>> {
        let current = || self.current.read().clone();
        if let Some(file) = current() {
            return Ok(file);
        }
        let _opening = self.opening.lock().await;
        if let Some(file) = current() {
            return Ok(file);
        }
        let file = self.opened(&self.next_path()?, Ok(())).await?;
        Ok(Arc::clone(self.current.write().get_or_insert(file)))
    }

    fn next_path(&self) -> anyhow::Result<PathBuf> {
        private::folder(&self.folder).with_context(|| format!("cannot make {}", self.folder.display()))?;
        Ok(self.folder.join(format!("{}.db", self.next.fetch_add(1, Ordering::Relaxed))))
    }

    /// Opens a new file. Nothing stays of one that could not be filled or opened.
    async fn opened(&self, path: &Path, filled: anyhow::Result<()>) -> anyhow::Result<Arc<File>> {
        let file = match filled {
            Ok(()) => File::open(path, &self.runtime).await.with_context(|| format!("cannot open {}", path.display())),
            Err(error) => Err(error),
        };
        file.map(Arc::new).inspect_err(|_| drop(Seal::of(path).paths.map(fs::remove_file)))
    }

    pub(super) async fn query(&self, statement: &Statement) -> Result<Vec<Row>, DatabaseError> {
        let file = self.current().await.map_err(|error| DatabaseError::Failed(format!("{error:#}")))?;
        file.check()?;
        let rows = drivers::query(&file.readers, statement).await.inspect_err(|error| file.note(error));
        file.check()?;
        let rows = rows?;
        rows.iter().try_for_each(Row::check_content).inspect_err(|wrong| self.suspect(wrong.to_string()))?;
        Ok(rows)
    }

    /// Executes statements that are in no log.
    pub(super) async fn write(&self, statements: &[Statement]) -> Outcome {
        let applied = async { self.current().await?.apply(statements).await };
        applied.await.map_err(|error| DatabaseError::Failed(format!("{error:#}")))?
    }

    /// Executes statements of the log.
    pub(super) fn apply(&self, statements: &[Statement]) -> anyhow::Result<Outcome> {
        block_on(async { self.current().await?.apply(statements).await })
    }

    /// Why the working copy must be replaced.
    pub(super) fn damage(&self) -> Option<String> {
        self.current.read().as_ref()?.damage().cloned()
    }

    /// Has the working copy replaced, unless that was just tried.
    pub(super) fn suspect(&self, why: String) {
        if let Some(file) = self.current.read().as_ref().filter(|_| self.suspicion.is_due()) {
            file.condemn(why);
        }
    }

    /// The tables as they are now, whatever is written later.
    pub(super) fn view(&self) -> anyhow::Result<Tables> {
        let file = block_on(self.current())?;
        file.check()?;
        let (options, checked) = (file.options.clone(), Arc::clone(&file));
        Tables::of_working_copy(&options, Box::new(move || checked.check()))
    }

    /// Copies everything into a file, durable.
    pub(super) fn save(&self, path: &Path) -> anyhow::Result<()> {
        // SQLite takes an empty file for its copy.
        let copy = private::create(path)?;
        let name = path.to_str().context("the path is not UTF-8")?;
        block_on(async {
            let file = self.current().await?;
            sqlx::query("VACUUM INTO ?").bind(name).execute(&mut file.writer.lock().await.connection).await?;
            anyhow::Ok(file.check()?)
        })?;
        Ok(copy.sync_all()?)
    }

    /// Replaces everything by the file that `fill` writes.
    pub(super) fn replace(&self, fill: impl FnOnce(&Path) -> anyhow::Result<()>) -> anyhow::Result<()> {
        let path = self.next_path()?;
        let filled = fill(&path);
        self.put(Some(block_on(self.opened(&path, filled))?));
        Ok(())
    }

    /// Removes everything.
    pub(super) fn clear(&self) {
        self.put(None);
    }

    fn put(&self, next: Option<Arc<File>>) {
        let former = std::mem::replace(&mut *self.current.write(), next);
        drop(former);
    }
}
