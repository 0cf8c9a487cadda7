//! Sends many calls as fast as the answers come, over connections spread evenly over all nodes. Set-up, clean-up and
//! bursts use it. Failed calls are retried, because all of them are idempotent.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tandem_client::nacos::CALL_LIMIT;
use tandem_client::{Api, Call, ClientError, Connection, Instance};
use tandem_targets::Node;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Observation, Session, census};

/// Connections over all nodes for set-up and clean-up.
pub(super) const CONNECTIONS: usize = 24;

/// Open files that the harness needs besides the connections of an experiment.
const OTHER_FILES: u64 = 200;

/// Attempts per call.
const ATTEMPTS: u32 = 3;

/// Pause before a retry, multiplied by the number of attempts so far.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The results of the calls.
#[derive(Debug)]
pub struct BulkDone {
    /// When the first call was sent.
    pub began: Instant,
    /// When the last successful answer arrived.
    pub last_ack: Instant,
    /// Per call: whether it succeeded.
    pub acked: Vec<bool>,
    /// Calls that did not succeed in `ATTEMPTS` attempts.
    pub failed: u64,
    error: Option<String>,
}

impl BulkDone {
    /// Error of the first failed call.
    pub(crate) fn first_error(&self) -> &str {
        self.error.as_deref().unwrap_or("none")
    }
}

/// The call that a function creates for an instance, given the context path.
type CallFor = fn(&str, &Instance) -> Result<Call, ClientError>;

/// The call that a function creates for an item in the protocol of the session.
pub(super) trait Renders<T>: Fn(&Api, &T) -> Result<Call, ClientError> {}
impl<T, F: Fn(&Api, &T) -> Result<Call, ClientError>> Renders<T> for F {}

/// Sends a call for each item.
pub(super) async fn send_for<T>(session: &Session<'_>, call: impl Renders<T>, items: &[T]) -> Result<BulkDone> {
    let calls = items.iter().map(|it| call(session.api(), it)).collect::<Result<Vec<_>, _>>()?;
    send_all(session, calls.into(), CONNECTIONS).await
}

/// Registers all instances.
pub(crate) async fn register(session: &Session<'_>, instances: &[Instance]) -> Result<BulkDone> {
    send_for(session, |api: &Api, it: &Instance| api.register(it, 1), instances).await
}

/// Deregisters all instances.
pub async fn deregister(session: &Session<'_>, instances: &[Instance]) -> Result<BulkDone> {
    send_for(session, Api::deregister, instances).await
}

/// Registers all instances and waits until every node shows them.
///
/// # Errors
/// When a registration fails or a node does not show all instances in time.
pub(crate) async fn place(session: &Session<'_>, instances: &[Instance]) -> Result<()> {
    let (done, count) = (register(session, instances).await?, instances.len());
    ensure!(done.failed == 0, "{} of {count} registrations failed: {}", done.failed, done.first_error());
    let population = census::by_service(instances);
    for client in session.clients {
        let late = census::wait_complete(session, client, &population).await;
        ensure!(late.is_empty(), "{} does not list {} of {} services", client.address(), late.len(), population.len());
    }
    Ok(())
}

/// Removes all instances of an experiment with the HTTP v1 call `remove`, even if it failed. If some remain, every row
/// gets a note.
///
/// # Errors
/// The error of the experiment, or when no connection can be opened.
pub(crate) async fn clean_up(
    session: &Session<'_>,
    remove: CallFor,
    instances: &[Instance],
    rows: Result<Vec<Observation>>,
) -> Result<Vec<Observation>> {
    remove_all(session, |api: &Api, it: &Instance| api.scoped(remove(&api.context, it)?), instances, rows).await
}

/// Like [`clean_up`], for any data and protocol.
pub(super) async fn remove_all<T>(
    session: &Session<'_>,
    remove: impl Renders<T>,
    items: &[T],
    rows: Result<Vec<Observation>>,
) -> Result<Vec<Observation>> {
    let removed = send_for(session, remove, items).await;
    let (mut rows, removed) = (rows?, removed?);
    if removed.failed > 0 {
        let note = format!("{} removals failed afterwards: {}", removed.failed, removed.first_error());
        rows.iter_mut().for_each(|it| it.notes.push(note.clone()));
    }
    Ok(rows)
}

