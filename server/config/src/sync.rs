//! Keeps the memory of a node in line with the database.
//!
//! With an embedded database every change comes through the consensus log, which names it.
//!
//! Nodes that share a database server notify each other of changes. A node may die between its write and its notices.
//! Official nodes then serve the old content for hours (alibaba/nacos#4906). This node also reads the latest entries of
//! the history, where every write of a formal version leaves one. Beta and tag releases leave none in the tables before
//! Nacos 2.5: a comparison of all checksums finds them.
//!
//! A configuration that cannot be read although the database responds is noted, and stops no other one. Clients get the last
//! content that this node has read, or else an error: "not found" would make them drop their own copy.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::try_join_all;
use tandem_common::clock;
use tandem_database::DatabaseError;
use tandem_java as java;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::debug;

use super::Configs;
use super::key::ConfigKey;
use super::notices::Kind;
use super::releases::Item;
use super::store::{self, Contents, Stamps};

/// Time between two looks at the history.
const LOOK: Duration = Duration::from_secs(1);
/// Entries that are looked at again: transactions may commit in another order than they took their numbers.
const OVERLAP: i64 = 200;
/// Entries read at a time.
const ENTRIES_MAX: i64 = 1_000;
/// Time between two comparisons of everything.
const COMPARE: Duration = Duration::from_secs(600);
/// Configurations that are read at a time when many are.
const READ_AT_ONCE: usize = 8;

/// Orders the reads of each configuration, so that an older answer never replaces a newer one. Simultaneous reads of
/// one configuration are done once.
#[derive(Debug)]
pub(super) struct Reading {
    clock: AtomicU64,
    /// When the last read of each configuration began ([`Configs::moment`]), by the hash of its name.
    begun: [Mutex<HashMap<ConfigKey, u64>>; 64],
    /// The configurations whose last read has failed.
    unreadable: parking_lot::RwLock<BTreeMap<ConfigKey, DatabaseError>>,
}

impl Reading {
    /// Why a configuration cannot be read.
    pub(super) fn failure(&self, key: &ConfigKey) -> Option<DatabaseError> {
        self.unreadable.read().get(key).cloned()
    }

    /// Notes that a configuration cannot be read, and returns the cause.
    pub(super) fn failed(&self, key: &ConfigKey, error: DatabaseError) -> DatabaseError {
        self.unreadable.write().insert(key.clone(), error.clone());
        error
    }

    fn unreadable_keys(&self) -> Vec<ConfigKey> {
        self.unreadable.read().keys().cloned().collect()
    }
}

impl Default for Reading {
    fn default() -> Self {
        Reading {
            clock: AtomicU64::new(1),
            begun: std::array::from_fn(|_| Mutex::default()),
            unreadable: Default::default(),
        }
    }
}

impl Configs {
    /// A read sees all changes from before an equal or earlier moment. A publisher and the log both ask for a read after
    /// each change of an embedded database, and the second one is not needed.
    fn moment(&self) -> u64 {
        self.store.revision().unwrap_or_else(|| self.reading.clock.fetch_add(1, Ordering::SeqCst))
    }

    /// A sentence about the configurations that cannot be read, if there are any.
    pub fn unreadable(&self) -> Option<String> {
        let unreadable = self.reading.unreadable.read();
        let (key, why) = unreadable.first_key_value()?;
        let others = if unreadable.len() > 1 { format!(" and {} more", unreadable.len() - 1) } else { String::new() };
        Some(format!("the configuration {:?}{others} cannot be read: {why}", key.as_str()))
    }

    /// Reads the contents of a configuration, with that of a tag, and keeps them in memory for the next reader.
    pub(super) async fn fetch(&self, key: &ConfigKey, gray: Option<&Kind>) -> Result<Item, DatabaseError> {
        let item = self.store.read_item(key, Contents::With(gray)).await?;
        self.cache.fill(key, &item);
        Ok(item)
    }

    /// Reads a configuration again and answers the polls that a change concerns.
    pub(super) async fn refresh(&self, key: &ConfigKey) -> Result<(), DatabaseError> {
        self.refresh_since(key, self.moment()).await
    }

    /// As [`Self::refresh`], but only a database that does not respond is an error.
    async fn refresh_if_readable(&self, key: &ConfigKey) -> Result<(), DatabaseError> {
        let read = self.refresh(key).await;
        if read.is_err() && self.reading.failure(&self.store.normal(key)).is_some() { Ok(()) } else { read }
    }

