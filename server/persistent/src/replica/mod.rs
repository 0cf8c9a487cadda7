//! The state machine as a node runs it. It outlasts a failing disk, and keeps the slow work off the thread that applies
//! entries.
//!
//! | what happens | what the replica does |
//! |---|---|
//! | an entry cannot be applied, as on a full disk | tries again until it can |
//! | the working copy of the database is damaged | makes it anew from snapshot and log |
//! | the newest snapshot is damaged | makes it again from the one before and the log |
//! | neither helps | tells `Replica::lost_history`, and takes the next snapshot from the working copy |
//!
//! # Layout
//! - [`digest`]: the hash of a state

pub mod digest;

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tandem_common::telemetry::metrics::{self, Repair};
use tandem_database::Database;
use tandem_database::tables::Tables;
use tandem_raft::core::store::{Applied, ApplyError, Saving, StateMachine, Store as _, StoreError};
use tandem_raft::format::Format;
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::{Index, SnapshotMeta};
use tracing::{error, info, warn};

use self::digest::Digest;
use crate::disk::replay;
use crate::disk::snapshots::{self, DATABASE_FILE};
use crate::state::command::{Command, Understood};
use crate::state::{KeyValues, NamingState};

/// Pause before an entry is tried again: the first one, and the longest.
const RETRY: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(2);

/// This node's copy of the replicated state.
#[derive(Debug)]
pub struct Replica {
    /// Locked while an entry is applied.
    state: Mutex<NamingState>,
    /// `None` where a MySQL server has the data.
    database: Option<Arc<Database>>,
    archive: Arc<Archive>,
    log: Arc<Journal>,
    /// [`NamingState::format`], for those who must not wait for an entry.
    format: AtomicU32,
    stalled: Mutex<Option<String>>,
    lost_history: Mutex<Option<String>>,
    digest: Mutex<Option<Digest>>,
    /// Locked while a snapshot is made or verified.
    archiving: Mutex<()>,
}

/// The state after one entry, whatever is applied later.
pub(crate) struct View {
    index: Index,
    pub(crate) naming: KeyValues,
    pub(crate) database: DatabaseView,
}

pub(crate) enum DatabaseView {
    /// A MySQL server has the data.
    Shared,
    /// The log has never changed it.
    Untouched,
    Tables(Tables),
}

impl Replica {
    /// A replica of this state, whose entries are in `log`.
    pub fn new(state: NamingState, log: Arc<Journal>) -> Arc<Self> {
        Arc::new(Replica {
            database: state.database.clone(),
            archive: Arc::clone(&state.archive),
            format: AtomicU32::new(state.format),
            state: Mutex::new(state),
            log,
            stalled: Mutex::default(),
            lost_history: Mutex::default(),
            digest: Mutex::default(),
            archiving: Mutex::default(),
        })
    }

    /// The interface that the Raft group calls.
    pub fn machine(self: &Arc<Self>) -> Box<dyn StateMachine> {
        Box::new(Machine { replica: Arc::clone(self), checks: None })
    }

    /// The newest format of any applied entry. All voters of that time could apply it.
    pub fn format(&self) -> Format {
        self.format.load(Ordering::Relaxed)
    }

    /// Whether the log has data for an embedded database. Blocks.
    pub(crate) fn has_transactions(&self) -> bool {
        self.state.lock().has_transactions
    }

    /// Why no entries are applied at the moment.
    pub(crate) fn stalled(&self) -> Option<String> {
        self.stalled.lock().clone()
    }

    /// Why the state cannot be made from snapshots and log any more.
    pub(crate) fn lost_history(&self) -> Option<String> {
        self.lost_history.lock().clone()
    }

    /// The hash of the state at the latest check.
    pub fn digest(&self) -> Option<Digest> {
        *self.digest.lock()
    }

    /// Whether [`Replica::mend`] has work.
    pub(crate) fn is_damaged(&self) -> bool {
        self.database.as_ref().is_some_and(|database| database.damage().is_some())
    }

    /// Makes a damaged working copy of the database anew. Blocks.
    pub fn mend(&self) {
        if self.is_damaged() {
            let mended = self.mend_at(&self.state.lock());
            self.stall(mended.err().map(|error| format!("{error:#}")));
        }
    }

