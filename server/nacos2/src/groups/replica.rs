//! The state machine of a group as a node runs it, with what the host needs for comparisons and for the id of the cluster.
//!
//! Both use an entry that marks a read, which every official member skips (compat/spec/members-2.md §5). Such entries are written only
//! while all members are Tandem nodes.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message as _;
use tandem_persistent::cluster_id::ClusterId;
use tandem_persistent::member::{HostedState, has_raft_host};
use tandem_persistent::messages::ReadRequest;
use tandem_persistent::replica::digest::Digest;
use tandem_raft::core::store::{Applied, ApplyError, Saving, StateMachine, Store as _, StoreError};
use tandem_raft::driver::RaftGroup;
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::{Configuration, Index, SnapshotMeta};

use super::group::Common;
use super::machine::{Machine, READ, Records};

/// Keys of `extend_info` in such an entry: every member hashes its state, and the id of the cluster.
const CHECK: &str = "tandemCheck";
const CLUSTER: &str = "tandemCluster";

pub(super) struct GroupReplica<R> {
    common: Arc<Common>,
    log: Arc<Journal>,
    archive: Archive,
    /// The machine, and the last entry that it has seen.
    machine: Mutex<(Machine<R>, Index)>,
    findings: Mutex<Findings>,
}

#[derive(Default)]
struct Findings {
    digest: Option<Digest>,
    cluster: Option<ClusterId>,
    damage: Option<String>,
}

impl<R: Records> fmt::Debug for GroupReplica<R> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("GroupReplica").field("group", &R::GROUP).finish_non_exhaustive()
    }
}

impl<R: Records> GroupReplica<R> {
    pub(super) fn new(common: &Arc<Common>, log: Arc<Journal>, archive: Archive) -> Arc<Self> {
        let machine = Machine { records: R::default(), shown: common.shown.clone(), archive: archive.clone() };
        let (machine, findings) = (Mutex::new((machine, 0)), Mutex::default());
        Arc::new(GroupReplica { common: Arc::clone(common), log, archive, machine, findings })
    }

    /// The interface that the Raft group calls.
    pub(super) fn machine(self: &Arc<Self>) -> Box<dyn StateMachine> {
        Box::new(Applier(Arc::clone(self)))
    }

    fn mark(&self, key: &str, value: String) -> Option<Bytes> {
        let extend_info = [(key.to_owned(), value)].into();
        let read = ReadRequest { group: R::GROUP.to_owned(), extend_info, ..ReadRequest::default() };
        self.common.members.all().iter().all(has_raft_host).then(|| [&READ[..], &read.encode_to_vec()].concat().into())
    }

    fn follow_marks(&self, index: Index, entry: &[u8]) {
        let marks = ReadRequest::decode(entry).map(|read| read.extend_info).unwrap_or_default();
        if marks.contains_key(CHECK) {
            self.hash(index);
        }
        if let Some(id) = marks.get(CLUSTER).and_then(|id| ClusterId::parse(id.as_bytes())) {
            self.findings.lock().cluster.get_or_insert(id);
        }
    }
}

impl<R: Records> HostedState for GroupReplica<R> {
    fn founded(&self) {}

    fn check_entry(&self, _: &Configuration) -> Option<Bytes> {
        self.mark(CHECK, String::new())
    }

    fn hash(&self, applied: Index) {
        let (machine, seen) = &*self.machine.lock();
        let digest = Digest::new(applied.max(*seen), machine.records.hash());
        self.findings.lock().digest = Some(digest);
    }

    fn digest(&self) -> Option<Digest> {
        self.findings.lock().digest
    }

    fn verify_files(&self) {
        let Ok(index) = self.log.load().map(|stored| stored.snapshot.last_included_index) else { return };
        let seen = self.machine.lock().1;
        let verify = || {
            (index > 0).then(|| self.archive.verified(index)).transpose()?;
            self.log.check_files()?;
            (index + 1..=seen).try_for_each(|index| self.log.entry(index).map(drop))
        };
        // A newer snapshot takes the former one away, and the entries before it.
        let is_overtaken = || self.archive.indices().is_ok_and(|all| all.last().is_some_and(|newest| *newest > index));
        match verify() {
            Err(StoreError::Damaged(why)) if !is_overtaken() => {
                tracing::error!(group = R::GROUP, why, "persistent data is damaged on disk");
                self.findings.lock().damage = Some(why);
            }
            Err(error) => tracing::debug!(group = R::GROUP, %error, "the files could not be verified this time"),
            Ok(()) => {}
        }
    }

    fn damage(&self) -> Option<String> {
        self.findings.lock().damage.clone()
    }

    /// The records are in memory.
    fn stalled(&self) -> Option<String> {
        None
    }

    fn noted_cluster(&self) -> Option<ClusterId> {
        self.findings.lock().cluster.clone()
    }

    /// Snapshots have no place for the id, so the first leader after a start writes it again.
    fn note_cluster<'a>(&'a self, raft: &'a RaftGroup, id: ClusterId) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(entry) = self.mark(CLUSTER, id.to_string()) else { return };
            if raft.read().await.is_ok() && self.noted_cluster().is_none() {
                let _ = raft.propose(entry).await;
            }
        })
    }
}

struct Applier<R>(Arc<GroupReplica<R>>);

impl<R: Records> StateMachine for Applier<R> {
    fn apply(&mut self, index: Index, data: &Bytes) -> Result<Applied, ApplyError> {
        if data.starts_with(&READ) {
            self.0.follow_marks(index, data);
        }
        let _applying = self.0.common.applying.read();
        let (machine, seen) = &mut *self.0.machine.lock();
        *seen = index;
        machine.apply(index, data)
    }

    fn save(&mut self, meta: &SnapshotMeta) -> Result<(), StoreError> {
        self.begin_save(meta)()
    }

    fn begin_save(&mut self, meta: &SnapshotMeta) -> Saving {
        self.0.machine.lock().0.begin_save(meta)
    }

    fn load(&mut self) -> Result<Option<SnapshotMeta>, StoreError> {
        let _applying = self.0.common.applying.read();
        let (machine, seen) = &mut *self.0.machine.lock();
        let loaded = machine.load()?;
        *seen = loaded.as_ref().map_or(0, |meta| meta.last_included_index);
        Ok(loaded)
    }
}
