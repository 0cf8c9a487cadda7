//! The registry as adapters see it: they can find services and read them, and change nothing.

use std::sync::Arc;

use smol_str::SmolStr;
use tokio::sync::watch;

use super::host::Hosts;
use super::service_info::{self, InfoQuery};
use super::stamps::Stamps;
use crate::changes::Changes;
use crate::json::JsonBuffer;
use crate::model::{Instance, InstanceKey, Override, Service, ServiceId};
use crate::registry::Registry;

/// Reads the services of this node.
#[derive(Debug, Clone, Copy)]
pub struct Reader<'a>(&'a Registry);

impl<'a> Reader<'a> {
    /// A reader of this registry.
    pub fn new(registry: &'a Registry) -> Self {
        Reader(registry)
    }

    /// The service with this identity.
    pub fn get(self, id: &ServiceId) -> Option<Arc<Service>> {
        self.0.get(id)
    }

    /// The service with this namespace and grouped name.
    pub fn find(self, namespace: &str, name: &str) -> Option<Arc<Service>> {
        self.0.find(namespace, name)
    }

    /// All services, sorted by name inside each namespace.
    pub fn services(self) -> Vec<Arc<Service>> {
        self.0.services()
    }

    /// Number of services.
    pub fn count(self) -> usize {
        self.0.len()
    }

    /// The services of a namespace by grouped name. `None` if nothing was ever registered there.
    pub fn namespace(self, namespace: &str) -> Option<Vec<Arc<Service>>> {
        self.0.namespace(namespace)
    }

    /// All namespaces that were ever used, in order of first use.
    pub fn namespaces(self) -> Vec<SmolStr> {
        self.0.namespaces()
    }

    /// The addresses of a service that [stay offline](Override::stays_offline) and have no registration now. The service itself
    /// may have ended.
    pub fn absent_offline(self, id: &ServiceId) -> Vec<InstanceKey> {
        let Some(overrides) = self.0.overrides(id) else { return Vec::new() };
        let offline = overrides.iter().filter(|(_, changes)| changes.stays_offline());
        let mut addresses: Vec<_> = offline.map(|(key, _)| key.clone()).collect();
        if let Some(service) = self.get(id) {
            let state = service.read();
            addresses.retain(|key| state.record(key).is_none());
        }
        addresses
    }

    /// The services in which an address [stays offline](Override::stays_offline), including those that have ended.
    pub fn services_with_offline(self) -> Vec<ServiceId> {
        let all = self.0.all_overrides().into_iter();
        all.filter(|(_, overrides)| overrides.values().any(Override::stays_offline)).map(|(id, _)| id).collect()
    }

    /// Changes whenever a service is created or removed.
    pub fn names_revision(self) -> watch::Receiver<u64> {
        self.0.names_revision()
    }

    /// The services that change from now on.
    pub fn changes(self) -> Changes {
        self.0.subscribe()
    }

    /// The instances that clients of Nacos 2.x get, and whether the protect threshold is reached. All are healthy then.
    pub fn served(self, id: &ServiceId, query: &InfoQuery<'_>) -> (Vec<Instance>, bool) {
        let Some(service) = self.get(id) else { return (Vec::new(), false) };
        let state = service.read();
        let all = state.all_shown().filter(|_| state.enabled);
        let (shown, protected) = query.select(all, state.protection(), |it| (&it.cluster_name, it.enabled, it.healthy));
        (
            shown.into_iter().map(|it| Instance { healthy: it.healthy || protected, ..it.into_owned() }).collect(),
            protected,
        )
    }

    /// The instances of a service for `/v2` and `/v3`. An unknown service has none.
    pub fn hosts(self, id: &ServiceId) -> Arc<Hosts> {
        self.get(id).map(|service| service.hosts()).unwrap_or_default()
    }

    /// The clock for the `lastRefTime` of lists.
    pub fn stamps(self) -> &'a Arc<Stamps> {
        self.0.stamps()
    }

    /// Writes that list as gRPC clients get it.
    pub fn write_served(self, json: &mut JsonBuffer, id: &ServiceId, query: &InfoQuery<'_>) {
        service_info::write(json, self.0, id, query, self.stamps().now());
    }

    /// That list as Nacos 2.x gives it at `/v1`.
    pub fn served_at_v1(self, id: &ServiceId, query: &InfoQuery<'_>) -> Vec<u8> {
        service_info::for_v1(self.0, id, query, self.stamps().now())
    }
}
