//! Dispatches each request of a client to its handler, and writes the response (compat/spec/grpc.md §3).
//!
//! The general checks come first, in the same order as in Nacos: the node must serve clients, the request type must exist, and
//! the connection must be set up. The handlers are in one module for each subject.

mod ai;
mod bounded_list;
mod client_request;
mod config;
mod error;
mod fuzzy_watch;
mod lock;
mod naming;

use std::sync::Arc;

use futures::future::BoxFuture;
use serde::Serialize;
use tandem_common::telemetry::metrics;
use tandem_grpc_wire::payload::Received;
use tandem_java::jackson;
use tandem_naming::json::JsonBuffer;
use tandem_node::large_requests;

use self::bounded_list::{BoundedList, LIST_MAX};
use self::client_request::ClientRequest;
use self::error::{
    ErrorForm, INVALID_PARAM, INVALID_SERVER_STATUS, NO_CODE, NO_HANDLER, NOT_IMPLEMENTED, NOT_MODIFIED, RequestError,
    SERVER_ERROR, UN_REGISTER,
};
use super::client::Client;
use super::outbox::{Delivery, PushSubject};
use super::watch_patterns::WatchKind;

/// The request by which an idle client tests its connection.
const HEALTH_CHECK: &str = "HealthCheckRequest";

/// Every request type that this node handles, with the type of its response.
const RESPONSE_TYPES: [(&str, &str); 23] = [
    ("ServerCheckRequest", "ServerCheckResponse"),
    (HEALTH_CHECK, "HealthCheckResponse"),
    ("InstanceRequest", "InstanceResponse"),
    ("BatchInstanceRequest", "BatchInstanceResponse"),
    ("PersistentInstanceRequest", "InstanceResponse"),
    ("SubscribeServiceRequest", "SubscribeServiceResponse"),
    ("ServiceQueryRequest", "QueryServiceResponse"),
    ("ServiceListRequest", "ServiceListResponse"),
    (config::QUERY, "ConfigQueryResponse"),
    (config::PUBLISH, "ConfigPublishResponse"),
    (config::REMOVE, "ConfigRemoveResponse"),
    (config::LISTEN, "ConfigChangeBatchListenResponse"),
    (fuzzy_watch::SERVICES, "NamingFuzzyWatchResponse"),
    (fuzzy_watch::CONFIGS, "ConfigFuzzyWatchResponse"),
    (ai::RELEASE_SERVER, "ReleaseMcpServerResponse"),
    (ai::QUERY_SERVER, "QueryMcpServerResponse"),
    (ai::SERVER_ENDPOINT, "McpServerEndpointResponse"),
    (ai::RELEASE_CARD, "ReleaseAgentCardResponse"),
    (ai::QUERY_CARD, "QueryAgentCardResponse"),
    (ai::AGENT_ENDPOINT, "AgentEndpointResponse"),
    (ai::AGENT_ENDPOINTS, "AgentEndpointResponse"),
    (ai::QUERY_PROMPT, "QueryPromptResponse"),
    (lock::OPERATION, "LockOperationResponse"),
];

/// A request type with one of these words belongs to the AI module of Nacos 3, of which this node has only a part.
const AI_REQUEST_WORDS: [&str; 4] = ["Mcp", "Agent", "Prompt", "Skill"];

fn known_types(request_type: &str) -> Option<(&'static str, &'static str)> {
    RESPONSE_TYPES.iter().copied().find(|(known, _)| *known == request_type)
}

/// Returns the type of the response to a request. Returns `None` for a request that no version of Nacos has.
fn response_type_of(request_type: &str) -> Option<&'static str> {
    if let Some((_, response_type)) = known_types(request_type) {
        return Some(response_type);
    }
    // Every client can parse this type, and checks the result code before it checks the type.
    let is_ai_request = AI_REQUEST_WORDS.iter().any(|word| request_type.contains(word));
    is_ai_request.then_some("HealthCheckResponse")
}

/// The result of a handler. The buffer has the JSON of the response without its closing brace, so that fields can be added.
type HandlerResult = Result<JsonBuffer, RequestError>;

