//! Sends each change to every peer at once (compat/spec/distro.md §7).
//!
//! Official nodes wait two seconds, and a few workers serve all peers, so a dead peer delays the others. Here every
//! peer has its own task with a queue of one entry per service, so the queue stays small however long the peer is down.
//! A single change is sent immediately. Where changes keep coming, those that arrive within a few milliseconds, or while a
//! request is in progress, share the next one. A list is read at the moment of sending. Tandem peers get the changes only
//! (`super::stream`), others get whole lists.

use std::collections::{BTreeMap, HashSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use indexmap::IndexSet;
use tandem_cluster::ring::Ring;
use tandem_common::flaw::{Flaw, is_broken};
use tandem_common::peers::PeerError;
use tandem_common::telemetry::metrics;
use tandem_naming::changes::{Change, Changes};
use tandem_naming::datum::instances::MapWriter;
use tandem_naming::model::ServiceId;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use super::Distro;
use super::cancel_when_peer_returns::unless_peer_returns;
use super::ownership_transfer::{Offers, RING_SETTLES};
use super::pace::{Pace, retry_pause};
use super::stream::outgoing::{Message, Outcome, Outgoing};

/// Size at which a request is full, bytes. A longer list is sent alone.
const REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;
/// How often a peer may refuse the same lists with an error before they are dropped. The next checksums repair them.
const REFUSALS_MAX: u32 = 5;
/// How many new sessions in a row a peer may issue before that counts as a failure. One is normal.
const REOPENED_MAX: u32 = 3;
/// Time between two attempts at a peer that does not list this node.
const UNLISTED_PAUSE: Duration = Duration::from_millis(250);

/// Keeps one task per peer until dropped, or until one of them panics.
pub(super) async fn run(distro: Arc<Distro>) {
    let mut membership = distro.members.subscribe();
    let mut running = JoinSet::new();
    let mut tasks: BTreeMap<String, AbortHandle> = BTreeMap::new();
    loop {
        let ring = Arc::clone(&membership.borrow_and_update());
        distro.ring_moved(ring);
        let peers = distro.members.peers();
        tasks.retain(|address, task| {
            let stays = peers.iter().any(|peer| peer.address == *address);
            if !stays {
                task.abort();
                distro.exchange.forget(address);
            }
            stays
        });
        for peer in peers {
            tasks.entry(peer.address).or_insert_with_key(|address| {
                let lists = replicate_lists(&distro, address);
                let clients = super::clients::exchange(Arc::clone(&distro), address.clone());
                running.spawn(tandem_common::tasks::on_this_node(futures::future::join(lists, clients)))
            });
        }
        loop {
            tokio::select! {
                biased;
                changed = membership.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => std::future::pending::<()>().await,
                },
                Some(ended) = running.join_next(), if !running.is_empty() => {
                    // The task of a peer that left the cluster was aborted.
                    if ended.is_err_and(|error| error.is_panic()) {
                        return;
                    }
                }
            }
        }
    }
}

/// Sends the changes of lists to a peer, until dropped.
fn replicate_lists(distro: &Arc<Distro>, address: &str) -> impl Future<Output = ()> + use<> {
    let (distro, address) = (Arc::clone(distro), address.to_owned());
    let mut first = (!distro.members.owns_by_address()).then(|| Peer::new(&distro, address.clone()));
    async move {
        let begin = || first.take().unwrap_or_else(|| Peer::new(&distro, address.clone())).run();
        distro.members.while_services_have_owners(begin).await;
    }
}

/// A peer and the changes that it has not received yet.
struct Peer {
    distro: Arc<Distro>,
    address: String,
    membership: watch::Receiver<Arc<Ring>>,
    changes: Changes,
    pending: IndexSet<ServiceId>,
    /// When the oldest pending change arrived.
    waiting_since: Instant,
    failures: u32,
    refusals: u32,
    /// Whether the last message was cancelled because the peer returned.
    is_repeated: bool,
    /// The state of the change stream to this peer.
    outgoing: Outgoing,
    /// The offers in the current message.
    offers: Offers,
    reopened: u32,
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.distro.behind.lock().remove(&self.address);
    }
}

impl Peer {
    fn new(distro: &Arc<Distro>, address: String) -> Self {
        Peer {
            membership: distro.members.subscribe(),
            // Subscribes here and not in the task, so that no change is missed.
            changes: distro
                .registry
                .subscribe_to(|_, change| change.ephemeral_local || change.health || change.removed),
            pending: IndexSet::new(),
            waiting_since: Instant::now(),
            failures: 0,
            refusals: 0,
            is_repeated: false,
            outgoing: Outgoing::default(),
            offers: Offers::new(),
            reopened: 0,
            distro: Arc::clone(distro),
            address,
        }
    }