    fn mend_at(&self, state: &NamingState) -> anyhow::Result<()> {
        let Some(database) = self.database.as_ref().filter(|_| self.is_damaged()) else { return Ok(()) };
        database.replace(|path| {
            let replayed = replay::up_to(&self.archive, &self.log, state.applied, path);
            Ok(self.noting(state.applied, replayed.map(drop))?)
        })?;
        info!(index = state.applied, "the working copy of the embedded database has been repaired");
        metrics::repaired(Repair::Database);
        Ok(())
    }

    /// Whether there is a snapshot after this entry. One of the leader takes the entries before it away.
    fn is_overtaken(&self, index: Index) -> bool {
        self.archive.indices().is_ok_and(|all| all.last().is_some_and(|newest| *newest > index))
    }

    /// Notes damage that a replay up to `index` has met.
    fn noting(&self, index: Index, result: Result<(), StoreError>) -> Result<(), StoreError> {
        if let Err(StoreError::Damaged(why)) = &result
            && !self.is_overtaken(index)
        {
            self.lost_history.lock().get_or_insert_with(|| {
                error!(why, "persistent data is damaged on disk; if this node has no other members, make a backup now");
                why.clone()
            });
        }
        result
    }

    fn stall(&self, why: Option<String>) {
        match (std::mem::replace(&mut *self.stalled.lock(), why.clone()), why) {
            (None, Some(why)) => error!(why, "this node cannot apply changes and is not ready; it keeps trying"),
            (Some(_), None) => info!("this node applies changes again"),
            _ => {}
        }
    }

    /// The present state. Blocks.
    pub(crate) fn view(&self) -> anyhow::Result<View> {
        let state = self.state.lock();
        self.mend_at(&state)?;
        let database = match &self.database {
            None => DatabaseView::Shared,
            Some(_) if !state.has_transactions => DatabaseView::Untouched,
            Some(database) => DatabaseView::Tables(database.view()?),
        };
        Ok(View { index: state.applied, naming: state.data.all(), database })
    }

    /// Verifies what the next start and other members will need: the newest snapshot, which is made again if it is
    /// damaged, and the log after it. Blocks.
    pub(crate) fn verify_files(&self) {
        let _archiving = self.archiving.lock();
        let Ok(meta) = self.log.load().map(|stored| stored.snapshot) else { return };
        let (index, applied) = (meta.last_included_index, self.state.lock().applied);
        let verified = || {
            if index > 0 && !self.is_overtaken(index) && snapshots::intact(&self.archive, index).is_err() {
                replay::make_snapshot(&self.archive, &self.log, &meta)?;
                metrics::repaired(Repair::Snapshot);
            }
            self.log.check_files()?;
            (index + 1..=applied).try_for_each(|index| self.log.entry(index).map(drop))
        };
        if let Err(error) = self.noting(index, verified()) {
            warn!(%error, "the persistent data on disk cannot be verified");
        }
    }

    /// Makes a snapshot, and compares the working copy with it.
    fn save(&self, meta: &SnapshotMeta, view: Option<View>) -> Result<(), StoreError> {
        let _archiving = self.archiving.lock();
        let index = meta.last_included_index;
        // First, because the write-ahead log of the working copy grows for as long as the view exists.
        let working = match view.map(|view| view.database) {
            Some(DatabaseView::Tables(mut tables)) => Some(tables.digest().map_err(|error| format!("{error:#}"))),
            _ => None,
        };
        let made = self.archive.make(meta, |folder| {
            let path = folder.join(DATABASE_FILE);
            let state = replay::up_to(&self.archive, &self.log, index, &path)?;
            if let Some((working, database)) = working.zip(self.database.as_ref()) {
                let mut tables = Tables::of_file(&path).map_err(snapshots::failed)?;
                if working != Ok(tables.digest().map_err(snapshots::failed)?) {
                    database.suspect(
                        working.err().unwrap_or(format!("it does not match the Raft log up to entry {index}")),
                    );
                }
                tables.close().map_err(snapshots::failed)?;
            }
            Ok((state.format, snapshots::complete(folder, &state.naming)?))
        });
        self.noting(index, made)
    }

