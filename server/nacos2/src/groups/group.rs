//! This node in one Raft group: its start, and the way of a write to the leader.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tandem_cluster::members::Members;
use tandem_naming::error::NamingError;
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::member::{GroupParts, RaftHost, carry_over};
use tandem_persistent::messages::{self, Forwarded, Response, WriteRequest};
use tandem_raft::core::message::Role;
use tandem_raft::core::options::Options;
use tandem_raft::driver::{NotDone, RaftGroup};
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::transport::client::RaftClient;
use tandem_raft::{PeerId, private};
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout_at};

use super::health::{self, InstanceLocks};
use super::locks;
use super::machine::{self, PreparedWrite, Records, Shown};
use super::replica::GroupReplica;

/// Time limit of a write or a read, including the wait for a leader.
const REQUEST_MAX: Duration = Duration::from_secs(8);
const RETRY: Duration = Duration::from_millis(50);
/// How long a client waits until its committed write shows at this node.
const APPLIED_MAX: Duration = Duration::from_millis(500);
/// How the response of a member that does not lead begins.
const NO_LEADER: &str = "Could not find leader";

/// The parts that all groups of a node share.
pub(super) struct Common {
    pub(super) me: PeerId,
    pub(super) members: Arc<Members>,
    pub(super) client: Arc<RaftClient>,
    /// Time that a leader has to respond to a write.
    pub(super) forward_timeout: Duration,
    pub(super) shown: Shown,
    pub(super) instances: InstanceLocks,
    /// Read while a group applies an entry, so that a backup can hold all of them still.
    pub(super) applying: parking_lot::RwLock<()>,
    /// Whether this node takes no write as a leader. Each write holds the lock until its outcome.
    pub(super) is_frozen: RwLock<bool>,
}

#[derive(Clone)]
pub(super) struct Group {
    pub(super) raft: Arc<RaftGroup>,
    /// Whether it has started with a log.
    pub(super) had_log: bool,
    common: Arc<Common>,
    prepare: Prepare,
}

/// [`Records::prepare`].
type Prepare = fn(&mut WriteRequest, &Shown) -> anyhow::Result<PreparedWrite>;

impl Group {
    /// Loads log and snapshot from a folder of the group's name, and gives the group to the host. Blocks.
    pub(super) fn start<R: Records>(host: &mut RaftHost, common: &Arc<Common>, within: &Path) -> anyhow::Result<Self> {
        let folder = Folder::at(within.join(R::GROUP));
        let mut start = || {
            private::folder(folder.path())?;
            let (log, archive) = (Arc::new(Journal::open(&folder.log())?), Archive::open(folder.snapshots())?);
            let had_log = carry_over(&*log, &common.me)?;
            let replica = GroupReplica::<R>::new(common, Arc::clone(&log), archive.clone());
            let parts = GroupParts::new(log, Arc::new(archive), replica.machine());
            let raft = Arc::new(host.start_group(R::GROUP, parts, Options::default().proposal_bytes_max)?);
            let add = if R::IS_OPTIONAL { RaftHost::add_optional } else { RaftHost::add };
            add(host, Arc::clone(&raft), folder.clone(), replica);
            anyhow::Ok(Group { raft, had_log, common: Arc::clone(common), prepare: R::prepare })
        };
        start().with_context(|| format!("{} cannot be used", folder.path().display()))
    }

    fn without_leader(&self) -> NamingError {
        NamingError::Nacos(500, format!("The Raft Group [{}] did not find the Leader node", self.raft.name()))
    }

    /// Waits until all that is committed now is applied here.
    pub(super) async fn read(&self) -> Result<(), NamingError> {
        let read = async {
            while self.raft.read().await.is_err() {
                sleep(RETRY).await;
            }
        };
        timeout_at(Instant::now() + REQUEST_MAX, read).await.map_err(|_| self.without_leader())
    }

    /// Commits a write, and waits a moment until it shows here.
    pub(super) async fn write(&self, request: WriteRequest) -> Result<(), NamingError> {
        self.send(request).await?;
        if self.raft.status().role != Role::Leader {
            let _ = tokio::time::timeout(APPLIED_MAX, self.raft.read()).await;
        }
        Ok(())
    }

    /// Commits a write, and returns the data of the leader's response. A write with an unknown outcome is not repeated, because that
    /// could undo a later write.
    pub(super) async fn send(&self, request: WriteRequest) -> Result<Vec<u8>, NamingError> {
        let Common { me, client, forward_timeout, .. } = &*self.common;
        let end = Instant::now() + REQUEST_MAX;
        while Instant::now() < end {
            let leader = self.raft.status().leader;
            let sent = match &leader {
                None => Forwarded::NotSent(String::new()),
                Some(leader) if leader == me => match timeout_at(end, self.on_write(request.clone())).await {
                    Ok(response) => Forwarded::Answered(response),
                    Err(late) => Forwarded::Unknown(late.to_string()),
                },
                Some(leader) => messages::forward(client, &self.raft, leader, request.clone(), *forward_timeout).await,
            };
            match sent {
                Forwarded::Answered(Response { success: true, data, .. }) => return Ok(data),
                Forwarded::Answered(Response { err_msg, .. }) if err_msg.starts_with(NO_LEADER) => sleep(RETRY).await,
                Forwarded::NotSent(_) => sleep(RETRY).await,
                Forwarded::Answered(Response { err_msg: why, .. }) | Forwarded::Unknown(why) => {
                    let message = format!("the Raft group {} has not confirmed the write: {why}", self.raft.name());
                    return Err(NamingError::Nacos(500, message));
                }
            }
        }
        Err(self.without_leader())
    }

    /// Handles a write as the leader.
    pub(super) async fn on_write(&self, mut request: WriteRequest) -> Response {
        let failed = |err_msg| Response { err_msg, ..Response::default() };
        let done = |data| Response { success: true, data, ..Response::default() };
        let not_leading = || failed(format!("{NO_LEADER} : {}", self.raft.name()));
        let prepared = (self.prepare)(&mut request, &self.common.shown);
        let _lock = match prepared {
            Err(error) => return failed(format!("{error:#}")),
            Ok(PreparedWrite::Lock(ref key)) => Some(self.common.instances.lock(key).await),
            Ok(PreparedWrite::Instance { ref key, .. }) => Some(self.common.instances.lock(key).await),
            Ok(PreparedWrite::Entry) => None,
        };
        if let Ok(PreparedWrite::Lock(key)) = &prepared {
            if self.raft.read().await.is_err() || self.raft.status().role != Role::Leader {
                return not_leading();
            }
            match locks::decide(key, &request, &self.common.shown) {
                Ok(Some(entry)) => request = entry,
                Ok(None) => return done(locks::outcome(false)),
                Err(error) => return failed(format!("{error:#}")),
            }
        }
        if let Ok(PreparedWrite::Instance { key: (_, names), health: Some((checked, healthy)) }) = prepared {
            // A new leader may not have applied all writes of the former one.
            if self.raft.read().await.is_err() {
                return not_leading();
            }
            match health::change(&self.common.shown.registry, &names.id(), &checked, healthy) {
                Some(current) => request = current,
                None => return done(Vec::new()),
            }
        }
        let is_frozen = self.common.is_frozen.read().await;
        if *is_frozen {
            return failed("`tandem-server finish` is in progress".to_owned());
        }
        match self.raft.propose(machine::entry(&request)).await {
            Ok((_, applied)) => done(applied.data.into()),
            Err(NotDone::Refused(_)) if self.raft.status().role != Role::Leader => not_leading(),
            Err(error) => failed(error.to_string()),
        }
    }
}
