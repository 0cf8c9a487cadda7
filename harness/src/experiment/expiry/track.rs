//! The states of an instance that an observer has seen, with times. The code is pure, so that verdicts can be tested
//! without servers.

use std::time::Duration;

/// The state of an instance according to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// Listed and healthy.
    Healthy,
    /// Listed and not healthy.
    Unhealthy,
    /// Not listed.
    Absent,
}

/// A change of state at an observer. Times count from the start of the experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// The new state.
    pub state: State,
    /// When the last read that showed the previous state was sent: the change is not older.
    pub not_before: Duration,
    /// When the new state was received: the change is not younger.
    pub seen: Duration,
}

/// All changes of one instance at one observer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Track {
    changes: Vec<Change>,
    /// When the last read that showed the current state was sent.
    looked: Duration,
}

impl Track {
    /// Records the result of a read that was sent at `asked` and answered at `answered`. Failed reads are not recorded,
    /// so they widen the interval in which the next change may have happened.
    pub(crate) fn look(&mut self, state: State, asked: Duration, answered: Duration) {
        if self.changes.last().is_none_or(|it| it.state != state) {
            self.changes.push(Change { state, not_before: self.looked, seen: answered });
        }
        self.looked = asked;
    }

    /// Records the state in a push packet. Packets say nothing about the time between them.
    pub(crate) fn told(&mut self, state: State, at: Duration) {
        if self.changes.last().is_none_or(|it| it.state != state) {
            self.changes.push(Change { state, not_before: at, seen: at });
        }
    }

    /// The first change to `state` that was seen after `after`. The first state at an observer is not a change, because
    /// it may have existed before.
    pub(crate) fn first(&self, state: State, after: Duration) -> Option<Change> {
        self.changes.iter().skip(1).copied().find(|it| it.state == state && it.seen > after)
    }

    /// The final disappearance after `after`; `None` while the instance is listed.
    pub(crate) fn gone(&self, after: Duration) -> Option<Change> {
        self.changes.iter().skip(1).copied().next_back().filter(|it| it.state == State::Absent && it.seen > after)
    }

    /// How often the instance disappeared after `after` and came back.
    pub(crate) fn flickers(&self, after: Duration) -> u64 {
        let absent = |it: &&Change| it.state == State::Absent && it.seen > after;
        let went = self.changes.iter().skip(1).filter(absent).count() as u64;
        went - u64::from(self.gone(after).is_some())
    }

    /// The state that the observer knew at a given time.
    pub(crate) fn known_at(&self, time: Duration) -> Option<State> {
        self.changes.iter().rev().find(|it| it.seen <= time).map(|it| it.state)
    }

    /// The latest state.
    pub(crate) fn now(&self) -> Option<State> {
        self.changes.last().map(|it| it.state)
    }
}

/// The event from which a change is timed: the last heartbeat, or a port that closed or opened. The server's own timer
/// starts between `sent` and `done`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// When the harness started the event.
    pub sent: Duration,
    /// When the event was complete.
    pub done: Duration,
}

/// The times of a change after its origin, ms.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sighting {
    /// The recorded figure: from the end of the origin until the change was received.
    pub value_ms: f64,
    /// Lower bound of the time that the change took.
    pub least_ms: f64,
    /// Upper bound of the time that the change took.
    pub most_ms: f64,
}

impl Sighting {
    /// Creates the times of a change after its origin.
    pub fn of(change: Change, origin: Origin) -> Self {
        let ms = |from: Duration, to: Duration| (to.as_secs_f64() - from.as_secs_f64()) * 1000.0;
        Self {
            value_ms: ms(origin.done, change.seen).max(0.0),
            least_ms: ms(origin.done, change.not_before),
            most_ms: ms(origin.sent, change.seen),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(value: u64) -> Duration {
        Duration::from_millis(value)
    }

    #[test]
    fn a_change_lies_between_the_last_read_before_it_and_the_first_after_it() {
        let mut track = Track::default();
        for (at, state) in [(0, State::Healthy), (100, State::Healthy), (200, State::Unhealthy), (300, State::Absent)] {
            track.look(state, ms(at), ms(at + 10));
        }
        let change = track.first(State::Unhealthy, ms(5)).unwrap();
        assert_eq!((change.not_before, change.seen), (ms(100), ms(210)));
        let sighting = Sighting::of(change, Origin { sent: ms(20), done: ms(50) });
        assert!((sighting.value_ms - 160.0).abs() < 1e-6);
        assert!((sighting.least_ms - 50.0).abs() < 1e-6 && (sighting.most_ms - 190.0).abs() < 1e-6);
        assert_eq!(track.first(State::Healthy, ms(0)), None, "it began so");
        assert_eq!((track.known_at(ms(209)), track.known_at(ms(210))), (Some(State::Healthy), Some(State::Unhealthy)));
        assert_eq!((track.now(), track.flickers(ms(0))), (Some(State::Absent), 0));
        track.look(State::Healthy, ms(400), ms(410));
        assert_eq!((track.gone(ms(0)), track.flickers(ms(0))), (None, 1), "it came back");
        track.look(State::Absent, ms(500), ms(510));
        assert_eq!((track.gone(ms(0)).map(|it| it.seen), track.flickers(ms(0))), (Some(ms(510)), 1));
    }

    #[test]
    fn a_packet_says_when_it_was_told_and_nothing_more() {
        let mut track = Track::default();
        track.told(State::Healthy, ms(10));
        track.told(State::Healthy, ms(20));
        track.told(State::Unhealthy, ms(500));
        let change = track.first(State::Unhealthy, ms(0)).unwrap();
        assert_eq!((change.not_before, change.seen), (ms(500), ms(500)));
    }
}
