//! The clients of a scenario.

use anyhow::{Result, ensure};
use serde::Deserialize;

use super::{Seconds, Selector};

/// The clients of a scenario, as written in the file. Instance `i` belongs to service `i % services`. Without faults,
/// the node at place `i % nodes` of the sorted addresses is responsible for service `i`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct LoadSpec {
    /// Number of services.
    pub services: u32,
    /// Number of instances that stay to the end.
    pub instances: u32,
    /// Further registrations per second; the same number of instances leaves.
    pub rate: u32,
    /// How long those instances stay.
    pub lifetime: Seconds,
    /// One in this many leaving clients is killed without deregistering; 0 for none.
    pub dies: u32,
    /// Whether such a client leaves its gRPC connection open, like a frozen process.
    pub silent: bool,
    /// Registrations per second while the population grows.
    pub fill_rate: u32,
    /// Interval of heartbeats, if it is not the official 5 s. The instances tell the servers, and their timeouts of 15
    /// s and 30 s are scaled alike.
    pub beat: Option<Seconds>,
    /// Number of push subscribers; subscriber `i` subscribes to service `i % services`. Over gRPC every client subscribes,
    /// unless this is 0.
    pub subscribers: u32,
    /// Whether the official gRPC SDKs for Java, Go and Python subscribe too.
    pub official_subscribers: bool,
    /// How often per second all services of each node are read. A large population needs less than one, or the harness is
    /// busy with reading.
    pub sweeps: f64,
    /// Number of registers: persistent values that are set, removed and read. Half of them belong to instances and half
    /// to services.
    pub registers: u32,
    /// Processes per node that work on the registers, each one operation at a time.
    pub processes: u32,
    /// Operations of a process on a register before it takes the next one. A register that nobody overwrites any more
    /// shows the loss of its last write.
    pub turns: u32,
    /// Pause of a process between two operations.
    pub pause: Seconds,
    /// Publishes per second at each node, one at a time. Each creates a configuration.
    pub publishes: u32,
    /// Clients that know only some of the servers. By default, all clients know all servers.
    #[serde(rename = "group")]
    pub groups: Vec<Group>,
    /// Node that all clients connect to at first. They speak gRPC then, as clients from 2.0 on, and each also subscribes to
    /// the service of its instance.
    pub grpc_at: Option<Selector>,
    /// Nodes between which the latency of single changes is measured during the whole run. Changes are made at the
    /// first node, and the others are read.
    pub probe: Vec<Selector>,
}

/// A group of clients that know only some of the servers.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// Relative size of the group.
    pub share: u32,
    /// Servers that the clients know.
    pub servers: Vec<Selector>,
}

impl Default for LoadSpec {
    fn default() -> Self {
        Self {
            services: 6,
            instances: 60,
            rate: 4,
            lifetime: Seconds::new(8),
            dies: 0,
            silent: false,
            fill_rate: 60,
            beat: None,
            subscribers: 3,
            official_subscribers: false,
            sweeps: 5.0,
            registers: 0,
            processes: 1,
            turns: 1,
            pause: Seconds::new(0),
            publishes: 0,
            groups: Vec::new(),
            grpc_at: None,
            probe: Vec::new(),
        }
    }
}

impl LoadSpec {
    /// All selectors of nodes in the load.
    pub(super) fn selectors(&self) -> impl Iterator<Item = &Selector> {
        self.groups.iter().flat_map(|group| &group.servers).chain(&self.probe).chain(&self.grpc_at)
    }

    pub(super) fn check(&self) -> Result<()> {
        ensure!((1..=1000).contains(&self.services), "`services` must be from 1 to 1000");
        ensure!(self.instances <= 100_000, "`instances` must be at most 100000");
        ensure!(
            self.rate <= 10_000 && (1..=10_000).contains(&self.fill_rate),
            "`rate` must be at most 10000, and `fill-rate` must be from 1 to 10000"
        );
        ensure!((0.1..=50.0).contains(&self.sweeps), "`sweeps` must be from 0.1 to 50");
        ensure!(self.subscribers <= 1000, "`subscribers` must be at most 1000");
        ensure!(self.registers <= 1000, "`registers` must be at most 1000");
        ensure!(self.publishes <= 1000, "`publishes` must be at most 1000");
        ensure!((1..=100).contains(&self.processes), "`processes` must be from 1 to 100");
        ensure!((1..=10_000).contains(&self.turns), "`turns` must be from 1 to 10000");
        ensure!(self.beat.is_none_or(|it| it >= Seconds::new(1)), "`beat` must be at least 1 s");
        ensure!(
            self.groups.iter().all(|it| it.share > 0 && !it.servers.is_empty()),
            "every group needs a `share` above 0 and at least one entry in `servers`"
        );
        ensure!(
            self.grpc_at.is_none() || self.rate == 0 && self.groups.is_empty(),
            "with `grpc-at`, clients never leave and know all servers, so set `rate` to 0 and remove the groups"
        );
        ensure!(!self.silent || self.dies > 0, "`silent` applies to clients that die, so `dies` must be above 0");
        ensure!(self.probe.len() != 1, "`probe` must specify at least two nodes");
        let fixed = |it: &Selector| {
            !matches!(it, Selector::Leader | Selector::Follower | Selector::Followers | Selector::Others)
        };
        ensure!(
            self.selectors().all(fixed),
            "clients are assigned to nodes before the first step, so their nodes cannot be selected by a role that \
             changes, such as leader or follower"
        );
        Ok(())
    }
}
