//! The state machine of `naming_persistent_service`: applies log entries to a table of keys and values
//! (compat/spec/jraft.md §7), and derives services, persistent instances and switches from the table. Transactions in
//! the log go to the embedded database.
//!
//! The bytes of the table are the replicated state: snapshots contain them and members compare them. A value that
//! cannot be parsed stays in the table and in snapshots; naming keeps the previous record, and the node raises an alarm.
//!
//! # Layout
//! - `archive`: the zip file of a snapshot
//! - [`command`]: parses entries of the log
//! - [`project`]: derives services, instances and switches from records; `overrides`: an operator's changes; `locks`: those of clients
//! - `table`: the keys and values

pub mod archive;
pub mod command;
pub(crate) mod locks;
mod overrides;
pub mod project;
pub(crate) mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use tandem_database::Database;
use tandem_database::transaction::Transaction;
use tandem_naming::datum::health;
use tandem_naming::datum::keys::{list_key, meta_key};
use tandem_naming::model::{ServiceId, ServiceState};
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_raft::core::store::{Applied, ApplyError, StateMachine, StoreError};
use tandem_raft::core::{Index, SnapshotMeta};
use tandem_raft::format::Format;
use tandem_raft::snapshot::Archive;

use self::command::{Command, InstanceChange, Skipped, Understood};
use self::project::Projection;
use self::table::Table;
use super::disk::snapshots::{self, DATABASE_FILE};
use super::locks::LockTable;
use super::persisted::Persisted;
use super::writer::CHANGED_MEANWHILE;

/// Keys and values. Keys are UTF-8 in practice, but the protocol does not enforce it.
pub type KeyValues = BTreeMap<Bytes, Bytes>;

/// The replicated table on this node.
#[derive(Debug)]
pub struct NamingData {
    /// Only the thread that applies entries writes here, together with the derived services.
    table: RwLock<Table>,
    projection: Projection,
    /// Locked after `table`.
    locks: Mutex<LockTable>,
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
        NamingData {
            table: RwLock::default(),
            projection: Projection::new(registry, switches),
            locks: Mutex::default(),
        }
    }

    /// The values of these keys. Missing keys are left out.
    pub fn get(&self, keys: &[Bytes]) -> Vec<(Bytes, Bytes)> {
        let table = self.table.read();
        keys.iter().filter_map(|key| Some((key.clone(), table.get(key)?))).collect()
    }

    /// The value of a key.
    pub fn value(&self, key: &str) -> Option<Bytes> {
        self.table.read().get(key.as_bytes())
    }

    /// The records whose keys begin with these bytes, which no key of a list does.
    pub(crate) fn starting_with(&self, beginning: &[u8]) -> Vec<(Bytes, Bytes)> {
        let table = self.table.read();
        let found = table.held.range(Bytes::copy_from_slice(beginning)..).take_while(|it| it.0.starts_with(beginning));
        found.map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Looks at the locks of clients. No entry is applied meanwhile.
    pub(crate) fn locks<T>(&self, look: impl FnOnce(&LockTable) -> T) -> T {
        let _still = self.table.read();
        look(&self.locks.lock())
    }

    /// Whether a key has a value.
    pub fn contains(&self, key: &str) -> bool {
        self.table.read().held.contains_key(key.as_bytes())
    }

    /// A sentence about a record that cannot be parsed, if there is one.
    pub fn unreadable(&self) -> Option<String> {
        self.projection.unreadable()
    }

    /// Number of keys.
    pub fn len(&self) -> usize {
        self.table.read().held.len()
    }

    /// Whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the table has a record of the service.
    pub fn holds(&self, id: &ServiceId) -> bool {
        !self.is_empty() && [meta_key(id), list_key(id)].iter().any(|key| self.contains(key))
    }

    /// A consistent view of a service and its records. No entry is applied while it is read.
    pub fn base(&self, id: &ServiceId) -> Base {
        let table = self.table.read();
        let keys = [meta_key(id), list_key(id)];
        let here = self.projection.registry().get(id).map(|service| service.read().clone());
        let is_held = keys.iter().any(|key| table.held.contains_key(key.as_bytes()));
        Base { here, is_held, fingerprint: fingerprint(&table, keys.iter().map(String::as_bytes)) }
    }

    /// A hash of the current values of these keys.
    pub fn fingerprint(&self, keys: &[impl AsRef<[u8]>]) -> String {
        fingerprint(&self.table.read(), keys.iter().map(AsRef::as_ref))
    }

    /// The whole table. It shares the values.
    pub fn all(&self) -> KeyValues {
        self.table.read().all()
    }

    fn write(&self, pairs: Vec<(Bytes, Bytes)>) {
        let mut table = self.table.write();
        for (key, value) in pairs {
            if let Some((id, address)) = health::address(&key) {
                let healthy = value == "true";
                table.set_health(list_key(&id).into(), &address, healthy);
                self.projection.marked(&id, [(address, healthy)]);
                continue;
            }
            table.set(&key, Some(value));
            self.projection.written(&table.held, &key);
            locks::changed(&mut self.locks.lock(), &table.held, &key);
        }
    }

    fn delete(&self, keys: Vec<Bytes>) {
        let mut table = self.table.write();
        for key in keys {
            // Also for a missing key: official members notify their listeners anyway.
            table.set(&key, None);
            self.projection.deleted(&table.held, &key);
            locks::changed(&mut self.locks.lock(), &table.held, &key);
        }
    }

    /// Returns false if the list is gone.
    fn change(&self, change: &InstanceChange) -> bool {
        let mut table = self.table.write();
        let Some(length) = table.change(change) else { return false };
        if !self.projection.changed(change, length) {
            let whole = table.get(&change.list);
            table.set(&change.list, whole);
            self.projection.written(&table.held, &change.list);
        }
        true
    }

    /// Replaces the whole table.
    fn replace(&self, with: KeyValues) {
        let mut table = self.table.write();
        let before = std::mem::replace(&mut *table, with.into());
        self.projection.replaced(&before.held, &table.held);
        let mut lock_table = self.locks.lock();
        before.held.keys().chain(table.held.keys()).for_each(|key| locks::changed(&mut lock_table, &table.held, key));
    }
}

