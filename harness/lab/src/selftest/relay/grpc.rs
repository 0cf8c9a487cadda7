//! The relay's side of gRPC (`compat/spec/grpc.md`).
//!
//! The node identifies a client by its connection, so every client gets a connection of its own to the node. The relay
//! sets that connection up and acknowledges the node's pushes itself.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, HeaderValue};
use serde_json::json;
use tandem_client::Protocol;
use tandem_client::grpc::{GrpcClient, Message, STREAM_PATH, Stream};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Flaw, Relay, Upstream, replaced};

/// The text by which bugs recognise the end of a client's connection.
pub(in crate::selftest) const CLOSED: &str = "connection closed";

/// Bytes before each message: a flag for compression, and the length.
const PREFIX: usize = 5;

/// A gRPC connection to the node.
pub(super) struct Grpc {
    client: GrpcClient,
    /// Keeps the connection set up, unless another value does.
    _pushes: Option<Stream>,
}

impl Upstream for Grpc {
    const PROTOCOL: Protocol = Protocol::Grpc;
    type Request = Message;
    type Response = Message;

    async fn pass(relay: Arc<Relay<Self>>, client: TcpStream) -> Result<()> {
        let (node, mut pushes) = GrpcClient::connect(&relay.node, true).await?;
        let passed = pass_messages(&relay, client, &node, &mut pushes).await;
        if let Some(Flaw::Linger(time)) = relay.flaw(CLOSED) {
            let _ = timeout(Duration::from_millis(time), async { while pushes.next().await.is_some() {} }).await;
        }
        passed
    }

    async fn open(node: &str) -> Result<Self> {
        let (client, pushes) = GrpcClient::connect(node, true).await?;
        Ok(Self { client, _pushes: Some(pushes) })
    }

    async fn execute(&mut self, request: &Message) -> Result<Message> {
        Ok(self.client.ask(request).await?)
    }

    fn text(request: &Message) -> String {
        format!("{} {}", request.kind, String::from_utf8_lossy(&request.json))
    }

    /// The harness' clients read only the codes, whatever the type of a response.
    fn made_up(status: u32, _: &str) -> Message {
        let (kind, error) = if status == 200 { ("Response", 0) } else { ("ErrorResponse", status) };
        Message::new(kind, json!({ "resultCode": status, "errorCode": error }).to_string())
    }

    fn replace_in_request(request: &mut Message, from: &str, to: &str) {
        request.json = replaced(&request.json, from, to).into();
    }

    fn replace_in_response(response: &mut Message, from: &str, to: &str) {
        Self::replace_in_request(response, from, to);
    }
}

/// Passes requests and pushes until the client or the node closes its connection.
async fn pass_messages(
    relay: &Arc<Relay<Grpc>>,
    client: TcpStream,
    node: &GrpcClient,
    pushes: &mut Stream,
) -> Result<()> {
    let mut client = h2::server::handshake(client).await?;
    let (mut tasks, mut to_client) = (JoinSet::new(), None);
    loop {
        tokio::select! {
            accepted = client.accept() => {
                let Some((request, mut respond)) = accepted.transpose()? else { return Ok(()) };
                let head = http::Response::builder().header("content-type", "application/grpc").body(())?;
                let mut response = respond.send_response(head, false)?;
                if request.uri().path() == STREAM_PATH {
                    send(&mut response, &Message::new("SetupAckRequest", "{}"))?;
                    to_client = Some(response);
                    tasks.spawn(async { receive(request.into_body(), |_| {}).await });
                } else {
                    let node = Grpc { client: node.clone(), _pushes: None };
                    tasks.spawn(answer(relay.clone(), node, request.into_body(), response));
                }
            }
            push = pushes.next() => {
                let Some(mut push) = push else { return Ok(()) };
                if let Some(Flaw::Misreport(meant, said)) = relay.flaw(&Grpc::text(&push)) {
                    Grpc::replace_in_response(&mut push, meant, said);
                }
                if let Some(stream) = &mut to_client {
                    send(stream, &push)?;
                }
            }
            // Remove finished requests from the set. A failed one has reset its stream, which tells the client.
            Some(_) = tasks.join_next() => {}
        }
    }
}

async fn answer(
    relay: Arc<Relay<Grpc>>,
    mut node: Grpc,
    request: RecvStream,
    mut response: SendStream<Bytes>,
) -> Result<()> {
    let mut bytes = Vec::new();
    receive(request, |piece| bytes.extend_from_slice(piece)).await?;
    let request = bytes.get(PREFIX..).and_then(Message::decode).context("the request is no message")?;
    send(&mut response, &relay.answer(&mut node, request).await?)?;
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    Ok(response.send_trailers(trailers)?)
}

/// Reads a body to its end.
async fn receive(mut body: RecvStream, mut take: impl FnMut(&[u8])) -> Result<()> {
    while let Some(piece) = body.data().await.transpose()? {
        take(&piece);
        body.flow_control().release_capacity(piece.len())?;
    }
    Ok(())
}

fn send(stream: &mut SendStream<Bytes>, message: &Message) -> Result<()> {
    let bytes = message.encode();
    let framed = [&[0][..], &u32::try_from(bytes.len())?.to_be_bytes(), &bytes].concat();
    Ok(stream.send_data(framed.into(), false)?)
}
