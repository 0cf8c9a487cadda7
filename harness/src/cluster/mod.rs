//! Targets: the grammar of their names, and the launchers that start them.
//!
//! A [`Cluster`] owns everything that was started for it: processes, ports, directories, containers. It releases them
//! when it is shut down or dropped. If the harness is killed, its guard process does it.
//!
//! - [`spec`]: the grammar; [`options`]: launch options; [`launch()`]: starts a cluster from both
//! - [`remote`]: clusters that run already; [`access`]: protocol and credentials; [`guest`]: finds and removes the
//!   harness' data at a cluster that lives on; [`secrets`]: keeps passwords of a command line out of all output
//! - `tandem`, `nacos`, `rnacos`, `docker`: one launcher each; `former` serves `tandem`, `reference` and `java` serve
//!   `nacos`
//! - `seat`, `ports`, `process`, `ready`, `wait`: shared by all launchers; `reconfigure`: changes to a node after its first
//!   start; `hang`: detects starts that never end; `log_mark`: reads the growth of a log
//! - [`guard`]: releases everything when the harness itself is killed
//! - [`network`]: a network between the nodes that the harness can break; [`nemesis`]: faults, each with a proof of its
//!   effect; [`recorder`]: records the messages between members

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::Signal;
use tempfile::TempDir;

pub mod access;
mod control;
pub(crate) mod docker;
mod former;
pub mod guard;
pub mod guest;
mod hang;
mod interrupt;
pub(crate) mod java;
mod launch;
mod log_mark;
pub mod mariadb;
pub(crate) mod nacos;
pub mod nemesis;
pub mod network;
pub mod options;
mod ports;
pub(crate) mod process;
pub(crate) mod procfs;
pub mod progress;
mod ready;
mod reconfigure;
pub mod recorder;
pub(crate) mod reference;
pub mod remote;
mod rnacos;
mod seat;
pub mod secrets;
pub mod spec;
mod tandem;
mod wait;

pub(crate) use hang::HangWatch;
pub use interrupt::interrupted;
pub use launch::{check_versions, launch, obtain};
pub(crate) use log_mark::LogMark;
pub use options::{LaunchOptions, Mode, Network, ReferenceChoice};
pub use progress::{Progress, Silent, stderr_progress};
pub use reference::cache_dir;
#[cfg(test)]
pub(crate) use remote::remote_node;
pub use spec::TargetSpec;

use crate::client::{Access, NacosClient};
use crate::cluster::guard::Guard;
use crate::cluster::network::Fabric;
use crate::cluster::recorder::Recorder;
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
    access: Arc<Access>,
    /// The database of the nodes, which ends after them.
    _database: Option<mariadb::MariaDb>,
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
    /// Protocol, namespace and credentials of its clients.
    pub access: Arc<Access>,
    /// Process id of the server, if it is a process of this machine.
    pub pid: Option<u32>,
    /// Folder of its logs, if the harness started it.
    pub logs: Option<PathBuf>,
}

impl Node {
    /// Creates a client of this node, without opening a connection.
    pub fn client(&self) -> NacosClient {
        NacosClient::with(&self.address, self.access.clone())
    }

    /// Whether the node serves clients that speak gRPC. Official servers do so from 2.0 on.
    pub fn serves_grpc(&self) -> bool {
        match self.kind {
            NodeKind::Tandem | NodeKind::Url => true,
            _ => !spec::is_first_generation(self.version.trim_start_matches('v')),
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
        format!("{}://{}{}", self.access.scheme(), self.address, self.context_path)
    }
}

/// Time limit until all threads of a process have stopped after SIGSTOP.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(1);

/// Error of every operation that needs control over a node.
const NOT_OURS: &str = "was not started by this harness, so it cannot be stopped, started or paused";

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
            protocol: self.access.api().protocol.name().to_owned(),
            authenticated: self.access.user().is_some(),
        }
    }

    /// Protocol, namespace and credentials of the cluster's clients.
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// A cluster of servers that the harness did not start. It neither starts, checks nor stops them.
    pub fn of_running(target: &str, nodes: Vec<Node>) -> anyhow::Result<Self> {
        Ok(Self {
            target: target.to_owned(),
            members: nodes.iter().map(|node| node.address.clone()).collect(),
            slots: nodes.iter().map(|_| Slot::Remote).collect(),
            access: nodes.first().map(|node| node.access.clone()).unwrap_or_default(),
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
            _database: None,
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

    /// Sorts the nodes by the order of these addresses.
    fn sort(&mut self, addresses: &[String]) {
        let mut rows: Vec<_> = self.nodes.drain(..).zip(self.slots.drain(..)).collect();
        rows.sort_by_key(|(node, _)| addresses.iter().position(|address| *address == node.address));
        (self.nodes, self.slots) = rows.into_iter().unzip();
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
