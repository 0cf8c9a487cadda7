//! A connected client. Its instances, subscriptions and listeners live as long as its connection.
//!
//! # Layout
//! - `metrics`: asks for its view of configurations
//! - `rights`: ends its pushes with the permissions of its user

mod metrics;
mod rights;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::IgnoredAny;
use smol_str::{SmolStr, format_smolstr};
use tandem_common::budget::Asker;
use tandem_common::client_address::client_address;
use tandem_common::clock::now_ms;
use tandem_common::compat::Behaviour;
use tandem_common::limits::truncated;
use tandem_common::telemetry::logs::Seldom;
use tandem_config::key::ConfigKey;
use tandem_config::labels::{LABELS_BYTES_MAX, Labels};
use tandem_grpc_wire::payload::Received;
use tandem_java as java;
use tandem_java::jackson::{self, bean};
use tandem_naming::model::ServiceId;
use tandem_naming::push::subscribers::{FOR_EVER, Subscriber};
use tandem_naming_service::sessions::{Ending, Session};
use tandem_node::Node;
use tandem_node::connections::Connection;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info, warn};

use super::fair_scheduler::AddressScheduler;
use super::lock_waiters::LockWaiters;
use super::outbox::{Outbox, PushSubject};
use super::watch_patterns::{WatchPattern, WatchPatterns};

static TOO_MANY_LABELS: Seldom = Seldom::every(Duration::from_secs(60));

/// How long a client usually takes at most to move to another node. A node that stops keeps its connections for longer.
const RECONNECT_TIME: Duration = Duration::from_millis(1500);

/// A client, from the start of its TCP connection.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) node: Arc<Node>,
    /// Its ephemeral instances.
    pub(crate) session: Arc<Session>,
    /// The patterns that the clients of this node watch.
    pub(crate) patterns: Arc<WatchPatterns>,
    /// The clients of this node that wait for locks.
    pub(crate) waiters: Arc<LockWaiters>,
    /// The official `connectionId`: time, address and port.
    pub(crate) id: SmolStr,
    peer: SocketAddr,
    pub(crate) connected: Instant,
    /// As it shares in the limits of the node.
    pub(crate) asker: Asker,
    /// Shared by all clients with this address.
    pub(crate) scheduler: Arc<AddressScheduler>,
    /// Messages to the client.
    pub(crate) outbox: Arc<Outbox>,
    /// Whether it has ever waited for a lock.
    pub(crate) has_waited_for_lock: AtomicBool,
    /// When it was last asked to connect to another node.
    reconnect_requested_at: Mutex<Option<Instant>>,
    state: Mutex<ClientState>,
    /// Notified when the set-up has been handled.
    set_up: Notify,
    disconnected: CancellationToken,
}

#[derive(Debug)]
struct ClientState {
    /// What the client says about itself. `None` until it has set up its connection.
    info: Option<Arc<ClientInfo>>,
    /// Whether the client has opened the stream, which begins with its set-up.
    has_stream: bool,
    last_heard: Instant,
    /// When the client was asked whether it is still there. `None` after its answer.
    asked: Option<Instant>,
    /// The clusters of each subscription, and the task of the push that follows it.
    subscriptions: HashMap<ServiceId, (String, Option<AbortOnDropHandle<()>>)>,
    listeners: HashMap<ConfigKey, ConfigListener>,
    watches: HashMap<WatchPattern, AbortOnDropHandle<()>>,
    rights: rights::LoginState,
    awaited_metrics: metrics::PendingMetricsRequests,
    has_ended: bool,
}

/// The client's interest in one configuration.
#[derive(Debug)]
struct ConfigListener {
    /// The number of its poll.
    poll: u64,
    /// Tells the client of changes.
    _task: AbortOnDropHandle<()>,
}

/// What a client says about itself.
#[derive(Debug, Default)]
pub(crate) struct ClientInfo {
    /// Language and version, such as `Nacos-Java-Client:v2.3.2`.
    pub(crate) version: String,
    /// The name of its application.
    pub(crate) app: String,
    /// Its address, by which configurations are released.
    pub(crate) address: String,
    /// The labels by which they are released.
    pub(crate) labels: Labels,
    /// Whether this is its connection for configurations. SDKs have one for each module.
    pub(crate) is_for_configs: bool,
}

/// The label with the name of the application, and the prefix of those that the application has set.
const APP_NAME: &str = "AppName";
const OF_APP: &str = "app_";

