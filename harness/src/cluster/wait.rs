//! Waits until a cluster is usable, and starts real nodes again whose start hangs or fails by a known race.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::bail;

use super::spec::is_first_generation;
use super::{Cluster, HangWatch, Node, NodeKind, Progress, hang, is_of_jraft};

/// Time limit for the switch of official nodes to JRaft. They switch within 5 s of knowing every member's version.
const SWITCH_LIMIT: Duration = Duration::from_secs(60);

/// How often nodes are started again after a start that lost a race.
const START_RETRIES_MAX: u32 = 9;

/// In the output of a real node that ended because it read its database during an election
/// (`compat/spec/reference-targets.md` §11).
const NO_LEADER: &str = "dumpservice bean construction";

/// Lines of output in the error about a node that ended.
const LAST_LINES: usize = 15;

/// Whether a node is real Nacos of the JRaft generation.
pub(super) fn has_jraft(node: &Node) -> bool {
    node.kind == NodeKind::Nacos && is_of_jraft(&node.version)
}

impl Cluster {
    /// Waits until every node is usable, as after the start, and returns how long this took. Fails when a process ends,
    /// or at the time limit. The error names what was missing.
    pub async fn wait_ready(&mut self, limit: Duration, progress: &dyn Progress) -> anyhow::Result<Duration> {
        self.wait_members(&self.members.clone(), limit, progress).await
    }

    /// Waits until the nodes at these addresses are usable as a cluster of their own.
    pub(super) async fn wait_members(
        &mut self,
        group: &BTreeSet<String>,
        limit: Duration,
        progress: &dyn Progress,
    ) -> anyhow::Result<Duration> {
        let begun = Instant::now();
        let (mut hung, mut retries) = (HangWatch::default(), 0);
        let interval = self.poll_interval();
        let is_whole = *group == self.members;
        let what = if is_whole { self.target.clone() } else { format!("a part of {}", self.target) };
        loop {
            let has_storage = !is_whole || self.has_official_majority();
            let nodes: Vec<&Node> =
                self.nodes.iter().filter(|node| is_whole || group.contains(&node.address)).collect();
            let checks = nodes.iter().map(|node| self.prober.check(node, group, has_storage));
            let mut missing: Vec<String> = futures::future::join_all(checks)
                .await
                .into_iter()
                .zip(&nodes)
                .filter_map(|(check, node)| Some(format!("{}: {}", node.address, check.err()?)))
                .collect();
            if missing.is_empty()
                && let Some(node) = nodes.first().filter(|_| is_whole && self.needs_persistent_probe())
                && let Err(error) = self.prober.persistent_write(node).await
            {
                missing.push(format!("{}: {error}", node.address));
            }
            let Some(first) = missing.first() else { return Ok(begun.elapsed()) };
            let up = nodes.len().saturating_sub(missing.len());
            progress.status(&format!("{what}: {up} of {} nodes usable ({first})", nodes.len()));
            if let Some((i, how, output)) = self.ended().await {
                if retries >= START_RETRIES_MAX || !output.contains(NO_LEADER) {
                    let lines: Vec<&str> = output.lines().collect();
                    let said = lines[lines.len().saturating_sub(LAST_LINES)..].join("\n");
                    bail!("{} at {} ended by itself ({how}):\n{said}", self.target, self.node(i)?.address);
                }
                progress
                    .line(&format!("node {i} of {} found no leader in its start; it is started again", self.target));
                retries += 1;
                self.stop_node(i).await?;
                self.start_node(i).await?;
                continue;
            }
            if begun.elapsed() > limit {
                bail!("{what} was not usable within {} s ({})", limit.as_secs(), missing.join("; "));
            }
            if hung.is_due(begun.elapsed()) {
                let all: Vec<usize> = (0..self.nodes.len()).collect();
                self.start_hung_again(&all, &mut hung, progress).await?;
            }
            tokio::time::sleep(interval).await;
        }
    }

    /// Checks real nodes that run but do not listen, and restarts the ones that hang.
    pub(crate) async fn start_hung_again(
        &mut self,
        among: &[usize],
        watch: &mut HangWatch,
        progress: &dyn Progress,
    ) -> anyhow::Result<()> {
        for i in among.iter().copied() {
            let Some(node) = self.nodes.get(i).filter(|node| has_jraft(node)) else { continue };
            let Some(runtime) = self.runtimes.get_mut(i).filter(|it| it.identity().is_some()) else { continue };
            let start = if self.prober.answers(node).await {
                hang::Start::GoesOn
            } else if let (Some(pid), Some(process)) = (runtime.pid(), runtime.as_process()) {
                hang::look_at(pid, &process.command.output).await
            } else {
                // A pod may still wait for its image.
                runtime.cpu_seconds().await.map_or(hang::Start::Silent, |seconds| watch.by_cpu_time(i, seconds))
            };
            if watch.hangs(i, start) {
                progress.line(&format!("{} hangs in its start; it is killed and started again", node.address));
                self.kill_node(i).await?;
                self.start_node(i).await?;
            }
        }
        Ok(())
    }

    /// A node that should run and has ended: its position, how it ended, and its output.
    async fn ended(&mut self) -> Option<(usize, String, String)> {
        for (i, runtime) in self.runtimes.iter_mut().enumerate() {
            if let Some(how) = runtime.ended().await {
                return Some((i, how, runtime.output().await));
            }
        }
        None
    }

    /// Waits until all real nodes with JRaft have left the protocol before it. They switch some seconds after they are
    /// usable, each on its own schedule, and answer some persistent calls differently until then
    /// (`compat/spec/membership.md` §8). Other nodes need no waiting.
    pub async fn wait_consensus_switch(&self) -> anyhow::Result<()> {
        let begun = Instant::now();
        let has_both = |node: &&Node| has_jraft(node) && is_first_generation(&node.version);
        for node in self.nodes.iter().filter(has_both) {
            while let Err(missing) = self.prober.left_old_raft(node).await {
                if begun.elapsed() > SWITCH_LIMIT {
                    bail!("{}: {missing} after {} s", node.address, SWITCH_LIMIT.as_secs());
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        Ok(())
    }

    /// Pause between two checks. It is short for servers that start within milliseconds. Frequent requests would slow
    /// down the start of a JVM.
    fn poll_interval(&self) -> Duration {
        let all_tandem = self.nodes.iter().all(|node| node.kind == NodeKind::Tandem);
        Duration::from_millis(if all_tandem { 20 } else { 100 })
    }

    /// Whether the config group of official nodes can have a leader. Only official nodes take part in it, but it needs
    /// a majority of all members.
    fn has_official_majority(&self) -> bool {
        !self.needs_official_majority()
            || self.nodes.iter().filter(|node| has_jraft(node)).count() * 2 > self.members.len()
    }

    /// Checks that persistent writes work. Real Nacos with JRaft has no leader for a while after all nodes are up.
    fn needs_persistent_probe(&self) -> bool {
        self.nodes.iter().all(|node| has_jraft(node) && is_first_generation(&node.version))
    }
}
