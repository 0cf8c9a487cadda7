//! Answers beats in place of the Tandem node that owns their service, and tells it of them once a second.
//!
//! Thousands of clients send a beat every 5 s, each at its own moment. If each of them woke the owner as well, beats
//! would cost more than everything else together.
//!
//! | beat | answered by |
//! |---|---|
//! | of a healthy ephemeral instance in our copy of the list | this node |
//! | of an instance that counts as dead after less than 10 s without a beat | the owner |
//! | of an instance that the owner did not know when it was told last, or that was deregistered through this node | the owner |
//! | while the owner does not take the beats that it is told of | the owner |
//! | any other | the owner |
//!
//! The owner therefore has every beat at most a second late, and a client learns at its next beat that the owner does
//! not know the instance. Our copy stays as it is: only the owner decides about life and death.
//!
//! A message is a `POST /v1/ns/distro/tandem/beats` with a JSON array of beats. The answer lists the positions of
//! those that the owner refused. Each beat contains its time of arrival, because a message may wait for long at a
//! suspended owner, and a beat from before a removal must not restore the instance.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tandem_common::clock::now_ms;
use tandem_common::peers::client::BEATS;
use tandem_common::peers::{PeerError, read_json};
use tandem_common::tasks;
use tandem_common::telemetry::metrics;
use tandem_naming::expiry::heart_beat_timeout;
use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming::write::beat::{self, BeatAnswer};
use tokio::time::sleep;

use super::Distro;
use super::forward_writes::BATCH_MAX;

/// Time between two messages to an owner.
const PERIOD: Duration = Duration::from_secs(1);
/// Shorter times without a beat leave no room for a beat that arrives late, ms.
const TIMEOUT_MIN_MS: i64 = 10_000;
/// How often beats are told again to an owner that does not take them.
const ATTEMPTS_MAX: u32 = 5;
/// Instances that only the owner may answer for. When there are more, all are forgotten.
const DOUBTFUL_MAX: usize = 10_000;
/// How old a beat may be when it reaches the owner, and how far the clocks may differ, ms.
const UNDER_WAY_MAX_MS: u64 = 5_000;

type Named = (ServiceId, InstanceKey);

/// A beat in a message: namespace, grouped service name, cluster, IP address, port, and arrival in ms since the epoch.
#[derive(Serialize, Deserialize)]
struct Beat<'a>(
    #[serde(borrow)] Cow<'a, str>,
    #[serde(borrow)] Cow<'a, str>,
    #[serde(borrow)] Cow<'a, str>,
    #[serde(borrow)] Cow<'a, str>,
    i32,
    i64,
);

/// Beats that were answered here.
#[derive(Debug, Default)]
pub(super) struct Answers {
    /// By owner. A task tells each of these owners.
    owners: Mutex<HashMap<String, Untold>>,
    /// The next beats of these instances go to the owner.
    doubtful: Mutex<HashSet<Named>>,
}

impl Answers {
    /// Whether this beat must go to the owner. The next one need not.
    fn take_doubt(&self, named: &Named) -> bool {
        let mut doubtful = self.doubtful.lock();
        !doubtful.is_empty() && doubtful.remove(named)
    }
}

/// The beats that an owner was not told of yet.
#[derive(Debug, Default)]
struct Untold {
    /// The last beat of each instance, ms since the epoch.
    beats: HashMap<Named, i64>,
    failures: u32,
}

