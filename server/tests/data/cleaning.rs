//! What an operator has set ends when the manual says, and only by the word of a node that knows the clients of a majority.

use serde_json::json;

use super::clients::{Api, PASSWORD, Sdk, anybody, closed_node};
use super::kinds::Kind;
use super::node::{AS_1_4, Node, standalone_with};
use super::relay::{Relay, behind_relays};

at_both_kinds!(
    a_member_without_the_clients_of_the_others_sheds_its_own_and_removes_nothing (both at night),
    the_services_of_a_member_that_nobody_can_call_move_to_the_others (nacos2 at night),
);

/// Settings outlast their instances by a second, and the log shows when a node decides to keep them.
const HASTY: [&str; 4] = [
    "--log-level=info,tandem_naming_service::cleaner=debug",
    "-Dnacos.naming.clean.expired-metadata.expired-time=1000",
    "-Dnacos.naming.empty-service.clean.initial-delay-ms=0",
    "-Dnacos.naming.empty-service.clean.period-time-ms=200",
];

/// Gives six services a client at this node, a threshold, and takes the instance offline.
fn operate(node: &Node) -> Sdk {
    let sdk = Sdk::connect(&anybody(node), "shop");
    for number in 0..6 {
        sdk.register("", &format!("s{number}"), "10.0.0.1", json!({}));
        node.write("PUT /v2/ns/service", &format!("serviceName=s{number}&protectThreshold=0.5"));
        node.write("PUT /v2/ns/instance", &format!("serviceName=s{number}&ip=10.0.0.1&port=8080&enabled=false"));
    }
    sdk
}

