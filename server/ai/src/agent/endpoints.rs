//! The endpoints of agents: ephemeral instances in a service for each version.

use rand::seq::IndexedRandom as _;
use tandem_auth::resource::Action;
use tandem_naming::model::{Instance, ServiceId};

use super::encoded;
use super::model::{Card, Endpoint, Interface};
use crate::error::{INVALID, MISSING, Result};
use crate::{Registries, endpoint_service};

const GROUP: &str = "agent-endpoints";
const PATH_KEY: &str = "__nacos.agent.endpoint.path__";
const TRANSPORT_KEY: &str = "__nacos.agent.endpoint.transport__";
const TLS_KEY: &str = "__nacos.agent.endpoint.supportTls__";
/// From Nacos 3.1.1 and 3.2 on. An endpoint without these values lacks their keys.
const PROTOCOL_KEY: &str = "__nacos.agent.endpoint.protocol__";
const QUERY_KEY: &str = "__nacos.agent.endpoint.query__";
const VERSION_KEY: &str = "__nacos.agent.endpoint.protocolVersion__";
const TENANT_KEY: &str = "__nacos.agent.endpoint.tenant__";

fn interface(instance: &Instance) -> Interface {
    let meta = |key| instance.meta(key).unwrap_or_default().trim();
    let scheme = match meta(PROTOCOL_KEY) {
        other if !other.is_empty() && !other.eq_ignore_ascii_case("http") => other,
        _ if meta(TLS_KEY).eq_ignore_ascii_case("true") => "https",
        _ => "http",
    };
    let (Instance { ip, port, .. }, path, query) = (instance, meta(PATH_KEY), meta(QUERY_KEY));
    let host = if ip.contains(':') && !ip.starts_with('[') { format!("[{ip}]") } else { ip.to_string() };
    let slash = if path.is_empty() || path.starts_with('/') { "" } else { "/" };
    let mark = if query.is_empty() { "" } else { "?" };
    Interface {
        url: format!("{scheme}://{host}:{port}{slash}{path}{mark}{query}"),
        transport: meta(TRANSPORT_KEY).to_owned(),
        protocol_version: meta(VERSION_KEY).to_owned(),
        tenant: meta(TENANT_KEY).to_owned(),
        ..Interface::default()
    }
}

fn instance(endpoint: Endpoint) -> Instance {
    let Endpoint { transport, address, port, path, support_tls, protocol, query, protocol_version, tenant, .. } =
        endpoint;
    let transport = transport.unwrap_or_else(|| "JSONRPC".to_owned());
    let usual = [(PATH_KEY, path), (TRANSPORT_KEY, transport), (TLS_KEY, support_tls.to_string())];
    let later = [(PROTOCOL_KEY, protocol), (QUERY_KEY, query), (VERSION_KEY, protocol_version), (TENANT_KEY, tenant)];
    let given = usual.into_iter().chain(later.into_iter().filter(|(_, value)| !value.is_empty()));
    let metadata = Some(given.map(|(key, value)| (key.to_owned(), value)).collect());
    Instance { ip: address.into(), port, metadata, ..Instance::default() }
}

impl Registries<'_> {
    fn agent_service(self, name: &str, version: &str) -> Result<ServiceId> {
        Ok(self.naming.service(self.namespace(), GROUP, &endpoint_service(&encoded(name), version)?)?)
    }

    fn interfaces_of(self, name: &str, version: &str) -> Vec<Interface> {
        let instances = self.agent_service(name, version).map(|id| self.healthy_instances(&id));
        instances.unwrap_or_default().iter().map(interface).collect()
    }

    /// The healthy endpoints that clients have registered for a version.
    ///
    /// # Errors
    /// Without the permission.
    pub fn registered_interfaces(self, name: &str, version: &str) -> Result<Vec<Interface>> {
        self.permit_agent(name, Action::Read)?;
        Ok(self.interfaces_of(name, version))
    }

    /// Puts the registered endpoints into a card, if there are any. The URL becomes a random one, if possible of the preferred
    /// transport.
    pub(super) fn fill_endpoints(self, card: &mut Card, version: &str) {
        let all = self.interfaces_of(&card.profile.name, version);
        let preferred: Vec<_> =
            all.iter().filter(|it| it.transport.eq_ignore_ascii_case(&card.preferred_transport)).collect();
        let mut random = rand::rng();
        if let Some(chosen) = preferred.choose(&mut random).copied().or_else(|| all.choose(&mut random)).cloned() {
            (card.url, card.preferred_transport, card.additional_interfaces) =
                (chosen.url, chosen.transport, Some(all));
            // They follow from the fields above.
            card.supported_interfaces = None;
        }
    }

    /// The service and the instances by which a client serves one version of an agent. The agent need not exist yet.
    ///
    /// # Errors
    /// Unless all endpoints have the same version, and without the permission.
    pub fn agent_endpoints(self, name: &str, endpoints: Vec<Endpoint>) -> Result<(ServiceId, Vec<Instance>)> {
        self.permit_agent(name, Action::Write)?;
        let first = endpoints.first().ok_or_else(|| MISSING.because("Required parameter `endpoint` can't be null"))?;
        if first.version.trim().is_empty() {
            return Err(MISSING.because("Required parameter `endpoint.version` can't be empty or null"));
        }
        if endpoints.iter().any(|other| other.version != first.version) {
            return Err(INVALID.because("all endpoints of a batch must have the same version"));
        }
        Ok((self.agent_service(name, &first.version)?, endpoints.into_iter().map(instance).collect()))
    }
}
