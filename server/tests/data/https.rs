//! TLS on the HTTP port.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;

use tandem_test_support::mariadb::key_file;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::node::{FORM, Node, list_members, text, tool};

/// The body of a response with status 200. `identity` is the beginning of the names of the client's files.
fn ask(node: &Node, line: &str, form: &str, identity: Option<&str>) -> Option<String> {
    let certificate = |name: &str| CertificateDer::from_pem_file(key_file(&format!("{name}certificate.pem"))).unwrap();
    let key = |name: &str| PrivateKeyDer::from_pem_file(key_file(&format!("{name}key.pem"))).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate("")).unwrap();
    let config = ClientConfig::builder().with_root_certificates(roots);
    let config = match identity {
        Some(name) => config.with_client_auth_cert(vec![certificate(name)], key(name)).unwrap(),
        None => config.with_no_client_auth(),
    };
    let connection = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
    let mut stream = StreamOwned::new(connection, TcpStream::connect(("127.0.0.1", node.port)).ok()?);
    let line = line.replacen(' ', " /nacos", 1);
    write!(stream, "{line} HTTP/1.0\r\n{FORM}\r\nContent-Length: {}\r\n\r\n{form}", form.len()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    Some(answer.strip_prefix("HTTP/1.1 200")?.split_once("\r\n\r\n")?.1.to_owned())
}

fn node_with(keys: &[(&str, &str)]) -> Node {
    let value = |value: &str| if value.contains(".p") { key_file(value) } else { value.to_owned() };
    let mut node = Node::with(&[PLAIN_GRPC]);
    node.flags.extend(keys.iter().map(|(key, text)| format!("-Dserver.ssl.{key}={}", value(text))));
    node
}

fn until_healthy(node: &Node) {
    node.until("it is healthy", |node| {
        tool(&["--health", "--home", text(node.home.path()), "--port", &node.port.to_string()], &[]).0 == 0
    });
}

const PLAIN_GRPC: &str = "-Dnacos.remote.server.rpc.tls.enableTls=false";
const STORE: [(&str, &str); 2] = [("key-store", "node.p12"), ("key-store-password", "changeit")];

#[test]
fn a_cluster_serves_its_clients_only_with_tls() {
    let pem = [("certificate", "certificate.pem"), ("certificate-private-key", "key.pem")];
    let mut nodes = [node_with(&STORE), node_with(&STORE), node_with(&pem)];
    list_members(&nodes);
    nodes.iter_mut().for_each(|node| _ = node.start());
    nodes.iter().for_each(until_healthy);
    let content = "x".repeat(3 << 20);
    nodes[0].until("it publishes", |node| {
        ask(node, "POST /v1/cs/configs", &format!("dataId=a&group=G&content={content}"), None).is_some()
    });
    for service in 0..6 {
        nodes[0].until("it registers", |node| {
            ask(node, "POST /v1/ns/instance", &format!("serviceName=s{service}&ip=127.0.0.9&port=9"), None).is_some()
        });
    }
    for node in &nodes {
        node.until("it serves", |node| {
            ask(node, "GET /v1/cs/configs?dataId=a&group=G", "", None).as_ref() == Some(&content)
        });
        let has = |service| {
            ask(node, &format!("GET /v1/ns/instance/list?serviceName=s{service}"), "", None)
                .is_some_and(|it| it.contains("127.0.0.9"))
        };
        node.until("it has all instances", |_| (0..6).all(has));
        let (status, said) = node.read("a");
        assert!(status == 400 && said.contains("requires TLS"), "{said}");
    }
    let (file, url) = (nodes[0].home.path().join("backup"), format!("https://localhost:{}", nodes[1].port));
    nodes[0].run(&["backup", text(&file), "-Dtandem.grpc=false"]);
    let remote = ["backup", text(&file), "--force", "-Dtandem.grpc=false", "--from", &url];
    assert!(nodes[0].tool(&remote).1.contains("certificate"));
    nodes[0].run(&[&remote[..], &["--cacert", &key_file("certificate.pem")]].concat());
}

#[test]
fn client_certificates_are_demanded_as_the_settings_say() {
    for (demand, served) in [("need", [false, true, false]), ("want", [true, true, false])] {
        let mut node = node_with(
            &[&STORE[..], &[("client-auth", demand), ("trust-certificate", "client-certificate.pem")]].concat(),
        );
        until_healthy(node.start());
        assert_eq!(
            [None, Some("client-"), Some("")].map(|identity| ask(&node, "GET /v1/cs/health", "", identity).is_some()),
            served
        );
    }
}

#[test]
fn an_unusable_key_store_prevents_the_start() {
    for (more, said) in
        [(("key-store-password", "wrong"), "with that password"), (("key-alias", "other"), "alias \"other\"")]
    {
        assert!(node_with(&[&STORE[..], &[more]].concat()).refusal().unwrap().contains(said));
    }
    let mut node = Node::with(&[PLAIN_GRPC]);
    node.save("a.jks", [0xfe, 0xed, 0xfe, 0xed]);
    node.flags.push(format!("-Dserver.ssl.key-store={}/a.jks", text(node.home.path())));
    assert!(node.refusal().unwrap().contains("keytool -importkeystore"));
}
