//! A cluster that grows or is misconfigured, as processes: bad member lists, and what one node knew before it became
//! one of three.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use tandem_test_support::process::ports;
use tandem_test_support::wait::until;

use crate::node::{Node, cluster, list_members, start_cluster, text, tool};

const MEMBER_LIST: &str = "conf/cluster.conf";

#[test]
fn an_unusable_member_list_is_no_cluster_of_one() {
    for (list, reason) in [
        ("", "lists no member"),
        ("# 127.0.0.1:8848\n", "lists no member"),
        ("127.0.0.1:1\n127.0.0.1;8849\n", "line 2: The IPv4 address(\"127.0.0.1;8849\") is incorrect."),
        ("127.0.0.1:x\n", "line 1: For input string: \"x\""),
    ] {
        let mut node = Node::new();
        node.save(MEMBER_LIST, list);
        let said = node.refusal().unwrap();
        let path = node.home.path().join(MEMBER_LIST);
        assert!(said.contains(reason) && said.contains(text(&path)), "{list:?}: {said}");
        assert_eq!(said.trim().lines().count(), 1, "one sentence: {said}");
    }

    // Permissions do not keep root out, but even root cannot read a folder as a file.
    let mut node = Node::new();
    fs::create_dir_all(node.home.path().join(MEMBER_LIST)).unwrap();
    let said = node.refusal().unwrap();
    assert!(said.contains("cannot be read: Is a directory"), "{said}");

    let mut node = Node::new();
    node.save(MEMBER_LIST, "127.0.0.1:1\n");
    let path = node.home.path().join(MEMBER_LIST);
    fs::set_permissions(&path, fs::Permissions::from_mode(0o0)).unwrap();
    if fs::read(&path).is_err() {
        let said = node.refusal().unwrap();
        assert!(said.contains("Permission denied"), "{said}");
    }
}

#[test]
fn a_list_that_breaks_while_the_node_runs_changes_nothing() {
    let mut node = Node::new();
    let [other] = ports();
    let good = format!("127.0.0.1:{}\n", node.port);
    let members = |node: &Node| node.get("/v1/core/cluster/nodes").1.matches("\"address\"").count();
    node.save(MEMBER_LIST, &good);
    // A node that still starts would refuse the broken list.
    node.start().until_ready();
    assert_eq!(members(&node), 1);

    node.save(MEMBER_LIST, format!("{good}127.0.0.1;{other}\n"));
    node.until("file, line and reason are in the log", |node| {
        node.log().contains("cluster.conf line 2: The IPv4 address")
    });
    assert_eq!(members(&node), 1);

    node.save(MEMBER_LIST, format!("{good}127.0.0.1:{other}\n"));
    node.until("the repaired list counts", |node| members(node) == 2);
}

/// Returns the addresses of the instances of the service `db`.
fn shown(node: &Node) -> BTreeSet<String> {
    let (_, list) = node.get("/v1/ns/instance/list?serviceName=db");
    list.split("\"ip\":\"").skip(1).filter_map(|rest| rest.split('"').next()).map(str::to_owned).collect()
}

fn register(node: &Node, ip: &str) {
    node.write("POST /v1/ns/instance", &format!("serviceName=db&ip={ip}&port=80&ephemeral=false"));
}

/// Grows as often as `GROWTH_RUNS` says, once by default.
fn grows_from_one_to_three(alone_at: &'static str, alone_on: usize, order: [usize; 3], pause: Duration) {
    let runs = std::env::var("GROWTH_RUNS").map_or(1, |runs| runs.parse::<u32>().unwrap());
    for run in 1..=runs {
        println!("{alone_at} {order:?}: run {run} of {runs}");
        grow(alone_at, alone_on, order, pause);
    }
}

