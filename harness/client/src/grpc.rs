//! A client of Nacos 2.x and 3.x, message by message (`compat/spec/grpc.md`).
//!
//! Both gRPC methods of a client use one connection, and the server identifies the client by it.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use http::uri::PathAndQuery;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::mpsc;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::{Exchange, Instance};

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
        let metadata: serde_json::Value = serde_json::from_str(&instance.metadata).unwrap_or_else(|_| json!({}));
        let described = json!({
            "ip": instance.ip, "port": instance.port, "weight": 1.0, "healthy": true, "enabled": true,
            "ephemeral": true, "clusterName": "DEFAULT", "metadata": metadata,
        });
        let request = json!({
            "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": instance.service,
            "type": "registerInstance", "instance": described,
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
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Code {
            #[serde(default)]
            result_code: i64,
        }
        serde_json::from_slice::<Code>(&self.json).is_ok_and(|it| it.result_code != 200)
    }

    /// The message as Protocol Buffers, without the prefix of gRPC.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        prost::Message::encode_to_vec(&self.payload())
    }

    fn of(payload: Payload) -> Self {
        let kind = payload.metadata.map(|it| it.kind).unwrap_or_default();
        Self { kind, json: payload.body.map(|it| it.value).unwrap_or_default() }
    }

    fn payload(&self) -> Payload {
        let metadata = Metadata { kind: self.kind.clone(), ..Metadata::default() };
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
        Box::pin(async move {
            let unusable = || Status::new(Code::InvalidArgument, format!("{address} is no address of a node"));
            let peer = address_of(address).ok_or_else(unusable)?;
            let endpoint = Endpoint::from_shared(format!("http://{peer}")).map_err(|_| unusable())?;
            let connecting = endpoint.connect_timeout(ASK_LIMIT).tcp_nodelay(true).connect().await;
            let channel = connecting.map_err(|error| Status::unavailable(format!("{peer}: {error}")))?;
            Ok(Self { channel })
        })
    }

    /// Connects like an official client: the server knows the connection when this returns. `answers` says whether the
    /// client acknowledges what it receives.
    pub fn connect(address: &str, answers: bool) -> Exchange<'_, (Self, Stream), Status> {
        Box::pin(async move {
            let client = Self::open(address).await?;
            client.ask(&Message::new("ServerCheckRequest", "{}")).await?;
            let mut stream = client.set_up(ABOUT, answers);
            let ready = async {
                while let Some(told) = stream.next().await {
                    if told.kind == "SetupAckRequest" {
                        return Ok(());
                    }
                }
                Err(Status::unavailable("the server closed the connection"))
            };
            let late = |_| Status::new(Code::DeadlineExceeded, "the server did not set up the connection");
            tokio::time::timeout(SET_UP_LIMIT, ready).await.map_err(late)??;
            Ok((client, stream))
        })
    }

    /// Sends a request and waits for the answer, at most for [`ASK_LIMIT`].
    pub fn ask<'a>(&'a self, question: &'a Message) -> Exchange<'a, Message, Status> {
        Box::pin(async move {
            let answer = async {
                let mut grpc = Grpc::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
                grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
                let path = PathAndQuery::from_static(REQUEST_PATH);
                let codec = ProstCodec::<Payload, Payload>::default();
                grpc.unary(Request::new(question.payload()), path, codec).await
            };
            let late = |_| Status::new(Code::DeadlineExceeded, format!("no answer to {}", question.kind));
            let answer = tokio::time::timeout(ASK_LIMIT, answer).await.map_err(late)??;
            Ok(Message::of(answer.into_inner()))
        })
    }

    /// Prepares the stream, which begins with a `ConnectionSetupRequest` of this JSON. It is sent when the first message of
    /// the server is awaited. `answers` says whether the client acknowledges what it receives.
    #[must_use]
    pub fn set_up(&self, about: &str, answers: bool) -> Stream {
        let (outgoing, queue) = mpsc::unbounded_channel();
        let _ = outgoing.send(Message::new("ConnectionSetupRequest", about.to_owned()).payload());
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

impl Stream {
    /// Receives the next request of the server and acknowledges it. `None` at the end of the connection.
    pub async fn next(&mut self) -> Option<Message> {
        if let Some(beginning) = &mut self.beginning {
            let begun = beginning.await;
            self.beginning = None;
            self.incoming = begun.ok();
        }
        let told = Message::of(self.incoming.as_mut()?.message().await.ok()??);
        if self.answers && told.kind != "SetupAckRequest" {
            let _ = self.outgoing.send(told.acknowledgement().payload());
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
        assert_eq!(address_of("127.0.0.1:8848").as_deref(), Some("127.0.0.1:9848"));
        assert!(Message::new("ErrorResponse", r#"{"resultCode":500,"errorCode":301}"#).is_refusal());
    }
}
