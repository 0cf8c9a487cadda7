//! Lists of services.

use serde::Serialize;
use serde_json::json;
use tandem_database::page::Page;
use tandem_naming::model::Service;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::read::catalog::{self, ServicesQuery};
use tandem_naming::read::service_names::{self, Query};
use tandem_naming_service::rules;

use super::call::Call;
use super::envelope::{Outcome, ok};
use super::host::Host;
use super::service::Detail;
use crate::http::guard::Resource;
use crate::http::routes::Route;

pub(super) fn routes() -> Vec<Route> {
    [route!(V2 "GET" "/v2/ns/service/list" => names), route!(V3 "GET" "/v3/admin/ns/service/list" => list)]
        .map(|route| route.reads(Resource::Services).reading_all())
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
    let services = call.node.naming.readable(call.request.user.as_ref(), query.namespace)?;
    let found = service_names::page(services.unwrap_or_default(), query)?;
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
    let (name, state) = (&service.id().name, service.read());
    let (count, healthy) = (state.all_shown().count(), state.all_shown().filter(|it| it.healthy).count());
    Summary {
        name: name_of(name).to_owned(),
        group_name: group_of(name).to_owned(),
        cluster_count: state.used_clusters().len(),
        ip_count: count,
        healthy_instance_count: healthy,
        trigger_flag: (healthy as f32 / count as f32 <= state.protect_threshold).to_string(),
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
    let (group, name) = (call.text("groupNameParam"), call.text("serviceNameParam"));
    let has_part = |text: &str, part: &str| tandem_auth::resource::is_match(&format!("*{part}*"), text);
    let only_filled = call.flag("ignoreEmptyService")? == Some(true);
    let query = ServicesQuery { namespace: call.namespace(), size: i32::MAX, only_filled, ..ServicesQuery::default() };
    let readable = call.node.naming.readable(call.request.user.as_ref(), query.namespace)?;
    let (mut services, _) = catalog::page_of(readable.map(catalog::in_later_order), &query)?;
    services.retain(|it| has_part(group_of(&it.id().name), group) && has_part(name_of(&it.id().name), name));
    let page = Page::of(services, page, size);
    match call.flag("withInstances")? {
        Some(true) => ok(page.map(|service| with_instances(call, &service))),
        _ => ok(page.map(|service| summary(&service))),
    }
}
