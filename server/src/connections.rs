//! The connections of gRPC clients, as the endpoints for operators see them.

use std::fmt;
use std::net::SocketAddr;

use crate::node::Node;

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

    /// Asks a client to connect again, to this host and HTTP port if one is given. Returns false for an unknown id.
    fn reset(&self, id: &str, to: Option<(&str, u16)>) -> bool;
}

impl Node {
    /// The present connections of gRPC clients.
    pub fn connected(&self) -> Vec<Connection> {
        self.connections.get().map(|connections| connections.all()).unwrap_or_default()
    }
}
