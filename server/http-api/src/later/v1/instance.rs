//! Instances. An update is [a layer over the registration](tandem_naming_service::overrides), and never registers.

use http::Method;
use serde::Serialize;
use smol_str::SmolStr;
use tandem_auth::resource::Action::{Read, Write};
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::{
    DEFAULT_CLUSTER, HEART_BEAT_INTERVAL, Instance, InstanceId, InstanceKey, Metadata, ServiceId, validate,
};
use tandem_naming::read::host::Host;
use tandem_naming::read::service_info::InfoQuery;
use tandem_naming::write::beat::BeatAnswer;
use tandem_naming::write::metadata_batch::Action;
use tandem_naming_service::edits::Edit;
use tandem_naming_service::forward::MISDIRECTED;
use tandem_naming_service::overrides::Patch;
use tandem_node::Node;

use super::{metadata_of, service_of};
use crate::api::instance::{address, cluster, edit, int};
use crate::api::{instance_beat, instance_list, instance_metadata};
use crate::forward::PEER_AGENT;
use crate::later::host;
use crate::later::instance::Beat;
use crate::later::instance_update::no_service;
use crate::request::{Params, Request};
use crate::response::ApiError;

/// A whole instance. The server makes its id.
fn instance(node: &Node, request: &Request) -> Result<Instance, ApiError> {
    let address = address(node, &request.params)?;
    validate::weight(address.weight)?;
    Ok(Instance { instance_id: InstanceId::Usual, metadata: metadata_of(node, request)?, ..address })
}

fn key(params: &Params, cluster: SmolStr) -> Result<InstanceKey, ApiError> {
    Ok(InstanceKey { ip: params.required("ip")?.into(), port: int(&params.required("port")?)?, cluster })
}

/// Rejects a write that a member has forwarded to this node, which would forward it again.
fn check_owner(node: &Node, request: &Request, instance: Instance) -> Result<Instance, ApiError> {
    let is_forwarded = instance.ephemeral && request.header("user-agent").contains(PEER_AGENT);
    match is_forwarded && node.naming.other_owner_of_address(&instance.ip, instance.port).is_some() {
        true => Err(ApiError::illegal(format!("{MISDIRECTED} {}", request.peer.ip()))),
        false => Ok(instance),
    }
}

pub(super) async fn register(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let id = service_of(node, request, Write)?;
    let admitted = node.naming.check_registration(&id, instance(node, request)?, &SmolStr::default())?;
    node.naming.register_all(&id, &[check_owner(node, request, admitted)?]).await?;
    Ok(Response::text("ok"))
}

pub(super) async fn deregister(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let (id, instance) = (service_of(node, request, Write)?, instance(node, request)?);
    node.naming.deregister(&id, &check_owner(node, request, instance)?).await?;
    Ok(Response::text("ok"))
}

pub(super) async fn beat(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let (id, full) = (service_of(node, request, Write)?, instance_beat::described(&request.params)?);
    // As in 1.4, a full heartbeat without an address is acknowledged and registers nothing.
    let Some(InstanceKey { ip, port, cluster }) = instance_beat::address(&request.params)? else {
        return Response::json(&Beat::of(node, Some(BeatAnswer { interval: None })));
    };
    let is_full = full.is_some();
    let given =
        Instance { ip, port, cluster_name: cluster, instance_id: InstanceId::Usual, ..full.unwrap_or_default() };
    let key = given.key();
    let given = check_owner(node, request, given).inspect_err(|_| node.naming.note_undelivered_beat(&id, &key))?;
    let mut known = node.naming.beat_or_register(&id, given, is_full).await?;
    if let Some(interval) = known.as_mut().and_then(|answer| answer.interval.as_mut()) {
        *interval = own_interval(node, &id, &key).unwrap_or(*interval);
    }
    Response::json(&Beat::of(node, known))
}

/// The interval in the metadata of an instance. An invalid one is 0, with which an SDK keeps its own.
fn own_interval(node: &Node, id: &ServiceId, key: &InstanceKey) -> Option<i64> {
    let service = node.naming.read().get(id)?;
    Some(service.read().record(key)?.meta(HEART_BEAT_INTERVAL)?.parse().unwrap_or(0))
}

pub(super) async fn update(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let (id, given) = (service_of(node, request, Write)?, node.naming.check_instance(instance(node, request)?)?);
    if !node.naming.comes_to_know(&id, None).await {
        return Err(ApiError::internal(no_service(&id, given.ephemeral)));
    }
    node.naming.patch(&id, &given.key(), edit(&request.params)?.into()).await?;
    Ok(Response::text("ok"))
}

pub(super) async fn patch(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let (id, params) = (service_of(node, request, Write)?, &request.params);
    let (key, Edit { weight, enabled, metadata, .. }) = (key(params, cluster(params))?, edit(params)?);
    let metadata = metadata.flatten();
    node.naming.check_metadata(metadata.as_ref())?;
    host::at(node, &id, &key).await.map_err(ApiError::internal)?;
    node.naming.patch(&id, &key, Patch { weight, enabled, metadata }).await?;
    Ok(Response::text("ok"))
}

#[derive(Serialize)]
struct Updated {
    updated: Vec<String>,
}

/// Without `instances`, it changes all, whatever `consistencyType` says.
pub(super) async fn edit_metadata(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let (id, params) = (service_of(node, request, Write)?, &request.params);
    params.required("metadata")?;
    let given = metadata_of(node, request)?.unwrap_or_default();
    let named = instance_metadata::addresses(&params.optional("instances", "[]"))
        .ok_or_else(|| ApiError::illegal("Param 'instances' is not a JSON array of instances"))?;
    let action = if request.method == Method::PUT { Action::Update } else { Action::Remove };
    node.naming.comes_to_know(&id, named.last()).await;
    let updated = node.naming.edit_metadata(&id, &node.naming.registered(&id, &named), &given, action).await?;
    Response::json(&Updated { updated })
}

pub(super) async fn list(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let (id, params) = (service_of(node, request, Read)?, &request.params);
    node.naming.check_clusters(params.get("clusters").unwrap_or_default())?;
    instance_list::subscribe(node, request, &id)?;
    let query = InfoQuery {
        clusters: &params.optional("clusters", ""),
        healthy_only: java::parse_bool(&params.optional("healthyOnly", "false")),
        cache_millis: node.switches.get().default_push_cache_millis,
    };
    Ok(Response::json_text(node.naming.read().served_at_v1(&id, &query)))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Detail {
    service: SmolStr,
    ip: SmolStr,
    port: i32,
    cluster_name: SmolStr,
    weight: f64,
    healthy: bool,
    instance_id: Option<SmolStr>,
    metadata: Metadata,
}

pub(super) async fn detail(node: &Node, request: &Request) -> Result<Response, ApiError> {
    let (id, params) = (service_of(node, request, Read)?, &request.params);
    let key = key(params, params.optional("clusterName", DEFAULT_CLUSTER).into())?;
    let Host { service_name, ip, port, cluster_name, weight, healthy, instance_id, metadata, .. } =
        host::at(node, &id, &key).await.map_err(ApiError::internal)?;
    Response::json(&Detail { service: service_name, ip, port, cluster_name, weight, healthy, instance_id, metadata })
}
