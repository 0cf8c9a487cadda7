//! `InstanceController`: register, update, patch, deregister, detail, list, statuses
//! (compat/spec/naming-api.md §2–§8). Beats and metadata batches are in `super::instance_beat` and
//! `super::instance_metadata`.

use std::borrow::Cow;
use std::sync::Arc;

use smol_str::SmolStr;
use tandem_common::compat::Behaviour;
use tandem_distro::forward_writes::Kind;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, InstanceKey, ServiceId, metadata, validate};
use tandem_naming::push::user_agent::{Agent, ClientType};
use tandem_naming::read::view::instances_in_order;
use tandem_naming_service::edits::Edit;
use tandem_naming_service::v1::{BEAT, INSTANCE};
use tandem_node::Node;

use super::{instance_beat, instance_list, instance_metadata};
use crate::guard::Resource;
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::routes::{Answer, Route};

/// The endpoints, also under the legacy prefix.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::forwarded("POST", INSTANCE, register).doing(Kind::Register).writes(Resource::Service),
        Route::forwarded("PUT", INSTANCE, update).doing(Kind::Update).writes(Resource::Service),
        Route::forwarded("PATCH", INSTANCE, patch).writes(Resource::Service),
        Route::forwarded("DELETE", INSTANCE, deregister).doing(Kind::Deregister).writes(Resource::Service),
        Route::local("GET", INSTANCE, detail).reads(Resource::Service),
        Route::local("GET", "/v1/ns/instance/list", instance_list::list).reads(Resource::Service),
        Route::forwarded("PUT", BEAT, instance_beat::beat).doing(Kind::Beat).writes(Resource::Service),
        // Declared without a method upstream, which registers as GET only.
        Route::local("GET", "/v1/ns/instance/statuses", statuses).reads(Resource::Everything),
        Route::forwarded("PUT", "/v1/ns/instance/metadata/batch", instance_metadata::update).writes(Resource::Service),
        Route::forwarded("DELETE", "/v1/ns/instance/metadata/batch", instance_metadata::remove)
            .writes(Resource::Service),
        Route::forwarded("POST", "/v1/ns/api", register).doing(Kind::Register).writes(Resource::Service),
        Route::forwarded("PUT", "/v1/ns/api", update).doing(Kind::Update).writes(Resource::Service),
        Route::forwarded("PATCH", "/v1/ns/api", patch).writes(Resource::Service),
        Route::forwarded("DELETE", "/v1/ns/api", deregister).doing(Kind::Deregister).writes(Resource::Service),
        Route::local("GET", "/v1/ns/api", detail).reads(Resource::Service),
        Route::local("GET", "/v1/ns/api/list", instance_list::list).reads(Resource::Service),
        Route::forwarded("PUT", "/v1/ns/api/beat", instance_beat::beat).doing(Kind::Beat).writes(Resource::Service),
        Route::local("GET", "/v1/ns/api/statuses", statuses).reads(Resource::Everything),
        Route::forwarded("PUT", "/v1/ns/api/metadata/batch", instance_metadata::update).writes(Resource::Service),
        Route::forwarded("DELETE", "/v1/ns/api/metadata/batch", instance_metadata::remove).writes(Resource::Service),
    ]
}

/// The namespace of a request.
pub(crate) fn namespace(params: &Params) -> Cow<'_, str> {
    params.optional("namespaceId", "public")
}

/// The service of a request, by its checked grouped name.
pub(crate) fn service_id(params: &Params) -> Result<ServiceId, ApiError> {
    let name = params.required("serviceName")?;
    validate::service_name_format(&name)?;
    Ok(ServiceId::new(namespace(params), name))
}

pub(crate) fn cluster(params: &Params) -> SmolStr {
    match params.optional("clusterName", "") {
        name if java::is_blank(&name) => params.optional("cluster", DEFAULT_CLUSTER).into(),
        name => name.into(),
    }
}

