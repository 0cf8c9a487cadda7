//! Mutual TLS between Tandem members, on the HTTP port and the Raft port (docs/expose-a-node.md).
//!
//! | `tandem.peer.tls.mode` | this node calls | it takes the calls of members |
//! |---|---|---|
//! | `optional` | with TLS, and in plain text if the handshake fails | in both forms |
//! | `required` | with TLS | with TLS |
//!
//! A certificate counts if a listed authority has issued it. Its names do not count, because members are called at
//! addresses that change. A member offers the protocol [`ALPN`], which tells it from a client on the HTTP port.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{self, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use tokio_util::either::Either;

use crate::SettingsError;
use crate::key_files::{Identity, KeyFile};

/// The application protocol of a member's handshake.
pub const ALPN: &[u8] = b"tandem-peer";
/// The first byte of a TLS connection: the type of a handshake record.
pub const HANDSHAKE: u8 = 0x16;
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// The certificates of this member.
#[derive(Debug)]
pub struct PeerTls {
    identity: Identity,
    authorities: KeyFile,
    is_required: bool,
    configs: RwLock<(Arc<ServerConfig>, Arc<ClientConfig>)>,
}

impl PeerTls {
    /// Reads the certificates and the key.
    ///
    /// # Errors
    /// If one of the files is unusable.
    pub fn load(identity: Identity, authorities: KeyFile, is_required: bool) -> Result<Self, SettingsError> {
        let configs = configs(&identity, &authorities)?.into();
        Ok(PeerTls { identity, authorities, is_required, configs })
    }

    /// Reads the files again, so that renewed certificates need no restart. Blocks.
    ///
    /// # Errors
    /// One sentence that names the unusable setting. The former certificates stay in use.
    pub fn reload(&self) -> Result<(), SettingsError> {
        configs(&self.identity, &self.authorities).map(|configs| *self.configs.write() = configs)
    }

    /// Whether members must use TLS.
    pub fn is_required(&self) -> bool {
        self.is_required
    }

    /// The configuration for a handshake that offers [`ALPN`].
    pub fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.configs.read().0)
    }

    /// Begins a connection to a port that only members call.
    ///
    /// # Errors
    /// If the handshake fails or takes too long, or if the caller begins none although it is required.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<Either<TcpStream, server::TlsStream<TcpStream>>> {
        let begin = async {
            let mut first = [0];
            stream.peek(&mut first).await?;
            match first {
                [HANDSHAKE] => TlsAcceptor::from(self.server_config()).accept(stream).await.map(Either::Right),
                _ if self.is_required => Err(io::Error::other("TLS is required")),
                _ => Ok(Either::Left(stream)),
            }
        };
        timeout(HANDSHAKE_MAX, begin).await?
    }

    pub(super) async fn connect(&self, stream: TcpStream) -> io::Result<client::TlsStream<TcpStream>> {
        let (name, config) = (ServerName::from(stream.peer_addr()?.ip()), Arc::clone(&self.configs.read().1));
        timeout(HANDSHAKE_MAX, TlsConnector::from(config).connect(name, stream)).await?
    }
}

fn configs(
    identity: &Identity,
    authorities: &KeyFile,
) -> Result<(Arc<ServerConfig>, Arc<ClientConfig>), SettingsError> {
    let ((chain, key), mut roots) = (identity.read()?, RootCertStore::empty());
    authorities
        .certificates()?
        .into_iter()
        .try_for_each(|it| roots.add(it))
        .map_err(|why| authorities.unusable(why))?;
    let (provider, roots) = (Arc::new(ring::default_provider()), Arc::new(roots));
    let of_clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
    let of_clients = of_clients.build().map_err(|error| authorities.unusable(error))?;
    let of_servers = Arc::new(AnyName { roots, algorithms: provider.signature_verification_algorithms });
    // The other members would only log a failed handshake.
    if let Some((own, issuers)) = chain.split_first() {
        let as_client = of_clients.verify_client_cert(own, issuers, UnixTime::now());
        as_client.and_then(|_| of_servers.verify(own, issuers, UnixTime::now())).map_err(|error| {
            let authorities = authorities.path.display();
            identity.certificates.unusable(format!(
                "{authorities} does not accept the certificate for both client and server use: {error}"
            ))
        })?;
    }
    let build = || {
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(of_clients)
            .with_single_cert(chain.clone(), key.clone_key())?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(of_servers)
            .with_client_auth_cert(chain, key)?;
        (server.alpn_protocols, client.alpn_protocols) = (vec![ALPN.to_vec()], vec![ALPN.to_vec()]);
        Ok((Arc::new(server), Arc::new(client)))
    };
    build().map_err(|error: rustls::Error| {
        identity.certificates.unusable(format!("the private key does not match the certificate: {error}"))
    })
}

/// Accepts the certificates of these authorities, whatever names they have.
#[derive(Debug)]
struct AnyName {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl AnyName {
    fn verify(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let own = ParsedCertificate::try_from(own)?;
        verify_server_cert_signed_by_trust_anchor(&own, &self.roots, issuers, now, self.algorithms.all)
    }
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.verify(own, issuers, now).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
