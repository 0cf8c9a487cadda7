//! Opens connections to members, in plain text or with [TLS](super::tls).

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::Uri;
use hyper::rt::ReadBufCursor;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio_rustls::client;
use tokio_util::either::Either;
use tower_service::Service;

use super::tls::PeerTls;
use crate::telemetry::logs::Seldom;

static NO_HANDSHAKE: Seldom = Seldom::every(Duration::from_secs(60));

/// Connects to a port of a member, for hyper and tonic.
#[derive(Debug, Clone)]
pub struct Connector {
    tcp: HttpConnector,
    tls: Option<Arc<PeerTls>>,
}

impl Connector {
    /// A connector with this timeout for the TCP connection.
    pub fn new(connect_timeout: Duration, tls: Option<Arc<PeerTls>>) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.set_connect_timeout(Some(connect_timeout));
        tcp.set_nodelay(true);
        Connector { tcp, tls }
    }

    /// The same, with connections that end when sent data is not acknowledged for this long.
    pub(super) fn giving_up_after(mut self, unacknowledged: Duration) -> Self {
        self.tcp.set_tcp_user_timeout(Some(unacknowledged));
        self
    }
}

impl Service<Uri> for Connector {
    type Response = Link;
    type Error = Box<dyn std::error::Error + Send + Sync>;
    type Future = BoxFuture<'static, Result<Link, Self::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Connector { mut tcp, tls } = self.clone();
        Box::pin(async move {
            if let Some(tls) = tls {
                let error = match tls.connect(tcp.call(uri.clone()).await?.into_inner()).await {
                    Ok(stream) => return Ok(Link(TokioIo::new(Either::Right(Box::new(stream))))),
                    Err(error) => error,
                };
                if NO_HANDSHAKE.is_due() {
                    let effect = if tls.is_required() {
                        "the member is unreachable"
                    } else {
                        "this node connects to the member without TLS"
                    };
                    tracing::warn!(member = %uri, %error, "the TLS handshake with a member failed: {effect}");
                }
                if tls.is_required() {
                    return Err(error.into());
                }
            }
            Ok(Link(TokioIo::new(Either::Left(tcp.call(uri).await?.into_inner()))))
        })
    }
}

/// A connection to a member.
#[derive(Debug)]
pub struct Link(TokioIo<Either<TcpStream, Box<client::TlsStream<TcpStream>>>>);

impl Connection for Link {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl hyper::rt::Read for Link {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl hyper::rt::Write for Link {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