/// Begins a successful response.
fn success() -> JsonBuffer {
    let mut json = JsonBuffer::new();
    json.raw("{\"resultCode\":200,\"errorCode\":0,\"success\":true");
    json
}

/// Begins a successful response that has the fields of this struct.
fn success_with(fields: &impl Serialize) -> JsonBuffer {
    let mut json = success();
    json.fields(fields);
    json
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServerCheckResponse<'a> {
    connection_id: &'a str,
    support_ability_negotiation: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ErrorResponse {
    result_code: u16,
    error_code: u16,
    message: String,
    success: bool,
    /// The numbers and booleans of a `ConfigQueryResponse`, which Nacos sends even with an error.
    #[serde(flatten)]
    query_fields: Option<config::ReleaseState>,
}

/// Handles a request, and records it in the metrics. Returns the type of the response, and its JSON.
pub(super) async fn handle(client: &Arc<Client>, received: &Received) -> (&'static str, Vec<u8>) {
    let response_type = response_type_of(&received.kind);
    let work = dispatch(client, received, response_type.is_some());
    let measurement = metrics::GrpcRequest::begin();
    let result = client.node.audit().scope("grpc", Some(client.asker.address), "", work).await;

    // Unknown types share one label, because clients could invent any number of them.
    let type_label = known_types(&received.kind).map_or("Other", |(request_type, _)| request_type);
    // `NOT_MODIFIED` is no failure: it tells a client that it has the current prompt.
    let error_code = result.as_ref().err().map(|error| error.code).filter(|code| *code != NOT_MODIFIED);
    measurement.end(type_label, error_code);

    match result {
        Ok(mut json) => {
            json.raw("}");
            (response_type.unwrap_or("ErrorResponse"), json.into_bytes())
        }
        Err(error) => {
            if matches!(error.code, NO_CODE | NO_HANDLER | NOT_IMPLEMENTED) {
                let version = client.info().map(|info| info.version.clone()).unwrap_or_default();
                client.node.lacking_requests.note(&format!("{}: {}", received.kind, error.message), &version);
            }
            error_response(error, &received.kind, response_type)
        }
    }
}

/// Returns the type and the JSON of the response that reports an error.
fn error_response(
    error: RequestError,
    request_type: &str,
    regular_type: Option<&'static str>,
) -> (&'static str, Vec<u8>) {
    let mut response_type = "ErrorResponse";
    let mut response = ErrorResponse {
        result_code: SERVER_ERROR,
        error_code: error.code,
        message: error.message,
        success: false,
        query_fields: None,
    };
    match error.form {
        ErrorForm::Port => {}
        ErrorForm::Thrown => response.result_code = error.code,
        ErrorForm::Regular => {
            response_type = regular_type.unwrap_or(response_type);
            if request_type == config::QUERY {
                response.query_fields = Some(config::ReleaseState::default());
            }
        }
    }
    (response_type, jackson::to_vec(&response))
}

async fn dispatch(client: &Arc<Client>, received: &Received, is_known_type: bool) -> HandlerResult {
    if !client.node.serves_clients() {
        if received.kind == lock::OPERATION {
            client.wait_for_reconnect().await;
        }
        let why = client.node.shedding().map(|why| format!("Use another server: {why}"));
        return Err(RequestError::port(
            INVALID_SERVER_STATUS,
            why.as_deref().unwrap_or("Server is starting,please try later."),
        ));
    }
    let kind = received.kind.as_str();
    if kind == "ServerCheckRequest" {
        return Ok(success_with(&ServerCheckResponse { connection_id: &client.id, support_ability_negotiation: true }));
    }
    if !is_known_type {
        return Err(RequestError::port(NO_HANDLER, "RequestHandler Not Found"));
    }
    let Some(info) = client.info_after_set_up().await else {
        return Err(RequestError::port(UN_REGISTER, "Connection is unregistered."));
    };
    client.heard();
    // Once parsed, a list of many small values takes several times the memory of its text. Only a publication needs to be large.
    let bytes_max = client.node.settings.limits.parameter_bytes;
    if kind != config::PUBLISH && received.json.len() > bytes_max {
        return Err(RequestError::in_regular_response(
            INVALID_PARAM,
            format!("the request has more than {bytes_max} bytes"),
        ));
    }
    let request = ClientRequest { client, info: &info, headers: &received.headers, json: &received.json };
    // The futures are boxed, because the largest takes 16 KiB, which a health check should not have to allocate.
    let mut work: BoxFuture<'_, HandlerResult> = match kind {
        HEALTH_CHECK => return Ok(success()),
        "InstanceRequest" => Box::pin(naming::instance(request)),
        "BatchInstanceRequest" => Box::pin(naming::batch(request)),
        "PersistentInstanceRequest" => Box::pin(naming::persistent(request)),
        "SubscribeServiceRequest" => Box::pin(naming::subscribe(request)),
        "ServiceQueryRequest" => Box::pin(naming::query(request)),
        "ServiceListRequest" => Box::pin(naming::list(request)),
        config::QUERY => Box::pin(config::query(request)),
        config::PUBLISH => Box::pin(config::publish(request)),
        config::REMOVE => Box::pin(config::remove(request)),
        config::LISTEN => Box::pin(config::listen(request)),
        fuzzy_watch::SERVICES => Box::pin(fuzzy_watch::watch(request, WatchKind::Services)),
        fuzzy_watch::CONFIGS => Box::pin(fuzzy_watch::watch(request, WatchKind::Configs)),
        ai::RELEASE_SERVER => Box::pin(ai::release_server(request)),
        ai::QUERY_SERVER => Box::pin(ai::query_server(request)),
        ai::SERVER_ENDPOINT => Box::pin(ai::server_endpoint(request)),
        ai::RELEASE_CARD => Box::pin(ai::release_card(request)),
        ai::QUERY_CARD => Box::pin(ai::query_card(request)),
        ai::AGENT_ENDPOINT => Box::pin(ai::agent_endpoint(request)),
        ai::AGENT_ENDPOINTS => Box::pin(ai::agent_endpoint_batch(request)),
        ai::QUERY_PROMPT => Box::pin(ai::query_prompt(request)),
        lock::OPERATION => Box::pin(lock::operation(request)),
        _ => {
            let why = "Of the AI registries, this server offers only the requests of Nacos 3.2.";
            return Err(RequestError::in_regular_response(NOT_IMPLEMENTED, why));
        }
    };
    // A large request was scheduled already, and must stay on the thread that it was given.
    if large_requests::is_large(received.json.len()) {
        work.await
    } else {
        client.scheduler.schedule_first_step(work.as_mut()).await
    }
}

