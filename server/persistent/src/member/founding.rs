//! Begins a group. Members without a log found it only when every member has said that it has none. Otherwise two groups with different
//! histories would exist, and the data of one would be lost.
//!
//! Members from DNS cannot know that their list is complete. They wait until `tandem.cluster.size` of them have met.
//! The first one by address then founds a group of one, and the others ask to be added.

use std::time::Duration;

use futures::future::join_all;
use tandem_cluster::member::{Member, MemberState};
use tandem_common::settings::discovery::SIZE;
use tandem_raft::core::message::{LogId, Request, Response, VoteRequest};
use tandem_raft::core::{Configuration, PeerId};
use tandem_raft::driver::network::Network as _;
use tandem_raft::transport::peers::Peers;
use tokio::time::{Instant, sleep};

use super::host::HostedGroup;
use super::membership::ASK_TIMEOUT;
use super::{RaftHost, group_of, listed, peer_of_member, voters_of};

/// Time between two checks whether the group can be founded.
const FOUNDING_LOOK: Duration = Duration::from_millis(50);
/// After this time without a leader the group is taken to have lost its majority, for example because disks were wiped.
const LEADERLESS_WAIT: Duration = Duration::from_secs(10);
/// A wait is logged after this time.
const FOUNDING_QUIET: Duration = Duration::from_secs(3);

/// Another member, and whether it has a log of the group. `None` while that is unknown.
type PeerLog = (Member, Option<bool>);

/// Whether a member without a log may found the group.
#[derive(Debug, PartialEq, Eq)]
enum Founding {
    /// No member has a log.
    Now,
    /// No, for this reason: a member has a log, or has not said whether it has one.
    Never(String),
}

impl Founding {
    fn of(peers: &[PeerLog]) -> Self {
        if let Some((peer, _)) = peers.iter().find(|(_, has_log)| *has_log == Some(true)) {
            return Founding::Never(format!("{} has persistent data and lets this node into its group", peer.address));
        }
        let unknown: Vec<&Member> = peers.iter().filter(|(_, has_log)| has_log.is_none()).map(|it| &it.0).collect();
        if let Some(peer) = unknown.iter().find(|peer| peer.state.is_healthy()) {
            return Founding::Never(format!(
                "{} did not say yet whether it has persistent data; it must have the same member list",
                peer.address
            ));
        }
        match unknown.is_empty() {
            true => Founding::Now,
            false => {
                let down: Vec<&str> = unknown.iter().map(|peer| &*peer.address).collect();
                Founding::Never(format!(
                    "{} must run, and may have persistent data; start every member, or list fewer",
                    down.join(", ")
                ))
            }
        }
    }

