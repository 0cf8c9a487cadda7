//! The history of a run under faults: one event per operation, look, push, fault and phase. A *look* is a read of one
//! service at one node. Checkers use only the history, so that a recorded run can be judged again (`tandem judge`).
//!
//! The file has one JSON object per line. Times are whole microseconds since the beginning of the run, from a monotonic
//! clock. An operation is *indefinite* if it got no answer, or an answer that does not tell whether the server applied
//! it. Checkers must accept both possibilities.

pub mod addresses;
mod file;
mod prose;
mod recorder;
mod restarts;
pub(crate) mod spans;

use serde::{Deserialize, Serialize};

use crate::{LogLine, named};

pub use file::{header, write};
pub use file::{load, read};
pub use recorder::Recorder;

/// Microseconds since the beginning of the run.
pub type Us = u64;

/// A line of the history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    /// The beginning of the history: the run and its limits.
    Run(Header),
    /// The start of a phase.
    Phase {
        /// Time of the start.
        at: Us,
        /// The phase.
        phase: Phase,
    },
    /// A fault begins, or a one-time fault happens.
    Fault(Fault),
    /// The end of a fault.
    Healed {
        /// Time of the end.
        at: Us,
        /// Number of the fault.
        fault: usize,
    },
    /// Evidence whether a fault had an effect (packets dropped, the process gone, another leader).
    Proof {
        /// Time of the check.
        at: Us,
        /// Number of the fault.
        fault: usize,
        /// Whether the fault had an effect.
        bit: bool,
        /// The evidence in words, with a count.
        what: String,
    },
    /// Another server has taken the seats of the nodes of a `become` fault. This proves its effect.
    NodeReplaced {
        /// Time at which the server was started.
        at: Us,
        /// Number of the fault.
        fault: usize,
        /// Kind of the server, as in [`Header::nodes`].
        by: String,
    },
    /// An official node of 2.x or 3.x that starts after a fault has loaded the clients of another member.
    SnapshotLoaded {
        /// Time at which its log said so.
        at: Us,
        /// Number of the fault.
        fault: usize,
        /// Position of the node.
        node: usize,
    },
    /// In a cluster of Nacos 2.2 without Tandem nodes, a node has dropped a live gRPC client of another one.
    ClientDropped {
        /// Time at which its log said so.
        at: Us,
        /// Number of the fault that is the latest replacement.
        fault: usize,
        /// Position of the node.
        node: usize,
    },
    /// A check of the rehearsal has failed.
    CheckFailed {
        /// Time of the check.
        at: Us,
        /// Number of the fault that is the latest replacement.
        fault: usize,
        /// The failure in words.
        what: String,
    },
    /// The list that an official SDK holds when it must have the last change of its service.
    SdkList {
        /// Time of the look.
        at: Us,
        /// The name of the SDK.
        sdk: String,
        /// The ports of the instances in its list.
        held: Vec<u16>,
        /// Those of the instances that are registered.
        registered: Vec<u16>,
    },
    /// An operation of a simulated client on ephemeral data, failover included.
    Op(Op),
    /// A look at a service of a node, answered from that node's own registry.
    Look(Look),
    /// A push that a subscriber received.
    Push(Push),
    /// A gRPC subscriber has got another list, by a push or by subscribing. No check reads it.
    Held {
        /// Time of arrival.
        at: Us,
        /// Number of the subscriber. It subscribes to the service of the instance with this number.
        subscriber: u32,
        /// Numbers of the healthy instances, as in [`Look::present`].
        #[serde(with = "spans")]
        healthy: Vec<u32>,
    },
    /// An operation on persistent data at a node.
    Persistent(Persistent),
    /// A publish of a configuration at a node.
    Publish(Publish),
    /// An answered read of a configuration at a node.
    ConfigRead(ConfigRead),
    /// What a database that was restored has of a configuration at the end.
    Row {
        /// Time of the read.
        at: Us,
        /// Number of the configuration.
        config: u32,
        /// The content; absent without a row.
        content: Option<String>,
    },
    /// A change that a probe made at one node, and the time when another node showed it.
    Change(Change),
    /// A node's view of its cluster has changed. No check reads it.
    View {
        /// Time of the response, or of the failure.
        at: Us,
        /// Position of the node.
        node: usize,
        /// The view; absent if the node does not tell.
        view: Option<View>,
    },
    /// A line that a node logged near a violation. Such events follow all others, and no check reads them.
    Logged(LogLine),
    /// An operation that was due but not sent, because the generator was too busy.
    Unsent {
        /// Time at which the operation was due.
        due: Us,
    },
    /// The rest of the timeline was skipped.
    GaveUp {
        /// Time of the decision.
        at: Us,
        /// Reason in words.
        reason: String,
    },
}

