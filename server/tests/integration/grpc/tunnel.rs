//! TLS for clients that speak plain text.

use std::sync::Arc;

use tandem_test_support::mariadb::key_file;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// Opens a port that passes one plain connection on with TLS and this protocol of ALPN. `identity` is the beginning of the names of the files with
/// the client's certificate and key.
pub(crate) async fn tunnel(to: u16, protocol: Option<&'static str>, identity: Option<&str>) -> u16 {
    let certificate = |name: &str| CertificateDer::from_pem_file(key_file(&format!("{name}certificate.pem"))).unwrap();
    let key = |name: &str| PrivateKeyDer::from_pem_file(key_file(&format!("{name}key.pem"))).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate("")).unwrap();
    let config = ClientConfig::builder().with_root_certificates(roots);
    let mut config = match identity {
        Some(name) => config.with_client_auth_cert(vec![certificate(name)], key(name)).unwrap(),
        None => config.with_no_client_auth(),
    };
    config.alpn_protocols = protocol.into_iter().map(Vec::from).collect();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut plain, _) = listener.accept().await?;
        let stream = TcpStream::connect(("127.0.0.1", to)).await?;
        let name = "localhost".try_into().unwrap();
        let mut encrypted = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
        assert_eq!(encrypted.get_ref().1.alpn_protocol(), protocol.map(str::as_bytes));
        copy_bidirectional(&mut plain, &mut encrypted).await
    });
    port
}
