//! The network between the nodes of a cluster. Each node has its own network namespace, the clients of the harness have
//! another one, and a switch in this process connects them. The rules of the switch cause the network faults.
//!
//! The network needs only TUN devices, no other program and no other kernel module. Namespaces have no names and
//! devices end with this process, so nothing is left behind even after a crash.
//!
//! - `rule`, `lines`: decide the fate of each packet, as pure functions
//! - `switch`: the thread that moves packets
//! - `namespace`, `netlink`: create and configure the endpoints
//! - `privilege`: checks whether this machine allows namespaces

mod lines;
mod namespace;
mod netlink;
mod privilege;
mod rule;
mod switch;

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use anyhow::{Context as _, bail, ensure};

pub(crate) use namespace::Namespace;
pub use namespace::{ClientSide, inside};
pub use privilege::check;
pub use privilege::{REQUIRE_VARIABLE, enter_user_namespace};
pub use rule::{Counts, Rule};

use lines::{Lines, Port, SecondHost};
use switch::Switch;

/// First two bytes of every address. The third byte identifies the network.
const NETWORK: [u8; 2] = [10, 77];

/// Last byte of the clients' address and of the first node's. All last bytes have two digits, so addresses sort like
/// numbers.
const CLIENTS: u8 = 10;
const FIRST_NODE: u8 = 11;

/// Last byte of the address of the clients on a host of their own.
const SECOND_HOST: u8 = 9;

/// Maximum number of nodes in a network, with the addresses that they have had.
const NODES_MAX: usize = 88;

/// An endpoint of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Endpoint {
    /// The harness' own sockets: simulated clients, readers, ready checks.
    Clients,
    /// The node at this position of the cluster.
    Node(usize),
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clients => f.write_str("clients"),
            Self::Node(node) => write!(f, "node {node}"),
        }
    }
}

impl Endpoint {
    fn port(self) -> Port {
        match self {
            Self::Clients => 0,
            Self::Node(node) => node + 1,
        }
    }

    fn at(port: Port) -> Self {
        port.checked_sub(1).map_or(Self::Clients, Self::Node)
    }
}

/// The network of a cluster. Dropping the value ends the network.
#[derive(Debug)]
pub struct Fabric {
    subnet: u8,
    second_host: Ipv4Addr,
    nodes: Vec<Arc<Namespace>>,
    switch: Switch,
}

impl Fabric {
    /// Creates namespaces for `nodes` nodes, and connects them with each other and with the namespace of the calling
    /// thread. Without rules, packets arrive at once. Random decisions of rules follow from `seed`. `mount` changes the
    /// mounts that a node sees.
    ///
    /// # Errors
    /// When called outside of [`inside`], or when the machine does not allow namespaces.
    pub(crate) fn new(
        nodes: usize,
        seed: u64,
        mount: impl Fn(usize) -> anyhow::Result<()> + Sync,
    ) -> anyhow::Result<Self> {
        if !namespace::is_apart() {
            bail!("a cluster with an isolated network can be started only from inside a namespace");
        }
        if nodes > NODES_MAX {
            bail!("an isolated network supports {NODES_MAX} nodes, but the target has {nodes}");
        }
        // One namespace may reach several clusters of this process, so each cluster has its own addresses.
        static SUBNET: AtomicU8 = AtomicU8::new(0);
        let subnet = SUBNET.fetch_add(1, Ordering::Relaxed);
        let addresses: Vec<Ipv4Addr> = (0..=nodes).map(|port| address(subnet, Endpoint::at(port))).collect();
        let second_host = Ipv4Addr::new(NETWORK[0], NETWORK[1], subnet, SECOND_HOST);
        let mut devices = Vec::with_capacity(addresses.len());
        let mut namespaces = Vec::with_capacity(nodes);
        for (port, &address) in addresses.iter().enumerate() {
            devices.push(match Endpoint::at(port) {
                Endpoint::Clients => namespace::open_device(&format!("tandem{subnet}"), &[address, second_host])?,
                Endpoint::Node(node) => {
                    let (namespace, device) = Namespace::with_device(address)?;
                    namespaces.push(Arc::new(namespace.with_mounts(|| mount(node))?));
                    device
                }
            });
        }
        let mut lines = Lines::new(addresses, seed);
        lines.second_host = Some(SecondHost { address: second_host, lost: None });
        Ok(Self { subnet, second_host, nodes: namespaces, switch: Switch::start(lines, devices)? })
    }

