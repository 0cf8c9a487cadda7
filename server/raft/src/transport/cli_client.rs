//! Administrative calls to other members (compat/spec/jraft.md §3, second table).

use std::time::Duration;

use super::client::RaftClient;
use super::wire;
use crate::core::PeerId;
use crate::driver::RaftGroup;

const GET_PEERS: &str = "/com.alipay.sofa.jraft.rpc.CliRequests$GetPeersRequest/_call";
const ADD_PEER: &str = "/com.alipay.sofa.jraft.rpc.CliRequests$AddPeerRequest/_call";
const REMOVE_PEER: &str = "/com.alipay.sofa.jraft.rpc.CliRequests$RemovePeerRequest/_call";
const CHANGE_PEERS: &str = "/com.alipay.sofa.jraft.rpc.CliRequests$ChangePeersRequest/_call";
const TRANSFER: &str = "/com.alipay.sofa.jraft.rpc.CliRequests$TransferLeaderRequest/_call";
const SNAPSHOT: &str = "/com.alipay.sofa.jraft.rpc.CliRequests$SnapshotRequest/_call";
/// Timeout. A change of voters takes until a new one has received the log.
const TIMEOUT: Duration = Duration::from_secs(10);

fn judge(answer: Result<Option<wire::ErrorResponse>, tonic::Status>) -> Result<(), String> {
    match answer {
        Ok(None) => Ok(()),
        Ok(Some(error)) if error.error_code == 0 => Ok(()),
        Ok(Some(error)) => Err(error.error_msg.unwrap_or_default()),
        Err(status) => Err(status.message().to_owned()),
    }
}

/// The message for operations on one voter.
fn peer_request(group: &str, leader: &PeerId, peer: &PeerId) -> wire::PeerRequest {
    wire::PeerRequest { group_id: group.to_owned(), leader_id: leader.to_string(), peer_id: peer.to_string() }
}

/// The voters, according to the leader.
///
/// # Errors
/// The message of the leader.
pub async fn peers(
    client: &RaftClient,
    group: &str,
    leader: &PeerId,
    timeout: Duration,
) -> Result<Vec<PeerId>, String> {
    let leader_id = Some(leader.to_string());
    let message = wire::GetPeersRequest { group_id: group.to_owned(), leader_id, only_alive: None };
    let answer: Result<wire::GetPeersResponse, _> = client.call(leader.endpoint(), GET_PEERS, message, timeout).await;
    match answer {
        Ok(answer) => {
            judge(Ok(answer.error_response))?;
            Ok(answer.peers.iter().filter_map(|peer| PeerId::parse(peer)).collect())
        }
        Err(status) => Err(status.message().to_owned()),
    }
}

/// Asks the leader to add a peer.
///
/// # Errors
/// The message of the leader.
pub async fn add_peer(client: &RaftClient, group: &str, leader: &PeerId, peer: &PeerId) -> Result<(), String> {
    let call = client.call(leader.endpoint(), ADD_PEER, peer_request(group, leader, peer), TIMEOUT).await;
    judge(call.map(|answer: wire::PeersOpResponse| answer.error_response))
}

/// Asks the leader to remove a peer.
///
/// # Errors
/// The message of the leader.
pub async fn remove_peer(client: &RaftClient, group: &str, leader: &PeerId, peer: &PeerId) -> Result<(), String> {
    let call = client.call(leader.endpoint(), REMOVE_PEER, peer_request(group, leader, peer), TIMEOUT).await;
    judge(call.map(|answer: wire::PeersOpResponse| answer.error_response))
}

/// Asks the leader to set these peers.
///
/// # Errors
/// The message of the leader.
pub async fn change_peers(client: &RaftClient, group: &str, leader: &PeerId, peers: &[PeerId]) -> Result<(), String> {
    let new_peers = peers.iter().map(ToString::to_string).collect();
    let message = wire::ChangePeersRequest { group_id: group.to_owned(), leader_id: leader.to_string(), new_peers };
    let call = client.call(leader.endpoint(), CHANGE_PEERS, message, TIMEOUT).await;
    judge(call.map(|answer: wire::PeersOpResponse| answer.error_response))
}

/// Asks the leader to transfer the leadership to a peer.
///
/// # Errors
/// The message of the leader.
pub async fn transfer(client: &RaftClient, group: &str, leader: &PeerId, to: &PeerId) -> Result<(), String> {
    let (group_id, leader_id, peer_id) = (group.to_owned(), leader.to_string(), Some(to.to_string()));
    let message = wire::TransferLeaderRequest { group_id, leader_id, peer_id };
    judge(client.call(leader.endpoint(), TRANSFER, message, TIMEOUT).await.map(Some))
}

/// Asks a peer to make a snapshot.
///
/// # Errors
/// The message of the peer.
pub async fn snapshot(client: &RaftClient, group: &str, peer: &PeerId) -> Result<(), String> {
    let message = wire::SnapshotRequest { group_id: group.to_owned(), peer_id: Some(peer.to_string()) };
    judge(client.call(peer.endpoint(), SNAPSHOT, message, TIMEOUT).await.map(Some))
}

/// Runs an operator's command in the group of this member (compat/spec/jraft.md §14, B-17). As in official nodes, any
/// member accepts a command and forwards it to the member concerned.
///
/// # Errors
/// The message of the member that refused it.
pub async fn maintain(client: &RaftClient, member: &RaftGroup, command: &str, value: &str) -> Result<(), String> {
    let group = member.name();
    let peer = |text: &str| PeerId::parse(text.trim()).ok_or_else(|| format!("Fail to parse peer id {text}"));
    let peers = || value.split(',').map(peer).collect::<Result<Vec<_>, _>>();
    let leader = || member.status().leader.ok_or_else(|| format!("Fail to get leader of group {group}"));
    let is_only_voter = || member.status().configuration.has_peers(std::slice::from_ref(member.me()));
    match command {
        "transferLeader" => transfer(client, group, &leader()?, &peer(value)?).await,
        // A standalone node has no port to call, and a large snapshot takes longer than a call may.
        "doSnapshot" if is_only_voter() || peer(value)? == *member.me() => {
            member.snapshot().await.map_err(|error| error.to_string())
        }
        "doSnapshot" => snapshot(client, group, &peer(value)?).await,
        "removePeer" | "removePeers" => {
            for peer in if command == "removePeer" { vec![peer(value)?] } else { peers()? } {
                if member.status().configuration.contains(&peer) {
                    remove_peer(client, group, &leader()?, &peer).await?;
                }
            }
            Ok(())
        }
        "changePeers" | "restRaftCluster" => change_peers(client, group, &leader()?, &peers()?).await,
        other => Err(format!("Not support command : {other}")),
    }
}
