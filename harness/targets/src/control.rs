//! Questions and commands to the nodes of a running cluster during fault scenarios.

use std::collections::BTreeSet;

use anyhow::{Context, bail};
use jiff::Timestamp;
use serde_json::Value;
use tandem_client::raft::peer_of;

use super::seat::lines;
use super::{Capability, Cluster, Node, NodeKind, rnacos};

impl Cluster {
    /// Checks that the runtime of a node has a capability. The error is a sentence with the reason.
    pub fn can(&self, i: usize, capability: Capability) -> Result<(), String> {
        let why = self.runtimes.get(i).map_or(Some("does not exist"), |it| it.lacks(capability));
        why.map_or(Ok(()), |why| Err(format!("node {i} of {} {why}", self.target)))
    }

    /// Whether the harness has started a node and has not stopped it since.
    pub(crate) fn is_running(&self, i: usize) -> bool {
        self.runtimes.get(i).is_some_and(|it| it.identity().is_some())
    }

    /// The guard, which ends what is started for this cluster if the harness is killed.
    pub fn guard(&self) -> anyhow::Result<&super::guard::Guard> {
        self.guard.as_deref().with_context(|| format!("{} {}", self.target, super::NOT_OURS))
    }

    /// Every member's `host:port`, as the nodes' lists have it now.
    pub(crate) fn members(&self) -> &BTreeSet<String> {
        &self.members
    }

    /// Writes another list of members for every node, also for those that do not run; the nodes see it by themselves.
    pub(crate) async fn set_members(&mut self, members: BTreeSet<String>) -> anyhow::Result<()> {
        for runtime in &self.runtimes {
            runtime.write_members(&lines(&members)).await?;
        }
        self.members = members;
        Ok(())
    }

    /// Sends a `GET` and parses the answer as JSON.
    pub(crate) async fn ask(&self, node: &Node, path: &str) -> Result<Value, String> {
        self.prober.get_json(node, path).await
    }

    /// Term and leader of the group of persistent instances, as a node reports them about itself. `None` if it knows no
    /// leader, or does not respond.
    pub async fn leader_at(&self, node: &Node) -> Option<(i64, String)> {
        if node.kind == NodeKind::Rnacos {
            let group = self.ask(node, rnacos::RAFT_PATH).await.ok()?;
            let leader = self.nodes.get(rnacos::leader_in(&group)?)?;
            return Some((group["current_term"].as_i64()?, peer_of(&leader.address).ok()?));
        }
        let leader = node.membership(self.raft_group()).await?.leader?;
        Some((leader.term, leader.peer))
    }

    /// Sends JSON to a node that answers with a code of its own; fails unless that means success.
    pub(crate) async fn post_json(&self, node: &Node, path: &str, body: &Value) -> anyhow::Result<()> {
        let answer = self.prober.post_json(node, path, body).await?;
        if answer["code"] != 200 && answer["code"] != 0 {
            bail!("{} responded with {answer} to {body}", node.address);
        }
        Ok(())
    }

    /// How far the clock of a node is ahead of this machine's, by the time in its answers, ms.
    pub(crate) async fn clock_ahead_ms(&self, node: &Node) -> Result<i64, String> {
        let time = self.prober.time(node).await?;
        // Spring writes `2026-11-28T10:23:18.123+0000`, or a colon in the offset.
        let theirs: Timestamp = time.parse().map_err(|_| format!("{time:?} is not a valid time"))?;
        Ok(theirs.as_millisecond() - Timestamp::now().as_millisecond())
    }
}
