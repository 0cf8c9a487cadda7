//! Loads the lists of the peers at start, before clients are served (compat/spec/distro.md §8.5).
//!
//! Official nodes take the first answer, even an empty one, and wait 30 s when there is no answer. This node accepts an
//! empty answer only when no peer has data, does not wait for a slow peer alone, and retries quickly.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tandem_cluster::readiness::Status;
use tandem_common::flaw::{Flaw, is_broken};
use tandem_common::peers::PeerError;
use tandem_common::tasks;
use tandem_naming::datum::instances::{Datum, read_one, split_map};
use tandem_naming::datum::keys::ephemeral_service;
use tandem_naming::model::{Instance, ServiceId};

use super::Distro;
use super::merge::Trust;
use super::stream::snapshot;

/// Time in which a peer must accept a connection. An unreachable peer must not delay the start, and even a busy process
/// accepts connections, because the kernel does it.
pub(super) const ACCEPT_MAX: Duration = Duration::from_millis(500);
/// How long a peer has for its whole answer before the next one is asked as well. Every answer costs a peer the writing of
/// all its lists, and one is enough.
const HEAD_START: Duration = Duration::from_secs(1);
/// How long the start of a node waits until a peer that accepted the connection begins its answer. Official nodes
/// answer as soon as they have started, but a JVM may be busy. Without the answer, clients of this node would miss
/// instances.
const FIRST_HEAD_MAX: Duration = Duration::from_secs(3);
/// How long the start of a node waits for the rest of answers that have begun. Further parts have their own time.
const FIRST_ATTEMPT_MAX: Duration = Duration::from_secs(5);
/// How long a later attempt waits for a peer to begin its answer.
const HEAD_MAX: Duration = Duration::from_secs(5);
/// First pause between further attempts. Each further pause is twice as long, up to the configured one.
const RETRY_MIN: Duration = Duration::from_millis(200);
/// Number of further attempts. After them, the checksums of the peers repair what is missing.
const ATTEMPTS_MAX: u32 = 20;
/// Maximum number of parts from one peer: more data than a node holds.
const PARTS_MAX: u32 = 4_096;

/// The outcome of asking the peers.
enum Begun {
    No,
    Whole,
    /// This peer has further parts after that last line.
    Part {
        peer: String,
        last: String,
    },
}

/// Tries once. Returns true if a peer answered, or if the member list names no peer.
pub(super) async fn first_attempt(distro: &Arc<Distro>) -> bool {
    let begun = tokio::time::timeout(FIRST_ATTEMPT_MAX, begin(distro, FIRST_HEAD_MAX)).await;
    finish(distro, begun.unwrap_or(Begun::No)).await
}

/// Goes on after a failed first attempt: DNS may have been stale, or the network down. A node with a Raft quorum has peers
/// to ask, so its clients wait for one attempt from then on.
pub(super) async fn again(distro: Arc<Distro>, status: Arc<Status>) {
    let is_loaded = tokio::select! {
        biased;
        true = retry(&distro) => true,
        () = status.wait_consensus() => distro.members.peers().is_empty() || first_attempt(&distro).await,
    };
    if is_loaded {
        super::clients::load(&distro).await;
    }
    status.hold(false);
    if !is_loaded && !retry(&distro).await {
        tracing::warn!("no peer sent its instance lists; the next exchange of checksums repairs this");
    }
    status.data_is_ready();
}

/// Tries until a peer has answered, with growing pauses and at most [`ATTEMPTS_MAX`] times.
async fn retry(distro: &Arc<Distro>) -> bool {
    let mut pause = RETRY_MIN;
    for _ in 0..ATTEMPTS_MAX {
        tokio::time::sleep(pause).await;
        // Members of Nacos 2.x have no such lists, and send their clients by themselves.
        if distro.members.owns_by_address() || finish(distro, begin(distro, HEAD_MAX).await).await {
            return true;
        }
        pause = (pause * 2).min(distro.settings.load_data_retry_delay);
    }
    false
}