#[derive(Debug, Default)]
struct SetupRequest {
    version: Option<String>,
    labels: IndexMap<String, String>,
    abilities: Option<IgnoredAny>,
}

bean!(SetupRequest = SetupRequest::default();
    "clientVersion" => version, "labels" => labels, "abilityTable" => abilities);

#[derive(Debug, Default)]
struct Acknowledgement {
    request_id: Option<String>,
    result_code: i32,
}

bean!(Acknowledgement = Acknowledgement::default(); "requestId" => request_id, "resultCode" => result_code);

/// The `resultCode` of a client that could not handle a message.
const FAILED: i32 = 500;

impl Client {
    pub(crate) fn new(
        node: Arc<Node>,
        patterns: Arc<WatchPatterns>,
        waiters: Arc<LockWaiters>,
        scheduler: Arc<AddressScheduler>,
        peer: SocketAddr,
    ) -> Arc<Self> {
        let asker = node.asker(peer.ip());
        let outbox = Outbox::new(asker, &node);
        let state = ClientState {
            info: None,
            has_stream: false,
            last_heard: Instant::now(),
            asked: None,
            subscriptions: HashMap::new(),
            listeners: HashMap::new(),
            watches: HashMap::new(),
            rights: rights::LoginState::default(),
            awaited_metrics: Vec::new(),
            has_ended: false,
        };
        let id = format_smolstr!("{}_{}_{}", now_ms(), java::host_address(peer.ip()), peer.port());
        let probed = Arc::clone(&outbox);
        Arc::new(Client {
            session: node.sessions().open(id.clone(), move || probed.probe()),
            id,
            node,
            patterns,
            waiters,
            peer,
            connected: Instant::now(),
            asker,
            scheduler,
            outbox,
            has_waited_for_lock: AtomicBool::new(false),
            reconnect_requested_at: Mutex::default(),
            state: Mutex::new(state),
            set_up: Notify::new(),
            disconnected: CancellationToken::new(),
        })
    }