    /// As [`Founding::of`], for the member from DNS with the address `me`.
    fn of_discovered(peers: &[PeerLog], me: &str, size: usize) -> Self {
        let met: Vec<&Member> = peers.iter().map(|it| &it.0).filter(|peer| peer.state.is_healthy()).collect();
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
fn is_only_copy(peers: &[PeerLog], group: &str, me: &PeerId) -> bool {
    let all_known = peers.iter().all(|(peer, has_log)| peer.state.is_healthy() && has_log.is_some());
    let with_log: Vec<_> = peers.iter().filter(|(_, has_log)| *has_log == Some(true)).collect();
    all_known && matches!(with_log.as_slice(), [(only, _)] if voters_of(only, group).contains(me))
}

impl RaftHost {
    /// In a cluster of Nacos 2.x, a Tandem member reports the term of each group. An official one would vote for an empty
    /// log only if its own is empty.
    async fn has_log(&self, peer: &Member, group: &str) -> Option<bool> {
        if !peer.speaks_nacos_2() {
            return peer.has_log();
        }
        if peer.is_tandem() {
            return Some(group_of(peer, group).filter(|_| peer.state == MemberState::Up)?["term"] != 0);
        }
        let empty = VoteRequest { from: self.me.clone(), term: 1, last: LogId::default(), pre_vote: true };
        let network = Peers::new(self.client.clone());
        match network.call(group, &peer_of_member(peer)?, Request::Vote(empty), ASK_TIMEOUT).await {
            Ok(Response::Vote { granted, .. }) => Some(!granted),
            _ => None,
        }
    }

    /// Whether the members name a voter that has not been found. It may have a newer log than those that were found.
    fn misses_voter(&self, group: &str) -> bool {
        let listed = listed(&self.members);
        self.members.peers().iter().flat_map(|peer| voters_of(peer, group)).any(|voter| !listed.contains(&voter))
    }

    /// Founds a group, unless there is one or may be one.
    pub(super) async fn found(&self, HostedGroup { raft, state, is_optional, .. }: &HostedGroup) {
        let (members, group) = (&self.members, raft.name());
        let size = self.settings.members.discovery.as_ref().map(|discovery| discovery.size);
        let (mut since, mut said) = (Instant::now(), String::new());
        let mut led_at = Instant::now();
        while raft.status().configuration.peers.is_empty() {
            let with_log = async |peer: Member| (peer.clone(), self.has_log(&peer, group).await);
            let peers = join_all(members.peers().into_iter().map(with_log)).await;
            let founding = match size {
                None => Founding::of(&peers),
                Some(size) => Founding::of_discovered(&peers, members.self_address(), size),
            };
            if !is_only_copy(&peers, group, &self.me) || size.is_some() && self.misses_voter(group) {
                led_at = Instant::now();
            } else if led_at.elapsed() >= LEADERLESS_WAIT {
                if self.leader_elsewhere(raft).await.is_none() {
                    tracing::warn!(
                        group,
                        "the majority lost its persistent data; this node votes for the only member that has it"
                    );
                    raft.restore(Configuration::of(listed(members)));
                }
                led_at = Instant::now();
            }
            match founding {
                Founding::Now => {
                    let voters = if size.is_some() { vec![self.me.clone()] } else { listed(members) };
                    // Members of Nacos 1.4 do not say whether they have a log, but they name their leader.
                    if self.leader_elsewhere(raft).await.is_none() {
                        state.founded();
                        raft.found(Configuration::of(voters));
                    }
                    sleep(ASK_TIMEOUT).await;
                }
                Founding::Never(obstacle) if obstacle != said && since.elapsed() >= FOUNDING_QUIET => {
                    match is_optional {
                        true => tracing::info!(group, "this group has not begun: {obstacle}"),
                        false => tracing::warn!(group, "persistent data is not served yet: {obstacle}"),
                    }
                    (said, since) = (obstacle, Instant::now());
                }
                Founding::Never(_) => {}
            }
            // A look at an official member is a call.
            sleep(if members.all_may_be_tandem() { FOUNDING_LOOK } else { ASK_TIMEOUT }).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tandem_cluster::member::HAS_LOG;

    use super::*;
    use crate::entries::GROUP;
    use crate::member::RAFT_META_DATA;

    fn logs(peers: &[Member]) -> Vec<PeerLog> {
        peers.iter().map(|peer| (peer.clone(), peer.has_log())).collect()
    }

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
        let founding = |peers: &[Member]| Founding::of(&logs(peers));
        let never = |peers: &[Member]| matches!(founding(peers), Founding::Never(_));
        assert_eq!(founding(&[]), Founding::Now);
        assert_eq!(founding(&[tandem("false"), official]), Founding::Now);
        assert!(never(&[tandem("false"), down.clone()]));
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
        let is_only_copy = |peers: &[Member], me| is_only_copy(&logs(peers), GROUP, me);
        assert!(is_only_copy(&[of_three.clone(), without.clone()], &me));
        assert!(!is_only_copy(&[alone, without.clone()], &me), "it lets this member in");
        assert!(!is_only_copy(&[of_three.clone(), down], &me) && !is_only_copy(&[of_three.clone(), of_three], &me));
        assert!(!is_only_copy(&[without], &me));
    }
}
