//! Lists of services.

use serde::Serialize;
use serde_json::json;
use tandem_common::name_index::{Pattern, Search};
use tandem_database::page::Page;
use tandem_naming::model::Service;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::read::host::Host;
use tandem_naming::read::selection::{Order, Selected, Selection};
use tandem_naming::read::service_names::{self, Query};
use tandem_naming_service::rules;

use super::call::Call;
use super::envelope::{Outcome, ok};
use super::service::Detail;
use crate::guard::Resource;
use crate::listing::Listing;
use crate::routes::Route;

pub(super) fn routes() -> Vec<Route> {
    [route!(V2 "GET" "/v2/ns/service/list" => names), route!(V3 "GET" "/v3/admin/ns/service/list" => list)]
        .map(|route| route.reads(Resource::Services))
        .to_vec()
}

async fn names(call: Call<'_>) -> Outcome {
    let query = Query {
        namespace: call.namespace(),
        group: rules::group(call.text("groupName")),
        selector: call.text("selector"),
        page: call.number("pageNo")?.unwrap_or(1),
        size: call.number("pageSize")?.unwrap_or(20),
    };
    let listing = Listing::of_names(&query, Order::Names);
    let found = listing.respond(call.node, call.request, |all| service_names::page(all, query)).await??;
    ok(json!({"count": found.count, "services": found.names}))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Summary {
    name: String,
    group_name: String,
    cluster_count: usize,
    ip_count: usize,
    healthy_instance_count: usize,
    trigger_flag: String,
}

pub(super) fn summary(service: &Service) -> Summary {
    let (name, counts) = (&service.id().name, service.counts());
    Summary {
        name: name_of(name).to_owned(),
        group_name: group_of(name).to_owned(),
        cluster_count: counts.clusters,
        ip_count: counts.all,
        healthy_instance_count: counts.healthy,
        trigger_flag: (counts.healthy as f32 / counts.all as f32 <= service.read().protect_threshold).to_string(),
    }
}

fn with_instances(call: Call<'_>, service: &Service) -> Detail {
    let state = service.read();
    let mut detail = Detail::of(call, service.id(), &state);
    for instance in state.all_shown() {
        if let Some(cluster) = detail.cluster_map.get_mut(&*instance.cluster_name) {
            cluster.hosts.get_or_insert_default().push(Host::from(&*instance));
        }
    }
    detail
}

async fn list(call: Call<'_>) -> Outcome {
    let (page, size) = call.page()?;
    // The catalogue of v1 would take the texts for regular expressions, and names may have `$` or `(`.
    let within = |parameter| Pattern::new(&format!("*{}*", call.text(parameter)), &['*'], &[]);
    let search = Search { name: within("serviceNameParam"), group: within("groupNameParam") };
    let only_filled = call.flag("ignoreEmptyService")? == Some(true);
    let selection =
        Selection { namespace: call.namespace().into(), group: None, only_filled, order: Order::LaterCatalog };
    let shows_instances = call.flag("withInstances")? == Some(true);
    let write = |services: Option<Selected>| {
        let services = services.unwrap_or_default();
        let page = Page::of(services.iter(), page, size);
        match shows_instances {
            true => ok(page.map(|service| with_instances(call, service))),
            false => ok(page.map(|service| summary(service))),
        }
    };
    let listing = Listing { selection, search: Some(search), plain_page: (!shows_instances).then_some(size) };
    listing.respond(call.node, call.request, write).await?
}
