//! A raw HTTP/1.1 client: sends the given bytes and returns the unchanged answer.
//!
//! Ordinary clients correct their requests (`[`, `{`, `|`, `#`, broken percent sequences) and reject some answers of
//! real Nacos (`HTTP/1.1 40301`, status lines without a reason phrase; `compat/spec/naming-api.md` §1.3). Conformance
//! needs both. [`exchange`] opens a new connection for every request, so that a case cannot influence the next one. A
//! [`Link`] gives full control over a connection. [`Parser`] reads the messages, also for the recorder.

use std::io;
use std::time::Duration;

use crate::tls::Tls;
use crate::{Access, Exchange};

mod link;
mod parse;

pub use link::Link;
pub use parse::{Message, Parser, Side};

/// A request. Nothing is escaped, added or checked, except for `Host` as the first header and the length of the body.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Request {
    /// HTTP method; any token is allowed.
    pub method: String,
    /// Request target, byte for byte.
    pub target: Vec<u8>,
    /// Header lines in order. `Host` and `Content-Length` are added unless they are in the list.
    pub headers: Vec<(String, String)>,
    /// Body. `None` sends `Content-Length: 0` for POST, PUT and PATCH, and no length for other methods.
    pub body: Option<Vec<u8>>,
}

/// How the end of a body is marked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    /// `Content-Length`.
    Length,
    /// `Transfer-Encoding: chunked`.
    Chunked,
    /// Neither: the body ends with the connection, or the answer cannot have a body.
    None,
}

/// An unchanged answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// HTTP version, e.g. `HTTP/1.1`.
    pub version: String,
    /// Status code. Real Nacos also sends numbers that are not HTTP status codes.
    pub status: u32,
    /// The reason phrase; `None` when the status line ends after the code.
    pub reason: Option<String>,
    /// Header lines in order, with their original names. Bytes above 127 are read as Latin-1.
    pub headers: Vec<(String, String)>,
    /// Framing of the body.
    pub framing: Framing,
    /// The body without its framing.
    pub body: Vec<u8>,
}

impl Response {
    /// Whether another answer to the same request follows, as after `100 Continue`. None follows 101, with which Nacos 2.x
    /// rejects invalid JSON.
    pub fn is_interim(&self) -> bool {
        (100..200).contains(&self.status) && self.status != 101
    }

    /// Values of all lines of a header, in order.
    pub fn header_values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        values(&self.headers, name)
    }
}

fn values<'a>(headers: &'a [(String, String)], name: &'a str) -> impl Iterator<Item = &'a str> {
    headers.iter().filter(move |(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
}

/// Limits of an exchange.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Time for connecting, sending and receiving together.
    pub time: Duration,
    /// Maximum size of the header section in bytes.
    pub head: usize,
    /// Maximum size of the body in bytes.
    pub body: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { time: Duration::from_secs(10), head: 64 * 1024, body: 4 * 1024 * 1024 }
    }
}

/// The reason of a missing answer.
#[derive(Debug, thiserror::Error)]
pub enum WireError {
    /// The connection failed.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// `host:port`.
        address: String,
        /// Error of the system.
        source: io::Error,
    },
    /// The time limit of [`Limits`] has passed.
    #[error("no complete response from {address} within {} ms", .after.as_millis())]
    Timeout {
        /// `host:port`.
        address: String,
        /// The time limit.
        after: Duration,
    },
    /// The connection broke before the answer was complete.
    #[error("connection to {address} broke: {source}")]
    Broken {
        /// `host:port`.
        address: String,
        /// Error of the system.
        source: io::Error,
    },
    /// The answer is not HTTP/1.x, or exceeds a limit.
    #[error("cannot parse the response of {address}: {what}")]
    Protocol {
        /// `host:port`.
        address: String,
        /// Description of the problem.
        what: String,
    },
}

/// Sends a request over a new connection and reads the whole answer.
///
/// # Errors
/// See [`WireError`]. An answer with an error status is not an error.
pub fn exchange<'a>(address: &'a str, request: &'a Request, limits: &'a Limits) -> Exchange<'a, Response, WireError> {
    Box::pin(exchange_once(address, None, request, limits))
}

