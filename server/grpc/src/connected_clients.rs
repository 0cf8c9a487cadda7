//! Finds clients that are gone although their connection looks open, repeats what they did not acknowledge, and sends
//! them postponed lists.
//!
//! | a client that | is |
//! |---|---|
//! | says nothing for 20 s | asked for a sign of life |
//! | says nothing for 5 s more | dropped |
//! | has not read a push within 5 s, while the lists of others wait for memory | dropped |
//! | does not set up its connection within the idle time of connections | dropped |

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
use tracing::warn;

use super::client::Client;
use super::outbox::ACK_TIMEOUT;
use super::requests;

/// Time between two looks at a client whose deadline is near.
const PERIOD: Duration = Duration::from_secs(1);
/// Time between two reviews of all rights without a change of users. A logout at another member is no such change.
const REVIEW_PERIOD: Duration = Duration::from_secs(30);

/// Maximum number of clients at one address that are asked for their metrics.
const ASKED_MAX: usize = 100;

static LACKS_ROOM: Seldom = Seldom::every(Duration::from_secs(10));

/// All connected clients, by id.
#[derive(Debug, Default)]
pub(crate) struct ConnectedClients(Mutex<HashMap<SmolStr, ClientEntry>>);

#[derive(Debug)]
struct ClientEntry {
    client: Arc<Client>,
    next_check: Instant,
}

impl ConnectedClients {
    pub(crate) fn insert(&self, client: &Arc<Client>) {
        self.0.lock().insert(client.id.clone(), ClientEntry { client: Arc::clone(client), next_check: Instant::now() });
    }

    pub(crate) fn remove(&self, client: &Client) {
        self.0.lock().remove(&client.id);
    }

    /// Looks at the clients whose deadlines may have passed, for ever.
    pub(crate) async fn watch(&self) {
        loop {
            clock::next_tick(PERIOD).await;
            let due = self.due();
            for client in &due {
                look(client);
                tokio::task::coop::consume_budget().await;
            }
            if due.iter().any(|client| client.outbox.waits_for_memory()) {
                make_room(&due);
            }
        }
    }

    /// For ever: ends pushes with the permissions of their users, and sends all clients away while the node is behind.
    pub(crate) async fn follow(&self, node: &Node) {
        let (mut reviewed, regular) = (0, Seldom::every(REVIEW_PERIOD));
        loop {
            clock::next_tick(PERIOD).await;
            let all = || self.0.lock().values().map(|watched| Arc::clone(&watched.client)).collect::<Vec<_>>();
            let revision = node.auth().map_or(0, |auth| auth.revision());
            if std::mem::replace(&mut reviewed, revision) != revision || node.needs_login() && regular.is_due() {
                tasks::wait(|| all().iter().for_each(|client| client.review_permissions()));
            }
            if node.shedding().is_some() {
                all().iter().for_each(|client| client.reset(None));
            }
        }
    }

    fn due(&self) -> Vec<Arc<Client>> {
        let (now, mut due) = (Instant::now(), Vec::new());
        for watched in self.0.lock().values_mut().filter(|watched| watched.next_check <= now) {
            watched.next_check = earliest_deadline(&watched.client, now);
            if watched.next_check <= now {
                due.push(Arc::clone(&watched.client));
            }
        }
        due
    }
}

impl Connections for ConnectedClients {
    fn all(&self) -> Vec<Connection> {
        let mut all: Vec<_> = self.0.lock().values().filter_map(|watched| watched.client.describe()).collect();
        all.sort_by(|one, other| one.id.cmp(&other.id));
        all
    }

    fn has(&self, id: &str) -> bool {
        self.0.lock().contains_key(id)
    }

    fn logins(&self) -> Vec<(Connection, Option<String>)> {
        let clients: Vec<_> = self.0.lock().values().map(|watched| Arc::clone(&watched.client)).collect();
        clients.iter().filter_map(|client| Some((client.describe()?, client.user_with_own_password()))).collect()
    }

    fn reset(&self, id: &str, to: Option<(&str, u16)>) -> bool {
        self.0.lock().get(id).map(|watched| watched.client.reset(to)).is_some()
    }

    fn longest_wait(&self) -> Duration {
        let oldest = self.0.lock().values().filter_map(|watched| watched.client.outbox.oldest_list_queued_at()).min();
        oldest.map(|since| since.elapsed()).unwrap_or_default()
    }

    fn figures(&self) -> GrpcClients {
        let mut figures = GrpcClients::default();
        self.0.lock().values().for_each(|watched| watched.client.add_to_metrics(&mut figures));
        figures
    }

    fn ask_for_metrics<'a>(&'a self, address: &'a str, keys: &'a [ConfigKey]) -> BoxFuture<'a, Map<String, Value>> {
        let is_asked =
            |client: &&Arc<Client>| client.info().is_some_and(|it| it.is_for_configs && it.address == address);
        let asked: Vec<_> =
            self.0.lock().values().map(|it| &it.client).filter(is_asked).take(ASKED_MAX).cloned().collect();
        Box::pin(async move {
            join_all(asked.iter().map(|it| it.metrics(keys))).await.into_iter().flatten().flatten().collect()
        })
    }
}

/// The time before which the client cannot become overdue, even if it gets a message right now.
fn earliest_deadline(client: &Client, now: Instant) -> Instant {
    if client.info().is_none() || client.outbox.has_pending_work() {
        return now;
    }
    let (last_heard, _) = client.silence();
    (last_heard + client.node.settings.limits.silence).min(now + ACK_TIMEOUT)
}

/// Drops the clients whose unread pushes hold the memory that others wait for. They reconnect and subscribe again.
fn make_room(clients: &[Arc<Client>]) {
    let stalled = clients.iter().filter(|client| client.outbox.is_stalled());
    let dropped = stalled
        .map(|client| client.disconnect("it does not read its pushes, and other clients are waiting for that memory"))
        .count();
    if LACKS_ROOM.is_due() {
        warn!(dropped, "pushes are waiting for memory; subscribers that have stopped reading are disconnected");
    }
}

fn look(client: &Arc<Client>) {
    requests::resume(client);
    for subject in client.outbox.take_overdue() {
        requests::repeat(client, subject);
    }
    let limits = &client.node.settings.limits;
    let (last_heard, asked) = client.silence();
    if client.info().is_none() {
        if last_heard.elapsed() >= limits.idle {
            client.disconnect("it has not set up its connection");
        }
        return;
    }
    match asked {
        Some(asked) if asked.elapsed() >= limits.sign_of_life => {
            client.disconnect("it does not respond to health checks")
        }
        None if last_heard.elapsed() >= limits.silence => client.detect(),
        _ => {}
    }
}
