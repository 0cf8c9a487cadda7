//! The growing history of a run, and its clock.

use parking_lot::Mutex;
use tokio::time::Instant;

use super::file::EVENTS_MAX;
use super::{Event, Us};

/// Collects events from all parts of a run. The lock is never held over an await.
#[derive(Debug)]
pub struct Recorder {
    began: Instant,
    events: Mutex<Vec<Event>>,
}

impl Recorder {
    /// Creates an empty history and starts its clock.
    pub fn begin() -> Self {
        Self { began: Instant::now(), events: Mutex::new(Vec::new()) }
    }

    /// The present time of the history.
    pub fn now(&self) -> Us {
        self.at(Instant::now())
    }

    /// The time of the history at this instant.
    pub fn at(&self, time: Instant) -> Us {
        time.saturating_duration_since(self.began).as_micros() as Us
    }

    /// Appends an event. Beyond the limit, events are dropped. The end of the history is then missing, which the judge
    /// notices.
    pub fn add(&self, event: Event) {
        let mut events = self.events.lock();
        if events.len() < EVENTS_MAX {
            events.push(event);
        }
    }

    /// Removes and returns all events.
    pub fn take(&self) -> Vec<Event> {
        std::mem::take(&mut *self.events.lock())
    }
}
