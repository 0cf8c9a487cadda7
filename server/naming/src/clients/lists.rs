//! Brings publications into the lists of their services, and follows the doubts that they cause.

use std::sync::Arc;

use indexmap::IndexSet;
use smol_str::SmolStr;
use tokio::sync::Notify;

use super::connected::{Connected, Effects};
use super::publication::Publication;
use crate::changes::Change;
use crate::model::{Instance, InstanceKey, ServiceId, ServiceState};
use crate::registry::Registry;
use crate::write::instances::new_service;

#[derive(Debug)]
pub(super) struct Lists {
    registry: Arc<Registry>,
    /// Addresses with doubts that need ticks.
    doubts: IndexSet<(ServiceId, InstanceKey)>,
    /// Connections that were doubted since the last look.
    pub(super) doubted: IndexSet<SmolStr>,
    has_doubted: Arc<Notify>,
}

impl Lists {
    pub(super) fn new(registry: Arc<Registry>, has_doubted: Arc<Notify>) -> Self {
        Lists { registry, doubts: IndexSet::new(), doubted: IndexSet::new(), has_doubted }
    }

    /// Shows a publication in place of the `former` one, in one change.
    pub(super) fn add(&mut self, publication: &Arc<Publication>, former: Option<Arc<Publication>>, is_silent: bool) {
        self.upsert(&publication.service, |state, effects| {
            publication.held.iter().for_each(|given| state.ensure_cluster(&given[0].cluster_name));
            state.had_later_client = true;
            let connected = state.ephemeral.connected_mut();
            connected.add(publication, is_silent, effects);
            former.inspect(|former| connected.remove(former, effects));
        });
    }

    pub(super) fn remove(&mut self, publication: &Arc<Publication>) {
        self.change(&publication.service, |connected, effects| connected.remove(publication, effects));
    }

    pub(super) fn tick(&mut self) {
        for (id, key) in std::mem::take(&mut self.doubts) {
            if self.change(&id, |connected, effects| connected.age(&key, effects)) == Some(true) {
                self.doubts.insert((id, key));
            }
        }
    }

    /// Ends the time that doubted connections have to answer.
    pub(super) fn settle(&mut self) {
        while !self.doubts.is_empty() {
            self.tick();
        }
    }

    fn change<R>(&mut self, id: &ServiceId, change: impl FnOnce(&mut Connected, &mut Effects) -> R) -> Option<R> {
        self.registry.get(id)?;
        // The service may be removed meanwhile, and its successor then has the claims.
        Some(self.upsert(id, |state, effects| change(state.ephemeral.connected_mut(), effects)))
    }

    fn upsert<R>(&mut self, id: &ServiceId, change: impl FnOnce(&mut ServiceState, &mut Effects) -> R) -> R {
        let mut effects = Effects::default();
        let announced = |state: &mut ServiceState| {
            let result = change(state, &mut effects);
            // Lists of connected clients are not replicated, so the change counts as that of a peer.
            (result, Change { ephemeral_peer: effects.is_visible, ..Change::default() })
        };
        let result = self.registry.upsert(id, || new_service(id), announced);
        for (key, connection) in effects.doubted {
            self.doubts.insert((id.clone(), key));
            self.doubted.insert(connection);
            self.has_doubted.notify_one();
        }
        result
    }
}

/// Lets instances use the name and the metadata that their service already has in memory. Returns its identity there.
pub(super) fn share(
    registry: &Registry,
    id: ServiceId,
    instances: &mut dyn Iterator<Item = &mut Instance>,
) -> ServiceId {
    let service = registry.get(&id);
    let id = service.as_ref().map_or(id, |service| service.id().clone());
    let mut last = service.and_then(|it| it.read().ephemeral.connected()?.records().next_back()?.metadata.clone());
    for instance in instances {
        instance.service_name = Arc::clone(&id.name).into();
        if let (Some(metadata), Some(last)) = (&mut instance.metadata, &last) {
            metadata.share(last);
        }
        last.clone_from(&instance.metadata);
    }
    id
}
