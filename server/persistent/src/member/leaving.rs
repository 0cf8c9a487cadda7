//! A member that stops gives up its leadership first, and its vote last.
//!
//! A member from DNS cannot tell a restart from scaling down. It leaves the voters in both cases, and asks to be added
//! when it returns. Any number of members can so leave at once, down to [`VOTERS_MIN`].

use std::cmp::Ordering;
use std::time::Duration;

use futures::future::join_all;
use tandem_cluster::phase::Phase;
use tandem_raft::core::PeerId;
use tandem_raft::core::message::MembershipChange;
use tandem_raft::driver::RaftGroup;
use tandem_raft::transport::cli_client::{change_peers, peers, remove_peer};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::host::HostedGroup;
use super::membership::VOTERS_MIN;
use super::{RaftHost, peer_of_member};

/// Longest time for the transfer of the leadership, and for a question to the leader.
const STEP_MAX: Duration = Duration::from_secs(3);
/// Longest time for leaving the voters. A busy leader needs seconds for each change, and members that give up together
/// take the quorum with them.
const RESIGN_MAX: Duration = Duration::from_secs(12);
/// Pause between two attempts. The group takes one change at a time.
const RETRY: Duration = Duration::from_millis(50);

impl RaftHost {
    /// Lets members that stay lead the groups, in limited time.
    pub async fn hand_over(&self) {
        let _ = timeout(STEP_MAX, join_all(self.groups.iter().map(|group| self.pass_leadership(group)))).await;
    }

    /// Leaves the voters, in limited time, if the members come from DNS. Writes and reads of this node fail afterwards.
    pub async fn resign(&self) {
        let groups = self.groups.iter().filter(|_| self.members.secret().is_some());
        if timeout(RESIGN_MAX, join_all(groups.map(|group| self.leave_voters(&group.raft)))).await.is_err() {
            warn!("this node could not remove itself from the voters; the leader removes it later");
        }
    }

    /// The other voters that run and stay.
    fn staying(&self, raft: &RaftGroup) -> Vec<PeerId> {
        let voters = raft.status().configuration;
        let peers = self.members.peers().into_iter().filter(|it| self.members.is_up(&it.address));
        let peers = peers.filter(|it| it.phase().is_none_or(|phase| phase == Phase::Serving));
        peers.filter_map(|it| peer_of_member(&it)).filter(|peer| voters.contains(peer)).collect()
    }

    /// The voters that can take over from this leader: they stay, and respond to its Raft requests.
    pub(super) async fn successors(&self, raft: &RaftGroup) -> Vec<PeerId> {
        let alive = raft.alive_peers().await.unwrap_or_default();
        self.staying(raft).into_iter().filter(|peer| alive.contains(peer)).collect()
    }

    async fn pass_leadership(&self, group: &HostedGroup) {
        while group.is_led_here() {
            let Some(next) = self.successors(&group.raft).await.into_iter().next() else { return };
            // Refused while an earlier transfer or a change of voters is under way.
            let _ = group.raft.transfer(Some(next)).await;
            sleep(RETRY).await;
        }
    }

    /// Asks the leader to remove this node, unless too few voters would remain. Others may leave at the same time.
    async fn leave_through(&self, group: &str, leader: &PeerId) -> Option<()> {
        let mut others = peers(&self.client, group, leader, STEP_MAX).await.ok()?;
        others.retain(|voter| *voter != self.me);
        match others.len().cmp(&VOTERS_MIN) {
            Ordering::Less => None,
            // Naming those that stay keeps their number, even if one of them has just left.
            Ordering::Equal => change_peers(&self.client, group, leader, &others).await.ok(),
            Ordering::Greater => remove_peer(&self.client, group, leader, &self.me).await.ok(),
        }
    }

    async fn leave_voters(&self, raft: &RaftGroup) {
        loop {
            let status = raft.status();
            let voters = status.configuration.peers.len();
            if !status.configuration.contains(&self.me) || self.staying(raft).is_empty() {
                return;
            }
            if status.configuration.is_joint() {
                // The change needs a quorum of the former voters as well.
                sleep(RETRY).await;
                continue;
            }
            if voters <= VOTERS_MIN {
                if self.staying(raft).len() * 2 <= voters {
                    warn!("the Raft group has no quorum without this node, until a voter returns");
                }
                return;
            }
            let is_done = match &status.leader {
                Some(leader) if *leader != self.me => self.leave_through(raft.name(), leader).await.is_some(),
                Some(_) => raft.change_peers(MembershipChange::Remove(self.me.clone())).await.is_ok(),
                None => false,
            };
            if is_done {
                return info!("this node has left the voters");
            }
            sleep(RETRY).await;
        }
    }
}
