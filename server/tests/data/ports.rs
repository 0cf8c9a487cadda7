//! Every port, with every combination of stated and silent authentication and TLS.

#[path = "../integration/grpc/tunnel.rs"]
mod tunnel;

use serde_json::json;
use tandem_test_support::mariadb::key_file;
use tandem_test_support::process::{ask, ports};
use tokio::runtime::Runtime;

use self::tunnel::tunnel;
use super::clients::grpc::Client;
use super::istio::Istiod;
use super::node::{KEY, Node};

/// What the settings say about the connections to a port, the mildest first.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
enum Transport {
    Silent,
    StatedPlain,
    /// Only the gRPC port can offer TLS without demanding it.
    OfferedTls,
    Tls,
    Certificates,
}
use Transport::{Certificates, OfferedTls, Silent, StatedPlain, Tls};

/// The value of `nacos.core.auth.enabled`, and what is said about the ports for HTTP and gRPC.
#[derive(Debug, Clone, Copy)]
struct Case(Option<bool>, Transport, Transport);

fn http_lines(transport: Transport) -> Vec<String> {
    let identity = [
        format!("certificate={}", key_file("certificate.pem")),
        format!("certificate-private-key={}", key_file("key.pem")),
    ];
    let demand = ["client-auth=need".to_owned(), format!("trust-certificate={}", key_file("client-certificate.pem"))];
    let lines = match transport {
        Silent => Vec::new(),
        StatedPlain => vec!["enabled=false".to_owned()],
        OfferedTls | Tls => identity.into(),
        Certificates => [identity, demand].concat(),
    };
    lines.iter().map(|line| format!("server.ssl.{line}")).collect()
}

fn grpc_lines(transport: Transport) -> Vec<String> {
    let files = [
        ("certChainFile", "certificate.pem"),
        ("certPrivateKey", "key.pem"),
        ("trustCollectionCertFile", "client-certificate.pem"),
    ];
    let switches: &[&str] = match transport {
        Silent => &[],
        StatedPlain => &["enableTls=false"],
        OfferedTls => &["enableTls=true"],
        Tls => &["enableTls=true", "compatibility=false"],
        Certificates => &["enableTls=true", "mutualAuthEnable=true"],
    };
    let files = files.iter().filter(|_| transport > StatedPlain).map(|(key, name)| format!("{key}={}", key_file(name)));
    files
        .chain(switches.iter().map(ToString::to_string))
        .map(|line| format!("nacos.remote.server.rpc.tls.{line}"))
        .collect()
}

/// Whether a stranger gets data at a port: in plain text, and with TLS but without a certificate.
fn probe(runtime: &Runtime, port: u16, protocol: Option<&'static str>, is_served: impl Fn(u16) -> bool) -> [bool; 2] {
    [is_served(port), is_served(runtime.block_on(tunnel(port, protocol, None)))]
}

async fn serves_by_grpc(port: u16) -> bool {
    let Ok(client) = Client::try_connect(port).await else { return false };
    if client.try_ask("ServerCheckRequest", json!({})).await.is_err() {
        return false;
    }
    let query = json!({"namespace": "public", "groupName": "G", "serviceName": "web"});
    client.started().await.ask("ServiceQueryRequest", query).await.1["resultCode"] == 200
}

/// Returns whether the node has started.
fn examine(runtime: &Runtime, case @ Case(logins, http, grpc): Case) -> bool {
    let [console, istio] = ports();
    let mut lines = vec![
        "tandem.compat=3.1".to_owned(),
        "tandem.grpc=true".to_owned(),
        "nacos.istio.mcp.server.enabled=true".to_owned(),
        format!("nacos.istio.mcp.server.port={istio}"),
        format!("nacos.console.port={console}"),
        format!("nacos.core.auth.default.token.secret.key={KEY}"),
    ];
    let switches = ["enabled", "admin.enabled", "console.enabled"];
    lines.extend(logins.iter().flat_map(|is_on| switches.map(|switch| format!("nacos.core.auth.{switch}={is_on}"))));
    lines.extend([http_lines(http), grpc_lines(grpc)].concat());
    let flags = lines.iter().map(|line| format!("-D{line}")).collect();
    let mut node = Node { flags, address: "0.0.0.0", ..Node::new() };
    let port = node.port.to_string();
    node.start();
    let is_ready = |node: &Node| node.tool(&["--health", "--port", &port]).0 == 0;
    while node.exit_code().is_none() && !is_ready(&node) {}
    if let Some(code) = node.exit_code() {
        let said = node.log();
        assert!(code == 2 && said.contains("is not configured") && said.contains("add "), "{case:?}: {said}");
        let checked = node.tool(&["check", "--mode=standalone", "--address=0.0.0.0"]);
        assert!(checked.0 == 2 && checked.1.contains("is not configured"), "{case:?}: {checked:?}");
        return false;
    }

    let by_http = |path: &'static str| move |port| ask(port, path).is_some_and(|(status, _)| status == 200);
    let served = [
        ("HTTP", http, probe(runtime, node.port, None, by_http("GET /nacos/v1/ns/instance/list?serviceName=web"))),
        (
            "console",
            http,
            probe(runtime, console, None, by_http("GET /v3/console/ns/service/list?pageNo=1&pageSize=1")),
        ),
        ("gRPC", grpc, probe(runtime, node.port + 1000, Some("h2"), |port| runtime.block_on(serves_by_grpc(port)))),
        ("Istio", Silent, [Istiod::connect(istio, None).is_ok(), false]),
    ];
    let strictest = if http > grpc { http } else { grpc };
    for (name, own, [in_plain_text, with_tls]) in served {
        let demand = if own == StatedPlain { own } else { strictest };
        let is_open = logins == Some(false);
        assert_eq!(in_plain_text, is_open && demand < Tls, "{name} in plain text, {case:?}\n{}", node.log());
        assert_eq!(with_tls, is_open && own > StatedPlain && demand < Certificates, "{name} with TLS, {case:?}");
    }
    true
}

fn examine_all(logins: Option<bool>) -> usize {
    let runtime = Runtime::new().unwrap();
    let of_http = |http| [Silent, StatedPlain, OfferedTls, Tls, Certificates].map(|grpc| Case(logins, http, grpc));
    [Silent, StatedPlain, Tls, Certificates]
        .into_iter()
        .flat_map(of_http)
        .filter(|case| examine(&runtime, *case))
        .count()
}

#[test]
fn silence_about_logins_opens_no_port() {
    assert_eq!(examine_all(None), 0);
}

#[test]
fn without_logins_each_port_demands_what_the_strictest_does() {
    assert_eq!(examine_all(Some(false)), 13);
}

#[test]
fn with_logins_no_port_serves_a_stranger() {
    assert_eq!(examine_all(Some(true)), 13);
}
