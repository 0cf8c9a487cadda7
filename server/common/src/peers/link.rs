//! Connections for calls between Tandem nodes, of which a busy node makes thousands a second.
//!
//! hyper runs each connection in a task of its own, so a call passes between two tasks several times. Here the calling task
//! writes the request and reads the answer itself. Links save a twentieth of the processor time of a cluster that takes
//! registrations at full speed.

use std::io;

use bytes::{Buf, Bytes};
use httparse::Status;
use parking_lot::Mutex;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::transport::{ANSWER_BYTES_MAX, Call, POOL_IDLE};

/// Maximum size of the head of an answer, and of a line between its chunks, bytes.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Maximum number of headers in an answer. Proxies add some to those of the node.
const HEADERS_MAX: usize = 64;

/// A connection to a Tandem node.
#[derive(Debug)]
pub(super) struct Link {
    address: String,
    stream: BufReader<TcpStream>,
    last_used: Instant,
}

/// The links that no call uses at the moment.
#[derive(Debug, Default)]
pub(super) struct IdleLinks(Mutex<Vec<Link>>);

impl IdleLinks {
    /// Takes an open link to this address. Links that were idle for too long are closed.
    pub(super) fn take(&self, address: &str) -> Option<Link> {
        let (mut links, now) = (self.0.lock(), Instant::now());
        links.retain(|link| now - link.last_used < POOL_IDLE && link.is_silent());
        let position = links.iter().rposition(|link| link.address == address)?;
        Some(links.remove(position))
    }
}

impl Link {
    pub(super) fn new(address: &str, stream: TcpStream) -> Self {
        Link { address: address.to_owned(), stream: BufReader::new(stream), last_used: Instant::now() }
    }