    /// As [`Self::refresh`], unless a read has begun at this moment or later.
    async fn refresh_since(&self, key: &ConfigKey, asked: u64) -> Result<(), DatabaseError> {
        // Other members name a configuration as its publisher did.
        let key = &self.store.normal(key);
        let place = java::bucket(key.as_str(), self.reading.begun.len());
        let Some(begun) = self.reading.begun.get(place) else { return Ok(()) };
        let mut begun = begun.lock().await;
        if begun.get(key).is_some_and(|begun| *begun >= asked) {
            return Ok(());
        }
        let now = self.moment();
        let contents = match self.is_shared() {
            // At a database server, only the content tells the sum.
            true => Contents::Fitting,
            false if self.cache.has_room_for(key) => Contents::With(None),
            false => Contents::None,
        };
        let item = match self.store.read_item(key, contents).await {
            Ok(item) => item,
            Err(error) if self.store.last_change().await.is_ok() => return Err(self.reading.failed(key, error)),
            Err(error) => return Err(error),
        };
        match contents != Contents::None && item.formal.as_ref().is_some_and(|it| it.content.is_none()) {
            true => drop(self.reading.failed(key, store::damaged(key))),
            false => drop(self.reading.unreadable.write().remove(key)),
        }
        match item.is_empty() {
            true => begun.remove(key),
            false => begun.insert(key.clone(), now),
        };
        if let Some(concerned) = self.cache.put(key, item) {
            self.polls.wake(key, &concerned);
        }
        Ok(())
    }

    /// Compares all sums with those in the database, and reads what differs.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn compare(&self) -> Result<(), DatabaseError> {
        self.read_again(|stamps, item| !stamps.are_those_of(item)).await
    }

    /// Reads everything again, also contents that were edited by SQL without a new sum or time.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn reload(&self) -> Result<(), DatabaseError> {
        self.read_again(|_, _| true).await
    }

    async fn read_again(&self, is_due: fn(&Stamps, &Item) -> bool) -> Result<(), DatabaseError> {
        let mut stored = self.store.stamps().await?;
        for key in self.cache.keys().into_iter().chain(self.reading.unreadable_keys()) {
            stored.entry(key).or_default();
        }
        let differing = stored.into_iter().filter(|(key, stamps)| {
            is_due(stamps, &self.cache.get(key).unwrap_or_default()) || self.reading.failure(key).is_some()
        });
        let differing: Vec<_> = differing.map(|(key, _)| key).collect();
        for keys in differing.chunks(READ_AT_ONCE) {
            try_join_all(keys.iter().map(|key| self.refresh_if_readable(key))).await?;
        }
        Ok(())
    }

    /// Follows the writes of other nodes after the history entry `last`, for ever.
    pub(super) async fn follow(self: Arc<Self>, mut last: i64) {
        let mut seen = BTreeSet::new();
        let mut compared = Instant::now();
        loop {
            clock::next_tick(LOOK).await;
            match self.look_at_history(last, &mut seen).await {
                Ok(latest) => last = latest,
                Err(error) => debug!(%error, "the history of configurations cannot be read"),
            }
            for key in self.reading.unreadable_keys() {
                self.look_later(key);
            }
            if compared.elapsed() >= COMPARE {
                compared = Instant::now();
                if let Err(error) = self.compare().await {
                    debug!(%error, "configurations cannot be compared");
                }
            }
        }
    }

    /// Follows what the consensus log does to the embedded database, for ever.
    pub(super) async fn follow_log(self: Arc<Self>) {
        loop {
            self.reading.unreadable_keys().into_iter().for_each(|key| self.look_later(key));
            let changed = self.store.changed().await;
            let asked = self.moment();
            for key in changed.subjects.iter().map(|subject| ConfigKey::of_text(subject)) {
                if self.refresh_since(&key, asked).await.is_err() {
                    self.look_later(key);
                }
            }
            if changed.everything
                && let Err(error) = self.compare().await
            {
                debug!(%error, "configurations cannot be compared");
            }
        }
    }

    /// Reads what changed since the entry `last`, and returns the latest one.
    async fn look_at_history(&self, last: i64, seen: &mut BTreeSet<i64>) -> Result<i64, DatabaseError> {
        let from = last - OVERLAP;
        seen.retain(|entry| *entry > from);
        let entries = self.store.changed_after(from, ENTRIES_MAX).await?;
        let latest = match entries.last() {
            Some((entry, _)) => *entry,
            None => self.store.last_change().await?,
        };
        if latest < last {
            // The database was restored, or is a replica that lagged: it gives the lost numbers again.
            self.compare().await?;
            seen.clear();
        }
        for (entry, key) in entries {
            if !seen.contains(&entry) {
                self.refresh_if_readable(&key).await?;
                seen.insert(entry);
            }
        }
        Ok(latest)
    }
}
