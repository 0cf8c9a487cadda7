//! The gRPC client of `tandem-client`, with JSON messages and assertions for tests.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tandem_client::grpc::{self as wire, Envelope, GrpcClient, PORT_OFFSET, Responder};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// A message: its type and its JSON.
pub(crate) type Message = (String, Value);

/// How long a test waits for a message.
const PATIENCE: Duration = Duration::from_secs(10);

pub(crate) struct Client {
    connection: GrpcClient,
    pub(crate) headers: HashMap<String, String>,
    responder: Option<Responder>,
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

fn to_wire(kind: &str, json: &Value) -> wire::Message {
    wire::Message::new(kind, json.to_string())
}

fn from_wire(message: wire::Message) -> Message {
    (message.kind, serde_json::from_slice(&message.json).unwrap())
}

/// Returns a message as it travels in a stream of HTTP/2: uncompressed, and after its length.
pub(crate) fn framed(kind: &str, json: &Value) -> Bytes {
    let encoded = to_wire(kind, json).encode();
    let length = u32::try_from(encoded.len()).unwrap();
    [&[0][..], &length.to_be_bytes(), &encoded].concat().into()
}

impl Client {
    /// Opens a connection, without a word.
    pub(crate) async fn connect(port: u16) -> Client {
        Client::try_connect(port).await.unwrap()
    }

    pub(crate) async fn try_connect(port: u16) -> Result<Client, tonic::Status> {
        Client::try_connect_to(([127, 0, 0, 1], port).into()).await
    }

    pub(crate) async fn try_connect_to(address: SocketAddr) -> Result<Client, tonic::Status> {
        let http_address = SocketAddr::new(address.ip(), address.port() - PORT_OFFSET);
        let connection = GrpcClient::open(&http_address.to_string()).await?;
        let (_, from_stream) = mpsc::unbounded_channel();
        Ok(Client { connection, headers: HashMap::new(), responder: None, from_stream, reading: None })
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
        let mut stream = self.connection.set_up_with(&about.to_string(), self.envelope(), false);
        stream.begin().await;
        let (told, from_stream) = mpsc::unbounded_channel();
        self.from_stream = from_stream;
        self.responder = Some(stream.responder());
        self.reading = Some(tokio::spawn(async move {
            while let Some(next) = stream.next().await {
                let (kind, json) = from_wire(next);
                if answers && kind != "SetupAckRequest" {
                    let mut answer = json!({"resultCode": 200, "errorCode": 0, "requestId": json["requestId"]});
                    if let Some(keys) = json.get("metricsKeys") {
                        answer["metrics"] = json!({"asked": keys});
                    }
                    stream.responder().send(&to_wire(&kind.replace("Request", "Response"), &answer));
                }
                let _ = told.send((kind, json));
            }
        }));
    }

    fn envelope(&self) -> Envelope {
        Envelope { headers: self.headers.clone(), client_ip: "10.9.8.7".to_owned() }
    }

    /// Sends a request and returns the answer; an error if the connection is closed.
    pub(crate) async fn try_ask(&self, kind: &str, json: Value) -> Result<Message, tonic::Status> {
        let limit = tandem_test_support::wait::PATIENCE;
        self.connection.ask_with(&to_wire(kind, &json), self.envelope(), limit).await.map(from_wire)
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
        self.responder.as_ref().unwrap().send(&to_wire("NotifySubscriberResponse", &answer));
    }

    /// Replies to a push as a client whose handler has failed.
    pub(crate) fn fail_at(&self, push: &Value) {
        let answer = json!({"resultCode": 500, "errorCode": 500, "requestId": push["requestId"]});
        self.responder.as_ref().unwrap().send(&to_wire("ErrorResponse", &answer));
    }

    /// Whether the server has sent a message of this type since the last look.
    pub(crate) fn was_told(&mut self, kind: &str) -> bool {
        std::iter::from_fn(|| self.from_stream.try_recv().ok()).any(|(found, _)| found == kind)
    }

    /// Ends the stream, but not the connection.
    pub(crate) fn lose_stream(&mut self) {
        self.responder = None;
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
