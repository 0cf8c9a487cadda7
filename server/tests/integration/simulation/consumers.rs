//! A slow subscriber of the connected clients' services at every node, and an operator who takes instances offline.
//!
//! A subscriber reads a list only after the node has announced a change, and at most every [`READ_MS`]. Raft is simulated
//! apart, so an operator's change reaches all running nodes at once, and the others at their start.
//! - An instance that is offline is in no list, wherever its client moves.
//! - A subscriber without a pending change has the list of its node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tandem_common::simulation::elapsed_ms;
use tandem_naming::changes::{Change, Changes};
use tandem_naming::model::{DEFAULT_CLUSTER, InstanceKey, Override, ServiceId};
use tandem_naming::read::service_info::InfoQuery;
use tandem_server::node::Node;

use super::checks::CLIENT_IP;
use super::connection_checks::{port, service_of};
use super::network::Host;

/// Least time between two reads of a subscriber, ms.
const READ_MS: u64 = 2_000;
/// Time between two changes of the operator, ms.
const OPERATE_MS: u64 = 7_000;

/// Port, health and version of each instance.
type List = BTreeSet<(i32, bool, Option<String>)>;

/// The subscriber of one service at one node.
struct Subscriber {
    id: ServiceId,
    is_due: Arc<AtomicBool>,
    _changes: Changes,
    list: List,
    read_ms: u64,
}

/// The subscribers of all nodes, and what the operator has done.
#[derive(Default)]
pub(super) struct Consumers {
    /// Number of connected clients.
    clients: usize,
    subscribers: Mutex<BTreeMap<usize, Vec<Subscriber>>>,
    /// The connected clients that are offline.
    offline: Mutex<BTreeSet<usize>>,
    changes: Mutex<u64>,
}

impl Consumers {
    pub(super) fn new(clients: usize) -> Self {
        Consumers { clients, ..Consumers::default() }
    }

    /// Gives a starting node the operator's changes, and its subscribers.
    pub(super) fn start(&self, at: usize, host: &Host) {
        self.offline.lock().iter().for_each(|client| set_offline(host, *client, true));
        let ids: BTreeSet<_> = (0..self.clients).map(service_of).collect();
        self.subscribers.lock().insert(at, ids.into_iter().map(|id| Subscriber::new(&host.node, id)).collect());
    }

    /// Lets the operator and the subscribers do what is due, and checks the lists.
    pub(super) fn pass(&self, hosts: &[(usize, Host)]) -> Result<(), String> {
        let (mut changes, mut offline) = (self.changes.lock(), self.offline.lock());
        if self.clients > 0 && elapsed_ms() >= (*changes + 1) * OPERATE_MS {
            *changes += 1;
            let client = *changes as usize % self.clients;
            let is_offline = !offline.remove(&client) && offline.insert(client);
            hosts.iter().for_each(|(_, host)| set_offline(host, client, is_offline));
        }
        for (at, host) in hosts {
            for subscriber in self.subscribers.lock().get_mut(at).unwrap() {
                subscriber.look(&host.node, &offline).map_err(|what| format!("node {at} {what}"))?;
            }
        }
        Ok(())
    }
}

impl Subscriber {
    fn new(node: &Node, id: ServiceId) -> Self {
        let is_due = Arc::new(AtomicBool::new(false));
        let (own, flag) = (id.clone(), Arc::clone(&is_due));
        let _changes = node.registry.subscribe_to(move |id, change| {
            // As for pushes, the removal of an empty service does not count.
            flag.fetch_or(*id == own && change != Change { removed: true, ..Change::default() }, Ordering::Relaxed);
            false
        });
        Subscriber { id, is_due, _changes, list: List::new(), read_ms: 0 }
    }

    fn look(&mut self, node: &Node, offline: &BTreeSet<usize>) -> Result<(), String> {
        let list = served(node, &self.id);
        if let Some(client) = offline.iter().find(|client| list.iter().any(|it| it.0 == port(**client))) {
            return Err(format!("lists connected client {client}, which is offline"));
        }
        if self.read_ms + READ_MS <= elapsed_ms() && self.is_due.swap(false, Ordering::Relaxed) {
            (self.list, self.read_ms) = (list, elapsed_ms());
        } else if !self.is_due.load(Ordering::Relaxed) && self.list != list {
            return Err(format!("leaves a subscriber with {:?} instead of {list:?}", self.list));
        }
        Ok(())
    }
}

fn set_offline(host: &Host, client: usize, is_offline: bool) {
    let address = InstanceKey { ip: CLIENT_IP.into(), port: port(client), cluster: DEFAULT_CLUSTER.into() };
    let changes = Override { enabled: !is_offline, ..Override::default() };
    host.process.within(|| host.node.registry.set_override(&service_of(client), &address, Some(changes)));
}

fn served(node: &Node, id: &ServiceId) -> List {
    let (instances, _) =
        node.naming.read().served(id, &InfoQuery { clusters: "", healthy_only: false, cache_millis: 0 });
    instances.iter().map(|it| (it.port, it.healthy, it.meta("v").map(str::to_owned))).collect()
}
