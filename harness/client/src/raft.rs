//! Requests to the Raft port of a member, as other members send them: SOFAJRaft's gRPC (`compat/spec/jraft.md` §3).
//!
//! Method names contain names of Java classes, including `$`, so no service definition can describe them. Messages are
//! plain structs ([`message`]), and each request has a constant with its path.

pub mod message;

use std::time::Duration;

use anyhow::{Context as _, Result};
use http::uri::PathAndQuery;
use message::{Ask, GetLeaderRequest};
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

/// The Raft group of persistent naming data.
pub const GROUP: &str = "naming_persistent_service";

/// Difference between the HTTP port and the lower Raft port (`compat/spec/jraft.md` §1).
pub const PORT_OFFSET: u16 = 1000;

/// Timeout of a request. Members answer within milliseconds or never.
pub const ASK_LIMIT: Duration = Duration::from_secs(3);

/// Client for the Raft port of a member. The connection is opened on first use and stays open.
#[derive(Debug, Clone)]
pub struct RaftPort {
    peer: String,
    channel: Channel,
}

/// Converts the address of a member from `ip:httpPort` to `ip:raftPort`.
///
/// # Errors
/// When the address is invalid, or when its port is too low for a Raft port.
pub fn peer_of(address: &str) -> Result<String> {
    let (ip, port) = address.rsplit_once(':').with_context(|| format!("{address} has no port"))?;
    let port: u16 = port.parse().with_context(|| format!("{address} has no port number"))?;
    let port = port
        .checked_sub(PORT_OFFSET)
        .with_context(|| format!("the port of {address} is too low to derive a Raft port from it"))?;
    Ok(format!("{ip}:{port}"))
}

impl RaftPort {
    /// Prepares a client for the member at `ip:httpPort`. Must be called within a runtime.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn of(address: &str) -> Result<Self> {
        let peer = peer_of(address)?;
        let endpoint = Endpoint::from_shared(format!("http://{peer}"))
            .with_context(|| format!("{peer} is not a valid address"))?;
        let channel = endpoint.connect_timeout(ASK_LIMIT).tcp_nodelay(true).connect_lazy();
        Ok(Self { peer, channel })
    }

    /// Address of the member as `ip:raftPort`, which is also its id in the group.
    pub fn peer(&self) -> &str {
        &self.peer
    }

    /// Sends a request and waits for the answer.
    ///
    /// # Errors
    /// When there is no answer in time, or when gRPC returns an error.
    pub async fn ask<Q: Ask>(&self, question: Q, limit: Duration) -> Result<Q::Answer, Status> {
        let answer = async {
            let mut grpc = Grpc::new(self.channel.clone());
            grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let mut request = Request::new(question);
            request.set_timeout(limit);
            let codec: ProstCodec<Q, Q::Answer> = ProstCodec::default();
            grpc.unary(request, PathAndQuery::from_static(Q::PATH), codec).await.map(tonic::Response::into_inner)
        };
        match tokio::time::timeout(limit, answer).await {
            Ok(answer) => answer,
            Err(_) => Err(Status::new(Code::DeadlineExceeded, format!("no response within {} ms", limit.as_millis()))),
        }
    }

    /// The leader of the group as this member reports it; `None` when the member knows no leader or does not answer.
    pub async fn leader(&self) -> Option<String> {
        let question = GetLeaderRequest { group_id: GROUP.to_owned(), peer_id: Some(self.peer.clone()) };
        let answer = self.ask(question, ASK_LIMIT).await.ok()?;
        Some(answer.leader_id).filter(|it| !it.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raft_ports_are_a_thousand_below() {
        assert_eq!(peer_of("127.0.0.1:8848").unwrap(), "127.0.0.1:7848");
        assert!(peer_of("127.0.0.1").is_err() && peer_of("127.0.0.1:80").is_err() && peer_of("a:b").is_err());
    }
}
