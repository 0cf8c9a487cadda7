//! Since when missing heartbeats count against an instance, across changes of owner.
//!
//! A replicated beat is as old as the last change of the list, so a new owner cannot use it. Missing beats count from
//! the takeover on, unless the former owner transfers the list with the beats that it received itself. This node then
//! treats them like beats that it received.

/// Time after a takeover during which nothing expires, ms. Lists of the former owner are still under way, and clients
/// need time to send a beat.
pub const SETTLING_MS: i64 = 5_000;

/// Since when missing beats of a service's instances count at this node.
#[derive(Debug, Clone, Copy, Default)]
pub struct BeatGrace {
    /// When this node took over, or first heard of the service, ms since the epoch.
    taken_at: i64,
    /// Earlier beats count as if received at this time, ms since the epoch.
    since: i64,
    /// The time that the former owner reported, and when it reported it.
    transferred: Option<(i64, i64)>,
}

impl BeatGrace {
    /// This node is the owner from now on (ms since the epoch). The former owner may have transferred the list a moment
    /// ago, because rings do not change everywhere at once.
    pub fn taken_over(&mut self, now: i64) {
        let transferred = self.transferred.take().filter(|(_, at)| now - at <= SETTLING_MS);
        (self.taken_at, self.since) = (now, transferred.map_or(now, |(since, _)| since.min(now)));
    }

    /// The former owner transferred its list, with the beats that it received since then.
    pub fn transferred(&mut self, since: i64, now: i64) {
        self.transferred = Some((since, now));
        self.since = self.since.min(since);
    }

    /// Earlier beats count as if received at this time. All times in ms since the epoch.
    pub fn since(&self, now: i64) -> i64 {
        if self.is_settled(now) { self.since } else { self.taken_at }
    }

    /// Whether the lists of a former owner have had the time to arrive.
    pub fn is_settled(&self, now: i64) -> bool {
        now - self.taken_at >= SETTLING_MS
    }

    /// The same for an instance that had sent no beat for `silent` ms when this node took over.
    pub(crate) fn since_if_silent(&self, silent: i64, now: i64) -> i64 {
        self.since(now).min(self.taken_at.saturating_sub(silent))
    }

    /// The time to report to the next owner.
    pub fn to_transfer(&self) -> i64 {
        self.since
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_takeover_counts_from_itself() {
        let mut grace = BeatGrace::default();
        grace.taken_over(100_000);
        assert_eq!((grace.since(100_001), grace.since(150_000), grace.to_transfer()), (100_000, 100_000, 100_000));
        assert_eq!((grace.since_if_silent(15_000, 100_001), grace.since_if_silent(15_000, 150_000)), (85_000, 85_000));
    }

    #[test]
    fn transferred_beats_count_after_the_settling_time() {
        // The transfer may arrive before or after this node has found out that it is the owner.
        for before in [true, false] {
            let mut grace = BeatGrace::default();
            if before {
                grace.transferred(70_000, 99_000);
            }
            grace.taken_over(100_000);
            if !before {
                grace.transferred(70_000, 100_500);
            }
            assert_eq!(grace.since(104_999), 100_000);
            assert_eq!((grace.since(105_000), grace.to_transfer()), (70_000, 70_000), "{before}");
        }
    }

    #[test]
    fn transfers_of_earlier_takeovers_do_not_count() {
        let mut grace = BeatGrace::default();
        grace.transferred(70_000, 90_000);
        grace.taken_over(100_000);
        assert_eq!(grace.since(120_000), 100_000);
        grace.transferred(70_000, 101_000);
        grace.taken_over(102_000);
        grace.taken_over(103_000);
        assert_eq!(grace.since(120_000), 103_000);
    }
}
