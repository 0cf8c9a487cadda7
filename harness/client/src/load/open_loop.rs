//! The open loop: calls are sent on a schedule.
//!
//! Call `i` is due at `start + i / rate`. A separate thread releases the calls that are due, because the runtime's
//! timer only has a resolution of milliseconds. Any free connection takes the next call. If no connection is free, the
//! call waits, and its latency includes the wait. If a call waits although a connection is free, the delay is the
//! generator's own lag.

use std::iter::StepBy;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::TASK_FAILED;
use crate::nacos::CALL_LIMIT;
use crate::{Call, ClientError, Connection, Exchange};

/// Time between opening the connections and the first call.
const LEAD: Duration = Duration::from_millis(20);

/// How long after the end of the schedule calls may still be sent. The remaining calls are not sent.
const OVERTIME: Duration = Duration::from_secs(5);

/// Number of outcomes that a connection reports at once, so that a call wakes no other task.
const BATCH: usize = 16;

/// The calls that this process sends, and their times.
#[derive(Debug)]
#[non_exhaustive]
pub struct Schedule {
    calls: Arc<[Call]>,
    first: usize,
    indices: StepBy<Range<usize>>,
    rate: u32,
    start: Instant,
    give_up: Instant,
    /// Position of the next call in `indices`.
    next: AtomicUsize,
    /// One permit per call that is due. The semaphore serves waiting connections in order.
    due: Semaphore,
}

/// The outcome of a call.
#[derive(Debug)]
#[non_exhaustive]
pub struct Sent {
    /// Index in the whole schedule.
    pub index: usize,
    /// Time from due to sent. If the connection became free only after the due time, the lag counts from then.
    pub lag: Duration,
    /// Time from due to the expected response.
    pub latency: Result<Duration, ClientError>,
}

impl Schedule {
    /// Begins a schedule of `rate` calls per second, of which this process sends `indices`. Index 0 is position `first`
    /// of the repeated `calls`.
    pub fn begin(calls: Arc<[Call]>, first: usize, indices: StepBy<Range<usize>>, rate: u32, length: Duration) -> Self {
        let start = Instant::now() + LEAD;
        let give_up = start + length + OVERTIME;
        Self { calls, first, indices, rate, start, give_up, next: AtomicUsize::new(0), due: Semaphore::new(0) }
    }

    fn due_at(&self, index: usize) -> Instant {
        self.start + Duration::from_secs_f64(index as f64 / f64::from(self.rate))
    }

    /// Releases calls when they become due. At the end, one more permit per connection lets each notice the end.
    fn release(&self, connections: usize, stop: &CancellationToken) {
        for index in self.indices.clone().take_while(|_| !stop.is_cancelled()) {
            while let Some(wait) = self.due_at(index).checked_duration_since(Instant::now())
                && !stop.is_cancelled()
            {
                std::thread::sleep(wait.min(Duration::from_millis(50)));
            }
            self.due.add_permits(1);
        }
        self.due.add_permits(connections);
    }

    /// Sends the next call when it is due; `None` at the end of the schedule.
    async fn send_next(&self, connection: &mut Connection, stop: &CancellationToken) -> Option<Sent> {
        let free_at = Instant::now();
        self.due.acquire().await.ok()?.forget();
        let index = self.indices.clone().nth(self.next.fetch_add(1, Ordering::Relaxed))?;
        let (due_at, sent_at) = (self.due_at(index), Instant::now());
        if sent_at >= self.give_up || stop.is_cancelled() {
            return None;
        }
        let count = self.calls.len().max(1);
        let call = self.calls.get((self.first % count + index) % count)?;
        let latency = connection.send(call, CALL_LIMIT).await.map(|_| due_at.elapsed());
        Some(Sent { index, lag: sent_at.saturating_duration_since(due_at.max(free_at)), latency })
    }
}

/// Sends a schedule over open connections, and passes each outcome to `record`.
pub fn send_on_schedule<'a>(
    connections: Vec<Connection>,
    schedule: Schedule,
    stop: &'a CancellationToken,
    record: &'a mut (dyn FnMut(Sent) + Send),
) -> Exchange<'a, (), anyhow::Error> {
    Box::pin(async move {
        let (schedule, stop, count) = (Arc::new(schedule), stop.child_token(), connections.len());
        let _end_of_thread = stop.clone().drop_guard();
        let release = {
            let (schedule, stop) = (schedule.clone(), stop.clone());
            move || schedule.release(count, &stop)
        };
        let thread = std::thread::Builder::new().name("load-schedule".into());
        thread.spawn(release).context("the thread that keeps the schedule")?;
        let (report, mut outcomes) = mpsc::channel(4 * count.max(1));
        let task = move |it| work(it, schedule.clone(), stop.clone(), report.clone());
        let mut tasks: JoinSet<()> = connections.into_iter().map(task).collect();
        while let Some(batch) = outcomes.recv().await {
            batch.into_iter().for_each(&mut *record);
        }
        while let Some(ended) = tasks.join_next().await {
            ended.context(TASK_FAILED)?;
        }
        Ok(())
    })
}

async fn work(
    mut connection: Connection,
    schedule: Arc<Schedule>,
    stop: CancellationToken,
    report: mpsc::Sender<Vec<Sent>>,
) {
    loop {
        let mut batch = Vec::with_capacity(BATCH);
        while batch.len() < BATCH
            && let Some(sent) = schedule.send_next(&mut connection, &stop).await
        {
            batch.push(sent);
        }
        let is_last = batch.len() < BATCH;
        if report.send(batch).await.is_err() || is_last {
            return;
        }
    }
}
