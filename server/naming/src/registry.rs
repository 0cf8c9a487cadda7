//! All services of this node. Every change goes through the registry, which announces it to the subscribers.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hashbrown::HashTable;
use indexmap::IndexMap;
use parking_lot::{Mutex, RwLock};
use smol_str::SmolStr;
use tandem_common::clock::now_ms;
use tandem_common::name_index::Search;
use tokio::sync::watch;

use super::changes::{Announcer, Change, Changes};
use super::model::memory::bytes_of_overrides;
use super::model::removals::Absent;
use super::model::{Instance, InstanceKey, Override, Overrides, Service, ServiceId, ServiceState};
use super::read::selection::{Selected, Selection, Selections};
use super::read::stamps::Stamps;
use super::write::instances::new_service;

/// Above this number, namespaces without a service are forgotten. Official Nacos remembers all, so a caller could
/// invent any number of them.
const MANY_NAMESPACES: usize = 1000;

/// Services of one namespace, sorted by grouped name as Nacos keeps them.
type Namespace = BTreeMap<Arc<str>, Arc<Service>>;

/// All services of this node.
#[derive(Debug, Default)]
pub struct Registry {
    table: RwLock<Table>,
    /// Removals of services that no longer exist. Locked together with the table.
    absent: Mutex<Absent>,
    /// An operator's changes to instances. They outlast a service that has only ephemeral instances.
    overrides: Mutex<HashMap<ServiceId, Arc<Overrides>>>,
    announcer: Announcer,
    /// Counts the services that were created or removed.
    names: watch::Sender<u64>,
    selections: Selections,
    stamps: Arc<Stamps>,
    instance_bytes: AtomicUsize,
}

/// Every service twice: in order for lists, and by identity for everything else.
#[derive(Debug, Default)]
struct Table {
    /// In order of first use. As in Nacos, a namespace stays known without services, unless there are more than
    /// [`MANY_NAMESPACES`].
    namespaces: IndexMap<SmolStr, Namespace>,
    by_id: HashTable<Arc<Service>>,
}

impl Table {
    fn get(&self, id: &ServiceId) -> Option<&Arc<Service>> {
        self.by_id.find(id.kept_hash(), |service| service.id() == id)
    }
}

impl Registry {
    /// An empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// The clock for the stamps of its lists.
    pub fn stamps(&self) -> &Arc<Stamps> {
        &self.stamps
    }

    /// Subscribes to every change from now on.
    pub fn subscribe(&self) -> Changes {
        self.subscribe_to(|_, _| true)
    }

    /// Subscribes to the changes that are needed. `needs` runs during every write, so keep it short.
    pub fn subscribe_to(&self, needs: impl Fn(&ServiceId, Change) -> bool + Send + Sync + 'static) -> Changes {
        self.announcer.subscribe(Box::new(needs))
    }

    /// A number that grows with every change. Read it before the data: what is derived from both is then out of date as
    /// soon as the number is another one.
    pub fn revision(&self) -> u64 {
        self.announcer.announced()
    }

    /// Changes whenever a service is created or removed.
    pub fn names_revision(&self) -> watch::Receiver<u64> {
        self.names.subscribe()
    }

    /// The operator's changes to the instances of a service.
    pub fn overrides(&self, id: &ServiceId) -> Option<Arc<Overrides>> {
        self.overrides.lock().get(id).cloned()
    }

    /// The operator's changes in all services.
    pub fn all_overrides(&self) -> HashMap<ServiceId, Arc<Overrides>> {
        self.overrides.lock().clone()
    }

    /// Replaces the operator's changes to the instances of a service.
    pub fn set_overrides(&self, id: &ServiceId, overrides: Overrides) {
        let overrides = (!overrides.is_empty()).then(|| Arc::new(overrides));
        self.instance_bytes.fetch_add(overrides.as_deref().map_or(0, bytes_of_overrides), Ordering::Relaxed);
        let former = match &overrides {
            Some(overrides) => self.overrides.lock().insert(id.clone(), Arc::clone(overrides)),
            None => self.overrides.lock().remove(id),
        };
        self.instance_bytes.fetch_sub(former.as_deref().map_or(0, bytes_of_overrides), Ordering::Relaxed);
        if let Some(service) = self.get(id) {
            self.update(&service, |state| {
                let persistent = state.overrides != overrides;
                state.overrides = overrides;
                ((), Change { persistent, ..Change::default() })
            });
        }
    }

