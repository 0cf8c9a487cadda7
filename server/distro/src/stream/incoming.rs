//! Handles messages of the stream: validates them against the local lists and applies them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::Deserialize;
use smallvec::SmallVec;
use tandem_common::clock::now_ms;
use tandem_common::peers;
use tandem_naming::changes::Change;
use tandem_naming::datum::instances::received;
use tandem_naming::model::fingerprint::{Digest, Fingerprint};
use tandem_naming::model::validate::cluster_name_syntax;
use tandem_naming::model::{Instance, InstanceKey, Instances, ServiceId, ServiceState};

use super::super::Distro;
use super::super::merge::{self, Trust};
use super::super::receive::Sender;
use super::Answer;

/// A list that mostly has one item, which needs no allocation.
type Few<T> = SmallVec<[T; 1]>;

/// A message, as it is sent.
#[derive(Deserialize)]
pub(super) struct Message<'a> {
    session: String,
    sequence: u64,
    #[serde(borrow)]
    services: Vec<Entry<'a>>,
}

/// The list of one service: complete, or as changes to an earlier list.
#[derive(Deserialize)]
struct Entry<'a> {
    #[serde(borrow)]
    namespace: Cow<'a, str>,
    #[serde(borrow)]
    name: Cow<'a, str>,
    put: Few<Instance>,
    since: Option<Since>,
    /// Recent removals. In a message of changes, the removals since the last message.
    #[serde(default)]
    #[serde(rename = "gone")]
    removals: Vec<Removal>,
    /// Set by a former owner: since when it received the beats of the clients itself, ms since the epoch.
    #[serde(rename = "heard")]
    beats_since: Option<i64>,
    /// The last beats, ms since the epoch. Only sent with a digest.
    #[serde(default)]
    beats: HashMap<Fingerprint, i64>,
}

#[derive(Deserialize)]
struct Removal {
    ip: String,
    port: i32,
    cluster: String,
    /// The removal covers beats up to this time, ms since the epoch.
    until: i64,
}

#[derive(Deserialize)]
struct Since {
    /// Digest of the list before the changes.
    base: Digest,
    /// Digest of the list after the changes.
    result: Digest,
    /// The records that are no longer in the list, including those that were replaced.
    removed: Few<Fingerprint>,
}

/// The current sessions of the peers.
#[derive(Debug, Default)]
pub(crate) struct Incoming {
    sessions: Mutex<BTreeMap<String, Arc<Mutex<Session>>>>,
}

/// The current session of a sender. Locked while a message is applied, so that messages keep their order.
#[derive(Debug, Default)]
struct Session {
    name: String,
    last: u64,
}

impl Distro {
    /// Applies a message of changes from a member (`POST /distro/tandem/changes`).
    ///
    /// # Errors
    /// When the message cannot be parsed.
    pub fn receive_changes(&self, body: &[u8], sender: Sender<'_>) -> Result<Answer, serde_json::Error> {
        let message: Message<'_> = peers::read_json(body)?;
        let address = match sender {
            Sender::Tandem { address, .. } => address,
            Sender::Official => "",
        };
        let session = {
            let mut sessions = self.incoming.sessions.lock();
            // At most one session per member.
            sessions.retain(|known, _| known == address || self.members.is_member(known));
            Arc::clone(sessions.entry(address.to_owned()).or_default())
        };
        let mut session = session.lock();
        if session.name.is_empty() || message.session != session.name || message.sequence <= session.last {
            *session = Session { name: format!("{:016x}", rand::random::<u64>()), last: 0 };
            return Ok(Answer { session: session.name.clone(), accepted: false, behind: Vec::new() });
        }
        session.last = message.sequence;
        let entries = message.services.into_iter().enumerate();
        let behind = entries.filter_map(|(position, entry)| (!self.take(entry, sender)).then_some(position)).collect();
        Ok(Answer { session: session.name.clone(), accepted: true, behind })
    }

    /// Whether the service moves from this peer to this node, as far as this node knows. While the ring changes, the
    /// peer may still be the owner. A node that has just started knows no other owner.
    fn was_responsible(&self, id: &ServiceId, sender: Sender<'_>) -> bool {
        let Sender::Tandem { address, .. } = sender else { return false };
        let former = self.ownership_transfer.former_owner(&id.name).map(|former| former.address);
        self.is_from_owner(id, sender)
            || former.is_none_or(|former| former == address || former == self.members.self_address())
    }

