//! `CatalogController`: the data of the console (compat/spec/naming-api.md §10.5–§10.8).

use std::sync::Arc;

use serde::Serialize;
use tandem_auth::resource::Action;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Service, ServiceId};
use tandem_naming::read::catalog::{self, ServicesQuery};
use tandem_naming::read::selection::Order;
use tandem_naming::read::view::clusters_in_order;
use tandem_naming_service::permitted::checked;
use tandem_node::Node;

use crate::guard::Resource;
use crate::listing::Listing;
use crate::params::absent_primitive;
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::routes::{Answer, Route};

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", "/v1/ns/catalog/services", services).reads(Resource::Services),
        Route::local("GET", "/v1/ns/catalog/service", service).reads(Resource::Service),
        Route::local("GET", "/v1/ns/catalog/instances", instances).reads(Resource::Service),
        Route::local("GET", "/v1/ns/catalog/rt/service", response_times).reads(Resource::Service),
    ]
}

/// The service of this name in the namespace of a request, if the user may read it.
fn find(node: &Node, request: &Request, name: &str) -> Result<Option<Arc<Service>>, ApiError> {
    let id = ServiceId::new(request.params.spring_optional("namespaceId", "public"), name);
    Ok(node.naming.read().get(&checked(request.user.as_ref(), id, Action::Read)?))
}

/// The `group@@name` that `catalog/services` searches for. Empty for all services.
pub(crate) fn search_of(params: &Params) -> String {
    let [name, group] = ["serviceNameParam", "groupNameParam"].map(|key| params.spring_optional(key, ""));
    if java::is_blank(name) && java::is_blank(group) { String::new() } else { format!("{group}@@{name}") }
}

/// The query of `catalog/services` with the page number as it was sent, and whether it asks for instances.
pub(crate) fn services_query<'a>(params: &'a Params, search: &'a str) -> Result<(ServicesQuery<'a>, bool), ApiError> {
    let with_instances = params.spring_bool("withInstances")?;
    let query = ServicesQuery {
        namespace: params.spring_optional("namespaceId", "public"),
        page: params.spring_int("pageNo")?.ok_or_else(|| absent_primitive("pageNo"))?,
        size: params.spring_int("pageSize")?.ok_or_else(|| absent_primitive("pageSize"))?,
        search,
        // A list with instances ignores these filters.
        instance: if with_instances { "" } else { params.spring_optional("instance", "") },
        only_filled: params.spring_bool("hasIpCount")? && !with_instances,
    };
    Ok((query, with_instances))
}

fn services<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let search = search_of(&request.params);
        let (mut query, with_instances) = services_query(&request.params, &search)?;
        // With instances, pages count from 0.
        query.page = query.page.wrapping_sub((!with_instances).into());
        let write = |all| {
            catalog::page_of(all, &query).map(|(services, total)| match with_instances {
                true => catalog::services_with_instances_json(&services),
                false => catalog::services_json(&services, total),
            })
        };
        let listing = Listing::of_catalog(&query, Order::Names, with_instances);
        Ok(Response::json_text(listing.respond(node, request, write).await??))
    })
}

fn service<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let Some(name) = params.get("serviceName") else {
            return Err(ApiError { status: 500, causes: Vec::new() });
        };
        let service = find(node, request, name)?
            .ok_or_else(|| NamingError::not_found(format!("service {name} is not found!")))?;
        Ok(Response::json_text(catalog::catalog_service(&service, request.secrets_of(service.id()))))
    })
}

fn instances<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let name = params.spring_required("serviceName")?;
        let cluster = params.spring_required("clusterName")?;
        let page = params.spring_required_int("pageNo")?;
        let size = params.spring_required_int("pageSize")?;
        let service = find(node, request, name)?
            .ok_or_else(|| NamingError::not_found(format!("serivce {name} is not found!")))?;
        if !service.read().clusters.contains_key(cluster) {
            return Err(NamingError::not_found(format!("cluster {cluster} is not found!")).into());
        }
        Ok(Response::json_text(catalog::instances_page(&service, cluster, page, size)?))
    })
}

#[derive(Serialize)]
struct ResponseTimes<'a> {
    clusters: Vec<ClusterTimes<'a>>,
}

#[derive(Serialize)]
struct ClusterTimes<'a> {
    name: &'a str,
    #[serde(rename = "checkRTBest")]
    best: i64,
    #[serde(rename = "checkRTWorst")]
    worst: i64,
    #[serde(rename = "checkRTNormalized")]
    normalized: i32,
}

/// Response times of health checks. This node does not record them, so it answers as for a cluster that was never
/// checked.
fn response_times<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let name = params.required("serviceName")?;
        let service = find(node, request, &name)?.ok_or_else(|| ApiError::illegal("request service doesn't exist"))?;
        let state = service.read();
        let normalized = node.switches.get().tcp_health_params.max;
        let times = |(name, _)| ClusterTimes { name, best: i64::MAX, worst: 0, normalized };
        Ok(Response::jackson(&ResponseTimes { clusters: clusters_in_order(&state).into_iter().map(times).collect() }))
    })
}
