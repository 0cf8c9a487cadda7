//! One attempt of a write: plan it from the state of the group, commit it, wait until it is applied here.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use tandem_naming::changes::Change;
use tandem_naming::datum::keys::{SWITCH_KEY, list_key};
use tandem_naming::datum::record;
use tandem_naming::error::NamingError;
use tandem_naming::model::ServiceId;
use tandem_naming::switch_entries;
use tandem_naming::write::consistency::{Subject, Write};
use tandem_naming::write::instances::new_service;
use tandem_raft::core::store::Applied;
use tandem_raft::core::types::{Index, PeerId};

use super::service_lock::Record;
use super::write_batch::{BatchLeader, Outcome, Role};
use super::{CHANGED_MEANWHILE, EXPECTED, Forwarded, NotDone, Writer, refused};
use crate::before_jraft::Blocked;
use crate::entries::{Entry, Poison, batch, check_id, check_switches};
use crate::messages::WriteRequest;
use crate::persisted::Persisted;
use crate::plan::{Listing, Local, Plan, Scratch};
use crate::state::Base;

/// Start of the answer of an official member that is not the leader (compat/spec/jraft.md §8).
pub(super) const NOT_LEADER: &str = "Could not find";

/// Why an attempt is repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reason {
    /// No leader is known.
    NoLeader,
    /// Official members would not show the write to their clients.
    Blocked(Blocked),
    /// Any other reason.
    Other(String),
}

/// Why an attempt did not succeed.
#[derive(Debug, Clone)]
pub(super) enum Failure {
    /// Another attempt may succeed.
    Again(Reason),
    /// No attempt can succeed.
    Final(NamingError),
}

impl From<NamingError> for Failure {
    fn from(error: NamingError) -> Self {
        Failure::Final(error)
    }
}

impl From<Poison> for Failure {
    fn from(poison: Poison) -> Self {
        Failure::Final(refused(&poison))
    }
}

impl Failure {
    /// A failure after which another attempt may succeed.
    pub(super) fn again(reason: impl ToString) -> Self {
        Failure::Again(Reason::Other(reason.to_string()))
    }
}

/// The state after an earlier attempt of the same write with an unknown outcome.
#[derive(Debug, Default)]
pub(super) struct Unconfirmed(Option<Option<Persisted>>);

/// The node that commits the write.
pub(super) enum Route {
    /// This node is the leader.
    Here,
    /// Another node is the leader.
    To(PeerId),
}

impl Writer {
    /// Decides where a write goes, and makes sure that this node's state is recent enough to plan it. The leader's own
    /// state is the newest. A Tandem leader refuses a write that was planned from stale records. For an official leader
    /// this node catches up first.
    pub(super) async fn route(&self) -> Result<Route, Failure> {
        match self.consensus.blocked() {
            None => {}
            Some(for_good @ Blocked::TooOld { .. }) => {
                return Err(NamingError::Nacos(500, for_good.to_string()).into());
            }
            Some(for_now) => return Err(Failure::Again(Reason::Blocked(for_now))),
        }
        let status = self.consensus.status();
        if self.is_leader(&status) {
            if *self.caught_up.lock() != status.term {
                self.read().await?;
                *self.caught_up.lock() = status.term;
            }
            return Ok(Route::Here);
        }
        let leader = status.leader.ok_or(Failure::Again(Reason::NoLeader))?;
        if !self.consensus.is_tandem(&leader) {
            self.read().await?;
        }
        Ok(Route::To(leader))
    }

    pub(super) async fn read(&self) -> Result<(), Failure> {
        self.consensus.read().await.map_err(Failure::again)
    }

    pub(super) async fn attempt_service(
        &self,
        id: &ServiceId,
        subject: Subject,
        write: &Write<'_>,
        unconfirmed: &Mutex<Unconfirmed>,
    ) -> Result<(), Failure> {
        let earlier = unconfirmed.lock().0.take();
        if let Some(after) = earlier {
            // After this read the state tells whether the earlier attempt was committed.
            let read = self.read().await;
            if read.is_err() {
                unconfirmed.lock().0 = Some(after);
                return read;
            }
            if is_same(self.data.base(id).persisted().as_ref(), after.as_ref()) {
                return Ok(());
            }
        }
        let (own, outcome) = match self.batches.join(id, subject) {
            Role::Member(member) => member.run(write).await,
            Role::Leader(leader) => {
                let (own, outcome) = match self.commit_batch(&leader, id, write).await {
                    Ok((own, outcome)) => (Some(own), outcome),
                    Err(failure) => (None, Outcome::Failed(failure)),
                };
                leader.end(outcome.clone());
                (own, outcome)
            }
        };
        match (outcome, own) {
            (Outcome::Done, Some(own)) => Ok(own?),
            (Outcome::Done, None) => Err(Failure::again("it came too late")),
            // The write was planned from a state that may be stale, so its own result does not count.
            (Outcome::Failed(failure), _) => Err(failure),
            (Outcome::Unknown(failure, after), own) => {
                if matches!(own, Some(Ok(()))) {
                    unconfirmed.lock().0 = Some(after.map(|after| *after));
                }
                Err(failure)
            }
        }
    }

