//! A member that stops gives up its leadership first, and its vote last.
//!
//! A member from DNS cannot tell a restart from scaling down. It leaves the voters in both cases, and asks to be added
//! when it returns. Any number of members can so leave at once, down to [`VOTERS_MIN`].

use std::cmp::Ordering;
use std::time::Duration;

use tandem_cluster::members::Members;
use tandem_cluster::phase::Phase;
use tandem_raft::core::PeerId;
use tandem_raft::core::message::MembershipChange;
use tandem_raft::transport::cli_client::{change_peers, peers, remove_peer};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::membership::VOTERS_MIN;
use super::{GroupMember, peer_of_member};
use crate::entries::GROUP;

/// Longest time for the transfer of the leadership, and for a question to the leader.
const STEP_MAX: Duration = Duration::from_secs(3);
/// Longest time for leaving the voters. A busy leader needs seconds for each change, and members that give up together
/// take the quorum with them.
const RESIGN_MAX: Duration = Duration::from_secs(12);
/// Pause between two attempts. The group takes one change at a time.
const RETRY: Duration = Duration::from_millis(50);

impl GroupMember {
    /// The other voters that run and stay.
    fn staying(&self, members: &Members) -> Vec<PeerId> {
        let voters = self.group.status().configuration;
        let peers = members.peers().into_iter().filter(|it| members.is_up(&it.address));
        let peers = peers.filter(|it| it.phase().is_none_or(|phase| phase == Phase::Serving));
        peers.filter_map(|it| peer_of_member(&it)).filter(|peer| voters.contains(peer)).collect()
    }

    /// Lets a member that stays lead the group, in limited time.
    pub async fn hand_over(&self, members: &Members) {
        let attempts = async {
            while self.is_leader() {
                let alive = self.group.alive_peers().await.unwrap_or_default();
                let Some(next) = self.staying(members).into_iter().find(|peer| alive.contains(peer)) else { return };
                // Refused while an earlier transfer or a change of voters is under way.
                let _ = self.group.transfer(Some(next)).await;
                sleep(RETRY).await;
            }
        };
        let _ = timeout(STEP_MAX, attempts).await;
    }

    /// Asks the leader to remove this node, unless too few voters would remain. Others may leave at the same time.
    async fn leave_through(&self, leader: &PeerId) -> Option<()> {
        let me = self.group.me();
        let mut others = peers(&self.client, GROUP, leader, STEP_MAX).await.ok()?;
        others.retain(|voter| voter != me);
        match others.len().cmp(&VOTERS_MIN) {
            Ordering::Less => None,
            // Naming those that stay keeps their number, even if one of them has just left.
            Ordering::Equal => change_peers(&self.client, GROUP, leader, &others).await.ok(),
            Ordering::Greater => remove_peer(&self.client, GROUP, leader, me).await.ok(),
        }
    }

    /// Leaves the voters, in limited time, if the members come from DNS. Writes and reads of this node fail afterwards.
    pub async fn resign(&self, members: &Members) {
        if members.secret().is_none() {
            return;
        }
        let me = self.group.me();
        let attempts = async {
            loop {
                let status = self.group.status();
                let voters = status.configuration.peers.len();
                if !status.configuration.contains(me) || self.staying(members).is_empty() {
                    return;
                }
                if status.configuration.is_joint() {
                    // The change needs a quorum of the former voters as well.
                    sleep(RETRY).await;
                    continue;
                }
                if voters <= VOTERS_MIN {
                    if self.staying(members).len() * 2 <= voters {
                        warn!("the Raft group has no quorum without this node, until a voter returns");
                    }
                    return;
                }
                let is_done = match &status.leader {
                    Some(leader) if leader != me => self.leave_through(leader).await.is_some(),
                    Some(_) => self.group.change_peers(MembershipChange::Remove(me.clone())).await.is_ok(),
                    None => false,
                };
                if is_done {
                    return info!("this node has left the voters");
                }
                sleep(RETRY).await;
            }
        };
        if timeout(RESIGN_MAX, attempts).await.is_err() {
            warn!("this node could not leave the voters; the leader removes it later");
        }
    }
}
