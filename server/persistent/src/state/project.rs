//! Derives services, instances and switches from records, with the rules of official members: the record of a service
//! updates its settings, an instance list replaces its persistent instances, and a removed record removes the service.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tandem_common::clock::now_ms;
use tandem_naming::changes::Change;
use tandem_naming::datum::keys::{Key, SWITCH_KEY, list_key, meta_key};
use tandem_naming::datum::record::{self, Meta};
use tandem_naming::model::{Instance, InstanceKey, Instances, ServiceId, ServiceState};
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_naming::write::instances::new_service;

use super::command::InstanceChange;
use super::{KeyValues, overrides};
use crate::persisted::Persisted;

/// Keeps the registry and the switches equal to the records.
#[derive(Debug)]
pub struct Projection {
    registry: Arc<Registry>,
    switches: Arc<Switches>,
    /// Why the values of these keys cannot be parsed.
    unreadable: Mutex<BTreeMap<String, String>>,
}

impl Projection {
    /// Creates a projection that updates `registry` and `switches`.
    pub fn new(registry: Arc<Registry>, switches: Arc<Switches>) -> Self {
        Projection { registry, switches, unreadable: Mutex::default() }
    }

    /// The updated registry.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// A sentence about the first record that is stored but not applied.
    pub(super) fn unreadable(&self) -> Option<String> {
        self.unreadable.lock().first_key_value().map(|(key, why)| format!("the record {key:?} cannot be read: {why}"))
    }

    pub(super) fn not_readable(&self, key: &str, error: &serde_json::Error) {
        tracing::warn!(key, %error, "a record of the group cannot be parsed, so it is stored but not applied");
        self.unreadable.lock().insert(key.to_owned(), error.to_string());
    }

    /// Call it after a value was written.
    pub fn written(&self, held: &KeyValues, key: &Bytes) {
        self.unreadable.lock().remove(&*String::from_utf8_lossy(key));
        let Some(value) = held.get(key) else { return };
        match Key::of(key) {
            Key::Meta(id) => {
                let is_new = self.registry.get(&id).is_none();
                self.meta(&id, value);
                // Official members show instances whose list was written before the service existed.
                if is_new && let Some(list) = held.get(list_key(&id).as_bytes()) {
                    self.list(&id, list);
                }
            }
            Key::List(id) => self.list(&id, value),
            Key::Switches => self.switches(value),
            Key::Other => overrides::changed(self, held, key),
        }
    }

    /// Call it after one instance of a list has changed, with the new length of the list. Returns false if the service
    /// does not show that list, so that it needs all of it.
    pub fn changed(&self, change: &InstanceChange, length: usize) -> bool {
        let Key::List(id) = Key::of(&change.list) else { return true };
        let Some(service) = self.registry.get(&id) else { return false };
        let instance = change.text.as_deref().and_then(|text| record::instance(text).ok());
        service.refresh_checksum();
        self.registry.update(&service, |state| {
            let before = state.persistent.digest();
            state.held[0] = if instance.is_some() { 0 } else { state.persistent.len() };
            match instance {
                Some(instance) => {
                    state.ensure_cluster(&instance.cluster_name);
                    state.persistent.insert(with_known_health(&instance, &state.persistent));
                }
                None => drop(state.persistent.shift_remove(&change.key)),
            }
            let persistent = state.persistent.digest() != before;
            if persistent {
                state.last_modified = now_ms();
            }
            (state.persistent.len() == length, Change { persistent, ..Change::default() })
        })
    }

    /// Call it after a key was removed.
    pub fn deleted(&self, held: &KeyValues, key: &Bytes) {
        self.unreadable.lock().remove(&*String::from_utf8_lossy(key));
        match Key::of(key) {
            // This removes ephemeral instances as well, as in official members.
            Key::Meta(id) => drop(self.registry.remove(&id)),
            Key::List(id) if held.contains_key(meta_key(&id).as_bytes()) => self.put_list(&id, &Instances::default()),
            // Official members remove the list after the service, and Distro may have created the service again in
            // between. No record declares it, so it must stay removable like any service that registrations made.
            Key::List(id) if self.registry.get(&id).is_some() => self.put(&id, |state| {
                assign_instances(state, &Instances::default());
                state.declared = false;
            }),
            // Removed switches stay in force.
            Key::List(_) | Key::Switches => {}
            Key::Other => overrides::changed(self, held, key),
        }
    }

