//! A client of Nacos 2.x and 3.x, message by message (`compat/spec/grpc.md`).
//!
//! Both gRPC methods of a client use one connection, and the server identifies the client by it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use http::uri::{PathAndQuery, Uri};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_rustls::client::TlsStream;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::text::excerpt;
use crate::tls::Tls;
use crate::{Access, ClientError, Exchange, Instance, Reply};

/// Difference between the HTTP port and the port for gRPC clients.
pub const PORT_OFFSET: u16 = 1000;

/// Path of all requests.
pub const REQUEST_PATH: &str = "/Request/request";

/// Path of the stream on which the server pushes.
pub const STREAM_PATH: &str = "/BiRequestStream/requestBiStream";

/// Timeout of a request, as in official clients.
pub const ASK_LIMIT: Duration = Duration::from_secs(3);

/// How long official clients wait until the server has set up their connection.
pub const SET_UP_LIMIT: Duration = Duration::from_secs(5);

/// How long they wait at a server that does not confirm the set-up, as those before Nacos 2.3.
const UNCONFIRMED_WAIT: Duration = Duration::from_millis(100);

/// Maximum size of a message in bytes. The list of a service with 10,000 instances has about 5 MB.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// The description of itself that an official client sends when it sets up a connection.
const ABOUT: &str = r#"{"clientVersion":"Nacos-Java-Client:v2.3.2","tenant":"","labels":{"source":"sdk","module":"naming","AppName":"unknown"},"abilityTable":{}}"#;

#[derive(Clone, PartialEq, prost::Message)]
struct Payload {
    #[prost(message, optional, tag = "2")]
    metadata: Option<Metadata>,
    #[prost(message, optional, tag = "3")]
    body: Option<Any>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Metadata {
    #[prost(string, tag = "3")]
    kind: String,
    #[prost(map = "string, string", tag = "7")]
    headers: HashMap<String, String>,
    #[prost(string, tag = "8")]
    client_ip: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Any {
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// Converts the HTTP address of a node (`host:port`) to the address for gRPC clients.
#[must_use]
pub fn address_of(address: &str) -> Option<String> {
    let (host, port) = address.rsplit_once(':')?;
    Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_add(PORT_OFFSET)?))
}

impl Instance {
    /// The instance in a gRPC request.
    pub(crate) fn as_json(&self, weight: u32) -> serde_json::Value {
        let metadata: serde_json::Value = serde_json::from_str(&self.metadata).unwrap_or_else(|_| json!({}));
        json!({
            "ip": self.ip, "port": self.port, "weight": f64::from(weight), "healthy": true, "enabled": true,
            "ephemeral": true, "clusterName": "DEFAULT", "metadata": metadata,
        })
    }
}

/// What a client says about itself in each message.
#[derive(Clone, Default)]
pub struct Envelope {
    /// The headers, such as `accessToken` and `app`.
    pub headers: HashMap<String, String>,
    /// The address that the client states as its own.
    pub client_ip: String,
}

impl Envelope {
    fn with_token(token: Option<&str>) -> Self {
        let headers = token.map(|token| ("accessToken".to_owned(), token.to_owned())).into_iter().collect();
        Envelope { headers, client_ip: String::new() }
    }
}

/// Omits the headers, which may contain a token.
impl fmt::Debug for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Envelope").field("client_ip", &self.client_ip).finish_non_exhaustive()
    }
}

/// A message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// Name of the type, for example `InstanceRequest`.
    pub kind: String,
    /// The content as JSON.
    pub json: Bytes,
}

impl Message {
    /// Creates a message.
    pub fn new(kind: &str, json: impl Into<Bytes>) -> Self {
        Self { kind: kind.to_owned(), json: json.into() }
    }

    /// Registers an ephemeral instance, which lives as long as the connection.
    #[must_use]
    pub fn register(instance: &Instance) -> Self {
        let request = json!({
            "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": instance.service,
            "type": "registerInstance", "instance": instance.as_json(1),
        });
        Self::new("InstanceRequest", request.to_string())
    }

    /// Subscribes to a service. The answer has the current list.
    #[must_use]
    pub fn subscribe(service: &str) -> Self {
        let request = json!({
            "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service, "subscribe": true,
            "clusters": "",
        });
        Self::new("SubscribeServiceRequest", request.to_string())
    }