    async fn run(mut self) {
        let mut pace = Pace::new();
        loop {
            if self.pending.is_empty() {
                // The failed changes are gone or obsolete, so the next failure is a first one.
                (self.failures, self.refusals) = (0, 0);
                self.distro.behind.lock().remove(&self.address);
                self.gather().await;
                self.distro.behind.lock().insert(self.address.clone());
                self.waiting_since = Instant::now();
            }
            pace.wait().await;
            self.gather().await;
            pace.sends(self.pending.len());
            if self.speaks_stream() {
                self.send_changes().await;
            } else {
                self.send_lists().await;
            }
        }
    }

    fn speaks_stream(&self) -> bool {
        self.distro.members.streams_with(&self.address)
    }

    /// Sends changes to a Tandem peer.
    async fn send_changes(&mut self) {
        let (mut message, settled) = self.next_changes();
        let mut batch: Vec<ServiceId> = message.services().cloned().collect();
        self.settle(settled, &batch);
        if batch.is_empty() {
            return;
        }
        let body = std::mem::take(&mut message.body);
        let (bytes, instances) = (body.len(), message.instances);
        let (distro, ring) = (Arc::clone(&self.distro), self.distro.ring_text());
        let call = distro.client.changes(&self.address, body, &ring);
        // Only once in a row: a busy peer that answers every other report must still get a message that takes it long.
        let answer = match std::mem::take(&mut self.is_repeated) {
            true => Some(call.await),
            false => unless_peer_returns(call, &self.address, &distro.members, &mut self.membership).await,
        };
        let Some(answer) = answer else {
            self.is_repeated = true;
            self.failures = 0;
            self.pending.extend(batch);
            return;
        };
        match answer {
            Ok(answer) => match self.outgoing.answered(message, answer) {
                Outcome::Applied(behind) => {
                    self.reopened = 0;
                    metrics::sync_sent(&self.address, bytes, instances);
                    // These lists have not arrived, so their transfer stays pending.
                    batch.retain(|id| !behind.contains(id));
                    self.delivered(&batch);
                    self.distro.ownership_transfer.differ(&self.address, &behind);
                    self.pending.extend(behind);
                }
                Outcome::Reopened if self.reopened < REOPENED_MAX => {
                    self.reopened += 1;
                    self.pending.extend(batch);
                }
                Outcome::Reopened => {
                    self.reopened = 0;
                    self.failed(
                        batch,
                        &PeerError::Transport("another node sends changes with the address of this node".to_owned()),
                    )
                    .await;
                }
            },
            // A peer that does not list this node would acknowledge whole lists, and ignore them.
            Err(PeerError::Status(..)) if distro.is_newly_isolated() => {
                self.pending.extend(batch);
                tokio::time::sleep(UNLISTED_PAUSE).await;
            }
            Err(error @ PeerError::Status(..)) => {
                tracing::debug!(peer = self.address, %error, "the peer refused the changes, so this node sends \
                    complete instance lists");
                // The next changes go by the stream again. The peer may have struck this node off its list for a while,
                // and whole lists do not tell it what was removed.
                self.pending.extend(batch);
                self.send_lists().await;
            }
            Err(error) => self.failed(batch, &error).await,
        }
    }

    fn next_changes(&mut self) -> (Message, usize) {
        let distro = Arc::clone(&self.distro);
        self.offers = distro.offers_to(&self.address);
        let offers = &self.offers;
        let content = |id: &ServiceId| distro.content_for(id, offers);
        let limits = (distro.settings.batch_sync_key_count.max(1), REQUEST_BYTES_MAX);
        self.outgoing.next(&distro.registry, self.pending.iter(), limits, content, |id| distro.receipt(id))
    }

    /// Sends whole lists, as official nodes do.
    async fn send_lists(&mut self) {
        self.until_it_may_receive_lists().await;
        let (batch, instances, body) = self.take_batch();
        if batch.is_empty() {
            // No list is left. Official receivers refuse an empty message for ever, so none is sent.
            return;
        }
        // Without the name of its sender, a Tandem node would replace its list instead of merging.
        let ring = self.distro.members.may_be_tandem(&self.address).then(|| self.distro.ring_text());
        let bytes = body.len();
        self.membership.mark_unchanged();
        match self.distro.client.push(&self.address, body, ring.as_deref()).await {
            Ok(()) => {
                metrics::sync_sent(&self.address, bytes, instances);
                self.delivered(&batch);
            }
            Err(error) => self.failed(batch, &error).await,
        }
    }

    /// Waits until an official peer may be sent owned lists.
    async fn until_it_may_receive_lists(&mut self) {
        loop {
            // Marked as seen before the check, so that no later change is missed.
            self.membership.mark_unchanged();
            if self.distro.may_receive_lists(&self.address) {
                return;
            }
            let _ = tokio::time::timeout(RING_SETTLES, self.membership.changed()).await;
        }
    }

