//! Targets: the grammar of their names, and the launchers that start them.
//!
//! A [`Cluster`] owns everything that was started for it: processes, ports, directories, containers. It releases them
//! when it is shut down or dropped. If the harness is killed, its guard process does it.
//!
//! - [`spec`]: the grammar; [`options`]: launch options; [`launch()`]: starts a cluster from both
//! - `tandem`, `nacos`, `rnacos`, `docker`: one launcher each; `former` serves `tandem`, `reference` and `java` serve
//!   `nacos`
//! - `seat`, `ports`, `process`, `ready`: shared by all launchers; `reconfigure`: changes to a node after its first
//!   start; `hang`: detects starts that never end; `log_mark`: reads the growth of a log

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::Signal;
use tempfile::TempDir;

mod control;
pub(crate) mod docker;
mod former;
mod hang;
mod interrupt;
pub(crate) mod java;
mod launch;
mod log_mark;
pub mod mariadb;
pub(crate) mod nacos;
pub mod options;
mod ports;
pub(crate) mod process;
pub(crate) mod procfs;
pub mod progress;
mod ready;
mod reconfigure;
pub(crate) mod reference;
mod rnacos;
mod seat;
pub mod spec;
mod tandem;

pub(crate) use hang::HangWatch;
pub use interrupt::interrupted;
#[cfg(test)]
pub(crate) use launch::remote_node;
pub use launch::{check_versions, launch, obtain};
pub(crate) use log_mark::LogMark;
pub use options::{LaunchOptions, Mode, Network, ReferenceChoice};
pub use progress::{Progress, Silent, stderr_progress};
pub use reference::cache_dir;
pub use spec::TargetSpec;

use crate::client::NacosClient;
use crate::guard::Guard;
use crate::network::Fabric;
use crate::recorder::Recorder;
use crate::results::{Target, TargetNode};
use ports::Ports;
use process::{CommandLine, Running};
pub(crate) use procfs::age;
use ready::Prober;

/// A running cluster of any kind.
#[derive(Debug)]
pub struct Cluster {
    /// The target as written on the command line, e.g. `3xnacos@1.4.1`.
    pub target: String,
    /// Members, in the order of the target's groups.
    pub nodes: Vec<Node>,
    /// Start of the first process until the cluster was usable on every node; zero for `url:` targets.
    pub ready: Duration,
    /// Processor seconds of each node until it was ready; empty where it cannot be read.
    pub cpu_seconds: Vec<f64>,

    /// The recorder of messages between members, if requested.
    recorder: Option<Recorder>,
    /// The process or container of each node, in the same order.
    slots: Vec<Slot>,
    /// `host:port` of every member, as in the member lists.
    members: BTreeSet<String>,
    prober: Prober,
    /// Directory of the run. It is removed with the cluster.
    dir: Option<TempDir>,
    /// Reserves the ports while nodes are stopped.
    _ports: Option<Ports>,
    guard: Option<Arc<Guard>>,
    /// The network between the nodes, if the cluster has its own.
    fabric: Option<Fabric>,
    /// The server that upgraded nodes run, once [`Self::prepare_upgrade`] has found it.
    upgrade: Option<tandem::Tandem>,
}

/// A member of a running cluster.
#[derive(Debug, Clone)]
pub struct Node {
    /// Kind of the server.
    pub kind: NodeKind,
    /// Version of the server: `1.4.1`, `0.1.0`, `unknown`.
    pub version: String,
    /// Description of the launch.
    pub launch: String,
    /// Exact name of the program: coordinates and hash, image, or path.
    pub artifact: String,
    /// Whether the node runs the Tandem server of a former commit, so that it can be upgraded.
    pub is_former: bool,
    /// `host:port` of the HTTP API.
    pub address: String,
    /// Context path, normally `/nacos`.
    pub context_path: String,
    /// Process id of the server, if it is a process of this machine.
    pub pid: Option<u32>,
    /// Folder of its logs, if the harness started it.
    pub logs: Option<PathBuf>,
}

impl Node {
    /// Creates a client of this node, without opening a connection.
    pub fn client(&self) -> NacosClient {
        NacosClient::new(&self.address, &self.context_path)
    }

    /// Whether the node serves clients that speak gRPC. Official servers do so from 2.0 on.
    pub fn serves_grpc(&self) -> bool {
        match self.kind {
            NodeKind::Tandem | NodeKind::Url => true,
            _ => !self.version.trim_start_matches('v').starts_with("1."),
        }
    }
}

named! {
    /// Kinds of node.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum NodeKind {
        /// This project's own server.
        Tandem = "tandem",
        /// Real Nacos.
        Nacos = "nacos",
        /// r-nacos.
        Rnacos = "rnacos",
        /// A container of any image.
        Docker = "docker",
        /// A server that the harness did not start.
        Url = "url",
    }
}

