//! Runs a member: one thread for the core, one that writes, one that applies, and calls to the peers.
//!
//! The core thread never waits for a disk or a peer. Changes that arrive while the writer is busy are written together
//! with one sync. Messages that depend on a change are sent after the sync.
//!
//! # Layout
//! - [`network`]: the interface between driver and network
//! - `run`: the core thread
//! - `write`, `apply`: the other two threads
//! - `compaction`: when a snapshot is made and the log shortened
//! - `install`: fetches a snapshot from the leader
//! - `undecided`: proposals that wait for the next leader

mod apply;
mod compaction;
mod install;
pub mod network;
mod run;
mod undecided;
mod write;

#[cfg(test)]
pub(crate) mod tests;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use self::compaction::Compaction;
use self::network::{Network, Readers};
use self::run::{Command, Core};
use crate::core::message::{MembershipChange, RaftError, Request, Response, Role, Status};
use crate::core::options::{Options, Timing};
use crate::core::reconcile::reconcile;
use crate::core::store::{Applied, Snapshots, StateMachine, Store, StoreError};
use crate::core::{Configuration, Index, Member, PeerId};

/// Maximum number of requests, proposals and reads that wait for the core.
const QUEUED_MAX: usize = 16_384;
/// How long a leader that stops waits until another member leads.
const TRANSFER_MAX: Duration = Duration::from_secs(1);

/// Why the outcome of a proposal is not known to be a success.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotDone {
    /// The command is not in the log and will not be.
    #[error("{0}")]
    Refused(RaftError),
    /// The command may be committed or not.
    #[error("{0}")]
    Unknown(String),
}

/// Whether a member can do its work.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Condition {
    /// It can.
    #[default]
    Working,
    /// Its log cannot be written at the moment. It keeps trying.
    Unwritable(String),
    /// It stopped, because its files cannot be read or contradict each other.
    Failed(String),
    /// It stopped at an entry or a snapshot that this program does not understand.
    NotUnderstood(String),
}

impl Condition {
    fn failure(&self) -> Option<&str> {
        match self {
            Condition::Working | Condition::Unwritable(_) => None,
            Condition::Failed(why) | Condition::NotUnderstood(why) => Some(why),
        }
    }
}

/// Options of a member.
#[derive(Clone)]
pub struct GroupOptions {
    /// Group id.
    pub group: String,
    /// This member.
    pub me: PeerId,
    /// The voters, if neither log nor snapshot contain any. Can be empty until [`RaftGroup::found`].
    pub initial: Configuration,
    /// Timeouts and limits.
    pub options: Options,
    /// Time between two snapshots of the own state. `None` for no regular snapshots.
    pub snapshot_interval: Option<Duration>,
}

/// The parts that a member needs.
pub struct Parts {
    /// Log, term and vote.
    pub store: Arc<dyn Store>,
    /// Snapshot files.
    pub snapshots: Arc<dyn Snapshots>,
    /// The replicated state.
    pub machine: Box<dyn StateMachine>,
    /// Calls to the peers.
    pub network: Arc<dyn Network>,
    /// Snapshots that peers are reading.
    pub readers: Arc<Readers>,
}

/// A running member. Dropping it stops it without waiting.
pub struct RaftGroup {
    name: String,
    me: PeerId,
    commands: mpsc::Sender<Command>,
    queued: Arc<AtomicUsize>,
    status: watch::Receiver<Status>,
    applied: watch::Receiver<Index>,
    condition: watch::Receiver<Condition>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl std::fmt::Debug for RaftGroup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftGroup").field("name", &self.name).field("me", &self.me).finish_non_exhaustive()
    }
}