    /// A further address that clients can connect from.
    pub fn second_host(&self) -> Ipv4Addr {
        self.second_host
    }

    /// Drops all packets from and to [`Self::second_host`], or lets them pass again.
    pub(crate) fn cut_second_host(&self, is_cut: bool) {
        let second_host = SecondHost { address: self.second_host, lost: is_cut.then_some(0) };
        self.switch.with_lines(|lines, _| lines.second_host = Some(second_host));
    }

    /// The packets that this host has lost since it was cut off; `None` while it is not.
    pub(crate) fn lost_by_second_host(&self) -> Option<u64> {
        self.switch.with_lines(|lines, _| lines.second_host.as_ref()?.lost)
    }

    /// Gives a node an unused address. Only clients still reach it at the old one. Returns the old and the new address.
    pub(crate) fn change_address(&self, node: usize) -> anyhow::Result<[Ipv4Addr; 2]> {
        let unused = Endpoint::at(self.switch.with_lines(|lines, _| lines.addresses_given()));
        ensure!(unused.port() <= NODES_MAX, "an isolated network has only {NODES_MAX} addresses for nodes");
        let new = self.address(unused);
        let old = self.switch.with_lines(|lines, _| lines.change_address(Endpoint::Node(node).port(), new));
        let (old, namespace) = old.zip(self.namespace(node)).with_context(|| format!("there is no node {node}"))?;
        namespace.change_address(old, new)?;
        Ok([old, new])
    }

    /// The address with which an endpoint began.
    pub fn address(&self, of: Endpoint) -> Ipv4Addr {
        address(self.subnet, of)
    }

    /// Namespace of a node.
    pub(crate) fn namespace(&self, node: usize) -> Option<&Arc<Namespace>> {
        self.nodes.get(node)
    }

    /// All endpoints, the clients first.
    pub fn endpoints(&self) -> impl Iterator<Item = Endpoint> + use<> {
        (0..=self.nodes.len()).map(Endpoint::at)
    }

    /// Directions with a rule.
    pub fn disturbed(&self) -> Vec<(Endpoint, Endpoint)> {
        self.switch.with_lines(|lines, _| {
            let disturbed = lines.links().filter(|(_, _, rule, _)| !rule.is_clear());
            disturbed.map(|(from, to, ..)| (Endpoint::at(from), Endpoint::at(to))).collect()
        })
    }

    /// Sets the rule for packets from `from` to `to`. The opposite direction keeps its rule.
    pub fn set(&self, from: Endpoint, to: Endpoint, rule: Rule) {
        self.switch.with_lines(|lines, now| lines.set(now, from.port(), to.port(), rule));
    }

    /// Lets the next rule for packets from `from` to `to` apply only to those for a TCP port.
    pub fn narrow(&self, from: Endpoint, to: Endpoint, tcp_port: u16) {
        self.switch.with_lines(|lines, _| lines.narrow(from.port(), to.port(), tcp_port));
    }

    /// Resets all rules. Delayed packets arrive now, in order.
    pub(crate) fn heal(&self) {
        for (from, to) in self.disturbed() {
            self.set(from, to, Rule::default());
        }
    }

    /// Why the network has failed permanently, if it has. Later observations then say nothing about the nodes.
    pub fn failure(&self) -> Option<String> {
        self.switch.failure()
    }

    /// Bytes that the nodes have sent each other so far, with the headers of IP and TCP.
    pub fn bytes_between_nodes(&self) -> u64 {
        self.switch.with_lines(|lines, _| lines.bytes_between(Endpoint::Node(0).port()))
    }

    /// Packet counters by sender and receiver.
    pub fn counts(&self) -> BTreeMap<(Endpoint, Endpoint), Counts> {
        self.switch.with_lines(|lines, _| {
            lines.links().map(|(from, to, _, counts)| ((Endpoint::at(from), Endpoint::at(to)), counts)).collect()
        })
    }
}

fn address(subnet: u8, of: Endpoint) -> Ipv4Addr {
    let last = match of {
        Endpoint::Clients => CLIENTS,
        // `NODES_MAX` limits the value.
        Endpoint::Node(node) => FIRST_NODE.saturating_add(u8::try_from(node).unwrap_or(u8::MAX)),
    };
    Ipv4Addr::new(NETWORK[0], NETWORK[1], subnet, last)
}
