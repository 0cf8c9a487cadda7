//! The limit on the memory of instances.

use serde_json::{Value, json};

use super::clients::{Api, Sdk, encoded};
use super::node::{AS_1_4, Node, standalone_as_1_4, start_cluster};

const LIMIT: &str = "-Dtandem.max-instance-memory=1MB";
const SETTING: &str = "tandem.max-instance-memory";

/// Metadata of about 100 KB, of which ten instances fit. They need no heartbeats for ten minutes.
fn large() -> Value {
    json!({"a": "x".repeat(100_000), "preserved.heart.beat.timeout": "600000", "preserved.ip.delete.timeout": "600000"})
}

fn form(service: &str, port: usize, metadata: &Value) -> String {
    let (port, metadata) = (port.to_string(), metadata.to_string());
    encoded(&[("serviceName", service), ("ip", "127.0.0.9"), ("port", &port), ("metadata", &metadata)])
}

fn registers(sdk: &Sdk, service: &str, metadata: &Value) -> bool {
    let instance = json!({"ip": "127.0.0.9", "port": 1, "metadata": metadata});
    let request = json!({"groupName": "G", "serviceName": service, "type": "registerInstance", "instance": instance});
    let response = sdk.ask("InstanceRequest", request);
    assert!(response["resultCode"] == 200 || response.to_string().contains(SETTING), "{response}");
    response["resultCode"] == 200
}

fn connect(node: &Node) -> Sdk {
    Sdk::connect(&Api { node, token: String::new() }, "shop")
}

fn count(node: &Node, service: &str) -> usize {
    node.get(&format!("/v1/ns/instance/list?serviceName={service}")).1.matches(r#""ip":"#).count()
}

#[test]
fn every_way_to_register_stops_at_the_limit_and_removals_make_room() {
    let node = standalone_as_1_4(&[LIMIT.to_owned()]);
    node.write("POST /v1/ns/instance", "serviceName=small&ip=127.0.0.9&port=1");
    let post = |port: &usize| node.send("POST /v1/ns/instance", &form("web", *port, &large())).0 == 200;
    assert_eq!((1..20).take_while(post).count(), 10);

    let beat = json!({"ip": "127.0.0.9", "port": 1, "metadata": large()}).to_string();
    let new = form("new", 1, &large());
    let larger = form("small", 1, &large());
    for (line, form) in [
        ("POST /v1/ns/instance", format!("{new}&ephemeral=false")),
        ("PUT /v1/ns/instance", new.clone()),
        ("PUT /v1/ns/instance/beat", encoded(&[("serviceName", "new"), ("beat", &beat)])),
        ("POST /v2/ns/instance", new.clone()),
        ("POST /v2/ns/instance", format!("{new}&ephemeral=false")),
        ("POST /v3/client/ns/instance", new.clone()),
        ("POST /v3/admin/ns/instance", new.clone()),
        ("POST /v1/ns/instance", larger.clone()),
        ("PATCH /v1/ns/instance", larger.clone()),
        ("PUT /v2/ns/instance", larger.clone()),
        ("PUT /v1/ns/instance/metadata/batch", format!("{larger}&consistencyType=ephemeral")),
    ] {
        let (status, body) = node.send(line, &form);
        assert!(status >= 500 && body.contains(SETTING), "{line}: {status} {body}");
    }
    let sdk = connect(&node);
    assert!(!registers(&sdk, "new", &large()));
    let instance = json!({"ip": "127.0.0.9", "port": 1, "metadata": large()});
    for (kind, mut request) in [
        ("BatchInstanceRequest", json!({"type": "batchRegisterInstance", "instances": [instance]})),
        ("PersistentInstanceRequest", json!({"type": "registerInstance", "instance": instance})),
    ] {
        request["groupName"] = "G".into();
        request["serviceName"] = "new".into();
        assert!(sdk.ask(kind, request).to_string().contains(SETTING), "{kind}");
    }
    assert!(node.log().contains(&format!("raise {SETTING}")));

    node.write("PUT /v2/ns/instance", "serviceName=web&ip=127.0.0.9&port=2&enabled=false");
    assert!(post(&1), "a known instance registers again");
    node.write("DELETE /v1/ns/instance", "serviceName=web&ip=127.0.0.9&port=1");
    assert!(registers(&sdk, "new", &large()) && registers(&sdk, "new", &large()));
    let reconnected = connect(&node);
    assert!(registers(&reconnected, "new", &large()) && !registers(&reconnected, "other", &large()));
    assert!(!post(&1));
    drop((sdk, reconnected));
    node.until("the end of the connections makes room", |_| post(&1));
}

#[test]
fn the_metadata_of_an_operator_counts_too() {
    let node = standalone_as_1_4(&[LIMIT.to_owned()]);
    node.write("POST /v2/ns/instance", &form("web", 1, &large()));
    let put = |port: &usize| node.send("PUT /v2/ns/instance", &form("web", *port, &large())).0 == 200;
    assert_eq!((1..20).take_while(put).count(), 9);
    assert!(put(&1), "it replaces as much");
}

#[test]
fn replication_and_stored_data_pass_the_limit() {
    let mut nodes = [Node::with(&[AS_1_4]), Node::with(&[AS_1_4, LIMIT]), Node::with(&[AS_1_4, LIMIT])];
    start_cluster(&mut nodes);
    nodes[0].write("PUT /v1/ns/operator/switches", "entry=check&value=false");
    let sdk = connect(&nodes[0]);
    for number in 1..=12 {
        nodes[0].write("POST /v2/ns/instance", &format!("{}&ephemeral=false", form("db", number, &large())));
        assert!(registers(&sdk, &format!("s{number}"), &large()));
    }
    for is_restarted in [false, true] {
        if is_restarted {
            nodes[1].start().until_ready();
        }
        nodes[1].until("it has all instances", |node| count(node, "db") == 12 && count(node, "G@@s12") == 1);
        assert!(nodes[1].send("POST /v2/ns/instance", &form("new", 1, &json!({}))).1.contains(SETTING));
    }
}
