//! Keeps the voters of the group in line with the member list (compat/spec/jraft.md §1).
//!
//! As in official clusters, a member that is not a voter asks the leader to add it, and the leader removes voters that
//! left the member list. Members without a log found a group only when no member has a log. Otherwise two groups with
//! different histories would exist, and the data of one would be lost.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tandem_cluster::member::Member;
use tandem_cluster::members::Members;
use tandem_common::clock;
use tandem_common::settings::Settings;
use tandem_common::tasks::Tasks;
use tandem_raft::core::message::MembershipChange;
use tandem_raft::core::{Configuration, PeerId};
use tandem_raft::transport::cli_client::add_peer;
use tandem_raft::transport::client::RaftClient;
use tokio::time::{Instant, sleep};

use super::{GroupMember, RAFT_META_DATA, listed, timing};
use crate::entries::GROUP;

/// Time between two comparisons of voters and member list.
const UPKEEP: Duration = Duration::from_secs(1);
/// A voter is removed after it was missing from the member list this many times in a row: a list that is being
/// rewritten can be incomplete for a moment.
const GONE_FOR: u32 = 5;
/// Time between two checks whether the group can be founded.
const FOUNDING_LOOK: Duration = Duration::from_millis(50);
/// The group is founded without members that have been down for this long. Such a member refuses to join if it returns
/// with a log.
const FOUNDING_WAIT: Duration = Duration::from_secs(30);
/// After this time without a leader the group is taken to have lost its majority, for example because disks were wiped.
const LEADERLESS_WAIT: Duration = Duration::from_secs(10);
/// A wait is logged after this time.
const FOUNDING_QUIET: Duration = Duration::from_secs(3);
/// A group of one that sees another leader this many times in a row belongs to another history.
const APART_FOR: u32 = 3;
/// Timeout of a question to a member that may be down.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether a member without a log may found the group.
#[derive(Debug, PartialEq, Eq)]
enum Founding {
    /// No member has a log.
    Now,
    /// Only after a wait: these members are down, and any of them may have a log.
    Without(Vec<String>),
    /// No, for this reason: a running member has a log, or has not reported yet whether it has one.
    Never(String),
}

impl Founding {
    fn of(peers: &[Member]) -> Self {
        if let Some(peer) = peers.iter().find(|peer| peer.has_log() == Some(true)) {
            return Founding::Never(format!("{} has persistent data and lets this node into its group", peer.address));
        }
        let unknown: Vec<&Member> = peers.iter().filter(|peer| peer.has_log().is_none()).collect();
        if let Some(peer) = unknown.iter().find(|peer| peer.state.is_healthy()) {
            return Founding::Never(format!(
                "{} did not say yet whether it has persistent data; it must have the same member list",
                peer.address
            ));
        }
        match unknown.is_empty() {
            true => Founding::Now,
            false => Founding::Without(unknown.into_iter().map(|peer| peer.address.clone()).collect()),
        }
    }
}

/// Whether all other members are up, exactly one has a log, and that member needs the vote of `me`. Only then is its
/// log certainly the newest that is left. A member that was standalone needs no vote: it adds the others by itself.
fn is_only_copy(peers: &[Member], me: &PeerId) -> bool {
    let all_known = peers.iter().all(|peer| peer.state.is_healthy() && peer.has_log().is_some());
    let with_log: Vec<&Member> = peers.iter().filter(|peer| peer.has_log() == Some(true)).collect();
    all_known && matches!(with_log.as_slice(), [only] if has_voter(only, me))
}

/// Whether a member reported `me` among the voters of its group.
fn has_voter(member: &Member, me: &PeerId) -> bool {
    let said = member.extend_info.get(RAFT_META_DATA);
    let voters = said.and_then(|said| said["metaDataMap"][GROUP]["raftGroupMember"].as_array());
    voters.is_some_and(|voters| voters.iter().any(|voter| voter.as_str() == Some(me.as_str())))
}

/// The leader according to the other members. Only addresses of the member list are accepted.
pub(super) async fn leader(client: &RaftClient, me: &PeerId, listed: &[PeerId]) -> Option<PeerId> {
    let others = listed.iter().filter(|peer| *peer != me);
    let asked = join_all(others.map(|peer| client.leader(peer.endpoint(), GROUP, ASK_TIMEOUT))).await;
    let named = asked.into_iter().filter_map(|answer| PeerId::parse(&answer.ok()??));
    named.into_iter().find(|leader| leader != me && listed.contains(leader))
}

