//! Members stop, die and return, and clients do not notice.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use rustix::process::{Signal, kill_process};
use serde_json::json;
use tandem_test_support::wait::{PATIENCE, until, until_ok};

use super::clients::{Api, Sdk};
use super::kinds::Kind;
use super::node::{Node, list_members, start_cluster};
use super::relay::behind_relays;

at_both_kinds!(
    no_registration_fails_while_a_member_restarts,
    a_client_that_has_moved_from_a_dead_member_can_deregister,
    members_have_one_id_and_compare_their_replicas (nacos2 at night),
    a_backup_without_a_quorum_says_so,
    the_only_copy_is_kept_when_a_majority_loses_its_disks,
    a_running_leader_that_the_others_no_longer_list_leaves_the_voters (nacos2 at night),
    a_removed_leader_passes_over_a_voter_whose_raft_port_hangs (nacos2 at night),
);

fn anybody(node: &Node) -> Api<'_> {
    Api { node, token: String::new() }
}

/// Registers at the other two while the first member stops and starts. Returns the failures.
pub(super) fn failures_during_a_restart([restarted, staying @ ..]: &mut [Node; 3]) -> Vec<(u16, String)> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let writes = (1..30).cycle().zip(staying.iter().cycle()).take_while(|_| !is_done.load(Relaxed));
            let register = |(port, node): (u16, &Node)| {
                node.send("POST /v1/ns/instance", &format!("serviceName=web{}&ip=127.0.0.1&port={port}", port % 5))
            };
            writes.map(register).filter(|(status, _)| *status != 200).collect()
        });
        let restart = scope.spawn(|| {
            kill_process(restarted.pid(), Signal::TERM).unwrap();
            until("it has stopped", || restarted.exit_code().is_some());
            restarted.start().until_ready();
        });
        let restart = restart.join();
        is_done.store(true, Relaxed);
        restart.and(writer.join()).unwrap()
    })
}

fn no_registration_fails_while_a_member_restarts(kind: &Kind) {
    assert_eq!(failures_during_a_restart(&mut kind.cluster()), []);
}

/// The first member dies with a client, which registers at the second one and deregisters there.
pub(super) fn move_and_deregister(nodes: &mut [Node; 3]) {
    let former = Sdk::connect(&anybody(&nodes[0]), "shop");
    former.register("", "shop", "127.0.0.8", json!({"at": "first"}));
    let lists = |node: &Node, words: &str| node.get("/v1/ns/instance/list?serviceName=shop").1.contains(words);
    nodes.iter().for_each(|node| node.until("it is listed", |node| lists(node, "first")));
    nodes[0].kill();
    let (killed, moved) = (Instant::now(), Sdk::connect(&anybody(&nodes[1]), "shop"));
    moved.register("", "shop", "127.0.0.8", json!({"at": "second"}));
    let instance = json!({"ip": "127.0.0.8", "port": 8080});
    let request = json!({"groupName": "DEFAULT_GROUP", "serviceName": "shop", "type": "deregisterInstance", "instance": instance});
    moved.done("InstanceRequest", request);
    for node in &nodes[1..] {
        node.until("it is gone", |node| lists(node, r#""hosts":[]"#));
    }
    assert!(killed.elapsed() < Duration::from_secs(30), "it has only expired with its holder");
    nodes[0].start().until_ready();
    assert!(lists(&nodes[0], r#""hosts":[]"#));
}

fn a_client_that_has_moved_from_a_dead_member_can_deregister(kind: &Kind) {
    move_and_deregister(&mut kind.cluster());
}

fn members_have_one_id_and_compare_their_replicas(kind: &Kind) {
    let mut nodes = kind.cluster_with(&["-Dtandem.check-interval-secs=2"]);
    nodes[0].fill(0);
    let id = |node: &Node| std::fs::read_to_string(node.groups().join("cluster")).ok();
    for node in &nodes {
        node.until("the console says that they agree", |node| {
            node.get("/console/cluster").1.contains(r#"id="replicas" class="good""#)
        });
        node.until("it has the id", |node| id(node).is_some() && id(node) == id(&nodes[0]));
        assert_eq!(node.metric(r#"tandem_storage_checks_total{result="different"}"#).unwrap_or_default(), 0.0);
    }
    let [_first, _second, mut stranger] = kind.cluster();
    stranger.until("it has another id", |node| id(node).is_some());
    stranger.kill();
    (stranger.port, stranger.flags) = (nodes[2].port, nodes[2].flags.clone());
    stranger.save("conf/cluster.conf", std::fs::read(nodes[2].home.path().join("conf/cluster.conf")).unwrap());
    nodes[2].kill();
    assert!(stranger.refusal().unwrap().contains("data of another cluster"));
}

fn a_backup_without_a_quorum_says_so(kind: &Kind) {
    let [last, lost, also_lost] = kind.cluster();
    last.store("app", "kept");
    drop((lost, also_lost));
    last.until("it has no leader", |node| node.has_alarm("no_quorum"));
    let file = last.home.path().join("backup");
    let said = last.run(&["backup", super::node::text(&file)]);
    assert!(said.contains("no leader confirmed") && said.contains(&last.counted(1)), "{said}");
}

fn the_only_copy_is_kept_when_a_majority_loses_its_disks(kind: &Kind) {
    let mut nodes = kind.cluster();
    nodes[0].store("app", "kept");
    nodes[0].until_stored("app", "kept");
    nodes.iter_mut().for_each(Node::kill);
    nodes[1..].iter().for_each(|node| std::fs::remove_dir_all(node.data()).unwrap());
    start_cluster(&mut nodes);
    nodes.iter().for_each(|node| node.until_stored("app", "kept"));
}

/// Five nodes in the order of their addresses.
fn five(kind: &Kind) -> [Node; 5] {
    let mut nodes: [Node; 5] = kind.nodes(&[""; 0]);
    nodes.sort_by_key(|node| node.port);
    nodes
}

fn names(node: &Node, voter: &Node) -> bool {
    node.get("/v1/core/cluster/self").1.contains(&format!("127.0.0.1:{}", voter.port - 1000))
}

/// Waits until all nodes vote, and rotates the leader to the front. Returns its former position.
fn leader_first(nodes: &mut [Node]) -> usize {
    nodes.iter().for_each(|node| node.until("all vote", |node| nodes.iter().all(|voter| names(node, voter))));
    let leader = until_ok(PATIENCE, || nodes.iter().position(Node::leads).ok_or("no leader"));
    nodes.rotate_left(leader);
    leader
}

fn a_running_leader_that_the_others_no_longer_list_leaves_the_voters(kind: &Kind) {
    let mut nodes = five(kind);
    start_cluster(&mut nodes);
    leader_first(&mut nodes);
    // The leader's first choice of a successor is removed with it.
    let (removed, staying) = nodes.split_at(2);
    list_members(staying);
    for node in staying {
        node.until("three vote", |node| names(node, node) && !removed.iter().any(|voter| names(node, voter)));
    }
    nodes[..3].iter_mut().for_each(Node::kill);
    nodes[3].until("two are a quorum", |node| node.try_store("later", "1") == 200);
}

fn a_removed_leader_passes_over_a_voter_whose_raft_port_hangs(kind: &Kind) {
    let (mut nodes, relays) = behind_relays(five(kind));
    let first_choice = (leader_first(&mut nodes) + 1) % 5;
    relays[5 + first_choice].switch();
    list_members(&nodes[1..]);
    for node in &nodes[2..] {
        node.until("four vote", |node| names(node, node) && !names(node, &nodes[0]));
    }
}
