//! Messages of the official consensus protocol for persistent data, which travel over the port of the raft group
//! (compat/spec/jraft.md §3, §4).
//!
//! A `ReadRequest` must never be sent to an official member: its leader would write it into the log, and the state
//! machine of every follower would stop for good (§9). There is therefore no call for it here.

use std::collections::HashMap;
use std::time::Duration;

use tandem_raft::PeerId;
use tandem_raft::driver::RaftGroup;
use tandem_raft::transport::client::{AWAY, RaftClient};
use tonic::Code;

/// Start of the path of these calls; the name of the message follows.
pub const PREFIX: &str = "/com.alibaba.nacos.consistency.entity.";
const WRITE: &str = "/com.alibaba.nacos.consistency.entity.WriteRequest/_call";

/// A write to the state machine of a group.
#[derive(Clone, PartialEq, prost::Message)]
pub struct WriteRequest {
    /// Group id.
    #[prost(string, tag = "1")]
    pub group: String,
    /// Unused by naming.
    #[prost(string, tag = "2")]
    pub key: String,
    /// Keys and values as JSON.
    #[prost(bytes = "vec", tag = "3")]
    pub data: Vec<u8>,
    /// Unused by naming.
    #[prost(string, tag = "4")]
    pub r#type: String,
    /// `Write` or `Delete`; any other text stops the state machine.
    #[prost(string, tag = "5")]
    pub operation: String,
    /// Unused by naming.
    #[prost(map = "string, string", tag = "6")]
    pub extend_info: HashMap<String, String>,
}

/// A read of the state machine of a group.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ReadRequest {
    /// Group id.
    #[prost(string, tag = "1")]
    pub group: String,
    /// Keys as JSON.
    #[prost(bytes = "vec", tag = "2")]
    pub data: Vec<u8>,
    /// Unused by naming.
    #[prost(map = "string, string", tag = "3")]
    pub extend_info: HashMap<String, String>,
}

/// The outcome of a write or read.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Response {
    /// Naming does not use it for writes.
    #[prost(bytes = "vec", tag = "1")]
    pub data: Vec<u8>,
    /// Reason of a failure. After a transaction of the embedded database, its index in the log.
    #[prost(string, tag = "2")]
    pub err_msg: String,
    /// Whether the write was committed and applied.
    #[prost(bool, tag = "3")]
    pub success: bool,
}

/// The outcome of a write that was sent to the leader.
#[derive(Debug, Clone, PartialEq)]
pub enum Forwarded {
    /// The leader's answer. Only `success` means that the write was committed.
    Answered(Response),
    /// The write did not reach the leader.
    NotSent(String),
    /// No answer came; the write may have been committed.
    Unknown(String),
}

/// How long a leader that was replaced may still respond. One that has handed over does so at once.
const FORMER_LEADER_GRACE: Duration = Duration::from_millis(300);

/// Sends a write to the leader of a group. It does not wait long for one that was replaced, because later writes wait behind it.
pub async fn forward(
    client: &RaftClient,
    group: &RaftGroup,
    to: &PeerId,
    request: WriteRequest,
    timeout: Duration,
) -> Forwarded {
    let replaced = async {
        group.wait_replaced(to).await;
        tokio::time::sleep(FORMER_LEADER_GRACE).await;
    };
    let called = tokio::select! {
        biased;
        called = client.call(to.endpoint(), WRITE, request, timeout) => called,
        () = replaced => return Forwarded::Unknown("another member is the leader now".to_owned()),
    };
    match called {
        Ok(answer) => Forwarded::Answered(answer),
        Err(status) if is_unsent(&status) => Forwarded::NotSent(status.message().to_owned()),
        Err(status) => Forwarded::Unknown(status.message().to_owned()),
    }
}

/// Whether a call certainly had no effect. A broken connection reports `Unavailable` as well, so that code proves
/// nothing.
fn is_unsent(status: &tonic::Status) -> bool {
    let refused = || {
        let mut source = std::error::Error::source(status);
        while let Some(error) = source {
            let io = error.downcast_ref::<std::io::Error>();
            if io.is_some_and(|io| io.kind() == std::io::ErrorKind::ConnectionRefused) {
                return true;
            }
            source = error.source();
        }
        false
    };
    matches!(status.code(), Code::Unimplemented | Code::InvalidArgument)
        || refused()
        || status.message().ends_with(AWAY)
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn messages_are_on_the_wire_as_java_reads_them() {
        let write = WriteRequest {
            group: "naming_persistent_service".to_owned(),
            data: b"{}".to_vec(),
            operation: "Write".to_owned(),
            ..WriteRequest::default()
        };
        assert_eq!(write.encode_to_vec(), b"\x0a\x19naming_persistent_service\x1a\x02{}\x2a\x05Write");
        // compat/spec/jraft.md §8: the answer of a peer that is not the leader.
        let refusal = b"\x12\x11Could not find it".to_vec();
        let refusal = Response::decode(refusal.as_slice()).unwrap();
        assert_eq!((refusal.success, refusal.err_msg.as_str()), (false, "Could not find it"));
        assert!(Response::decode([0x18, 0x01].as_slice()).unwrap().success);
    }

    #[test]
    fn the_path_is_legal() {
        assert!(WRITE.starts_with(PREFIX) && WRITE.parse::<http::uri::PathAndQuery>().is_ok());
    }
}
