//! Details of services, clusters and instances for the console and operators (compat/spec/naming-api.md §9.2, §9.5,
//! §10.5–§10.8).

use std::sync::Arc;

use regex::{Regex, RegexBuilder};
use tandem_common::name_index::{Pattern, Search};
use tandem_java::jackson;

use super::catalog_responses::{
    CatalogCluster, CatalogService, FullInstance, InstancePage, ServiceCounts, ServiceDetail, ServicePage,
    ServiceWithHosts,
};
use super::selection::{Order, Selected, Selection, retain};
use super::view::shown_in_order;
use crate::error::NamingError;
use crate::json::JsonBuffer;
use crate::model::health_checker::Secrets;
use crate::model::validate::ipv4;
use crate::model::{Cluster, Instance, Service};

/// Maximum memory of a client's regular expression when it is compiled, bytes. It also limits the time.
const EXPRESSION_BYTES_MAX: usize = 1 << 20;

/// The fields that a version of Nacos shows of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fields {
    /// Those of Nacos 1.4.
    OfNacos14,
    /// Nacos 2.x adds the context of a selector, and shows the real port of a health check.
    OfNacos2,
    /// Nacos 3.1 has renamed a field of clusters, so both names are shown.
    WithNewNames,
}

/// `GET service`.
pub fn service_detail(service: &Service, secrets: Secrets, fields: Fields) -> Vec<u8> {
    jackson::to_vec(&ServiceDetail::of(service.id(), &service.read(), secrets, fields))
}

/// `GET catalog/service`.
pub fn catalog_service(service: &Service, secrets: Secrets, fields: Fields) -> Vec<u8> {
    jackson::to_vec(&CatalogService::of(service.id(), &service.read(), secrets, fields))
}

/// Writes a cluster, as `catalog/service` shows it and as the record of a service contains it.
pub(crate) fn catalog_cluster(json: &mut JsonBuffer, service: &str, name: &str, cluster: &Cluster, empty: bool) {
    json.value(&CatalogCluster::of(service, name, cluster, empty, Secrets::Shown));
}

/// `GET catalog/instances`: one page of a cluster's instances.
pub fn instances_page(service: &Service, cluster: &str, page: i32, size: i32) -> Result<Vec<u8>, NamingError> {
    let ordered = service.ordered();
    let instances = ordered.get(cluster).map_or(&[][..], Vec::as_slice);
    let count = i64::try_from(instances.len()).unwrap_or(i64::MAX);
    // The products wrap around, as in Java. Only the start is kept from being negative.
    let start = i64::from(page.wrapping_sub(1).wrapping_mul(size)).clamp(0, count);
    let end = i64::from(page.wrapping_mul(size)).min(count);
    if start > end {
        return Err(NamingError::illegal(format!("fromIndex({start}) > toIndex({end})")));
    }
    let place = |index: i64| usize::try_from(index).unwrap_or_default();
    let shown = instances.get(place(start)..place(end)).unwrap_or_default();
    let state = service.read();
    let last_beat = |copy: &Instance| state.instances(copy.ephemeral).get(&copy.key()).unwrap_or(copy).last_beat;
    let list = shown.iter().map(|copy| FullInstance::of(copy).with_last_beat(last_beat(copy))).collect();
    Ok(jackson::to_vec(&InstancePage { list, count }))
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

impl ServicesQuery<'_> {
    /// The services that it asks for, before its search.
    pub fn selection(&self, order: Order) -> Selection {
        Selection { namespace: self.namespace.into(), group: None, only_filled: self.only_filled, order }
    }

    /// Its search, if that is for a name and needs no regular expression.
    pub fn plain_search(&self) -> Option<Search> {
        let is_plain = |text: &str| text.chars().all(|it| it.is_alphanumeric() || ['-', '_', '.'].contains(&it));
        let (group, name) = self.search.split_once("@@")?;
        let within = |text: &str| Pattern::new(&format!("*{text}*"), &['*'], &['.']);
        (!name.is_empty() && is_plain(name) && is_plain(group))
            .then(|| Search { name: within(name), group: within(group) })
    }
}

/// A page of the services that the selection and the plain search of a query have found, and the number of matches. `None` stands
/// for a namespace without services.
///
/// # Errors
/// If the search is no regular expression, or the instance is no address.
pub fn page_of(
    services: Option<Selected>,
    query: &ServicesQuery<'_>,
) -> Result<(Vec<Arc<Service>>, usize), NamingError> {
    let Some(mut services) = services else { return Ok((Vec::new(), 0)) };
    if !tandem_java::is_blank(query.search) && query.plain_search().is_none() {
        let pattern: Vec<String> = tandem_java::split(query.search, "@@")
            .into_iter()
            .map(|part| if tandem_java::is_blank(part) { ".*".to_owned() } else { format!(".*{part}.*") })
            .collect();
        let expression = expression(&pattern.join("@@"))?;
        services = retain(&services, |service| matches(service, &expression));
    }
    if !tandem_java::is_blank(query.instance) && !services.is_empty() {
        let with_port = contains_port(query.instance)?;
        services = retain(&services, |service| {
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
    let start = if size < total { usize::try_from(query.page.wrapping_mul(query.size)).unwrap_or(0) } else { 0 };
    Ok((services.iter().skip(start).take(size.max(1)).cloned().collect(), total))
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
    let parts = tandem_java::split(address, ":");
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
