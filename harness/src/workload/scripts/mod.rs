//! Instances that follow a script: a list of operations that is fixed before anything is sent. They write an
//! [`UpdateHistory`], from which benchmarks derive their results.
//!
//! - `action`: what an operation can do, in each protocol; [`random`]: scripts of random operations
//! - `watch`: observers that record what the nodes show
//!
//! A script ends at its first failure, because the later operations assume that the earlier ones were applied.

mod action;
pub(crate) mod random;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, pending};
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

pub(crate) use self::action::{Action, Subject};
use self::watch::Latest;
pub(crate) use self::watch::{Source, Watch, listed_by_grpc, shows};
use super::replicas::differ::Wanted;
use crate::client::NacosClient;
use crate::history::updates::{SentRequest, Update, UpdateHistory};
use crate::history::{Outcome, Us};

/// Concurrent requests. Official nodes on two cores would only queue more.
const AT_ONCE: usize = 12;

/// Attempts per request, each at another node, as official clients make them.
const ATTEMPTS: usize = 3;

/// Pause before a retry, multiplied by the number of attempts so far. An official node applies a write to its registry
/// some milliseconds after the acknowledgement, and a change that depends on the write must wait that long.
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// All operations of an instance.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Script {
    pub(crate) subject: Subject,
    pub(crate) operations: Vec<Operation>,
}

/// A change of one instance. Without actions, it only waits.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Operation {
    /// Earliest time, since the start.
    pub(crate) due: Duration,
    pub(crate) actions: Vec<Action>,
    /// The node for each attempt of a request.
    pub(crate) nodes: Vec<usize>,
    /// Whether the script goes on after a failure, as after a lost heartbeat.
    pub(crate) may_fail: bool,
    /// The state of the instance once all effects have occurred; `None` when it is gone.
    pub(crate) after: Option<Wanted>,
    /// The observers that must show that state before the script goes on.
    pub(crate) awaited: Option<Awaited>,
    /// The name of the change, if it is measured.
    pub(crate) change: Option<&'static str>,
}

/// The observers that a script waits for.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Awaited {
    pub(crate) nodes: std::ops::Range<usize>,
    /// Whether subscribers count as well as readers.
    pub(crate) has_pushes: bool,
    pub(crate) limit: Duration,
}

/// The nodes for the attempts of a request that begins at `first`, among `count` nodes.
pub(crate) fn with_failover(first: usize, count: usize) -> Vec<usize> {
    (first..first + ATTEMPTS).map(|node| node % count.max(1)).collect()
}

/// Runs all scripts at the same time, until they end or `stop` is cancelled. Returns their history and its start.
pub(crate) async fn play(
    clients: &[Arc<NacosClient>],
    scripts: &[Script],
    watches: &[Watch],
    stop: &CancellationToken,
) -> (UpdateHistory, Instant) {
    let player = Player {
        clients,
        scripts,
        stop,
        began: Instant::now(),
        places: Semaphore::new(AT_ONCE),
        history: Mutex::default(),
        latest: Latest::default(),
    };
    let watching = async {
        join_all(watches.iter().map(|watch| player.watch(watch))).await;
        pending::<()>().await;
    };
    let following = scripts.iter().enumerate().map(async |(number, script)| {
        if let Err(failure) = player.follow(number, script).await {
            player.history.lock().failures.push((number, failure));
        }
    });
    tokio::select! {
        () = watching => {}
        _ = join_all(following) => {}
    }
    (player.history.into_inner(), player.began)
}

/// The locks are never held over an await.
struct Player<'a> {
    clients: &'a [Arc<NacosClient>],
    scripts: &'a [Script],
    stop: &'a CancellationToken,
    began: Instant,
    places: Semaphore,
    history: Mutex<UpdateHistory>,
    latest: Latest,
}

/// The task that accepts connections at a checked port.
type OpenPort = Option<AbortOnDropHandle<()>>;

