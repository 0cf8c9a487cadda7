//! The configuration service: publishes, serves and watches texts by data id, group and namespace. Knows neither HTTP
//! nor the node.
//!
//! The database is the source of everything. Each node serves from memory, and reads a configuration again whenever it
//! changed here, or the consensus log or a member says so.
//!
//! # Layout
//! - [`permitted`]: the service for one user; every adapter enters here
//! - [`key`], [`validate`], `aggregates`, [`file_type`]: names, rules and types
//! - [`namespaces`]: the list of namespaces
//! - [`publish`]: what clients publish
//! - [`store`]: the official tables
//! - [`releases`]: formal, beta and tag, and which one a client gets; [`labels`]: gray releases by labels
//! - [`cache`]: all releases in memory; `quoted`: their contents as JSON; `pages`: lists of them
//! - [`polls`], [`probe`], [`poll_time`]: clients that wait for changes
//! - `change`: a write with what follows it; [`notices`]: tells other members
//! - `sync`: finds changes without a message
//! - `retention`: deletes old versions
//! - [`transfer`], [`archive`]: many configurations at once
//! - here: what all endpoints share

mod aggregates;
pub mod archive;
pub mod cache;
mod change;
pub mod error;
pub mod file_type;
pub mod key;
pub mod labels;
pub mod namespaces;
pub mod notices;
mod pages;
pub mod permitted;
pub mod poll_time;
pub mod polls;
pub mod probe;
pub mod publish;
mod quoted;
pub mod releases;
mod retention;
pub mod store;
mod sync;
pub mod transfer;
pub mod validate;

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::value::RawValue;
use tandem_cluster::members::Members;
use tandem_common::budget::Budget;
use tandem_common::by_text::ByText;
use tandem_common::compat::Compat;
use tandem_common::limits::SUBSCRIPTIONS_KEY;
use tandem_common::peers::client::PeerClient;
use tandem_common::tasks::Tasks;
use tandem_database::{Database, DatabaseError};
use tandem_settings::Settings;
use tokio::sync::Semaphore;
use tracing::{debug, info};

use self::cache::Cache;
use self::change::{Change, DELETE};
use self::error::ConfigError;
use self::key::ConfigKey;
use self::labels::Labels;
use self::notices::{Kind, Notices};
use self::polls::Polls;
use self::probe::Probe;
use self::releases::{Item, Reader, Release};
use self::store::Store;
use self::store::write::{Source, Special};
use self::sync::Reading;

/// Pause before a configuration is read again that could not be read.
const READ_AGAIN: Duration = Duration::from_secs(1);
/// How often the database is asked for a content that a client needs.
const FETCHES_MAX: usize = 3;

/// Beside an embedded database, contents take only one of this many parts of the memory for them.
const EMBEDDED_SHARE: usize = 4;

/// Requests for many contents that are served at a time. Each may need the memory for all of them.
const AT_ONCE: usize = 2;

/// The configuration service.
#[derive(Debug)]
pub struct Configs {
    /// The tables.
    pub store: Store,
    /// All versions in memory.
    pub cache: Cache,
    /// Clients that wait.
    pub polls: Arc<Polls>,
    /// `None` when no other node uses the database.
    notices: Option<Arc<Notices>>,
    members: Arc<Members>,
    reading: Reading,
    /// The version of Nacos whose rules apply.
    pub compat: Compat,
    /// Configurations that a task is about to read.
    to_read: Mutex<HashSet<ConfigKey>>,
    tasks: Tasks,
    /// Held while an answer with many contents is made.
    pub lists: Semaphore,
    /// Held while many configurations are written for one request.
    pub transfers: Semaphore,
    /// The room for writes, bytes.
    under_way: Arc<Semaphore>,
    /// Contents as JSON strings, by their MD5.
    quoted: ByText<Arc<RawValue>>,
    /// Reads and publications since the start.
    calls: [AtomicU64; 2],
}

