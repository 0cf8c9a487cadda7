//! A cluster of Nacos 2.x after its last official node has left. The harness has the tests beside real nodes.

use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, Sdk, grpc};
use super::kinds::{Kind, STATED};
use super::moving::on_mysql;
use super::node::{KEY, Node, PROGRAM, files, list_members, standalone, standalone_as_1_4, start_cluster, text};
use super::restarts::{failures_during_a_restart, move_and_deregister};
use super::upgrade::{former_cluster, former_program, restart_with};

pub(super) const INSTANCE: &str = "/v1/ns/instance";
/// With this flag a member replicates like an official one.
const WITHOUT_STREAM: &str = "-Dtandem.peer.stream=false";

pub(super) fn cluster(server: &MariaDb) -> [Node; 3] {
    cluster_of(server, "2.3.2", &[])
}

fn cluster_of(server: &MariaDb, version: &str, more: &[&str]) -> [Node; 3] {
    let key = format!("-Dnacos.core.auth.plugin.nacos.token.secret.key={KEY}");
    let database = format!("nacos{}", &version[..1]);
    let more = more.iter().map(ToString::to_string).collect();
    let flags = [on_mysql(server, &database), more, vec![key, format!("-Dtandem.cluster.nacos={version}")]].concat();
    let mut nodes = std::array::from_fn(|_| Node { flags: flags.clone(), ..Node::new() });
    start_cluster(&mut nodes);
    nodes.iter_mut().for_each(|node| drop(node.flags.pop()));
    nodes
}

/// Port and weight of each listed instance, with `!` if it is unhealthy.
#[track_caller]
fn until_listed(nodes: &[Node], service: &str, wanted: &str) {
    let listed = |node: &Node| {
        let list: Value = serde_json::from_str(&node.get(&format!("{INSTANCE}/list?serviceName={service}")).1).ok()?;
        let host =
            |it: &Value| format!("{}*{}{}", it["port"], it["weight"], if it["healthy"] == true { "" } else { "!" });
        let mut hosts: Vec<_> = list["hosts"].as_array()?.iter().map(host).collect();
        hosts.sort();
        Some(hosts.join(" "))
    };
    for node in nodes {
        node.until(&format!("{service} has {wanted}"), |node| listed(node).as_deref() == Some(wanted));
    }
}

pub(super) fn fill(node: &Node, port: u16) {
    let at = format!("serviceName=a/b&ip=127.0.0.1&port={port}&ephemeral=false");
    node.write(&format!("POST {INSTANCE}"), &at);
    node.write(&format!("PUT {INSTANCE}"), &format!("{at}&weight=3"));
    node.write("PUT /v1/ns/service", &format!("serviceName=a/b&protectThreshold=-1&metadata=last={port}"));
    node.write("PUT /v1/ns/operator/switches", &format!("entry=clientBeatInterval&value=500{port}"));
    node.publish("app", &port.to_string());
}

