//! Keeps the accounts in memory current.
//!
//! | after | the node reads |
//! |---|---|
//! | a write through this node | its [`ChangeSubject`]s, before the write returns |
//! | a write in the Raft log | its subjects within a second; everything if it names none |
//! | a token that may be newer than its account | that user |
//! | every 3 s at a database server, where official nodes write unannounced | everything |

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tandem_common::clock::{self, now_ms};
use tandem_common::telemetry::logs::Seldom;
use tandem_database::transaction::Outcome;
use tandem_database::{Database, DatabaseError, Statement};
use tandem_settings::exceptions::Allowance;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::warn;

use super::account::Account;
use super::account_cache::AccountCache;
use super::change_subject::ChangeSubject;
use super::tables::{self, ChangedRows, TableRows};

/// Time between two looks at the embedded database, and at a database server. Official nodes take 15 s.
const RELOAD_PERIODS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(3)];
/// Shortest time between two reads that tokens cause.
const CATCH_UP_PERIOD: Duration = Duration::from_millis(200);
/// Longest wait of a request for the rows of its user. SDKs give up after 3 s.
const USER_READ_MAX: Duration = Duration::from_secs(1);
/// Maximum number of subjects that are read in parts. Beyond it, the whole tables are read.
const SUBJECTS_MAX: usize = 2_000;

/// The parts of the accounts that must be read again.
#[derive(Debug, Default)]
struct StaleRows {
    subjects: BTreeSet<ChangeSubject>,
    everything: bool,
}

impl StaleRows {
    fn add(&mut self, subjects: impl IntoIterator<Item = ChangeSubject>) {
        self.subjects.extend(subjects);
        if self.subjects.len() > SUBJECTS_MAX {
            *self = StaleRows { everything: true, ..StaleRows::default() };
        }
    }
}

#[derive(Debug)]
struct RefreshState {
    /// When the last read began that came to its end.
    begun: Instant,
    /// Stays until it was read, so that the next read makes up for one that failed or was cancelled.
    outdated: StaleRows,
}

/// All users, in memory.
#[derive(Debug)]
pub(crate) struct AccountStore {
    database: Arc<Database>,
    known: RwLock<AccountCache>,
    /// False when every question goes to the database while that responds (`nacos.core.auth.caching.enabled=false`).
    is_cached: AtomicBool,
    /// The parts that callers have requested since the last read.
    asked: Mutex<StaleRows>,
    /// Locked during a read, so that an older result never replaces a newer one.
    reading: tokio::sync::Mutex<RefreshState>,
    revision: AtomicU64,
    has_expressions: bool,
    warning: Seldom,
}

impl AccountStore {
    /// Reads them.
    pub(crate) async fn open(
        database: Arc<Database>,
        is_cached: bool,
        allowed: &[Allowance],
    ) -> Result<Self, DatabaseError> {
        let accounts = AccountStore {
            has_expressions: allowed.contains(&Allowance::RegexPermissions),
            database,
            known: RwLock::default(),
            is_cached: is_cached.into(),
            asked: Mutex::default(),
            reading: RefreshState { begun: Instant::now(), outdated: StaleRows::default() }.into(),
            revision: AtomicU64::new(0),
            warning: Seldom::every(Duration::from_secs(60)),
        };
        accounts.read(&mut StaleRows { everything: true, ..StaleRows::default() }).await.map(|()| accounts)
    }

    pub(crate) fn set_cached(&self, is_cached: bool) {
        self.is_cached.store(is_cached, Ordering::Relaxed);
    }

    /// Lets [`AccountStore::revision`] grow.
    pub(crate) fn touch(&self) {
        self.revision.fetch_add(1, Ordering::Release);
    }

    /// A number that grows with every change of an account.
    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// A user, if there is one of this name. While the database is away, the last known state counts.
    pub(crate) async fn get(&self, name: &str) -> Option<Arc<Account>> {
        let is_current = self.is_cached.load(Ordering::Relaxed) && !self.known.read().is_partly_read;
        if is_current || self.database.is_unreachable() {
            return self.in_memory(name);
        }
        // The refresh reports a table that cannot be read.
        let reading = timeout(USER_READ_MAX, TableRows::read(&self.database, Some(name)));
        let Ok(tables) = reading.await else { return self.in_memory(name) };
        let account = self.known.read().account_in(&tables, name)?;
        Some(Arc::new(account.with_expressions(self.has_expressions)))
    }

    pub(crate) fn in_memory(&self, name: &str) -> Option<Arc<Account>> {
        let account = self.known.read().account(name)?;
        Some(Arc::new(account.with_expressions(self.has_expressions)))
    }

