//! Proposals whose leader stepped down before they were committed.
//!
//! The next leader either commits such an entry or replaces it, and the former leader sees which as a follower. So
//! the caller gets a definite outcome, and an election fails no write that is unsafe to repeat blindly.

use std::time::{Duration, Instant};

use crate::core::{Entry, Index, Term};

/// Longest wait for the next leader. It covers an election among Tandem nodes.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(3);

/// The entry of a proposal that waits for the next leader.
pub(super) struct Undecided {
    pub(super) index: Index,
    pub(super) term: Term,
    pub(super) deadline: Instant,
}

impl Undecided {
    /// Whether the entry is committed or never will be. `None` if these consecutive committed entries do not tell.
    pub(super) fn is_committed(&self, committed: &[Entry]) -> Option<bool> {
        let nearest = committed.iter().rfind(|entry| entry.index <= self.index)?;
        // Terms never decrease along a log, so the entry cannot follow one of a later term.
        (nearest.index == self.index || nearest.term > self.term).then_some(nearest.term == self.term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::types::Payload;

    #[test]
    fn committed_entries_decide_a_proposal() {
        let proposal = Undecided { index: 5, term: 2, deadline: Instant::now() };
        for (first, terms, expected, case) in [
            (4, &[2, 2, 3][..], Some(true), "kept by the next leader"),
            (4, &[2, 3], Some(false), "replaced by a later entry"),
            (5, &[1, 3], Some(false), "replaced by an earlier entry"),
            (3, &[3], Some(false), "the next leader has a shorter log"),
            (3, &[1, 2], None, "not reached yet"),
            (6, &[3], None, "hidden by a snapshot"),
        ] {
            let entry = |(index, &term)| Entry { index, term, payload: Payload::NoOp };
            let committed: Vec<_> = (first..).zip(terms).map(entry).collect();
            assert_eq!(proposal.is_committed(&committed), expected, "{case}");
        }
    }
}
