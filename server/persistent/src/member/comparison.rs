//! Whether this replica differs from the others. The leader writes a check into the log, every member hashes its state
//! at that entry, and the reports of members carry the hashes. Official members take no such entry. Beside them, each Tandem
//! member hashes what it has applied, and does so again until all have the same entry.
//!
//! | hashes of the voters | who reloads |
//! |---|---|
//! | a majority has the same | all others |
//! | none has a majority, and all voters have reported | the first one that differs from the leader; then they compare again |
//! | none has a majority, and a voter is silent | nobody: it is not known who is right |
//!
//! Nobody reloads from an official leader: its state is not compared, so the difference could return for ever.

use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::member::{Member, MemberState};
use tandem_common::telemetry::metrics;
use tandem_raft::format::FORMAT;
use tandem_raft::{Index, PeerId};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use tracing::{error, warn};

use super::care::WAIT_MAX;
use super::host::HostedGroup;
use super::{RaftHost, has_raft_host, peer_of_member};
use crate::replica::digest::Digest;

/// Time after a check until it is repeated for a member that reports no hash of it. Doubled each time.
const REPEAT: Duration = Duration::from_secs(3);

/// The checks of one group so far.
pub(super) struct Checks {
    /// The place of the group among the hashes in a report.
    position: usize,
    at: Instant,
    has_begun: bool,
    repeat: Duration,
    known: Option<Digest>,
    /// The last verdict that was logged, by its entry and whether it agreed.
    said: (Index, bool),
}

impl Checks {
    pub(super) fn of_group(position: usize) -> Self {
        Checks { position, at: Instant::now(), has_begun: false, repeat: REPEAT, known: None, said: (0, true) }
    }
}

impl RaftHost {
    /// Judges the own hash, and begins a check that is due. Returns why this node must reload.
    pub(super) async fn compare(&self, group: &HostedGroup, checks: &mut Checks) -> Option<String> {
        let status = group.raft.status();
        let own = group.state.digest();
        if std::mem::replace(&mut checks.known, own) != own {
            (checks.at, checks.has_begun) = (Instant::now(), true);
        }
        let mut hashing = self.members.all();
        hashing.retain(|it| has_raft_host(it) && it.data_format() == Some(FORMAT));
        let member = |peer: &PeerId| hashing.iter().find(|it| peer_of_member(it).as_ref() == Some(peer));
        let reported = |member: &Member| Digest::reported_by(member).get(checks.position).copied().flatten();
        let digest = |peer: &PeerId| reported(member(peer)?).filter(|it| Some(it.index) == own.map(|own| own.index));
        let voters: Vec<_> = status.configuration.voters().map(|peer| (peer.clone(), digest(peer))).collect();

        let is_up = |peer: &PeerId| member(peer).is_some_and(|it| it.state == MemberState::Up);
        let is_lacking = voters.iter().any(|(peer, digest)| digest.is_none() && is_up(peer));
        if !is_lacking {
            checks.repeat = REPEAT;
        }
        let interval = self.settings.raft.check_interval;
        let pause = if is_lacking { checks.repeat.min(interval) } else { interval };
        let is_due = !checks.has_begun || checks.at.elapsed() >= pause;
        if is_due && voters.iter().filter(|(peer, _)| member(peer).is_some()).count() > 1 && check(group).await {
            (checks.at, checks.has_begun) = (Instant::now(), true);
            checks.repeat = (checks.repeat * 2).min(interval);
        }

        let own = own.filter(|_| voters.iter().filter(|(_, digest)| digest.is_some()).count() > 1)?;
        let verdict = judge(&self.me, &own, &voters, status.leader.as_ref());
        let now = (own.index, verdict == Verdict::Agrees);
        let is_new = std::mem::replace(&mut checks.said, now) != now;
        if is_new {
            metrics::compared(now.1);
        }
        let difference = |peer| {
            format!("the state of {} at entry {} differs from the state of {peer}", group.raft.name(), own.index)
        };
        match verdict {
            Verdict::Differs(peer) if status.leader.as_ref().and_then(member).is_some() => {
                let why = difference(peer);
                if let Err(error) = std::fs::write(group.folder.difference(), &why) {
                    error!(%error, "the difference cannot be recorded for the next start");
                }
                return Some(why);
            }
            Verdict::Differs(peer) | Verdict::Undecided(peer) if is_new => {
                warn!("{}; it is not known yet which state is correct", difference(peer));
            }
            _ => {}
        }
        None
    }
}

/// Begins a check. Returns false if that is up to the leader.
async fn check(group: &HostedGroup) -> bool {
    match group.state.check_entry(&group.raft.status().configuration) {
        Some(_) if !group.is_led_here() => return false,
        Some(entry) => drop(timeout(WAIT_MAX, group.raft.propose(entry)).await),
        None => {
            let (state, applied) = (Arc::clone(&group.state), group.raft.applied_index());
            let _ = spawn_blocking(move || state.hash(applied)).await;
        }
    }
    true
}

/// The result of comparing one member's hashes.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// No other hash differs, or a majority has this one.
    Agrees,
    /// It differs from this member's, and either may be right.
    Undecided(PeerId),
    /// It differs from this member's, which counts as right.
    Differs(PeerId),
}

/// Judges `me`. `voters` has every voter, with its hash if that is of the same entry as `own`.
pub(super) fn judge(
    me: &PeerId,
    own: &Digest,
    voters: &[(PeerId, Option<Digest>)],
    leader: Option<&PeerId>,
) -> Verdict {
    let known = || voters.iter().filter_map(|(peer, digest)| Some((peer, digest.as_ref()?)));
    let has_majority = |digest: &Digest| known().filter(|(_, other)| other.agrees(digest)).count() * 2 > voters.len();
    let differing = || known().filter(|(_, other)| !other.agrees(own));
    let Some((other, _)) = differing().next().filter(|_| !has_majority(own)) else { return Verdict::Agrees };
    if let Some((right, _)) = differing().find(|(_, other)| has_majority(other)) {
        return Verdict::Differs(right.clone());
    }
    let of_leader = known().find(|(peer, _)| Some(*peer) == leader).filter(|_| known().count() == voters.len());
    match of_leader {
        Some((leader, right))
            if known().filter(|(_, it)| !it.agrees(right)).map(|(peer, _)| peer).min() == Some(me) =>
        {
            Verdict::Differs(leader.clone())
        }
        _ => Verdict::Undecided(other.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_majority_is_right_and_otherwise_the_leader() {
        // A digit is the hash of a database, `m` a member on MySQL, `-` a silent one. The first member leads.
        for (hashes, expected) in [
            ("111", "AAA"),
            ("211", "DAA"),
            ("112", "AAD"),
            ("123", "UDU"),
            ("12-", "UU"),
            ("1--", "A"),
            ("12", "UD"),
            ("1m1", "AAA"),
        ] {
            let peer = |at: usize| PeerId::parse(&format!("h:{}", at + 1)).unwrap();
            let digest = |hash: char| Digest::parse(&format!("9:7:{hash}")).filter(|_| hash != '-');
            let voters: Vec<_> = hashes.chars().enumerate().map(|(at, hash)| (peer(at), digest(hash))).collect();
            let verdict = |(me, own): &(PeerId, Option<Digest>)| match judge(me, own.as_ref()?, &voters, Some(&peer(0)))
            {
                Verdict::Agrees => Some('A'),
                Verdict::Undecided(_) => Some('U'),
                Verdict::Differs(_) => Some('D'),
            };
            assert_eq!(voters.iter().filter_map(verdict).collect::<String>(), expected, "{hashes}");
        }
    }
}
