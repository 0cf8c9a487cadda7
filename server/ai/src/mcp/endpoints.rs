//! The services behind MCP servers. Each version has one of its own, or refers to any other.
//!
//! A permission for a server covers only its own services. Referring to another one shows its instances to all readers of the
//! server, and needs the permission to read it. Registering there needs the permission to write it.

use serde::Deserialize as _;
use tandem_auth::resource::Action;
use tandem_common::compat::Parameter;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Cluster, DEFAULT_CLUSTER, HealthChecker, Instance, InstanceId, Selector, ServiceId};
use tandem_naming::write::services::Settings;
use tandem_naming_service::permitted;
use tandem_naming_service::services::{Rules, ServiceError};

use super::model::{Endpoint, EndpointSpec, FrontEndpoint, RemoteServer, Server, ServiceRef};
use crate::error::{INVALID, MISSING, NO_ENDPOINT_SERVICE, Result};
use crate::{Registries, endpoint_service, json};

const GROUP: &str = "mcp-endpoints";
/// In the metadata of a service that the registry has created for fixed addresses.
const CREATED_MARK: &str = "__nacos.ai.mcp.service__";
const VERSION_KEY: &str = "_mcp_server_version";
/// Maximum number of front endpoints. Each may stand for all instances of a service.
const FRONTS_MAX: usize = 100;

/// A fixed address of a server: a persistent instance without a health check.
pub(super) struct Backend {
    service: ServiceId,
    instance: Instance,
}

impl RemoteServer {
    fn fronts(&self) -> &[FrontEndpoint] {
        self.front_endpoint_config_list.as_deref().unwrap_or_default()
    }
}

impl FrontEndpoint {
    fn is(&self, endpoint_type: &str) -> bool {
        self.endpoint_type.as_deref() == Some(endpoint_type)
    }

    fn service_ref(&self) -> Option<ServiceRef> {
        ServiceRef::deserialize(self.endpoint_data.as_ref().filter(|_| self.is("REF"))?).ok()
    }

    /// The host and port of a `DIRECT` one.
    fn address(&self) -> (String, i32) {
        let text = self.endpoint_data.as_ref().map(json::text).unwrap_or_default();
        let has_port = |(host, _): &(&str, &str)| !host.contains(':') || host.ends_with(']');
        let parts = text.rsplit_once(':').filter(has_port);
        let given = parts.and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
        given.unwrap_or((text, if self.protocol.as_deref() == Some("http") { 80 } else { 443 }))
    }
}

