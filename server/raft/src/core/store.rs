//! The interfaces that the core needs: a durable log, snapshots and a state machine.
//!
//! All methods may block. The driver calls them from separate threads.

use bytes::Bytes;
use thiserror::Error;

use super::types::{Entry, HardState, Index, SnapshotMeta, Term};

/// An error of a store.
#[derive(Debug, Error)]
pub enum StoreError {
    /// The disk failed. A later attempt may succeed.
    #[error("the raft store failed: {0}")]
    Io(String),
    /// The stored data is damaged, and repairing it would lose acknowledged entries.
    #[error("the raft store is damaged: {0}")]
    Damaged(String),
    /// The data is intact, but this program does not understand it.
    #[error("{0}: use the newer release of Tandem that wrote it (docs/upgrade.md)")]
    Newer(String),
}

impl StoreError {
    /// The same error, with the place where it was found.
    #[must_use]
    pub fn at(self, place: &std::path::Path) -> Self {
        let placed = |what| format!("{}: {what}", place.display());
        match self {
            StoreError::Io(what) => StoreError::Io(placed(what)),
            StoreError::Damaged(what) => StoreError::Damaged(placed(what)),
            StoreError::Newer(what) => StoreError::Newer(placed(what)),
        }
    }
}

/// A change of the stored data. Changes are applied in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Sets term and vote.
    HardState(HardState),
    /// Appends entries. Their indices are consecutive, from last + 1 on.
    Append(Vec<Entry>),
    /// Drops the entry at this index and all after it.
    TruncateSuffix(Index),
    /// Drops all entries before this index, which a snapshot contains.
    TruncatePrefix(Index),
    /// Records a complete snapshot up to this entry. The entries stay.
    Snapshot(SnapshotMeta),
    /// Replaces the log by a snapshot of the leader: all entries are dropped, and the next index is
    /// `last_included_index + 1`.
    Reset(SnapshotMeta),
}

/// The stored data at the start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stored {
    /// Term and vote.
    pub hard_state: HardState,
    /// The newest snapshot. Its index is 0 if there is none.
    pub snapshot: SnapshotMeta,
    /// The first entry in the log. `last_index + 1` if the log is empty.
    pub first_index: Index,
    /// The last entry. `first_index - 1` if the log is empty.
    pub last_index: Index,
}

/// Term, vote and log of one group, on a durable medium. The driver's writing thread writes while its core thread reads
/// entries that were written before, so an implementation must allow both at once.
pub trait Store: Send + Sync + 'static {
    /// Loads the stored data. Called once, before any other method. An incomplete write at the end is repaired, other
    /// damage is refused.
    ///
    /// # Errors
    /// If the data cannot be read or is damaged.
    fn load(&self) -> Result<Stored, StoreError>;

    /// Makes all changes durable, or none of them, before it returns. One fsync is enough for the batch.
    ///
    /// # Errors
    /// If the changes are not durable. After [`StoreError::Io`], earlier changes are still there, and the same changes
    /// must be written again before any others.
    fn write(&self, changes: &[Change]) -> Result<(), StoreError>;

    /// The entries from `from` to `to`, both included, in order. Fewer if they exceed `max_bytes` of data, but at least
    /// one if there is any.
    ///
    /// # Errors
    /// If an entry is missing or cannot be read.
    fn entries(&self, from: Index, to: Index, max_bytes: usize) -> Result<Vec<Entry>, StoreError>;

    /// The term of an entry in the log, or of the last entry in the snapshot. Otherwise `None`.
    ///
    /// # Errors
    /// If it cannot be read.
    fn term_at(&self, index: Index) -> Result<Option<Term>, StoreError>;
}

/// A part of a file in a snapshot (compat/spec/jraft.md §5, GetFile).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chunk {
    /// The bytes.
    pub data: Bytes,
    /// Whether this is the end of the file.
    pub eof: bool,
}

