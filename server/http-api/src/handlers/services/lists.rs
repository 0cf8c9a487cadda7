//! Pages of the services of one namespace (compat/spec/naming-api.md §9.5, §10.5).
//!
//! A small page of a selection that the naming service keeps is written at once. Any other page reads all services, and is a
//! [large read](crate::large_reads).

use serde::Serialize;
use serde_json::json;
use tandem_auth::Denied;
use tandem_common::compat::Parameter;
use tandem_common::name_index::{Pattern, Search};
use tandem_database::page::Page;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::Service;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::read::catalog::{self, ServicesQuery};
use tandem_naming::read::selection::{Order, Selected, Selection};
use tandem_naming::read::service_names::{self, Names, Query};
use tandem_naming_service::rules;

use super::detail::ServiceInfo;
use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::handlers::instances::parameters::namespace;
use crate::large_reads;
use crate::params::{absent_primitive, int_or_zero};
use crate::render::{Api, Data, Dialect, Render};
use crate::services::NamingCall;

/// The most services on a page that is written at once.
const SMALL_PAGE_MAX: i32 = 100;

/// The services that a request asks for.
struct Listing {
    selection: Selection,
    search: Option<Search>,
    /// The size of its page. `None` if it has further filters, or shows instances.
    plain_page: Option<i32>,
}

impl Listing {
    /// Passes the services that the user may read to `write`.
    async fn read<T>(self, call: NamingCall<'_>, write: impl FnOnce(Option<Selected>) -> T) -> Result<T, Denied> {
        let user = call.request.user.as_ref();
        let work = async { call.naming().listed(user, &self.selection, self.search.as_ref()).map(write) };
        let is_small = self.plain_page.is_some_and(|size| size <= SMALL_PAGE_MAX);
        if is_small && call.naming().can_list_from_cache(user, &self.selection) {
            return work.await;
        }
        large_reads::one_at_a_time(call.services.large_reads(), call.request, work).await
    }
}

impl Render for Names {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() {
            return Data(self).render(dialect);
        }
        Data(json!({"count": self.count, "services": self.names})).render(dialect)
    }
}

/// A page of the names of services.
pub(crate) async fn names(call: NamingCall<'_>) -> Outcome<Names> {
    if !call.api.is_v1() {
        let query = Query {
            namespace: rules::namespace(call.text("namespaceId")),
            group: rules::group(call.text("groupName")),
            selector: call.text("selector"),
            page: call.number("pageNo")?.unwrap_or(1),
            size: call.number("pageSize")?.unwrap_or(20),
        };
        return page_of_names(call, query, Order::Names).await;
    }
    let params = call.params();
    let group = params.optional("groupName", "DEFAULT_GROUP");
    if call.api == Api::V1 {
        call.check_raw_parameters()?;
        call.naming().check_parameter(Parameter::Group, &group)?;
    }
    let query = Query {
        namespace: &namespace(params),
        group: &group,
        selector: &params.optional("selector", ""),
        page: int_or_zero(&params.required("pageNo")?),
        size: int_or_zero(&params.required("pageSize")?),
    };
    if call.api == Api::V1 {
        // From Nacos 2.x on, `/v1` ignores the selector.
        return page_of_names(call, Query { selector: "", ..query }, Order::LaterNames).await;
    }
    page_of_names(call, query, Order::Names).await
}

async fn page_of_names(call: NamingCall<'_>, query: Query<'_>, order: Order) -> Outcome<Names> {
    let plain_page = java::is_blank(query.selector).then_some(query.size);
    let listing = Listing { selection: query.selection(order), search: None, plain_page };
    Ok(listing.read(call, |services| service_names::page(services, query)).await??)
}

/// A page of services with their counts or their instances, for consoles. It is rendered within the read, because that may take long.
pub(crate) async fn catalog(call: NamingCall<'_>) -> Outcome<Response> {
    if call.api.is_v1() { catalog_of_v1(call).await } else { catalog_of_v3(call).await }
}

/// What the filter of Nacos 2.x demands of a request for the catalogue by `/v1`.
pub(crate) fn check_catalog_parameters(call: NamingCall<'_>) -> Result<(), ApiError> {
    Ok(call.naming().check_parameter(Parameter::Service, call.params().get("serviceNameParam").unwrap_or_default())?)
}

