//! Scaling and restarts of nodes on loopback. Their ports stand in for the records of a headless service.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::seq::IndexedRandom as _;
use serde_json::Value;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process::{Signal, ask, send_signal};
use tandem_test_support::wait::until;

use super::load::{Load, Written};
use crate::node::{Node, print_logs_on_failure};

const SECRET: &str = "-Dnacos.core.auth.server.identity.value=a-secret-of-these-nodes";

enum Kind {
    /// It began as Tandem, and finds its members by DNS.
    Discovered,
    /// It began as Tandem, and has a member list.
    Listed,
    /// It came from Nacos 2.x, which also means a member list.
    Nacos2(Box<MariaDb>),
}

impl Kind {
    /// `None` skips the test.
    fn nacos2() -> Option<Self> {
        let database = MariaDb::start()?;
        database.sql("select 1");
        Some(Kind::Nacos2(Box::new(database)))
    }
}

struct Cluster {
    nodes: [Node; 5],
    /// The ports that get new connections.
    routed: Arc<Mutex<Vec<u16>>>,
    kind: Kind,
    /// The nodes that DNS names to a starting node.
    named: std::ops::Range<usize>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        print_logs_on_failure(&self.nodes);
    }
}

impl Cluster {
    fn new(kind: Kind) -> Self {
        let nodes = std::array::from_fn(|_| Node::new());
        // Only the first two are named, as by a cache that is out of date.
        let mut cluster = Cluster { nodes, routed: Arc::default(), kind, named: 0..2 };
        cluster.list(3);
        cluster.start(0..3);
        cluster
    }

    fn addresses(&self, count: usize) -> Vec<String> {
        self.nodes[..count].iter().map(|node| format!("127.0.0.1:{}", node.port)).collect()
    }

    /// Writes a member list with the first nodes, unless they find each other.
    fn list(&self, count: usize) {
        if matches!(self.kind, Kind::Discovered) {
            return;
        }
        for node in &self.nodes {
            node.save("conf/cluster.conf", self.addresses(count).join("\n"));
        }
    }

    fn launch(&mut self, node: usize, secret: &str) {
        let named = self.addresses(5)[self.named.clone()].join(",");
        let of_kind = match &self.kind {
            Kind::Discovered => vec![format!("tandem.cluster.dns={named}")],
            Kind::Listed => Vec::new(),
            Kind::Nacos2(database) => {
                let url = format!("db.url.0=jdbc:mysql://127.0.0.1:{}/nacos", database.port);
                let login = ["spring.datasource.platform=mysql", &url, "db.user=probe", "db.password=secret"];
                login.into_iter().chain(["tandem.cluster.nacos=2.3.2"]).map(str::to_owned).collect()
            }
        };
        let common = ["-Dnacos.core.auth.server.identity.key=id", secret, "-Dtandem.shutdown-delay-secs=1"];
        let of_kind = of_kind.iter().map(|setting| format!("-D{setting}"));
        self.nodes[node].flags = common.map(str::to_owned).into_iter().chain(of_kind).collect();
        self.nodes[node].start();
    }

    fn start(&mut self, nodes: std::ops::Range<usize>) {
        nodes.clone().for_each(|node| self.launch(node, SECRET));
        for node in nodes {
            until(format!("node {node} is ready"), || self.nodes[node].is_ready());
            self.routed.lock().push(self.nodes[node].port);
        }
    }

    /// Stops the nodes at once, by SIGTERM. They get connections until they are unready.
    fn stop(&mut self, nodes: std::ops::Range<usize>) {
        let mut stopping: Vec<_> =
            self.nodes[nodes.clone()].iter_mut().filter_map(|node| node.process.take()).collect();
        stopping.iter().for_each(|process| send_signal(process.0.id(), Signal::TERM));
        for node in nodes {
            until("it is unready", || !self.nodes[node].is_ready());
            self.routed.lock().retain(|port| *port != self.nodes[node].port);
        }
        assert!(stopping.iter_mut().all(|process| process.0.wait().unwrap().success()));
    }

    /// Waits until the first node counts this many voters in every group.
    fn until_voters(&self, count: usize) {
        until(format!("{count} voters"), || {
            let (_, body) = ask(self.nodes[0].port, "GET /nacos/v1/core/cluster/self").unwrap();
            let own: Value = serde_json::from_str(body.lines().find(|line| line.starts_with('{')).unwrap()).unwrap();
            let has_them = |group: &Value| group["raftGroupMember"].as_array().is_some_and(|it| it.len() == count);
            let groups = own["data"]["extendInfo"]["raftMetaData"]["metaDataMap"].as_object();
            groups.is_some_and(|groups| !groups.is_empty() && groups.values().all(has_them))
        });
    }

    async fn load(&self) -> Load {
        let routed = Arc::clone(&self.routed);
        Load::start(Arc::new(move || address(*routed.lock().choose(&mut rand::rng()).unwrap())), None).await
    }

