//! TLS for the HTTP and gRPC ports. The first byte of a connection tells TLS from plain text.

pub mod grpc;
pub mod https;

use std::io;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use tandem_common::peers::tls::{ALPN, HANDSHAKE, PeerTls};
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::server::{Acceptor, WantsServerCert, WebPkiClientVerifier};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{ConfigBuilder, RootCertStore, ServerConfig};
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

/// Encrypted bytes that may wait for a slow client.
const UNSENT_BYTES_MAX: usize = 16 * 1024;

/// A connection in plain text or with TLS. The state of TLS is boxed, so that plain connections keep no room for it.
pub type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The demands of a port on its clients.
pub(crate) struct Rules<'a> {
    /// The beginning of the keys, for error messages.
    pub(crate) prefix: &'static str,
    /// The allowed versions and cipher suites, by Java's names. Empty for all.
    pub(crate) protocols: &'a [String],
    pub(crate) ciphers: &'a [String],
    /// The issuers of client certificates. `None` if clients are not asked for one.
    pub(crate) client_issuers: Option<RootCertStore>,
    pub(crate) needs_certificate: bool,
}

impl Rules<'_> {
    /// A configuration that lacks only the certificate of the node.
    pub(crate) fn config(self) -> Result<ConfigBuilder<ServerConfig, WantsServerCert>> {
        let is_allowed = |names: &[String], name: &str| names.is_empty() || names.iter().any(|it| it == name);
        let mut provider = ring::default_provider();
        provider.cipher_suites.retain(|suite| {
            is_allowed(self.ciphers, &suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_"))
        });
        let provider = Arc::new(provider);
        let versions = [("TLSv1.2", &TLS12), ("TLSv1.3", &TLS13)].into_iter();
        let versions = versions.filter_map(|(name, version)| is_allowed(self.protocols, name).then_some(version));
        let config = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&versions.collect::<Vec<_>>())
            .with_context(|| format!("{}protocols and ciphers must allow TLSv1.2 or TLSv1.3", self.prefix))?;
        let Some(issuers) = self.client_issuers else { return Ok(config.with_no_client_auth()) };
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(issuers), provider);
        let verifier = if self.needs_certificate { verifier } else { verifier.allow_unauthenticated() };
        Ok(config.with_client_cert_verifier(verifier.build()?))
    }
}

/// Waits for the first byte of a connection, and completes the handshake if the caller begins one: that of a client by
/// `config`, or that of a member.
pub async fn accept(
    stream: TcpStream,
    config: Option<&Arc<ServerConfig>>,
    of_members: Option<&PeerTls>,
) -> io::Result<Stream> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    if first != [HANDSHAKE] {
        return Ok(Either::Left(stream));
    }
    let handshake = async {
        let begun = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let is_member = begun.client_hello().alpn().is_some_and(|mut offered| offered.any(|it| it == ALPN));
        let config = if is_member { of_members.map(PeerTls::server_config) } else { config.cloned() };
        let config = config.ok_or_else(|| io::Error::other("TLS is not enabled"))?;
        begun.into_stream_with(config, |it| it.set_buffer_limit(Some(UNSENT_BYTES_MAX))).await
    };
    Ok(Either::Right(Box::new(Box::pin(handshake).await?)))
}

/// Whether the caller has shown the certificate of a member.
pub fn is_of_member(stream: &Stream) -> bool {
    matches!(stream, Either::Right(stream) if stream.get_ref().1.alpn_protocol() == Some(ALPN))
}
