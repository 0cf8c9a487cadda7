//! Handles the response to a write that this node has forwarded to the member that owns the service.
//!
//! | the write | the owner | so this node |
//! |---|---|---|
//! | is persistent | does not respond, or is a Nacos node and accepts it | runs the write as well |
//! | is persistent, or its service has persistent data | accepts it | waits until it has applied the Raft log |
//! | deregisters an ephemeral instance | accepts it | remembers the removal |
//! | any | is a Tandem node that is down, or that considers another member the owner | looks for the owner again |
//!
//! The reason for the first row: for some seconds after a change of leader, a Nacos member responds with `ok` to persistent writes
//! that it loses (compat/spec/jraft.md §8). A write that was committed already changes nothing when it runs again.
//!
//! An ephemeral write is not repeated after a timeout. The owner could still apply it after a later write of the same client.

use std::time::Duration;

use bytes::Bytes;
use tandem_cluster::member::Outcome;
use tandem_common::clock::now_ms;
use tandem_common::peers::PeerError;
use tandem_common::telemetry::logs::Seldom;
use tandem_naming::model::{InstanceKey, ServiceId};
use tokio::time::{Instant, timeout};

use crate::{NamingService, v1};

/// The text in the response of HTTP v1 to a forwarded write that the receiver does not own. Nacos sends it with status 400.
pub const MISDIRECTED: &str = "receive invalid redirect request from peer";
/// The text in the response to a typed write that the receiver does not own.
pub const OTHER_OWNER: &str = "the members disagree about the owner of";
/// The status of those two responses if the sender is a Tandem node. Other callers get 400.
pub const MISDIRECTED_STATUS: u16 = 421;
/// The header by which a single forwarded request asks for that status.
pub const FORWARDED_BY_TANDEM: &str = "tandem-forwarded";

/// How long a write looks for its owner. Clients wait for 3 s.
const SEARCH_MAX: Duration = Duration::from_millis(1500);
/// Pause between two attempts while the ring of this node stays the same.
const SEARCH_PAUSE: Duration = Duration::from_millis(25);

static NOT_FORWARDED: Seldom = Seldom::every(Duration::from_secs(1));

/// What a forwarded write changes. The default value, which changes nothing, is that of a heartbeat.
#[derive(Debug, Default)]
pub struct WriteEffect {
    /// The service, if the request names a valid one.
    pub service: Option<ServiceId>,
    /// Whether the write is for a persistent instance.
    pub is_persistent: bool,
    /// The ephemeral instance that the write deregisters.
    pub removed: Option<InstanceKey>,
}

/// The state of one write's search for its owner: the time at which it first went to the wrong member.
#[derive(Debug, Default)]
pub struct OwnerSearch(Option<Instant>);

/// The outcome of a forwarded write.
#[derive(Debug)]
pub enum Forwarded {
    /// The caller must run the write at this node as well.
    AlsoHere,
    /// The caller must look for the owner again, with the same [`OwnerSearch`].
    Again,
    /// Status and body of the owner's response. The status is 500 if the owner did not respond.
    Answered(u16, Bytes),
}

impl NamingService {
    /// Awaits `sending`, which sends a write to `owner`, and then acts on the response as the table of this module says.
    pub async fn forward(
        &self,
        owner: &str,
        effect: WriteEffect,
        search: &mut OwnerSearch,
        sending: impl Future<Output = Result<(u16, Bytes), PeerError>>,
    ) -> Forwarded {
        let began = now_ms();
        let response = sending.await;
        if effect.is_persistent && self.group.get().is_some() && self.may_be_lost(owner, &response) {
            return Forwarded::AlsoHere;
        }
        if self.has_missed_owner(owner, &response) {
            let first_miss = *search.0.get_or_insert_with(Instant::now);
            if first_miss.elapsed() < SEARCH_MAX {
                // This future is boxed, so that the futures of all other writes stay small.
                Box::pin(self.wait_for_ring_change(owner, response == Err(PeerError::Refused))).await;
                return Forwarded::Again;
            }
        }
        let (status, body) = match response {
            Ok(response) => response,
            Err(error) => {
                if NOT_FORWARDED.is_due() {
                    tracing::warn!(owner, %error, "a request could not be forwarded");
                }
                return Forwarded::Answered(500, v1::exception(&error, owner).into());
            }
        };
        if status == 200
            && let Some(id) = effect.service
        {
            let replica = self.group.get().filter(|replica| effect.is_persistent || replica.holds(&id));
            if let Some(key) = effect.removed
                && !self.parts.members.owns_by_address()
            {
                self.remember_removal(owner, id, key, began);
            }
            if let Some(replica) = replica {
                replica.wait_until_applied().await;
            }
        }
        Forwarded::Answered(status, body)
    }

    /// Whether a persistent write may not have been committed, although the owner has not refused it.
    fn may_be_lost(&self, owner: &str, response: &Result<(u16, Bytes), PeerError>) -> bool {
        match response {
            Ok((status, _)) => *status == 200 && !self.parts.members.is_tandem(owner),
            Err(_) => true,
        }
    }

    /// Whether a write went to the wrong member, and a retry is likely to find the owner. That holds only among Tandem nodes: Nacos
    /// members take many seconds to agree on a new owner.
    fn has_missed_owner(&self, owner: &str, response: &Result<(u16, Bytes), PeerError>) -> bool {
        let members = &self.parts.members;
        let has_missed_owner = match response {
            Ok((MISDIRECTED_STATUS, _)) => true,
            // A member that does not own an address refuses in this way. The text is part of the protocol of Nacos.
            Ok((400, body)) if String::from_utf8_lossy(body).contains(MISDIRECTED) => true,
            Err(PeerError::Refused | PeerError::NoMember | PeerError::Transport(_)) => true,
            Ok(_) | Err(PeerError::Timeout | PeerError::ConnectTimeout | PeerError::Status(..)) => false,
        };
        has_missed_owner && members.all_may_be_tandem() && (members.may_be_tandem(owner) || !members.is_member(owner))
    }

    async fn wait_for_ring_change(&self, owner: &str, has_refused: bool) {
        let mut changes = self.parts.members.subscribe();
        if has_refused {
            self.parts.members.judge(owner, Outcome::Refused);
        }
        let _ = timeout(SEARCH_PAUSE, changes.changed()).await;
    }

    /// Remembers that the owner has deregistered an instance, at the earliest at `at` (in milliseconds since the epoch).
    ///
    /// A Nacos owner replicates the removal seconds later, or never if it dies first. A new owner would then restore the instance,
    /// although the client got `ok`. The same holds for a Tandem owner that replicates whole lists instead of single changes.
    fn remember_removal(&self, owner: &str, id: ServiceId, key: InstanceKey, at: i64) {
        if self.parts.members.streams_with(owner) {
            // The owner has sent the removal as a single change, but it may not have arrived yet.
            self.parts.distro.doubt(id, key);
        } else {
            self.parts.distro.removed_at_owner(&id, key, at);
        }
    }
}