    /// Whether the server refused the request.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        self.status().is_some_and(|it| it != 200)
    }

    /// The HTTP status that means the same as this answer; `None` for an answer that is not JSON.
    fn status(&self) -> Option<u16> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Codes {
            #[serde(default)]
            result_code: i64,
            #[serde(default)]
            error_code: i64,
        }
        let Codes { result_code, error_code } = serde_json::from_slice(&self.json).ok()?;
        Some(match (result_code, error_code) {
            (200, _) => 200,
            (_, 300) if self.kind == "ConfigQueryResponse" => 404,
            // The server did nothing: it still starts, or does not know the connection.
            (_, 300 | 301) => 503,
            (_, 400) => 400,
            (_, 401 | 403) => 403,
            _ => 500,
        })
    }

    /// The message as Protocol Buffers, without the prefix of gRPC.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        prost::Message::encode_to_vec(&self.payload(Envelope::default()))
    }

    /// The reverse of [`Self::encode`]; `None` for bytes that are no message.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        prost::Message::decode(bytes).ok().map(Self::of)
    }

    fn of(payload: Payload) -> Self {
        let kind = payload.metadata.map(|it| it.kind).unwrap_or_default();
        Self { kind, json: payload.body.map(|it| it.value).unwrap_or_default() }
    }

    fn payload(&self, envelope: Envelope) -> Payload {
        let metadata = Metadata { kind: self.kind.clone(), headers: envelope.headers, client_ip: envelope.client_ip };
        Payload { metadata: Some(metadata), body: Some(Any { value: self.json.clone() }) }
    }

    /// The answer that acknowledges a request of the server.
    fn acknowledgement(&self) -> Self {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Id {
            #[serde(default)]
            request_id: serde_json::Value,
        }
        let id = serde_json::from_slice::<Id>(&self.json).map(|it| it.request_id).unwrap_or_default();
        let answer = json!({ "resultCode": 200, "errorCode": 0, "success": true, "requestId": id });
        Self::new(&self.kind.replace("Request", "Response"), answer.to_string())
    }
}

/// A connection of a client. It ends when this value and its [`Stream`] are dropped.
#[derive(Debug, Clone)]
pub struct GrpcClient {
    channel: Channel,
    /// What [`Self::ask`] shows as its credentials.
    token: Option<Secret>,
}

