//! An HTTP/1.1 keep-alive connection to a node.
//!
//! A connection carries one request at a time and is opened on first use. It is discarded whenever its state is
//! uncertain (timeout, broken answer, `Connection: close`), so an answer is never assigned to another request.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd as _, OwnedFd};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use http::{HeaderValue, Request};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustix::net::sockopt::set_socket_linger;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream};

use super::call::{Body, Call};
use super::connection::Reply;
use super::error::ClientError;
use super::login::Token;
use super::tls::Tls;

/// User agent of the official Java client of this version. The agent decides which names a list answer contains and
/// whether a subscriber receives pushes (`compat/spec/naming-api.md` §7).
const AGENT: HeaderValue = HeaderValue::from_static("Nacos-Java-Client:v1.4.1");

/// Maximum size of a body in bytes. A larger body is an error. All lists of a node with 10,000 services of ten instances
/// have about 50 MB.
const BODY_BYTES_MAX: usize = 128 << 20;

const FORM: HeaderValue = HeaderValue::from_static("application/x-www-form-urlencoded;charset=UTF-8");

/// How long a long poll may wait at the server, ms, as in official clients.
const LONG_POLL: HeaderValue = HeaderValue::from_static("30000");

/// A keep-alive connection.
#[derive(Debug)]
pub(crate) struct Http {
    pub(crate) address: String,
    host: HeaderValue,
    tls: Option<Tls>,
    /// Local address; `None` for the system's choice.
    pub(crate) from: Option<IpAddr>,
    pub(crate) forwarded_for: Option<HeaderValue>,
    /// `None` before the first use, during a request, and after any failure.
    sender: Option<SendRequest<Full<Bytes>>>,
    /// The underlying socket, needed to abort a request.
    socket: Option<OwnedFd>,
}

impl Http {
    /// Prepares a connection to `host:port` without opening it.
    pub(crate) fn new(address: &str, tls: Option<Tls>) -> Result<Self, ClientError> {
        let host = HeaderValue::from_str(address)
            .map_err(|error| ClientError::Unsendable { what: address.to_owned(), reason: error.to_string() })?;
        Ok(Self { address: address.to_owned(), host, tls, from: None, forwarded_for: None, sender: None, socket: None })
    }

    pub(crate) async fn connect(&mut self) -> Result<(), ClientError> {
        let refused = |reason: String| ClientError::Connect { address: self.address.clone(), reason };
        let stream = match self.from {
            None => TcpStream::connect(&self.address).await,
            Some(from) => connect_from(from, &self.address).await,
        };
        let stream = stream.map_err(|error| refused(error.to_string()))?;
        stream.set_nodelay(true).map_err(|error| refused(error.to_string()))?;
        let socket = stream.as_fd().try_clone_to_owned().map_err(|error| refused(error.to_string()))?;
        let sender = match &self.tls {
            None => start(stream).await,
            Some(tls) => {
                // Boxed, so that plain requests need no room for the handshake.
                Box::pin(start(Box::pin(tls.for_http(&self.address, stream)).await?)).await
            }
        };
        (self.sender, self.socket) = (Some(sender.map_err(|error| refused(error.to_string()))?), Some(socket));
        Ok(())
    }

    /// Aborts the current request with a reset. A late answer must not be read as the answer to another request. The
    /// server must also not receive the rest of the request later: after a normal close, the kernel goes on sending for
    /// minutes, and a late request would undo newer changes of the client.
    fn abort(&mut self) {
        self.sender = None;
        if let Some(socket) = self.socket.take() {
            // Setting the option fails only on a broken socket, which needs no abort.
            let _ = set_socket_linger(&socket, Some(Duration::ZERO));
        }
    }

    /// Sends a call and reads the whole answer, whatever its status.
    pub(crate) async fn send(
        &mut self,
        call: &Call,
        token: Option<&Token>,
        limit: Duration,
    ) -> Result<Reply, ClientError> {
        match tokio::time::timeout(limit, self.exchange(call, token)).await {
            Ok(result) => result.map_err(|failure| self.name(failure, call)),
            Err(_) => {
                self.abort();
                Err(ClientError::Timeout { address: self.address.clone(), target: call.name(), waited: limit })
            }
        }
    }

