//! The table of clients beside members of Nacos 2.x, which exchange whole clients instead of logs. Official members list
//! every such copy, so a copy takes no part in doubts. A log that has the same connection counts in its place.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};
use smol_str::SmolStr;

use super::publication::Publication;
use super::replica::Replica;
use super::{Clients, Registrations, Table};
use crate::model::{Instance, ServiceId};

/// The time of confirmation of a copy: later than every claim.
pub(super) const UNDOUBTED: i64 = i64::MAX;

pub(super) type Copies = HashMap<SmolStr, HashMap<ServiceId, Arc<Publication>>>;

/// The instances of one connection in each service.
pub type Listed = Vec<(ServiceId, Vec<Instance>)>;

/// Groups the instances of a connection by their addresses.
pub fn by_address(instances: Vec<Instance>) -> Box<[Registrations]> {
    let mut addresses = IndexMap::<_, Vec<_>>::new();
    instances.into_iter().for_each(|instance| addresses.entry(instance.key()).or_default().push(instance));
    addresses.into_values().map(Arc::from).collect()
}

impl Table {
    fn is_logged(&self, connection: &str) -> bool {
        self.replicas.values().any(|replica| replica.log.has(connection))
    }
}

impl Clients {
    /// Whether the log of another holder has this connection, or its end.
    pub fn is_logged(&self, connection: &str) -> bool {
        self.table().is_logged(connection)
    }

    /// The connections in the logs of other holders, each with those of its instances that are listed here.
    pub fn of_other_holders(&self) -> BTreeMap<SmolStr, Listed> {
        self.of_holders(|_| true)
    }

    /// The same for the holders that no member has reached lately.
    pub fn of_missing_holders(&self) -> BTreeMap<SmolStr, Listed> {
        self.of_holders(Replica::is_missing)
    }

    fn of_holders(&self, is_meant: impl Fn(&Replica) -> bool) -> BTreeMap<SmolStr, Listed> {
        let publications: Vec<_> = {
            let table = self.table();
            let logs = table.replicas.values().filter(|replica| is_meant(replica)).map(|replica| &replica.log);
            logs.flat_map(|log| log.after(0)).filter(|it| !it.held.is_empty()).cloned().collect()
        };
        let mut connections = BTreeMap::<_, Listed>::new();
        for publication in publications {
            let Publication { connection, service, held, .. } = &*publication;
            let Some(found) = self.registry.get(service) else { continue };
            let state = found.read();
            let is_listed = |given: &&Registrations| {
                state.ephemeral.connected().is_some_and(|all| all.lists(&given[0].key(), connection))
            };
            let listed: Vec<_> = held.iter().filter(is_listed).flat_map(|given| given.iter().cloned()).collect();
            let services = connections.entry(connection.clone()).or_default();
            services.extend((!listed.is_empty()).then(|| (service.clone(), listed)));
        }
        connections
    }

    /// The latest revision of this node, and the connections that changed after this one.
    pub fn changed_after(&self, revision: u64) -> (u64, IndexSet<SmolStr>) {
        let table = self.table();
        (*self.revision.borrow(), table.own.after(revision).map(|it| it.connection.clone()).collect())
    }

    /// The instances of a connection of this node, by service and address.
    pub fn held_by(&self, connection: &str) -> Vec<(ServiceId, Box<[Registrations]>)> {
        self.table().own.held_by(connection).iter().map(|it| (it.service.clone(), it.held.clone())).collect()
    }

    /// Replaces all instances of a connection at another member.
    pub fn copy(&self, connection: &SmolStr, services: Vec<(ServiceId, Vec<Instance>)>) {
        let table = &mut *self.table();
        let services = if table.is_logged(connection) { Vec::new() } else { services };
        let Table { copies, lists, .. } = table;
        let mut former = copies.remove(connection).unwrap_or_default();
        for (id, mut instances) in services {
            let service = self.share(id, &mut instances);
            let publication = Arc::new(Publication {
                revision: 0,
                connection: connection.clone(),
                service: service.clone(),
                held: by_address(instances),
                withdrawn: Box::default(),
                at: 0,
                confirmed: UNDOUBTED,
                is_leaving: false,
            });
            let repeated =
                copies.entry(connection.clone()).or_default().insert(service.clone(), Arc::clone(&publication));
            lists.add(&publication, former.remove(&service).or(repeated), false);
        }
        former.values().for_each(|publication| lists.remove(publication));
    }
}
