//! A client that speaks the protocol of Nacos 2.x message by message.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use http::uri::PathAndQuery;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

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

/// A message: its type and its JSON.
pub(crate) type Message = (String, Value);

/// How long a test waits for a message.
const PATIENCE: Duration = Duration::from_secs(10);

pub(crate) struct Client {
    channel: Channel,
    pub(crate) headers: HashMap<String, String>,
    to_stream: Option<mpsc::UnboundedSender<Payload>>,
    from_stream: mpsc::UnboundedReceiver<Message>,
    reading: Option<JoinHandle<()>>,
}

impl Drop for Client {
    fn drop(&mut self) {
        if let Some(reading) = self.reading.take() {
            reading.abort();
        }
    }
}

fn payload(kind: &str, json: &Value, headers: &HashMap<String, String>) -> Payload {
    let metadata = Metadata { kind: kind.to_owned(), headers: headers.clone(), client_ip: "10.9.8.7".to_owned() };
    Payload { metadata: Some(metadata), body: Some(Any { value: json.to_string().into() }) }
}

/// A message as it travels in a stream of HTTP/2.
pub(crate) fn framed(kind: &str, json: &Value) -> Bytes {
    tandem_grpc_wire::frame::framed(&payload(kind, json, &HashMap::new()))
}

fn message(payload: Payload) -> Message {
    let json = serde_json::from_slice(&payload.body.unwrap().value).unwrap();
    (payload.metadata.unwrap().kind, json)
}

impl Client {
    /// Opens a connection, without a word.
    pub(crate) async fn connect(port: u16) -> Client {
        Client::try_connect(port).await.unwrap()
    }

    pub(crate) async fn try_connect(port: u16) -> Result<Client, tonic::transport::Error> {
        Client::try_connect_to(([127, 0, 0, 1], port).into()).await
    }

    pub(crate) async fn try_connect_to(address: std::net::SocketAddr) -> Result<Client, tonic::transport::Error> {
        let channel = Endpoint::try_from(format!("http://{address}"))?.connect().await?;
        let (_, from_stream) = mpsc::unbounded_channel();
        Ok(Client { channel, headers: HashMap::new(), to_stream: None, from_stream, reading: None })
    }

    /// A connection that is set up as official clients do it.
    pub(crate) async fn start(port: u16) -> Client {
        Client::connect(port).await.started().await
    }

    pub(crate) async fn started(self) -> Client {
        let mut client = self;
        assert_eq!(client.ask("ServerCheckRequest", json!({})).await.0, "ServerCheckResponse");
        client
            .set_up(
                json!({"clientVersion": "Nacos-Java-Client:v2.3.2", "labels": {"AppName": "shop"}, "abilityTable": {}}),
                true,
            )
            .await;
        assert_eq!(client.told("SetupAckRequest").await["abilityTable"]["supportPersistentInstanceByGrpc"], true);
        client
    }

    /// Begins the stream. `answers`: whether the client acknowledges what it is told.
    pub(crate) async fn set_up(&mut self, about: Value, answers: bool) {
        let (to_stream, outgoing) = mpsc::unbounded_channel();
        to_stream.send(payload("ConnectionSetupRequest", &about, &self.headers)).unwrap();
        let outgoing = futures::stream::unfold(outgoing, |mut outgoing| async {
            let next = outgoing.recv().await?;
            Some((next, outgoing))
        });
        let mut grpc = tonic::client::Grpc::new(self.channel.clone());
        grpc.ready().await.unwrap();
        let path = PathAndQuery::from_static("/BiRequestStream/requestBiStream");
        let request = tonic::Request::new(outgoing);
        let answered = grpc.streaming(request, path, ProstCodec::<Payload, Payload>::default()).await.unwrap();
        let (told, from_stream) = mpsc::unbounded_channel();
        self.from_stream = from_stream;
        let (mut incoming, back) = (answered.into_inner(), to_stream.clone());
        self.reading = Some(tokio::spawn(async move {
            while let Some(Ok(next)) = incoming.next().await {
                let (kind, json) = message(next);
                if answers && kind != "SetupAckRequest" {
                    let mut answer = json!({"resultCode": 200, "errorCode": 0, "requestId": json["requestId"]});
                    if let Some(keys) = json.get("metricsKeys") {
                        answer["metrics"] = json!({"asked": keys});
                    }
                    let _ = back.send(payload(&kind.replace("Request", "Response"), &answer, &HashMap::new()));
                }
                let _ = told.send((kind, json));
            }
        }));
        self.to_stream = Some(to_stream);
    }

