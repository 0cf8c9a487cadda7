//! Follows the differences of a unit over several reads.
//!
//! Nodes are read at slightly different times, and changes need time to spread. So a difference counts only if every read shows it,
//! and one of the nodes has not changed meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use tandem_targets::inventory::Hidden;

use super::Verification;
use super::difference::Difference;
use super::item::{Item, Kind, NO_LEADER, Reading, Stored, Unit};
use super::reader::Reader;

/// Fewest reads that must show a difference.
const READS_MIN: usize = 4;

/// A unit that differs, or that a node has failed to give.
pub(super) struct Suspect {
    pub(super) unit: Unit,
    tracks: Vec<Track>,
    /// The nodes that have failed in the last read, with the reason.
    errors: Vec<(usize, String)>,
}

/// An item that has differed at every read.
pub(super) struct Track {
    pub(super) item: Item,
    /// The last state at each node that counts; `None` where the item is missing.
    pub(super) values: BTreeMap<usize, Option<String>>,
    /// The rows of the nodes that serve something else.
    pub(super) stored: BTreeMap<usize, Stored>,
    /// The nodes whose state has not changed.
    steady: BTreeSet<usize>,
    reads: usize,
}

impl Track {
    /// `None` if the nodes agree.
    fn of(item: &Item, readings: &[Result<Reading>], readers: &[Reader]) -> Option<Self> {
        let read = || readings.iter().enumerate().filter_map(|(node, it)| Some((node, it.as_ref().ok()?)));
        let states = || {
            read().map(|(node, it)| (node, it.values.get(item))).filter(|it| it.1.is_some() || !item.kind.is_optional())
        };
        // Nodes are compared with those of the same scope. A standalone node has members and leaders of its own.
        let scope = |node: usize| {
            let reader = readers.get(node).filter(|_| item.kind.is_per_cluster())?;
            let is_its_own = reader.is_apart && matches!(item.kind, Kind::Member | Kind::Leader);
            Some((reader.cluster, is_its_own.then_some(node)))
        };
        let differs =
            |(node, value): &(usize, Option<&String>)| states().any(|it| scope(it.0) == scope(*node) && it.1 != *value);
        let rows = read().filter(|_| item.kind == Kind::Configuration);
        let stored = BTreeMap::from_iter(rows.filter_map(|(node, it)| Some((node, it.stored.clone()?))));
        let lacks_leader =
            |value: Option<&String>| item.kind == Kind::Leader && value.is_some_and(|it| it == NO_LEADER);
        let counting = states().filter(|it| !stored.is_empty() || differs(it) || lacks_leader(it.1));
        let values = BTreeMap::from_iter(counting.map(|(node, value)| (node, value.cloned())));
        (!values.is_empty()).then(|| Track {
            item: item.clone(),
            steady: values.keys().copied().collect(),
            values,
            stored,
            reads: 1,
        })
    }

    fn followed_by(self, mut next: Track) -> Track {
        next.steady.retain(|node| self.steady.contains(node) && self.values.get(node) == next.values.get(node));
        Track { reads: self.reads + 1, ..next }
    }
}

impl Suspect {
    /// `None` if all nodes give the same.
    pub(super) fn of(unit: Unit, readings: &[Result<Reading>], readers: &[Reader]) -> Option<Self> {
        // No node may serve a configuration that the database has.
        let own = if let Unit::Config(key) = &unit {
            Some(Item { kind: Kind::Configuration, name: key.to_string() })
        } else {
            None
        };
        let items = BTreeSet::from_iter(readings.iter().flatten().flat_map(|it| it.values.keys()).chain(&own));
        let tracks = items.into_iter().filter_map(|item| Track::of(item, readings, readers)).collect();
        // A further read changes nothing for a lost node, or for what a node hides.
        let error = |(node, it): (usize, &Result<Reading>)| {
            let error = it.as_ref().err().filter(|it| !it.is::<Hidden>())?;
            readers.get(node)?.lost().is_none().then(|| (node, format!("{error:#}")))
        };
        Suspect { unit, tracks, errors: readings.iter().enumerate().filter_map(error).collect() }.if_open()
    }

    fn if_open(self) -> Option<Self> {
        (!self.tracks.is_empty() || !self.errors.is_empty()).then_some(self)
    }

    /// The suspect after a further read. A new difference is a new change, unless a node has failed before.
    pub(super) fn after(self, readings: &[Result<Reading>], readers: &[Reader]) -> Option<Self> {
        let mut former = BTreeMap::from_iter(self.tracks.into_iter().map(|it| (it.item.clone(), it)));
        let Suspect { unit, tracks, errors } = Suspect::of(self.unit, readings, readers)?;
        let has_returned = self.errors.iter().any(|(node, _)| errors.iter().all(|it| it.0 != *node));
        let follow = |next: Track| match former.remove(&next.item) {
            Some(former) => Some(former.followed_by(next)),
            None => has_returned.then_some(next),
        };
        Suspect { unit, tracks: tracks.into_iter().filter_map(follow).collect(), errors }.if_open()
    }

    /// Adds what is left after the last read to the result.
    pub(super) fn conclude(self, readers: &[Reader], found: &mut Verification) {
        let topic = self.unit.topics()[0];
        for (reader, reason) in self.errors.into_iter().filter_map(|(node, reason)| Some((readers.get(node)?, reason)))
        {
            found.not_read(topic, &reader.node.address, reason);
        }
        for track in self.tracks {
            match (track.reads >= READS_MIN, track.steady.is_empty()) {
                (false, _) => found.not_read(
                    topic,
                    "some nodes",
                    format!("{} differs, but too few reads have succeeded", track.item),
                ),
                (true, true) => {
                    found.not_read(
                        topic,
                        "all nodes",
                        format!("{} differs on every read, and keeps changing", track.item),
                    );
                }
                (true, false) => found.differences.push(Difference::of(track, readers)),
            }
        }
    }
}
