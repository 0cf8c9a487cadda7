//! Access of persistent writes to the consensus group of this node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tandem_cluster::member::Member;
use tandem_cluster::members::Members;
use tandem_raft::core::message::{RaftError, Status};
use tandem_raft::core::store::Applied;
use tandem_raft::driver::{NotDone, RaftGroup};
use tandem_raft::format::{FORMAT, Format};
use tandem_raft::transport::client::RaftClient;
use tandem_raft::{Index, PeerId};

use super::Consensus;
use crate::before_jraft::{BeforeJraft, Blocked};
use crate::entries::TANDEM_ENTRIES;
use crate::member::formats::Formats;
use crate::member::{is_tandem, peer_of_member};
use crate::messages::{Forwarded, WriteRequest, forward};

/// Timeout of a read, as in official members (compat/spec/jraft.md §2).
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The group, the connections to other members, and the member list.
#[derive(Debug)]
pub(crate) struct GroupConsensus {
    /// This node's member of the group.
    pub group: Arc<RaftGroup>,
    /// Connections to other members.
    pub client: Arc<RaftClient>,
    /// Time that a leader has to answer a write.
    pub forward_timeout: Duration,
    /// The members of the cluster.
    pub members: Arc<Members>,
    /// Official members that still use the protocol before JRaft.
    pub before_jraft: Arc<BeforeJraft>,
    /// Whether the node runs in standalone mode.
    pub standalone: bool,
    /// The data formats of the members.
    pub formats: Arc<Formats>,
}

impl Consensus for GroupConsensus {
    fn status(&self) -> Status {
        self.group.status()
    }

    fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<(Index, Applied), NotDone>> {
        Box::pin(self.group.propose(command))
    }

    fn read(&self) -> BoxFuture<'_, Result<(), RaftError>> {
        Box::pin(async {
            match tokio::time::timeout(READ_TIMEOUT, self.group.read()).await {
                Ok(read) => read.map(|_| ()),
                Err(_) => Err(RaftError::new(RaftError::ERAFTTIMEDOUT, "the read took too long")),
            }
        })
    }

    fn applied(&self, index: Index) -> BoxFuture<'_, ()> {
        Box::pin(self.group.wait_applied(index))
    }

    fn forward(&self, to: &PeerId, request: WriteRequest) -> BoxFuture<'_, Forwarded> {
        let to = to.clone();
        Box::pin(async move { forward(&self.client, &self.group, &to, request, self.forward_timeout).await })
    }

    fn is_tandem(&self, peer: &PeerId) -> bool {
        is_tandem(&self.members, peer)
    }

    fn all_may_be_tandem(&self) -> bool {
        self.members.all_may_be_tandem()
    }

    fn obstacle(&self, format: Format) -> Option<String> {
        let status = self.group.status();
        let is_newest = |it: &Member| peer_of_member(it) == status.leader && it.data_format() >= Some(FORMAT);
        // Such a leader decides for itself, and may know more.
        let is_left = status.leader.as_ref() != Some(self.group.me()) && self.members.peers().iter().any(is_newest);
        self.formats.obstacle(format, &status.configuration).filter(|_| !is_left)
    }

    fn takes_every_entry(&self) -> bool {
        self.takes(TANDEM_ENTRIES)
    }

    fn takes(&self, format: Format) -> bool {
        self.formats.obstacle(format, &self.group.status().configuration).is_none()
    }

    fn is_shared(&self) -> bool {
        !self.standalone
    }

    fn blocked(&self) -> Option<Blocked> {
        self.before_jraft.blocked()
    }
}
