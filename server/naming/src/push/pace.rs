//! Decides when a service is pushed: at once after a rest, and then not again before a pause has passed.
//!
//! Every round of pushes lengthens the pause by its cost, and the time without changes after a pause shortens the next one.
//! Services that pause at the same time share the node, so each of their rounds costs that many times as much.
//!
//! | a round of | first pause | one second after |
//! |---|---|---|
//! | 10 lists of 10 instances | 20 ms | hundreds of rounds |
//! | 100 lists of 100 instances | 190 ms | 6 rounds |
//! | 2,000 lists of 100 instances | 1 s | 1 round |

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap};
use std::time::Duration;

use tandem_settings::push::LongestPause;
use tokio::time::Instant;

use crate::model::ServiceId;

/// The shortest pause.
pub(super) const SPACING: Duration = LongestPause::LEAST;
/// Bytes that cost a pause of one second. Sending them takes a few percent of a core.
const BYTES_PER_SECOND: f64 = 20e6;

/// The pause between the rounds of one subject.
#[derive(Debug)]
pub struct Pause {
    longest: Duration,
    length: Duration,
    end: Instant,
}

impl Pause {
    /// Starts at rest.
    pub fn new(longest: LongestPause) -> Self {
        Pause { longest: longest.get(), length: Duration::ZERO, end: Instant::now() }
    }

    /// Notes a round that sent so many bytes. Returns when the next one may begin.
    pub fn after_round(&mut self, began: Instant, bytes: usize) -> Instant {
        if bytes == 0 {
            return began + SPACING;
        }
        let (rest, cost) = (began.saturating_duration_since(self.end), bytes as f64 / BYTES_PER_SECOND);
        let length = self.length.saturating_sub(rest) + Duration::from_secs_f64(cost);
        self.length = length.clamp(SPACING, self.longest);
        self.end = began + self.length;
        self.end
    }

    /// Whether the next round would be treated as the first one.
    fn is_rested(&self, now: Instant) -> bool {
        self.end + self.length <= now
    }
}

/// The rounds of all services.
#[derive(Debug)]
pub(super) struct Pace {
    longest: LongestPause,
    services: HashMap<ServiceId, Paced>,
    /// Services that wait for a round, by its time.
    due: BTreeSet<(Instant, ServiceId)>,
    /// Services with changes that are in no round yet, by the time of the first one.
    changed: BTreeSet<(Instant, ServiceId)>,
    /// The ends of the pauses that last, the first one on top.
    pauses: BinaryHeap<Reverse<Instant>>,
}

#[derive(Debug)]
struct Paced {
    pause: Pause,
    /// When the next round may begin. `None` during a round.
    free: Option<Instant>,
    /// The time of the first change that is in no round yet.
    changed: Option<Instant>,
}

impl Pace {
    pub(super) fn new(longest: LongestPause) -> Self {
        let (due, changed, pauses) = Default::default();
        Pace { longest, services: HashMap::new(), due, changed, pauses }
    }

    /// Asks for a round. Returns false if one was asked for already.
    pub(super) fn ask(&mut self, service: ServiceId, now: Instant) -> bool {
        let rested = || Paced { pause: Pause::new(self.longest), free: Some(now), changed: None };
        let paced = self.services.entry(service.clone()).or_insert_with(rested);
        if paced.changed.is_some() {
            return false;
        }
        paced.changed = Some(now);
        self.due.extend(paced.free.map(|free| (free.max(now), service.clone())));
        self.changed.insert((now, service))
    }