/// As [`exchange`], with the TLS and the rate limit of an access, and with its token unless the request has credentials in its headers.
///
/// # Errors
/// As there, and when the login fails.
pub fn exchange_by<'a>(
    address: &'a str,
    access: &'a Access,
    mut request: Request,
    limits: &'a Limits,
) -> Exchange<'a, Response, WireError> {
    Box::pin(async move {
        access.await_turn().await;
        if values(&request.headers, AUTHORIZATION).next().is_none() {
            request.headers.extend(bearer(address, access).await?.map(|value| (AUTHORIZATION.to_owned(), value)));
        }
        exchange_once(address, access.tls.as_ref(), &request, limits).await
    })
}

/// The header for a token.
pub const AUTHORIZATION: &str = "Authorization";

/// The value of that header; `None` for an access without credentials.
///
/// # Errors
/// When the login fails.
pub async fn bearer(address: &str, access: &Access) -> Result<Option<String>, WireError> {
    let failed = |error| WireError::Connect { address: address.to_owned(), source: io::Error::other(error) };
    Ok(access.token_text(address).await.map_err(failed)?.map(|token| format!("Bearer {token}")))
}

async fn exchange_once(
    address: &str,
    tls: Option<&Tls>,
    request: &Request,
    limits: &Limits,
) -> Result<Response, WireError> {
    let mut link = Link::open_with(address, tls, *limits).await?;
    link.queue(&encode(address, request));
    loop {
        let answer = link.answer(&request.method).await?;
        if !answer.is_interim() {
            return Ok(answer);
        }
    }
}

