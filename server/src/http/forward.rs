//! Forwards a write to the owner of its service (the official `DistroFilter`, compat/spec/distro.md §5): registrations,
//! updates, removals and beats of instances, and their health. Reads, and writes of services, are served by every node.
//! The routes in [`super::api`] say it with `Route::forwarded`.
//!
//! | request | result |
//! |---|---|
//! | for a service that this node owns | served here |
//! | from a member that takes this node for the owner by mistake | 400: the members disagree about the owner |
//! | beat, and the owner is a Tandem node | mostly answered here (`answer_beats` in Distro), or as the next |
//! | write of an ephemeral instance, and the owner is a Tandem node | forwarded in a batch ([`tandem_distro::forward_writes`]) |
//! | any other | forwarded alone ([`tandem_common::peers::client`]) |
//!
//! The client gets the answer of the owner, or 500 when there is none in time (`peers::forward_request`). Persistent
//! writes are run here as well when the owner does not answer, or is an official node that may lose them
//! (`is_finished_here`).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, header};
use smol_str::SmolStr;
use tandem_cluster::member::Member;
use tandem_common::clock::now_ms;
use tandem_common::java;
use tandem_common::peers::PeerError;
use tandem_common::telemetry::logs::Seldom;
use tandem_distro::forward_writes::{Kind, Write};

use super::api::{instance, instance_beat};
use super::content_type::{self, Accept};
use super::error_page;
use super::pipeline;
use super::request::Request;
use super::response::{JSON, Response};
use crate::node::Node;

/// `User-Agent` of official nodes. A request with it is never forwarded again.
const PEER_AGENT: &str = "Nacos-Server";
const FORM: &str = "application/x-www-form-urlencoded;charset=UTF-8";
/// Size from which on parameters are sent as a form body. Official members accept 512 KiB in a query only if they were
/// started with `--server.max-http-header-size=524288`, as the official scripts do. Others refuse 8 KiB, and the write
/// is lost.
const QUERY_BYTES_MAX: usize = 4096;

static VIEWS_DIFFER: Seldom = Seldom::every(Duration::from_secs(1));
static NOT_FORWARDED: Seldom = Seldom::every(Duration::from_secs(1));

/// The result of the filter.
#[derive(Debug)]
pub enum Filtered {
    /// This node serves the request itself.
    Here,
    /// The request was forwarded, and this node executes it as well. The answer must go through [`as_forwarded`].
    AlsoHere,
    /// The owner's answer, or the reason why there is none.
    Answered(Response),
}

/// Forwards a request unless this node owns the service. Called for forwarded routes only, after the service name was
/// grouped. `sent_name` is the name as the client wrote it, which the owner gets.
pub async fn filter(node: &Arc<Node>, request: &Request, sent_name: Option<&str>) -> Filtered {
    if node.settings.standalone {
        return Filtered::Here;
    }
    let refused = |status, message: &str| {
        let accept = content_type::header(&request.headers);
        Filtered::Answered(error_page::spring(status, message, &request.raw_path, Accept(&accept)))
    };
    let Some(name) = request.params.get("serviceName").filter(|name| !java::is_blank(name)) else {
        let message = "Server failed,caused: Cannot invoke \"String.hashCode()\" because \"serviceName\" is null;";
        return refused(500, message);
    };
    if node.distro.responsible(name) {
        return Filtered::Here;
    }
    if request.header("user-agent").contains(PEER_AGENT) {
        let peer = request.peer.ip().to_canonical();
        if VIEWS_DIFFER.is_due() {
            tracing::warn!(%peer, service = name, "forwarded request refused: members disagree about the owner");
        }
        return refused(400, &format!("receive invalid redirect request from peer {peer}"));
    }
    let ring = node.members.ring();
    let Some(owner) = ring.owner(name) else { return Filtered::Here };
    if let Some(answer) = in_place_of(owner, node, request) {
        return Filtered::Answered(as_forwarded(answer));
    }
    // Boxed, so that requests that stay here need no room for it.
    Box::pin(ask_owner(node, request, sent_name, owner)).await
}

