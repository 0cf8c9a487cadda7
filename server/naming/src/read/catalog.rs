//! Details of services, clusters and instances for the console and operators (compat/spec/naming-api.md §9.2, §9.5,
//! §10.5–§10.8).

use std::sync::Arc;

use regex::{Regex, RegexBuilder};
use tandem_common::java::jackson;

use super::catalog_responses::{
    CatalogCluster, CatalogService, FullInstance, InstancePage, ServiceCounts, ServiceDetail, ServicePage,
    ServiceWithHosts,
};
use super::view::shown_in_order;
use crate::error::NamingError;
use crate::json::JsonBuffer;
use crate::model::health_checker::Secrets;
use crate::model::validate::{group_of, ipv4, name_of};
use crate::model::{Cluster, Service, ServiceState};

/// Maximum memory of a client's regular expression when it is compiled, bytes. It also limits the time.
const EXPRESSION_BYTES_MAX: usize = 1 << 20;

/// `GET service`.
pub fn service_detail(service: &Service, secrets: Secrets) -> Vec<u8> {
    jackson::to_vec(&ServiceDetail::of(service.id(), &service.read(), secrets))
}

/// `GET catalog/service`.
pub fn catalog_service(service: &Service, secrets: Secrets) -> Vec<u8> {
    jackson::to_vec(&CatalogService::of(service.id(), &service.read(), secrets))
}

/// Writes a cluster, as `catalog/service` shows it and as the record of a service contains it.
pub(crate) fn catalog_cluster(json: &mut JsonBuffer, service: &str, name: &str, cluster: &Cluster, empty: bool) {
    json.value(&CatalogCluster::of(service, name, cluster, empty, Secrets::Shown));
}

/// `GET catalog/instances`: one page of a cluster's instances.
pub fn instances_page(state: &ServiceState, cluster: &str, page: i32, size: i32) -> Result<Vec<u8>, NamingError> {
    let instances: Vec<_> =
        shown_in_order(state).into_iter().filter(|(name, _)| *name == cluster).flat_map(|(_, all)| all).collect();
    let count = i64::try_from(instances.len()).unwrap_or(i64::MAX);
    // The products wrap around, as in Java. Only the start is kept from being negative.
    let start = i64::from(page.wrapping_sub(1).wrapping_mul(size)).clamp(0, count);
    let end = i64::from(page.wrapping_mul(size)).min(count);
    if start > end {
        return Err(NamingError::illegal(format!("fromIndex({start}) > toIndex({end})")));
    }
    let place = |index: i64| usize::try_from(index).unwrap_or_default();
    let shown = instances.get(place(start)..place(end)).unwrap_or_default();
    Ok(jackson::to_vec(&InstancePage {
        list: shown.iter().map(|instance| FullInstance::of(instance)).collect(),
        count,
    }))
}

/// Compiles a Java regular expression that must match a whole text.
///
/// # Errors
/// If it is invalid.
pub fn expression(pattern: &str) -> Result<Regex, NamingError> {
    RegexBuilder::new(&format!("^(?:{pattern})$"))
        .size_limit(EXPRESSION_BYTES_MAX)
        .build()
        .map_err(|_| NamingError::illegal(format!("not a regular expression: {pattern}")))
}

/// Whether an expression matches the `group@@name:{}` of a service.
pub fn matches(service: &Service, expression: &Regex) -> bool {
    expression.is_match(&format!("{}:{{}}", service.id().name))
}

/// The parameters of `catalog/services`.
#[derive(Debug, Clone, Default)]
pub struct ServicesQuery<'a> {
    /// Namespace.
    pub namespace: &'a str,
    /// Page number from 0. Negative numbers count as 0.
    pub page: i32,
    /// Services on a page.
    pub size: i32,
    /// The `group@@name` to search for. Empty for all services.
    pub search: &'a str,
    /// Only services with this instance, `ip` or `ip:port`. Empty for all services.
    pub instance: &'a str,
    /// Only services with instances.
    pub only_filled: bool,
}

