//! Reads all services of a node repeatedly, and records the answers.
//!
//! The observer reads `GET /instance/statuses` of one service after the other. The asked node always answers this
//! request from its own registry, without forwarding it and without protection thresholds. An instance takes 22 bytes,
//! where a list has 400 (`compat/spec/health-and-push.md` §3). A thousand instances are 22 kB per look at a whole node,
//! so the observer costs a node less than the heartbeats of the same instances.
//!
//! gRPC has no such request. Over gRPC the observer reads the list, so that the checks judge what gRPC clients get,
//! unless the population is too large for that.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tandem_client::{ClientError, NacosClient};
use tandem_results::history::{Event, Look, Recorder, Us};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Population;

/// Pause after a read without an answer. Frequent queries would slow down a node that is starting.
const PAUSE_AWAY: Duration = Duration::from_millis(50);

/// Numbers of the instances of a service, ascending, and whether each counts as healthy.
pub(crate) type Shown = Vec<(u32, bool)>;

/// The observer of one node.
#[derive(Debug)]
pub(crate) struct Observer {
    pub(crate) node: usize,
    pub(crate) client: Arc<NacosClient>,
    pub(crate) population: Population,
    pub(crate) recorder: Arc<Recorder>,
    /// Pause between two reads.
    pub(crate) pace: Duration,
    /// Whether it reads lists in place of statuses.
    reads_lists: bool,
    /// Time of sending of the latest answered read, plus one; 0 before the first answer.
    pub(crate) answered: AtomicU64,
    /// Latest content of each service: numbers of the instances, and whether they are healthy.
    pub(crate) latest: Mutex<Vec<Option<Shown>>>,
}

impl Observer {
    /// Creates an observer of the node at position `node`.
    pub(crate) fn new(
        (node, client): (usize, Arc<NacosClient>),
        population: Population,
        recorder: Arc<Recorder>,
        pace: Duration,
        reads_lists: bool,
    ) -> Self {
        let latest = Mutex::new(vec![None; population.services() as usize]);
        Self { node, client, population, recorder, pace, reads_lists, answered: AtomicU64::new(0), latest }
    }

    /// Reads the node until `over` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, over: CancellationToken) {
        let mut next = Instant::now();
        for service in (0..self.population.services()).cycle() {
            tokio::select! {
                () = sleep_until(next) => {}
                () = over.cancelled() => return,
            }
            let asked = Instant::now();
            let answered = self.look(service).await;
            // Missed reads are skipped.
            next = asked + if answered { self.pace } else { self.pace.max(PAUSE_AWAY) };
        }
    }

    /// Whether a read that was sent after `since` was answered.
    pub(crate) fn has_answered_since(&self, since: Us) -> bool {
        self.answered.load(Ordering::Relaxed) > since
    }

    async fn look(&self, service: u32) -> bool {
        let name = self.population.service_name(service);
        let sent = self.recorder.now();
        let shown = match self.read(name).await {
            Ok(shown) => Some(shown),
            // A node without instances of the service reports it as not found, which is a valid answer.
            Err(ClientError::Refused { body, .. }) if body.contains("not found") => Some(Vec::new()),
            Err(_) => None,
        };
        let done = self.recorder.now();
        let present = shown.as_ref().map(|all| all.iter().map(|it| it.0).collect::<Vec<_>>());
        let unhealthy = shown.iter().flatten().filter(|it| !it.1).map(|it| it.0).collect();
        let answered = shown.is_some();
        if answered {
            self.answered.store(sent + 1, Ordering::Relaxed);
            if let Some(latest) = self.latest.lock().get_mut(service as usize) {
                *latest = shown;
            }
        }
        self.recorder.add(Event::Look(Look { node: self.node, service, sent, done, present, unhealthy }));
        answered
    }

    /// Numbers and health of the instances, ascending.
    async fn read(&self, service: &str) -> Result<Shown, ClientError> {
        let mut all: Shown = if self.reads_lists {
            let hosts = self.client.list(service).await?.hosts;
            hosts.iter().filter_map(|it| Some((self.population.read_address(&it.ip, it.port)?, it.healthy))).collect()
        } else {
            self.client.statuses(service).await?.ips.iter().filter_map(|it| self.population.read_status(it)).collect()
        };
        all.sort_unstable();
        all.dedup_by_key(|it| it.0);
        Ok(all)
    }
}
