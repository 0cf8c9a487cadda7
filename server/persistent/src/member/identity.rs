//! Keeps the data of different clusters apart. Every Raft call and every report carries the [id](crate::cluster_id) of
//! the sender's cluster, and calls from another cluster are refused.
//!
//! The leader writes an id into the log once all members can store it. Followers take it from the leader's calls.
//!
//! | this cluster serves | the other one serves | this node |
//! |---|---|---|
//! | no | yes | stops |
//! | no | no | stops if `restore` or `recover` made the other one later |
//! | yes | yes | stops if they made the other one later, out of a voter of this one |
//! | yes | no | goes on, and the other node stops |

use std::sync::Arc;

use parking_lot::RwLock;
use tandem_cluster::member::{Member, MemberState};
use tandem_cluster::members::Members;
use tandem_raft::Configuration;
use tokio::time::timeout;

use super::care::WAIT_MAX;
use super::{RaftHost, peer_of_member, voters_of};
use crate::cluster_id::ClusterId;
use crate::disk::folder::Folder;
use crate::disk::salvage::Salvage;

/// `extendInfo` keys: the id of a member's cluster, and whether the member has served its data.
const CLUSTER: &str = "tandemCluster";
const SERVES: &str = "tandemServes";

/// The cluster of this node.
#[derive(Debug)]
pub(super) struct Identity {
    pub(super) folder: Folder,
    members: Arc<Members>,
    /// `None` while the node has no log.
    id: RwLock<Option<ClusterId>>,
}

fn cluster_of(member: &Member) -> Option<ClusterId> {
    ClusterId::parse(member.extend_text(CLUSTER)?.as_bytes())
}

/// The other members that respond, with their clusters. During `finish`, the former cluster and the new one do not judge each other.
fn known(members: &Members) -> Vec<(Member, ClusterId)> {
    let is_finishing = members.own().is_some_and(|own| own.is_finishing());
    let is_judged = |peer: &Member| peer.state == MemberState::Up && !is_finishing && !peer.is_finishing();
    let peers = members.peers().into_iter().filter(is_judged);
    peers.filter_map(|peer| cluster_of(&peer).map(|id| (peer, id))).collect()
}

/// Why a node of the cluster `own` must stop, by the table above. `voters` are those of a node that serves.
fn reason_to_stop(
    own: &ClusterId,
    voters: Option<&Configuration>,
    members: &Members,
    folder: &Folder,
) -> Option<String> {
    let known = known(members);
    let serves = |id: &ClusterId| {
        known
            .iter()
            .any(|(peer, its)| (its == id || !its.is_named() && !id.is_seeded()) && peer.extend_text(SERVES).is_some())
    };
    let is_voter =
        |peer: &Member| voters.zip(peer_of_member(peer)).is_some_and(|(voters, peer)| voters.contains(&peer));
    let (peer, other) = known.iter().filter(|(_, other)| other.is_foreign_to(own)).find(|(peer, other)| {
        match (voters.is_some() || serves(own), serves(other)) {
            (false, is_serving) => is_serving || other.replaces(own),
            (true, is_serving) => is_serving && other.replaces(own) && is_voter(peer),
        }
    })?;
    let (address, folder) = (&peer.address, folder.path().display());
    Some(format!(
        "this node has the data of another cluster ({own}) than the member {address} ({other}). To use that member's \
         data, move this node's data aside with `mv {folder} {folder}.{own}`, and start the node again. To keep this \
         node's data, do the same on the members of the other cluster, or correct the member list (docs/backup.md)"
    ))
}

/// Adds the cluster of a folder to the reports of this node. Call it before the port is served.
pub fn announce(folder: &Folder, members: &Members) {
    if let Some(id) = folder.cluster().filter(|_| !members.is_standalone()) {
        members.say(CLUSTER, id.to_string().into());
    }
}

/// Why a node must not open its folder beside these members. Blocks, and changes nothing.
pub(super) fn obstacle(folder: &Folder, members: &Members) -> Option<String> {
    let without_file = || {
        // Verifying all files takes time, and only a seeded cluster is foreign to a log without an id.
        let is_needed = folder.exists() && known(members).iter().any(|(_, id)| id.is_seeded());
        let salvage = is_needed.then(|| Salvage::of(folder).ok())??;
        salvage.cluster().ok()?.or(salvage.outline().ok()?.has_data.then(ClusterId::unnamed))
    };
    reason_to_stop(&folder.cluster().or_else(without_file)?, None, members, folder)
}

/// The same for a folder of several groups. Without its id, the node finds out once they run.
pub fn obstacle_of_groups(folder: &Folder, members: &Members) -> Option<String> {
    reason_to_stop(&folder.cluster()?, None, members, folder)
}

