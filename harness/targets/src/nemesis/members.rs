//! Changes the member list and the leader, and reads both from the nodes.

use std::time::Duration;

use serde_json::{Value, json};
use tandem_client::raft::peer_of;
use tokio::time::{Instant, sleep};

use super::{Proof, list};
use crate::{Capability, Cluster, NodeKind};

pub(super) const SNAPSHOT: &str = "doSnapshot";

/// Longest time that a group takes to elect a leader on a busy machine.
const ELECTION_LIMIT: Duration = Duration::from_secs(10);

pub(super) fn capability(cluster: &Cluster) -> Result<(), String> {
    if cluster.nodes.len() < 2 {
        return Err(format!("{} has no member list", cluster.target));
    }
    (0..cluster.nodes.len()).try_for_each(|node| cluster.can(node, Capability::EditMembers))
}

/// Whether a node takes commands for the Raft group.
pub(super) fn command_capability(cluster: &Cluster, node: usize) -> Result<(), String> {
    let node = cluster.node(node).map_err(|error| error.to_string())?;
    if node.kind == NodeKind::Nacos && matches!(node.version.as_str(), "1.1.4" | "1.3.0") {
        return Err(format!("Nacos {} accepts no commands for its Raft group", node.version));
    }
    Ok(())
}

pub(super) async fn remove(cluster: &mut Cluster, member: usize) -> anyhow::Result<()> {
    let address = cluster.node(member)?.address.clone();
    let mut members = cluster.members().clone();
    members.remove(&address);
    cluster.set_members(members).await
}

pub(super) async fn add(cluster: &mut Cluster, member: usize) -> anyhow::Result<()> {
    let address = cluster.node(member)?.address.clone();
    let mut members = cluster.members().clone();
    members.insert(address);
    cluster.set_members(members).await
}

/// Proves that all other running nodes list the member, or that none does.
pub(super) async fn know(cluster: &Cluster, member: usize, expected: bool) -> Proof {
    let Ok(address) = cluster.node(member).map(|node| node.address.clone()) else {
        return Proof::new(false, "no such member");
    };
    let (mut asked, mut others) = (Vec::new(), Vec::new());
    for (i, node) in cluster.nodes.iter().enumerate().filter(|(i, _)| *i != member && cluster.is_running(*i)) {
        asked.push(i);
        let answer = cluster.ask(node, node.members_path()).await.unwrap_or_default();
        let is_listed = entries(&answer).iter().any(|entry| entry["address"] == address.as_str());
        if answer.is_null() || is_listed != expected {
            others.push(i);
        }
    }
    let verb = if expected { "list" } else { "do not list" };
    match (asked.is_empty(), others.is_empty()) {
        (true, _) => Proof::new(false, "no other node is running"),
        (_, true) => Proof::new(true, format!("{} {verb} {address}", list(&asked))),
        _ => Proof::new(false, format!("the member list has not changed yet on {}", list(&others))),
    }
}

fn entries(answer: &Value) -> &[Value] {
    answer["data"].as_array().map(Vec::as_slice).unwrap_or_default()
}

fn raft_address(cluster: &Cluster, node: usize) -> Option<String> {
    peer_of(&cluster.nodes.get(node)?.address).ok()
}

/// The leader, as `node` reports it in its own member list.
pub(super) async fn leader(cluster: &Cluster, node: usize) -> Option<String> {
    Some(cluster.leader_at(cluster.nodes.get(node)?).await?.1)
}

/// Sends a command about `node` to that node (`compat/spec/jraft.md` B-17).
pub(super) async fn command(cluster: &Cluster, node: usize, command: &str) -> anyhow::Result<()> {
    let value = raft_address(cluster, node).ok_or_else(|| anyhow::anyhow!("node {node} has no Raft port"))?;
    let (node, mut body) = (cluster.node(node)?, json!({"command": command, "value": value}));
    // From Nacos 2.0 on, persistent data is in several groups. A command without a group is for all.
    if command != SNAPSHOT || !cluster.is_nacos_2() {
        body["groupId"] = cluster.raft_group().into();
    }
    cluster
        .post_json(node, if node.is_nacos_3() { "/v3/admin/core/ops/raft" } else { "/v1/core/ops/raft" }, &body)
        .await
}

/// Makes `to` the leader. A group that is electing one refuses that for a moment.
pub(super) async fn transfer_leader(cluster: &Cluster, to: usize) -> anyhow::Result<()> {
    let begun = Instant::now();
    loop {
        match command(cluster, to, "transferLeader").await {
            Err(_) if begun.elapsed() < ELECTION_LIMIT => sleep(Duration::from_millis(200)).await,
            answer => return answer,
        }
    }
}

pub(super) async fn leads(cluster: &Cluster, to: usize, before: Option<&str>) -> Proof {
    let wanted = raft_address(cluster, to);
    let now = leader(cluster, to).await;
    match (before, now) {
        (Some(before), _) if Some(before) == wanted.as_deref() => {
            Proof::new(false, format!("node {to} ({before}) was already the leader"))
        }
        (before, now) if now.is_some() && now == wanted => Proof::new(
            true,
            format!("the leader is {}, and was {}", now.unwrap_or_default(), before.unwrap_or("unknown")),
        ),
        (_, now) => Proof::new(false, format!("the leader is {}", now.as_deref().unwrap_or("unknown"))),
    }
}
