//! Transfers lists to the new owner after the ring changed, between Tandem nodes.
//!
//! Every node with a copy offers it to the new owner, not only the former owner: the former owner may be dead, and its
//! last writes may have reached only one other node. The new owner merges the copies ([`super::merge`]). Until the
//! offer has arrived, lists from the new owner are merged here instead of replacing the local list. So every write that
//! reached a surviving node reaches the new owner before it can overwrite the list.
//!
//! Most copies are equal, so the digest goes first and the list only if it differs. The former owner adds its last
//! beats, so that the new owner does not judge by old ones. Official nodes get no offers: they would replace newer data
//! with them.
//!
//! An isolated member gets no changes and expires nothing, because it owns nothing. After [`STALE_AFTER`] it makes no
//! new offers.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use tandem_cluster::phase::Phase;
use tandem_cluster::ring::Ring;
use tandem_common::clock::now_ms;
use tandem_common::flaw::{Flaw, is_broken};
use tandem_naming::expiry::beat_grace::SETTLING_MS;
use tandem_naming::model::ServiceId;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::Instant;

use super::Distro;
use super::stream::outgoing::Content;

/// How long the ring must be stable before official peers are sent lists. Official nodes react to each change of the
/// ring as late as this (compat/spec/distro.md §7.3).
pub(super) const RING_SETTLES: Duration = Duration::from_secs(2);

/// After an offer has arrived, a list that the new owner sent earlier may still be under way for this long.
const UNDER_WAY: Duration = Duration::from_secs(1);

/// How long the lists of an isolated node are worth offering. After two heartbeats, its clients have registered at the
/// others. A much older list would bring back instances whose removal they have forgotten.
const STALE_AFTER: Duration = Duration::from_secs(10);

/// A list that is offered to its new owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Offer {
    /// The digest is offered first, because the list of the new owner may be equal.
    is_digest: bool,
    /// This node was the owner before.
    was_owner: bool,
    /// Later offers have higher numbers. An answer counts only for the offer that it answers.
    number: u64,
}

impl Offer {
    /// The content of the message that makes this offer.
    pub(super) fn content(self) -> Content {
        match self {
            Self { is_digest: true, was_owner, .. } => Content::Digest { was_owner },
            Self { is_digest: false, was_owner, .. } => Content::Whole { was_owner },
        }
    }
}

/// Offers by service.
pub(super) type Offers = IndexMap<ServiceId, Offer>;

/// The owner of a service before the last change of the ring.
#[derive(Debug)]
pub(super) struct Former {
    pub(super) address: String,
    /// When the service moved, ms since the epoch.
    pub(super) moved_at: i64,
    /// Whether the ring before the change had been stable for a while. While members return one after the other, the
    /// ring changes with each of them, and an owner in between did not receive all lists.
    pub(super) settled: bool,
}

/// Pending offers, and since when they are pending.
#[derive(Debug, Default)]
pub(super) struct OwnershipTransfer {
    state: Mutex<State>,
    /// Notified when there is a new offer.
    added: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The ring for which offers were made last, and the ring before it.
    ring: Option<Arc<Ring>>,
    before: Option<Arc<Ring>>,
    /// When the ring last changed, ms since the epoch, and whether the ring before it had been stable for a while.
    moved_at: i64,
    settled: bool,
    /// The same moment on the monotonic clock.
    stands_since: Option<Instant>,
    /// When this node left the ring, while it is outside.
    outside_since: Option<Instant>,
    /// The number of the latest offers.
    number: u64,
    /// Offers that have not arrived yet, by new owner.
    offers: HashMap<String, Offers>,
    /// When the last offers arrived, by new owner.
    arrived: HashMap<String, HashMap<ServiceId, Instant>>,
}

impl OwnershipTransfer {
    /// The owner of a service before the last change of the ring.
    pub(super) fn former_owner(&self, name: &str) -> Option<Former> {
        let state = self.state.lock();
        let address = state.before.as_ref()?.owner(name)?.to_owned();
        Some(Former { address, moved_at: state.moved_at, settled: state.settled })
    }