/// A token, which `Debug` omits.
#[derive(Clone)]
struct Secret(String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Requests of the server to a client.
pub struct Stream {
    /// The request, until the server begins its answer. It does so with its first message.
    beginning: Option<Exchange<'static, Streaming<Payload>, Status>>,
    incoming: Option<Streaming<Payload>>,
    outgoing: mpsc::UnboundedSender<Payload>,
    /// Whether the client acknowledges what it receives.
    answers: bool,
}

impl GrpcClient {
    /// Opens a connection to the node with this HTTP address (`host:port`), without setting it up.
    pub fn open(address: &str) -> Exchange<'_, Self, Status> {
        Box::pin(async move { Self::dial(address, &Access::default(), None).await })
    }

    /// As [`Self::open`], with the TLS and the token of an access.
    pub fn open_by<'a>(address: &'a str, access: &'a Access) -> Exchange<'a, Self, Status> {
        Box::pin(async move {
            let token = access.token_text(address).await.map_err(|error| Status::unauthenticated(error.to_string()))?;
            Ok(Self { token: token.map(Secret), ..Self::dial(address, access, None).await? })
        })
    }

    /// As [`Self::connect`], with the TLS and the token of an access.
    pub fn connect_by<'a>(address: &'a str, access: &'a Access, answers: bool) -> Exchange<'a, (Self, Stream), Status> {
        Box::pin(async move { Self::open_by(address, access).await?.greet(answers).await })
    }

    /// `from` is the local address of a connection without TLS.
    async fn dial(address: &str, access: &Access, from: Option<IpAddr>) -> Result<Self, Status> {
        let tls = access.tls.as_ref();
        let unusable = || Status::new(Code::InvalidArgument, format!("{address} is not a valid node address"));
        let peer = access.grpc_address(address).ok_or_else(unusable)?;
        let scheme = if tls.is_some() { "https" } else { "http" };
        let endpoint = Endpoint::from_shared(format!("{scheme}://{peer}")).map_err(|_| unusable())?;
        let endpoint = endpoint.connect_timeout(ASK_LIMIT).tcp_nodelay(true).local_address(from);
        let connected = match tls {
            None => endpoint.connect().await,
            Some(tls) => endpoint.connect_with_connector(Encrypted { peer: peer.clone(), tls: tls.clone() }).await,
        };
        let unavailable = |error| Status::unavailable(format!("{peer}: {}", anyhow::Error::new(error).root_cause()));
        Ok(Self { channel: connected.map_err(unavailable)?, token: None })
    }

    /// Connects like an official client: the server knows the connection when this returns. `answers` says whether the
    /// client acknowledges what it receives.
    pub fn connect(address: &str, answers: bool) -> Exchange<'_, (Self, Stream), Status> {
        Box::pin(async move { Self::dial(address, &Access::default(), None).await?.greet(answers).await })
    }

    /// Like [`Self::connect`], for a client that acknowledges what it receives.
    pub(crate) async fn connect_client(
        address: &str,
        access: &Access,
        from: Option<IpAddr>,
    ) -> Result<(Self, Stream), ClientError> {
        let connected = async { Self::dial(address, access, from).await?.greet(true).await };
        let reason = |status: Status| format!("gRPC: {}", excerpt(status.message()));
        connected.await.map_err(|status| ClientError::Connect { address: address.to_owned(), reason: reason(status) })
    }

    async fn greet(self, answers: bool) -> Result<(Self, Stream), Status> {
        let server = self.ask(&Message::new("ServerCheckRequest", "{}")).await?;
        if server.is_refusal() {
            return Err(Status::unavailable("the server is still starting"));
        }
        let server: serde_json::Value = serde_json::from_slice(&server.json).unwrap_or_default();
        let confirms = server["supportAbilityNegotiation"] == true;
        let mut stream = self.set_up(ABOUT, answers);
        let ready = async {
            while let Some(told) = stream.next().await {
                if told.kind == "SetupAckRequest" {
                    return Ok(());
                }
            }
            Err(Status::unavailable("the server closed the connection"))
        };
        match tokio::time::timeout(if confirms { SET_UP_LIMIT } else { UNCONFIRMED_WAIT }, ready).await {
            Ok(ready) => ready?,
            Err(_) if confirms => return Err(Status::deadline_exceeded("the server did not set up the connection")),
            Err(_) => {}
        }
        Ok((self, stream))
    }

    /// Shows this token in later requests.
    pub fn show(&mut self, token: &str) {
        self.token = Some(Secret(token.to_owned()));
    }

    /// Sends a request and waits for the answer, at most for [`ASK_LIMIT`].
    pub fn ask<'a>(&'a self, question: &'a Message) -> Exchange<'a, Message, Status> {
        self.ask_with(question, Envelope::with_token(self.token.as_ref().map(|token| &*token.0)), ASK_LIMIT)
    }

    /// Sends a request in this envelope, and waits for the answer until the time limit.
    pub fn ask_with<'a>(
        &'a self,
        question: &'a Message,
        envelope: Envelope,
        limit: Duration,
    ) -> Exchange<'a, Message, Status> {
        Box::pin(self.ask_within(question, envelope, limit))
    }

    /// Sends a request to the node with this HTTP address, and gives the answer the form of an HTTP response.
    pub(crate) async fn send(
        &self,
        address: &str,
        question: &Message,
        token: Option<&str>,
        limit: Duration,
    ) -> Result<Reply, ClientError> {
        let status = match self.ask_within(question, Envelope::with_token(token), limit).await {
            Ok(answer) => {
                return Ok(Reply { status: answer.status().unwrap_or(500), body: answer.json, ..Reply::default() });
            }
            Err(status) => status,
        };
        let (address, target) = (address.to_owned(), question.kind.clone());
        Err(match status.code() {
            Code::DeadlineExceeded => ClientError::Timeout { address, target, waited: limit },
            _ => ClientError::Broken { address, target, reason: excerpt(status.message()) },
        })
    }

    async fn ask_within(&self, question: &Message, envelope: Envelope, limit: Duration) -> Result<Message, Status> {
        let answer = async {
            let mut grpc = Grpc::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
            grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let path = PathAndQuery::from_static(REQUEST_PATH);
            let codec = ProstCodec::<Payload, Payload>::default();
            grpc.unary(Request::new(question.payload(envelope)), path, codec).await
        };
        let late = |_| Status::new(Code::DeadlineExceeded, format!("no response to {}", question.kind));
        Ok(Message::of(tokio::time::timeout(limit, answer).await.map_err(late)??.into_inner()))
    }

    /// Prepares the stream, which begins with a `ConnectionSetupRequest` of this JSON. It is sent when the first message of
    /// the server is awaited. `answers` says whether the client acknowledges what it receives.
    #[must_use]
    pub fn set_up(&self, about: &str, answers: bool) -> Stream {
        self.set_up_with(about, Envelope::default(), answers)
    }

    /// As [`Self::set_up`], with an envelope for the `ConnectionSetupRequest`.
    #[must_use]
    pub fn set_up_with(&self, about: &str, envelope: Envelope, answers: bool) -> Stream {
        let (outgoing, queue) = mpsc::unbounded_channel();
        let _ = outgoing.send(Message::new("ConnectionSetupRequest", about.to_owned()).payload(envelope));
        let channel = self.channel.clone();
        let beginning: Exchange<'static, _, _> = Box::pin(async move {
            let queue = futures::stream::unfold(queue, |mut queue| async { Some((queue.recv().await?, queue)) });
            let mut grpc = Grpc::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
            grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let path = PathAndQuery::from_static(STREAM_PATH);
            let codec = ProstCodec::<Payload, Payload>::default();
            grpc.streaming(Request::new(queue), path, codec).await.map(tonic::Response::into_inner)
        });
        Stream { beginning: Some(beginning), incoming: None, outgoing, answers }
    }
}

