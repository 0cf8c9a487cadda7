//! The relay's side of HTTP/1.1. It is made for the harness' own clients, which send no `HEAD` and no chunks.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tandem_client::Protocol;
use tandem_client::wire::{Framing, Limits, Link, Response};
use tandem_targets::recorder::{Message, Requests};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::{Relay, Upstream, replaced};

/// Maximum number of bytes per read.
const PIECE: usize = 16 * 1024;

/// Connections to the node that were idle for longer are replaced, because the node may be closing them.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// An HTTP connection to the node, which is replaced when the node closes it.
pub(super) struct Http {
    node: String,
    link: Link,
    /// Until when the connection takes another request.
    usable: Instant,
}

impl Upstream for Http {
    const PROTOCOL: Protocol = Protocol::V1;
    type Request = Message;
    type Response = Response;

    async fn pass(relay: Arc<Relay<Self>>, mut client: TcpStream) -> Result<()> {
        let mut node = Self::open(&relay.node).await?;
        let (mut requests, mut piece) = (Requests::default(), vec![0; PIECE]);
        while let count @ 1.. = client.read(&mut piece).await? {
            for request in requests.push(piece.get(..count).unwrap_or_default()) {
                let answer = relay.answer(&mut node, request).await?;
                client.write_all(&encode(&answer)).await?;
                if is_last(&answer) {
                    return Ok(client.shutdown().await?);
                }
            }
        }
        Ok(())
    }

    async fn open(node: &str) -> Result<Self> {
        let link = Link::open(node, Limits::default()).await?;
        Ok(Self { node: node.to_owned(), link, usable: Instant::now() + IDLE_MAX })
    }

    async fn execute(&mut self, request: &Message) -> Result<Response> {
        if Instant::now() >= self.usable {
            *self = Self::open(&self.node).await?;
        }
        self.link.renew();
        self.link.queue(&request.raw_head);
        self.link.queue(&request.body);
        let answer = self.link.answer(request.method()).await?;
        self.usable = Instant::now() + if is_last(&answer) { Duration::ZERO } else { IDLE_MAX };
        Ok(answer)
    }

    fn text(request: &Message) -> String {
        request.start.clone()
    }

    fn made_up(status: u32, body: &str) -> Response {
        Response {
            version: "HTTP/1.1".to_owned(),
            status,
            reason: None,
            headers: vec![("Content-Length".to_owned(), body.len().to_string())],
            framing: Framing::Length,
            body: body.as_bytes().to_vec(),
        }
    }

    fn replace_in_request(request: &mut Message, from: &str, to: &str) {
        request.raw_head = replaced(&request.raw_head, from, to);
    }

    fn replace_in_response(response: &mut Response, from: &str, to: &str) {
        response.body = replaced(&response.body, from, to);
        for (name, value) in &mut response.headers {
            let is_length = name.eq_ignore_ascii_case("content-length");
            *value = if is_length { response.body.len().to_string() } else { value.replace(from, to) };
        }
    }
}

fn is_last(answer: &Response) -> bool {
    answer.framing == Framing::None || answer.header_values("connection").any(|it| it.eq_ignore_ascii_case("close"))
}

fn encode(answer: &Response) -> Vec<u8> {
    let reason = answer.reason.as_deref().unwrap_or_default();
    let mut text = format!("{} {} {reason}\r\n", answer.version, answer.status);
    answer.headers.iter().for_each(|(name, value)| text.push_str(&format!("{name}: {value}\r\n")));
    text.push_str("\r\n");
    if answer.framing != Framing::Chunked {
        return [text.as_bytes(), &answer.body].concat();
    }
    if !answer.body.is_empty() {
        text.push_str(&format!("{:x}\r\n", answer.body.len()));
    }
    let end = if answer.body.is_empty() { "0\r\n\r\n" } else { "\r\n0\r\n\r\n" };
    [text.as_bytes(), &answer.body, end.as_bytes()].concat()
}
