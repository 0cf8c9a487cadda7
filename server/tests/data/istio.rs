//! The port for Istio. `compat/clients/istio/check` has Istio's own client, and compares with real Nacos.

use std::sync::Arc;

use futures::channel::mpsc;
use hyper_util::client::legacy::connect::HttpConnector;
use prost::Message as _;
use serde_json::json;
use tandem_common::key_files::{Identity, KeyFile};
use tandem_istio::messages::{Any, DiscoveryRequest, DiscoveryResponse, METHOD, Resource, ServiceEntry, Status};
use tandem_test_support::mariadb::key_file;
use tandem_test_support::process::{Signal, ports, send_signal};
use tandem_test_support::wait::PATIENCE;
use tokio::runtime::Runtime;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

use super::clients::{Api, PASSWORD, Sdk, closed_node};
use super::node::Node;

const TRUSTED: &str = "-Dtandem.peer.trusted=127.0.0.1";
const ENTRIES: &str = "networking.istio.io/v1/ServiceEntry";

fn node(more: &[&str]) -> (Node, u16) {
    let [port] = ports();
    let own = [PASSWORD, "-Dnacos.istio.mcp.server.enabled=true", &format!("-Dnacos.istio.mcp.server.port={port}")];
    (closed_node(&[&own[..], more].concat()), port)
}

pub(super) struct Istiod {
    requests: mpsc::UnboundedSender<DiscoveryRequest>,
    responses: tonic::Streaming<DiscoveryResponse>,
    runtime: Runtime,
}

impl Istiod {
    pub(super) fn connect(port: u16, tls: Option<ClientConfig>) -> anyhow::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let (requests, sent) = mpsc::unbounded();
        let responses = runtime.block_on(async {
            let channel = match tls {
                None => Endpoint::new(format!("http://127.0.0.1:{port}"))?.connect().await?,
                Some(config) => {
                    let mut plain = HttpConnector::new();
                    plain.enforce_http(false);
                    let connector = hyper_rustls::HttpsConnector::from((plain, Arc::new(config)));
                    Endpoint::new(format!("https://localhost:{port}"))?.connect_with_connector(connector).await?
                }
            };
            let mut grpc = tonic::client::Grpc::new(channel);
            grpc.ready().await?;
            let call = grpc.streaming(tonic::Request::new(sent), METHOD.parse()?, ProstCodec::default());
            anyhow::Ok(call.await?.into_inner())
        })?;
        Ok(Istiod { requests, responses, runtime })
    }

    /// Connects until the node serves, and returns the first response with entries.
    fn synchronised(node: &Node, port: u16, tls: Option<ClientConfig>) -> (Self, DiscoveryResponse) {
        let mut found = None;
        node.until("Istio is served", |_| {
            found = Istiod::connect(port, tls.clone()).ok().and_then(|mut istiod| {
                istiod.send(ENTRIES, "", None);
                istiod.next().map(|first| (istiod, first))
            });
            found.is_some()
        });
        found.unwrap()
    }

    fn send(&self, kind: &str, nonce: &str, rejection: Option<&str>) {
        let mut request = DiscoveryRequest::default();
        (request.type_url, request.response_nonce) = (kind.to_owned(), nonce.to_owned());
        rejection.inspect(|why| request.error_detail.insert(Status::default()).message = why.to_string());
        let _ = self.requests.unbounded_send(request);
    }

    /// `None` at the end of the stream.
    fn next(&mut self) -> Option<DiscoveryResponse> {
        self.runtime.block_on(async { tokio::time::timeout(PATIENCE, self.responses.message()).await.unwrap().ok()? })
    }

    /// Acknowledges responses until one has these entries.
    fn comes_to_have(&mut self, last: &mut DiscoveryResponse, wanted: &[&str]) {
        while shown(last) != wanted {
            println!("{:?}", shown(last));
            self.send(ENTRIES, &last.nonce, None);
            *last = self.next().unwrap();
        }
    }
}

/// Each entry as its name, and the address, weight and label `v` of its endpoints.
fn shown(response: &DiscoveryResponse) -> Vec<String> {
    let line = |bytes: &bytes::Bytes| {
        let resource = Resource::decode(Any::decode(&**bytes).unwrap().value).unwrap();
        let endpoints = ServiceEntry::decode(resource.body.unwrap().value).unwrap().endpoints.into_iter();
        endpoints.fold(resource.metadata.unwrap().name, |line, it| {
            format!("{line} {}*{}{}", it.address, it.weight, it.labels.get("v").map_or("", String::as_str))
        })
    };
    response.resources.iter().map(line).collect()
}

