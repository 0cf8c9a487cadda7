//! The port for clients from 2.0 on. Every TCP connection is one client: its requests and its stream belong together.
//!
//! The limits are those of the HTTP port, whose budgets this port shares.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use http::HeaderValue;
use http::header::CONTENT_TYPE;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tandem_common::listener;
use tandem_raft::transport::frame::{self, Code, Failure, PREFIX_BYTES};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::client::Client;
use super::conversation::Conversation;
use super::instances::Instances;
use super::silence::Clients;
use super::tls::{self, Stream, Tls};
use super::{payload, requests};
use crate::node::Node;

const REQUEST: &str = "/Request/request";
const STREAM: &str = "/BiRequestStream/requestBiStream";
/// Maximum number of simultaneous requests of a client.
const STREAMS_MAX: u32 = 256;
/// Bytes that a client may send ahead. The standard value.
const WINDOW_BYTES: u32 = 65_535;
/// Interval and timeout of pings, which detect dead connections.
const KEEP_ALIVE: Duration = Duration::from_secs(30);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long clients may take to move to another node when this one stops.
const MOVE_MAX: Duration = Duration::from_secs(2);
/// How long connections may take to close then.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// State that all connections share.
struct Server {
    node: Arc<Node>,
    tls: Option<Tls>,
    instances: Arc<Instances>,
    clients: Arc<Clients>,
}

/// Serves until `shutdown` completes. Then it asks the clients to connect to other nodes.
///
/// The future is boxed for the same reason as that of [`crate::http::server::serve`].
pub fn serve(
    listener: TcpListener,
    tls: Option<Tls>,
    node: Arc<Node>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> BoxFuture<'static, ()> {
    serve_until(listener, tls, node, Box::pin(shutdown))
}

fn serve_until(
    listener: TcpListener,
    tls: Option<Tls>,
    node: Arc<Node>,
    shutdown: BoxFuture<'static, ()>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (instances, clients) = (Instances::new(Arc::clone(&node)), Arc::new(Clients::default()));
        node.tasks.keep("instances of connected clients", Arc::clone(&instances).run());
        node.tasks.keep("silent clients", {
            let clients = Arc::clone(&clients);
            async move { clients.watch().await }
        });
        // One more than the limit, so that members never wait behind a client that will be refused.
        let connections_max = node.settings.limits.connections.all + 1;
        let server = Arc::new(Server { node, tls, instances, clients });
        let connection = |stream, peer, stop| connection(stream, peer, Arc::clone(&server), stop);
        if !listener::serve(listener, connections_max, DRAIN_MAX, shutdown, connection).await {
            warn!("connections of clients still open after {} s are dropped", DRAIN_MAX.as_secs());
        }
    })
}

async fn connection(stream: TcpStream, peer: SocketAddr, server: Arc<Server>, stop: CancellationToken) {
    let limits = &server.node.settings.limits;
    listener::tune(&stream, limits.pace.grace);
    let Some(_place) = server.node.budgets.connections.take(server.node.asker(peer.ip()), 1) else {
        debug!(%peer, "connection refused: too many connections");
        return;
    };
    let stream = tokio::select! {
        begun = timeout(limits.idle, tls::accept(stream, server.tls.as_ref())) => match begun {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return debug!(%peer, %error, "connection refused"),
            Err(_) => return debug!(%peer, "no greeting in time"),
        },
        () = stop.cancelled() => return,
    };
    let client = Client::new(Arc::clone(&server.node), Arc::clone(&server.instances), peer);
    server.clients.insert(&client);
    exchange(stream, &client, &stop).await;
    server.clients.remove(&client);
    client.end(stop.is_cancelled()).await;
}