    /// Replaces the operator's changes at one address, at a cost that does not grow with the others.
    pub fn set_override(&self, id: &ServiceId, address: &InstanceKey, changes: Option<Override>) {
        {
            // No service is created or removed meanwhile.
            let table = self.table.read();
            let mut state = table.get(id).map(|service| (service, service.write()));
            // Without this reference, the map is changed in place.
            state.iter_mut().for_each(|(_, state)| state.overrides = None);
            let mut all = self.overrides.lock();
            let of_service = Arc::make_mut(all.entry(id.clone()).or_default());
            self.instance_bytes.fetch_add(changes.as_ref().map_or(0, |it| it.memory_bytes(address)), Ordering::Relaxed);
            let former = match changes {
                Some(changes) => of_service.insert(address.clone(), changes),
                None => of_service.swap_remove(address),
            };
            self.instance_bytes.fetch_sub(former.map_or(0, |it| it.memory_bytes(address)), Ordering::Relaxed);
            if of_service.is_empty() {
                all.remove(id);
            }
            let Some((service, mut state)) = state else { return };
            state.overrides = all.get(id).cloned();
            service.forget_view(false);
        }
        self.announce(id, Change { persistent: true, ..Change::default() });
    }

    /// The service with this identity.
    pub fn get(&self, id: &ServiceId) -> Option<Arc<Service>> {
        self.table.read().get(id).cloned()
    }

    /// The service with this namespace and grouped name.
    pub fn find(&self, namespace: &str, name: &str) -> Option<Arc<Service>> {
        let is_named = |service: &Arc<Service>| service.id().namespace == namespace && *service.id().name == *name;
        self.table.read().by_id.find(ServiceId::hash_of(namespace, name), is_named).cloned()
    }

    /// All services, sorted by name inside each namespace.
    pub fn services(&self) -> Vec<Arc<Service>> {
        self.table.read().namespaces.values().flat_map(BTreeMap::values).cloned().collect()
    }

    /// The services of a namespace by grouped name. `None` if nothing was ever registered there.
    pub fn namespace(&self, namespace: &str) -> Option<Vec<Arc<Service>>> {
        Some(self.table.read().namespaces.get(namespace)?.values().cloned().collect())
    }

    /// The services of a list that a search finds, or all of them. `None` if the namespace has no service.
    pub fn select(&self, selection: &Selection, search: Option<&Search>) -> Option<Selected> {
        let index = self.selections.get(selection, || self.namespace(&selection.namespace))?;
        Some(search.map_or_else(|| index.all(), |search| index.find(search)))
    }

    /// Whether a selection is kept from an earlier list.
    pub fn keeps(&self, selection: &Selection) -> bool {
        self.selections.get(selection, || None).is_some()
    }

    /// All namespaces that were ever used, in order of first use.
    pub fn namespaces(&self) -> Vec<SmolStr> {
        self.table.read().namespaces.keys().cloned().collect()
    }

    /// Number of services.
    pub fn len(&self) -> usize {
        self.table.read().by_id.len()
    }

    /// The [estimated](super::model::memory) bytes of all instances, wherever they were registered, and of an operator's
    /// changes to them.
    pub fn instance_bytes(&self) -> usize {
        self.instance_bytes.load(Ordering::Relaxed)
    }

    /// Whether there are no services.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns a service and creates it with `new` if needed. The creation is not announced: an empty service exists on
    /// one node only (compat/spec/naming-api.md §2).
    pub fn get_or_create(&self, id: &ServiceId, new: impl FnOnce() -> ServiceState) -> Arc<Service> {
        if let Some(service) = self.get(id) {
            return service;
        }
        let Table { namespaces, by_id } = &mut *self.table.write();
        let create = || {
            let removals = self.absent.lock().take(id);
            let state = ServiceState { removals, overrides: self.overrides(id), ..new() };
            let service = self.counted_service(id, state);
            self.note_new_names();
            namespaces.entry(id.namespace.clone()).or_default().insert(id.name.clone(), Arc::clone(&service));
            service
        };
        let entry = by_id.entry(id.kept_hash(), |service| service.id() == id, |service| service.id().kept_hash());
        Arc::clone(entry.or_insert_with(create).get())
    }