/// Forwards a request to the owner, in a batch or alone.
async fn ask_owner(node: &Arc<Node>, request: &Request, sent_name: Option<&str>, owner: &str) -> Filtered {
    let began = now_ms();
    let answer = match in_batch(node, request, owner).await {
        Some(answer) => answer,
        // Boxed, so that writes in a batch need no room for it.
        None => Box::pin(forward_request(node, request, sent_name, owner)).await,
    };
    if is_finished_here(node, request, owner, &answer) {
        return Filtered::AlsoHere;
    }
    let answer = answer.unwrap_or_else(|error| failed(owner, &error, &request.path));
    if answer.status == 200 {
        remember_removal(node, request, owner, began);
        wait_until_applied(node, request).await;
    }
    Filtered::Answered(answer)
}

/// Whether a forwarded write is run here as well. For some seconds after each change of leader, an official member
/// answers `ok` to persistent writes that it loses (compat/spec/jraft.md §8). A frozen member does not answer. A write
/// that was committed already changes nothing.
fn is_finished_here(node: &Node, request: &Request, owner: &str, answer: &Result<Response, PeerError>) -> bool {
    if node.persistent.get().is_none() || is_beat(request) || !is_persistent(request) {
        return false;
    }
    let of_tandem = |member: &Member| member.address == owner && member.is_tandem();
    match answer {
        Ok(answer) => answer.status == 200 && !node.members.all().iter().any(of_tandem),
        Err(_) => true,
    }
}

fn is_persistent(request: &Request) -> bool {
    request.params.get("ephemeral").is_some_and(|text| !java::lang_bool(java::trim(text)))
}

fn is_beat(request: &Request) -> bool {
    request.path.ends_with("/beat") || request.path.ends_with("/clientBeat")
}

/// Waits until a persistent write that another member handled is applied here, so that the client finds it.
async fn wait_until_applied(node: &Arc<Node>, request: &Request) {
    if is_beat(request) {
        return;
    }
    let Ok(id) = instance::service_id(&request.params) else { return };
    let persistent = is_persistent(request);
    if let Some(raft) = node.persistent.get().filter(|raft| persistent || raft.holds(&id)) {
        Box::pin(raft.wait_until_applied()).await;
    }
}

/// Remembers the removal of an instance that was deregistered at an official owner, at this time or later (ms since the
/// epoch). The owner replicates the removal seconds later, or never if it dies first or waits for a dead node. A new
/// owner would then restore the instance although the client got `ok`.
fn remember_removal(node: &Node, request: &Request, owner: &str, at: i64) {
    if request.method != Method::DELETE {
        return;
    }
    match instance::deregistered(node, request) {
        // The owner has sent the removal, but it may not be here yet.
        Some((id, key)) if node.members.is_tandem(owner) => node.distro.doubt(id, key),
        Some((id, key)) => node.distro.removed_at_owner(&id, key, at),
        None => {}
    }
}

/// Answers a beat in place of the owner, if this node may.
fn in_place_of(owner: &str, node: &Arc<Node>, request: &Request) -> Option<Response> {
    if request.method != Method::PUT || request.path != instance_beat::PATH {
        return None;
    }
    let (id, key) = instance_beat::named(&request.params)?;
    let answer = node.distro.answer_beat(owner, id, key)?;
    let accept = content_type::header(&request.headers);
    Some(pipeline::negotiate(instance_beat::written(node, Some(answer)), Accept(&accept)))
}

/// Forwards a write in a batch. Returns the answer of the owner, or `None` if the write must be forwarded alone.
async fn in_batch(node: &Arc<Node>, request: &Request, owner: &str) -> Option<Result<Response, PeerError>> {
    let kind = kind_in_batch(node, request)?;
    let is_plain = request.body.is_empty() || is_form(request);
    if !is_plain || !node.distro.takes_batches(owner) {
        return None;
    }
    let params = own_parameters(request);
    // Large requests are rare and need not wait for a batch.
    if params.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() >= QUERY_BYTES_MAX {
        return None;
    }
    let write = Write { kind, params, accept: content_type::header(&request.headers) };
    let answered = node.distro.forward_write(owner, write).await?;
    Some(answered.map(|(status, body)| answer(status, body.into())))
}

