//! Begins the group. Members without a log found it only when no member has a log. Otherwise two groups with different
//! histories would exist, and the data of one would be lost.
//!
//! Members from DNS cannot know that their list is complete. They wait until `tandem.cluster.size` of them have met.
//! The first one by address then founds a group of one, and the others ask to be added.

use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::member::Member;
use tandem_cluster::members::Members;
use tandem_common::settings::discovery::SIZE;
use tandem_raft::core::{Configuration, PeerId};
use tokio::time::{Instant, sleep};

use super::membership::{ASK_TIMEOUT, leader};
use super::{GroupMember, RAFT_META_DATA, listed};
use crate::entries::GROUP;

/// Time between two checks whether the group can be founded.
const FOUNDING_LOOK: Duration = Duration::from_millis(50);
/// The group is founded without members that have been down for this long. Such a member refuses to join if it returns
/// with a log.
const FOUNDING_WAIT: Duration = Duration::from_secs(30);
/// After this time without a leader the group is taken to have lost its majority, for example because disks were wiped.
const LEADERLESS_WAIT: Duration = Duration::from_secs(10);
/// A wait is logged after this time.
const FOUNDING_QUIET: Duration = Duration::from_secs(3);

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

    /// As [`Founding::of`], for the member from DNS with the address `me`.
    fn of_discovered(peers: &[Member], me: &str, size: usize) -> Self {
        let met: Vec<&Member> = peers.iter().filter(|peer| peer.state.is_healthy()).collect();
        match (Founding::of(peers), met.iter().find(|peer| *peer.address < *me)) {
            (Founding::Never(why), _) => Founding::Never(why),
            _ if met.len() + 1 < size => {
                Founding::Never(format!("{} of {size} nodes have met ({SIZE})", met.len() + 1))
            }
            (_, Some(first)) => Founding::Never(format!("{} founds the group", first.address)),
            (founding, None) => founding,
        }
    }
}

/// Whether all other members are up, exactly one has a log, and that member needs the vote of `me`. Only then is its
/// log certainly the newest that is left. A member that was standalone needs no vote: it adds the others by itself.
fn is_only_copy(peers: &[Member], me: &PeerId) -> bool {
    let all_known = peers.iter().all(|peer| peer.state.is_healthy() && peer.has_log().is_some());
    let with_log: Vec<&Member> = peers.iter().filter(|peer| peer.has_log() == Some(true)).collect();
    all_known && matches!(with_log.as_slice(), [only] if voters_of(only).any(|voter| voter == *me))
}

/// The voters that a member reported for its group.
fn voters_of(member: &Member) -> impl Iterator<Item = PeerId> {
    let said = member.extend_info.get(RAFT_META_DATA);
    let voters = said.and_then(|said| said["metaDataMap"][GROUP]["raftGroupMember"].as_array());
    voters.into_iter().flatten().filter_map(|voter| PeerId::parse(voter.as_str()?))
}

/// Whether the members name a voter that has not been found. It may have a newer log than those that were found.
fn misses_voter(members: &Members) -> bool {
    let listed = listed(members);
    members.peers().iter().flat_map(voters_of).any(|voter| !listed.contains(&voter))
}

impl GroupMember {
    /// Founds the group, unless there is one or may be one. `size` is that of members from DNS.
    pub(super) async fn found(self: Arc<Self>, members: Arc<Members>, size: Option<usize>) {
        let (mut since, mut down_since, mut said) = (Instant::now(), Instant::now(), String::new());
        let mut led_at = Instant::now();
        while self.group.status().configuration.peers.is_empty() {
            let founding = match size {
                Some(size) => Founding::of_discovered(&members.peers(), members.self_address(), size),
                None => Founding::of(&members.peers()),
            };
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
            if !is_only_copy(&members.peers(), self.group.me()) || size.is_some() && misses_voter(&members) {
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
                    let voters = if size.is_some() { vec![self.group.me().clone()] } else { listed };
                    self.group.found(Configuration::of(voters));
                }
                sleep(ASK_TIMEOUT).await;
            } else if obstacle != said && since.elapsed() >= FOUNDING_QUIET {
                tracing::warn!("persistent data is not served yet: {obstacle}");
                (said, since) = (obstacle, Instant::now());
            }
            sleep(FOUNDING_LOOK).await;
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
