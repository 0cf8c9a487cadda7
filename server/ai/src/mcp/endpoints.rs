//! The addresses of MCP servers. A fixed one is a persistent instance without a health check.
//!
//! Instances cannot be part of the transaction of a version. So its document holds a fixed address, and is served with it, until the
//! service has it.

use serde::Deserialize as _;
use tandem_config::store::write::Source;
use tandem_naming::model::{Cluster, DEFAULT_CLUSTER, HealthChecker, Instance, InstanceId, Selector, ServiceId};
use tandem_naming::write::services::Settings;
use tandem_naming_service::services::{ServiceError, ServiceRules};

use super::model::{Address, Endpoint, EndpointSpec, FrontEndpoint, RemoteServer, Server, ServiceRef, StoredServer};
use super::{FormerEndpoints, server_id};
use crate::change::Change;
use crate::error::{INVALID, MISSING, Result};
use crate::{Registries, json};

/// In the metadata of a service that the registry has created for fixed addresses.
const CREATED_MARK: &str = "__nacos.ai.mcp.service__";
/// Maximum number of front endpoints. Each may stand for all instances of a service.
const FRONTS_MAX: usize = 100;
/// Maximum bytes of protocol, path and headers, which a response repeats for each instance.
const REPEATED_BYTES_MAX: usize = 8 << 10;
/// Maximum memory for the endpoints in a response, and that of one besides its texts, bytes.
const MEMORY_MAX: usize = 32 << 20;
const ENDPOINT_MEMORY: usize = 400;
/// Headers take up to this many times their bytes in memory.
const HEADER_FACTOR: usize = 32;

/// A service and the instances in it that end with a version.
pub(super) type Backends = (ServiceId, Vec<Instance>);

impl EndpointSpec {
    pub(super) fn is_ref(&self) -> bool {
        self.r#type.eq_ignore_ascii_case("REF")
    }

    fn address(&self) -> Result<Address> {
        let [ip, port] = ["address", "port"].map(|name| self.data.get(name).map(json::text));
        let address = ip.zip(port.and_then(|port| port.parse().ok())).map(|(ip, port)| Address { ip, port });
        address.ok_or_else(|| {
            MISSING.because("an `endpointSpecification` of the type `DIRECT` needs `address` and `port`")
        })
    }
}

impl Endpoint {
    /// The bytes of its protocol and path, and those of its headers.
    fn bytes(&self) -> (usize, usize) {
        let texts = [&self.protocol, &self.path].into_iter().flatten().map(String::len).sum();
        (texts, self.headers.as_ref().and_then(|it| serde_json::to_vec(it).ok()).map_or(0, |json| json.len()))
    }
}

impl RemoteServer {
    /// What the endpoints of its service have in common.
    fn shared(&self) -> Endpoint {
        let protocol = self.service_ref.as_ref().and_then(|it| it.transport_protocol.clone());
        Endpoint { protocol, path: self.export_path.clone(), ..Endpoint::default() }
    }

    fn check_size(&self) -> Result<()> {
        if self.fronts().len() > FRONTS_MAX {
            return Err(INVALID.because(format!("a server has at most {FRONTS_MAX} front endpoints")));
        }
        let mut sizes = self.fronts().iter().map(FrontEndpoint::shared).chain([self.shared()]).map(|it| it.bytes());
        match sizes.all(|(texts, headers)| texts + headers <= REPEATED_BYTES_MAX) {
            true => Ok(()),
            false => Err(INVALID
                .because(format!("protocol, path and headers of an endpoint have at most {REPEATED_BYTES_MAX} bytes"))),
        }
    }

    pub(super) fn fronts(&self) -> &[FrontEndpoint] {
        self.front_endpoint_config_list.as_deref().unwrap_or_default()
    }
}

impl FrontEndpoint {
    fn is(&self, endpoint_type: &str) -> bool {
        self.endpoint_type.as_deref() == Some(endpoint_type)
    }

