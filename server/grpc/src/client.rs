//! A connected gRPC client. Its ephemeral instances, subscriptions and listeners live as long as its connection.
//!
//! # Layout
//! - `setup`: the `ConnectionSetupRequest`, in which the client describes itself
//! - `subscriptions`: its subscriptions to services, configuration listeners and fuzzy watches
//! - `rights`: ends those when the client's user loses the permission for them
//! - `metrics`: asks the client for its cached configurations

mod metrics;
mod rights;
mod setup;
mod subscriptions;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use smol_str::{SmolStr, format_smolstr};
use tandem_common::budget::Asker;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::metrics::GrpcClients;
use tandem_config::key::ConfigKey;
use tandem_grpc_wire::payload::Received;
use tandem_java as java;
use tandem_java::jackson::{self, bean};
use tandem_naming::model::ServiceId;
use tandem_naming_service::sessions::{Session, SessionEnd};
use tandem_node::Node;
use tandem_node::connections::Connection;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info};

pub(crate) use self::setup::ClientInfo;
use self::subscriptions::{ConfigListener, Subscription};
use super::fair_scheduler::AddressScheduler;
use super::lock_waiters::LockWaiters;
use super::outbox::{Outbox, PushSubject};
use super::watch_patterns::{WatchPattern, WatchPatterns};

/// The longest time that a client usually needs to move to another node. A stopping node keeps its connections for longer.
const RECONNECT_TIME: Duration = Duration::from_millis(1500);

/// The `resultCode` of a client that could not handle a push.
const RESULT_FAILED: i32 = 500;

/// A client, from the start of its TCP connection.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) node: Arc<Node>,
    /// Holds the client's ephemeral instances.
    pub(crate) session: Arc<Session>,
    /// The patterns that all clients of this node watch.
    pub(crate) patterns: Arc<WatchPatterns>,
    /// All clients of this node that wait for locks.
    pub(crate) waiters: Arc<LockWaiters>,
    /// The `connectionId` of Nacos, which consists of the time of connecting, the address and the port.
    pub(crate) id: SmolStr,
    peer: SocketAddr,
    pub(crate) connected: Instant,
    /// The identity under which the client counts against the node's budgets.
    pub(crate) asker: Asker,
    /// All clients with the same address share this scheduler.
    pub(crate) scheduler: Arc<AddressScheduler>,
    /// The pushes to the client.
    pub(crate) outbox: Arc<Outbox>,
    /// Whether the client has ever waited for a lock. If not, the queues of the locks need not be searched for it.
    pub(crate) has_waited_for_lock: AtomicBool,
    /// When the client was last asked to connect to another node.
    reconnect_requested_at: Mutex<Option<Instant>>,
    state: Mutex<ClientState>,
    /// Notified when the client's `ConnectionSetupRequest` has been handled.
    set_up: Notify,
    /// Cancelled when the node wants to close the connection.
    disconnected: CancellationToken,
}

#[derive(Debug)]
struct ClientState {
    /// `None` until the client has set up its connection.
    info: Option<Arc<ClientInfo>>,
    /// Whether the client has opened its push stream, which begins with the set-up.
    has_stream: bool,
    liveness: Liveness,
    subscriptions: HashMap<ServiceId, Subscription>,
    listeners: HashMap<ConfigKey, ConfigListener>,
    /// The task of each fuzzy watch.
    watches: HashMap<WatchPattern, AbortOnDropHandle<()>>,
    login: rights::LoginState,
    pending_metrics: metrics::PendingMetricsRequests,
    /// Whether the connection has ended. A request that is still running must not add anything then.
    has_ended: bool,
}

/// The times that show whether a client is still there.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Liveness {
    /// When the client sent its last message.
    pub(crate) last_heard: Instant,
    /// When the node sent a health check, if the client has sent nothing since.
    pub(crate) health_check_sent: Option<Instant>,
}

impl Liveness {
    fn heard_now() -> Self {
        Liveness { last_heard: Instant::now(), health_check_sent: None }
    }
}

/// The client's response to a push.
#[derive(Debug, Default)]
struct Acknowledgement {
    request_id: Option<String>,
    result_code: i32,
}