/// Asks the peers until one answers with data. The next peer is asked as soon as an answer is of no use, and at the latest
/// after [`HEAD_START`].
async fn begin(distro: &Arc<Distro>, head_max: Duration) -> Begun {
    let peers = distro.members.peers();
    // A node that finds its members through DNS cannot tell that it is alone.
    let mut answered = peers.is_empty() && distro.members.secret().is_none();
    let mut unasked = peers.iter().map(|peer| peer.address.as_str());
    let mut answers = FuturesUnordered::new();
    loop {
        let limit = match unasked.next() {
            Some(peer) => {
                answers.push(async move { (peer, ask(distro, peer, head_max).await) });
                HEAD_START
            }
            None if answers.is_empty() => return if answered { Begun::Whole } else { Begun::No },
            None => Duration::MAX,
        };
        let Ok(Some((peer, answer))) = tokio::time::timeout(limit, answers.next()).await else { continue };
        match answer {
            Ok(body) => match apply(distro, &body) {
                Ok(0) => answered = true,
                Ok(services) => {
                    tracing::info!(peer, services, "loaded");
                    let part = |last: &str| Begun::Part { peer: peer.to_owned(), last: last.to_owned() };
                    return snapshot::split(&body).1.map_or(Begun::Whole, part);
                }
                Err(error) => tracing::warn!(peer, %error, "snapshot cannot be parsed"),
            },
            Err(error) => tracing::debug!(peer, %error, "no snapshot"),
        }
    }
}

async fn ask(distro: &Distro, peer: &str, head_max: Duration) -> Result<Bytes, PeerError> {
    distro.client.reach(peer, ACCEPT_MAX).await?;
    // A node that has just started does not know the kind of its peers (compat/DIFFERENCES.md, B40).
    match distro.members.may_be_tandem(peer) {
        true => distro.client.datums_after(peer, head_max, &distro.ring_text(), "").await,
        false => distro.client.datums(peer, head_max, None).await,
    }
}

/// Loads the remaining parts. Returns whether this node has all lists then.
async fn finish(distro: &Distro, begun: Begun) -> bool {
    let Begun::Part { peer, mut last } = begun else { return matches!(begun, Begun::Whole) };
    for _ in 0..PARTS_MAX {
        let part = distro.client.datums_after(&peer, HEAD_MAX, &distro.ring_text(), &last).await;
        let Some(part) = part.ok().filter(|part| apply(distro, part).is_ok()) else { break };
        let Some(next) = snapshot::split(&part).1 else { return true };
        next.clone_into(&mut last);
    }
    tracing::warn!(peer, "a part of the lists could not be loaded");
    false
}

/// Applies a snapshot and returns the number of its services. A list that a peer pushed meanwhile is newer and stays. A
/// list that clients changed meanwhile is merged with the snapshot: otherwise it would replace the complete lists at
/// the other members.
///
/// # Errors
/// If the snapshot is not the JSON that members send.
pub fn apply(distro: &Distro, body: &[u8]) -> Result<usize, serde_json::Error> {
    let is_ignored = is_broken(Flaw::IgnoresSnapshot);
    let take = |id: ServiceId, instances: Vec<Instance>| {
        if !is_ignored && distro.receipt(&id).is_none() {
            // Local data at this point was written after the start.
            distro.apply(&id, instances, Vec::new(), Trust::FormerOwner { moved_at: 0 });
        }
    };
    if let Some(lists) = snapshot::split(body).0.strip_prefix(snapshot::BEGINNING.as_bytes()) {
        return snapshot::read(lists, take);
    }
    let lists = split_map(body)?;
    let services = lists.len();
    tasks::on_all_processors(lists, |(key, datum)| match (ephemeral_service(&key), read_one(datum)) {
        (Some(id), Ok(Datum { instances: Some(instances), .. })) => take(id, instances),
        (_, Ok(_)) => {}
        (_, Err(error)) => {
            tracing::warn!(key = &*key, %error, "an instance list cannot be read; the next exchange of checksums \
                repairs this")
        }
    });
    Ok(services)
}
