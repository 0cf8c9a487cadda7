//! The table of docs/monitor.md: what is served and shown during each fault.

use serde_json::json;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process::ports;

use super::clients::{Api, Sdk};
use super::kinds::Kind;
use super::moving::on_mysql;
use super::node::{AS_1_4, Node, cluster, cluster_with, files, list_members, standalone_with, start_cluster};
use super::relay::Relay;

at_both_kinds!(
    a_member_that_is_cut_off_sheds_its_clients_and_returns,
    without_a_quorum_the_last_member_stays_ready_and_discovers
);

/// The readiness probe of the chart and the image.
const PROBE: &str = "/v1/console/health/readiness?exclude=database";

fn anybody(node: &Node) -> Api<'_> {
    Api { node, token: String::new() }
}

/// The alarm is in metrics, log and console.
#[track_caller]
fn shows(node: &Node, alarm: &str, words: &str) {
    node.until(alarm, |node| node.has_alarm(alarm));
    assert!(node.get("/console/services").1.contains(words), "{}", node.get("/console/services").1);
    assert_eq!(node.get("/v1/console/health/liveness").0, 200);
}

#[track_caller]
fn discovers(node: &Node, service: &str) {
    let api = anybody(node);
    let sdk = Sdk::connect(&api, "shop");
    sdk.register("", service, "10.0.0.1", json!({}));
    api.register("", service, "10.0.0.2", json!({}));
    node.until("both are listed", |_| api.hosts("", service).len() == 2);
}

