//! Services. One that is created here is persistent, and one with instances is not deleted.

use serde_json::Value;
use tandem_auth::resource::Action::{Read, Write};
use tandem_common::compat::Parameter;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::{Selector, ServiceId};
use tandem_naming::read::catalog;
use tandem_naming::read::selection::Order;
use tandem_naming::read::service_names::{self, Query};
use tandem_naming::write::services::Settings;
use tandem_naming_service::services::{Rules, ServiceError};
use tandem_node::Node;

use super::{check_parameters, metadata_of, service_of};
use crate::api::instance::namespace;
use crate::api::service::{named, parse_selector};
use crate::api::service_list::int_or_zero;
use crate::later::service::{unknown, unmet};
use crate::listing::Listing;
use crate::request::Request;
use crate::response::ApiError;

fn settings(node: &Node, request: &Request, protect_threshold: f32) -> Result<Settings, ApiError> {
    let text = request.params.optional("selector", "");
    let lacks_expression = |given: Value| given["type"] == "label" && given.get("expression").is_none();
    let selector = match serde_json::from_str(&text).is_ok_and(lacks_expression) {
        true => Selector::Label { expression: String::new(), labels: Vec::new() },
        false => parse_selector(&text)?,
    };
    Ok(Settings { protect_threshold, metadata: metadata_of(node, request)?.unwrap_or_default(), selector })
}

fn response(id: &ServiceId, written: Result<(), ServiceError>) -> Result<Response, ApiError> {
    match written {
        Ok(()) => Ok(Response::text("ok")),
        Err(error) => Err(ApiError::internal(unmet(id, error)?.1)),
    }
}

pub(super) async fn create(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let (id, params) = (service_of(node, request, Write)?, &request.params);
    let settings = settings(node, request, params.spring_float("protectThreshold", 0.0)?)?;
    let is_ephemeral = java::lang_bool(&params.optional("ephemeral", "false"));
    response(&id, node.naming.create_service(Rules::Later, &id, &settings, Some(is_ephemeral)).await)
}

pub(super) async fn update(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let id = service_of(node, request, Write)?;
    // An invalid number counts as 0.
    let threshold = java::parse_float(&request.params.required("protectThreshold")?).unwrap_or(0.0);
    let edit = named(&request.params, settings(node, request, threshold)?);
    response(&id, node.naming.update_service(Rules::Later, &id, &edit).await)
}

pub(super) async fn remove(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let id = service_of(node, request, Write)?;
    response(&id, node.naming.delete_service(Rules::Later, &id).await)
}

pub(super) async fn detail(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let id = service_of(node, request, Read)?;
    let service = node.naming.read().get(&id).ok_or_else(|| ApiError::internal(unknown(&id)))?;
    Ok(Response::json_text(catalog::service_detail(&service, request.secrets_of(service.id()))))
}

pub(super) async fn list(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let params = &request.params;
    let (namespace, group) = (namespace(params), params.optional("groupName", "DEFAULT_GROUP"));
    check_parameters(node, request)?;
    node.naming.check_parameter(Parameter::Group, &group)?;
    let (page, size) = (int_or_zero(&params.required("pageNo")?), int_or_zero(&params.required("pageSize")?));
    let query = Query { namespace: &namespace, group: &group, selector: "", page, size };
    let names =
        Listing::of_names(&query, Order::LaterNames).respond(node, request, |all| service_names::page(all, query));
    Response::json(&names.await??)
}
