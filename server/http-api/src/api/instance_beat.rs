//! `PUT instance/beat` and its legacy spelling `clientBeat` (compat/spec/health-and-push.md §1).
//!
//! | instance | beat | result |
//! |---|---|---|
//! | known | any | refreshed; code 10200 with the time until the next beat |
//! | unknown | full (parameter `beat`) | registered; code 10200 |
//! | unknown | light (`ip` and `port` only) | code 20404, after which official clients register again |

use std::sync::Arc;

use smol_str::SmolStr;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::metrics;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_java::jackson::{self, bean};
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, InstanceKey, Metadata, ServiceId, validate};
use tandem_naming::write::beat::BeatAnswer;
use tandem_naming_service::v1::UNKNOWN_INSTANCE;
use tandem_node::Node;

use super::instance::{int, namespace, service_id};
use super::instance_list::legacy_id;
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::routes::Answer;

/// The code in the response to a heartbeat of a known instance.
const OK: i64 = 10_200;

/// A full beat. `ignored` checks the types of fields that are not used.
#[derive(Debug)]
struct RsInfo {
    ip: Option<SmolStr>,
    port: i32,
    cluster: Option<SmolStr>,
    weight: f64,
    ephemeral: bool,
    metadata: Option<Metadata>,
    ignored_text: Option<String>,
    ignored_double: f64,
}

bean!(RsInfo = RsInfo {
        ip: None, port: 0, cluster: None, weight: 0.0, ephemeral: true, metadata: None, ignored_text: None,
        ignored_double: 0.0,
    };
    "ip" => ip, "port" => port, "cluster" => cluster, "weight" => weight, "ephemeral" => ephemeral,
    "metadata" => metadata, "serviceName" => ignored_text, "ak" => ignored_text, "load" => ignored_double,
    "cpu" => ignored_double, "rt" => ignored_double, "qps" => ignored_double, "mem" => ignored_double);

/// `PUT instance/beat`.
pub(super) fn beat<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(beat_by(node, &request.params))
}

/// `PUT instance/beat`, by its parameters alone.
pub(crate) async fn beat_by(node: &Node, params: &Params) -> Result<Response, ApiError> {
    let full = full_beat(params)?;
    let light_port = int(&params.optional("port", "0"))?;
    let id = service_id(params)?;
    answer(node, params, &id, full, light_port).await
}

/// `GET api/clientBeat`.
pub(super) fn client_beat<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let full = full_beat(params)?;
        let light_port = int(&params.optional("port", "0"))?;
        let id = legacy_id(params)?;
        debug_assert_eq!(&*id.namespace, namespace(params));
        answer(node, params, &id, full, light_port).await
    })
}

fn full_beat(params: &Params) -> Result<Option<RsInfo>, ApiError> {
    let text = params.optional("beat", "");
    if java::is_blank(&text) {
        return Ok(None);
    }
    jackson::read(&text).map_err(|_| ApiError {
        status: 500,
        causes: vec![
            "errCode: 101, errMsg: Nacos deserialize for class [com.alibaba.nacos.naming.healthcheck.RsInfo] \
             failed.  "
                .to_owned(),
            if text.starts_with('[') {
                format!(
                    "Cannot deserialize instance of `com.alibaba.nacos.naming.healthcheck.RsInfo` out of START_ARRAY \
                     token\n at [Source: (String)\"{text}\"; line: 1, column: 1]"
                )
            } else {
                jackson::complaint(&text)
            },
        ],
    })
}

/// The service and the instance of a well-formed `PUT instance/beat`.
pub(crate) fn named(params: &Params) -> Option<(ServiceId, InstanceKey)> {
    Some((service_id(params).ok()?, address(params).ok()??))
}

/// The instance of a heartbeat. `None` for a full one without an address.
pub(crate) fn address(params: &Params) -> Result<Option<InstanceKey>, ApiError> {
    Ok(key(params, full_beat(params)?.as_ref(), int(&params.optional("port", "0"))?))
}

/// The instance of a beat. `None` for a full beat without an address.
fn key(params: &Params, full: Option<&RsInfo>, light_port: i32) -> Option<InstanceKey> {
    let cluster = params.optional("clusterName", DEFAULT_CLUSTER);
    let Some(full) = full else {
        let ip = params.optional("ip", "").into();
        return Some(InstanceKey { ip, port: light_port, cluster: cluster.into() });
    };
    let named = full.cluster.clone().filter(|named| !java::is_blank(named));
    Some(InstanceKey { ip: full.ip.clone()?, port: full.port, cluster: named.unwrap_or_else(|| cluster.into()) })
}

async fn answer(
    node: &Node,
    params: &Params,
    id: &ServiceId,
    full: Option<RsInfo>,
    light_port: i32,
) -> Result<Response, ApiError> {
    let Some(key) = key(params, full.as_ref(), light_port) else {
        // Official Nacos gives the same answer, but can apply no later write to the service (compat/DIFFERENCES.md).
        return Ok(written(node, Some(BeatAnswer { interval: None })));
    };
    let known = match (node.naming.beat_here(id, &key), full) {
        // Boxed, so that other beats need no room for it.
        (None, Some(full)) => Some(Box::pin(register(node, id, full, key)).await?),
        (known, _) => known,
    };
    Ok(written(node, known))
}

/// The answer for a known or an unknown instance.
pub(crate) fn written(node: &Node, known: Option<BeatAnswer>) -> Response {
    metrics::beat();
    let switches = node.switches.get();
    let interval = known.as_ref().map(|known| known.interval.unwrap_or(switches.client_beat_interval));
    if interval == Some(5000) && switches.light_beat_enabled {
        // Almost every beat gets this answer.
        return Response::json_text(r#"{"clientBeatInterval":5000,"code":10200,"lightBeatEnabled":true}"#);
    }
    Response::jackson(&BeatResponse {
        client_beat_interval: interval.unwrap_or(switches.client_beat_interval),
        code: if interval.is_some() { OK } else { UNKNOWN_INSTANCE },
        light_beat_enabled: interval.map(|_| switches.light_beat_enabled),
    })
}

#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct BeatResponse {
    client_beat_interval: i64,
    code: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    light_beat_enabled: Option<bool>,
}

/// The instance that the parameter `beat` describes, if there is one.
pub(crate) fn described(params: &Params) -> Result<Option<Instance>, ApiError> {
    Ok(full_beat(params)?.map(|RsInfo { ip, port, cluster, weight, ephemeral, metadata, .. }| {
        let (ip, cluster_name) = (ip.unwrap_or_default(), cluster.unwrap_or_default());
        Instance { ip, port, cluster_name, weight, ephemeral, metadata, ..Instance::default() }
    }))
}

/// Registers an unknown instance by its full beat. Only the names are checked.
async fn register(node: &Node, id: &ServiceId, full: RsInfo, key: InstanceKey) -> Result<BeatAnswer, ApiError> {
    let instance = Instance {
        ip: key.ip.clone(),
        port: key.port,
        cluster_name: key.cluster.clone(),
        service_name: Arc::clone(&id.name).into(),
        weight: validate::stored_weight(full.weight),
        ephemeral: full.ephemeral,
        metadata: full.metadata,
        last_beat: now_ms(),
        ..Instance::default()
    };
    node.naming.register_here(id, instance).await?;
    Ok(node.naming.beat_here(id, &key).unwrap_or(BeatAnswer { interval: None }))
}