impl Player<'_> {
    fn now(&self) -> Us {
        self.began.elapsed().as_micros() as Us
    }

    async fn follow(&self, script: usize, Script { subject, operations }: &Script) -> Result<(), String> {
        let mut port = None;
        for (position, operation) in operations.iter().enumerate() {
            self.stop.run_until_cancelled(sleep_until(self.began + operation.due)).await;
            if self.stop.is_cancelled() {
                break;
            }
            if !operation.actions.is_empty() {
                let mut update =
                    Update { script, operation: position, sent: 0, done: 0, retries: 0, outcome: Outcome::Ok };
                let result = self.operate(subject, operation, &mut update, &mut port).await;
                self.history.lock().updates.push(update);
                if !operation.may_fail {
                    result?;
                }
            }
            if let Some(awaited) = &operation.awaited {
                let waiting = self.latest.until_shown(script, awaited, operation.after.as_ref());
                let shown = self.stop.run_until_cancelled(waiting).await.unwrap_or(Ok(()));
                shown.map_err(|problem| format!("{}: {problem}", subject.service))?;
            }
        }
        Ok(())
    }

    /// Does the actions of an operation until one fails.
    async fn operate(
        &self,
        subject: &Subject,
        operation: &Operation,
        update: &mut Update,
        port: &mut OpenPort,
    ) -> Result<(), String> {
        let mut has_acted = false;
        for action in &operation.actions {
            update.sent = self.now();
            let result = match action {
                Action::Pause(time) => {
                    self.stop.run_until_cancelled(sleep(*time)).await;
                    continue;
                }
                Action::OpenPort | Action::ClosePort => {
                    let switched = switch_port(subject, port, *action == Action::OpenPort).await;
                    switched.map_err(|error| (Outcome::Failed, error.to_string()))
                }
                _ => self.request(subject, action, &operation.nodes, update).await,
            };
            update.done = self.now();
            if let Err((outcome, problem)) = result {
                update.outcome = if has_acted { Outcome::Indefinite } else { outcome };
                return Err(format!("{} of {}: {problem}", action.name(), subject.service));
            }
            has_acted = true;
        }
        Ok(())
    }

    /// Sends a request to one node after the other, until one acknowledges it.
    async fn request(
        &self,
        subject: &Subject,
        action: &Action,
        nodes: &[usize],
        update: &mut Update,
    ) -> Result<(), (Outcome, String)> {
        let mut failure = (Outcome::Failed, "there is no such node".to_owned());
        for (attempt, client) in (0..).zip(nodes.iter().filter_map(|node| self.clients.get(*node))) {
            if attempt > 0 {
                update.retries += 1;
                sleep(RETRY_PAUSE * attempt).await;
            }
            let _place = self.places.acquire().await;
            update.sent = self.now();
            let answer = action.send(client, subject).await;
            let status = answer.status.map_or_else(|| "no answer".to_owned(), |status| status.to_string());
            let worst = if failure.0 == Outcome::Indefinite { failure.0 } else { answer.outcome };
            failure = (worst, format!("{status}: {}", answer.text));
            self.history.lock().requests.push(SentRequest {
                operation: update.operation,
                sent_ms: update.sent as f64 / 1000.0,
                answered_ms: self.now() as f64 / 1000.0,
                node: client.address().to_owned(),
                action: action.name(),
                namespace: subject.service.namespace.clone(),
                service: subject.service.name.clone(),
                instance: subject.instance.to_string(),
                request: answer.request,
                outcome: answer.outcome,
                status: answer.status,
                answer: answer.text,
            });
            if answer.outcome == Outcome::Ok {
                return Ok(());
            }
        }
        Err(failure)
    }
}

/// Closes the port of an instance, and opens it again if it `is_open`.
async fn switch_port(subject: &Subject, port: &mut OpenPort, is_open: bool) -> std::io::Result<()> {
    if let Some(accepting) = port.take() {
        accepting.abort();
        let _ = accepting.await;
    }
    if is_open {
        let listener = TcpListener::bind(format!("{}:{}", subject.instance.ip, subject.instance.port)).await?;
        *port = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            // A checker keeps its connection until its next check.
            let mut _held = None;
            while let Ok((stream, _)) = listener.accept().await {
                _held = Some(stream);
            }
        })));
    }
    Ok(())
}