impl RaftGroup {
    /// Loads the stored data and starts the member. Blocks while it loads. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// If the stored data cannot be read or is damaged. Nothing runs then.
    pub fn start(options: GroupOptions, parts: Parts) -> Result<RaftGroup, StoreError> {
        let latest = parts.snapshots.latest()?;
        reconcile(&*parts.store, latest.as_ref())?;
        let GroupOptions { group, me, initial, options, snapshot_interval } = options;
        let seed = u64::from(rand::random::<u32>());
        let joins = initial.peers.is_empty();
        let member = Member::load(me.clone(), options, initial, seed, 0, &*parts.store)?;
        if member.status().is_newcomer && joins {
            tracing::info!(
                group,
                "this member has no log, so it may not vote until a leader has sent it the whole log"
            );
        }
        let mut machine = parts.machine;
        let loaded = machine.load()?.map_or(0, |meta| meta.last_included_index);
        if loaded != member.commit_index() {
            let log = member.commit_index();
            return Err(StoreError::Damaged(format!("the log stands on a snapshot of {log}, {loaded} was loaded")));
        }
        let (commands, inbox) = mpsc::channel();
        let (status_sender, status) = watch::channel(member.status());
        let (applied_sender, applied) = watch::channel(loaded);
        let (condition_sender, condition) = watch::channel(Condition::Working);
        let queued = Arc::new(AtomicUsize::new(0));
        let writer = write::start(&group, Arc::clone(&parts.store), commands.clone());
        let applier = apply::start(&group, machine, commands.clone());
        let core = Core::new(run::Setup {
            group: group.clone(),
            me: me.clone(),
            member,
            store: parts.store,
            snapshots: parts.snapshots,
            network: parts.network,
            readers: parts.readers,
            runtime: tokio::runtime::Handle::current(),
            commands: commands.clone(),
            queued: Arc::clone(&queued),
            writer,
            applier,
            status_sender,
            applied_sender,
            condition: condition_sender,
            compaction: Compaction::every(snapshot_interval),
        });
        let thread = spawn(format!("raft-{group}"), move || core.run(&inbox));
        let thread = Mutex::new(Some(thread));
        Ok(RaftGroup { name: group, me, commands, queued, status, applied, condition, thread })
    }

    /// Group id.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// This member.
    pub fn me(&self) -> &PeerId {
        &self.me
    }

    /// The status of this member.
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Whether `is` holds for any voter.
    pub fn any_voter(&self, is: impl FnMut(&PeerId) -> bool) -> bool {
        self.status.borrow().configuration.voters().any(is)
    }

    /// Notifies of every change of the status.
    pub fn watch_status(&self) -> watch::Receiver<Status> {
        self.status.clone()
    }

    /// The last entry that the state machine has applied.
    pub fn applied_index(&self) -> Index {
        *self.applied.borrow()
    }

    /// Why the member stopped for good, if it did.
    pub fn failure(&self) -> Option<String> {
        self.condition.borrow().failure().map(str::to_owned)
    }

    /// Whether the member can do its work.
    pub fn condition(&self) -> Condition {
        self.condition.borrow().clone()
    }

    fn stopped(&self) -> RaftError {
        match self.failure() {
            Some(why) => RaftError::new(RaftError::ESTATEMACHINE, why),
            None => RaftError::new(RaftError::ESHUTDOWN, "the member stops"),
        }
    }

    fn queue(&self, command: Command) -> Result<(), RaftError> {
        if self.queued.fetch_add(1, Ordering::Relaxed) >= QUEUED_MAX {
            self.queued.fetch_sub(1, Ordering::Relaxed);
            return Err(RaftError::new(RaftError::EBUSY, "Node is busy, has too many tasks."));
        }
        self.commands.send(command).map_err(|_| self.stopped())
    }

