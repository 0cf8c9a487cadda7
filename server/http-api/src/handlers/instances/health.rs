//! The health of instances (compat/spec/naming-api.md §10.2–§10.4).

use serde::Serialize;
use tandem_auth::resource::Action::Write;
use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, ServiceId, validate};
use tandem_naming::read::view::instances_in_order;

use super::parameters::{key, namespace};
use crate::api_error::ApiError;
use crate::failure::{Outcome, SERVER_ERROR};
use crate::render::{Bare, Dialect, Done, Render};
use crate::services::NamingCall;

/// Sets the health of an instance whose cluster has no health check.
pub(crate) async fn set(call: NamingCall<'_>) -> Outcome<Done> {
    if call.api.is_v1() {
        return set_as_owner(call).await;
    }
    call.field("healthy", "Boolean")?;
    let id = call.service(Write)?;
    let key = call.address()?.key();
    if !call.naming().read().get(&id).is_some_and(|service| service.read().is_unchecked(&key)) {
        let cause = format!("health check is still working, service: {}, cluster: {}", id.name, key.cluster);
        return Err(SERVER_ERROR.because(cause));
    }
    call.naming().set_health(&id, key, call.flag("healthy")? == Some(true)).await?;
    Ok(Done)
}

async fn set_as_owner(call: NamingCall<'_>) -> Outcome<Done> {
    let params = call.params();
    let healthy = match params.optional("healthy", "") {
        text if java::is_blank(&text) => params.optional("valid", ""),
        text => text,
    };
    if java::is_blank(&healthy) {
        return Err(ApiError::illegal("Param 'healthy' is required.").into());
    }
    let id = ServiceId::new(namespace(params), params.required("serviceName")?.as_ref());
    let key = key(params, params.optional("clusterName", DEFAULT_CLUSTER).into())?;
    call.naming().set_health_here(&id, &key, java::lang_bool(&healthy)).await?;
    Ok(Done)
}

/// Each instance of a service as `ip:port_healthy`.
#[derive(Default, Serialize)]
pub(crate) struct Statuses {
    ips: Vec<String>,
}

impl Render for Statuses {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() { Ok(Response::jackson(&self)) } else { Bare(self).render(dialect) }
    }
}

/// The real health of every instance, without the protection threshold. Members of Nacos 1.4 compare it.
pub(crate) async fn statuses(call: NamingCall<'_>) -> Outcome<Statuses> {
    let (namespace, name) = service_in_key(call)?;
    validate::service_name_format(name)?;
    let Some(service) = call.naming().read().find(namespace, name) else {
        if call.api.is_v1() && !call.has(Behaviour::LaterV1) {
            return Err(NamingError::not_found(format!("service: {name} not found.")).into());
        }
        return Ok(Statuses::default());
    };
    let state = service.read();
    let status = |instance: &Instance| format!("{}:{}_{}", instance.ip, instance.port, instance.healthy);
    let ips = if call.api.is_v1() {
        instances_in_order(&state).into_iter().flat_map(|(_, all)| all).map(status).collect()
    } else {
        state.all_shown().map(|instance| status(&instance)).collect()
    };
    Ok(Statuses { ips })
}

/// The namespace and the name in the parameter `key`, which has the form `namespace##name`.
fn service_in_key(call: NamingCall<'_>) -> Outcome<(&str, &str)> {
    let key = if call.api.is_v1() { call.params().spring_required("key")? } else { call.text("key") };
    let Some((namespace, rest)) = key.split_once("##") else { return Ok(("public", key)) };
    if !call.api.is_v1() {
        return Ok((namespace, rest));
    }
    match java::split(rest, "##").first() {
        Some(name) if !name.is_empty() => Ok((namespace, name)),
        _ => Err(ApiError::internal("Index 1 out of bounds for length 1").into()),
    }
}
