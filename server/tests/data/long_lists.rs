//! A write to a service with many persistent instances costs one instance, and every member ends with the same list.

use std::collections::BTreeMap;

use tandem_persistent::entries::INSTANCE;

use super::node::{Node, cluster, files, standalone, start_cluster, text};

/// In every entry that writes whole records.
const WHOLE: &str = r#""values":[""#;

fn form(port: u32) -> String {
    format!("serviceName=db&ip=127.0.0.9&port={port}&ephemeral=false")
}

/// The weight of each port.
fn weights(node: &Node) -> BTreeMap<u32, f64> {
    let list: serde_json::Value =
        serde_json::from_str(&node.get("/v1/ns/instance/list?serviceName=db").1).unwrap_or_default();
    let hosts = list["hosts"].as_array().into_iter().flatten();
    hosts.map(|host| (host["port"].to_string().parse().unwrap(), host["weight"].as_f64().unwrap())).collect()
}

/// How often its log has this text.
fn logged(node: &Node, text: &str) -> usize {
    files(&node.folder().join("log")).values().map(|bytes| String::from_utf8_lossy(bytes).matches(text).count()).sum()
}

#[test]
fn simultaneous_writes_at_all_members_outlive_snapshots_and_kills() {
    let mut nodes: [Node; 3] =
        std::array::from_fn(|_| Node { flags: vec!["-Dtandem.check-interval-secs=1".to_owned()], ..Node::new() });
    start_cluster(&mut nodes);
    nodes[0].write("PUT /v1/ns/operator/switches", "entry=check&value=false");
    std::thread::scope(|threads| {
        for (node, first) in nodes.iter().zip([100, 200, 300]) {
            threads.spawn(move || {
                (first..first + 60).for_each(|port| node.write("POST /v1/ns/instance", &form(port)));
                if first == 100 {
                    node.snapshot();
                }
                (first..first + 10).for_each(|port| node.write("DELETE /v1/ns/instance", &form(port)));
                // These two write whole records in between.
                node.write("PUT /v1/ns/instance", &format!("{}&weight=2", form(first + 10)));
                node.write("PUT /v1/ns/service", "serviceName=db&protectThreshold=0");
                node.write("POST /v1/ns/instance", &format!("{}&weight=3", form(first + 11)));
            });
        }
    });
    let weight = |port: u32| (port, [(10, 2.0), (11, 3.0)].iter().find(|it| it.0 == port % 100).map_or(1.0, |it| it.1));
    let expected: BTreeMap<_, _> = [110..160, 210..260, 310..360].into_iter().flatten().map(weight).collect();
    for _ in ["running", "killed and started"] {
        for node in &nodes {
            node.until("it has the list", |node| weights(node) == expected);
            node.write("POST /v1/ns/instance", &form(120));
            node.until("they agree", |node| node.metric("tandem_storage_checks_total{result=\"equal\"}") >= Some(1.0));
            assert!(!node.log().contains("differs"), "{}", node.log());
        }
        start_cluster(&mut nodes);
    }
    assert!(logged(&nodes[1], INSTANCE) >= 100);
}

#[test]
fn the_log_and_a_backup_have_each_instance_once() {
    let mut node = standalone();
    node.write("PUT /v1/ns/operator/switches", "entry=check&value=false");
    (1..=200).for_each(|port| node.write("POST /v1/ns/instance", &form(port)));
    node.write("DELETE /v1/ns/instance", &form(1));
    assert_eq!((logged(&node, "127.0.0.9#100#"), logged(&node, INSTANCE)), (1, 185), "16 writes of a short list");
    let (expected, mut target) = (weights(&node), Node::new());
    let file = target.home.path().join("backup");
    node.kill();
    node.run(&["backup", text(&file)]);
    target.run(&["restore", text(&file)]);
    target.start().until_ready();
    assert_eq!((expected.len(), weights(&target)), (199, expected));
}

#[test]
fn a_member_of_an_older_format_gets_whole_lists() {
    let mut nodes = cluster();
    (1..=40).for_each(|port| nodes[0].write("POST /v1/ns/instance", &form(port)));
    let (single, whole) = (logged(&nodes[0], INSTANCE), logged(&nodes[0], WHOLE));
    assert!(single >= 20);
    nodes[2].kill();
    let port = nodes[2].port;
    let info = r#"{"tandem":"0.1.0","tandemStream":"1","version":"1.4.1"}"#;
    let report = format!(r#"{{"ip":"127.0.0.1","port":{port},"address":"127.0.0.1:{port}","extendInfo":{info}}}"#);
    for node in &nodes[..2] {
        node.call("POST /v1/core/cluster/report", "Content-Type: application/json", report.as_bytes());
    }
    nodes[0].until("the list is written whole", |node| logged(node, WHOLE) == whole + 1);
    nodes[0].write("POST /v1/ns/instance", &form(41));
    assert_eq!((logged(&nodes[0], INSTANCE), logged(&nodes[0], WHOLE)), (single, whole + 2));
}
