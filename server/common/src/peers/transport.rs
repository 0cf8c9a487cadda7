//! HTTP calls with exactly the given headers. General-purpose clients add some of their own.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, Method, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body as _, Incoming};
use hyper_util::client::legacy::connect::capture_connection;
use hyper_util::client::legacy::{Client, Error, ResponseFuture};
use hyper_util::rt::TokioExecutor;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::connector::Connector;
use super::tls::PeerTls;
#[cfg(feature = "simulation")]
use crate::simulation;

/// How long idle connections are kept. Tomcat may close them after 20 s.
const POOL_IDLE: Duration = Duration::from_secs(15);
/// How long the system repeats data that a peer does not acknowledge. Without this limit, a request that failed here
/// would be delivered minutes later, when the peer is reachable again. A registration that was forwarded to a node
/// behind a partition could then restore an instance that was deregistered elsewhere.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(5);
/// Maximum size of an answer, bytes. Snapshots are the largest answers.
pub const ANSWER_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Why a call to a peer failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// The address is not in the member list. Nothing was sent.
    #[error("it is not in the member list")]
    NoMember,
    /// Nothing listens on the port.
    #[error("connection refused")]
    Refused,
    /// No connection in time.
    #[error("the connection timed out")]
    ConnectTimeout,
    /// No answer in time.
    #[error("the request timed out")]
    Timeout,
    /// An answer other than 2xx, with the beginning of its body.
    #[error("responded with {0}: {1}")]
    Status(u16, String),
    /// Any other error of the connection.
    #[error("{0}")]
    Transport(String),
}

/// One request to a member.
#[derive(Debug, Clone)]
pub struct Call {
    /// The method.
    pub method: Method,
    /// The URL with scheme and authority.
    pub url: String,
    /// All headers except `Host` and `Content-Length`.
    pub headers: HeaderMap,
    /// The body. Empty for a request without a body.
    pub body: Bytes,
}

/// The body of an answer. [`read`] reads it.
#[derive(Debug)]
pub enum AnswerBody {
    /// The body arrives from the network.
    Wire(Incoming),
    /// The whole body, from a simulated node.
    #[cfg(feature = "simulation")]
    Whole(Bytes),
}

/// Sends calls to members, never through a proxy. Connections are kept and shared. Simulations replace the network
/// here, and only here.
#[derive(Debug, Clone)]
pub struct PeerHttp {
    client: Client<Connector, Full<Bytes>>,
    connect_timeout: Duration,
}

impl PeerHttp {
    /// A client with this timeout for connecting.
    /// `tls` has the certificates of this member.
    pub fn new(connect_timeout: Duration, tls: Option<Arc<PeerTls>>) -> Self {
        let connector = Connector::new(connect_timeout, tls).giving_up_after(UNACKNOWLEDGED_MAX);
        let client = Client::builder(TokioExecutor::new())
            .pool_idle_timeout(POOL_IDLE)
            .pool_timer(hyper_util::rt::TokioTimer::new())
            .http1_title_case_headers(true)
            .build(connector);
        PeerHttp { client, connect_timeout }
    }

    /// Checks whether a member accepts a connection within `limit`. Nothing is sent.
    ///
    /// # Errors
    /// If it does not.
    pub async fn reach(&self, address: &str, limit: Duration) -> Result<(), PeerError> {
        #[cfg(feature = "simulation")]
        if let Some(process) = simulation::current() {
            return process.reach(address, limit).await;
        }
        match timeout(limit, TcpStream::connect(address)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(PeerError::Refused),
            Err(_) => Err(PeerError::ConnectTimeout),
        }
    }

    /// Sends a call, and returns the head of the answer. [`read`] reads the body.
    ///
    /// # Errors
    /// If there was no answer.
    pub async fn begin(&self, call: Call) -> Result<Response<AnswerBody>, PeerError> {
        #[cfg(feature = "simulation")]
        if let Some(process) = simulation::current() {
            return process.call(call, self.connect_timeout).await;
        }
        self.send(request(call)?).await.map(wire).map_err(of_hyper)
    }

