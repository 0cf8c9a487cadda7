//! The `lastRefTime` of lists. SDKs drop a list whose stamp is not later than that of the list they hold, whichever node has sent it.
//!
//! So stamps never go back, and all members stamp by the clock of the one that is furthest ahead. Stamps that are ahead of the
//! own clock advance one percent slower, until that clock has caught up.

use std::sync::atomic::{AtomicI64, Ordering};

use tandem_common::clock::now_ms;
use tokio::time::Instant;

/// The largest lead of a member that is followed, ms. Beyond it, one wrong clock would spoil the stamps of all nodes.
pub const LEAD_MAX_MS: i64 = 60_000;

/// The clock for the stamps of one node.
#[derive(Debug)]
pub struct Stamps {
    began: Instant,
    /// The stamp at `began`, from which the slow clock has reached all stamps so far.
    origin_ms: AtomicI64,
}

impl Default for Stamps {
    fn default() -> Self {
        Stamps { began: Instant::now(), origin_ms: AtomicI64::new(i64::MIN) }
    }
}

impl Stamps {
    /// The stamp of a list that is read next, ms since the epoch.
    pub fn now(&self) -> i64 {
        self.at_least(now_ms())
    }

    /// The stamp of a list that pushes a change. It is later than that of every list before the change.
    pub(crate) fn after_change(&self) -> i64 {
        self.now() + 1
    }

    /// Keeps up with the stamp of another member. Returns false if that is too far ahead.
    pub fn follow(&self, stamp_ms: i64) -> bool {
        let is_near = stamp_ms <= now_ms() + LEAD_MAX_MS;
        if is_near {
            self.at_least(stamp_ms);
        }
        is_near
    }

    fn at_least(&self, stamp_ms: i64) -> i64 {
        let slow_ms = self.began.elapsed().as_millis() as i64 * 99 / 100;
        let origin_ms = stamp_ms.saturating_sub(slow_ms);
        self.origin_ms.fetch_max(origin_ms, Ordering::Relaxed).max(origin_ms) + slow_ms
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn no_number_of_lists_puts_the_stamps_ahead_of_the_clock() {
        let stamps = Stamps::default();
        let all: Vec<_> = (0..100_000).map(|_| stamps.now()).collect();
        assert!(all.is_sorted() && stamps.now() <= now_ms() + 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_is_seconds_ahead_is_followed_and_its_lead_fades() {
        let (stamps, ahead_ms) = (Stamps::default(), now_ms() + 50_000);
        assert!(stamps.follow(ahead_ms) && stamps.follow(0) && !stamps.follow(ahead_ms + 3_600_000));
        assert_eq!((stamps.now(), stamps.after_change()), (ahead_ms, ahead_ms + 1));
        tokio::time::advance(Duration::from_secs(100)).await;
        assert_eq!(stamps.now(), ahead_ms + 99_000);
    }
}