    /// Makes a service, and counts the instances that it has from the start.
    fn counted_service(&self, id: &ServiceId, state: ServiceState) -> Arc<Service> {
        let bytes = state.memory_bytes();
        let service = Arc::new(Service::new(id.clone(), state));
        service.count_bytes(bytes, &self.instance_bytes);
        service
    }

    /// Changes a service, after creating it if needed, and announces the change that the closure returns. Use it for
    /// writes that are acknowledged: if the service is removed at the same time, the write is applied to its successor
    /// and not lost.
    pub fn upsert<R>(
        &self,
        id: &ServiceId,
        new: impl Fn() -> ServiceState,
        change: impl FnOnce(&mut ServiceState) -> (R, Change),
    ) -> R {
        loop {
            let service = self.get_or_create(id, &new);
            let mut state = service.write();
            if !service.is_removed() {
                let (result, what) = change(&mut state);
                self.note_change(&service, &state, what);
                drop(state);
                self.announce(service.id(), what);
                return result;
            }
        }
    }

    /// Changes a service in place, and announces the change that the closure returns, unless it is the default (empty)
    /// one. The closure runs under the lock of the service, so keep it short. A change to a service that was removed
    /// meanwhile is lost. Use [`Registry::upsert`] where that matters.
    pub fn update<R>(&self, service: &Service, change: impl FnOnce(&mut ServiceState) -> (R, Change)) -> R {
        let (result, what, removed) = {
            let mut state = service.write();
            let (result, what) = change(&mut state);
            self.note_change(service, &state, what);
            (result, what, service.is_removed())
        };
        if !removed {
            self.announce(service.id(), what);
        }
        result
    }

    /// Drops what readers have derived from the former state.
    fn note_change(&self, service: &Service, state: &ServiceState, what: Change) {
        if what != Change::default() {
            service.forget_view(what.is_health_alone());
        }
        if !service.is_removed() {
            service.count_bytes(state.memory_bytes(), &self.instance_bytes);
        }
        if service.note_filling(state) {
            self.selections.forget();
        }
    }

    fn note_new_names(&self) {
        self.names.send_modify(|count| *count += 1);
        self.selections.forget();
    }

    fn announce(&self, id: &ServiceId, what: Change) {
        if what != Change::default() {
            self.announcer.announce(id, what);
        }
    }

    /// Takes back the times of beats and removals that lie after `now`, ms since the epoch. After the clock was set back, they
    /// would keep dead instances, and hold off new ones.
    pub fn forget_future(&self, now: i64) {
        for service in self.services() {
            let mut state = service.write();
            state.ephemeral.change_beats(|_, beat| beat.min(now));
            state.beat_grace.taken_over(now);
            state.removals.forget_future(now);
        }
        *self.absent.lock() = Absent::default();
    }

    /// Remembers the removal of an ephemeral instance from an unknown service. Returns false if the service exists
    /// after all.
    pub fn removed_from_absent(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        let table = self.table.read();
        let absent = table.get(id).is_none();
        if absent {
            self.absent.lock().record(id, key.clone(), now_ms());
        }
        absent
    }

    /// Whether the removal of an ephemeral instance is remembered.
    pub fn remembers_removal(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        match self.get(id) {
            Some(service) => service.read().removals.since(0).any(|(known, _)| known == key),
            None => self.absent.lock().remembers(id, key),
        }
    }

    /// Whether a remembered removal is later than this record, so that a copy of it would be refused.
    pub fn is_outdated(&self, id: &ServiceId, record: &Instance) -> bool {
        match self.get(id) {
            Some(service) => service.read().removals.covers(record),
            None => self.absent.lock().covers(id, record),
        }
    }

    /// Removes a service. Recent removals of its instances stay remembered.
    pub fn remove(&self, id: &ServiceId) -> Option<Arc<Service>> {
        self.remove_if(id, |_| true)
    }