    /// When the next round may begin.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.due.first().map(|(due, _)| *due)
    }

    /// The time of the oldest change that is in no round yet.
    pub(super) fn oldest_change(&self) -> Option<Instant> {
        self.changed.first().map(|(changed, _)| *changed)
    }

    /// A service whose round begins now. It gets no other before [`Pace::end`].
    pub(super) fn begin(&mut self, now: Instant) -> Option<ServiceId> {
        self.next_due().filter(|due| *due <= now)?;
        let (_, service) = self.due.pop_first()?;
        let paced = self.services.get_mut(&service)?;
        paced.free = None;
        self.changed.remove(&(paced.changed.take()?, service.clone()));
        Some(service)
    }

    /// Notes the end of a round that sent so many bytes.
    pub(super) fn end(&mut self, service: ServiceId, began: Instant, bytes: usize) {
        let Some(paced) = self.services.get_mut(&service) else { return };
        while self.pauses.peek().is_some_and(|Reverse(end)| *end <= began) {
            self.pauses.pop();
        }
        let free = *paced.free.insert(paced.pause.after_round(began, bytes.saturating_mul(self.pauses.len() + 1)));
        self.pauses.extend((bytes > 0).then_some(Reverse(free)));
        self.due.extend(paced.changed.map(|_| (free, service)));
    }

    /// Forgets the services whose past no longer matters.
    pub(super) fn forget_rested(&mut self, now: Instant) {
        self.services.retain(|_, it| it.free.is_none() || it.changed.is_some() || !it.pause.is_rested(now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    /// The pauses in ms after rounds of this size, with this rest after each pause.
    fn pauses(bytes: usize, rest: Duration, longest: LongestPause) -> Vec<u128> {
        let (mut pause, mut now) = (Pause::new(longest), Instant::now());
        let round = |_| {
            let length = pause.after_round(now, bytes) - now;
            now += length + rest;
            length.as_millis()
        };
        (0..7).map(round).collect()
    }

    #[test]
    fn the_pause_grows_by_the_cost_of_each_round_up_to_its_bound() {
        let usual = LongestPause::default();
        assert_eq!(pauses(2000, Duration::ZERO, usual), [20; 7]);
        assert_eq!(pauses(5_000_000, Duration::ZERO, usual), [250, 500, 750, 1000, 1000, 1000, 1000]);
        assert_eq!(pauses(70_000_000, Duration::ZERO, usual), [1000; 7]);
        assert_eq!(pauses(5_000_000, Duration::ZERO, LongestPause::of(millis(300)))[..3], [250, 300, 300]);
    }

    #[test]
    fn rest_shortens_the_pause() {
        assert_eq!(pauses(5_000_000, millis(125), LongestPause::default())[..3], [250, 375, 500]);
        assert_eq!(pauses(5_000_000, millis(250), LongestPause::default()), [250; 7]);
    }

    #[test]
    fn services_that_pause_together_share_the_node() {
        let (mut pace, start) = (Pace::new(LongestPause::default()), Instant::now());
        let pause = |(name, at, bytes): (&str, u64, usize)| {
            let (service, now) = (ServiceId::new("public", name), start + millis(at));
            pace.ask(service.clone(), now);
            pace.begin(now);
            pace.end(service.clone(), now, bytes);
            (pace.services[&service].free.unwrap() - now).as_millis()
        };
        let rounds = [("a", 0, 5_000_000), ("b", 1, 5_000_000), ("small", 2, 5000), ("c", 501, 5_000_000)];
        assert_eq!(rounds.map(pause), [250, 500, 20, 250]);
    }

    #[test]
    fn first_change_goes_at_once_and_the_rest_together_later() {
        let mut pace = Pace::new(LongestPause::default());
        let [hot, quiet] = ["g@@hot", "g@@quiet"].map(|name| ServiceId::new("public", name));
        let start = Instant::now();
        assert!(pace.ask(hot.clone(), start));
        assert_eq!(pace.begin(start), Some(hot.clone()));
        assert!(pace.ask(hot.clone(), start + millis(1)) && !pace.ask(hot.clone(), start + millis(5)));
        assert_eq!(pace.next_due(), None, "its round is not over");
        pace.end(hot.clone(), start, 10_000_000);
        assert_eq!((pace.next_due(), pace.oldest_change()), (Some(start + millis(500)), Some(start + millis(1))));

        assert!(pace.ask(quiet.clone(), start + millis(9)));
        assert_eq!([9, 499, 500].map(|at| pace.begin(start + millis(at))), [Some(quiet), None, Some(hot.clone())]);
        assert_eq!(pace.oldest_change(), None);
        pace.end(hot, start + millis(500), 10_000_000);
        pace.forget_rested(start + millis(2499));
        assert_eq!(pace.services.len(), 2);
        pace.forget_rested(start + millis(2500));
        assert_eq!(pace.services.len(), 1, "the other one is still in its round");
    }
}
