//! Replicates the table of connected clients ([`tandem_naming::clients`]) between Tandem nodes.
//!
//! | message | when | request | response |
//! |---|---|---|---|
//! | push | at once after a change, and every second while no member pulls | the next part of the sender's own log | the revision that the receiver has |
//! | pull | every second, when a member changes, and at the start | the revisions that the sender has | the next part of every log, with its digest and its holder's pulse; the present stamp of lists |
//!
//! Pushes make changes fast. Pulls do everything else: they fill a starting node part by part, find differences, show that
//! a holder is alive, and relay holders that the sender cannot reach.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tandem_common::flaw::{Flaw, is_broken};
use tandem_common::peers::PeerError;
use tandem_common::peers::client::{CLIENT_CHANGES, CLIENTS};
use tandem_common::telemetry::logs::Seldom;
use tandem_common::telemetry::metrics;
use tandem_common::{clock, tasks};
use tandem_naming::clients::{Part, Receipt, Revisions};
use tokio::time::{Instant, sleep, timeout};

use super::Distro;
use super::load::ACCEPT_MAX;
use super::pace::{Pace, retry_pause};

/// Time between two pulls from a peer. A claim that only a third node can relay must reach a doubted holder in time for its
/// client to answer.
const PERIOD: Duration = Duration::from_secs(1);
/// Time between two ticks of the table.
const TICK: Duration = Duration::from_secs(1);
/// Gap between two ticks from which the process counts as suspended.
const SUSPENDED: Duration = Duration::from_secs(3);
/// Pause of replication after a suspension. Clients have moved meanwhile, so their closed connections must be read first.
const WAKING: Duration = Duration::from_secs(1);

static FAR_AHEAD: Seldom = Seldom::every(Duration::from_secs(300));

/// The response to a pull.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pulled {
    parts: Vec<Part>,
    /// Whether the responding node has itself loaded the clients of its peers.
    is_loaded: bool,
    /// What that node would stamp a list with now.
    stamp_ms: Option<i64>,
}

/// The state of the exchange with all peers.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    /// The own revision that each peer has acknowledged.
    acknowledged: Mutex<HashMap<String, u64>>,
    /// Held while a node fetches further parts, so that it does not fetch the same ones from every peer.
    catching_up: tokio::sync::Mutex<()>,
    is_loaded: AtomicBool,
    /// When a member last pulled.
    pulled: Mutex<Option<Instant>>,
    /// The last tick, and until when the process is waking.
    ticked: Mutex<Option<(Instant, Instant)>>,
}

impl Exchange {
    pub(super) fn forget(&self, peer: &str) {
        self.acknowledged.lock().remove(peer);
    }

    async fn until_awake(&self) {
        let is_waking = |(tick, end): (Instant, Instant)| tick.elapsed() > SUSPENDED || Instant::now() < end;
        while self.ticked.lock().is_some_and(is_waking) {
            sleep(WAKING / 10).await;
        }
    }
}

impl Distro {
    /// Responds to the pull of a member that has these revisions.
    pub async fn clients_beyond(&self, known: &Revisions) -> Pulled {
        self.exchange.until_awake().await;
        *self.exchange.pulled.lock() = Some(Instant::now());
        let (parts, is_loaded) = (self.clients.parts(known), self.exchange.is_loaded.load(Ordering::Relaxed));
        Pulled { parts, is_loaded, stamp_ms: Some(self.registry.stamps().now()) }
    }

    /// Whether a peer that is up lacks own changes up to this revision.
    pub(super) fn has_unsent_clients(&self, revision: u64) -> bool {
        let acknowledged = self.exchange.acknowledged.lock().clone();
        let lacks = |peer: &str| acknowledged.get(peer).copied().unwrap_or(0) < revision;
        let counts = |peer: &str| self.members.is_up(peer) && self.members.streams_with(peer);
        self.members.peers().iter().any(|peer| lacks(&peer.address) && counts(&peer.address))
    }
}

/// Lets the time of the table pass, until dropped.
pub(super) async fn tick(distro: Arc<Distro>) {
    let (mut last, mut waking_until) = (Instant::now(), Instant::now());
    loop {
        *distro.exchange.ticked.lock() = Some((last, waking_until));
        clock::next_tick(TICK).await;
        if std::mem::replace(&mut last, Instant::now()).elapsed() > SUSPENDED {
            distro.clients.was_suspended();
            waking_until = last + WAKING;
        }
        distro.clients.tick();
    }
}

/// Fetches the clients of all holders. Returns when a peer that has them is through, or when no peer has more to give.
pub(super) async fn load(distro: &Distro) {
    let (members, peers) = (&distro.members, distro.members.peers());
    let may_have_clients = |peer: &&str| {
        let may_be_able = !members.has_reported(peer) && !members.owns_by_address();
        distro.settings.peer_stream && (may_be_able || members.streams_with(peer))
    };
    let fetch = async |peer| {
        distro.client.reach(peer, ACCEPT_MAX).await?;
        catch_up(distro, peer).await
    };
    let mut fetched: FuturesUnordered<_> =
        peers.iter().map(|peer| peer.address.as_str()).filter(may_have_clients).map(fetch).collect();
    while fetched.next().await.is_some_and(|is_loaded| is_loaded != Ok(true)) {}
    distro.clients.has_loaded();
    distro.exchange.is_loaded.store(true, Ordering::Relaxed);
}