impl GroupMember {
    /// Founds the group, unless there is one or may be one.
    pub(super) async fn found(self: Arc<Self>, members: Arc<Members>) {
        let (mut since, mut down_since, mut said) = (Instant::now(), Instant::now(), String::new());
        let mut led_at = Instant::now();
        while self.group.status().configuration.peers.is_empty() {
            let founding = Founding::of(&members.peers());
            let obstacle = match &founding {
                Founding::Now => String::new(),
                Founding::Without(down) => format!(
                    "{} cannot be asked for persistent data; a group is founded without after {} s",
                    down.join(", "),
                    FOUNDING_WAIT.as_secs()
                ),
                Founding::Never(why) => why.clone(),
            };
            if !matches!(founding, Founding::Without(_)) {
                down_since = Instant::now();
            }
            if !is_only_copy(&members.peers(), self.group.me()) {
                led_at = Instant::now();
            } else if led_at.elapsed() >= LEADERLESS_WAIT {
                let listed = listed(&members);
                if leader(&self.client, self.group.me(), &listed).await.is_none() {
                    tracing::warn!(
                        "the majority lost its persistent data; this node votes for the only member that has it"
                    );
                    self.group.restore(Configuration::of(listed));
                }
                led_at = Instant::now();
            }
            if obstacle.is_empty() || down_since.elapsed() >= FOUNDING_WAIT {
                let listed = listed(&members);
                // Official members do not report whether they have a log, but they name their leader.
                if leader(&self.client, self.group.me(), &listed).await.is_none() {
                    if let Founding::Without(down) = founding {
                        tracing::warn!(?down, "the group for persistent data is founded without members that are down");
                    }
                    self.formats.founded();
                    self.group.found(Configuration::of(listed));
                }
                sleep(ASK_TIMEOUT).await;
            } else if obstacle != said && since.elapsed() >= FOUNDING_QUIET {
                tracing::warn!("persistent data is not served yet: {obstacle}");
                (said, since) = (obstacle, Instant::now());
            }
            sleep(FOUNDING_LOOK).await;
        }
    }

    /// Whether this member is the only voter of its group although the list contains other members.
    pub(super) fn is_alone(&self, members: &Members) -> bool {
        let voters = self.group.status().configuration;
        !voters.is_joint() && voters.has_peers(std::slice::from_ref(self.group.me())) && !members.peers().is_empty()
    }

    /// Why the group of this node's log cannot have a leader among the listed members, if so.
    pub(super) fn stranded(&self, members: &Members) -> Option<String> {
        let (status, listed) = (self.group.status(), listed(members));
        let voters = status.leader.is_none().then_some(status.configuration)?;
        let gone: Vec<&str> = voters.voters().filter(|it| !listed.contains(it)).map(PeerId::as_str).collect();
        (!gone.is_empty() && !voters.is_majority(|voter| listed.contains(voter))).then(|| {
            format!(
                "the persistent data belongs to a cluster with {} (Raft ports), which the member list lacks, so it \
                 has no majority. List them again; or, if they are lost or have moved, stop all nodes and run \
                 `tandem-server recover` at one of them (docs/backup.md)",
                gone.join(", ")
            )
        })
    }

    /// The leader of another group of the listed members, if this member is alone in a group with data.
    async fn other_group(&self, members: &Members, listed: &[PeerId]) -> Option<PeerId> {
        if !self.is_alone(members) {
            return None;
        }
        let leader = leader(&self.client, self.group.me(), listed).await;
        leader.filter(|_| self.is_alone(members))
    }

    /// Follows the member list until dropped. Timeouts are short only if all members are Tandem nodes.
    pub(super) async fn follow(self: Arc<Self>, settings: Settings, members: Arc<Members>, tasks: Tasks) {
        let mut apart = 0;
        let mut timed = None;
        let mut list = (Vec::new(), true);
        let (mut known, mut gone) = (HashSet::new(), 0);
        let mut admitted = false;
        loop {
            let now = timing(&settings, &members);
            if timed.replace(now) != Some(now) {
                self.group.set_timing(now);
            }
            let (listed, is_named) = (listed(&members), members.is_named());
            if (&listed, is_named) != (&list.0, list.1) {
                // A member that was removed and is listed again must ask to be added again.
                admitted = false;
                known.extend(listed.iter().cloned());
                list = (listed.clone(), is_named);
            }
            let other = self.other_group(&members, &listed).await;
            apart = if other.is_some() { apart + 1 } else { 0 };
            if let Some(leader) = other.filter(|_| apart >= APART_FOR) {
                return tasks.fail(format!(
                    "this node has persistent data of its own, and so have the other members, led by {leader}: they \
                     cannot be joined. Stop the nodes whose persistent data is not needed, move data/protocol/raft \
                     out of their home directories ({} here) and start them again",
                    settings.home.display()
                ));
            }
            let voters = self.group.status().configuration.peers;
            let is_voter = voters.contains(self.group.me());
            admitted |= is_voter;
            if !admitted && is_named && listed.contains(self.group.me()) {
                self.ask_in(&listed).await;
            }
            let left: Vec<PeerId> = voters.into_iter().filter(|voter| !listed.contains(voter)).collect();
            gone = if left.is_empty() { 0 } else { gone + 1 };
            if gone >= GONE_FOR && self.is_leader() {
                self.let_go(&left, &known).await;
            }
            clock::next_tick(UPKEEP).await;
        }
    }

