//! What this node asks of its peers.

use std::time::Duration;

use anyhow::Context as _;
use futures::{StreamExt as _, stream};
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use smol_str::SmolStr;
use tandem_common::compat::Behaviour;
use tandem_common::telemetry::metrics;
use tokio::time::{Instant, sleep, sleep_until};

use super::data::{Body, ClientData, Operation, Request, Snapshot, Verification};
use super::{COPIES, COPY_MAX, Distro, Due, Kind, REQUEST, http};
use crate::link::{CALL_MAX, CallError};

/// Calls of one kind to one peer at a time. No two changes are about one client, because the last to arrive wins.
const CALLS_MAX: usize = 32;
const VERIFY_PERIOD: Duration = Duration::from_secs(5);
/// A little more than that, so that a verification follows every heartbeat.
const HEARD_WITHIN: Duration = Duration::from_secs(6);
/// A client that is verified without a revision is sent again after so many verifications: the peer may have lost its instances.
const REPEAT_ROUNDS: u64 = 12;
/// Pause after a failure.
const RETRY: Duration = Duration::from_millis(500);
/// After a partition, members return one by one within this time.
const RING_SETTLES: Duration = Duration::from_secs(6);
/// How long a doubtful client stays after it has gone to another owner.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(20);
/// How long after a partition an HTTP client without a new heartbeat is withheld. By default such a client expires earlier.
const UNHEARD_MAX: Duration = Duration::from_secs(35);
const SNAPSHOT_MAX: Duration = Duration::from_secs(20);

impl Distro {
    /// Keeps a peer up to date, until dropped.
    pub(crate) async fn serve(&self, peer: &str) {
        self.table.lock().due.entry(peer.to_owned()).or_default();
        futures::future::join(self.send_changes(peer), self.verify(peer)).await;
    }

    pub(crate) fn forget(&self, peer: &str) {
        let mut table = self.table.lock();
        table.due.remove(peer);
        table.cut_off.remove(peer);
        metrics::sync_backlog(peer, 0, Duration::ZERO);
    }

    async fn call(&self, peer: &str, request: Request) -> Result<IgnoredAny, CallError> {
        self.links.call(peer, REQUEST, &request, CALL_MAX).await
    }

    /// Whether Tandem's own protocols take a change to a peer. The stream begins without the changes of the last moments.
    fn has_own_way(&self, peer: &str, id: &str, change: &Due) -> bool {
        let members = &self.parts.members;
        match http::address(id) {
            None => members.streams_with(peer),
            Some(_) => !members.owns_by_address() && (change.is_streamed || change.since.elapsed() > RETRY),
        }
    }

    async fn send_changes(&self, peer: &str) {
        let (mut has_changed, mut down_at) = (self.has_changed.subscribe(), Instant::now());
        loop {
            has_changed.mark_unchanged();
            if self.parts.members.is_up(peer) {
                let mut table = self.table.lock();
                table
                    .due
                    .get_mut(peer)
                    .into_iter()
                    .for_each(|due| due.retain(|id, it| !self.has_own_way(peer, id, it)));
            }
            let due = self.table.lock().due.get(peer).cloned().unwrap_or_default();
            let oldest = due.values().map(|change| change.since.elapsed()).max();
            if self.parts.members.owns_by_address() {
                metrics::sync_backlog(peer, due.len(), oldest.unwrap_or_default());
            }
            if due.is_empty() {
                // The sender lives as long as this table.
                let _ = has_changed.changed().await;
                continue;
            }
            if !self.parts.members.is_up(peer) {
                down_at = Instant::now();
                sleep(RETRY).await;
                continue;
            }
            let members = &self.parts.members;
            let is_settled =
                down_at.elapsed() > RING_SETTLES || members.peers().iter().all(|it| members.is_up(&it.address));
            let sent = stream::iter(due).map(|(id, change)| self.send_change(peer, id, change, is_settled));
            if !sent.buffer_unordered(CALLS_MAX).fold(true, all).await {
                sleep(RETRY).await;
            }
        }
    }

