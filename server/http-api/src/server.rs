//! Serves HTTP: accepts connections, passes requests to the pipeline within the limits, and stops gracefully.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tandem_common::budget::{Asker, Budget, Shares};
use tandem_common::limits::Limits;
use tandem_common::listener;
use tandem_config::validate;
use tandem_http_server::connection::body::Transfer;
use tandem_http_server::connection::head::Head;
use tandem_http_server::connection::{AnswerForm, Connection, Unread};
use tandem_http_server::response::Response;
use tandem_http_server::streams::Upload;
use tandem_http_server::tomcat;
use tandem_node::Node;
use tandem_node::tls::https::Https;
use tandem_node::tls::{self, Stream};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::form::ContentType;
use crate::route::Router;
use crate::{error_page, firewall, https, pipeline, routes};

/// How long open requests may take to finish when the node stops.
const DRAIN_MAX: Duration = Duration::from_secs(10);

/// Connections beyond the limit, and the time in which each may ask for the node's health. Without them, an orchestrator would
/// kill a node that is merely full.
const PROBES: Shares = Shares { all: 32, reserved: 0 };
const PROBE_MAX: Duration = Duration::from_secs(1);

/// State that all connections share.
struct Server {
    node: Arc<Node>,
    router: Router,
    https: Option<Https>,
    probes: Arc<Budget>,
}

impl Server {
    fn new(node: Arc<Node>, router: Router, https: Option<Https>) -> Self {
        Server { node, router, https, probes: Budget::new(PROBES) }
    }

    fn limits(&self) -> &Limits {
        &self.node.settings.limits
    }
}

/// Serves until `shutdown` completes, then lets open requests finish within `DRAIN_MAX`.
///
/// The future is boxed because the code of an `async fn` is generated in the crate that awaits it. Otherwise, most of
/// the node would be compiled again for the program and for its tests.
pub fn serve(
    listener: TcpListener,
    https: Option<Https>,
    node: Arc<Node>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> BoxFuture<'static, std::io::Result<()>> {
    Box::pin(async move {
        crate::handlers::console::start(&node);
        let router = routes::of_main_port(&node);
        serve_routes(listener, Server::new(node, router, https), Box::pin(shutdown)).await
    })
}

/// As [`serve`], for the port of the console.
pub fn serve_console(
    (listener, context_path): (TcpListener, String),
    https: Option<Https>,
    node: Arc<Node>,
    shutdown: BoxFuture<'static, ()>,
) -> BoxFuture<'static, std::io::Result<()>> {
    serve_routes(listener, Server::new(node, routes::of_console_port(context_path), https), shutdown)
}

fn serve_routes(
    listener: TcpListener,
    server: Server,
    shutdown: BoxFuture<'static, ()>,
) -> BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let server = Arc::new(server);
        // One more than the limit, so that members never wait behind a client that will be refused.
        let connections_max = server.limits().connections.all + 1;
        let connection = |stream, peer, stop| connection(stream, peer, Arc::clone(&server), stop);
        if !listener::serve(listener, connections_max, DRAIN_MAX, shutdown, connection).await {
            warn!("requests still open after {} s are dropped", DRAIN_MAX.as_secs());
        }
        Ok(())
    })
}

async fn connection(stream: TcpStream, peer: SocketAddr, server: Arc<Server>, stop: CancellationToken) {
    let asker = server.node.asker(peer.ip());
    let place = server.node.budgets.connections.take(asker, 1);
    let is_probe = place.is_none();
    let Some(_place) = place.or_else(|| server.probes.take(asker, 1)) else { return };
    tokio::select! {
        () = converse(stream, Peer { address: peer, asker, is_probe }, &server, stop) => {}
        () = sleep(PROBE_MAX), if is_probe => {}
    }
}

/// The other end of a connection.
#[derive(Clone, Copy)]
struct Peer {
    address: SocketAddr,
    asker: Asker,
    /// Whether it came beyond the limit, and may only ask for the node's health.
    is_probe: bool,
}

fn asks_for_health(head: &Head) -> bool {
    ["/liveness", "/readiness", "/actuator/health"].iter().any(|end| head.path.ends_with(end))
}

async fn converse(stream: TcpStream, from: Peer, server: &Server, stop: CancellationToken) {
    let (limits, peer) = (server.limits(), from.address);
    listener::tune(&stream, limits.pace.grace);
    let stream = match (server.https.as_ref().map(|https| &https.0), server.node.members.tls().map(|it| &**it)) {
        (None, None) => Stream::Left(stream),
        (https, of_members) => {
            let limit = if https.is_some() { limits.pace.grace } else { limits.idle };
            let handshake = timeout(limit, tls::accept(stream, https, of_members));
            // Boxed, so that connections keep no room for it.
            match Box::pin(stop.run_until_cancelled(handshake)).await {
                Some(Ok(Ok(stream))) => stream,
                failed => return debug!(%peer, error = ?failed.map(|it| it.map(Result::err)), "no TLS handshake"),
            }
        }
    };
    let _certified = tls::is_of_member(&stream).then(|| server.node.callers.certify(peer));
    let lacks_tls = server.https.is_some() && matches!(stream, Stream::Left(_));
    let mut connection = Connection::new(stream, limits, stop);
    match serve_requests(&mut connection, server, from, lacks_tls).await {
        Ok(()) => connection.close().await,
        Err(error) => debug!(%peer, %error, "connection ended"),
    }
}

