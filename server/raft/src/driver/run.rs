//! The core thread: takes commands, passes them to the member, and performs the actions that it returns.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::{oneshot, watch};
use tokio::task::AbortHandle;
use tracing::{error, info, warn};

use super::apply::{Done, Job};
use super::compaction::Compaction;
use super::network::{Network, Readers};
use super::undecided::{self, Undecided};
use super::{Condition, NotDone, install};
use crate::core::message::{
    CallId, Input, MembershipChange, NoAnswer, Output, Proposed, RaftError, Request, Response, Role, Status, Ticket,
    Token,
};
use crate::core::options::Timing;
use crate::core::store::{Applied, Change, Snapshots, Store};
use crate::core::{Configuration, Entry, Index, Member, PeerId, SnapshotMeta, Term};

/// Maximum number of commands that are handled together, so that their changes are written together.
const COMMANDS_MAX: usize = 1_024;
/// Time between two attempts to transfer the leadership while the log cannot be written.
const TRANSFER_RETRY: Duration = Duration::from_secs(1);

/// How long a proposal waits for further ones, while so many are under way. All steps of a write cost less in a batch.
fn commit_delay(under_way: usize) -> Duration {
    match under_way {
        ..4 => Duration::ZERO,
        count => Duration::from_micros(150) * count.min(20) as u32,
    }
}

type Answer<T> = oneshot::Sender<Result<T, RaftError>>;
type ProposalAnswer = oneshot::Sender<Result<(Index, Applied), NotDone>>;

/// Messages to the core thread.
pub(super) enum Command {
    Request(Request, oneshot::Sender<Response>),
    Propose(Bytes, ProposalAnswer),
    Read(Answer<Index>),
    Transfer(Option<PeerId>, Answer<()>),
    ChangePeers(MembershipChange, Answer<()>),
    Snapshot(Answer<()>),
    AlivePeers(Answer<Vec<PeerId>>),
    Ended(PeerId),
    Timing(Timing),
    Found(Configuration),
    SurveyLogs(Vec<PeerId>),
    Answered(CallId, Result<Response, NoAnswer>),
    Written(Ticket),
    /// The store cannot write. The writing thread keeps trying.
    Unwritable(String),
    Applied {
        done: Vec<Done>,
        last: Index,
    },
    Saved(Result<SnapshotMeta, String>),
    /// A snapshot was fetched.
    Fetched(Result<SnapshotMeta, RaftError>),
    /// A snapshot was loaded.
    Installed(Result<SnapshotMeta, RaftError>),
    Failed(String),
    /// An entry or a snapshot needs another program.
    NotUnderstood(String),
    Stop,
}

/// A message that waits until a change is durable.
enum Held {
    Reply(CallId, Response),
    Call { id: CallId, to: PeerId, request: Request, timeout_ms: u64 },
    Saved(Answer<()>),
}

pub(super) struct Setup {
    pub(super) group: String,
    pub(super) me: PeerId,
    pub(super) member: Member,
    pub(super) store: Arc<dyn Store>,
    pub(super) snapshots: Arc<dyn Snapshots>,
    pub(super) network: Arc<dyn Network>,
    pub(super) readers: Arc<Readers>,
    pub(super) runtime: tokio::runtime::Handle,
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) queued: Arc<AtomicUsize>,
    pub(super) writer: mpsc::Sender<(Ticket, Vec<Change>)>,
    pub(super) applier: mpsc::Sender<Job>,
    pub(super) status_sender: watch::Sender<Status>,
    pub(super) applied_sender: watch::Sender<Index>,
    pub(super) condition: watch::Sender<Condition>,
    pub(super) compaction: Compaction,
}