    /// Whether this node leads the group.
    pub fn is_leader(&self) -> bool {
        self.group.status().leader.as_ref() == Some(self.group.me())
    }

    /// Removes voters that left the member list. A running voter that was never in the list stays: it may have been
    /// added before the list of this node was updated.
    async fn let_go(&self, left: &[PeerId], known: &HashSet<PeerId>) {
        let alive = self.group.alive_peers().await.unwrap_or_default();
        for peer in left.iter().filter(|peer| known.contains(*peer) || !alive.contains(peer)) {
            let removed = self.group.change_peers(MembershipChange::Remove(peer.clone())).await;
            tracing::info!(%peer, ?removed, "removed from the group: it left the member list");
        }
    }

    async fn ask_in(&self, listed: &[PeerId]) {
        let known = self.group.status().leader.filter(|leader| leader != self.group.me());
        let leader = match known {
            Some(leader) => Some(leader),
            None => leader(&self.client, self.group.me(), listed).await,
        };
        let Some(leader) = leader else { return };
        match add_peer(&self.client, GROUP, &leader, self.group.me()).await {
            Ok(()) => tracing::info!(%leader, "added to the group"),
            Err(error) => tracing::warn!(%leader, error, "not added to the group yet"),
        }
    }
}

#[cfg(test)]
mod tests {
    use tandem_cluster::member::{HAS_LOG, MemberState};

    use super::*;

    #[test]
    fn a_group_is_founded_where_no_member_has_a_log() {
        let tandem = |log: &str| {
            let mut member = Member::own("h", 1);
            member.extend_info.insert(HAS_LOG.to_owned(), log.into());
            member
        };
        let silent = Member::listed("h", 2);
        let down = Member { state: MemberState::Down, ..silent.clone() };
        let mut official = Member::own("h", 3);
        official.extend_info.remove(tandem_cluster::member::TANDEM);
        let never = |peers: &[Member]| matches!(Founding::of(peers), Founding::Never(_));
        assert_eq!(Founding::of(&[]), Founding::Now);
        assert_eq!(Founding::of(&[tandem("false"), official]), Founding::Now);
        assert_eq!(Founding::of(&[tandem("false"), down.clone()]), Founding::Without(vec!["h:2".to_owned()]));
        assert!(never(&[tandem("true"), down.clone()]) && never(&[down, silent]) && never(&[Member::own("h", 1)]));
    }

    #[test]
    fn only_a_log_that_waits_for_this_members_vote_is_restored() {
        let me = PeerId::parse("h:1").unwrap();
        let with_log = |voters: &[&str]| {
            let mut member = Member::own("h", 1002);
            let group = serde_json::json!({"metaDataMap": {(GROUP): {"raftGroupMember": voters}}});
            member.extend_info.extend([(HAS_LOG.to_owned(), "true".into()), (RAFT_META_DATA.to_owned(), group)]);
            member
        };
        let mut without = Member::own("h", 1003);
        without.extend_info.insert(HAS_LOG.to_owned(), "false".into());
        let down = Member { state: MemberState::Down, ..without.clone() };
        let (of_three, alone) = (with_log(&["h:1", "h:2", "h:3"]), with_log(&["h:2"]));
        assert!(is_only_copy(&[of_three.clone(), without.clone()], &me));
        assert!(!is_only_copy(&[alone, without.clone()], &me), "it lets this member in");
        assert!(!is_only_copy(&[of_three.clone(), down], &me) && !is_only_copy(&[of_three.clone(), of_three], &me));
        assert!(!is_only_copy(&[without], &me));
    }
}
