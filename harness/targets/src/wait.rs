//! Waits until a cluster is usable, and starts real nodes again whose start hangs or fails by a known race.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use tandem_results::secrets;

use super::ports::console_of;
use super::ready::UNANNOUNCED_LEADER;
use super::runtime::Runtime as _;
use super::spec::is_first_generation;
use super::{Cluster, HangWatch, LaunchOptions, Node, NodeKind, Progress, hang, is_of_jraft};

/// Time limit for the switch of official nodes to JRaft. They switch within 5 s of knowing every member's version.
const SWITCH_LIMIT: Duration = Duration::from_secs(60);

/// How often nodes are started again after a start that lost a race.
const START_RETRIES_MAX: u32 = 9;

/// In the output of a real node that ended because it read its database during an election
/// (`compat/spec/reference-targets.md` §11).
const NO_LEADER: &str = "dumpservice bean construction";

/// How long a node without peers may listen before it announces its election, which it has won seconds earlier.
const ANNOUNCEMENT_LIMIT: Duration = Duration::from_secs(5);

/// Ends the description of the launch of a node whose start was repeated, so that results and reports show it.
const STARTED_AGAIN: &str = ", started again after a failed start";

/// A member of Nacos 2.x or 3.x repeats a failed load of its peers' data after 30 s.
const PEER_DATA_LIMIT: Duration = Duration::from_secs(35);

/// The file name of the Distro log of Nacos 2.x and 3.x.
pub const DISTRO_LOG: &str = "protocol-distro.log";

/// Marks every line in that log about loading the data of peers.
const DISTRO_LOADING: &str = "[DISTRO-INIT]";

/// The last of these lines.
pub const DISTRO_LOADED: &str = "[DISTRO-INIT] load snapshot data success";

/// Lines of output in the error about a node that ended.
const LAST_LINES: usize = 15;

/// Whether a node is real Nacos of the JRaft generation.
pub(super) fn has_jraft(node: &Node) -> bool {
    node.kind == NodeKind::Nacos && is_of_jraft(&node.version)
}

/// Whether the latest start of a node has loaded the data of a peer.
fn has_loaded_peer_data(node: &Node) -> bool {
    let Some(Ok(log)) = node.logs.as_ref().map(|logs| std::fs::read(logs.join(DISTRO_LOG))) else { return false };
    let log = String::from_utf8_lossy(&log);
    log.lines().rfind(|line| line.contains(DISTRO_LOADING)).is_some_and(|line| line.contains(DISTRO_LOADED))
}

/// The line of a node's output that best explains its end: the root of Java's chain of exceptions, or else the last line.
fn cause_of_end(output: &str) -> &str {
    let root_cause = output.lines().rev().find_map(|line| line.strip_prefix("Caused by: "));
    root_cause.or_else(|| output.lines().rfind(|line| !line.trim().is_empty())).unwrap_or("it printed nothing")
}

/// The error of a cluster whose nodes all run, but did not become usable in time.
#[derive(Debug, thiserror::Error)]
#[error("{cluster} was not ready within {} s ({})", waited.as_secs(), describe(missing))]
struct NotUsable {
    cluster: String,
    waited: Duration,
    /// The address of each unusable node, and what that node lacks.
    missing: Vec<(String, String)>,
}

fn describe(missing: &[(String, String)]) -> String {
    missing.iter().map(|(address, why)| format!("{address}: {why}")).collect::<Vec<_>>().join("; ")
}

/// The pause between two checks, which is the resolution of a start-up time. It is short at first, for servers that start
/// within milliseconds. Later, frequent requests would slow down the start of a JVM.
fn poll_interval(waited: Duration) -> Duration {
    Duration::from_millis(if waited < Duration::from_secs(3) { 20 } else { 100 })
}

