//! The operations that bugs are about, and how a relay recognises each in every protocol.
//!
//! The text of an HTTP request is its start line. The text of a gRPC message is its type and its JSON. Names such as
//! `-fault-` are those of the services of a scenario.

use tandem_client::Protocol;

use super::relay::CLOSED;

/// The texts that every message of an operation contains, or the reason why a relay never sees the operation.
type Texts = Result<&'static [&'static str], &'static str>;

/// An operation of clients or nodes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Operation {
    v1: Texts,
    grpc: Texts,
}

impl Operation {
    pub(super) fn texts(&self, protocol: Protocol) -> Texts {
        if protocol == Protocol::Grpc { self.grpc } else { self.v1 }
    }
}

const fn both(v1: &'static [&'static str], grpc: &'static [&'static str]) -> Operation {
    Operation { v1: Ok(v1), grpc: Ok(grpc) }
}

/// All requests of conformance cases.
pub(super) const CASES: Operation = both(&[], &["gn07"]);
/// The reads among them.
pub(super) const CASE_READS: Operation = both(&["GET "], &["ServiceQueryRequest"]);

/// The HTTP requests of conformance cases that contain these texts.
pub(super) const fn http_cases(texts: &'static [&'static str]) -> Operation {
    Operation { v1: Ok(texts), grpc: Err("a gRPC message is compared as JSON, which has no such text") }
}

/// Reads of the observers.
pub(super) const LOOKS: Operation = both(&["/instance/statuses?"], &["ServiceQueryRequest", "-fault-"]);
/// Lists for subscribers.
pub(super) const PUSHES: Operation = Operation {
    v1: Err("its pushes are UDP datagrams, which do not pass the relay"),
    grpc: Ok(&["NotifySubscriberRequest"]),
};
/// Reads of any list.
pub(super) const LISTS: Operation = both(&["/instance/list?"], &["ServiceQueryRequest"]);
/// Reads of the probe.
pub(super) const PROBE_LISTS: Operation = both(&["/instance/list?", "-probe-"], &["ServiceQueryRequest", "-probe-"]);
/// Requests of clients about their instances.
pub(super) const OF_CLIENTS: Operation = both(&["-fault-", "127.16."], &["-fault-", "127.16."]);
/// Requests of one client about its instance.
pub(super) const OF_ONE_CLIENT: Operation = both(&["-fault-", "127.16.0.9"], &["-fault-", "127.16.0.9"]);
/// Registrations of clients.
pub(super) const REGISTRATIONS: Operation = both(&["POST ", "-fault-"], &[r#""registerInstance""#, "-fault-"]);
/// Inputs for the detection of dead clients: the timeout in an instance's metadata, or the end of a connection.
pub(super) const DEATHS: Operation = both(&["-fault-", "%226000%22"], &[CLOSED]);
/// Reads and writes of persistent data.
pub(super) const PERSISTENT: Operation = both(&["-kept-"], &["-kept-"]);
/// Writes of persistent values.
pub(super) const PERSISTENT_WRITES: Operation =
    both(&["-kept-", "metadata=%7B%22value"], &["-kept-", r#""metadata":{"value""#]);
/// Reads of persistent instances.
pub(super) const PERSISTENT_READS: Operation =
    both(&["GET ", "/ns/instance?", "-kept-"], &["ServiceQueryRequest", "-kept-"]);
/// Acquisitions of locks.
pub(super) const ACQUISITIONS: Operation = Operation { v1: Err("it has no locks"), grpc: Ok(&[r#""ACQUIRE""#]) };
/// Those of the locks with owners.
pub(super) const OWNED_ACQUISITIONS: Operation = Operation { grpc: Ok(&[r#""ACQUIRE""#, "REENTRANT"]), ..ACQUISITIONS };
/// Publishes of configurations.
pub(super) const PUBLISHES: Operation = both(&["POST ", "/cs/configs?"], &["ConfigPublishRequest"]);
/// Reads of configurations.
pub(super) const CONFIG_READS: Operation = both(&["GET ", "/cs/configs?"], &["ConfigQueryRequest"]);