/// Three members, of which the last follows the leader through the first of the relays.
pub(super) fn relayed_cluster(kind: &Kind, flags: &[impl AsRef<str>]) -> ([Node; 3], [Relay; 4]) {
    let mut nodes = kind.nodes(flags);
    nodes[2].address = "127.0.0.2";
    let port = nodes[2].port;
    let relays = [port - 1000, port, port + 1000, port + 1001].map(|port| Relay::between(port, ("127.0.0.2", port)));
    start_cluster(&mut nodes);
    // A leader's own calls do not pass the relay.
    let leads_any =
        |node: &Node| node.get("/v1/core/cluster/self").1.contains(&format!(r#""leader":"127.0.0.1:{}""#, port - 1000));
    while leads_any(&nodes[2]) {
        nodes[2].kill();
        nodes[0].until("other members lead", |node| !leads_any(node) && (node.leads() || nodes[1].leads()));
        nodes[2].start().until_ready();
    }
    (nodes, relays)
}

fn try_persistent(node: &Node, mark: &str) -> u16 {
    node.send("POST /v1/ns/instance", &format!("serviceName=db&ip=10.0.0.1&port=1&ephemeral=false&metadata=a%3D{mark}"))
        .0
}

fn a_member_that_is_cut_off_sheds_its_clients_and_returns(kind: &Kind) {
    let (nodes, [raft, _others @ ..]) = relayed_cluster(kind, &[""; 0]);
    let [other, _, behind] = &nodes;
    other.store("app", "old");
    behind.until_stored("app", "old");
    let mut sdk = Sdk::connect(&anybody(behind), "shop");
    raft.switch();
    other.store("app", "new");
    shows(behind, "cut_off", "cannot reach the Raft leader");
    assert!(behind.log().lines().any(|line| line.contains("WARN") && line.contains("cut_off")), "{}", behind.log());
    assert_eq!((behind.get(PROBE).0, behind.metric("tandem_ready")), (500, Some(0.0)));
    // Lists are still served, and configurations only from a database server.
    assert_eq!(behind.stored("app").0, if behind.is_of_nacos_2() { 200 } else { 503 });
    sdk.told("ConnectResetRequest");
    assert!(other.is_ready() && !other.has_alarm("cut_off"));
    // The connections that have lost bytes stay open and silent.
    raft.switch();
    behind.until_stored("app", "new");
}

#[test]
fn with_a_database_server_configurations_need_neither_raft_nor_disk() {
    let Some(server) = MariaDb::start() else { return };
    // Large metadata fills the disk, and later versions refuse it.
    let flags = [on_mysql(&server, "nacos"), vec![AS_1_4.to_owned()]].concat();
    let ([first, second, last], [raft, _others @ ..]) = relayed_cluster(&Kind::Own, &flags);
    let works_during = |alarm: &str, probe: u16| {
        last.until(alarm, |node| node.has_alarm(alarm) && node.get(PROBE).0 == probe);
        assert_eq!(last.try_publish("app", alarm).0, 200, "{alarm}");
        last.until("the new content is served", |node| node.read("app") == (200, alarm.to_owned()));
    };
    raft.switch();
    works_during("cut_off", 500);
    raft.switch();
    last.until("it is back", |node| node.is_ready() && !node.has_alarm("cut_off"));

    last.limit_files(Some(256 << 10));
    let mut marks = (0..).map(|number| format!("{number}{}", "x".repeat(30_000)));
    last.until("its disk is full", |node| {
        try_persistent(&first, &marks.next().unwrap());
        node.has_alarm("storage")
    });
    works_during("storage", 500);
    last.limit_files(None);
    last.until("it has room", |node| node.is_ready() && !node.has_alarm("storage"));

    drop((first, second));
    works_during("no_quorum", 200);
    assert_eq!(try_persistent(&last, "refused"), 500);
}

fn without_a_quorum_the_last_member_stays_ready_and_discovers(kind: &Kind) {
    let [last, lost, also_lost] = kind.cluster();
    last.store("app", "kept");
    drop((lost, also_lost));
    shows(&last, "no_quorum", "no quorum");
    assert!(last.log().contains("no_quorum"), "{}", last.log());
    assert_eq!((last.get(PROBE).0, last.stored("app").1.as_str()), (200, "kept"));
    assert_eq!(last.try_store("app", "refused"), 500);
    last.until("the console shows one member as serving", |it| {
        it.get("/console/cluster").1.matches(">serving<").count() == 1
    });
    discovers(&last, "orders");
}

#[test]
fn when_all_disks_are_full_all_members_stay_ready_and_discover() {
    let nodes = cluster_with(&["--log-level=info,tandem_node::health=debug"]);
    nodes[0].publish("app", "kept");
    for node in &nodes {
        node.until_serves("app", "kept");
        // The database reaches this limit before the log does.
        node.limit_files(files(&node.data().join("database")).values().map(|it| it.len() as u64).max());
    }
    nodes[0].try_publish("other", "too much");
    nodes.iter().for_each(|node| shows(node, "storage", "cannot apply changes"));
    for node in &nodes {
        node.until("it has decided to keep its clients", |node| node.log().contains("this node keeps its clients"));
        assert_eq!((node.get(PROBE).0, node.read("app").1.as_str()), (200, "kept"), "{}", node.log());
        discovers(node, &format!("orders{}", node.port));
    }
    nodes.iter().for_each(|node| node.limit_files(None));
    nodes[0].publish("app", "new");
    nodes.iter().for_each(|node| node.until("it is over", |it| !it.has_alarm("storage") && it.read("app").1 == "new"));
}

#[test]
fn a_member_without_the_database_leaves_the_service_only_while_the_others_have_it() {
    let Some(server) = MariaDb::start() else { return };
    let ports: [u16; 3] = ports();
    let relays = ports.map(|port| Relay::open(port, server.port));
    let mut nodes = ports.map(|port| {
        let url = format!("-Ddb.url.0=jdbc:mysql://127.0.0.1:{port}/nacos?connectTimeout=1000&socketTimeout=2000");
        Node { flags: [on_mysql(&server, "nacos"), vec![url]].concat(), ..Node::new() }
    });
    start_cluster(&mut nodes);
    nodes[0].publish("app", "kept");
    nodes.iter().for_each(|node| node.until_serves("app", "kept"));
    relays[0].switch();
    shows(&nodes[0], "database", "database does not respond");
    nodes[0].until("it sheds its clients", |node| node.get(PROBE).0 == 500);
    relays[1..].iter().for_each(Relay::switch);
    for node in &nodes {
        node.until("the fault is shared", |node| node.has_alarm("database") && node.get(PROBE).0 == 200);
        assert_eq!(node.read("app").1, "kept");
    }
    discovers(&nodes[0], "orders");
}

#[test]
fn history_is_bounded_by_count_and_the_disk_is_measured() {
    let node = standalone_with(vec!["-Dtandem.history.max-versions=3".to_owned()]);
    (0..10).for_each(|number| node.publish("app", &format!("version {number}")));
    node.publish("other", "one");
    let count = |name: &str| {
        let page = node.get(&format!("/v1/cs/history?search=accurate&dataId={name}&group=G")).1;
        serde_json::from_str::<serde_json::Value>(&page).unwrap()["totalCount"].clone()
    };
    node.until("three are left", |_| count("app") == 3);
    assert_eq!((count("other"), node.read("app").1.as_str()), (json!(1), "version 9"));
    let [available, size] = ["available", "size"].map(|it| node.metric(&format!("tandem_disk_{it}_bytes")).unwrap());
    assert!(0.0 < available && available <= size);
}

#[test]
fn the_manual_and_the_alert_rules_name_series_that_a_node_has() {
    let [node, _others @ ..] = &cluster();
    (0..9).for_each(|number| anybody(node).register("", &format!("s{number}"), "10.0.0.1", json!({})));
    let series = regex::Regex::new(r#"[`( ](tandem_[a-z_]+(\{name="\w+"\})?)"#).unwrap();
    for path in ["docs/monitor.md", "deploy/prometheus/alerts.yml"] {
        let text = std::fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let names: Vec<_> = series.captures_iter(&text).map(|it| it[1].to_owned()).collect();
        assert!(names.len() > 10);
        // No message has failed here, and only the nodes of `peer_tls` have certificates.
        let absent = ["tandem_sync_failures_total", "tandem_certificate_expiry_timestamp_seconds"];
        for name in names.iter().filter(|name| !absent.contains(&name.as_str())) {
            node.until(name, |node| node.get("/actuator/prometheus").1.lines().any(|it| it.starts_with(name)));
        }
    }
}

#[test]
fn the_series_of_a_removed_member_go() {
    let mut nodes = cluster();
    let (label, sdk) = (format!(r#"peer="127.0.0.1:{}""#, nodes[2].port), Sdk::connect(&anybody(&nodes[0]), "shop"));
    sdk.register("", "web", "10.0.0.1", json!({}));
    nodes[0].until("it has them", |node| node.get("/actuator/prometheus").1.contains(&label));
    nodes[2].kill();
    list_members(&nodes[..2]);
    nodes[0].until("they are gone", |node| !node.get("/actuator/prometheus").1.contains(&label));
}