/// Sends a client the postponed instance lists for which the node has memory now.
pub(super) fn send_postponed_lists(client: &Client) {
    for id in client.outbox.postponed_lists_that_fit() {
        naming::push_list(client, &id, Delivery::First);
    }
}

/// Pushes the present state of a subject again, because the client has not acknowledged the last push.
pub(super) fn repeat_push(client: &Arc<Client>, subject: PushSubject) {
    match &subject {
        PushSubject::Service(id) => naming::push_list(client, id, Delivery::Repeated),
        PushSubject::Config(key) => config::notify_change(client, key, Delivery::Repeated),
        // These are not repeated. A client that responds to nothing is disconnected as idle.
        PushSubject::Connection(_) | PushSubject::Watch(_) | PushSubject::Lock(_) => {}
    }
}

/// The fuzz target: parses these bytes as every kind of request.
#[cfg(any(feature = "fuzz", fuzzing))]
pub(super) fn parse(json: &[u8]) {
    let _ = jackson::read_bytes::<naming::NamingRequest>(json);
    let _ = jackson::read_bytes::<config::ConfigRequest>(json);
    let _ = jackson::read_bytes::<config::ListenRequest>(json);
    fuzzy_watch::parse(json);
    ai::parse(json);
    let _ = jackson::read_bytes::<lock::LockOperationRequest>(json);
}
