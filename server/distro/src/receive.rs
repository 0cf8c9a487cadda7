//! Handles lists and requests of peers (compat/spec/distro.md §8). Every change is applied before the answer, so after
//! the answer readers of this node see the change.
//!
//! A received list is merged by the table in `merge`. There is one exception: if a list of an official node seems
//! outdated, this node fetches the present list from the owner and uses that (`seems_outdated`).

use std::collections::HashMap;
use std::sync::Arc;

use indexmap::IndexSet;
use tandem_cluster::ring::Ring;
use tandem_common::clock::now_ms;
use tandem_java as java;
use tandem_naming::changes::Change;
use tandem_naming::datum::instances::{MapWriter, read_map};
use tandem_naming::datum::keys::{ephemeral_key, ephemeral_service};
use tandem_naming::expiry::{self, heart_beat_timeout};
use tandem_naming::model::validate::{self, cluster_name_syntax, group_of};
use tandem_naming::model::{Instance, InstanceKey, Service, ServiceId, ServiceState};
use tokio::time::Instant;

use super::merge::{Merged, Trust, merge, remove};
use super::stream::snapshot;
use super::{Distro, FirstLoad};

/// Number of keys in one pull.
pub(super) const PULL_KEYS_MAX: usize = 1000;

/// The owner marks an instance without beats as unhealthy within this time after its timeout, ms: two checks.
const UNHEALTHY_WITHIN_MS: i64 = 2 * expiry::PERIOD.as_millis() as i64;

/// The owner of a list has received a beat of at least one instance within this time, ms: two beats of official
/// clients.
const BEAT_WITHIN_MS: i64 = 10_000;

/// The sender of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sender<'a> {
    /// An official node, or an unknown caller.
    Official,
    /// A Tandem node.
    Tandem {
        /// Its address.
        address: &'a str,
        /// The ring of the sender, joined by commas; empty when unknown.
        ring: &'a str,
    },
}

impl<'a> Sender<'a> {
    /// A Tandem node that did not report its ring.
    pub fn tandem(address: &'a str) -> Self {
        Self::Tandem { address, ring: "" }
    }
}

/// A pushed list that seems outdated, until its owner is asked.
struct Pushed {
    key: String,
    id: ServiceId,
    instances: Vec<Instance>,
    trust: Trust,
}

/// Why a push was refused.
#[derive(Debug, thiserror::Error)]
pub enum ReceiveError {
    /// The body has no key.
    #[error("receive empty entity!")]
    Empty,
    /// The body is not a datum map.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
}

impl Distro {
    /// Takes pushed lists, `PUT /distro/datum` (§8.1).
    ///
    /// # Errors
    /// When the body is no datum map or an empty one.
    pub fn receive(self: &Arc<Self>, body: &[u8], sender: Sender<'_>) -> Result<(), ReceiveError> {
        let map = read_map(body)?;
        if map.is_empty() {
            return Err(ReceiveError::Empty);
        }
        let mut outdated: HashMap<String, Vec<Pushed>> = HashMap::new();
        for (key, datum) in map {
            let Some(id) = ephemeral_service(&key) else { continue };
            // Official nodes check the outer key and store under the inner one, so only equal keys make sense.
            if datum.key.is_some_and(|inner| inner != key) {
                tracing::debug!(key, "list with two different keys ignored");
                continue;
            }
            let Some(instances) = datum.instances else { continue };
            let trust = self.trust(&id, sender);
            if self.seems_outdated(&id, &instances, trust)
                && let Some(owner) = self.owner_to_ask(&id, trust)
            {
                outdated.entry(owner).or_default().push(Pushed { key, id, instances, trust });
                continue;
            }
            self.received(&id);
            let merged = self.apply(&id, instances, Vec::new(), trust);
            self.answer_owner(id, sender, trust, merged);
        }
        for (owner, pushed) in outdated {
            let distro = Arc::clone(self);
            tandem_common::tasks::spawn(async move { distro.ask_owner(&owner, pushed).await });
        }
        Ok(())
    }

    /// Whether a pushed list seems outdated. Signs are: no recent beat in the list; an instance shown as healthy that
    /// its owner would have marked as unhealthy long ago; a removed instance; an older beat than the one known here.
    /// Plain pushes have no sequence number, so one that was delayed by the network may arrive after a newer one.
    fn seems_outdated(&self, id: &ServiceId, instances: &[Instance], trust: Trust) -> bool {
        // Other senders send their removals, or the later of two records stays.
        if !matches!(trust, Trust::Owner { sends_removals: false } | Trust::Stranger) {
            return false;
        }
        let now = now_ms();
        if instances.iter().map(|one| one.last_beat).max().is_some_and(|latest| now - latest > BEAT_WITHIN_MS) {
            return true;
        }
        let judged = self.switches.get().health_check_enabled;
        let silent_for = |one: &Instance| now - one.last_beat - heart_beat_timeout(one);
        if judged && instances.iter().any(|one| one.healthy && !one.marked && silent_for(one) > UNHEALTHY_WITHIN_MS) {
            return true;
        }
        if trust == Trust::Stranger {
            // The local list did not come from this sender, so its beats and removals prove nothing.
            return false;
        }
        let Some(service) = self.registry.get(id) else { return false };
        let state = service.read();
        let is_known_later =
            |one: &Instance| state.ephemeral.get(&one.key()).is_some_and(|known| known.last_beat > one.last_beat);
        instances.iter().any(|one| state.removals.covers(one) || is_known_later(one))
    }

