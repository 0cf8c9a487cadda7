//! The gRPC port: HTTP port − 1000 (compat/spec/jraft.md §1, §3).
//!
//! A leader sends appends on one connection, and expects that they are handled in the order in which it opened the
//! streams. Therefore each connection has a queue: a call joins it when its stream opens, and its message is handled
//! after the previous one. Answers are sent as soon as they are ready.

use std::collections::HashMap;
use std::convert::Infallible;
use std::future::Future;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::Response;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tracing::debug;

pub use super::admission::{Admission, Duplex};
use super::admission::{Admitted, CLUSTER, PROOF, Places};
use super::wire;
use super::{CLI, MESSAGE_BYTES_MAX, METHOD, RAFT};
use crate::driver::RaftGroup;
use crate::driver::network::Readers;
use tandem_grpc_wire::frame::{self, Answer, Code, Failure};

/// Maximum number of connections. Two members have one or two with each other.
pub const CONNECTIONS_MAX: usize = 256;
/// Maximum number of simultaneous calls on a connection. A leader sends up to 256 appends.
const STREAMS_MAX: u32 = 1_024;
/// Timeout of reading a message. Later messages of the connection wait for it.
const BODY_READ_MAX: Duration = Duration::from_secs(10);
/// Interval and timeout of pings, which detect dead connections.
const KEEP_ALIVE: Duration = Duration::from_secs(30);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Time for a process to close all its sockets when it ends.
const ENDING: Duration = Duration::from_millis(10);
/// Timeout of a connection that shows whether a leader runs.
const LOOK_MAX: Duration = Duration::from_millis(250);
/// As large as an append can be, so that no append has to wait for a window update.
const WINDOW_BYTES: u32 = 1024 * 1024;

/// Further calls on the same port, which belong to the application.
pub trait Application: Send + Sync {
    /// Answers a call with an encoded message. `None` if the call does not exist. `path` is the path without `/_call`.
    fn call(&self, path: &str, message: Bytes) -> Option<ApplicationCall>;
}

/// The answer to a call of the application. An error if its message could not be parsed.
pub type ApplicationCall = BoxFuture<'static, Result<Vec<u8>, prost::DecodeError>>;

/// The beginning of a connection. It must end in limited time.
pub type Handshake = BoxFuture<'static, std::io::Result<Box<dyn Duplex>>>;

/// The server behind the raft port.
pub struct RaftServer {
    pub(super) groups: HashMap<String, Arc<RaftGroup>>,
    pub(super) readers: Arc<Readers>,
    application: Arc<dyn Application>,
    pub(super) admission: Arc<dyn Admission>,
    places: Places,
}

impl RaftServer {
    /// Creates a server for these groups. `readers` must be that of their drivers.
    pub fn new(
        groups: impl IntoIterator<Item = Arc<RaftGroup>>,
        readers: Arc<Readers>,
        application: Arc<dyn Application>,
        admission: Arc<dyn Admission>,
    ) -> Self {
        let groups = groups.into_iter().map(|group| (group.name().to_owned(), group)).collect();
        RaftServer { groups, readers, application, admission, places: Places::default() }
    }

    /// Serves an accepted connection. Once `stop` is cancelled, calls in progress are finished and no others are
    /// accepted.
    ///
    /// The future is boxed, so that HTTP/2 is compiled in this crate and not again in each crate that uses it.
    pub fn connection(
        self: &Arc<Self>,
        stream: TcpStream,
        peer: SocketAddr,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        if let Err(error) = stream.set_nodelay(true) {
            debug!(%error, "cannot switch off Nagle's algorithm");
        }
        self.connection_after(Box::pin(async { Ok(Box::new(stream) as _) }), peer, stop)
    }

    /// As [`RaftServer::connection`], for the connection that a handshake such as that of TLS makes.
    pub fn connection_after(
        self: &Arc<Self>,
        handshake: Handshake,
        peer: SocketAddr,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(connection(Arc::clone(self), handshake, peer, stop))
    }

    /// Checks after the end of a connection whether the leaders still run, and reports those that do not. Otherwise their
    /// groups would wait for heartbeats until the election timeout.
    async fn check_leaders(&self) {
        tokio::time::sleep(ENDING).await;
        for group in self.groups.values() {
            let Some(leader) = group.status().leader.filter(|leader| leader != group.me()) else { continue };
            // A host that is down or separated does not answer at all. Only heartbeats show that.
            let connected = tokio::time::timeout(LOOK_MAX, TcpStream::connect(leader.endpoint())).await;
            if let Ok(Err(error)) = connected
                && error.kind() == ErrorKind::ConnectionRefused
            {
                debug!(group = group.name(), %leader, "the leader does not run");
                group.ended(leader);
            }
        }
    }

    /// Official members name no cluster.
    fn is_of_this_cluster(&self, request: &http::Request<Incoming>) -> bool {
        let message = raft_message(request.uri().path());
        let replicates = matches!(message, Some("AppendEntriesRequest" | "InstallSnapshotRequest"));
        request.headers().get(CLUSTER).is_none_or(|id| self.admission.admits_cluster(id.as_bytes(), replicates))
    }

    /// Handles a message. The returned future does not delay later messages.
    fn dispatch(self: &Arc<Self>, path: &str, message: Bytes) -> BoxFuture<'static, Result<Response<Answer>, Failure>> {
        let method = path.strip_suffix(METHOD);
        let of = |prefix| method.and_then(|method| method.strip_prefix(prefix));
        let called = match (of(RAFT), of(CLI), method) {
            (Some(name), _, _) => self.core_call(name, message),
            (_, Some(name), _) => self.cli_call(name, message),
            (_, _, Some(method)) => self.application_call(method, message),
            _ => None,
        };
        called.unwrap_or_else(|| {
            let text = format!("Method not found: {}", path.trim_start_matches('/'));
            Box::pin(std::future::ready(Err(Failure(Code::Unimplemented, text))))
        })
    }

    fn application_call(&self, path: &str, message: Bytes) -> Option<Called> {
        let called = self.application.call(path, message)?;
        Some(Box::pin(async move {
            let answered = called.await;
            answered
                .map(|answer| frame::encoded(&answer))
                .map_err(|error| Failure(Code::InvalidArgument, error.to_string()))
        }))
    }
}

