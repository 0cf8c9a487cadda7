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
use tandem_common::compat::Compat;
use tandem_config::notices::Messenger;
use tandem_nacos2::Membership;
use tandem_naming::error::NamingError;
use tandem_naming::health_check::HealthCheck;
use tandem_persistent::backup::Source;
use tandem_persistent::locks::{LockOperation, LockTable};
use tandem_persistent::member::RaftHost;
use tandem_settings::auth::Access;

use super::Node;

type LockOutcome<'a> = BoxFuture<'a, Result<Option<u32>, NamingError>>;

fn still_starting() -> NamingError {
    NamingError::Nacos(500, "this node is still starting".to_owned())
}

/// What a node needs from its kind of cluster. No method has a default, so no kind can forget one.
pub trait Replication: Debug + Send + Sync {
    /// Opens the data, starts the services of the node, and joins the members.
    fn start<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<()>>;

    /// The host of the Raft groups. `None` before they are open.
    fn raft<'a>(&'a self, node: &'a Node) -> Option<&'a RaftHost>;

    /// Gives the health checks their share of the persistent instances.
    fn share_checks(&self, checks: HealthCheck) -> HealthCheck;

    /// Tells members of changed configurations. `None` stands for the HTTP request of Nacos 1.4.
    fn messenger(&self) -> Option<Arc<dyn Messenger>>;

    /// Applies changed settings of authentication.
    fn reconfigure(&self, access: &Access);

    /// Tells official members that this node stops, after the last request was served.
    fn take_leave(&self) -> BoxFuture<'_, ()>;

    /// A sentence about stored data that this node cannot read.
    fn unreadable(&self, node: &Node) -> Option<String>;

    /// Whether the node has stopped in order to start again as another kind of member.
    fn changes_kind(&self) -> bool;

    /// Whether a majority works without this node, while this node lacks their clients. The port that has failed cannot
    /// tell that from a fault that all members share, so the answer must take another way. It is asked every second.
    fn has_majority_elsewhere<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, bool>;

    /// The persistent data, with every write that was acknowledged.
    fn backup<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<Source>>;

    /// Whether the cluster keeps locks for clients.
    fn has_locks(&self) -> bool;

    /// Why the locks with owners of clients from 3.3 on cannot be granted now.
    fn obstacle_to_lock_owners(&self, node: &Node) -> Option<String>;

    /// Looks at the locks as this node has applied them. It does nothing while the node starts.
    fn look_at_locks(&self, node: &Node, look: &mut dyn FnMut(&LockTable));

    /// As the leader, removes the locks that have expired.
    fn remove_expired_locks<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, ()>;

    /// Carries out an operation on the lock of a client. Returns how often the lock is held then, or `None` if its state does
    /// not admit that.
    fn lock<'a>(&'a self, node: &'a Node, key: &'a str, operation: &'a LockOperation) -> LockOutcome<'a>;

    /// Fields of the server's state, by which other nodes know the cluster before they join it.
    fn state_fields(&self) -> Vec<(&'static str, String)>;

    /// The way to the gRPC clients of official members, if they have any.
    fn balancing(&self) -> Option<&Membership>;
}

impl Node {
    /// Reads something from the locks as this node has applied them. Returns the default while the node starts.
    pub fn read_locks<T: Default>(&self, read: impl Fn(&LockTable) -> T) -> T {
        let mut found = T::default();
        self.replication.look_at_locks(self, &mut |table| found = read(table));
        found
    }
}

/// The kind that the settings name.
pub(super) fn of(compat: &Compat) -> Box<dyn Replication> {
    match compat.member_of() {
        Some(version) => Box::new(nacos2::Nacos2Replication::new(version)),
        None => Box::new(own::OwnReplication),
    }
}