bean!(Acknowledgement = Acknowledgement::default(); "requestId" => request_id, "resultCode" => result_code);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConnectResetRequest<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    server_ip: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    server_port: Option<String>,
    module: &'a str,
}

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
            liveness: Liveness::heard_now(),
            subscriptions: HashMap::new(),
            listeners: HashMap::new(),
            watches: HashMap::new(),
            login: rights::LoginState::default(),
            pending_metrics: Vec::new(),
            has_ended: false,
        };
        let id = format_smolstr!("{}_{}_{}", now_ms(), java::host_address(peer.ip()), peer.port());
        let outbox_of_session = Arc::clone(&outbox);
        let session = node.sessions().open(id.clone(), move || outbox_of_session.send_health_check());
        Arc::new(Client {
            session,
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

    /// Handles a message that the client has sent on its push stream: its set-up, or the response to a push.
    pub(crate) fn handle_stream_message(&self, received: &Received) {
        self.heard();
        match received.kind.as_str() {
            "ConnectionSetupRequest" => return self.handle_setup(received),
            "ClientDetectionResponse" => self.session.answered(),
            metrics::RESPONSE => self.handle_metrics_response(&received.json),
            _ => {}
        }
        // Some clients send responses that cannot be parsed. Those still show that the client is alive.
        let acknowledgement = jackson::read_bytes::<Acknowledgement>(&received.json).unwrap_or_default();
        if let Some(request_id) = acknowledgement.request_id {
            let has_failed = received.kind == "ErrorResponse" || acknowledgement.result_code == RESULT_FAILED;
            self.outbox.handle_reply(&request_id, has_failed);
        }
    }

    /// Records that the client has sent a message.
    pub(crate) fn heard(&self) {
        self.session.heard();
        self.state.lock().liveness = Liveness::heard_now();
    }

    pub(crate) fn liveness(&self) -> Liveness {
        self.state.lock().liveness
    }

    pub(crate) fn send_health_check(&self) {
        self.state.lock().liveness.health_check_sent = Some(Instant::now());
        self.outbox.send_health_check();
    }

    /// Asks the client to connect to the node with this host and HTTP port, or to any node that it chooses.
    pub(crate) fn ask_to_reconnect(&self, to: Option<(&str, u16)>) {
        const KIND: &str = "ConnectResetRequest";
        self.session.note_reconnect_requested();
        *self.reconnect_requested_at.lock() = Some(Instant::now());
        self.waiters.wake_all_of(self);
        let request = ConnectResetRequest {
            server_ip: to.map(|(host, _)| host),
            server_port: to.map(|(_, port)| port.to_string()),
            module: "internal",
        };
        self.outbox.push(PushSubject::Connection(KIND), KIND, &request);
    }

    /// Waits until a client that was asked to reconnect has probably done so.
    ///
    /// This delays a response. An SDK repeats a request at its new node if it got no response from the old one.
    pub(crate) async fn wait_for_reconnect(&self) {
        let requested_at = *self.reconnect_requested_at.lock();
        if let Some(requested_at) = requested_at {
            sleep_until(requested_at + RECONNECT_TIME).await;
        }
    }

    /// Describes the connection for operators. Returns `None` before the client's set-up.
    pub(crate) fn describe(&self) -> Option<Connection> {
        let info = self.info()?;
        let idle_ms = i64::try_from(self.liveness().last_heard.elapsed().as_millis()).unwrap_or(0);
        Some(Connection {
            id: self.id.to_string(),
            peer: self.peer,
            address: info.address.clone(),
            version: info.version.clone(),
            app: info.app.clone(),
            last_heard_ms: now_ms() - idle_ms,
        })
    }

    /// Adds this client to the totals of all clients.
    pub(crate) fn add_to_metrics(&self, totals: &mut GrpcClients) {
        let state = self.state.lock();
        totals.connections += usize::from(state.info.is_some());
        totals.listening += usize::from(!state.listeners.is_empty());
        let [services, configs, patterns] = &mut totals.subscriptions;
        *services += state.subscriptions.len();
        *configs += state.listeners.len();
        *patterns += state.watches.len();
        drop(state);
        self.outbox.add_to_metrics(totals);
    }

    /// Closes the connection, and logs why.
    pub(crate) fn disconnect(&self, why: &str) {
        match self.info() {
            Some(info) => info!(client = %self.id, app = info.app, "a client is disconnected: {why}"),
            // Anybody can open a connection without a set-up, and must not be able to fill the log that way.
            None => debug!(client = %self.id, "a connection is closed: {why}"),
        }
        self.disconnected.cancel();
    }

    /// Completes when [`Client::disconnect`] has been called.
    pub(crate) async fn disconnected(&self) {
        self.disconnected.cancelled().await;
    }

    /// Removes everything that the client has registered. Call this after its connection was closed.
    pub(crate) async fn end(&self, is_node_stopping: bool) {
        self.outbox.close();
        self.end_all_subscriptions();
        // A client also moves to another node when this node has refused its request because it cannot serve clients.
        if self.node.shedding().is_some() {
            self.session.note_reconnect_requested();
        }
        self.session.close(if is_node_stopping { SessionEnd::NodeStops } else { SessionEnd::Gone }).await;
    }
}