    /// Sends a call, and returns status and body of the answer. The peer may be silent for half of the timeout for
    /// connecting, as between official members (`nacos.http.timeout`).
    ///
    /// # Errors
    /// If there was no complete answer.
    pub async fn ask(&self, call: Call) -> Result<(u16, Bytes), PeerError> {
        let silence = self.connect_timeout / 2;
        let answer = self.begin_within(call, silence).await?;
        let status = answer.status().as_u16();
        let body = timeout(silence, read(answer.into_body())).await.map_err(|_| PeerError::Timeout)??;
        Ok((status, body))
    }

    /// As [`Self::begin`]. The head of the answer must arrive within `silence` after connecting.
    async fn begin_within(&self, call: Call, silence: Duration) -> Result<Response<AnswerBody>, PeerError> {
        #[cfg(feature = "simulation")]
        if let Some(process) = simulation::current() {
            let answer = timeout(self.connect_timeout + silence, process.call(call, self.connect_timeout)).await;
            return answer.map_err(|_| PeerError::Timeout)?;
        }
        let mut request = request(call)?;
        let mut connection = capture_connection(&mut request);
        let mut sending = self.send(request);
        tokio::select! {
            answer = &mut sending => return answer.map(wire).map_err(of_hyper),
            _ = connection.wait_for_connection_metadata() => {}
        }
        timeout(silence, sending).await.map_err(|_| PeerError::Timeout)?.map(wire).map_err(of_hyper)
    }

    /// Not `async`, so that the client library is compiled here, and not again in every crate that calls members.
    fn send(&self, request: Request<Full<Bytes>>) -> ResponseFuture {
        self.client.request(request)
    }
}

fn wire(answer: Response<Incoming>) -> Response<AnswerBody> {
    answer.map(AnswerBody::Wire)
}

fn request(call: Call) -> Result<Request<Full<Bytes>>, PeerError> {
    let mut request = Request::builder()
        .method(call.method)
        .uri(call.url)
        .body(Full::new(call.body))
        .map_err(|error| PeerError::Transport(error.to_string()))?;
    *request.headers_mut() = call.headers;
    Ok(request)
}

/// Reads the whole body of an answer.
///
/// # Errors
/// If it breaks off or is larger than [`ANSWER_BYTES_MAX`].
pub async fn read(body: AnswerBody) -> Result<Bytes, PeerError> {
    #[cfg(feature = "simulation")]
    if let AnswerBody::Whole(body) = body {
        return Ok(body);
    }
    #[cfg_attr(
        not(feature = "simulation"),
        expect(irrefutable_let_patterns, reason = "only simulated answers are whole")
    )]
    let AnswerBody::Wire(mut body) = body else {
        return Err(PeerError::Transport("the response has no body".to_owned()));
    };
    // The length comes from the peer. Memory that nothing is written to costs nothing.
    let announced = body.size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or_default();
    let mut all = BytesMut::with_capacity(announced.min(ANSWER_BYTES_MAX));
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| PeerError::Transport(error.to_string()))?;
        let data = frame.into_data().unwrap_or_default();
        if all.len() + data.len() > ANSWER_BYTES_MAX {
            return Err(too_large());
        }
        all.extend_from_slice(&data);
    }
    Ok(all.freeze())
}

/// The error for an answer that is larger than [`ANSWER_BYTES_MAX`].
pub fn too_large() -> PeerError {
    PeerError::Transport(format!("the response is larger than {ANSWER_BYTES_MAX} bytes"))
}

fn of_hyper(error: Error) -> PeerError {
    described(&error, error.is_connect())
}

/// Classifies an error by its innermost cause.
fn described(error: &dyn std::error::Error, is_connecting: bool) -> PeerError {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(one) = cause {
        if let Some(io) = one.downcast_ref::<std::io::Error>() {
            match io.kind() {
                std::io::ErrorKind::ConnectionRefused => return PeerError::Refused,
                std::io::ErrorKind::TimedOut if is_connecting => return PeerError::ConnectTimeout,
                _ => {}
            }
        }
        text = one.to_string();
        cause = one.source();
    }
    PeerError::Transport(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_closed_port_refuses() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("http://{}/", socket.local_addr().unwrap());
        let call = Call { method: Method::POST, url, headers: HeaderMap::new(), body: Bytes::new() };
        assert_eq!(PeerHttp::new(Duration::from_secs(5), None).ask(call).await, Err(PeerError::Refused));
    }
}
