//! TLS to a node or to a proxy before it.

use std::io;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error, InvalidMessage, RootCertStore};

use crate::ClientError;

/// The issuers that a client trusts.
#[derive(Debug, Clone)]
pub struct Tls {
    http1: Arc<ClientConfig>,
    http2: Arc<ClientConfig>,
}

impl Tls {
    /// Trusts the public certificate authorities.
    #[must_use]
    pub fn public() -> Self {
        Self::of(RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.into() })
    }

    /// Trusts only the certificates in a PEM text.
    ///
    /// # Errors
    /// When the text has no certificate, or a damaged one.
    pub fn trusting(pem: &str) -> Result<Self> {
        let lines: Vec<&str> = pem.split(['\r', '\n']).map(str::trim).filter(|it| !it.is_empty()).collect();
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(lines.join("\n").as_bytes()) {
            roots.add(certificate.context("it is not valid PEM")?).context("a certificate is damaged")?;
        }
        ensure!(!roots.is_empty(), "it has no certificate in PEM format");
        Ok(Self::of(roots))
    }

    fn of(roots: RootCertStore) -> Self {
        let http1 = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
        let mut http2 = http1.clone();
        http2.alpn_protocols = vec![b"h2".to_vec()];
        Self { http1: Arc::new(http1), http2: Arc::new(http2) }
    }

    /// Makes the handshake for HTTP/1 with the server at `host:port`.
    pub(crate) async fn for_http(&self, address: &str, stream: TcpStream) -> Result<TlsStream<TcpStream>, ClientError> {
        handshake(&self.http1, address, stream).await.map_err(|error| {
            let address = address.to_owned();
            match error.get_ref().and_then(|it| it.downcast_ref()) {
                Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => ClientError::Untrusted { address },
                Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
                    let reason = "this port does not use TLS; try http:// instead of https://".to_owned();
                    ClientError::Connect { address, reason }
                }
                _ => ClientError::Connect { address, reason: format!("TLS: {error}") },
            }
        })
    }

    /// Makes the handshake for gRPC with the server at `host:port`.
    pub(crate) async fn for_grpc(&self, address: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        handshake(&self.http2, address, stream).await.map_err(|error| io::Error::other(format!("TLS: {error}")))
    }
}

async fn handshake(config: &Arc<ClientConfig>, address: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    let host = address.rsplit_once(':').map_or(address, |it| it.0).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    TlsConnector::from(config.clone()).connect(name, stream).await
}
