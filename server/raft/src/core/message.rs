//! Inputs and outputs of a member, independent of their form in messages (compat/spec/jraft.md §4, §5).

use bytes::Bytes;

use super::options::Timing;
use super::store::Change;
use super::types::{Configuration, Entry, Index, PeerId, SnapshotMeta, Term};

/// Identifies a call of this member or of a peer, for its answer. Never used twice in a process.
pub type CallId = u64;

/// Identifies a batch of changes that must become durable. Tickets count up from 1.
pub type Ticket = u64;

/// Identifies a request of a local caller.
pub type Token = u64;

/// The last entry of a log. Terms are compared first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogId {
    /// Its term.
    pub term: Term,
    /// Its index.
    pub index: Index,
}

/// A request for a vote or pre-vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoteRequest {
    /// The candidate.
    pub from: PeerId,
    /// The term of the election. For a pre-vote, the term after that of the candidate.
    pub term: Term,
    /// The last entry of the candidate.
    pub last: LogId,
    /// Whether the request only asks if a vote would be granted.
    pub pre_vote: bool,
}

/// The three forms of AppendEntries (compat/spec/jraft.md §5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendKind {
    /// Shows that the leader is alive. The message has no `data` field.
    Heartbeat,
    /// Checks whether the logs agree. The `data` field exists and is empty.
    Probe,
    /// Contains entries.
    Entries,
}

/// Entries, a probe or a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendRequest {
    /// The leader.
    pub from: PeerId,
    /// Its term.
    pub term: Term,
    /// The entry before the first one in the request.
    pub prev: LogId,
    /// Consecutive entries from `prev.index + 1` on.
    pub entries: Vec<Entry>,
    /// The commit index of the leader.
    pub committed: Index,
    /// Form of the request.
    pub kind: AppendKind,
}

/// A call from one peer to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Asks for a vote.
    Vote(VoteRequest),
    /// Sends entries, a probe or a heartbeat.
    Append(AppendRequest),
    /// Offers a snapshot, because the needed entries are compacted.
    InstallSnapshot {
        /// The leader.
        from: PeerId,
        /// Its term.
        term: Term,
        /// Metadata of the snapshot.
        meta: SnapshotMeta,
        /// Where the files can be read: `remote://ip:port/reader`. The driver of the sender fills it in.
        uri: String,
    },
    /// Asks this peer to start an election at once.
    TimeoutNow {
        /// The leader.
        from: PeerId,
        /// Its term.
        term: Term,
    },
    /// Asks for the index that must be applied before a linearizable read.
    ReadIndex {
        /// The peer that reads.
        from: PeerId,
    },
}

/// The answer to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// Answers a vote or pre-vote.
    Vote {
        /// The answering peer's term.
        term: Term,
        /// Whether the vote is granted.
        granted: bool,
    },
    /// Answers an append.
    Append {
        /// The answering peer's term.
        term: Term,
        /// Whether the logs agree and the entries are durable.
        success: bool,
        /// The last entry of the answering peer, if it reports one.
        last_log_index: Option<Index>,
    },
    /// Answers a snapshot.
    InstallSnapshot {
        /// The answering peer's term.
        term: Term,
        /// Whether the peer has the snapshot now.
        success: bool,
    },
    /// Answers a request for an election.
    TimeoutNow {
        /// The present term of the answering peer.
        term: Term,
        /// Whether the peer starts an election.
        success: bool,
    },
    /// Answers a read.
    ReadIndex {
        /// Last entry that must be applied before the read.
        index: Index,
    },
    /// An error of the protocol (compat/spec/jraft.md §4, error answers).
    Error(RaftError),
}

impl Response {
    /// The term of the answering peer. 0 if the answer has none.
    pub(super) fn term(&self) -> Term {
        match self {
            Response::Vote { term, .. }
            | Response::Append { term, .. }
            | Response::InstallSnapshot { term, .. }
            | Response::TimeoutNow { term, .. } => *term,
            Response::ReadIndex { .. } | Response::Error(_) => 0,
        }
    }
}

/// An error of the protocol, with the number that official peers use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftError {
    /// One of the constants below.
    pub code: i32,
    /// Description of the error.
    pub message: String,
}

impl RaftError {
    /// The request may succeed later.
    pub const EAGAIN: i32 = 1002;
    /// The peer or the caller has no permission.
    pub const EPERM: i32 = 1008;
    /// Another operation is in progress.
    pub(crate) const EBUSY: i32 = 1009;
    /// There is no such peer, group or file.
    pub(crate) const ENOENT: i32 = 1012;
    /// The disk failed.
    pub(crate) const EIO: i32 = 1014;
    /// Invalid request.
    pub(crate) const EINVAL: i32 = 1015;
    /// Timeout.
    pub const ERAFTTIMEDOUT: i32 = 10001;
    /// The state machine stopped.
    pub(crate) const ESTATEMACHINE: i32 = 10002;
    /// A new peer did not receive the log in time.
    pub(crate) const ECATCHUP: i32 = 10003;
    /// The member is stopping.
    pub(crate) const ESHUTDOWN: i32 = 10006;

