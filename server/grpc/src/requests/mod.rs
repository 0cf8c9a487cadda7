//! What clients ask: each request has one answer (compat/spec/grpc.md §3). The official checks come first, in their
//! order: the node serves, the request exists, the connection is set up.

mod ai;
mod config;
mod fuzzy_watch;
mod lock;
mod naming;

use std::collections::HashMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use tandem_auth::resource::Action;
use tandem_auth::{Credentials, Denied, User};
use tandem_common::telemetry::{audit, metrics};
use tandem_config::error::ConfigError;
use tandem_config::permitted::{AccessError, Requester};
use tandem_database::DatabaseError;
use tandem_grpc_wire::payload::Received;
use tandem_java::jackson::{self, Jackson, Lenient};
use tandem_naming::error::NamingError;
use tandem_naming::json::JsonBuffer;
use tandem_naming_service::rules::Rejection;
use tandem_node::large_requests;

use super::client::{Client, ClientInfo};
use super::outbox::PushSubject;
use super::watch_patterns::WatchKind;

/// Maximum number of instances or configurations in one request.
const LIST_MAX: usize = 10_000;

/// Maximum length of a token that a connection keeps unchecked.
const TOKEN_BYTES_MAX: usize = 2048;

/// Codes in answers, as in the official `NacosException`.
const NOT_MODIFIED: u16 = 304;
const INVALID_PARAM: u16 = 400;
const NO_RIGHT: u16 = 403;
const SERVER_ERROR: u16 = 500;
const INVALID_SERVER_STATUS: u16 = 300;
const UN_REGISTER: u16 = 301;
const NO_HANDLER: u16 = 302;
const NOT_IMPLEMENTED: u16 = 501;
/// Official nodes give no code when they lack an operation on a lock, or its type.
const NO_CODE: u16 = 0;

/// The request by which an idle client tests its connection.
const HEALTH_CHECK: &str = "HealthCheckRequest";

/// Every request with the type of its answer.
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

/// Words in the requests of the modules of Nacos 3 that this node lacks.
const NOT_OFFERED: [&str; 4] = ["Mcp", "Agent", "Prompt", "Skill"];

/// The type of the answer to a request. `None` if no Nacos knows the request.
fn response_type_of(request: &str) -> Option<&'static str> {
    let usual = RESPONSE_TYPES.iter().find(|(known, _)| *known == request).map(|(_, answer)| *answer);
    // Every client can read this type, and looks at the result before it expects its own.
    usual.or_else(|| NOT_OFFERED.iter().any(|word| request.contains(word)).then_some("HealthCheckResponse"))
}

/// A request that is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RequestError {
    form: ErrorForm,
    code: u16,
    message: String,
}

/// How official nodes answer a refusal. After an `ErrorResponse` the Java client moves to another node, so what only Tandem
/// rejects gets the usual answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ErrorForm {
    /// An `ErrorResponse` of the port itself.
    Port,
    /// An `ErrorResponse` for an exception of the handler, with the code as its result.
    Thrown,
    /// The usual answer, with an error in it.
    Regular,
}

impl RequestError {
    fn port(code: u16, message: &str) -> Self {
        RequestError { form: ErrorForm::Port, code, message: message.to_owned() }
    }

    fn thrown(code: u16, message: impl Into<String>) -> Self {
        RequestError { form: ErrorForm::Thrown, code, message: message.into() }
    }

    fn regular(code: u16, message: impl Into<String>) -> Self {
        RequestError { form: ErrorForm::Regular, code, message: message.into() }
    }
}

impl From<NamingError> for RequestError {
    fn from(error: NamingError) -> Self {
        match &error {
            NamingError::Illegal(message) => RequestError::regular(INVALID_PARAM, message),
            NamingError::Nacos(code @ ..SERVER_ERROR, message) => RequestError::regular(*code, message),
            NamingError::Nacos(code, message) => RequestError::thrown(*code, message),
            NamingError::NeedsConsensus(_) => RequestError::thrown(SERVER_ERROR, error.to_string()),
            NamingError::Internal(_) => RequestError::regular(SERVER_ERROR, error.to_string()),
        }
    }
}

impl From<Rejection> for RequestError {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Parameter(message) => {
                RequestError::regular(INVALID_PARAM, format!("Param check invalid:{message}"))
            }
            Rejection::Instance(_) | Rejection::WatchKind(_) => {
                RequestError::thrown(INVALID_PARAM, rejection.to_string())
            }
            Rejection::MixedCluster(message) => RequestError::regular(INVALID_PARAM, message),
            Rejection::Failed(error) => error.into(),
        }
    }
}

