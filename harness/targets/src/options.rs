//! Launch options: everything about a launch that the target's name does not contain.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::access::{AccessOptions, OPERATORS_LOG_IN};
use super::dump::Dump;
use super::kubernetes::Kubernetes;
use super::mariadb::PLATFORM;
use super::progress::{Progress, Silent};
use super::reference::FIRST_VERSION;
use super::setup::Setup;
use super::spec::{Kind, TargetSpec};
use crate::nemesis::Clocks;
use crate::network::ClientSide;

/// Default time limit for a start. The slowest observed start took 110 s, on a machine with load 40
/// (`compat/spec/reference-targets.md` §6).
pub const READY_TIMEOUT: Duration = Duration::from_secs(180);

/// How long the servers keep an instance of the harness without heartbeats. The value exceeds the duration of every
/// profile, so that nothing expires during a measurement. Instances that a killed run leaves on an external server
/// expire the same day.
pub const KEEP: Duration = Duration::from_secs(6 * 3600);

/// The property with the delay of a push, in ms, from Nacos 2.0 on.
pub const PUSH_DELAY: &str = "nacos.naming.push.pushTaskDelay";

/// The property with the version of Nacos that a Tandem node stands in for. Real Nacos ignores it.
pub const COMPAT: &str = "tandem.compat";

/// The delays of real Nacos, in ms, that a tuned target sets to 0: replication in 1.x, replication and push from 2.0 on.
/// Its task queues are still polled every 100 ms.
const DELAYS: [&str; 3] =
    ["nacos.naming.distro.taskDispatchPeriod", "nacos.core.protocol.distro.data.sync.delayMs", PUSH_DELAY];

/// Mode of a node that is the only one of its cluster; several nodes are always a cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// `nacos.standalone=true`.
    #[default]
    Standalone,
    /// A cluster of one.
    Cluster,
}

/// The source of real Nacos for `nacos` nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReferenceChoice {
    /// `--nacos-home` when given, else the official image if an engine can run it, else Maven.
    #[default]
    Auto,
    /// The official image only.
    Docker,
    /// The Maven artifacts only.
    Maven,
}

/// How the nodes of a cluster reach each other.
#[derive(Debug, Clone, Default)]
pub enum Network {
    /// All on this machine's loopback, each with a port of its own.
    #[default]
    Loopback,
    /// Each in its own namespaces, with its own address and a data folder on its own file system, which faults can
    /// affect. Works only [inside](crate::network::inside) a namespace, and only for processes.
    Own {
        /// The side of the network on which the harness runs.
        side: ClientSide,
        /// Seed of random decisions in network rules.
        seed: u64,
        /// Whether their clocks can jump.
        clocks: Clocks,
    },
}

impl Network {
    /// Does work that needs the network of this machine, such as a download.
    pub async fn outside<T: Send + 'static>(
        &self,
        work: impl Future<Output = anyhow::Result<T>> + Send + 'static,
    ) -> anyhow::Result<T> {
        match self {
            Self::Loopback => work.await,
            Self::Own { side, .. } => side.outside(work).await,
        }
    }
}

/// Options for the launch of a target.
#[derive(Clone)]
pub struct LaunchOptions {
    /// Parent of the run's directory; by default the system's directory for temporary files.
    pub work_dir: Option<PathBuf>,
    /// Mode of one-node targets.
    pub single_mode: Mode,
    /// Java heap of each node, MiB; by default that of the official start script, if the machine has room for it.
    pub heap_mb: Option<u32>,
    /// Whether Java uses its first compiler alone (`-XX:TieredStopAtLevel=1`). Real Nacos then starts with less than half
    /// the processor time and answers the same, but serves more slowly. For runs that measure no speed; containers
    /// ignore it.
    pub quick_java: bool,
    /// An unpacked official distribution to launch `nacos` nodes from.
    pub nacos_home: Option<PathBuf>,
    /// Where real Nacos comes from when `nacos_home` is not given.
    pub reference: ReferenceChoice,
    /// Added to `application.properties` of every node.
    pub properties: BTreeMap<String, String>,
    /// Added to `application.properties` of the node with this index, after [`Self::properties`].
    pub node_properties: BTreeMap<usize, BTreeMap<String, String>>,
    /// How long instances stay without heartbeats at servers that ignore the timeouts in the metadata of instances. The
    /// default is the server's own timeout.
    pub keep_instances: Option<Duration>,
    /// Where the nodes' logs go when the launch fails; nowhere by default. If the folder has the logs of another failure,
    /// they go to a folder in it with the name of the target.
    pub keep_logs: Option<PathBuf>,
    /// Receives progress messages.
    pub progress: Arc<dyn Progress>,
    /// How long the cluster may take until it is usable.
    pub ready_timeout: Duration,
    /// HTTP ports to choose from; by default all between 11000 and the ephemeral range.
    pub ports: Option<RangeInclusive<u16>>,
    /// Whether messages between members are recorded. Each member then listens on another address, behind a proxy of
    /// the harness. Not available for containers.
    pub record: bool,
    /// How the nodes reach each other.
    pub network: Network,
    /// The `tandem` executable for the guard process; by default the running program, or the one next to a test
    /// program.
    pub guard_program: Option<PathBuf>,
    /// Whether each cluster keeps its configurations in a MariaDB of its own.
    pub with_mariadb: bool,
    /// The set-up of that database, if one was asked for or the harness has started a database.
    pub setup: Option<Setup>,
    /// The dump with which that database begins.
    pub dump: Option<Dump>,
    /// Further parameters of its JDBC URL. They replace the usual ones of the same name.
    pub url_parameters: String,
    /// Whether processes of Nacos 3, and those that stand in for it, open the port of their console.
    pub with_console: bool,
    /// Protocol, namespace and credentials of the clients.
    pub access: AccessOptions,
    /// The Kubernetes cluster in which nodes run; by default they run on this machine.
    pub kubernetes: Option<Kubernetes>,
}

