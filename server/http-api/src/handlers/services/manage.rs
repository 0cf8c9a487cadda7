//! Creates, changes and removes a service. From Nacos 2.x on, a service that is created here is persistent, and one with instances
//! is not deleted.

use serde_json::Value;
use tandem_auth::resource::Action::Write;
use tandem_java::{self as java, charset::Charset};
use tandem_naming::error::NamingError;
use tandem_naming::model::{Selector, ServiceId, metadata, selector};
use tandem_naming::write::services::Settings;
use tandem_naming_service::services::{ServiceError, ServiceRules, SettingsEdit};

use super::detail::service_bound_by_spring;
use crate::api_error::ApiError;
use crate::failure::{Code, Failure, Outcome};
use crate::handlers::instances::parameters::namespace;
use crate::render::{Api, Done, Wrapped};
use crate::services::NamingCall;

const EXISTS: Code<'_> = Code(21_007, "service already exist");
pub(super) const UNKNOWN: Code<'_> = Code(21_008, "service not exist");
const IN_USE: Code<'_> = Code(21_009, "service delete failure");

pub(crate) async fn create(call: NamingCall<'_>) -> Outcome<Done> {
    let call = with_rules_of_members(call);
    let params = call.params();
    let (id, settings, is_ephemeral) = match call.api {
        Api::Nacos14 => {
            let id = service_bound_by_spring(call, Write)?;
            let protect_threshold = params.spring_float("protectThreshold", 0.0)?;
            if call.naming().read().get(&id).is_some() {
                return Err(failure(call.api, &id, ServiceError::Exists));
            }
            let metadata = metadata::parse(params.spring_optional("metadata", ""))?.unwrap_or_default();
            let selector = parse_selector(params.spring_optional("selector", ""))?;
            // Nacos 2.x has added this parameter.
            let names_kind = params.get("ephemeral").is_some_and(|text| !text.is_empty());
            let is_ephemeral = if names_kind { Some(params.spring_bool("ephemeral")?) } else { None };
            (id, Settings { protect_threshold, metadata, selector }, is_ephemeral)
        }
        Api::V1 => {
            let id = call.service(Write)?;
            let settings = settings_in_v1(call, params.spring_float("protectThreshold", 0.0)?)?;
            (id, settings, Some(java::lang_bool(&params.optional("ephemeral", "false"))))
        }
        _ => {
            let id = call.service(Write)?;
            let settings = settings_in_form(call)?;
            let is_ephemeral = call.flag("ephemeral")? == Some(true);
            call.naming().check_new_service(&id)?;
            (id, settings, Some(is_ephemeral))
        }
    };
    let created = call.naming().create_service(rules(call.api), &id, &settings, is_ephemeral).await;
    created.map_err(|error| failure(call.api, &id, error))?;
    Ok(Done)
}

/// Changes the settings that the request names. The kind of the service stays.
pub(crate) async fn update(call: NamingCall<'_>) -> Outcome<Done> {
    let call = with_rules_of_members(call);
    let params = call.params();
    // In `/v1`, an invalid number counts as 0.
    let threshold_in_v1 = || params.required("protectThreshold").map(|text| java::parse_float(&text).unwrap_or(0.0));
    let (id, settings) = match call.api {
        Api::Nacos14 => {
            let id = ServiceId::new(namespace(params), params.required("serviceName")?.as_ref());
            let protect_threshold = threshold_in_v1()?;
            if call.naming().read().get(&id).is_none() {
                return Err(NamingError::invalid(format!("service {} not found!", id.name)).into());
            }
            let metadata = metadata::parse(&params.optional("metadata", ""))?.unwrap_or_default();
            let selector = parse_selector(&params.optional("selector", ""))?;
            (id, Settings { protect_threshold, metadata, selector })
        }
        Api::V1 => (call.service(Write)?, settings_in_v1(call, threshold_in_v1()?)?),
        _ => (call.service(Write)?, settings_in_form(call)?),
    };
    let edit = SettingsEdit {
        protect_threshold: params.get("protectThreshold").map(|_| settings.protect_threshold),
        metadata: params.get("metadata").map(|_| settings.metadata),
        selector: params.get("selector").map(|_| settings.selector),
    };
    let updated = call.naming().update_service(rules(call.api), &id, &edit).await;
    updated.map_err(|error| failure(call.api, &id, error))?;
    Ok(Done)
}

pub(crate) async fn remove(call: NamingCall<'_>) -> Outcome<Done> {
    let call = with_rules_of_members(call);
    let id =
        if call.api == Api::Nacos14 { service_bound_by_spring(call, Write)? } else { call.service_argument(Write)? };
    let removed = call.naming().delete_service(rules(call.api), &id).await;
    removed.map_err(|error| failure(call.api, &id, error))?;
    Ok(Done)
}

pub(crate) async fn selector_types(_: NamingCall<'_>) -> Outcome<Wrapped<[&'static str; 2]>> {
    Ok(Wrapped(["label", "none"]))
}

/// A write by `/v1` follows the rules of Nacos 1.4 while a member could not hold the result of the later rules.
fn with_rules_of_members(call: NamingCall<'_>) -> NamingCall<'_> {
    if call.api == Api::V1 && !call.naming().follows_2x_rules() { call.by(Api::Nacos14) } else { call }
}

fn rules(api: Api) -> ServiceRules {
    if api == Api::Nacos14 { ServiceRules::V1 } else { ServiceRules::Later }
}

fn settings_in_v1(call: NamingCall<'_>, protect_threshold: f32) -> Outcome<Settings> {
    let text = call.params().optional("selector", "");
    let lacks_expression = |given: Value| given["type"] == "label" && given.get("expression").is_none();
    let selector = if serde_json::from_str(&text).is_ok_and(lacks_expression) {
        Selector::Label { expression: String::new(), labels: Vec::new() }
    } else {
        parse_selector(&text)?
    };
    Ok(Settings { protect_threshold, metadata: call.metadata()?.unwrap_or_default(), selector })
}

fn settings_in_form(call: NamingCall<'_>) -> Outcome<Settings> {
    let no_selector = |_| Code(21_006, "selector error").because("not match any type of selector!");
    Ok(Settings {
        protect_threshold: call.number("protectThreshold")?.unwrap_or(0.0),
        metadata: call.metadata()?.unwrap_or_default(),
        selector: parse_selector(call.text("selector")).map_err(no_selector)?,
    })
}

/// Parses a selector, which is URL-decoded once more than other parameters.
fn parse_selector(text: &str) -> Result<Selector, NamingError> {
    if java::is_blank(text) {
        return Ok(Selector::None);
    }
    selector::parse(&java::url_decode(text, Charset::Utf8).map_err(NamingError::Illegal)?)
}

/// The official error for a write to a service.
fn failure(api: Api, id: &ServiceId, error: ServiceError) -> Failure {
    let name = &id.name;
    match (api, error) {
        (Api::Nacos14, ServiceError::Exists) => {
            ApiError::illegal(format!("specified service already exists, serviceName : {name}")).into()
        }
        (Api::Nacos14, ServiceError::Unknown) => {
            ApiError::illegal(format!("specified service not exist, serviceName : {name}")).into()
        }
        (Api::Nacos14, other) => NamingError::from(other).into(),
        (_, ServiceError::Exists) => EXISTS.because(format!("specified service {name} already exists!")),
        (_, ServiceError::Unknown) => UNKNOWN.because(format!("service {name} not found!")),
        (_, ServiceError::InUse) => {
            IN_USE.because(format!("Service {name} is not empty, can't be delete. Please unregister instance first"))
        }
        (_, other) => NamingError::from(other).into(),
    }
}
