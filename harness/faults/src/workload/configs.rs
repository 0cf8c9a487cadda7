//! Publishes of configurations. At each node, every publish creates a configuration of its own, so no later one hides its
//! loss. [`edits`](super::edits) changes and removes further ones. Where a run examines refusals, some publishes have a
//! description that no server accepts.
//!
//! | response to a publish | outcome |
//! |---|---|
//! | 200 `true`, or success over gRPC | acknowledged |
//! | none: a timeout, or the connection broke | indefinite |
//! | an error with one of the [`UNCERTAIN`] texts | indefinite |
//! | another 5xx, unless the description is too long or the run is a strict one of Tandem nodes | indefinite |
//! | any other response, or no connection | refused |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tandem_client::{Call, ClientError, NacosClient, Reply};
use tandem_results::history::{ConfigRead, Event, Outcome, Publish, Recorder};
use tandem_results::stats::derived_seed;
use tandem_targets::nemesis::Rows;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use super::ring::Server;

/// Texts by which a Tandem node says that a change may still be committed.
const UNCERTAIN: [&str; 2] = ["it is not known whether the change was committed", "the cluster has no leader"];

/// One of so many publishes at a node has a description of this length.
const REFUSED_EVERY: u32 = 10;
const TOO_LONG: usize = 1_000;

/// Time limit for the removal of the configurations after a run.
const CLEAR_LIMIT: Duration = Duration::from_secs(20);

/// The configurations of a run, with a publisher at every node.
pub(crate) struct Configs {
    /// Time between two publishes at a node.
    pub(crate) pace: Duration,
    pub(crate) servers: Vec<Server>,
    /// Whether the nodes promise that an error without one of the [`UNCERTAIN`] texts has changed nothing.
    pub(crate) errors_are_refusals: bool,
    /// Whether some publishes are invalid on purpose.
    pub(crate) has_invalid_publishes: bool,
    /// Start of every data id.
    pub(crate) tag: String,
    pub(crate) recorder: Arc<Recorder>,
    /// Number of configurations so far.
    pub(crate) count: AtomicU32,
    /// The node that got the last publish of each configuration.
    pub(crate) writers: Mutex<BTreeMap<u32, usize>>,
    /// The node that gets no writes at present.
    pub(crate) spared: Mutex<Option<usize>>,
    pub(crate) seed: u64,
}

impl Configs {
    /// Publishes at every node until `over` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, over: CancellationToken) {
        let random = StdRng::seed_from_u64(derived_seed(self.seed, &["editor"]));
        tokio::join!(join_all(self.servers.iter().map(|server| self.work(server, &over))), self.edit(random, &over));
    }

    /// The number of a new configuration.
    pub(super) fn next(&self) -> u32 {
        self.count.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn spares(&self, node: usize) -> bool {
        *self.spared.lock() == Some(node)
    }

    async fn work(&self, server: &Server, over: &CancellationToken) {
        let mut ticks = interval(self.pace);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for turn in 0_u32.. {
            if over.run_until_cancelled(ticks.tick()).await.is_none() || over.is_cancelled() {
                return;
            }
            if self.spares(server.0) {
                continue;
            }
            let config = self.next();
            let is_invalid = self.has_invalid_publishes && turn % REFUSED_EVERY == 1;
            // A node may serve a refused configuration now, and lose it before the end.
            if self.publish(server, config, format!("value={config}"), is_invalid).await == Outcome::Failed {
                self.record(server, config).await;
            }
        }
    }

    /// Reads every configuration at every node.
    pub(crate) async fn read_all(&self) {
        let count = self.count.load(Ordering::Relaxed);
        let at = async |server| {
            for config in 0..count {
                self.record(server, config).await;
            }
        };
        join_all(self.servers.iter().map(at)).await;
    }

    /// The nodes that have a [part in a difference](parties) of any configuration. Nothing is recorded.
    pub(crate) async fn parties_to_differences(&self) -> BTreeSet<usize> {
        let writers = self.writers.lock().clone();
        let mut nodes = BTreeSet::new();
        for (config, writer) in writers {
            let reads = join_all(self.servers.iter().map(|server| self.read(server, config))).await;
            let contents = Vec::from_iter(reads.into_iter().map(|read| read.map(|read| read.content)));
            nodes.extend(parties(&contents, writer));
        }
        nodes
    }

    /// Records what a database has of every configuration.
    pub(crate) fn record_rows(&self, mut rows: Rows) {
        for config in 0..self.count.load(Ordering::Relaxed) {
            let content = rows.remove(&self.data_id(config));
            self.recorder.add(Event::Row { at: self.recorder.now(), config, content });
        }
    }

    /// Removes the configurations, as far as the first node does so in time.
    pub(crate) async fn clear(&self) {
        let Some((_, client)) = self.servers.first() else { return };
        let all = async {
            for config in 0..self.count.load(Ordering::Relaxed) {
                // A configuration that remains does no harm by itself.
                let _ = send(client, client.api().remove(&self.data_id(config))).await;
            }
        };
        let _ = timeout(CLEAR_LIMIT, all).await;
    }

    /// An empty content removes the configuration.
    pub(super) async fn publish(
        &self,
        (node, client): &Server,
        config: u32,
        content: String,
        is_invalid: bool,
    ) -> Outcome {
        let (api, id, sent) = (client.api(), self.data_id(config), self.recorder.now());
        let call = match (content.as_str(), is_invalid) {
            ("", _) => api.remove(&id),
            (content, false) => api.publish(&id, content),
            (content, true) => api.publish_described(&id, content, &"d".repeat(TOO_LONG)),
        };
        self.writers.lock().insert(config, *node);
        let answer = send(client, call).await;
        let done = self.recorder.now();
        let outcome = outcome(&answer, self.errors_are_refusals || is_invalid);
        let response = match answer {
            Ok(reply) => format!("{} {}", reply.status, String::from_utf8_lossy(&reply.body)),
            Err(ClientError::Refused { status, body, .. }) => format!("{status} {body}"),
            Err(error) => error.to_string(),
        };
        let publish = Publish { config, content, node: *node, sent, done, response, outcome, is_invalid };
        self.recorder.add(Event::Publish(publish));
        outcome
    }

    async fn record(&self, server: &Server, config: u32) {
        if let Some(read) = self.read(server, config).await {
            self.recorder.add(Event::ConfigRead(read));
        }
    }

    /// `None` without an answer.
    pub(super) async fn read(&self, (node, client): &Server, config: u32) -> Option<ConfigRead> {
        let sent = self.recorder.now();
        let content = content(client, &self.data_id(config)).await.ok()?;
        Some(ConfigRead { config, node: *node, is_listener: false, sent, done: self.recorder.now(), content })
    }

    pub(super) fn data_id(&self, config: u32) -> String {
        format!("{}-config-{config}", self.tag)
    }
}