impl From<Denied> for RequestError {
    fn from(denied: Denied) -> Self {
        let code = if denied.is_undecided() { SERVER_ERROR } else { NO_RIGHT };
        RequestError::regular(code, denied.to_string())
    }
}

impl From<ConfigError> for RequestError {
    fn from(error: ConfigError) -> Self {
        let code = if matches!(error, ConfigError::Illegal(_)) { INVALID_PARAM } else { SERVER_ERROR };
        RequestError::regular(code, error.to_string())
    }
}

impl From<AccessError> for RequestError {
    fn from(error: AccessError) -> Self {
        error.convert()
    }
}

impl From<DatabaseError> for RequestError {
    fn from(error: DatabaseError) -> Self {
        ConfigError::from(error).into()
    }
}

/// An answer that is being written: the fields that all answers have, to which a handler adds its own.
type HandlerResult = Result<JsonBuffer, RequestError>;

fn success() -> JsonBuffer {
    let mut json = JsonBuffer::new();
    json.raw("{\"resultCode\":200,\"errorCode\":0,\"success\":true");
    json
}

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
    /// Numbers and booleans of the usual response are never left out.
    #[serde(flatten)]
    of_query: Option<config::ReleaseState>,
}

/// A request of a client whose connection is set up.
struct ClientRequest<'a> {
    client: &'a Arc<Client>,
    info: &'a ClientInfo,
    headers: &'a HashMap<String, String>,
    json: &'a [u8],
}

impl ClientRequest<'_> {
    /// Reads the fields of the request.
    fn fields<'de, T: Jackson<'de>>(&'de self) -> Result<T, RequestError> {
        jackson::read_bytes(self.json).map_err(|error| RequestError::regular(INVALID_PARAM, error.to_string()))
    }

    /// The credentials in the headers.
    fn credentials(&self) -> Credentials<'_> {
        let header = |name| self.headers.get(name).map(String::as_str).filter(|text| !text.is_empty());
        let bearer = header("authorization").and_then(|text| text.strip_prefix("Bearer "));
        Credentials {
            token: bearer.or_else(|| header("accessToken")),
            login: header("username").zip(header("password")),
            asker: self.client.asker,
            is_operator: false,
        }
    }

    /// The user with the token in the headers. `None` if callers need not log in.
    async fn user(&self) -> Result<Option<User>, RequestError> {
        let node = &self.client.node;
        let credentials = self.credentials();
        if !node.needs_login() {
            credentials
                .token
                .filter(|token| token.len() <= TOKEN_BYTES_MAX)
                .into_iter()
                .for_each(|token| self.client.note_unchecked_token(token));
            return Ok(None);
        }
        if credentials.token.is_none() && credentials.login.is_none() {
            audit::denied("request", "gRPC", "no credentials");
        }
        let user = node.auth()?.identify(credentials).await?;
        self.client.note_user(&user);
        Ok(Some(user))
    }

    /// The sender of the request, given the result of [`ClientRequest::user`].
    fn requester<'u>(&self, user: Option<&'u User>) -> Requester<'u> {
        match user {
            None if self.client.node.needs_operator_login() => Requester::OpenClient(None),
            user => user.into(),
        }
    }

    /// Checks the permission for a resource, if callers must log in.
    async fn permit(&self, resource: &str, action: Action) -> Result<(), RequestError> {
        Ok(self.user().await?.map_or(Ok(()), |user| user.check(resource, action))?)
    }
}

/// Answers a request. Returns the type of the answer, and its JSON.
pub(super) async fn answer(client: &Arc<Client>, received: &Received) -> (&'static str, Vec<u8>) {
    let kind = response_type_of(&received.kind);
    let work = dispatch(client, received, kind.is_some());
    let measured = metrics::GrpcRequest::begin();
    let result = client.node.audit().scope("grpc", Some(client.asker.address), "", work).await;
    // Clients could invent any number of types.
    let class = RESPONSE_TYPES.iter().find(|(known, _)| *known == received.kind).map_or("Other", |(known, _)| known);
    // A client that has the present prompt is told so by an error.
    measured.end(class, result.as_ref().err().map(|refusal| refusal.code).filter(|code| *code != NOT_MODIFIED));
    if let Err(RequestError { code: NO_CODE | NO_HANDLER | NOT_IMPLEMENTED, message, .. }) = &result {
        let version = client.info().map(|info| info.version.clone()).unwrap_or_default();
        client.node.lacking_requests.note(&format!("{}: {message}", received.kind), &version);
    }
    match result {
        Ok(mut json) => {
            json.raw("}");
            (kind.unwrap_or("ErrorResponse"), json.into_bytes())
        }
        Err(RequestError { form, code, message }) => {
            let result_code = if form == ErrorForm::Thrown { code } else { SERVER_ERROR };
            let of_query = (form == ErrorForm::Regular && received.kind == config::QUERY).then(Default::default);
            let response = ErrorResponse { result_code, error_code: code, message, success: false, of_query };
            (kind.filter(|_| form == ErrorForm::Regular).unwrap_or("ErrorResponse"), jackson::to_vec(&response))
        }
    }
}

