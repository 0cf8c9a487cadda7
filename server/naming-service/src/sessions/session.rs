//! The ephemeral instances of one gRPC connection.
//!
//! The session publishes them in the cluster's table of clients. While the cluster has a Nacos 1.4 member, it hands them to the
//! heartbeat proxy instead, which registers them like an HTTP client.
//!
//! When a client moves to another node, two connections claim its address for a while. The node then *probes* its own client with a
//! health check, and confirms the instances if the client responds.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use smol_str::SmolStr;
use tandem_common::tasks;
use tandem_naming::clients::{Clients, Registrations};
use tandem_naming::model::{Instance, InstanceId, InstanceKey, ServiceId, memory};
use tokio::time::Instant;

use super::heartbeat_proxy::{InstanceChanges, RemovalCause};
use super::{ReplicationMode, Sessions};
use crate::rules::{self, Rejection};

/// How long the instances stay after the disconnect of a client that was asked to reconnect. Official SDKs register again within 3 s of connecting.
const LINGER: Duration = Duration::from_secs(15);
/// A client that does not respond to a probe still counts as alive if it keeps sending messages for this long.
const TALKING_CONFIRMS_AFTER: Duration = Duration::from_secs(2);

/// Why a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionEnd {
    /// The connection is closed, so the instances are removed. If the client was asked to reconnect, they stay for a few seconds.
    Gone,
    /// This node stops. The other members keep the instances as those of a dead node.
    NodeStops,
}

/// The ephemeral instances of one connection. A session stays in memory until it is closed.
pub struct Session {
    sessions: Arc<Sessions>,
    id: SmolStr,
    /// Sends the client a health check.
    probe: Box<dyn Fn() + Send + Sync>,
    pending_probe: Mutex<Option<PendingProbe>>,
    is_reconnect_requested: AtomicBool,
    state: Mutex<SessionState>,
}

/// A probe that the client has not responded to yet.
#[derive(Debug, Default)]
struct PendingProbe {
    /// When the client sent its first other message after the probe.
    first_heard: Option<Instant>,
}

#[derive(Debug)]
struct SessionState {
    /// The instances in each service, grouped by address.
    published: IndexMap<ServiceId, Box<[Registrations]>>,
    mode: ReplicationMode,
    is_closed: bool,
}

impl fmt::Debug for Session {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Session").field("id", &self.id).field("state", &self.state).finish_non_exhaustive()
    }
}

/// Completes an instance from a request. The type of the request decides whether it is ephemeral, and the server assigns a missing id.
pub(super) fn as_requested(given: Instance, ephemeral: bool) -> Instance {
    let instance_id = match given.instance_id {
        InstanceId::Other(text) if !text.is_empty() => InstanceId::Other(text),
        _ => InstanceId::Usual,
    };
    Instance { instance_id, ephemeral, ..given }
}

impl Session {
    pub(super) fn new(
        sessions: Arc<Sessions>,
        id: SmolStr,
        mode: ReplicationMode,
        probe: Box<dyn Fn() + Send + Sync>,
    ) -> Self {
        let state = Mutex::new(SessionState { published: IndexMap::new(), mode, is_closed: false });
        Session {
            sessions,
            id,
            probe,
            pending_probe: Mutex::default(),
            is_reconnect_requested: AtomicBool::new(false),
            state,
        }
    }

    fn clients(&self) -> &Clients {
        self.sessions.naming.parts.distro.clients()
    }

    /// Replaces the instances of the connection in a service.
    ///
    /// # Errors
    /// When one of them is invalid, or they find no memory. Nothing changes then.
    pub async fn register(&self, id: ServiceId, given: Vec<Instance>) -> Result<(), Rejection> {
        let admitted = |one| self.sessions.naming.check_registration(&id, as_requested(one, true), &self.id);
        let mut instances = given.into_iter().map(admitted).collect::<Result<Vec<_>, _>>()?;
        self.sessions.naming.admit_publication(&id, &instances, self.published_bytes(&id))?;
        let id = self.clients().share(id, &mut instances);
        self.publish(id, rules::by_address(instances)?.into(), None).await;
        Ok(())
    }

    /// The estimated bytes of the instances of the connection in a service.
    fn published_bytes(&self, id: &ServiceId) -> usize {
        let state = self.state.lock();
        state.published.get(id).into_iter().flatten().map(|given| memory::bytes_of(&**given)).sum()
    }

    /// Removes all instances of the connection in a service, as Nacos does. `named` is the instance in the client's request. If that
    /// instance is left over from an earlier connection of the client, it is removed too.
    pub async fn deregister(&self, id: ServiceId, named: Option<Instance>) {
        let named = named.and_then(|named| self.sessions.naming.check_address(named).ok());
        self.publish(id, Box::default(), named.as_ref().map(Instance::key)).await;
    }