/// The answer to a reader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Served {
    /// The type of the configuration.
    pub file_type: Arc<str>,
    /// The version and its content. `None` if there is no version for this reader.
    pub version: Option<(Kind, Release, Bytes)>,
}

impl Configs {
    /// Loads everything. Other members are told of changes when they share the database.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn start(
        database: Arc<Database>,
        members: &Arc<Members>,
        client: Arc<PeerClient>,
        settings: &Settings,
        tasks: &Tasks,
    ) -> Result<Arc<Self>, DatabaseError> {
        let is_shared = database.is_shared();
        let configs = Arc::new(Configs {
            compat: settings.compat.clone(),
            store: Store::new(database),
            // Memory keeps serving while a database server is away. The embedded database is never away.
            cache: Cache::new(settings.limits.config_bytes / if is_shared { 1 } else { EMBEDDED_SHARE }),
            polls: Polls::new(Budget::warning(settings.limits.poll_bytes, "listeners", SUBSCRIPTIONS_KEY)),
            notices: is_shared.then(|| Notices::new(Arc::clone(members), client, tasks.clone())),
            members: Arc::clone(members),
            reading: Reading::default(),
            to_read: Mutex::default(),
            tasks: tasks.clone(),
            lists: Semaphore::new(AT_ONCE),
            transfers: Semaphore::new(AT_ONCE),
            under_way: Arc::new(Semaphore::new(change::UNDER_WAY_BYTES)),
            quoted: ByText::new(quoted::QUOTED_BYTES_MAX),
            calls: Default::default(),
        });
        let last_change = if is_shared { Some(configs.store.last_change().await?) } else { None };
        configs.compare().await?;
        info!(configs = configs.cache.len(), "configurations are loaded");
        match last_change {
            Some(last) => tasks.keep("changes of configurations", Arc::clone(&configs).follow(last)),
            None => tasks.keep("changes of configurations", Arc::clone(&configs).follow_log()),
        }
        let retention = settings.history_retention;
        tasks.keep("former configurations", Arc::clone(&configs).delete_old_history(Arc::clone(members), retention));
        Ok(configs)
    }

    /// Tells members of changes in this way from now on. Only the first call counts.
    pub fn tell_by(&self, messenger: Arc<dyn notices::Messenger>) {
        if let Some(notices) = &self.notices {
            notices.messenger.get_or_init(|| messenger);
        }
    }

    /// Whether other nodes use the same database.
    pub fn is_shared(&self) -> bool {
        self.notices.is_some()
    }

    /// The answer to a reader. `None` if no configuration has this name.
    ///
    /// # Errors
    /// Those of the database, which is asked only for contents that are not in memory.
    pub async fn read(
        &self,
        key: &ConfigKey,
        reader: Reader<'_>,
        labels: &Labels,
    ) -> Result<Option<Served>, DatabaseError> {
        self.calls[0].fetch_add(1, Ordering::Relaxed);
        let Some(mut item) = self.cache.get(key) else { return self.reading.failure(key).map_or(Ok(None), Err) };
        // The release whose content is missing. After a read it may be another one, if the releases have changed meanwhile.
        let missing = |item: &Item| {
            let release = item.version_for(reader, labels).map(|(_, it)| it).filter(|it| it.content.is_none())?;
            Some(item.gray_kind_of(release))
        };
        for _ in 0..FETCHES_MAX {
            let Some(gray) = missing(&item) else { break };
            item = Arc::new(self.fetch(key, gray.as_ref()).await?);
        }
        let version = item.version_for(reader, labels).map(|(kind, release)| {
            let content = release.content.clone().ok_or_else(|| self.reading.failed(key, store::damaged(key)));
            content.map(|content| (kind, release.clone(), content))
        });
        let version = version.transpose()?;
        let file_type = item.file_type.clone().unwrap_or_else(|| file_type::DEFAULT.into());
        Ok(Some(Served { file_type, version }))
    }

    /// How often a configuration was read, and how often one was published, since the start.
    pub fn calls(&self) -> (u64, u64) {
        (self.calls[0].load(Ordering::Relaxed), self.calls[1].load(Ordering::Relaxed))
    }

    /// Removes a configuration with all its releases, if there is one.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn remove(self: &Arc<Self>, key: &ConfigKey, source: &Source) -> Result<(), ConfigError> {
        self.remove_all(vec![key.clone()], source).await
    }

    /// The same for the configurations with these ids.
    ///
    /// # Errors
    /// Those of the database. Some may be removed then.
    pub async fn remove_ids(self: &Arc<Self>, ids: &[i64], source: &Source) -> Result<(), ConfigError> {
        for ids in ids.chunks(store::remove::IDS_MAX) {
            self.remove_all(self.store.names_of(ids).await?, source).await?;
        }
        Ok(())
    }

    async fn remove_all(self: &Arc<Self>, keys: Vec<ConfigKey>, source: &Source) -> Result<(), ConfigError> {
        let changes =
            keys.iter().map(|key| Change { action: DELETE, key: key.clone(), kind: Kind::Formal, bytes: 0 }).collect();
        let (configs, source) = (Arc::clone(self), source.clone());
        let write = async move {
            for (key, specials) in configs.store.remove(&keys, &source).await? {
                specials.iter().for_each(|special| configs.tell_members(&key, &special.kind()));
            }
            Ok(())
        };
        self.change(changes, Box::pin(write)).await
    }

    /// Removes a version for some clients, if there is one.
    /// `source` is for the history.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn remove_special(
        self: &Arc<Self>,
        key: &ConfigKey,
        special: &Special,
        source: Source,
    ) -> Result<(), ConfigError> {
        let change = Change { action: DELETE, key: key.clone(), kind: special.kind(), bytes: 0 };
        let (store, key, special) = (self.store.clone(), key.clone(), special.clone());
        self.change(vec![change], Box::pin(async move { Ok(store.remove_special(&key, &special, &source).await?) }))
            .await
    }

    /// The configurations of which a client has another version than it should.
    pub fn outdated(&self, probe: &Probe, address: &str, labels: &Labels) -> Vec<ConfigKey> {
        let is_current = |key: &ConfigKey, md5: &str| match self.cache.get(key) {
            Some(item) => item.md5_for(address, labels) == md5,
            None => md5.is_empty() || self.reading.failure(key).is_some(),
        };
        probe.iter().filter(|(key, md5)| !is_current(key, md5)).map(|(key, _)| key.clone()).collect()
    }

    /// Reads a configuration again, which may have changed. Later, if the database does not answer.
    pub async fn look(self: &Arc<Self>, key: &ConfigKey) {
        if let Err(error) = self.refresh(key).await {
            debug!(%key, %error, "a changed configuration cannot be read yet");
            self.look_later(key.clone());
        }
    }

    /// Has a configuration read again, which may have changed, as soon as the database answers.
    pub fn look_later(self: &Arc<Self>, key: ConfigKey) {
        if !self.to_read.lock().insert(key.clone()) {
            return;
        }
        let configs = Arc::clone(self);
        self.tasks.spawn("changed configuration", async move {
            loop {
                // Changes from now on need a read of their own.
                configs.to_read.lock().remove(&key);
                let Err(error) = configs.refresh(&key).await else { return };
                debug!(%key, %error, "a changed configuration cannot be read yet");
                if !configs.to_read.lock().insert(key.clone()) {
                    return;
                }
                tokio::time::sleep(READ_AGAIN).await;
            }
        });
    }
}

impl Special {
    fn kind(&self) -> Kind {
        match self {
            Special::Beta(_) => Kind::Beta,
            Special::Tag(tag) => Kind::Tag(tag.clone()),
            Special::Labels(rule) => Kind::Labels(rule.clone()),
        }
    }
}

#[cfg(test)]
mod tests;
