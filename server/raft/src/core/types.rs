//! Basic types: indices, terms, peers and entries (compat/spec/jraft.md §1, §4).

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

/// Position of an entry in the log, from 1. 0 means "before the first entry".
pub type Index = u64;

/// Number of an election; 0 means "none yet".
pub type Term = u64;

/// A peer of a group: `ip:raftPort[:idx]`, spelled as official peers do (compat/spec/jraft.md §1).
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PeerId(Arc<str>);

impl PeerId {
    /// Parses `ip:port[:idx[:priority]]`. The priority is not part of the identity, and an idx of 0 is left out.
    pub fn parse(text: &str) -> Option<PeerId> {
        // An IPv6 address contains colons, but is in brackets.
        let after_host = text.rfind(']').map_or(0, |end| end + 1);
        let (host, rest) = text.split_at(after_host + text.get(after_host..)?.find(':')?);
        let mut parts = rest.get(1..)?.split(':');
        let port: u16 = parts.next()?.parse().ok()?;
        let idx: u32 = parts.next().map_or(Some(0), |idx| idx.parse().ok())?;
        let priority = parts.next().map_or(Some(-1), |priority| priority.parse::<i32>().ok());
        if host.is_empty() || port == 0 || priority.is_none() || parts.next().is_some() {
            return None;
        }
        let text = if idx == 0 { format!("{host}:{port}") } else { format!("{host}:{port}:{idx}") };
        Some(PeerId(text.into()))
    }

    /// The text that official peers use.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The host without the port. An IPv6 address is in brackets.
    pub fn host(&self) -> &str {
        self.endpoint().rsplit_once(':').map_or("", |(host, _)| host)
    }

    /// The address to connect to, `ip:port`.
    pub fn endpoint(&self) -> &str {
        let after_host = self.0.rfind(']').map_or(0, |end| end + 1);
        let mut colons = self.0.match_indices(':').map(|(at, _)| at).filter(|at| *at >= after_host);
        colons.nth(1).and_then(|at| self.0.get(..at)).unwrap_or(&self.0)
    }
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The voters of a group. If `old_peers` is not empty, the voters are being changed, and a majority of both lists is
/// needed.
///
/// Learners are stored, but otherwise ignored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Configuration {
    /// Voters. Their order has no meaning.
    pub peers: Vec<PeerId>,
    /// Voters before the change in progress. Empty without a change.
    pub old_peers: Vec<PeerId>,
    /// Peers that receive the log but do not vote.
    pub learners: Vec<PeerId>,
    /// Learners before the change in progress.
    pub old_learners: Vec<PeerId>,
}

impl Configuration {
    /// A configuration of these voters.
    pub fn of(peers: impl IntoIterator<Item = PeerId>) -> Self {
        Configuration { peers: peers.into_iter().collect(), ..Configuration::default() }
    }

    /// Whether the voters are being changed.
    pub fn is_joint(&self) -> bool {
        !self.old_peers.is_empty()
    }

    /// Whether `peer` votes in this configuration.
    pub fn contains(&self, peer: &PeerId) -> bool {
        self.peers.contains(peer) || self.old_peers.contains(peer)
    }

    /// All voters, each once.
    pub fn voters(&self) -> impl Iterator<Item = &PeerId> {
        self.peers.iter().chain(self.old_peers.iter().filter(|peer| !self.peers.contains(peer)))
    }

    /// Whether the peers for which `has` holds are a majority, or a majority of both configurations during a change. An
    /// empty group has no majority.
    pub fn is_majority(&self, has: impl Fn(&PeerId) -> bool) -> bool {
        let majority = |peers: &[PeerId]| peers.iter().filter(|peer| has(peer)).count() > peers.len() / 2;
        majority(&self.peers) && (self.old_peers.is_empty() || majority(&self.old_peers))
    }

    /// Whether these are the voters, in any order.
    pub fn has_peers(&self, peers: &[PeerId]) -> bool {
        self.peers.len() == peers.len() && peers.iter().all(|peer| self.peers.contains(peer))
    }
}

/// An entry of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its index.
    pub index: Index,
    /// The term of the leader that created it.
    pub term: Term,
    /// Its content.
    pub payload: Payload,
}

impl Entry {
    /// Bytes of its data.
    pub(crate) fn data_len(&self) -> usize {
        match &self.payload {
            Payload::Data(data) => data.len(),
            Payload::NoOp | Payload::Configuration(_) => 0,
        }
    }
}

/// The content of an entry (compat/spec/jraft.md §4, `EntryType`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// Nothing. Official leaders start a term with a configuration instead, but the type exists.
    NoOp,
    /// A command of the state machine.
    Data(Bytes),
    /// The voters from this entry on, committed or not.
    Configuration(Configuration),
}

/// The durable state of a peer, except for its log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HardState {
    /// The highest known term.
    pub term: Term,
    /// The peer that got the vote in this term.
    pub voted_for: Option<PeerId>,
    /// The peer started without a log and has not received all committed entries since. It may have lost a log with
    /// entries that it had acknowledged. Until a leader has restored them, the peer votes only for peers without a log.
    pub newcomer: bool,
}

/// The part of the log that a snapshot replaces.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The last entry in the snapshot. 0 without a snapshot.
    pub last_included_index: Index,
    /// The term of that entry.
    pub last_included_term: Term,
    /// The voters at that entry.
    pub configuration: Configuration,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_have_one_spelling() {
        // compat/spec/jraft.md §1: idx 0 and the priority are left out.
        for text in ["127.0.0.1:7848", "127.0.0.1:7848:0", "127.0.0.1:7848:0:100"] {
            assert_eq!(PeerId::parse(text).unwrap().as_str(), "127.0.0.1:7848");
        }
        let second = PeerId::parse("h:7848:2:-1").unwrap();
        assert_eq!((second.as_str(), second.endpoint()), ("h:7848:2", "h:7848"));
        let v6 = PeerId::parse("[::1]:7848").unwrap();
        assert_eq!((v6.as_str(), v6.endpoint()), ("[::1]:7848", "[::1]:7848"));
        for text in ["", "xx", ":1", "a:", "a:0", "a:65536", "a:1:x", "a:1:0:x", "a:1:0:1:1", "a:-1", "]", "[::1]"] {
            assert_eq!(PeerId::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_change_needs_both_majorities() {
        let peer = |n: u16| PeerId::parse(&format!("h:{n}")).unwrap();
        let joint = Configuration {
            peers: vec![peer(1), peer(2), peer(3), peer(4)],
            old_peers: vec![peer(1), peer(2), peer(3)],
            ..Configuration::default()
        };
        let has = |set: &[u16]| joint.is_majority(|p| set.iter().any(|n| peer(*n) == *p));
        assert!(has(&[1, 2, 4]));
        assert!(!has(&[1, 4]) && !has(&[1, 2]) && !has(&[2, 3]));
        assert!(!Configuration::default().is_majority(|_| true));
        assert_eq!(joint.voters().count(), 4);
    }
}
