//! Faults of a running cluster, and the proof that each had an effect: processes, network, disks, clocks, members, database.
//!
//! [`capability`] checks whether a cluster supports an action, [`apply`] performs it, and [`proof`] checks its effect
//! afterwards. Without a proof, observations during the fault mean nothing.
//!
//! - `process`, `links`, `address`, `disk`, `clock`, `members`, `database`, `upgrade`: one kind of action each

mod address;
mod clock;
mod database;
mod disk;
mod links;
mod members;
mod process;
mod upgrade;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use rustix::process::Signal;

pub use clock::{Clocks, find_library};
pub use clock::{variables as clock_variables, write as set_clock};
pub use database::Rows;
pub use disk::mount as mount_data;
pub use links::between as directions;

use crate::Cluster;
use crate::network::{Endpoint, Rule};
use crate::runtime::Identity;

/// An action on a cluster. Nodes are identified by their index in the cluster.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Sends SIGKILL.
    Kill {
        /// Nodes to kill.
        nodes: Vec<usize>,
    },
    /// Sends SIGTERM, and SIGKILL to processes that do not exit.
    Stop {
        /// Nodes to stop.
        nodes: Vec<usize>,
    },
    /// Starts killed or stopped nodes. Does not wait until they are usable.
    Start {
        /// Nodes to start.
        nodes: Vec<usize>,
    },
    /// Sends SIGTERM to nodes of a former commit, and starts the program of this tree on their data. Needs
    /// `Cluster::prepare_upgrade`. Does not wait until the nodes are usable.
    Upgrade {
        /// Nodes to upgrade.
        nodes: Vec<usize>,
    },
    /// Sends SIGSTOP. Sockets stay open, but the node does not answer.
    Pause {
        /// Nodes to pause.
        nodes: Vec<usize>,
    },
    /// Sends SIGCONT.
    Resume {
        /// Nodes to resume.
        nodes: Vec<usize>,
    },
    /// Empties the data folders of stopped nodes. Each node restarts like a new node with the old address.
    Wipe {
        /// Nodes to wipe.
        nodes: Vec<usize>,
    },
    /// Cuts every link between endpoints of different groups. An endpoint without a group reaches all others. Clients
    /// therefore reach all nodes, unless they are in a group.
    Partition {
        /// Endpoints that stay connected with each other.
        groups: Vec<Vec<Endpoint>>,
        /// Cuts only the directions from an earlier group to a later one.
        one_way: bool,
    },
    /// Changes the rule for packets between endpoints, for example to add delay, loss, a slow link or a black hole.
    Links {
        /// Senders.
        from: Vec<Endpoint>,
        /// Receivers. An endpoint has no link to itself.
        to: Vec<Endpoint>,
        /// The new rule.
        rule: Rule,
    },
    /// Clears the rules of all links.
    HealNetwork,
    /// Drops all packets of the clients at [`Fabric::second_host`](crate::network::Fabric::second_host), or lets them pass again.
    SecondHost {
        /// Whether they are dropped.
        is_cut: bool,
    },
    /// Gives stopped nodes another address, also in all member lists. Only clients still reach them at the old one.
    ChangeAddress {
        /// Nodes that get one.
        nodes: Vec<usize>,
    },
    /// Sends SIGSTOP to the database server.
    PauseDatabase,
    /// Sends it SIGCONT.
    ResumeDatabase,
    /// Writes a dump of the database.
    DumpDatabase,
    /// Loads the last dump, while the nodes run.
    RestoreDatabase,
    /// Fills the data folder.
    DiskFull {
        /// Nodes with a full folder.
        nodes: Vec<usize>,
    },
    /// Makes the data folder read-only: opening a file for writing fails. Files that are already open stay writable,
    /// which is how the kernel works. For a disk that is read-only from the start, kill the node before and start it
    /// afterwards.
    DiskReadOnly {
        /// Nodes with a read-only folder.
        nodes: Vec<usize>,
    },
    /// Makes the data folder writable again, with free space.
    DiskHeal {
        /// Nodes to heal.
        nodes: Vec<usize>,
    },
    /// Sets the wall clock to the given offset from this machine's clock; 0 corrects it. The monotonic clock is not
    /// affected.
    ClockJump {
        /// Nodes with a changed clock.
        nodes: Vec<usize>,
        /// Offset in milliseconds; negative values set the clock back.
        by_ms: i64,
    },
    /// Removes a member from the `cluster.conf` of every node.
    RemoveMember {
        /// Node to remove.
        member: usize,
    },
    /// Adds a removed member again.
    AddMember {
        /// Node to add.
        member: usize,
    },
    /// Makes this node the leader of the Raft group of persistent naming data.
    TransferLeader {
        /// New leader.
        to: usize,
    },
    /// Makes nodes take a snapshot of the persistent naming data. From the second snapshot on, the log of a node no
    /// longer has its first entries.
    Snapshot {
        /// Nodes that take a snapshot.
        nodes: Vec<usize>,
    },
}

