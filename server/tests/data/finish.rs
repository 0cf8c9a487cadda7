//! A cluster that came from Nacos 2.x becomes an ordinary one.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process::ports;
use tandem_test_support::sweep;

use super::clients::grpc::Client;
use super::clients::{Api, PASSWORD, closing};
use super::kinds::{Kind, STATED};
use super::moving::on_mysql;
use super::nacos2::{INSTANCE, cluster, fill, until_filled};
use super::node::{Node, standalone, start_cluster, text};
use super::peer_tls::tls;
use super::relay::Relay;

const CLIENTS: u16 = 1000;
/// Locked by the tests that use up two cores. Writers that queue for a row of the database would time out beside them.
pub(super) static LOAD: parking_lot::RwLock<()> = parking_lot::RwLock::new(());

fn stage(node: &Node) -> Option<String> {
    let state: Value = serde_json::from_str(&node.get("/v1/console/server/state").1).ok()?;
    Some(state["tandem_finish"].as_str()?.to_owned())
}

fn has_finished(node: &Node) -> bool {
    stage(node).as_deref() == Some("finished")
}

fn stage_file(node: &Node) -> PathBuf {
    node.data().join("protocol/finish.json")
}

#[track_caller]
pub(super) fn until_finished(nodes: &[Node]) {
    for node in nodes {
        node.until("it has finished", |node| has_finished(node) && node.is_ready());
    }
}

/// The ports of the healthy instances. `None` while the node does not serve.
fn listed(node: &Node, service: &str) -> Option<BTreeSet<u64>> {
    let list: Value = serde_json::from_str(&node.get(&format!("{INSTANCE}/list?serviceName={service}")).1).ok()?;
    Some(
        list["hosts"]
            .as_array()?
            .iter()
            .filter(|it| it["healthy"] == true)
            .filter_map(|it| it["port"].as_u64())
            .collect(),
    )
}

/// Registers an ephemeral instance at port 2000 that needs no heartbeat during a test.
fn register_by_http(node: &Node, service: &str) {
    let lasting = "metadata=preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000";
    node.write(&format!("POST {INSTANCE}"), &format!("serviceName={service}&ip=127.0.0.1&port=2000&{lasting}"));
}