    /// Sends a request and returns the answer; an error if the connection is closed.
    pub(crate) async fn try_ask(&self, kind: &str, json: Value) -> Result<Message, tonic::Status> {
        let mut grpc = tonic::client::Grpc::new(self.channel.clone()).max_decoding_message_size(64 << 20);
        grpc.ready().await.map_err(|error| tonic::Status::unavailable(error.to_string()))?;
        let request = tonic::Request::new(payload(kind, &json, &self.headers));
        let path = PathAndQuery::from_static("/Request/request");
        let answered = grpc.unary(request, path, ProstCodec::<Payload, Payload>::default()).await?;
        Ok(message(answered.into_inner()))
    }

    pub(crate) async fn ask(&self, kind: &str, json: Value) -> Message {
        self.try_ask(kind, json).await.unwrap()
    }

    /// Sends a request that has to succeed.
    pub(crate) async fn done(&self, kind: &str, json: Value) -> Value {
        let (_, answer) = self.ask(kind, json).await;
        assert_eq!(answer["resultCode"], 200, "{answer}");
        answer
    }

    /// The next message of this type that the server sends.
    pub(crate) async fn told(&mut self, kind: &str) -> Value {
        let next = async {
            loop {
                match self.from_stream.recv().await {
                    Some((found, json)) if found == kind => return json,
                    Some(_) => {}
                    None => panic!("the stream ended before a {kind}"),
                }
            }
        };
        tokio::time::timeout(PATIENCE, next).await.unwrap_or_else(|_| panic!("no {kind} in time"))
    }

    /// Acknowledges a pushed list, for a client that does not by itself.
    pub(crate) fn acknowledge(&self, push: &Value) {
        let answer = json!({"resultCode": 200, "errorCode": 0, "requestId": push["requestId"]});
        self.to_stream.as_ref().unwrap().send(payload("NotifySubscriberResponse", &answer, &HashMap::new())).unwrap();
    }

    /// Replies to a push as a client whose handler has failed.
    pub(crate) fn fail_at(&self, push: &Value) {
        let answer = json!({"resultCode": 500, "errorCode": 500, "requestId": push["requestId"]});
        self.to_stream.as_ref().unwrap().send(payload("ErrorResponse", &answer, &HashMap::new())).unwrap();
    }

    /// Whether the server has sent a message of this type since the last look.
    pub(crate) fn was_told(&mut self, kind: &str) -> bool {
        std::iter::from_fn(|| self.from_stream.try_recv().ok()).any(|(found, _)| found == kind)
    }

    /// Ends the stream, but not the connection.
    pub(crate) fn lose_stream(&mut self) {
        self.to_stream = None;
        self.reading.take().unwrap().abort();
    }

    /// Completes when the server has closed the connection.
    pub(crate) async fn dropped(&mut self) {
        let ended = async { while self.from_stream.recv().await.is_some() {} };
        tokio::time::timeout(PATIENCE, ended).await.unwrap();
    }

    /// Ports of the instances in the next pushed list that passes.
    pub(crate) async fn told_ports(&mut self, wanted: &[i64]) {
        loop {
            let told = self.told("NotifySubscriberRequest").await;
            if ports(&told["serviceInfo"]) == wanted {
                return;
            }
        }
    }
}

/// Ports of the instances in a list, sorted.
pub(crate) fn ports(service_info: &Value) -> Vec<i64> {
    let hosts = service_info["hosts"].as_array().unwrap();
    let mut ports: Vec<i64> = hosts.iter().map(|host| host["port"].as_i64().unwrap()).collect();
    ports.sort_unstable();
    ports
}