/// The state of the core thread.
pub(super) struct Core {
    setup: Setup,
    started: Instant,
    /// The last batch handed to the writer.
    issued: Ticket,
    durable: Ticket,
    held: VecDeque<(Ticket, Held)>,
    calls: u64,
    replies: HashMap<CallId, oneshot::Sender<Response>>,
    /// Pending vote requests, aborted when the election ends. A late vote request could otherwise arrive together with
    /// the first entries of the new leader. An official follower that has not voted would then leave its leader and
    /// vote (compat/spec/jraft.md §5), and such a second change of leader can stop its start (compat/spec/membership.md
    /// §8).
    votes: HashMap<CallId, AbortHandle>,
    tokens: Token,
    /// Proposals that the member has not answered yet.
    offered: HashMap<Token, ProposalAnswer>,
    /// Proposals in the log.
    proposals: BTreeMap<Index, (Term, ProposalAnswer)>,
    /// Proposals of earlier terms as the leader, the oldest first.
    undecided: VecDeque<(Undecided, ProposalAnswer)>,
    reads: HashMap<Token, Answer<Index>>,
    changes: HashMap<Token, Answer<()>>,
    /// The last entry handed to the state machine.
    handed_out: Index,
    /// The callers that wait for the snapshot that is being made.
    saving: Option<Vec<Answer<()>>>,
    /// When this leader last asked another member to lead because the log cannot be written.
    unwritable: Option<Instant>,
    stop: bool,
}

impl Core {
    pub(super) fn new(setup: Setup) -> Self {
        let handed_out = setup.member.commit_index();
        Core {
            setup,
            started: Instant::now(),
            issued: 0,
            durable: 0,
            held: VecDeque::new(),
            calls: 0,
            replies: HashMap::new(),
            votes: HashMap::new(),
            tokens: 0,
            offered: HashMap::new(),
            proposals: BTreeMap::new(),
            undecided: VecDeque::new(),
            reads: HashMap::new(),
            changes: HashMap::new(),
            handed_out,
            saving: None,
            unwritable: None,
            stop: false,
        }
    }