#[track_caller]
pub(super) fn until_filled(nodes: &[Node]) {
    for node in nodes {
        node.until_serves("app", "2");
        node.until("it has the settings", |node| {
            node.get("/v1/ns/service?serviceName=a/b").1.contains(r#""last":"2""#)
        });
        node.until("it has the switch", |node| node.get("/v1/ns/operator/switches").1.contains("5002"));
        let has_weight =
            |port| node.get(&format!("{INSTANCE}?serviceName=a/b&ip=127.0.0.1&port={port}")).1.contains("3.0");
        node.until("it has the instances", |_| [1, 2].into_iter().all(has_weight));
    }
}

#[test]
fn data_outlasts_kills_reaches_an_empty_node_and_restores() {
    let Some(server) = MariaDb::start() else { return };
    let mut nodes = cluster(&server);
    for port in [1, 2] {
        fill(&nodes[usize::from(port)], port);
        for node in &nodes {
            let command = format!(r#"{{"command":"doSnapshot","value":"127.0.0.1:{}"}}"#, node.port - 1000);
            let (_, said) = node.call("POST /v1/core/ops/raft", "Content-Type: application/json", command.as_bytes());
            assert!(said.starts_with(br#"{"code":200"#), "{}", String::from_utf8_lossy(&said));
        }
    }
    // Without the setting, a node remembers its cluster.
    start_cluster(&mut nodes);
    until_filled(&nodes);

    nodes[0].kill();
    std::fs::remove_dir_all(nodes[0].data()).unwrap();
    let said = nodes[0].run(&["check", "--ip", "127.0.0.1", "--port", &nodes[0].port.to_string()]);
    assert!(said.contains("a cluster of Nacos 2.3.2") && said.contains("this node can join"), "{said}");
    assert!(!nodes[0].data().exists());
    nodes[0].start().until_ready();
    until_filled(&nodes[..1]);

    let mut restored = Node::with(&["-Dtandem.compat=2.3"]);
    let file = restored.home.path().join("backup");
    nodes[0].run(&["backup", text(&file)]);
    restored.run(&["restore", text(&file)]);
    restored.start().until_ready();
    until_filled(&[restored]);
}

#[test]
#[ignore = "needs the program of a former release with the present format"]
fn its_members_are_upgraded_and_go_back() {
    let Some(server) = MariaDb::start() else { return };
    let mut nodes = former_cluster(&[on_mysql(&server, "nacos2"), vec![STATED.to_owned()]].concat());
    fill(&nodes[0], 1);
    restart_with(&mut nodes, PROGRAM);
    fill(&nodes[1], 2);
    until_filled(&nodes);
    restart_with(&mut nodes, former_program());
    until_filled(&nodes);
}

/// Empties all members but the first, and starts them after it.
fn start_from_first(nodes: &mut [Node; 3]) {
    nodes[1..].iter().for_each(|node| std::fs::remove_dir_all(node.data()).unwrap());
    nodes.iter_mut().for_each(|node| node.start().until_ready());
    until_filled(nodes);
}

#[test]
fn a_stopped_member_is_inspected_repaired_recovered_and_restored() {
    let Some(server) = MariaDb::start() else { return };
    let mut nodes = cluster(&server);
    [1, 2].into_iter().for_each(|port| fill(&nodes[0], port));
    until_filled(&nodes);
    let file = nodes[0].home.path().join("backup");
    for command in [&["inspect"][..], &["recover"]] {
        let (code, said) = nodes[0].tool(command);
        assert!(code == 2 && said.contains("a node is running in"), "{command:?}: {said}");
    }
    nodes[0].kill();
    let said = nodes[0].run(&["inspect"]);
    assert!(said.contains("Group naming_instance_metadata") && said.contains(" 2 persistent instances"), "{said}");
    assert!(!said.contains("0 configurations") && said.contains("in the database server"), "{said}");
    let said = nodes[0].run(&["backup", text(&file), "-Dnacos.core.auth.plugin.nacos.token.expire.seconds=18000"]);
    assert!(said.contains(" 1 configurations") && !said.contains("emulates the API of Nacos 1.4"), "{said}");

    let logs = std::fs::read_dir(nodes[0].data().join("protocol/tandem/naming_persistent_service_v2/log")).unwrap();
    let log = logs.map(|it| it.unwrap().path()).max_by_key(|it| it.metadata().unwrap().len()).unwrap();
    let mut bytes = std::fs::read(&log).unwrap();
    let at = bytes.windows(8).position(|it| it == b":1#false").unwrap();
    bytes[at] ^= 1;
    std::fs::write(&log, bytes).unwrap();
    let (code, said) = nodes[0].tool(&["inspect"]);
    assert!(code == 1 && said.contains("Damaged: naming_persistent_service_v2"), "{said}");
    let (code, said) = nodes[0].tool(&["recover"]);
    assert!(code == 2 && said.contains("--force"), "{said}");
    nodes[0].start().until_ready();
    until_filled(&nodes[..1]);

    nodes.iter_mut().for_each(Node::kill);
    nodes[0].run(&["recover"]);
    start_from_first(&mut nodes);

    nodes[1].write(&format!("DELETE {INSTANCE}"), "serviceName=a/b&ip=127.0.0.1&port=1&ephemeral=false");
    nodes[1].publish("app", "later");
    nodes.iter_mut().for_each(Node::kill);
    let (code, said) = nodes[0].tool(&["restore", text(&file)]);
    assert!(code == 2 && said.contains("--force"), "{said}");
    nodes[0].run(&["restore", text(&file), "--force"]);
    start_from_first(&mut nodes);
}

#[test]
fn a_restore_names_the_instance_that_such_a_cluster_cannot_hold() {
    let Some(server) = MariaDb::start() else { return };
    let source = standalone_as_1_4(&[]);
    for name in ["A", "B"] {
        let at = format!("serviceName=twice&ip=127.0.0.1&port=1&ephemeral=false&clusterName={name}");
        source.write(&format!("POST {INSTANCE}"), &at);
    }
    let file = source.home.path().join("backup");
    source.run(&["backup", text(&file)]);
    let member = Node { flags: [on_mysql(&server, "nacos2"), vec![STATED.to_owned()]].concat(), ..Node::new() };
    let (code, said) = member.tool(&["restore", text(&file)]);
    assert!(code == 2 && said.contains("twice") && said.contains("in two clusters"), "{said}");
    assert!(!member.data().join("protocol/tandem").exists());
}

#[test]
fn the_owner_of_an_address_judges_its_heartbeats_also_after_the_former_owner_died() {
    let Some(server) = MariaDb::start() else { return };
    let mut nodes = cluster_of(&server, "2.3.2", &[WITHOUT_STREAM]);
    let register = |node: &Node, ports: std::ops::Range<u16>, [unhealthy_ms, removed_ms]: [u32; 2]| {
        let times = format!("preserved.heart.beat.timeout={unhealthy_ms},preserved.ip.delete.timeout={removed_ms}");
        for port in ports {
            let at = format!("serviceName=web&ip=127.0.0.1&port={port}");
            node.write(
                &format!("POST {INSTANCE}"),
                &format!("{at}&metadata=preserved.heart.beat.interval=500,{times}"),
            );
        }
    };
    // Three addresses in a row have three owners.
    register(&nodes[0], 1..4, [1_000, 600_000]);
    register(&nodes[1], 4..7, [1_000, 8_000]);
    register(&nodes[2], 7..10, [600_000, 600_000]);
    until_listed(&nodes, "web", "1*1.0! 2*1.0! 3*1.0! 4*1.0! 5*1.0! 6*1.0! 7*1.0 8*1.0 9*1.0");
    nodes[2].kill();
    until_listed(&nodes[..2], "web", "1*1.0! 2*1.0! 3*1.0! 7*1.0 8*1.0 9*1.0");
    for port in 1..4 {
        nodes[0].write(&format!("DELETE {INSTANCE}"), &format!("serviceName=web&ip=127.0.0.1&port={port}"));
    }
    nodes[2].start().until_ready();
    until_listed(&nodes, "web", "7*1.0 8*1.0 9*1.0");
}

#[test]
fn no_registration_fails_while_a_member_restarts_among_owners_of_addresses() {
    let Some(server) = MariaDb::start() else { return };
    for version in ["2.3.2", "3.1.0"] {
        assert_eq!(failures_during_a_restart(&mut cluster_of(&server, version, &[WITHOUT_STREAM])), [], "{version}");
    }
}

#[test]
fn a_member_of_the_official_protocol_learns_that_the_client_of_a_dead_member_is_gone() {
    let Some(kind) = Kind::nacos2() else { return };
    let mut nodes = kind.nodes(&[""; 0]);
    nodes[2].flags.push(WITHOUT_STREAM.to_owned());
    start_cluster(&mut nodes);
    move_and_deregister(&mut nodes);
}

#[test]
fn an_official_member_is_reminded_of_offline_instances_as_soon_as_it_connects() {
    let Some(kind) = Kind::nacos2() else { return };
    let mut nodes = kind.cluster();
    let at = "serviceName=web&ip=127.0.0.1&port=1&ephemeral=false";
    nodes[0].write(&format!("POST {INSTANCE}"), at);
    nodes[0].write(&format!("PUT {INSTANCE}"), &format!("{at}&enabled=false"));
    let reminder = b"0.0.0.0:0:tandem";
    let has_reminder =
        |node: &Node| files(&node.groups()).values().any(|file| file.windows(reminder.len()).any(|it| it == reminder));
    nodes[2].kill();
    for node in &nodes[..2] {
        // A member that dies during a request is suspicious before it is down.
        node.until("a member is down", |node| node.log().contains("to=Down"));
        assert!(!has_reminder(node));
    }

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let connect = async |node: &Node| {
        let mut member = grpc::Client::connect(node.port + 1001).await;
        member
            .set_up(json!({"clientVersion": "Nacos-Java-Client:v2.3.2", "labels": {"source": "cluster"}}), false)
            .await;
        member
    };
    let _connections = [&nodes[0], &nodes[1]].map(|node| runtime.block_on(connect(node)));
    nodes[0].until("the log has a reminder", has_reminder);
}

#[test]
fn instances_stay_while_the_members_change_their_protocol_back_and_forth() {
    let Some(kind) = Kind::nacos2() else { return };
    let mut nodes = kind.cluster();
    let sdk = Sdk::connect(&Api { node: &nodes[0], token: String::new() }, "shop");
    sdk.register("", "web", "127.0.0.1", json!({}));
    let mut wanted = String::new();
    for (port, protocol) in (1..5).zip(["the protocol of Nacos 2.x", "Tandem's own protocol"].into_iter().cycle()) {
        let lasting = "preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000";
        for port in [port, 10 + port] {
            nodes[1].write(
                &format!("POST {INSTANCE}"),
                &format!("serviceName=web&ip=127.0.0.1&port={port}&metadata={lasting}"),
            );
        }
        nodes[0].write(&format!("DELETE {INSTANCE}"), &format!("serviceName=web&ip=127.0.0.1&port=1{port}"));
        wanted += &format!("{port}*1.0 ");
        until_listed(&nodes, "web", &format!("{wanted}8080*1.0"));
        nodes[2].flags.push(format!("-Dtandem.peer.stream={}", port % 2 == 0));
        nodes[2].start().until_ready();
        for node in &nodes[..2] {
            node.until(protocol, |node| {
                node.log().rsplit_once("replicate instances with ").unwrap().1.starts_with(protocol)
            });
        }
        until_listed(&nodes, "web", &format!("{wanted}8080*1.0"));
    }
}

#[test]
fn a_node_that_cannot_be_a_member_says_why() {
    let Some(server) = MariaDb::start() else { return };
    let mut nodes = cluster(&server);
    let mut with_data = standalone();
    with_data.write(&format!("POST {INSTANCE}"), "serviceName=own&ip=127.0.0.1&port=1&ephemeral=false");
    with_data.kill();
    nodes[0].kill();
    let (flags, port) = (nodes[0].flags.clone(), nodes[0].port);
    let [_, second, third] = nodes;
    let mut nodes = [Node::new(), second, third];
    for (node, more, why) in [
        (Node::new(), None, "needs the database server of that cluster"),
        (with_data, Some(""), "contains persistent data that does not belong to"),
        (Node::new(), Some("-Dtandem.compat=1.4"), "2.0 or later in a cluster of Nacos 2.x"),
    ] {
        nodes[0] = node;
        nodes[0].port = port;
        nodes[0].flags = more
            .map(|flag| flags.iter().cloned().chain(flag.split_terminator(' ').map(str::to_owned)).collect())
            .unwrap_or_default();
        list_members(&nodes);
        let said = nodes[0].refusal().unwrap();
        assert!(said.contains(why), "{said}");
        assert!(!nodes[0].data().join("protocol/tandem").exists());
    }

    nodes[1].kill();
    std::fs::remove_file(nodes[1].home.path().join("conf/cluster.conf")).unwrap();
    let said = nodes[1].refusal().unwrap();
    assert!(said.contains("cannot run standalone"), "{said}");
}
