//! The port for clients from 2.0 on. Every TCP connection is one client: its requests and its stream belong together.
//!
//! The limits are those of the HTTP port, whose budgets this port shares.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use h2::RecvStream;
use h2::server::{Connection, SendResponse};
use tandem_common::{budget, listener};
use tandem_grpc_wire::frame::{self, Code, Failure, PREFIX_BYTES};
use tandem_grpc_wire::{http2, payload};
use tandem_node::Node;
use tandem_node::tls::grpc::{self as tls, Tls};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, warn};

use super::call_limits::{CallLimits, CallPermit, STREAMS_MAX};
use super::client::Client;
use super::connected_clients::ConnectedClients;
use super::fair_scheduler::FairScheduler;
use super::lock_waiters::LockWaiters;
use super::read_limit::{LimitedReader, ReadLimit};
use super::watch_patterns::WatchPatterns;
use super::write_buffer::WriteBuffer;
use super::{push_stream, requests};

const REQUEST: &str = "/Request/request";
const STREAM: &str = "/BiRequestStream/requestBiStream";
/// Maximum size of the HTTP/2 headers of a request, bytes. Tokens travel in the message instead.
const HEADER_BYTES_MAX: u32 = 16 * 1024;
/// Size of the HPACK table for headers of requests. The Go SDK sends a new `grpc-timeout` with every call. That fills any
/// table, and its entries keep old read buffers alive.
const HEADER_TABLE_BYTES: u32 = 0;
/// Bytes of pushed messages that may wait for the socket of a client.
const UNSENT_BYTES_MAX: usize = 64 * 1024;
/// How long a large response waits for memory. Clients wait for 3 s.
const ROOM_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long clients may take to move to another node when this one stops.
const RECONNECT_MAX: Duration = Duration::from_secs(2);
/// How long connections may take to close then.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// State that all connections share.
struct Server {
    node: Arc<Node>,
    tls: Option<Tls>,
    patterns: Arc<WatchPatterns>,
    waiters: Arc<LockWaiters>,
    clients: Arc<ConnectedClients>,
    scheduler: FairScheduler,
}

/// The stream of a connection.
type ConnectionStream = WriteBuffer<LimitedReader<tandem_node::tls::Stream>>;

/// A connection after its handshakes.
struct EstablishedConnection {
    connection: Box<Connection<ConnectionStream, Bytes>>,
    write_buffer: ConnectionStream,
}

/// Serves until `shutdown` completes. Then it asks the clients to connect to other nodes.
///
/// The future is boxed, so that its code is generated in this crate, and not again in every program that awaits it.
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
        let clients = Arc::new(ConnectedClients::default());
        node.connections.get_or_init(|| Arc::clone(&clients) as _);
        node.tasks.keep("idle clients", {
            let clients = Arc::clone(&clients);
            async move { clients.watch().await }
        });
        node.tasks.keep("rights and place of clients", {
            let (clients, node) = (Arc::clone(&clients), Arc::clone(&node));
            async move { clients.follow(&node).await }
        });
        // One more than the limit, so that members never wait behind a client that will be refused.
        let connections_max = node.settings.limits.connections.all + 1;
        let server = Arc::new(Server {
            node,
            tls,
            patterns: Arc::default(),
            waiters: Arc::default(),
            clients,
            scheduler: FairScheduler::default(),
        });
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
        return;
    };
    let read_limit = ReadLimit::default();
    // The beginning and the end are boxed, so that a connection keeps no room for them during its long life.
    let Some(connection) = Box::pin(begin(stream, peer, &read_limit, &server, &stop)).await else { return };
    let (patterns, waiters) = (Arc::clone(&server.patterns), Arc::clone(&server.waiters));
    let client = Client::new(Arc::clone(&server.node), patterns, waiters, server.scheduler.of(peer.ip()), peer);
    server.clients.insert(&client);
    let moved = async {
        stop.cancelled().await;
        client.reset(None);
        sleep(RECONNECT_MAX).await;
    };
    // A task of its own, so that a call does not poll the other two branches.
    let exchange = tokio::spawn({
        let client = Arc::clone(&client);
        async move { client.scheduler.run(pin!(exchange(connection, &read_limit, &client))).await }
    });
    tokio::select! {
        _ = AbortOnDropHandle::new(exchange) => {}
        () = client.disconnected() => {}
        () = moved => {}
    }
    server.clients.remove(&client);
    client.scheduler.start(Box::pin(client.end(stop.is_cancelled())).as_mut()).await;
}

/// Completes the handshakes of TLS and HTTP/2. `None` if one fails or takes too long, or if the node stops.
async fn begin(
    stream: TcpStream,
    peer: SocketAddr,
    read_limit: &ReadLimit,
    server: &Server,
    stop: &CancellationToken,
) -> Option<EstablishedConnection> {
    let handshakes = async {
        let stream = tls::accept(stream, server.tls.as_ref()).await?;
        let mut http2 = http2::server();
        http2.max_concurrent_streams(STREAMS_MAX).header_table_size(HEADER_TABLE_BYTES);
        http2.max_header_list_size(HEADER_BYTES_MAX).max_send_buffer_size(UNSENT_BYTES_MAX);
        let write_buffer = WriteBuffer::new(read_limit.limit(stream));
        let mut handshake = http2.handshake(write_buffer.clone());
        let connection = poll_fn(|context| sending(handshake.poll_unpin(context), &write_buffer, context)).await??;
        anyhow::Ok(EstablishedConnection { connection: Box::new(connection), write_buffer })
    };
    let begun = stop.run_until_cancelled(timeout(server.node.settings.limits.idle, handshakes)).await?;
    begun.unwrap_or_else(|late| Err(late.into())).inspect_err(|error| debug!(%peer, %error, "handshake failed")).ok()
}

