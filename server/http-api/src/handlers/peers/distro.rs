//! `DistroController`: the official endpoints for lists and checksums (compat/spec/distro.md §6).

use std::sync::Arc;

use tandem_common::peers::client::{TANDEM_NODE, TANDEM_RING};
use tandem_common::tasks;
use tandem_distro::from_strangers;
use tandem_distro::receive::{ReceiveError, Sender};
use tandem_http_server::response::Response;
use tandem_java::jackson::bean;
use tandem_naming::datum::instances::read_checksums;
use tandem_naming::json::{self, Text};

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::Done;
use crate::request::Request;
use crate::services::PeerCall;

/// Content type of lists, because the official controller answers bytes.
const OCTETS: &str = "application/octet-stream;charset=UTF-8";
/// The official methods that require a body, as Spring names them when it is missing.
const ON_SYNC_DATUM: &str = "onSyncDatum(java.util.Map<java.lang.String, com.alibaba.nacos.naming.consistency.Datum<\
                             com.alibaba.nacos.naming.core.Instances>>) throws java.lang.Exception";
const SYNC_CHECKSUM: &str = "syncChecksum(java.lang.String,java.util.Map<java.lang.String, java.lang.String>)";
const GET: &str = "get(java.lang.String) throws java.lang.Exception";

pub(crate) async fn put_datum(call: PeerCall<'_>) -> Outcome<Done> {
    let request = call.request;
    let body = json_body(request, ON_SYNC_DATUM)?;
    // A Tandem node that is not in the list gets no heartbeats, so it takes live instances for expired.
    let is_unlisted = !request.header(TANDEM_NODE).is_empty() && sender(call) == Sender::Official;
    let received = match request.is_member && !is_unlisted {
        true => tasks::apart(async { call.services.distro().receive(body, sender(call)) }).await,
        false => ask_owners(call, body),
    };
    match received {
        Ok(()) => Ok(Done),
        // Nacos' code says 400, but the released version answers 500.
        Err(ReceiveError::Empty) => Err(ApiError::internal(ReceiveError::Empty.to_string()).into()),
        Err(ReceiveError::Json(error)) => Err(json_error(&error).into()),
    }
}

/// Handles lists that were pushed by a caller that may not be a member: their keys tell what changed, and the members
/// that own these lists are asked.
fn ask_owners(call: PeerCall<'_>, body: &[u8]) -> Result<(), ReceiveError> {
    let keys = from_strangers::keys(body)?;
    call.services.callers().log_stranger(call.request.peer.ip(), "instance lists; their owners are asked instead");
    if let Some(permit) = call.services.callers().permit_to_ask() {
        let distro = Arc::clone(call.services.distro());
        call.services.tasks().spawn("pushed by no member", async move {
            distro.ask_owners(keys).await;
            drop(permit);
        });
    }
    Ok(())
}

/// Lists that differ are fetched from the member that the checksums are attributed to, whoever the caller is.
pub(crate) async fn put_checksum(call: PeerCall<'_>) -> Outcome<Done> {
    let request = call.request;
    let Some(source) = request.params.get("source") else {
        return Err(ApiError::internal("Required String parameter 'source' is not present").into());
    };
    let body = json_body(request, SYNC_CHECKSUM)?;
    let checksums = read_checksums(body).map_err(|error| json_error(&error))?;
    let sender = match sender(call) {
        // The sender may be a Tandem node that sends official messages, because it does not know yet that this node
        // is a Tandem call.services.
        Sender::Official if call.services.members().may_be_tandem(source) => Sender::tandem(source),
        sender => sender,
    };
    call.services.distro().receive_checksums(source, checksums, sender, request.is_member).await;
    Ok(Done)
}

/// The keys of a pull, separated by commas.
#[derive(Default)]
struct KeysRequest {
    keys: Text,
}

bean!(KeysRequest = KeysRequest::default(); "keys" => keys);

pub(crate) async fn get_datum(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    if request.body.is_empty() {
        return Err(missing_body(GET).into());
    }
    let wanted: KeysRequest = json::parse(&String::from_utf8_lossy(&request.body))?;
    Ok(octets(call.services.distro().datums_of(wanted.keys.required()?.split(','))))
}

pub(crate) async fn get_datums(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    Ok(octets(match sender(call) {
        Sender::Tandem { .. } => call.services.distro().datums_for_starting_node(request.params.get("after")),
        Sender::Official => call.services.distro().all_datums(),
    }))
}

/// Tandem nodes identify themselves. All other callers are treated like official nodes.
pub(super) fn sender(call: PeerCall<'_>) -> Sender<'_> {
    let request = call.request;
    let address = request.header(TANDEM_NODE);
    if !request.is_member || address.is_empty() || !call.services.members().is_member(address) {
        return Sender::Official;
    }
    Sender::Tandem { address, ring: request.header(TANDEM_RING) }
}

/// The body, whatever `Content-Encoding` claims: official senders write `gzip` on plain JSON (§12 trap 1).
fn json_body<'a>(request: &'a Request, method: &str) -> Result<&'a [u8], ApiError> {
    let content_type = request.header("content-type");
    let media = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    if request.body.is_empty() && (media.is_empty() || is_json(&media)) {
        return Err(missing_body(method));
    }
    if is_json(&media) {
        return Ok(&request.body);
    }
    let shown = match media.as_str() {
        "" => "application/octet-stream".to_owned(),
        _ if !content_type.contains("charset") => format!("{content_type};charset=UTF-8"),
        _ => content_type.replace("; ", ";"),
    };
    Err(ApiError::internal(format!("Content type '{shown}' not supported")))
}

fn is_json(media: &str) -> bool {
    media == "application/json" || (media.starts_with("application/") && media.ends_with("+json"))
}

fn missing_body(method: &str) -> ApiError {
    ApiError::internal(format!(
        "Required request body is missing: public org.springframework.http.ResponseEntity \
         com.alibaba.nacos.naming.controllers.DistroController.{method}"
    ))
}

/// The rest of the text is Jackson's and differs between its versions.
fn json_error(error: &serde_json::Error) -> ApiError {
    ApiError::internal(format!("JSON parse error: {error}"))
}

fn octets(body: Vec<u8>) -> Response {
    Response { status: 200, content_type: Some(OCTETS.into()), body: body.into(), ..Response::default() }
}
