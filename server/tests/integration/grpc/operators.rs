//! An operator's changes to the instances of gRPC clients.

use std::time::Duration;

use serde_json::{Value, json};
use tandem_test_support::process::ask;
use tandem_test_support::wait::eventually;

use super::client::{Client, ports};
use super::{http_ports, port, registration, server, service, soon, with};
use crate::node::{Node, cluster};

async fn listed(client: &Client, name: &str) -> Value {
    client.done("ServiceQueryRequest", service(name)).await["serviceInfo"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_stays_offline_at_another_node_and_through_a_rolling_restart() {
    let mut nodes = cluster();
    let http = nodes.each_ref().map(|node| node.port);
    // Enough services for every node to own some. Port 1 is taken offline, and port 2 shows that the client is back.
    let names: Vec<_> = (0..6).map(|number| format!("s{number}")).collect();
    let connect = async |node: usize| {
        let client = Client::start(http[node] + 1000).await;
        for name in &names {
            let instances = [1, 2].map(|port| json!({"ip": "10.0.0.9", "port": port, "metadata": {"k": "v"}}));
            let batch = json!({"type": "batchRegisterInstance", "instances": instances});
            client.done("BatchInstanceRequest", with(service(name), batch)).await;
        }
        client
    };
    let all_list = async |wanted: &[i64], never: i64| {
        for reader in futures::future::join_all(http.map(|port| Client::start(port + 1000))).await {
            for name in &names {
                soon(&format!("{name} has {wanted:?}"), async || {
                    let found = ports(&listed(&reader, name).await);
                    assert!(!found.contains(&never), "{name} has {found:?}");
                    found == wanted
                })
                .await;
            }
        }
    };
    let client = connect(0).await;
    all_list(&[1, 2], 0).await;
    for (name, api) in names.iter().zip(["v1", "v2", "v3/admin"].iter().cycle()) {
        let line = format!("PUT /nacos/{api}/ns/instance?serviceName={name}&ip=10.0.0.9&port=1&enabled=false");
        assert_eq!(ask(http[1], &line).unwrap().0, 200);
    }
    all_list(&[2], 0).await;
    drop(client);
    all_list(&[], 1).await;
    let mut client = connect(2).await;
    all_list(&[2], 1).await;
    for node in 0..3 {
        nodes[node].stop();
        nodes[node].start();
        nodes.iter().for_each(Node::until_ready);
        drop(std::mem::replace(&mut client, connect(node).await));
        all_list(&[2], 1).await;
    }
    for name in &names {
        let line = format!("PUT /nacos/v1/ns/instance?serviceName={name}&ip=10.0.0.9&port=1&enabled=true");
        assert_eq!(ask(http[0], &line).unwrap().0, 200);
    }
    all_list(&[1, 2], 0).await;
    assert!(listed(&client, "s0").await["hosts"].as_array().unwrap().iter().all(|it| it["metadata"]["k"] == "v"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_end_some_time_after_their_instance() {
    let server = server(|settings| settings.naming.overrides_outlast = Duration::from_secs(1)).await;
    let client = Client::start(port(&server)).await;
    client.done("InstanceRequest", registration("shop", 1)).await;
    assert_eq!(
        server.ask("PUT /nacos/v2/ns/instance?serviceName=shop&ip=10.0.0.9&port=1&enabled=false").await.status(),
        200
    );
    assert_eq!(http_ports(&server, "shop").await, [0; 0]);
    drop(client);
    // A node that has just started believes no absence for ten seconds.
    eventually("the change has ended", async || server.node.registry.all_overrides().is_empty()).await;
    let client = Client::start(port(&server)).await;
    client.done("InstanceRequest", registration("shop", 1)).await;
    assert_eq!(http_ports(&server, "shop").await, [1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_hook_that_comes_too_late_registers_nothing() {
    let server = server(|_| {}).await;
    let client = Client::start(port(&server)).await;
    client.done("InstanceRequest", registration("shop", 1)).await;
    client.done("InstanceRequest", with(registration("shop", 1), json!({"type": "deregisterInstance"}))).await;
    assert_eq!(server.ask("PUT /nacos/v1/ns/instance?serviceName=shop&ip=10.0.0.9&port=1&weight=2").await.body, "ok");
    assert_eq!(http_ports(&server, "shop").await, [0; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_without_instances_changes_all_of_later_clients() {
    let server = server(crate::wire::as_1_4).await;
    let client = Client::start(port(&server)).await;
    client.done("InstanceRequest", registration("shop", 1)).await;
    server.ask("POST /nacos/v1/ns/instance?serviceName=shop&ip=10.0.0.9&port=2").await;
    let answer = server.ask("PUT /nacos/v1/ns/instance/metadata/batch?serviceName=shop&metadata=a%3Db").await;
    assert_eq!(answer.body, r#"{"updated":["10.0.0.9:1:unknown:DEFAULT:ephemeral"]}"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_connections_at_one_address_keep_their_own_data() {
    let server = server(|_| {}).await;
    let (one, other) = (Client::start(port(&server)).await, Client::start(port(&server)).await);
    let weights = async || {
        let hosts = listed(&one, "shop").await["hosts"].take();
        let mut weights: Vec<_> = hosts.as_array().unwrap().iter().map(|it| it["weight"].as_f64().unwrap()).collect();
        weights.sort_by(f64::total_cmp);
        weights
    };
    let mut request = registration("shop", 1);
    one.done("InstanceRequest", request.clone()).await;
    other.done("InstanceRequest", request.clone()).await;
    assert_eq!(weights().await, [1.0]);
    request["instance"]["weight"] = json!(2.0);
    other.done("InstanceRequest", request).await;
    assert_eq!(weights().await, [1.0, 2.0]);
    server.ask("PUT /nacos/v2/ns/instance?serviceName=shop&ip=10.0.0.9&port=1&weight=3").await;
    assert_eq!(weights().await, [3.0]);
}
