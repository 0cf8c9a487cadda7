//! The sessions of this node's gRPC clients. A session holds the ephemeral instances that live as long as one connection.
//!
//! Tandem and Nacos 2.x replicate such instances in a *table of clients* ([`tandem_naming::clients`]). Nacos 1.4 has no such table.
//! While the cluster has a 1.4 member, the `heartbeat_proxy` registers the instances like an HTTP client, and sends their heartbeats.
//! When the members change, the new mode starts for all sessions before the old one stops, so that no instance is missing in between.

mod heartbeat_proxy;
mod session;

use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use smol_str::SmolStr;
use tandem_common::flaw::{Flaw, is_broken};
use tandem_naming::model::{Instance, ServiceId};

use self::heartbeat_proxy::{HeartbeatProxy, InstanceChanges, RemovalCause};
pub use self::session::{Session, SessionEnd};
use crate::NamingService;
use crate::rules::Rejection;

/// How long both modes stay active after all running members have received the instances by the new mode.
const OVERLAP: Duration = Duration::from_secs(3);

/// How instances reach the other members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReplicationMode {
    Table,
    HeartbeatProxy,
    Both,
}

impl ReplicationMode {
    fn uses_client_table(self) -> bool {
        self != ReplicationMode::HeartbeatProxy
    }

    fn uses_heartbeat_proxy(self) -> bool {
        self != ReplicationMode::Table
    }
}

/// All sessions of this node.
#[derive(Debug)]
pub struct Sessions {
    naming: Arc<NamingService>,
    heartbeat_proxy: Arc<HeartbeatProxy>,
    open: Mutex<OpenSessions>,
}

#[derive(Debug)]
struct OpenSessions {
    sessions: IndexMap<SmolStr, Arc<Session>>,
    /// The mode that new sessions start with.
    mode: ReplicationMode,
}

impl Sessions {
    /// Creates the sessions of a node. They need [`Self::run`].
    pub fn new(naming: Arc<NamingService>) -> Arc<Self> {
        let open = Mutex::new(OpenSessions { sessions: IndexMap::new(), mode: Self::required_mode(&naming) });
        Arc::new(Sessions { heartbeat_proxy: HeartbeatProxy::new(Arc::clone(&naming)), naming, open })
    }

    /// Opens the session of the connection with this id. `probe` sends its client a health check.
    pub fn open(self: &Arc<Self>, id: SmolStr, probe: impl Fn() + Send + Sync + 'static) -> Arc<Session> {
        let mut open = self.open.lock();
        let session = Arc::new(Session::new(Arc::clone(self), id.clone(), open.mode, Box::new(probe)));
        open.sessions.insert(id, Arc::clone(&session));
        session
    }

    /// Validates and registers a persistent instance of a connected client. No session holds it.
    ///
    /// # Errors
    /// When the instance is invalid, the service is ephemeral, or the Raft group does not commit the write.
    pub async fn register_persistent(&self, id: &ServiceId, given: Instance) -> Result<(), Rejection> {
        let instance = self.naming.check_registration(id, session::as_requested(given, false), &SmolStr::default())?;
        Ok(self.naming.register_all(id, &[instance]).await?)
    }

    /// Does the background work of all sessions, until the future is dropped.
    pub async fn run(self: Arc<Self>) {
        futures::future::join3(
            self.follow_members(),
            self.probe_disputed_clients(),
            Arc::clone(&self.heartbeat_proxy).run(),
        )
        .await;
    }

    fn required_mode(naming: &NamingService) -> ReplicationMode {
        let has_1_4_member = !naming.is_standalone && naming.parts.members.member_of_v1().is_some();
        if has_1_4_member { ReplicationMode::HeartbeatProxy } else { ReplicationMode::Table }
    }

    /// Switches the replication mode whenever a Nacos 1.4 member joins, or the last one leaves.
    async fn follow_members(&self) {
        let mut members = self.naming.parts.members.subscribe();
        loop {
            members.mark_unchanged();
            let mode = Self::required_mode(&self.naming);
            if mode == self.open.lock().mode {
                // The sender lives as long as the members.
                let _ = members.changed().await;
                continue;
            }
            let has_instances = self.switch_mode(ReplicationMode::Both).await;
            if has_instances {
                self.naming.parts.distro.flush().await;
                tokio::time::sleep(OVERLAP).await;
            }
            let mode = Self::required_mode(&self.naming);
            self.switch_mode(mode).await;
            match mode {
                ReplicationMode::Table => {
                    tracing::info!("the instances of gRPC clients are replicated with their clients")
                }
                _ => tracing::info!(
                    "a member does not support replicated gRPC clients, so this node sends heartbeats on behalf of \
                     its gRPC clients"
                ),
            }
        }
    }

    /// Switches all sessions to a mode. Returns whether any of them has instances.
    async fn switch_mode(&self, mode: ReplicationMode) -> bool {
        let sessions: Vec<_> = {
            let mut open = self.open.lock();
            open.mode = mode;
            open.sessions.values().cloned().collect()
        };
        let mut changes = InstanceChanges::default();
        let mut has_instances = false;
        for session in sessions {
            has_instances |= session.switch_mode(mode, &mut changes);
            tokio::task::coop::consume_budget().await;
        }
        self.heartbeat_proxy.send(changes, RemovalCause::ConnectionLost).await;
        has_instances
    }

    /// Sends a health check to each client one of whose addresses another connection claims too.
    async fn probe_disputed_clients(&self) {
        loop {
            for id in self.naming.parts.distro.clients().doubted().await {
                let session = self.open.lock().sessions.get(&id).cloned();
                // The simulator plants this bug to prove that its checks notice it.
                if is_broken(Flaw::NeverConfirms) {
                    continue;
                }
                if let Some(session) = session {
                    session.start_probe();
                }
            }
        }
    }
}
