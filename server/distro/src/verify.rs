//! Checks every few seconds that all peers have the lists of this node, so that differences are found and repaired
//! (compat/spec/distro.md §6.2, §7.5).
//!
//! A Tandem peer is first asked whether one digest over all lists fits its copies. It gets the checksum of every list,
//! as official peers always do, only when the digest does not fit.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tandem_cluster::ring::Ring;
use tandem_common::flaw::{Flaw, is_broken};
use tandem_common::tasks;
use tandem_naming::datum::keys::ephemeral_key;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::fingerprint::{Digest, Fingerprint};
use tokio::time::Instant;

use super::Distro;
use super::one_call_per_peer::OneCallPerPeer;
use super::receive::Sender;

/// Digests are computed anew after this time, even if no change was announced.
const DIGESTS_MAX_AGE: Duration = Duration::from_secs(60);

/// The digest over all lists of each owner, as of the last time that one was needed. All peers ask every few seconds, and
/// mostly nothing has changed.
#[derive(Debug, Default)]
pub(super) struct Digests(Mutex<Option<Computed>>);

#[derive(Debug)]
struct Computed {
    /// [`Registry::revision`](tandem_naming::registry::Registry::revision) and ring at that time.
    of: (u64, Arc<Ring>),
    at: Instant,
    by_owner: HashMap<String, Digest>,
}

/// Checks until dropped.
pub(super) async fn run(distro: Arc<Distro>) {
    let mut calls = OneCallPerPeer::default();
    loop {
        tokio::time::sleep(distro.settings.verify_interval).await;
        distro.forget_receipts();
        tasks::apart(async { send(&distro, &mut calls) }).await;
    }
}

/// Begins one round. Tandem peers are asked in every state, so that a returning peer has its data before it is UP.
fn send(distro: &Arc<Distro>, calls: &mut OneCallPerPeer) {
    let peers = distro.members.peers();
    if peers.is_empty() || distro.members.owns_by_address() || is_broken(Flaw::NeverVerifies) {
        return;
    }
    let ring = distro.ring_text();
    // A node that is not in the ring, or to which the ring does not apply, is responsible for other lists than its peers
    // think. The empty text fits none, so they get the checksums.
    let follows_ring =
        distro.switches.get().distro_enabled && distro.members.ring().contains(distro.members.self_address());
    let digest = match follows_ring {
        true => distro.digest(distro.members.self_address()).to_string(),
        false => String::new(),
    };
    // Written when the first peer needs them.
    let checksums: Arc<OnceLock<Option<Bytes>>> = Arc::default();
    for peer in peers {
        if !distro.may_receive_lists(&peer.address) {
            continue;
        }
        let (distro, checksums) = (Arc::clone(distro), Arc::clone(&checksums));
        let (ring, digest, address) = (ring.clone(), digest.clone(), peer.address.clone());
        let is_tandem = peer.is_tandem();
        calls.start(&peer.address, async move {
            let answers_digests = distro.members.streams_with(&address);
            if answers_digests && distro.client.has_digest(&address, &digest, &ring).await.unwrap_or(false) {
                return;
            }
            let written = tasks::apart(async { checksums.get_or_init(|| body(&distro)).clone() }).await;
            // An official node without owned lists sends nothing, so stale copies of its lists stay at other nodes for
            // ever.
            let of_none = is_tandem.then_some(Bytes::from_static(b"{}"));
            let Some(body) = written.or(of_none) else { return };
            let ring = is_tandem.then_some(&*ring);
            if let Err(error) = distro.client.verify(&address, body, ring).await {
                tracing::debug!(peer = address, %error, "checksums not delivered");
            }
        });
    }
}

impl Distro {
    /// The digest over all lists that a member owns.
    fn digest(&self, owner: &str) -> Digest {
        let of = (self.registry.revision(), self.members.ring());
        let mut computed = self.digests.0.lock();
        let is_current = |known: &&Computed| known.of == of && known.at.elapsed() < DIGESTS_MAX_AGE;
        if let Some(known) = computed.as_ref().filter(is_current) {
            return known.by_owner.get(owner).copied().unwrap_or_default();
        }
        let mut by_owner: HashMap<String, Digest> = HashMap::new();
        for service in self.registry.services() {
            let state = service.read();
            if state.has_datum
                && let Some(owner) = of.1.owner(&service.id().name)
            {
                let list = Fingerprint::of_list(service.id(), state.ephemeral.digest());
                let digest = by_owner.entry(owner.to_owned()).or_default();
                *digest = digest.replace(None, Some(list));
            }
        }
        let digest = by_owner.get(owner).copied().unwrap_or_default();
        *computed = Some(Computed { of, at: Instant::now(), by_owner });
        digest
    }

    /// Whether the copies of all lists that a Tandem node owns have this digest (`POST /distro/tandem/digest`).
    pub fn has_digest(&self, digest: &[u8], sender: Sender<'_>) -> bool {
        let Sender::Tandem { address, ring } = sender else { return false };
        ring == self.ring_text() && self.digest(address).to_string().as_bytes() == digest
    }
}

/// Checksums of all owned lists. `None` if there are none, because official nodes never send an empty message.
pub(super) fn body(distro: &Distro) -> Option<Bytes> {
    let mut json = JsonBuffer::for_members();
    for service in distro.registry.services() {
        let id = service.id();
        if !distro.responsible(&id.name) {
            continue;
        }
        let state = service.read();
        if !state.has_datum {
            continue;
        }
        let checksum = state.ephemeral.checksum();
        drop(state);
        json.raw(if json.is_empty() { "{" } else { "," }).string(&ephemeral_key(id)).raw(":").string(&checksum);
    }
    if json.is_empty() {
        return None;
    }
    json.raw("}");
    Some(json.into_bytes().into())
}
