//! The settings of the clusters of a service (compat/spec/naming-api.md §10.1).

use serde::Serialize;
use serde_json::{Value, json};
use tandem_auth::resource::Action::Write;
use tandem_common::compat::{Behaviour, Parameter};
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::json::UNREADABLE;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Cluster, ServiceId, health_checker, metadata, validate};
use tandem_naming::read::view::clusters_in_order;
use tandem_naming_service::services::with_storable_port;

use super::detail::find_in_v1;
use crate::api_error::ApiError;
use crate::failure::{Outcome, SERVER_ERROR};
use crate::handlers::instances::parameters::namespace;
use crate::render::{Data, Done, Jackson};
use crate::services::NamingCall;

/// The settings that a request gives a cluster.
struct ClusterUpdate {
    service: ServiceId,
    name: String,
    settings: Cluster,
}

pub(crate) async fn update(call: NamingCall<'_>) -> Outcome<Done> {
    let ClusterUpdate { service, name, settings } = if call.api.is_v1() { read_v1(call)? } else { read_form(call)? };
    let keeps_metadata = call.params().get("metadata").is_none();
    let updated = call.naming().update_cluster(&service, &name, &settings, keeps_metadata).await;
    updated.map_err(|error| as_shown(call, error))?;
    Ok(Done)
}

/// What the filter of Nacos 2.x demands of an update by `/v1`.
pub(crate) fn check_parameters(call: NamingCall<'_>) -> Result<(), ApiError> {
    Ok(call.naming().check_parameter(Parameter::Port, call.params().get("checkPort").unwrap_or_default())?)
}

fn read_v1(call: NamingCall<'_>) -> Outcome<ClusterUpdate> {
    let params = call.params();
    let name = params.required("clusterName")?.into_owned();
    let service = ServiceId::new(namespace(params), params.required("serviceName")?.as_ref());
    let check_port = java::parse_int(&params.required("checkPort")?).ok();
    if call.naming().read().get(&service).is_none() {
        return Err(NamingError::invalid(format!("service not found:{}", service.name)).into());
    }
    validate::cluster_name_syntax(&name)?;
    let use_instance_port = java::lang_bool(&params.required("useInstancePort4Check")?);
    let checker = params.required("healthChecker")?;
    // An invalid number becomes 0.
    let port = check_port.unwrap_or(0);
    let mut settings = Cluster {
        health_checker: health_checker::parse(&checker).map_err(|error| as_shown(call, error))?,
        check_port: port,
        default_port: port,
        use_instance_port,
        metadata: metadata::parse(&params.optional("metadata", ""))?.unwrap_or_default(),
    };
    if call.has(Behaviour::LaterV1) && check_port.is_some() {
        settings = with_storable_port(settings).map_err(ApiError::illegal)?;
    }
    Ok(ClusterUpdate { service, name, settings })
}

fn read_form(call: NamingCall<'_>) -> Outcome<ClusterUpdate> {
    let service = call.service(Write)?;
    let name = call.field("clusterName", "String")?.to_owned();
    call.field("checkPort", "Integer")?;
    call.field("useInstancePort4Check", "Boolean")?;
    let health_checker = health_checker::parse(call.field("healthChecker", "String")?)?;
    let port = call.number::<u16>("checkPort")?.unwrap_or(0).into();
    if call.naming().read().get(&service).is_none() {
        let cause =
            format!("service not found groupName: {},serviceName: {}", group_of(&service.name), name_of(&service.name));
        return Err(SERVER_ERROR.because(cause));
    }
    let settings = Cluster {
        health_checker,
        check_port: port,
        default_port: port,
        use_instance_port: call.flag("useInstancePort4Check")? == Some(true),
        metadata: call.metadata()?.unwrap_or_default(),
    };
    Ok(ClusterUpdate { service, name, settings: with_storable_port(settings).map_err(ApiError::illegal)? })
}

/// The message of an official cluster member in `/v1` for a record that cannot be read back. Its consensus layer finds the error,
/// and wraps it.
fn as_shown(call: NamingCall<'_>, error: NamingError) -> NamingError {
    let is_wrapped = call.api.is_v1() && !call.services.settings().standalone;
    match error {
        NamingError::Internal(texts) if is_wrapped && texts == [UNREADABLE] => NamingError::internal(format!(
            "com.alibaba.nacos.consistency.exception.ConsistencyException: \
             com.alibaba.nacos.api.exception.runtime.NacosDeserializationException: {UNREADABLE}"
        )),
        other => other,
    }
}

/// The types of health checks, with the defaults of their settings.
pub(crate) async fn checker_types(_: NamingCall<'_>) -> Outcome<Data<Value>> {
    Ok(Data(json!({
        "TCP": {},
        "HTTP": {"path": "", "headers": "", "expectedResponseCode": 200},
        "MYSQL": {"user": null, "pwd": null, "cmd": null},
        "NONE": {},
    })))
}

#[derive(Serialize)]
pub(crate) struct ResponseTimes {
    clusters: Vec<ClusterTimes>,
}

#[derive(Serialize)]
struct ClusterTimes {
    name: String,
    #[serde(rename = "checkRTBest")]
    best: i64,
    #[serde(rename = "checkRTWorst")]
    worst: i64,
    #[serde(rename = "checkRTNormalized")]
    normalized: i32,
}

/// The response times of health checks. This node does not record them, so it responds as for a cluster that was never checked.
pub(crate) async fn response_times(call: NamingCall<'_>) -> Outcome<Jackson<ResponseTimes>> {
    let name = call.params().required("serviceName")?;
    let service = find_in_v1(call, &name)?.ok_or_else(|| ApiError::illegal("request service doesn't exist"))?;
    let normalized = call.services.switches().tcp_health_params.max;
    let times = |(name, _): (&str, _)| ClusterTimes { name: name.to_owned(), best: i64::MAX, worst: 0, normalized };
    let state = service.read();
    Ok(Jackson(ResponseTimes { clusters: clusters_in_order(&state).into_iter().map(times).collect() }))
}