    /// Plans and commits a batch of writes. Returns the result of the leader's own write and the outcome of the batch.
    async fn commit_batch(
        &self,
        leader: &BatchLeader,
        id: &ServiceId,
        write: &Write<'_>,
    ) -> Result<(Result<(), NamingError>, Outcome), Failure> {
        let _lock = self.locks.of(Record::Service(id.clone())).await;
        let route = self.route().await?;
        let base = self.data.base(id);
        let scratch = Arc::new(Scratch::new(id, base.here.clone(), base.persisted()));
        let (own, subject) = leader.run(&scratch, write).await;
        let plan = scratch.plan(subject)?;
        let removed = removal(&plan, &base, id, |key| self.data.contains(key));
        let request = match removed {
            Some(request) => request,
            None if plan.entries.is_empty() => {
                // The write was refused or changes nothing. Confirm that against the newest state.
                self.confirm_unchanged(id, &base).await?;
                self.apply_local(id, plan.local);
                // Official members refresh the checksum after every write, also after one that changes nothing.
                if own.is_ok()
                    && let Some(service) = self.registry.get(id)
                {
                    service.refresh_checksum();
                }
                return Ok((own, Outcome::Done));
            }
            None => self.unlimited(batch(&plan.entries)),
        };
        if self.consensus.is_shared() {
            check_id(id)?;
        }
        let outcome = match self.send(route, request, base.fingerprint).await {
            Ok(()) => {
                self.apply_local(id, plan.local);
                Outcome::Done
            }
            Err(unknown @ NotApplied::Unknown(_)) => Outcome::Unknown(unknown.into(), plan.after.map(Box::new)),
            Err(sent) => Outcome::Failed(sent.into()),
        };
        Ok((own, outcome))
    }

    /// Fails when the records changed after the write was planned.
    async fn confirm_unchanged(&self, id: &ServiceId, base: &Base) -> Result<(), Failure> {
        self.read().await?;
        if self.data.base(id).fingerprint == base.fingerprint { Ok(()) } else { Err(Failure::again(CHANGED_MEANWHILE)) }
    }

    /// Applies the part of a write that is not replicated by the group: ephemeral instances, health set by hand,
    /// clusters without a record.
    fn apply_local(&self, id: &ServiceId, local: Local) {
        let only_listing = local.ephemeral.is_empty() && local.clusters.is_empty() && local.health.is_empty();
        if local.is_empty() || only_listing && self.registry.get(id).is_none() {
            return;
        }
        self.registry.upsert(
            id,
            || new_service(id),
            |state| {
                let ephemeral_local = !local.ephemeral.is_empty();
                for name in &local.clusters {
                    state.ensure_cluster(name);
                }
                if let Some(Listing { linked_clusters, held, recorded_clusters }) = local.listing {
                    state.linked_clusters = linked_clusters;
                    state.held[0] = held;
                    state.recorded_clusters = recorded_clusters;
                }
                for (key, healthy) in local.health {
                    state.persistent.change(&key, |instance| instance.healthy = healthy);
                }
                for (key, instance) in local.ephemeral {
                    match instance {
                        Some(instance) => state.ephemeral.insert(instance),
                        None => drop(state.ephemeral.shift_remove(&key)),
                    }
                }
                ((), Change { ephemeral_local, persistent: true, ..Change::default() })
            },
        );
    }

    pub(super) async fn attempt_switch(&self, entry: &str, value: &str) -> Result<(), Failure> {
        let _lock = self.locks.of(Record::Switches).await;
        let route = self.route().await?;
        let fingerprint = self.data.fingerprint(&[SWITCH_KEY]);
        let held = self.data.value(SWITCH_KEY).and_then(|value| record::switches(&value).ok());
        let mut changed = held.unwrap_or_else(|| (*self.switches.get()).clone());
        switch_entries::apply(&mut changed, entry, value)?;
        if self.consensus.is_shared() {
            check_switches(&changed)?;
        }
        let request = batch(&[Entry::switches(&changed)]);
        // The record holds all switches, so repeating the write is harmless.
        self.send(route, request, fingerprint).await.map_err(Failure::from)
    }