    /// Returns whether the change is done with. `is_settled` says that no member is about to return to the ring.
    async fn send_change(&self, peer: &str, id: SmolStr, change: Due, is_settled: bool) -> bool {
        if change.is_doubtful && (!is_settled || self.may_be_heard_soon(peer, &id)) {
            return false;
        }
        let is_outdated = change.is_doubtful && !self.owns(&id);
        let is_withheld = !is_outdated && self.may_have_left(peer, &id).await;
        let request = match self.table.lock().clients.get(&id) {
            Some(client) => Request::new(Operation::Change, &id, client.data.get().as_bytes()),
            None => Request::new(Operation::Delete, &id, &[]),
        };
        if !is_outdated && !is_withheld {
            if !self.parts.members.is_up(peer) || self.call(peer, request).await.is_err() {
                metrics::sync_failed(peer);
                return false;
            }
            metrics::synced(peer, change.since.elapsed());
        }
        let table = &mut *self.table.lock();
        if let Some(due) = table.due.get_mut(peer).filter(|due| due.get(&id) == Some(&change)) {
            due.swap_remove(&id);
        }
        // The owner may never have heard of the client. If it has, its next verification renews this copy.
        if let Some(client) = table.clients.get_mut(&id).filter(|_| is_outdated) {
            client.renewed = Instant::now().checked_sub(COPY_MAX - UNCONFIRMED_MAX).unwrap_or(client.renewed);
        }
        true
    }

    /// The time since this node was cut off from a peer and the majority, up to [`UNHEARD_MAX`].
    fn since_partition(&self, peer: &str) -> Option<Duration> {
        self.table.lock().cut_off.get(peer).map(Instant::elapsed).filter(|since| *since < UNHEARD_MAX)
    }

    /// Whether a client that this node lacks may live at the other side of a partition, and has had no time for a heartbeat since.
    fn may_be_heard_soon(&self, peer: &str, id: &SmolStr) -> bool {
        let is_missing = !self.table.lock().clients.contains_key(id);
        is_missing && self.since_partition(peer).is_some_and(|since| since < HEARD_WITHIN)
    }

    /// Whether an HTTP client may have left at the other side of a partition: the peer has no instance of it, and this node has not
    /// heard it since. After its next heartbeat, a failed verification has it sent.
    async fn may_have_left(&self, peer: &str, id: &SmolStr) -> bool {
        let Some(since) = self.since_partition(peer) else { return false };
        let is_unheard = match self.table.lock().clients.get(id).map(|client| &client.kind) {
            Some(Kind::Http(addressed)) => !self.has_heard(addressed, since),
            _ => false,
        };
        // A verification would succeed, because an official member keeps a client after its last instance.
        is_unheard && self.query(peer, id).await.is_none_or(|client| client.services("").is_empty())
    }

    /// The peer's copy of a client. `None` if it has none, or does not respond.
    async fn query(&self, peer: &str, id: &str) -> Option<ClientData> {
        let request = Request::new(Operation::Query, id, &[]);
        let response: Body = self.links.call(peer, REQUEST, &request, CALL_MAX).await.ok()?;
        serde_json::from_slice(&response.content().ok()?).ok()
    }

    async fn verify(&self, peer: &str) {
        for round in 1_u64.. {
            let next = Instant::now() + VERIFY_PERIOD;
            let is_repeated = round.is_multiple_of(REPEAT_ROUNDS);
            let is_due = |id: &&SmolStr| !self.has_own_way(peer, id, &self.due_now(false));
            let ids: Vec<_> = self.table.lock().clients.keys().filter(is_due).cloned().collect();
            stream::iter(ids).for_each_concurrent(CALLS_MAX, |id| self.verify_one(peer, id, is_repeated)).await;
            sleep_until(next).await;
        }
    }