    async fn ask<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<Result<T, RaftError>>) -> Command,
    ) -> Result<T, RaftError> {
        let (answer, answered) = oneshot::channel();
        self.queue(command(answer))?;
        answered.await.unwrap_or_else(|_| Err(self.stopped()))
    }

    /// Handles the call of a peer. Calls are handled in the order of these function calls, and not in that of the
    /// awaits.
    pub fn request(&self, request: Request) -> impl Future<Output = Response> + Send + use<> {
        let (answer, answered) = oneshot::channel();
        let queued = self.queue(Command::Request(request, answer));
        let stopped = self.stopped();
        async move {
            match queued {
                Ok(()) => answered.await.unwrap_or(Response::Error(stopped)),
                Err(error) => Response::Error(error),
            }
        }
    }

    /// Completes if a thread of the member panicked.
    pub async fn panicked(&self) {
        let mut status = self.status.clone();
        while status.changed().await.is_ok() {}
        if self.failure().is_some() {
            std::future::pending::<()>().await;
        }
    }

    /// Appends a command to the log. Returns when it is committed and applied here.
    ///
    /// # Errors
    /// If this member is not the leader, or lost the leadership before the outcome was known.
    pub async fn propose(&self, data: Bytes) -> Result<(Index, Applied), NotDone> {
        let (answer, answered) = oneshot::channel();
        self.queue(Command::Propose(data, answer)).map_err(NotDone::Refused)?;
        answered.await.unwrap_or_else(|_| Err(NotDone::Unknown(self.stopped().message)))
    }

    /// Returns when all entries that were committed at the time of the call are applied here.
    ///
    /// # Errors
    /// If no leader can confirm the read.
    pub async fn read(&self) -> Result<Index, RaftError> {
        let index = self.ask(Command::Read).await?;
        self.wait_applied(index).await;
        Ok(index)
    }

    /// Returns when this entry is applied here. Never returns if the member failed.
    pub async fn wait_applied(&self, index: Index) {
        let mut applied = self.applied.clone();
        if applied.wait_for(|applied| *applied >= index).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns when this member knows another leader than that one. Never returns if the member failed.
    pub async fn wait_replaced(&self, leader: &PeerId) {
        let mut status = self.status.clone();
        if status.wait_for(|status| status.leader.as_ref().is_some_and(|known| known != leader)).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Transfers the leadership to that peer, or to the best one. Returns when the transfer has begun.
    ///
    /// # Errors
    /// If this member is not the leader or cannot transfer the leadership.
    pub async fn transfer(&self, to: Option<PeerId>) -> Result<(), RaftError> {
        self.ask(|answer| Command::Transfer(to, answer)).await
    }

    /// Changes the voters. Returns when the change is committed.
    ///
    /// # Errors
    /// If this member is not the leader, if another change is in progress, or if a new peer does not receive the log.
    pub async fn change_peers(&self, change: MembershipChange) -> Result<(), RaftError> {
        self.ask(|answer| Command::ChangePeers(change, answer)).await
    }

    /// Makes a snapshot of the own state. Returns when the snapshot and its record in the log are durable.
    ///
    /// # Errors
    /// If either could not be written.
    pub async fn snapshot(&self) -> Result<(), RaftError> {
        self.ask(Command::Snapshot).await
    }

    /// The voters that answered this leader lately.
    ///
    /// # Errors
    /// If the member is stopping.
    pub async fn alive_peers(&self) -> Result<Vec<PeerId>, RaftError> {
        self.ask(Command::AlivePeers).await
    }

    /// Begins an election soon if this member led the group, because its process has ended.
    pub fn ended(&self, peer: PeerId) {
        let _ = self.commands.send(Command::Ended(peer));
    }

    /// Changes the timing.
    pub fn set_timing(&self, timing: Timing) {
        let _ = self.commands.send(Command::Timing(timing));
    }

    /// Founds the group with these voters, unless this member has a log or knows of voters.
    pub fn found(&self, voters: Configuration) {
        let _ = self.commands.send(Command::Found(voters));
    }

    /// Ends a stall in which this member is needed for a majority, although it lacks a complete log. Once all these members
    /// have shown how far their logs reach, it votes for the newest log. `members` must name everyone that may have a log.
    pub fn survey_logs(&self, members: Vec<PeerId>) {
        let _ = self.commands.send(Command::SurveyLogs(members));
    }

    /// Stops the member after pending writes. A leader transfers leadership first, so that the group keeps working.
    pub async fn stop(&self) {
        if self.status().role == Role::Leader && self.transfer(None).await.is_ok() {
            let mut status = self.status.clone();
            let transferred = status.wait_for(|status| !matches!(status.role, Role::Leader | Role::Transferring));
            let _ = tokio::time::timeout(TRANSFER_MAX, transferred).await;
        }
        let _ = self.commands.send(Command::Stop);
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            let _ = tokio::task::spawn_blocking(move || thread.join()).await;
        }
    }
}

impl Drop for RaftGroup {
    fn drop(&mut self) {
        let _ = self.commands.send(Command::Stop);
    }
}

/// Stops the member if the thread that owns this panics. Otherwise the other threads would wait for ever.
struct StopOnPanic(mpsc::Sender<Command>);

impl Drop for StopOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = self.0.send(Command::Stop);
        }
    }
}

/// Starts a thread outside the runtime, because it blocks on the disk.
fn spawn(name: String, work: impl FnOnce() + Send + 'static) -> JoinHandle<()> {
    match std::thread::Builder::new().name(name).spawn(work) {
        Ok(thread) => thread,
        // `std::thread::spawn` panics as well. Without threads, this program cannot work.
        Err(error) => panic!("cannot start a thread: {error}"),
    }
}
