//! Clients that do not finish their messages, or do not read the answers, take only limited memory.

use std::future::poll_fn;
use std::time::Duration;

use bytes::Bytes;
use h2::SendStream;
use h2::client::{ResponseFuture, SendRequest};
use serde_json::json;
use tandem_common::budget::Shares;
use tandem_test_support::wait::eventually;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::client::{Client, framed, ports};
use super::{port, registration, server, service, soon, subscription, with};
use crate::wire::Server;

const REQUEST: &str = "/Request/request";
const STREAM: &str = "/BiRequestStream/requestBiStream";
const PATIENCE: Duration = Duration::from_secs(10);

/// A connection that takes only 100 bytes of each answer, until the test reads them.
struct SlowClient(SendRequest<Bytes>);

impl SlowClient {
    async fn connect(server: &Server) -> Self {
        SlowClient::taking(100, server).await
    }

    async fn taking(bytes: u32, server: &Server) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", port(server))).await.unwrap();
        let (calls, connection) =
            h2::client::Builder::new().initial_window_size(bytes).handshake(stream).await.unwrap();
        tokio::spawn(connection);
        SlowClient(calls)
    }

    async fn call(&mut self, path: &str, message: Bytes, is_last: bool) -> (ResponseFuture, SendStream<Bytes>) {
        let request = http::Request::post(format!("http://nacos{path}")).body(()).unwrap();
        poll_fn(|context| self.0.poll_ready(context)).await.unwrap();
        let (answer, mut outgoing) = self.0.send_request(request, false).unwrap();
        // The node may have refused the call by its head already. The answer tells that.
        let _ = outgoing.send_data(message, is_last);
        (answer, outgoing)
    }
}

