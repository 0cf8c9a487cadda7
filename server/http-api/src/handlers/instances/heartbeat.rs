//! Heartbeats (compat/spec/health-and-push.md §1).
//!
//! | instance | heartbeat | result |
//! |---|---|---|
//! | known | any | refreshed; code 10200 with the time until the next heartbeat |
//! | unknown | full (parameter `beat`) | registered; code 10200 |
//! | unknown | light (`ip` and `port` only) | code 20404, after which official clients register again |

use std::sync::Arc;

use serde::Serialize;
use smol_str::SmolStr;
use tandem_auth::resource::Action::Write;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::metrics;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_java::jackson::{self, bean};
use tandem_naming::model::{
    DEFAULT_CLUSTER, HEART_BEAT_INTERVAL, Instance, InstanceId, InstanceKey, Metadata, ServiceId, validate,
};
use tandem_naming::write::beat::BeatAnswer;
use tandem_naming_service::NamingService;
use tandem_naming_service::v1::UNKNOWN_INSTANCE;

use super::parameters::{int, service_id, service_id_by_dom};
use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::{Api, Bare, Dialect, Render};
use crate::request::Params;
use crate::services::{NamingCall, NamingServices};

/// The code in the response to a heartbeat of a known instance.
const KNOWN_INSTANCE: i64 = 10_200;

/// The response to a full heartbeat without an address, which registers nothing. Nacos 1.4 gives the same response, but can apply
/// no later write to the service (compat/DIFFERENCES.md).
const WITHOUT_ADDRESS: Option<BeatAnswer> = Some(BeatAnswer { interval: None });

/// The response to a heartbeat.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Acknowledgement {
    client_beat_interval: i64,
    code: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    light_beat_enabled: Option<bool>,
}

impl Acknowledgement {
    /// Counts a heartbeat of a known or an unknown instance.
    pub(crate) fn of(services: NamingServices<'_>, known: Option<BeatAnswer>) -> Self {
        metrics::beat();
        let switches = services.switches();
        Acknowledgement {
            client_beat_interval: known.and_then(|known| known.interval).unwrap_or(switches.client_beat_interval),
            code: if known.is_some() { KNOWN_INSTANCE } else { UNKNOWN_INSTANCE },
            light_beat_enabled: Some(switches.light_beat_enabled),
        }
    }

    pub(crate) fn render_for_1_4(self) -> Response {
        match self {
            // Almost every heartbeat gets this response.
            Acknowledgement { client_beat_interval: 5000, code: KNOWN_INSTANCE, light_beat_enabled: Some(true) } => {
                Response::json_text(r#"{"clientBeatInterval":5000,"code":10200,"lightBeatEnabled":true}"#)
            }
            Acknowledgement { code: KNOWN_INSTANCE, .. } => Response::jackson(&self),
            _ => Response::jackson(&Acknowledgement { light_beat_enabled: None, ..self }),
        }
    }
}

impl Render for Acknowledgement {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api == Api::Nacos14 { Ok(self.render_for_1_4()) } else { Bare(self).render(dialect) }
    }
}

pub(crate) async fn beat(call: NamingCall<'_>) -> Outcome<Acknowledgement> {
    if call.api == Api::Nacos14 {
        return beat_as_owner(call.services, call.params()).await;
    }
    let id = call.service_argument(Write)?;
    let described = FullHeartbeat::read(call.params())?;
    let is_full = described.is_some();
    let instance =
        if call.api == Api::V1 { instance_in_v1(call, described)? } else { Some(instance_in_v2(call, described)?) };
    let Some(instance) = instance else { return Ok(Acknowledgement::of(call.services, WITHOUT_ADDRESS)) };

    let key = instance.key();
    call.check_owner(&instance).inspect_err(|_| call.naming().note_undelivered_beat(&id, &key))?;
    let mut known = call.naming().beat_or_register(&id, instance, is_full).await?;
    if call.api == Api::V1
        && let Some(interval) = known.as_mut().and_then(|known| known.interval.as_mut())
    {
        *interval = interval_in_metadata(call.naming(), &id, &key).unwrap_or(*interval);
    }
    Ok(Acknowledgement::of(call.services, known))
}

/// `None` for a full heartbeat without an address.
fn instance_in_v1(call: NamingCall<'_>, described: Option<FullHeartbeat>) -> Outcome<Option<Instance>> {
    let Some(InstanceKey { ip, port, cluster }) = key(call.params(), described.as_ref(), light_port(call.params())?)
    else {
        return Ok(None);
    };
    let described = described.map(Instance::from).unwrap_or_default();
    Ok(Some(Instance { ip, port, cluster_name: cluster, instance_id: InstanceId::Usual, ..described }))
}

fn instance_in_v2(call: NamingCall<'_>, described: Option<FullHeartbeat>) -> Outcome<Instance> {
    let instance = match described.map(Instance::from) {
        Some(full) if full.cluster_name.is_empty() => {
            Instance { cluster_name: call.text("clusterName").into(), ..full }
        }
        Some(full) => full,
        None => call.address()?,
    };
    Ok(call.naming().check_address(Instance { instance_id: InstanceId::Usual, ..instance })?)
}