    pub(super) fn run(mut self, inbox: &mpsc::Receiver<Command>) {
        while !self.stop {
            match inbox.recv_timeout(self.until_due()) {
                Ok(first) => {
                    if matches!(first, Command::Propose(..)) {
                        std::thread::sleep(commit_delay(self.proposals.len()));
                    }
                    self.take(std::iter::once(first).chain(inbox.try_iter().take(COMMANDS_MAX)));
                }
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
            }
            if self.setup.member.next_tick_ms() <= self.now_ms() {
                self.step(Input::Tick);
            }
            while let Some((_, answer)) = self.undecided.pop_front_if(|(it, _)| it.deadline <= Instant::now()) {
                let _ = answer.send(Err(NotDone::Unknown("the leader stepped down".to_owned())));
            }
            let entries = self.handed_out.saturating_sub(self.setup.member.snapshot_index());
            if self.setup.compaction.is_due(entries) && self.saving.is_none() {
                self.save(None);
            }
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn until_due(&self) -> Duration {
        let tick = Duration::from_millis(self.setup.member.next_tick_ms().saturating_sub(self.now_ms()).min(60_000));
        let snapshot = self.setup.compaction.due_in();
        let undecided = self.undecided.front().map(|(it, _)| it.deadline.saturating_duration_since(Instant::now()));
        snapshot.into_iter().chain(undecided).fold(tick, Duration::min)
    }

    /// Handles commands together, so that simultaneous proposals share a write of the log.
    fn take(&mut self, commands: impl Iterator<Item = Command>) {
        let mut proposals = Vec::new();
        for command in commands {
            if let Command::Propose(data, answer) = command {
                self.setup.queued.fetch_sub(1, Ordering::Relaxed);
                self.tokens += 1;
                self.offered.insert(self.tokens, answer);
                proposals.push((self.tokens, data));
                continue;
            }
            if !proposals.is_empty() {
                self.step(Input::Propose(std::mem::take(&mut proposals)));
            }
            self.command(command);
            if self.stop {
                return;
            }
        }
        if !proposals.is_empty() {
            self.step(Input::Propose(proposals));
        }
    }

    fn token(&mut self) -> Token {
        self.setup.queued.fetch_sub(1, Ordering::Relaxed);
        self.tokens += 1;
        self.tokens
    }

    fn command(&mut self, command: Command) {
        match command {
            Command::Propose(..) => {}
            Command::Request(request, answer) => {
                self.setup.queued.fetch_sub(1, Ordering::Relaxed);
                self.calls += 1;
                self.replies.insert(self.calls, answer);
                self.step(Input::Request(self.calls, request));
            }
            Command::Read(answer) => {
                let token = self.token();
                self.reads.insert(token, answer);
                self.step(Input::Read(token));
            }
            Command::Transfer(to, answer) => {
                let token = self.token();
                self.changes.insert(token, answer);
                self.step(Input::Transfer(token, to));
            }
            Command::ChangePeers(change, answer) => {
                let token = self.token();
                self.changes.insert(token, answer);
                self.step(Input::ChangePeers(token, change));
            }
            Command::Snapshot(answer) => {
                self.setup.queued.fetch_sub(1, Ordering::Relaxed);
                self.save(Some(answer));
            }
            Command::AlivePeers(answer) => {
                self.setup.queued.fetch_sub(1, Ordering::Relaxed);
                let _ = answer.send(Ok(self.setup.member.alive_peers()));
            }
            Command::Ended(peer) => self.step(Input::Ended(peer)),
            Command::Timing(timing) => self.step(Input::Timing(timing)),
            Command::Found(voters) => self.step(Input::Found(voters)),
            Command::SurveyLogs(members) => self.step(Input::SurveyLogs(members)),
            Command::Answered(id, answer) => self.step(Input::Answer(id, answer)),
            Command::Written(ticket) => {
                self.durable = self.durable.max(ticket);
                if self.unwritable.take().is_some() {
                    info!(group = self.setup.group, "the log can be written again");
                    self.setup.condition.send_replace(Condition::Working);
                }
                self.release();
                self.step(Input::Persisted(ticket));
            }
            Command::Unwritable(why) => self.unwritable(why),
            Command::Applied { done, last } => self.applied(done, last),
            Command::Saved(result) => self.saved(result),
            Command::Fetched(Ok(_)) => {
                let _ = self.setup.applier.send(Job::Load);
            }
            Command::Fetched(Err(error)) if error.code == RaftError::ESTATEMACHINE => {
                self.fail(Condition::NotUnderstood(error.message));
            }
            Command::Fetched(Err(error)) => {
                warn!(group = self.setup.group, %error, "the leader's snapshot could not be fetched");
                self.step(Input::SnapshotInstalled(Err(error)));
            }
            Command::Installed(result) => {
                if let Ok(meta) = &result {
                    let index = meta.last_included_index;
                    info!(group = self.setup.group, index, "a snapshot of the leader is loaded");
                    self.handed_out = self.handed_out.max(index);
                    // Earlier proposals may be part of the snapshot. This member will not apply them one by one.
                    let later = self.proposals.split_off(&(index + 1));
                    for (_, (_, answer)) in std::mem::replace(&mut self.proposals, later) {
                        let _ = answer.send(Err(NotDone::Unknown("a snapshot took its place".to_owned())));
                    }
                    self.setup.applied_sender.send_if_modified(|applied| {
                        let newer = *applied < index;
                        *applied = index.max(*applied);
                        newer
                    });
                }
                self.step(Input::SnapshotInstalled(result));
            }
            Command::Failed(why) => self.fail(Condition::Failed(why)),
            Command::NotUnderstood(why) => self.fail(Condition::NotUnderstood(why)),
            Command::Stop => self.stop = true,
        }
    }

    fn step(&mut self, input: Input) {
        let now_ms = self.now_ms();
        for output in self.setup.member.step(now_ms, input, &*self.setup.store) {
            self.output(output);
        }
        let member = &self.setup.member;
        self.votes.retain(|call, asked| {
            let awaited = member.awaits(*call);
            if !awaited {
                asked.abort();
            }
            awaited
        });
    }

    fn output(&mut self, output: Output) {
        match output {
            Output::Persist(ticket, changes) => {
                self.issued = ticket;
                let _ = self.setup.writer.send((ticket, changes));
            }
            Output::Reply(call, response, after) => {
                // A member that cannot write must not count as alive, so its heartbeat responses wait as well.
                let after = if self.unwritable.is_some() { self.issued } else { after };
                self.hold(after, Held::Reply(call, response));
            }
            Output::Call { id, to, request, after, timeout_ms } => {
                self.hold(after, Held::Call { id, to, request, timeout_ms });
            }
            Output::Apply(entries) => {
                self.decide(&entries);
                self.handed_out = entries.last().map_or(self.handed_out, |entry| entry.index);
                self.setup.compaction.applied(entries.iter().map(Entry::data_len).sum());
                let _ = self.setup.applier.send(Job::Apply(entries));
            }
            Output::Proposed(token, proposed) => {
                let Some(answer) = self.offered.remove(&token) else { return };
                match proposed {
                    Proposed::At(index, term) => {
                        self.proposals.insert(index, (term, answer));
                    }
                    Proposed::Refused(error) => {
                        let _ = answer.send(Err(NotDone::Refused(error)));
                    }
                }
            }
            Output::Abandon(commit) => self.await_next_leader(commit),
            Output::Read(token, result) => {
                if let Some(answer) = self.reads.remove(&token) {
                    let _ = answer.send(result);
                }
            }
            Output::Done(token, result) => {
                if let Some(answer) = self.changes.remove(&token) {
                    let _ = answer.send(result);
                }
            }
            Output::InstallSnapshot { meta, uri } => self.install(meta.last_included_index, uri),
            Output::Status(status) => {
                let leader = status.leader.as_ref().map(ToString::to_string);
                info!(group = self.setup.group, role = ?status.role, term = status.term, leader, "raft status");
                self.setup.status_sender.send_replace(status);
            }
            Output::Fatal(why) => self.fail(Condition::Failed(why)),
        }
    }

    fn await_next_leader(&mut self, commit: Index) {
        // A member that was removed, or cannot write, applies no entries of the next leader.
        let follows = self.unwritable.is_none() && self.setup.member.status().configuration.contains(&self.setup.me);
        let deadline = Instant::now() + if follows { undecided::WAIT_MAX } else { Duration::ZERO };
        for (index, (term, answer)) in self.proposals.split_off(&(commit + 1)) {
            self.undecided.push_back((Undecided { index, term, deadline }, answer));
        }
    }

    fn decide(&mut self, committed: &[Entry]) {
        for (proposal, answer) in std::mem::take(&mut self.undecided) {
            match proposal.is_committed(committed) {
                Some(true) => {
                    self.proposals.insert(proposal.index, (proposal.term, answer));
                }
                Some(false) => {
                    let _ = answer.send(Err(NotDone::Refused(RaftError::new(RaftError::EPERM, "Is not leader."))));
                }
                None => self.undecided.push_back((proposal, answer)),
            }
        }
    }

    fn hold(&mut self, after: Ticket, held: Held) {
        if after <= self.durable {
            self.send(held);
        } else {
            self.held.push_back((after, held));
        }
    }

    fn release(&mut self) {
        let (ready, waits) = self.held.drain(..).partition(|(after, _)| *after <= self.durable);
        self.held = waits;
        let ready: VecDeque<(Ticket, Held)> = ready;
        for (_, held) in ready {
            self.send(held);
        }
    }

    fn send(&mut self, held: Held) {
        match held {
            Held::Reply(call, response) => {
                if let Some(reply) = self.replies.remove(&call) {
                    let _ = reply.send(response);
                }
            }
            Held::Call { id, to, request, timeout_ms } if self.setup.member.awaits(id) => {
                self.call(id, &to, request, timeout_ms);
            }
            Held::Call { .. } => {}
            Held::Saved(answer) => {
                let _ = answer.send(Ok(()));
            }
        }
    }

    fn call(&mut self, id: CallId, to: &PeerId, request: Request, timeout_ms: u64) {
        let commands = self.setup.commands.clone();
        let is_vote = matches!(request, Request::Vote(_));
        let (request, reader) = match self.offer(request) {
            Ok(offered) => offered,
            Err(why) => {
                warn!(group = self.setup.group, why, "there is no snapshot for the follower");
                let _ = commands.send(Command::Answered(id, Err(NoAnswer)));
                return;
            }
        };
        let timeout = Duration::from_millis(timeout_ms);
        let answer = self.setup.network.call(&self.setup.group, to, request, timeout);
        let readers = Arc::clone(&self.setup.readers);
        let made = self.setup.runtime.spawn(async move {
            let answer = answer.await;
            if let Some(reader) = reader {
                readers.close(reader);
            }
            let _ = commands.send(Command::Answered(id, answer));
        });
        if is_vote {
            self.votes.insert(id, made.abort_handle());
        }
    }

    /// Adds the location of the latest snapshot to a request. The snapshot may be newer than the one in the request.
    fn offer(&self, request: Request) -> Result<(Request, Option<i64>), String> {
        let Request::InstallSnapshot { from, term, .. } = request else { return Ok((request, None)) };
        let latest = self.setup.snapshots.latest().map_err(|error| error.to_string())?;
        let meta = latest.ok_or("none was made yet")?;
        let reader = self.setup.readers.open(Arc::clone(&self.setup.snapshots), meta.last_included_index);
        let uri = format!("remote://{}/{reader}", self.setup.me.endpoint());
        Ok((Request::InstallSnapshot { from, term, meta, uri }, Some(reader)))
    }

    fn install(&self, at_least: Index, uri: String) {
        let (network, snapshots) = (Arc::clone(&self.setup.network), Arc::clone(&self.setup.snapshots));
        let (commands, runtime) = (self.setup.commands.clone(), self.setup.runtime.clone());
        info!(group = self.setup.group, index = at_least, uri, "a snapshot of the leader is fetched");
        // In a separate thread, because it writes files.
        super::spawn(format!("raft-fetch-{}", self.setup.group), move || {
            let result = runtime.block_on(install::fetch(network, snapshots, &uri, at_least));
            let _ = commands.send(Command::Fetched(result));
        });
    }

    fn applied(&mut self, done: Vec<Done>, last: Index) {
        // Published before the answers, so that callers see the state after their write.
        self.setup.applied_sender.send_replace(last);
        for Done { index, term, applied } in done {
            if let Some((proposed, answer)) = self.proposals.remove(&index) {
                let result = if proposed == term {
                    Ok((index, applied))
                } else {
                    Err(NotDone::Unknown("another leader's entry took its place".to_owned()))
                };
                let _ = answer.send(result);
            }
        }
        self.step(Input::Applied(last));
    }

    fn save(&mut self, answer: Option<Answer<()>>) {
        if let Some(waiting) = &mut self.saving {
            waiting.extend(answer);
            return;
        }
        // The state machine handles jobs in order, so it will have applied exactly these entries.
        match self.setup.member.snapshot_meta(self.handed_out) {
            Some(meta) if self.handed_out > self.setup.member.snapshot_index() => {
                self.saving = Some(answer.into_iter().collect());
                self.setup.compaction.begin();
                let _ = self.setup.applier.send(Job::Save(meta));
            }
            _ => {
                if let Some(answer) = answer {
                    self.hold(self.issued, Held::Saved(answer));
                }
            }
        }
    }

    fn saved(&mut self, result: Result<SnapshotMeta, String>) {
        let answers = self.saving.take().unwrap_or_default();
        self.setup.compaction.end(result.is_ok());
        match result {
            Ok(meta) => {
                info!(group = self.setup.group, index = meta.last_included_index, "snapshot made");
                self.step(Input::SnapshotSaved(meta));
                // A restart makes a damaged snapshot again only if the log names it.
                answers.into_iter().for_each(|answer| self.hold(self.issued, Held::Saved(answer)));
            }
            Err(why) => {
                warn!(group = self.setup.group, why, "a snapshot could not be created");
                for answer in answers {
                    let _ = answer.send(Err(RaftError::new(RaftError::EIO, why.clone())));
                }
            }
        }
    }

    /// Transfers the leadership while the log cannot be written. The own copies of entries do not count then, and
    /// nothing is applied.
    fn unwritable(&mut self, why: String) {
        if self.unwritable.is_some_and(|asked| asked.elapsed() < TRANSFER_RETRY) {
            return;
        }
        if self.unwritable.replace(Instant::now()).is_none() {
            error!(
                group = self.setup.group,
                why, "the Raft log cannot be written, so no write is acknowledged until the disk works again"
            );
            self.setup.condition.send_replace(Condition::Unwritable(why));
        }
        // Drops answers that wait for the log and whose callers have probably timed out.
        for (after, held) in std::mem::take(&mut self.held) {
            match held {
                Held::Reply(call, _) if self.replies.get(&call).is_none_or(oneshot::Sender::is_closed) => {}
                Held::Saved(answer) => {
                    let _ = answer.send(Err(RaftError::new(RaftError::EIO, "the log cannot be written")));
                }
                held => self.held.push_back((after, held)),
            }
        }
        self.replies.retain(|_, reply| !reply.is_closed());
        if self.setup.member.status().role == Role::Leader {
            self.tokens += 1;
            self.step(Input::Transfer(self.tokens, None));
        }
    }

    fn fail(&mut self, condition: Condition) {
        error!(group = self.setup.group, why = condition.failure(), "the member leaves the group");
        self.setup.condition.send_replace(condition);
        self.setup.status_sender.send_modify(|status| {
            status.role = Role::Follower;
            status.leader = None;
        });
        self.stop = true;
    }
}