async fn catalog_of_v1(call: NamingCall<'_>) -> Outcome<Response> {
    let params = call.params();
    let [name, group] = ["serviceNameParam", "groupNameParam"].map(|key| params.spring_optional(key, ""));
    let search = if java::is_blank(name) && java::is_blank(group) { String::new() } else { format!("{group}@@{name}") };
    let with_instances = params.spring_bool("withInstances")?;
    // Nacos 1.4 counts the pages with instances from 0.
    let first_page = if call.api == Api::Nacos14 && with_instances { 0 } else { 1 };
    let query = ServicesQuery {
        namespace: params.spring_optional("namespaceId", "public"),
        page: params.spring_int("pageNo")?.ok_or_else(|| absent_primitive("pageNo"))?.wrapping_sub(first_page),
        size: params.spring_int("pageSize")?.ok_or_else(|| absent_primitive("pageSize"))?,
        search: &search,
        // A list with instances ignores these filters.
        instance: if with_instances { "" } else { params.spring_optional("instance", "") },
        only_filled: params.spring_bool("hasIpCount")? && !with_instances,
    };

    let plain_search = query.plain_search();
    let is_plain = (plain_search.is_some() || search.is_empty()) && query.instance.is_empty() && !with_instances;
    let order = if call.api == Api::Nacos14 { Order::Names } else { Order::LaterCatalog };
    let listing =
        Listing { selection: query.selection(order), search: plain_search, plain_page: is_plain.then_some(query.size) };
    let write = |all| {
        let (services, count) = catalog::page_of(all, &query)?;
        if with_instances {
            return Ok(Response::json_text(catalog::services_with_instances_json(&services)));
        }
        if call.api == Api::Nacos14 {
            return Ok(Response::json_text(catalog::services_json(&services, count)));
        }
        let service_list = services.iter().map(|service| ServiceCounts::of(service)).collect();
        call.render(Data(PageOfV1 { count, service_list }))
    };
    listing.read(call, write).await?
}

async fn catalog_of_v3(call: NamingCall<'_>) -> Outcome<Response> {
    let (page, size) = call.page()?;
    // The catalogue of `/v1` would take the texts for regular expressions, and names may have `$` or `(`.
    let within = |parameter| Pattern::new(&format!("*{}*", call.text(parameter)), &['*'], &[]);
    let search = Search { name: within("serviceNameParam"), group: within("groupNameParam") };
    let selection = Selection {
        namespace: rules::namespace(call.text("namespaceId")).into(),
        group: None,
        only_filled: call.flag("ignoreEmptyService")? == Some(true),
        order: Order::LaterCatalog,
    };
    let with_instances = call.flag("withInstances")? == Some(true);
    let write = |services: Option<Selected>| {
        let services = services.unwrap_or_default();
        let page = Page::of(services.iter(), page, size);
        if with_instances {
            let info = |service: &Service| {
                ServiceInfo::with_instances(call.api, service, call.request.secrets_of(service.id()))
            };
            return call.render(Data(page.map(|service| info(service))));
        }
        call.render(Data(page.map(|service| ServiceCounts::of(service))))
    };
    let listing = Listing { selection, search: Some(search), plain_page: (!with_instances).then_some(size) };
    listing.read(call, write).await?
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PageOfV1 {
    count: usize,
    service_list: Vec<ServiceCounts>,
}

/// A service in the catalogue of Nacos 2.x and 3.x.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceCounts {
    name: String,
    group_name: String,
    cluster_count: usize,
    ip_count: usize,
    healthy_instance_count: usize,
    trigger_flag: String,
}

impl ServiceCounts {
    fn of(service: &Service) -> Self {
        let counts = service.counts();
        ServiceCounts {
            name: name_of(&service.id().name).to_owned(),
            group_name: group_of(&service.id().name).to_owned(),
            cluster_count: counts.clusters,
            ip_count: counts.all,
            healthy_instance_count: counts.healthy,
            trigger_flag: (counts.healthy as f32 / counts.all as f32 <= service.read().protect_threshold).to_string(),
        }
    }
}
