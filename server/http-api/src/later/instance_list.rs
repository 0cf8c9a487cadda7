//! Reads of instances.

use std::sync::Arc;

use serde::Serialize;
use serde_json::json;
use serde_json::value::RawValue;
use smol_str::SmolStr;
use tandem_common::compat::Behaviour;
use tandem_naming::model::{DEFAULT_CLUSTER, InstanceKey, Metadata, ServiceId, validate};
use tandem_naming::read::host::{Host, Hosts, WrittenHost};
use tandem_naming::read::service_info::InfoQuery;

use super::call::Call;
use super::envelope::{Failure, NOT_FOUND, Outcome, SERVER_ERROR, bare, ok};
use super::host;
use crate::guard::Resource;
use crate::routes::Route;

pub(super) fn routes() -> Vec<Route> {
    [
        route!(V2 "GET" "/v2/ns/instance/list" => list),
        route!(V2 "GET" "/v2/ns/instance" => detail),
        route!(V2 "GET" "/v2/ns/catalog/instances" => catalog),
        route!(V3 "GET" "/v3/client/ns/instance/list" => client_list).for_sdks(),
        route!(V3 "GET" "/v3/admin/ns/instance/list" => admin_list),
        route!(V3 "GET" "/v3/admin/ns/instance" => detail),
    ]
    .map(|route| route.reads(Resource::NamedService))
    .into_iter()
    .chain([route!(V2 "GET" "/v2/ns/instance/statuses/{key}" => statuses).reads(super::ADMIN)])
    .collect()
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceInfo<'a> {
    name: &'a str,
    group_name: &'a str,
    clusters: &'a str,
    cache_millis: i64,
    hosts: Vec<&'a RawValue>,
    last_ref_time: i64,
    checksum: &'a str,
    #[serde(rename = "allIPs")]
    all_ips: bool,
    reach_protection_threshold: bool,
    valid: bool,
}

async fn list(call: Call<'_>) -> Outcome {
    let (id, clusters, last_ref_time) =
        (call.asked_service()?, call.text("clusterName"), call.node.naming.read().stamps().now());
    let (all, healthy_only) = (call.node.naming.read().hosts(&id), call.flag("healthyOnly")? == Some(true));
    let (hosts, protected) = all.served(&InfoQuery { clusters, healthy_only, cache_millis: 0 });
    ok(ServiceInfo {
        name: &id.name,
        group_name: validate::group_of(&id.name),
        clusters,
        cache_millis: call.node.switches.get().default_push_cache_millis,
        hosts,
        last_ref_time,
        checksum: "",
        all_ips: false,
        reach_protection_threshold: protected,
        valid: true,
    })
}

/// The cluster that a list of `/v3` has. `None` for all.
pub(super) fn listed_cluster(call: Call<'_>) -> Option<&str> {
    call.given("clusterName").or((!call.node.compat().has(Behaviour::AllClusters)).then_some(DEFAULT_CLUSTER))
}

/// As at Nacos 3.1, `healthyOnly` has no effect.
async fn client_list(call: Call<'_>) -> Outcome {
    let (all, clusters) = (call.node.naming.read().hosts(&call.service()?), listed_cluster(call).unwrap_or_default());
    ok(all.served(&InfoQuery { clusters, healthy_only: false, cache_millis: 0 }).0)
}

/// The instances of the service of a request, which must exist.
pub(super) fn of_known(call: Call<'_>) -> Result<Arc<Hosts>, Failure> {
    let id = call.asked_service()?;
    if call.node.naming.read().get(&id).is_none() {
        return Err(SERVER_ERROR.with_status(404, format!("service {} is not found!", id.name)));
    }
    Ok(call.node.naming.read().hosts(&id))
}

/// The instances of the listed cluster or of all, disabled ones included.
pub(super) fn of_cluster<'a>(call: Call<'_>, hosts: &'a Hosts) -> Result<Vec<&'a WrittenHost>, Failure> {
    let cluster = listed_cluster(call);
    let hosts = Vec::from_iter(hosts.all.iter().filter(|host| cluster.is_none_or(|it| host.cluster_name == it)));
    match cluster.filter(|_| hosts.is_empty()) {
        Some(cluster) => Err(SERVER_ERROR.with_status(404, format!("cluster {cluster} is not found!"))),
        None => Ok(hosts),
    }
}

async fn admin_list(call: Call<'_>) -> Outcome {
    let all = of_known(call)?;
    let mut hosts = of_cluster(call, &all)?;
    let healthy_only = call.flag("healthyOnly")? == Some(true);
    hosts.retain(|host| host.healthy || !healthy_only);
    ok(hosts)
}

#[derive(Serialize)]
struct CatalogPage<'a> {
    instances: Vec<&'a WrittenHost>,
    count: i64,
}

async fn catalog(call: Call<'_>) -> Outcome {
    let (hosts, (page, size)) = (call.node.naming.read().hosts(&call.asked_service()?), call.page()?);
    let (healthy, enabled) = (call.flag("healthyOnly")?, call.flag("enabledOnly")?);
    let is_wanted = |host: &&WrittenHost| {
        healthy.is_none_or(|it| it == host.healthy) && enabled.is_none_or(|it| it == host.enabled)
    };
    let page = tandem_database::page::Page::of(Vec::from_iter(hosts.all.iter().filter(is_wanted)), page, size);
    ok(CatalogPage { instances: page.page_items, count: page.total_count })
}

/// The instance at an address.
pub(super) async fn find(call: Call<'_>, id: &ServiceId, key: &InstanceKey) -> Result<Host, Failure> {
    host::at(call.node, id, key).await.map_err(|cause| NOT_FOUND.with_status(404, cause))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DetailV2 {
    service_name: SmolStr,
    ip: SmolStr,
    port: i32,
    cluster_name: SmolStr,
    weight: f64,
    healthy: bool,
    instance_id: Option<SmolStr>,
    metadata: Metadata,
}

async fn detail(call: Call<'_>) -> Outcome {
    let id = call.asked_service()?;
    call.required("ip", "String")?;
    call.required("port", "Integer")?;
    let host = find(call, &id, &call.address()?.key()).await?;
    if !call.is_v2() {
        return ok(host);
    }
    let Host { service_name, ip, port, cluster_name, weight, healthy, instance_id, metadata, .. } = host;
    ok(DetailV2 { service_name, ip, port, cluster_name, weight, healthy, instance_id, metadata })
}

async fn statuses(call: Call<'_>) -> Outcome {
    let (namespace, name) = call.text("key").split_once("##").unwrap_or(("public", call.text("key")));
    validate::service_name_format(name)?;
    let hosts = host::all(call.node, &ServiceId::new(namespace, name));
    let states: Vec<_> = hosts.iter().map(|host| format!("{}:{}_{}", host.ip, host.port, host.healthy)).collect();
    bare(&json!({"ips": states}))
}