    /// Handles a message on the stream: the set-up, or an acknowledgement.
    pub(crate) fn told(&self, received: &Received) {
        self.heard();
        if received.kind == "ClientDetectionResponse" {
            self.session.answered();
        } else if received.kind == metrics::RESPONSE {
            self.handle_metrics_response(&received.json);
        }
        if received.kind != "ConnectionSetupRequest" {
            // Not every client sends an answer that can be read, and it is heard in any case.
            let acknowledged = jackson::read_bytes::<Acknowledgement>(&received.json).unwrap_or_default();
            if let Some(number) = acknowledged.request_id {
                self.outbox
                    .handle_reply(&number, received.kind == "ErrorResponse" || acknowledged.result_code == FAILED);
            }
            return;
        }
        if !self.node.serves_clients() {
            self.reset(None);
            return;
        }
        let setup: SetupRequest = jackson::read_bytes(&received.json).unwrap_or_default();
        let label_bytes = self.node.settings.limits.label_bytes;
        let label = |text: Option<String>| truncated(&text.unwrap_or_default(), label_bytes).to_owned();
        let named = setup.labels.iter().filter_map(|(key, value)| {
            Some((key.strip_prefix(OF_APP).or((key == APP_NAME).then_some(key))?, value.trim()))
        });
        let (labels, has_all) = Labels::of(named);
        if !has_all && TOO_MANY_LABELS.is_due() {
            warn!(client = %self.id, "a client has more than {LABELS_BYTES_MAX} bytes of labels; the rest is ignored");
        }
        let info = ClientInfo {
            version: label(setup.version),
            app: label(setup.labels.get(APP_NAME).cloned()),
            labels,
            is_for_configs: setup.labels.get("module").is_some_and(|module| module == "config"),
            address: client_address(self.peer.ip(), &received.client_ip),
        };
        debug!(client = %self.id, version = info.version, app = info.app, "a client is connected");
        // The first set-up counts, as at official nodes. Subscriptions are found by its version when they end.
        self.state.lock().info.get_or_insert(Arc::new(info));
        self.set_up.notify_waiters();
        if setup.abilities.is_some() {
            let of_ai = match self.node.ai_state() {
                Ok(_) if self.node.compat().has(Behaviour::LaterCards) => {
                    r#","mcp":true,"agent":true,"agentCardV1":true"#
                }
                Ok(_) => r#","mcp":true,"agent":true"#,
                Err(_) => "",
            };
            let of_locks = if self.node.replication.has_locks() { r#","lock":true"# } else { "" };
            let table = format!(r#"{{"supportPersistentInstanceByGrpc":true,"fuzzyWatch":true{of_locks}{of_ai}}}"#);
            let acknowledgement = format!(r#"{{"headers":{{}},"abilityTable":{table},"module":"internal"}}"#);
            self.outbox.tell("SetupAckRequest", acknowledgement.into_bytes());
        }
    }

    /// What the client says about itself. `None` before its set-up.
    pub(crate) fn info(&self) -> Option<Arc<ClientInfo>> {
        self.state.lock().info.clone()
    }

    /// Notes that the client has opened its stream.
    pub(crate) fn opened_stream(&self) {
        self.state.lock().has_stream = true;
    }

    /// As [`Client::info`], but waits a moment for a set-up that is under way. Clients without ability negotiation send
    /// requests 100 ms after their set-up, and a busy node may handle a request first.
    pub(crate) async fn info_after_set_up(&self) -> Option<Arc<ClientInfo>> {
        // Created before the check, so that no notification is missed.
        let set_up = self.set_up.notified();
        if self.info().is_none() && self.state.lock().has_stream {
            let _ = timeout(self.node.settings.limits.patience, set_up).await;
        }
        self.info()
    }

    /// Notes that the client is alive.
    pub(crate) fn heard(&self) {
        self.session.heard();
        let mut state = self.state.lock();
        (state.last_heard, state.asked) = (Instant::now(), None);
    }

    /// Since when the client says nothing, and since when it was asked for a sign of life.
    pub(crate) fn silence(&self) -> (Instant, Option<Instant>) {
        let state = self.state.lock();
        (state.last_heard, state.asked)
    }

    /// Asks the client for a sign of life.
    pub(crate) fn detect(&self) {
        self.state.lock().asked = Some(Instant::now());
        self.outbox.probe();
    }

    /// Asks the client to connect to another node, or to the one with this host and HTTP port.
    pub(crate) fn reset(&self, to: Option<(&str, u16)>) {
        #[derive(Serialize)]
        #[serde(rename_all = "camelCase")]
        struct Reset<'a> {
            #[serde(skip_serializing_if = "Option::is_none")]
            server_ip: Option<&'a str>,
            #[serde(skip_serializing_if = "Option::is_none")]
            server_port: Option<String>,
            module: &'a str,
        }
        const KIND: &str = "ConnectResetRequest";
        self.session.send_away();
        *self.reconnect_requested_at.lock() = Some(Instant::now());
        self.waiters.wake_all_of(self);
        let (server_ip, server_port) = to.map(|(host, port)| (host, port.to_string())).unzip();
        self.outbox.request(PushSubject::Connection(KIND), KIND, &Reset { server_ip, server_port, module: "internal" });
    }

    /// Holds a response back while the client moves to another node. An SDK repeats a request there that got no response here.
    pub(crate) async fn wait_for_reconnect(&self) {
        let asked = *self.reconnect_requested_at.lock();
        if let Some(asked) = asked {
            sleep_until(asked + RECONNECT_TIME).await;
        }
    }

    /// The connection as operators see it. `None` before its set-up.
    pub(crate) fn describe(&self) -> Option<Connection> {
        let (info, silence) = (self.info()?, self.silence().0.elapsed());
        Some(Connection {
            id: self.id.to_string(),
            peer: self.peer,
            address: info.address.clone(),
            version: info.version.clone(),
            app: info.app.clone(),
            last_heard_ms: now_ms() - i64::try_from(silence.as_millis()).unwrap_or(0),
        })
    }

    /// Closes the connection, and logs why. Anybody can open one without a set-up, so those get no line by default.
    pub(crate) fn disconnect(&self, why: &str) {
        match self.info() {
            Some(info) => info!(client = %self.id, app = info.app, "a client is disconnected: {why}"),
            None => debug!(client = %self.id, "a connection is closed: {why}"),
        }
        self.disconnected.cancel();
    }

    /// Completes when the connection has to be closed.
    pub(crate) async fn disconnected(&self) {
        self.disconnected.cancelled().await;
    }

    /// Subscribes to a service. Returns false if there is no memory left for further subscribers.
    pub(crate) fn subscribe(&self, info: &ClientInfo, id: &ServiceId, clusters: &str) -> bool {
        let mut state = self.state.lock();
        if state.has_ended {
            return true;
        }
        if state.subscriptions.get(id).is_some_and(|(known, _)| known != clusters) {
            self.leave(&mut state, info, id);
        }
        let subscriber = Subscriber {
            service: id.clone(),
            clusters: clusters.to_owned(),
            address: self.peer,
            connection: Some(Arc::clone(&self.outbox) as _),
            by_name: false,
            asked_from: self.peer.ip(),
            agent: info.version.clone(),
            app: info.app.clone(),
            last_asked: FOR_EVER,
        };
        let is_subscribed = self.node.subscribers.subscribe(subscriber);
        if is_subscribed {
            self.outbox.subscribed(id);
            state.subscriptions.insert(id.clone(), (clusters.to_owned(), None));
        }
        is_subscribed
    }

    /// Ends a subscription.
    pub(crate) fn unsubscribe(&self, info: &ClientInfo, id: &ServiceId) {
        self.leave(&mut self.state.lock(), info, id);
    }

    fn leave(&self, state: &mut ClientState, info: &ClientInfo, id: &ServiceId) {
        if let Some((clusters, _)) = state.subscriptions.remove(id) {
            self.node.subscribers.unsubscribe(id, &clusters, self.peer, &info.version);
            self.outbox.forget(&PushSubject::Service(id.clone()));
        }
    }

    /// The clusters of a subscription.
    pub(crate) fn subscription(&self, id: &ServiceId) -> Option<String> {
        self.state.lock().subscriptions.get(id).map(|(clusters, _)| clusters.clone())
    }

    /// Keeps the task of the push that follows a subscription, as long as the subscription lasts.
    pub(crate) fn follow(&self, id: &ServiceId, push: Option<AbortOnDropHandle<()>>) {
        if let Some((_, following)) = self.state.lock().subscriptions.get_mut(id) {
            *following = push;
        }
    }

    /// Keeps a task that waits for changes of a configuration, in place of an earlier one.
    pub(crate) fn listen(&self, key: ConfigKey, poll: u64, task: AbortOnDropHandle<()>) {
        let mut state = self.state.lock();
        if !state.has_ended {
            state.listeners.insert(key, ConfigListener { poll, _task: task });
        }
    }

    /// The number of the poll by which the client listens to a configuration.
    pub(crate) fn listener_poll_id(&self, key: &ConfigKey) -> Option<u64> {
        self.state.lock().listeners.get(key).map(|listener| listener.poll)
    }

    /// Adds this client to the figures of all, once it is set up.
    pub(crate) fn add_to_metrics(&self, figures: &mut tandem_common::telemetry::metrics::GrpcClients) {
        let state = self.state.lock();
        let own = [state.subscriptions.len(), state.listeners.len(), state.watches.len()];
        figures.connections += usize::from(state.info.is_some());
        figures.listening += usize::from(!state.listeners.is_empty());
        drop(state);
        figures.subscriptions.iter_mut().zip(own).for_each(|(all, own)| *all += own);
        let (lists, notices) = self.outbox.backlog();
        figures.waiting_lists += lists;
        figures.waiting_notices += notices;
    }

    /// Ends the wait for changes of a configuration.
    pub(crate) fn ignore(&self, key: &ConfigKey) {
        self.state.lock().listeners.remove(key);
        self.outbox.forget(&PushSubject::Config(key.clone()));
    }

    /// Keeps a task that tells the client of the names that match a pattern, in place of an earlier one. `None` ends it.
    pub(crate) fn watch(&self, pattern: WatchPattern, watcher: Option<AbortOnDropHandle<()>>) {
        let mut state = self.state.lock();
        match watcher.filter(|_| !state.has_ended) {
            Some(watcher) => state.watches.insert(pattern, watcher),
            None => state.watches.remove(&pattern),
        };
    }

    /// The number of patterns that the client watches besides this one.
    pub(crate) fn count_other_watches(&self, pattern: &WatchPattern) -> usize {
        self.state.lock().watches.keys().filter(|known| *known != pattern).count()
    }

    /// Ends everything that the client has, after its connection was closed.
    pub(crate) async fn end(&self, is_node_stopping: bool) {
        self.outbox.close();
        {
            let mut state = self.state.lock();
            state.has_ended = true;
            state.listeners.clear();
            state.watches.clear();
            let info = state.info.clone().unwrap_or_default();
            for id in state.subscriptions.keys().cloned().collect::<Vec<_>>() {
                self.leave(&mut state, &info, &id);
            }
        }
        // A client also moves when a node that sheds has refused its request.
        if self.node.shedding().is_some() {
            self.session.send_away();
        }
        self.session.close(if is_node_stopping { Ending::NodeStops } else { Ending::Gone }).await;
    }
}