impl Cluster {
    /// Waits for the first start of the nodes at these addresses. A real node that hangs is started once more, unless another
    /// kind of node exists that could be the cause. Returns the time that the first attempt has then cost.
    pub(super) async fn wait_first_start(
        &mut self,
        group: &BTreeSet<String>,
        options: &LaunchOptions,
    ) -> anyhow::Result<Duration> {
        let (begun, limit, progress) = (Instant::now(), options.ready_timeout, options.progress.as_ref());
        let Err(error) = self.wait_members(group, limit, progress).await else { return Ok(Duration::ZERO) };
        let may_repeat = self.nodes.iter().all(|it| it.kind == NodeKind::Nacos && !it.launch.ends_with(STARTED_AGAIN));
        let Some(hang) = error.downcast_ref::<NotUsable>().filter(|_| may_repeat) else { return Err(error) };
        for (address, why) in &hang.missing {
            let i = self.nodes.iter().position(|node| node.address == *address).context("an unknown node hangs")?;
            self.stop_node(i).await?;
            self.start_again(i, &format!("hangs during start-up ({why})"), progress).await?;
        }
        let lost = begun.elapsed();
        self.wait_members(group, limit, progress).await.context("the second start failed too")?;
        Ok(lost)
    }

    /// Repeats the failed start of a real node that is stopped, and says so on the screen and in the description of the node.
    async fn start_again(&mut self, i: usize, why: &str, progress: &dyn Progress) -> anyhow::Result<()> {
        progress.line(&format!("{} of {} {why}, so it is started again", self.node(i)?.address, self.target));
        if let Some(node) = self.nodes.get_mut(i).filter(|node| !node.launch.ends_with(STARTED_AGAIN)) {
            node.launch.push_str(STARTED_AGAIN);
        }
        self.start_node(i).await
    }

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
        let mut patience = limit;
        let is_whole = *group == self.members;
        let what = if is_whole { self.target.clone() } else { format!("a part of {}", self.target) };
        loop {
            let has_storage = !is_whole || self.has_official_majority();
            let nodes: Vec<&Node> =
                self.nodes.iter().filter(|node| is_whole || group.contains(&node.address)).collect();
            let checks = nodes.iter().map(|node| self.prober.check(node, group, has_storage));
            let mut missing: Vec<(String, String)> = futures::future::join_all(checks)
                .await
                .into_iter()
                .zip(&nodes)
                .filter_map(|(check, node)| Some((node.address.clone(), check.err()?)))
                .collect();
            if missing.is_empty()
                && let Some(node) = nodes.first().filter(|_| is_whole && self.needs_persistent_probe())
                && let Err(error) = self.prober.persistent_write(node).await
            {
                missing.push((node.address.clone(), error));
            }
            let Some((first, why)) = missing.first() else {
                let waited = begun.elapsed();
                self.find_server_processes();
                return Ok(waited);
            };
            let up = nodes.len().saturating_sub(missing.len());
            progress.status(&format!("{what}: {up} of {} nodes ready ({first}: {why})", nodes.len()));
            if let Some((i, how, output)) = self.ended().await {
                if retries >= START_RETRIES_MAX || !output.contains(NO_LEADER) {
                    return self.has_ended(i, &how, &output);
                }
                retries += 1;
                self.stop_node(i).await?;
                self.start_again(i, "found no leader during start-up", progress).await?;
                continue;
            }
            patience =
                if why == UNANNOUNCED_LEADER { patience.min(begun.elapsed() + ANNOUNCEMENT_LIMIT) } else { limit };
            if begun.elapsed() > patience {
                bail!(NotUsable { cluster: what, waited: patience, missing });
            }
            if hung.is_due(begun.elapsed()) {
                let all: Vec<usize> = (0..self.nodes.len()).collect();
                self.start_hung_again(&all, &mut hung, progress).await?;
            }
            tokio::time::sleep(poll_interval(begun.elapsed())).await;
        }
    }

    /// Checks real nodes that run but do not listen, and restarts the ones that hang.
    pub async fn start_hung_again(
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
                self.kill_node(i).await?;
                self.start_again(i, "hangs during start-up", progress).await?;
            }
        }
        Ok(())
    }

    /// Fails if one of these nodes is a process that has ended by itself. A node of real Nacos that has lost the known race
    /// in its start is started again, as a supervisor would do.
    pub async fn keep_running(&mut self, among: &[usize], progress: &dyn Progress) -> anyhow::Result<()> {
        for &i in among {
            let Some(process) = self.runtime(i)?.as_process() else { continue };
            let Some(how) = process.ended().await else { continue };
            let output = process.output().await;
            if !output.contains(NO_LEADER) {
                return self.has_ended(i, &how, &output);
            }
            self.stop_node(i).await?;
            self.start_again(i, "found no leader during start-up", progress).await?;
        }
        Ok(())
    }

    fn has_ended<T>(&self, i: usize, how: &str, output: &str) -> anyhow::Result<T> {
        let lines: Vec<&str> = output.lines().collect();
        let said = secrets::masked(&lines[lines.len().saturating_sub(LAST_LINES)..].join("\n"));
        let cause = secrets::masked(cause_of_end(output));
        bail!("{}: the node {} exited unexpectedly ({how}): {cause}\n{said}", self.target, self.node(i)?.address)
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

    /// Waits until the members of Nacos 2.x and 3.x have loaded the ephemeral data of a peer. They report ready before that,
    /// and a late load overwrites newer registrations (`compat/spec/reference-targets.md` §11). Where the harness cannot
    /// read a member's log, it waits until the member must have repeated its load.
    pub async fn wait_for_peer_data(&self, progress: &dyn Progress) {
        let has_peers = self.nodes.len() > 1;
        let loads_late = |node: &&Node| has_peers && node.kind == NodeKind::Nacos && node.serves_grpc();
        let begun = Instant::now();
        while !self.nodes.iter().filter(loads_late).all(has_loaded_peer_data) && begun.elapsed() < PEER_DATA_LIMIT {
            progress.status(&format!("{}: waiting until every node has loaded the data of its peers", self.target));
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Waits until the consoles of official nodes listen, if they have any. A console starts after its node is usable.
    pub(super) async fn wait_consoles(&self, limit: Duration) -> anyhow::Result<()> {
        let begun = Instant::now();
        let official = self.nodes.iter().filter(|node| self.has_consoles && node.kind == NodeKind::Nacos);
        for console in official.map(|node| console_of(&node.address)) {
            while let Err(error) = tokio::net::TcpStream::connect(&console).await {
                if begun.elapsed() > limit {
                    bail!("the console at {console} is not listening after {} s: {error}", limit.as_secs());
                }
                tokio::time::sleep(poll_interval(begun.elapsed())).await;
            }
        }
        Ok(())
    }

    /// Takes the process id of each server. The entry script of a container starts the server some time after its own start.
    fn find_server_processes(&mut self) {
        for (node, runtime) in self.nodes.iter_mut().zip(&self.runtimes) {
            node.pid = runtime.server_pid().or(node.pid);
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote_node;

    #[test]
    fn the_end_of_a_node_is_explained_by_its_root_cause() {
        let trace = "Error\nCaused by: a bean failed\n\tat x\nCaused by: SQLException: timeout\n\tat y\n\t... 9 more\n";
        assert_eq!(cause_of_end(trace), "SQLException: timeout");
        assert_eq!(cause_of_end("starting\nerror: the port is in use\n\n"), "error: the port is in use");
    }

    #[test]
    fn only_the_load_of_the_latest_start_counts() {
        let logs = tempfile::tempdir().unwrap();
        let node = Node { logs: Some(logs.path().into()), ..remote_node("http://127.0.0.1:8848").unwrap() };
        let has_loaded = |lines: &[&str]| {
            std::fs::write(logs.path().join(DISTRO_LOG), lines.join("\n")).unwrap();
            has_loaded_peer_data(&node)
        };
        let failed = "ERROR [DISTRO-INIT] load snapshot Nacos:Naming:v2:ClientData from 10.0.0.2:8848 failed.";
        assert!(has_loaded(&[failed, DISTRO_LOADED, "INFO [DISTRO-END] verify"]));
        assert!(!has_loaded(&[DISTRO_LOADED, failed]) && !has_loaded(&[]));
    }
}
