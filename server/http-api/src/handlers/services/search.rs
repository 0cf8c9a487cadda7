//! The names of services in all namespaces (compat/spec/naming-api.md §9.6, §15).

use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};
use serde::Serialize;
use serde_json::{Value, json};
use tandem_auth::resource::{Action, ResourceKind};
use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::{Service, validate};
use tandem_naming::push::user_agent::{Agent, ClientType};
use tandem_naming::read::catalog;

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::{Dialect, Jackson, Render};
use crate::services::NamingCall;

/// The message of the JVM for a namespace without services.
const NO_NAMESPACE: &str = "Cannot invoke \"java.util.Map.entrySet()\" because the return value of \
                            \"com.alibaba.nacos.naming.core.ServiceManager.chooseServiceMap(String)\" is null";

/// The services that a search has found, by namespace.
pub(crate) struct FoundServices(IndexMap<String, Vec<Arc<Service>>>);

/// Finds the services whose names match a regular expression.
pub(crate) async fn search(call: NamingCall<'_>) -> Outcome<FoundServices> {
    let params = call.params();
    let namespace = params.spring_optional("namespaceId", "");
    let expression = catalog::expression(&format!(".*{}.*", params.spring_optional("expr", "")));
    let is_lenient = call.has(Behaviour::LaterV1);
    let responsible_only = match params.spring_bool("responsibleOnly") {
        Err(_) if is_lenient => false,
        parsed => parsed?,
    };
    let user = call.request.user.as_ref();
    let mut namespaces = vec![namespace.into()];
    if java::is_blank(namespace) {
        namespaces = call.naming().read().namespaces();
        namespaces
            .retain(|name| user.is_none_or(|user| user.may_some(ResourceKind::Service, Some(name), Action::Read)));
    }
    java::hash_order(&mut namespaces, false, |name| name.to_string());

    let mut found = IndexMap::new();
    for namespace in &namespaces {
        let services = call.naming().readable(user, namespace)?.or(is_lenient.then(Vec::new));
        let mut services = services.ok_or_else(|| ApiError::internal(NO_NAMESPACE))?;
        let expression = expression.as_ref().map_err(Clone::clone)?;
        services.retain(|service| {
            catalog::matches(service, expression)
                && (!responsible_only || call.services.distro().responsible(&service.id().name))
        });
        found.insert(namespace.to_string(), services);
    }
    Ok(FoundServices(found))
}

#[derive(Serialize)]
struct NamesByNamespace<'a> {
    /// Nacos 2.x has the names with their groups, under this key.
    #[serde(rename = "META-INF/services", skip_serializing_if = "Option::is_none")]
    grouped: Option<IndexMap<&'a str, Vec<String>>>,
    /// The key of Nacos 1.4. Tandem keeps it in later versions, for the programs that read it.
    services: IndexMap<&'a str, Vec<String>>,
    count: usize,
}

impl Render for FoundServices {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let by_namespace = |names: fn(&[Arc<Service>]) -> Vec<String>| {
            self.0.iter().map(|(namespace, services)| (namespace.as_str(), names(services))).collect()
        };
        let services = by_namespace(plain_names);
        if !dialect.has(Behaviour::LaterV1) {
            // Nacos 1.4 counts the namespaces.
            return Ok(Response::jackson(&NamesByNamespace { grouped: None, services, count: self.0.len() }));
        }
        let count = self.0.values().map(Vec::len).sum();
        Response::json(&NamesByNamespace { grouped: Some(by_namespace(grouped_names)), services, count })
    }
}

/// Names without groups and without repeats, in the order of a Java hash set.
fn plain_names(services: &[Arc<Service>]) -> Vec<String> {
    let names: IndexSet<&str> = services.iter().map(|service| validate::name_of(&service.id().name)).collect();
    let mut names = Vec::from_iter(names);
    java::hash_order(&mut names, false, |name| *name);
    names.into_iter().map(str::to_owned).collect()
}

/// Names with groups, in the order of a Java hash set.
fn grouped_names(services: &[Arc<Service>]) -> Vec<String> {
    let mut names: Vec<_> = services.iter().map(|service| service.id().name.to_string()).collect();
    java::hash_order(&mut names, false, String::clone);
    names
}

/// The names of all services, for clients before 1.0.
pub(crate) async fn all_names(call: NamingCall<'_>) -> Outcome<Jackson<Value>> {
    let agent = Agent::parse(&call.request.agent());
    let responsible_only = java::parse_bool(&call.params().optional("responsibleOnly", "false"));
    let services_in = |namespace: &str| {
        let mut services = call.naming().read().namespace(namespace).unwrap_or_default();
        services.retain(|service| !responsible_only || call.services.distro().responsible(&service.id().name));
        services
    };
    if agent.client == ClientType::Dns && agent.version.is_some_and(|version| version <= [1, 0, 1]) {
        // This list is sorted by the names with their groups, and has one name for each service.
        let services = services_in("public");
        let names: Vec<&str> = services.iter().map(|service| validate::name_of(&service.id().name)).collect();
        return Ok(Jackson(json!({"count": names.len(), "doms": names})));
    }
    let mut namespaces = call.naming().read().namespaces();
    java::hash_order(&mut namespaces, false, |name| name.to_string());
    let names: IndexMap<&str, _> =
        namespaces.iter().map(|namespace| (&**namespace, plain_names(&services_in(namespace)))).collect();
    Ok(Jackson(json!({"count": names.values().map(Vec::len).sum::<usize>(), "doms": names})))
}
