//! The list of instances that clients get (compat/spec/naming-api.md §7). In `/v1`, a query can also subscribe to pushes by UDP.

use serde::Serialize;
use serde_json::value::RawValue;
use tandem_auth::resource::Action::Read;
use tandem_common::clock::now_ms;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::{ServiceId, validate};
use tandem_naming::push::subscribers::{Subscriber, address, is_name};
use tandem_naming::push::user_agent::Agent;
use tandem_naming::read::listing::{self, ListQuery};
use tandem_naming::read::service_info::InfoQuery;

use super::catalog::listed_cluster;
use super::parameters::{NO_VERSION, int, service_id_by_dom};
use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::{Api, Data, Dialect, Render};
use crate::services::NamingCall;

/// The instances of a service that a client has asked for. The naming service keeps each form of a list ready, so the list is
/// read only when its form is known.
pub(crate) struct ServedList<'a> {
    call: NamingCall<'a>,
    service: ServiceId,
    /// Whether the client gets pushes by UDP.
    is_subscribed: bool,
}

pub(crate) async fn query(call: NamingCall<'_>) -> Outcome<ServedList<'_>> {
    let service = call.service_argument(Read)?;
    if call.api == Api::V1 {
        call.naming().check_clusters(call.params().get("clusters").unwrap_or_default())?;
    }
    let is_subscribed = call.api.is_v1() && subscribe(call, &service)?;
    Ok(ServedList { call, service, is_subscribed })
}

/// The query of a client before 1.0.
pub(crate) async fn query_by_dom(call: NamingCall<'_>) -> Outcome<ServedList<'_>> {
    let service = service_id_by_dom(call.params())?;
    let is_subscribed = subscribe(call, &service)?;
    Ok(ServedList { call, service, is_subscribed })
}

/// Subscribes a client that names a port for pushes. Returns whether it gets them.
fn subscribe(call: NamingCall<'_>, service: &ServiceId) -> Result<bool, ApiError> {
    let params = call.params();
    let udp_port = int(&params.optional("udpPort", "0"))?;
    if udp_port <= 0 {
        return Ok(false);
    }
    let agent = call.request.agent();
    let switches = call.services.switches();
    if !switches.push_enabled || !Agent::parse(&agent).is_pushable(&switches) {
        return Ok(false);
    }
    let client_ip = params.optional("clientIP", "");
    let Some(address) = address(&client_ip, udp_port) else { return Ok(false) };
    Ok(call.services.subscribers().subscribe(Subscriber {
        service: service.clone(),
        clusters: params.optional("clusters", "").into_owned(),
        address,
        connection: None,
        by_name: is_name(&client_ip),
        asked_from: call.request.peer.ip(),
        agent: agent.into_owned(),
        app: params.optional("app", "").into_owned(),
        last_asked: now_ms(),
    }))
}

impl Render for ServedList<'_> {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        match dialect.api {
            Api::Nacos14 => Ok(Response::json_text(self.json_for_1_4()?)),
            Api::V1 => Ok(Response::json_text(self.json_for_v1())),
            Api::V2 => self.render_for_v2(dialect),
            _ => self.render_for_v3(dialect),
        }
    }
}

impl ServedList<'_> {
    fn json_for_1_4(&self) -> Result<Vec<u8>, ApiError> {
        let params = self.call.params();
        let clusters = params.optional("clusters", "");
        let switches = self.call.services.switches();
        let cache_millis =
            if self.is_subscribed { switches.default_push_cache_millis } else { switches.default_cache_millis };
        let Some(service) = self.call.naming().read().get(&self.service) else {
            return Ok(listing::unknown(&self.service.name, &clusters, cache_millis));
        };
        let agent = Agent::parse(&self.call.request.agent());
        let query = ListQuery {
            clusters: &clusters,
            healthy_only: java::parse_bool(&params.optional("healthyOnly", "false")),
            check_only: java::parse_bool(&params.optional("isCheck", "false")),
            env: &params.optional("env", ""),
            cache_millis,
            grouped_names: agent.shows_groups().ok_or_else(|| ApiError::internal(NO_VERSION))?,
            now: now_ms(),
        };
        listing::render(&service, &query).map_err(|disabled| ApiError::internal(disabled.to_string()))
    }

    fn json_for_v1(&self) -> Vec<u8> {
        let params = self.call.params();
        let query = InfoQuery {
            clusters: &params.optional("clusters", ""),
            healthy_only: java::parse_bool(&params.optional("healthyOnly", "false")),
            cache_millis: self.call.services.switches().default_push_cache_millis,
        };
        self.call.naming().read().served_at_v1(&self.service, &query)
    }

    fn render_for_v2(&self, dialect: Dialect<'_>) -> Outcome<Response> {
        let reader = self.call.naming().read();
        let clusters = self.call.text("clusterName");
        let last_ref_time = reader.stamps().now();
        let all = reader.hosts(&self.service);
        let healthy_only = self.call.flag("healthyOnly")? == Some(true);
        let (hosts, is_protected) = all.served(&InfoQuery { clusters, healthy_only, cache_millis: 0 });
        let info = ServiceInfo {
            name: &self.service.name,
            group_name: validate::group_of(&self.service.name),
            clusters,
            cache_millis: self.call.services.switches().default_push_cache_millis,
            hosts,
            last_ref_time,
            checksum: "",
            all_ips: false,
            reach_protection_threshold: is_protected,
            valid: true,
        };
        Data(info).render(dialect)
    }

    /// As at Nacos 3.1, `healthyOnly` has no effect.
    fn render_for_v3(&self, dialect: Dialect<'_>) -> Outcome<Response> {
        let all = self.call.naming().read().hosts(&self.service);
        let clusters = listed_cluster(self.call).unwrap_or_default();
        let (hosts, _) = all.served(&InfoQuery { clusters, healthy_only: false, cache_millis: 0 });
        Data(hosts).render(dialect)
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceInfo<'a> {
    name: &'a str,
    group_name: &'a str,
    clusters: &'a str,
    cache_millis: i64,
    hosts: Vec<&'a RawValue>,
    last_ref_time: i64,
    checksum: &'a str,
    #[serde(rename = "allIPs")]
    all_ips: bool,
    reach_protection_threshold: bool,
    valid: bool,
}
