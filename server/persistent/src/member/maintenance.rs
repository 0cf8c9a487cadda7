//! Operator commands for the group: `POST /v1/core/ops/raft` (compat/spec/jraft.md §14, B-17). As in official nodes,
//! any member accepts a command and forwards it to the member concerned.

use tandem_raft::core::PeerId;
use tandem_raft::transport::cli_client::{change_peers, remove_peer, snapshot, transfer};

use super::{GROUP, GroupMember};

impl GroupMember {
    /// Executes a command.
    ///
    /// # Errors
    /// The message of the member that refused it.
    pub async fn maintain(&self, command: &str, value: &str) -> Result<(), String> {
        let peer = |text: &str| PeerId::parse(text.trim()).ok_or_else(|| format!("Fail to parse peer id {text}"));
        let peers = || value.split(',').map(peer).collect::<Result<Vec<_>, _>>();
        match command {
            "transferLeader" => transfer(&self.client, GROUP, &self.leader()?, &peer(value)?).await,
            // A standalone node has no port to call, and a large snapshot takes longer than a call may.
            "doSnapshot" if self.is_only_voter() || peer(value)? == *self.group.me() => {
                self.group.snapshot().await.map_err(|error| error.to_string())
            }
            "doSnapshot" => snapshot(&self.client, GROUP, &peer(value)?).await,
            "removePeer" => self.remove(&[peer(value)?]).await,
            "removePeers" => self.remove(&peers()?).await,
            "changePeers" | "restRaftCluster" => change_peers(&self.client, GROUP, &self.leader()?, &peers()?).await,
            other => Err(format!("Not support command : {other}")),
        }
    }

    fn is_only_voter(&self) -> bool {
        self.group.status().configuration.has_peers(std::slice::from_ref(self.group.me()))
    }

    fn leader(&self) -> Result<PeerId, String> {
        self.group.status().leader.ok_or_else(|| format!("Fail to get leader of group {GROUP}"))
    }

    async fn remove(&self, peers: &[PeerId]) -> Result<(), String> {
        for peer in peers {
            if self.group.status().configuration.contains(peer) {
                remove_peer(&self.client, GROUP, &self.leader()?, peer).await?;
            }
        }
        Ok(())
    }
}
