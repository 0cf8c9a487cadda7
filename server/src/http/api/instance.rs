//! `InstanceController`: register, update, patch, deregister, detail, list, statuses
//! (compat/spec/naming-api.md §2–§8). Beats and metadata batches are in `super::instance_beat` and
//! `super::instance_metadata`.

use std::borrow::Cow;
use std::sync::Arc;

use smol_str::SmolStr;
use tandem_common::java;
use tandem_naming::error::NamingError;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, InstanceKey, ServiceId, metadata, validate};
use tandem_naming::push::user_agent::{Agent, ClientType};
use tandem_naming::read::view::instances_in_order;
use tandem_naming::registry::Registry;
use tandem_naming::write::consistency::{Consistency, Subject};
use tandem_naming::write::instances;

use super::{instance_beat, instance_list, instance_metadata};
use crate::http::guard::Resource;
use crate::http::request::{Params, Request};
use crate::http::response::{ApiError, Response};
use crate::http::routes::{Answer, Route};
use crate::node::Node;

/// Path of single instances.
pub(in crate::http) const PATH: &str = "/v1/ns/instance";

/// The endpoints, also under the legacy prefix.
pub fn routes() -> Vec<Route> {
    vec![
        Route::forwarded("POST", PATH, register).writes(Resource::Service),
        Route::forwarded("PUT", PATH, update).writes(Resource::Service),
        Route::forwarded("PATCH", PATH, patch).writes(Resource::Service),
        Route::forwarded("DELETE", PATH, deregister).writes(Resource::Service),
        Route::local("GET", PATH, detail).reads(Resource::Service),
        Route::local("GET", "/v1/ns/instance/list", instance_list::list).reads(Resource::Service),
        Route::forwarded("PUT", "/v1/ns/instance/beat", instance_beat::beat).writes(Resource::Service),
        // Declared without a method upstream, which registers as GET only.
        Route::local("GET", "/v1/ns/instance/statuses", statuses).reads(Resource::Everything),
        Route::forwarded("PUT", "/v1/ns/instance/metadata/batch", instance_metadata::update).writes(Resource::Service),
        Route::forwarded("DELETE", "/v1/ns/instance/metadata/batch", instance_metadata::remove)
            .writes(Resource::Service),
        Route::forwarded("POST", "/v1/ns/api", register).writes(Resource::Service),
        Route::forwarded("PUT", "/v1/ns/api", update).writes(Resource::Service),
        Route::forwarded("PATCH", "/v1/ns/api", patch).writes(Resource::Service),
        Route::forwarded("DELETE", "/v1/ns/api", deregister).writes(Resource::Service),
        Route::local("GET", "/v1/ns/api", detail).reads(Resource::Service),
        Route::local("GET", "/v1/ns/api/list", instance_list::list).reads(Resource::Service),
        Route::forwarded("PUT", "/v1/ns/api/beat", instance_beat::beat).writes(Resource::Service),
        Route::local("GET", "/v1/ns/api/statuses", statuses).reads(Resource::Everything),
        Route::forwarded("PUT", "/v1/ns/api/metadata/batch", instance_metadata::update).writes(Resource::Service),
        Route::forwarded("DELETE", "/v1/ns/api/metadata/batch", instance_metadata::remove).writes(Resource::Service),
    ]
}

/// The namespace of a request.
pub(super) fn namespace(params: &Params) -> Cow<'_, str> {
    params.optional("namespaceId", "public")
}

/// The service of a request, by its checked grouped name.
pub(in crate::http) fn service_id(params: &Params) -> Result<ServiceId, ApiError> {
    let name = params.required("serviceName")?;
    validate::service_name_format(&name)?;
    Ok(ServiceId::new(namespace(params), name))
}

fn cluster(params: &Params) -> SmolStr {
    match params.optional("clusterName", "") {
        name if java::is_blank(&name) => params.optional("cluster", DEFAULT_CLUSTER).into(),
        name => name.into(),
    }
}

pub(super) fn int(text: &str) -> Result<i32, ApiError> {
    java::parse_int(text).map_err(ApiError::illegal)
}

fn double(text: &str) -> Result<f64, NamingError> {
    java::parse_double(text).map_err(NamingError::Illegal)
}

/// The fields that the official `getIpAddress` reads: all except service name and metadata.
fn address(node: &Node, params: &Params) -> Result<Instance, ApiError> {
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

pub(in crate::http) fn register<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (id, instance) = parse(node, &request.params)?;
        store(node, &id, instance).await?;
        Ok(Response::text("ok"))
    })
}

/// Registers an instance. A persistent one must be committed by the consensus group first.
pub(super) async fn store(node: &Node, id: &ServiceId, instance: Instance) -> Result<(), NamingError> {
    if instance.ephemeral {
        return instances::register(&node.registry, &node.consistency, id, instance);
    }
    let register = |registry: &Registry, consistency: &Consistency| {
        instances::register(registry, consistency, id, instance.clone())
    };
    node.consistency.write_persistent(&node.registry, id, Subject::Instances, register).await
}

