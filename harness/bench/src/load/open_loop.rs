//! Measures latency at a fixed rate. It counts from when a call was due, and the generator's own lag stands beside it.

use std::iter::StepBy;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use tandem_client::load::{Schedule, Sent, send_on_schedule};
use tandem_client::{Call, Connection};
use tandem_results::stats::Round;
use tokio_util::sync::CancellationToken;

use super::LoadPlan;
use crate::{Session, bulk};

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
    pub(crate) fn whole(plan: LoadPlan) -> Self {
        Self { rate: plan.rate, duration: plan.open_loop, first: 0, worker: 0, workers: 1, keeps_samples: false }
    }

    /// Number of calls in the slice.
    pub fn count(&self) -> usize {
        self.indices().len()
    }

    /// The indices of its calls in the whole schedule.
    fn indices(&self) -> StepBy<Range<usize>> {
        let all = (f64::from(self.rate) * self.duration.as_secs_f64()).round() as usize;
        (self.worker..all).step_by(self.workers)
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
    let mut done = OpenLoopDone { scheduled: slice.count(), ..Default::default() };
    let keeps_samples = slice.keeps_samples && done.scheduled <= SAMPLES_MAX;
    let mut record = |sent: Sent| {
        done.lag.record_duration(sent.lag);
        match sent.latency {
            Ok(latency) => {
                done.latency.record_duration(latency);
                done.samples.extend(keeps_samples.then_some((sent.index, latency)));
            }
            Err(error) => {
                done.errors += 1;
                done.first_error.get_or_insert_with(|| error.to_string());
            }
        }
    };
    let schedule = Schedule::begin(calls, slice.first, slice.indices(), slice.rate, slice.duration);
    send_on_schedule(connections, schedule, stop, &mut record).await?;
    done.unsent = (done.scheduled as u64).saturating_sub(done.latency.len() + done.errors);
    Ok(done)
}
