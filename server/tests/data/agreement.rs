//! Members that differ in authentication, API version or database share no data, in whatever order they start.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::sweep;
use tandem_test_support::wait::until;

use super::clients::{Api, PASSWORD};
use super::kinds::STATED;
use super::moving::on_mysql;
use super::node::{KEY, Node, cluster_with, list_members, start_cluster};

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
const OPEN: &str = "-Dnacos.core.auth.enabled=false";
const CLOSED: &str = "-Dnacos.core.auth.enabled=true";
const LOGIN: &str = "username=nacos&password=hunter2-of-the-admin";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Cluster {
    /// The first node was standalone, and has data in its embedded database.
    Grown,
    NewEmbedded,
    NewWithServer,
    NewOfNacos2,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Mismatch {
    Authentication,
    Version,
    Database,
}

#[derive(Debug, Clone, Copy)]
struct Case {
    cluster: Cluster,
    order: [usize; 3],
    /// Whether the second node has the wrong setting too. The third one always has it.
    has_two_wrong: bool,
    starts_together: bool,
}

fn closed_flags() -> Vec<String> {
    vec![CLOSED.to_owned(), format!("-Dnacos.core.auth.default.token.secret.key={KEY}"), PASSWORD.to_owned()]
}

fn is_listening(node: &Node) -> bool {
    node.get("/v1/console/health/liveness").0 != 0
}

/// Publishes at every node, and checks that no node shows a stranger what any node has acknowledged.
fn publish_and_peek(nodes: &[Node], acknowledged: &mut Vec<String>, case: &Case) {
    for node in nodes {
        let name = format!("app{}-{}", node.port, acknowledged.len());
        if node.try_publish(&name, &format!("secret&{LOGIN}")).0 == 200 {
            acknowledged.push(name);
        }
    }
    for node in nodes {
        for name in acknowledged.iter().rev().take(3) {
            assert_ne!(node.read(name).0, 200, "a stranger reads {name} in {case:?}\n{}", node.log());
        }
    }
}

fn run(server: &MariaDb, mismatch: Mismatch, case: Case) {
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node::new());
    let mut right = closed_flags();
    right.push("-Dtandem.compat=2.3".to_owned());
    if matches!(case.cluster, Cluster::NewWithServer | Cluster::NewOfNacos2) {
        right.extend(on_mysql(server, &format!("shared{}", nodes[0].port)));
    }
    right.extend((case.cluster == Cluster::NewOfNacos2).then(|| STATED.to_owned()));
    let wrong_nodes = if case.has_two_wrong { 1..3 } else { 2..3 };
    for (index, node) in nodes.iter_mut().enumerate() {
        node.flags = right.clone();
        if wrong_nodes.contains(&index) {
            node.flags.extend(match mismatch {
                Mismatch::Authentication => vec![OPEN.to_owned()],
                Mismatch::Version => vec![format!("-Dtandem.compat=2.{}", 3 + index)],
                Mismatch::Database => on_mysql(server, &format!("own{}", node.port)),
            });
        }
    }
    let mut acknowledged = Vec::new();
    if case.cluster == Cluster::Grown {
        nodes[0].start().until_ready();
        nodes[0].publish("first", &format!("secret&{LOGIN}"));
        nodes[0].kill();
        acknowledged.push("first".to_owned());
    }

    list_members(&nodes);
    for index in case.order {
        nodes[index].start();
        if !case.starts_together {
            until("the node listens or has ended", || {
                is_listening(&nodes[index]) || nodes[index].exit_code().is_some()
            });
            publish_and_peek(&nodes, &mut acknowledged, &case);
        }
    }
    until(format_args!("a node refuses in {case:?}"), || {
        publish_and_peek(&nodes, &mut acknowledged, &case);
        nodes.iter_mut().any(|node| node.exit_code().is_some())
    });
    for node in &mut nodes {
        if node.exit_code().is_some() {
            assert!(node.log().contains("tandem.cluster.tolerate="), "{case:?}\n{}", node.log());
        }
    }
    publish_and_peek(&nodes, &mut acknowledged, &case);
    assert!(nodes[wrong_nodes.clone()].iter().all(|node| !node.is_ready()), "{case:?}");

    // The operator corrects the settings. A node that matched neither of the others may have refused too.
    nodes.iter_mut().for_each(|node| node.flags = right.clone());
    start_cluster(&mut nodes);
    for node in &nodes {
        for name in &acknowledged {
            let path = format!("/v1/cs/configs?dataId={name}&group=G&{LOGIN}");
            node.until(&format!("{name} is served in {case:?}"), |node| node.get(&path) == (200, "secret".to_owned()));
        }
    }
}