    /// The node to ask for the correct list. A node that does not own the service considers itself or another official
    /// node the owner, because this node is not visible to it.
    pub(super) fn owner_to_ask(&self, id: &ServiceId, trust: Trust) -> Option<String> {
        if trust != Trust::Stranger {
            return self.members.owner(&id.name);
        }
        let official = self.members.peers().into_iter().filter(|peer| !peer.may_be_tandem());
        Ring::new(official.map(|peer| peer.address).collect()).owner(&id.name).map(str::to_owned)
    }

    /// Fetches the lists from their owner. The pushed lists are used only when it does not answer.
    async fn ask_owner(&self, owner: &str, pushed: Vec<Pushed>) {
        let sender = match self.members.is_tandem(owner) {
            true => Sender::tandem(owner),
            false => Sender::Official,
        };
        let mut left = pushed.into_iter();
        loop {
            let asked: Vec<Pushed> = left.by_ref().take(PULL_KEYS_MAX).collect();
            if asked.is_empty() {
                return;
            }
            let keys: Vec<String> = asked.iter().map(|one| one.key.clone()).collect();
            let before = self.receipts_of(&keys);
            let Err(error) = self.pull(owner, &keys, sender).await else { continue };
            tracing::debug!(owner, lists = keys.len(), %error, "the owner of possibly outdated instance lists does \
                not respond");
            for one in asked {
                if before.get(&one.key) == Some(&self.receipt(&one.id)) {
                    self.received(&one.id);
                    self.apply(&one.id, one.instances, Vec::new(), one.trust);
                }
            }
        }
    }

    /// How far a list from this peer is trusted; see the table in `merge`.
    pub(super) fn trust(&self, id: &ServiceId, sender: Sender<'_>) -> Trust {
        match (sender, self.is_from_owner(id, sender)) {
            (Sender::Official, true) => Trust::Owner { sends_removals: false },
            (Sender::Official, false) => Trust::Stranger,
            (Sender::Tandem { address, .. }, true) => {
                // A node of unknown kind may turn out to have the stream.
                let sends_removals = !self.members.has_reported(address) || self.members.streams_with(address);
                Trust::Owner { sends_removals }
            }
            (Sender::Tandem { address, .. }, false) => match self.ownership_transfer.former_owner(&id.name) {
                Some(former) if former.settled && former.address == address && self.responsible(&id.name) => {
                    Trust::FormerOwner { moved_at: former.moved_at }
                }
                _ => Trust::Copy,
            },
        }
    }

    /// Whether the sender counts as the owner of this service. Official nodes do not name themselves in a push.
    pub(super) fn is_from_owner(&self, id: &ServiceId, sender: Sender<'_>) -> bool {
        let ring = self.members.ring();
        let owner = ring.owner(&id.name);
        match sender {
            _ if self.responsible(&id.name) => false,
            Sender::Official => !owner.is_some_and(|owner| self.members.may_be_tandem(owner)),
            Sender::Tandem { address, ring: theirs } => {
                // The sender may have learned only now that it is not the owner, and may have been wrong before.
                let agrees = theirs.is_empty() || Ring::owner_by_text(theirs, &id.name) == Some(address);
                owner == Some(address) && agrees && !self.ownership_transfer.is_transferring(address, id, &ring)
            }
        }
    }

    /// Merges a received list, and the removals of its sender. The service is created when it is unknown and its name
    /// is legal.
    pub(super) fn apply(
        &self,
        id: &ServiceId,
        mut instances: Vec<Instance>,
        removals: Vec<(InstanceKey, i64)>,
        trust: Trust,
    ) -> Merged {
        let is_later = || instances.iter().any(|one| one.origin.is_some()) || self.registry.get(id).is_some();
        if validate::service(id).is_err() && !(is_later() && validate::later_service(id).is_ok()) {
            tracing::debug!(service = %id.name, "list of a service with an illegal name ignored");
            return Merged::default();
        }
        // Official nodes skip these as well.
        instances.retain(|one| !one.ip.is_empty() && cluster_name_syntax(&one.cluster_name).is_ok());
        self.registry.upsert(
            id,
            || ServiceState::new(group_of(&id.name)),
            |state| {
                let merged = merge(state, instances, removals, trust, now_ms());
                let named = state.ephemeral.values().map(|one| &one.cluster_name);
                let new: Vec<_> = named.filter(|name| !state.clusters.contains_key(name.as_str())).cloned().collect();
                new.iter().for_each(|cluster| state.ensure_cluster(cluster));
                state.has_datum = true;
                state.last_modified = now_ms();
                // The result must be replicated. No other node sends a mere copy on, but lists from other senders reach
                // the members directly.
                let news = merged.corrected || merged.changed && trust == Trust::Copy;
                let ephemeral_local = news && self.responsible(&id.name);
                (merged, Change { ephemeral_peer: true, ephemeral_local, ..Change::default() })
            },
        )
    }

