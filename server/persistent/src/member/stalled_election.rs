//! Ends a stall in which all members run, but the group elects no leader because too many of them lack a complete log.
//! That happens when the first leader dies early, and when a majority has lost its disks.

use std::time::Duration;

use tandem_cluster::member::MemberState;
use tandem_common::clock;
use tandem_raft::core::PeerId;
use tandem_raft::driver::RaftGroup;

use super::{RaftHost, listed, voters_of};

/// Time between two checks.
const PERIOD: Duration = Duration::from_secs(1);
/// The number of checks in a row that must find a stall. An ordinary election takes less time.
const STALLED_CHECKS: u32 = 10;

impl RaftHost {
    /// Everyone that may have a log of the group: the listed members, and the voters that they report. A member from DNS
    /// may be a voter although it has not been found yet.
    fn possible_log_holders(&self, group: &str) -> Vec<PeerId> {
        let peers = self.members.peers();
        let reported_voters = peers.iter().flat_map(|peer| voters_of(peer, group));
        listed(&self.members).into_iter().chain(reported_voters).collect()
    }

    /// Whether this node withholds its vote from a group that has no leader although all members run.
    fn is_election_stalled(&self, raft: &RaftGroup) -> bool {
        let status = raft.status();
        let peers = self.members.peers();
        let lacks_complete_log = status.is_newcomer || !status.has_entries;
        let all_run = peers.iter().all(|peer| peer.state == MemberState::Up);
        let is_founded =
            peers.iter().any(|peer| !voters_of(peer, raft.name()).is_empty()) || !status.configuration.peers.is_empty();
        lacks_complete_log && status.leader.is_none() && all_run && is_founded
    }

    /// Watches the elections of a group until dropped.
    pub(super) async fn end_stalled_elections(&self, raft: &RaftGroup) {
        let mut stalled_checks = 0;
        loop {
            clock::next_tick(PERIOD).await;
            stalled_checks = if self.is_election_stalled(raft) { stalled_checks + 1 } else { 0 };
            if stalled_checks < STALLED_CHECKS {
                continue;
            }
            stalled_checks = 0;
            if self.leader_elsewhere(raft).await.is_none() {
                tracing::warn!(
                    group = raft.name(),
                    "the group has no leader, and this node has no complete log; it compares the logs of all members and \
                     votes for the newest one"
                );
                raft.survey_logs(self.possible_log_holders(raft.name()));
            }
        }
    }
}
