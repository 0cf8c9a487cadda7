//! When the next message to a peer may be sent: a single change at once, and changes that keep coming together.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Time between two requests to a peer while changes keep coming. A request costs far more than a change in it, so changes
/// share requests.
const PACE: Duration = Duration::from_millis(6);
/// Time between two requests of a busy node. Fewer requests save about a tenth of its processor time.
const BUSY_PACE: Duration = Duration::from_millis(18);
/// Changes since the last request from which a node is busy: over a thousand changes a second.
const BUSY_CHANGES: usize = 24;
/// So many requests follow each other without a pause after a calm, so that single changes never wait.
const BURST: u32 = 4;
/// Pause after the first failure, doubled after each further one up to the configured `syncRetryDelay`.
const RETRY_MIN: Duration = Duration::from_millis(100);

/// The earliest time of the next request.
pub(super) struct Pace(Instant);

impl Pace {
    pub(super) fn new() -> Self {
        Pace(Instant::now())
    }

    pub(super) async fn wait(&self) {
        if Instant::now() < self.0 {
            sleep_until(self.0).await;
        }
    }

    /// Notes a request with so many changes.
    pub(super) fn sends(&mut self, changes: usize) {
        let calm = Instant::now().checked_sub(PACE * (BURST - 1)).unwrap_or(self.0);
        self.0 = self.0.max(calm) + if changes >= BUSY_CHANGES { BUSY_PACE } else { PACE };
    }
}

/// The pause after a failure that so many others came before. Random pauses keep several nodes from calling a returning
/// peer at the same moment.
pub(super) fn retry_pause(failures: u32, most: Duration) -> Duration {
    (RETRY_MIN * 2u32.saturating_pow(failures.min(10))).min(most).mul_f64(tandem_common::clock::jitter())
}