#[test]
fn istio_gets_every_kind_and_every_change_of_the_chosen_namespaces() {
    let (mut node, port) = node(&[TRUSTED, "-Dtandem.istio.namespaces=public,dev"]);
    assert!(node.log().contains("for tandem.peer.trusted alone"), "{}", node.log());
    let api = Api::admin(&node);
    api.register("secret", "vault", "10.0.0.9", json!({}));
    api.register("dev", "db", "10.0.0.8", json!({}));
    let (mut istiod, mut last) = Istiod::synchronised(&node, port, None);
    let (db, web) =
        ("dev/db.DEFAULT-GROUP.dev 10.0.0.8*1", |endpoint| format!("public/web.DEFAULT-GROUP.public{endpoint}"));
    istiod.comes_to_have(&mut last, &[db]);
    for (kind, count) in [("networking.istio.io/v1/Gateway", 0), ("networking.istio.io/v1alpha3/ServiceEntry", 1)] {
        istiod.send(kind, "", None);
        assert_eq!(istiod.next().map(|it| (it.type_url, it.resources.len())), Some((kind.to_owned(), count)));
    }

    let sdk = Sdk::connect(&api, "shop");
    sdk.register("public", "web", "10.0.0.1", json!({"v": "a"}));
    istiod.comes_to_have(&mut last, &[db, &web(" 10.0.0.1*1a")]);
    let instance = [("serviceName", "web"), ("ip", "10.0.0.1"), ("port", "8080")];
    for (change, endpoint) in
        [(("weight", "0.5"), " 10.0.0.1*50a"), (("metadata", "v=b"), " 10.0.0.1*50b"), (("enabled", "false"), "")]
    {
        api.done("PUT /v2/ns/instance", &[&instance[..], &[change]].concat());
        istiod.comes_to_have(&mut last, &[db, &web(endpoint)]);
    }
    istiod.send(ENTRIES, &last.nonce, Some("no\ngood"));
    node.until("the rejection is logged", |node| node.log().contains(r#"why="no\ngood""#));
    drop(sdk);
    istiod.comes_to_have(&mut last, &[db]);

    // A node that stops sends Istio away, and does not tell it that its clients are gone.
    let sdk = Sdk::connect(&api, "shop");
    sdk.register("public", "cart", "10.0.0.2", json!({}));
    istiod.comes_to_have(&mut last, &[db, "public/cart.DEFAULT-GROUP.public 10.0.0.2*1"]);
    istiod.send(ENTRIES, &last.nonce, None);
    send_signal(node.process.as_mut().unwrap().0.id(), Signal::TERM);
    assert_eq!(istiod.next(), None);
}

#[test]
fn with_tls_only_clients_with_a_certificate_of_the_issuer_are_served() {
    let own = |name| format!("{}/tests/data/keys/{name}", env!("CARGO_MANIFEST_DIR"));
    let files =
        [("certificate", key_file("certificate.pem")), ("private-key", key_file("key.pem")), ("ca", own("ca.pem"))];
    let flags = files.map(|(name, path)| format!("-Dtandem.istio.tls.{name}={path}"));
    let (node, port) = node(&flags.each_ref().map(String::as_str));
    let file = |path: String| KeyFile::at("", &path, String::new()).unwrap();
    let mut issuers = RootCertStore::empty();
    issuers.add_parsable_certificates(file(key_file("certificate.pem")).certificates().unwrap());
    let trusting = ClientConfig::builder().with_root_certificates(issuers);
    let [member, stranger] = [["member.pem", "member.key"], ["stranger.pem", "stranger.key"]].map(|[chain, key]| {
        let identity = Identity { certificates: file(own(chain)), key: Some(file(own(key))), alias: None };
        let (chain, key) = identity.read().unwrap();
        trusting.clone().with_client_auth_cert(chain, key).unwrap()
    });
    assert_eq!(Istiod::synchronised(&node, port, Some(member)).1.type_url, ENTRIES);
    for tls in [None, Some(trusting.with_no_client_auth()), Some(stranger)] {
        assert!(Istiod::connect(port, tls).is_err());
    }
    let half = Node::with(&["-Dnacos.istio.mcp.server.enabled=true", &flags[2]]).refusal().unwrap();
    assert!(half.contains("needs both certificate and private-key"), "{half}");
}

#[test]
fn a_node_that_has_restarted_alone_waits_for_its_clients() {
    let (mut node, port) = node(&[TRUSTED]);
    node.start().until_ready();
    let api = Api::admin(&node);
    let first = std::thread::scope(|scope| {
        let istiod = scope.spawn(|| Istiod::synchronised(&node, port, None).1);
        std::thread::sleep(std::time::Duration::from_secs(1));
        api.register("", "web", "10.0.0.1", json!({}));
        istiod.join().unwrap()
    });
    assert_eq!(shown(&first), ["public/web.DEFAULT-GROUP.public 10.0.0.1*1"]);
}

#[test]
fn a_stranger_is_cut_off_when_authentication_comes_on() {
    let [port] = ports();
    let mut node =
        Node::with(&["-Dnacos.istio.mcp.server.enabled=true", &format!("-Dnacos.istio.mcp.server.port={port}")]);
    node.start().until_ready();
    let (mut istiod, _) = Istiod::synchronised(&node, port, None);
    node.run(&["enable-auth"]);
    assert_eq!(istiod.next(), None);
    assert!(node.log().contains("add istiod to tandem.peer.trusted"), "{}", node.log());
}