/// The kind of a node.
#[derive(Debug)]
enum Slot {
    /// A child process; nothing runs between stop and start.
    Process { command: CommandLine, running: Option<Running> },
    /// A container, `None` once it is removed.
    Container(Option<Box<docker::Container>>),
    /// A server that the harness did not start.
    Remote,
}

impl Node {
    /// `http://host:port/nacos`, without a trailing slash.
    pub fn base_url(&self) -> String {
        format!("http://{}{}", self.address, self.context_path)
    }
}

/// Time limit until all threads of a process have stopped after SIGSTOP.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(1);

/// Time limit for the switch of official nodes to JRaft. They switch within 5 s of knowing every member's version.
const SWITCH_LIMIT: Duration = Duration::from_secs(60);

/// Error of every operation that needs control over a node.
const NOT_OURS: &str = "was not started by this harness, so it cannot be stopped, started or paused";

/// Whether a node is real Nacos of the JRaft generation.
fn has_jraft(node: &Node) -> bool {
    node.kind == NodeKind::Nacos && is_of_jraft(&node.version)
}

fn is_of_jraft(version: &str) -> bool {
    !matches!(version, "1.1.4" | "1.3.0")
}

impl Cluster {
    /// The description of the cluster in the results.
    pub fn described(&self) -> Target {
        let node = |it: &Node| TargetNode {
            kind: it.kind.name().to_owned(),
            version: it.version.clone(),
            launch: it.launch.clone(),
            address: it.address.clone(),
            artifact: it.artifact.clone(),
        };
        let ready = self.ready.as_secs_f64() * 1000.0;
        Target {
            target: self.target.clone(),
            nodes: self.nodes.iter().map(node).collect(),
            ready_ms: if ready > 0.0 { vec![ready] } else { Vec::new() },
            rss_bytes: Vec::new(),
            cpu_seconds: self.cpu_seconds.clone(),
        }
    }

    /// A cluster of servers that the harness did not start. It neither starts, checks nor stops them.
    pub fn of_running(target: &str, nodes: Vec<Node>) -> anyhow::Result<Self> {
        Ok(Self {
            target: target.to_owned(),
            members: nodes.iter().map(|node| node.address.clone()).collect(),
            slots: nodes.iter().map(|_| Slot::Remote).collect(),
            nodes,
            ready: Duration::ZERO,
            cpu_seconds: Vec::new(),
            recorder: None,
            prober: Prober::new()?,
            dir: None,
            _ports: None,
            guard: None,
            fabric: None,
            upgrade: None,
        })
    }

    /// The recorded messages between members.
    ///
    /// # Errors
    /// When the cluster was not launched with [`LaunchOptions::record`].
    pub fn recorder(&self) -> anyhow::Result<&Recorder> {
        self.recorder.as_ref().with_context(|| format!("what the members of {} say is not recorded", self.target))
    }

    /// The network between the nodes, if the cluster has its own ([`Network::Own`]).
    pub fn fabric(&self) -> Option<&Fabric> {
        self.fabric.as_ref()
    }

    fn now_runs_as(&self, i: usize, pid: Option<u32>) {
        if let Some(recorder) = &self.recorder {
            recorder.set_process(i, pid);
        }
    }

    /// The node at a position.
    pub fn node(&self, i: usize) -> anyhow::Result<&Node> {
        self.nodes.get(i).with_context(|| format!("{} has no node {i}; it has {}", self.target, self.nodes.len()))
    }

    /// Resident memory of each node now, bytes; 0 for a node that is stopped, empty when no node is a process of this
    /// machine.
    pub fn rss_bytes(&self) -> Vec<u64> {
        self.of_processes(procfs::rss_bytes)
    }

    /// Processor seconds each node's process has used so far; 0 for a node that is stopped, empty when no node is a
    /// process of this machine.
    pub fn cpu_seconds(&self) -> Vec<f64> {
        self.of_processes(procfs::cpu_seconds)
    }

    fn of_processes<T: Default>(&self, read: impl Fn(u32) -> Option<T>) -> Vec<T> {
        let is_foreign = |(slot, node): (&Slot, &Node)| matches!(slot, Slot::Remote) && node.pid.is_none();
        if self.slots.iter().zip(&self.nodes).all(is_foreign) {
            return Vec::new();
        }
        self.nodes.iter().map(|node| node.pid.and_then(&read).unwrap_or_default()).collect()
    }

