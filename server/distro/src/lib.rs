//! Replication of ephemeral instances: Nacos' Distro protocol (compat/spec/distro.md).
//!
//! # Layout
//! - [`sync`]: sends each change to every peer at once; `cancel_when_peer_returns`: also to a peer that was down a
//!   moment ago
//! - [`receive`]: lists and questions from peers
//! - `merge`: decides how a received list changes the local one
//! - `verify`: checks every 5 s that all peers have the owned lists; `compare`: what a peer does when they differ
//! - [`load`]: fetches all lists at start
//! - `stream`: sends only what changed, between Tandem nodes
//! - `clients`: replicates connected clients, which need no owner
//! - `pace`: when the next message to a peer may be sent
//! - `ownership_transfer`: transfers lists to their new owner after the ring changed
//! - [`from_strangers`]: pushes from callers that may not be members
//! - `health_sync`: health of persistent instances
//! - [`subscribers`]: subscribers at the other members
//! - `answer_beats`: answers beats in place of the owner; [`forward_writes`]: forwards the others, and writes of
//!   instances, in batches
//! - `one_call_per_peer`: rounds of calls in which a silent peer delays no other
//!
//! The registry is both the served and the replicated data. Official nodes keep a second copy, which can diverge
//! (compat/spec/distro.md §8.4).

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_cluster::members::Members;
use tandem_cluster::readiness::Status;
use tandem_common::peers::client::PeerClient;
use tandem_common::tasks::Tasks;
use tandem_naming::clients::Clients;
use tandem_naming::model::ServiceId;
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_settings::DistroSettings;
use tokio::sync::watch;
use tokio::time::Instant;

mod answer_beats;
mod cancel_when_peer_returns;
mod clients;
mod compare;
pub mod forward_writes;
pub mod from_strangers;
mod health_sync;
pub mod load;
mod merge;
mod one_call_per_peer;
mod ownership_transfer;
mod pace;
pub mod receive;
mod stream;
pub mod subscribers;
pub mod sync;
mod verify;

/// How long a peer's changes wait for the lists that are being loaded. Less than the peer waits for an answer.
const CHANGES_WAIT_MAX: Duration = Duration::from_secs(3);

/// How long a node that stops waits until its changes are replicated, and the time between two looks.
const FLUSH_MAX: Duration = Duration::from_secs(3);
const FLUSH_LOOK: Duration = Duration::from_millis(20);

/// The first attempt to load the lists of a peer. Until it is over, the registry has only the lists that peers pushed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FirstLoad {
    Ahead,
    Running,
    Over,
}

/// Replication of ephemeral instances.
pub struct Distro {
    registry: Arc<Registry>,
    members: Arc<Members>,
    client: Arc<PeerClient>,
    settings: DistroSettings,
    switches: Arc<Switches>,
    /// When a list of each service last arrived from a peer.
    receipts: Mutex<HashMap<ServiceId, Instant>>,
    first_load: watch::Sender<FirstLoad>,
    /// Lists that moved to another Tandem node when the ring changed, until they have arrived there.
    ownership_transfer: ownership_transfer::OwnershipTransfer,
    /// Peers with a comparison of checksums in progress, and whether a member sent them. A second message of the same
    /// kind is ignored meanwhile.
    verifying: Mutex<HashSet<(String, bool)>>,
    /// Changes received from Tandem peers.
    incoming: stream::incoming::Incoming,
    /// Writes waiting to be forwarded.
    writes: forward_writes::Queues,
    /// Beats that were answered in place of the owner.
    answers: answer_beats::Answers,
    /// Health flags that are being fetched.
    pulls: health_sync::Pulls,
    /// Digests over the lists of each owner.
    digests: verify::Digests,
    /// Peers that have not received all changes yet.
    behind: Mutex<BTreeSet<String>>,
    /// The connected clients of all nodes, and their replication.
    clients: Arc<Clients>,
    exchange: clients::Exchange,
}

impl std::fmt::Debug for Distro {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Distro").field("settings", &self.settings).finish_non_exhaustive()
    }
}

impl Distro {
    /// Creates the replication between these members. It does not run yet.
    pub fn new(
        registry: Arc<Registry>,
        members: Arc<Members>,
        client: Arc<PeerClient>,
        settings: DistroSettings,
        switches: Arc<Switches>,
    ) -> Arc<Self> {
        Arc::new(Distro {
            clients: Arc::new(Clients::new(Arc::clone(&registry), members.self_address())),
            exchange: clients::Exchange::default(),
            registry,
            members,
            client,
            settings,
            switches,
            receipts: Mutex::default(),
            first_load: watch::Sender::new(FirstLoad::Ahead),
            ownership_transfer: ownership_transfer::OwnershipTransfer::default(),
            verifying: Mutex::default(),
            incoming: stream::incoming::Incoming::default(),
            writes: forward_writes::Queues::default(),
            answers: answer_beats::Answers::default(),
            pulls: health_sync::Pulls::default(),
            digests: verify::Digests::default(),
            behind: Mutex::default(),
        })
    }

