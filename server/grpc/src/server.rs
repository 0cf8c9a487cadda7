//! Accepts the connections of gRPC clients, and dispatches their calls.
//!
//! Every TCP connection is one client: its unary calls and its push stream belong together. The connections count against the
//! same limits as those of the HTTP port.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use h2::RecvStream;
use h2::server::{Connection, SendResponse};
use tandem_common::listener;
use tandem_grpc_wire::frame::{Code, Failure};
use tandem_grpc_wire::http2;
use tandem_node::Node;
use tandem_node::tls::grpc::{self as tls, Tls};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, warn};

use super::call_limits::{CallLimits, STREAMS_MAX};
use super::client::Client;
use super::connected_clients::ConnectedClients;
use super::fair_scheduler::FairScheduler;
use super::lock_waiters::LockWaiters;
use super::read_limit::{LimitedReader, ReadLimit};
use super::watch_patterns::WatchPatterns;
use super::write_buffer::WriteBuffer;
use super::{idle_clients, push_stream, unary_call};

const UNARY_PATH: &str = "/Request/request";
const STREAM_PATH: &str = "/BiRequestStream/requestBiStream";
/// Maximum size of the HTTP/2 headers of a request, bytes. Tokens travel in the message instead.
const HEADER_BYTES_MAX: u32 = 16 * 1024;
/// Size of the HPACK table for headers of requests. The Go SDK sends a new `grpc-timeout` with every call. That fills any
/// table, and its entries keep old read buffers alive.
const HEADER_TABLE_BYTES: u32 = 0;
/// Bytes of pushed messages that may wait for the socket of a client.
const UNSENT_BYTES_MAX: usize = 64 * 1024;
/// How long clients may take to move to another node when this one stops.
const RECONNECT_MAX: Duration = Duration::from_secs(2);
/// How long connections may take to close when the node stops.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// The state that all connections share.
struct SharedState {
    node: Arc<Node>,
    tls: Option<Tls>,
    patterns: Arc<WatchPatterns>,
    waiters: Arc<LockWaiters>,
    clients: Arc<ConnectedClients>,
    scheduler: FairScheduler,
}

/// The TCP or TLS stream of a connection, with limited reads and buffered writes.
type ConnectionStream = WriteBuffer<LimitedReader<tandem_node::tls::Stream>>;

/// A connection whose TLS and HTTP/2 handshakes are complete.
struct EstablishedConnection {
    connection: Box<Connection<ConnectionStream, Bytes>>,
    /// A second handle of the stream that `connection` owns, for sending the buffered writes.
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
            async move { idle_clients::keep_checking(&clients).await }
        });
        node.tasks.keep("rights and place of clients", {
            let clients = Arc::clone(&clients);
            let node = Arc::clone(&node);
            async move { clients.keep_reviewing(&node).await }
        });
        // One more than the limit, so that members never wait behind a client that will be refused.
        let connections_max = node.settings.limits.connections.all + 1;
        let server = Arc::new(SharedState {
            node,
            tls,
            patterns: Arc::default(),
            waiters: Arc::default(),
            clients,
            scheduler: FairScheduler::default(),
        });
        let on_accept = |stream, peer, stop| serve_connection(stream, peer, Arc::clone(&server), stop);
        let have_all_closed = listener::serve(listener, connections_max, DRAIN_MAX, shutdown, on_accept).await;
        if !have_all_closed {
            warn!("connections of clients still open after {} s are dropped", DRAIN_MAX.as_secs());
        }
    })
}

/// Serves one connection until it ends, and then removes everything that its client has registered.
async fn serve_connection(stream: TcpStream, peer: SocketAddr, server: Arc<SharedState>, stop: CancellationToken) {
    let limits = &server.node.settings.limits;
    listener::tune(&stream, limits.pace.grace);
    let Some(_connection_slot) = server.node.budgets.connections.take(server.node.asker(peer.ip()), 1) else {
        return;
    };
    let read_limit = ReadLimit::default();
    // The futures of the handshakes and of the clean-up are boxed, so that an idle connection keeps no memory for them.
    let Some(connection) = Box::pin(establish(stream, peer, &read_limit, &server, &stop)).await else { return };
    let patterns = Arc::clone(&server.patterns);
    let waiters = Arc::clone(&server.waiters);
    let client = Client::new(Arc::clone(&server.node), patterns, waiters, server.scheduler.of(peer.ip()), peer);
    server.clients.insert(&client);
    let moved_away = async {
        stop.cancelled().await;
        client.ask_to_reconnect(None);
        sleep(RECONNECT_MAX).await;
    };
    // The calls run in a task of their own, so that a call does not poll the other two branches of the `select!`.
    let calls = tokio::spawn({
        let client = Arc::clone(&client);
        async move { client.scheduler.schedule_every_step(pin!(serve_calls(connection, &read_limit, &client))).await }
    });
    tokio::select! {
        _ = AbortOnDropHandle::new(calls) => {}
        () = client.disconnected() => {}
        () = moved_away => {}
    }
    server.clients.remove(&client);
    client.scheduler.schedule_first_step(Box::pin(client.end(stop.is_cancelled())).as_mut()).await;
}

