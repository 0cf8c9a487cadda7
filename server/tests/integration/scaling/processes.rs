//! Scaling and restarts of nodes on loopback. Their ports stand in for the records of a headless service.

use std::fs::File;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::seq::IndexedRandom as _;
use serde_json::Value;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process::{Process, Signal, ask, ports, send_signal};
use tandem_test_support::wait::until;
use tempfile::TempDir;

use super::load::{Load, Written};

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
    running: [Option<Process>; 5],
    homes: [TempDir; 5],
    ports: [u16; 5],
    /// The ports that get new connections.
    routed: Arc<Mutex<Vec<u16>>>,
    kind: Kind,
    /// The nodes that DNS names to a starting node.
    named: std::ops::Range<usize>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            (0..5).for_each(|node| println!("--- node {node}, port {}\n{}", self.ports[node], self.log(node)));
        }
    }
}

impl Cluster {
    fn new(kind: Kind) -> Self {
        let homes = std::array::from_fn(|_| tempfile::tempdir().unwrap());
        // Only the first two are named, as by a cache that is out of date.
        let (running, routed, named) = (Default::default(), Arc::default(), 0..2);
        let mut cluster = Cluster { running, homes, ports: ports(), routed, kind, named };
        cluster.list(3);
        cluster.start(0..3);
        cluster
    }

    fn addresses(&self, count: usize) -> Vec<String> {
        self.ports[..count].iter().map(|port| format!("127.0.0.1:{port}")).collect()
    }

    /// Writes a member list with the first nodes, unless they find each other.
    fn list(&self, count: usize) {
        let is_listed = !matches!(self.kind, Kind::Discovered);
        for conf in self.homes.iter().map(|home| home.path().join("conf")).filter(|_| is_listed) {
            std::fs::create_dir_all(&conf).unwrap();
            std::fs::write(conf.join("cluster.conf"), self.addresses(count).join("\n")).unwrap();
        }
    }

    fn launch(&mut self, node: usize, secret: &str) {
        let home = self.homes[node].path();
        let log = File::options().create(true).append(true).open(home.join("log")).unwrap();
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
        let child = Command::new(env!("CARGO_BIN_EXE_tandem-server"))
            .args(["--mode", "cluster", "--ip", "127.0.0.1", "--address", "127.0.0.1", "--home"])
            .arg(home)
            .args(["--port", &self.ports[node].to_string(), "-Dnacos.core.auth.server.identity.key=id", secret])
            .args(of_kind.iter().map(|setting| format!("-D{setting}")))
            .arg("-Dtandem.shutdown-delay-secs=1")
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        self.running[node] = Some(Process(child.unwrap()));
    }

    fn start(&mut self, nodes: std::ops::Range<usize>) {
        nodes.clone().for_each(|node| self.launch(node, SECRET));
        for node in nodes {
            until(format!("node {node} is ready"), || self.is_ready(node));
            self.routed.lock().push(self.ports[node]);
        }
    }

    /// Stops the nodes at once, by SIGTERM. They get connections until they are unready.
    fn stop(&mut self, nodes: std::ops::Range<usize>) {
        let mut stopping: Vec<_> = self.running[nodes.clone()].iter_mut().filter_map(Option::take).collect();
        stopping.iter().for_each(|process| send_signal(process.0.id(), Signal::TERM));
        for node in nodes {
            until("it is unready", || !self.is_ready(node));
            self.routed.lock().retain(|port| *port != self.ports[node]);
        }
        assert!(stopping.iter_mut().all(|process| process.0.wait().unwrap().success()));
    }

    fn is_ready(&self, node: usize) -> bool {
        ask(self.ports[node], "GET /nacos/v1/console/health/readiness").is_some_and(|(status, _)| status == 200)
    }

    fn log(&self, node: usize) -> String {
        std::fs::read_to_string(self.homes[node].path().join("log")).unwrap_or_default()
    }

    /// Waits until the first node counts this many voters in every group.
    fn until_voters(&self, count: usize) {
        until(format!("{count} voters"), || {
            let (_, body) = ask(self.ports[0], "GET /nacos/v1/core/cluster/self").unwrap();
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
        assert_eq!(ask(cluster.ports[0], &register).unwrap().0, 200);
    }
    let missing = |port: u16| {
        let list = |service: &usize| ask(port, &format!("GET /nacos/v1/ns/instance/list?serviceName=s{service}"));
        Vec::from_iter((0..30).filter(|service| !list(service).unwrap().1.contains("10.0.0.1")))
    };
    until("the others have them", || [0, 2].iter().all(|node| missing(cluster.ports[*node]).is_empty()));
    cluster.stop(1..2);
    cluster.named = 4..5;
    cluster.start(1..2);
    assert_eq!(missing(cluster.ports[1]), [0; 0]);
}

fn a_member_that_was_removed_while_it_was_away_returns_with_its_disk(kind: Kind) {
    let mut cluster = Cluster::new(kind);
    cluster.list(4);
    cluster.start(3..4);
    cluster.until_voters(4);
    cluster.running[3] = None;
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
    until("the stranger says why it is alone", || cluster.log(3).contains("is not a member. It has another secret"));
    cluster.stop(1..3);
    until("the last node says what is wrong", || cluster.log(0).contains("has lost its quorum"));
    assert!(!cluster.is_ready(3) && !cluster.log(0).contains(&format!(":{}", cluster.ports[3])));
    cluster.start(1..2);
    let publish = "POST /nacos/v1/cs/configs?dataId=a&group=G&content=b";
    assert_eq!(ask(cluster.ports[0], publish).unwrap().0, 200);
}
