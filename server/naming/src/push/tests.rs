use tandem_common::compat::Compat;
use tandem_common::limits::Limits;
use tandem_test_support::wait::{eventually, on_paused_clock};
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::pace::SPACING;
use super::*;
use crate::model::{Instance, ServiceState};

fn settings() -> Settings {
    Settings { compat: Compat::OF_1_4, ..Settings::loopback("/nowhere", 1) }
}

struct Fixture {
    registry: Arc<Registry>,
    subscribers: Arc<Subscribers>,
    count: Arc<PushCount>,
    consumer: UdpSocket,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn id() -> ServiceId {
    ServiceId::new("public", "DEFAULT_GROUP@@h")
}

/// A whole round that knows nothing of earlier ones.
async fn push_anew(push: &mut Push, sockets: &Sockets) {
    let mut round = push.begin_round(id());
    while !round.is_over() {
        push.push_slice(sockets, &mut round).await;
    }
}

async fn fixture() -> Fixture {
    fixture_at("127.0.0.1:0").await
}

async fn fixture_at(consumer: &str) -> Fixture {
    let registry = Arc::new(Registry::new());
    let subscribers = Arc::new(Subscribers::default());
    let count = Arc::new(PushCount::default());
    let push = Push::new(registry.clone(), subscribers.clone(), count.clone(), Arc::default(), &settings());
    let consumer = UdpSocket::bind(consumer).await.unwrap();
    let task = tokio::spawn(push.run());
    // The task must have subscribed to changes before the test makes some.
    tokio::time::sleep(Duration::from_millis(50)).await;
    Fixture { registry, subscribers, count, consumer, task }
}

impl Fixture {
    fn subscribe(&self, clusters: &str, age_ms: i64) {
        let address = self.consumer.local_addr().unwrap();
        let subscriber = Subscriber {
            service: id(),
            clusters: clusters.to_owned(),
            address,
            connection: None,
            by_name: false,
            asked_from: address.ip(),
            agent: "Nacos-Java-Client:v1.4.1".to_owned(),
            app: String::new(),
            last_asked: now_ms() - age_ms,
        };
        assert!(self.subscribers.subscribe(subscriber));
    }

    fn register(&self, port: i32, cluster: &str) {
        let one = Instance { ip: "10.0.0.1".into(), port, cluster_name: cluster.into(), ..Instance::default() };
        self.registry.upsert(
            &id(),
            || ServiceState::new("DEFAULT_GROUP"),
            |state| {
                state.ensure_cluster(cluster);
                state.ephemeral.insert(one.clone());
                ((), Change { ephemeral_local: true, ..Change::default() })
            },
        );
    }