/// A snapshot that is being received. If it is dropped before [`Incoming::finish`], nothing remains.
pub trait Incoming: Send {
    /// Appends to a file.
    ///
    /// # Errors
    /// If the disk fails, or if the name is not allowed. It comes from the network and must not be a path.
    fn write(&mut self, file: &str, data: &[u8]) -> Result<(), StoreError>;

    /// Verifies the checksums, and makes the snapshot durable and the latest one. `meta_file` is the content of the
    /// leader's `__raft_snapshot_meta`: a bare `LocalSnapshotPbMeta`.
    ///
    /// # Errors
    /// If the snapshot is incomplete or damaged. The previous one stays the latest.
    fn finish(self: Box<Self>, meta_file: &[u8]) -> Result<SnapshotMeta, StoreError>;
}

/// The snapshot files of one group.
pub trait Snapshots: Send + Sync + 'static {
    /// The latest complete snapshot.
    ///
    /// # Errors
    /// If it cannot be read.
    fn latest(&self) -> Result<Option<SnapshotMeta>, StoreError>;

    /// Reads up to `count` bytes from `offset` in a file of the snapshot at `index`. The content of
    /// `__raft_snapshot_meta` is a bare `LocalSnapshotPbMeta`. `None` if the file or the snapshot does not exist.
    ///
    /// # Errors
    /// If it cannot be read.
    fn read(&self, index: Index, file: &str, offset: u64, count: usize) -> Result<Option<Chunk>, StoreError>;

    /// Starts to receive a snapshot.
    ///
    /// # Errors
    /// If the disk fails.
    fn receive(&self) -> Result<Box<dyn Incoming>, StoreError>;
}

/// A command that the state machine cannot apply. The member then leaves the group, as official members do.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the state machine stopped at index {index}: {reason}")]
pub struct ApplyError {
    /// The entry.
    pub index: Index,
    /// Description of the error.
    pub reason: String,
}

/// The result of a command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    /// Whether the command had its effect. A refused command is committed as well.
    pub success: bool,
    /// The reason for a refusal.
    pub err_msg: String,
    /// The answer of the command.
    pub data: Bytes,
}

/// The rest of the work on a snapshot, which needs the state machine no more.
pub type Saving = Box<dyn FnOnce() -> Result<(), StoreError> + Send>;

/// The replicated state. One thread calls it with the entries in order, each entry once after each load.
pub trait StateMachine: Send + 'static {
    /// Applies the command of a committed entry.
    ///
    /// # Errors
    /// If the command is unknown. The member stops then.
    fn apply(&mut self, index: Index, data: &Bytes) -> Result<Applied, ApplyError>;

    /// Applies the commands of committed entries that follow each other, and returns a result for each.
    ///
    /// # Errors
    /// As [`StateMachine::apply`].
    fn apply_all(&mut self, commands: &[(Index, Bytes)]) -> Result<Vec<Applied>, ApplyError> {
        commands.iter().map(|(index, data)| self.apply(*index, data)).collect()
    }

    /// Writes the present state as a durable snapshot, which becomes the latest one of [`Snapshots`]. The previous one
    /// is kept, because a follower may be reading it.
    ///
    /// # Errors
    /// If it cannot be written. The previous snapshot stays the latest.
    fn save(&mut self, meta: &SnapshotMeta) -> Result<(), StoreError>;

    /// As [`StateMachine::save`], but leaves the slow part to another thread, so that entries are applied meanwhile.
    fn begin_save(&mut self, meta: &SnapshotMeta) -> Saving {
        let saved = self.save(meta);
        Box::new(|| saved)
    }

    /// Replaces the whole state by the latest snapshot, or by the empty state if there is none.
    ///
    /// # Errors
    /// If the snapshot cannot be read or is damaged. The member stops then.
    fn load(&mut self) -> Result<Option<SnapshotMeta>, StoreError>;
}
