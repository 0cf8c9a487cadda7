//! Endpoints for Tandem nodes. For other callers these paths do not exist.

use std::net::SocketAddr;
use std::sync::Arc;

use serde::Serialize;
use tandem_common::peers::client::{BEATS, CHANGES, CLIENT_CHANGES, CLIENTS, DIGEST, WRITES};
use tandem_common::peers::read_json;
use tandem_common::telemetry::metrics;
use tandem_distro::forward_writes::{Action, Answered, Kind, Typed, Write};
use tandem_distro::receive::Sender;
use tandem_http_server::response::Response;
use tandem_naming_service::forward::{MISDIRECTED_STATUS, OTHER_OWNER};
use tandem_naming_service::v1;
use tandem_node::{Node, logouts};

use super::distro;
use crate::api::{instance, instance_beat};
use crate::content_type::{self, Accept};
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::routes::{Answer, Caller, Handler, Route};
use crate::{error_page, forward, pipeline};

/// The endpoints.
pub(super) fn routes() -> Vec<Route> {
    [
        (CHANGES, changes as Handler),
        (DIGEST, digest),
        (WRITES, writes),
        (BEATS, beats),
        (CLIENT_CHANGES, client_changes),
        (CLIENTS, clients),
        (logouts::ROUTE, merge_logouts),
    ]
    .map(|(path, handler)| Route::local("POST", path, handler).meant_for(Caller::Member))
    .to_vec()
}

/// `POST distro/tandem/changes`.
fn changes<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async move {
        let Some(sender) = peer(node, request) else { return Ok(no_such_api(request)) };
        node.distro.loaded().await;
        match node.distro.receive_changes(&request.body, sender) {
            Ok(applied) => answer(&applied),
            Err(error) => Err(unreadable(&error)),
        }
    })
}

/// `POST distro/tandem/client-changes`.
fn client_changes<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async move {
        if peer(node, request).is_none() {
            return Ok(no_such_api(request));
        }
        node.distro.loaded().await;
        answer(&node.distro.clients().receive(read_json(&request.body).map_err(|error| unreadable(&error))?)?)
    })
}

/// `POST distro/tandem/clients`.
fn clients<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async move {
        if peer(node, request).is_none() {
            return Ok(no_such_api(request));
        }
        answer(&node.distro.clients_beyond(&read_json(&request.body).map_err(|error| unreadable(&error))?).await)
    })
}

/// `POST distro/tandem/logouts`.
fn merge_logouts<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async move {
        if distro::sender(node, request) == Sender::Official {
            return Ok(no_such_api(request));
        }
        answer(&node.logouts.merge(read_json(&request.body).map_err(|error| unreadable(&error))?))
    })
}

/// `POST distro/tandem/digest`.
fn digest<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async move {
        let Some(sender) = peer(node, request) else { return Ok(no_such_api(request)) };
        answer(&node.distro.has_digest(&request.body, sender))
    })
}

/// `POST distro/tandem/writes`.
fn writes<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async move {
        if peer(node, request).is_none() {
            return Ok(no_such_api(request));
        }
        let writes: Vec<Write> = read_json(&request.body).map_err(|error| unreadable(&error))?;
        if let Some(refusal) = pipeline::unless_started(node).await {
            let text = String::from_utf8_lossy(&refusal.body).into_owned();
            return answer(&vec![(refusal.status, text); writes.len()]);
        }
        let mut answers: Vec<Answered> = Vec::with_capacity(writes.len());
        for write in writes {
            let one = one_write(node, request.peer, write).await;
            answers.push((one.status, String::from_utf8_lossy(&one.body).into_owned()));
        }
        answer(&answers)
    })
}

/// `POST distro/tandem/beats`.
fn beats<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async move {
        if peer(node, request).is_none() {
            return Ok(no_such_api(request));
        }
        if let Some(refusal) = pipeline::unless_started(node).await {
            return Ok(refusal);
        }
        answer(&node.distro.receive_beats(&request.body).map_err(|error| unreadable(&error))?)
    })
}

/// Applies one write of a batch. The response is the one that the write would get alone.
async fn one_write(node: &Node, peer: SocketAddr, write: Write) -> Response {
    if let Some(typed) = write.typed {
        return typed_write(node, *typed);
    }
    let stopwatch = metrics::Stopwatch::start();
    let (params, accept): (Params, _) = (write.params.into_iter().collect(), Accept(&write.accept));
    let (method, path) = v1::endpoint(write.kind);
    let answer = if let Some(name) = params.get("serviceName").filter(|name| !node.naming.owns(name)) {
        let refusal = forward::misdirected(peer, name, &[&node.settings.context_path, path].concat(), accept);
        Response { status: MISDIRECTED_STATUS, ..refusal }
    } else {
        let applied = match write.kind {
            Kind::Beat => instance_beat::beat_by(node, &params).await,
            Kind::Register => instance::register_by(node, &params).await,
            // A forwarded update has the agent of a member.
            Kind::Update => Box::pin(instance::update_by(node, &params, "")).await,
            Kind::Deregister => instance::deregister_by(node, &params).await,
        };
        applied.map_or_else(|error| error_page::of_error(&error, accept), |it| pipeline::negotiate(it, accept))
    };
    metrics::request(method, path, answer.status, stopwatch);
    answer
}

/// Applies a write by the rules of Nacos 2.x. A failure has its cause as its body.
fn typed_write(node: &Node, typed: Typed) -> Response {
    let failed = |status, cause: String| Response { status, ..Response::text(cause) };
    if !node.naming.owns(&typed.name) {
        return failed(MISDIRECTED_STATUS, format!("{OTHER_OWNER} {}", typed.name));
    }
    let stopwatch = metrics::Stopwatch::start();
    let (method, path) = v1::endpoint(match typed.action {
        Action::Register(_) => Kind::Register,
        Action::Deregister { .. } => Kind::Deregister,
        Action::Health { .. } => Kind::Update,
    });
    let answer = node.naming.apply(typed).map_or_else(|error| failed(400, error.to_string()), |()| Response::text(""));
    metrics::request(method, path, answer.status, stopwatch);
    answer
}

/// The member that sends, if this node has announced the stream.
fn peer<'a>(node: &'a Arc<Node>, request: &'a Request) -> Option<Sender<'a>> {
    let sender = distro::sender(node, request);
    (node.settings.distro.peer_stream && sender != Sender::Official).then_some(sender)
}

/// An answer with its length, which costs both nodes less than chunks.
fn answer(value: &impl Serialize) -> Result<Response, ApiError> {
    Response::json(value).map(|response| Response { chunked: false, ..response })
}

fn no_such_api(request: &Request) -> Response {
    let accept = content_type::header(&request.headers);
    let message = format!("no such api:{}:{}", request.method, request.raw_path);
    error_page::spring(501, &message, &request.raw_path, Accept(&accept))
}

fn unreadable(error: &serde_json::Error) -> ApiError {
    ApiError::internal(format!("JSON parse error: {error}"))
}