    /// Waits until changes or offers are pending, and takes all of them.
    async fn gather(&mut self) {
        let distro = Arc::clone(&self.distro);
        loop {
            // Created before the check, so that no offer is missed.
            let mut offered = pin!(distro.ownership_transfer.added());
            offered.as_mut().enable();
            if let Some(changed) = self.changes.next().now_or_never() {
                self.add(changed);
            }
            self.pending.extend(distro.offers_to(&self.address).into_keys());
            if !self.pending.is_empty() {
                return;
            }
            tokio::select! {
                biased;
                changed = self.changes.next() => self.add(changed),
                () = offered => {}
            }
        }
    }

    fn add(&mut self, changed: Vec<(ServiceId, Change)>) {
        let tandem = self.distro.members.is_tandem(&self.address);
        for (id, change) in changed {
            // Official peers get the health by another way, because they do not take it from a list (§7.6).
            let health = change.health && tandem && self.distro.responsible(&id.name);
            if change.removed {
                self.outgoing.forget(&id);
            }
            if change.ephemeral_local || health {
                self.pending.insert(id);
            }
        }
    }

    fn delivered(&mut self, batch: &[ServiceId]) {
        (self.failures, self.refusals) = (0, 0);
        metrics::synced(&self.address, self.waiting_since.elapsed());
        metrics::sync_backlog(&self.address, self.pending.len(), Duration::ZERO);
        // The remaining changes arrived meanwhile or did not fit. Their waiting time starts now.
        self.waiting_since = Instant::now();
        self.distro.ownership_transfer.done(&self.address, &self.offers, batch.iter());
    }

    /// Removes the first entries from the pending ones. Entries that were not sent are gone or unchanged, and need no
    /// transfer either.
    fn settle(&mut self, first: usize, sent: &[ServiceId]) {
        let mut offered: HashSet<_> = self.pending.drain(..first).filter(|id| self.offers.contains_key(id)).collect();
        if !offered.is_empty() {
            sent.iter().for_each(|id| _ = offered.remove(id));
        }
        self.distro.ownership_transfer.done(&self.address, &self.offers, offered.iter());
    }

    /// Builds the next request from the oldest pending services, with their present lists. Removed services are left
    /// out. For an official peer, services that this node no longer owns are left out as well: the peer would take an
    /// outdated list for the newest. The new owner learns of missing instances by the next beats of the clients.
    fn take_batch(&mut self) -> (Vec<ServiceId>, usize, Vec<u8>) {
        self.offers = self.distro.offers_to(&self.address);
        let mut writer = MapWriter::new();
        let mut batch = Vec::new();
        let keys_max = self.distro.settings.batch_sync_key_count.max(1);
        let mut taken = 0;
        let merges = self.distro.members.may_be_tandem(&self.address);
        for id in &self.pending {
            if writer.keys() >= keys_max || writer.bytes() >= REQUEST_BYTES_MAX {
                break;
            }
            taken += 1;
            let is_told = merges || self.distro.responsible(&id.name);
            if let Some(service) = self.distro.registry.get(id).filter(|_| is_told) {
                let state = service.read();
                if state.has_datum {
                    writer.add(id, &state);
                    self.outgoing.forget(id);
                    batch.push(id.clone());
                }
            }
        }
        self.settle(taken, &batch);
        (batch, writer.instances(), writer.finish())
    }

    /// Keeps the services that were not delivered, and waits longer after every failure. A change of the cluster since
    /// the call began ends the wait, and failures count from the start again: the first call to a peer that is back often
    /// fails, because it uses an old connection.
    async fn failed(&mut self, batch: Vec<ServiceId>, error: &PeerError) {
        if matches!(error, PeerError::Status(..)) {
            self.refusals += 1;
        }
        if self.refusals >= REFUSALS_MAX {
            tracing::warn!(peer = self.address, services = batch.len(), %error, "the peer refuses these instance \
                lists, so this node stops sending them");
            (self.failures, self.refusals) = (0, 0);
            return;
        }
        if !is_broken(Flaw::DropsRetry) {
            self.pending.extend(batch);
        }
        metrics::sync_failed(&self.address);
        metrics::sync_backlog(&self.address, self.pending.len(), self.waiting_since.elapsed());
        if self.failures == 0 {
            tracing::info!(peer = self.address, %error, "push failed, will be retried");
        }
        let pause = retry_pause(self.failures, self.distro.settings.sync_retry_delay);
        self.failures += 1;
        if tokio::time::timeout(pause, self.membership.changed()).await.is_ok() {
            self.failures = 0;
        }
    }
}
