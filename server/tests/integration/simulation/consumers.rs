//! A slow subscriber of the connected clients' services at every node.
//!
//! A subscriber reads a list only after the node has announced a change, and at most every [`READ_MS`]. Like the SDKs, it drops
//! a list whose stamp is not later than that of the one it holds.
//! - An instance that the operator has taken offline is in no list of a node that has applied the log, wherever its client moves.
//! - A subscriber without a pending change has the list of its node, also after it has moved there from another one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tandem_common::simulation::elapsed_ms;
use tandem_naming::changes::{Change, Changes};
use tandem_naming::model::ServiceId;
use tandem_naming::read::service_info::InfoQuery;
use tandem_node::Node;

use super::connection_checks::{port, service_of};
use super::network::Host;
use super::operator::key;
use super::raft::Raft;

/// Least time between two reads of a subscriber, ms.
const READ_MS: u64 = 2_000;
/// The time that a subscriber takes to reach another node, ms.
const MOVE_MS: u64 = 500;

/// Port, health and version of each instance.
type List = BTreeSet<(i32, bool, Option<String>)>;

/// The subscriber of one service at one node.
struct Subscriber {
    id: ServiceId,
    is_due: Arc<AtomicBool>,
    _changes: Changes,
    list: List,
    stamp_ms: i64,
    next_read_ms: u64,
}

/// The subscribers of all nodes.
pub(super) struct Consumers {
    /// Number of connected clients.
    clients: usize,
    subscribers: Mutex<BTreeMap<usize, Vec<Subscriber>>>,
}

impl Consumers {
    pub(super) fn new(clients: usize) -> Self {
        Consumers { clients, subscribers: Mutex::default() }
    }

    /// Gives a starting node its subscribers.
    pub(super) fn start(&self, at: usize, host: &Host) {
        let ids: BTreeSet<_> = (0..self.clients).map(service_of).collect();
        self.subscribers.lock().insert(at, ids.into_iter().map(|id| Subscriber::new(&host.node, id)).collect());
    }

    /// Moves the subscribers of each node to the next one, with the stamp of a list just received. That list is outdated on the way.
    pub(super) fn move_on(&self, hosts: &[(usize, Host)]) {
        for ((_, left), (reached, _)) in hosts.iter().zip(hosts.iter().cycle().skip(1)) {
            for subscriber in self.subscribers.lock().get_mut(reached).unwrap() {
                subscriber.list = List::from([(0, false, None)]);
                subscriber.stamp_ms = stamp_of(left);
                subscriber.next_read_ms = elapsed_ms() + MOVE_MS;
                subscriber.is_due.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Lets the subscribers do what is due, and checks the lists.
    pub(super) fn pass(&self, hosts: &[(usize, Host)], raft: &Raft) -> Result<(), String> {
        let is_offline = |client: &usize| {
            let all = raft.committed.overrides(&service_of(*client)).unwrap_or_default();
            all.get(&key(port(*client))).is_some_and(|changes| !changes.record().enabled)
        };
        for (at, host) in hosts {
            let offline = (0..self.clients).filter(|client| raft.is_current(*at) && is_offline(client)).collect();
            for subscriber in self.subscribers.lock().get_mut(at).unwrap() {
                subscriber.look(host, &offline).map_err(|what| format!("node {at} {what}"))?;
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
        Subscriber { id, is_due, _changes, list: List::new(), stamp_ms: 0, next_read_ms: READ_MS }
    }

    fn look(&mut self, host: &Host, offline: &BTreeSet<usize>) -> Result<(), String> {
        let list = served(&host.node, &self.id);
        if let Some(client) = offline.iter().find(|client| list.iter().any(|it| it.0 == port(**client))) {
            return Err(format!("lists connected client {client}, which is offline"));
        }
        if self.next_read_ms <= elapsed_ms() && self.is_due.swap(false, Ordering::Relaxed) {
            self.next_read_ms = elapsed_ms() + READ_MS;
            let stamp_ms = stamp_of(host);
            if stamp_ms > self.stamp_ms {
                (self.list, self.stamp_ms) = (list, stamp_ms);
            }
        } else if !self.is_due.load(Ordering::Relaxed) && self.list != list {
            return Err(format!("leaves a subscriber with {:?} instead of {list:?}", self.list));
        }
        Ok(())
    }
}

fn stamp_of(host: &Host) -> i64 {
    host.process.within(|| host.node.naming.read().stamps().now())
}

fn served(node: &Node, id: &ServiceId) -> List {
    let (instances, _) =
        node.naming.read().served(id, &InfoQuery { clusters: "", healthy_only: false, cache_millis: 0 });
    instances.iter().map(|it| (it.port, it.healthy, it.meta("v").map(str::to_owned))).collect()
}