    /// Removes a service when the condition holds. No write can come between the check and the removal. The instances of
    /// connected clients stay, in a new service.
    pub fn remove_if(&self, id: &ServiceId, condition: impl FnOnce(&ServiceState) -> bool) -> Option<Arc<Service>> {
        let mut change = Change { removed: true, ..Change::default() };
        let removed = {
            let Table { namespaces, by_id } = &mut *self.table.write();
            let namespace = namespaces.get_mut(&id.namespace)?;
            let service = namespace.get(&id.name)?.clone();
            // Writers never take the lock of the table while they hold that of a service, so this order cannot
            // deadlock.
            let state = service.write();
            if !condition(&state) {
                return None;
            }
            service.mark_removed();
            service.count_bytes(0, &self.instance_bytes);
            self.note_new_names();
            self.absent.lock().keep(id, state.removals.clone(), now_ms());
            namespace.remove(&id.name);
            if let Ok(entry) = by_id.find_entry(id.kept_hash(), |service| service.id() == id) {
                entry.remove();
            }
            if let Some(connected) = state.ephemeral.connected().filter(|connected| connected.held().next().is_some()) {
                let removals = self.absent.lock().take(id);
                let mut next = ServiceState { removals, overrides: self.overrides(id), ..new_service(id) };
                connected.held().for_each(|key| next.ensure_cluster(&key.cluster));
                next.ephemeral.connected_mut().clone_from(connected);
                (next.had_later_client, change.ephemeral_peer) = (true, true);
                let next = self.counted_service(id, next);
                namespace.insert(id.name.clone(), Arc::clone(&next));
                by_id.insert_unique(id.kept_hash(), next, |service| service.id().kept_hash());
            }
            drop(state);
            if namespace.is_empty() && namespaces.len() > MANY_NAMESPACES {
                namespaces.swap_remove(&id.namespace);
            }
            service
        };
        self.announcer.announce(id, change);
        Some(removed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Instance;

    #[test]
    fn a_kept_list_follows_creations_fillings_and_removals() {
        let registry = Registry::new();
        let listed = |only_filled| {
            let order = crate::read::selection::Order::Names;
            let services =
                registry.select(&Selection { namespace: "public".into(), group: None, only_filled, order }, None);
            String::from_iter(services.unwrap_or_default().iter().map(|service| &service.id().name[3..]))
        };
        let instance = Instance { ip: "10.0.0.1".into(), ..Instance::default() };
        let set = |name: &str, is_filled: bool| {
            let change = |state: &mut ServiceState| {
                state.ephemeral = Default::default();
                if is_filled {
                    state.ephemeral.insert(instance.clone());
                }
                ((), Change { ephemeral_local: true, ..Change::default() })
            };
            registry.upsert(&ServiceId::new("public", format!("g@@{name}")), || ServiceState::new("g"), change);
            [listed(false), listed(true)]
        };
        assert_eq!(set("b", true), ["b", "b"]);
        assert_eq!(set("a", false), ["ab", "b"]);
        assert_eq!(set("a", true), ["ab", "ab"]);
        assert_eq!(set("b", false), ["ab", "a"]);
        registry.remove(&ServiceId::new("public", "g@@a"));
        assert_eq!([listed(false), listed(true)], ["b", ""]);
    }

    #[test]
    fn a_registration_survives_a_concurrent_removal() {
        let registry = Arc::new(Registry::new());
        let id = ServiceId::new("public", "g@@s");
        for round in 0..200 {
            registry.upsert(&id, || ServiceState::new("g"), |_| ((), Change::default()));
            let remover = {
                let (registry, id) = (Arc::clone(&registry), id.clone());
                std::thread::spawn(move || registry.remove_if(&id, |state| state.ephemeral.is_empty()))
            };
            let instance = Instance { ip: format!("10.0.0.{round}").into(), ..Instance::default() };
            registry.upsert(
                &id,
                || ServiceState::new("g"),
                |state| {
                    state.ephemeral.insert(instance.clone());
                    ((), Change { ephemeral_local: true, ..Change::default() })
                },
            );
            let _ = remover.join().unwrap();
            let service = registry.get(&id).unwrap();
            assert!(service.read().ephemeral.contains_key(&instance.key()), "round {round}");
            registry.remove(&id);
        }
    }
}
