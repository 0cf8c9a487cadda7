//! The connections of this node's clients, each with the ephemeral instances that live as long as it does.
//!
//! Instances reach the other members by the table of clients ([`tandem_naming::clients`]). While a member lacks that table,
//! they go by the `heartbeat_proxy`. When the members change, the new way is opened for all sessions before the old one is closed,
//! so no instance is missing in between.

mod heartbeat_proxy;
mod session;

use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use smol_str::SmolStr;
use tandem_common::flaw::{Flaw, is_broken};
use tandem_naming::model::{Instance, ServiceId};

use self::heartbeat_proxy::HeartbeatProxy;
pub use self::session::{Session, SessionEnd};
use crate::NamingService;
use crate::rules::Rejection;

/// How long both ways stay open after the members that are up have all instances by the new one.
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
    /// The way of new sessions.
    mode: ReplicationMode,
}

impl Sessions {
    /// Creates the sessions of a node. They need [`Self::run`].
    pub fn new(naming: Arc<NamingService>) -> Arc<Self> {
        let open = Mutex::new(OpenSessions { sessions: IndexMap::new(), mode: Self::required_mode(&naming) });
        Arc::new(Sessions { heartbeat_proxy: HeartbeatProxy::new(Arc::clone(&naming)), naming, open })
    }

    /// Opens the session of the connection with this id. `probe` asks its client for a sign of life.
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
        let instance = self.naming.check_registration(id, session::asked(given, false), &SmolStr::default())?;
        Ok(self.naming.register_all(id, &[instance]).await?)
    }

    /// Follows the members, asks doubted clients for a sign of life, and sends the heartbeats of the stand-in, until
    /// dropped.
    pub async fn run(self: Arc<Self>) {
        futures::future::join3(
            self.follow_members(),
            self.probe_disputed_clients(),
            Arc::clone(&self.heartbeat_proxy).run(),
        )
        .await;
    }

    fn required_mode(naming: &NamingService) -> ReplicationMode {
        let needs_stand_in = !naming.is_standalone && naming.parts.members.member_of_v1().is_some();
        if needs_stand_in { ReplicationMode::HeartbeatProxy } else { ReplicationMode::Table }
    }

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
            if self.take(ReplicationMode::Both).await {
                self.naming.parts.distro.flush().await;
                tokio::time::sleep(OVERLAP).await;
            }
            let mode = Self::required_mode(&self.naming);
            self.take(mode).await;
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

    /// Puts all sessions on a way. Returns whether one of them has instances.
    async fn take(&self, mode: ReplicationMode) -> bool {
        let sessions: Vec<_> = {
            let mut open = self.open.lock();
            open.mode = mode;
            open.sessions.values().cloned().collect()
        };
        let (mut held, mut gone) = (Vec::new(), Vec::new());
        let mut has_instances = false;
        for session in sessions {
            has_instances |= session.take(mode, &mut held, &mut gone);
            tokio::task::coop::consume_budget().await;
        }
        self.heartbeat_proxy.send(held, gone, false).await;
        has_instances
    }

    async fn probe_disputed_clients(&self) {
        loop {
            for id in self.naming.parts.distro.clients().doubted().await {
                let session = self.open.lock().sessions.get(&id).cloned();
                if let Some(session) = session.filter(|_| !is_broken(Flaw::NeverConfirms)) {
                    session.doubt();
                }
            }
        }
    }
}
