//! Persistent writes: planned here, committed by the leader, applied here, and only then acknowledged.
//!
//! A log entry holds whole records, as official followers send them (compat/spec/jraft.md §7). Two nodes that change
//! one service at the same time would therefore undo each other's changes. A Tandem leader prevents that with a
//! compare-and-swap: it takes a record only if the one that the write was planned from is still current (`EXPECTED`),
//! and the other node plans its write again. An official leader does not check this.
//!
//! # Layout
//! - `consensus`: access to the group
//! - `write_attempt`: one attempt of a write
//! - `write_batch`: simultaneous writes to one service, committed as one
//! - `single_instances`: writes that cost one instance, and not its whole list
//! - `remote_writes`: writes and reads that other members send to this node as the leader
//! - `service_lock`: one change of a service at a time
//! - `notes`: records of Tandem itself; `locks`: the locks of clients among them
//! - `overrides`: an operator's changes to instances, their health included
//! - `transactions`: changes of the embedded database

pub(crate) mod consensus;
mod locks;
pub(crate) mod notes;
mod overrides;
mod remote_writes;
mod service_lock;
mod single_instances;
mod transactions;
mod write_attempt;
mod write_batch;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tandem_common::tasks::apart_if_large;
use tandem_naming::error::NamingError;
use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_naming::write::consistency::{Answer, Group, Subject, Write};
use tandem_raft::core::message::{RaftError, Role, Status};
use tandem_raft::core::store::Applied;
use tandem_raft::core::types::{Index, PeerId, Term};
use tandem_raft::driver::NotDone;
use tandem_raft::format::Format;

use self::service_lock::ServiceLocks;
use self::write_attempt::{Failure, Unconfirmed};
use self::write_batch::WriteBatches;
use super::before_jraft::Blocked;
use super::entries::{GROUP, Poison};
use super::messages::{Forwarded, WriteRequest};
use super::state::NamingData;

/// Key in the `extendInfo` of a write: the fingerprint of the records that the write was planned from. Official members
/// ignore it.
pub(crate) const EXPECTED: &str = "tandem.expected";
/// Answer of a Tandem leader when those records have changed.
pub(crate) const CHANGED_MEANWHILE: &str = "changed meanwhile";
/// How the answer of a Tandem leader begins that keeps a write out of the log for good.
const REFUSED: &str = "the change is refused";

/// Time limit of a write, including the waits for its lock and for a leader.
const WRITE_TIMEOUT: Duration = Duration::from_secs(8);
/// Pause between two attempts.
const RETRY: Duration = Duration::from_millis(50);

/// The consensus that writes go through.
pub trait Consensus: std::fmt::Debug + Send + Sync {
    /// Role, term, leader and voters as this member knows them.
    fn status(&self) -> Status;

    /// Appends a command as the leader. Returns when the command is committed and applied here.
    fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<(Index, Applied), NotDone>>;

    /// Returns when all entries that were committed at the time of the call are applied here.
    fn read(&self) -> BoxFuture<'_, Result<(), RaftError>>;

    /// Returns when this entry is applied here.
    fn applied(&self, index: Index) -> BoxFuture<'_, ()>;

    /// Sends a write to the leader.
    fn forward(&self, to: &PeerId, request: WriteRequest) -> BoxFuture<'_, Forwarded>;

    /// Whether a member is a Tandem node.
    fn is_tandem(&self, peer: &PeerId) -> bool;

    /// Whether no member is known to be official.
    fn all_may_be_tandem(&self) -> bool;

    /// Why the members cannot take an entry of this data format.
    fn obstacle(&self, _format: Format) -> Option<String> {
        None
    }

    /// Whether all members are known to apply entries of single instances, and entries of any size.
    fn takes_every_entry(&self) -> bool {
        false
    }

    /// Whether all members are known to apply entries of this data format.
    fn takes(&self, _format: Format) -> bool {
        false
    }

    /// Whether the group can have other members.
    fn is_shared(&self) -> bool;

    /// The reason why writes are not accepted at the moment.
    fn blocked(&self) -> Option<Blocked>;
}

