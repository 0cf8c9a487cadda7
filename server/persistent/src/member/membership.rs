//! Keeps the voters of the group in line with the member list (compat/spec/jraft.md §1).
//!
//! As in official clusters, a member that is not a voter asks the leader to add it, and the leader removes voters that
//! left the member list. A member that was removed while it was away still has a log that names it as a voter. It hears
//! from no leader, and asks as well.
//!
//! Every node lists itself, so a removed leader would stay. It notices that most members send it no reports, and
//! transfers the leadership.
//!
//! Members from DNS are missing from the list whenever they restart, so their group keeps [`VOTERS_MIN`] voters.

use std::collections::HashSet;
use std::time::Duration;

use futures::future::join_all;
use tandem_cluster::phase::Phase;
use tandem_cluster::reach::Reach;
use tandem_common::clock;
use tandem_common::tasks::Tasks;
use tandem_common::telemetry::logs::Seldom;
use tandem_raft::core::PeerId;
use tandem_raft::core::message::{MembershipChange, Status};
use tandem_raft::driver::RaftGroup;
use tandem_raft::transport::cli_client::add_peer;
use tandem_raft::transport::client::RaftClient;

use super::host::HostedGroup;
use super::{RaftHost, listed};

/// Time between two comparisons of voters and member list.
const UPKEEP: Duration = Duration::from_secs(1);
/// A voter is removed after it was missing from the member list this many times in a row: a list that is being
/// rewritten can be incomplete for a moment.
const GONE_FOR: u32 = 5;
/// A group of one that sees another leader this many times in a row belongs to another history.
const APART_FOR: u32 = 3;
/// Timeout of a question to a member that may be down.
pub(super) const ASK_TIMEOUT: Duration = Duration::from_millis(500);
/// A group of members from DNS does not shrink below this, so that its data outlasts the loss of any one disk.
pub(super) const VOTERS_MIN: usize = 3;
/// A voter without a leader this many times in a row may have been removed.
const UNLED_FOR: u32 = 2;
/// After this many times it looks for a reason, and repeats that at this interval.
const STRANDED_AFTER: u32 = 4;
const STRANDED_PERIOD: Duration = Duration::from_secs(30);
/// A leader steps down after it has lacked the reports of a majority this many times in a row.
const IGNORED_FOR: u32 = 3;
/// Least time between two attempts. All members may share a fault of the network, and then each new leader steps down.
const STEP_DOWN_PERIOD: Duration = Duration::from_secs(60);

/// The leader of a group that another listed member names, unless it is `me`.
pub(super) async fn named_leader(group: &str, client: &RaftClient, me: &PeerId, listed: &[PeerId]) -> Option<PeerId> {
    let others = listed.iter().filter(|peer| *peer != me);
    let asked = join_all(others.map(|peer| client.leader(peer.endpoint(), group, ASK_TIMEOUT))).await;
    let named = asked.into_iter().filter_map(|answer| PeerId::parse(&answer.ok()??));
    named.into_iter().find(|leader| leader != me && listed.contains(leader))
}

/// The voters that the list lacks, if a group without a leader needs them for its majority. A node that still joins
/// cannot tell: it has the outdated voters of a snapshot.
fn lost_majority(status: &Status, listed: &[PeerId]) -> Option<String> {
    let voters = &status.configuration;
    let gone: Vec<&str> = voters.voters().filter(|it| !listed.contains(it)).map(PeerId::as_str).collect();
    let lacks_majority = !gone.is_empty() && !voters.is_majority(|voter| listed.contains(voter));
    (lacks_majority && status.leader.is_none() && !status.is_newcomer).then(|| gone.join(", "))
}

impl RaftHost {
    /// The leader according to the other members.
    pub(super) async fn leader_elsewhere(&self, raft: &RaftGroup) -> Option<PeerId> {
        named_leader(raft.name(), &self.client, &self.me, &listed(&self.members)).await
    }

    /// Whether this member is the only voter of its group although the list contains other members.
    pub(super) fn is_alone(&self, raft: &RaftGroup) -> bool {
        let voters = raft.status().configuration;
        !voters.is_joint() && voters.has_peers(std::slice::from_ref(&self.me)) && !self.members.peers().is_empty()
    }

    /// Why the group of this node's log cannot have a leader among the listed members, if so.
    async fn stranded(&self, raft: &RaftGroup) -> Option<String> {
        let gone = lost_majority(&raft.status(), &listed(&self.members))?;
        // A node that was away has outdated voters until the leader sends it the log.
        self.leader_elsewhere(raft).await.is_none().then(|| match self.members.secret() {
            Some(_) => format!(
                "the Raft group has lost its quorum, and persistent data cannot change: the voters {gone} are not \
                 running. Start them, or scale up again (docs/kubernetes.md)"
            ),
            None => format!(
                "the persistent data belongs to a cluster with {gone} (Raft ports), but the member list lacks these \
                 members, so there is no quorum. List them again. If they are lost or have moved, stop all nodes and \
                 run `tandem-server recover` on one node (docs/backup.md)"
            ),
        })
    }

    /// The leader of another group of the listed members, if this member is alone in a group with data.
    async fn other_group(&self, raft: &RaftGroup) -> Option<PeerId> {
        if !self.is_alone(raft) {
            return None;
        }
        self.leader_elsewhere(raft).await.filter(|_| self.is_alone(raft))
    }

