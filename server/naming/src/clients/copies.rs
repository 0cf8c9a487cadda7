//! The table of clients in a cluster of Nacos 2.x, whose members exchange whole clients instead of logs. A copy of such
//! a client doubts no other one and is never doubted, so that all members list the same.

use std::collections::HashMap;
use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};
use smol_str::SmolStr;

use super::publication::Publication;
use super::{Clients, Registrations, Table};
use crate::model::{Instance, ServiceId};

/// The time of confirmation of a copy: later than every claim.
pub(super) const UNDOUBTED: i64 = i64::MAX;

pub(super) type Copies = HashMap<SmolStr, HashMap<ServiceId, Arc<Publication>>>;

impl Clients {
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
        let Table { copies, lists, .. } = &mut *self.table();
        let mut former = copies.remove(connection).unwrap_or_default();
        for (id, mut instances) in services {
            let (service, mut addresses) = (self.share(id, &mut instances), IndexMap::<_, Vec<_>>::new());
            instances.into_iter().for_each(|instance| addresses.entry(instance.key()).or_default().push(instance));
            let publication = Arc::new(Publication {
                revision: 0,
                connection: connection.clone(),
                service: service.clone(),
                held: addresses.into_values().map(Arc::from).collect(),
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