fn has_settings(node: &Node) -> bool {
    (0..6).all(|number| {
        node.get(&format!("/v2/ns/service?serviceName=s{number}")).1.contains(r#""protectThreshold":0.5"#)
            && node
                .get(&format!("/v2/ns/catalog/instances?serviceName=s{number}&pageNo=1&pageSize=9"))
                .1
                .contains(r#""enabled":false"#)
    })
}

fn a_member_without_the_clients_of_the_others_sheds_its_own_and_removes_nothing(kind: &Kind) {
    let (nodes, relays) = behind_relays::<3>(kind.nodes(&HASTY));
    let (_held, mut sent_away) = (operate(&nodes[0]), Sdk::connect(&anybody(&nodes[2]), "shop"));
    relays[2].switch();
    nodes[2].until("it sheds its clients", |node| node.has_alarm("isolated") && !node.is_ready());
    sent_away.told("ConnectResetRequest");
    assert_eq!(nodes[2].get("/v1/ns/instance/list?serviceName=s0").0, 503);
    assert!(nodes[..2].iter().all(|node| node.is_ready() && !node.has_alarm("isolated")));

    // The fault of all members takes none out.
    relays[..2].iter().for_each(Relay::switch);
    nodes
        .iter()
        .for_each(|node| node.until("the fault is shared", |node| node.has_alarm("isolated") && node.is_ready()));
    nodes[2].until("it has forgotten the others' clients", |node| {
        !node.get("/v2/ns/catalog/instances?serviceName=s0&pageNo=1&pageSize=9").1.contains("10.0.0.1")
    });
    nodes[2].until("it has decided to keep the settings", |node| node.log().contains("data without instances is kept"));
    assert!(has_settings(&nodes[0]) && nodes.iter().all(Node::is_ready));
    relays[..3].iter().for_each(Relay::switch);
    for node in &nodes {
        node.until("it has all settings", |node| !node.has_alarm("isolated") && has_settings(node));
    }
}

fn the_services_of_a_member_that_nobody_can_call_move_to_the_others(kind: &Kind) {
    let mut nodes = kind.nodes(&HASTY);
    if matches!(kind, Kind::Own) {
        // Later versions have no endpoint that names the owner of a service.
        nodes.iter_mut().for_each(|node: &mut Node| node.flags.push(AS_1_4.to_owned()));
    }
    let (nodes, relays) = behind_relays::<3>(nodes);
    let owns_services = |node: &Node| {
        let owner = |number| node.get(&format!("/v1/ns/operator/distro/server?serviceName=DEFAULT_GROUP@@s{number}")).1;
        (0..3).any(|number| owner(number).contains(&format!(":{}", node.port)))
    };
    let deaf = nodes.iter().position(|node| !node.leads()).unwrap();
    // Its HTTP port, then that and its Raft port.
    for (port, blocked) in [(1, &[deaf][..]), (2, &[deaf, deaf + 3])] {
        blocked.iter().for_each(|at| relays[*at].switch());
        nodes[deaf].until("it sheds its clients", |node| !node.is_ready());
        for number in 0..3 {
            let form = format!("serviceName=s{number}&ip=10.0.0.1&port={port}");
            nodes[(deaf + 1) % 3].until("it registers", |node| node.send("POST /v1/ns/instance", &form).0 == 200);
        }
        blocked.iter().for_each(|at| relays[*at].switch());
        nodes[deaf].until("it has its share again", |node| node.is_ready() && owns_services(node));
    }
}

#[test]
fn settings_end_after_their_instances_across_a_restart_and_a_health_check_waits() {
    let flags = [&HASTY[..], &["-Dnacos.naming.clean.expired-metadata.expired-time=5000"]].concat();
    let mut node = standalone_with(flags.iter().map(ToString::to_string).collect());
    node.write("POST /v1/ns/service", "serviceName=db");
    let checker = "checkPort=80&useInstancePort4Check=true&healthChecker=%7B%22type%22%3A%22NONE%22%7D";
    node.write("PUT /v1/ns/cluster", &format!("serviceName=db&clusterName=DEFAULT&{checker}"));
    let sdk = operate(&node);
    node.until("it has noted the instances", |node| {
        let noted = std::fs::read_to_string(node.data().join("used-settings.json")).unwrap_or_default();
        noted.matches("@@s5").count() == 2
    });
    node.start().until_ready();
    drop(sdk);
    node.until("the settings end", |node| {
        let log = std::fs::read_to_string(node.home.path().join("logs/audit-changes.jsonl")).unwrap();
        ["instance.reset", "service.delete"].iter().all(|action| log.matches(action).count() == 6)
    });
    let successor = Sdk::connect(&anybody(&node), "shop");
    successor.register("", "s0", "10.0.0.1", json!({}));
    assert_eq!(anybody(&node).hosts("", "s0"), ["10.0.0.1 1.0"]);
    assert!(node.get("/v1/ns/service?serviceName=db").1.contains("NONE"));
}

#[test]
fn an_edit_in_the_console_leaves_the_other_fields_to_the_client() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let sdk = Sdk::connect(&admin, "shop");
    let register = |service: &str, weight: f64, enabled: bool| {
        let instance = json!({"ip": "10.0.0.1", "port": 80, "weight": weight, "enabled": enabled});
        let request = json!({"groupName": "DEFAULT_GROUP", "serviceName": service, "type": "registerInstance", "instance": instance});
        sdk.done("InstanceRequest", request);
    };
    let edit = |page: &str, service: &str, form: &str| {
        let line = format!("POST /console/{page}?ns=&service=DEFAULT_GROUP@@{service}&instance=DEFAULT/80/10.0.0.1");
        assert_eq!(admin.browse(&line, form).0, 303, "{form}");
    };
    register("noted", 5.0, false);
    edit("instance", "noted", "do=save&metadata=%7B%22note%22%3A%22x%22%7D");
    assert_eq!(admin.hosts("", "noted"), [""; 0]);
    register("noted", 7.0, true);
    assert_eq!(admin.hosts("", "noted"), ["10.0.0.1 7.0"]);
    let list = admin.done("GET /v1/ns/instance/list", &[("serviceName", "noted")]);
    assert!(list.contains(r#""metadata":{"note":"x"}"#), "{list}");

    register("weighed", 5.0, true);
    edit("service", "weighed", "do=weight&weight=2&ip=10.0.0.1&port=80&cluster=DEFAULT");
    assert_eq!(admin.hosts("", "weighed"), ["10.0.0.1 2.0"]);
    register("weighed", 5.0, false);
    assert_eq!(admin.hosts("", "weighed"), [""; 0]);
}