/// What a request does, if it may be in a batch. Persistent instances may not: others would wait until they are committed.
fn kind_in_batch(node: &Node, request: &Request) -> Option<Kind> {
    let is_ephemeral = || match request.params.get("ephemeral") {
        Some(_) => !is_persistent(request),
        None => node.switches.get().default_instance_ephemeral,
    };
    match (&request.method, request.path.as_str()) {
        (&Method::PUT, instance_beat::PATH) => Some(Kind::Beat),
        (&Method::POST, instance::PATH) if is_ephemeral() => Some(Kind::Register),
        (&Method::PUT, instance::PATH) if is_ephemeral() => Some(Kind::Update),
        (&Method::DELETE, instance::PATH) if is_ephemeral() => Some(Kind::Deregister),
        _ => None,
    }
}

async fn forward_request(
    node: &Arc<Node>,
    request: &Request,
    sent_name: Option<&str>,
    owner: &str,
) -> Result<Response, PeerError> {
    let mut headers = request.headers.to_map();
    // The parameters of a form are sent together with those of the query.
    let mut body = if is_form(request) { Bytes::new() } else { request.body.clone() };
    let mut path = request.raw_path.clone();
    let parameters = parameters(request, sent_name);
    if body.is_empty() && parameters.len() >= QUERY_BYTES_MAX && request.method != Method::GET {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(FORM));
        body = parameters.into();
    } else {
        path = format!("{path}?{parameters}");
    }
    let client = node.distro.client();
    let (status, body) = client.forward(request.method.clone(), owner, &path, &headers, body).await?;
    Ok(answer(status, body))
}

fn failed(owner: &str, error: &PeerError, path: &str) -> Response {
    if NOT_FORWARDED.is_due() {
        tracing::warn!(owner, %error, path, "a request could not be forwarded");
    }
    answer(500, exception(error, owner).into())
}

/// Whether the body contained only parameters.
fn is_form(request: &Request) -> bool {
    let content_type = request.header("content-type").trim_start().to_ascii_lowercase();
    content_type.starts_with("application/x-www-form-urlencoded") || content_type.starts_with("multipart/form-data")
}

/// The parameters of the client, without those that only control a request.
fn own_parameters(request: &Request) -> Vec<(SmolStr, SmolStr)> {
    let mut params: Vec<_> = request.params.0.iter().map(|param| (param.name.clone(), param.value.clone())).collect();
    params.retain(|(name, _)| !matches!(name.as_str(), "nofix" | "_method"));
    params
}

/// All parameters of query and form, once each. Official values replace those of the client for `encoding` and `nofix`.
fn parameters(request: &Request, sent_name: Option<&str>) -> String {
    let mut text = String::with_capacity(256);
    for (name, value) in request.params.iter().filter(|(name, _)| !matches!(*name, "nofix" | "encoding")) {
        let Some(value) = (if name == "serviceName" { sent_name } else { Some(value) }) else { continue };
        text.push_str(&java::url_encode(name));
        text.push('=');
        text.push_str(&java::url_encode(value));
        text.push('&');
    }
    text.push_str("encoding=UTF-8&nofix=1");
    text
}

/// Converts the answer of this node to the form of a forwarded answer, for a request that was forwarded and executed
/// here.
pub fn as_forwarded(response: Response) -> Response {
    answer(response.status, response.body)
}

/// An answer with the status and body of the owner. Its content type is lost, as in official nodes.
fn answer(status: u16, body: Bytes) -> Response {
    Response { status, content_type: Some(JSON.into()), body, ..Response::default() }
}

/// The bare exception text that official nodes answer.
fn exception(error: &PeerError, owner: &str) -> String {
    let host = owner.rsplit_once(':').map_or(owner, |(host, _)| host);
    match error {
        PeerError::Refused => format!(
            "org.apache.http.conn.HttpHostConnectException: Connect to {owner} [/{host}] failed: Connection refused"
        ),
        PeerError::ConnectTimeout => format!(
            "org.apache.http.conn.ConnectTimeoutException: Connect to {owner} [/{host}] failed: connect timed out"
        ),
        PeerError::Timeout => "java.net.SocketTimeoutException: Read timed out".to_owned(),
        PeerError::NoMember | PeerError::Status(..) | PeerError::Transport(_) => {
            "java.net.SocketException: Connection reset".to_owned()
        }
    }
}