    /// The names of the users for which a condition holds, sorted.
    pub(crate) fn names(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Arc<str>> {
        let mut names = Vec::from_iter(self.known.read().names().filter(|name| is_wanted(name)).cloned());
        names.sort_unstable();
        names
    }

    /// Why the last refresh has failed.
    pub(crate) fn failure(&self) -> Option<DatabaseError> {
        self.known.read().failure.clone()
    }

    /// Whether a user of this name was deleted lately.
    pub(crate) fn was_deleted(&self, name: &str) -> bool {
        self.known.read().was_deleted(name)
    }

    /// Executes statements that change only these subjects, and reads those again.
    pub(crate) async fn write(&self, mut subjects: Vec<ChangeSubject>, statements: Vec<Statement>) -> Outcome {
        // Before the write, which may delete the rows.
        for subject in subjects.clone() {
            subjects.extend(tables::stored_spellings(&self.database, &subject).await?);
        }
        let outcome =
            self.database.write_about(subjects.iter().map(ChangeSubject::to_string).collect(), statements).await;
        // A row that exists already may be new to this node.
        if matches!(outcome, Ok(_) | Err(DatabaseError::Duplicate(_))) {
            self.asked.lock().add(subjects);
            self.refresh_after(Duration::ZERO).await;
        }
        outcome
    }

    /// Reads a user whose credentials may be newer than its account. Many requests share one read.
    pub(crate) async fn catch_up(&self, name: &str) {
        if !self.database.is_unreachable() {
            self.asked.lock().add([ChangeSubject::User(name.into())]);
            self.refresh_after(CATCH_UP_PERIOD).await;
        }
    }

    /// Reads all that may have changed. Failure leaves the old accounts in place.
    pub(crate) async fn reload(&self) {
        self.asked.lock().everything |= self.database.is_shared();
        self.refresh_after(Duration::ZERO).await;
    }

    /// Keeps reading them.
    pub(crate) async fn keep_reloading(self: Arc<Self>) {
        loop {
            clock::next_tick(RELOAD_PERIODS[usize::from(self.database.is_shared())]).await;
            self.reload().await;
            self.known.write().forget_old_deletions(now_ms() / 1000);
        }
    }

    async fn refresh_after(&self, pause: Duration) {
        let called = Instant::now();
        let mut reading = self.reading.lock().await;
        if reading.begun > called {
            return;
        }
        // A timer would wait for its next tick even for a time that has passed.
        if reading.begun + pause > called {
            sleep_until(reading.begun + pause).await;
        }
        let begun = Instant::now();
        if let Err(error) = self.read(&mut reading.outdated).await
            && self.warning.is_due()
        {
            warn!(%error, "users and permissions cannot be read, so this node keeps using the last ones that it read");
        }
        reading.begun = begun;
    }

    async fn read(&self, outdated: &mut StaleRows) -> Result<(), DatabaseError> {
        let now_s = now_ms() / 1000;
        self.collect(outdated);
        if !outdated.everything {
            // The read of the whole tables takes those that work, and names the other ones.
            outdated.everything = self.read_parts(&outdated.subjects, now_s).await.is_err();
        }
        if outdated.everything {
            self.read_tables(now_s).await?;
        }
        if outdated.everything || !self.database.is_shared() {
            self.known.write().current_s = now_s;
        }
        *outdated = StaleRows::default();
        Ok(())
    }

    /// Adds what callers have asked for, and what the embedded database has changed.
    fn collect(&self, outdated: &mut StaleRows) {
        let asked = std::mem::take(&mut *self.asked.lock());
        let logged = self.database.take_changed_rights();
        let parsed: Option<Vec<_>> = logged.subjects.iter().map(|text| ChangeSubject::parse(text)).collect();
        outdated.everything |= asked.everything || logged.everything || parsed.is_none();
        outdated.add(asked.subjects.into_iter().chain(parsed.unwrap_or_default()));
        // A query would open it.
        outdated.everything |= self.database.is_untouched();
    }

    async fn read_parts(&self, subjects: &BTreeSet<ChangeSubject>, now_s: i64) -> Result<(), DatabaseError> {
        let parts = ChangedRows::read(&self.database, subjects).await?;
        if self.known.write().take_parts(parts, now_s) {
            self.touch();
        }
        Ok(())
    }

    async fn read_tables(&self, now_s: i64) -> Result<(), DatabaseError> {
        let tables = TableRows::read(&self.database, None).await;
        if self.known.write().take_tables(tables, now_s) {
            self.touch();
        }
        self.failure().map_or(Ok(()), Err)
    }
}