    /// Replaces the instances of the connection in a service, and replicates that.
    async fn publish(&self, id: ServiceId, registered: Box<[Registrations]>, named: Option<InstanceKey>) {
        let proxy = &self.sessions.heartbeat_proxy;
        let removed = {
            let mut state = self.state.lock();
            if state.is_closed {
                return;
            }
            let previous = if registered.is_empty() {
                state.published.swap_remove(&id)
            } else {
                state.published.insert(id.clone(), registered.clone())
            };
            let previous = previous.unwrap_or_default();
            if state.mode.uses_client_table() {
                self.clients().publish(&self.id, &id, &registered, named.clone());
            }
            if !state.mode.uses_heartbeat_proxy() {
                let addresses = registered.iter().chain(&previous).map(|at_address| at_address[0].key());
                proxy.remove_leftovers(&id, addresses.chain(named));
                return;
            }
            proxy.replace(&id, &previous, &registered)
        };
        let registered = registered.into_iter().map(|at_address| (id.clone(), at_address)).collect();
        // This future is boxed, so that the futures of requests that need no proxy stay small.
        Box::pin(proxy.send(InstanceChanges { registered, removed }, RemovalCause::ClientRequest)).await;
    }

    /// Whether the connection has instances.
    pub fn has_instances(&self) -> bool {
        !self.state.lock().published.is_empty()
    }

    /// Records a message of the client. A single message confirms nothing, because the client may have sent it before it moved.
    pub fn heard(&self) {
        let first_heard = match &mut *self.pending_probe.lock() {
            Some(probe) => *probe.first_heard.get_or_insert_with(Instant::now),
            None => return,
        };
        if first_heard.elapsed() >= TALKING_CONFIRMS_AFTER {
            self.answered();
        }
    }

    /// Records that the client has responded to a health check. If it was probed, that confirms its instances.
    pub fn answered(&self) {
        let was_probed = self.pending_probe.lock().take().is_some();
        // A client that moves still responds here for a moment. That must not undo what it does at its next node.
        if was_probed && !self.is_reconnect_requested.load(Ordering::Relaxed) {
            self.clients().confirm(&self.id);
        }
    }

    /// Records that the client was asked to connect to another node. Its instances then outlast the connection by [`LINGER`].
    pub fn note_reconnect_requested(&self) {
        let was_requested = self.is_reconnect_requested.swap(true, Ordering::Relaxed);
        if !was_requested {
            self.clients().leave(&self.id);
        }
    }

    pub(super) fn start_probe(&self) {
        *self.pending_probe.lock() = Some(PendingProbe::default());
        (self.probe)();
    }

    /// Switches to another replication mode, and adds what the heartbeat proxy must send for that to `changes`. Returns whether the
    /// session has instances.
    pub(super) fn switch_mode(&self, mode: ReplicationMode, changes: &mut InstanceChanges) -> bool {
        let proxy = &self.sessions.heartbeat_proxy;
        let mut state = self.state.lock();
        let previous = std::mem::replace(&mut state.mode, mode);
        for (id, addresses) in &state.published {
            if mode.uses_client_table() && !previous.uses_client_table() {
                self.clients().publish(&self.id, id, addresses, None);
            }
            if !mode.uses_heartbeat_proxy() {
                changes.removed.extend(proxy.replace(id, addresses, &[]));
            } else if !previous.uses_heartbeat_proxy() {
                proxy.replace(id, &[], addresses);
                changes.registered.extend(addresses.iter().map(|at_address| (id.clone(), Arc::clone(at_address))));
            }
        }
        if !mode.uses_client_table() && !state.is_closed {
            self.clients().end(&self.id);
        }
        !state.published.is_empty()
    }

    /// Ends the session with its connection.
    pub async fn close(self: &Arc<Self>, ending: SessionEnd) {
        self.sessions.open.lock().sessions.swap_remove(&self.id);
        let published = {
            let mut state = self.state.lock();
            state.is_closed = true;
            std::mem::take(&mut state.published)
        };
        if published.is_empty() || ending == SessionEnd::NodeStops {
            return;
        }
        let proxy = &self.sessions.heartbeat_proxy;
        let mut changes = InstanceChanges::default();
        for (id, addresses) in &published {
            changes.removed.extend(proxy.replace(id, addresses, &[]));
        }
        if !self.is_reconnect_requested.load(Ordering::Relaxed) {
            self.clients().end(&self.id);
            proxy.send(changes, RemovalCause::ConnectionLost).await;
            return;
        }
        // The client is about to register at another node. Records that the proxy has made expire without its heartbeats.
        let session = Arc::clone(self);
        tasks::spawn(async move {
            tokio::time::sleep(LINGER).await;
            session.clients().end(&session.id);
        });
    }
}
