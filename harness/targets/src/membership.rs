//! What a node says about the members of its cluster (`compat/spec/jraft.md` §14).

use std::collections::BTreeSet;

use serde_json::Value;

use super::Node;
use super::ready::send;

/// The view of one node.
#[derive(Debug)]
pub struct Membership {
    /// `host:port` of the members that it lists as up.
    pub up: BTreeSet<String>,
    /// The leader of the Raft group, if it knows one.
    pub leader: Option<Leader>,
}

/// The leader of a Raft group.
#[derive(Debug)]
pub struct Leader {
    /// Its term.
    pub term: i64,
    /// `host:port` of its Raft port.
    pub peer: String,
}

impl Node {
    /// Reads the node's member list, with the leader of a Raft group. `None` if the node shows no such list.
    pub async fn membership(&self, group: &str) -> Option<Membership> {
        let (_, body) = send(self, self.members_path()).await.ok()?;
        let list: Value = serde_json::from_str(&body).ok()?;
        let members = list["data"].as_array()?;
        let up = members.iter().filter(|member| member["state"] == "UP");
        let itself = members.iter().find(|member| member["address"] == self.address.as_str());
        Some(Membership {
            up: up.filter_map(|member| member["address"].as_str()).map(str::to_owned).collect(),
            leader: itself.and_then(|member| leader(&member["extendInfo"]["raftMetaData"]["metaDataMap"][group])),
        })
    }
}

fn leader(group: &Value) -> Option<Leader> {
    let peer = group["leader"].as_str().filter(|peer| !peer.is_empty())?;
    let term = group["term"].as_i64().or_else(|| group["term"].as_str()?.parse().ok());
    Some(Leader { term: term.unwrap_or_default(), peer: peer.to_owned() })
}
