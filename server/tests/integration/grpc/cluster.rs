//! Clients in a cluster: replicated by their node, or represented by it while a member is an official 1.4 node.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use serde_json::json;
use tandem_cluster::member::TANDEM;
use tandem_grpc as grpc;
use tandem_http_api as http;
use tandem_naming::model::Instance;
use tandem_node::Node;
use tandem_settings::Settings;
use tandem_test_support::process::async_listener;
use tandem_test_support::wait::eventually;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::client::Client;
use super::{registration, soon, subscription, with};

/// A member's folder, a sender whose end closes its HTTP port, and the task that serves the port.
type Place = (tempfile::TempDir, oneshot::Sender<()>, JoinHandle<()>);

/// What the second member reports itself as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Peer {
    Tandem,
    Official,
}

fn report_as(node: &Node, peer: Peer) {
    let version = (peer == Peer::Tandem).then_some(env!("CARGO_PKG_VERSION"));
    node.members.say(TANDEM, version.into());
}

/// Two members with both ports for clients.
async fn cluster(peer: Peer) -> (Vec<Arc<Node>>, Vec<Place>) {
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
        let served = tokio::spawn(http::server::serve(listener, None, Arc::clone(&node), closed.map(drop)).map(drop));
        tokio::spawn(grpc::server::serve(for_grpc, None, Arc::clone(&node), std::future::pending()));
        nodes.push(node);
        homes.push((home, open, served));
    }
    report_as(&nodes[1], peer);
    for started in futures::future::join_all(nodes.iter().map(|node| node.start())).await {
        started.unwrap();
    }
    eventually("ready", async || nodes.iter().all(|node| node.is_ready())).await;
    (nodes, homes)
}

fn ports(node: &Node, name: &str) -> Vec<i32> {
    let service = node.registry.find("public", &format!("DEFAULT_GROUP@@{name}"));
    service.map(|service| service.read().all().map(|one| one.port).collect()).unwrap_or_default()
}