/// Sends what `h2` has written, once it has nothing else to do.
fn sending<T>(polled: Poll<T>, write_buffer: &ConnectionStream, context: &mut Context<'_>) -> Poll<io::Result<T>> {
    if polled.is_pending() {
        ready!(write_buffer.poll_send(context))?;
    }
    polled.map(Ok)
}

/// Serves the calls of a client until its connection ends.
async fn exchange(
    EstablishedConnection { mut connection, write_buffer }: EstablishedConnection,
    read_limit: &ReadLimit,
    client: &Arc<Client>,
) {
    let (mut calls, mut stream) = (CallLimits::new(client), None);
    loop {
        let mut has_waited_for_lock = false;
        let next = poll_fn(|context| {
            let polled = connection.poll_accept(context);
            if polled.is_pending() {
                has_waited_for_lock = true;
                read_limit.allow_more(context);
            }
            sending(polled, &write_buffer, context)
        });
        let Ok(Some(call)) = next.await else { return };
        if !calls.count(has_waited_for_lock) {
            return client.disconnect("the caller's address has too many concurrent calls");
        }
        let (request, mut respond) = match call {
            Ok(call) => call,
            Err(error) if error.is_library() => return client.disconnect(&error.to_string()),
            Err(error) => return debug!(client = %client.id, %error, "connection ended"),
        };
        let client = Arc::clone(client);
        match request.uri().path() {
            REQUEST => match calls.admit(&client) {
                Some(admission) => {
                    // Most calls wait for nothing, and need no task.
                    let mut call = Box::pin(unary(client, admission, request.into_body(), respond));
                    if call.as_mut().now_or_never().is_none() {
                        tokio::spawn(call);
                    }
                }
                None => {
                    _ = fail(&mut respond, &Failure(Code::ResourceExhausted, "too many concurrent calls".to_owned()))
                }
            },
            STREAM => {
                client.opened_stream();
                // A client has one outbox, so a new stream ends the former one.
                let task = tokio::spawn(push_stream::run(client, request.into_body(), respond));
                stream.replace(AbortOnDropHandle::new(task));
            }
            other => {
                let unknown = format!("Method not found: {}", other.trim_start_matches('/'));
                let _ = fail(&mut respond, &Failure(Code::Unimplemented, unknown));
            }
        }
    }
}

/// Serves a call with one message and one answer.
async fn unary(
    client: Arc<Client>,
    admission: CallPermit,
    body: RecvStream,
    mut respond: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let answered = tokio::select! {
        biased;
        // A cancelled call no longer counts against `STREAMS_MAX`, so its work must end.
        _ = poll_fn(|context| respond.poll_reset(context)) => return Ok(()),
        answered = answer(&client, body) => answered,
    };
    match answered {
        Ok(message) => {
            let mut outgoing = respond.send_response(frame::head(), false)?;
            outgoing.send_data(budget::tie(message, admission), false)?;
            outgoing.send_trailers(frame::success())
        }
        Err(failure) => fail(&mut respond, &failure),
    }
}

fn fail(respond: &mut SendResponse<Bytes>, failure: &Failure) -> Result<(), h2::Error> {
    respond.send_response(frame::failure(failure).map(drop), true).map(drop)
}

/// Reads a request and returns the framed answer.
async fn answer(client: &Arc<Client>, body: RecvStream) -> Result<Bytes, Failure> {
    let message = read(client, body).await?;
    let received = payload::read(message).ok_or_else(|| Failure(Code::Internal, "not a payload".to_owned()))?;
    let mut share = client.node.budgets.answers.open(client.asker);
    let give_up = Instant::now() + ROOM_WAIT_MAX;
    loop {
        let work = pin!(requests::answer(client, &received));
        let (kind, json) = client.node.large_requests.handle(received.json.len(), client.asker.is_member, work).await;
        let message = payload::write(kind, json);
        let more = message.len().saturating_sub(client.node.settings.limits.small_bytes).saturating_sub(share.amount());
        if share.grow(more) {
            return Ok(share.hold(message));
        }
        // Only reads have large responses. One waits without its memory, and is then handled again.
        drop(message);
        if !share.grow_within(more, give_up.saturating_duration_since(Instant::now())).await {
            return Err(Failure(
                Code::ResourceExhausted,
                "too many responses are waiting to be read by their clients".to_owned(),
            ));
        }
    }
}

/// Reads the message of a request, within the memory for bodies and the time for its size.
async fn read(client: &Client, mut body: RecvStream) -> Result<Bytes, Failure> {
    let limits = &client.node.settings.limits;
    let exhausted = |what: &str| Failure(Code::ResourceExhausted, what.to_owned());
    let broken = |error: h2::Error| Failure(Code::Internal, error.to_string());
    let began = Instant::now();
    let mut share = client.node.budgets.bodies.open(client.asker);
    let mut bytes = BytesMut::new();
    loop {
        let data = timeout_at(began + limits.pace.time_for(bytes.len()), body.data());
        let Some(data) = data.await.map_err(|_| exhausted("the message took too long"))? else { break };
        let data = data.map_err(broken)?;
        body.flow_control().release_capacity(data.len()).map_err(broken)?;
        let length = bytes.len() + data.len();
        if length > limits.message_bytes + PREFIX_BYTES {
            return Err(exhausted(&format!("the message is too large: {}", tandem_config::validate::too_large())));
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
