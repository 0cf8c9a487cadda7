//! Mutual TLS between members.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use tandem_settings::auth::{AuthSettings, SigningKey};

use super::clients::{Api, PASSWORD, closing};
use super::node::{FORM, KEY, Node, cluster, list_members, start_cluster};

pub(super) fn tls(mode: &str, name: &str, authority: &str) -> Vec<String> {
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/keys");
    let files = [("certificate", name, "pem"), ("private-key", name, "key"), ("ca", authority, "pem")];
    let files = files.map(|(key, name, ending)| format!("-Dtandem.peer.tls.{key}={keys}/{name}.{ending}"));
    [&files[..], &[format!("-Dtandem.peer.tls.mode={mode}")]].concat()
}

/// Whether the Raft port responds to the beginning of HTTP/2 in plain text.
fn speaks_plainly(node: &Node) -> bool {
    let mut stream = TcpStream::connect(("127.0.0.1", node.port - 1000)).unwrap();
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").unwrap();
    stream.read_exact(&mut [0; 9]).is_ok()
}

#[test]
fn a_running_cluster_switches_it_on_node_by_node() {
    let mut nodes = cluster();
    for mode in ["optional", "required"] {
        for at in 0..3 {
            nodes[at].flags = tls(mode, "member", "ca");
            nodes[at].start().until_ready();
            let name = format!("{mode}{at}");
            nodes[at].publish(&name, "by Raft");
            Api { node: &nodes[at], token: String::new() }.register("", &name, "10.0.0.1", serde_json::json!({}));
            for node in &nodes {
                node.until_serves(&name, "by Raft");
                node.until("Distro works", |it| {
                    it.get(&format!("/v1/ns/instance/list?serviceName={name}")).1.contains("10.0.0.1")
                });
            }
            assert_eq!(speaks_plainly(&nodes[at]), mode == "optional");
        }
    }
}

#[test]
fn a_listed_node_without_a_certificate_of_the_cluster_gets_no_data() {
    let mut nodes = std::array::from_fn::<_, 3, _>(|_| Node { flags: tls("required", "member", "ca"), ..Node::new() });
    start_cluster(&mut nodes);
    nodes[2].kill();
    nodes[0].publish("app", "secret");
    nodes[2] = Node { port: nodes[2].port, ..Node::new() };
    list_members(&nodes);
    for flags in [tls("required", "stranger", "other-ca"), Vec::new()] {
        nodes[2].flags = flags;
        nodes[2].start().until("it gives up on a leader", |node| node.has_alarm("no_quorum"));
        assert_eq!((nodes[2].is_ready(), nodes[2].read("app").0), (false, 503));
    }
    nodes[2].flags = tls("required", "member", "ca");
    nodes[2].start().until_serves("app", "secret");
}

#[test]
fn the_header_of_members_opens_nothing_in_plain_text_once_it_is_required() {
    let (name, value) = AuthSettings { key: SigningKey::parse(KEY).unwrap(), ..Default::default() }.member_header();
    let headers = format!("{FORM}\r\n{name}: {value}");
    for (mode, status) in [("optional", 200), ("required", 403)] {
        let flags = [closing(&[PASSWORD]), tls(mode, "member", "ca")].concat();
        let mut nodes = std::array::from_fn::<_, 2, _>(|_| Node { flags: flags.clone(), ..Node::new() });
        start_cluster(&mut nodes);
        Api::admin(&nodes[0]).publish("", "app", "secret");
        let config = "/v1/cs/configs?dataId=app&group=DEFAULT_GROUP&content=secret";
        let statuses = ["GET", "POST"].map(|it| nodes[0].call(&format!("{it} {config}"), &headers, b"").0);
        assert_eq!(statuses, [status; 2], "{mode}");
    }
}

#[test]
fn settings_that_cannot_work_are_named_at_the_start() {
    let partial = tls("required", "member", "ca")[..2].to_vec();
    for (flags, named) in [
        (tls("required", "stranger", "ca"), "does not accept the certificate"),
        (tls("required", "absent", "ca"), "absent.key"),
        (tls("on", "member", "ca"), "off, optional or required"),
        (partial, "tandem.peer.tls.ca is not set"),
    ] {
        let said = Node { flags, ..Node::new() }.refusal().unwrap();
        assert!(said.contains(named), "{said}");
    }
}

#[test]
fn the_end_of_a_certificate_is_in_check_metrics_and_alarms() {
    let mut node = Node { flags: tls("required", "member", "ca"), ..Node::new() };
    let expiry = |node: &Node, setting: &str, subject: &str| {
        node.metric(&format!("tandem_certificate_expiry_timestamp_seconds{{setting=\"tandem.peer.tls.{setting}\",subject=\"CN={subject}\"}}"))
    };
    list_members(std::slice::from_ref(&node));
    let authority = include_str!("keys/ca.pem");
    node.save("ca.pem", [authority, include_str!("keys/expired.pem")].concat());
    node.flags.push(format!("-Dtandem.peer.tls.ca={}", node.home.path().join("ca.pem").display()));
    let warning = "of tandem.peer.tls.ca has expired on 2021-01-01";
    assert!(node.run(&["check", "--ip", "127.0.0.1", "--port", &node.port.to_string()]).contains(warning));
    node.start().until("the alarm is raised", |node| node.has_alarm("certificate") && node.log().contains(warning));
    assert_eq!(expiry(&node, "ca", "expired"), Some(1_609_459_200.0));
    assert!(expiry(&node, "certificate", "tandem") > Some(2e9));
    // The alarm can come before the node has elected itself.
    node.until("it is ready in spite of the alarm", |node| node.is_ready() && node.has_alarm("certificate"));
    node.save("ca.pem", authority);
    node.until("both end", |node| !node.has_alarm("certificate") && expiry(node, "ca", "expired").is_none());
}
