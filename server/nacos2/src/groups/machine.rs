//! The state machine of a group: entries and snapshots in the official frames, around the [`Records`] of that group.

use std::fs::File;
use std::io::{BufReader, BufWriter, Write as _};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use prost::Message as _;
use tandem_naming::model::InstanceKey;
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_persistent::locks::LockTable;
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::{KeyValues, archive};
use tandem_raft::core::store::{Applied, ApplyError, Saving, StateMachine, StoreError};
use tandem_raft::snapshot::Archive;
use tandem_raft::{Index, SnapshotMeta, private};
use twox_hash::XxHash3_64;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::persistent::Key;
use super::rescue::Rescue;
use crate::hessian::{self, Value};

/// The first bytes of an entry: a write, or a read that no follower applies.
const WRITE: [u8; 2] = [0x38, 0x02];
pub(super) const READ: [u8; 2] = [0x38, 0x01];

/// The parts of the node that show the records of the groups.
#[derive(Clone, Default)]
pub(crate) struct Shown {
    pub(crate) registry: Arc<Registry>,
    pub(crate) switches: Arc<Switches>,
    pub(crate) rescue: Arc<Rescue>,
    pub(crate) locks: Arc<parking_lot::Mutex<LockTable>>,
}

/// The data of one group. The groups have no common order, so what they show must not depend on one.
pub(crate) trait Records: Default + Send + 'static {
    const GROUP: &'static str;
    /// The name of the zip file in a snapshot.
    const ARCHIVE: &'static str;
    /// Whether the node serves without this group.
    const IS_OPTIONAL: bool = false;
    /// A parsed entry.
    type Write;

    fn parse(request: &WriteRequest) -> Result<Self::Write>;
    /// As the leader, makes a write ready for the log, or fails if members could not apply it.
    fn prepare(request: &mut WriteRequest, _: &Shown) -> Result<PreparedWrite> {
        Self::parse(request).map(|_| PreparedWrite::Entry)
    }
    /// The data of the response to a write that is applied next.
    fn outcome(_: &Self::Write) -> Vec<u8> {
        Vec::new()
    }
    fn apply(&mut self, write: Self::Write, shown: &Shown);
    /// A hash of what the records mean, whether they came by entries or in a snapshot.
    fn hash(&self) -> u64;
    /// The path and the content of the file in a snapshot.
    fn save(&self, shown: &Shown) -> Option<(String, Vec<u8>)>;
    /// Replaces all records by those in the files of a snapshot.
    fn load(&mut self, files: &KeyValues, shown: &Shown) -> Result<()>;
}

/// What the leader has left to do with a write.
#[derive(Debug)]
pub(crate) enum PreparedWrite {
    /// Propose it.
    Entry,
    /// Decide on it after the other writes of the lock with this key.
    Lock(String),
    /// Propose it after the other writes of this persistent instance. Of a change of health, only the health counts.
    Instance { key: Key, health: Option<(InstanceKey, bool)> },
}

/// The operations of the groups with Hessian entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Add,
    Change,
    Delete,
}

impl Operation {
    const NAMES: [(Self, &str); 3] = [(Self::Add, "ADD"), (Self::Change, "CHANGE"), (Self::Delete, "DELETE")];

    pub(super) fn read(request: &WriteRequest) -> Result<(Self, Value)> {
        let known = Self::NAMES.iter().find(|(_, name)| *name == request.operation);
        Ok((known.context("an unknown operation")?.0, hessian::decode(&request.data)?))
    }

    pub(super) fn write<R: Records>(self, data: &Value) -> WriteRequest {
        let (group, operation) = (R::GROUP.to_owned(), Self::NAMES[self as usize].1.to_owned());
        WriteRequest { group, operation, data: hessian::encode(data), ..WriteRequest::default() }
    }
}

/// The hash of these records, in any order. The order of keys in an object does not count either.
pub(super) fn hash_of(records: impl Iterator<Item = serde_json::Value>) -> u64 {
    let hash = |mut record: serde_json::Value| {
        record.sort_all_objects();
        XxHash3_64::oneshot(record.to_string().as_bytes())
    };
    records.map(hash).fold(0, u64::wrapping_add)
}

/// The map in the only file of a snapshot. Empty without a snapshot.
pub(super) fn map_in(files: &KeyValues) -> Result<Value> {
    let map = files.values().next().map_or(Ok(Value::map([])), |file| hessian::decode(file))?;
    Some(map).filter(|map| matches!(map, Value::Map(..))).context("it has no map")
}

pub(super) fn entry(request: &WriteRequest) -> Bytes {
    [&WRITE[..], &request.encode_to_vec()].concat().into()
}

pub(super) struct Machine<R> {
    pub(super) records: R,
    pub(super) shown: Shown,
    pub(super) archive: Archive,
}

impl<R: Records> StateMachine for Machine<R> {
    fn apply(&mut self, index: Index, data: &Bytes) -> Result<Applied, ApplyError> {
        let mut applied = Applied { success: true, ..Applied::default() };
        if !data.starts_with(&READ) {
            let write = WriteRequest::decode(&**data).map_err(Into::into).and_then(|request| R::parse(&request));
            let write = write.map_err(|error| ApplyError { index, reason: format!("{error:#}") })?;
            applied.data = R::outcome(&write).into();
            self.records.apply(write, &self.shown);
        }
        Ok(applied)
    }

    fn save(&mut self, meta: &SnapshotMeta) -> Result<(), StoreError> {
        self.begin_save(meta)()
    }

    fn begin_save(&mut self, meta: &SnapshotMeta) -> Saving {
        let (file, archive, meta) = (self.records.save(&self.shown), self.archive.clone(), meta.clone());
        Box::new(move || archive.save(&meta, &[R::ARCHIVE], |folder| zip(&folder.join(R::ARCHIVE), file)))
    }

    fn load(&mut self) -> Result<Option<SnapshotMeta>, StoreError> {
        let Some((meta, folder)) = self.archive.load()? else { return Ok(None) };
        self.load_from(&folder).map(|()| Some(meta))
    }
}

impl<R: Records> Machine<R> {
    /// Loads the snapshot in this folder.
    pub(super) fn load_from(&mut self, folder: &Path) -> Result<(), StoreError> {
        let path = folder.join(R::ARCHIVE);
        let files = File::open(&path).and_then(|file| archive::unpack(BufReader::new(file)));
        let loaded = files.map_err(Into::into).and_then(|files| self.records.load(&files, &self.shown));
        loaded.map_err(|error| StoreError::Damaged(format!("{error:#}")).at(&path))
    }
}

fn zip(path: &Path, file: Option<(String, Vec<u8>)>) -> std::io::Result<()> {
    let mut zip = ZipWriter::new(BufWriter::new(private::create(path)?));
    if let Some((name, content)) = file {
        zip.start_file(name, SimpleFileOptions::default().compression_method(CompressionMethod::Deflated))?;
        zip.write_all(&content)?;
    }
    zip.finish()?.into_inner().map_err(std::io::IntoInnerError::into_error)?.sync_all()
}
