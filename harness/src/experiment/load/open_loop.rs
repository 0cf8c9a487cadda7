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
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::LoadPlan;
use crate::client::nacos::CALL_LIMIT;
use crate::client::{Call, Connection};
use crate::experiment::{Session, bulk};
use crate::results::stats::Round;

/// Time between opening the connections and the first call.
const LEAD: Duration = Duration::from_millis(20);

/// How long after the end of the schedule calls may still be sent. The remaining calls count as unsent.
const OVERTIME: Duration = Duration::from_secs(5);

/// The results of the schedule.
#[derive(Debug, Default)]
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
}

/// The schedule that all connections share.
struct Schedule {
    calls: Arc<[Call]>,
    start: Instant,
    rate: f64,
    total: usize,
    /// Index of the next call.
    next: AtomicUsize,
    /// One permit per call that is due. The semaphore serves waiting connections in order.
    due: Semaphore,
    give_up: Instant,
    over: AtomicBool,
}

impl Schedule {
    fn due_at(&self, index: usize) -> Instant {
        self.start + Duration::from_secs_f64(index as f64 / self.rate)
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
    let start = Instant::now() + LEAD;
    let schedule = Arc::new(Schedule {
        calls,
        start,
        rate: f64::from(plan.rate),
        total: (f64::from(plan.rate) * plan.open_loop.as_secs_f64()).round() as usize,
        next: AtomicUsize::new(0),
        due: Semaphore::new(0),
        give_up: start + plan.open_loop + OVERTIME,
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
                let part = part.context("a connection of the load generator ended unexpectedly")?;
                done.latency.merge(&part.latency);
                done.lag.merge(&part.lag);
                done.errors += part.errors;
                done.first_error = done.first_error.or(part.first_error);
            }
            () = session.stop.cancelled(), if !schedule.over.load(Ordering::Relaxed) => {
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
        let index = schedule.next.fetch_add(1, Ordering::Relaxed);
        let sent_at = Instant::now();
        if index >= schedule.total || sent_at >= schedule.give_up || schedule.over.load(Ordering::Relaxed) {
            return done;
        }
        let due_at = schedule.due_at(index);
        done.lag.record_duration(sent_at.saturating_duration_since(due_at.max(free_at)));
        let Some(call) = schedule.calls.get(index % schedule.calls.len().max(1)) else { return done };
        match connection.send(call, CALL_LIMIT).await {
            Ok(_) => done.latency.record_duration(due_at.elapsed()),
            Err(error) => {
                done.errors += 1;
                done.first_error.get_or_insert_with(|| error.to_string());
            }
        }
    }
}