/// Handles the persistent writes of this node, and those that other members send to it as the leader.
#[derive(Debug)]
pub struct Writer {
    consensus: Arc<dyn Consensus>,
    data: Arc<NamingData>,
    registry: Arc<Registry>,
    switches: Arc<Switches>,
    locks: ServiceLocks,
    batches: WriteBatches,
    /// The last term in which this node led and had applied all entries of earlier leaders.
    caught_up: Mutex<Term>,
}

impl Writer {
    /// Creates a writer. `data` is the state that the state machine applies entries to.
    pub fn new(
        consensus: Arc<dyn Consensus>,
        data: Arc<NamingData>,
        registry: Arc<Registry>,
        switches: Arc<Switches>,
    ) -> Self {
        Writer {
            consensus,
            data,
            registry,
            switches,
            locks: ServiceLocks::default(),
            batches: WriteBatches::default(),
            caught_up: Mutex::default(),
        }
    }

    async fn write_service(&self, id: &ServiceId, subject: Subject, write: &Write<'_>) -> Result<(), NamingError> {
        let unconfirmed = Mutex::new(Unconfirmed::default());
        self.until_done(|| self.attempt_service(id, subject, write, &unconfirmed)).await
    }

    async fn write_switch(&self, entry: &str, value: &str) -> Result<(), NamingError> {
        self.until_done(|| self.attempt_switch(entry, value)).await
    }

    /// As [`NamingData::unreadable`].
    pub fn unreadable(&self) -> Option<String> {
        self.data.unreadable()
    }

    /// Whether the group has a record of the service.
    pub fn holds(&self, id: &ServiceId) -> bool {
        self.data.holds(id)
    }

    /// Repeats an attempt until it succeeds, fails for good, or the time is over.
    async fn until_done<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<T, NamingError> {
        let last = Mutex::new(None);
        let attempts = async {
            loop {
                match attempt().await {
                    Ok(done) => return Ok(done),
                    Err(Failure::Final(error)) => return Err(error),
                    Err(Failure::Again(reason)) => {
                        tracing::debug!(?reason, "a persistent write is retried");
                        *last.lock() = Some(reason);
                    }
                }
                tokio::time::sleep(RETRY).await;
            }
        };
        match tokio::time::timeout(WRITE_TIMEOUT, attempts).await {
            Ok(result) => result,
            Err(_) => Err(not_committed(last.into_inner())),
        }
    }

    /// Whether this node is the leader.
    fn is_leader(&self, status: &Status) -> bool {
        matches!(status.role, Role::Leader)
    }
}

/// The official message, with a legal status. Official nodes answer 40301 (compat/spec/jraft.md §8).
fn not_committed(reason: Option<write_attempt::Reason>) -> NamingError {
    let text = match reason {
        Some(write_attempt::Reason::Blocked(why)) => why.to_string(),
        None | Some(write_attempt::Reason::NoLeader) => {
            format!("The Raft Group [{GROUP}] did not find the Leader node")
        }
        Some(write_attempt::Reason::Other(why)) => {
            tracing::warn!(why, "a persistent write was not committed in time; its outcome may be unknown");
            "com.alibaba.nacos.consistency.exception.ConsistencyException: operation failure".to_owned()
        }
    };
    NamingError::Nacos(500, text)
}

fn refused(poison: &Poison) -> NamingError {
    NamingError::Nacos(500, format!("the write is rejected, because members could not apply it: {poison}"))
}

impl Group for Writer {
    fn write<'a>(&'a self, id: &'a ServiceId, subject: Subject, write: &'a Write<'a>) -> Answer<'a> {
        Box::pin(self.write_service(id, subject, write))
    }

    fn write_instance<'a>(&'a self, id: &'a ServiceId, key: &'a InstanceKey, write: &'a Write<'a>) -> Answer<'a> {
        Box::pin(self.write_single(id, key, write))
    }

    fn switch<'a>(&'a self, entry: &'a str, value: &'a str) -> Answer<'a> {
        Box::pin(self.write_switch(entry, value))
    }
}

#[cfg(test)]
mod tests;