/// Pushes to a peer and pulls from it, until dropped.
pub(super) async fn exchange(distro: Arc<Distro>, peer: String) {
    futures::future::join(push(&distro, &peer), pull(&distro, &peer)).await;
}

async fn push(distro: &Distro, peer: &str) {
    let (mut revision, mut membership) = (distro.clients.revision(), distro.members.subscribe());
    let (mut pace, mut sent, mut failures, mut waiting_since) = (Pace::new(), 0, 0, Instant::now());
    loop {
        // The senders of both channels live as long as `distro`.
        let has_change = timeout(PERIOD, revision.wait_for(|revision| *revision > sent)).await.is_ok();
        // Members that cannot call this node learn only by a push that it is alive.
        let is_unheard = sent > 0 && distro.exchange.pulled.lock().is_none_or(|at| at.elapsed() > SUSPENDED);
        if !has_change && (!is_unheard || is_broken(Flaw::NeverPulls)) {
            continue;
        }
        if failures == 0 {
            waiting_since = Instant::now();
        }
        membership.mark_unchanged();
        if !distro.members.streams_with(peer) {
            let _ = membership.changed().await;
            continue;
        }
        pace.wait().await;
        distro.exchange.until_awake().await;
        let changes = usize::try_from(*revision.borrow() - sent).unwrap_or(usize::MAX);
        pace.sends(changes);
        let part = distro.clients.changes(sent);
        let body = serde_json::to_vec(&part).unwrap_or_default();
        let bytes = body.len();
        match distro.client.clients::<Receipt>(peer, CLIENT_CHANGES, body).await {
            Ok(receipt) => {
                // The lists of HTTP clients share these gauges, so they are not reset by every push.
                if std::mem::take(&mut failures) > 0 || sent == 0 {
                    metrics::sync_backlog(peer, 0, Duration::ZERO);
                }
                metrics::sync_sent(peer, bytes, part.instances());
                metrics::synced(peer, waiting_since.elapsed());
                sent = receipt.revision.min(*revision.borrow());
                distro.exchange.acknowledged.lock().insert(peer.to_owned(), sent);
            }
            Err(error) => {
                metrics::sync_failed(peer);
                metrics::sync_backlog(peer, changes, waiting_since.elapsed());
                if failures == 0 {
                    tracing::info!(peer, %error, "push of clients failed, will be retried");
                }
                let pause = retry_pause(failures, distro.settings.sync_retry_delay);
                failures = if timeout(pause, membership.changed()).await.is_ok() { 1 } else { failures + 1 };
            }
        }
    }
}

async fn pull(distro: &Distro, peer: &str) {
    let (mut membership, mut error) = (distro.members.subscribe(), None);
    loop {
        if error != Some(PeerError::Timeout) {
            tokio::select! {
                biased;
                _ = membership.changed() => {}
                () = clock::next_tick(PERIOD) => {}
            }
        }
        let is_due = distro.members.streams_with(peer) && distro.exchange.is_loaded.load(Ordering::Relaxed);
        error = if is_due { catch_up(distro, peer).await.err() } else { None };
        error.iter().for_each(|error| tracing::debug!(peer, %error, "clients could not be pulled"));
    }
}

/// Pulls until the peer has no further parts. Returns whether that peer has loaded the clients of the others.
async fn catch_up(distro: &Distro, peer: &str) -> Result<bool, PeerError> {
    if is_broken(Flaw::NeverPulls) {
        return Ok(true);
    }
    let mut turn = None;
    loop {
        let body = serde_json::to_vec(&distro.clients.revisions()).unwrap_or_default();
        let Pulled { parts, is_loaded, stamp_ms } = distro.client.clients(peer, CLIENTS, body).await?;
        let stamp_ms = stamp_ms.filter(|_| !is_broken(Flaw::StampsAlone));
        if stamp_ms.is_some_and(|stamp_ms| !distro.registry.stamps().follow(stamp_ms)) && FAR_AHEAD.is_due() {
            tracing::warn!(
                peer,
                "the clock of this member is more than a minute ahead, so clients that switch from it ignore the \
                 instance lists of this node"
            );
        }
        let mut wants_more = false;
        for part in parts {
            let receive = || distro.clients.receive(part);
            let receipt = if turn.is_some() { tasks::wait(receive) } else { receive() };
            wants_more |= receipt.map_err(|error| PeerError::Transport(error.to_string()))?.wants_more;
        }
        if !wants_more {
            return Ok(is_loaded);
        }
        if turn.is_none() {
            turn = Some(distro.exchange.catching_up.lock().await);
        }
    }
}