impl Registries<'_> {
    fn referred(self, ServiceRef { namespace_id, group_name, service_name, .. }: &ServiceRef) -> Result<ServiceId> {
        Ok(self.naming.service(namespace_id, group_name, service_name)?)
    }

    /// Checks the permission for a service, unless it is one of the server with this name.
    fn permit_service(self, name: &str, id: ServiceId, action: Action) -> Result<ServiceId> {
        let version = name_of(&id.name).strip_prefix(name).and_then(|rest| rest.strip_prefix("::"));
        let is_own = id.namespace == self.namespace()
            && group_of(&id.name) == GROUP
            && version.is_some_and(|it| !it.contains(':'));
        Ok(permitted::checked(self.user.filter(|_| !is_own), id, action)?)
    }

    /// The present endpoints of a remote server: those that serve it, and those at which clients reach it.
    pub(super) fn endpoints_of(self, server: &Server) -> (Vec<Endpoint>, Vec<Endpoint>) {
        let Some(remote) = &server.remote_server_config else { return Default::default() };
        let of_service = |service: Option<&ServiceRef>, shared: Endpoint| -> Vec<_> {
            let instances = service.and_then(|it| self.referred(it).ok()).map(|id| self.healthy_instances(&id));
            let endpoint = |it: Instance| Endpoint { address: it.ip.to_string(), port: it.port, ..shared.clone() };
            instances.into_iter().flatten().map(endpoint).collect()
        };
        let (service, path) = (remote.service_ref.as_ref(), remote.export_path.clone());
        let protocol = service.and_then(|it| it.transport_protocol.clone());
        let backends = of_service(service, Endpoint { protocol, path, ..Endpoint::default() });
        let of_front = |front: &FrontEndpoint| {
            let FrontEndpoint { protocol, path, headers, .. } = front.clone();
            let shared = Endpoint { protocol, path, headers, ..Endpoint::default() };
            if front.is("REF") {
                of_service(front.service_ref().as_ref(), shared)
            } else if front.is("DIRECT") {
                let (address, port) = front.address();
                vec![Endpoint { address, port, ..shared }]
            } else {
                backends.clone()
            }
        };
        let fronts = remote.fronts().iter().take(FRONTS_MAX).flat_map(of_front).collect();
        (backends, fronts)
    }

    /// Validates the endpoints of a version, and notes its service in the specification.
    pub(super) fn plan_endpoints(
        self,
        server: &mut Server,
        version: &str,
        spec: Option<EndpointSpec>,
    ) -> Result<Option<Backend>> {
        let own = endpoint_service(&server.name, version)?;
        if server.is_local() {
            return Ok(None);
        }
        let given = |name: &str| spec.as_ref().and_then(|spec| spec.data.get(name)).map(json::text);
        let is_ref = spec.as_ref().map(|spec| spec.r#type.eq_ignore_ascii_case("REF"));
        let (group_name, service_name) = match (is_ref, ["namespaceId", "groupName", "serviceName"].map(given)) {
            (Some(true), [Some(_), Some(group), Some(name)]) => (group, name),
            (Some(true), _) => {
                let why =
                    "`namespaceId`, `groupName`, `serviceName` should be in remoteServerConfig data if type is `REF`";
                return Err(MISSING.because(why));
            }
            _ => (GROUP.to_owned(), own),
        };
        // As at official nodes, the service is in the namespace of the server, whichever one the publisher names.
        let (namespace_id, transport_protocol) = (self.namespace().to_owned(), given("transportProtocol"));
        let service_ref = ServiceRef { namespace_id, group_name, service_name, transport_protocol };
        let service = self.permit_service(&server.name, self.referred(&service_ref)?, Action::Read)?;
        let remote = server.remote_server_config.get_or_insert_default();
        remote.service_ref = Some(service_ref);
        if remote.fronts().len() > FRONTS_MAX {
            return Err(INVALID.because(format!("a server has at most {FRONTS_MAX} front endpoints")));
        }
        for front in remote.fronts().iter().filter_map(FrontEndpoint::service_ref) {
            self.permit_service(&server.name, self.referred(&front)?, Action::Read)?;
        }
        if is_ref != Some(false) {
            return Ok(None);
        }
        let (Some(ip), Some(Ok(port))) = (given("address"), given("port").map(|port| port.parse())) else {
            return Err(MISSING.because("an `endpointSpecification` of the type `DIRECT` needs `address` and `port`"));
        };
        self.naming.check_new_service(&service)?;
        let instance =
            Instance { ip: ip.into(), port, ephemeral: false, instance_id: InstanceId::Usual, ..Instance::default() };
        Ok(Some(Backend {
            instance: self.naming.check_registration(&service, instance, &Default::default())?,
            service,
        }))
    }

    pub(super) async fn register_backend(self, Backend { service, instance }: &Backend) -> Result<()> {
        let metadata = [(CREATED_MARK.to_owned(), "true".to_owned())].into();
        let settings = Settings { protect_threshold: 0.0, metadata, selector: Selector::None };
        if let Err(ServiceError::Failed(error)) =
            self.naming.create_service(Rules::Later, service, &settings, Some(false)).await
        {
            return Err(error.into());
        }
        // Before the instance, so that no node ever connects to it.
        if !self.naming.read().get(service).is_some_and(|known| known.read().clusters.contains_key(DEFAULT_CLUSTER)) {
            let unchecked = Cluster { health_checker: HealthChecker::None, ..Cluster::default() };
            self.naming.update_cluster(service, DEFAULT_CLUSTER, &unchecked).await?;
        }
        Ok(self.naming.register_all(service, std::slice::from_ref(instance)).await?)
    }

    /// Removes the fixed addresses of a version, with the service that was created for them.
    pub(super) async fn remove_backends(self, name: &str, version: &str) -> Result<()> {
        let id =
            endpoint_service(name, version).ok().and_then(|it| self.naming.service(self.namespace(), GROUP, &it).ok());
        let service = id.and_then(|id| self.naming.read().get(&id));
        let Some(service) = service.filter(|it| it.read().metadata.contains_key(CREATED_MARK)) else { return Ok(()) };
        let instances: Vec<_> = service.read().all().cloned().collect();
        for instance in &instances {
            self.naming.deregister(service.id(), instance).await?;
        }
        match self.naming.delete_service(Rules::Later, service.id()).await {
            Err(ServiceError::Failed(error)) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// The service and the instance by which a client serves a version of a server.
    ///
    /// # Errors
    /// If the server or version is unknown or has no service, and without the permission.
    pub async fn mcp_endpoint(
        self,
        name: &str,
        version: &str,
        address: &str,
        port: i32,
    ) -> Result<(ServiceId, Instance)> {
        self.naming.check_parameter(Parameter::McpName, name)?;
        let summary = self.find_server("", name, Action::Write).await?.ok_or_else(|| self.unknown_server("", name))?;
        let Server { protocol, remote_server_config, .. } = self.stored_server(&summary, version).await?.1.server;
        let remote = remote_server_config.unwrap_or_default();
        // The backend of the protocol `http` is no MCP server. Its gateways register.
        let service = match protocol.as_deref() {
            Some("http") => remote.fronts().iter().find_map(FrontEndpoint::service_ref),
            _ => remote.service_ref,
        };
        let service =
            service.ok_or_else(|| NO_ENDPOINT_SERVICE.because("The Mcp Server Ref endpoint service not found."))?;
        let service = self.referred(&ServiceRef { namespace_id: self.namespace().to_owned(), ..service })?;
        let metadata = (!version.trim().is_empty()).then(|| (VERSION_KEY.to_owned(), version.to_owned()));
        let instance = Instance {
            ip: address.into(),
            port,
            metadata: Some(metadata.into_iter().collect()),
            ..Instance::default()
        };
        Ok((self.permit_service(name, service, Action::Write)?, instance))
    }
}
