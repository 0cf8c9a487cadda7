//! Group commit: writes to one service that arrive while an earlier one is being committed share the next log entry.
//!
//! The first request leads the batch: it takes the lock of the service, prepares a [`Scratch`], lets every request that
//! joined run its write on the scratch, and commits the result. Each request runs its own write, so no write has to
//! outlive its request. When a request is cancelled, leading or not, the others try again.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tandem_naming::error::NamingError;
use tandem_naming::model::ServiceId;
use tandem_naming::write::consistency::{Subject, Write};
use tokio::sync::{Notify, watch};

use super::write_attempt::Failure;
use crate::persisted::Persisted;
use crate::plan::Scratch;

/// Outcome of a batch, the same for all its writes.
#[derive(Debug, Clone)]
pub(super) enum Outcome {
    /// The writes are applied here, or the newest state already had them.
    Done,
    /// Nothing was written, or the plan was made from a stale state.
    Failed(Failure),
    /// The batch may have been committed. In that case the group has this state.
    Unknown(Failure, Option<Box<Persisted>>),
}

#[derive(Debug, Clone)]
enum Phase {
    /// More writes may join.
    Gathering,
    /// The requests that joined run their writes.
    Working(Arc<Scratch>),
    Ended(Outcome),
}

#[derive(Debug)]
struct Shared {
    phase: watch::Sender<Phase>,
    /// Number of requests that joined and did not run yet, and whether any write is to the service itself.
    waiting: Mutex<(usize, bool)>,
    ran: Notify,
    /// Held while a write runs on the scratch.
    working: Mutex<()>,
}

/// The batches that writes can join, by service.
#[derive(Debug, Default)]
pub(super) struct WriteBatches(Arc<Mutex<HashMap<ServiceId, Arc<Shared>>>>);

/// The part of a request in a batch.
pub(super) enum Role {
    /// The request plans and commits the batch.
    Leader(BatchLeader),
    /// The request runs its write when the leading one is ready.
    Member(Member),
}

impl WriteBatches {
    /// Joins the open batch of a service, or opens one.
    pub(super) fn join(&self, id: &ServiceId, subject: Subject) -> Role {
        let of_service = subject == Subject::Service;
        let mut open = self.0.lock();
        if let Some(shared) = open.get(id) {
            let mut waiting = shared.waiting.lock();
            waiting.0 += 1;
            waiting.1 |= of_service;
            return Role::Member(Member { shared: Arc::clone(shared), has_run: false });
        }
        let shared = Arc::new(Shared {
            phase: watch::channel(Phase::Gathering).0,
            waiting: Mutex::new((0, of_service)),
            ran: Notify::new(),
            working: Mutex::default(),
        });
        open.insert(id.clone(), Arc::clone(&shared));
        Role::Leader(BatchLeader { open: Arc::clone(&self.0), id: id.clone(), shared })
    }
}

/// The request that plans and commits a batch.
pub(super) struct BatchLeader {
    open: Arc<Mutex<HashMap<ServiceId, Arc<Shared>>>>,
    id: ServiceId,
    shared: Arc<Shared>,
}

impl BatchLeader {
    /// Closes the batch for further requests.
    fn close(&self) {
        let mut open = self.open.lock();
        if open.get(&self.id).is_some_and(|other| Arc::ptr_eq(other, &self.shared)) {
            open.remove(&self.id);
        }
    }

    /// Runs all writes, the leading one first. Returns the result of the leading write and the subject of the batch.
    pub(super) async fn run(&self, scratch: &Arc<Scratch>, write: &Write<'_>) -> (Result<(), NamingError>, Subject) {
        self.close();
        let own = scratch.run(write);
        self.shared.phase.send_replace(Phase::Working(Arc::clone(scratch)));
        loop {
            let ran = self.shared.ran.notified();
            let (waiting, of_service) = *self.shared.waiting.lock();
            if waiting == 0 {
                return (own, if of_service { Subject::Service } else { Subject::Instances });
            }
            ran.await;
        }
    }

    /// Publishes the outcome.
    pub(super) fn end(self, outcome: Outcome) {
        self.shared.phase.send_replace(Phase::Ended(outcome));
    }
}

impl Drop for BatchLeader {
    fn drop(&mut self) {
        self.close();
        self.shared.phase.send_if_modified(|phase| {
            let is_ended = matches!(phase, Phase::Ended(_));
            if !is_ended {
                *phase =
                    Phase::Ended(Outcome::Failed(Failure::again("the batch that contained this write was abandoned")));
            }
            !is_ended
        });
    }
}

/// A request that joined a batch.
pub(super) struct Member {
    shared: Arc<Shared>,
    has_run: bool,
}

impl Member {
    /// Runs the write and waits for the batch. Returns the result of the write (`None` if it did not run) and the
    /// outcome.
    pub(super) async fn run(mut self, write: &Write<'_>) -> (Option<Result<(), NamingError>>, Outcome) {
        let mut phases = self.shared.phase.subscribe();
        let mut own = None;
        loop {
            let phase = phases.borrow_and_update().clone();
            match phase {
                Phase::Working(scratch) if !self.has_run => {
                    let ran = {
                        let _working = self.shared.working.lock();
                        scratch.run(write)
                    };
                    own = Some(ran);
                    self.has_run();
                }
                Phase::Ended(outcome) => return (own, outcome),
                Phase::Gathering | Phase::Working(_) => {}
            }
            // `shared` holds the sender, so this cannot fail.
            if phases.changed().await.is_err() {
                return (own, Outcome::Failed(Failure::again("the batch that contained this write was abandoned")));
            }
        }
    }

    fn has_run(&mut self) {
        if !self.has_run {
            self.has_run = true;
            self.shared.waiting.lock().0 -= 1;
            self.shared.ran.notify_one();
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.has_run();
    }
}