pub(crate) fn int(text: &str) -> Result<i32, ApiError> {
    java::parse_int(text).map_err(ApiError::illegal)
}

fn double(text: &str) -> Result<f64, NamingError> {
    java::parse_double(text).map_err(NamingError::Illegal)
}

/// The fields that the official `getIpAddress` reads: all except service name and metadata.
pub(crate) fn address(node: &Node, params: &Params) -> Result<Instance, ApiError> {
    let ip = params.required("ip")?;
    let port = params.required("port")?;
    let enabled = match params.optional("enabled", "") {
        text if java::is_blank(&text) => params.optional("enable", "true"),
        text => text,
    };
    let default_ephemeral = if node.switches.get().default_instance_ephemeral { "true" } else { "false" };
    Ok(Instance {
        ip: ip.into(),
        port: int(&port)?,
        weight: double(&params.optional("weight", "1"))?,
        healthy: java::lang_bool(&params.optional("healthy", "true")),
        enabled: java::lang_bool(&enabled),
        ephemeral: java::lang_bool(&params.optional("ephemeral", default_ephemeral)),
        cluster_name: cluster(params),
        ..Instance::default()
    })
}

/// Parses a complete instance and validates it.
fn parse(node: &Node, params: &Params) -> Result<(ServiceId, Instance), ApiError> {
    let id = service_id(params)?;
    let mut instance = address(node, params)?;
    instance.app = Some(params.optional("app", "DEFAULT").into());
    instance.service_name = Arc::clone(&id.name).into();
    instance.last_beat = tandem_common::clock::now_ms();
    instance.metadata = metadata::parse(&params.optional("metadata", ""))?;
    validate::instance(&instance)?;
    Ok((id, instance))
}

fn register<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(register_by(node, &request.params))
}

/// `POST instance`, by its parameters alone.
pub(crate) async fn register_by(node: &Node, params: &Params) -> Result<Response, ApiError> {
    let (id, instance) = parse(node, params)?;
    node.naming.register_here(&id, instance).await?;
    Ok(Response::text("ok"))
}

fn update<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { update_by(node, &request.params, &request.agent()).await })
}

/// `PUT instance`. Java clients can only update an existing instance. For other clients this is a registration.
pub(crate) async fn update_by(node: &Node, params: &Params, agent: &str) -> Result<Response, ApiError> {
    let (id, mut instance) = parse(node, params)?;
    if params.get("ephemeral").is_none() {
        instance.ephemeral = node.naming.is_ephemeral(&id, &instance.key()).unwrap_or(instance.ephemeral);
    }
    let agent = Agent::parse(agent);
    let strict = agent.client == ClientType::Java
        && agent.version.ok_or_else(|| ApiError::internal(instance_list::NO_VERSION))? >= [1, 0, 0];
    node.naming.edit_or_register_here(&id, edit(params)?, instance, strict).await?;
    Ok(Response::text("ok"))
}

/// Whether changes to the instance that the parameters name are a layer over its registration.
pub(crate) fn is_layered(node: &Node, params: &Params) -> bool {
    let named = service_id(params).ok().zip(address(node, params).ok());
    named.is_some_and(|(id, instance)| node.naming.is_layered(&id, &instance.key()))
}

fn patch<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let id = service_id(params)?;
        let ip = params.required("ip")?.into();
        let port = int(&params.required("port")?)?;
        let key = InstanceKey { ip, port, cluster: cluster(params) };
        // Official nodes look for the instance before they parse its fields.
        let not_found = || NamingError::illegal("instance not found");
        let edit =
            edit(params).map_err(|error| if node.naming.is_registered(&id, &key) { error } else { not_found() })?;
        node.naming.edit_here(&id, &key, edit).await?;
        Ok(Response::text("ok"))
    })
}

