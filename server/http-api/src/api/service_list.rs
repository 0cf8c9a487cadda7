//! Names of services (compat/spec/naming-api.md §9.5, §9.6, §15).

use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};
use serde::Serialize;
use tandem_auth::resource::{Action, Kind};
use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::{Service, validate};
use tandem_naming::push::user_agent::{Agent, ClientType};
use tandem_naming::read::catalog;
use tandem_naming::read::selection::Order;
use tandem_naming::read::service_names::{self, Query};
use tandem_node::Node;

use super::instance::namespace;
use crate::listing::Listing;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::Answer;

/// The official `NumberUtils.toInt`: returns 0 for a text that is no number.
pub(crate) fn int_or_zero(text: &str) -> i32 {
    java::parse_int(text).unwrap_or(0)
}

#[derive(Serialize)]
struct NamesByNamespace<'a> {
    services: IndexMap<&'a str, Vec<String>>,
    count: usize,
}

/// `doms` is a list of names, or has one for each namespace.
#[derive(Serialize)]
struct DomNames<T> {
    count: usize,
    doms: T,
}

/// `GET service/list`.
pub(super) fn list<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let page = int_or_zero(&params.required("pageNo")?);
        let size = int_or_zero(&params.required("pageSize")?);
        let group = params.optional("groupName", "DEFAULT_GROUP");
        let (namespace, selector) = (namespace(params), params.optional("selector", ""));
        let query = Query { namespace: &namespace, group: &group, selector: &selector, page, size };
        let names =
            Listing::of_names(&query, Order::Names).respond(node, request, |all| service_names::page(all, query));
        Response::json(&names.await??)
    })
}

/// Nacos 2.x has the names with their groups, under this key, and counts them.
#[derive(Serialize)]
struct LaterNames<'a> {
    #[serde(rename = "META-INF/services")]
    grouped: IndexMap<&'a str, Vec<String>>,
    /// For programs that read the key of 1.4.
    services: IndexMap<&'a str, Vec<String>>,
    count: usize,
}

/// `GET service/names`.
pub(super) fn names<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let namespace = params.spring_optional("namespaceId", "");
        let expression = catalog::expression(&format!(".*{}.*", params.spring_optional("expr", "")));
        let is_later = node.compat().has(Behaviour::LaterV1);
        let responsible_only =
            params.spring_bool("responsibleOnly").or_else(|error| if is_later { Ok(false) } else { Err(error) })?;
        let user = request.user.as_ref();
        let mut namespaces = vec![namespace.into()];
        if java::is_blank(namespace) {
            namespaces = node.naming.read().namespaces();
            namespaces.retain(|it| user.is_none_or(|user| user.may_some(Kind::Service, Some(it), Action::Read)));
        }
        java::hash_order(&mut namespaces, false, |name| name.to_string());
        let (mut found, mut grouped) = (IndexMap::new(), IndexMap::new());
        for namespace in &namespaces {
            let mut services = node.naming.readable(user, namespace)?.or(is_later.then(Vec::new)).ok_or_else(|| {
                ApiError::internal(
                    "Cannot invoke \"java.util.Map.entrySet()\" because the return value of \
                     \"com.alibaba.nacos.naming.core.ServiceManager.chooseServiceMap(String)\" is null",
                )
            })?;
            let expression = expression.as_ref().map_err(Clone::clone)?;
            services.retain(|service| {
                catalog::matches(service, expression)
                    && (!responsible_only || node.distro.responsible(&service.id().name))
            });
            found.insert(&**namespace, name_set(&services));
            let mut names: Vec<_> = services.iter().map(|service| service.id().name.to_string()).collect();
            java::hash_order(&mut names, false, String::clone);
            grouped.insert(&**namespace, names);
        }
        if is_later {
            return Response::json(&LaterNames {
                count: grouped.values().map(Vec::len).sum(),
                grouped,
                services: found,
            });
        }
        Ok(Response::jackson(&NamesByNamespace { count: found.len(), services: found }))
    })
}

/// Names without groups and without repeats, in the order of a Java hash set.
fn name_set(services: &[Arc<Service>]) -> Vec<String> {
    let names: IndexSet<&str> = services.iter().map(|service| validate::name_of(&service.id().name)).collect();
    let mut names = Vec::from_iter(names);
    java::hash_order(&mut names, false, |name| *name);
    names.into_iter().map(str::to_owned).collect()
}

/// `GET api/allDomNames`.
pub(super) fn all_dom_names<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let agent = Agent::parse(&request.agent());
        let responsible_only = java::parse_bool(&request.params.optional("responsibleOnly", "false"));
        let shown = |service: &Arc<Service>| !responsible_only || node.distro.responsible(&service.id().name);
        if agent.client == ClientType::Dns && agent.version.is_some_and(|version| version <= [1, 0, 1]) {
            // Sorted by grouped names, with one name per service.
            let services = node.naming.read().namespace("public").unwrap_or_default();
            let names: Vec<&str> = services
                .iter()
                .filter(|service| shown(service))
                .map(|service| validate::name_of(&service.id().name))
                .collect();
            return Ok(Response::jackson(&DomNames { count: names.len(), doms: names }));
        }
        let mut namespaces = node.naming.read().namespaces();
        java::hash_order(&mut namespaces, false, |name| name.to_string());
        let mut doms = IndexMap::new();
        for namespace in &namespaces {
            let mut services = node.naming.read().namespace(namespace).unwrap_or_default();
            services.retain(&shown);
            doms.insert(&**namespace, name_set(&services));
        }
        Ok(Response::jackson(&DomNames { count: doms.values().map(Vec::len).sum(), doms }))
    })
}