/// A page of these services, and the number of matches. `None` stands for an unknown namespace.
///
/// # Errors
/// If the search is no regular expression, or the instance is no address.
pub fn page_of(
    services: Option<Vec<Arc<Service>>>,
    query: &ServicesQuery<'_>,
) -> Result<(Vec<Arc<Service>>, usize), NamingError> {
    let Some(mut services) = services else { return Ok((Vec::new(), 0)) };
    if !tandem_common::java::is_blank(query.search) {
        let pattern: Vec<String> = tandem_common::java::split(query.search, "@@")
            .into_iter()
            .map(|part| if tandem_common::java::is_blank(part) { ".*".to_owned() } else { format!(".*{part}.*") })
            .collect();
        let expression = expression(&pattern.join("@@"))?;
        services.retain(|service| matches(service, &expression));
    }
    if query.only_filled {
        services.retain(|service| service.read().all().next().is_some());
    }
    if !tandem_common::java::is_blank(query.instance) && !services.is_empty() {
        let with_port = contains_port(query.instance)?;
        services.retain(|service| {
            service.read().all().any(|instance| {
                if with_port {
                    format!("{}:{}", instance.ip, instance.port) == query.instance
                } else {
                    instance.ip == query.instance
                }
            })
        });
    }
    let total = services.len();
    let size = usize::try_from(query.size).unwrap_or(0);
    if size < total {
        let start = usize::try_from(query.page.wrapping_mul(query.size)).unwrap_or(0);
        services = services.into_iter().skip(start).take(size.max(1)).collect();
    }
    Ok((services, total))
}

/// The services of a namespace in the order of the catalog from Nacos 2.0 on. Behind a load balancer, the pages of one list
/// come from different members.
pub fn in_later_order(mut services: Vec<Arc<Service>>) -> Vec<Arc<Service>> {
    tandem_common::java::object_hash_order(&mut services, true, |service| {
        let id = service.id();
        [&id.namespace, group_of(&id.name), name_of(&id.name)]
    });
    services
}

/// The official `IPUtil.containsPort`: whether an address has a port. Invalid addresses are refused.
fn contains_port(address: &str) -> Result<bool, NamingError> {
    let illegal = || {
        NamingError::illegal(format!(
            "The IP address(\"{address}\") is incorrect. If it is an IPv6 address, please use [] to enclose the IP part!"
        ))
    };
    if address.starts_with('[') {
        return match address.rsplit_once(']') {
            Some((_, "")) => Ok(false),
            Some((_, rest)) if rest.starts_with(':') => Ok(true),
            _ => Err(illegal()),
        };
    }
    let parts = tandem_common::java::split(address, ":");
    let ip = parts.first().copied().unwrap_or_default();
    match parts.len() {
        1 | 2 if ipv4(ip).is_some() => Ok(parts.len() == 2),
        1 | 2 => Err(NamingError::illegal(format!("The IPv4 address(\"{ip}\") is incorrect."))),
        _ => Err(illegal()),
    }
}

/// `GET catalog/services`.
pub fn services_json(services: &[Arc<Service>], total: usize) -> Vec<u8> {
    let service_list = services.iter().map(|service| ServiceCounts::of(service.id(), &service.read())).collect();
    jackson::to_vec(&ServicePage { service_list, count: if services.is_empty() { 0 } else { total } })
}

/// `GET catalog/services?withInstances=true`.
pub fn services_with_instances_json(services: &[Arc<Service>]) -> Vec<u8> {
    // One service at a time, because each is written under its lock.
    let mut json = JsonBuffer::new();
    json.array(services, |json, service| {
        let state = service.read();
        json.value(&ServiceWithHosts::of(service.id(), &state, &mut shown_in_order(&state)));
    });
    json.into_bytes()
}