/// Connects a client for each port, and registers it.
async fn connect(nodes: &[Node], ports: std::ops::Range<u16>) -> Vec<Client> {
    let connect = async |port: u16| {
        let client = Client::start(nodes[usize::from(port) % nodes.len()].port + 1000).await;
        let instance = json!({"ip": "127.0.0.1", "port": port});
        let request = json!({"groupName": "DEFAULT_GROUP", "serviceName": "shop", "type": "registerInstance", "instance": instance});
        client.done("InstanceRequest", request).await;
        client
    };
    stream::iter(ports).map(connect).buffer_unordered(20).collect().await
}

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn under_load_no_write_is_lost_and_no_list_lacks_a_client() {
    let _cores = LOAD.write();
    let Some(server) = MariaDb::start() else { return };
    let flags = [on_mysql(&server, "nacos2"), vec![STATED.to_owned()]].concat();
    let mut nodes = std::array::from_fn::<_, 3, _>(|_| Node { flags: flags.clone(), ..Node::new() });
    start_cluster(&mut nodes);
    [1, 2].into_iter().for_each(|port| fill(&nodes[0], port));
    rustix::process::setrlimit(rustix::process::Resource::Nofile, {
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
        rustix::process::Rlimit { current: limit.maximum, ..limit }
    })
    .unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _former = runtime.block_on(connect(&nodes, 1..CLIENTS + 1));
    register_by_http(&nodes[0], "shop");
    nodes[1].write(&format!("PUT {INSTANCE}"), "serviceName=shop&ip=127.0.0.1&port=1&enabled=false");
    let all: BTreeSet<u64> = (2..=CLIENTS.into()).chain([2000]).collect();
    nodes.iter().for_each(|node| node.until("it lists all", |node| listed(node, "shop").as_ref() == Some(&all)));

    let is_done = AtomicBool::new(false);
    let rounds =
        || (0..).take_while(|_| !is_done.load(Relaxed)).inspect(|_| std::thread::sleep(Duration::from_millis(20)));
    let (written, wrong) = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let register = |port: &u64| {
                let form = format!("serviceName=db&ip=127.0.0.1&port={port}&ephemeral=false");
                nodes[*port as usize % 3].send(&format!("POST {INSTANCE}"), &form).0 == 200
            };
            rounds().map(|round| round + 1).filter(register).collect::<Vec<_>>()
        });
        let reader = scope.spawn(|| {
            let lists = rounds().filter_map(|round| listed(&nodes[round as usize % 3], "shop"));
            lists.filter(|list| *list != all).map(|list| list.len()).collect::<Vec<_>>()
        });
        let operator = scope.spawn(|| {
            nodes.iter().for_each(|node| drop(node.run(&["finish"])));
            until_finished(&nodes);
            nodes.iter().for_each(|node| assert_eq!(listed(node, "shop").as_ref(), Some(&all)));
        });
        let operated = operator.join();
        is_done.store(true, Relaxed);
        operated.unwrap();
        (writer.join().unwrap(), reader.join().unwrap())
    });
    assert_eq!(wrong, [0; 0]);
    assert!(!written.is_empty());
    until_filled(&nodes);
    for node in &nodes {
        let has = |port: &u64| node.get(&format!("{INSTANCE}?serviceName=db&ip=127.0.0.1&port={port}")).0 == 200;
        node.until("it has every acknowledged write", |_| written.iter().all(has));
        assert!(node.get("/v1/console/server/state").1.contains(r#""version":"2.3.2""#));
        assert!(node.log().contains("tandem.cluster.nacos is ignored"), "{}", node.log());
    }

    // One half returns, and the other half is gone.
    let _returned = runtime.block_on(connect(&nodes, 1..CLIENTS / 2));
    let left: BTreeSet<u64> = all.into_iter().filter(|port| *port < u64::from(CLIENTS / 2) || *port == 2000).collect();
    nodes.iter().for_each(|node| node.until("the others end", |node| listed(node, "shop").as_ref() == Some(&left)));
}

#[test]
fn no_list_lacks_an_http_instance_when_the_first_member_starts_last() {
    let Some(server) = MariaDb::start() else { return };
    let flags = [on_mysql(&server, "nacos2"), vec![STATED.to_owned()]].concat();
    let mut nodes = std::array::from_fn::<_, 3, _>(|_| Node { flags: flags.clone(), ..Node::new() });
    nodes.sort_by_key(|node| node.port.to_string());
    let [port] = ports();
    let relay = Relay::open(port, server.port);
    nodes[0].flags.push(format!("-Ddb.url.0=jdbc:mysql://127.0.0.1:{port}/nacos2"));
    start_cluster(&mut nodes);
    // Each member owns one of them.
    let (services, all) = (["shop0", "shop1", "shop2"], BTreeSet::from([2000]));
    services.iter().for_each(|service| register_by_http(&nodes[0], service));
    let lists = || nodes.each_ref().map(|node| services.map(|service| listed(node, service)));
    nodes[0].until("all list all", |_| lists().as_flattened().iter().all(|list| list.as_ref() == Some(&all)));

    // The first member opens its port, and then waits for its database.
    drop(relay);
    nodes.iter().for_each(|node| drop(node.run(&["finish"])));
    let has_started = |node: &Node| {
        node.log().split_once("the migration is complete").is_some_and(|(_, log)| log.contains("serving"))
    };
    nodes[1..].iter().for_each(|node| node.until("it has started again", has_started));
    let _relay = Relay::open(port, server.port);
    nodes[0].until("all serve", |_| {
        let lists = lists();
        assert!(lists.as_flattened().iter().flatten().all(|list| *list == all), "{lists:?}");
        lists.as_flattened().iter().all(Option::is_some)
    });
}

#[test]
fn a_skipped_or_repeated_step_only_delays_it_and_then_tls_and_the_embedded_database_work() {
    let Some(server) = MariaDb::start() else { return };
    let mut nodes = cluster(&server);
    fill(&nodes[0], 1);
    let (code, said) = standalone().tool(&["finish"]);
    assert!(code == 2 && said.contains("not a member of a Nacos 2.x or 3.x cluster"), "{said}");
    for node in [&nodes[0], &nodes[1], &nodes[0]] {
        assert!(node.run(&["finish"]).contains("is at the stage \"asked\""));
    }
    let skipped = format!("waits for 127.0.0.1:{}", nodes[2].port);
    nodes[0].start().until("it names the member", |node| node.is_ready() && node.log().contains(&skipped));
    fill(&nodes[0], 2);

    nodes[2].kill();
    nodes[2].run(&["finish"]);
    nodes[2].start();
    until_finished(&nodes);
    until_filled(&nodes);
    assert!(nodes[1].run(&["finish"]).contains("is complete"));
    for node in &nodes {
        let beside = std::fs::read_dir(node.data().join("protocol")).unwrap().map(|it| it.unwrap().path());
        let former = beside.into_iter().find(|it| text(it).contains("tandem.before-finish")).unwrap();
        assert!(super::node::tool(&["inspect", text(&former)], &[]).1.contains("2 persistent instances"));
    }

    let file = nodes[0].home.path().join("backup");
    nodes[0].run(&["backup", text(&file)]);
    for node in &mut nodes {
        node.kill();
        node.flags = [tls("required", "member", "ca"), vec!["-Dtandem.compat=2.3".to_owned()]].concat();
    }
    nodes[0].run(&["restore", text(&file), "--force"]);
    nodes[1..].iter().for_each(|node| std::fs::remove_dir_all(node.data()).unwrap());
    drop(server);
    start_cluster(&mut nodes);
    until_filled(&nodes);
}

#[test]
fn logins_and_rights_stay_and_then_the_members_come_from_dns() {
    let Some(kind) = Kind::nacos2() else { return };
    let secret =
        ["-Dnacos.core.auth.server.identity.key=id", "-Dnacos.core.auth.server.identity.value=a-secret-of-these-nodes"];
    let mut nodes = kind.cluster_with(&closing(&[PASSWORD, secret[0], secret[1]]));
    let admin = Api::admin(&nodes[0]);
    for namespace in ["dev", "prod"] {
        admin.publish(namespace, "app", "before");
    }
    let instance = [("serviceName", "db"), ("ip", "127.0.0.1"), ("port", "1"), ("ephemeral", "false")];
    admin.done(&format!("POST {INSTANCE}"), &instance);
    let (admin, user) = (admin.token.clone(), admin.add_user("reader", &["dev:*:*"]).token);
    let until_it_serves = |node: &Node| {
        let [admin, user] = [&admin, &user].map(|token| Api { node, token: token.clone() });
        node.until("the login holds", |_| user.read("dev", "app").as_deref() == Some("before"));
        assert_eq!(user.read("prod", "app"), None);
        node.until("it has the instance", |_| admin.ask(&format!("GET {INSTANCE}"), &instance).0 == 200);
    };

    nodes.iter().for_each(|node| drop(node.run(&["finish"])));
    until_finished(&nodes);
    nodes.iter().for_each(until_it_serves);

    let names = Vec::from_iter(nodes.iter().map(|node| format!("127.0.0.1:{}", node.port))).join(",");
    for node in &mut nodes {
        node.flags.retain(|flag| flag != STATED);
        node.flags.extend([format!("-Dtandem.cluster.dns={names}"), "-Dtandem.compat=2.3".to_owned()]);
    }
    start_cluster(&mut nodes);
    nodes.iter().for_each(until_it_serves);
    Api { node: &nodes[2], token: admin.clone() }.done(&format!("DELETE {INSTANCE}"), &instance);
}

#[test]
fn any_member_may_die_at_any_stage() {
    let _cores = sweep::size(false, true).then(|| LOAD.write());
    let Some(server) = MariaDb::start() else { return };
    let cases = [0, 2].into_iter().flat_map(|victim| ["frozen", "decided", "finished"].map(|stage| (victim, stage)));
    let cases = sweep::sample(cases, 1, &mut SmallRng::seed_from_u64(1)).into_iter();
    let run = |victim: usize, fatal: &str| {
        let flags = [on_mysql(&server, &format!("{fatal}{victim}")), vec![STATED.to_owned()]].concat();
        let mut nodes = std::array::from_fn::<_, 3, _>(|_| Node { flags: flags.clone(), ..Node::new() });
        nodes.sort_by_key(|node| node.port.to_string());
        start_cluster(&mut nodes);
        [1, 2].into_iter().for_each(|port| fill(&nodes[1], port));
        nodes.iter().for_each(|node| drop(node.run(&["finish"])));
        let file = stage_file(&nodes[victim]);
        let later = ["frozen", "decided", "finished"].into_iter().skip_while(|it| *it != fatal);
        let has_reached = |text: String| later.clone().any(|stage| text.contains(stage));
        nodes[victim].until(fatal, |_| has_reached(std::fs::read_to_string(&file).unwrap()));
        nodes[victim].kill();
        std::thread::sleep(Duration::from_secs(3));
        nodes[victim].start();
        until_finished(&nodes);
        until_filled(&nodes);
    };
    std::thread::scope(|scope| cases.for_each(|(victim, stage)| drop(scope.spawn(move || run(victim, stage)))));
}

#[test]
fn all_members_may_die_at_any_stage_and_start_unseen_by_each_other() {
    let _cores = sweep::size(false, true).then(|| LOAD.write());
    let Some(server) = MariaDb::start() else { return };
    let stages = ["asked", "frozen", "decided", "finished"];
    // The member whose stage decides the moment, and the one that starts first.
    let cases = (0..stages.len()).flat_map(|stage| [(0, stage, 0), (0, stage, 2), (2, stage, 0), (2, stage, 2)]);
    let worst = (0, 2, 0);
    let others = sweep::sample(cases.filter(|case| *case != worst), 1, &mut SmallRng::seed_from_u64(1));
    for (watched, fatal, first) in others.into_iter().chain([worst]) {
        let flags = [on_mysql(&server, &format!("all{watched}{fatal}{first}")), vec![STATED.to_owned()]].concat();
        let mut nodes = std::array::from_fn::<_, 3, _>(|_| Node { flags: flags.clone(), ..Node::new() });
        nodes.sort_by_key(|node| node.port.to_string());
        start_cluster(&mut nodes);
        [1, 2].into_iter().for_each(|port| fill(&nodes[1], port));
        nodes.iter().for_each(|node| drop(node.run(&["finish"])));
        let file = stage_file(&nodes[watched]);
        let has_reached = |text: String| stages[fatal..].iter().any(|stage| text.contains(stage));
        nodes[watched].until(stages[fatal], |_| has_reached(std::fs::read_to_string(&file).unwrap()));
        nodes.iter_mut().for_each(Node::kill);

        let has_looked = |node: &Node| stage(node).is_some() || node.log().contains("waits until the first member");
        nodes[first].start().until("it has looked for the others", has_looked);
        rustix::process::kill_process(nodes[first].pid(), rustix::process::Signal::STOP).unwrap();
        for at in (0..3).filter(|at| *at != first) {
            nodes[at].start().until("it has looked for the others", has_looked);
        }
        rustix::process::kill_process(nodes[first].pid(), rustix::process::Signal::CONT).unwrap();
        until_finished(&nodes);
        until_filled(&nodes);
    }
}

#[test]
fn a_member_that_has_finished_takes_no_entries_from_a_former_leader() {
    let Some(server) = MariaDb::start() else { return };
    let flags = [on_mysql(&server, "former"), vec![STATED.to_owned()]].concat();
    let mut nodes = std::array::from_fn::<_, 5, _>(|_| Node { flags: flags.clone(), ..Node::new() });
    start_cluster(&mut nodes);
    [1, 2].into_iter().for_each(|port| fill(&nodes[0], port));
    nodes.iter_mut().for_each(Node::kill);
    let addresses = nodes.each_ref().map(|node| format!("127.0.0.1:{}", node.port));
    let files = nodes.each_ref().map(stage_file);
    let write_stage = |at: usize, stage: &str| {
        let peers = Vec::from_iter(addresses.iter().filter(|address| **address != addresses[at]));
        let progress = json!({"stage": stage, "version": "2.3.2", "peers": peers, "is_first": at == 0});
        std::fs::write(&files[at], progress.to_string()).unwrap();
    };
    write_stage(0, "decided");
    (1..5).for_each(|at| write_stage(at, "frozen"));
    nodes[0].start().until("it has finished", has_finished);

    // Without its Raft port, the second member finishes and exits before the first one has sent it an entry.
    let raft_port = std::net::TcpListener::bind(("127.0.0.1", nodes[1].port - 1000)).unwrap();
    assert!(nodes[1].refusal().unwrap().contains("the migration is complete"));
    drop(raft_port);
    nodes[0].kill();

    // The others are a majority of the former groups, and stay so while their files are away.
    for node in &mut nodes[2..] {
        node.start();
    }
    nodes[2..].iter().for_each(Node::until_ready);
    files[2..].iter().for_each(|file| std::fs::remove_file(file).unwrap());
    nodes[1].start().until("it has finished", has_finished);
    std::thread::sleep(Duration::from_secs(3));

    nodes[0].start();
    (2..5).for_each(|at| write_stage(at, "frozen"));
    until_finished(&nodes);
    until_filled(&nodes);
}
