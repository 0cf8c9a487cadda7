//! Functions of earlier releases that the server no longer calls.

use std::sync::Arc;

use crate::expiry::empty_services::{CleanSettings, Cleaner, EMPTY_RUNS};
use crate::model::ServiceId;
use crate::registry::Registry;

impl Cleaner {
    /// Removes empty services from this registry alone, and returns them.
    pub fn run(&mut self, registry: &Registry, responsible: impl Fn(&str) -> bool) -> Vec<ServiceId> {
        let due = self.look(registry, responsible).iter().filter(|(_, found)| found.runs >= EMPTY_RUNS);
        let removed = due.filter(|(id, found)| registry.remove_if(id, |state| found.holds_for(state)).is_some());
        let removed = Vec::from_iter(removed.map(|(id, _)| id.clone()));
        removed.iter().for_each(|id| self.forget(id));
        removed
    }
}

/// Calls [`Cleaner::run`] until dropped, and `removed` for each service that it returns.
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
        cleaner.run(&registry, &responsible).iter().for_each(&removed);
        tokio::time::sleep(settings.period).await;
    }
}
