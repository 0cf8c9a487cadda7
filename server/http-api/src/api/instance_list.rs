//! `GET instance/list` and its legacy spelling `srvIPXT` (compat/spec/naming-api.md §7).

use std::sync::Arc;

use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::ServiceId;
use tandem_naming::push::subscribers::{Subscriber, address, is_name};
use tandem_naming::push::user_agent::Agent;
use tandem_naming::read::listing::{self, ListQuery};
use tandem_naming::switches::SwitchDomain;
use tandem_node::Node;

use super::instance::{int, namespace, service_id};
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::routes::Answer;

/// Message of the JVM for a Java client without a version.
pub(super) const NO_VERSION: &str = "Cannot invoke \"org.codehaus.jackson.Version.compareTo(org.codehaus.\
                                     jackson.Version)\" because \"clientInfo.version\" is null";

/// `GET instance/list`.
pub(super) fn list<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let id = service_id(&request.params)?;
        answer(node, request, &id)
    })
}

/// `GET api/srvIPXT`: the name is in `dom` and always belongs to the default group.
pub(super) fn srv_ipxt<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let id = legacy_id(&request.params)?;
        answer(node, request, &id)
    })
}

/// The service of a legacy request.
pub(super) fn legacy_id(params: &Params) -> Result<ServiceId, ApiError> {
    let dom = params.required("dom")?;
    Ok(ServiceId::new(namespace(params), format!("DEFAULT_GROUP@@{dom}")))
}

/// Subscribes a client that names a port for pushes. Returns whether it gets them.
pub(crate) fn subscribe(node: &Node, request: &Request, id: &ServiceId) -> Result<bool, ApiError> {
    let (params, client) = (&request.params, request.agent());
    let udp_port = int(&params.optional("udpPort", "0"))?;
    if udp_port <= 0 || !may_push(&node.switches.get(), Agent::parse(&client)) {
        return Ok(false);
    }
    let client_ip = params.optional("clientIP", "");
    let subscriber = address(&client_ip, udp_port).map(|address| Subscriber {
        service: id.clone(),
        clusters: params.optional("clusters", "").into_owned(),
        address,
        connection: None,
        by_name: is_name(&client_ip),
        asked_from: request.peer.ip(),
        agent: client.into_owned(),
        app: params.optional("app", "").into_owned(),
        last_asked: tandem_common::clock::now_ms(),
    });
    Ok(subscriber.is_some_and(|subscriber| node.subscribers.subscribe(subscriber)))
}

fn answer(node: &Node, request: &Request, id: &ServiceId) -> Result<Response, ApiError> {
    let params = &request.params;
    let clusters = params.optional("clusters", "");
    let env = params.optional("env", "");
    let check_only = java::parse_bool(&params.optional("isCheck", "false"));
    let healthy_only = java::parse_bool(&params.optional("healthyOnly", "false"));
    let (switches, agent) = (node.switches.get(), Agent::parse(&request.agent()));
    let cache_millis =
        if subscribe(node, request, id)? { switches.default_push_cache_millis } else { switches.default_cache_millis };
    let Some(service) = node.naming.read().get(id) else {
        return Ok(Response::json_text(listing::unknown(&id.name, &clusters, cache_millis)));
    };
    let query = ListQuery {
        clusters: &clusters,
        healthy_only,
        check_only,
        env: &env,
        cache_millis,
        grouped_names: agent.shows_groups().ok_or_else(|| ApiError::internal(NO_VERSION))?,
        now: tandem_common::clock::now_ms(),
    };
    let body = listing::render(&service, &query).map_err(|disabled| ApiError::internal(disabled.to_string()))?;
    Ok(Response::json_text(body))
}

fn may_push(switches: &SwitchDomain, agent: Agent) -> bool {
    switches.push_enabled && agent.is_pushable(switches)
}
