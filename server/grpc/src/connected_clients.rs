//! The list of all gRPC clients of this node, and the operations on all of them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use serde_json::{Map, Value};
use smol_str::SmolStr;
use tandem_common::telemetry::logs::Seldom;
use tandem_common::telemetry::metrics::GrpcClients;
use tandem_common::{clock, tasks};
use tandem_config::key::ConfigKey;
use tandem_node::Node;
use tandem_node::connections::{Connection, Connections};
use tokio::time::Instant;

use super::client::Client;

/// How often the node checks whether users have changed, or whether it must send its clients away.
const POLL_PERIOD: Duration = Duration::from_secs(1);
/// How often all permissions are reviewed although no user has changed. That finds logouts at other members.
const REVIEW_PERIOD: Duration = Duration::from_secs(30);
/// The maximum number of clients at one address that are asked for their metrics.
const METRICS_CLIENTS_MAX: usize = 100;

/// All connected clients, by connection id.
#[derive(Debug, Default)]
pub(crate) struct ConnectedClients(Mutex<HashMap<SmolStr, ClientEntry>>);

#[derive(Debug)]
struct ClientEntry {
    client: Arc<Client>,
    /// The client cannot miss a deadline before this time.
    next_check: Instant,
}

impl ConnectedClients {
    pub(crate) fn insert(&self, client: &Arc<Client>) {
        self.0.lock().insert(client.id.clone(), ClientEntry { client: Arc::clone(client), next_check: Instant::now() });
    }

    pub(crate) fn remove(&self, client: &Client) {
        self.0.lock().remove(&client.id);
    }

    fn snapshot(&self) -> Vec<Arc<Client>> {
        self.0.lock().values().map(|entry| Arc::clone(&entry.client)).collect()
    }

    /// Returns the clients that may have missed a deadline.
    ///
    /// `earliest_deadline` gets a client and the present time. The client is skipped until the time that it returns.
    pub(crate) fn due_for_check(&self, earliest_deadline: fn(&Client, Instant) -> Instant) -> Vec<Arc<Client>> {
        let now = Instant::now();
        let mut due = Vec::new();
        for entry in self.0.lock().values_mut().filter(|entry| entry.next_check <= now) {
            entry.next_check = earliest_deadline(&entry.client, now);
            if entry.next_check <= now {
                due.push(Arc::clone(&entry.client));
            }
        }
        due
    }

    /// Ends the subscriptions that users may no longer read, and asks all clients to use another node while this one cannot
    /// serve them. Runs until the future is dropped.
    pub(crate) async fn keep_reviewing(&self, node: &Node) {
        let mut reviewed_revision = 0;
        let periodic_review = Seldom::every(REVIEW_PERIOD);
        loop {
            clock::next_tick(POLL_PERIOD).await;
            let revision = node.auth().map_or(0, |auth| auth.revision());
            if revision != reviewed_revision {
                reviewed_revision = revision;
                self.review_all_permissions();
            } else if node.needs_login() && periodic_review.is_due() {
                self.review_all_permissions();
            }
            if node.shedding().is_some() {
                for client in self.snapshot() {
                    client.ask_to_reconnect(None);
                }
            }
        }
    }

    fn review_all_permissions(&self) {
        // With many clients this takes long, so the runtime moves its other tasks to another thread.
        tasks::wait(|| {
            for client in self.snapshot() {
                client.review_permissions();
            }
        });
    }

    /// Returns the connections for configurations that come from an address.
    fn config_clients_at(&self, address: &str) -> Vec<Arc<Client>> {
        let entries = self.0.lock();
        let clients = entries.values().map(|entry| &entry.client);
        let at_address =
            clients.filter(|client| client.info().is_some_and(|info| info.is_for_configs && info.address == address));
        at_address.take(METRICS_CLIENTS_MAX).cloned().collect()
    }
}

impl Connections for ConnectedClients {
    fn all(&self) -> Vec<Connection> {
        let mut all: Vec<_> = self.0.lock().values().filter_map(|entry| entry.client.describe()).collect();
        // An id begins with the time of connecting, so this puts the oldest connection first.
        all.sort_by(|left, right| left.id.cmp(&right.id));
        all
    }

    fn has(&self, id: &str) -> bool {
        self.0.lock().contains_key(id)
    }

    fn logins(&self) -> Vec<(Connection, Option<String>)> {
        self.snapshot()
            .iter()
            .filter_map(|client| Some((client.describe()?, client.user_with_own_password())))
            .collect()
    }

    fn reset(&self, id: &str, to: Option<(&str, u16)>) -> bool {
        let entries = self.0.lock();
        let Some(entry) = entries.get(id) else { return false };
        entry.client.ask_to_reconnect(to);
        true
    }

    fn longest_wait(&self) -> Duration {
        let oldest = self.0.lock().values().filter_map(|entry| entry.client.outbox.oldest_list_queued_at()).min();
        oldest.map(|queued_at| queued_at.elapsed()).unwrap_or_default()
    }

    fn figures(&self) -> GrpcClients {
        let mut totals = GrpcClients::default();
        for entry in self.0.lock().values() {
            entry.client.add_to_metrics(&mut totals);
        }
        totals
    }

    fn ask_for_metrics<'a>(&'a self, address: &'a str, keys: &'a [ConfigKey]) -> BoxFuture<'a, Map<String, Value>> {
        let clients = self.config_clients_at(address);
        Box::pin(async move {
            let reports = join_all(clients.iter().map(|client| client.request_metrics(keys))).await;
            let mut merged = Map::new();
            for report in reports.into_iter().flatten() {
                merged.extend(report);
            }
            merged
        })
    }
}
