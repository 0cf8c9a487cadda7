//! Which lists a subscriber is spared, and which wait.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::client::{Client, ports};
use super::{port, registration, server, service, subscription, with};

const PUSH: &str = "NotifySubscriberRequest";

async fn next_ports(client: &mut Client) -> (Value, Vec<i64>) {
    let list = client.told(PUSH).await["serviceInfo"].take();
    (list["name"].clone(), ports(&list))
}

/// A subscriber that has got the push that follows its subscription.
async fn subscriber(port: u16, version: &str, answers: bool, subscription: Value) -> Client {
    let mut client = Client::connect(port).await;
    client.set_up(json!({"clientVersion": version}), answers).await;
    client.done("SubscribeServiceRequest", subscription).await;
    client.told(PUSH).await;
    client
}

fn in_cluster(cluster: &str, port: u16) -> Value {
    with(registration("shop", port), json!({"instance": {"ip": "10.0.0.9", "port": port, "clusterName": cluster}}))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_equal_list_is_pushed_only_after_a_response_that_may_have_replaced_it() {
    let server = server(|_| {}).await;
    let of_a = with(subscription("shop"), json!({"clusters": "a"}));
    let mut narrow = subscriber(port(&server), "Java", true, of_a).await;
    let mut witness = subscriber(port(&server), "Java", true, subscription("shop")).await;
    let [one, other] = [Client::start(port(&server)).await, Client::start(port(&server)).await];
    other.done("InstanceRequest", in_cluster("b", 2)).await;
    witness.told_ports(&[2]).await;
    one.done("InstanceRequest", in_cluster("a", 1)).await;
    assert_eq!(next_ports(&mut narrow).await.1, [1]);

    narrow.done("ServiceQueryRequest", service("shop")).await;
    other.done("InstanceRequest", in_cluster("b", 3)).await;
    assert_eq!(next_ports(&mut narrow).await.1, [1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_waits_for_the_acknowledgement_of_the_last_one_and_holds_up_no_other() {
    let server = server(|_| {}).await;
    let provider = Client::start(port(&server)).await;
    let began = Instant::now();
    let mut silent = subscriber(port(&server), "Java", false, subscription("shop")).await;
    silent.done("SubscribeServiceRequest", subscription("bank")).await;
    for (name, port) in [("shop", 1), ("bank", 2)] {
        provider.done("InstanceRequest", registration(name, port)).await;
    }
    let mut told = vec![next_ports(&mut silent).await];
    while told.last() != Some(&(json!("shop"), vec![1])) {
        told.push(next_ports(&mut silent).await);
    }
    // Half a second until the push that follows the subscription, and one for its acknowledgement.
    assert!(began.elapsed() >= Duration::from_millis(1500), "{told:?}");
    assert_eq!(told[0].0, "bank", "{told:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_client_gets_the_next_list_when_it_has_acknowledged() {
    let server = server(|_| {}).await;
    let (provider, mut slow) = (Client::start(port(&server)).await, Client::connect(port(&server)).await);
    slow.set_up(json!({"clientVersion": "Java"}), false).await;
    slow.done("SubscribeServiceRequest", subscription("shop")).await;
    let first = slow.told(PUSH).await;
    slow.acknowledge(&first);
    provider.done("InstanceRequest", registration("shop", 1)).await;
    let unread = slow.told(PUSH).await;
    provider.done("InstanceRequest", registration("shop", 2)).await;
    // Longer than the longest pause.
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert!(!slow.was_told(PUSH));
    slow.acknowledge(&unread);
    slow.told_ports(&[2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rust_sdk_hears_of_its_own_registration_only_after_its_call() {
    let server = server(|_| {}).await;
    let mut client = subscriber(port(&server), "Nacos-Rust-Client:0.8.0", true, subscription("shop")).await;
    let began = Instant::now();
    client.done("InstanceRequest", registration("shop", 1)).await;
    client.told_ports(&[1]).await;
    assert!(began.elapsed() >= Duration::from_millis(500));
}
