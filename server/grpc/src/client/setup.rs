//! The `ConnectionSetupRequest`, with which a client begins its push stream and describes itself.
//!
//! A client that sends its abilities in that request gets the node's abilities back. That is called *ability negotiation*, and
//! exists from Nacos 2.3 on.

use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use serde::de::IgnoredAny;
use serde_json::json;
use tandem_common::client_address::client_address;
use tandem_common::compat::Behaviour;
use tandem_common::limits::truncated;
use tandem_common::telemetry::logs::Seldom;
use tandem_config::labels::{LABELS_BYTES_MAX, Labels};
use tandem_grpc_wire::payload::Received;
use tandem_java::jackson::{self, bean};
use tandem_node::Node;
use tokio::time::timeout;
use tracing::{debug, warn};

use super::Client;

/// The label with the name of the application.
const APP_NAME_LABEL: &str = "AppName";
/// The prefix of the labels that the application has set itself.
const APP_LABEL_PREFIX: &str = "app_";

static LABELS_WARNING_LIMIT: Seldom = Seldom::every(Duration::from_secs(60));

/// What a client has said about itself in its set-up.
#[derive(Debug, Default)]
pub(crate) struct ClientInfo {
    /// The SDK and its version, such as `Nacos-Java-Client:v2.3.2`.
    pub(crate) version: String,
    /// The name of the application.
    pub(crate) app: String,
    /// The client's address, by which a beta release selects it.
    pub(crate) address: String,
    /// The labels by which a gray release selects the client.
    pub(crate) labels: Labels,
    /// Whether the SDK uses this connection for configurations. SDKs have a separate connection for each module.
    pub(crate) is_for_configs: bool,
}

#[derive(Debug, Default)]
struct SetupRequest {
    version: Option<String>,
    labels: IndexMap<String, String>,
    abilities: Option<IgnoredAny>,
}

bean!(SetupRequest = SetupRequest::default();
    "clientVersion" => version, "labels" => labels, "abilityTable" => abilities);

impl Client {
    pub(super) fn handle_setup(&self, received: &Received) {
        if !self.node.serves_clients() {
            self.ask_to_reconnect(None);
            return;
        }
        let setup: SetupRequest = jackson::read_bytes(&received.json).unwrap_or_default();
        let info = self.info_from(&setup, &received.client_ip);
        debug!(client = %self.id, version = info.version, app = info.app, "a client is connected");
        // Only the first set-up counts, as in Nacos. The version must not change, because it is part of each subscription's key.
        self.state.lock().info.get_or_insert(Arc::new(info));
        self.set_up.notify_waiters();
        if setup.abilities.is_some() {
            self.outbox.push_without_ack("SetupAckRequest", setup_acknowledgement(&self.node));
        }
    }

    fn info_from(&self, setup: &SetupRequest, stated_address: &str) -> ClientInfo {
        let release_labels =
            setup.labels.iter().filter_map(|(key, value)| Some((release_label_name(key)?, value.trim())));
        let (labels, has_all) = Labels::of(release_labels);
        if !has_all && LABELS_WARNING_LIMIT.is_due() {
            warn!(client = %self.id, "a client has more than {LABELS_BYTES_MAX} bytes of labels; the rest is ignored");
        }
        let bytes_max = self.node.settings.limits.label_bytes;
        let version = setup.version.as_deref().unwrap_or_default();
        let app = setup.labels.get(APP_NAME_LABEL).map_or("", String::as_str);
        ClientInfo {
            version: truncated(version, bytes_max).to_owned(),
            app: truncated(app, bytes_max).to_owned(),
            address: client_address(self.peer.ip(), stated_address),
            labels,
            is_for_configs: setup.labels.get("module").is_some_and(|module| module == "config"),
        }
    }

    /// Returns what the client has said about itself, or `None` before its set-up.
    pub(crate) fn info(&self) -> Option<Arc<ClientInfo>> {
        self.state.lock().info.clone()
    }

    /// Records that the client has opened its push stream, so that its set-up is about to arrive.
    pub(crate) fn opened_stream(&self) {
        self.state.lock().has_stream = true;
    }

    /// As [`Client::info`], but waits briefly for a set-up that is about to arrive.
    ///
    /// A client without ability negotiation sends requests 100 ms after its set-up, and a busy node may handle a request first.
    pub(crate) async fn info_after_set_up(&self) -> Option<Arc<ClientInfo>> {
        // This future is created before the check, so that it misses no notification.
        let set_up = self.set_up.notified();
        if self.info().is_none() && self.state.lock().has_stream {
            let _ = timeout(self.node.settings.limits.patience, set_up).await;
        }
        self.info()
    }
}

/// Returns the name by which gray releases refer to a label of the set-up. Returns `None` for the SDK's internal labels.
fn release_label_name(key: &str) -> Option<&str> {
    if key == APP_NAME_LABEL { Some(key) } else { key.strip_prefix(APP_LABEL_PREFIX) }
}

/// Returns the JSON of the `SetupAckRequest`, which lists the abilities of this node.
fn setup_acknowledgement(node: &Node) -> Vec<u8> {
    let mut abilities = vec!["supportPersistentInstanceByGrpc", "fuzzyWatch"];
    if node.replication.has_locks() {
        abilities.push("lock");
    }
    if node.ai_state().is_ok() {
        abilities.extend(["mcp", "agent"]);
        if node.compat().has(Behaviour::LaterCards) {
            abilities.push("agentCardV1");
        }
    }
    let table: IndexMap<_, _> = abilities.into_iter().map(|ability| (ability, true)).collect();
    json!({"headers": {}, "abilityTable": table, "module": "internal"}).to_string().into_bytes()
}