    /// The revision of a client that a peer gets a verification for, and whether this node owns it. An official member takes
    /// a verification for a heartbeat, so it also gets one for a client of another owner whose heartbeats end at this node.
    fn verification_for(&self, peer: &str, id: &SmolStr) -> Option<(i64, bool)> {
        let table = self.table.lock();
        let client = table.clients.get(id)?;
        let is_own = self.is_responsible(id, client);
        let is_due = match &client.kind {
            _ if is_own => true,
            Kind::Http(addressed) => !self.parts.members.is_tandem(peer) && self.has_heard(addressed, HEARD_WITHIN),
            Kind::Own | Kind::Copy | Kind::Orphan => false,
        };
        is_due.then_some((client.revision, is_own))
    }

    async fn verify_one(&self, peer: &str, id: SmolStr, is_repeated: bool) {
        let due = self.verification_for(peer, &id);
        let Some((revision, is_own)) = due.filter(|_| self.parts.members.is_up(peer)) else { return };
        let is_http_at_nacos = !self.parts.members.is_tandem(peer) && http::address(&id).is_some();
        // An early member keeps the first revision of an HTTP client, and would remove the client after failed verifications.
        let is_unversioned = is_http_at_nacos && !self.links.version.has(Behaviour::StoredRevisions);
        // The other side of a partition has expired the instances, and a member may keep the empty client with its revision.
        let may_be_empty = is_http_at_nacos && self.since_partition(peer).is_some() || is_unversioned && is_repeated;
        // A peer that lacks the client in this revision rejects it with 500. 0 fits any.
        let verification = Verification { client_id: id.clone(), revision: if is_unversioned { 0 } else { revision } };
        let content = serde_json::to_vec(&verification).unwrap_or_default();
        let verified = self.call(peer, Request::new(Operation::Verify, &id, &content)).await;
        if is_own && (may_be_empty || matches!(verified, Err(CallError::Rejected(500, _)))) {
            let change = self.due_now(http::address(&id).is_some());
            self.table.lock().due.get_mut(peer).into_iter().for_each(|due| _ = due.insert(id.clone(), change));
            self.has_changed.send_replace(());
        }
    }

    /// Fetches the clients of a peer. If running peers have no snapshot, their next verifications bring the clients.
    pub(crate) async fn load(&self) {
        // Without official members there are only leftovers to get, for which no start waits long.
        tokio::select! {
            biased;
            () = self.load_from_any() => {}
            () = self.parts.members.while_services_have_owners(|| sleep(RETRY)) => {}
        }
        self.table.lock().ended = None;
    }

    async fn load_from_any(&self) {
        let end = Instant::now() + VERIFY_PERIOD + CALL_MAX;
        loop {
            let mut is_anybody = false;
            for peer in self.parts.members.peers() {
                match self.load_from(&peer.address).await {
                    Ok(clients) => {
                        return tracing::info!(from = peer.address, clients, "the clients of the cluster are loaded");
                    }
                    Err(CallError::Refused) => {}
                    Err(error) => {
                        tracing::debug!(peer = peer.address, %error, "no snapshot of clients");
                        is_anybody = true;
                    }
                }
            }
            if !is_anybody || Instant::now() > end || !self.parts.members.owns_by_address() {
                return;
            }
            sleep(RETRY).await;
        }
    }

    async fn load_from(&self, peer: &str) -> Result<usize, CallError> {
        let request =
            Request::new(Operation::Snapshot, if self.parts.members.owns_by_address() { "" } else { COPIES }, &[]);
        let content = self.links.call::<Body>(peer, REQUEST, &request, SNAPSHOT_MAX).await?.content();
        let all: Snapshot<Box<RawValue>> =
            serde_json::from_slice(&content.context("invalid Base64")?).context("an invalid snapshot")?;
        let count = all.client_sync_data_list.len();
        for json in all.client_sync_data_list {
            let Verification { client_id, .. } = serde_json::from_str(json.get()).context("a client has no id")?;
            let mut table = self.table.lock();
            self.keep_following(&mut table);
            // What has arrived meanwhile is newer.
            if !table.clients.contains_key(&client_id) && !table.ended.iter().any(|it| it.contains(&client_id)) {
                self.copy(&mut table, json).context("an invalid client")?;
            }
        }
        Ok(count)
    }
}

async fn all(before: bool, now: bool) -> bool {
    before && now
}