    /// As [`Self::replicate`], and exchanges the health of persistent instances as well.
    pub async fn start(self: &Arc<Self>, tasks: &Tasks, status: Arc<Status>) {
        self.replicate(tasks, status).await;
        if !self.members.is_standalone() {
            tasks.keep("health reports", health_sync::run(Arc::clone(self)));
            tasks.keep("persistent health", health_sync::persistent_health::run(Arc::clone(self)));
        }
    }

    /// Loads the lists and the clients of the peers, then starts replicating. Call it when the member list is known
    /// and before clients are served. While [addresses have owners](Members::owns_by_address), it replicates only the clients.
    pub async fn replicate(self: &Arc<Self>, tasks: &Tasks, status: Arc<Status>) {
        tasks.keep("time of clients", clients::tick(Arc::clone(self)));
        if self.members.is_standalone() {
            return;
        }
        // Subscribes to changes before anything is loaded, so that none is missed.
        tasks.keep("distro sync", sync::run(Arc::clone(self)));
        if *self.first_load.borrow() == FirstLoad::Ahead {
            self.first_load.send_replace(FirstLoad::Running);
        }
        let has_lists = !self.members.owns_by_address();
        let lists = async { has_lists && load::first_attempt(self).await };
        let (is_loaded, ()) = futures::future::join(lists, clients::load(self)).await;
        self.first_load.send_replace(FirstLoad::Over);
        if is_loaded {
            status.data_is_ready();
        } else if has_lists {
            status.hold(true);
            tasks.spawn("distro load", load::again(Arc::clone(self), status));
        }
        tasks.keep("distro verify", verify::run(Arc::clone(self)));
    }

    /// Declares before the start that the registry has the lists of the whole cluster, so that starting peers get them.
    pub fn note_all_lists(&self) {
        self.first_load.send_replace(FirstLoad::Over);
    }

    /// Waits until the lists of a peer are loaded, in limited time. Peers that see this node return offer it every list
    /// that it owns now. Once it has loaded them, a digest answers most offers; before, each would send the whole list.
    pub async fn loaded(&self) {
        let mut first_load = self.first_load.subscribe();
        let loaded = first_load.wait_for(|it| *it != FirstLoad::Running);
        let _ = tokio::time::timeout(CHANGES_WAIT_MAX, loaded).await;
    }

    /// Waits until the peers that are up have all changes and the lists that moved to them, in limited time.
    pub async fn flush(&self) {
        let revision = *self.clients.revision().borrow();
        let sent = async {
            loop {
                // The pause comes first, so that the tasks of the peers have seen the latest change.
                tokio::time::sleep(FLUSH_LOOK).await;
                let has_unsent_lists = self.behind.lock().iter().any(|peer| self.members.is_up(peer));
                if !has_unsent_lists && !self.has_unsent_clients(revision) {
                    return;
                }
            }
        };
        if tokio::time::timeout(FLUSH_MAX, sent).await.is_err() {
            tracing::warn!(
                "some changes have not reached the other members; the next heartbeats of the clients repair this"
            );
        }
    }

    /// The connected clients of all nodes.
    pub fn clients(&self) -> &Clients {
        &self.clients
    }

    /// The same table, for another protocol between members.
    pub fn shared_clients(&self) -> Arc<Clients> {
        Arc::clone(&self.clients)
    }

    /// The client for calls to the peers.
    pub fn client(&self) -> &Arc<PeerClient> {
        &self.client
    }

    /// Whether this node owns a grouped service name.
    pub fn responsible(&self, name: &str) -> bool {
        self.members.responsible(name, self.switches.get().distro_enabled)
    }

    /// The ring as text. Tandem nodes compare it to see whether they agree.
    fn ring_text(&self) -> String {
        self.members.ring().to_text()
    }

    /// Notes that a list arrived from a peer just now.
    fn received(&self, id: &ServiceId) {
        let mut receipts = self.receipts.lock();
        match receipts.get_mut(id) {
            Some(at) => *at = Instant::now(),
            None => {
                receipts.insert(id.clone(), Instant::now());
            }
        }
    }

    /// Forgets receipts of services that are gone, when there are more receipts than services.
    fn forget_receipts(&self) {
        let mut receipts = self.receipts.lock();
        if receipts.len() > self.registry.len() {
            receipts.retain(|id, _| self.registry.get(id).is_some());
        }
    }

    /// Describes state that should be empty in a quiet cluster but is not.
    pub fn left_over(&self) -> Vec<String> {
        let mut found = Vec::new();
        let (receipts, services) = (self.receipts.lock().len(), self.registry.len());
        // Receipts of removed services stay until the next round of checksums.
        if receipts > services + 100 {
            found.push(format!("{receipts} receipts of {services} services"));
        }
        let offers = self.ownership_transfer.waiting();
        if offers > 0 {
            found.push(format!("{offers} instance lists were not handed over to their new owners"));
        }
        found
    }

    /// Whether a list that moved to this peer has not reached it yet.
    pub fn is_pending_transfer(&self, peer: &str, id: &ServiceId) -> bool {
        self.ownership_transfer.offers(peer).contains_key(id)
    }

    fn receipt(&self, id: &ServiceId) -> Option<Instant> {
        self.receipts.lock().get(id).copied()
    }
}

#[cfg(test)]
mod tests;
