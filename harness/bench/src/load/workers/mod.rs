//! Spreads one schedule over several worker processes, and merges their results.
//!
//! 1. Each worker gets the whole schedule, and opens its share of the connections.
//! 2. When all are ready, the harness starts them. Worker `k` of `n` sends the calls `k`, `k + n`, `k + 2n` and so on.
//! 3. Each returns its histograms. Their buckets are the same, so adding them loses nothing.
//!
//! A worker counts due times from its own start, on its own monotonic clock. No timestamp passes between machines. A
//! worker that starts late shifts its slice, but no latency.
//!
//! - `message`: the lines between harness and worker; `serve`: the worker
//! - `fleet`: the same workers as the applications of a fleet

mod fleet;
mod message;
mod serve;

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use futures::future::{join_all, try_join_all};
use message::{GO, LINE_BYTES_MAX, Order, Report};
use rand::RngExt as _;
use serde::Serialize;
use tandem_client::Call;
use tandem_client::text::excerpt;
use tandem_targets::Node;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use super::LoadPlan;
use super::open_loop::{OpenLoopDone, Slice};
use crate::Session;

pub use fleet::FleetWorkers;
pub use serve::serve;

/// Time for a worker to read its order and open its connections.
const READY_LIMIT: Duration = Duration::from_secs(60);

/// Time after the end of the schedule until a silent worker counts as dead. Its last calls take less.
const REPORT_LIMIT: Duration = Duration::from_secs(45);

/// How much of a failed command's error output is read, and for how long.
const COMPLAINT_BYTES_MAX: u64 = 4096;
const COMPLAINT_LIMIT: Duration = Duration::from_secs(1);

/// Runs the schedule of a plan with the workers of the session's cluster. The seed chooses its first call.
pub(super) async fn run(session: &Session<'_>, plan: LoadPlan, calls: &[Call]) -> Result<OpenLoopDone> {
    let schedule =
        Slice { first: session.random("schedule").random_range(0..calls.len().max(1)), ..Slice::whole(plan) };
    let work = async {
        let job = session.cluster.start_workers().await?;
        let done = drive(job.commands()?, &session.cluster.nodes, plan.connections, schedule, calls).await;
        job.remove().await;
        done
    };
    session.stop.run_until_cancelled(work).await.context("the run was interrupted")?
}

/// Runs a whole `schedule` with one worker per command, over `connections` in all. A worker that dies after the start
/// is in [`OpenLoopDone::lost`].
///
/// # Errors
/// When a worker does not get ready. Nothing has been sent then.
pub async fn drive(
    commands: Vec<Command>,
    nodes: &[Node],
    connections: usize,
    schedule: Slice,
    calls: &[Call],
) -> Result<OpenLoopDone> {
    let workers = commands.len();
    ensure!((1..=connections).contains(&workers), "{connections} connections are too few for {workers} workers");
    let access = &nodes.first().context("the cluster has no nodes")?.access;
    let addresses: Vec<String> = nodes.iter().cycle().take(connections).map(|it| it.address.clone()).collect();
    let prepare = async |(worker, command)| {
        let order = Order {
            slice: Slice { worker, workers, ..schedule },
            connections: addresses[worker * connections / workers..(worker + 1) * connections / workers].to_vec(),
            access: access.as_ref().into(),
            calls: calls.iter().map(Into::into).collect(),
        };
        Worker::prepare(command, &order)
            .await
            .with_context(|| format!("worker {worker} of {workers} did not become ready"))
    };
    let mut ready = try_join_all(commands.into_iter().enumerate().map(&prepare)).await?;
    let reports = join_all(ready.iter_mut().map(|it| it.exchange(GO, schedule.duration + REPORT_LIMIT))).await;
    let mut all = OpenLoopDone::default();
    for (worker, report) in reports.into_iter().enumerate() {
        let why = match report {
            Ok(Report::Done(done)) => {
                all.merge(*done);
                continue;
            }
            Ok(_) => "it sent no results".to_owned(),
            Err(error) => format!("{error:#}"),
        };
        let calls = Slice { worker, workers, ..schedule }.count();
        all.scheduled += calls;
        all.lost.push((calls as u64, format!("worker {worker} of {workers} died ({why})")));
    }
    Ok(all)
}

/// The harness' end of a worker. Dropping it ends the worker.
struct Worker {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Worker {
    async fn prepare(mut command: Command, order: &impl Serialize) -> Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().context("cannot start the worker's command")?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).context("its command has no pipes")?;
        let mut worker = Self { child, input, output: BufReader::new(output) };
        let order = serde_json::to_string(order)?;
        ensure!((order.len() as u64) < LINE_BYTES_MAX / 2, "its requests have more than {} bytes", LINE_BYTES_MAX / 2);
        let report = worker.exchange(&order, READY_LIMIT).await?;
        ensure!(matches!(report, Report::Ready), "it sent results before the start");
        Ok(worker)
    }

    /// Sends a line, and reads the report that follows it.
    async fn exchange(&mut self, line: &str, limit: Duration) -> Result<Report> {
        let mut reply = String::new();
        let both = async {
            self.input.write_all(format!("{line}\n").as_bytes()).await?;
            (&mut self.output).take(LINE_BYTES_MAX).read_line(&mut reply).await
        };
        let read = timeout(limit, both).await.map_err(|_| anyhow!("no report within {} s", limit.as_secs()))?;
        if read.is_err() || !reply.ends_with('\n') {
            bail!("it ended without a report{}", self.complaint().await);
        }
        match serde_json::from_str(&reply)
            .context("cannot parse the worker's report; use the same version of tandem in the worker image")?
        {
            Report::Failed(why) => bail!(excerpt(&why)),
            report => Ok(report),
        }
    }

    /// The error output of a worker that has ended, as the end of a sentence.
    async fn complaint(&mut self) -> String {
        let mut said = Vec::new();
        if let Some(errors) = self.child.stderr.take() {
            let _ = timeout(COMPLAINT_LIMIT, errors.take(COMPLAINT_BYTES_MAX).read_to_end(&mut said)).await;
        }
        String::from_utf8_lossy(&said).trim().lines().last().map(|it| format!(": {}", excerpt(it))).unwrap_or_default()
    }
}
