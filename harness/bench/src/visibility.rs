//! Waits until a node shows a change, by reading its `instance/list` again and again.
//!
//! A reader starts at the acknowledgement and pauses between an answer and the next request. The pause is the
//! resolution of the figure: 1 ms while the change is young, 5 ms later, the same for every target. So the figures
//! resolve a difference of a millisecond between fast targets, and the readers do not keep a slow target busy.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tandem_client::{Instance, NacosClient};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Pause between two reads while the change is younger than [`YOUNG`].
const PAUSE_YOUNG: Duration = Duration::from_millis(1);

/// Pause between two reads afterwards.
const PAUSE_OLD: Duration = Duration::from_millis(5);

/// Age up to which a change is young.
const YOUNG: Duration = Duration::from_millis(100);

/// A change that a node does not show after this time is an error and not a sample.
pub(crate) const VISIBLE_LIMIT: Duration = Duration::from_secs(10);

/// The expected state of an instance at a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// The instance is listed.
    Present,
    /// The instance is not listed.
    Absent,
}

/// Repeats a read until it gives a result. Returns `None` if it does not within `limit` after `since`, or if the run was
/// stopped.
pub(super) async fn repeated<T>(
    stop: &CancellationToken,
    since: Instant,
    limit: Duration,
    mut read: impl AsyncFnMut() -> Option<T>,
) -> Option<T> {
    loop {
        if let Some(found) = read().await {
            return Some(found);
        }
        let age = since.elapsed();
        if age >= limit || stop.is_cancelled() {
            return None;
        }
        tokio::time::sleep(if age < YOUNG { PAUSE_YOUNG } else { PAUSE_OLD }).await;
    }
}

/// Time from `since` until each node showed the wanted state; `None` where it did not within [`VISIBLE_LIMIT`] or the run
/// was stopped. Failed reads are repeated. The writer is included, because official Nacos may forward a write, and the
/// written node then learns of the change as late as the others.
pub async fn seen_everywhere(
    clients: &[Arc<NacosClient>],
    stop: &CancellationToken,
    instance: &Instance,
    wanted: Wanted,
    since: Instant,
) -> Vec<Option<Duration>> {
    let seen_at = async |client: &Arc<NacosClient>| {
        let shows = async || {
            let shown = client.list(&instance.service).await.ok()?.shows(instance);
            (shown == (wanted == Wanted::Present)).then(|| since.elapsed())
        };
        repeated(stop, since, VISIBLE_LIMIT, shows).await
    };
    join_all(clients.iter().map(seen_at)).await
}
