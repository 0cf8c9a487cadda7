//! Whether this replica differs from the others. The leader writes a check into the log, every member hashes its state
//! at that entry, and the reports of members carry the hashes.
//!
//! | hashes of the voters | who reloads |
//! |---|---|
//! | a majority has the same | all others |
//! | none has a majority, and all voters have reported | the first one that differs from the leader; then they compare again |
//! | none has a majority, and a voter is silent | nobody: it is not known who is right |

use tandem_raft::PeerId;

use crate::replica::digest::Digest;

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
