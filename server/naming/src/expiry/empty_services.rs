//! Finds services that stay empty (compat/spec/naming-api.md §16).
//!
//! The owner looks for them every 30 s (`nacos.naming.empty-service.*`), and a service ends at the fifth time in a row that it
//! has no instance of either kind. A service that only had connected clients has no list for its owner to withdraw, so every
//! node removes it by itself.
//!
//! A service with an operator's settings stays until it has had instances: `migrate` and scripts create it long before
//! its clients arrive.

use std::collections::{HashMap, HashSet};

use crate::changes::Change;
use crate::model::{Cluster, Metadata, Selector, Service, ServiceId, ServiceState};
use crate::registry::Registry;

/// A service ends at the run after this many that found it empty.
pub const EMPTY_RUNS: u32 = 4;
/// Clusters without instances and settings that a service may collect. Official nodes keep all of them.
const IDLE_CLUSTERS_MAX: usize = 16;

/// What an operator has set for a service.
#[derive(Debug, Clone, PartialEq)]
struct Settings {
    threshold_bits: u32,
    metadata: Metadata,
    selector: Selector,
    clusters: Vec<(String, Cluster)>,
}

impl Settings {
    /// `None` if all are the defaults.
    fn of(state: &ServiceState) -> Option<Self> {
        let clusters = state.clusters.iter().filter(|(_, cluster)| **cluster != Cluster::default());
        let clusters = Vec::from_iter(clusters.map(|(name, cluster)| (name.clone(), cluster.clone())));
        let ServiceState { protect_threshold, metadata, selector, .. } = state;
        let has_some =
            *protect_threshold != 0.0 || !metadata.is_empty() || *selector != Selector::None || !clusters.is_empty();
        has_some.then(|| Settings {
            threshold_bits: protect_threshold.to_bits(),
            metadata: metadata.clone(),
            selector: selector.clone(),
            clusters,
        })
    }
}

/// A service as the cleaner has found it empty.
#[derive(Debug, Clone)]
pub struct Emptiness {
    /// The runs before this one that found it the same.
    pub runs: u32,
    /// Whether the Raft group has a record of it.
    pub is_declared: bool,
    /// Whether no other member learns of its removal.
    pub is_local: bool,
    settings: Option<Settings>,
}

impl Emptiness {
    /// Whether an operator's settings end with the service.
    pub fn has_settings(&self) -> bool {
        self.settings.is_some()
    }

    /// Whether the service is still as it was found.
    pub fn holds_for(&self, state: &ServiceState) -> bool {
        state.is_empty() && state.declared == self.is_declared && Settings::of(state) == self.settings
    }
}

/// Counts for each service how often in a row it was empty.
#[derive(Debug, Default)]
pub struct Cleaner {
    empty: HashMap<ServiceId, Emptiness>,
    /// The services with settings that were seen with instances.
    used: HashSet<ServiceId>,
}

impl Cleaner {
    /// A cleaner that goes on with the [`Cleaner::used`] services of another one.
    pub fn knowing(used: HashSet<ServiceId>) -> Self {
        Cleaner { used, ..Cleaner::default() }
    }

    /// The services with settings that have had instances.
    pub fn used(&self) -> &HashSet<ServiceId> {
        &self.used
    }

    /// Returns the empty services that this node judges. Their settings wait for no instance.
    pub fn look(&mut self, registry: &Registry, responsible: impl Fn(&str) -> bool) -> &HashMap<ServiceId, Emptiness> {
        let (mut before, was_used) = (std::mem::take(&mut self.empty), std::mem::take(&mut self.used));
        for service in registry.services() {
            forget_idle_clusters(registry, &service);
            let (id, state) = (service.id(), service.read());
            let settings = Settings::of(&state);
            if settings.is_some() {
                if state.is_empty() && !was_used.contains(id) {
                    continue;
                }
                self.used.insert(id.clone());
            }
            let is_local = state.had_later_client && !state.declared && !state.has_datum;
            if state.is_empty() && (is_local || responsible(&id.name)) {
                let runs =
                    before.remove(id).filter(|it| it.holds_for(&state)).map_or(0, |it| it.runs.saturating_add(1));
                self.empty.insert(id.clone(), Emptiness { runs, is_declared: state.declared, is_local, settings });
            }
        }
        &self.empty
    }