/// A node at which one address has room for six small messages.
async fn small_server() -> Server {
    server(|settings| settings.limits.bodies = Shares { all: 8 * settings.limits.small_bytes, reserved: 0 }).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_calls_share_the_memory_for_bodies() {
    let check = framed("ServerCheckRequest", &json!({}));
    // A complete call stays open because its answer is not read.
    for is_complete in [false, true] {
        let server = small_server().await;
        let (mut slow, mut open) = (SlowClient::connect(&server).await, Vec::new());
        for _ in 0..10 {
            let (mut answer, outgoing) = slow.call(REQUEST, check.clone(), is_complete).await;
            let head = if is_complete { Some((&mut answer).await.unwrap()) } else { None };
            assert!(head.as_ref().is_none_or(|head| !head.headers().contains_key("grpc-status")));
            open.push((answer, outgoing, head));
        }
        let (refused, _outgoing) = slow.call(REQUEST, check.clone(), true).await;
        assert_eq!(refused.await.unwrap().headers()["grpc-status"], "8");
        Client::start(port(&server)).await.done("InstanceRequest", registration("shop", 1)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_has_one_stream_which_shares_the_memory_for_bodies() {
    let server = small_server().await;
    let mut slow = SlowClient::connect(&server).await;
    let large = framed("ConnectionSetupRequest", &json!({"tenant": "x".repeat(200_000)}));
    let (first, _outgoing) = slow.call(STREAM, large.slice(..10), false).await;
    let first = first.await.unwrap().into_body();
    let (second, _outgoing) = slow.call(STREAM, large.slice(..100_000), false).await;
    for mut stream in [first, second.await.unwrap().into_body()] {
        assert!(timeout(PATIENCE, stream.data()).await.unwrap().is_none_or(|data| data.is_err()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_reads_late_skips_outdated_lists() {
    const CHANGES: u16 = 20;
    let server = server(|_| {}).await;
    let mut slow = SlowClient::connect(&server).await;
    let set_up = framed("ConnectionSetupRequest", &json!({"abilityTable": {}}));
    let (pushed, _outgoing) = slow.call(STREAM, set_up, false).await;
    let mut pushed = pushed.await.unwrap().into_body();
    let mut unread = pushed.data().await.unwrap().unwrap();
    slow.call(REQUEST, framed("SubscribeServiceRequest", &subscription("shop")), true).await.0.await.unwrap();
    let mut writer = Client::start(port(&server)).await;
    writer.done("SubscribeServiceRequest", subscription("shop")).await;
    for port in 1..=CHANGES {
        writer.done("InstanceRequest", registration("shop", port)).await;
        writer.told_ports(&[port.into()]).await;
    }
    let mut text = String::new();
    while !text.contains(&format!("\"port\":{CHANGES},")) {
        pushed.flow_control().release_capacity(unread.len()).unwrap();
        unread = timeout(PATIENCE, pushed.data()).await.unwrap().unwrap().unwrap();
        text += &String::from_utf8_lossy(&unread);
    }
    assert!(text.matches("NotifySubscriberRequest").count() <= 3, "{text}");
}

/// A node with room for about four lists of [`fill`].
async fn server_for_four_lists() -> Server {
    server(|settings| {
        (settings.limits.push_bytes, settings.limits.answers) = (0, Shares { all: 2_000_000, reserved: 0 })
    })
    .await
}

async fn fill(provider: &Client, name: &str) {
    let instances: Vec<_> = (1..=1000).map(|port| json!({"ip": "10.0.0.9", "port": port})).collect();
    let batch = json!({"type": "batchRegisterInstance", "instances": instances});
    provider.done("BatchInstanceRequest", with(service(name), batch)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscribers_end_with_the_latest_list_while_others_have_stopped_reading() {
    let server = server_for_four_lists().await;
    let (provider, mut stalled, mut readers) = (Client::start(port(&server)).await, Vec::new(), Vec::new());
    for _ in 0..20 {
        let mut reader = Client::start(port(&server)).await;
        reader.done("SubscribeServiceRequest", subscription("shop")).await;
        reader.told_ports(&[]).await;
        readers.push(reader);
    }
    for name in (0..4).map(|number| format!("slow{number}")) {
        let mut slow = SlowClient::taking(10_000, &server).await;
        let (pushed, outgoing) = slow.call(STREAM, framed("ConnectionSetupRequest", &json!({})), false).await;
        let mut pushed = pushed.await.unwrap().into_body();
        slow.call(REQUEST, framed("SubscribeServiceRequest", &subscription(&name)), true).await.0.await.unwrap();
        pushed.data().await.unwrap().unwrap();
        fill(&provider, &name).await;
        pushed.data().await.unwrap().unwrap();
        stalled.push((slow, pushed, outgoing));
    }
    fill(&provider, "shop").await;
    // Before their silence would end these connections.
    let dropped = eventually("a stalled subscriber is dropped", async || server.node.connected().len() < 25);
    timeout(server.node.settings.limits.silence, dropped).await.unwrap();
    for reader in &mut readers {
        reader.told_ports(&Vec::from_iter(1..=1000)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_waits_for_room() {
    let server = server_for_four_lists().await;
    let client = Client::start(port(&server)).await;
    fill(&client, "shop").await;
    let all_room = server.node.budgets.answers.take(server.node.asker([127, 0, 0, 1].into()), 1_500_000).unwrap();
    let give_back = async {
        soon("subscribed", async || !server.node.subscribers.search("DEFAULT_GROUP@@shop", "public").is_empty()).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
        drop(all_room);
    };
    let (response, ()) = tokio::join!(client.done("SubscribeServiceRequest", subscription("shop")), give_back);
    assert_eq!(ports(&response["serviceInfo"]).len(), 1000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscribers_beyond_the_limit_of_filters_get_their_list() {
    let server = server(|settings| settings.limits.lists_per_push = 1).await;
    let mut subscribers = Vec::new();
    for clusters in ["DEFAULT", "DEFAULT,other"] {
        let mut subscriber = Client::start(port(&server)).await;
        subscriber.done("SubscribeServiceRequest", with(subscription("shop"), json!({"clusters": clusters}))).await;
        subscriber.told_ports(&[]).await;
        subscribers.push(subscriber);
    }
    let provider = Client::start(port(&server)).await;
    provider.done("InstanceRequest", registration("shop", 1)).await;
    for subscriber in &mut subscribers {
        subscriber.told_ports(&[1]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_overtakes_the_set_up_waits_for_it() {
    let server = server(|settings| settings.limits.patience = PATIENCE).await;
    let mut slow = SlowClient::connect(&server).await;
    let set_up = framed("ConnectionSetupRequest", &json!({}));
    let (_pushed, mut outgoing) = slow.call(STREAM, set_up.slice(..1), false).await;
    let (mut answer, _outgoing) = slow.call(REQUEST, framed("HealthCheckRequest", &json!({})), true).await;
    assert!(timeout(Duration::from_millis(200), &mut answer).await.is_err(), "refused at once");
    outgoing.send_data(set_up.slice(1..), false).unwrap();
    let answer = answer.await.unwrap().into_body().data().await.unwrap().unwrap();
    assert!(String::from_utf8_lossy(&answer).contains("HealthCheckResponse"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscriptions_end_with_a_connection_that_was_set_up_twice() {
    let server = server(|_| {}).await;
    let mut client = Client::start(port(&server)).await;
    client.done("SubscribeServiceRequest", subscription("shop")).await;
    client.set_up(json!({"clientVersion": "another", "abilityTable": {}}), true).await;
    client.told("SetupAckRequest").await;
    drop(client);
    soon("no subscriber", async || server.node.subscribers.search("DEFAULT_GROUP@@shop", "public").is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_that_a_cancelled_call_replaced_does_not_stay() {
    let server = server(|_| {}).await;
    let client = Client::start(port(&server)).await;
    let mut first = registration("shop", 1);
    first["instance"]["metadata"] = json!({
        "preserved.heart.beat.interval": "1000", "preserved.heart.beat.timeout": "3000", "preserved.ip.delete.timeout": "3000",
    });
    client.done("InstanceRequest", first).await;
    let service = server.node.registry.find("public", "DEFAULT_GROUP@@shop").unwrap();
    let instances: Vec<_> = (2..3000).map(|port| json!({"ip": "10.0.0.1", "port": port})).collect();
    let batch = json!({"type": "batchRegisterInstance", "serviceName": "shop", "instances": instances});
    tokio::select! {
        _ = client.done("BatchInstanceRequest", batch) => {}
        () = soon("the batch has begun", async || service.read().count() > 1) => {}
    }
    drop(client);
    soon("no instance", async || service.read().is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_with_many_calls_counts_as_several() {
    // One address may have three connections.
    let server = server(|settings| settings.limits.connections = Shares { all: 4, reserved: 0 }).await;
    let check = framed("ServerCheckRequest", &json!({}));
    let (mut slow, mut open) = (SlowClient::connect(&server).await, Vec::new());
    for _ in 1..3 * 32 {
        let (answer, outgoing) = slow.call(REQUEST, check.clone(), true).await;
        open.push((answer.await.unwrap(), outgoing));
    }
    assert!(slow.call(REQUEST, check, true).await.0.await.is_err());
}
