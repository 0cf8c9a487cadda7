//! Keeps this node consistent with a write that it forwarded to the owner of the service.
//!
//! | write | owner | then this node |
//! |---|---|---|
//! | persistent | does not respond, or is an official node that accepts it | runs the write as well |
//! | persistent, or to a service with persistent data | accepts it | waits until it has applied the Raft log |
//! | deregisters an ephemeral instance | accepts it | remembers the removal |
//! | any | is a Tandem node that has gone, or that takes another member for the owner | looks for the owner again |
//!
//! For some seconds after each change of leader, an official member responds `ok` to persistent writes that it loses
//! (compat/spec/jraft.md §8). A write that was committed already changes nothing when it runs again.
//!
//! A write is not repeated after a timeout, because the owner may still apply it after a later one of the same client.

use std::time::Duration;

use bytes::Bytes;
use tandem_cluster::member::Outcome;
use tandem_common::clock::now_ms;
use tandem_common::peers::PeerError;
use tandem_common::telemetry::logs::Seldom;
use tandem_naming::model::{InstanceKey, ServiceId};
use tokio::time::{Instant, timeout};

use crate::{NamingService, v1};

/// Part of the response to a write for a service that the receiver does not own: of HTTP v1, and by the rules of 2.x.
pub const MISDIRECTED: &str = "receive invalid redirect request from peer";
/// See [`MISDIRECTED`].
pub const OTHER_OWNER: &str = "the members disagree about the owner of";
/// The status of that response for a Tandem node. Other callers get 400.
pub const MISDIRECTED_STATUS: u16 = 421;
/// The header by which a single forwarded request asks for that status.
pub const FORWARDED_BY_TANDEM: &str = "tandem-forwarded";

/// How long a write looks for its owner. Clients wait for 3 s.
const SEARCH_MAX: Duration = Duration::from_millis(1500);
/// Pause between two attempts while the ring of this node stays the same.
const SEARCH_PAUSE: Duration = Duration::from_millis(25);

static NOT_FORWARDED: Seldom = Seldom::every(Duration::from_secs(1));

/// The changes of a forwarded write. The default stands for a heartbeat.
#[derive(Debug, Default)]
pub struct WriteEffect {
    /// The service, if the request names a valid one.
    pub service: Option<ServiceId>,
    /// Whether the write is for a persistent instance.
    pub is_persistent: bool,
    /// The ephemeral instance that the write deregisters.
    pub removed: Option<InstanceKey>,
}

/// When a write first missed its owner.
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
    /// Awaits `sending`, which takes a write to `owner`, and follows the table of this module.
    pub async fn forward(
        &self,
        owner: &str,
        effect: WriteEffect,
        search: &mut OwnerSearch,
        sending: impl Future<Output = Result<(u16, Bytes), PeerError>>,
    ) -> Forwarded {
        let began = now_ms();
        let response = sending.await;
        let may_be_lost = || match &response {
            Ok((status, _)) => *status == 200 && !self.parts.members.is_tandem(owner),
            Err(_) => true,
        };
        if effect.is_persistent && self.group.get().is_some() && may_be_lost() {
            return Forwarded::AlsoHere;
        }
        if self.has_missed_owner(owner, &response) && search.0.get_or_insert_with(Instant::now).elapsed() < SEARCH_MAX {
            // Boxed, so that other writes need no room for it.
            Box::pin(self.wait_for_ring_change(owner, response == Err(PeerError::Refused))).await;
            return Forwarded::Again;
        }
        let (status, body) = response.unwrap_or_else(|error| {
            if NOT_FORWARDED.is_due() {
                tracing::warn!(owner, %error, "a request could not be forwarded");
            }
            (500, v1::exception(&error, owner).into())
        });
        if let (200, Some(id)) = (status, effect.service) {
            let group = self.group.get().filter(|group| effect.is_persistent || group.holds(&id));
            if let Some(key) = effect.removed.filter(|_| !self.parts.members.owns_by_address()) {
                self.remember_removal(owner, id, key, began);
            }
            if let Some(group) = group {
                group.wait_until_applied().await;
            }
        }
        Forwarded::Answered(status, body)
    }

    /// Whether a write has missed its owner among Tandem nodes. Beside official members the rings differ for many seconds.
    fn has_missed_owner(&self, owner: &str, response: &Result<(u16, Bytes), PeerError>) -> bool {
        let members = &self.parts.members;
        let has_missed_owner = match response {
            Ok((MISDIRECTED_STATUS, _)) => true,
            // The refusal of a member that does not own an address.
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

    /// Remembers the removal of an instance that was deregistered at its owner, at this time or later (ms since the
    /// epoch). An official owner replicates the removal seconds later, or never if it dies first or waits for a dead node.
    /// A new owner would then restore the instance although the client got `ok`. A Tandem owner without the stream
    /// sends lists that cannot express a removal.
    fn remember_removal(&self, owner: &str, id: ServiceId, key: InstanceKey, at: i64) {
        match self.parts.members.streams_with(owner) {
            // The owner has sent the removal, but it may not be here yet.
            true => self.parts.distro.doubt(id, key),
            false => self.parts.distro.removed_at_owner(&id, key, at),
        }
    }
}
