//! Removes services that stay empty (compat/spec/naming-api.md §16).
//!
//! The owner looks for them every 30 s (`nacos.naming.empty-service.*`) and removes a service at the fifth time in a
//! row that it has no instance of either kind. A service that only had connected clients has no list for its owner to
//! withdraw, so every node removes it by itself.
//!
//! A service with an operator's settings stays until it has had instances: `migrate` and scripts create it long before
//! its clients arrive.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crate::model::{Selector, ServiceId, ServiceState};
use crate::registry::Registry;

/// A service is removed by the run after this many that found it empty.
const EMPTY_RUNS: u32 = 4;

/// When empty services are removed. The official keys are `nacos.naming.empty-service.*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanSettings {
    /// `auto-clean`.
    pub enabled: bool,
    /// `clean.initial-delay-ms`.
    pub initial_delay: Duration,
    /// `clean.period-time-ms`.
    pub period: Duration,
}

/// Counts for each service how often in a row it was empty.
#[derive(Debug, Default)]
pub struct Cleaner {
    empty_runs: HashMap<ServiceId, u32>,
    /// The services with settings that were seen with instances.
    used: HashSet<ServiceId>,
}

fn has_settings(state: &ServiceState) -> bool {
    state.protect_threshold != 0.0 || !state.metadata.is_empty() || state.selector != Selector::None
}

impl Cleaner {
    /// Removes empty services, and returns them.
    pub fn run(&mut self, registry: &Registry, responsible: impl Fn(&str) -> bool) -> Vec<ServiceId> {
        let mut removed = Vec::new();
        let (mut still_empty, mut used) = (HashMap::new(), HashSet::new());
        for service in registry.services() {
            let id = service.id();
            let (is_empty, is_local, has_settings) = {
                let state = service.read();
                (state.is_empty(), state.had_later_client && !state.declared && !state.has_datum, has_settings(&state))
            };
            if has_settings {
                if is_empty && !self.used.contains(id) {
                    continue;
                }
                used.insert(id.clone());
            }
            if !is_empty || !is_local && !responsible(&id.name) {
                continue;
            }
            let runs = self.empty_runs.get(id).copied().unwrap_or(0);
            if runs >= EMPTY_RUNS && registry.remove_if(id, ServiceState::is_empty).is_some() {
                used.remove(id);
                removed.push(id.clone());
            } else {
                still_empty.insert(id.clone(), runs + 1);
            }
        }
        (self.empty_runs, self.used) = (still_empty, used);
        removed
    }
}

/// Removes empty services until dropped. `removed` is called for each of them.
pub async fn run(
    registry: Arc<Registry>,
    settings: CleanSettings,
    responsible: impl Fn(&str) -> bool,
    removed: impl Fn(&ServiceId),
) {
    if !settings.enabled {
        return std::future::pending().await;
    }
    let mut cleaner = Cleaner::default();
    tokio::time::sleep(settings.initial_delay).await;
    loop {
        for id in cleaner.run(&registry, &responsible) {
            tracing::info!(namespace = %id.namespace, service = %id.name, "removed a service that stayed empty");
            removed(&id);
        }
        tokio::time::sleep(settings.period).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::changes::Change;
    use crate::model::{Instance, ServiceState};

    #[test]
    fn the_fifth_run_removes() {
        let registry = Registry::new();
        let id = ServiceId::new("public", "g@@s");
        registry.get_or_create(&id, || ServiceState::new("g"));
        let mut cleaner = Cleaner::default();
        for _ in 0..4 {
            assert!(cleaner.run(&registry, |_| true).is_empty());
        }
        assert!(cleaner.run(&registry, |_| false).is_empty());
        for _ in 0..4 {
            assert!(cleaner.run(&registry, |_| true).is_empty());
        }
        assert_eq!(cleaner.run(&registry, |_| true), [id]);
    }

    #[test]
    fn settings_wait_for_the_first_instance() {
        let (registry, id, mut cleaner) = (Registry::new(), ServiceId::new("public", "g@@s"), Cleaner::default());
        let service = registry.get_or_create(&id, || ServiceState { protect_threshold: 0.5, ..ServiceState::new("g") });
        let mut removed_within = |runs| (0..runs).any(|_| !cleaner.run(&registry, |_| true).is_empty());
        assert!(!removed_within(20));
        registry.update(&service, |state| (state.ephemeral.insert(Instance::default()), Change::default()));
        assert!(!removed_within(1));
        registry.update(&service, |state| (state.ephemeral = Default::default(), Change::default()));
        assert!(removed_within(5));
    }
}