impl Action {
    /// Whether the action needs a cluster with [a network of its own](crate::Network::Own).
    pub(crate) fn needs_own_network(&self) -> bool {
        match self {
            Self::Partition { .. } | Self::Links { .. } | Self::HealNetwork | Self::Wipe { .. } => true,
            Self::DiskFull { .. } | Self::DiskReadOnly { .. } | Self::DiskHeal { .. } => true,
            Self::SecondHost { .. } | Self::ChangeAddress { .. } => true,
            other => other.needs_settable_clock(),
        }
    }

    /// Whether the action needs nodes that were launched with [`Clocks::Settable`].
    pub(crate) fn needs_settable_clock(&self) -> bool {
        matches!(self, Self::ClockJump { .. })
    }
}

/// A performed action.
#[derive(Debug, Clone)]
pub struct Applied {
    /// The action.
    pub action: Action,
    /// Time at which the action took effect.
    pub at: Instant,
    /// The state before the action, for the proof.
    before: Before,
}

/// State before an action, for comparison in the proof.
#[derive(Debug, Clone, Default)]
struct Before {
    /// Process of each node.
    pids: Vec<Option<Identity>>,
    /// Program of each node.
    programs: Vec<Option<PathBuf>>,
    /// Packet counters of all directions that the action affects.
    links: links::Tally,
    /// Number of removed files.
    removed: usize,
    /// Leader of the persistent naming data, as `ip:port` of its Raft port.
    leader: Option<String>,
    /// Address of each node.
    addresses: Vec<String>,
    /// The configurations in a dump.
    rows: Rows,
}

/// Evidence for the effect of an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    /// Whether the action had an effect.
    pub bit: bool,
    /// The evidence, in words with counts.
    pub what: String,
}

impl Proof {
    fn new(bit: bool, what: impl Into<String>) -> Self {
        Self { bit, what: what.into() }
    }
}

/// Checks whether a cluster supports an action.
///
/// # Errors
/// A sentence with the reason, and with the requirements.
pub fn capability(action: &Action, cluster: &Cluster) -> Result<(), String> {
    for node in nodes_of(action) {
        if cluster.nodes.get(node).is_none() {
            return Err(format!("{} has no node {node}", cluster.target));
        }
    }
    match action {
        _ if action.needs_own_network() && cluster.is_on_kubernetes() => {
            Err("on Kubernetes, the harness cannot inject network, disk or clock faults".to_owned())
        }
        Action::Kill { .. }
        | Action::Stop { .. }
        | Action::Start { .. }
        | Action::Upgrade { .. }
        | Action::Pause { .. }
        | Action::Resume { .. } => process::capability(cluster, &nodes_of(action)),
        Action::ClockJump { nodes, .. } => clock::capability(cluster, nodes),
        Action::RemoveMember { .. } | Action::AddMember { .. } => members::capability(cluster),
        Action::TransferLeader { to } => members::command_capability(cluster, *to),
        Action::Snapshot { nodes } => nodes.iter().try_for_each(|it| members::command_capability(cluster, *it)),
        Action::PauseDatabase | Action::ResumeDatabase | Action::DumpDatabase | Action::RestoreDatabase => {
            database::of(cluster).map(drop)
        }
        _ => needs_own_network(cluster),
    }
}