    async fn acknowledge(&self, packet: &serde_json::Value, to: SocketAddr) {
        let ack = format!(r#"{{"type":"push-ack","lastRefTime":"{}","data":""}}"#, packet["lastRefTime"]);
        self.consumer.send_to(ack.as_bytes(), to).await.unwrap();
    }

    /// Returns the outer packet, the ports of the pushed instances, and the sender.
    async fn receive(&self) -> Option<(serde_json::Value, Vec<i64>, SocketAddr)> {
        let mut bytes = [0; 4096];
        let received = timeout(Duration::from_millis(500), self.consumer.recv_from(&mut bytes)).await;
        let (length, from) = received.ok()?.unwrap();
        let bytes = &bytes[..length];
        let mut text = String::new();
        if bytes.starts_with(&[0x1f, 0x8b]) {
            std::io::Read::read_to_string(&mut flate2::read::GzDecoder::new(bytes), &mut text).unwrap();
        } else {
            text = String::from_utf8(bytes.to_vec()).unwrap();
        }
        let packet: serde_json::Value = serde_json::from_str(&text).unwrap();
        let data: serde_json::Value = serde_json::from_str(packet["data"].as_str().unwrap()).unwrap();
        assert_eq!((data["cacheMillis"].as_i64(), data["dom"].as_str()), (Some(10_000), Some("DEFAULT_GROUP@@h")));
        let ports = data["hosts"].as_array().unwrap().iter().map(|host| host["port"].as_i64().unwrap()).collect();
        Some((packet, ports, from))
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_is_pushed_at_once_and_acknowledged() {
    // Linux has IPv6 unless it is disabled.
    let families = ["127.0.0.1:0", "[::1]:0"];
    for address in families.into_iter().filter(|address| std::net::UdpSocket::bind(address).is_ok()) {
        let fixture = fixture_at(address).await;
        fixture.subscribe("", 0);
        fixture.register(80, "DEFAULT");
        let (received, took) = on_paused_clock(fixture.receive()).await;
        assert!(took < Duration::from_millis(20), "{took:?}");
        let (packet, ports, from) = received.unwrap();
        assert_eq!((packet["type"].as_str(), ports), (Some("dom"), vec![80]));
        fixture.acknowledge(&packet, from).await;
        eventually("the push is acknowledged", async || fixture.count.costs().is_some()).await;
        assert_eq!(fixture.count.get(), (1, 0));
    }
}

#[tokio::test]
async fn a_burst_is_merged_and_ends_with_the_last_state() {
    let fixture = fixture().await;
    fixture.subscribe("", 0);
    let started = Instant::now();
    for port in 1..=100 {
        fixture.register(port, "DEFAULT");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let most = started.elapsed().as_millis() / SPACING.as_millis() + 2;
    let (mut packets, mut hosts) = (0, 0);
    while let Some((packet, ports, from)) = fixture.receive().await {
        fixture.acknowledge(&packet, from).await;
        packets += 1;
        hosts = ports.len();
    }
    assert!((2..=most).contains(&packets), "{packets} of at most {most}");
    assert_eq!(hosts, 100);
}

#[tokio::test(start_paused = true)]
async fn a_list_waits_for_the_acknowledgement_of_the_last_one_until_the_longest_pause_is_over() {
    let fixture = fixture().await;
    let after = async |millis| {
        tokio::time::sleep(Duration::from_millis(millis)).await;
        fixture.count.get().0
    };
    fixture.subscribe("", 0);
    fixture.register(1, "DEFAULT");
    assert_eq!(after(100).await, 1);
    fixture.register(2, "DEFAULT");
    assert_eq!([after(850).await, after(100).await], [1, 2]);
    assert_eq!(fixture.receive().await.unwrap().1, [1]);
    let (packet, ports, from) = fixture.receive().await.unwrap();
    assert_eq!(ports.len(), 2);

    fixture.register(3, "DEFAULT");
    assert_eq!(after(100).await, 2);
    fixture.acknowledge(&packet, from).await;
    let (received, took) = on_paused_clock(fixture.receive()).await;
    assert!(received.unwrap().1.len() == 3 && took <= SPACING, "{took:?}");
}

#[tokio::test]
async fn an_equal_list_is_not_pushed_unless_the_subscriber_has_asked_since() {
    let fixture = fixture().await;
    fixture.subscribe("", 0);
    fixture.register(1, "DEFAULT");
    let (packet, _, from) = fixture.receive().await.unwrap();
    fixture.acknowledge(&packet, from).await;
    fixture.register(1, "DEFAULT");
    assert!(fixture.receive().await.is_none());
    fixture.subscribe("", 0);
    fixture.register(1, "DEFAULT");
    assert_eq!(fixture.receive().await.unwrap().1, [1]);
}

#[tokio::test(start_paused = true)]
async fn a_round_of_many_subscribers_lets_another_service_pass() {
    let (subscribers, count) = (Arc::new(Subscribers::default()), Arc::new(PushCount::default()));
    let mut push = Push::new(Arc::default(), subscribers.clone(), count.clone(), Arc::default(), &settings());
    let (sockets, quiet) = (Sockets::open().await.unwrap(), ServiceId::new("public", "g@@quiet"));
    let [many, one] = [(); 2].map(|()| std::net::UdpSocket::bind("127.0.0.1:0").unwrap());
    for (service, socket, agents) in [(id(), &many, 1000), (quiet.clone(), &one, 1)] {
        for agent in 0..agents {
            let address = socket.local_addr().unwrap();
            assert!(subscribers.subscribe(Subscriber {
                service: service.clone(),
                clusters: String::new(),
                address,
                connection: None,
                by_name: false,
                asked_from: address.ip(),
                agent: agent.to_string(),
                app: String::new(),
                last_asked: now_ms(),
            }));
        }
    }
    for service in [id(), quiet] {
        push.pace.ask(service, Instant::now());
        push.take_turn(&sockets).await;
    }
    one.set_nonblocking(true).unwrap();
    assert!(one.recv(&mut [0; 1000]).is_ok() && count.get().0 < 100, "{:?}", count.get());
}

#[tokio::test]
async fn one_socket_may_hold_several_subscriptions() {
    let fixture = fixture().await;
    for clusters in ["a", "b", "a"] {
        fixture.subscribe(clusters, 0);
    }
    fixture.register(1, "a");
    let mut ports = vec![fixture.receive().await.unwrap().1, fixture.receive().await.unwrap().1];
    ports.sort();
    assert_eq!(ports, [vec![], vec![1]]);
    assert!(fixture.receive().await.is_none());
}

#[tokio::test]
async fn zombies_are_not_pushed() {
    let fixture = fixture().await;
    fixture.subscribe("", 10_001);
    fixture.register(80, "DEFAULT");
    assert!(fixture.receive().await.is_none());
    assert!(!fixture.subscribers.any(&id()));
}

#[tokio::test(start_paused = true)]
async fn a_packet_without_acknowledgement_is_sent_once_more_then_given_up() {
    let registry = Arc::new(Registry::new());
    let count = Arc::new(PushCount::default());
    let mut push = Push::new(registry, Arc::default(), count.clone(), Arc::default(), &settings());
    let (sockets, consumer) = (Sockets::open().await.unwrap(), UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let packet = push.pack(b"{}");
    push.push_one(&sockets, consumer.local_addr().unwrap(), packet).await;
    let mut packets = Vec::new();
    for (failed, waiting) in [(0, 1), (1, 0)] {
        tokio::time::advance(ACK_TIMEOUT).await;
        push.retry_or_give_up(&sockets).await;
        assert_eq!((count.get(), push.timeouts.len()), ((1, failed), waiting));
        let mut packet = [0; 100];
        let length = consumer.recv(&mut packet).await.unwrap();
        packets.push(packet[..length].to_vec());
    }
    assert_eq!(packets[0], packets[1]);
}

/// Subscribers behind a firewall that drops UDP never acknowledge; official nodes keep a copy of the list for each.
#[tokio::test(start_paused = true)]
async fn unacknowledged_pushes_take_bounded_memory() {
    let limits = Limits { push_bytes: 1000, unacknowledged_pushes: 60, lists_per_push: 3, ..Limits::default() };
    let (subscribers, count) = (Arc::new(Subscribers::default()), Arc::new(PushCount::default()));
    let mut push = Push::new(
        Arc::default(),
        subscribers.clone(),
        count.clone(),
        Arc::default(),
        &Settings { limits, ..settings() },
    );
    let (sockets, silent) = (Sockets::open().await.unwrap(), UdpSocket::bind("127.0.0.1:0").await.unwrap());
    for agent in 0..50 {
        for clusters in ["", "a", "b", "c", "d"] {
            let subscriber = Subscriber {
                service: id(),
                clusters: clusters.to_owned(),
                address: silent.local_addr().unwrap(),
                connection: None,
                by_name: false,
                asked_from: silent.local_addr().unwrap().ip(),
                agent: format!("Nacos-Java-Client:v1.4.{agent}"),
                app: String::new(),
                last_asked: now_ms(),
            };
            assert!(subscribers.subscribe(subscriber));
        }
    }
    for round in 1..=20 {
        push_anew(&mut push, &sockets).await;
        assert_eq!(count.get(), (250 * round, 100 * round), "of five lists three are sent");
        let kept: usize = push.unacknowledged.values().map(|waiting| waiting.packet.bytes.len()).sum();
        assert!(kept > 0 && kept <= 1000 && push.timeouts.len() <= 60, "{kept}, {}", push.timeouts.len());
    }
    for _ in 0..2 {
        tokio::time::advance(ACK_TIMEOUT).await;
        push.retry_or_give_up(&sockets).await;
    }
    assert_eq!((push.unacknowledged.len(), push.room.available_permits()), (0, 1000));
}

/// Clients name the address for pushes. It may belong to a host that did not ask for them.
#[tokio::test]
async fn a_host_that_did_not_ask_is_not_flooded() {
    let limits = Limits { unanswered_pushes: 5, ..Limits::default() };
    let (subscribers, count) = (Arc::new(Subscribers::default()), Arc::new(PushCount::default()));
    let mut push = Push::new(
        Arc::default(),
        subscribers.clone(),
        count.clone(),
        Arc::default(),
        &Settings { limits, ..settings() },
    );
    let sockets = Sockets::open().await.unwrap();
    let hosts = ["127.0.0.2:0", "127.0.0.3:0"].map(|address| std::net::UdpSocket::bind(address).unwrap());
    for (host, asked_from) in hosts.iter().zip([[127, 0, 0, 2], [127, 0, 0, 9]]) {
        let subscriber = Subscriber {
            service: id(),
            clusters: String::new(),
            address: host.local_addr().unwrap(),
            connection: None,
            by_name: false,
            asked_from: asked_from.into(),
            agent: String::new(),
            app: String::new(),
            last_asked: now_ms(),
        };
        assert!(subscribers.subscribe(subscriber));
    }
    for _ in 0..20 {
        push_anew(&mut push, &sockets).await;
    }
    let received = hosts.map(|host| {
        host.set_nonblocking(true).unwrap();
        std::iter::from_fn(|| host.recv(&mut [0; 1000]).ok()).count()
    });
    assert_eq!((received, count.get()), ([20, 5], (40, 15)));
}