impl Default for LaunchOptions {
    fn default() -> Self {
        Self {
            work_dir: None,
            single_mode: Mode::default(),
            heap_mb: None,
            quick_java: false,
            nacos_home: None,
            reference: ReferenceChoice::default(),
            properties: BTreeMap::new(),
            node_properties: BTreeMap::new(),
            keep_instances: None,
            keep_logs: None,
            progress: Arc::new(Silent),
            ready_timeout: READY_TIMEOUT,
            ports: None,
            record: false,
            network: Network::default(),
            guard_program: None,
            with_mariadb: false,
            setup: None,
            dump: None,
            url_parameters: String::new(),
            with_console: false,
            access: AccessOptions::default(),
            kubernetes: None,
        }
    }
}

impl LaunchOptions {
    /// These options with what the suffixes of a target and the set-up say. Properties that are set stay.
    pub(super) fn for_target(&self, target: &TargetSpec) -> Self {
        let mut options = self.clone();
        if target.has_logins {
            options.authenticate();
        }
        if target.has_database {
            options.setup.get_or_insert_default();
        }
        options.with_mariadb |= options.setup.is_some() && !self.properties.contains_key(PLATFORM);
        options.access.protocol = target.protocol.unwrap_or(self.access.protocol);
        for delay in DELAYS.into_iter().filter(|_| target.is_tuned) {
            options.properties.entry(delay.to_owned()).or_insert_with(|| "0".to_owned());
        }
        options
    }

    /// Has Tandem nodes respond as this version of Nacos, unless a property names another one.
    pub fn stand_in_for(&mut self, version: &str) {
        self.properties.entry(COMPAT.to_owned()).or_insert_with(|| version.to_owned());
    }

    /// Has Tandem nodes respond as the real Nacos that they are compared with: 1.4 if any target has 1.x, else the first.
    pub fn stand_in_beside(&mut self, targets: &[TargetSpec]) {
        let kinds = || targets.iter().flat_map(TargetSpec::node_kinds);
        let first = kinds().find_map(|kind| if let Kind::Nacos(version) = kind { version.as_deref() } else { None });
        if let Some(version) = kinds().any(Kind::is_nacos_1).then_some(FIRST_VERSION).or(first) {
            self.stand_in_for(version);
        }
    }

    /// Lets operators in without a login at nodes that stand in for Nacos 3, as at the reference.
    pub fn open_to_operators(&mut self) {
        self.beside_nacos_3(OPERATORS_LOG_IN, false);
    }

    /// Has such nodes serve all of `/v1`, by which the harness compares their replicas.
    pub fn keep_old_apis(&mut self) {
        let keys = ["nacos.core.api.compatibility.admin.enabled", "nacos.core.api.compatibility.console.enabled"];
        self.beside_nacos_3(keys, true);
    }

    fn beside_nacos_3(&mut self, keys: [&str; 2], value: bool) {
        if self.properties.get(COMPAT).is_some_and(|version| version.starts_with("3.")) {
            for key in keys {
                self.properties.entry(key.to_owned()).or_insert_with(|| value.to_string());
            }
        }
    }

    /// The additional properties of a node. Later ones take precedence.
    pub(crate) fn properties_of(&self, node: usize) -> impl Iterator<Item = (&String, &String)> {
        self.properties.iter().chain(self.node_properties.get(&node).into_iter().flatten())
    }
}

impl std::fmt::Debug for LaunchOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LaunchOptions")
            .field("work_dir", &self.work_dir)
            .field("single_mode", &self.single_mode)
            .field("heap_mb", &self.heap_mb)
            .field("quick_java", &self.quick_java)
            .field("nacos_home", &self.nacos_home)
            .field("reference", &self.reference)
            .field("properties", &self.properties)
            .field("node_properties", &self.node_properties)
            .field("keep_instances", &self.keep_instances)
            .field("keep_logs", &self.keep_logs)
            .field("ready_timeout", &self.ready_timeout)
            .field("ports", &self.ports)
            .field("record", &self.record)
            .field("network", &self.network)
            .field("guard_program", &self.guard_program)
            .field("setup", &self.setup)
            .field("dump", &self.dump)
            .field("kubernetes", &self.kubernetes)
            .finish_non_exhaustive()
    }
}