/// Raises the limit of open files of this process as far as it may.
///
/// # Errors
/// A sentence, when the limit does not allow `count` connections.
pub(super) fn allow_connections(count: usize) -> Result<(), String> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // If this fails, the present limit counts.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    match getrlimit(Resource::Nofile).current.filter(|it| count as u64 + OTHER_FILES > *it) {
        Some(limit) => {
            Err(format!("{count} connections exceed the limit of {limit} open files; raise it with ulimit -n"))
        }
        None => Ok(()),
    }
}

/// Opens `count` connections, distributed round-robin over the nodes.
pub(crate) async fn connect(nodes: &[Node], count: usize) -> Result<Vec<Connection>> {
    let mut connections = Vec::with_capacity(count);
    for (number, node) in nodes.iter().cycle().take(count).enumerate() {
        let mut connection = Connection::to(&node.address, &node.access, number / nodes.len())?;
        connection.open().await?;
        connections.push(connection);
    }
    Ok(connections)
}

/// Sends every call once over `connections` connections, in order. Each connection takes the next call when it is free.
///
/// # Errors
/// When a connection cannot be opened. Failed calls are counted, not returned as an error.
pub(crate) async fn send_all(session: &Session<'_>, calls: Arc<[Call]>, connections: usize) -> Result<BulkDone> {
    let next = Arc::new(AtomicUsize::new(0));
    let opened = connect(&session.cluster.nodes, connections.min(calls.len())).await?;
    let began = Instant::now();
    let mut workers = JoinSet::new();
    for connection in opened {
        let worker = Worker { connection, calls: calls.clone(), next: next.clone(), stop: session.stop.clone() };
        workers.spawn(worker.run());
    }
    let mut done = BulkDone { began, last_ack: began, acked: vec![false; calls.len()], failed: 0, error: None };
    while let Some(part) = workers.join_next().await {
        let part = part.map_err(|error| anyhow!("a sender ended unexpectedly: {error}"))?;
        done.last_ack = done.last_ack.max(part.last_ack.unwrap_or(began));
        done.error = done.error.or(part.error);
        for position in part.acked {
            if let Some(it) = done.acked.get_mut(position) {
                *it = true;
            }
        }
    }
    done.failed = done.acked.iter().filter(|it| !**it).count() as u64;
    Ok(done)
}

/// A connection that takes calls from the shared list.
struct Worker {
    connection: Connection,
    calls: Arc<[Call]>,
    next: Arc<AtomicUsize>,
    stop: tokio_util::sync::CancellationToken,
}

/// The results of one connection.
#[derive(Default)]
struct Part {
    acked: Vec<usize>,
    last_ack: Option<Instant>,
    error: Option<String>,
}

impl Worker {
    async fn run(mut self) -> Part {
        let mut part = Part::default();
        // Clean-up must also work after the user asked to stop. So a stop request ends the worker only at its next
        // failure.
        let mut failures_in_a_row = 0;
        loop {
            let position = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(call) = self.calls.get(position).cloned() else { return part };
            match self.attempt(&call).await {
                Ok(()) => {
                    failures_in_a_row = 0;
                    part.last_ack = Some(Instant::now());
                    part.acked.push(position);
                }
                Err(error) => {
                    failures_in_a_row += 1;
                    part.error.get_or_insert(error);
                    if failures_in_a_row >= ATTEMPTS || self.stop.is_cancelled() {
                        return part;
                    }
                }
            }
        }
    }

    async fn attempt(&mut self, call: &Call) -> Result<(), String> {
        let mut attempt = 1;
        loop {
            match self.connection.send(call, CALL_LIMIT).await {
                Ok(_) => return Ok(()),
                Err(error) if attempt == ATTEMPTS => return Err(error.to_string()),
                Err(_) => tokio::time::sleep(RETRY_PAUSE * attempt).await,
            }
            attempt += 1;
        }
    }
}
