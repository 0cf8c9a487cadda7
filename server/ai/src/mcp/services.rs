//! The services behind MCP servers. Each version has one of its own, or refers to any other.
//!
//! A permission for a server covers only its own services. Referring to another one shows its instances to all readers of the
//! server, and needs the permission to read it. Registering there needs the permission to write it.
//!
//! An own service is named `NAME::VERSION`, and stays with its version when the server is renamed. If that name is in use, it is
//! `NAME:2::VERSION`, and so on.

use tandem_auth::resource::Action;
use tandem_common::compat::Parameter;
use tandem_naming::model::{Instance, ServiceId};
use tandem_naming_service::permitted;

use super::model::{EndpointSpec, FrontEndpoint, ServiceRef, StoredServer, Summary};
use super::{id_in, server_id};
use crate::error::{MISSING, NO_ENDPOINT_SERVICE, Result};
use crate::{Registries, endpoint_service, json};

const GROUP: &str = "mcp-endpoints";
const VERSION_KEY: &str = "_mcp_server_version";

impl StoredServer {
    /// The service of this version, if it is its own.
    pub(super) fn own_service(&self, version: &str) -> Option<&ServiceRef> {
        self.server
            .service_ref()
            .filter(|it| self.owns_unusual_service || it.version_of(&self.server.name) == Some(version))
    }
}

impl ServiceRef {
    /// The version of the server with this name after which the service is named.
    fn version_of(&self, name: &str) -> Option<&str> {
        let version = self.service_name.strip_prefix(name)?.strip_prefix("::")?;
        (self.group_name == GROUP && !version.contains(':')).then_some(version)
    }
}

impl Registries<'_> {
    pub(super) fn referred(
        self,
        ServiceRef { namespace_id, group_name, service_name, .. }: &ServiceRef,
    ) -> Result<ServiceId> {
        Ok(self.naming.service(namespace_id, group_name, service_name)?)
    }

    /// Whether a service is the own one of this version of another server than that with this id.
    async fn is_of_other(self, service_name: &str, id: &str, version: &str) -> Result<bool> {
        for other in self.all_named::<Summary>(|_| true).await?.iter().map(id_in).filter(|other| other != id) {
            let key = self.key::<StoredServer>(&server_id(&other, version));
            // Few documents have the name at all, and a damaged one must not stop other servers.
            let content = self.content(&key).await.ok().flatten().map(|(content, _)| content);
            let naming = content.filter(|it| str::from_utf8(it).is_ok_and(|text| text.contains(service_name)));
            let stored = naming.and_then(|content| json::parse::<StoredServer>(&content).ok());
            if stored.is_some_and(|it| it.own_service(version).is_some_and(|it| it.service_name == service_name)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The name for the own service of a version that has none: one that holds no other server's addresses.
    async fn unused_service(self, id: &str, name: &str, version: &str) -> Result<String> {
        let (mut service_name, mut number) = (endpoint_service(name, version)?, 1);
        loop {
            let service = self.naming.read().get(&self.naming.service(self.namespace(), GROUP, &service_name)?);
            let has_fixed = service.is_some_and(|it| !it.read().persistent.is_empty());
            if !has_fixed && !self.is_of_other(&service_name, id, version).await? {
                return Ok(service_name);
            }
            number += 1;
            service_name = endpoint_service(&format!("{name}:{number}"), version)?;
        }
    }

    /// Checks the permission for a service that a server refers to. One that is named like an own service counts as that from
    /// then on, so it needs the permission to write it if it is that of another server.
    async fn permit_reference(self, stored: &StoredServer, service: &ServiceRef) -> Result<()> {
        let id = self.referred(service)?;
        let action = match service.version_of(&stored.server.name).filter(|_| id.namespace == self.namespace()) {
            None => Action::Read,
            Some(version) if self.is_of_other(&service.service_name, &stored.server.id, version).await? => {
                Action::Write
            }
            Some(_) => return Ok(()),
        };
        Ok(permitted::checked(self.user, id, action).map(drop)?)
    }

    /// Notes the service of a remote version, and checks the permissions for all that it refers to. Without a specification,
    /// a `former` state of the version keeps its service.
    pub(super) async fn plan_service(
        self,
        stored: &mut StoredServer,
        version: &str,
        spec: Option<&EndpointSpec>,
        former: Option<&StoredServer>,
    ) -> Result<()> {
        let given = |name: &str| spec.and_then(|spec| spec.data.get(name)).map(json::text);
        // As at official nodes, the service is in the namespace of the server, whichever one the publisher names.
        let named = |group_name: String, service_name: String| ServiceRef {
            namespace_id: self.namespace().to_owned(),
            group_name,
            service_name,
            transport_protocol: given("transportProtocol"),
        };
        let kept = former.and_then(|it| it.server.service_ref());
        let own = former.and_then(|it| it.own_service(version));
        let (service, is_own) = match (spec, kept) {
            (Some(spec), _) if spec.is_ref() => {
                let [Some(_), Some(group), Some(name)] = ["namespaceId", "groupName", "serviceName"].map(given) else {
                    return Err(MISSING.because("`namespaceId`, `groupName`, `serviceName` should be in remoteServerConfig data if type is `REF`"));
                };
                let is_own = own.is_some_and(|own| own.group_name == group && own.service_name == name);
                (named(group, name), is_own)
            }
            (None, Some(kept)) => (kept.clone(), own.is_some()),
            _ => {
                let name = match own {
                    Some(own) => own.service_name.clone(),
                    None => self.unused_service(&stored.server.id, &stored.server.name, version).await?,
                };
                (named(GROUP.to_owned(), name), true)
            }
        };
        stored.owns_unusual_service = is_own && service.version_of(&stored.server.name) != Some(version);
        let remote = stored.server.remote_server_config.get_or_insert_default();
        remote.service_ref = Some(service.clone());
        let fronts: Vec<_> = remote.fronts().iter().filter_map(FrontEndpoint::service_ref).collect();
        for referred in fronts.iter().chain((!is_own).then_some(&service)) {
            if !is_own || self.referred(referred)? != self.referred(&service)? {
                self.permit_reference(stored, referred).await?;
            }
        }
        Ok(())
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
        let (found, stored) = self.stored_server(&summary, version).await?;
        let remote = stored.server.remote_server_config.clone().unwrap_or_default();
        // The backend of the protocol `http` is no MCP server. Its gateways register.
        let service = match stored.server.protocol.as_deref() {
            Some("http") => remote.fronts().iter().find_map(FrontEndpoint::service_ref),
            _ => remote.service_ref,
        };
        let service =
            service.ok_or_else(|| NO_ENDPOINT_SERVICE.because("The Mcp Server Ref endpoint service not found."))?;
        let service = ServiceRef { namespace_id: self.namespace().to_owned(), ..service };
        let is_of_version = stored.own_service(&found).is_some_and(|own| own.service_name == service.service_name);
        let is_own = service.group_name == GROUP && is_of_version || service.version_of(&stored.server.name).is_some();
        let metadata = (!version.trim().is_empty()).then(|| (VERSION_KEY.to_owned(), version.to_owned()));
        let instance = Instance {
            ip: address.into(),
            port,
            metadata: Some(metadata.into_iter().collect()),
            ..Instance::default()
        };
        Ok((permitted::checked(self.user.filter(|_| !is_own), self.referred(&service)?, Action::Write)?, instance))
    }
}
