//! TLS and plain text on one port. The first byte of a connection tells them apart (compat/spec/grpc.md §1).

use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use tandem_common::settings::tls::{PREFIX, TlsSettings};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

/// The first byte of a TLS connection: the type of a handshake record.
const HANDSHAKE: u8 = 0x16;
/// Encrypted bytes that may wait for a slow client.
const UNSENT_BYTES_MAX: usize = 16 * 1024;

/// A connection in plain text or with TLS. The state of TLS is boxed, so that plain connections keep no room for it.
pub(super) type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The certificate of the port and its rules for clients.
#[derive(Debug)]
pub struct Tls {
    config: Arc<ServerConfig>,
    allows_plain_text: bool,
}

impl Tls {
    /// Reads the certificates and the key.
    ///
    /// # Errors
    /// One sentence that names the unusable setting.
    pub fn load(settings: &TlsSettings) -> Result<Self> {
        let is_allowed = |names: &[String], name: &str| names.is_empty() || names.iter().any(|it| it == name);
        let mut provider = ring::default_provider();
        provider.cipher_suites.retain(|suite| {
            is_allowed(&settings.ciphers, &suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_"))
        });
        let provider = Arc::new(provider);
        let versions = [("TLSv1.2", &TLS12), ("TLSv1.3", &TLS13)].into_iter();
        let versions = versions.filter_map(|(name, version)| is_allowed(&settings.protocols, name).then_some(version));
        let chain = certificates("certChainFile", &settings.chain)?;
        let key = PrivateKeyDer::from_pem_file(&settings.key)
            .with_context(|| unusable("certPrivateKey", &settings.key, "a private key without a password"))?;
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&versions.collect::<Vec<_>>())
            .with_context(|| format!("{PREFIX}protocols and ciphers must allow TLSv1.2 or TLSv1.3"))?
            .with_client_cert_verifier(client_verifier(settings.client_issuers.as_deref(), provider)?)
            .with_single_cert(chain, key)
            .with_context(|| unusable("certPrivateKey", &settings.key, "the key of the first certificate"))?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Tls { config: Arc::new(config), allows_plain_text: settings.allows_plain_text })
    }
}

/// Waits for the first byte of a connection, and completes the handshake if the client begins one.
pub(super) async fn accept(stream: TcpStream, tls: Option<&Tls>) -> io::Result<Stream> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    match (first == [HANDSHAKE], tls) {
        (true, Some(tls)) => {
            let acceptor = TlsAcceptor::from(Arc::clone(&tls.config));
            let handshake = Box::pin(acceptor.accept_with(stream, |it| it.set_buffer_limit(Some(UNSENT_BYTES_MAX))));
            Ok(Either::Right(Box::new(handshake.await?)))
        }
        (true, None) => Err(io::Error::other("TLS is not enabled")),
        (false, Some(tls)) if !tls.allows_plain_text => Err(io::Error::other("TLS is required")),
        (false, _) => Ok(Either::Left(stream)),
    }
}

fn client_verifier(issuers: Option<&Path>, provider: Arc<CryptoProvider>) -> Result<Arc<dyn ClientCertVerifier>> {
    const NAME: &str = "trustCollectionCertFile";
    let Some(path) = issuers else { return Ok(WebPkiClientVerifier::no_client_auth()) };
    let mut roots = RootCertStore::empty();
    for issuer in certificates(NAME, path)? {
        roots.add(issuer).with_context(|| unusable(NAME, path, "certificates"))?;
    }
    Ok(WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build()?)
}

fn certificates(name: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let unusable = || unusable(name, path, "certificates");
    let found: Vec<_> = CertificateDer::pem_file_iter(path).and_then(Iterator::collect).with_context(unusable)?;
    ensure!(!found.is_empty(), unusable());
    Ok(found)
}

fn unusable(name: &str, path: &Path, content: &str) -> String {
    format!("{PREFIX}{name} is \"{}\", but it must be a PEM file with {content}", path.display())
}
