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
//! A message says when each beat arrived. It may wait for long at an owner that is suspended, and a beat from before a
//! removal must not restore the instance.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use smol_str::ToSmolStr as _;
use tandem_common::clock::now_ms;
use tandem_common::tasks;
use tandem_naming::expiry::heart_beat_timeout;
use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming::write::beat::BeatAnswer;
use tokio::time::sleep;

use super::Distro;
use super::forward_writes::{BATCH_MAX, Kind, Write, send};

/// Time between two messages to an owner.
const PERIOD: Duration = Duration::from_secs(1);
/// Shorter times without a beat leave no room for a beat that arrives late, ms.
const TIMEOUT_MIN_MS: i64 = 10_000;
/// How often beats are told again to an owner that does not take them.
const ATTEMPTS_MAX: u32 = 5;
/// Instances that only the owner may answer for. When there are more, all are forgotten.
const DOUBTFUL_MAX: usize = 10_000;

type Named = (ServiceId, InstanceKey);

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

/// What an owner was not told yet.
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
        let answer = {
            let (id, key) = &named;
            let service = self.registry.get(id)?;
            let state = service.read();
            let known = state.ephemeral.get(key)?;
            let is_patient = heart_beat_timeout(known) >= TIMEOUT_MIN_MS;
            if !known.healthy || !is_patient || state.persistent.contains_key(key) {
                return None;
            }
            BeatAnswer::of(known)
        };
        let mut owners = self.answers.owners.lock();
        match owners.get_mut(owner) {
            Some(untold) if untold.failures > 0 => return None,
            Some(untold) => drop(untold.beats.insert(named, now_ms())),
            None if !self.takes_batches(owner) => return None,
            None => {
                owners.insert(owner.to_owned(), Untold { beats: HashMap::from([(named, now_ms())]), failures: 0 });
                tasks::spawn(tell(Arc::clone(self), owner.to_owned()));
            }
        }
        Some(answer)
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
            let told = send(&distro, &owner, &batch.iter().map(light_beat).collect::<Vec<_>>()).await;
            let mut owners = distro.answers.owners.lock();
            let untold = owners.entry(owner.clone()).or_default();
            match told {
                Ok(answers) => {
                    untold.failures = 0;
                    for (((id, key), _), _) in batch.iter().zip(answers).filter(|(_, (status, _))| *status != 200) {
                        distro.doubt(id.clone(), key.clone());
                    }
                }
                Err(error) => {
                    tracing::debug!(owner, beats = batch.len(), %error, "beats not told yet");
                    untold.failures += 1;
                    for (named, at) in batch {
                        untold.beats.entry(named.clone()).or_insert(*at);
                    }
                }
            }
        }
    }
}

fn light_beat(((id, key), at): &(Named, i64)) -> Write {
    let params = [
        ("namespaceId", &*id.namespace),
        ("serviceName", &*id.name),
        ("clusterName", &*key.cluster),
        ("ip", &*key.ip),
        ("port", &*key.port.to_smolstr()),
    ];
    let params = params.map(|(name, value)| (name.into(), value.into())).into();
    Write { kind: Kind::Beat, params, accept: String::new(), answered: Some(*at) }
}
