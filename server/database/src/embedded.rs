//! The embedded database. Durable are only the consensus log and its snapshots. The database files are a working copy:
//! they begin empty at each start and are filled from the log, so they are never synced to the disk. A node without
//! configurations opens none, which spares it a quarter of its memory.
//!
//! A working copy that turns out to be damaged answers nothing until it is replaced.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use parking_lot::RwLock;
use tandem_common::memo::Memo;
use tandem_common::telemetry::logs::Seldom;
use tandem_raft::private;
use tokio::sync::Semaphore;

use super::DatabaseError;
use super::seal::Seal;
use super::statement::{Row, Statement};
use super::tables::Tables;
use super::transaction::Outcome;
use super::working_copy::WorkingCopy;

/// Queries that run at a time, each on a thread of its own.
const QUERIES_MAX: usize = 3;
/// The results about names that are kept.
const RESULTS_KEPT: usize = 8;
/// A wrong content has the working copy replaced at most this often. That does not help if a snapshot has it, too.
const SUSPICION_PERIOD: Duration = Duration::from_secs(600);

/// The embedded database.
pub(super) struct Embedded {
    folder: PathBuf,
    /// Number of the next file.
    next: AtomicU64,
    /// The open file. `None` as long as the log has nothing for it.
    current: RwLock<Option<Arc<WorkingCopy>>>,
    /// Grows after every change.
    revision: AtomicU64,
    /// Grows after a change of the names of configurations, or of namespaces.
    names_revision: AtomicU64,
    /// The results of queries that depend on nothing else.
    about_names: Memo<Statement, Arc<[Row]>>,
    queries: Arc<Semaphore>,
    suspicion: Seldom,
}

impl Embedded {
    /// An empty database with its files in this folder, which is emptied.
    pub(super) fn open(folder: PathBuf) -> anyhow::Result<Self> {
        let shown = folder.display().to_string();
        if folder.exists() {
            fs::remove_dir_all(&folder).with_context(|| format!("cannot empty {shown}"))?;
        }
        private::folder(&folder).with_context(|| format!("cannot make {shown}"))?;
        Ok(Embedded {
            folder,
            next: AtomicU64::new(0),
            current: RwLock::default(),
            revision: AtomicU64::new(0),
            names_revision: AtomicU64::new(0),
            about_names: Memo::new(RESULTS_KEPT),
            queries: Arc::new(Semaphore::new(QUERIES_MAX)),
            suspicion: Seldom::every(SUSPICION_PERIOD),
        })
    }

    /// Whether nothing was ever written.
    pub(super) fn is_untouched(&self) -> bool {
        self.current.read().is_none()
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision.load(Ordering::SeqCst)
    }

    pub(super) fn names_revision(&self) -> u64 {
        self.names_revision.load(Ordering::SeqCst)
    }

    fn current(&self) -> Result<Arc<WorkingCopy>, DatabaseError> {
        if let Some(file) = &*self.current.read() {
            return Ok(Arc::clone(file));
        }
        let mut current = self.current.write();
        if let Some(file) = &*current {
            return Ok(Arc::clone(file));
        }
        let file = self.opened(|_| Ok(())).map_err(|error| DatabaseError::Failed(format!("{error:#}")))?;
        Ok(Arc::clone(current.insert(file)))
    }

    /// Opens a new file after `fill` has written it. Nothing stays of one that could not be filled or opened.
    fn opened(&self, fill: impl FnOnce(&Path) -> anyhow::Result<()>) -> anyhow::Result<Arc<WorkingCopy>> {
        private::folder(&self.folder).with_context(|| format!("cannot make {}", self.folder.display()))?;
        let path = self.folder.join(format!("{}.db", self.next.fetch_add(1, Ordering::Relaxed)));
        let open = |()| WorkingCopy::open(&path).with_context(|| format!("cannot open {}", path.display()));
        fill(&path).and_then(open).map(Arc::new).inspect_err(|_| drop(Seal::of(&path).paths.map(fs::remove_file)))
    }

    /// Runs a query on another thread.
    pub(super) async fn query(&self, statement: Statement) -> Result<Vec<Row>, DatabaseError> {
        let turn = Arc::clone(&self.queries).acquire_owned().await;
        let file = self.current()?;
        let rows = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            file.query(&statement)
        });
        self.checked(rows.await.map_err(DatabaseError::failed)??)
    }

    pub(super) async fn query_names(&self, statement: Statement) -> Result<Arc<[Row]>, DatabaseError> {
        let revision = self.names_revision();
        if let Some(rows) = self.about_names.get(revision, &statement) {
            return Ok(rows);
        }
        let rows = self.query(statement.clone()).await?;
        Ok(self.about_names.keep(revision, statement, rows.into()))
    }

    /// Runs a query on this thread.
    pub(super) fn look_up(&self, statement: &Statement) -> Result<Vec<Row>, DatabaseError> {
        self.checked(self.current()?.look_up(statement)?)
    }

    fn checked(&self, rows: Vec<Row>) -> Result<Vec<Row>, DatabaseError> {
        rows.iter().try_for_each(Row::check_content).inspect_err(|wrong| self.suspect(wrong.to_string()))?;
        Ok(rows)
    }

    /// Executes statements that are in no log.
    pub(super) fn write(&self, statements: &[Statement]) -> Outcome {
        let outcomes = self.apply(&[statements]).map_err(|error| DatabaseError::Failed(format!("{error:#}")))?;
        outcomes.into_iter().next().unwrap_or(Ok(Vec::new()))
    }

    /// Executes transactions of the log.
    pub(super) fn apply(&self, transactions: &[&[Statement]]) -> anyhow::Result<Vec<Outcome>> {
        let outcomes = self.current()?.apply(transactions)?;
        if transactions.iter().copied().flatten().any(Statement::changes_names) {
            self.names_revision.fetch_add(1, Ordering::SeqCst);
        }
        self.revision.fetch_add(1, Ordering::SeqCst);
        Ok(outcomes)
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
        let file = self.current()?;
        file.check()?;
        Tables::of_working_copy(file.connect()?, Box::new(move || file.check()))
    }

    /// Copies everything into a file, durable.
    pub(super) fn save(&self, path: &Path) -> anyhow::Result<()> {
        // SQLite takes an empty file for its copy.
        let copy = private::create(path)?;
        self.current()?.copy_to(path.to_str().context("the path is not UTF-8")?)?;
        Ok(copy.sync_all()?)
    }

    /// Replaces everything by the file that `fill` writes.
    pub(super) fn replace(&self, fill: impl FnOnce(&Path) -> anyhow::Result<()>) -> anyhow::Result<()> {
        self.put(Some(self.opened(fill)?));
        Ok(())
    }

    /// Removes everything.
    pub(super) fn clear(&self) {
        self.put(None);
    }

    fn put(&self, next: Option<Arc<WorkingCopy>>) {
        let former = std::mem::replace(&mut *self.current.write(), next);
        self.names_revision.fetch_add(1, Ordering::SeqCst);
        self.revision.fetch_add(1, Ordering::SeqCst);
        drop(former);
    }
}
