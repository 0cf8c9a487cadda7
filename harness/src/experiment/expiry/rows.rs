//! Derives the rows of a target from the history of its instances.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use super::track::{Origin, Sighting, State, Track};
use super::window::{Moment, Seat, Via};
use super::{Group, Key, Path, Row};
use crate::cluster::Node;
use crate::experiment::is_mixed;
use crate::history::Outcome;
use crate::history::updates::UpdateHistory;
use crate::workload::scripts::Script;

/// The group of a script's instance, and the node that is responsible for its service.
pub(super) type Placement = (Group, usize);

pub(super) fn rows(
    nodes: &[Node],
    scripts: &[Script],
    placements: &[Placement],
    history: &UpdateHistory,
) -> BTreeMap<Key, Row> {
    let (tracks, untracked) = (tracks(history), Track::default());
    let mut rows: BTreeMap<Key, Row> = BTreeMap::new();
    for update in history.updates.iter().filter(|it| it.outcome == Outcome::Ok) {
        let Some((script, &(group, owner))) = scripts.get(update.script).zip(placements.get(update.script)) else {
            continue;
        };
        let change = script.operations.get(update.operation).and_then(|it| it.change);
        // The last heartbeat starts two clocks.
        let first_of = |moment: Moment| if moment == Moment::Gone { Moment::Unhealthy } else { moment };
        let origin = Origin { sent: Duration::from_micros(update.sent), done: Duration::from_micros(update.done) };
        let vias: &[Via] = if group == Group::Checked { &[Via::Read] } else { &[Via::Read, Via::Push] };
        for moment in Moment::ALL.into_iter().filter(|moment| change == Some(first_of(*moment).name())) {
            for (node, via) in (0..nodes.len()).flat_map(|node| vias.iter().map(move |via| (node, *via))) {
                let track = tracks.get(&(update.script, node, via)).unwrap_or(&untracked);
                // If an instance recovers before "unhealthy" was pushed, no push follows, because an official node builds a
                // packet a second after the change (health-and-push.md §5.2).
                if (via, moment) == (Via::Push, Moment::HealthyAgain)
                    && track.known_at(origin.sent) != Some(State::Unhealthy)
                {
                    continue;
                }
                let seat = if node == owner { Seat::Owner } else { Seat::Other };
                let kinds = nodes.get(owner).zip(nodes.get(node)).filter(|_| is_mixed(nodes));
                let path = kinds.map(|(owner, at)| Path { owner: owner.kind.name(), observer: at.kind.name() });
                add(rows.entry(Key { moment, group, seat, via, path }).or_default(), track, moment, origin);
            }
        }
    }
    rows
}

fn add(row: &mut Row, track: &Track, moment: Moment, origin: Origin) {
    let change = match moment {
        Moment::Unhealthy | Moment::PortClosed => track.first(State::Unhealthy, origin.sent),
        Moment::HealthyAgain | Moment::PortOpened => track.first(State::Healthy, origin.sent),
        Moment::Gone => track.gone(origin.sent),
    };
    row.flickers += u64::from(moment == Moment::Gone && track.flickers(origin.sent) > 0);
    match change {
        Some(change) => row.sightings.push(Sighting::of(change, origin)),
        None => row.missing += 1,
    }
}

/// The tracks by script, node and way of observation.
fn tracks(history: &UpdateHistory) -> HashMap<(usize, usize, Via), Track> {
    let mut tracks: HashMap<_, Track> = HashMap::new();
    for sight in &history.sights {
        let state = match &sight.listed {
            Some(listed) if listed.is_healthy => State::Healthy,
            Some(_) => State::Unhealthy,
            None => State::Absent,
        };
        let [not_before, seen] = [sight.not_before, sight.seen].map(Duration::from_micros);
        let via = if sight.is_pushed { Via::Push } else { Via::Read };
        let track = tracks.entry((sight.script, sight.node, via)).or_default();
        if sight.is_pushed {
            track.told(state, seen);
        } else {
            // A sight stands for two reads: the last one with the former state, and the first one with this state.
            track.look(track.now().unwrap_or(state), not_before, seen);
            track.look(state, not_before, seen);
        }
    }
    tracks
}