/// Answers one request after the other. A request is also served if its client has hung up.
async fn serve_requests(
    connection: &mut Connection<'_, Stream>,
    server: &Server,
    Peer { address: peer, asker, is_probe }: Peer,
    lacks_tls: bool,
) -> io::Result<()> {
    let (node, limits) = (&server.node, server.limits());
    loop {
        let mut memory = node.budgets.bodies.open(asker);
        let (head, transfer) = match connection.head(&mut memory).await {
            Ok(Some(read)) => read,
            Ok(None) => return Ok(()),
            Err(refusal) => return connection.refuse(refusal).await,
        };
        if is_probe && !asks_for_health(&head) {
            return Ok(());
        }
        let mut form = AnswerForm::by(&head);
        form.keep_alive &= !is_probe;
        if lacks_tls && !https::is_of_member(node, &server.router, &head, peer.ip()) {
            form.keep_alive = false;
            return connection.answer(&https::required(), form).await.map(drop);
        }
        let mut is_publication = false;
        let body = if transfer.left() == Some(0) && !head.expects_continue() {
            Ok(memory.hold(Bytes::new()))
        } else {
            let path = firewall::path(&head.method, &head.path).ok();
            let below = path.as_deref().and_then(|path| server.router.below_context(node, path));
            if head.expects_continue() && below.is_none() {
                // Tomcat finds out without the body that the path does not exist, and does not ask for the body.
                form.keep_alive = false;
                Ok(Bytes::new())
            } else {
                if head.expects_continue() {
                    connection.go_on().await?;
                }
                is_publication = below.is_some_and(routes::takes_contents);
                if is_publication && is_large_import(&head, &transfer, limits) {
                    return Box::pin(import(connection, server, head, transfer, peer)).await;
                }
                let bytes_max = match below.is_some_and(|path| server.router.is_for_members(path)) {
                    true => limits.member_body_bytes,
                    false if is_publication => limits.publication_bytes,
                    false => limits.client_body_bytes,
                };
                connection.body(transfer, bytes_max, memory).await
            }
        };
        let mut response = match body {
            // Boxed, so that connections whose clients wait do not keep room for the work on a request.
            Ok(body) => {
                let bytes = head.query.as_ref().map_or(0, String::len) + body.len();
                let mut work = Box::pin(pipeline::handle(node, &server.router, head, body, peer));
                node.large_requests.handle(bytes, asker.is_member, work.as_mut()).await
            }
            Err(Unread::TooLarge) if is_publication => {
                Response { status: 413, ..Response::text(validate::too_large()) }
            }
            Err(unread) => {
                debug!(%peer, ?unread, "cannot read a body");
                tomcat::error_page(unread.status())
            }
        };
        if response.later.is_some() {
            // Listeners of configurations take an empty answer for no change, and ask another node.
            response = connection.wait(response).await.unwrap_or_else(|| error_page::empty(200));
        }
        if response.download.is_some() {
            return Box::pin(connection.download(response, form)).await;
        }
        let held = node.budgets.answers.take(asker, response.body.len().saturating_sub(limits.small_bytes));
        if held.is_none() {
            response = tomcat::error_page(503);
        }
        // A client that connects anew reaches another node.
        form.keep_alive &= !node.is_leaving() && (asker.is_member || node.shedding().is_none());
        if !connection.answer(&response, form).await? {
            return Ok(());
        }
    }
}

/// Whether a request at the path of configurations brings an archive that may not fit into memory.
fn is_large_import(head: &Head, transfer: &Transfer, limits: &Limits) -> bool {
    let is_asked = head.query.as_deref().is_some_and(|query| query.split('&').any(|pair| pair == "import=true"));
    (is_asked || routes::takes_archive(&head.path))
        && ContentType(head.headers.text("content-type").unwrap_or_default()).media() == "multipart/form-data"
        && transfer.left().is_none_or(|bytes| bytes > limits.client_body_bytes as u64)
}

/// Answers such a request, as the last one of its connection: its body may stay unread.
async fn import(
    connection: &mut Connection<'_, Stream>,
    server: &Server,
    head: Head,
    transfer: Transfer,
    peer: SocketAddr,
) -> io::Result<()> {
    let ((pieces, upload), mut form) = (Upload::open(), AnswerForm::by(&head));
    form.keep_alive = false;
    let work = pipeline::handle_with(&server.node, &server.router, head, (Bytes::new(), Some(upload)), peer);
    let ((), response) = tokio::join!(connection.upload(transfer, pieces), work);
    connection.answer(&response, form).await.map(drop)
}