fn encode(address: &str, request: &Request) -> Vec<u8> {
    let named = |name: &str| values(&request.headers, name).next().is_some();
    let mut out = Vec::with_capacity(256 + request.target.len() + request.body.as_ref().map_or(0, Vec::len));
    out.extend_from_slice(request.method.as_bytes());
    out.push(b' ');
    out.extend_from_slice(&request.target);
    out.extend_from_slice(b" HTTP/1.1\r\n");
    if !named("host") {
        out.extend_from_slice(format!("Host: {address}\r\n").as_bytes());
    }
    for (name, value) in &request.headers {
        out.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
    }
    let empty = matches!(request.method.as_str(), "POST" | "PUT" | "PATCH").then_some(0);
    if let Some(length) = request.body.as_ref().map(Vec::len).or(empty)
        && !named("content-length")
    {
        out.extend_from_slice(format!("Content-Length: {length}\r\n").as_bytes());
    }
    out.extend_from_slice(b"\r\n");
    out.extend_from_slice(request.body.as_deref().unwrap_or_default());
    out
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Serves a single connection: sends fixed bytes, closes it, and returns the received bytes.
    async fn served(request: Request, answer: &'static [u8], limits: Limits) -> (Result<Response, WireError>, Vec<u8>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let address = listener.local_addr().expect("address").to_string();
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("accept");
            let mut got = Vec::new();
            let mut piece = [0; 1024];
            while !got.windows(4).any(|w| w == b"\r\n\r\n") {
                let count = stream.read(&mut piece).await.expect("read");
                got.extend_from_slice(&piece[..count]);
            }
            stream.write_all(answer).await.expect("write");
            got
        });
        let result = exchange(&address, &request, &limits).await;
        (result, server.await.expect("server"))
    }

    fn get(target: &str) -> Request {
        Request { method: "GET".to_owned(), target: target.as_bytes().to_vec(), ..Request::default() }
    }

    #[tokio::test]
    async fn target_and_headers_go_out_raw() {
        let mut request = get("/a b?x=[1]&y={\"a\"|#%2");
        request.headers.push(("User-Agent".to_owned(), "Nacos-Java-Client:v1.4.1".to_owned()));
        let (answer, got) = served(request, b"HTTP/1.1 200 \r\nContent-Length: 2\r\n\r\nok", Limits::default()).await;
        assert!(got.starts_with(b"GET /a b?x=[1]&y={\"a\"|#%2 HTTP/1.1\r\nHost: 127.0.0.1:"));
        assert!(String::from_utf8_lossy(&got).ends_with("\r\nUser-Agent: Nacos-Java-Client:v1.4.1\r\n\r\n"));
        let answer = answer.expect("answer");
        assert_eq!((answer.status, answer.reason, answer.framing), (200, None, Framing::Length));
        assert_eq!(answer.body, b"ok");
    }

    #[tokio::test]
    async fn illegal_status_and_reason_phrase_are_shown() {
        let (answer, _) = served(get("/"), b"HTTP/1.1 40301\r\nContent-Length: 0\r\n\r\n", Limits::default()).await;
        let answer = answer.expect("answer");
        assert_eq!((answer.status, answer.reason), (40301, None));
        let (answer, _) = served(get("/"), b"HTTP/1.0 404 Not Found\r\n\r\nrest", Limits::default()).await;
        let answer = answer.expect("answer");
        assert_eq!((answer.status, answer.reason.as_deref()), (404, Some("Not Found")));
        assert_eq!((answer.framing, answer.body.as_slice()), (Framing::None, b"rest".as_slice()));
    }

    #[tokio::test]
    async fn chunks_are_joined_and_head_has_no_body() {
        let bytes = b"HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\nVary: a\r\nvary: b\r\n\r\n3;x=y\r\nabc\r\n2\r\nde\r\n0\r\n\r\n";
        let (answer, _) = served(get("/"), bytes, Limits::default()).await;
        let answer = answer.expect("answer");
        assert_eq!(answer.body, b"abcde");
        assert_eq!(answer.header_values("Vary").collect::<Vec<_>>(), ["a", "b"]);
        let head = Request { method: "HEAD".to_owned(), ..get("/") };
        let (answer, _) = served(head, b"HTTP/1.1 501 \r\nTransfer-Encoding: chunked\r\n\r\n", Limits::default()).await;
        assert_eq!(answer.expect("answer").framing, Framing::Chunked);
    }

    #[tokio::test]
    async fn bodies_get_their_length() {
        let request = Request { method: "PUT".to_owned(), body: Some(b"a=b".to_vec()), ..get("/") };
        let (_, got) = served(request, b"HTTP/1.1 200\r\nContent-Length: 0\r\n\r\n", Limits::default()).await;
        assert!(String::from_utf8_lossy(&got).contains("\r\nContent-Length: 3\r\n\r\n"));
        let request = Request { method: "POST".to_owned(), ..get("/") };
        let (_, got) = served(request, b"HTTP/1.1 200\r\nContent-Length: 0\r\n\r\n", Limits::default()).await;
        assert!(String::from_utf8_lossy(&got).ends_with("\r\nContent-Length: 0\r\n\r\n"));
    }

    #[tokio::test]
    async fn failures_are_told_apart() {
        let (broken, _) = served(get("/"), b"HTTP/1.1 200\r\nContent-Length: 9\r\n\r\nabc", Limits::default()).await;
        assert!(matches!(broken, Err(WireError::Broken { .. })));
        let (protocol, _) = served(get("/"), b"NOPE\r\n\r\n", Limits::default()).await;
        assert!(matches!(protocol, Err(WireError::Protocol { .. })));
        let small = Limits { body: 2, ..Limits::default() };
        let (protocol, _) = served(get("/"), b"HTTP/1.1 200\r\nContent-Length: 3\r\n\r\nabc", small).await;
        assert!(matches!(protocol, Err(WireError::Protocol { .. })));
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let address = silent.local_addr().expect("address").to_string();
        let short = Limits { time: Duration::from_millis(50), ..Limits::default() };
        let late = exchange(&address, &get("/"), &short).await;
        assert!(matches!(late, Err(WireError::Timeout { .. })));
        drop(silent);
        let refused = exchange(&address, &get("/"), &short).await;
        assert!(matches!(refused, Err(WireError::Connect { .. })));
    }
}