impl Identity {
    pub(super) fn new(folder: Folder, members: Arc<Members>) -> Self {
        Identity { id: folder.cluster().into(), folder, members }
    }

    pub(super) fn id(&self) -> Option<ClusterId> {
        self.id.read().clone()
    }

    /// Takes an id, unless this node has one.
    pub(super) fn adopt(&self, id: ClusterId) {
        let mut own = self.id.write();
        if own.as_ref().is_none_or(|own| !own.is_named() && id.is_named()) {
            if !self.members.is_standalone() {
                self.members.say(CLUSTER, id.to_string().into());
            }
            if id.is_named() {
                tracing::info!(%id, "this node belongs to the cluster");
                if let Err(error) = self.folder.note_cluster(&id) {
                    tracing::warn!(%error, "the cluster ID is not stored yet; the next start reads it from the Raft \
                        log");
                }
            }
            *own = Some(id);
        }
    }

    /// Whether a call from this cluster is admitted. The log takes the id of the leader that fills it.
    pub(super) fn admits(&self, caller: &[u8], replicates: bool) -> bool {
        let Some(caller) = ClusterId::parse(caller) else { return false };
        let own = self.id();
        let is_admitted = own.as_ref().is_none_or(|own| !own.is_foreign_to(&caller));
        if is_admitted && replicates && own.as_ref() != Some(&caller) {
            self.adopt(caller);
        }
        is_admitted
    }
}

impl RaftHost {
    /// The id of this node's cluster, once it has one.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.identity.id().filter(ClusterId::is_named)
    }

    /// A sentence about a listed member with the data of another cluster.
    pub fn foreign_member(&self) -> Option<String> {
        let own = self.identity.id()?;
        let (peer, other) = known(&self.members).into_iter().find(|(_, other)| other.is_foreign_to(&own))?;
        Some(format!("the member {} has the data of another cluster ({other}) than this node ({own})", peer.address))
    }

    /// Takes the id from the replicated state, or from a member of the same group: an official leader passes none on.
    /// Otherwise a node with a log is of an unnamed cluster.
    pub(super) fn learn_identity(&self, has_log: bool) {
        let Some(first) = self.groups.first() else { return };
        let of_same_group = || {
            let leader = first.raft.status().leader.filter(|leader| *leader != self.me)?;
            let follows = |peer: &Member| {
                peer_of_member(peer).as_ref() != Some(&leader) && voters_of(peer, first.raft.name()).contains(&leader)
            };
            let mut serving = known(&self.members).into_iter().filter(|(peer, _)| peer.extend_text(SERVES).is_some());
            serving.find(|(peer, id)| id.is_named() && follows(peer)).map(|(_, id)| id)
        };
        let id = first.state.noted_cluster().or_else(|| of_same_group().filter(|_| self.identity.id().is_none()));
        id.or(has_log.then(ClusterId::unnamed)).into_iter().for_each(|id| self.identity.adopt(id));
    }

    /// Why this node must stop beside the members that it knows now.
    pub(super) fn reason_to_stop(&self) -> Option<String> {
        let voters = self.groups.first().filter(|_| self.has_served()).map(|it| it.raft.status().configuration);
        reason_to_stop(&self.identity.id()?, voters.as_ref(), &self.members, &self.identity.folder)
    }

    /// Tells the members that this node serves its cluster's data from now on. Call it when all committed entries are
    /// applied here. Returns false if the node must stop instead.
    pub fn begin_serving(&self) -> bool {
        if self.reason_to_stop().is_some() {
            return false;
        }
        self.learn_identity(true);
        if !self.members.is_standalone() {
            self.members.say(SERVES, "true".into());
        }
        self.has_served.get_or_init(|| ());
        true
    }

    /// Whether [`Self::begin_serving`] has succeeded.
    pub(crate) fn has_served(&self) -> bool {
        self.has_served.get().is_some()
    }

    /// As the leader, gives the cluster an id if it has none.
    pub(super) async fn name_cluster(&self) {
        let Some(first) = self.groups.first() else { return };
        let voters = first.raft.status().configuration;
        if first.is_led_here() && voters.peers.len() > 1 && first.state.noted_cluster().is_none() {
            // The snapshot of an official leader lacks the note, so members may know an id that the log has lost.
            let is_ours = |(peer, id): &(Member, ClusterId)| {
                id.is_named() && !id.is_seeded() && peer_of_member(peer).is_some_and(|peer| voters.contains(&peer))
            };
            let former = || known(&self.members).into_iter().find(is_ours).map(|(_, id)| id);
            let id = self.cluster().or_else(former).unwrap_or_else(ClusterId::founded);
            let _ = timeout(WAIT_MAX, first.state.note_cluster(&first.raft, id)).await;
        }
        self.learn_identity(false);
    }
}
