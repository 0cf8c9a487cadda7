//! TLS beside plain text on the port for clients.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use tandem_node::tls::grpc::Tls;
use tandem_settings::tls::TlsSettings;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::client::Client;
use super::tunnel::tunnel;
use super::{is_closed, port, registration, server, subscription};

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/cases/grpc/tls").join(name)
}

fn usual() -> TlsSettings {
    let (chain, key) = (file("certificate.pem"), file("key.pem"));
    TlsSettings { chain, key, allows_plain_text: true, ..TlsSettings::default() }
}

async fn is_served(port: u16) -> bool {
    let Ok(client) = Client::try_connect(port).await else { return false };
    client.try_ask("ServerCheckRequest", json!({})).await.is_ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_with_and_without_tls_find_each_other() {
    let server = server(|settings| {
        settings.tls = Some(usual());
        // Later versions limit the size of metadata.
        crate::wire::as_1_4(settings);
    })
    .await;
    let mut encrypted = Client::start(tunnel(port(&server), Some("h2"), None).await).await;
    encrypted.done("SubscribeServiceRequest", subscription("shop")).await;
    let plain = Client::start(port(&server)).await;
    // The push is larger than all buffers on its way.
    let mut large = registration("shop", 1);
    large["instance"]["metadata"]["k"] = "v".repeat(300_000).into();
    plain.done("InstanceRequest", large).await;
    encrypted.told_ports(&[1]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_settings_decide_which_clients_are_served() {
    let required = TlsSettings { allows_plain_text: false, ..usual() };
    let mutual = TlsSettings { client_issuers: Some(file("client-certificate.pem")), ..required.clone() };
    let older = TlsSettings { protocols: vec!["TLSv1.2".into()], ..mutual.clone() };
    let one_cipher = TlsSettings { ciphers: vec!["TLS_AES_256_GCM_SHA384".into()], ..usual() };
    // In plain text, without a certificate, with a certificate of an unknown issuer, with a trusted certificate.
    for (tls, expected) in [
        (None, [true, false, false, false]),
        (Some(one_cipher), [true, true, true, true]),
        (Some(required), [false, true, true, true]),
        (Some(mutual), [false, false, false, true]),
        (Some(older), [false, false, false, true]),
    ] {
        let server = server(|settings| settings.tls.clone_from(&tls)).await;
        let mut served = vec![is_served(port(&server)).await];
        for identity in [None, Some(""), Some("client-")] {
            served.push(is_served(tunnel(port(&server), Some("h2"), identity).await).await);
        }
        assert_eq!(served, expected, "{tls:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_or_unfinished_handshake_ends_the_connection() {
    let server =
        server(|settings| (settings.tls, settings.limits.idle) = (Some(usual()), Duration::from_secs(1))).await;
    for greeting in [&b"\x16"[..], b"\x16\x03\x01\x02\x00\x01", b"\x16\x03\x01\x00\x04\x01\xff\xff\xff"] {
        let mut stream = TcpStream::connect(("127.0.0.1", port(&server))).await.unwrap();
        stream.write_all(greeting).await.unwrap();
        assert!(is_closed(stream).await, "{greeting:?}");
    }
}

#[test]
fn an_unusable_setting_is_named() {
    for (tls, name) in [
        (TlsSettings { chain: file("missing.pem"), ..usual() }, "certChainFile"),
        (TlsSettings { chain: file("key.pem"), ..usual() }, "certChainFile"),
        (TlsSettings { key: file("certificate.pem"), ..usual() }, "unencrypted"),
        (TlsSettings { key: file("client-key.pem"), ..usual() }, "the key of the first certificate"),
        (TlsSettings { client_issuers: Some(file("key.pem")), ..usual() }, "trustCollectionCertFile"),
        (TlsSettings { protocols: vec!["TLSv1.1".into()], ..usual() }, "protocols"),
        (TlsSettings { ciphers: vec!["TLS_RSA_WITH_AES_128_CBC_SHA".into()], ..usual() }, "ciphers"),
    ] {
        let error = Tls::load(&tls).unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
    }
}
