//! The services of a namespace in the order of a list. It is kept until a service is created, removed, filled or emptied, so
//! that a page costs only its entries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use smol_str::SmolStr;
use tandem_common::memo::Memo;
use tandem_common::name_index::NameIndex;
use tandem_java as java;

use crate::model::Service;
use crate::model::validate::{group_of, name_of};

/// The selections that are kept. Each takes about 100 bytes for a service.
const KEPT: usize = 32;

/// Services in the order of a list.
pub type Selected = Arc<[Arc<Service>]>;

/// The order of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Order {
    /// By group and name.
    Names,
    /// That of the hash set in which `/v1` of Nacos 2.x collects the names of a group.
    LaterNames,
    /// That of the catalog from Nacos 2.0 on. Behind a load balancer, the pages of one list come from different members.
    LaterCatalog,
}

/// The services that a list has before any search.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Selection {
    /// The namespace.
    pub namespace: SmolStr,
    /// The group; `None` for all.
    pub group: Option<SmolStr>,
    /// Only services with instances.
    pub only_filled: bool,
    /// The order.
    pub order: Order,
}

impl Selection {
    /// Selects from all services of the namespace, which are sorted by name.
    fn index(&self, mut services: Vec<Arc<Service>>) -> NameIndex<Arc<Service>> {
        let capacity = services.len().next_power_of_two();
        if let Some(prefix) = self.group.as_ref().map(|group| format!("{group}@@")) {
            services.retain(|service| service.id().name.starts_with(&prefix));
        }
        match self.order {
            Order::Names => {}
            Order::LaterNames => java::sized_hash_order(&mut services, capacity, |it| it.id().name.to_string()),
            Order::LaterCatalog => java::object_hash_order(&mut services, true, |service| {
                let id = service.id();
                [&id.namespace, group_of(&id.name), name_of(&id.name)]
            }),
        }
        services.retain(|service| !self.only_filled || service.is_filled());
        NameIndex::new(services.iter().map(|it| (Arc::clone(it), name_of(&it.id().name), group_of(&it.id().name))))
    }
}

/// The selections that were last asked for.
#[derive(Debug)]
pub(crate) struct Selections {
    revision: AtomicU64,
    kept: Memo<Selection, Arc<NameIndex<Arc<Service>>>>,
}

impl Default for Selections {
    fn default() -> Self {
        Selections { revision: AtomicU64::new(0), kept: Memo::new(KEPT) }
    }
}

impl Selections {
    /// Drops them after a change. A change of the table needs this under its lock.
    pub(crate) fn forget(&self) {
        self.kept.expire(self.revision.fetch_add(1, Ordering::SeqCst) + 1);
    }

    /// `all` returns the services of the namespace. `None` if it has none.
    pub(crate) fn get(
        &self,
        selection: &Selection,
        all: impl FnOnce() -> Option<Vec<Arc<Service>>>,
    ) -> Option<Arc<NameIndex<Arc<Service>>>> {
        let revision = self.revision.load(Ordering::SeqCst);
        self.kept.get(revision, selection).or_else(|| {
            let services = all().filter(|services| !services.is_empty())?;
            Some(self.kept.keep(revision, selection.clone(), Arc::new(selection.index(services))))
        })
    }
}

/// The services for which a condition holds.
pub fn retain(services: &Selected, is_kept: impl Fn(&Service) -> bool) -> Selected {
    services.iter().filter(|service| is_kept(service)).cloned().collect()
}