/// Completes the handshakes of TLS and HTTP/2. Returns `None` if one fails or takes too long, or if the node stops.
async fn establish(
    stream: TcpStream,
    peer: SocketAddr,
    read_limit: &ReadLimit,
    server: &SharedState,
    stop: &CancellationToken,
) -> Option<EstablishedConnection> {
    let handshakes = async {
        let stream = tls::accept(stream, server.tls.as_ref()).await?;
        let mut http2 = http2::server();
        http2.max_concurrent_streams(STREAMS_MAX).header_table_size(HEADER_TABLE_BYTES);
        http2.max_header_list_size(HEADER_BYTES_MAX).max_send_buffer_size(UNSENT_BYTES_MAX);
        let write_buffer = WriteBuffer::new(read_limit.limit(stream));
        let mut handshake = http2.handshake(write_buffer.clone());
        let connection =
            poll_fn(|context| send_if_pending(handshake.poll_unpin(context), &write_buffer, context)).await??;
        anyhow::Ok(EstablishedConnection { connection: Box::new(connection), write_buffer })
    };
    let outcome = stop.run_until_cancelled(timeout(server.node.settings.limits.idle, handshakes)).await?;
    let error = match outcome {
        Ok(Ok(connection)) => return Some(connection),
        Ok(Err(error)) => error,
        Err(elapsed) => elapsed.into(),
    };
    debug!(%peer, %error, "handshake failed");
    None
}

/// Passes on the result of polling `h2`. If `h2` has to wait, this first sends what it has written.
fn send_if_pending<T>(
    polled: Poll<T>,
    write_buffer: &ConnectionStream,
    context: &mut Context<'_>,
) -> Poll<io::Result<T>> {
    if polled.is_pending() {
        ready!(write_buffer.poll_send(context))?;
    }
    polled.map(Ok)
}

/// Accepts the calls of a client until its connection ends.
async fn serve_calls(established: EstablishedConnection, read_limit: &ReadLimit, client: &Arc<Client>) {
    let EstablishedConnection { mut connection, write_buffer } = established;
    let mut limits = CallLimits::new(client);
    let mut push_task = None;
    loop {
        let mut begins_burst = false;
        let next = poll_fn(|context| {
            let polled = connection.poll_accept(context);
            if polled.is_pending() {
                begins_burst = true;
                read_limit.allow_more(context);
            }
            send_if_pending(polled, &write_buffer, context)
        });
        let Ok(Some(call)) = next.await else { return };
        let is_within_limit = limits.charge_call(begins_burst);
        if !is_within_limit {
            client.disconnect("the caller's address has too many concurrent calls");
            return;
        }
        let (request, mut respond) = match call {
            Ok(call) => call,
            // `h2` itself has ended the connection, because the client broke the protocol.
            Err(error) if error.is_library() => return client.disconnect(&error.to_string()),
            Err(error) => return debug!(client = %client.id, %error, "connection ended"),
        };
        match request.uri().path() {
            UNARY_PATH => start_unary_call(client, &limits, request.into_body(), respond),
            STREAM_PATH => {
                client.opened_stream();
                let task = tokio::spawn(push_stream::run(Arc::clone(client), request.into_body(), respond));
                // A client has one outbox, so a new stream aborts the previous one.
                push_task.replace(AbortOnDropHandle::new(task));
            }
            other => {
                let unknown = format!("Method not found: {}", other.trim_start_matches('/'));
                let _ = unary_call::fail(&mut respond, &Failure(Code::Unimplemented, unknown));
            }
        }
    }
}

fn start_unary_call(client: &Arc<Client>, limits: &CallLimits, body: RecvStream, mut respond: SendResponse<Bytes>) {
    let Some(permit) = limits.admit(client) else {
        let _ =
            unary_call::fail(&mut respond, &Failure(Code::ResourceExhausted, "too many concurrent calls".to_owned()));
        return;
    };
    // Most calls complete without waiting, and then need no task.
    let mut call = Box::pin(unary_call::serve(Arc::clone(client), permit, body, respond));
    let is_complete = call.as_mut().now_or_never().is_some();
    if !is_complete {
        tokio::spawn(call);
    }
}