    /// Waits until every node is usable, as after the start, and returns how long this took. Fails when a process ends,
    /// or at the time limit. The error names what was missing.
    pub async fn wait_ready(&mut self, limit: Duration, progress: &dyn Progress) -> anyhow::Result<Duration> {
        self.wait_members(&self.members.clone(), limit, progress).await
    }

    /// Waits until the nodes at these addresses are usable as a cluster of their own.
    async fn wait_members(
        &mut self,
        group: &BTreeSet<String>,
        limit: Duration,
        progress: &dyn Progress,
    ) -> anyhow::Result<Duration> {
        let begun = Instant::now();
        let mut hung = HangWatch::default();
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
            self.check_alive().await?;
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
            let output = match self.slots.get(i) {
                Some(Slot::Process { command, running: Some(running) }) => Some((running.pid(), &command.output)),
                Some(Slot::Container(Some(_))) => None,
                _ => continue,
            };
            let start = match output {
                _ if self.prober.answers(node).await => hang::Start::GoesOn,
                Some((pid, output)) => hang::look_at(pid, output).await,
                None => hang::Start::Unknown,
            };
            if watch.hangs(i, start) {
                progress.line(&format!("{} hangs in its start; it is killed and started again", node.address));
                self.kill_node(i).await?;
                self.start_node(i).await?;
            }
        }
        Ok(())
    }

    /// Sorts the nodes by the order of these addresses.
    fn sort(&mut self, addresses: &[String]) {
        let mut rows: Vec<_> = self.nodes.drain(..).zip(self.slots.drain(..)).collect();
        rows.sort_by_key(|(node, _)| addresses.iter().position(|address| *address == node.address));
        (self.nodes, self.slots) = rows.into_iter().unzip();
    }

    /// Waits until all real nodes with JRaft have left the protocol before it. They switch some seconds after they are
    /// usable, each on its own schedule, and answer some persistent calls differently until then
    /// (`compat/spec/membership.md` §8). Other nodes need no waiting.
    pub async fn wait_consensus_switch(&self) -> anyhow::Result<()> {
        let begun = Instant::now();
        let has_both = |node: &&Node| has_jraft(node) && node.version.starts_with("1.");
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
        self.nodes.iter().filter(|node| has_jraft(node)).count() * 2 > self.members.len()
    }

    /// Checks that persistent writes work. Real Nacos with JRaft has no leader for a while after all nodes are up.
    fn needs_persistent_probe(&self) -> bool {
        self.nodes.iter().all(|node| has_jraft(node) && node.version.starts_with("1."))
    }

    /// Fails when a node that should run has ended, with the end of its log.
    async fn check_alive(&mut self) -> anyhow::Result<()> {
        for (slot, node) in self.slots.iter_mut().zip(&self.nodes) {
            match slot {
                Slot::Process { command, running: Some(running) } => {
                    if let Some(status) = running.ended() {
                        let said = process::tail(&command.output, 15);
                        bail!("{} at {} ended by itself ({status}):\n{said}", self.target, node.address);
                    }
                }
                Slot::Container(Some(container)) if container.ended_by_itself().await => {
                    let said = String::from_utf8_lossy(&container.output().await).into_owned();
                    bail!("the container at {} ended by itself:\n{said}", node.address);
                }
                _ => {}
            }
        }
        Ok(())
    }

    // === faults ===

    fn slot(&mut self, i: usize) -> anyhow::Result<(&mut Slot, &mut Node)> {
        match (self.slots.get_mut(i), self.nodes.get_mut(i)) {
            (Some(slot), Some(node)) => Ok((slot, node)),
            _ => bail!("{} has no node {i}", self.target),
        }
    }

    /// Kills a node with SIGKILL; its directory and port stay.
    pub async fn kill_node(&mut self, i: usize) -> anyhow::Result<()> {
        self.end_node(i, true).await
    }

    /// Stops a node with SIGTERM, and SIGKILL when it does not end; its directory and port stay.
    pub async fn stop_node(&mut self, i: usize) -> anyhow::Result<()> {
        self.end_node(i, false).await
    }

    async fn end_node(&mut self, i: usize, is_killed: bool) -> anyhow::Result<()> {
        let guard = self.guard.clone();
        let (slot, node) = self.slot(i)?;
        match slot {
            Slot::Process { running, .. } => {
                if let Some(mut running) = running.take() {
                    if is_killed {
                        running.kill();
                    } else {
                        process::end_all(&mut [&mut running]).await;
                    }
                    if let Some(guard) = guard {
                        guard.forget(running.pid());
                    }
                }
            }
            Slot::Container(Some(container)) if is_killed => container.kill().await?,
            Slot::Container(Some(container)) => container.stop().await?,
            _ => bail!("{} {NOT_OURS}", node.address),
        }
        node.pid = None;
        self.now_runs_as(i, None);
        Ok(())
    }

    /// Starts a stopped or killed node with the same directory and port. Returns at once: [`Self::wait_ready`] waits.
    pub async fn start_node(&mut self, i: usize) -> anyhow::Result<()> {
        let guard = self.guard.clone();
        let (slot, node) = self.slot(i)?;
        match (slot, guard) {
            (Slot::Process { running: Some(_), .. }, _) => bail!("{} is running already", node.address),
            (Slot::Process { command, running }, Some(guard)) => {
                let started = command.spawn(&guard)?;
                node.pid = Some(started.pid());
                *running = Some(started);
            }
            (Slot::Container(Some(container)), _) => {
                container.restart().await?;
                node.pid = container.pid;
            }
            _ => bail!("{} {NOT_OURS}", node.address),
        }
        let pid = node.pid;
        self.now_runs_as(i, pid);
        Ok(())
    }

    /// Freezes a node (SIGSTOP): its sockets stay open and nothing answers.
    pub async fn pause(&mut self, i: usize) -> anyhow::Result<()> {
        let (slot, node) = self.slot(i)?;
        match slot {
            Slot::Process { running: Some(running), .. } => {
                running.signal(Signal::STOP);
                let deadline = Instant::now() + FREEZE_TIMEOUT;
                while !running.is_frozen() && Instant::now() < deadline {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            }
            Slot::Container(Some(container)) => container.pause().await?,
            _ => bail!("{} is not running here, so it cannot be paused", node.address),
        }
        Ok(())
    }

    /// Resumes a frozen node (SIGCONT).
    pub async fn resume(&mut self, i: usize) -> anyhow::Result<()> {
        let (slot, node) = self.slot(i)?;
        match slot {
            Slot::Process { running: Some(running), .. } => running.signal(Signal::CONT),
            Slot::Container(Some(container)) => container.resume().await?,
            _ => bail!("{} is not running here, so it cannot be resumed", node.address),
        }
        Ok(())
    }

    // === shutdown ===

    /// Copies each node's configuration and logs to `dest/nodeN/`.
    pub async fn keep_logs(&self, dest: &Path) -> anyhow::Result<()> {
        for (i, (node, slot)) in self.nodes.iter().zip(&self.slots).enumerate() {
            let to = dest.join(format!("node{i}"));
            if let Slot::Container(Some(container)) = slot {
                container.keep(&to).await.with_context(|| format!("cannot keep the logs of {}", node.address))?;
            } else if let Some(home) = node.logs.as_deref().and_then(Path::parent) {
                for part in ["logs", "conf"] {
                    copy_tree(&home.join(part), &to.join(part))
                        .with_context(|| format!("cannot keep the {part} of {}", node.address))?;
                }
            }
        }
        Ok(())
    }

    /// Ends every node (SIGTERM, then SIGKILL) and removes the files of the cluster.
    pub async fn shutdown(mut self) -> anyhow::Result<()> {
        process::end_all(&mut self.running()).await;
        for slot in &mut self.slots {
            if let Slot::Container(container) = slot
                && let Some(container) = container.take()
            {
                container.remove().await?;
            }
        }
        match self.dir.take() {
            Some(dir) => remove_dir(dir),
            None => Ok(()),
        }
    }

    fn running(&mut self) -> Vec<&mut Running> {
        self.slots
            .iter_mut()
            .filter_map(|slot| match slot {
                Slot::Process { running, .. } => running.as_mut(),
                _ => None,
            })
            .collect()
    }
}

impl Drop for Cluster {
    /// Like [`Cluster::shutdown`], but without a runtime. The guard removes containers.
    fn drop(&mut self) {
        process::end_all_blocking(&mut self.running());
        if let Some(dir) = self.dir.take()
            && let Err(error) = remove_dir(dir)
        {
            tracing::warn!("{error:#}");
        }
    }
}

fn remove_dir(dir: TempDir) -> anyhow::Result<()> {
    let path = dir.path().to_owned();
    dir.close().with_context(|| format!("cannot remove {}", path.display()))
}

/// Copies files and directories. A missing source copies as nothing, and so do files that disappear meanwhile, such as
/// rotated logs.
fn copy_tree(from: &Path, to: &Path) -> std::io::Result<()> {
    if !from.is_dir() {
        return Ok(());
    }
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let target = to.join(entry.file_name());
        let copied = if kind.is_dir() {
            copy_tree(&entry.path(), &target)
        } else if kind.is_file() {
            std::fs::copy(entry.path(), target).map(drop)
        } else {
            Ok(())
        };
        if entry.path().exists() {
            copied?;
        }
    }
    Ok(())
}
