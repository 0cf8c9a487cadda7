//! A member judges persistent instances only by the present settings of their cluster.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::Value;

use super::health::relayed_cluster;
use super::kinds::Kind;
use super::node::Node;

at_both_kinds!(
    a_member_that_starts_with_old_settings_checks_nothing (nacos2 at night),
);

/// So many that every member owns one, whether services or addresses have owners.
const INSTANCES: usize = 40;
/// How long the result of a check waits for a leader.
const LEADER_WAIT: Duration = Duration::from_secs(8);

/// Persistent instances with the default check by TCP, each in a service of its own.
fn listening(nodes: &[Node]) -> Vec<TcpListener> {
    let listeners: Vec<_> = (0..INSTANCES).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    for (number, listener) in listeners.iter().enumerate() {
        let port = listener.local_addr().unwrap().port();
        listener.set_nonblocking(true).unwrap();
        nodes[0]
            .write("POST /v1/ns/instance", &format!("serviceName=s{number}&ip=127.0.0.1&port={port}&ephemeral=false"));
    }
    nodes.iter().for_each(|node| node.until("all are there", |it| healthy(it) == INSTANCES));
    listeners
}

/// Gives every service the check `NONE`.
fn end_checks(nodes: &[Node]) {
    let none =
        "clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true&healthChecker=%7B%22type%22%3A%22NONE%22%7D";
    (0..INSTANCES).for_each(|number| nodes[0].write("PUT /v1/ns/cluster", &format!("serviceName=s{number}&{none}")));
    nodes.iter().for_each(until_unchecked);
}

fn until_unchecked(node: &Node) {
    let last = format!("/v1/ns/service?serviceName=s{}", INSTANCES - 1);
    node.until("it has the new settings", |it| it.get(&last).1.contains("NONE"));
}

fn healthy(node: &Node) -> usize {
    let is_healthy = |number: &usize| {
        let (_, list) = node
            .get(&format!("/v1/ns/catalog/instances?serviceName=s{number}&clusterName=DEFAULT&pageNo=1&pageSize=1"));
        serde_json::from_str::<Value>(&list).unwrap_or_default()["list"][0]["healthy"] == true
    };
    (0..INSTANCES).filter(is_healthy).count()
}

fn a_member_that_starts_with_old_settings_checks_nothing(kind: &Kind) {
    let mut nodes = kind.cluster();
    let listeners = listening(&nodes);
    nodes[2].snapshot();
    nodes[2].kill();
    end_checks(&nodes[..2]);
    nodes.iter_mut().for_each(Node::kill);
    let new_checks = || listeners.iter().map(|it| it.incoming().map_while(Result::ok).count()).sum::<usize>();
    new_checks();
    nodes[2].start();
    // A starting node raises this alarm after 15 s, and the first check of a cluster is due within 8 s.
    nodes[2].until("it misses the quorum", |node| node.log().contains("no_quorum"));
    assert_eq!(new_checks(), 0, "{}", nodes[2].log());
}

/// Such a cluster has the settings in one Raft group and the health in another.
#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn a_member_of_nacos_2_that_has_missed_new_settings_stores_no_result() {
    let Some(kind) = Kind::nacos2() else { return };
    let (nodes, [raft, _others @ ..]) = relayed_cluster(&kind, &[""; 0]);
    let listeners = listening(&nodes);
    raft.switch();
    end_checks(&nodes[..2]);
    drop(listeners);
    nodes[2].until("its checks fail", |node| node.log().contains("a health check"));
    raft.switch();
    until_unchecked(&nodes[2]);
    std::thread::sleep(LEADER_WAIT);
    nodes.iter().for_each(|node| assert_eq!(healthy(node), INSTANCES, "{}", nodes[2].log()));
}
