//! Reads of instances.

use serde::Serialize;
use serde_json::json;
use smol_str::SmolStr;
use tandem_common::compat::Behaviour;
use tandem_naming::model::{DEFAULT_CLUSTER, InstanceKey, Metadata, ServiceId, validate};
use tandem_naming::read::service_info::InfoQuery;

use super::call::Call;
use super::envelope::{Failure, NOT_FOUND, Outcome, SERVER_ERROR, bare, ok};
use super::host::{self, Host};
use crate::http::guard::Resource;
use crate::http::routes::Route;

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

/// The instances that clients get, and whether the protect threshold is reached.
fn served(call: Call<'_>, id: &ServiceId, clusters: &str, healthy_only: bool) -> (Vec<Host>, bool) {
    let (instances, protected) =
        call.node.naming.read().served(id, &InfoQuery { clusters, healthy_only, cache_millis: 0 });
    (instances.iter().map(Host::from).collect(), protected)
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceInfo<'a> {
    name: &'a str,
    group_name: &'a str,
    clusters: &'a str,
    cache_millis: i64,
    hosts: Vec<Host>,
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
    let (hosts, protected) = served(call, &id, clusters, call.flag("healthyOnly")? == Some(true));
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
    ok(served(call, &call.service()?, listed_cluster(call).unwrap_or_default(), false).0)
}

/// The instances of one cluster or of all, disabled ones included.
pub(super) fn of_cluster(call: Call<'_>, cluster: Option<&str>) -> Result<Vec<Host>, Failure> {
    let id = call.asked_service()?;
    if call.node.naming.read().get(&id).is_none() {
        return Err(SERVER_ERROR.with_status(404, format!("service {} is not found!", id.name)));
    }
    let mut hosts = host::all(call.node, &id);
    hosts.retain(|host| cluster.is_none_or(|cluster| host.cluster_name == cluster));
    match cluster.filter(|_| hosts.is_empty()) {
        Some(cluster) => Err(SERVER_ERROR.with_status(404, format!("cluster {cluster} is not found!"))),
        None => Ok(hosts),
    }
}

async fn admin_list(call: Call<'_>) -> Outcome {
    let mut hosts = of_cluster(call, listed_cluster(call))?;
    let healthy_only = call.flag("healthyOnly")? == Some(true);
    hosts.retain(|host| host.healthy || !healthy_only);
    ok(hosts)
}

async fn catalog(call: Call<'_>) -> Outcome {
    let (mut hosts, (page, size)) = (host::all(call.node, &call.asked_service()?), call.page()?);
    let (healthy, enabled) = (call.flag("healthyOnly")?, call.flag("enabledOnly")?);
    hosts.retain(|host| healthy.is_none_or(|it| it == host.healthy) && enabled.is_none_or(|it| it == host.enabled));
    let page = tandem_database::page::Page::of(hosts, page, size);
    ok(json!({"instances": page.page_items, "count": page.total_count}))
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
