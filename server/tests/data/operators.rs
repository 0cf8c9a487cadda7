//! An operator's changes to instances are small entries of the log, and outlast restarts.

use serde_json::Value;

use super::kinds::Kind;
use super::node::{AS_1_4, Node, cluster, cluster_with, files};
use super::released::Fixture;

/// The last octet of each instance with this value, sorted.
fn having(node: &Node, service: &str, field: &str, value: impl Into<Value>) -> Vec<usize> {
    let (_, body) = node.get(&format!("/v2/ns/catalog/instances?serviceName={service}&pageNo=1&pageSize=1000"));
    let (answer, value) = (serde_json::from_str::<Value>(&body).unwrap_or_default(), value.into());
    let all = answer["data"]["instances"].as_array().into_iter().flatten().filter(|it| it[field] == value);
    let mut found: Vec<_> =
        all.map(|it| it["ip"].as_str().unwrap().rsplit('.').next().unwrap().parse().unwrap()).collect();
    found.sort_unstable();
    found
}

fn instance(service: &str, number: usize) -> String {
    format!("serviceName={service}&ip=127.0.0.{number}&port=80&ephemeral=false")
}

/// Creates a service of persistent instances without a health check.
fn create(node: &Node, service: &str, instances: usize) {
    node.write("POST /v1/ns/service", &format!("serviceName={service}"));
    let checker = "checkPort=80&useInstancePort4Check=true&healthChecker=%7B%22type%22%3A%22NONE%22%7D";
    node.write("PUT /v1/ns/cluster", &format!("serviceName={service}&clusterName=DEFAULT&{checker}"));
    (1..=instances).for_each(|number| node.write("POST /v1/ns/instance", &instance(service, number)));
}

#[test]
fn a_health_that_was_set_by_hand_outlasts_restarts_and_ends_with_its_instance() {
    let mut nodes = cluster_with(&[AS_1_4]);
    create(&nodes[0], "web", 5);
    let all_show = |nodes: &[Node], unhealthy: &[usize]| {
        for node in nodes {
            node.until("the marks are shown", |node| having(node, "web", "healthy", false) == unhealthy);
        }
    };
    let ways = ["PUT /v1/ns/health/instance", "PUT /v2/ns/health/instance", "PATCH /v1/ns/instance"];
    for (number, (line, node)) in (1..).zip(ways.iter().zip(&nodes)) {
        node.write(line, &format!("{}&healthy=false", instance("web", number)));
    }
    all_show(&nodes, &[1, 2, 3]);
    for from_snapshot in [false, true] {
        nodes.iter().filter(|_| from_snapshot).for_each(Node::snapshot);
        nodes.iter_mut().for_each(Node::kill);
        nodes.iter_mut().for_each(|node| _ = node.start());
        all_show(&nodes, &[1, 2, 3]);
    }
    nodes[1].write(ways[1], &format!("{}&healthy=true", instance("web", 1)));
    nodes[1].write(&format!("DELETE /v1/ns/instance?{}", instance("web", 2)), "");
    [2, 3].iter().for_each(|number| nodes[1].write("POST /v1/ns/instance", &instance("web", *number)));
    for node in 0..3 {
        nodes[node].start().until_ready();
        all_show(&nodes, &[3]);
    }
}

at_both_kinds!(
    a_change_of_health_undoes_no_registration (nacos2 at night),
);

fn a_change_of_health_undoes_no_registration(kind: &Kind) {
    let nodes = kind.cluster();
    create(&nodes[0], "web", 30);
    nodes.iter().for_each(|node| node.until("all are there", |it| having(it, "web", "weight", 1.0).len() == 30));
    for number in 1..=30 {
        let (nodes, form) = (&nodes, &instance("web", number));
        std::thread::scope(|scope| {
            scope.spawn(move || nodes[number % 3].write("POST /v1/ns/instance", &format!("{form}&weight=2")));
            nodes[number / 3 % 3].write("PUT /v2/ns/health/instance", &format!("{form}&healthy=false"));
        });
    }
    nodes.iter().for_each(|node| node.until("none is undone", |it| having(it, "web", "weight", 2.0).len() == 30));
}

#[test]
fn stop_hooks_that_meet_all_succeed_and_a_late_one_writes_no_more_than_an_early_one() {
    let nodes = cluster();
    create(&nodes[0], "web", 0);
    let logged = || files(&nodes[0].folder().join("log")).values().flatten().filter(|byte| **byte != 0).count();
    let take_offline = |first: usize| {
        let before = logged();
        std::thread::scope(|scope| {
            for (number, node) in (first..first + 30).zip(nodes.iter().cycle()) {
                let form = format!("{}&enabled=false", instance("web", number));
                scope.spawn(move || assert_eq!(node.send("PUT /v2/ns/instance", &form).0, 200));
            }
        });
        logged() - before
    };
    nodes
        .iter()
        .for_each(|node| node.until("it has the service", |it| it.get("/v2/ns/service?serviceName=web").0 == 200));
    let written: Vec<_> = (0..8).map(|round| take_offline(1 + 30 * round)).collect();
    assert!(written.iter().all(|bytes| *bytes < 30 * 1024), "{written:?}");
    [1, 240, 241].iter().for_each(|number| nodes[0].write("POST /v2/ns/instance", &instance("web", *number)));
    nodes[2].until("two are offline", |node| having(node, "web", "enabled", false) == [1, 240]);
}

#[test]
fn changes_of_format_3_are_continued_by_address() {
    let mut node = Node::new();
    Fixture::unpack_at(&node, "ee24a25");
    node.start().until_ready();
    node.write("PATCH /v1/ns/instance", &format!("{}&enabled=false", instance("orders", 2)));
    node.snapshot();
    node.start().until_ready();
    assert_eq!(
        [having(&node, "orders", "enabled", false), having(&node, "orders", "weight", 2.5)],
        [vec![1, 2], vec![2]]
    );
}
