//! The list of services for the console. Its pages count from 1, also with `withInstances`.

use serde::Serialize;
use tandem_http_server::response::Response;
use tandem_naming::read::catalog::{self, ServicesQuery};
use tandem_naming::read::selection::Order;
use tandem_node::Node;

use crate::api::catalog::{search_of, services_query};
use crate::later::service_list::{Summary, summary};
use crate::listing::Listing;
use crate::request::Request;
use crate::response::ApiError;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServicePage {
    count: usize,
    service_list: Vec<Summary>,
}

pub(super) async fn services(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let search = search_of(&request.params);
    let (query, with_instances) = services_query(&request.params, &search)?;
    let query = ServicesQuery { page: query.page.wrapping_sub(1), ..query };
    let write = |all| {
        let (services, count) = catalog::page_of(all, &query)?;
        if with_instances {
            return Ok(Response::json_text(catalog::services_with_instances_json(&services)));
        }
        Response::json(&ServicePage { count, service_list: services.iter().map(|service| summary(service)).collect() })
    };
    Listing::of_catalog(&query, Order::LaterCatalog, with_instances).respond(node, request, write).await?
}