/// An invalid interval is 0, with which an SDK keeps its own.
fn interval_in_metadata(naming: &NamingService, id: &ServiceId, key: &InstanceKey) -> Option<i64> {
    let service = naming.read().get(id)?;
    Some(service.read().record(key)?.meta(HEART_BEAT_INTERVAL)?.parse().unwrap_or(0))
}

/// Takes a heartbeat by the rules of Nacos 1.4.
pub(crate) async fn beat_as_owner(services: NamingServices<'_>, params: &Params) -> Outcome<Acknowledgement> {
    beat_in_service(services, params, service_id).await
}

/// The heartbeat of a client before 1.0.
pub(crate) async fn beat_by_dom(call: NamingCall<'_>) -> Outcome<Acknowledgement> {
    beat_in_service(call.services, call.params(), service_id_by_dom).await
}

async fn beat_in_service(
    services: NamingServices<'_>,
    params: &Params,
    read_service: fn(&Params) -> Result<ServiceId, ApiError>,
) -> Outcome<Acknowledgement> {
    let described = FullHeartbeat::read(params)?;
    let light_port = light_port(params)?;
    let id = read_service(params)?;
    let Some(key) = key(params, described.as_ref(), light_port) else {
        return Ok(Acknowledgement::of(services, WITHOUT_ADDRESS));
    };
    let known = match (services.naming().beat_here(&id, &key), described) {
        // Boxed, so that other heartbeats need no room for it.
        (None, Some(described)) => Some(Box::pin(register(services.naming(), &id, described, key)).await?),
        (known, _) => known,
    };
    Ok(Acknowledgement::of(services, known))
}

/// Registers an unknown instance by its full heartbeat. Only the names are checked.
async fn register(
    naming: &NamingService,
    id: &ServiceId,
    full: FullHeartbeat,
    key: InstanceKey,
) -> Outcome<BeatAnswer> {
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
    naming.register_here(id, instance).await?;
    Ok(naming.beat_here(id, &key).unwrap_or(BeatAnswer { interval: None }))
}

/// The service and the instance of a well-formed heartbeat of `/v1`.
pub(crate) fn named_instance(params: &Params) -> Option<(ServiceId, InstanceKey)> {
    let described = FullHeartbeat::read(params).ok()?;
    Some((service_id(params).ok()?, key(params, described.as_ref(), light_port(params).ok()?)?))
}

fn light_port(params: &Params) -> Result<i32, ApiError> {
    int(&params.optional("port", "0"))
}

/// The instance of a heartbeat of `/v1`. `None` for a full heartbeat without an address.
fn key(params: &Params, described: Option<&FullHeartbeat>, light_port: i32) -> Option<InstanceKey> {
    let cluster = params.optional("clusterName", DEFAULT_CLUSTER);
    let Some(full) = described else {
        let ip = params.optional("ip", "").into();
        return Some(InstanceKey { ip, port: light_port, cluster: cluster.into() });
    };
    let named = full.cluster.clone().filter(|named| !java::is_blank(named));
    Some(InstanceKey { ip: full.ip.clone()?, port: full.port, cluster: named.unwrap_or_else(|| cluster.into()) })
}

/// The official `RsInfo` in the parameter `beat`. The `ignored` fields check the types of values that are not used.
#[derive(Debug)]
struct FullHeartbeat {
    ip: Option<SmolStr>,
    port: i32,
    cluster: Option<SmolStr>,
    weight: f64,
    ephemeral: bool,
    metadata: Option<Metadata>,
    ignored_text: Option<String>,
    ignored_double: f64,
}

bean!(FullHeartbeat = FullHeartbeat {
        ip: None, port: 0, cluster: None, weight: 0.0, ephemeral: true, metadata: None, ignored_text: None,
        ignored_double: 0.0,
    };
    "ip" => ip, "port" => port, "cluster" => cluster, "weight" => weight, "ephemeral" => ephemeral,
    "metadata" => metadata, "serviceName" => ignored_text, "ak" => ignored_text, "load" => ignored_double,
    "cpu" => ignored_double, "rt" => ignored_double, "qps" => ignored_double, "mem" => ignored_double);

impl FullHeartbeat {
    /// `None` for a light heartbeat.
    fn read(params: &Params) -> Result<Option<Self>, ApiError> {
        const CLASS: &str = "com.alibaba.nacos.naming.healthcheck.RsInfo";
        let text = params.optional("beat", "");
        if java::is_blank(&text) {
            return Ok(None);
        }
        jackson::read(&text).map_err(|_| {
            let outer = format!("errCode: 101, errMsg: Nacos deserialize for class [{CLASS}] failed.  ");
            let inner = if text.starts_with('[') {
                format!(
                    "Cannot deserialize instance of `{CLASS}` out of START_ARRAY token\n at [Source: \
                     (String)\"{text}\"; line: 1, column: 1]"
                )
            } else {
                jackson::complaint(&text)
            };
            ApiError { status: 500, causes: vec![outer, inner] }
        })
    }
}

impl From<FullHeartbeat> for Instance {
    fn from(FullHeartbeat { ip, port, cluster, weight, ephemeral, metadata, .. }: FullHeartbeat) -> Self {
        let ip = ip.unwrap_or_default();
        Instance {
            ip,
            port,
            cluster_name: cluster.unwrap_or_default(),
            weight,
            ephemeral,
            metadata,
            ..Instance::default()
        }
    }
}
