//! Connections: TLS, HTTP/2, and the one method of gRPC.

use std::convert::Infallible;
use std::future::{Ready, pending, ready};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tandem_common::listener;
use tandem_common::telemetry::logs::Seldom;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_util::either::Either;
use tonic::server::{Grpc, StreamingService};
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::Admits;
use crate::messages::{DiscoveryRequest, DiscoveryResponse, METHOD};
use crate::snapshot::Latest;
use crate::stream::Stream;

/// Each istiod has one connection with one stream, and each stream may hold a copy of all entries.
const CONNECTIONS_MAX: usize = 64;
const STREAMS_MAX: u32 = 2;
const REQUEST_BYTES_MAX: usize = 256 * 1024;
/// Time for a handshake, and for the reply to a ping. A silent client gets a ping after as long.
const PATIENCE: Duration = Duration::from_secs(20);
/// Time between two checks of a client. Authentication may be switched on while it is connected.
const ADMISSION_PERIOD: Duration = Duration::from_secs(1);

static FAILED_HANDSHAKES: Seldom = Seldom::every(Duration::from_secs(30));

/// Serves until dropped.
pub(crate) async fn serve(
    listener: TcpListener,
    tls: Option<Arc<ServerConfig>>,
    admits: Admits,
    snapshots: watch::Receiver<Latest>,
) {
    let connection = |stream, peer: SocketAddr, _| {
        let serving = connection(stream, tls.clone(), Client { peer, snapshots: snapshots.clone() });
        let refused = until_refused(Arc::clone(&admits), peer);
        async move {
            tokio::select! {
                biased;
                () = refused => {}
                () = serving => {}
            }
        }
    };
    listener::serve(listener, CONNECTIONS_MAX, Duration::ZERO, pending(), connection).await;
}

async fn until_refused(admits: Admits, peer: SocketAddr) {
    while admits(peer.ip().to_canonical()) {
        tokio::time::sleep(ADMISSION_PERIOD).await;
    }
}

async fn connection(stream: TcpStream, tls: Option<Arc<ServerConfig>>, client: Client) {
    listener::tune(&stream, PATIENCE);
    let accepted = async {
        match tls {
            Some(config) => TlsAcceptor::from(config).accept(stream).await.map(|it| Either::Right(Box::new(it))),
            None => stream.readable().await.map(|()| Either::Left(stream)),
        }
    };
    let peer = client.peer;
    let stream = match timeout(PATIENCE, accepted).await.unwrap_or_else(|late| Err(late.into())) {
        Ok(stream) => stream,
        Err(error) if FAILED_HANDSHAKES.is_due() => {
            return tracing::warn!(%peer, %error, "the TLS handshake on the port for Istio failed");
        }
        Err(_) => return,
    };
    let mut http2 = http2::Builder::new(TokioExecutor::new());
    http2.timer(TokioTimer::new()).keep_alive_interval(PATIENCE).keep_alive_timeout(PATIENCE);
    let service = service_fn(move |request| client.clone().respond(request));
    if let Err(error) = http2.max_concurrent_streams(STREAMS_MAX).serve_connection(TokioIo::new(stream), service).await
    {
        tracing::debug!(%peer, %error, "a connection of Istio ended");
    }
}

#[derive(Clone)]
struct Client {
    peer: SocketAddr,
    snapshots: watch::Receiver<Latest>,
}

impl Client {
    async fn respond(self, request: http::Request<Incoming>) -> Result<http::Response<tonic::body::Body>, Infallible> {
        if request.uri().path() != METHOD {
            return Ok(Status::unimplemented(format!("this port serves only {METHOD}")).into_http());
        }
        let mut grpc = Grpc::new(ProstCodec::default()).max_decoding_message_size(REQUEST_BYTES_MAX);
        Ok(grpc.streaming(self, request).await)
    }
}

impl StreamingService<DiscoveryRequest> for Client {
    type Response = DiscoveryResponse;
    type ResponseStream = BoxStream<'static, Result<DiscoveryResponse, Status>>;
    type Future = Ready<Result<Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, request: Request<Streaming<DiscoveryRequest>>) -> Self::Future {
        let stream = Stream::new(self.peer, request.into_inner(), self.snapshots.clone());
        let responses =
            stream::try_unfold(stream, |mut stream| async { Ok(stream.next().await?.map(|it| (it, stream))) });
        ready(Ok(Response::new(responses.boxed())))
    }
}
