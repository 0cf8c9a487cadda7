//! Turns the log of a standalone node into that of a cluster member.
//!
//! A standalone node is a group of one. It keeps this group when it starts as a member of a cluster: it leads it, and
//! adds the members without a log, so that its persistent data reaches all of them.

use tandem_raft::core::store::{Change, Store, StoreError};
use tandem_raft::core::{Configuration, Entry, HardState, Payload, PeerId};

/// Bytes of entries that are read at once.
const READ_BYTES: usize = 4 * 1024 * 1024;

/// Changes the stored log to that of the member `me`. Returns whether there is a log to keep.
///
/// # Errors
/// When the store fails.
pub fn carry_over(store: &dyn Store, me: &PeerId) -> Result<bool, StoreError> {
    let stored = store.load()?;
    if stored.last_index == 0 {
        return Ok(false);
    }
    let Some((alone, has_data)) = alone(store)? else { return Ok(true) };
    if !has_data {
        // The log contains no data. A node that was only tried out must not lead the others or refuse their data.
        let hard = HardState { newcomer: true, ..stored.hard_state };
        store.write(&[Change::TruncateSuffix(1), Change::HardState(hard)])?;
        return Ok(false);
    }
    // A member that is still receiving the log from another one has such a log as well, but did not vote for itself
    // under that name.
    if alone != *me && stored.hard_state.voted_for.as_ref() == Some(&alone) {
        tracing::info!(before = %alone, now = %me, "this node keeps its persistent data under a new address");
        let payload = Payload::Configuration(Configuration::of([me.clone()]));
        let entry = Entry { index: stored.last_index + 1, term: stored.hard_state.term, payload };
        store.write(&[Change::Append(vec![entry])])?;
    }
    Ok(true)
}

/// The only voter in the whole log, and whether the log contains data. `None` if there were other voters.
fn alone(store: &dyn Store) -> Result<Option<(PeerId, bool)>, StoreError> {
    let stored = store.load()?;
    let mut has_data = stored.snapshot.last_included_index > 0;
    let mut configurations: Vec<Configuration> =
        has_data.then_some(stored.snapshot.configuration).into_iter().collect();
    let mut next = stored.first_index;
    while next <= stored.last_index {
        let entries = store.entries(next, stored.last_index, READ_BYTES)?;
        let Some(last) = entries.last() else { break };
        next = last.index + 1;
        for entry in entries {
            match entry.payload {
                Payload::Configuration(voters) if configurations.last() != Some(&voters) => configurations.push(voters),
                Payload::Data(_) => has_data = true,
                Payload::Configuration(_) | Payload::NoOp => {}
            }
        }
    }
    let only = match configurations.as_slice() {
        [only] => only.voters().cloned().collect::<Vec<_>>(),
        _ => Vec::new(),
    };
    Ok(<[PeerId; 1]>::try_from(only).ok().map(|[alone]| (alone, has_data)))
}

#[cfg(test)]
mod tests {
    use tandem_raft::store::Journal;

    use super::*;

    fn peer(n: u16) -> PeerId {
        PeerId::parse(&format!("h:{n}")).unwrap()
    }

    fn empty() -> (tempfile::TempDir, Journal) {
        let folder = tempfile::tempdir().unwrap();
        let store = Journal::open(&folder.path().join("log")).unwrap();
        (folder, store)
    }

    /// A log with these payloads, of a node that last voted for `voted_for`.
    fn store(payloads: Vec<Payload>, voted_for: PeerId) -> (tempfile::TempDir, Journal) {
        let (folder, store) = empty();
        let entries = (1..).zip(payloads).map(|(index, payload)| Entry { index, term: 3, payload }).collect();
        let hard = HardState { term: 3, voted_for: Some(voted_for), newcomer: false };
        store.write(&[Change::HardState(hard), Change::Append(entries)]).unwrap();
        (folder, store)
    }

    fn voters(peers: &[u16]) -> Payload {
        Payload::Configuration(Configuration::of(peers.iter().map(|n| peer(*n))))
    }

    #[test]
    fn a_standalone_log_is_kept_dropped_or_renamed() {
        let data = || Payload::Data(b"x"[..].into());
        let joint = Configuration { old_peers: vec![peer(1), peer(2)], ..Configuration::of([peer(2)]) };
        for (what, payloads, voted_for, keeps, last) in [
            ("alone, same address", vec![voters(&[9]), data()], 9, true, 2),
            ("alone, another address", vec![voters(&[1]), data()], 1, true, 3),
            ("alone, nothing written", vec![voters(&[1]), voters(&[1])], 1, false, 0),
            ("fed by another", vec![voters(&[1]), data()], 2, true, 2),
            ("of a group of several", vec![voters(&[1, 2, 9]), voters(&[1, 2, 9])], 1, true, 2),
            ("removed from a group", vec![data(), Payload::Configuration(joint), voters(&[2])], 2, true, 3),
        ] {
            let (_folder, store) = store(payloads, peer(voted_for));
            assert_eq!(carry_over(&store, &peer(9)).unwrap(), keeps, "{what}");
            let stored = store.load().unwrap();
            assert_eq!((stored.last_index, stored.hard_state.newcomer), (last, !keeps), "{what}");
            assert_eq!(stored.hard_state.term, 3, "{what}");
        }
        assert!(!carry_over(&empty().1, &peer(9)).unwrap());
    }
}
