//! Relays a write to the owner of its service (the official `DistroFilter`, compat/spec/distro.md §5): registrations,
//! updates, removals and beats of instances, and their health. Reads, and writes of services, are served by every node.
//! The routes say it with `Endpoints::forwarded`.
//!
//! | request | result |
//! |---|---|
//! | for a service that this node owns | served here |
//! | update of an instance that follows the rules of Nacos 2.x | served here: the Raft group keeps the change |
//! | from a member that takes this node for the owner by mistake | 400, or 421 for a Tandem node, which looks for the owner again |
//! | beat, and the owner is a Tandem node | mostly answered here (`answer_beats` in Distro), or as the next |
//! | write of an ephemeral instance, and the owner is a Tandem node | forwarded in a batch ([`tandem_distro::forward_writes`]) |
//! | any other | forwarded alone ([`tandem_common::peers::client`]) |
//!
//! As at official nodes, the request is forwarded before it is validated, and the client gets the bytes of the owner.
//! [`tandem_naming_service::forward`] decides what else this node does.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use smol_str::SmolStr;
use tandem_common::peers::PeerError;
use tandem_common::telemetry::audit;
use tandem_common::telemetry::logs::Seldom;
use tandem_distro::forward_writes::{Kind, Write};
use tandem_http_server::response::{JSON, Response};
use tandem_java as java;
use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming_service::audited;
use tandem_naming_service::forward::{FORWARDED_BY_TANDEM, MISDIRECTED, MISDIRECTED_STATUS, WriteEffect};
use tandem_naming_service::permitted::resource_of;
use tandem_naming_service::v1::{self, ForwardedRequest};
use tandem_node::Node;

use crate::content_type::{self, Accept};
use crate::error_page;
use crate::handlers::instances::heartbeat::{self, Acknowledgement};
use crate::handlers::instances::parameters::{address, service_id};
use crate::request::{PEER_AGENT, Params, Request};
use crate::route::Route;

static VIEWS_DIFFER: Seldom = Seldom::every(Duration::from_secs(1));

/// The result of the filter.
#[derive(Debug)]
pub(crate) enum Filtered {
    /// This node serves the request itself.
    Here,
    /// The request was forwarded, and this node executes it as well. The answer must go through `as_forwarded`.
    AlsoHere,
    /// The owner's answer, or the reason why there is none.
    Answered(Response),
}

/// Records a change that the owner has made. The record there names this node as its caller.
pub(crate) fn audit(route: &Route, request: &Request, answer: &Response) {
    let param = |name| request.params.get(name).unwrap_or_default();
    let action = match route.write {
        Some(Kind::Register) if param("ephemeral").eq_ignore_ascii_case("false") => audited::INSTANCE_REGISTER,
        Some(Kind::Deregister) if param("ephemeral").eq_ignore_ascii_case("false") => audited::INSTANCE_DEREGISTER,
        Some(Kind::Update) | None => audited::INSTANCE_UPDATE,
        Some(_) => return,
    };
    let service = resource_of(&ServiceId::new(param("namespaceId"), param("serviceName")));
    let address = request.params.get("ip").map(|ip| format!(" {ip}:{}", param("port"))).unwrap_or_default();
    let outcome = if answer.status == 200 { Ok(()) } else { Err(String::from_utf8_lossy(&answer.body)) };
    let _ = audit::changed(action, service + &address, outcome);
}

/// Forwards a request unless this node owns the service. Called for forwarded routes only, after the service name was
/// grouped. `sent_name` is the name as the client wrote it, which the owner gets.
pub(crate) async fn relay(node: &Node, route: &Route, request: &Request, sent_name: Option<&str>) -> Filtered {
    if node.settings.standalone {
        return Filtered::Here;
    }
    let accept = || content_type::header(&request.headers);
    let Some(name) = request.params.get("serviceName").filter(|name| !java::is_blank(name)) else {
        let message = "Server failed,caused: Cannot invoke \"String.hashCode()\" because \"serviceName\" is null;";
        return Filtered::Answered(error_page::spring(500, message, &request.raw_path, Accept(&accept())));
    };
    if node.naming.owns(name) || route.write == Some(Kind::Update) && uses_override(node, &request.params) {
        return Filtered::Here;
    }
    if request.header("user-agent").contains(PEER_AGENT) {
        let refusal = misdirected(request.peer, name, &request.raw_path, Accept(&accept()));
        let status = if request.header(FORWARDED_BY_TANDEM).is_empty() { refusal.status } else { MISDIRECTED_STATUS };
        return Filtered::Answered(Response { status, ..refusal });
    }
    let Some(owner) = node.naming.owner(name) else { return Filtered::Here };
    if usual_write(route) == Some(Kind::Beat)
        && let Some((id, key)) = heartbeat::named_instance(&request.params)
        && let Some(known) = node.distro.answer_beat(&owner, id, key)
    {
        let answer =
            error_page::negotiate(Acknowledgement::of(node.into(), Some(known)).render_for_1_4(), Accept(&accept()));
        return Filtered::Answered(as_forwarded(answer));
    }
    let send = |owner: SmolStr| async move { send(node, route, request, sent_name, &owner).await };
    let effect = || effect(node, route, &request.params);
    match node.naming.search_owner(|| node.naming.other_owner(name), effect, send).await {
        None => Filtered::AlsoHere,
        Some((MISDIRECTED_STATUS, body)) => Filtered::Answered(answer(400, body)),
        Some((status, body)) => Filtered::Answered(answer(status, body)),
    }
}