/// Java clients can only update an existing instance. For other clients this is a registration.
pub(in crate::http) fn update<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (id, instance) = parse(node, &request.params)?;
        let agent = Agent::parse(&request.agent());
        let strict = agent.client == ClientType::Java
            && agent.version.ok_or_else(|| ApiError::internal(instance_list::NO_VERSION))? >= [1, 0, 0];
        if strict {
            must_exist(node, &id, &instance)?;
        }
        store(node, &id, instance).await?;
        Ok(Response::text("ok"))
    })
}

fn must_exist(node: &Node, id: &ServiceId, instance: &Instance) -> Result<(), NamingError> {
    let service = node.registry.get(id).ok_or_else(|| {
        NamingError::invalid(format!("service not found, namespace: {}, service: {}", id.namespace, id.name))
    })?;
    if instances::exists_anywhere(&service.read(), instance) {
        return Ok(());
    }
    Err(NamingError::invalid(format!("instance not exist: {}", instance.text())))
}

fn patch<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let id = service_id(params)?;
        let ip = params.required("ip")?.into();
        let port = int(&params.required("port")?)?;
        let key = InstanceKey { ip, port, cluster: cluster(params) };
        let patch = |registry: &Registry, consistency: &Consistency| {
            instances::patch(registry, consistency, &id, &key, |instance| apply_patch(params, instance))
        };
        node.consistency.write(&node.registry, &id, Subject::Instances, patch).await?;
        Ok(Response::text("ok"))
    })
}

fn apply_patch(params: &Params, instance: &mut Instance) -> Result<(), NamingError> {
    let given = |name| Some(params.optional(name, "")).filter(|text| !java::is_blank(text));
    if let Some(text) = given("metadata") {
        instance.metadata = metadata::parse(&text)?;
    }
    if let Some(app) = given("app") {
        instance.app = Some(app.into());
    }
    if let Some(weight) = given("weight") {
        instance.weight = double(&weight)?;
    }
    if let Some(healthy) = given("healthy") {
        instance.healthy = java::lang_bool(&healthy);
    }
    if let Some(enabled) = given("enabled") {
        instance.enabled = java::lang_bool(&enabled);
    }
    Ok(())
}

pub(in crate::http) fn deregister<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let instance = address(node, &request.params)?;
        let id = service_id(&request.params)?;
        let (key, ephemeral) = (instance.key(), instance.ephemeral);
        let deregister = |registry: &Registry, consistency: &Consistency| {
            instances::deregister(registry, consistency, &id, &key, ephemeral)
        };
        if ephemeral {
            deregister(&node.registry, &node.consistency)?;
        } else {
            node.consistency.write_persistent(&node.registry, &id, Subject::Instances, deregister).await?;
        }
        Ok(Response::text("ok"))
    })
}

/// The ephemeral instance that a request deregisters.
pub(in crate::http) fn deregistered(node: &Node, request: &Request) -> Option<(ServiceId, InstanceKey)> {
    let is_meant = matches!(request.path.as_str(), PATH | "/v1/ns/api");
    let instance = address(node, &request.params).ok().filter(|it| is_meant && it.ephemeral)?;
    Some((service_id(&request.params).ok()?, instance.key()))
}

fn detail<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let id = service_id(params)?;
        let cluster = params.optional("clusterName", DEFAULT_CLUSTER);
        let ip = params.required("ip")?;
        let port = int(&params.required("port")?)?;
        let service =
            node.registry.get(&id).ok_or_else(|| NamingError::not_found(format!("no service {} found!", id.name)))?;
        let state = service.read();
        if !state.all().any(|instance| *instance.cluster_name == *cluster) {
            let message = format!("no ips found for cluster {cluster} in service {}", id.name);
            return Err(NamingError::not_found(message).into());
        }
        let key = InstanceKey { ip: ip.into(), port, cluster: cluster.into() };
        let known = state.persistent.get(&key).or_else(|| state.ephemeral.get(&key));
        let instance = known.ok_or_else(|| NamingError::not_found("no matched ip found!"))?;
        let mut json = JsonBuffer::new();
        json.raw("{\"service\":").string(&id.name).raw(",\"ip\":").string(&instance.ip);
        json.raw(",\"port\":").int(i64::from(instance.port)).raw(",\"clusterName\":").string(&instance.cluster_name);
        json.raw(",\"weight\":").double(instance.weight).raw(",\"healthy\":").bool(instance.healthy);
        json.raw(",\"instanceId\":").string_or_null(instance.id().as_deref());
        json.raw(",\"metadata\":").metadata_or_null(instance.metadata.as_ref()).raw("}");
        Ok(Response::json_text(json.into_bytes()))
    })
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
        let service = node
            .registry
            .find(namespace, name)
            .ok_or_else(|| NamingError::not_found(format!("service: {name} not found.")))?;
        let state = service.read();
        let mut json = JsonBuffer::new();
        json.raw("{\"ips\":");
        json.array(instances_in_order(&state).into_iter().flat_map(|(_, all)| all), |json, instance| {
            json.string(&format!("{}:{}_{}", instance.ip, instance.port, instance.healthy));
        });
        json.raw("}");
        Ok(Response::json_text(json.into_bytes()))
    })
}
