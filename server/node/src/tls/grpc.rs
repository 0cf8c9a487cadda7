//! TLS and plain text on the port for gRPC (compat/spec/grpc.md §1).

use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use tandem_settings::tls::{PREFIX, TlsSettings};
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

use crate::tls::{self, Rules, Stream};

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
        let chain = certificates("certChainFile", &settings.chain)?;
        let key = PrivateKeyDer::from_pem_file(&settings.key)
            .with_context(|| unusable("certPrivateKey", &settings.key, "an unencrypted private key"))?;
        let TlsSettings { protocols, ciphers, .. } = settings;
        let client_issuers = settings.client_issuers.as_deref().map(issuers).transpose()?;
        let mut config = Rules { prefix: PREFIX, protocols, ciphers, client_issuers, needs_certificate: true }
            .config()?
            .with_single_cert(chain, key)
            .with_context(|| unusable("certPrivateKey", &settings.key, "the key of the first certificate"))?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Tls { config: Arc::new(config), allows_plain_text: settings.allows_plain_text })
    }
}

/// Waits for the first byte of a connection, and completes the handshake if the client begins one.
pub async fn accept(stream: TcpStream, tls: Option<&Tls>) -> io::Result<Stream> {
    match tls::accept(stream, tls.map(|tls| &tls.config), None).await? {
        Stream::Left(_) if tls.is_some_and(|tls| !tls.allows_plain_text) => Err(io::Error::other("TLS is required")),
        stream => Ok(stream),
    }
}

fn issuers(path: &Path) -> Result<RootCertStore> {
    const NAME: &str = "trustCollectionCertFile";
    let mut roots = RootCertStore::empty();
    for issuer in certificates(NAME, path)? {
        roots.add(issuer).with_context(|| unusable(NAME, path, "certificates"))?;
    }
    Ok(roots)
}

fn certificates(name: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let unusable = || unusable(name, path, "certificates");
    let found: Vec<_> = CertificateDer::pem_file_iter(path).and_then(Iterator::collect).with_context(unusable)?;
    ensure!(!found.is_empty(), unusable());
    tandem_common::certificates::note(&format!("{PREFIX}{name}"), &found);
    Ok(found)
}

fn unusable(name: &str, path: &Path, content: &str) -> String {
    format!("{PREFIX}{name} is \"{}\", but it must be a PEM file with {content}", path.display())
}