impl Distro {
    /// Answers a beat of a client, if this node may. The owner is told soon.
    pub fn answer_beat(self: &Arc<Self>, owner: &str, id: ServiceId, key: InstanceKey) -> Option<BeatAnswer> {
        let named = (id, key);
        if self.answers.take_doubt(&named) {
            return None;
        }
        let (id, key) = named;
        let service = self.registry.get(&id)?;
        let answer = {
            let state = service.read();
            let known = state.ephemeral.get(&key)?;
            let is_patient = heart_beat_timeout(known) >= TIMEOUT_MIN_MS;
            if !known.healthy || !is_patient || state.persistent.contains_key(&key) {
                return None;
            }
            BeatAnswer::of(known)
        };
        // Shares the name with the registry, so that the next request can reuse the memory of this one.
        let named = (service.id().clone(), key);
        let mut owners = self.answers.owners.lock();
        match owners.get_mut(owner) {
            Some(untold) if untold.failures > 0 || self.members.owns_by_address() => return None,
            Some(untold) => drop(untold.beats.insert(named, now_ms())),
            None if !self.takes_batches(owner) => return None,
            None => {
                owners.insert(owner.to_owned(), Untold { beats: HashMap::from([(named, now_ms())]), failures: 0 });
                tasks::spawn(tell(Arc::clone(self), owner.to_owned()));
            }
        }
        Some(answer)
    }

    /// Notes beats that another node has answered (`POST /distro/tandem/beats`). Returns the positions of those that are
    /// refused: this node does not know the instance or does not own its service, or the time is implausible.
    ///
    /// # Errors
    /// When the message cannot be parsed.
    pub fn receive_beats(&self, body: &[u8]) -> Result<Vec<usize>, serde_json::Error> {
        let (beats, now): (Vec<Beat<'_>>, _) = (read_json(body)?, now_ms());
        let note = |Beat(namespace, name, cluster, ip, port, at)| {
            let key = InstanceKey { ip: ip.into(), port, cluster: cluster.into() };
            at.abs_diff(now) <= UNDER_WAY_MAX_MS
                && self.responsible(&name)
                && beat::refresh(&self.registry, &ServiceId::new(namespace, name), &key, at).is_some()
        };
        Ok(beats.into_iter().enumerate().filter_map(|(position, beat)| (!note(beat)).then_some(position)).collect())
    }

    /// Leaves the next beat of this instance to the owner.
    pub fn doubt(&self, id: ServiceId, key: InstanceKey) {
        let mut doubtful = self.answers.doubtful.lock();
        if doubtful.len() >= DOUBTFUL_MAX {
            doubtful.clear();
        }
        doubtful.insert((id, key));
    }
}

/// Tells an owner of beats until there are no new ones.
async fn tell(distro: Arc<Distro>, owner: String) {
    loop {
        sleep(PERIOD).await;
        let beats: Vec<(Named, i64)> = {
            let mut owners = distro.answers.owners.lock();
            let Some(untold) = owners.get_mut(&owner) else { return };
            if untold.beats.is_empty() || untold.failures >= ATTEMPTS_MAX {
                owners.remove(&owner);
                return;
            }
            untold.beats.drain().collect()
        };
        for batch in beats.chunks(BATCH_MAX) {
            let told = send(&distro, &owner, batch).await;
            let mut owners = distro.answers.owners.lock();
            let untold = owners.entry(owner.clone()).or_default();
            match told {
                Ok(refused) => {
                    untold.failures = 0;
                    for ((id, key), _) in
                        refused.into_iter().take(batch.len()).filter_map(|position| batch.get(position))
                    {
                        distro.doubt(id.clone(), key.clone());
                    }
                }
                Err(error) => {
                    tracing::debug!(owner, beats = batch.len(), %error, "heartbeats have not been reported to their \
                        owner yet");
                    untold.failures += 1;
                    for (named, at) in batch {
                        untold.beats.entry(named.clone()).or_insert(*at);
                    }
                }
            }
        }
    }
}

/// Sends one message. Returns the positions of the beats that the owner refused.
async fn send(distro: &Distro, owner: &str, batch: &[(Named, i64)]) -> Result<Vec<usize>, PeerError> {
    let beats = batch.iter().map(|((id, key), at)| {
        let [namespace, name, cluster, ip] = [&*id.namespace, &id.name, &key.cluster, &key.ip].map(Cow::Borrowed);
        Beat(namespace, name, cluster, ip, key.port, *at)
    });
    metrics::writes_forwarded(owner, batch.len());
    distro.client.batch(owner, BEATS, &beats.collect::<Vec<_>>()).await
}