/// The refusal of a write that a member forwarded to this node, which does not own the service.
pub(crate) fn misdirected(peer: SocketAddr, service: &str, raw_path: &str, accept: Accept<'_>) -> Response {
    let peer = peer.ip().to_canonical();
    if VIEWS_DIFFER.is_due() {
        tracing::warn!(%peer, service, "forwarded request refused: members disagree about the owner");
    }
    error_page::spring(400, &format!("{MISDIRECTED} {peer}"), raw_path, accept)
}

/// The kind of a write, unless it came by a legacy path. The owner would name the usual path in an error.
fn usual_write(route: &Route) -> Option<Kind> {
    route.write.filter(|kind| v1::endpoint(*kind).1 == route.path)
}

/// The value of the parameter `ephemeral`, if there is one.
fn is_ephemeral(params: &Params) -> Option<bool> {
    params.get("ephemeral").map(|text| java::lang_bool(java::trim(text)))
}

/// Whether changes to the instance that the parameters name are a layer over its registration.
fn uses_override(node: &Node, params: &Params) -> bool {
    let named = service_id(params).ok().zip(address(node.into(), params).ok());
    named.is_some_and(|(id, instance)| node.naming.uses_override(&id, &instance.key()))
}

/// The instance that the parameters name, if it is ephemeral.
fn ephemeral_key(node: &Node, params: &Params) -> Option<InstanceKey> {
    address(node.into(), params).ok().filter(|instance| instance.ephemeral).map(|instance| instance.key())
}

fn effect(node: &Node, route: &Route, params: &Params) -> WriteEffect {
    match route.write {
        Some(Kind::Beat) => WriteEffect::default(),
        kind => WriteEffect {
            service: service_id(params).ok(),
            is_persistent: is_ephemeral(params) == Some(false),
            removed: kind.filter(|kind| *kind == Kind::Deregister).and_then(|_| ephemeral_key(node, params)),
        },
    }
}

/// Sends a request to the owner, in a batch or alone. Persistent writes go alone: a batch would wait for their commit.
async fn send(
    node: &Node,
    route: &Route,
    request: &Request,
    sent_name: Option<&str>,
    owner: &str,
) -> Result<(u16, Bytes), PeerError> {
    // The parameters of a form are sent together with those of the query.
    let has_body = !request.body.is_empty() && !is_form(request);
    let is_ephemeral =
        || is_ephemeral(&request.params).unwrap_or_else(|| node.switches.get().default_instance_ephemeral);
    if let Some(kind) = usual_write(route).filter(|kind| !has_body && (*kind == Kind::Beat || is_ephemeral())) {
        let write = || Write {
            kind,
            params: own_parameters(request),
            accept: content_type::header(&request.headers),
            typed: None,
        };
        if let Some(answer) = node.naming.send_in_batch(owner, write).await {
            return answer;
        }
    }
    let as_sent = |(name, value)| Some((name, if name == "serviceName" { sent_name? } else { value }));
    let single = ForwardedRequest {
        method: request.method.clone(),
        path: &request.raw_path,
        headers: request.headers.to_map(),
        query: v1::query(request.params.iter().filter_map(as_sent)),
        body: if has_body { request.body.clone() } else { Bytes::new() },
    };
    // Boxed, so that writes in a batch need no room for it.
    Box::pin(node.naming.send_alone(owner, single)).await
}

/// Whether the body contained only parameters.
fn is_form(request: &Request) -> bool {
    let content_type = request.header("content-type").trim_start().to_ascii_lowercase();
    content_type.starts_with("application/x-www-form-urlencoded") || content_type.starts_with("multipart/form-data")
}

/// The parameters of the client, without those that only control a request.
fn own_parameters(request: &Request) -> v1::Params {
    let mut params: Vec<_> = request.params.0.iter().map(|param| (param.name.clone(), param.value.clone())).collect();
    params.retain(|(name, _)| !matches!(name.as_str(), "nofix" | "_method"));
    params
}

/// Converts the answer of this node to the form of a forwarded answer, for a request that was forwarded and executed
/// here.
pub(crate) fn as_forwarded(response: Response) -> Response {
    answer(response.status, response.body)
}

/// An answer with the status and body of the owner. Its content type is lost, as in official nodes.
fn answer(status: u16, body: Bytes) -> Response {
    Response { status, content_type: Some(JSON.into()), body, ..Response::default() }
}
