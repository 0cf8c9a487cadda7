//! Writes to services (compat/spec/naming-api.md §9.1, §9.3, §9.4).

use tandem_common::clock::now_ms;

use super::consistency::Consistency;
use super::instances::new_service;
use crate::changes::Change;
use crate::error::NamingError;
use crate::model::{Metadata, Selector, ServiceId, ServiceState, validate};
use crate::registry::Registry;

/// The settings of a service.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Share of healthy instances at or below which all are shown as healthy. Any number is valid.
    pub protect_threshold: f32,
    /// Metadata.
    pub metadata: Metadata,
    /// Selector.
    pub selector: Selector,
}

const CHANGED: Change =
    Change { persistent: true, ephemeral_local: false, ephemeral_peer: false, health: false, removed: false };

/// Creates an unknown service.
pub fn create(
    registry: &Registry,
    consistency: &Consistency,
    id: &ServiceId,
    settings: Settings,
) -> Result<(), NamingError> {
    if registry.get(id).is_some() {
        return Err(NamingError::illegal(format!("specified service already exists, serviceName : {}", id.name)));
    }
    validate::service(id)?;
    consistency.admit("a service")?;
    set(registry, id, settings, true, None);
    Ok(())
}

/// Changes a known service. Unlike in official Nacos, everything is validated before, so a refused update changes
/// nothing (compat/DIFFERENCES.md).
pub fn update(
    registry: &Registry,
    consistency: &Consistency,
    id: &ServiceId,
    settings: Settings,
) -> Result<(), NamingError> {
    consistency.admit("a service")?;
    set(registry, id, settings, false, None);
    Ok(())
}

/// Creates or changes a service as Nacos 2.x does, which also says the kind of its instances.
pub fn declare(
    registry: &Registry,
    consistency: &Consistency,
    id: &ServiceId,
    settings: Settings,
    is_ephemeral: bool,
) -> Result<(), NamingError> {
    validate::later_service(id)?;
    consistency.admit("a service")?;
    set(registry, id, settings, true, Some(is_ephemeral));
    Ok(())
}

/// Stores the settings. The clusters of a service that is created here keep their order of creation.
fn set(registry: &Registry, id: &ServiceId, settings: Settings, linked_clusters: bool, is_ephemeral: Option<bool>) {
    registry.upsert(
        id,
        || ServiceState { linked_clusters, ..new_service(id) },
        |state| {
            state.protect_threshold = settings.protect_threshold;
            state.metadata = settings.metadata;
            state.selector = settings.selector;
            state.declared = true;
            state.declared_ephemeral = is_ephemeral.or(state.declared_ephemeral);
            state.recorded_clusters = state.clusters.len();
            state.last_modified = now_ms();
            ((), CHANGED)
        },
    );
}

/// Removes a service with its instances. Official Nacos does so as well.
pub fn delete(registry: &Registry, consistency: &Consistency, id: &ServiceId) -> Result<(), NamingError> {
    let Some(service) = registry.get(id) else {
        return Err(NamingError::illegal(format!("specified service not exist, serviceName : {}", id.name)));
    };
    consistency.admit("removing a service")?;
    // The Raft group plans its entries from a copy of the service, which connected clients must not keep alive.
    registry.update(&service, |state| (*state.ephemeral.connected_mut() = Default::default(), Change::default()));
    registry.remove(id);
    Ok(())
}
