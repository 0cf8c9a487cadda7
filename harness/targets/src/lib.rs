//! Targets: the grammar of their names, and the launchers that start them.
//!
//! A [`Cluster`] owns everything that was started for it: processes, ports, directories, containers. It releases them
//! when it is shut down or dropped. If the harness is killed, its guard process does it.
//!
//! - [`spec`]: the grammar; `options`: launch options; [`launch()`]: starts a cluster from both
//! - `obtain`: finds, builds or downloads the servers; `launcher`: starts one node
//! - `remote`: clusters that run already; `access`: protocol and credentials; `inventory`: reads what a node holds;
//!   `guest`: removes the harness' data at a cluster that lives on; `users`: whether others use it; `secrets`, `kept_logs`: keep passwords out of command lines and logs
//! - `tandem`, `nacos`, `rnacos`: what a node is, one product each; `former` serves `tandem`, `reference` and `java` serve
//!   `nacos`
//! - `nacos2`: what the members of a mixed cluster of Nacos 2.x or 3.x share; `setup`: their time zones and their database
//! - `runtime`: where a node runs, implemented by `local`, `docker` and [`kubernetes`]
//! - `seat`, `ports`, `process`, `ready`, `wait`: shared by all launchers; `reconfigure`: changes to a node after its first
//!   start; `swap`: the steps of the guide that replace one; `dump`: an operator's data; `hang`: detects starts that never end; `log_mark`: reads the growth of a log
//! - `disclosure`: the storage and the changed settings of a node, for reports
//! - `ring`: the member that owns a service; `membership`: the members as a node sees them
//! - `guard`: releases everything when the harness itself is killed
//! - [`network`]: a network between the nodes that the harness can break; [`nemesis`]: faults, each with a proof of its
//!   effect; `recorder`: records the messages between members

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use tandem_results::named;
use tempfile::TempDir;

pub mod access;
mod control;
mod disclosure;
pub mod docker;
mod dump;
mod former;
pub mod guard;
pub mod guest;
mod hang;
pub mod inventory;
pub mod java;
mod kept_logs;
pub mod kubernetes;
mod launch;
mod launcher;
mod local;
mod log_mark;
pub mod mariadb;
pub mod membership;
pub mod nacos;
pub mod nacos2;
pub mod nemesis;
pub mod network;
mod obtain;
pub mod options;
pub mod ports;
pub mod process;
pub mod procfs;
pub(crate) mod progress;
mod ready;
mod reconfigure;
pub mod recorder;
pub mod reference;
pub mod remote;
pub mod ring;
mod rnacos;
mod runtime;
mod seat;
pub mod secrets;
pub mod setup;
pub mod spec;
mod swap;
mod tandem;
pub mod users;
mod wait;

pub use hang::HangWatch;
pub use launch::launch;
pub use log_mark::LogMark;
pub use obtain::{check_versions, missing_tools, obtain};
pub use options::{KEEP, LaunchOptions, Mode, Network, ReferenceChoice};
pub use progress::{Progress, Silent, Step};
pub use reference::cache_dir;
pub use remote::remote_node;
pub use runtime::Capability;
pub use spec::TargetSpec;
pub use tandem::server_program;
pub use wait::{DISTRO_LOADED, DISTRO_LOG};

