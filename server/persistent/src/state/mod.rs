//! The state machine of `naming_persistent_service`: applies log entries to a table of keys and values
//! (compat/spec/jraft.md §7), and derives services, persistent instances and switches from the table. Transactions in
//! the log go to the embedded database.
//!
//! The bytes of the table are the replicated state: snapshots contain them and members compare them. A value that
//! cannot be parsed stays in the table and in snapshots; naming keeps the previous record, and a warning is logged.
//!
//! # Layout
//! - `archive`: the zip file of a snapshot
//! - [`command`]: parses entries of the log
//! - [`project`]: derives services, instances and switches from records

pub mod archive;
pub mod command;
pub mod project;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;
use tandem_database::Database;
use tandem_database::transaction::Transaction;
use tandem_naming::datum::keys::{list_key, meta_key};
use tandem_naming::model::{ServiceId, ServiceState};
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_raft::core::store::{Applied, ApplyError, StateMachine, StoreError};
use tandem_raft::core::{Index, SnapshotMeta};
use tandem_raft::snapshot::Archive;

use self::command::{Command, Skipped};
use self::project::Projection;
use super::persisted::Persisted;

/// The file of a snapshot with the embedded database. Official members leave it alone.
const DATABASE_FILE: &str = "tandem.db";

/// Keys and values. Keys are UTF-8 in practice, but the protocol does not enforce it.
pub type KeyValues = BTreeMap<Bytes, Bytes>;

/// The replicated table on this node.
#[derive(Debug)]
pub struct NamingData {
    /// Only the thread that applies entries writes here, together with the derived services.
    held: RwLock<KeyValues>,
    projection: Projection,
}

/// The state that a write to a service is planned from.
#[derive(Debug, Clone)]
pub struct Base {
    /// The service on this node with all instances; `None` when it does not exist.
    pub here: Option<ServiceState>,
    /// Whether the table has a record of the service.
    pub is_held: bool,
    /// [`NamingData::fingerprint`] of the records of the service.
    pub fingerprint: String,
}

impl Base {
    /// The replicated part of the service.
    pub fn persisted(&self) -> Option<Persisted> {
        self.here.as_ref().filter(|_| self.is_held).map(Persisted::of)
    }
}

impl NamingData {
    /// Creates an empty table. Derived services and switches go to `registry` and `switches`.
    pub fn new(registry: Arc<Registry>, switches: Arc<Switches>) -> Self {
        NamingData { held: RwLock::default(), projection: Projection::new(registry, switches) }
    }

    /// The values of these keys. Missing keys are left out.
    pub fn get(&self, keys: &[Bytes]) -> Vec<(Bytes, Bytes)> {
        let held = self.held.read();
        keys.iter().filter_map(|key| Some((key.clone(), held.get(key)?.clone()))).collect()
    }

    /// The value of a key.
    pub fn value(&self, key: &str) -> Option<Bytes> {
        self.held.read().get(key.as_bytes()).cloned()
    }

    /// Number of keys.
    pub fn len(&self) -> usize {
        self.held.read().len()
    }

    /// Whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the table has a record of the service.
    pub fn holds(&self, id: &ServiceId) -> bool {
        let held = self.held.read();
        !held.is_empty() && [meta_key(id), list_key(id)].iter().any(|key| held.contains_key(key.as_bytes()))
    }

    /// A consistent view of a service and its records. No entry is applied while it is read.
    pub fn base(&self, id: &ServiceId) -> Base {
        let held = self.held.read();
        let keys = [meta_key(id), list_key(id)];
        let here = self.projection.registry().get(id).map(|service| service.read().clone());
        let is_held = keys.iter().any(|key| held.contains_key(key.as_bytes()));
        Base { here, is_held, fingerprint: fingerprint(&held, keys.iter().map(String::as_bytes)) }
    }

    /// A hash of the current values of these keys.
    pub fn fingerprint(&self, keys: &[impl AsRef<[u8]>]) -> String {
        fingerprint(&self.held.read(), keys.iter().map(AsRef::as_ref))
    }

    fn write(&self, pairs: Vec<(Bytes, Bytes)>) {
        let mut held = self.held.write();
        for (key, value) in pairs {
            held.insert(key.clone(), value);
            self.projection.written(&held, &key);
        }
    }

    fn delete(&self, keys: Vec<Bytes>) {
        let mut held = self.held.write();
        for key in keys {
            // Also for a missing key: official members notify their listeners anyway.
            held.remove(&key);
            self.projection.deleted(&held, &key);
        }
    }

