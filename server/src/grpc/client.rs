//! A connected client. Its instances, subscriptions and listeners live as long as its connection.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use tandem_common::budget::Asker;
use tandem_common::clock::now_ms;
use tandem_common::java;
use tandem_common::java::jackson::{self, bean};
use tandem_common::limits::truncated;
use tandem_config::key::ConfigKey;
use tandem_naming::model::{Instance, InstanceKey, ServiceId};
use tandem_naming::push::subscribers::{FOR_EVER, Subscriber};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::debug;

use super::instances::Instances;
use super::outbox::{Outbox, Subject};
use super::payload::Received;
use super::turns::Turns;
use crate::http::request::client_address;
use crate::node::Node;

/// Instances of a client that are registered or deregistered at a time.
const AT_ONCE: usize = 16;

/// A client, from the start of its TCP connection.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) node: Arc<Node>,
    instances: Arc<Instances>,
    /// The official `connectionId`: time, address and port.
    pub(super) id: String,
    peer: SocketAddr,
    /// As it shares in the limits of the node.
    pub(super) asker: Asker,
    /// Shared by all clients with this address.
    pub(super) turns: Arc<Turns>,
    /// Messages to the client.
    pub(super) outbox: Arc<Outbox>,
    state: Mutex<State>,
    /// Notified when the set-up has been handled.
    set_up: Notify,
    hung_up: CancellationToken,
}

#[derive(Debug)]
struct State {
    /// What the client says about itself. `None` until it has set up its connection.
    about: Option<Arc<About>>,
    /// Whether the client has opened the stream, which begins with its set-up.
    has_stream: bool,
    last_heard: Instant,
    /// When the client was asked whether it is still there. `None` after its answer.
    asked: Option<Instant>,
    published: HashMap<ServiceId, Vec<InstanceKey>>,
    /// The clusters of each subscription.
    subscriptions: HashMap<ServiceId, String>,
    listeners: HashMap<ConfigKey, AbortOnDropHandle<()>>,
    has_ended: bool,
}

/// What a client says about itself.
#[derive(Debug, Default)]
pub(super) struct About {
    /// Language and version, such as `Nacos-Java-Client:v2.3.2`.
    pub(super) version: String,
    /// The name of its application.
    pub(super) app: String,
    /// Its address, by which configurations are released.
    pub(super) address: String,
}

#[derive(Debug, Default)]
struct Labels {
    app: Option<String>,
}

bean!(Labels = Labels::default(); "AppName" => app);

#[derive(Debug, Default)]
struct Setup {
    version: Option<String>,
    labels: Option<Labels>,
    abilities: Option<IgnoredAny>,
}

bean!(Setup = Setup::default();
    "clientVersion" => version, "labels" => labels, "abilityTable" => abilities);

#[derive(Debug, Default)]
struct Acknowledgement {
    request_id: Option<String>,
}

bean!(Acknowledgement = Acknowledgement::default(); "requestId" => request_id);

impl Client {
    pub(super) fn new(node: Arc<Node>, instances: Arc<Instances>, turns: Arc<Turns>, peer: SocketAddr) -> Arc<Self> {
        let asker = node.asker(peer.ip());
        let outbox = Outbox::new(asker, Arc::clone(&node.budgets.answers), Arc::clone(&node.pushes));
        let state = State {
            about: None,
            has_stream: false,
            last_heard: Instant::now(),
            asked: None,
            published: HashMap::new(),
            subscriptions: HashMap::new(),
            listeners: HashMap::new(),
            has_ended: false,
        };
        Arc::new(Client {
            id: format!("{}_{}_{}", now_ms(), java::host_address(peer.ip()), peer.port()),
            node,
            instances,
            peer,
            asker,
            turns,
            outbox,
            state: Mutex::new(state),
            set_up: Notify::new(),
            hung_up: CancellationToken::new(),
        })
    }

