//! The connections of gRPC clients, as the endpoints for operators and members see them.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Weak;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::{Map, Value};
use tandem_cluster::conf_syntax::{self, Entry};
use tandem_common::peers::client::encode;
use tandem_common::peers::transport::PeerError;
use tandem_common::telemetry::metrics::GrpcClients;
use tandem_config::key::ConfigKey;
use tandem_nacos2::balance::{Balancer, LoadMetrics};

use crate::{Node, host_load};

/// The path at which a member says whether it has a connection.
pub const IS_CONNECTED: &str = "/v1/core/cluster/tandem/connection";
/// Timeout for that answer.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);

/// A client that has set up its connection.
#[derive(Debug, Clone)]
pub struct Connection {
    /// The official `connectionId`.
    pub id: String,
    /// The client's end of the connection.
    pub peer: SocketAddr,
    /// The address that the client takes for its own.
    pub address: String,
    /// Language and version of its SDK.
    pub version: String,
    /// The name of its application.
    pub app: String,
    /// Its last message, ms since the epoch.
    pub last_heard_ms: i64,
}

/// All connections of this node.
pub trait Connections: fmt::Debug + Send + Sync {
    /// The present connections, the oldest first.
    fn all(&self) -> Vec<Connection>;

    /// Whether the connection with this id is open.
    fn has(&self, id: &str) -> bool {
        self.all().iter().any(|connection| connection.id == id)
    }

    /// The connections, each with the user whose own password it has logged in with.
    fn logins(&self) -> Vec<(Connection, Option<String>)> {
        self.all().into_iter().map(|connection| (connection, None)).collect()
    }

    /// Asks a client to connect again, to this host and HTTP port if one is given. Returns false for an unknown id.
    fn reset(&self, id: &str, to: Option<(&str, u16)>) -> bool;

    /// How long the oldest list has waited for its client.
    fn longest_wait(&self) -> Duration {
        Duration::ZERO
    }

    /// The clients in figures.
    fn figures(&self) -> GrpcClients {
        GrpcClients::default()
    }

    /// The reports of the clients at an address about these configurations, by the id that each has given itself.
    fn ask_for_metrics<'a>(&'a self, _address: &'a str, _keys: &'a [ConfigKey]) -> BoxFuture<'a, Map<String, Value>> {
        Box::pin(async { Map::new() })
    }
}

impl Node {
    /// The present connections of gRPC clients.
    pub fn connected(&self) -> Vec<Connection> {
        self.connections.get().map(|connections| connections.all()).unwrap_or_default()
    }

    /// Whether this node has the connection with this id.
    pub fn has_connection(&self, id: &str) -> bool {
        self.connections.get().is_some_and(|connections| connections.has(id))
    }

    /// Whether a connection to a member is known to have ended. An empty address stands for this node.
    pub async fn has_connection_ended(&self, member: &str, id: &str) -> bool {
        if member.is_empty() || member == self.members.self_address() {
            return !self.has_connection(id);
        }
        let path = format!("{IS_CONNECTED}?id={}", encode(id));
        match self.distro.client().get(member, &path, MEMBER_TIMEOUT).await {
            Ok(body) => serde_json::from_slice(&body).is_ok_and(|is_connected: bool| !is_connected),
            // A member that has stopped or left serves no client.
            Err(PeerError::Refused | PeerError::NoMember) => true,
            Err(_) => false,
        }
    }

    /// Asks a client to connect again, to this member if one is given.
    pub fn reset_connection(&self, id: &str, to: Option<&Entry>) {
        self.connections.get().map(|all| all.reset(id, to.map(|to| (to.host.as_str(), to.port))));
    }

    /// Asks all clients but `count` to move.
    pub fn shed_connections(&self, count: usize, to: Option<&Entry>) {
        self.connected().iter().skip(count).for_each(|connection| self.reset_connection(&connection.id, to));
    }
}

/// The connections of a node, for the members of a cluster of Nacos 2.x or 3.x.
pub struct Balancing(pub Weak<Node>);

impl Balancer for Balancing {
    fn metrics(&self) -> LoadMetrics {
        let (count, mut metrics) = (self.0.upgrade().map_or(0, |node| node.connected().len()), LoadMetrics::default());
        (metrics.sdk_con_count, metrics.con_count) = (count.to_string(), count.to_string());
        (metrics.load, metrics.cpu) = (host_load::load().to_string(), host_load::cpu().to_string());
        metrics
    }

    fn shed(&self, count: usize, to: Option<&str>) {
        let to = to.and_then(|to| conf_syntax::parse_entry(to).ok());
        self.0.upgrade().inspect(|node| node.shed_connections(count, to.as_ref()));
    }
}