/// MD5 over lengths and bytes. Only running members compare it, so the algorithm may change.
fn fingerprint<'a>(table: &Table, keys: impl Iterator<Item = &'a [u8]>) -> String {
    use md5::{Digest, Md5};
    let mut digest = Md5::new();
    for key in keys {
        match table.get(key) {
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
    pub(crate) data: Arc<NamingData>,
    pub(crate) archive: Arc<Archive>,
    /// `None` where a MySQL server has the data.
    pub(crate) database: Option<Arc<Database>>,
    /// Whether the log ever changed the embedded database, also if this node has none.
    pub(crate) has_transactions: bool,
    /// The newest format of any entry so far.
    pub(crate) format: Format,
    /// The state is that after this entry.
    pub(crate) applied: Index,
}

impl NamingState {
    /// Applies entries to `data`, with snapshots in `archive`.
    pub fn new(data: Arc<NamingData>, archive: Arc<Archive>) -> Self {
        NamingState { data, archive, database: None, has_transactions: false, format: 1, applied: 0 }
    }

    /// The same with an embedded database.
    #[must_use]
    pub(crate) fn with_database(self, database: Arc<Database>) -> Self {
        NamingState { database: Some(database), ..self }
    }

    /// Applies one entry, or transactions that follow each other. After an error nothing has changed, and they can be
    /// tried again.
    pub(crate) fn execute(&mut self, entries: &[(Index, Understood)]) -> anyhow::Result<Vec<Applied>> {
        let results = match entries {
            [(index, entry)] if entry.transaction().is_none() => vec![self.change_naming(*index, entry)],
            _ => self.transact(&entries.iter().filter_map(|(_, entry)| entry.transaction()).collect::<Vec<_>>())?,
        };
        for (index, entry) in entries {
            (self.format, self.applied) = (self.format.max(entry.format), *index);
        }
        Ok(results)
    }

    fn change_naming(&self, index: Index, entry: &Understood) -> Applied {
        match &entry.command {
            Ok(Command::Write(pairs)) => self.data.write(pairs.clone()),
            Ok(Command::Delete(keys)) => self.data.delete(keys.clone()),
            Ok(Command::Instance(change)) if !self.data.change(change) => {
                return Applied { err_msg: CHANGED_MEANWHILE.to_owned(), ..Applied::default() };
            }
            Ok(Command::Instance(_) | Command::Transaction(_) | Command::Check) => {}
            Err(skipped) => {
                tracing::warn!(index, %skipped, "an entry of the log changes nothing");
                return skipped.clone().into();
            }
        }
        Applied { success: true, ..Applied::default() }
    }

    fn transact(&mut self, transactions: &[&Transaction]) -> anyhow::Result<Vec<Applied>> {
        let outcomes = self.database.as_ref().map(|database| database.apply(transactions)).transpose()?;
        self.has_transactions = true;
        let Some(outcomes) = outcomes else { return Ok(vec![Skipped::NoDatabase.into(); transactions.len()]) };
        let applied =
            |outcome| Ok(Applied { success: true, data: serde_json::to_vec(outcome)?.into(), ..Applied::default() });
        outcomes.iter().map(applied).collect()
    }
}

impl StateMachine for NamingState {
    fn apply(&mut self, index: Index, data: &Bytes) -> Result<Applied, ApplyError> {
        let applied = Understood::read(index, data).map_err(Into::into).and_then(|it| self.execute(&[(index, it)]));
        applied
            .map(|mut applied| applied.pop().unwrap_or_default())
            .map_err(|error| ApplyError { index, reason: format!("{error:#}") })
    }

    /// Takes the database from its working copy, and stops all writes meanwhile.
    fn save(&mut self, meta: &SnapshotMeta) -> Result<(), StoreError> {
        self.archive.make(meta, |folder| {
            match &self.database {
                _ if !self.has_transactions => {}
                Some(database) => database.save(&folder.join(DATABASE_FILE)).map_err(snapshots::failed)?,
                None => return Err(StoreError::Damaged("only the log has the embedded database".to_owned())),
            }
            Ok((self.format, snapshots::complete(folder, &self.data.all())?))
        })
    }

    fn load(&mut self) -> Result<Option<SnapshotMeta>, StoreError> {
        let newest = self.archive.indices()?.pop().map(|index| snapshots::intact(&self.archive, index)).transpose()?;
        let held = newest.as_ref().map(snapshots::naming).transpose()?.unwrap_or_default();
        let copy = newest.as_ref().and_then(snapshots::database);
        if let Some(database) = &self.database {
            database.load(copy.as_deref()).map_err(snapshots::failed)?;
        }
        self.has_transactions = copy.is_some();
        self.format = newest.as_ref().map_or(1, snapshots::format);
        self.applied = newest.as_ref().map_or(0, |it| it.meta.last_included_index);
        self.data.replace(held);
        Ok(newest.map(|it| it.meta))
    }
}

impl From<Skipped> for Applied {
    fn from(skipped: Skipped) -> Self {
        Applied { success: false, err_msg: skipped.to_string(), data: Bytes::new() }
    }
}

#[cfg(test)]
mod tests;