/// Whether the instances of a service are in the list of its owner, as those of a stand-in are.
fn has_stand_in(node: &Node, name: &str) -> bool {
    node.registry.find("public", &format!("DEFAULT_GROUP@@{name}")).is_some_and(|it| !it.read().ephemeral.is_empty())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_moves_with_its_client() {
    futures::future::join_all([Peer::Tandem, Peer::Official].map(moves_with_its_client)).await;
}

async fn moves_with_its_client(peer: Peer) {
    let (nodes, _homes) = cluster(peer).await;
    let [first, second] = [&nodes[0], &nodes[1]];
    let is_elsewhere = |name: &String| !first.distro.responsible(&format!("DEFAULT_GROUP@@{name}"));
    let name = (0..).map(|number| format!("far{number}")).find(is_elsewhere).unwrap();
    let mut subscriber = Client::start(second.settings.grpc_port().unwrap()).await;
    subscriber.done("SubscribeServiceRequest", subscription(&name)).await;
    let provider = Client::start(first.settings.grpc_port().unwrap()).await;
    provider.done("InstanceRequest", registration(&name, 1)).await;
    subscriber.told_ports(&[1]).await;
    soon("known to both", async || nodes.iter().all(|node| ports(node, &name) == [1])).await;
    assert_eq!(has_stand_in(second, &name), peer == Peer::Official);
    // An operator removes it at the responsible member, and the client is still there.
    let url =
        format!("http://{}/nacos/v1/ns/instance?serviceName={name}&ip=10.0.0.9&port=1", second.settings.address());
    assert_eq!(reqwest::Client::new().delete(url).send().await.unwrap().status(), 200);
    match peer {
        Peer::Tandem => assert_eq!(ports(second, &name), [1]),
        // By the rules of 1.4 the removal takes effect, and the stand-in registers the instance again.
        Peer::Official => soon("back", async || ports(second, &name) == [1]).await,
    }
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
    // An ephemeral instance goes to the owner only beside an official member, and then by the rules of 1.4.
    let (ephemeral, persistent) = tokio::join!(owned_record(Peer::Official, true), owned_record(Peer::Tandem, false));
    assert_eq!(ephemeral.weight, 0.01);
    assert_eq!((persistent.id().unwrap().as_ref(), persistent.weight), ("mine", 0.001));
    assert_eq!(persistent.metadata.iter().flat_map(|metadata| metadata.keys()).collect::<Vec<_>>(), ["z", "a"]);
}

/// Registers one instance in a service of each member, and checks that both owners have the same record.
async fn owned_record(peer: Peer, ephemeral: bool) -> Instance {
    let (nodes, _homes) = cluster(peer).await;
    let provider = Client::start(nodes[0].settings.grpc_port().unwrap()).await;
    let instance = json!({"instanceId": "mine", "ip": " 10.0.0.9", "port": 1, "weight": 0.001, "enabled": false,
        "marked": true, "clusterName": "", "metadata": {"z": "1", "a": "&=\"é"}});
    let kind = if ephemeral { "InstanceRequest" } else { "PersistentInstanceRequest" };
    let mut records = Vec::new();
    for owner in &nodes {
        let is_owned = |name: &String| owner.naming.owns(&format!("DEFAULT_GROUP@@{name}"));
        let name = (0..).map(|number| format!("{kind}{number}")).find(is_owned).unwrap();
        provider.done(kind, with(registration(&name, 1), json!({"instance": instance}))).await;
        let grouped = format!("DEFAULT_GROUP@@{name}");
        let stored = || owner.registry.find("public", &grouped)?.read().instances(ephemeral).values().next().cloned();
        if !ephemeral {
            // The owner may be a Raft follower, which applies the write after its acknowledgement.
            eventually("the owner has applied the write", async || stored().is_some()).await;
        }
        // Health checks may have judged a persistent instance already.
        records.push(Instance { service_name: "".into(), last_beat: 0, healthy: true, ..stored().unwrap() });
    }
    assert_eq!(records[0], records[1], "{kind}");
    for node in &nodes {
        node.stop().await;
    }
    records.remove(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deregistration_outlives_the_failure_of_the_responsible_member() {
    let (nodes, mut places) = cluster(Peer::Official).await;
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
    let (nodes, _homes) = cluster(Peer::Tandem).await;
    eventually("the rules of 2.x", async || nodes.iter().all(|node| node.naming.follows_2x_rules())).await;
    let client = Client::start(nodes[0].settings.grpc_port().unwrap()).await;
    let register_both = async |name: String| {
        client.done("InstanceRequest", registration(&name, 1)).await;
        assert_eq!(client.ask("PersistentInstanceRequest", registration(&name, 2)).await.0, "ErrorResponse", "{name}");
    };
    futures::future::join_all((0..40).map(|number| register_both(format!("kind{number}")))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_instance_is_missing_while_an_official_member_is_replaced_and_returns() {
    let (nodes, _homes) = cluster(Peer::Official).await;
    let names: Vec<_> = (0..8).map(|number| format!("s{number}")).collect();
    let mut providers = Vec::new();
    for (node, port) in nodes.iter().zip(1..) {
        let provider = Client::start(node.settings.grpc_port().unwrap()).await;
        for name in &names {
            provider.done("InstanceRequest", registration(name, port)).await;
        }
        providers.push(provider);
    }
    let everywhere =
        |holds: &dyn Fn(&Node, &str) -> bool| nodes.iter().all(|node| names.iter().all(|name| holds(node, name)));
    let is_whole = || everywhere(&|node, name| ports(node, name).len() == 2);
    soon("known to both", async || is_whole()).await;
    let mut changes = nodes.iter().map(|node| node.registry.subscribe()).collect::<Vec<_>>();
    let watch = async {
        loop {
            futures::future::select_all(changes.iter_mut().map(|changes| changes.next().boxed())).await;
            assert!(is_whole());
        }
    };
    let lists = |node: &Node, name: &str| {
        let service = node.registry.find("public", &format!("DEFAULT_GROUP@@{name}")).unwrap();
        let state = service.read();
        (state.ephemeral.len(), state.connected().count())
    };
    let change = async {
        for (peer, expected) in [(Peer::Tandem, (0, 2)), (Peer::Official, (2, 0)), (Peer::Tandem, (0, 2))] {
            report_as(&nodes[1], peer);
            // A real node restarts to change its kind. This one has to be told.
            nodes[1].members.enter(nodes[1].members.phase());
            eventually(&format!("{peer:?}"), async || everywhere(&|node, name| lists(node, name) == expected)).await;
        }
    };
    tokio::select! {
        () = watch => {}
        () = change => {}
    }
    drop(providers);
    soon("gone", async || everywhere(&|node, name| ports(node, name).is_empty())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deregistration_removes_what_an_abandoned_connection_holds() {
    let (nodes, _homes) = cluster(Peer::Tandem).await;
    let mut abandoned = Client::connect(nodes[0].settings.grpc_port().unwrap()).await;
    abandoned.set_up(json!({"abilityTable": {}}), false).await;
    abandoned.told("SetupAckRequest").await;
    abandoned.done("InstanceRequest", registration("shop", 1)).await;
    soon("known to both", async || nodes.iter().all(|node| ports(node, "shop") == [1])).await;
    let moved = Client::start(nodes[1].settings.grpc_port().unwrap()).await;
    moved.done("InstanceRequest", with(registration("shop", 1), json!({"type": "deregisterInstance"}))).await;
    abandoned.told("ClientDetectionRequest").await;
    soon("gone", async || nodes.iter().all(|node| ports(node, "shop").is_empty())).await;
    // One request may be older than the move.
    abandoned.done("HealthCheckRequest", json!({})).await;
    assert!(ports(&nodes[0], "shop").is_empty());
    // It keeps talking, so it was a client of its own after all.
    soon("back", async || {
        abandoned.done("HealthCheckRequest", json!({})).await;
        nodes.iter().all(|node| ports(node, "shop") == [1])
    })
    .await;
    // Once it is sent away, its signs of life confirm nothing.
    assert!(nodes[0].connections.get().unwrap().reset(&nodes[0].connected()[0].id, None));
    moved.done("InstanceRequest", with(registration("shop", 1), json!({"type": "deregisterInstance"}))).await;
    soon("gone again", async || nodes.iter().all(|node| ports(node, "shop").is_empty())).await;
    abandoned.done("HealthCheckRequest", json!({})).await;
    assert!(ports(&nodes[0], "shop").is_empty() && !abandoned.was_told("ClientDetectionRequest"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locks_with_owners_wait_for_the_upgrade_of_every_member() {
    let (nodes, _homes) = cluster(Peer::Tandem).await;
    let client = Client::start(nodes[0].settings.grpc_port().unwrap()).await;
    let lock = serde_json::json!({"lockOperationEnum": "ACQUIRE", "lockInstance": {"key": "a", "lockType": "REENTRANT", "owner": "a"}});
    let acquire = async || client.ask("LockOperationRequest", lock.clone()).await.1;
    nodes[1].members.say(TANDEM, "0.2.0".into());
    let cause = format!("the member {} does not support locks with owners", nodes[1].settings.address());
    eventually("the member is named", async || {
        acquire().await["message"].as_str().is_some_and(|it| it.contains(&cause))
    })
    .await;
    report_as(&nodes[1], Peer::Tandem);
    eventually("the lock is granted", async || acquire().await["result"] == true).await;
}
