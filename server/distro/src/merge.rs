//! Decides how a received list changes the local one.
//!
//! | sender | our ring names as owner | trust | instance that only we have | record of both, our beat is later | instance that we removed |
//! |---|---|---|---|---|---|
//! | a Tandem node | the sender | `Owner` with removals | removed | theirs | stays removed |
//! | an official node | an official node | `Owner` without removals | removed | theirs | restored |
//! | an official node | a Tandem node | `Stranger` | removed | theirs | stays removed |
//! | the former owner | this node | `FormerOwner` | stays if it beat since | ours | stays removed |
//! | another Tandem node | any other | `Copy` | stays | ours | stays removed |
//!
//! The tests read this table. An instance that we removed always returns with a beat after the removal
//! (`tandem_naming::model::removals`). Official nodes replace their list with any list they receive
//! (compat/spec/distro.md §8.1), so there a late or wrong list removes registrations or restores removed ones. Tandem
//! nodes send their removals with the list, so merging gives the same result in any order.

use tandem_naming::model::{Instance, InstanceKey, Instances, ServiceState};

/// How far the clocks of members may differ before a received beat is corrected, ms. Smaller differences are normal.
/// They are not corrected, because beats and removals are ordered by their timestamps.
const AHEAD_MAX_MS: i64 = 5_000;

/// How far a received list is trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    /// Sent by the owner, or by any official node when the owner is official: replaces our list.
    Owner {
        /// The owner sends its removals and receives ours (this needs the stream). Its list does not restore instances
        /// that are known to be removed here: while two nodes consider themselves owners, a removal may have reached
        /// only one of them. Lists of other owners are taken as complete.
        sends_removals: bool,
    },
    /// Sent by an official node that does not own the service. It replaces our list, except that instances we removed
    /// stay removed. Instances that it lacks go even if they sent a beat here since: for some seconds both nodes accept
    /// writes, and its lists carry beats as recent as ours.
    Stranger,
    /// Sent by the former owner of a service that this node owns now. Instances that it lacks are removed, unless this
    /// node received a beat of them since the takeover.
    FormerOwner {
        /// When this node took over, ms since the epoch.
        moved_at: i64,
    },
    /// Sent by any other Tandem node. The union of both lists is kept, without removed instances.
    Copy,
}

/// The effect of a merge.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Merged {
    /// The resulting list differs from the received one.
    pub(super) corrected: bool,
    /// The resulting list differs from the previous local one.
    pub(super) changed: bool,
}

/// Merges a received list into the local one. `removals` names the instances that the sender removed, each with the
/// last beat that the removal covers. Records that differ only in their last beat are equal.
pub(super) fn merge(
    state: &mut ServiceState,
    theirs: Vec<Instance>,
    removals: Vec<(InstanceKey, i64)>,
    trust: Trust,
    now: i64,
) -> Merged {
    let before = state.ephemeral.len();
    remove(state, removals, now);
    let mut done = Merged { changed: state.ephemeral.len() < before, corrected: false };
    let mut kept = Instances::with_capacity(theirs.len());
    for mut theirs in theirs {
        let key = theirs.key();
        if !matches!(trust, Trust::Owner { sends_removals: false }) && state.removals.covers(&theirs) {
            done.corrected = true;
            continue;
        }
        match state.ephemeral.get(&key) {
            Some(known) if newer(known, &theirs, trust) => {
                done.corrected |= !same_but_beat(known, &mut theirs);
                theirs = known.clone();
            }
            Some(known) => {
                done.changed |= !same_but_beat(known, &mut theirs);
                // A replicated beat is as old as the last change of the list. Ours may have been received from the
                // client.
                theirs.last_beat = plausible(theirs.last_beat, now).max(known.last_beat);
            }
            None => {
                done.changed = true;
                theirs.last_beat = plausible(theirs.last_beat, now);
            }
        }
        kept.insert(theirs);
    }
    for known in state.ephemeral.values() {
        let key = known.key();
        if kept.contains_key(&key) {
            continue;
        }
        if stays(known, trust) {
            kept.insert(known.clone());
            done.corrected = true;
        } else {
            done.changed = true;
            if matches!(trust, Trust::Owner { sends_removals: false } | Trust::FormerOwner { .. }) {
                state.removals.record(key, known.last_beat.max(now), now);
            }
        }
    }
    // The sender may have named an instance many times.
    kept.shrink_to_fit();
    kept.values().for_each(|one| state.removals.outdated(&one.key()));
    state.ephemeral.replace(kept);
    done
}