    /// Handles a message on the stream: the set-up, or an acknowledgement.
    pub(super) fn told(&self, received: &Received) {
        self.heard();
        if received.kind != "ConnectionSetupRequest" {
            // Not every client sends an answer that can be read, and it is heard in any case.
            let acknowledged = jackson::read_bytes::<Acknowledgement>(&received.json).unwrap_or_default();
            if let Some(number) = acknowledged.request_id {
                self.outbox.acknowledged(&number);
            }
            return;
        }
        if !self.node.is_ready() {
            self.reset();
            return;
        }
        let setup: Setup = jackson::read_bytes(&received.json).unwrap_or_default();
        let label_bytes = self.node.settings.limits.label_bytes;
        let label = |text: Option<String>| truncated(&text.unwrap_or_default(), label_bytes).to_owned();
        let about = About {
            version: label(setup.version),
            app: label(setup.labels.and_then(|labels| labels.app)),
            address: client_address(self.peer.ip(), &received.client_ip),
        };
        debug!(client = self.id, version = about.version, app = about.app, "a client is connected");
        // The first set-up counts, as at official nodes. Subscriptions are found by its version when they end.
        self.state.lock().about.get_or_insert(Arc::new(about));
        self.set_up.notify_waiters();
        if setup.abilities.is_some() {
            let abilities =
                br#"{"headers":{},"abilityTable":{"supportPersistentInstanceByGrpc":true},"module":"internal"}"#;
            self.outbox.tell("SetupAckRequest", abilities.to_vec());
        }
    }

    /// What the client says about itself. `None` before its set-up.
    pub(super) fn about(&self) -> Option<Arc<About>> {
        self.state.lock().about.clone()
    }

    /// Notes that the client has opened its stream.
    pub(super) fn opened_stream(&self) {
        self.state.lock().has_stream = true;
    }

    /// As [`Client::about`], but waits a moment for a set-up that is under way. Clients without ability negotiation send
    /// requests 100 ms after their set-up, and a busy node may handle a request first.
    pub(super) async fn about_after_set_up(&self) -> Option<Arc<About>> {
        // Created before the check, so that no notification is missed.
        let set_up = self.set_up.notified();
        if self.about().is_none() && self.state.lock().has_stream {
            let _ = timeout(self.node.settings.limits.patience, set_up).await;
        }
        self.about()
    }

    /// Notes that the client is alive.
    pub(super) fn heard(&self) {
        let mut state = self.state.lock();
        (state.last_heard, state.asked) = (Instant::now(), None);
    }

    /// Since when the client says nothing, and since when it was asked for a sign of life.
    pub(super) fn silence(&self) -> (Instant, Option<Instant>) {
        let state = self.state.lock();
        (state.last_heard, state.asked)
    }

    /// Asks the client for a sign of life.
    pub(super) fn detect(&self) {
        const KIND: &str = "ClientDetectionRequest";
        self.state.lock().asked = Some(Instant::now());
        self.outbox.ask(Subject::Connection(KIND), KIND, b",\"module\":\"internal\"", false);
    }

    /// Asks the client to connect to another node.
    pub(super) fn reset(&self) {
        const KIND: &str = "ConnectResetRequest";
        self.outbox.ask(Subject::Connection(KIND), KIND, b",\"module\":\"internal\"", false);
    }

    /// Closes the connection.
    pub(super) fn hang_up(&self) {
        self.hung_up.cancel();
    }

    /// Completes when the connection has to be closed.
    pub(super) async fn hung_up(&self) {
        self.hung_up.cancelled().await;
    }

    /// Replaces the instances of the client in a service. They must be valid.
    pub(super) async fn publish(&self, id: &ServiceId, instances: Vec<Instance>) {
        let keys: Vec<_> = instances.iter().map(Instance::key).collect();
        let replaced: Vec<_> = {
            let mut state = self.state.lock();
            if state.has_ended {
                return;
            }
            for instance in &instances {
                self.instances.hold(&self.id, id, instance);
            }
            let before = match keys.is_empty() {
                true => state.published.remove(id),
                false => state.published.insert(id.clone(), keys.clone()),
            };
            // Given up before the first wait. If the call is cancelled, they expire instead of getting beats for ever.
            let kept: HashSet<InstanceKey> = keys.into_iter().collect();
            let gone = before.into_iter().flatten().filter(|key| !kept.contains(key));
            gone.filter_map(|key| self.instances.let_go(&self.id, id, &key)).map(|it| (id.clone(), it)).collect()
        };
        let register = |instance| async move { self.turns.start(pin!(self.instances.register(id, instance))).await };
        stream::iter(instances).for_each_concurrent(AT_ONCE, register).await;
        self.withdraw(replaced, true).await;
    }

