//! Reads and writes the tables of users, roles and permissions, and keeps their copy in memory current.
//!
//! Each write names the rows that it changes ([`ChangeSubject`]).
//!
//! | event | what the node reads again |
//! |---|---|
//! | a write through this node | the changed rows, before the write returns |
//! | a write in the Raft log | the changed rows within a second, or all rows if the entry names none |
//! | a token that may be newer than the cached account | the rows of that user |
//! | every 3 s, with a database server | all rows, because Nacos members write without notice |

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

/// The time between two reloads from the embedded database.
const EMBEDDED_RELOAD_PERIOD: Duration = Duration::from_secs(1);
/// The time between two reloads from a database server. Nacos takes 15 s.
const SERVER_RELOAD_PERIOD: Duration = Duration::from_secs(3);
/// The shortest time between two refreshes that tokens cause. This limit keeps invalid tokens from flooding the database.
const USER_REFRESH_INTERVAL: Duration = Duration::from_millis(200);
/// The longest time that a request waits for the rows of its user. SDKs give up after 3 s.
const USER_READ_MAX: Duration = Duration::from_secs(1);
/// The maximum number of subjects that are read one by one. For more, the whole tables are read.
const SUBJECTS_MAX: usize = 2_000;

/// The rows that must be read again.
#[derive(Debug, Default)]
struct StaleRows {
    subjects: BTreeSet<ChangeSubject>,
    everything: bool,
}

impl StaleRows {
    fn everything() -> Self {
        StaleRows { subjects: BTreeSet::new(), everything: true }
    }

    fn add(&mut self, subjects: impl IntoIterator<Item = ChangeSubject>) {
        self.subjects.extend(subjects);
        if self.subjects.len() > SUBJECTS_MAX {
            *self = StaleRows::everything();
        }
    }
}

/// The state that one refresh leaves to the next.
#[derive(Debug)]
struct RefreshState {
    /// When the last refresh began that was not cancelled.
    last_begun: Instant,
    /// Rows stay here until they were read, so that the next refresh makes up for a failed or cancelled one.
    stale: StaleRows,
}

/// The accounts of all users, cached in memory.
#[derive(Debug)]
pub(crate) struct AccountStore {
    database: Arc<Database>,
    cache: RwLock<AccountCache>,
    /// The setting `nacos.core.auth.caching.enabled`. If it is false, each request reads its user from the database.
    is_cached: AtomicBool,
    /// The rows that callers want the next refresh to read.
    requested: Mutex<StaleRows>,
    /// Locked during a refresh, so that an older result never replaces a newer one.
    refresh: tokio::sync::Mutex<RefreshState>,
    revision: AtomicU64,
    /// Whether the patterns of permissions also count as regular expressions.
    allows_regex: bool,
    warning_limit: Seldom,
}

impl AccountStore {
    /// Reads all accounts from the database.
    pub(crate) async fn open(
        database: Arc<Database>,
        is_cached: bool,
        allowances: &[Allowance],
    ) -> Result<Self, DatabaseError> {
        let store = AccountStore {
            database,
            cache: RwLock::default(),
            is_cached: AtomicBool::new(is_cached),
            requested: Mutex::default(),
            refresh: tokio::sync::Mutex::new(RefreshState { last_begun: Instant::now(), stale: StaleRows::default() }),
            revision: AtomicU64::new(0),
            allows_regex: allowances.contains(&Allowance::RegexPermissions),
            warning_limit: Seldom::every(Duration::from_secs(60)),
        };
        store.read_stale_rows(&mut StaleRows::everything()).await?;
        Ok(store)
    }

    pub(crate) fn set_cached(&self, is_cached: bool) {
        self.is_cached.store(is_cached, Ordering::Relaxed);
    }

    pub(crate) fn increase_revision(&self) {
        self.revision.fetch_add(1, Ordering::Release);
    }

    /// Returns a number that increases with every change of an account.
    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// Returns the account of a user. This reads the database if caching is disabled or the cache is incomplete, unless the
    /// database does not respond.
    pub(crate) async fn get(&self, name: &str) -> Option<Arc<Account>> {
        let may_use_cache = self.is_cached.load(Ordering::Relaxed) && !self.cache.read().is_partly_read;
        if may_use_cache || self.database.is_unreachable() {
            return self.in_memory(name);
        }
        // Errors are not logged here, because the periodic refresh reports a table that cannot be read.
        let Ok(rows) = timeout(USER_READ_MAX, TableRows::read(&self.database, Some(name))).await else {
            return self.in_memory(name);
        };
        let account = self.cache.read().account_from_rows(&rows, name)?;
        Some(Arc::new(account.with_regex(self.allows_regex)))
    }

    /// Returns the account of a user from the cache.
    pub(crate) fn in_memory(&self, name: &str) -> Option<Arc<Account>> {
        let account = self.cache.read().account(name)?;
        Some(Arc::new(account.with_regex(self.allows_regex)))
    }