/// Runs every order. `cargo test` draws one kind of cluster for each order, and the whole sweep takes all combinations.
fn in_every_order(mismatch: Mismatch, seed: u64) {
    let Some(server) = MariaDb::start() else { return };
    let mut random = SmallRng::seed_from_u64(seed);
    let clusters = [Cluster::Grown, Cluster::NewWithServer, Cluster::NewOfNacos2, Cluster::NewEmbedded];
    for (turn, order) in ORDERS.into_iter().enumerate() {
        for cluster in clusters.into_iter().cycle().skip(turn).take(sweep::size(1, clusters.len())) {
            for has_two_wrong in sweep::sample([false, true], 1, &mut random) {
                run(
                    &server,
                    mismatch,
                    Case { cluster, order, has_two_wrong, starts_together: random.random_bool(0.3) },
                );
            }
        }
    }
}

#[test]
fn open_nodes_do_not_join_a_member_with_authentication() {
    in_every_order(Mismatch::Authentication, 1);
}

#[test]
fn nodes_with_another_version_do_not_join() {
    in_every_order(Mismatch::Version, 2);
}

#[test]
fn nodes_with_another_database_do_not_join() {
    in_every_order(Mismatch::Database, 3);
}

#[test]
fn new_nodes_that_start_first_adopt_the_version_of_the_member_with_data() {
    let flags = ["-Dnacos.deployment.type=server", PASSWORD, &closed_flags()[1]];
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node::with(&flags));
    nodes[0].flags.push("-Dtandem.compat=3.1".to_owned());
    nodes[0].start().until_ready();
    nodes[0].publish("app", "kept");
    nodes[0].kill();
    nodes[0].flags.pop();

    list_members(&nodes);
    nodes[1..].iter_mut().for_each(|node| node.start().until("it listens", is_listening));
    // A restart must not turn the guess into something that the home remembers.
    nodes[1].start().until("it listens", is_listening);
    nodes[0].start();
    for node in &nodes {
        node.until_serves("app", "kept");
        assert!(node.get("/v3/admin/core/state").1.contains(r#""version":"3.1.0""#), "{}", node.log());
        assert_eq!(node.get("/v3/admin/cs/config/list?dataId=&groupName=").0, 403);
    }
}

#[test]
fn authentication_can_be_switched_on_node_by_node_and_has_an_alarm_meanwhile() {
    let mut nodes = cluster_with(&[OPEN]);
    nodes[0].publish("app", "secret");
    for index in 0..3 {
        nodes[index].flags = closed_flags();
        nodes[index].start().until_ready();
        assert_eq!(nodes[index].read("app").0, 403);
        let is_complete = index == 2;
        for node in &nodes {
            node.until("the alarm shows the state", |node| node.has_alarm("other_settings") != is_complete);
        }
    }
    assert_eq!(Api::admin(&nodes[1]).ask("GET /v1/cs/configs", &[("dataId", "app"), ("group", "G")]).1, "secret");
}

#[test]
fn a_member_that_was_left_open_serves_nobody_after_a_restart_of_all() {
    let Some(server) = MariaDb::start() else { return };
    let database = on_mysql(&server, "left_open");
    let mut nodes = cluster_with(&database.iter().map(String::as_str).chain([OPEN]).collect::<Vec<_>>());
    nodes[0].publish("app", "secret");
    nodes.iter_mut().for_each(Node::kill);

    let [forgotten, closed, _] = &mut nodes;
    forgotten.start().until("it waits", |node| node.log().contains("serves no clients until it has compared"));
    assert_eq!(forgotten.read("app").0, 503);
    closed.flags = [database, closed_flags()].concat();
    closed.start();
    until("the open member stops", || {
        assert_ne!(forgotten.read("app").0, 200);
        forgotten.exit_code().is_some()
    });
    assert!(forgotten.log().contains("would serve its data to anybody"), "{}", forgotten.log());
}

#[test]
fn members_with_authentication_form_a_cluster_at_several_loopback_addresses() {
    let addresses = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];
    let mut nodes = addresses.map(|address| Node { address, ip: address, flags: closed_flags(), ..Node::new() });
    start_cluster(&mut nodes);
    nodes[0].publish("app", &format!("secret&{LOGIN}"));
    nodes[2].until("it serves", |node| node.get(&format!("/v1/cs/configs?dataId=app&group=G&{LOGIN}")).1 == "secret");
    assert_eq!(nodes[2].read("app").0, 403);
}

#[test]
fn a_member_with_authentication_that_waits_for_its_cluster_responds_with_503() {
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node { flags: closed_flags(), ..Node::new() });
    list_members(&nodes);
    let [alone, ..] = &mut nodes;
    alone.start().until("it waits", |node| node.log().contains("serves no clients until it has compared"));
    assert_eq!(alone.get(&format!("/v1/cs/configs?dataId=app&group=G&{LOGIN}")).0, 503);
}
