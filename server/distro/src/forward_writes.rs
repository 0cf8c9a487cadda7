//! Forwards writes of clients to the Tandem node that owns their service, in batches: registrations, updates and removals
//! of ephemeral instances, and the beats that are not answered without the owner (`answer_beats`).
//!
//! The client waits for the answer of the owner. The first write for a peer is sent at once. Writes that arrive while a
//! batch is in progress form the next batch. Batching therefore delays no client, and a busy node sends few large batches.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use tandem_common::peers::PeerError;
use tandem_common::peers::client::WRITES;
use tandem_common::telemetry::metrics;
use tandem_naming::model::{Instance, InstanceKey};
use tokio::sync::oneshot;

use super::Distro;

/// Writes in a batch.
pub(super) const BATCH_MAX: usize = 500;
/// Writes waiting for one peer. Further ones are forwarded one by one.
const WAITING_MAX: usize = 10_000;

/// What a write does with an instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "named by the calls of the API")]
pub enum Kind {
    #[default]
    Beat,
    Register,
    Update,
    Deregister,
}

impl Kind {
    fn is_beat(&self) -> bool {
        *self == Kind::Beat
    }
}

/// A write, as the owner needs it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Write {
    /// What it does.
    #[serde(default, skip_serializing_if = "Kind::is_beat")]
    pub kind: Kind,
    /// The parameters of the request.
    pub params: Vec<(SmolStr, SmolStr)>,
    /// The `Accept` header of the request, which determines the form of errors.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub accept: String,
    /// A write by the rules of Nacos 2.x, instead of the other fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub typed: Option<Box<Typed>>,
}

/// A write that the parameters of HTTP v1 cannot express. It needs the peer stream.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Typed {
    /// The namespace of the service.
    pub namespace: SmolStr,
    /// Its grouped name.
    pub name: Arc<str>,
    /// What happens to one of its addresses.
    pub action: Action,
}

/// What a [`Typed`] write does.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "the fields are the parameters of the functions in `tandem_naming::write`")]
pub enum Action {
    /// Replaces the ephemeral registrations of one client.
    Register(Vec<Instance>),
    /// Removes those of a connection.
    Deregister { key: InstanceKey, connection: SmolStr, is_asking: bool },
    /// Sets the health by hand.
    Health { key: InstanceKey, healthy: bool },
}

/// Status and body of the owner's answer.
pub type Answered = (u16, String);

struct Waiting {
    write: Write,
    answer: oneshot::Sender<Result<Answered, PeerError>>,
}

/// Waiting writes, by peer. A peer has an entry while a batch to it is under way.
#[derive(Default)]
pub(super) struct Queues(Mutex<BTreeMap<SmolStr, Vec<Waiting>>>);

impl Distro {
    /// Whether a node accepts batches of writes and of answered beats.
    pub fn takes_batches(&self, owner: &str) -> bool {
        self.members.streams_with(owner) && !self.members.owns_by_address()
    }

    /// Forwards a write as a batch of its own.
    ///
    /// # Errors
    /// If the owner did not answer.
    pub async fn forward_alone(&self, owner: &str, write: Write) -> Result<Answered, PeerError> {
        Ok(send(self, owner, &[write]).await?.pop().unwrap_or_default())
    }

    /// Forwards a write in a batch. Returns the answer of the owner, or `None` if the write must be forwarded alone: the
    /// owner does not accept it in a batch, or too many are waiting.
    ///
    /// # Errors
    /// The inner result is an error if the owner did not answer.
    pub async fn forward_write(self: &Arc<Self>, owner: &str, write: Write) -> Option<Result<Answered, PeerError>> {
        let (answer, answered) = oneshot::channel();
        let waiting = Waiting { write, answer };
        let idle = match self.writes.0.lock().entry(owner.into()) {
            Entry::Occupied(queue) if queue.get().len() >= WAITING_MAX => return None,
            Entry::Occupied(mut queue) => {
                queue.get_mut().push(waiting);
                false
            }
            Entry::Vacant(queue) => {
                queue.insert(vec![waiting]);
                true
            }
        };
        if idle {
            tandem_common::tasks::spawn(send_all(Arc::clone(self), owner.into()));
        }
        match answered.await {
            Ok(Err(PeerError::Status(..))) => None,
            Ok(result) => Some(result),
            Err(_) => Some(Err(PeerError::Transport("the node stops".to_owned()))),
        }
    }

    /// Takes the next batch for a peer. The queue is closed when it is empty.
    fn next_batch(&self, owner: &str) -> Vec<Waiting> {
        let mut queues = self.writes.0.lock();
        let Some(queue) = queues.get_mut(owner) else { return Vec::new() };
        let batch: Vec<_> = queue.drain(..queue.len().min(BATCH_MAX)).collect();
        if batch.is_empty() {
            queues.remove(owner);
        }
        batch
    }
}

/// Closes the queue of a peer when its sending task ends early. Requests that wait there get an error.
struct QueueGuard {
    distro: Arc<Distro>,
    owner: SmolStr,
    is_closed: bool,
}

impl Drop for QueueGuard {
    fn drop(&mut self) {
        if !self.is_closed {
            self.distro.writes.0.lock().remove(&self.owner);
        }
    }
}

/// Sends batches to one peer, one after the other, until its queue is empty.
async fn send_all(distro: Arc<Distro>, owner: SmolStr) {
    let mut queue = QueueGuard { distro: Arc::clone(&distro), owner: owner.clone(), is_closed: false };
    loop {
        // Requests that have already arrived join this batch. A call to the owner costs more than several writes.
        tokio::task::yield_now().await;
        let batch = distro.next_batch(&owner);
        if batch.is_empty() {
            queue.is_closed = true;
            return;
        }
        let (writes, answers): (Vec<_>, Vec<_>) = batch.into_iter().map(|one| (one.write, one.answer)).unzip();
        match send(&distro, &owner, &writes).await {
            // A client that hung up does not receive its answer.
            Ok(answered) => answers.into_iter().zip(answered).for_each(|(answer, one)| drop(answer.send(Ok(one)))),
            Err(error) => {
                // The waiting writes would fail the same way, so they fail now instead of after another timeout.
                let waiting = distro.writes.0.lock().get_mut(&owner).map(std::mem::take).unwrap_or_default();
                let failed = answers.into_iter().chain(waiting.into_iter().map(|one| one.answer));
                let failed = failed.map(|answer| drop(answer.send(Err(error.clone())))).count();
                tracing::debug!(%owner, failed, %error, "writes could not be forwarded");
            }
        }
    }
}

async fn send(distro: &Distro, owner: &str, writes: &[Write]) -> Result<Vec<Answered>, PeerError> {
    metrics::writes_forwarded(owner, writes.len());
    let answered: Vec<Answered> = distro.client.batch(owner, WRITES, writes).await?;
    if answered.len() == writes.len() {
        Ok(answered)
    } else {
        Err(PeerError::Transport("the number of responses differs from the number of forwarded writes".to_owned()))
    }
}