/// The fields that the parameters name. Empty metadata clears it.
pub(crate) fn edit(params: &Params) -> Result<Edit, NamingError> {
    let given = |name| Some(params.optional(name, "")).filter(|text| !java::is_blank(text));
    Ok(Edit {
        metadata: params.get("metadata").map(|_| metadata::parse(&params.optional("metadata", ""))).transpose()?,
        app: given("app").map(Into::into),
        weight: given("weight").map(|text| double(&text)).transpose()?,
        healthy: given("healthy").map(|text| java::lang_bool(&text)),
        enabled: given("enabled").or_else(|| given("enable")).map(|text| java::lang_bool(&text)),
    })
}

fn deregister<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(deregister_by(node, &request.params))
}

/// `DELETE instance`, by its parameters alone.
pub(crate) async fn deregister_by(node: &Node, params: &Params) -> Result<Response, ApiError> {
    let instance = address(node, params)?;
    node.naming.deregister_here(&service_id(params)?, &instance.key(), instance.ephemeral).await?;
    Ok(Response::text("ok"))
}

/// The instance that the parameters name, if it is ephemeral.
pub(crate) fn ephemeral_key(node: &Node, params: &Params) -> Option<InstanceKey> {
    address(node, params).ok().filter(|it| it.ephemeral).map(|it| it.key())
}

fn detail<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let id = service_id(params)?;
        let cluster = params.optional("clusterName", DEFAULT_CLUSTER);
        let ip = params.required("ip")?;
        let port = int(&params.required("port")?)?;
        let service = node
            .naming
            .read()
            .get(&id)
            .ok_or_else(|| NamingError::not_found(format!("no service {} found!", id.name)))?;
        let state = service.read();
        if !state.all().any(|instance| *instance.cluster_name == *cluster) {
            let message = format!("no ips found for cluster {cluster} in service {}", id.name);
            return Err(NamingError::not_found(message).into());
        }
        let key = InstanceKey { ip: ip.into(), port, cluster: cluster.into() };
        let known = state.record(&key).and_then(|record| state.shown(record).next());
        let instance = known.ok_or_else(|| NamingError::not_found("no matched ip found!"))?;
        Ok(Response::jackson(&InstanceDetail {
            service: &id.name,
            ip: &instance.ip,
            port: instance.port,
            cluster_name: &instance.cluster_name,
            weight: instance.weight,
            healthy: instance.healthy,
            instance_id: instance.id().as_deref(),
            metadata: instance.metadata.as_ref(),
        }))
    })
}

#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct InstanceDetail<'a> {
    service: &'a str,
    ip: &'a str,
    port: i32,
    cluster_name: &'a str,
    #[serde(serialize_with = "java::jackson::any_number")]
    weight: f64,
    healthy: bool,
    instance_id: Option<&'a str>,
    metadata: Option<&'a tandem_naming::model::Metadata>,
}

/// Each instance as `ip:port_healthy`.
#[derive(serde::Serialize)]
struct Statuses {
    ips: Vec<String>,
}

/// The real health of every instance, without the protect threshold. Members compare it.
fn statuses<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let key = request.params.spring_required("key")?;
        let (namespace, name) = match key.split_once("##") {
            None => ("public", key),
            Some((namespace, rest)) => {
                let name = java::split(rest, "##").first().copied().unwrap_or_default();
                if name.is_empty() {
                    return Err(ApiError::internal("Index 1 out of bounds for length 1"));
                }
                (namespace, name)
            }
        };
        validate::service_name_format(name)?;
        let service = match node.naming.read().find(namespace, name) {
            Some(service) => service,
            None if node.compat().has(Behaviour::LaterV1) => {
                return Ok(Response::jackson(&Statuses { ips: Vec::new() }));
            }
            None => return Err(NamingError::not_found(format!("service: {name} not found.")).into()),
        };
        let state = service.read();
        let instances = instances_in_order(&state).into_iter().flat_map(|(_, all)| all);
        let ips = instances.map(|it| format!("{}:{}_{}", it.ip, it.port, it.healthy)).collect();
        Ok(Response::jackson(&Statuses { ips }))
    })
}