    /// Removes an instance that was deregistered at its owner, at this time or later (ms since the epoch).
    pub fn removed_at_owner(&self, id: &ServiceId, key: InstanceKey, at: i64) {
        if !validate::can_exist(id, &key) {
            return;
        }
        let Some(service) = self.registry.get(id) else {
            self.registry.removed_from_absent(id, &key);
            return;
        };
        self.registry.update(&service, |state| {
            let before = state.ephemeral.len();
            remove(state, vec![(key, at)], now_ms());
            let ephemeral_peer = state.ephemeral.len() < before;
            ((), Change { ephemeral_peer, ..Change::default() })
        });
    }

    /// The lists of these keys, as far as they exist, `GET /distro/datum` (§6.3).
    pub fn datums_of<'a>(&self, keys: impl IntoIterator<Item = &'a str>) -> Vec<u8> {
        // Each key counts once, however often it is named.
        let ids: IndexSet<ServiceId> = keys.into_iter().filter_map(ephemeral_service).collect();
        let mut ids: Vec<ServiceId> = ids.into_iter().collect();
        // The order of the official hash table, which starts with 128 places.
        java::sized_hash_order(&mut ids, 128, ephemeral_key);
        written(ids.iter().filter_map(|id| self.registry.get(id)))
    }

    /// All lists, `GET /distro/datums` (§6.4).
    pub fn all_datums(&self) -> Vec<u8> {
        let mut services = self.registry.services();
        // The order of the official concurrent hash table, which starts with 2048 places.
        java::sized_hash_order(&mut services, 2048, |service| ephemeral_key(service.id()));
        written(services)
    }

    /// As [`Distro::all_datums`], in the form for Tandem nodes. Empty while this node loads its lists.
    pub fn all_datums_for_tandem(&self) -> Vec<u8> {
        if *self.first_load.borrow() == FirstLoad::Running {
            return snapshot::BEGINNING.into();
        }
        snapshot::write(&self.registry.services())
    }

    /// The response to a Tandem node that starts: all lists, or the part after this last line of the part before. A node
    /// that has not tried to load its own gives none, because the caller would take the few pushed ones for all.
    pub fn datums_for_starting_node(&self, after: Option<&str>) -> Vec<u8> {
        match after {
            _ if *self.first_load.borrow() != FirstLoad::Over => snapshot::BEGINNING.into(),
            Some(after) => snapshot::write_part(&self.registry, after),
            None => self.all_datums_for_tandem(),
        }
    }

    /// Pulls lists from their owner.
    pub(super) async fn pull(&self, source: &str, keys: &[String], sender: Sender<'_>) -> Result<(), PullError> {
        let before = self.receipts_of(keys);
        let body = self.client.datum(source, keys).await?;
        self.take_pulled(&body, &before, sender)?;
        Ok(())
    }

    /// When each list last came from a peer.
    pub(super) fn receipts_of(&self, keys: &[String]) -> HashMap<String, Option<Instant>> {
        let receipt = |key: &String| ephemeral_service(key).and_then(|id| self.receipt(&id));
        keys.iter().map(|key| (key.clone(), receipt(key))).collect()
    }

    /// Applies lists that were fetched. A list that was pushed meanwhile stays: the push is as recent as the answer,
    /// and later changes are pushed again.
    pub(super) fn take_pulled(
        &self,
        body: &[u8],
        before: &HashMap<String, Option<Instant>>,
        sender: Sender<'_>,
    ) -> Result<(), serde_json::Error> {
        for (key, datum) in read_map(body)? {
            let (Some(id), Some(instances)) = (ephemeral_service(&key), datum.instances) else { continue };
            if before.get(&key) == Some(&self.receipt(&id)) {
                let trust = self.trust(&id, sender);
                let merged = self.apply(&id, instances, Vec::new(), trust);
                self.answer_owner(id, sender, trust, merged);
            }
        }
        Ok(())
    }

    /// Sends the local list to its owner if the owner's list contained instances that were removed.
    pub(super) fn answer_owner(&self, id: ServiceId, sender: Sender<'_>, trust: Trust, merged: Merged) {
        if let (Sender::Tandem { address, .. }, Trust::Owner { .. }, true) = (sender, trust, merged.corrected) {
            self.ownership_transfer.answer(address, id);
        }
    }
}

/// Why a fetch failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum PullError {
    #[error(transparent)]
    Peer(#[from] tandem_common::peers::PeerError),
    #[error("the response cannot be parsed: {0}")]
    Json(#[from] serde_json::Error),
}

/// These services' lists in the official form, as far as they have one.
fn written(services: impl IntoIterator<Item = Arc<Service>>) -> Vec<u8> {
    let mut writer = MapWriter::new();
    for service in services {
        let state = service.read();
        if state.has_datum {
            writer.add(service.id(), &state);
        }
    }
    writer.finish()
}