/// The nodes that serve another content than the writer. The writer is then a party too: it may not have told them.
fn parties<T: PartialEq>(contents: &[T], writer: usize) -> BTreeSet<usize> {
    let differing = (0..contents.len()).filter(|node| contents.get(*node) != contents.get(writer));
    differing.flat_map(|node| [node, writer]).collect()
}

/// What a node serves; `None` if it has no such configuration.
async fn content(client: &NacosClient, data_id: &str) -> Result<Option<String>, ClientError> {
    match client.config(data_id).await {
        // A response without a readable content still says that the configuration exists.
        Ok(content) => Ok(Some(content.unwrap_or_default())),
        Err(ClientError::Refused { status: 404, .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

async fn send(client: &NacosClient, call: Result<Call, ClientError>) -> Result<Reply, ClientError> {
    client.send(&call?).await
}

fn outcome(answer: &Result<Reply, ClientError>, errors_are_refusals: bool) -> Outcome {
    match answer {
        Ok(_) => Outcome::Ok,
        Err(ClientError::Refused { body, .. }) if UNCERTAIN.iter().any(|it| body.contains(it)) => Outcome::Indefinite,
        Err(ClientError::Refused { .. }) if errors_are_refusals => Outcome::Failed,
        Err(error) if error.is_indefinite() => Outcome::Indefinite,
        _ => Outcome::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parties_to_a_difference_are_the_writer_and_those_that_serve_something_else() {
        assert_eq!(parties(&["new", "new", "new"], 2), BTreeSet::new());
        assert_eq!(parties(&["new", "old", "new"], 0), BTreeSet::from([0, 1]));
        assert_eq!(parties(&["new", "old", "new"], 2), BTreeSet::from([1, 2]));
        assert_eq!(parties(&["new", "old", "old"], 0), BTreeSet::from([0, 1, 2]));
    }

    #[test]
    fn an_error_of_tandem_is_a_refusal_unless_it_says_that_the_outcome_is_unknown() {
        let (address, target) = (String::new, String::new);
        let ok = |body: &'static str| Ok(Reply { status: 200, body: body.into(), ..Reply::default() });
        let error = |status, body: &str| {
            Err(ClientError::Refused { address: address(), target: target(), status, body: body.to_owned() })
        };
        let late = ClientError::Timeout { address: address(), target: target(), waited: Duration::ZERO };
        let unreached = ClientError::Connect { address: address(), reason: String::new() };
        for (answer, at_tandem, elsewhere) in [
            (ok("true"), Outcome::Ok, Outcome::Ok),
            (error(200, "false"), Outcome::Failed, Outcome::Failed),
            (error(404, ""), Outcome::Failed, Outcome::Failed),
            (error(500, "caused: the change is refused"), Outcome::Failed, Outcome::Indefinite),
            (error(500, "caused: the leader answered something else"), Outcome::Failed, Outcome::Indefinite),
            (error(500, "caused: the cluster has no leader, or no majority"), Outcome::Indefinite, Outcome::Indefinite),
            (Err(late), Outcome::Indefinite, Outcome::Indefinite),
            (Err(unreached), Outcome::Failed, Outcome::Failed),
        ] {
            assert_eq!((outcome(&answer, true), outcome(&answer, false)), (at_tandem, elsewhere), "{answer:?}");
        }
    }
}
