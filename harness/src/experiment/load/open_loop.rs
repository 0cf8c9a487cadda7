//! Sends calls on a schedule.
//!
//! Call `i` is due at `start + i / rate`. A separate thread releases the calls that are due, because the runtime's
//! timer only has a resolution of milliseconds. Any free connection takes the next call. If no connection is free, the
//! call waits, and its latency includes the wait. If a call waits although a connection is free, the delay is the
//! generator's own lag.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::LoadPlan;
use crate::client::nacos::CALL_LIMIT;
use crate::client::{Call, Connection};
use crate::experiment::{Session, bulk};
use crate::results::stats::Round;

/// Time between opening the connections and the first call.
const LEAD: Duration = Duration::from_millis(20);

/// How long after the end of the schedule calls may still be sent. The remaining calls count as unsent.
const OVERTIME: Duration = Duration::from_secs(5);

/// Most single latencies that a slice keeps.
const SAMPLES_MAX: usize = 100_000;

/// The calls of a schedule that one process sends.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Slice {
    /// Calls per second of the whole schedule.
    pub rate: u32,
    /// Length of the schedule.
    pub duration: Duration,
    /// Position in the repeated list of calls at which the schedule begins.
    pub first: usize,
    /// The slice has every call whose index leaves this remainder when divided by `workers`.
    pub worker: usize,
    /// Number of slices, at least one.
    pub workers: usize,
    /// Whether to return each latency besides the histogram, if the slice has at most 100,000 calls.
    pub keeps_samples: bool,
}

impl Slice {
    /// The whole schedule of a plan.
    pub fn whole(plan: LoadPlan) -> Self {
        Self { rate: plan.rate, duration: plan.open_loop, first: 0, worker: 0, workers: 1, keeps_samples: false }
    }

    /// Number of calls in the slice.
    pub fn count(&self) -> usize {
        let all = (f64::from(self.rate) * self.duration.as_secs_f64()).round() as usize;
        all.saturating_sub(self.worker).div_ceil(self.workers)
    }

    /// Index in the whole schedule of the call at a position of the slice.
    fn index(&self, position: usize) -> usize {
        position * self.workers + self.worker
    }
}

/// The results of the schedule.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct OpenLoopDone {
    /// Time from due to answered, ms.
    pub latency: Round,
    /// Time from due to sent, ms. If the connection became free only after the due time, the lag counts from then.
    pub lag: Round,
    /// Calls in the schedule.
    pub scheduled: usize,
    /// Calls without the expected answer.
    pub errors: u64,
    /// Calls that never got a free connection.
    pub unsent: u64,
    /// Error of the first failed call.
    pub first_error: Option<String>,
    /// For each worker that died: the number of its calls, whose outcome is unknown, and what happened.
    pub lost: Vec<(u64, String)>,
    /// Index and latency of each answered call, if [`Slice::keeps_samples`].
    pub samples: Vec<(usize, Duration)>,
}

impl OpenLoopDone {
    /// Adds the results of other calls of the same schedule.
    pub(super) fn merge(&mut self, part: Self) {
        self.latency.merge(&part.latency);
        self.lag.merge(&part.lag);
        self.scheduled += part.scheduled;
        self.errors += part.errors;
        self.unsent += part.unsent;
        self.first_error = self.first_error.take().or(part.first_error);
        self.lost.extend(part.lost);
        self.samples.extend(part.samples);
    }
}

/// The schedule that all connections share.
struct Schedule {
    calls: Arc<[Call]>,
    start: Instant,
    slice: Slice,
    total: usize,
    /// Position of the next call in the slice.
    next: AtomicUsize,
    /// One permit per call that is due. The semaphore serves waiting connections in order.
    due: Semaphore,
    give_up: Instant,
    over: AtomicBool,
}

impl Schedule {
    fn due_at(&self, position: usize) -> Instant {
        self.start + Duration::from_secs_f64(self.slice.index(position) as f64 / f64::from(self.slice.rate))
    }