/// Performs an action. Returns as soon as the action takes effect, without waiting for its consequences.
///
/// # Errors
/// When the cluster does not support the action ([`capability`]), or when the action fails half-way.
pub async fn apply(cluster: &mut Cluster, action: &Action) -> anyhow::Result<Applied> {
    capability(action, cluster).map_err(|why| anyhow!(why))?;
    let mut before = Before { pids: process::identities(cluster), ..Before::default() };
    match action {
        Action::Kill { nodes }
        | Action::Stop { nodes }
        | Action::Start { nodes }
        | Action::Pause { nodes }
        | Action::Resume { nodes } => process::control(cluster, nodes, action).await?,
        Action::Upgrade { nodes } => {
            before.programs = upgrade::programs(cluster);
            for node in nodes {
                cluster.upgrade_node(*node).await?;
            }
        }
        Action::Wipe { nodes } => before.removed = disk::wipe(cluster, nodes)?,
        Action::Partition { groups, one_way } => {
            let directions = links::between(groups, *one_way);
            before.links = links::set(cluster, directions, &Rule::cut())?;
        }
        Action::Links { from, to, rule } => {
            before.links = links::set(cluster, links::from_to(from, to), rule)?;
        }
        Action::HealNetwork => before.links = links::heal(cluster)?,
        Action::SecondHost { is_cut } => own_network(cluster)?.cut_second_host(*is_cut),
        Action::ChangeAddress { nodes } => {
            before.addresses = cluster.nodes.iter().map(|node| node.address.clone()).collect();
            for node in nodes {
                address::change(cluster, *node).await?;
            }
        }
        Action::PauseDatabase => database::signal(cluster, Signal::STOP),
        Action::ResumeDatabase => database::signal(cluster, Signal::CONT),
        Action::DumpDatabase => before.rows = database::dump(cluster).await?,
        Action::RestoreDatabase => database::restore(cluster).await?,
        Action::DiskFull { nodes } => disk::each(cluster, nodes, disk::fill)?,
        Action::DiskReadOnly { nodes } => disk::each(cluster, nodes, disk::make_read_only)?,
        Action::DiskHeal { nodes } => disk::each(cluster, nodes, disk::heal)?,
        Action::ClockJump { nodes, by_ms } => clock::set(cluster, nodes, *by_ms)?,
        Action::RemoveMember { member } => members::remove(cluster, *member).await?,
        Action::AddMember { member } => members::add(cluster, *member).await?,
        Action::TransferLeader { to } => {
            before.leader = members::leader(cluster, *to).await;
            members::transfer_leader(cluster, *to).await?;
        }
        Action::Snapshot { nodes } => {
            for node in nodes {
                members::command(cluster, *node, members::SNAPSHOT).await?;
            }
        }
    }
    Ok(Applied { action: action.clone(), at: Instant::now(), before })
}