    fn shared(&self) -> Endpoint {
        Endpoint {
            protocol: self.protocol.clone(),
            path: self.path.clone(),
            headers: self.headers.clone(),
            ..Endpoint::default()
        }
    }

    pub(super) fn service_ref(&self) -> Option<ServiceRef> {
        ServiceRef::deserialize(self.endpoint_data.as_ref().filter(|_| self.is("REF"))?).ok()
    }

    /// The host and port of a `DIRECT` one.
    fn address(&self) -> Address {
        let text = self.endpoint_data.as_ref().map(json::text).unwrap_or_default();
        let has_port = |(host, _): &(&str, &str)| !host.contains(':') || host.ends_with(']');
        let parts = text.rsplit_once(':').filter(has_port);
        let given = parts.and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
        let (ip, port) = given.unwrap_or((text, if self.protocol.as_deref() == Some("http") { 80 } else { 443 }));
        Address { ip, port }
    }
}

impl Registries<'_> {
    fn addresses(self, service: Option<&ServiceRef>) -> Vec<Address> {
        let instances = service.and_then(|it| self.referred(it).ok()).map(|id| self.healthy_instances(&id));
        instances.into_iter().flatten().map(|it| Address { ip: it.ip.to_string(), port: it.port }).collect()
    }

    /// The present endpoints of a remote server: those that serve it, and those at which clients reach it.
    pub(super) fn endpoints_of(self, server: &Server, pending: &[Address]) -> Result<(Vec<Endpoint>, Vec<Endpoint>)> {
        let Some(remote) = &server.remote_server_config else { return Ok(Default::default()) };
        let mut memory = 0;
        let mut at = |addresses: &[Address], shared: Endpoint| -> Result<Vec<_>> {
            let (texts, headers) = shared.bytes();
            memory += addresses.len() * (ENDPOINT_MEMORY + texts + HEADER_FACTOR * headers);
            if memory > MEMORY_MAX {
                return Err(INVALID.because(
                    "this version has too many endpoints for one response: release it with fewer front endpoints",
                ));
            }
            Ok(addresses
                .iter()
                .map(|it| Endpoint { address: it.ip.clone(), port: it.port, ..shared.clone() })
                .collect())
        };
        let mut own = self.addresses(remote.service_ref.as_ref());
        own.extend(Vec::from_iter(pending.iter().filter(|it| !own.contains(it)).cloned()));
        let (backends, mut fronts) = (at(&own, remote.shared())?, Vec::new());
        for front in remote.fronts().iter().take(FRONTS_MAX) {
            fronts.extend(match front.endpoint_type.as_deref() {
                Some("REF") => at(&self.addresses(front.service_ref().as_ref()), front.shared())?,
                Some("DIRECT") => at(&[front.address()], front.shared())?,
                _ => at(&own, remote.shared())?,
            });
        }
        Ok((backends, fronts))
    }

    /// Validates the endpoints of a remote version, and notes them in its document.
    pub(super) async fn plan_endpoints(
        self,
        stored: &mut StoredServer,
        version: &str,
        spec: Option<&EndpointSpec>,
        former: Option<&StoredServer>,
        former_endpoints: FormerEndpoints,
    ) -> Result<()> {
        let is_replaced = former_endpoints == FormerEndpoints::Replaced;
        let former = former.filter(|former| !is_replaced || former.own_service(version).is_some());
        let check_size = |stored: &StoredServer| {
            stored.server.remote_server_config.as_ref().map_or(Ok(()), RemoteServer::check_size)
        };
        check_size(stored)?;
        self.plan_service(stored, version, spec, former).await?;
        check_size(stored)?;
        let Some(own) = stored.own_service(version) else { return Ok(()) };
        let mut pending = former.map(|former| former.pending.clone()).unwrap_or_default();
        if let Some(spec) = spec.filter(|spec| !spec.is_ref()) {
            let (address, service) = (spec.address()?, self.referred(own)?);
            self.naming.check_new_service(&service)?;
            self.instance(&service, &address)?;
            pending.retain(|known| !is_replaced && *known != address);
            pending.push(address);
        }
        stored.pending = pending;
        Ok(())
    }

    fn instance(self, service: &ServiceId, Address { ip, port }: &Address) -> Result<Instance> {
        let instance = Instance {
            ip: ip.into(),
            port: *port,
            ephemeral: false,
            instance_id: InstanceId::Usual,
            ..Instance::default()
        };
        Ok(self.naming.check_registration(service, instance, &Default::default())?)
    }

    /// Moves the pending addresses of a version into its service.
    pub(super) async fn register_pending(self, id: &str, version: &str, source: &Source) -> Result<()> {
        let (data_id, mut change, mut registered) = (server_id(id, version), Change::new(self, source), None);
        loop {
            let Some(mut stored) = change.read::<StoredServer>(&data_id).await? else {
                // It was deleted meanwhile.
                return self.remove_backends(registered.as_slice()).await;
            };
            let Some(own) = stored.own_service(version).filter(|_| !stored.pending.is_empty()) else {
                return Ok(());
            };
            let service = self.referred(own)?;
            let instances =
                stored.pending.drain(..).map(|it| self.instance(&service, &it)).collect::<Result<Vec<_>>>()?;
            self.register_backends(&service, &instances).await?;
            registered = Some((service, instances));
            change.put(&data_id, &stored.server.name, &stored).await?;
            if change.commit().await? {
                return Ok(());
            }
        }
    }

    async fn register_backends(self, service: &ServiceId, instances: &[Instance]) -> Result<()> {
        let metadata = [(CREATED_MARK.to_owned(), "true".to_owned())].into();
        let settings = Settings { protect_threshold: 0.0, metadata, selector: Selector::None };
        if let Err(ServiceError::Failed(error)) =
            self.naming.create_service(ServiceRules::Later, service, &settings, Some(false)).await
        {
            return Err(error.into());
        }
        // Before the instance, so that no node ever connects to it.
        if !self.naming.read().get(service).is_some_and(|known| known.read().clusters.contains_key(DEFAULT_CLUSTER)) {
            let unchecked = Cluster { health_checker: HealthChecker::None, ..Cluster::default() };
            self.naming.update_cluster(service, DEFAULT_CLUSTER, &unchecked, true).await?;
        }
        Ok(self.naming.register_all(service, instances).await?)
    }

    /// If a release of this server has a fixed address, removes the other fixed addresses from its service.
    pub(super) async fn remove_other_addresses(self, server: &Server, spec: Option<&EndpointSpec>) -> Result<()> {
        let Some(spec) = spec.filter(|spec| !spec.is_ref() && !server.is_local()) else { return Ok(()) };
        let Some(service) = server.service_ref() else { return Ok(()) };
        let id = self.referred(service)?;
        let kept = self.instance(&id, &spec.address()?)?.key();
        let Some(service) = self.naming.read().get(&id) else { return Ok(()) };
        let others: Vec<_> = service.read().persistent.values().filter(|it| it.key() != kept).cloned().collect();
        for instance in &others {
            self.naming.remove_instance(&id, instance).await?;
        }
        Ok(())
    }

    /// The fixed addresses of a version. In a service that was created for them, that is all instances.
    pub(super) fn backends_of(self, stored: &StoredServer, version: &str) -> Option<Backends> {
        let service = self.naming.read().get(&self.referred(stored.own_service(version)?).ok()?)?;
        let state = service.read();
        let is_created = state.metadata.contains_key(CREATED_MARK);
        let instances: Vec<_> = state.all().filter(|it| is_created || !it.ephemeral).cloned().collect();
        (is_created || !instances.is_empty()).then(|| (service.id().clone(), instances))
    }

    /// Removes fixed addresses, and the services that are empty then.
    pub(super) async fn remove_backends(self, all: &[Backends]) -> Result<()> {
        for (service, instances) in all {
            for instance in instances {
                self.naming.remove_instance(service, instance).await?;
            }
            if let Err(ServiceError::Failed(error)) = self.naming.delete_service(ServiceRules::Later, service).await {
                return Err(error.into());
            }
        }
        Ok(())
    }
}
