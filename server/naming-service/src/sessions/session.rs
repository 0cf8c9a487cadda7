//! The instances of one connection.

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

use super::heartbeat_proxy::ServiceRegistrations;
use super::{ReplicationMode, Sessions};
use crate::rules::{self, Rejection};

/// How long the instances of a client that was sent away stay. Official clients register again within 3 s of connecting.
const LINGER: Duration = Duration::from_secs(15);
/// A client that answers no probe counts as alive when it has sent messages for this long.
const TALKING_CONFIRMS_AFTER: Duration = Duration::from_secs(2);

/// Why a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionEnd {
    /// The connection is closed, so the instances are removed. Those of a client that was sent away stay for a moment.
    Gone,
    /// This node stops. The other members keep the instances as those of a dead node.
    NodeStops,
}

/// The ephemeral instances of one connection. A session stays in memory until it is closed.
pub struct Session {
    sessions: Arc<Sessions>,
    id: SmolStr,
    probe: Box<dyn Fn() + Send + Sync>,
    doubt: Mutex<Option<PendingProbe>>,
    is_reconnect_requested: AtomicBool,
    state: Mutex<SessionState>,
}

/// Another connection claims an address of this one, and the client was probed.
#[derive(Debug, Default)]
struct PendingProbe {
    /// The first message since then.
    heard: Option<Instant>,
}

#[derive(Debug)]
struct SessionState {
    published: IndexMap<ServiceId, Box<[Registrations]>>,
    mode: ReplicationMode,
    is_closed: bool,
}

impl fmt::Debug for Session {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Session").field("id", &self.id).field("state", &self.state).finish_non_exhaustive()
    }
}

/// An instance as its client means it: the request says its kind, and the server makes a missing id.
pub(super) fn asked(given: Instance, ephemeral: bool) -> Instance {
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
        Session { sessions, id, probe, doubt: Mutex::default(), is_reconnect_requested: AtomicBool::new(false), state }
    }

    fn clients(&self) -> &Clients {
        self.sessions.naming.parts.distro.clients()
    }

    /// Replaces the instances of the connection in a service.
    ///
    /// # Errors
    /// When one of them is invalid, or they find no memory. Nothing changes then.
    pub async fn register(&self, id: ServiceId, given: Vec<Instance>) -> Result<(), Rejection> {
        let admitted = |one| self.sessions.naming.check_registration(&id, asked(one, true), &self.id);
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

    /// Removes the instances of the connection in a service, whichever one the client has `named`.
    pub async fn deregister(&self, id: ServiceId, named: Option<Instance>) {
        let named = named.and_then(|named| self.sessions.naming.check_address(named).ok());
        self.publish(id, Box::default(), named.as_ref().map(Instance::key)).await;
    }

    async fn publish(&self, id: ServiceId, held: Box<[Registrations]>, named: Option<InstanceKey>) {
        let heartbeat_proxy = &self.sessions.heartbeat_proxy;
        let gone = {
            let mut state = self.state.lock();
            if state.is_closed {
                return;
            }
            let former = match held.is_empty() {
                true => state.published.swap_remove(&id),
                false => state.published.insert(id.clone(), held.clone()),
            };
            let former = former.unwrap_or_default();
            if state.mode.uses_client_table() {
                self.clients().publish(&self.id, &id, &held, named.clone());
            }
            if !state.mode.uses_heartbeat_proxy() {
                return heartbeat_proxy.clear(&id, held.iter().chain(&former).map(|given| given[0].key()).chain(named));
            }
            heartbeat_proxy.replace(&id, &former, &held)
        };
        // Boxed, so that other requests need no room for it.
        Box::pin(heartbeat_proxy.send(held.into_iter().map(|given| (id.clone(), given)).collect(), gone, true)).await;
    }

    /// Whether the connection has instances.
    pub fn has_instances(&self) -> bool {
        !self.state.lock().published.is_empty()
    }

    /// Notes a message of the client. One alone confirms nothing: it may have been under way since before the client moved.
    pub fn heard(&self) {
        let first = self.doubt.lock().as_mut().map(|doubt| *doubt.heard.get_or_insert_with(Instant::now));
        if first.is_some_and(|first| first.elapsed() >= TALKING_CONFIRMS_AFTER) {
            self.answered();
        }
    }

    /// Notes that the client has answered a probe, which confirms its instances.
    pub fn answered(&self) {
        let doubt = self.doubt.lock().take();
        // A client that moves still answers here for a moment. That must not undo what it does at its next node.
        if doubt.is_some() && !self.is_reconnect_requested.load(Ordering::Relaxed) {
            self.clients().confirm(&self.id);
        }
    }

    /// Notes that the client was asked to connect to another node. Its instances outlast the connection for a moment then.
    pub fn note_reconnect_requested(&self) {
        if !self.is_reconnect_requested.swap(true, Ordering::Relaxed) {
            self.clients().leave(&self.id);
        }
    }

    pub(super) fn doubt(&self) {
        *self.doubt.lock() = Some(PendingProbe::default());
        (self.probe)();
    }

    /// Puts the instances on another way, and adds what the stand-in must send for that. Returns whether there are any.
    pub(super) fn take(
        &self,
        mode: ReplicationMode,
        held: &mut ServiceRegistrations,
        gone: &mut ServiceRegistrations,
    ) -> bool {
        let (mut state, heartbeat_proxy) = (self.state.lock(), &self.sessions.heartbeat_proxy);
        let former = std::mem::replace(&mut state.mode, mode);
        for (id, addresses) in &state.published {
            if mode.uses_client_table() && !former.uses_client_table() {
                self.clients().publish(&self.id, id, addresses, None);
            }
            if mode.uses_heartbeat_proxy() && !former.uses_heartbeat_proxy() {
                heartbeat_proxy.replace(id, &[], addresses);
                held.extend(addresses.iter().map(|given| (id.clone(), Arc::clone(given))));
            } else if !mode.uses_heartbeat_proxy() {
                gone.extend(heartbeat_proxy.replace(id, addresses, &[]));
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
        let heartbeat_proxy = &self.sessions.heartbeat_proxy;
        let gone = published.iter().flat_map(|(id, addresses)| heartbeat_proxy.replace(id, addresses, &[])).collect();
        if !self.is_reconnect_requested.load(Ordering::Relaxed) {
            self.clients().end(&self.id);
            return heartbeat_proxy.send(Vec::new(), gone, false).await;
        }
        // The records of the stand-in expire without their heartbeats.
        let session = Arc::clone(self);
        tasks::spawn(async move {
            tokio::time::sleep(LINGER).await;
            session.clients().end(&session.id);
        });
    }
}
