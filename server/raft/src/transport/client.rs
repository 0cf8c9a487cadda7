//! Calls to the gRPC ports of other members (compat/spec/jraft.md §3, §4).
//!
//! Methods are named after Java classes that contain `$`, so no code can be generated from a service definition. The
//! messages are plain structs, and the paths are constants.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use http::uri::PathAndQuery;
use parking_lot::Mutex;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

use super::admission::{CLUSTER, PROOF};
use super::wire::{GetLeaderRequest, GetLeaderResponse};

const GET_LEADER: &str = "/com.alipay.sofa.jraft.rpc.CliRequests$GetLeaderRequest/_call";

/// The end of the message for a call that was not sent, because the [`Directory`] does not find its peer.
pub const AWAY: &str = "is away";
/// Timeout of connecting to a peer.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Silence during a call after which the connection gets a ping, and the time for its response. A proxy or NAT that has
/// lost the connection may never close it. Idle connections get no pings, because Java's server punishes them.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// What a call may take longer for each MiB of its message.
const TIME_PER_MIB: Duration = Duration::from_millis(500);
/// Maximum number of kept connections. No cluster has more members.
const CHANNELS_MAX: usize = 64;

/// Knows peers that are not called by their names, and that ask for a proof of membership.
pub trait Directory: std::fmt::Debug + Send + Sync {
    /// Address and port of the peer with this endpoint, and the proof for it. `None` while the peer is away.
    fn find(&self, endpoint: &str) -> Option<(String, String)>;
}

/// How this member appears to its peers.
pub trait Caller: std::fmt::Debug + Send + Sync {
    /// The id of its cluster, which every call carries.
    fn cluster(&self) -> Option<String>;

    /// A channel that connects when it is first used.
    fn channel(&self, endpoint: Endpoint) -> Channel;
}

/// Calls to raft ports. Connections are kept.
#[derive(Debug, Default)]
pub struct RaftClient {
    channels: Mutex<HashMap<String, Channel>>,
    directory: Option<Arc<dyn Directory>>,
    caller: Option<Arc<dyn Caller>>,
}

impl RaftClient {
    /// A client that calls peers where the directory finds them, and by their names without one.
    pub fn new(directory: Option<Arc<dyn Directory>>) -> Self {
        RaftClient { channels: Mutex::default(), directory, caller: None }
    }

    /// The same client, which calls as this member.
    pub fn calling_as(self, caller: Arc<dyn Caller>) -> Self {
        RaftClient { caller: Some(caller), ..self }
    }

    /// Asks a peer (`ip:raftPort`) for the leader of a group. `None` if the peer knows no leader.
    ///
    /// # Errors
    /// If the peer did not answer in time.
    pub async fn leader(&self, peer: &str, group: &str, timeout: Duration) -> Result<Option<String>, Status> {
        let request = GetLeaderRequest { group_id: group.to_owned(), peer_id: Some(peer.to_owned()) };
        let answer: GetLeaderResponse = self.call(peer, GET_LEADER, request, timeout).await?;
        let failed = answer.error_response.is_some_and(|error| error.error_code != 0);
        Ok(Some(answer.leader_id).filter(|leader| !failed && !leader.is_empty()))
    }

    /// Makes a call. `path` names the message.
    ///
    /// # Errors
    /// If there was no answer in time. The call may still have had its effect.
    pub async fn call<Q, A>(&self, peer: &str, path: &'static str, message: Q, timeout: Duration) -> Result<A, Status>
    where
        Q: prost::Message + Send + Sync + 'static,
        A: prost::Message + Default + Send + Sync + 'static,
    {
        let mebibytes = u32::try_from(message.encoded_len() >> 20).unwrap_or(u32::MAX);
        let timeout = timeout + TIME_PER_MIB * mebibytes;
        let answer = async {
            let mut request = Request::new(message);
            if let Some(Ok(cluster)) = self.caller.as_ref().and_then(|it| it.cluster()).map(TryInto::try_into) {
                request.metadata_mut().insert(CLUSTER, cluster);
            }
            let mut grpc = Grpc::new(match &self.directory {
                None => self.channel(peer)?,
                Some(directory) => {
                    let (place, proof) =
                        directory.find(peer).ok_or_else(|| Status::unavailable(format!("{peer} {AWAY}")))?;
                    let proof = proof.try_into().map_err(|_| Status::internal("the proof is not a valid header"))?;
                    request.metadata_mut().insert(PROOF, proof);
                    self.channel(&place)?
                }
            });
            grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            request.set_timeout(timeout);
            let codec: ProstCodec<Q, A> = ProstCodec::default();
            grpc.unary(request, PathAndQuery::from_static(path), codec).await.map(tonic::Response::into_inner)
        };
        match tokio::time::timeout(timeout, answer).await {
            Ok(answer) => answer,
            Err(_) => {
                Err(Status::new(Code::DeadlineExceeded, format!("no response within {} ms", timeout.as_millis())))
            }
        }
    }

    fn channel(&self, peer: &str) -> Result<Channel, Status> {
        let mut channels = self.channels.lock();
        if let Some(channel) = channels.get(peer) {
            return Ok(channel.clone());
        }
        let endpoint = Endpoint::from_shared(format!("http://{peer}"))
            .map_err(|error| Status::invalid_argument(format!("{peer} is not an address: {error}")))?;
        let endpoint = endpoint.connect_timeout(CONNECT_TIMEOUT).tcp_nodelay(true);
        let endpoint = endpoint.http2_keep_alive_interval(KEEP_ALIVE).keep_alive_timeout(KEEP_ALIVE);
        let channel = match &self.caller {
            Some(caller) => caller.channel(endpoint),
            None => endpoint.connect_lazy(),
        };
        if channels.len() >= CHANNELS_MAX {
            channels.clear();
        }
        channels.insert(peer.to_owned(), channel.clone());
        Ok(channel)
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn messages_are_on_the_wire_as_java_reads_them() {
        // compat/spec/jraft.md §4: field numbers; required fields are present even when empty.
        let request = GetLeaderRequest { group_id: "g".to_owned(), peer_id: None };
        assert_eq!(request.encode_to_vec(), b"\x0a\x01g");
        assert_eq!(GetLeaderResponse::default().encode_to_vec(), [0x0a, 0x00]);
        // compat/spec/jraft.md §4: unknown group, error 1012 in field 99.
        let unknown = b"\x0a\x00\x9a\x06\x07\x08\xf4\x07\x12\x02no".to_vec();
        let unknown = GetLeaderResponse::decode(unknown.as_slice()).unwrap();
        assert_eq!(unknown.error_response.map(|error| error.error_code), Some(1012));
    }

    #[test]
    fn paths_are_legal() {
        assert_eq!(PathAndQuery::from_static(GET_LEADER).as_str(), GET_LEADER);
    }
}
