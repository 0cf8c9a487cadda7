//! Life and death of a connection, and the way between clients of both generations.

use std::time::{Duration, Instant};

use serde_json::json;
use tandem_test_support::wait::eventually;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::client::{Client, ports};
use super::{http_ports, port, registration, server, service, soon, subscription, with};
use crate::wire::Server;

async fn register_over_http(server: &Server, name: &str, port: u16) {
    let answer = server.ask(&format!("POST /nacos/v1/ns/instance?serviceName={name}&ip=10.0.0.1&port={port}")).await;
    assert_eq!(answer.status(), 200, "{}", answer.body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_generations_find_each_other() {
    let server = server(|_| {}).await;
    let mut consumer = Client::start(port(&server)).await;
    let answer = consumer.done("SubscribeServiceRequest", subscription("shop")).await;
    assert_eq!(ports(&answer["serviceInfo"]), [0; 0]);
    let provider = Client::start(port(&server)).await;
    provider.done("InstanceRequest", registration("shop", 1)).await;
    assert_eq!(http_ports(&server, "shop").await, [1]);
    consumer.told_ports(&[1]).await;
    register_over_http(&server, "shop", 2).await;
    consumer.told_ports(&[1, 2]).await;
    // Its only instance in the service: another one takes its place.
    provider.done("InstanceRequest", registration("shop", 3)).await;
    consumer.told_ports(&[2, 3]).await;
    drop(provider);
    consumer.told_ports(&[2]).await;
    consumer.done("SubscribeServiceRequest", with(subscription("shop"), json!({"subscribe": false}))).await;
    assert!(server.node.subscribers.search("DEFAULT_GROUP@@shop", "public").is_empty());
    soon("all pushes acknowledged", async || server.node.pushes.costs().is_some()).await;
    assert_eq!(server.node.pushes.get().1, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_replaces_the_whole_set() {
    let server = server(|_| {}).await;
    let provider = Client::start(port(&server)).await;
    let batch = |ports: &[u16]| {
        let instances: Vec<_> = ports.iter().map(|port| json!({"ip": "10.0.0.9", "port": port})).collect();
        with(service("many"), json!({"type": "batchRegisterInstance", "instances": instances}))
    };
    provider.done("BatchInstanceRequest", batch(&[1, 2, 3])).await;
    assert_eq!(http_ports(&server, "many").await, [1, 2, 3]);
    provider.done("BatchInstanceRequest", batch(&[3, 4])).await;
    assert_eq!(http_ports(&server, "many").await, [3, 4]);
    provider.done("InstanceRequest", with(registration("many", 3), json!({"type": "deregisterInstance"}))).await;
    assert_eq!(http_ports(&server, "many").await, [0; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn times_of_heartbeats_do_not_apply_to_connected_clients() {
    let server = server(|_| {}).await;
    let provider = Client::start(port(&server)).await;
    let mut changes = server.node.registry.subscribe_to(|id, _| id.name.ends_with("alive"));
    let batch = [[5, 15, 30], [1000, 1000, 1000], [500, 1000, 1500], [5000, 15_000, 5000]].into_iter().zip(1..).map(
        |([interval, timeout, deletion], port)| {
            let times = json!({"preserved.heart.beat.interval": interval.to_string(),
                "preserved.heart.beat.timeout": timeout.to_string(), "preserved.ip.delete.timeout": deletion.to_string()});
            json!({"ip": "10.0.0.9", "port": port, "metadata": times})
        },
    );
    let batch = json!({"type": "batchRegisterInstance", "instances": batch.collect::<Vec<_>>()});
    provider.done("BatchInstanceRequest", with(service("alive"), batch)).await;
    changes.next().await;
    // One without beats, with the longest of these times, is gone by then.
    let query = "serviceName=dead&ip=10.0.0.9&port=1&metadata=preserved.heart.beat.timeout%3D5000%2Cpreserved.ip.delete.timeout%3D5000";
    assert_eq!(server.ask(&format!("POST /nacos/v1/ns/instance?{query}")).await.status(), 200);
    eventually("the other one expired", async || http_ports(&server, "dead").await.is_empty()).await;
    let list = provider.done("ServiceQueryRequest", with(service("alive"), json!({"healthyOnly": true}))).await;
    assert_eq!((ports(&list["serviceInfo"]), changes.waiting()), (vec![1, 2, 3, 4], 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_stays_as_long_as_one_connection_holds_it() {
    let server = server(crate::wire::as_1_4).await;
    let before = Client::start(port(&server)).await;
    before.done("InstanceRequest", registration("moved", 1)).await;
    // The same client, which lost its connection without the server's knowing.
    let after = Client::start(port(&server)).await;
    after.done("InstanceRequest", registration("moved", 1)).await;
    drop(before);
    soon("one connection is left", async || server.node.connected().len() == 1).await;
    assert_eq!(http_ports(&server, "moved").await, [1]);
    // Nobody else can take it away.
    let removal = "DELETE /nacos/v1/ns/instance?serviceName=moved&ip=10.0.0.9&port=1";
    assert_eq!(server.ask(removal).await.status(), 200);
    assert_eq!(http_ports(&server, "moved").await, [1]);
    assert_eq!(server.ask("DELETE /nacos/v1/ns/service?serviceName=moved").await.status(), 200);
    assert_eq!(http_ports(&server, "moved").await, [1]);
    drop(after);
    soon("gone", async || http_ports(&server, "moved").await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_stream_ends_no_connection() {
    let server = server(|_| {}).await;
    let mut client = Client::start(port(&server)).await;
    client.done("InstanceRequest", registration("shop", 1)).await;
    client.done("SubscribeServiceRequest", subscription("shop")).await;
    client.lose_stream();
    tokio::time::sleep(Duration::from_millis(300)).await;
    client.done("HealthCheckRequest", json!({})).await;
    assert_eq!(http_ports(&server, "shop").await, [1]);
    register_over_http(&server, "shop", 2).await;
    client.set_up(json!({}), true).await;
    client.told_ports(&[1, 2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_clients_are_asked_and_dropped() {
    let server = server(|settings| {
        settings.limits.silence = Duration::from_millis(500);
        settings.limits.sign_of_life = Duration::from_millis(500);
        settings.limits.idle = Duration::from_secs(1);
    })
    .await;
    let mut lively = Client::start(port(&server)).await;
    lively.told("ClientDetectionRequest").await;
    lively.told("ClientDetectionRequest").await;
    let mut silent = Client::connect(port(&server)).await;
    silent.set_up(json!({"abilityTable": {}}), false).await;
    silent.told("SetupAckRequest").await;
    silent.done("InstanceRequest", registration("silent", 1)).await;
    silent.dropped().await;
    soon("gone", async || http_ports(&server, "silent").await.is_empty()).await;
    // A client that only greets and never sets up its connection. Not a `Client`, which would connect again.
    let mut greeting = TcpStream::connect(("127.0.0.1", port(&server))).await.unwrap();
    greeting.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    let closed = tokio::time::timeout(Duration::from_secs(10), greeting.read_to_end(&mut Vec::new())).await;
    assert!(closed.is_ok(), "still open");
    assert_eq!(lively.ask("HealthCheckRequest", json!({})).await.0, "HealthCheckResponse");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn persistent_instances_outlive_their_client() {
    let server = server(|_| {}).await;
    let provider = Client::start(port(&server)).await;
    provider.done("PersistentInstanceRequest", registration("kept", 1)).await;
    drop(provider);
    soon("the connection has ended", async || server.node.connected().is_empty()).await;
    assert_eq!(http_ports(&server, "kept").await, [1]);
    let other = Client::start(port(&server)).await;
    let removal = with(registration("kept", 1), json!({"type": "deregisterInstance"}));
    other.done("PersistentInstanceRequest", removal).await;
    assert_eq!(http_ports(&server, "kept").await, [0; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn configurations_are_published_by_their_md5_and_listened_to_by_many() {
    let server = server(|_| {}).await;
    let mut client = Client::start(port(&server)).await;
    let key = json!({"dataId": "a.yaml", "group": "G", "tenant": "public"});
    let publish = |content: &str, md5: &str| with(key.clone(), json!({"content": content, "casMd5": md5}));
    let context = with(key.clone(), json!({"md5": ""}));
    client.done("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": [context]})).await;
    client.done("ConfigPublishRequest", publish("one", "")).await;
    // Clients from 3.0 on call the default namespace by its name, and are told so.
    assert_eq!(client.told("ConfigChangeNotifyRequest").await["tenant"], "public");
    let read = client.done("ConfigQueryRequest", key.clone()).await;
    assert_eq!((&read["content"], &read["contentType"]), (&json!("one"), &json!("text")));
    let (kind, refused) = client.ask("ConfigPublishRequest", publish("two", "0000")).await;
    assert_eq!((kind.as_str(), refused["success"].as_bool()), ("ConfigPublishResponse", Some(false)));
    client.done("ConfigPublishRequest", publish("two", read["md5"].as_str().unwrap())).await;
    client.told("ConfigChangeNotifyRequest").await;
    assert_eq!(server.ask("GET /nacos/v1/cs/configs?dataId=a.yaml&group=G").await.body, "two");
    let answer = server.ask("POST /nacos/v1/cs/configs?dataId=a.yaml&group=G&content=three").await;
    assert_eq!(answer.status(), 200);
    client.told("ConfigChangeNotifyRequest").await;
    client.done("ConfigRemoveRequest", key.clone()).await;
    client.told("ConfigChangeNotifyRequest").await;
    assert_eq!(client.ask("ConfigQueryRequest", key).await.1["errorCode"], 300);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_push_without_acknowledgement_is_repeated() {
    let server = server(|_| {}).await;
    let mut consumer = Client::connect(port(&server)).await;
    consumer.set_up(json!({"abilityTable": {}}), false).await;
    consumer.told("SetupAckRequest").await;
    consumer.done("SubscribeServiceRequest", subscription("shop")).await;
    consumer.told_ports(&[]).await;
    register_over_http(&server, "shop", 1).await;
    consumer.told_ports(&[1]).await;
    let first = Instant::now();
    consumer.told_ports(&[1]).await;
    assert!(first.elapsed() > Duration::from_secs(4), "repeated too early");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_push_at_which_the_client_fails_is_repeated_until_it_succeeds() {
    let server = server(|_| {}).await;
    let mut consumer = Client::connect(port(&server)).await;
    consumer.set_up(json!({"abilityTable": {}}), false).await;
    consumer.told("SetupAckRequest").await;
    consumer.done("SubscribeServiceRequest", subscription("shop")).await;
    let mut stamps = Vec::new();
    for _ in 0..3 {
        let push = consumer.told("NotifySubscriberRequest").await;
        consumer.fail_at(&push);
        stamps.push(push["serviceInfo"]["lastRefTime"].as_i64().unwrap());
    }
    assert!(stamps.is_sorted_by(|earlier, later| earlier < later), "{stamps:?}");
}

#[tokio::test]
async fn a_request_that_is_not_offered_gets_no_error_response() {
    let server = server(|_| {}).await;
    let client = Client::start(port(&server)).await;
    for request in ["QueryAgentSpecRequest", "AgentDiscoveryRequest"] {
        let (kind, answer) = client.ask(request, json!({})).await;
        assert!(
            kind != "ErrorResponse" && answer["resultCode"] == 500 && answer["errorCode"] == 501,
            "{kind} {answer}"
        );
    }
}