/// The parameters of the run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Header {
    /// Name of the scenario.
    pub scenario: String,
    /// What the scenario does, in one line. Empty up to 0.3.0.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// Why the product does not support a fault of the scenario. Empty if it does.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub unsupported: String,
    /// The target as written on the command line.
    pub target: String,
    /// Kind of each node, in node order: `tandem`, `nacos`, …
    pub nodes: Vec<String>,
    /// Address of each node, in node order.
    pub addresses: Vec<String>,
    /// Seed of the run.
    pub seed: u64,
    /// Names of the services; instance `i` belongs to service `i % services.len()`.
    pub services: Vec<String>,
    /// Names of the checks that the scenario demands.
    pub checks: Vec<String>,
    /// How long an acknowledged change may take to reach every node. Absent for the usual time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub visible_within_us: Option<Us>,
    /// How long all nodes may take to agree after the heal.
    pub agree_within_us: Us,
    /// Maximum time from the last heartbeat of a killed client until no node shows its instance.
    pub gone_within_us: Us,
    /// Minimum share of client operations that must be answered after failover, 0 to 1. It applies to every phase from
    /// the first fault to the end.
    pub answered_min: Option<f64>,
    /// Maximum time from when a client operation is due until it is answered, from the first fault on; 0 without a limit.
    pub answered_within_us: Us,
    /// Registers of persistent data (see [`Persistent::register`]).
    pub registers: u32,
    /// Maximum time without an acknowledged persistent write through a node without a fault; 0 without a limit.
    pub writes_within_us: Us,
    /// Whether instances may be missing for no longer than at the official cluster of the same run.
    pub as_official: bool,
    /// Whether clients that die fall silent, so that no node can know of their end before a timeout.
    pub clients_fall_silent: bool,
    /// Whether a Tandem node is to take the seat of another one.
    pub seats_tandem: bool,
    /// Numbers of the Nacos issues that the scenario covers.
    pub issues: Vec<u32>,
    /// Absent where no single rule is known to hold for the whole run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ownership: Option<Ownership>,
}

/// What decides the node that keeps an instance alive, removes it, and tells the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ownership {
    /// The connection of its gRPC client.
    Connection,
    /// A hash of the name of its service.
    Service,
    /// A hash of its address.
    Address,
}

named! {
    /// A part of the run.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum Phase {
        /// The population grows; checkers ignore this phase.
        Fill = "fill",
        /// Full load, no fault yet.
        Before = "before",
        /// From the first fault until the last fault is healed.
        During = "during",
        /// Full load, all faults healed.
        After = "after",
        /// No client starts or stops any more. Heartbeats and looks continue until all nodes agree, within a time limit.
        Final = "final",
        /// The end of the history.
        End = "end",
    }
}

/// What a node says about the members of its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// Position of the leader of persistent data, if the node knows one.
    pub leader: Option<usize>,
    /// Positions of the nodes that it does not list as up.
    pub missed: Vec<usize>,
}

/// An injected fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Fault {
    /// Time at which the fault was in force.
    pub at: Us,
    /// Number of the fault in the run, from 0.
    pub fault: usize,
    /// Kind, as in scenario files: `kill`, `pause`, `partition`, …
    pub kind: String,
    /// The nodes that it harms.
    pub nodes: Vec<usize>,
    /// The nodes at the other end of its links, if they are a majority. They must go on as usual.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub majority: Vec<usize>,
    /// Description for the picture and the report.
    pub what: String,
}

/// A kind of operation on ephemeral data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OpKind {
    /// `POST /instance`.
    Register,
    /// `PUT /instance/beat`.
    Beat,
    /// `DELETE /instance`.
    Deregister,
    /// `GET /instance/list` as a subscriber.
    Query,
}

/// The result of an operation after failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ended {
    /// A server acknowledged the operation.
    Acknowledged,
    /// A server answered that it does not know the instance (code 20404).
    Unknown,
    /// Every server that was tried refused the operation, or was not reached at all.
    Failed,
}

/// An operation of a simulated client.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Op {
    /// Kind of the operation.
    pub kind: OpKind,
    /// Number of the instance, or of the subscriber for [`OpKind::Query`].
    pub instance: u32,
    /// Time at which the operation was due.
    pub due: Us,
    /// Time at which the first request was sent.
    pub sent: Us,
    /// Time of the last answer.
    pub done: Us,
    /// The attempts in order, one server each.
    pub tries: Vec<Try>,
    /// Result of the operation.
    pub ended: Ended,
    /// Whether a server may have applied the operation although none acknowledged it: a timeout is not a failure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub indefinite: bool,
    /// Whether this is the last operation of the client. The client is killed afterwards, without deregistering.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub last: bool,
}

/// An attempt at one server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Try {
    /// Position of the node.
    pub node: usize,
    /// Duration, µs.
    pub took: Us,
    /// HTTP status; absent without an answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Whether the request never reached the server (connection refused), so that the server cannot have applied it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreached: bool,
}