use crate::guard::Guard;
use crate::network::Fabric;
use crate::recorder::Recorder;
use ports::Ports;
use process::Running;
use ready::Prober;
use runtime::{Remote, Runtime};
use tandem_client::{Access, NacosClient};
use tandem_results::{Target, TargetNode};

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

    /// Whether every node has the console of Nacos 3 at [`ports::CONSOLE_OFFSET`].
    pub has_consoles: bool,
    /// The recorder of messages between members, if requested.
    recorder: Option<Recorder>,
    /// The process, container or pod of each node, in the same order.
    runtimes: Vec<Box<dyn Runtime>>,
    /// The Kubernetes namespace of the nodes and the workers of a load.
    namespace: Option<kubernetes::Namespace>,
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
    database: Option<mariadb::MariaDb>,
    /// What all nodes share, if Tandem nodes can be members of this cluster of Nacos 2.x or 3.x.
    shared: Option<nacos2::Shared>,
    /// The stopped nodes that have given their seat to another one.
    retired: Vec<swap::Retired>,
    /// What the checks before replacements have said.
    findings: parking_lot::Mutex<swap::Findings>,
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
    /// Where it keeps configurations; empty if that is not known.
    pub storage: String,
    /// The settings that the harness gave it; `None` if the harness did not start it.
    pub settings: Option<Vec<String>>,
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

    /// Whether the node is known to offer no locks. A running server or a Tandem node says so itself.
    fn lacks_locks(&self) -> bool {
        ![NodeKind::Tandem, NodeKind::Url].contains(&self.kind) && !self.version.starts_with("3.")
    }

    /// Whether this is an official node of 2.0 to 2.2. Its gRPC clients must register persistent instances over HTTP.
    pub fn is_nacos_2_before_2_3(&self) -> bool {
        self.kind == NodeKind::Nacos && ["2.0.", "2.1.", "2.2."].iter().any(|it| self.version.starts_with(it))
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

impl Node {
    /// `http://host:port/nacos`, without a trailing slash.
    pub fn base_url(&self) -> String {
        format!("{}://{}{}", self.access.scheme(), self.address, self.context_path)
    }
}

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
            storage: it.storage.clone(),
            settings: it.settings.clone(),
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
            runtimes: nodes.iter().map(|_| Box::new(Remote) as _).collect(),
            namespace: None,
            access: nodes.first().map(|node| node.access.clone()).unwrap_or_default(),
            nodes,
            ready: Duration::ZERO,
            cpu_seconds: Vec::new(),
            has_consoles: false,
            recorder: None,
            prober: Prober::new()?,
            dir: None,
            _ports: None,
            guard: None,
            fabric: None,
            upgrade: None,
            database: None,
            shared: None,
            retired: Vec::new(),
            findings: parking_lot::Mutex::default(),
        })
    }

    /// The recorded messages between members.
    ///
    /// # Errors
    /// When the cluster was not launched with [`LaunchOptions::record`].
    pub fn recorder(&self) -> anyhow::Result<&Recorder> {
        self.recorder
            .as_ref()
            .with_context(|| format!("the traffic between the members of {} is not being recorded", self.target))
    }

    /// The network between the nodes, if the cluster has its own ([`Network::Own`]).
    pub fn fabric(&self) -> Option<&Fabric> {
        self.fabric.as_ref()
    }

    /// Takes over the process id of a node that has started or ended.
    fn update_pid(&mut self, i: usize) {
        let pid = self.runtimes.get(i).and_then(|it| it.pid());
        if let Some(node) = self.nodes.get_mut(i) {
            node.pid = pid;
        }
        if let Some(recorder) = &self.recorder {
            recorder.set_process(i, pid);
        }
    }

    /// Whether the nodes are pods that the harness started.
    pub fn is_on_kubernetes(&self) -> bool {
        self.namespace.is_some() && self.can(0, Capability::Control).is_ok()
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

    /// As [`Self::rss_bytes`], without the pages of files.
    pub fn anonymous_bytes(&self) -> Vec<u64> {
        self.of_processes(procfs::anonymous_bytes)
    }

    /// Processor seconds each node's process has used so far; 0 for a node that is stopped, empty when no node is a
    /// process of this machine.
    pub fn cpu_seconds(&self) -> Vec<f64> {
        self.of_processes(procfs::cpu_seconds)
    }

    /// As [`Self::rss_bytes`], the most since the start of each process.
    pub fn peak_rss_bytes(&self) -> Vec<u64> {
        self.of_processes(procfs::peak_rss_bytes)
    }

    /// Process id of the database server that was started for the nodes.
    pub fn database_pid(&self) -> Option<u32> {
        self.database.as_ref().map(mariadb::MariaDb::pid)
    }

    fn of_processes<T: Default>(&self, read: impl Fn(u32) -> Option<T>) -> Vec<T> {
        let is_elsewhere = self.is_on_kubernetes() || self.can(0, Capability::Control).is_err();
        if is_elsewhere && self.nodes.iter().all(|node| node.pid.is_none()) {
            return Vec::new();
        }
        self.nodes.iter().map(|node| node.pid.and_then(&read).unwrap_or_default()).collect()
    }

    /// Sorts the nodes by the order of these addresses.
    fn sort(&mut self, addresses: &[String]) {
        let mut rows: Vec<_> = self.nodes.drain(..).zip(self.runtimes.drain(..)).collect();
        rows.sort_by_key(|(node, _)| addresses.iter().position(|address| *address == node.address));
        (self.nodes, self.runtimes) = rows.into_iter().unzip();
    }

    // === faults ===

    fn runtime(&mut self, i: usize) -> anyhow::Result<&mut dyn Runtime> {
        match self.runtimes.get_mut(i) {
            Some(runtime) => Ok(runtime.as_mut()),
            None => bail!("{} has no node {i}", self.target),
        }
    }

    /// Takes the outcome of an operation on a node, and names the node in its error.
    fn changed(&mut self, i: usize, verb: &str, outcome: anyhow::Result<()>) -> anyhow::Result<()> {
        outcome.with_context(|| format!("cannot {verb} node {i} of {}", self.target))?;
        self.update_pid(i);
        Ok(())
    }

    /// Kills a node with SIGKILL; its data and address stay.
    pub async fn kill_node(&mut self, i: usize) -> anyhow::Result<()> {
        let outcome = self.runtime(i)?.kill().await;
        self.changed(i, "kill", outcome)
    }

    /// Stops a node with SIGTERM, and SIGKILL when it does not end; its data and address stay.
    pub async fn stop_node(&mut self, i: usize) -> anyhow::Result<()> {
        let outcome = self.runtime(i)?.stop().await;
        self.changed(i, "stop", outcome)
    }

    /// Starts a stopped or killed node with the same data and address. Returns at once: [`Self::wait_ready`] waits.
    pub async fn start_node(&mut self, i: usize) -> anyhow::Result<()> {
        let outcome = self.runtime(i)?.start().await;
        self.changed(i, "start", outcome)
    }

    /// Freezes a node (SIGSTOP): its sockets stay open and nothing answers.
    pub async fn pause(&mut self, i: usize) -> anyhow::Result<()> {
        let outcome = self.runtime(i)?.set_paused(true).await;
        self.changed(i, "pause", outcome)
    }

    /// Resumes a frozen node (SIGCONT).
    pub async fn resume(&mut self, i: usize) -> anyhow::Result<()> {
        let outcome = self.runtime(i)?.set_paused(false).await;
        self.changed(i, "resume", outcome)
    }

    // === shutdown ===

    /// The folder for the logs of this cluster, where `dir` has those of several.
    pub fn logs_below(&self, dir: &Path) -> PathBuf {
        dir.join(self.target.replace(['/', ':'], "_"))
    }

    /// Copies each node's configuration and logs to `dest/nodeN/`, and masks their secrets.
    pub async fn keep_logs(&self, dest: &Path) -> anyhow::Result<()> {
        for (i, (node, runtime)) in self.nodes.iter().zip(&self.runtimes).enumerate() {
            let kept = kept_logs::keep(runtime.as_ref(), &dest.join(format!("node{i}"))).await;
            kept.with_context(|| format!("cannot save the logs of {}", node.address))?;
        }
        for (number, swap::Retired { seat, runtime, .. }) in self.retired.iter().enumerate() {
            kept_logs::keep(runtime.as_ref(), &dest.join(format!("node{seat}-retired-{number}"))).await?;
        }
        Ok(())
    }

    /// Ends every node (SIGTERM, then SIGKILL) and removes the files of the cluster.
    pub async fn shutdown(mut self) -> anyhow::Result<()> {
        process::end_all(&mut self.running()).await;
        while let Some(runtime) = self.runtimes.pop() {
            runtime.remove().await?;
        }
        if let Some(namespace) = self.namespace.take() {
            namespace.remove().await?;
        }
        match self.dir.take() {
            Some(dir) => remove_dir(dir),
            None => Ok(()),
        }
    }

    fn running(&mut self) -> Vec<&mut Running> {
        self.runtimes.iter_mut().filter_map(|it| it.as_process()?.running.as_mut()).collect()
    }
}

impl Drop for Cluster {
    /// Like [`Cluster::shutdown`], but without a runtime. The guard removes containers and namespaces.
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