/// Corrects the time of a received beat (ms since the epoch): it is at most [`AHEAD_MAX_MS`] after `now`. With the
/// timestamp of a clock that is far ahead, an instance would outlive its last beat by that much.
pub(super) fn plausible(last_beat: i64, now: i64) -> i64 {
    last_beat.min(now.saturating_add(AHEAD_MAX_MS))
}

/// Removes the instances that a peer removed, and remembers the removals. Records with later beats stay.
pub(super) fn remove(state: &mut ServiceState, removals: Vec<(InstanceKey, i64)>, now: i64) {
    for (key, until) in removals {
        if state.ephemeral.get(&key).is_none_or(|known| known.last_beat <= until) {
            state.ephemeral.shift_remove(&key);
            state.removals.record(key, until, now);
        }
    }
}

fn newer(known: &Instance, theirs: &Instance, trust: Trust) -> bool {
    matches!(trust, Trust::FormerOwner { .. } | Trust::Copy) && known.last_beat > theirs.last_beat
}

fn stays(known: &Instance, trust: Trust) -> bool {
    match trust {
        Trust::Owner { .. } | Trust::Stranger => false,
        Trust::FormerOwner { moved_at } => known.last_beat >= moved_at,
        Trust::Copy => true,
    }
}

/// Compares two records except for their last beats. `theirs` is unchanged when this returns.
fn same_but_beat(known: &Instance, theirs: &mut Instance) -> bool {
    let beat = std::mem::replace(&mut theirs.last_beat, known.last_beat);
    let same = known == theirs;
    theirs.last_beat = beat;
    same
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: Trust = Trust::Owner { sends_removals: true };
    const OWNER_WITHOUT_REMOVALS: Trust = Trust::Owner { sends_removals: false };
    const NOW: i64 = 200;

    fn instance(port: i32, last_beat: i64) -> Instance {
        Instance { ip: "10.0.0.1".into(), port, last_beat, ..Instance::default() }
    }

    fn state(instances: &[(i32, i64)], gone: &[(i32, i64)]) -> ServiceState {
        let mut state = ServiceState::new("g");
        state.ephemeral = instances.iter().map(|(port, beat)| instance(*port, *beat)).collect();
        remove(&mut state, keys(gone), NOW);
        state
    }

    fn keys(gone: &[(i32, i64)]) -> Vec<(InstanceKey, i64)> {
        gone.iter().map(|(port, until)| (instance(*port, 0).key(), *until)).collect()
    }

    fn take(state: &mut ServiceState, theirs: &[(i32, i64)], gone: &[(i32, i64)], trust: Trust) -> Merged {
        let theirs = theirs.iter().map(|(port, beat)| instance(*port, *beat)).collect();
        merge(state, theirs, keys(gone), trust, NOW)
    }

    fn list(state: &ServiceState) -> Vec<(i32, i64)> {
        state.ephemeral.values().map(|one| (one.port, one.last_beat)).collect()
    }

    fn merged(ours: &[(i32, i64)], theirs: &[(i32, i64)], trust: Trust) -> (Vec<(i32, i64)>, bool) {
        let mut state = state(ours, &[]);
        let done = take(&mut state, theirs, &[], trust);
        (list(&state), done.corrected)
    }

    /// The text of a table cell. `before` and `after` tell whether an instance survives with a beat before and after
    /// the takeover.
    fn fate([before, after]: [bool; 2], gone: &str, there: &str, between: &str) -> String {
        let text = match (before, after) {
            (false, false) => gone,
            (true, true) => there,
            _ => between,
        };
        text.to_owned()
    }

    #[test]
    fn lists_are_merged_as_the_table_says() {
        let takeover = 100;
        let rows = include_str!("merge.rs").lines().filter_map(|line| line.strip_prefix("//! | ")).skip(1);
        let rows: Vec<Vec<&str>> = rows.map(|row| row.trim_end_matches(" |").split(" | ").collect()).collect();
        assert_eq!(rows.len(), 5);
        for row in rows {
            let trust = match row[2] {
                "`Owner` with removals" => OWNER,
                "`Owner` without removals" => OWNER_WITHOUT_REMOVALS,
                "`Stranger`" => Trust::Stranger,
                "`FormerOwner`" => Trust::FormerOwner { moved_at: takeover },
                "`Copy`" => Trust::Copy,
                other => panic!("{other}"),
            };
            let only_ours = [takeover - 1, takeover + 1].map(|beat| !merged(&[(1, beat)], &[], trust).0.is_empty());
            let mut both = state(&[(1, 150)], &[]);
            let theirs = Instance { weight: 5.0, ..instance(1, 140) };
            merge(&mut both, vec![theirs], Vec::new(), trust, NOW);
            let mut removed = state(&[], &[(1, 150)]);
            take(&mut removed, &[(1, 140)], &[], trust);
            let found = [
                fate(only_ours, "removed", "stays", "stays if it beat since"),
                if both.ephemeral[0].weight == 5.0 { "theirs" } else { "ours" }.to_owned(),
                if removed.ephemeral.is_empty() { "stays removed" } else { "restored" }.to_owned(),
            ];
            assert_eq!(found, row[3..], "{}", row[2]);
        }
    }

    #[test]
    fn a_heartbeat_from_the_future_is_taken_for_a_present_one() {
        let now = 1_000_000;
        for (told, kept) in [(now - 5, now - 5), (now + 2_000, now + 2_000), (now + 600_000, now + AHEAD_MAX_MS)] {
            assert_eq!(plausible(told, now), kept);
            let mut state = ServiceState::new("g");
            merge(&mut state, vec![instance(1, told)], Vec::new(), Trust::Owner { sends_removals: true }, now);
            assert_eq!(state.ephemeral.values().map(|one| one.last_beat).collect::<Vec<_>>(), [kept]);
        }
    }

    #[test]
    fn the_owners_list_replaces_ours_but_never_turns_a_beat_back() {
        assert_eq!(merged(&[(1, 50), (2, 50)], &[(1, 10), (3, 10)], OWNER), (vec![(1, 50), (3, 10)], false));
    }

    #[test]
    fn a_former_owner_cannot_remove_instances_with_later_beats() {
        let trust = Trust::FormerOwner { moved_at: 100 };
        let (kept, corrected) = merged(&[(1, 150), (2, 50), (3, 160)], &[(3, 90), (4, 90)], trust);
        assert_eq!((kept, corrected), (vec![(3, 160), (4, 90), (1, 150)], true));
        assert_eq!(merged(&[(1, 50)], &[(1, 90)], trust), (vec![(1, 90)], false));
    }

    #[test]
    fn a_copy_removes_nothing() {
        let kept = vec![(1, 9), (3, 9), (2, 1)];
        assert_eq!(merged(&[(1, 1), (2, 1)], &[(1, 9), (3, 9)], Trust::Copy), (kept, true));
    }

    #[test]
    fn our_newer_record_wins_between_former_owners() {
        let mut theirs = instance(1, 10);
        theirs.weight = 5.0;
        let mut state = state(&[(1, 20)], &[]);
        let done = merge(&mut state, vec![theirs], Vec::new(), Trust::FormerOwner { moved_at: 0 }, NOW);
        assert_eq!((state.ephemeral[0].weight, done), (1.0, Merged { corrected: true, changed: false }));
    }

    #[test]
    fn removed_instances_return_only_with_a_later_beat() {
        for trust in [OWNER, Trust::Copy, Trust::Stranger, Trust::FormerOwner { moved_at: 90 }] {
            let mut state = state(&[], &[(1, 100)]);
            let done = take(&mut state, &[(1, 80)], &[], trust);
            assert_eq!((list(&state), done), (vec![], Merged { corrected: true, changed: false }), "{trust:?}");
            take(&mut state, &[(1, 101)], &[], trust);
            assert_eq!(list(&state), [(1, 101)], "{trust:?}");
            assert!(state.removals.is_empty(), "{trust:?}");
        }
    }

    #[test]
    fn an_owner_without_removals_restores_removed_instances() {
        let mut state = state(&[], &[(1, 100)]);
        take(&mut state, &[(1, 80)], &[], OWNER_WITHOUT_REMOVALS);
        assert_eq!((list(&state), state.removals.is_empty()), (vec![(1, 80)], true));
    }

    #[test]
    fn instances_that_an_owner_without_removals_lacks_were_removed() {
        for (sends_removals, after) in [(false, vec![]), (true, vec![(1, 90)])] {
            let mut state = state(&[(1, 80)], &[]);
            take(&mut state, &[], &[], Trust::Owner { sends_removals });
            take(&mut state, &[(1, 90)], &[], Trust::Copy);
            assert_eq!(list(&state), after, "{sends_removals}");
        }
    }

    #[test]
    fn copies_with_removals_come_to_the_same_in_any_order() {
        let copies = [
            (vec![(1, 10), (2, 30), (3, 10)], vec![]),
            (vec![(3, 40)], vec![(1, 20), (2, 20)]),
            (vec![(1, 15), (4, 1)], vec![(3, 30), (4, 0)]),
        ];
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let mut state = state(&[], &[]);
            for copy in order {
                take(&mut state, &copies[copy].0, &copies[copy].1, Trust::Copy);
            }
            let mut list = list(&state);
            list.sort_unstable();
            assert_eq!(list, [(2, 30), (3, 40), (4, 1)], "{order:?}");
        }
    }
}