    /// Releases calls when they become due; runs on a separate thread. At the end, one more permit per connection wakes
    /// every connection, so that it notices the end.
    fn release(&self, connections: usize) {
        let mut released = 0;
        while released < self.total && !self.over.load(Ordering::Relaxed) {
            let now = Instant::now();
            let mut due = 0;
            while released + due < self.total && self.due_at(released + due) <= now {
                due += 1;
            }
            self.due.add_permits(due);
            released += due;
            let wait = self.due_at(released).saturating_duration_since(Instant::now());
            std::thread::sleep(wait.min(Duration::from_millis(50)));
        }
        self.due.add_permits(connections);
    }
}

/// Ends the releasing thread when the caller is dropped.
struct OverOnDrop(Arc<Schedule>);

impl Drop for OverOnDrop {
    fn drop(&mut self) {
        self.0.over.store(true, Ordering::Relaxed);
    }
}

/// Runs the schedule once.
///
/// # Errors
/// When the connections cannot be opened.
pub async fn run(session: &Session<'_>, plan: LoadPlan, calls: Arc<[Call]>) -> Result<OpenLoopDone> {
    let connections = bulk::connect(&session.cluster.nodes, plan.connections).await?;
    drive(connections, Slice::whole(plan), calls, session.stop).await
}

/// Sends a slice over open connections. Its times count from now.
pub(super) async fn drive(
    connections: Vec<Connection>,
    slice: Slice,
    calls: Arc<[Call]>,
    stop: &CancellationToken,
) -> Result<OpenLoopDone> {
    let start = Instant::now() + LEAD;
    let schedule = Arc::new(Schedule {
        calls,
        start,
        slice,
        total: slice.count(),
        next: AtomicUsize::new(0),
        due: Semaphore::new(0),
        give_up: start + slice.duration + OVERTIME,
        over: AtomicBool::new(false),
    });
    let guard = OverOnDrop(schedule.clone());
    let releaser = {
        let (schedule, connections) = (schedule.clone(), connections.len());
        std::thread::Builder::new()
            .name("load-schedule".into())
            .spawn(move || schedule.release(connections))
            .context("the thread that keeps the schedule")?
    };
    let mut workers = JoinSet::new();
    for connection in connections {
        workers.spawn(work(connection, schedule.clone()));
    }
    let mut done = OpenLoopDone { scheduled: schedule.total, ..Default::default() };
    loop {
        tokio::select! {
            part = workers.join_next() => {
                let Some(part) = part else { break };
                done.merge(part.context("a connection of the load generator ended unexpectedly")?);
            }
            () = stop.cancelled(), if !schedule.over.load(Ordering::Relaxed) => {
                schedule.over.store(true, Ordering::Relaxed);
            }
        }
    }
    drop(guard);
    // The thread has seen the end of the schedule or `over`, so joining it takes at most one of its sleeps.
    let _ = tokio::task::spawn_blocking(move || releaser.join()).await;
    done.unsent = (schedule.total as u64).saturating_sub(done.latency.len() + done.errors);
    Ok(done)
}

async fn work(mut connection: Connection, schedule: Arc<Schedule>) -> OpenLoopDone {
    let mut done = OpenLoopDone::default();
    loop {
        let free_at = Instant::now();
        let Ok(permit) = schedule.due.acquire().await else { return done };
        permit.forget();
        let position = schedule.next.fetch_add(1, Ordering::Relaxed);
        let sent_at = Instant::now();
        if position >= schedule.total || sent_at >= schedule.give_up || schedule.over.load(Ordering::Relaxed) {
            return done;
        }
        let due_at = schedule.due_at(position);
        done.lag.record_duration(sent_at.saturating_duration_since(due_at.max(free_at)));
        let (index, calls) = (schedule.slice.index(position), schedule.calls.len().max(1));
        let Some(call) = schedule.calls.get((schedule.slice.first % calls + index) % calls) else { return done };
        match connection.send(call, CALL_LIMIT).await {
            Ok(_) => {
                let latency = due_at.elapsed();
                done.latency.record_duration(latency);
                if schedule.slice.keeps_samples && schedule.total <= SAMPLES_MAX {
                    done.samples.push((index, latency));
                }
            }
            Err(error) => {
                done.errors += 1;
                done.first_error.get_or_insert_with(|| error.to_string());
            }
        }
    }
}