async fn dispatch(client: &Arc<Client>, received: &Received, is_known: bool) -> HandlerResult {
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
    if !is_known {
        return Err(RequestError::port(NO_HANDLER, "RequestHandler Not Found"));
    }
    let Some(info) = client.info_after_set_up().await else {
        return Err(RequestError::port(UN_REGISTER, "Connection is unregistered."));
    };
    client.heard();
    // Parsed, a list of many small values takes a multiple of its text. Only contents are large by nature.
    let bytes_max = client.node.settings.limits.parameter_bytes;
    if kind != config::PUBLISH && received.json.len() > bytes_max {
        return Err(RequestError::regular(INVALID_PARAM, format!("the request has more than {bytes_max} bytes")));
    }
    let request = ClientRequest { client, info: &info, headers: &received.headers, json: &received.json };
    // Boxed, because the largest work takes 16 KiB, and signs of life need none of it.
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
        ai::AGENT_ENDPOINT | ai::AGENT_ENDPOINTS => Box::pin(ai::agent_endpoints(request, kind == ai::AGENT_ENDPOINTS)),
        ai::QUERY_PROMPT => Box::pin(ai::query_prompt(request)),
        lock::OPERATION => Box::pin(lock::operation(request)),
        _ => {
            let why = "Of the AI registries, this server offers only the requests of Nacos 3.2.";
            return Err(RequestError::regular(NOT_IMPLEMENTED, why));
        }
    };
    // A large request has had its turn already, and must not leave the thread that it was given.
    if large_requests::is_large(received.json.len()) { work.await } else { client.scheduler.start(work.as_mut()).await }
}

/// Sends a client the postponed lists for which there is room now.
pub(super) fn resume(client: &Client) {
    client.outbox.postponed_lists_that_fit().iter().for_each(|id| naming::tell(client, id, false));
}

/// Tells a client once more what it did not acknowledge.
pub(super) fn repeat(client: &Arc<Client>, subject: PushSubject) {
    match &subject {
        PushSubject::Service(id) => naming::tell(client, id, true),
        PushSubject::Config(key) => config::tell(client, key, true),
        // A client that answers nothing is dropped for its silence.
        PushSubject::Connection(_) | PushSubject::Watch(_) | PushSubject::Lock(_) => {}
    }
}

/// Reads these bytes as every kind of request.
#[cfg(any(feature = "fuzz", fuzzing))]
pub(super) fn parse(json: &[u8]) {
    let _ = jackson::read_bytes::<naming::NamingRequest>(json);
    let _ = jackson::read_bytes::<config::ConfigRequest>(json);
    let _ = jackson::read_bytes::<config::ListenRequest>(json);
    fuzzy_watch::parse(json);
    ai::parse(json);
    let _ = jackson::read_bytes::<lock::LockOperationRequest>(json);
}

/// A list of limited length.
#[derive(Debug)]
struct BoundedList<T>(Vec<T>);

impl<T> Default for BoundedList<T> {
    fn default() -> Self {
        BoundedList(Vec::new())
    }
}

impl<'de, T: Jackson<'de>> Jackson<'de> for BoundedList<T> {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        struct Items<T>(PhantomData<T>);
        impl<'de, T: Jackson<'de>> Visitor<'de> for Items<T> {
            type Value = BoundedList<T>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(formatter, "an array of at most {LIST_MAX} values")
            }

            fn visit_unit<E: Error>(self) -> Result<BoundedList<T>, E> {
                Ok(BoundedList::default())
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<BoundedList<T>, A::Error> {
                let mut list = Vec::new();
                while let Some(Lenient(item)) = items.next_element()? {
                    if list.len() == LIST_MAX {
                        return Err(A::Error::invalid_length(LIST_MAX + 1, &self));
                    }
                    list.push(item);
                }
                Ok(BoundedList(list))
            }
        }
        json.deserialize_any(Items(PhantomData))
    }
}
