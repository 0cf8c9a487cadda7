//! Begins a group. Members without a log found it only when every member has said that it has none. Otherwise two groups with different
//! histories would exist, and the data of one would be lost.
//!
//! Members from DNS cannot know that their list is complete. They wait until `tandem.cluster.size` of them have met.
//! The first one by address then founds a group of one, and the others ask to be added.

use std::time::Duration;

use futures::future::join_all;
use tandem_cluster::member::{Member, MemberState};
use tandem_raft::core::Configuration;
use tandem_raft::core::message::{LogId, Request, Response, VoteRequest};
use tandem_raft::driver::network::Network as _;
use tandem_raft::transport::peers::Peers;
use tandem_settings::discovery::SIZE;
use tokio::time::{Instant, sleep};

use super::host::HostedGroup;
use super::membership::ASK_TIMEOUT;
use super::{GROUPS_WITH_LOG, RaftHost, group_of, listed, peer_of_member};

/// Time between two checks whether the group can be founded.
const FOUNDING_LOOK: Duration = Duration::from_millis(50);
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
            return Founding::Never(format!(
                "{} has persistent data, and will add this node to its Raft group",
                peer.address
            ));
        }
        let unknown: Vec<&Member> = peers.iter().filter(|(_, has_log)| has_log.is_none()).map(|it| &it.0).collect();
        if let Some(peer) = unknown.iter().find(|peer| peer.state.is_healthy()) {
            return Founding::Never(format!(
                "{} has not reported yet whether it has persistent data; it must have the same member list",
                peer.address
            ));
        }
        match unknown.is_empty() {
            true => Founding::Now,
            false => {
                let down: Vec<&str> = unknown.iter().map(|peer| &*peer.address).collect();
                Founding::Never(format!(
                    "{} must be running, because it may have persistent data; start every member, or shorten the \
                     member list",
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
                Founding::Never(format!("{} of {size} nodes have been found ({SIZE})", met.len() + 1))
            }
            (_, Some(first)) => Founding::Never(format!("{} founds the group", first.address)),
            (founding, None) => founding,
        }
    }
}

impl RaftHost {
    /// In a cluster of Nacos 2.x, a Tandem member reports the groups in which it has a log. An official one would vote for
    /// an empty log only if its own is empty.
    async fn has_log(&self, peer: &Member, group: &str) -> Option<bool> {
        if !peer.speaks_nacos_2() {
            return peer.has_log();
        }
        if peer.is_tandem() {
            let reported = group_of(peer, group).filter(|_| peer.state == MemberState::Up)?;
            return Some(match peer.extend_text(GROUPS_WITH_LOG) {
                Some(groups) => groups.split(',').any(|name| name == group),
                // A member of 0.3.0 reports only its term. That may be above 0 after a vote, although the log is empty.
                None => reported["term"] != 0,
            });
        }
        let empty = VoteRequest { from: self.me.clone(), term: 1, last: LogId::default(), pre_vote: true };
        let network = Peers::new(self.client.clone());
        match network.call(group, &peer_of_member(peer)?, Request::Vote(empty), ASK_TIMEOUT).await {
            Ok(Response::Vote { granted, .. }) => Some(!granted),
            _ => None,
        }
    }

    /// Founds a group, unless there is one or may be one.
    pub(super) async fn found(&self, HostedGroup { raft, state, is_optional, .. }: &HostedGroup) {
        let (members, group) = (&self.members, raft.name());
        let size = self.settings.members.discovery.as_ref().map(|discovery| discovery.size);
        let (mut since, mut said) = (Instant::now(), String::new());
        while raft.status().configuration.peers.is_empty() {
            let with_log = async |peer: Member| (peer.clone(), self.has_log(&peer, group).await);
            let peers = join_all(members.peers().into_iter().map(with_log)).await;
            let founding = match size {
                None => Founding::of(&peers),
                Some(size) => Founding::of_discovered(&peers, members.self_address(), size),
            };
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
                        true => tracing::info!(group, "the Raft group has not been formed yet: {obstacle}"),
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
}