    /// Hashes the present state, which has at least the entries up to this one. Blocks.
    pub(crate) fn hash(&self, applied: Index) {
        // Entries without data do not come here.
        self.view_for_check()
            .into_iter()
            .for_each(|view| self.hash_view(View { index: view.index.max(applied), ..view }));
    }

    fn view_for_check(&self) -> Option<View> {
        let failed =
            |error: &_| warn!(error = format!("{error:#}"), "the state could not be compared with the other members");
        self.view().inspect_err(failed).ok()
    }

    fn hash_view(&self, view: View) {
        match Digest::of(view) {
            Ok(digest) => *self.digest.lock() = Some(digest),
            Err(error) => self.database.iter().for_each(|database| database.suspect(format!("{error:#}"))),
        }
    }

    /// Hashes the states at checks, or only the latest of those that wait.
    fn keep_checking(&self, views: &mpsc::Receiver<View>) {
        while let Ok(view) = views.recv() {
            self.hash_view(views.try_iter().last().unwrap_or(view));
        }
    }
}

struct Machine {
    replica: Arc<Replica>,
    /// The thread that hashes, from the first check on.
    checks: Option<mpsc::Sender<View>>,
}

impl Machine {
    fn check(&mut self) {
        let checks = self.checks.get_or_insert_with(|| {
            let (replica, (checks, views)) = (Arc::clone(&self.replica), mpsc::channel());
            std::thread::spawn(move || replica.keep_checking(&views));
            checks
        });
        self.replica.view_for_check().into_iter().for_each(|view| drop(checks.send(view)));
    }

    /// As [`NamingState::execute`], until it succeeds.
    fn execute(&mut self, entries: &[(Index, Understood)]) -> Vec<Applied> {
        let (replica, mut pause) = (&self.replica, Duration::ZERO);
        let applied = loop {
            let mut state = replica.state.lock();
            let mended = if pause.is_zero() { Ok(()) } else { replica.mend_at(&state) };
            match mended.and_then(|()| state.execute(entries)) {
                Ok(applied) => {
                    replica.format.fetch_max(state.format, Ordering::Relaxed);
                    break applied;
                }
                Err(error) => replica.stall(Some(format!("{error:#}"))),
            }
            drop(state);
            std::thread::sleep(pause);
            pause = (pause * 2).clamp(RETRY, RETRY_MAX);
        };
        if !pause.is_zero() {
            replica.stall(None);
        }
        if entries.iter().any(|(_, entry)| entry.command == Ok(Command::Check)) {
            self.check();
        }
        applied
    }
}

impl StateMachine for Machine {
    fn apply(&mut self, index: Index, data: &Bytes) -> Result<Applied, ApplyError> {
        Ok(self.apply_all(&[(index, data.clone())])?.pop().unwrap_or_default())
    }

    fn apply_all(&mut self, commands: &[(Index, Bytes)]) -> Result<Vec<Applied>, ApplyError> {
        let read = |(index, data): &(Index, Bytes)| match Understood::read(*index, data) {
            Ok(entry) => Ok((*index, entry)),
            Err(error) => Err(ApplyError { index: *index, reason: error.to_string() }),
        };
        let entries = commands.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        let runs = entries.chunk_by(|(_, one), (_, next)| one.transaction().and(next.transaction()).is_some());
        Ok(runs.flat_map(|run| self.execute(run)).collect())
    }

    fn save(&mut self, meta: &SnapshotMeta) -> Result<(), StoreError> {
        self.begin_save(meta)()
    }

    fn begin_save(&mut self, meta: &SnapshotMeta) -> Saving {
        let (replica, meta) = (Arc::clone(&self.replica), meta.clone());
        // Entries without data have not come here.
        replica.state.lock().applied = meta.last_included_index;
        if replica.lost_history().is_some() {
            let saved = replica.state.lock().save(&meta).map(|()| *replica.lost_history.lock() = None);
            return Box::new(|| saved);
        }
        let view = replica.view().ok();
        Box::new(move || replica.save(&meta, view))
    }

    fn load(&mut self) -> Result<Option<SnapshotMeta>, StoreError> {
        let mut state = self.replica.state.lock();
        let loaded = state.load()?;
        self.replica.format.store(state.format, Ordering::Relaxed);
        Ok(loaded)
    }
}