    /// Whether the ring has been stable for a while, or never changed.
    fn is_settled(&self) -> bool {
        self.state.lock().stands_since.is_none_or(|since| since.elapsed() >= RING_SETTLES)
    }

    /// Whether a transfer of this list to its new owner is in progress, so that the new owner may lack instances that
    /// this node has. `ring` is the ring that names the new owner.
    pub(super) fn is_transferring(&self, new_owner: &str, id: &ServiceId, ring: &Arc<Ring>) -> bool {
        let state = self.state.lock();
        // The ring changed a moment ago, and offers were not made yet.
        let unsettled = state.ring.as_ref().is_some_and(|known| known != ring);
        let is_under_way = || {
            let arrived = state.arrived.get(new_owner).and_then(|arrived| arrived.get(id));
            arrived.is_some_and(|at| at.elapsed() < UNDER_WAY)
        };
        unsettled || state.offers.get(new_owner).is_some_and(|offers| offers.contains_key(id)) || is_under_way()
    }

    /// Acts as if [`UNDER_WAY`] had passed since the last offer arrived.
    #[cfg(test)]
    pub(super) fn forget_arrivals(&self) {
        self.state.lock().arrived.clear();
    }

    /// Keeps the offers for which `understood` holds, and lists the others for a new check.
    fn keep(&self, understood: impl Fn(&str, Offer) -> bool) {
        let mut state = self.state.lock();
        for (new_owner, offers) in &mut state.offers {
            offers.retain(|_, offer| understood(new_owner, *offer));
        }
        drop(state);
        self.added.notify_waiters();
    }

    /// Pending offers to this peer.
    pub(super) fn offers(&self, new_owner: &str) -> Offers {
        self.state.lock().offers.get(new_owner).cloned().unwrap_or_default()
    }

    /// Removes offers that have arrived, and offers of lists that no longer exist here.
    pub(super) fn done<'a>(&self, new_owner: &str, sent: &Offers, ids: impl Iterator<Item = &'a ServiceId>) {
        let mut state = self.state.lock();
        let State { offers, arrived, .. } = &mut *state;
        if let Some(arrived) = arrived.get_mut(new_owner) {
            arrived.retain(|_, at| at.elapsed() < UNDER_WAY);
        }
        let Some(offers) = offers.get_mut(new_owner) else { return };
        for id in ids {
            if sent.get(id).is_some_and(|sent| offers.get(id).is_some_and(|offer| offer.number == sent.number)) {
                offers.swap_remove(id);
                arrived.entry(new_owner.to_owned()).or_default().insert(id.clone(), Instant::now());
            }
        }
    }

    /// The new owner has different lists of these services, so it must get the whole lists.
    pub(super) fn differ(&self, new_owner: &str, ids: &[ServiceId]) {
        if let Some(offers) = self.state.lock().offers.get_mut(new_owner) {
            for id in ids {
                offers.entry(id.clone()).and_modify(|offer| offer.is_digest = false);
            }
        }
    }

    /// Number of lists that did not reach their new owner yet.
    pub(super) fn waiting(&self) -> usize {
        self.state.lock().offers.values().map(Offers::len).sum()
    }

    /// Completes when there is a new offer. Create it before looking at the offers.
    pub(super) fn added(&self) -> Notified<'_> {
        self.added.notified()
    }

    /// Sends the local list to a peer that offered an incomplete or outdated one. The list is sent even if that peer
    /// was sent the same one last.
    pub(super) fn answer(&self, peer: &str, id: ServiceId) {
        let mut state = self.state.lock();
        state.number += 1;
        let offer = Offer { is_digest: false, was_owner: false, number: state.number };
        state.offers.entry(peer.to_owned()).or_default().insert(id, offer);
        drop(state);
        self.added.notify_waiters();
    }
}

impl Distro {
    /// Whether this peer may be sent owned lists. An official peer takes any list for the newest, so it must be in the
    /// ring, and the ring must be stable. While members return one after the other, this node may be the owner of
    /// services without knowing their latest changes.
    pub(super) fn may_receive_lists(&self, peer: &str) -> bool {
        self.members.may_be_tandem(peer) || self.members.ring().contains(peer) && self.ownership_transfer.is_settled()
    }