    /// Returns the cached user names that meet a condition, sorted.
    pub(crate) fn names(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Arc<str>> {
        let mut names: Vec<_> = self.cache.read().user_names().filter(|name| is_wanted(name)).cloned().collect();
        names.sort_unstable();
        names
    }

    /// Returns the error of the last attempt to read the whole tables.
    pub(crate) fn refresh_error(&self) -> Option<DatabaseError> {
        self.cache.read().read_error.clone()
    }

    /// Whether a user with this name was deleted recently.
    pub(crate) fn was_deleted(&self, name: &str) -> bool {
        self.cache.read().was_deleted(name)
    }

    /// Executes statements that change only the rows of these subjects, and then reads those rows again.
    pub(crate) async fn write(&self, mut subjects: Vec<ChangeSubject>, statements: Vec<Statement>) -> Outcome {
        // The spellings must be read before the write, which may delete their rows.
        for subject in subjects.clone() {
            subjects.extend(tables::stored_spellings(&self.database, &subject).await?);
        }
        let subject_texts = subjects.iter().map(ChangeSubject::to_string).collect();
        let outcome = self.database.write_about(subject_texts, statements).await;
        // A row that exists already may be new to this node.
        if matches!(outcome, Ok(_) | Err(DatabaseError::Duplicate(_))) {
            self.requested.lock().add(subjects);
            self.refresh(Duration::ZERO).await;
        }
        outcome
    }

    /// Reads an account again, because a token may be newer than the cache. Simultaneous calls share one read.
    pub(crate) async fn refresh_user(&self, name: &str) {
        if self.database.is_unreachable() {
            return;
        }
        self.requested.lock().add([ChangeSubject::User(name.into())]);
        self.refresh(USER_REFRESH_INTERVAL).await;
    }

    /// Reads all rows that may have changed. If that fails, the cached accounts stay in use.
    pub(crate) async fn reload(&self) {
        if self.database.is_shared() {
            self.requested.lock().everything = true;
        }
        self.refresh(Duration::ZERO).await;
    }

    /// Reloads periodically, until the future is dropped.
    pub(crate) async fn keep_reloading(self: Arc<Self>) {
        let period = if self.database.is_shared() { SERVER_RELOAD_PERIOD } else { EMBEDDED_RELOAD_PERIOD };
        loop {
            clock::next_tick(period).await;
            self.reload().await;
            self.cache.write().forget_old_deletions(now_ms() / 1000);
        }
    }

    /// Reads the stale rows, at the earliest `min_interval` after the previous refresh began.
    async fn refresh(&self, min_interval: Duration) {
        let called = Instant::now();
        let mut state = self.refresh.lock().await;
        // A refresh that began after this call has read the requested rows already.
        if state.last_begun > called {
            return;
        }
        // Sleeping until a past time would still wait for the timer's next tick.
        let earliest = state.last_begun + min_interval;
        if earliest > called {
            sleep_until(earliest).await;
        }
        let begun = Instant::now();
        if let Err(error) = self.read_stale_rows(&mut state.stale).await
            && self.warning_limit.is_due()
        {
            warn!(%error, "users and permissions cannot be read, so this node keeps using the last ones that it read");
        }
        state.last_begun = begun;
    }

    async fn read_stale_rows(&self, stale: &mut StaleRows) -> Result<(), DatabaseError> {
        let now_s = now_ms() / 1000;
        self.collect_stale_rows(stale);
        if !stale.everything {
            let outcome = self.read_changed_rows(&stale.subjects, now_s).await;
            // Reading the whole tables updates those that work, and reports the one that does not.
            stale.everything = outcome.is_err();
        }
        if stale.everything {
            self.read_whole_tables(now_s).await?;
        }
        // The embedded database reports every change, so the changed rows are enough to be current.
        if stale.everything || !self.database.is_shared() {
            self.cache.write().current_at_s = now_s;
        }
        *stale = StaleRows::default();
        Ok(())
    }

    /// Adds the rows that callers have requested, and those that the Raft log has changed.
    fn collect_stale_rows(&self, stale: &mut StaleRows) {
        let requested = std::mem::take(&mut *self.requested.lock());
        stale.everything |= requested.everything;
        stale.add(requested.subjects);

        let logged = self.database.take_changed_rights();
        stale.everything |= logged.everything;
        match logged.subjects.iter().map(|text| ChangeSubject::parse(text)).collect::<Option<Vec<_>>>() {
            Some(subjects) => stale.add(subjects),
            None => stale.everything = true,
        }

        // The whole tables of an embedded database that was never written are known without opening it.
        stale.everything |= self.database.is_untouched();
    }

    async fn read_changed_rows(&self, subjects: &BTreeSet<ChangeSubject>, now_s: i64) -> Result<(), DatabaseError> {
        let rows = ChangedRows::read(&self.database, subjects).await?;
        let has_changed = self.cache.write().apply_changes(rows, now_s);
        if has_changed {
            self.increase_revision();
        }
        Ok(())
    }

    async fn read_whole_tables(&self, now_s: i64) -> Result<(), DatabaseError> {
        let rows = TableRows::read(&self.database, None).await;
        let has_changed = self.cache.write().replace_tables(rows, now_s);
        if has_changed {
            self.increase_revision();
        }
        self.refresh_error().map_or(Ok(()), Err)
    }
}
