//! Statistics of pushes, for `operator/push/state` and the metrics.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::telemetry::metrics;
use tokio::time::Instant;

/// Time for which acknowledgements are summed up, as in official nodes.
const SPAN: Duration = Duration::from_secs(15);

/// Counts since the start, and times of the last acknowledgements.
#[derive(Debug, Default)]
pub struct PushCount {
    total: AtomicUsize,
    failed: AtomicUsize,
    costs: Mutex<(Option<Span>, Option<Span>)>,
    /// The lists that have left this node, and their bytes. Unlike `total`, these are never reset.
    lists: AtomicU64,
    bytes: AtomicU64,
    merged: AtomicU64,
    oldest_change: Mutex<Option<Instant>>,
}

/// The acknowledgements of one [`SPAN`].
#[derive(Debug, Clone, Copy)]
struct Span {
    from: Instant,
    longest: Duration,
    sum: Duration,
    count: u32,
}

impl PushCount {
    /// Counts a sent packet.
    pub fn sent(&self) {
        self.total.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a list of this size that leaves the node.
    pub fn left(&self, bytes: usize) {
        self.lists.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Counts a change that shares its round with an earlier one.
    pub(super) fn merged(&self) {
        self.merged.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes the time of the oldest change that waits for its round.
    pub(super) fn waits_since(&self, oldest_change: Option<Instant>) {
        *self.oldest_change.lock() = oldest_change;
    }

    /// Updates the metrics. `at_connections` is how long the oldest list has waited for its client.
    pub fn measure(&self, at_connections: Duration) {
        let [lists, bytes, merged] = [&self.lists, &self.bytes, &self.merged].map(|it| it.load(Ordering::Relaxed));
        let for_a_round = self.oldest_change.lock().map(|changed| changed.elapsed()).unwrap_or_default();
        metrics::pushes(lists, bytes, merged, for_a_round.max(at_connections));
    }

    /// Counts a packet that was never acknowledged.
    pub fn failed(&self) {
        self.failed.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts an acknowledgement that arrived after this time.
    pub fn acknowledged(&self, after: Duration) {
        let mut costs = self.costs.lock();
        expire(&mut costs);
        let now = costs.1.get_or_insert(Span { from: Instant::now(), longest: after, sum: Duration::ZERO, count: 0 });
        now.longest = now.longest.max(after);
        now.sum += after;
        now.count += 1;
    }

    /// The numbers of sent and failed packets.
    pub fn get(&self) -> (usize, usize) {
        (self.total.load(Ordering::Relaxed), self.failed.load(Ordering::Relaxed))
    }

    /// The longest and the average time until an acknowledgement, of the last 15 to 30 s. `None` when there was none.
    pub fn costs(&self) -> Option<(Duration, Duration)> {
        let mut costs = self.costs.lock();
        expire(&mut costs);
        let spans = || [costs.0, costs.1].into_iter().flatten();
        let count = spans().map(|span| span.count).sum();
        let sum: Duration = spans().map(|span| span.sum).sum();
        Some((spans().map(|span| span.longest).max()?, sum.checked_div(count)?))
    }

    /// Sets all counts to 0.
    pub fn reset(&self) {
        self.total.store(0, Ordering::Relaxed);
        self.failed.store(0, Ordering::Relaxed);
    }
}

/// Moves a span that has ended to the past, and drops the one before it.
fn expire((past, present): &mut (Option<Span>, Option<Span>)) {
    if present.is_some_and(|span| span.from.elapsed() >= SPAN) {
        *past = present.take();
    }
    if past.is_some_and(|span| span.from.elapsed() >= 2 * SPAN) {
        *past = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn costs_cover_recent_pushes_only() {
        let count = PushCount::default();
        let millis = || count.costs().map(|(longest, average)| (longest.as_millis(), average.as_millis()));
        assert_eq!(millis(), None);
        count.acknowledged(Duration::from_millis(30));
        count.acknowledged(Duration::from_millis(10));
        assert_eq!(millis(), Some((30, 20)));
        tokio::time::advance(SPAN).await;
        count.acknowledged(Duration::from_millis(2));
        assert_eq!(millis(), Some((30, 14)));
        tokio::time::advance(SPAN).await;
        assert_eq!(millis(), Some((2, 2)));
        tokio::time::advance(SPAN).await;
        assert_eq!(millis(), None);
    }
}