    /// For how long this node has been outside the ring although it serves.
    fn isolated_for(&self) -> Option<Duration> {
        let since = self.ownership_transfer.state.lock().outside_since?;
        let is_outside = !self.members.ring().contains(self.members.self_address());
        (is_outside && self.members.phase() == Phase::Serving).then(|| since.elapsed())
    }

    /// Whether this node has just left the ring as an isolated member, and may hold the only copy of its last writes.
    pub(super) fn is_newly_isolated(&self) -> bool {
        self.isolated_for().is_some_and(|time| time < STALE_AFTER)
    }

    /// Whether this node has been isolated for so long that its lists must not reach other nodes.
    pub(super) fn has_stale_lists(&self) -> bool {
        self.isolated_for().is_some_and(|time| time >= STALE_AFTER)
    }

    /// Follows a change of the ring, and offers each list that has a new owner to that owner.
    pub(super) fn ring_moved(&self, now: Arc<Ring>) {
        let (own, is_stale) = (self.members.self_address(), self.has_stale_lists());
        let mut state = self.ownership_transfer.state.lock();
        let Some(before) = state.ring.replace(Arc::clone(&now)).filter(|before| *before != now) else {
            drop(state);
            // A peer may have reported its kind since an offer was made to it.
            self.ownership_transfer.keep(|new_owner, offer| self.understands(new_owner, offer));
            return;
        };
        state.number += 1;
        let number = state.number;
        // Offers to former owners are obsolete after another change of the ring.
        state.offers.retain(|new_owner, _| now.contains(new_owner));
        state.arrived.retain(|new_owner, _| now.contains(new_owner));
        for service in self.registry.services() {
            let id = service.id();
            let (former, new_owner) = (before.owner(&id.name), now.owner(&id.name));
            let Some(new_owner) = new_owner.filter(|new_owner| *new_owner != own && former != Some(*new_owner)) else {
                continue;
            };
            let offer = Offer { is_digest: true, was_owner: former == Some(own), number };
            let understood = self.understands(new_owner, offer);
            let known = {
                let list = service.read();
                !list.ephemeral.is_empty() || !list.removals.is_empty()
            };
            if understood && known && !is_stale && !is_broken(Flaw::KeepsToItself) {
                state.offers.entry(new_owner.to_owned()).or_default().insert(id.clone(), offer);
            }
        }
        let at = now_ms();
        state.before = Some(before);
        state.settled = at - state.moved_at >= SETTLING_MS;
        state.moved_at = at;
        state.stands_since = Some(Instant::now());
        state.outside_since = state.outside_since.or(state.stands_since).filter(|_| !now.contains(own));
        drop(state);
        self.ownership_transfer.added.notify_waiters();
    }

    /// Whether the new owner can receive an offer. A node that was just added to the list may still turn out to be a
    /// Tandem node, so its offers wait until it has reported its kind.
    fn understands(&self, new_owner: &str, offer: Offer) -> bool {
        if self.members.owns_by_address() {
            return false;
        }
        !self.members.has_reported(new_owner)
            || if offer.is_digest && !offer.was_owner {
                // Plain Distro has no way to say that a list is a mere copy.
                self.members.streams_with(new_owner)
            } else {
                self.members.is_tandem(new_owner)
            }
    }

    /// The content of a message to a Tandem peer about a service that changed or is offered to it.
    pub(super) fn content_for(&self, id: &ServiceId, offers: &Offers) -> Content {
        match offers.get(id) {
            Some(offer) => offer.content(),
            None if self.responsible(&id.name) => Content::Changes,
            // A list that this node does not own is merged by the receiver, which needs the whole list. That also holds
            // when a third node is the new owner: a detour would take twice as long.
            None => Content::Whole { was_owner: false },
        }
    }

    /// Pending offers to this peer, once its kind is known.
    pub(super) fn offers_to(&self, new_owner: &str) -> Offers {
        if self.members.has_reported(new_owner) { self.ownership_transfer.offers(new_owner) } else { Offers::new() }
    }
}
