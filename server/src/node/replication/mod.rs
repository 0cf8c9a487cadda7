//! How the members of a cluster keep their data alike. A node chooses the kind once, and then asks nothing about it.
//!
//! # Layout
//! - `own`: a cluster that began as Tandem or as Nacos 1.4, and a standalone node
//! - `nacos2`: a cluster of Nacos 2.x or 3.x

mod nacos2;
mod own;

use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;
use tandem_auth::sessions::Logouts;
use tandem_common::compat::Compat;
use tandem_common::settings::auth::Access;
use tandem_config::notices::Messenger;
use tandem_nacos2::Membership;
use tandem_naming::health_check::HealthCheck;
use tandem_persistent::backup::Source;

use super::Node;

/// What a node needs from its kind of cluster. No method has a default, so no kind can forget one.
pub(crate) trait Replication: Debug + Send + Sync {
    /// Opens the data, starts the services of the node, and joins the members.
    fn start<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<()>>;

    /// Starts the removal of instances without heartbeats.
    fn start_expiry(&self, node: &Node);

    /// Gives the health checks their share of the persistent instances.
    fn share_checks(&self, checks: HealthCheck) -> HealthCheck;

    /// Tells members of changed configurations. `None` stands for the HTTP request of Nacos 1.4.
    fn messenger(&self) -> Option<Arc<dyn Messenger>>;

    /// Where all members find the logouts. `None` if each keeps its own.
    fn logouts(&self, node: &Node) -> Option<Arc<dyn Logouts>>;

    /// Applies changed settings of authentication.
    fn reconfigure(&self, access: &Access);

    /// Passes on what others can do while this node still serves.
    fn hand_over<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, ()>;

    /// Sends the last changes, after the last request was served.
    fn resign<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, ()>;

    /// The state of this node's copy of the persistent data. `None` before it is open.
    fn replica(&self, node: &Node) -> Option<ReplicaState>;

    /// The port at which members get each other's clients, in words.
    fn port_for_clients(&self) -> &'static str;

    /// Whether a majority works without this node, while this node lacks their clients. The port that has failed cannot
    /// tell that from a fault that all members share, so the answer must take another way. It is asked every second.
    fn has_majority_elsewhere<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, bool>;

    /// The persistent data, with every write that was acknowledged.
    fn backup<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<Source>>;

    /// Runs an operator's command in the Raft groups. The error is the official message.
    fn maintain<'a>(&'a self, node: &'a Node, command: RaftCommand<'a>) -> BoxFuture<'a, Result<(), String>>;

    /// Fields of the server's state, by which other nodes know the cluster before they join it.
    fn state_fields(&self) -> Vec<(&'static str, String)>;

    /// The way to the gRPC clients of official members, if they have any.
    fn balancing(&self) -> Option<&Membership>;
}

/// The state of a replica. Each text is a sentence for an alarm.
#[derive(Debug, Default)]
pub(crate) struct ReplicaState {
    pub(crate) lacks_leader: bool,
    /// Whether this node leads the Raft group of persistent instances.
    pub(crate) is_leader: bool,
    /// Why it applies no changes.
    pub(crate) trouble: Option<String>,
    pub(crate) unreadable: Option<String>,
    pub(crate) foreign_member: Option<String>,
    pub(crate) other_settings: Option<String>,
    /// Whether the node has stopped in order to start again.
    pub(crate) wants_restart: bool,
}

/// The body of `POST /v1/core/ops/raft`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RaftCommand<'a> {
    /// `None` for all groups.
    pub(crate) group: Option<&'a str>,
    pub(crate) name: &'a str,
    pub(crate) value: &'a str,
}

/// The kind that the settings name.
pub(super) fn of(compat: &Compat) -> Box<dyn Replication> {
    match compat.member_of() {
        Some(version) => Box::new(nacos2::Nacos2Replication::new(version)),
        None => Box::new(own::OwnReplication),
    }
}
