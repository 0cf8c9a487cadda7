//! The list of instances for operators, which includes the disabled ones (compat/spec/naming-api.md §10.7).

use serde::Serialize;
use tandem_auth::resource::Action::Read;
use tandem_common::compat::Behaviour;
use tandem_database::page::Page;
use tandem_http_server::response::Response;
use tandem_naming::error::NamingError;
use tandem_naming::model::DEFAULT_CLUSTER;
use tandem_naming::read::catalog;
use tandem_naming::read::host::WrittenHost;

use crate::failure::{Outcome, SERVER_ERROR};
use crate::handlers::services::detail::find_in_v1;
use crate::render::{Api, Data};
use crate::services::NamingCall;

/// The APIs agree on neither the filters nor the pages of this list.
pub(crate) async fn list(call: NamingCall<'_>) -> Outcome<Response> {
    match call.api {
        Api::Nacos14 | Api::V1 => page_of_v1(call),
        Api::V2 => page_of_v2(call),
        _ => list_of_v3(call),
    }
}

fn page_of_v1(call: NamingCall<'_>) -> Outcome<Response> {
    let name = call.params().spring_required("serviceName")?;
    let cluster = call.params().spring_required("clusterName")?;
    let (page, size) = call.page()?;
    let service =
        find_in_v1(call, name)?.ok_or_else(|| NamingError::not_found(format!("serivce {name} is not found!")))?;
    if !service.read().clusters.contains_key(cluster) {
        return Err(NamingError::not_found(format!("cluster {cluster} is not found!")).into());
    }
    Ok(Response::json_text(catalog::instances_page(&service, cluster, page, size)?))
}

#[derive(Serialize)]
struct PageOfV2<'a> {
    instances: Vec<&'a WrittenHost>,
    count: i64,
}

fn page_of_v2(call: NamingCall<'_>) -> Outcome<Response> {
    let hosts = call.naming().read().hosts(&call.service_argument(Read)?);
    let (page, size) = call.page()?;
    let healthy = call.flag("healthyOnly")?;
    let enabled = call.flag("enabledOnly")?;
    let is_wanted = |host: &&WrittenHost| {
        healthy.is_none_or(|healthy| healthy == host.healthy) && enabled.is_none_or(|enabled| enabled == host.enabled)
    };
    let page = Page::of(Vec::from_iter(hosts.all.iter().filter(is_wanted)), page, size);
    call.render(Data(PageOfV2 { instances: page.page_items, count: page.total_count }))
}

/// Only the console gets pages.
fn list_of_v3(call: NamingCall<'_>) -> Outcome<Response> {
    let page = if call.api == Api::V3Console { Some(call.page()?) } else { None };
    let id = call.service(Read)?;
    if call.naming().read().get(&id).is_none() {
        return Err(SERVER_ERROR.with_status(404, format!("service {} is not found!", id.name)));
    }
    let all = call.naming().read().hosts(&id);
    let cluster = listed_cluster(call);
    let mut hosts = Vec::from_iter(all.all.iter().filter(|host| cluster.is_none_or(|name| host.cluster_name == name)));
    if hosts.is_empty()
        && let Some(cluster) = cluster
    {
        return Err(SERVER_ERROR.with_status(404, format!("cluster {cluster} is not found!")));
    }
    if let Some((page, size)) = page {
        return call.render(Data(Page::of(hosts, page, size)));
    }
    if call.flag("healthyOnly")? == Some(true) {
        hosts.retain(|host| host.healthy);
    }
    call.render(Data(hosts))
}

/// The cluster that a list of `/v3` shows. `None` stands for all clusters.
pub(super) fn listed_cluster(call: NamingCall<'_>) -> Option<&str> {
    call.given("clusterName").or((!call.has(Behaviour::AllClusters)).then_some(DEFAULT_CLUSTER))
}
