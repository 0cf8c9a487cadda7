//! Finds the leader of the Raft group for persistent naming data, and sends operator commands to the group
//! (`compat/spec/jraft.md` §14, B-17).

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures::future::join_all;
use tandem_client::raft::{GROUP, RaftPort};
use tandem_client::wire::{self, Limits, Request};
use tandem_targets::ring::service_of;
use tandem_targets::{Cluster, Node};
use tokio::time::{Instant, sleep};

/// Pause between two queries for the leader.
const LOOK: Duration = Duration::from_millis(20);

/// Maximum time without a leader: three elections of official members.
pub(crate) const LEADER_LIMIT: Duration = Duration::from_secs(30);

/// The raft ports of a cluster, in node order.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    ports: Vec<RaftPort>,
    addresses: Vec<String>,
    context: String,
}

impl Group {
    /// Creates the group of a cluster's members.
    ///
    /// # Errors
    /// When a member has no raft port.
    pub(crate) fn of(cluster: &Cluster) -> Result<Self> {
        let nodes = &cluster.nodes;
        let ports = nodes.iter().map(|it| RaftPort::of(&it.address)).collect::<Result<_>>()?;
        let context = nodes.first().map(|it| it.context_path.clone()).unwrap_or_default();
        Ok(Self { ports, addresses: nodes.iter().map(|it| it.address.clone()).collect(), context })
    }

    /// The raft port of a member.
    ///
    /// # Errors
    /// When there is no such member.
    pub(crate) fn port(&self, node: usize) -> Result<&RaftPort> {
        self.ports.get(node).with_context(|| format!("there is no member {node}"))
    }

    /// All members except the given ones.
    pub(crate) fn others(&self, without: &[usize]) -> Vec<usize> {
        (0..self.ports.len()).filter(|it| !without.contains(it)).collect()
    }

    /// The member that considers itself the leader and is named as the leader by a majority of all members. Only the
    /// members in `asked` are queried.
    pub(crate) async fn leader(&self, asked: &[usize]) -> Option<usize> {
        let ask = |it: usize| async move { Some((it, self.ports.get(it)?.leader().await?)) };
        let named: BTreeMap<usize, String> =
            join_all(asked.iter().copied().map(ask)).await.into_iter().flatten().collect();
        let leads = |candidate: &&usize| {
            let Some(port) = self.ports.get(**candidate) else { return false };
            let votes = named.values().filter(|it| *it == port.peer()).count();
            named.get(candidate).is_some_and(|it| it == port.peer()) && votes * 2 > self.ports.len()
        };
        named.keys().find(leads).copied()
    }

    /// Waits for a leader and returns it.
    ///
    /// # Errors
    /// When there is no leader within `limit`.
    pub(crate) async fn wait_leader(&self, asked: &[usize], limit: Duration) -> Result<usize> {
        let begun = Instant::now();
        loop {
            if let Some(leader) = self.leader(asked).await {
                return Ok(leader);
            }
            ensure!(begun.elapsed() < limit, "no leader of {GROUP} within {} s", limit.as_secs());
            sleep(LOOK).await;
        }
    }

    /// Sends an operator command to the group through the member `at`.
    ///
    /// # Errors
    /// When the command is refused.
    pub(crate) async fn command(&self, at: usize, command: &str, value: &str) -> Result<()> {
        let text = self.told(at, GROUP, command, value).await?;
        let code = serde_json::from_str::<serde_json::Value>(&text).ok().and_then(|it| it["code"].as_i64());
        ensure!(code == Some(200), "member {at} answered {command} {value} with {text}");
        Ok(())
    }

    /// Sends a command for any group to a member, and returns its answer.
    ///
    /// # Errors
    /// When the status of the answer is not 200.
    pub(crate) async fn told(&self, at: usize, group: &str, command: &str, value: &str) -> Result<String> {
        let address = self.addresses.get(at).with_context(|| format!("there is no member {at}"))?;
        let body = serde_json::json!({ "groupId": group, "command": command, "value": value }).to_string();
        let request = Request {
            method: "POST".to_owned(),
            target: format!("{}/v1/core/ops/raft", self.context).into_bytes(),
            headers: vec![("Content-Type".to_owned(), "application/json".to_owned())],
            body: Some(body.into_bytes()),
        };
        let answer = wire::exchange(address, &request, &Limits::default()).await?;
        let text = String::from_utf8_lossy(&answer.body).into_owned();
        ensure!(answer.status == 200, "{address} answered {} to {command} {value}: {text}", answer.status);
        Ok(text)
    }

    /// Makes a member the leader and waits until it is.
    ///
    /// # Errors
    /// When the member does not become the leader in time.
    pub(crate) async fn make_leader(&self, node: usize) -> Result<()> {
        let all = self.others(&[]);
        let begun = Instant::now();
        let mut refused = None;
        loop {
            let leader = self.wait_leader(&all, LEADER_LIMIT).await?;
            if leader == node {
                return Ok(());
            }
            if begun.elapsed() > LEADER_LIMIT {
                let why =
                    refused.map_or_else(|| "it was said to be done".to_owned(), |it: anyhow::Error| it.to_string());
                bail!("{} did not become the leader in {} s: {why}", self.port(node)?.peer(), LEADER_LIMIT.as_secs());
            }
            // A transfer to a member that is still catching up is refused, but can be retried.
            refused = self.command(leader, "transferLeader", self.port(node)?.peer()).await.err();
            let asked = Instant::now();
            while asked.elapsed() < Duration::from_secs(2) && self.leader(&all).await != Some(node) {
                sleep(LOOK).await;
            }
        }
    }
}

/// Finds a name with the given prefix for which the node at `owner` is responsible. Official nodes forward a write of
/// an instance to the responsible node first, even a persistent one. So only writes with such a name are handled by the
/// node that receives them.
pub(crate) fn owned_by(nodes: &[Node], owner: usize, prefix: &str) -> String {
    let addresses: Vec<&str> = nodes.iter().map(|it| it.address.as_str()).collect();
    service_of(addresses.get(owner).copied().unwrap_or_default(), prefix, &addresses)
}