    /// Notes that a service has ended, so that a new one of its name begins anew.
    pub fn forget(&mut self, id: &ServiceId) {
        self.empty.remove(id);
        self.used.remove(id);
    }
}

/// Removes the clusters that only departed instances have named, once they are many.
fn forget_idle_clusters(registry: &Registry, service: &Service) {
    if service.read().clusters.len() <= IDLE_CLUSTERS_MAX {
        return;
    }
    registry.update(service, |state| {
        let connected = state.ephemeral.connected().into_iter().flat_map(|it| it.held()).map(|key| &key.cluster);
        let used: HashSet<_> = state.all().map(|it| &it.cluster_name).chain(connected).map(|it| it.as_str()).collect();
        let idle = state.clusters.iter().skip(state.recorded_clusters);
        let idle = idle.filter(|(name, cluster)| !used.contains(name.as_str()) && **cluster == Cluster::default());
        let idle: HashSet<_> = idle.map(|(name, _)| name.clone()).collect();
        if idle.len() > IDLE_CLUSTERS_MAX {
            state.clusters.retain(|name, _| !idle.contains(name));
        }
        ((), Change::default())
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{HealthChecker, Instance};

    #[test]
    fn only_the_owner_counts_the_runs_that_find_a_service_empty() {
        let registry = Registry::new();
        let id = ServiceId::new("public", "g@@s");
        registry.get_or_create(&id, || ServiceState::new("g"));
        let mut cleaner = Cleaner::default();
        let runs = [true, true, true, false, true, true]
            .map(|is_owner| cleaner.look(&registry, |_| is_owner).get(&id).map(|found| found.runs));
        assert_eq!(runs, [Some(0), Some(1), Some(2), None, Some(0), Some(1)]);
    }

    #[test]
    fn a_health_check_waits_and_a_new_setting_starts_the_count_again() {
        let (registry, id) = (Registry::new(), ServiceId::new("public", "g@@s"));
        let clusters = [("a".to_owned(), Cluster { health_checker: HealthChecker::None, ..Cluster::default() })].into();
        let service = registry.get_or_create(&id, || ServiceState { clusters, ..ServiceState::new("g") });
        assert!(Cleaner::default().look(&registry, |_| true).is_empty());
        let mut cleaner = Cleaner::knowing([id.clone()].into());
        let found = (0..3).map(|_| cleaner.look(&registry, |_| true)[&id].clone()).last().unwrap();
        registry.update(&service, |state| (state.protect_threshold = 0.5, Change::default()));
        assert_eq!((found.runs, found.holds_for(&service.read())), (2, false));
        assert_eq!(cleaner.look(&registry, |_| true)[&id].runs, 0);
    }

    #[test]
    fn clusters_of_departed_instances_end() {
        let registry = Registry::new();
        let service = registry.get_or_create(&ServiceId::new("public", "g@@s"), || ServiceState::new("g"));
        registry.update(&service, |state| {
            (0..300).for_each(|number| state.ensure_cluster(&format!("c{number}")));
            (state.ephemeral.insert(Instance { cluster_name: "c7".into(), ..Instance::default() }), Change::default())
        });
        Cleaner::default().look(&registry, |_| true);
        assert_eq!(Vec::from_iter(service.read().clusters.keys()), ["c7"]);
    }

    #[test]
    fn settings_wait_for_the_first_instance() {
        let (registry, id, mut cleaner) = (Registry::new(), ServiceId::new("public", "g@@s"), Cleaner::default());
        let service = registry.get_or_create(&id, || ServiceState { protect_threshold: 0.5, ..ServiceState::new("g") });
        let mut is_found = || cleaner.look(&registry, |_| true).contains_key(&id);
        assert!((0..20).all(|_| !is_found()));
        registry.update(&service, |state| (state.ephemeral.insert(Instance::default()), Change::default()));
        assert!(!is_found());
        registry.update(&service, |state| (state.ephemeral = Default::default(), Change::default()));
        assert!(is_found());
    }
}