    /// An error with this code and description.
    pub fn new(code: i32, message: impl Into<String>) -> Self {
        RaftError { code, message: message.into() }
    }
}

impl std::fmt::Display for RaftError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.message, self.code)
    }
}

/// The peer is unreachable or did not answer in time. The request may still have had its effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoAnswer;

/// A change of the voters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a voter.
    Add(PeerId),
    /// Removes a voter.
    Remove(PeerId),
    /// Sets these voters.
    To(Vec<PeerId>),
}

/// An event for a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Input {
    /// Time has passed.
    Tick,
    /// A peer sent a request. The answer is an [`Output::Reply`].
    Request(CallId, Request),
    /// A peer answered a call of this member, or did not.
    Answer(CallId, Result<Response, NoAnswer>),
    /// Appends commands to the log. Each gets an [`Output::Proposed`].
    Propose(Vec<(Token, Bytes)>),
    /// Asks for a linearizable read. The answer is an [`Output::Read`].
    Read(Token),
    /// Transfers leadership to this peer, or to the most up-to-date one. [`Output::Done`] follows once the transfer is
    /// under way.
    Transfer(Token, Option<PeerId>),
    /// Changes the voters. The answer is an [`Output::Done`] after the commit.
    ChangePeers(Token, MembershipChange),
    /// All changes up to this ticket are durable.
    Persisted(Ticket),
    /// The state machine has applied all entries up to this index.
    Applied(Index),
    /// A snapshot of the own state is complete.
    SnapshotSaved(SnapshotMeta),
    /// The snapshot that [`Output::InstallSnapshot`] asked for is complete and loaded, or could not be fetched.
    SnapshotInstalled(Result<SnapshotMeta, RaftError>),
    /// The process of this member has ended. If it led, an election is due.
    Ended(PeerId),
    /// Sets another timing.
    Timing(Timing),
    /// Founds the group with these voters. No effect on a member with a log or with voters.
    Found(Configuration),
    /// Lets a member without a complete log vote for the newest log, once it knows the logs of all these members.
    SurveyLogs(Vec<PeerId>),
}

/// The outcome of a proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proposed {
    /// The proposal is in the log. It is committed when an entry of this index and term is applied.
    At(Index, Term),
    /// The proposal is not in the log.
    Refused(RaftError),
}

/// An action that the driver must perform. Outputs must be processed in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Makes these changes durable, after all earlier ones. Then comes an `Input::Persisted`.
    Persist(Ticket, Vec<Change>),
    /// Answers the call of a peer, once all changes up to the ticket are durable.
    Reply(CallId, Response, Ticket),
    /// Calls a peer, once all changes up to the ticket are durable. Calls to one peer must be sent in this order.
    Call {
        /// The id for `Input::Answer`.
        id: CallId,
        /// The peer.
        to: PeerId,
        /// The request.
        request: Request,
        /// Changes up to this ticket must be durable first.
        after: Ticket,
        /// Timeout of the answer.
        timeout_ms: u64,
    },
    /// Applies these entries, which are committed and durable.
    Apply(Vec<Entry>),
    /// The outcome of a proposal.
    Proposed(Token, Proposed),
    /// This member stepped down. The next leader decides the outcome of proposals after this index.
    Abandon(Index),
    /// A read can be answered once this index is applied, or it failed.
    Read(Token, Result<Index, RaftError>),
    /// The result of a transfer or a change of voters.
    Done(Token, Result<(), RaftError>),
    /// Fetches and loads a snapshot from the leader. Then comes an `Input::SnapshotInstalled`. No entry is applied
    /// before.
    InstallSnapshot {
        /// Metadata of the snapshot.
        meta: SnapshotMeta,
        /// Where the files can be read.
        uri: String,
    },
    /// Term, leader, role or configuration changed.
    Status(Status),
    /// The member must stop, because it cannot continue correctly.
    Fatal(String),
}

/// The role of a member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader, or waits for one.
    #[default]
    Follower,
    /// Runs an election.
    Candidate,
    /// Leads the group.
    Leader,
    /// Leads the group and transfers the leadership.
    Transferring,
}

/// The status of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// The role.
    pub role: Role,
    /// The term.
    pub term: Term,
    /// The leader, if known.
    pub leader: Option<PeerId>,
    /// The newest configuration in the log.
    pub configuration: Configuration,
    /// Whether the member started without a log and has not received all committed entries. Its configuration may be
    /// outdated, and it votes only for members without a log.
    pub is_newcomer: bool,
    /// Whether the member has received or written any entry.
    pub has_entries: bool,
}