/// Opens TLS connections for a channel.
struct Encrypted {
    peer: String,
    tls: Tls,
}

impl tower_service::Service<Uri> for Encrypted {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = Exchange<'static, Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let (peer, tls) = (self.peer.clone(), self.tls.clone());
        Box::pin(async move {
            let stream = TcpStream::connect(&peer).await?;
            stream.set_nodelay(true)?;
            tls.for_grpc(&peer, stream).await.map(TokioIo::new)
        })
    }
}

/// Sends a client's own responses to the requests of the server.
#[derive(Clone)]
pub struct Responder(mpsc::UnboundedSender<Payload>);

impl Responder {
    /// Queues a response. It is lost if the stream has ended.
    pub fn send(&self, response: &Message) {
        let _ = self.0.send(response.payload(Envelope::default()));
    }
}

impl Stream {
    /// Returns the sender for a client that chooses its responses itself.
    #[must_use]
    pub fn responder(&self) -> Responder {
        Responder(self.outgoing.clone())
    }

    /// Sends the `ConnectionSetupRequest` if that has not happened, and waits until the server begins its response.
    pub async fn begin(&mut self) {
        if let Some(beginning) = &mut self.beginning {
            let begun = beginning.await;
            self.beginning = None;
            self.incoming = begun.ok();
        }
    }

    /// Receives the next request of the server and acknowledges it. `None` at the end of the connection.
    pub async fn next(&mut self) -> Option<Message> {
        self.begin().await;
        let told = Message::of(self.incoming.as_mut()?.message().await.ok()??);
        if self.answers && told.kind != "SetupAckRequest" {
            let _ = self.outgoing.send(told.acknowledgement().payload(Envelope::default()));
        }
        Some(told)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acknowledgement_repeats_the_id() {
        let told = Message::new("NotifySubscriberRequest", r#"{"requestId":"6","serviceInfo":{}}"#);
        let answer = told.acknowledgement();
        assert_eq!(answer.kind, "NotifySubscriberResponse");
        let json: serde_json::Value = serde_json::from_slice(&answer.json).unwrap();
        assert_eq!((json["requestId"].as_str(), json["resultCode"].as_i64()), (Some("6"), Some(200)));
        assert!(!answer.is_refusal());
        assert_eq!(Message::decode(&answer.encode()), Some(answer));
        assert_eq!(address_of("127.0.0.1:8848").as_deref(), Some("127.0.0.1:9848"));
        assert!(Message::new("ErrorResponse", r#"{"resultCode":500,"errorCode":301}"#).is_refusal());
    }
}
