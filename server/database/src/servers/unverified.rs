//! TLS to a PostgreSQL server whose certificate is not verified, and which the driver cannot parse.
//!
//! `psql` takes an X.509 v1 certificate, as `openssl x509 -req` makes it. The driver refuses one in every mode, and takes
//! neither a verifier nor a stream. So it connects to a socket in a private folder, which leads into a connection of this
//! module.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx::{ConnectOptions as _, PgConnection};
use tandem_common::key_files::Identity;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpStream, UnixListener};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

/// The message `SSLRequest`: its length and its code.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

/// Encrypts, and takes every server for the right one, as the modes `prefer` and `require` do.
pub(super) struct Unverified(TlsConnector);

impl Unverified {
    pub(super) fn new(identity: Option<&Identity>) -> anyhow::Result<Self> {
        let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyServer));
        let config = match identity.map(Identity::read).transpose()? {
            Some((certificates, key)) => config.with_client_auth_cert(certificates, key)?,
            None => config.with_no_client_auth(),
        };
        Ok(Unverified(Arc::new(config).into()))
    }

    pub(super) async fn connect(&self, options: &PgConnectOptions) -> sqlx::Result<PgConnection> {
        let (host, port) = (options.get_host().trim_matches(['[', ']']), options.get_port());
        let mut plain = TcpStream::connect((host, port)).await?;
        plain.set_nodelay(true)?;
        plain.write_all(&SSL_REQUEST).await?;
        if plain.read_u8().await? != b'S' {
            return Err(io::Error::other("the server has no TLS").into());
        }
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let mut encrypted = self.0.connect(name, plain).await?;

        let folder = private_folder()?;
        let listener = UnixListener::bind(folder.path().join(format!(".s.PGSQL.{port}")))?;
        let options = options.clone().socket(folder.path()).ssl_mode(PgSslMode::Disable);
        let relay = async {
            let (mut driver, _) = listener.accept().await?;
            // It ends when either side closes.
            tokio::spawn(async move { copy_bidirectional(&mut driver, &mut encrypted).await });
            Ok(())
        };
        Ok(futures::try_join!(options.connect(), relay)?.0)
    }
}

/// Any process that can open the socket uses the client certificate of this node.
fn private_folder() -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().permissions(std::fs::Permissions::from_mode(0o700)).tempdir()
}

#[derive(Debug)]
struct AnyServer;

/// A signature proves only the key of a certificate, and nothing says whose that is.
impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ring::default_provider().signature_verification_algorithms.supported_schemes()
    }
}