    /// Applies one entry. Returns false if its changes do not fit the local list.
    fn take(&self, entry: Entry<'_>, sender: Sender<'_>) -> bool {
        let now = now_ms();
        let service = self.registry.find(&entry.namespace, &entry.name);
        let id = service.as_ref().map_or_else(|| ServiceId::new(entry.namespace, entry.name), |it| it.id().clone());
        let put: Few<Instance> = entry.put.into_iter().map(received).collect();
        let removals: Vec<_> = entry.removals.into_iter().map(Removal::into_key).collect();
        let beats_since = entry.beats_since.filter(|_| self.was_responsible(&id, sender));
        let Some(since) = entry.since else {
            let trust = match self.trust(&id, sender) {
                // A peer with the stream sends its removals.
                Trust::FormerOwner { .. } => Trust::Copy,
                trust => trust,
            };
            self.received(&id);
            let merged = self.apply(&id, put.into_vec(), removals, trust);
            // Noted once more: a message to a peer that was written meanwhile may or may not contain the change.
            self.received(&id);
            if let (Some(since), Some(service)) = (beats_since, self.registry.get(&id)) {
                self.registry.update(&service, |state| (state.beat_grace.transferred(since, now), Change::default()));
            }
            match sender {
                Sender::Tandem { address, .. } if merged.corrected && self.responsible(&id.name) => {
                    self.ownership_transfer.answer(address, id);
                }
                _ => self.answer_owner(id, sender, trust, merged),
            }
            return true;
        };
        let Some(service) = service else { return false };
        let is_from_owner = self.is_from_owner(&id, sender);
        // A service that is being removed is empty, and changes never start from an empty list.
        let applied = self.registry.update(&service, |state| {
            let applied = apply_changes(state, put, &removals, &since, &entry.beats, is_from_owner, now);
            if applied != Applied::Not {
                // These instances are no longer in the list.
                merge::remove(state, removals, now);
                if let Some(since) = beats_since {
                    state.beat_grace.transferred(since, now);
                }
            }
            let ephemeral_peer = applied == Applied::Changed;
            (applied != Applied::Not, Change { ephemeral_peer, ..Change::default() })
        });
        if applied {
            self.received(&id);
        }
        applied
    }
}

impl Removal {
    fn into_key(self) -> (InstanceKey, i64) {
        (InstanceKey { ip: self.ip.into(), port: self.port, cluster: self.cluster.into() }, self.until)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Applied {
    Changed,
    /// The list already equals the sender's: the answer to an earlier message was lost, or the sender asks whether the
    /// lists are equal.
    Before,
    Not,
}

/// Applies all changes or none.
fn apply_changes(
    state: &mut ServiceState,
    put: Few<Instance>,
    removals: &[(InstanceKey, i64)],
    since: &Since,
    beats: &HashMap<Fingerprint, i64>,
    is_from_owner: bool,
    now: i64,
) -> Applied {
    if !state.has_datum {
        return Applied::Not;
    }
    let digest = state.ephemeral.digest();
    if digest == since.result {
        if !beats.is_empty() {
            // The later beat counts, because this node may have received one itself.
            state.ephemeral.change_beats(|fingerprint, known| {
                beats.get(&fingerprint).map_or(known, |beat| known.max(merge::plausible(*beat, now)))
            });
        }
        return Applied::Before;
    }
    // If the list must be merged, changes to it are of no use.
    if digest != since.base || !is_from_owner {
        return Applied::Not;
    }
    let has_duplicates = put.len() > 1 && put.iter().map(Instance::key).collect::<HashSet<_>>().len() < put.len();
    if has_duplicates {
        return Applied::Not;
    }
    let result = since.removed.iter().fold(digest, |digest, one| digest.replace(Some(*one), None));
    let result = put.iter().fold(result, |digest, one| digest.replace(None, Some(Fingerprint::of(one))));
    // Without the records that are only replaced, these are the instances that are no longer in the list.
    let mut gone: BTreeSet<Fingerprint> = since.removed.iter().copied().collect();
    let replaces = |one: &Instance| state.ephemeral.fingerprint(&one.key()).is_none_or(|known| gone.remove(&known));
    let fits = put.iter().all(replaces);
    let Some(gone) = keys_of(&gone, &state.ephemeral, removals) else { return Applied::Not };
    let usable = |one: &Instance| !one.ip.is_empty() && cluster_name_syntax(&one.cluster_name).is_ok();
    // The sender then sends the whole list, which is merged.
    let removed_here = put.iter().any(|one| state.removals.covers(one));
    if result != since.result || !fits || removed_here || !put.iter().all(usable) {
        return Applied::Not;
    }
    state.ephemeral.remove_all(&gone);
    for mut instance in put {
        let key = instance.key();
        instance.last_beat = merge::plausible(instance.last_beat, now);
        if let Some(known) = state.ephemeral.get(&key) {
            // As with whole lists, the later beat counts, because this node may have received one itself.
            instance.last_beat = instance.last_beat.max(known.last_beat);
        } else {
            // A cluster that has instances is never removed.
            state.ensure_cluster(&key.cluster);
        }
        state.removals.outdated(&key);
        state.ephemeral.insert(instance);
    }
    state.last_modified = now;
    Applied::Changed
}

/// The keys of the records with these fingerprints. `None` if the list lacks one of them. The list is searched only if
/// the removals of the message do not name all of them.
fn keys_of(
    fingerprints: &BTreeSet<Fingerprint>,
    list: &Instances,
    removals: &[(InstanceKey, i64)],
) -> Option<HashSet<InstanceKey>> {
    let is_wanted = |key: &&InstanceKey| list.fingerprint(key).is_some_and(|one| fingerprints.contains(&one));
    let mut keys: HashSet<_> = removals.iter().map(|(key, _)| key).filter(is_wanted).cloned().collect();
    if keys.len() < fingerprints.len() {
        keys.extend(list.fingerprinted().filter(|(one, _)| fingerprints.contains(one)).map(|(_, one)| one.key()));
    }
    (keys.len() == fingerprints.len()).then_some(keys)
}
