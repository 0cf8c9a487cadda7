//! The closed loop: every connection sends its next call as soon as the last is answered.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::TASK_FAILED;
use crate::nacos::CALL_LIMIT;
use crate::{Call, Connection, Exchange};

/// The counts of a closed loop.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Saturation {
    /// Expected responses in each interval.
    pub intervals: Vec<u64>,
    /// All expected responses, also those after the last interval.
    pub answered: u64,
    /// Calls without the expected response.
    pub errors: u64,
    /// Error of the first failed call.
    pub first_error: Option<String>,
}

/// The state that all connections share.
struct Shared {
    calls: Arc<[Call]>,
    next: AtomicUsize,
    start: Instant,
    interval: Duration,
    intervals: Vec<AtomicU64>,
    stop: CancellationToken,
}

impl Shared {
    /// The counter of the present interval; `None` after the last one.
    fn counter(&self) -> Option<&AtomicU64> {
        self.intervals.get(self.start.elapsed().div_duration_f64(self.interval) as usize)
    }
}

/// Repeats `calls` from the index `first` on, for `count` intervals.
pub fn saturate(
    connections: Vec<Connection>,
    calls: Arc<[Call]>,
    first: usize,
    (count, interval): (usize, Duration),
    stop: CancellationToken,
) -> Exchange<'static, Saturation, anyhow::Error> {
    Box::pin(async move {
        let intervals = (0..count).map(|_| AtomicU64::new(0)).collect();
        let shared = Arc::new(Shared { calls, next: first.into(), start: Instant::now(), interval, intervals, stop });
        let mut tasks: JoinSet<_> = connections.into_iter().map(|it| work(it, shared.clone())).collect();
        let mut all = Saturation::default();
        while let Some(part) = tasks.join_next().await {
            let part = part.context(TASK_FAILED)?;
            all.answered += part.answered;
            all.errors += part.errors;
            all.first_error = all.first_error.or(part.first_error);
        }
        all.intervals = shared.intervals.iter().map(|it| it.load(Ordering::Relaxed)).collect();
        Ok(all)
    })
}

async fn work(mut connection: Connection, shared: Arc<Shared>) -> Saturation {
    let mut part = Saturation::default();
    while shared.counter().is_some() && !shared.stop.is_cancelled() {
        let index = shared.next.fetch_add(1, Ordering::Relaxed);
        let Some(call) = shared.calls.get(index % shared.calls.len().max(1)) else { break };
        match connection.send(call, CALL_LIMIT).await {
            Ok(_) => {
                part.answered += 1;
                if let Some(counter) = shared.counter() {
                    counter.fetch_add(1, Ordering::Relaxed);
                }
            }
            Err(error) => {
                part.errors += 1;
                part.first_error.get_or_insert_with(|| error.to_string());
            }
        }
    }
    part
}
