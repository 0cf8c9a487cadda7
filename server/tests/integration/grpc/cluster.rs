//! Clients at a node that is not responsible for their service: for the responsible one, their node is an HTTP client.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use serde_json::json;
use tandem_common::settings::Settings;
use tandem_naming::model::Instance;
use tandem_server::node::Node;
use tandem_server::{grpc, http};
use tandem_test_support::process::async_listener;
use tandem_test_support::wait::eventually;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::client::Client;
use super::{registration, soon, subscription, with};

/// A member's folder, a sender whose end closes its HTTP port, and the task that serves the port.
type Place = (tempfile::TempDir, oneshot::Sender<()>, JoinHandle<()>);

/// Two members with both ports for clients.
async fn cluster() -> (Vec<Arc<Node>>, Vec<Place>) {
    let listeners = [async_listener(), async_listener()];
    let members = listeners.each_ref().map(|listener| listener.local_addr().unwrap().to_string());
    let (mut nodes, mut homes) = (Vec::new(), Vec::new());
    for listener in listeners {
        let home = tempfile::tempdir().unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut settings = Settings::loopback(home.path(), port).with_members(&members);
        settings.raft.election_timeout = Some(Duration::from_millis(500));
        let node = Node::new(settings);
        let for_grpc = tokio::net::TcpListener::bind(("127.0.0.1", node.settings.grpc_port().unwrap())).await.unwrap();
        let (open, closed) = oneshot::channel::<()>();
        let served = tokio::spawn(http::server::serve(listener, Arc::clone(&node), closed.map(drop)).map(drop));
        tokio::spawn(grpc::server::serve(for_grpc, None, Arc::clone(&node), std::future::pending()));
        nodes.push(node);
        homes.push((home, open, served));
    }
    for started in futures::future::join_all(nodes.iter().map(|node| node.start())).await {
        started.unwrap();
    }
    eventually("ready", async || nodes.iter().all(|node| node.is_ready())).await;
    (nodes, homes)
}

fn ports(node: &Node, name: &str) -> Vec<i32> {
    let service = node.registry.find("public", &format!("DEFAULT_GROUP@@{name}"));
    service.map(|service| service.read().ephemeral.values().map(|one| one.port).collect()).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instances_are_kept_at_the_responsible_member() {
    let (nodes, _homes) = cluster().await;
    let [first, second] = [&nodes[0], &nodes[1]];
    let is_elsewhere = |name: &String| !first.distro.responsible(&format!("DEFAULT_GROUP@@{name}"));
    let name = (0..).map(|number| format!("far{number}")).find(is_elsewhere).unwrap();
    let mut subscriber = Client::start(second.settings.grpc_port().unwrap()).await;
    subscriber.done("SubscribeServiceRequest", subscription(&name)).await;
    let provider = Client::start(first.settings.grpc_port().unwrap()).await;
    provider.done("InstanceRequest", registration(&name, 1)).await;
    subscriber.told_ports(&[1]).await;
    soon("known to both", async || nodes.iter().all(|node| ports(node, &name) == [1])).await;
    // An operator removes it at the responsible member, and the client is still there.
    let url =
        format!("http://{}/nacos/v1/ns/instance?serviceName={name}&ip=10.0.0.9&port=1", second.settings.address());
    assert_eq!(reqwest::Client::new().delete(url).send().await.unwrap().status(), 200);
    subscriber.told_ports(&[1]).await;
    // The client moves to the other member before this one notices.
    let moved = Client::start(second.settings.grpc_port().unwrap()).await;
    moved.done("InstanceRequest", registration(&name, 1)).await;
    drop(provider);
    tokio::time::sleep(Duration::from_millis(300)).await;
    soon("kept", async || nodes.iter().all(|node| ports(node, &name) == [1])).await;
    moved.done("HealthCheckRequest", json!({})).await;
    drop(moved);
    subscriber.told_ports(&[]).await;
    soon("gone", async || nodes.iter().all(|node| ports(node, &name).is_empty())).await;
    for node in &nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_is_the_same_whether_its_write_was_forwarded_or_not() {
    let (nodes, _homes) = cluster().await;
    let provider = Client::start(nodes[0].settings.grpc_port().unwrap()).await;
    let instance = json!({"instanceId": "mine", "ip": " 10.0.0.9", "port": 1, "weight": 0.001, "enabled": false,
        "marked": true, "clusterName": "", "metadata": {"z": "1", "a": "&=\"é"}});
    for (kind, ephemeral) in [("InstanceRequest", true), ("PersistentInstanceRequest", false)] {
        let names = [true, false].map(|is_owned| {
            let fits = |name: &String| nodes[0].naming.owns(&format!("DEFAULT_GROUP@@{name}")) == is_owned;
            (0..).map(|number| format!("{kind}{number}")).find(fits).unwrap()
        });
        let mut records = Vec::new();
        for name in &names {
            provider.done(kind, with(registration(name, 1), json!({"instance": instance}))).await;
            let grouped = format!("DEFAULT_GROUP@@{name}");
            let owner = nodes.iter().find(|node| node.naming.owns(&grouped)).unwrap();
            let stored =
                || owner.registry.find("public", &grouped)?.read().instances(ephemeral).values().next().cloned();
            if !ephemeral {
                // The owner may be a Raft follower, which applies the write after its acknowledgement.
                eventually("the owner has applied the write", async || stored().is_some()).await;
            }
            let record = stored().unwrap();
            assert_eq!((record.id().unwrap().as_ref(), record.weight), ("mine", 0.001));
            assert_eq!(record.metadata.iter().flat_map(|it| it.keys()).collect::<Vec<_>>(), ["z", "a"]);
            // Health checks may have judged a persistent instance already.
            records.push(Instance { service_name: "".into(), last_beat: 0, healthy: true, ..record });
        }
        assert_eq!(records[0], records[1], "{kind}");
    }
    for node in &nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deregistration_outlives_the_failure_of_the_responsible_member() {
    let (nodes, mut places) = cluster().await;
    let [first, second] = [&nodes[0], &nodes[1]];
    let is_elsewhere = |name: &String| !first.distro.responsible(&format!("DEFAULT_GROUP@@{name}"));
    let name = (0..).map(|number| format!("far{number}")).find(is_elsewhere).unwrap();
    let provider = Client::start(first.settings.grpc_port().unwrap()).await;
    let mut request = registration(&name, 1);
    provider.done("InstanceRequest", request.clone()).await;
    soon("known to both", async || nodes.iter().all(|node| ports(node, &name) == [1])).await;
    let (_home, open, served) = places.pop().unwrap();
    drop(open);
    served.await.unwrap();
    request["type"] = json!("deregisterInstance");
    provider.done("InstanceRequest", request).await;
    second.stop().await;
    soon("gone", async || ports(first, &name).is_empty()).await;
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_is_ephemeral_before_its_owner_has_replicated_it() {
    let (nodes, _homes) = cluster().await;
    eventually("the rules of 2.x", async || nodes.iter().all(|node| node.naming.has_later_rules())).await;
    let unreplicated = nodes[0].naming.service("", "", "unreplicated").unwrap();
    assert!(nodes[0].naming.check_persistent_beside_connected(&unreplicated).is_err());
    let client = Client::start(nodes[0].settings.grpc_port().unwrap()).await;
    let register_both = async |name: String| {
        client.done("InstanceRequest", registration(&name, 1)).await;
        assert_eq!(client.ask("PersistentInstanceRequest", registration(&name, 2)).await.0, "ErrorResponse", "{name}");
    };
    futures::future::join_all((0..40).map(|number| register_both(format!("kind{number}")))).await;
}