    /// Replaces the whole table.
    fn replace(&self, with: KeyValues) {
        let mut held = self.held.write();
        let before = std::mem::replace(&mut *held, with);
        self.projection.replaced(&before, &held);
    }
}

/// MD5 over lengths and bytes. Only running members compare it, so the algorithm may change.
fn fingerprint<'a>(held: &KeyValues, keys: impl Iterator<Item = &'a [u8]>) -> String {
    use md5::{Digest, Md5};
    let mut digest = Md5::new();
    for key in keys {
        match held.get(key) {
            Some(value) => {
                digest.update((value.len() as u64).to_be_bytes());
                digest.update(value);
            }
            None => digest.update(u64::MAX.to_be_bytes()),
        }
    }
    digest.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Applies the log to [`NamingData`], and keeps it in snapshots.
#[derive(Debug)]
pub struct NamingState {
    data: Arc<NamingData>,
    archive: Arc<Archive>,
    /// `None` where a MySQL server has the data.
    database: Option<Arc<Database>>,
    /// Whether the log ever changed the embedded database.
    has_transactions: bool,
}

impl NamingState {
    /// Applies entries to `data`, with snapshots in `archive`.
    pub fn new(data: Arc<NamingData>, archive: Arc<Archive>) -> Self {
        NamingState { data, archive, database: None, has_transactions: false }
    }

    /// The same with an embedded database.
    #[must_use]
    pub fn with_database(self, database: Arc<Database>) -> Self {
        NamingState { database: Some(database), ..self }
    }

    fn transact(&mut self, index: Index, transaction: &Transaction) -> Result<Applied, ApplyError> {
        let Some(database) = &self.database else { return Ok(Skipped::NoDatabase.into()) };
        let outcome =
            database.apply(transaction).map_err(|error| ApplyError { index, reason: format!("{error:#}") })?;
        self.has_transactions = true;
        let data = serde_json::to_vec(&outcome).unwrap_or_default().into();
        Ok(Applied { success: true, err_msg: String::new(), data })
    }
}

impl StateMachine for NamingState {
    fn apply(&mut self, index: Index, data: &Bytes) -> Result<Applied, ApplyError> {
        match Command::read(data) {
            Ok(Command::Write(pairs)) => self.data.write(pairs),
            Ok(Command::Delete(keys)) => self.data.delete(keys),
            Ok(Command::Transaction(transaction)) => return self.transact(index, &transaction),
            Err(skipped) => {
                tracing::warn!(index, %skipped, "an entry of the log changes nothing");
                return Ok(skipped.into());
            }
        }
        Ok(Applied { success: true, ..Applied::default() })
    }

    fn save(&mut self, meta: &SnapshotMeta) -> Result<(), StoreError> {
        // The table is copied, but its values are shared.
        let held = self.data.held.read().clone();
        let database = self.database.as_ref().filter(|_| self.has_transactions);
        let files: Vec<_> = [archive::FILE].into_iter().chain(database.map(|_| DATABASE_FILE)).collect();
        self.archive.save(meta, &files, |folder| {
            archive::write(&folder.join(archive::FILE), &held)?;
            match database {
                Some(database) => database.save(&folder.join(DATABASE_FILE)).map_err(io::Error::other),
                None => Ok(()),
            }
        })
    }

    fn load(&mut self) -> Result<Option<SnapshotMeta>, StoreError> {
        let (meta, held, copy) = match self.archive.load()? {
            Some((meta, folder)) => {
                let path = folder.join(archive::FILE);
                let unreadable =
                    |error| StoreError::Damaged(format!("the snapshot {} cannot be read: {error}", path.display()));
                let copy = Some(folder.join(DATABASE_FILE)).filter(|path| path.exists());
                (Some(meta), archive::read(&path).map_err(unreadable)?, copy)
            }
            None => (None, KeyValues::new(), None),
        };
        if let Some(database) = &self.database {
            database.load(copy.as_deref()).map_err(|error| StoreError::Damaged(format!("{error:#}")))?;
            self.has_transactions = copy.is_some();
        }
        self.data.replace(held);
        Ok(meta)
    }
}

impl From<Skipped> for Applied {
    fn from(skipped: Skipped) -> Self {
        Applied { success: false, err_msg: skipped.to_string(), data: Bytes::new() }
    }
}

#[cfg(test)]
mod tests;