/// Checks whether the action has had an effect. Call this function before the fault is healed, but after some load has
/// met the fault.
pub async fn proof(cluster: &Cluster, applied: &Applied) -> Proof {
    let before = &applied.before;
    match &applied.action {
        Action::Kill { nodes } | Action::Stop { nodes } => process::are_gone(cluster, nodes, &before.pids).await,
        Action::Start { nodes } => process::are_new(cluster, nodes, &before.pids),
        Action::Upgrade { nodes } => upgrade::are_upgraded(cluster, nodes, &before.programs),
        Action::Pause { nodes } => process::are_frozen(cluster, nodes, true).await,
        Action::Resume { nodes } => process::are_frozen(cluster, nodes, false).await,
        Action::Wipe { nodes } => disk::are_empty(cluster, nodes, before.removed),
        Action::Partition { .. } => links::disturbed(cluster, &before.links),
        Action::Links { rule, .. } if !rule.is_clear() => links::disturbed(cluster, &before.links),
        Action::Links { .. } | Action::HealNetwork => links::passing(cluster, &before.links),
        Action::SecondHost { is_cut } => links::second_host_is_cut(cluster, *is_cut),
        Action::ChangeAddress { nodes } => address::are_new(cluster, nodes, &before.addresses),
        Action::PauseDatabase => database::is_frozen(cluster, true),
        Action::ResumeDatabase => database::is_frozen(cluster, false),
        Action::DumpDatabase => database::has_changed(cluster, &before.rows).await,
        // The client fails at the first statement that does.
        Action::RestoreDatabase => Proof::new(true, "the dump was loaded"),
        Action::DiskFull { nodes } => disk::refuses(cluster, nodes, disk::FULL),
        Action::DiskReadOnly { nodes } => disk::refuses(cluster, nodes, disk::READ_ONLY),
        Action::DiskHeal { nodes } => disk::accepts(cluster, nodes),
        Action::ClockJump { nodes, by_ms } => clock::tell(cluster, nodes, *by_ms).await,
        Action::RemoveMember { member } => members::know(cluster, *member, false).await,
        Action::AddMember { member } => members::know(cluster, *member, true).await,
        Action::TransferLeader { to } => members::leads(cluster, *to, before.leader.as_deref()).await,
        // The command succeeds only after the snapshot was taken.
        Action::Snapshot { nodes } => Proof::new(true, format!("taken on {}", list(nodes))),
    }
}

/// Repeats [`proof`] until there is an effect or the limit has passed. Returns the last result.
pub async fn proof_within(cluster: &Cluster, applied: &Applied, limit: Duration) -> Proof {
    let deadline = Instant::now() + limit;
    loop {
        let proof = proof(cluster, applied).await;
        if proof.bit || Instant::now() > deadline {
            return proof;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Nodes in the parameters of an action.
fn nodes_of(action: &Action) -> Vec<usize> {
    let of_endpoints = |all: &mut dyn Iterator<Item = &Endpoint>| {
        all.filter_map(|endpoint| match endpoint {
            Endpoint::Node(node) => Some(*node),
            Endpoint::Clients => None,
        })
        .collect()
    };
    match action {
        Action::Kill { nodes }
        | Action::Stop { nodes }
        | Action::Start { nodes }
        | Action::Pause { nodes }
        | Action::Resume { nodes }
        | Action::Upgrade { nodes }
        | Action::Wipe { nodes }
        | Action::ChangeAddress { nodes }
        | Action::DiskFull { nodes }
        | Action::DiskReadOnly { nodes }
        | Action::DiskHeal { nodes }
        | Action::Snapshot { nodes }
        | Action::ClockJump { nodes, .. } => nodes.clone(),
        Action::Partition { groups, .. } => of_endpoints(&mut groups.iter().flatten()),
        Action::Links { from, to, .. } => of_endpoints(&mut from.iter().chain(to)),
        Action::HealNetwork
        | Action::SecondHost { .. }
        | Action::PauseDatabase
        | Action::ResumeDatabase
        | Action::DumpDatabase
        | Action::RestoreDatabase => Vec::new(),
        Action::RemoveMember { member: node }
        | Action::AddMember { member: node }
        | Action::TransferLeader { to: node } => {
            vec![*node]
        }
    }
}

fn needs_own_network(cluster: &Cluster) -> Result<(), String> {
    match cluster.fabric() {
        Some(_) => Ok(()),
        None => Err(format!(
            "{} was not started in an isolated network, which needs local processes and support for network namespaces",
            cluster.target
        )),
    }
}

fn own_network(cluster: &Cluster) -> anyhow::Result<&crate::network::Fabric> {
    match cluster.fabric() {
        Some(fabric) => Ok(fabric),
        None => bail!("{} has no isolated network", cluster.target),
    }
}

/// Nodes for sentences, e.g. `node 0`, `nodes 0 and 2`.
fn list(nodes: &[usize]) -> String {
    let words: Vec<String> = nodes.iter().map(usize::to_string).collect();
    match words.as_slice() {
        [] => "none".to_owned(),
        [one] => format!("node {one}"),
        [rest @ .., last] => format!("nodes {} and {last}", rest.join(", ")),
    }
}