    /// A failed removal is repeated only if the client `is_asking` for it. A client that lost its connection registers at
    /// another node, and a late removal would take its instance away there.
    async fn withdraw(&self, gone: Vec<(ServiceId, Arc<Instance>)>, is_asking: bool) {
        let withdraw = |(id, instance): (ServiceId, Arc<Instance>)| async move {
            let is_done = self.turns.start(pin!(self.instances.withdraw(&id, &instance))).await;
            if is_asking && !is_done {
                self.instances.withdraw_later(id, instance);
            }
        };
        stream::iter(gone).for_each_concurrent(AT_ONCE, withdraw).await;
    }

    /// Subscribes to a service. Returns false if there is no memory left for further subscribers.
    pub(super) fn subscribe(&self, about: &About, id: &ServiceId, clusters: &str) -> bool {
        let mut state = self.state.lock();
        if state.has_ended {
            return true;
        }
        if state.subscriptions.get(id).is_some_and(|known| known != clusters) {
            self.leave(&mut state, about, id);
        }
        let subscriber = Subscriber {
            service: id.clone(),
            clusters: clusters.to_owned(),
            address: self.peer,
            connection: Some(Arc::clone(&self.outbox) as _),
            by_name: false,
            asked_from: self.peer.ip(),
            agent: about.version.clone(),
            app: about.app.clone(),
            last_asked: FOR_EVER,
        };
        let is_subscribed = self.node.subscribers.subscribe(subscriber);
        if is_subscribed {
            state.subscriptions.insert(id.clone(), clusters.to_owned());
        }
        is_subscribed
    }

    /// Ends a subscription.
    pub(super) fn unsubscribe(&self, about: &About, id: &ServiceId) {
        self.leave(&mut self.state.lock(), about, id);
    }

    fn leave(&self, state: &mut State, about: &About, id: &ServiceId) {
        if let Some(clusters) = state.subscriptions.remove(id) {
            self.node.subscribers.unsubscribe(id, &clusters, self.peer, &about.version);
            self.outbox.forget(&Subject::Service(id.clone()));
        }
    }

    /// The clusters of a subscription.
    pub(super) fn subscription(&self, id: &ServiceId) -> Option<String> {
        self.state.lock().subscriptions.get(id).cloned()
    }

    /// Keeps a task that waits for changes of a configuration, in place of an earlier one.
    pub(super) fn listen(&self, key: ConfigKey, listener: AbortOnDropHandle<()>) {
        let mut state = self.state.lock();
        if !state.has_ended {
            state.listeners.insert(key, listener);
        }
    }

    /// Ends the wait for changes of a configuration.
    pub(super) fn ignore(&self, key: &ConfigKey) {
        self.state.lock().listeners.remove(key);
        self.outbox.forget(&Subject::Config(key.clone()));
    }

    /// The connection is closed. Its instances are deregistered, unless the node stops: then the client registers them
    /// at another node, and they must not be missing meanwhile.
    pub(super) async fn end(&self, is_node_stopping: bool) {
        self.outbox.close();
        let published = {
            let mut state = self.state.lock();
            state.has_ended = true;
            state.listeners.clear();
            let about = state.about.clone().unwrap_or_default();
            for id in state.subscriptions.keys().cloned().collect::<Vec<_>>() {
                self.leave(&mut state, &about, &id);
            }
            std::mem::take(&mut state.published)
        };
        if !is_node_stopping {
            let gone = published.into_iter().flat_map(|(id, keys)| keys.into_iter().map(move |key| (id.clone(), key)));
            let gone = gone.filter_map(|(id, key)| self.instances.let_go(&self.id, &id, &key).map(|it| (id, it)));
            self.withdraw(gone.collect(), false).await;
        }
    }
}