    async fn exchange(&mut self, call: &Call, token: Option<&Token>) -> Result<Reply, Failure> {
        // The server may have closed a kept connection. Hyper reports `is_canceled` when it had not sent anything yet,
        // and only then is a retry safe.
        let kept = self.sender.is_some();
        match self.exchange_once(call, token).await {
            Err(Failure::NotSent(_)) if kept => self.exchange_once(call, token).await,
            other => other,
        }
    }

    async fn exchange_once(&mut self, call: &Call, token: Option<&Token>) -> Result<Reply, Failure> {
        if self.sender.as_ref().is_none_or(SendRequest::is_closed) {
            (self.sender, self.socket) = (None, None);
            self.connect().await.map_err(Failure::Open)?;
        }
        let Some(mut sender) = self.sender.take() else {
            return Err(Failure::NotSent("no connection".into()));
        };
        sender.ready().await.map_err(|error| Failure::NotSent(error.to_string()))?;
        let response = sender.send_request(self.request(call, token)).await.map_err(|error| {
            if error.is_canceled() { Failure::NotSent(error.to_string()) } else { Failure::Broken(error.to_string()) }
        })?;
        let (head, body) = response.into_parts();
        let body = read(body).await?;
        self.sender = Some(sender);
        Ok(Reply { status: head.status.as_u16(), headers: head.headers, body })
    }

    fn request(&self, call: &Call, token: Option<&Token>) -> Request<Full<Bytes>> {
        let mut request = Request::new(Full::default());
        *request.method_mut() = call.method.clone();
        *request.uri_mut() = call.target.clone();
        request.headers_mut().insert(HOST, self.host.clone());
        request.headers_mut().insert(USER_AGENT, AGENT);
        if let Some(client) = &self.forwarded_for {
            request.headers_mut().insert("x-forwarded-for", client.clone());
        }
        if let Some(token) = token {
            request.headers_mut().insert(AUTHORIZATION, token.bearer.clone());
        }
        if let Body::Form(form) | Body::LongPoll(form) = &call.body {
            request.headers_mut().insert(CONTENT_TYPE, FORM);
            *request.body_mut() = Full::new(form.clone());
        }
        if matches!(call.body, Body::LongPoll(_)) {
            request.headers_mut().insert("long-pulling-timeout", LONG_POLL);
        }
        request
    }

    fn name(&self, problem: Failure, call: &Call) -> ClientError {
        let (address, target) = (self.address.clone(), call.name());
        match problem {
            Failure::Open(error) => error,
            Failure::NotSent(reason) => ClientError::Connect { address, reason },
            Failure::Broken(reason) => ClientError::Broken { address, target, reason },
        }
    }
}

async fn start(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> hyper::Result<SendRequest<Full<Bytes>>> {
    let (sender, driver) = http1::handshake(TokioIo::new(stream)).await?;
    // The task ends when the sender is dropped or the peer closes the connection. Its errors are returned by the sender.
    tokio::spawn(driver);
    Ok(sender)
}

async fn connect_from(from: IpAddr, to: &str) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::new(from, 0))?;
    socket.connect(to.parse().map_err(std::io::Error::other)?).await
}

/// Reason of a failed exchange.
enum Failure {
    Open(ClientError),
    NotSent(String),
    Broken(String),
}

/// Reads a whole body. A body with a single frame, the usual case, is not copied.
async fn read(mut body: Incoming) -> Result<Bytes, Failure> {
    let mut first: Option<Bytes> = None;
    let mut rest = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Failure::Broken(error.to_string()))?;
        let Ok(data) = frame.into_data() else { continue };
        match &first {
            None => first = Some(data),
            Some(start) => {
                if rest.is_empty() {
                    rest.extend_from_slice(start);
                }
                rest.extend_from_slice(&data);
            }
        }
        if rest.len() > BODY_BYTES_MAX {
            return Err(Failure::Broken(format!("a body of more than {BODY_BYTES_MAX} bytes")));
        }
    }
    Ok(if rest.is_empty() { first.unwrap_or_default() } else { rest.freeze() })
}