    /// Whether the peer has neither closed the connection nor sent anything unasked. This mostly needs no system call.
    fn is_silent(&self) -> bool {
        self.stream.buffer().is_empty()
            && self.stream.get_ref().try_read(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Sends a call to this path, and returns status and body of the answer. The link joins `idle` only after a complete
    /// answer, so the answer to a cancelled call never reaches the next one.
    pub(super) async fn exchange(mut self, call: &Call, path: &str, idle: &IdleLinks) -> io::Result<(u16, Bytes)> {
        let head = head(call, &self.address, path);
        let sent = self.stream.get_mut().write_all_buf(&mut Buf::chain(&head[..], &call.body[..])).await;
        // A peer that refuses a request may answer before it has read all of it.
        let answer = read_answer(&mut self.stream).await?;
        if sent.is_ok() && answer.keeps_alive {
            self.last_used = Instant::now();
            idle.0.lock().push(self);
        }
        Ok((answer.status, answer.body.into()))
    }
}

/// The request line and the headers of a call.
fn head(call: &Call, address: &str, path: &str) -> Vec<u8> {
    let mut head = Vec::with_capacity(512);
    let length = call.body.len().to_string();
    let start = [call.method.as_str(), " ", path, " HTTP/1.1\r\nHost: ", address, "\r\nContent-Length: ", &length];
    start.iter().for_each(|part| head.extend_from_slice(part.as_bytes()));
    for (name, value) in &call.headers {
        let line: [&[u8]; 4] = [b"\r\n", name.as_ref(), b": ", value.as_bytes()];
        line.iter().for_each(|part| head.extend_from_slice(part));
    }
    head.extend_from_slice(b"\r\n\r\n");
    head
}

/// An answer of a peer.
#[derive(Debug, PartialEq, Eq)]
pub struct Answer {
    status: u16,
    body: Vec<u8>,
    /// Whether the connection may carry another call.
    keeps_alive: bool,
}

/// Reads one answer. The body has a length, comes in chunks, or ends with the connection.
///
/// # Errors
/// If the answer is malformed, breaks off, or is larger than [`ANSWER_BYTES_MAX`].
pub async fn read_answer(stream: impl AsyncBufRead + Unpin) -> io::Result<Answer> {
    let stream = &mut stream.take(ANSWER_BYTES_MAX as u64);
    let head = read_lines(stream, b"\r\n\r\n").await?;
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head_parts = httparse::Response::new(&mut headers);
    let (Ok(Status::Complete(_)), Some(status)) = (head_parts.parse(&head), head_parts.code) else {
        return Err(malformed());
    };
    let header = |name: &str| Some(head_parts.headers.iter().find(|it| it.name.eq_ignore_ascii_case(name))?.value);
    let mut keeps_alive = !header("connection").is_some_and(|value| value.eq_ignore_ascii_case(b"close"));
    let mut body = Vec::new();
    if header("transfer-encoding").is_some() {
        read_chunks(stream, &mut body).await?;
    } else if let Some(length) = header("content-length") {
        let length = str::from_utf8(length).ok().and_then(|text| text.parse().ok()).ok_or_else(malformed)?;
        read_bytes(stream, length, &mut body).await?;
    } else {
        keeps_alive = false;
        stream.read_to_end(&mut body).await?;
        if stream.limit() == 0 {
            return Err(malformed());
        }
    }
    Ok(Answer { status, body, keeps_alive })
}

async fn read_chunks(stream: &mut (impl AsyncBufRead + Unpin), body: &mut Vec<u8>) -> io::Result<()> {
    loop {
        let Ok(Status::Complete((_, length))) = httparse::parse_chunk_size(&read_lines(stream, b"\r\n").await?) else {
            return Err(malformed());
        };
        read_bytes(stream, length, body).await?;
        if read_lines(stream, b"\r\n").await? != b"\r\n" {
            return Err(malformed());
        }
        if length == 0 {
            return Ok(());
        }
    }
}

/// Reads lines until they end with `end`.
async fn read_lines(stream: &mut (impl AsyncBufRead + Unpin), end: &[u8]) -> io::Result<Vec<u8>> {
    let (mut stream, mut lines) = (stream.take(HEAD_BYTES_MAX as u64), Vec::with_capacity(256));
    while !lines.ends_with(end) {
        if stream.read_until(b'\n', &mut lines).await? == 0 {
            return Err(malformed());
        }
    }
    Ok(lines)
}

/// Appends `length` bytes to `body`. Memory grows with the received bytes, because a declared length costs the peer nothing.
async fn read_bytes(stream: &mut (impl AsyncBufRead + Unpin), length: u64, body: &mut Vec<u8>) -> io::Result<()> {
    let read = stream.take(length).read_to_end(body).await?;
    if read as u64 == length { Ok(()) } else { Err(malformed()) }
}

fn malformed() -> io::Error {
    io::Error::other("the answer is incomplete, malformed or too large")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::{HeaderMap, Method};
    use tokio::net::TcpListener;

    use super::*;
    use crate::peers::transport::{PeerError, PeerHttp};

    const OK: &str = "HTTP/1.1 200 \r\nContent-Length: 2\r\n\r\n[]";
    const CHUNKED: &str = "HTTP/1.1 501 \r\nTransfer-Encoding: chunked\r\n\r\n1\r\n[\r\n1;x=y\r\n]\r\n0\r\n\r\n";

    #[tokio::test]
    async fn answers_are_read_in_every_framing_and_in_pieces_of_any_size() {
        for (sent, status, keeps_alive) in [
            (OK, 200, true),
            (CHUNKED, 501, true),
            ("HTTP/1.1 200 OK\r\nconnection: Close\r\ncontent-length: 2\r\n\r\n[]", 200, false),
            ("HTTP/1.0 502 Bad Gateway\r\n\r\n[]", 502, false),
        ] {
            for piece in 1..=sent.len() {
                let answer = read_answer(BufReader::with_capacity(piece, sent.as_bytes())).await.unwrap();
                assert_eq!(answer, Answer { status, body: b"[]".to_vec(), keeps_alive }, "{sent:?} by {piece}");
            }
        }
    }

    #[tokio::test]
    async fn incomplete_and_malformed_answers_are_errors() {
        let incomplete = [OK, CHUNKED].into_iter().flat_map(|whole| (0..whole.len()).map(|end| &whole[..end]));
        let long_head = format!("HTTP/1.1 200 \r\nA: {}\r\n\r\n", "a".repeat(HEAD_BYTES_MAX));
        let malformed = [
            "SSH-2.0\r\n\r\n",
            "HTTP/1.1 200 \r\nContent-Length: -1\r\n\r\n",
            "HTTP/1.1 200 \r\nContent-Length: 18446744073709551615\r\n\r\n[]",
            "HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\nx\r\n",
            "HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n1\r\n[]\r\n0\r\n\r\n",
            &long_head,
        ];
        for sent in incomplete.chain(malformed) {
            assert!(read_answer(sent.as_bytes()).await.is_err(), "{sent:?}");
        }
    }

    #[tokio::test]
    async fn an_endless_answer_is_an_error() {
        let endless = b"HTTP/1.1 200 \r\n\r\n".as_slice();
        assert!(
            read_answer(BufReader::new(tokio::io::AsyncReadExt::chain(endless, tokio::io::repeat(0)))).await.is_err()
        );
    }

    /// A peer that answers each request with the number of its connection. The body of a request says what it does then.
    async fn peer() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let serve = |number: u8, stream: TcpStream| async move {
            let mut stream = BufReader::new(stream);
            while read_lines(&mut stream, b"\r\n\r\n").await.is_ok() {
                let order = read_lines(&mut stream, b"\r\n").await.unwrap();
                let answer = format!("HTTP/1.1 200 \r\nContent-Length: 1\r\n\r\n{number}");
                if order == b"late\r\n" {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
                let times = if order == b"twice\r\n" { 2 } else { 1 };
                if stream.write_all(answer.repeat(times).as_bytes()).await.is_err() || order == b"close\r\n" {
                    return;
                }
            }
        };
        tokio::spawn(async move {
            for number in 1.. {
                tokio::spawn(serve(number, listener.accept().await.unwrap().0));
            }
        });
        address
    }

    async fn ask(http: &PeerHttp, address: &str, order: &str) -> Result<Bytes, PeerError> {
        let (url, body) = (format!("http://{address}/"), format!("{order}\r\n").into());
        Ok(http.ask_tandem(Call { method: Method::POST, url, headers: HeaderMap::new(), body }).await?.1)
    }

    #[tokio::test]
    async fn a_link_is_used_again_only_after_exactly_one_complete_answer() {
        for (order, next_connection) in [("keep", "1"), ("close", "2"), ("twice", "2"), ("late", "2")] {
            let (http, address) = (PeerHttp::new(Duration::from_secs(5)), peer().await);
            assert_eq!(ask(&http, &address, "keep").await.unwrap(), "1");
            let patience = Duration::from_millis(if order == "late" { 20 } else { 5000 });
            let answer = tokio::time::timeout(patience, ask(&http, &address, order)).await;
            assert_eq!(answer.is_err(), order == "late");
            tokio::time::sleep(Duration::from_millis(50)).await;
            assert_eq!(ask(&http, &address, "keep").await.unwrap(), next_connection, "{order}");
        }
    }

    #[tokio::test]
    async fn a_closed_port_refuses() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap().to_string();
        assert_eq!(ask(&PeerHttp::new(Duration::from_secs(5)), &address, "keep").await, Err(PeerError::Refused));
    }
}