    /// Follows the member list until dropped. Timeouts are short only if all members are Tandem nodes.
    pub(super) async fn follow(&self, group: &HostedGroup, tasks: &Tasks) {
        let (raft, members) = (&*group.raft, &self.members);
        let mut apart = 0;
        let mut timed = None;
        let (mut ignored, stepping_down) = (0, Seldom::every(STEP_DOWN_PERIOD));
        let mut list = (Vec::new(), true);
        let (mut known, mut gone) = (HashSet::new(), 0);
        let (mut admitted, mut unled, saying) = (false, 0, Seldom::every(STRANDED_PERIOD));
        loop {
            let now = self.timing();
            if timed.replace(now) != Some(now) {
                raft.set_timing(now);
            }
            let (listed, is_named) = (listed(members), members.is_named());
            if (&listed, is_named) != (&list.0, list.1) {
                // A member that was removed and is listed again must ask to be added again.
                admitted = false;
                known.extend(listed.iter().cloned());
                list = (listed.clone(), is_named);
            }
            let other = self.other_group(raft).await;
            apart = if other.is_some() { apart + 1 } else { 0 };
            if let Some(leader) = other.filter(|_| apart >= APART_FOR) {
                let (home, folder) = (&self.settings.home, self.identity.folder.path());
                return tasks.fail(format!(
                    "this node has its own persistent data, and the other members, led by {leader}, have different \
                     data. The two cannot be merged. Stop the nodes whose persistent data is not needed, move {} out \
                     of their home directories ({} on this node), and start them again",
                    folder.strip_prefix(home).unwrap_or(folder).display(),
                    home.display()
                ));
            }
            let status = raft.status();
            let voters = status.configuration.peers;
            unled = if status.leader.is_some() { 0 } else { unled + 1 };
            let is_voter = voters.contains(&self.me);
            // An operator's removal of a listed member lasts until the list changes.
            admitted = is_voter && unled == 0 || admitted && members.secret().is_none();
            let is_out = !is_voter || unled >= UNLED_FOR;
            if is_out && !admitted && is_named && listed.contains(&self.me) && members.phase() != Phase::Leaving {
                self.ask_in(raft).await;
            }
            // A member from DNS that has left the voters only waits to be added. A listed one may have moved.
            let is_stuck = unled >= STRANDED_AFTER && (is_voter || members.secret().is_none());
            if is_stuck && let Some(why) = self.stranded(raft).await.filter(|_| saying.is_due()) {
                tracing::error!("{why}");
            }
            let left: Vec<PeerId> = voters.into_iter().filter(|voter| !listed.contains(voter)).collect();
            gone = if left.is_empty() { 0 } else { gone + 1 };
            if gone >= GONE_FOR && group.is_led_here() {
                let_go(raft, &left, &known, if members.secret().is_some() { VOTERS_MIN } else { 0 }).await;
            }
            ignored = if group.is_led_here() && members.reach() == Reach::Minority { ignored + 1 } else { 0 };
            if ignored >= IGNORED_FOR
                && let Some(next) = self.next_successor(raft).await.filter(|_| stepping_down.is_due())
            {
                let begun = raft.transfer(Some(next)).await;
                tracing::info!(
                    group = raft.name(),
                    ?begun,
                    "the leader steps down, because most members send it no reports"
                );
            }
            clock::next_tick(UPKEEP).await;
        }
    }

    /// The next successor by address, so that members that were removed together do not pass the leadership back.
    async fn next_successor(&self, raft: &RaftGroup) -> Option<PeerId> {
        let voters = self.successors(raft).await;
        voters.iter().min_by_key(|voter| (voter.as_str() < self.me.as_str(), voter.as_str())).cloned()
    }

    async fn ask_in(&self, raft: &RaftGroup) {
        let leader = match raft.status().leader.filter(|leader| *leader != self.me) {
            None => self.leader_elsewhere(raft).await,
            known => known,
        };
        let (Some(leader), group) = (leader, raft.name()) else { return };
        match add_peer(&self.client, group, &leader, &self.me).await {
            Ok(()) => tracing::info!(group, %leader, "a member was added to the Raft group"),
            Err(error) => tracing::warn!(group, %leader, error, "a member could not be added to the Raft group yet"),
        }
    }
}

/// Removes voters that left the member list. A running voter that was never in the list stays: it may have been
/// added before the list of this node was updated. At least `least` voters stay.
async fn let_go(raft: &RaftGroup, left: &[PeerId], known: &HashSet<PeerId>, least: usize) {
    let alive = raft.alive_peers().await.unwrap_or_default();
    for peer in left.iter().filter(|peer| known.contains(*peer) || !alive.contains(peer)) {
        if raft.status().configuration.peers.len() <= least {
            return;
        }
        let removed = raft.change_peers(MembershipChange::Remove(peer.clone())).await;
        tracing::info!(group = raft.name(), %peer, ?removed, "a member was removed from the Raft group, because it \
            left the member list");
    }
}

#[cfg(test)]
mod tests {
    use tandem_raft::Configuration;

    use super::*;

    #[test]
    fn a_node_that_still_joins_does_not_take_the_majority_for_lost() {
        let [former, listed] = ["former:1", "listed:1"].map(|name| [PeerId::parse(name).unwrap()]);
        let moved = Status { configuration: Configuration::of(former.clone()), ..Status::default() };
        assert_eq!(lost_majority(&moved, &listed).as_deref(), Some("former:1"));
        assert_eq!(lost_majority(&moved, &former), None);
        assert_eq!(lost_majority(&Status { is_newcomer: true, ..moved }, &listed), None);
    }
}