/// An answer to come.
pub(super) type Called = BoxFuture<'static, Result<Response<Answer>, Failure>>;

/// Parses a message. The caller gets an error if it is invalid.
pub(super) fn decode<Q: prost::Message + Default>(message: Bytes) -> Result<Q, Failure> {
    Q::decode(message).map_err(|error| Failure(Code::InvalidArgument, error.to_string()))
}

/// Handles a message when it is its turn. Nothing happens before.
pub(super) fn later<Q, A, F>(message: Bytes, work: impl FnOnce(Q) -> F) -> Called
where
    Q: prost::Message + Default,
    A: prost::Message,
    F: Future<Output = A> + Send + 'static,
{
    match decode(message) {
        Ok(request) => {
            let work = work(request);
            Box::pin(async move { Ok(frame::answer(&work.await)) })
        }
        Err(failure) => Box::pin(std::future::ready(Err(failure))),
    }
}

/// The queue of a connection. It keeps messages in the order of their streams: each call but a heartbeat waits for the previous one.
#[derive(Default)]
struct Line {
    last: Mutex<Option<oneshot::Receiver<()>>>,
}

impl Line {
    /// Joins the queue. Dropping the sender lets the next call continue.
    fn join(&self) -> (Option<oneshot::Receiver<()>>, oneshot::Sender<()>) {
        let (done, next) = oneshot::channel();
        (self.last.lock().replace(next), done)
    }

    fn has_had_calls(&self) -> bool {
        self.last.lock().is_some()
    }
}

async fn connection(server: Arc<RaftServer>, handshake: Handshake, peer: SocketAddr, stop: CancellationToken) {
    let Some(place) = server.places.take(peer.ip(), server.admission.admits(peer.ip())) else {
        return debug!(%peer, "the caller's address has too many connections");
    };
    let stream = match handshake.await {
        Ok(stream) => Admitted::new(stream, place),
        Err(error) => return debug!(%peer, %error, "handshake failed"),
    };
    let (line, called) = (&Line::default(), Arc::clone(&server));
    let service = service_fn(move |request: http::Request<Incoming>| {
        // This is called in the order in which the streams were opened.
        let (before, done) = line.join();
        let server = Arc::clone(&called);
        async move {
            // Checked for each call, because the member list changes, and a member that is being added has connected
            // before.
            let proof = request.headers().get(PROOF).map(http::HeaderValue::as_bytes);
            let answered = match server.admission.admits_call(peer.ip(), proof) {
                true if server.is_of_this_cluster(&request) => serve(&server, request, before, done).await,
                true => Err(Failure(Code::PermissionDenied, "the caller has the data of another cluster".to_owned())),
                false => Err(Failure(Code::PermissionDenied, format!("{} is not a member", peer.ip()))),
            };
            Ok::<_, Infallible>(answered.unwrap_or_else(|failure| frame::failure(&failure)))
        }
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        // All calls of a member time out while this one pauses.
        .max_pending_accept_reset_streams(STREAMS_MAX as usize)
        .max_local_error_reset_streams(None)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES * 4)
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        debug!(%peer, %error, "connection ended");
    }
    // The check of another member is a connection without calls. Leaders of different groups would check each other for ever.
    if line.has_had_calls() && !stop.is_cancelled() && server.admission.admits(peer.ip()) {
        server.check_leaders().await;
    }
}

async fn serve(
    server: &Arc<RaftServer>,
    request: http::Request<Incoming>,
    before: Option<oneshot::Receiver<()>>,
    done: oneshot::Sender<()>,
) -> Result<Response<Answer>, Failure> {
    let (parts, body) = request.into_parts();
    let body = Limited::new(body, MESSAGE_BYTES_MAX + 64).collect();
    let body = match tokio::time::timeout(BODY_READ_MAX, body).await {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(error)) => return Err(Failure(Code::ResourceExhausted, error.to_string())),
        Err(_) => return Err(Failure(Code::Internal, "the message took too long".to_owned())),
    };
    let message = frame::message(&body, MESSAGE_BYTES_MAX)?;
    let mut turn = Box::pin(async move {
        if let Some(before) = before {
            // An error means that the previous call has been dispatched.
            let _ = before.await;
        }
        done
    });
    let done = match (&mut turn).now_or_never() {
        Some(done) => Some(done),
        // Behind a large entry on a slow link, it would come after the election timeout. Later calls keep their order.
        None if is_heartbeat(parts.uri.path(), &message) => {
            tokio::spawn(async move { drop(turn.await) });
            None
        }
        None => Some(turn.await),
    };
    let called = server.dispatch(parts.uri.path(), message);
    drop(done);
    called.await
}

/// A heartbeat names only entries that were acknowledged, so it may overtake others.
fn is_heartbeat(path: &str, message: &Bytes) -> bool {
    let is_empty = |append: wire::AppendEntriesRequest| append.entries.is_empty() && append.data.is_none();
    raft_message(path) == Some("AppendEntriesRequest") && decode(message.clone()).is_ok_and(is_empty)
}

/// The type of the message that a path of the Raft service takes.
fn raft_message(path: &str) -> Option<&str> {
    path.strip_prefix(RAFT)?.strip_suffix(METHOD)
}