    /// Commits a write and waits until it is applied here.
    pub(super) async fn send(
        &self,
        route: Route,
        mut request: WriteRequest,
        expected: String,
    ) -> Result<(), NotApplied> {
        match route {
            // The lock on the service keeps its records as they were.
            Route::Here => self.propose(&request).await.map(drop),
            Route::To(leader) => {
                request.extend_info.insert(EXPECTED.to_owned(), expected);
                self.forward(&leader, request).await
            }
        }
    }

    /// Commits a request as the leader. Returns the index of its entry, and what the state machine answers.
    pub(super) async fn propose(&self, request: &WriteRequest) -> Result<(Index, Bytes), NotApplied> {
        self.check_format(request)?;
        match self.consensus.propose(request.encode_to_vec().into()).await {
            Ok((index, Applied { success: true, data, .. })) => Ok((index, data)),
            Ok((_, applied)) => Err(NotApplied::Refused(applied.err_msg)),
            Err(NotDone::Refused(error)) => Err(NotApplied::NotLogged(error.to_string())),
            Err(NotDone::Unknown(reason)) => Err(NotApplied::Unknown(reason)),
        }
    }

    async fn forward(&self, leader: &PeerId, request: WriteRequest) -> Result<(), NotApplied> {
        let answer = match self.consensus.forward(leader, request).await {
            Forwarded::Answered(answer) => answer,
            Forwarded::NotSent(reason) => return Err(NotApplied::NotLogged(format!("{leader}: {reason}"))),
            Forwarded::Unknown(reason) => return Err(NotApplied::Unknown(format!("{leader}: {reason}"))),
        };
        let index = std::str::from_utf8(&answer.data).ok().and_then(|text| text.parse::<Index>().ok());
        match (answer.success, answer.err_msg.as_str()) {
            (true, _) => match index {
                Some(index) => self.consensus.applied(index).await,
                // Committed. The client must find its write on this node, too.
                None => self.consensus.read().await.map_err(|error| NotApplied::Unknown(error.to_string()))?,
            },
            (false, CHANGED_MEANWHILE) => {
                if let Some(index) = index {
                    self.consensus.applied(index).await;
                }
                return Err(NotApplied::NotLogged(CHANGED_MEANWHILE.to_owned()));
            }
            (false, text) if text.starts_with(NOT_LEADER) => return Err(NotApplied::NotLogged(text.to_owned())),
            // A leader that steps down gives no reason. The write may still be committed.
            (false, "") => return Err(NotApplied::Unknown(format!("{leader} abandoned the write"))),
            (false, text) => {
                return Err(NotApplied::Refused(format!("the leader {leader} did not accept the write: {text}")));
            }
        }
        Ok(())
    }
}

/// Why a write was not committed and applied.
#[derive(Debug)]
pub(super) enum NotApplied {
    /// The write is not in the log.
    NotLogged(String),
    /// The write may be in the log.
    Unknown(String),
    /// The leader refuses the write for good.
    Refused(String),
}

impl From<NotApplied> for Failure {
    fn from(sent: NotApplied) -> Self {
        match sent {
            NotApplied::NotLogged(reason) | NotApplied::Unknown(reason) => Failure::again(reason),
            NotApplied::Refused(reason) => Failure::Final(NamingError::Nacos(500, reason)),
        }
    }
}

fn is_same(one: Option<&Persisted>, other: Option<&Persisted>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => one.shows(other),
        (None, None) => true,
        _ => false,
    }
}

/// The request that removes a service, when the plan removes it.
fn removal(plan: &Plan, base: &Base, id: &ServiceId, is_there: impl Fn(&str) -> bool) -> Option<WriteRequest> {
    (plan.after.is_none() && plan.removes && (base.is_held || base.here.is_some())).then(|| delete(id, is_there))
}

/// Removes a service and its instance list with one request. Official members send a second request for the list after
/// the first was applied, which can hit a service that was created meanwhile (compat/spec/jraft.md §7).
fn delete(id: &ServiceId, is_there: impl Fn(&str) -> bool) -> WriteRequest {
    let mut entries = vec![Entry::remove(id)];
    if is_there(&list_key(id)) {
        entries.push(Entry::remove_list(id));
    }
    batch(&entries)
}