/// A look at a service of a node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Look {
    /// Position of the node.
    pub node: usize,
    /// Number of the service.
    pub service: u32,
    /// Time at which the request was sent.
    pub sent: Us,
    /// Time of the answer or failure.
    pub done: Us,
    /// Numbers of the instances shown, ascending, counted within the service (`i / services`); absent without an
    /// answer.
    #[serde(with = "shown", default, skip_serializing_if = "Option::is_none")]
    pub present: Option<Vec<u32>>,
    /// Numbers of the shown instances that are not healthy.
    #[serde(with = "spans", default, skip_serializing_if = "Vec::is_empty")]
    pub unhealthy: Vec<u32>,
}

/// A push to a subscriber.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Push {
    /// Time of arrival.
    pub at: Us,
    /// Position of the sending node, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<usize>,
    /// Number of the subscriber.
    pub subscriber: u32,
    /// Number of the service.
    pub service: u32,
    /// `lastRefTime` in the push.
    pub last_ref_time: u64,
    /// Numbers of the instances in the push, as in [`Look::present`].
    #[serde(with = "spans")]
    pub present: Vec<u32>,
}

/// A change made by a probe at one node, as seen at another node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// Node that received the change and is responsible for the service.
    pub from: usize,
    /// Node that was read repeatedly until it showed the change.
    pub to: usize,
    /// Time at which the request was sent.
    pub sent: Us,
    /// Time of the answer or failure.
    pub done: Us,
    /// Whether the first node acknowledged the change.
    pub is_made: bool,
    /// When the other node showed the change; absent if it did not in time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shown: Option<Us>,
}

/// An operation on a register of persistent data. A register is a value that can be set, removed and read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Persistent {
    /// Number of the process. A process runs one operation at a time, and ends after an indefinite one.
    pub process: u32,
    /// Number of the register. The field `on` tells where the value is stored.
    pub register: u32,
    /// `instance` or `service`: the value is in the metadata of a persistent instance or of a service. `weight`: it is
    /// the weight that an operator has given to an ephemeral instance. `lock`: it is a lock. A set acquires it for that many
    /// microseconds, a removal releases it, and an outcome without a value says that the lock was held, or was not.
    pub on: String,
    /// The requested action.
    pub action: Action,
    /// Time at which the request was sent.
    pub sent: Us,
    /// Time of the answer or failure.
    pub done: Us,
    /// Node that received the request.
    pub node: usize,
    /// HTTP status; absent without an answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Result of the operation.
    pub outcome: Outcome,
}

/// [`Persistent::on`] of a lock.
pub const LOCK: &str = "lock";
/// The same for the settings of an operator: those of a service, and the weight of an instance.
pub const SETTINGS: [&str; 2] = ["service", "weight"];

/// Time in which a publish must reach every node and listener. The history has their contents by then at the latest.
pub const NOTICE_LIMIT: Us = 10_000_000;

/// A publish or a removal of a configuration. Those of one configuration follow each other.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Publish {
    /// Number of the configuration.
    pub config: u32,
    /// The published content; empty for a removal.
    pub content: String,
    /// Node that received the request.
    pub node: usize,
    /// Time at which the request was sent.
    pub sent: Us,
    /// Time of the answer or failure.
    pub done: Us,
    /// Status and beginning of the body, or why there was no answer.
    pub response: String,
    /// Result of the publish; never a value.
    pub outcome: Outcome,
    /// Whether the harness has made it invalid, so that servers refuse it. Not known up to 0.2.0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_invalid: bool,
}

/// An answered read of a configuration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ConfigRead {
    /// Number of the configuration.
    pub config: u32,
    /// Node that received the request.
    pub node: usize,
    /// Whether this is the content that the listener at that node has, and not the node's response.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_listener: bool,
    /// Time at which the request was sent.
    pub sent: Us,
    /// Time of the answer.
    pub done: Us,
    /// The content; absent when the node has no such configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
}

/// An action on a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Set the register to a value that no other operation of the run sets.
    Set(u64),
    /// Remove the value.
    Remove,
    /// Read the value.
    Read,
}

/// The result of an operation on a register, or of a publish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The server acknowledged the operation.
    Ok,
    /// The server answered a read, with the value or without one.
    Value(Option<u64>),
    /// The server refused the operation and did not apply it.
    Failed,
    /// The operation may or may not have been applied.
    Indefinite,
}

/// [`spans`] for optional lists.
mod shown {
    use serde::{Deserialize, Deserializer, Serializer};

    use super::spans;

    pub(super) fn serialize<S: Serializer>(numbers: &Option<Vec<u32>>, serializer: S) -> Result<S::Ok, S::Error> {
        match numbers {
            Some(numbers) => spans::serialize(numbers, serializer),
            None => serializer.serialize_none(),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<u32>>, D::Error> {
        struct Spans(Vec<u32>);
        impl<'de> Deserialize<'de> for Spans {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                spans::deserialize(deserializer).map(Spans)
            }
        }
        Ok(Option::<Spans>::deserialize(deserializer)?.map(|Spans(numbers)| numbers))
    }
}
