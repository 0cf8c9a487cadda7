//! `ServiceController` (compat/spec/naming-api.md §9). Name listings are in `super::service_list`.

use std::sync::Arc;

use tandem_auth::resource::Action;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_java::charset::Charset;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Selector, ServiceId, metadata, selector};
use tandem_naming::read::catalog;
use tandem_naming::write::services;
use tandem_naming_service::permitted::checked;
use tandem_naming_service::services::{Rules, ServiceError, SettingsEdit};
use tandem_node::Node;

use super::instance::namespace;
use super::service_list;
use crate::guard::Resource;
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::routes::{Answer, Caller, Route};

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::local("POST", "/v1/ns/service", create).writes(Resource::Service),
        Route::local("DELETE", "/v1/ns/service", remove).writes(Resource::Service),
        Route::local("GET", "/v1/ns/service", detail).reads(Resource::Service),
        Route::local("PUT", "/v1/ns/service", update).writes(Resource::Service),
        Route::local("GET", "/v1/ns/service/list", service_list::list).reads(Resource::Services),
        Route::local("GET", "/v1/ns/service/names", service_list::names).reads(Resource::Services).reading_all(),
        Route::local("PUT", "/v1/ns/service/checksum", checksum).reads(Resource::Service),
        Route::local("GET", "/v1/ns/service/subscribers", super::subscribers::page)
            .meant_for(Caller::Member)
            .reads(Resource::Service)
            .reading_all(),
    ]
}

/// The service of a request whose parameters are bound by Spring.
fn spring_id(request: &Request, action: Action) -> Result<ServiceId, ApiError> {
    let name = request.params.spring_required("serviceName")?;
    let id = ServiceId::new(request.params.spring_optional("namespaceId", "public"), name);
    Ok(checked(request.user.as_ref(), id, action)?)
}

/// Parses a selector, which is URL-decoded once more than other parameters.
pub(crate) fn parse_selector(text: &str) -> Result<Selector, NamingError> {
    if java::is_blank(text) {
        return Ok(Selector::None);
    }
    selector::parse(&java::url_decode(text, Charset::Utf8).map_err(NamingError::Illegal)?)
}

/// Those of the settings for which an update has a parameter.
pub(crate) fn named(params: &Params, settings: services::Settings) -> SettingsEdit {
    SettingsEdit {
        protect_threshold: params.get("protectThreshold").map(|_| settings.protect_threshold),
        metadata: params.get("metadata").map(|_| settings.metadata),
        selector: params.get("selector").map(|_| settings.selector),
    }
}

/// The official error for a write to a service.
fn failed(id: &ServiceId, error: ServiceError) -> ApiError {
    match error {
        ServiceError::Exists => {
            ApiError::illegal(format!("specified service already exists, serviceName : {}", id.name))
        }
        ServiceError::Unknown => ApiError::illegal(format!("specified service not exist, serviceName : {}", id.name)),
        other => NamingError::from(other).into(),
    }
}

fn create<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let id = spring_id(request, Action::Write)?;
        let protect_threshold = params.spring_float("protectThreshold", 0.0)?;
        if node.naming.read().get(&id).is_some() {
            return Err(failed(&id, ServiceError::Exists));
        }
        let metadata = metadata::parse(params.spring_optional("metadata", ""))?.unwrap_or_default();
        let selector = parse_selector(params.spring_optional("selector", ""))?;
        let settings = services::Settings { protect_threshold, metadata, selector };
        // Nacos 2.x has added this parameter.
        let kind =
            params.get("ephemeral").filter(|it| !it.is_empty()).map(|_| params.spring_bool("ephemeral")).transpose()?;
        node.naming.create_service(Rules::V1, &id, &settings, kind).await.map_err(|error| failed(&id, error))?;
        Ok(Response::text("ok"))
    })
}

fn remove<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let id = spring_id(request, Action::Write)?;
        node.naming.delete_service(Rules::V1, &id).await.map_err(|error| failed(&id, error))?;
        Ok(Response::text("ok"))
    })
}

fn detail<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let id = spring_id(request, Action::Read)?;
        let service = node
            .naming
            .read()
            .get(&id)
            .ok_or_else(|| NamingError::not_found(format!("service {} is not found!", id.name)))?;
        Ok(Response::json_text(catalog::service_detail(&service, request.secrets_of(service.id()))))
    })
}

fn update<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let name = params.required("serviceName")?;
        let id = ServiceId::new(namespace(params), name.as_ref());
        let threshold = params.required("protectThreshold")?;
        if node.naming.read().get(&id).is_none() {
            return Err(NamingError::invalid(format!("service {name} not found!")).into());
        }
        let settings = services::Settings {
            // An invalid number counts as 0.
            protect_threshold: java::parse_float(&threshold).unwrap_or(0.0),
            metadata: metadata::parse(&params.optional("metadata", ""))?.unwrap_or_default(),
            selector: parse_selector(&params.optional("selector", ""))?,
        };
        node.naming
            .update_service(Rules::V1, &id, &named(params, settings))
            .await
            .map_err(|error| failed(&id, error))?;
        Ok(Response::text("ok"))
    })
}

fn checksum<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let name = params.required("serviceName")?;
        let service = node
            .naming
            .read()
            .find(&namespace(params), &name)
            .ok_or_else(|| NamingError::not_found(format!("serviceName not found: {name}")))?;
        service.refresh_checksum();
        Ok(Response::json_text(format!("{{\"checksum\":\"{}\"}}", service.view().checksum)))
    })
}
