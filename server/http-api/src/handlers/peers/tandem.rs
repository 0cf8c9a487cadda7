//! Endpoints for Tandem nodes. For other callers these paths do not exist.

use std::net::SocketAddr;

use serde::Serialize;
use tandem_common::peers::read_json;
use tandem_common::telemetry::metrics;
use tandem_distro::forward_writes::{Action, Answered, Kind, Typed, Write};
use tandem_distro::receive::Sender;
use tandem_http_server::response::Response;
use tandem_naming_service::forward::{MISDIRECTED_STATUS, OTHER_OWNER};
use tandem_naming_service::v1;

use super::distro;
use crate::api_error::ApiError;
use crate::content_type::{self, Accept};
use crate::failure::{Failure, Outcome};
use crate::handlers::instances::heartbeat::{self, Acknowledgement};
use crate::handlers::instances::{registration, update};
use crate::render::Done;
use crate::request::{Params, Request};
use crate::services::{NamingServices, PeerCall};
use crate::{error_page, forward};

/// `POST distro/tandem/changes`.
pub(crate) async fn changes(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    let Some(sender) = peer(call) else { return Ok(no_such_api(request)) };
    call.services.distro().loaded().await;
    match call.services.distro().receive_changes(&request.body, sender) {
        Ok(applied) => answer(&applied),
        Err(error) => Err(unreadable(&error).into()),
    }
}

/// `POST distro/tandem/client-changes`.
pub(crate) async fn client_changes(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    if peer(call).is_none() {
        return Ok(no_such_api(request));
    }
    call.services.distro().loaded().await;
    answer(&call.services.distro().clients().receive(read_json(&request.body).map_err(|error| unreadable(&error))?)?)
}

/// `POST distro/tandem/clients`.
pub(crate) async fn clients(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    if peer(call).is_none() {
        return Ok(no_such_api(request));
    }
    answer(&call.services.distro().clients_beyond(&read_json(&request.body).map_err(|error| unreadable(&error))?).await)
}

/// `POST distro/tandem/logouts`.
pub(crate) async fn merge_logouts(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    if distro::sender(call) == Sender::Official {
        return Ok(no_such_api(request));
    }
    answer(&call.services.logouts().merge(read_json(&request.body).map_err(|error| unreadable(&error))?))
}

/// `POST distro/tandem/digest`.
pub(crate) async fn digest(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    let Some(sender) = peer(call) else { return Ok(no_such_api(request)) };
    answer(&call.services.distro().has_digest(&request.body, sender))
}

/// `POST distro/tandem/writes`.
pub(crate) async fn writes(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    if peer(call).is_none() {
        return Ok(no_such_api(request));
    }
    let writes: Vec<Write> = read_json(&request.body).map_err(|error| unreadable(&error))?;
    if let Some(refusal) = call.services.unless_started().await {
        let text = String::from_utf8_lossy(&refusal.body).into_owned();
        return answer(&vec![(refusal.status, text); writes.len()]);
    }
    let mut answers: Vec<Answered> = Vec::with_capacity(writes.len());
    for write in writes {
        let one = one_write(call.services.for_naming(), request.peer, write).await;
        answers.push((one.status, String::from_utf8_lossy(&one.body).into_owned()));
    }
    answer(&answers)
}

/// `POST distro/tandem/beats`.
pub(crate) async fn beats(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    if peer(call).is_none() {
        return Ok(no_such_api(request));
    }
    if let Some(refusal) = call.services.unless_started().await {
        return Ok(refusal);
    }
    answer(&call.services.distro().receive_beats(&request.body).map_err(|error| unreadable(&error))?)
}

/// Applies one write of a batch. The response is the one that the write would get alone.
async fn one_write(services: NamingServices<'_>, peer: SocketAddr, write: Write) -> Response {
    if let Some(typed) = write.typed {
        return typed_write(services, *typed);
    }
    let stopwatch = metrics::Stopwatch::start();
    let (params, accept): (Params, _) = (write.params.into_iter().collect(), Accept(&write.accept));
    let (method, path) = v1::endpoint(write.kind);
    let answer = if let Some(name) = params.get("serviceName").filter(|name| !services.naming().owns(name)) {
        let refusal = forward::misdirected(peer, name, &[&services.settings().context_path, path].concat(), accept);
        Response { status: MISDIRECTED_STATUS, ..refusal }
    } else {
        let ok = |Done| Response::text("ok");
        let applied = match write.kind {
            Kind::Beat => heartbeat::beat_as_owner(services, &params).await.map(Acknowledgement::render_for_1_4),
            Kind::Register => registration::register_as_owner(services, &params).await.map(ok),
            // A forwarded update has the agent of a member.
            Kind::Update => Box::pin(update::update_as_owner(services, &params, "")).await.map(ok),
            Kind::Deregister => registration::deregister_as_owner(services, &params).await.map(ok),
        };
        match applied.or_else(Failure::render_for_v1) {
            Ok(response) => error_page::negotiate(response, accept),
            Err(error) => error_page::of_error(&error, accept),
        }
    };
    metrics::request(method, path, answer.status, stopwatch);
    answer
}

/// Applies a write by the rules of Nacos 2.x. A failure has its cause as its body.
fn typed_write(services: NamingServices<'_>, typed: Typed) -> Response {
    let failed = |status, cause: String| Response { status, ..Response::text(cause) };
    if !services.naming().owns(&typed.name) {
        return failed(MISDIRECTED_STATUS, format!("{OTHER_OWNER} {}", typed.name));
    }
    let stopwatch = metrics::Stopwatch::start();
    let (method, path) = v1::endpoint(match typed.action {
        Action::Register(_) => Kind::Register,
        Action::Deregister { .. } => Kind::Deregister,
        Action::Health { .. } => Kind::Update,
    });
    let answer =
        services.naming().apply(typed).map_or_else(|error| failed(400, error.to_string()), |()| Response::text(""));
    metrics::request(method, path, answer.status, stopwatch);
    answer
}

/// The member that sends, if this node has announced the stream.
fn peer(call: PeerCall<'_>) -> Option<Sender<'_>> {
    let sender = distro::sender(call);
    (call.services.settings().distro.peer_stream && sender != Sender::Official).then_some(sender)
}

/// An answer with its length, which costs both nodes less than chunks.
fn answer(value: &impl Serialize) -> Outcome<Response> {
    Ok(Response { chunked: false, ..Response::json::<Failure>(value)? })
}

fn no_such_api(request: &Request) -> Response {
    let accept = content_type::header(&request.headers);
    let message = format!("no such api:{}:{}", request.method, request.raw_path);
    error_page::spring(501, &message, &request.raw_path, Accept(&accept))
}

fn unreadable(error: &serde_json::Error) -> ApiError {
    ApiError::internal(format!("JSON parse error: {error}"))
}