    /// Call it after a snapshot replaced the table.
    pub fn replaced(&self, before: &KeyValues, held: &KeyValues) {
        self.unreadable.lock().clear();
        let services = |of: &KeyValues| -> BTreeSet<ServiceId> {
            let id = |key: &Bytes| match Key::of(key) {
                Key::Meta(id) | Key::List(id) => Some(id),
                Key::Switches | Key::Other => None,
            };
            of.keys().filter_map(id).collect()
        };
        let now = services(held);
        for gone in services(before).difference(&now) {
            self.registry.remove(gone);
        }
        for id in now {
            match held.get(meta_key(&id).as_bytes()) {
                Some(value) => self.meta(&id, value),
                None if before.contains_key(meta_key(&id).as_bytes()) => drop(self.registry.remove(&id)),
                None => {}
            }
            let list = held.get(list_key(&id).as_bytes()).map(|value| record::list(value));
            match list.transpose().map(Option::unwrap_or_default) {
                Ok(instances) => {
                    self.put_list(&id, &instances);
                    // The snapshot stands for entries that may have set a health.
                    self.marked(&id, instances.values().map(|it| (it.key(), it.healthy)));
                }
                Err(error) => self.not_readable(&list_key(&id), &error),
            }
        }
        overrides::replaced(self, before, held);
        let switches = held.iter().find(|(key, _)| Key::of(key) == Key::Switches);
        if let Some((_, value)) = switches {
            self.switches(value);
        }
    }

    fn meta(&self, id: &ServiceId, value: &[u8]) {
        match record::meta(value) {
            Ok(meta) => self.put(id, |state| assign_meta(state, &meta)),
            Err(error) => self.not_readable(&meta_key(id), &error),
        }
    }

    fn list(&self, id: &ServiceId, value: &[u8]) {
        match record::list(value) {
            Ok(instances) => self.put_list(id, &instances),
            Err(error) => self.not_readable(&list_key(id), &error),
        }
    }

    fn put_list(&self, id: &ServiceId, instances: &Instances) {
        self.put(id, |state| assign_instances(state, instances));
    }

    fn put(&self, id: &ServiceId, assign: impl Fn(&mut ServiceState)) {
        let changed = self.registry.upsert(
            id,
            // A service that is created from a record lists its clusters in insertion order.
            || ServiceState { linked_clusters: true, ..new_service(id) },
            |state| {
                let (before, declared, enabled) = (Persisted::of(state), state.declared, state.enabled);
                assign(state);
                let same = declared == state.declared && enabled == state.enabled;
                let changed = !same || !before.equals(&Persisted::of(state));
                if changed {
                    state.last_modified = now_ms();
                }
                (changed, Change { persistent: changed, ..Change::default() })
            },
        );
        // A change refreshes the checksum by itself. Official members refresh it after a record without changes, too.
        if !changed && let Some(service) = self.registry.get(id) {
            service.refresh_checksum();
        }
    }

    /// Shows the health that an operator has set for persistent instances, where their clusters have no check.
    pub(super) fn marked(&self, id: &ServiceId, marks: impl IntoIterator<Item = (InstanceKey, bool)>) {
        let Some(service) = self.registry.get(id) else { return };
        self.registry.update(&service, |state| {
            let mut health = false;
            for (key, healthy) in marks {
                if state.is_unchecked(&key) && state.persistent.get(&key).is_some_and(|it| it.healthy != healthy) {
                    service.keep_checksum(state);
                    state.persistent.change(&key, |it| it.healthy = healthy);
                    health = true;
                }
            }
            ((), Change { health, ..Change::default() })
        });
    }

    fn switches(&self, value: &[u8]) {
        match record::switches(value) {
            Ok(switches) => self.switches.adopt(switches),
            Err(error) => self.not_readable(SWITCH_KEY, &error),
        }
    }
}

/// Applies the record of a service. Clusters with instances stay, also when the record does not name them.
fn assign_meta(state: &mut ServiceState, meta: &Meta) {
    state.protect_threshold = meta.protect_threshold;
    state.metadata.clone_from(&meta.metadata);
    state.selector.clone_from(&meta.selector);
    state.enabled = meta.enabled;
    state.declared_ephemeral = meta.declared_ephemeral;
    let used: HashSet<_> = state.all().map(|one| one.cluster_name.clone()).collect();
    state.clusters.retain(|name, _| meta.clusters.contains_key(name) || used.contains(name.as_str()));
    for (name, cluster) in &meta.clusters {
        state.clusters.insert(name.clone(), cluster.clone());
    }
    state.recorded_clusters = state.clusters.len();
    state.declared = true;
}

/// Replaces the persistent instances. Their health stays: health checks are the authority on it.
fn assign_instances(state: &mut ServiceState, instances: &Instances) {
    let known = std::mem::take(&mut state.persistent);
    state.held[0] = 0;
    state.persistent = instances.values().map(|instance| with_known_health(instance, &known)).collect();
    for instance in instances.values() {
        state.ensure_cluster(&instance.cluster_name);
    }
    state.declared = true;
}

fn with_known_health(instance: &Instance, known: &Instances) -> Instance {
    // A marked instance is not checked, so its record decides.
    let known = known.get(&instance.key()).filter(|_| !instance.marked);
    Instance { healthy: known.map_or(instance.healthy, |known| known.healthy), ..instance.clone() }
}
