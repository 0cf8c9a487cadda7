//! Finds the leader of the Raft group for persistent data, from the metadata that members report about themselves
//! (`compat/spec/jraft.md` §14).

use tandem_client::raft::peer_of;
use tandem_targets::Cluster;

/// Position of the leader, according to the node with the highest term; `None` when no node knows a leader.
pub async fn find(cluster: &Cluster) -> Option<usize> {
    let told = cluster.nodes.iter().map(|node| cluster.leader_at(node));
    let newest = futures::future::join_all(told).await.into_iter().flatten().max_by_key(|it| it.0)?;
    cluster.nodes.iter().position(|node| peer_of(&node.address).is_ok_and(|it| it == newest.1))
}