/// The first node stores persistent data alone, at the address `alone_at` and the port of the node `alone_on`. Then
/// three nodes start with the same member list, in the given order and with a pause between them.
fn grow(alone_at: &'static str, alone_on: usize, order: [usize; 3], pause: Duration) {
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node::new());
    let mut known: BTreeSet<String> = (1..=20).map(|n| format!("10.0.0.{n}")).collect();
    let own_port = nodes[0].port;
    nodes[0].ip = alone_at;
    nodes[0].port = nodes[alone_on].port;
    nodes[0].start();
    known.iter().for_each(|ip| register(&nodes[0], ip));
    nodes[0].publish("a", "kept");
    nodes[0].stop();

    nodes[0].ip = "127.0.0.1";
    nodes[0].port = own_port;
    list_members(&nodes);
    for index in order {
        nodes[index].start();
        std::thread::sleep(pause);
    }
    for node in &nodes {
        node.until("all that was acknowledged is on every node", |node| shown(node) == known);
        node.until_serves("a", "kept");
    }

    for (node, ip) in nodes.iter().zip(["10.1.0.1", "10.1.0.2", "10.1.0.3"]) {
        register(node, ip);
        known.insert(ip.to_owned());
    }
    start_cluster(&mut nodes);
    for node in &nodes {
        node.until("it is there after all were killed, too", |node| shown(node) == known);
        node.until_serves("a", "kept");
    }
}

#[test]
fn one_node_with_persistent_data_becomes_three() {
    grows_from_one_to_three("127.0.0.1", 0, [0, 1, 2], Duration::ZERO);
}

#[test]
fn the_empty_nodes_wait_for_the_one_with_the_data() {
    grows_from_one_to_three("127.0.0.1", 0, [2, 1, 0], Duration::from_secs(3));
}

#[test]
fn a_changed_address_loses_nothing() {
    grows_from_one_to_three("127.0.0.9", 0, [1, 2, 0], Duration::from_millis(100));
    // The address that it had alone is that of another member now.
    grows_from_one_to_three("127.0.0.1", 1, [1, 2, 0], Duration::from_millis(100));
}

#[test]
fn two_histories_are_refused_in_words_and_none_is_lost() {
    let mut nodes = [Node::new(), Node::new()];
    for (index, node) in nodes.iter_mut().enumerate() {
        register(node.start(), &format!("10.0.0.{index}"));
        node.stop();
    }

    list_members(&nodes);
    for node in &mut nodes {
        node.start();
    }

    // The other one may stop first, and then nothing is in the way of the second.
    let explains = |node: &Node| {
        let log = node.log();
        log.contains("this node has its own persistent data") && log.contains("move data/protocol/raft")
    };
    until("a node says what is wrong", || nodes.iter().any(explains));
    let stopping = nodes.iter_mut().find(|node| explains(node)).unwrap();
    until("the node ends", || stopping.exit_code().is_some());
    assert_eq!(stopping.exit_code(), Some(1));
}

#[test]
fn health_tells_whether_clients_are_served() {
    let mut node = Node::new();
    let [other] = ports();
    let port = node.port.to_string();
    let is_healthy =
        || tool(&["--health", "--port", &port, "--home", "/nowhere", "--address", "127.0.0.1"], &[]).0 == 0;
    let list = "/v1/ns/service/list?pageNo=1&pageSize=1";
    let readiness = "/v1/console/health/readiness";

    // Without the other member there is no majority.
    node.save(MEMBER_LIST, format!("127.0.0.1:{port}\n127.0.0.1:{other}\n"));
    node.start().until("it answers", |node| node.get(readiness).0 != 0);
    assert_eq!((node.get(list).0, node.get(readiness).0, is_healthy()), (503, 500, false));
    assert_eq!(node.get("/v1/console/health/liveness").0, 200, "a restart would not help");
    assert_eq!(node.get("/actuator/health").0, 503);
    node.stop();

    fs::remove_file(node.home.path().join(MEMBER_LIST)).unwrap();
    node.start().until_ready();
    assert_eq!((node.get(list).0, is_healthy()), (200, true));
    node.stop();
}

#[test]
fn the_only_log_left_is_given_to_members_that_lost_their_disks() {
    let mut nodes = cluster();
    register(&nodes[1], "10.0.0.1");
    for node in &nodes {
        node.until("it has the instance", |node| shown(node).len() == 1);
    }

    nodes.iter_mut().for_each(Node::kill);
    for node in &nodes[1..] {
        fs::remove_dir_all(node.data()).unwrap();
    }
    start_cluster(&mut nodes);

    for node in &nodes {
        node.until("it has the instance again", |node| shown(node).len() == 1);
    }
}