/// Answers a client until its connection ends.
async fn exchange(stream: Stream, client: &Arc<Client>, stop: &CancellationToken) {
    let service = service_fn(|request: http::Request<Incoming>| {
        let client = Arc::clone(client);
        async move { Ok::<_, Infallible>(respond(client, request).await) }
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        // Each connection would remember thousands of bytes of former dates to compress the next one.
        .auto_date_header(false)
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service);
    // On the heap it takes memory once; as a part of this future it would be kept in several places.
    let mut connection = Box::pin(connection);
    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = client.hung_up() => return,
        () = stop.cancelled() => {
            client.reset();
            match timeout(MOVE_MAX, &mut connection).await {
                Ok(ended) => ended,
                Err(_) => return,
            }
        }
    };
    if let Err(error) = ended {
        debug!(client = client.id, %error, "connection ended");
    }
}

/// The body of an answer.
enum AnswerBody {
    One(frame::Answer),
    Stream(Conversation),
}

impl Body for AnswerBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.get_mut() {
            AnswerBody::One(answer) => Pin::new(answer).poll_frame(context),
            AnswerBody::Stream(stream) => Pin::new(stream).poll_frame(context),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            AnswerBody::One(answer) => answer.is_end_stream(),
            AnswerBody::Stream(_) => false,
        }
    }
}

async fn respond(client: Arc<Client>, request: http::Request<Incoming>) -> http::Response<AnswerBody> {
    let answered = match request.uri().path() {
        // Boxed, so that streams do not keep room for the work on a request.
        REQUEST => Box::pin(answer(&client, request.into_body())).await,
        STREAM => {
            let conversation = Conversation::new(client, request.into_body());
            let mut response = http::Response::new(AnswerBody::Stream(conversation));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
            return response;
        }
        other => Err(Failure(Code::Unimplemented, format!("Method not found: {}", other.trim_start_matches('/')))),
    };
    answered.unwrap_or_else(|failure| frame::failure(&failure)).map(AnswerBody::One)
}

/// Answers one request.
async fn answer(client: &Arc<Client>, body: Incoming) -> Result<http::Response<frame::Answer>, Failure> {
    let message = read(client, body).await?;
    let received = payload::read(message).ok_or_else(|| Failure(Code::Internal, "not a payload".to_owned()))?;
    let work = pin!(requests::answer(client, &received));
    let (kind, json) = client.node.large_requests.handle(received.json.len(), client.asker.is_member, work).await;
    let message = payload::write(kind, json);
    let budgets = &client.node.budgets;
    let large = message.len().saturating_sub(client.node.settings.limits.small_bytes);
    match budgets.answers.take(client.asker, large) {
        Some(share) => Ok(frame::complete(share.hold(message))),
        None => Err(Failure(Code::ResourceExhausted, "too many answers wait for their clients".to_owned())),
    }
}

/// Reads the message of a request, within the memory for bodies and the time for its size.
async fn read(client: &Client, mut body: Incoming) -> Result<Bytes, Failure> {
    let limits = &client.node.settings.limits;
    let exhausted = |what: &str| Failure(Code::ResourceExhausted, what.to_owned());
    let began = Instant::now();
    let mut share = client.node.budgets.bodies.open(client.asker);
    let mut bytes = BytesMut::new();
    loop {
        let frame = timeout_at(began + limits.pace.time_for(bytes.len()), body.frame());
        let frame = frame.await.map_err(|_| exhausted("the message took too long"))?;
        let Some(frame) = frame else { break };
        let frame = frame.map_err(|error| Failure(Code::Internal, error.to_string()))?;
        let Ok(data) = frame.into_data() else { continue };
        let length = bytes.len() + data.len();
        if length > limits.message_bytes + PREFIX_BYTES {
            return Err(exhausted("the message is too large"));
        }
        let more = length.saturating_sub(limits.small_bytes).saturating_sub(share.amount());
        if !share.grow_within(more, limits.patience).await {
            return Err(exhausted("too many messages at once"));
        }
        bytes.extend_from_slice(&data);
    }
    let message = frame::message(&bytes.freeze(), limits.message_bytes)?;
    Ok(share.hold(message))
}