    async fn has(&self, written: &Written) {
        let ports = self.routed.lock().clone();
        for port in ports {
            written.is_at(address(port)).await;
        }
    }
}

fn address(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long; .ci/nightly runs it"]
async fn nodes_join_leave_and_return_with_their_disks_while_no_request_fails() {
    let mut cluster = Cluster::new(Kind::Discovered);
    let load = cluster.load().await;
    cluster.start(3..5);
    cluster.until_voters(5);
    // Three of five at once are more than the quorum can spare.
    cluster.stop(2..5);
    cluster.until_voters(3);
    cluster.start(2..5);
    cluster.until_voters(5);
    cluster.stop(0..1);
    cluster.start(0..1);
    let (failures, written) = load.stop().await;
    assert_eq!(failures, [""; 0]);
    cluster.has(&written).await;
}

fn listed_members_restart_join_and_leave_while_no_request_fails(kind: Kind) {
    let mut cluster = Cluster::new(kind);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let load = runtime.block_on(cluster.load());
    for node in 0..3 {
        cluster.stop(node..node + 1);
        cluster.start(node..node + 1);
    }
    cluster.list(4);
    // Listed but not running, for longer than a write looks for its owner.
    std::thread::sleep(Duration::from_secs(2));
    cluster.start(3..4);
    cluster.until_voters(4);
    cluster.stop(3..4);
    cluster.list(3);
    cluster.until_voters(3);
    let (failures, written) = runtime.block_on(load.stop());
    assert_eq!(failures, [""; 0]);
    runtime.block_on(cluster.has(&written));
}

#[test]
fn own_members_restart_join_and_leave_while_no_request_fails() {
    listed_members_restart_join_and_leave_while_no_request_fails(Kind::Listed);
}

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn members_from_nacos_2_restart_join_and_leave_while_no_request_fails() {
    let Some(kind) = Kind::nacos2() else { return };
    listed_members_restart_join_and_leave_while_no_request_fails(kind);
}

#[test]
fn a_node_that_finds_nobody_at_its_start_turns_ready_with_all_instances() {
    let mut cluster = Cluster::new(Kind::Discovered);
    cluster.until_voters(3);
    let lasting = "metadata=preserved.heart.beat.timeout%3D600000,preserved.ip.delete.timeout%3D600000";
    for service in 0..30 {
        let register = format!("POST /nacos/v1/ns/instance?serviceName=s{service}&ip=10.0.0.1&port=80&{lasting}");
        assert_eq!(ask(cluster.nodes[0].port, &register).unwrap().0, 200);
    }
    let missing = |port: u16| {
        let list = |service: &usize| ask(port, &format!("GET /nacos/v1/ns/instance/list?serviceName=s{service}"));
        Vec::from_iter((0..30).filter(|service| !list(service).unwrap().1.contains("10.0.0.1")))
    };
    until("the others have them", || [0, 2].iter().all(|node| missing(cluster.nodes[*node].port).is_empty()));
    cluster.stop(1..2);
    cluster.named = 4..5;
    cluster.start(1..2);
    assert_eq!(missing(cluster.nodes[1].port), [0; 0]);
}

fn a_member_that_was_removed_while_it_was_away_returns_with_its_disk(kind: Kind) {
    let mut cluster = Cluster::new(kind);
    cluster.list(4);
    cluster.start(3..4);
    cluster.until_voters(4);
    cluster.nodes[3].kill();
    cluster.list(3);
    cluster.until_voters(3);
    cluster.list(4);
    cluster.start(3..4);
    cluster.until_voters(4);
}

#[test]
fn a_removed_own_member_returns() {
    a_member_that_was_removed_while_it_was_away_returns_with_its_disk(Kind::Listed);
}

#[test]
#[ignore = "needs a database; .ci/acceptance runs it"]
fn with_database_a_removed_member_from_nacos_2_returns() {
    let Some(kind) = Kind::nacos2() else { return };
    a_member_that_was_removed_while_it_was_away_returns_with_its_disk(kind);
}

#[test]
fn another_secret_does_not_join_and_a_lost_quorum_is_named() {
    let mut cluster = Cluster::new(Kind::Discovered);
    cluster.until_voters(3);
    cluster.launch(3, "-Dnacos.core.auth.server.identity.value=the-secret-of-strangers");
    until("the stranger says why it is alone", || {
        cluster.nodes[3].log().contains("is not a member. It has another secret")
    });
    cluster.stop(1..3);
    until("the last node says what is wrong", || cluster.nodes[0].log().contains("has lost its quorum"));
    assert!(!cluster.nodes[3].is_ready() && !cluster.nodes[0].log().contains(&format!(":{}", cluster.nodes[3].port)));
    cluster.start(1..2);
    let publish = "POST /nacos/v1/cs/configs?dataId=a&group=G&content=b";
    assert_eq!(ask(cluster.nodes[0].port, publish).unwrap().0, 200);
}
