//! The locks of clients. The scenario `contended-locks` has them under faults, and beside official nodes.

mod holders;

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, PASSWORD, Sdk, closed_node};
use super::finish::until_finished;
use super::moving::on_mysql;
use super::node::{KEY, Node, cluster, standalone_with, start_cluster};

const LONG_MS: i64 = 1_000_000;

fn sdk(node: &Node) -> Sdk {
    Sdk::connect(&Api { node, token: String::new() }, "shop")
}

fn ask(sdk: &Sdk, operation: &str, lock: Value) -> Value {
    sdk.ask("LockOperationRequest", json!({"lockOperationEnum": operation, "lockInstance": lock}))
}

/// `None` for an error.
pub(super) fn acquire(sdk: &Sdk, key: &str, ms: i64) -> Option<bool> {
    ask(sdk, "ACQUIRE", json!({"key": key, "lockType": "NACOS_LOCK", "expiredTime": ms}))["result"].as_bool()
}

fn release(sdk: &Sdk, key: &str) -> Option<bool> {
    ask(sdk, "RELEASE", json!({"key": key, "lockType": "NACOS_LOCK"}))["result"].as_bool()
}

/// A client of a node that knows a leader.
pub(super) fn served_sdk(node: &Node) -> Sdk {
    let sdk = sdk(node);
    node.until("it serves locks", |_| release(&sdk, "unused").is_some());
    sdk
}

fn cluster_of(version: &str, server: &MariaDb) -> [Node; 3] {
    let key = format!("-Dnacos.core.auth.plugin.nacos.token.secret.key={KEY}");
    let flags = [on_mysql(server, "locks"), vec![format!("-Dtandem.cluster.nacos={version}"), key]].concat();
    let mut nodes = std::array::from_fn(|_| Node { flags: flags.clone(), ..Node::new() });
    start_cluster(&mut nodes);
    nodes
}

/// Leaves the lock `kept` held.
fn one_client_holds_a_lock_across_kills(nodes: &mut [Node; 3]) {
    let clients = nodes.each_ref().map(served_sdk);
    for round in 0..20 {
        let granted = std::thread::scope(|scope| {
            let racing = clients.each_ref().map(|sdk| scope.spawn(|| acquire(sdk, "race", LONG_MS)));
            racing.map(|it| it.join().unwrap().unwrap())
        });
        assert_eq!(granted.iter().filter(|it| **it).count(), 1, "{granted:?}");
        let holder = granted.iter().position(|it| *it).unwrap();
        let released = [holder + 1 + round % 2, holder, holder].map(|at| release(&clients[at % 3], "race"));
        assert_eq!(released, [Some(false), Some(true), Some(false)]);
    }

    assert_eq!(acquire(&clients[0], "kept", LONG_MS), Some(true));
    nodes.iter().for_each(Node::snapshot);
    let (asked, lease) = (Instant::now(), Duration::from_secs(6));
    assert_eq!(acquire(&clients[1], "short", lease.as_millis() as i64), Some(true));
    drop(clients);
    start_cluster(nodes);
    let clients = nodes.each_ref().map(served_sdk);
    assert_eq!(clients.each_ref().map(|sdk| acquire(sdk, "kept", 1)), [Some(false); 3]);
    nodes[2].until("the lock expires", |_| acquire(&clients[2], "short", 1) == Some(true));
    assert!(asked.elapsed() >= lease);
}

#[test]
fn a_cluster_grants_a_lock_once_and_keeps_it() {
    one_client_holds_a_lock_across_kills(&mut cluster());
}

#[test]
fn so_does_a_cluster_that_came_from_nacos_3_also_when_it_finishes() {
    let Some(server) = MariaDb::start() else { return };
    let mut nodes = cluster_of("3.1.0", &server);
    one_client_holds_a_lock_across_kills(&mut nodes);
    let refusal = owned(&served_sdk(&nodes[0]), "ACQUIRE", "REENTRANT", "a");
    assert!(refusal["errorCode"] == 501 && refusal["message"].as_str().unwrap().contains("finish"), "{refusal}");
    nodes.iter().for_each(|node| drop(node.run(&["finish"])));
    until_finished(&nodes);
    let sdk = served_sdk(&nodes[1]);
    let seen = [acquire(&sdk, "kept", 1), release(&sdk, "kept"), acquire(&sdk, "kept", 1)];
    assert_eq!(seen, [Some(false), Some(true), Some(true)]);
    assert_eq!(depth(&sdk, "ACQUIRE", "REENTRANT", "a"), Some(1));
}

#[test]
fn a_cluster_of_nacos_2_has_none() {
    let Some(server) = MariaDb::start() else { return };
    let nodes = cluster_of("2.3.2", &server);
    assert_eq!(ask(&sdk(&nodes[0]), "ACQUIRE", json!({"key": "a", "lockType": "NACOS_LOCK"}))["errorCode"], 501);
}

#[test]
fn the_settings_bound_the_time_and_a_wrong_request_takes_no_lock() {
    let times = ["-Dnacos.lock.default_expire_time=1000000", "-Dnacos.lock.max_expire_time=50"];
    let node = standalone_with(times.map(str::to_owned).into());
    let sdk = served_sdk(&node);
    assert_eq!([acquire(&sdk, "default", -1), acquire(&sdk, "订单 \"1\"", i64::MAX)], [Some(true); 2]);
    node.until("the bounded lock expires", |_| acquire(&sdk, "订单 \"1\"", 1) == Some(true));
    assert_eq!(acquire(&sdk, "default", -1), Some(false));

    let lock = |key: Value, kind: &str| json!({"key": key, "lockType": kind, "expiredTime": -1});
    for (operation, lock, code, words) in [
        ("ACQUIRE", lock("a".into(), "OTHER"), 0, "lockType: OTHER is not exist."),
        ("ACQUIRE", lock(Value::Null, "NACOS_LOCK"), 0, "lockType or lockKey is null."),
        ("EXPIRE", lock("a".into(), "NACOS_LOCK"), 0, "There is no Handler of such operations!"),
        ("ACQUIRE", lock("a".repeat(513).into(), "NACOS_LOCK"), 400, "more than 512 bytes"),
        ("ACQUIRE", Value::Null, 400, "LockInstance"),
    ] {
        let response = ask(&sdk, operation, lock);
        assert!(response["errorCode"] == code && response["message"].as_str().unwrap().contains(words), "{response}");
    }
    assert_eq!(release(&sdk, "a"), Some(false));
    let time_as_text = json!({"key": "a", "lockType": "NACOS_LOCK", "expiredTime": "50"});
    assert_eq!(ask(&sdk, "ACQUIRE", time_as_text)["result"], true);
}

#[test]
fn a_member_that_cannot_store_locks_raises_an_alarm() {
    let Some(server) = MariaDb::start() else { return };
    let nodes = cluster_of("3.1.0", &server);
    let sdk = served_sdk(&nodes[0]);
    served_sdk(&nodes[2]);
    assert!(!nodes[2].has_alarm("locks"));
    for (limit, is_raised) in [(Some(1), true), (None, false)] {
        nodes[2].limit_files(limit);
        nodes[2].until("the alarm follows the disk", |node| {
            acquire(&sdk, "a", 1);
            node.has_alarm("locks") == is_raised
        });
    }
}

#[test]
fn a_lock_needs_a_login_and_no_permission() {
    let node = closed_node(&[PASSWORD]);
    let user = Sdk::connect(&Api::admin(&node).add_user("ann", &[]), "shop");
    assert_eq!(acquire(&user, "a", LONG_MS), Some(true));
    assert_eq!(ask(&sdk(&node), "RELEASE", json!({"key": "a", "lockType": "NACOS_LOCK"}))["errorCode"], 403);
    let other = Sdk::connect(&Api::admin(&node), "shop");
    assert_eq!([release(&other, "a"), acquire(&user, "a", LONG_MS)], [Some(false); 2]);
}

#[test]
fn a_late_release_frees_no_lock_unless_hand_overs_are_allowed() {
    for is_allowed in [false, true] {
        let node = standalone_with(vec![format!("-Dtandem.lock.release-by-anybody={is_allowed}")]);
        let (slow, next) = (served_sdk(&node), sdk(&node));
        let key = "00-00---000-NACOS_SWITCH_DOMAIN-000---00-00";
        assert_eq!(acquire(&slow, key, 100), Some(true));
        node.until("the lock expires", |_| acquire(&next, key, LONG_MS) == Some(true));
        assert_eq!([release(&slow, key), acquire(&slow, key, 1)], [Some(is_allowed); 2]);
        assert!(!node.log().contains("cannot be parsed"), "{}", node.log());
    }
}

#[test]
fn the_time_of_a_lock_counts_from_its_grant() {
    let nodes = cluster();
    nodes[0].until("one leads", |_| nodes.iter().any(Node::leads));
    let (leader, followers): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| node.leads());
    let clients = [(); 5].map(|()| served_sdk(leader[0]));
    let signal = |signal| followers.iter().for_each(|node| rustix::process::kill_process(node.pid(), signal).unwrap());
    signal(rustix::process::Signal::STOP);
    let mut grants: Vec<Instant> = std::thread::scope(|scope| {
        let asking =
            clients.each_ref().map(|sdk| scope.spawn(|| (acquire(sdk, "a", 1000) == Some(true)).then(Instant::now)));
        std::thread::sleep(Duration::from_millis(1500));
        signal(rustix::process::Signal::CONT);
        asking.into_iter().filter_map(|it| it.join().unwrap()).collect()
    });
    grants.sort();
    assert!(grants.windows(2).all(|pair| pair[1] - pair[0] > Duration::from_millis(200)), "{grants:?}");
    leader[0].until("the next client gets it", |_| acquire(&clients[0], "a", 1) == Some(true));
}

fn owned(sdk: &Sdk, operation: &str, lock_type: &str, owner: &str) -> Value {
    let lock =
        json!({"key": "report", "lockType": lock_type, "owner": owner, "expiredTime": LONG_MS, "waitTime": LONG_MS});
    ask(sdk, operation, lock)
}

/// How often the lock is held after an operation. `None` if that is refused.
fn depth(sdk: &Sdk, operation: &str, lock_type: &str, owner: &str) -> Option<u64> {
    let response = owned(sdk, operation, lock_type, owner);
    let has_succeeded = response["lockResult"]["success"].as_bool().unwrap_or_else(|| panic!("{response}"));
    response["lockResult"]["reentrantCount"].as_u64().filter(|_| has_succeeded)
}

#[test]
fn an_owner_keeps_its_entries_across_restarts_and_a_waiter_is_told() {
    let mut nodes = cluster();
    let clients = nodes.each_ref().map(served_sdk);
    assert_eq!(clients.each_ref().map(|sdk| depth(sdk, "ACQUIRE", "REENTRANT", "a")), [1, 2, 3].map(Some));
    nodes.iter().for_each(Node::snapshot);
    assert_eq!(depth(&clients[0], "RELEASE", "REENTRANT", "a"), Some(2));
    drop(clients);
    start_cluster(&mut nodes);
    let [holder, mut other, plain] = nodes.each_ref().map(served_sdk);
    assert_eq!(depth(&holder, "RENEW", "REENTRANT", "a"), Some(2));
    assert_eq!((acquire(&plain, "report", 1), release(&plain, "report")), (Some(false), Some(false)));
    for operation in ["RENEW", "RELEASE"] {
        assert_eq!(depth(&holder, operation, "REENTRANT", "b"), None);
    }
    for (place, owner) in ["gives up", "b"].into_iter().enumerate() {
        assert_eq!(owned(&other, "ACQUIRE", "NON_REENTRANT", owner)["lockResult"]["waitPosition"], place);
    }
    assert_eq!(depth(&other, "CANCEL_WAIT", "NON_REENTRANT", "gives up"), Some(0));
    assert_eq!([(); 3].map(|()| depth(&holder, "RELEASE", "REENTRANT", "a")), [Some(1), Some(0), None]);
    // The notice is repeated until its client asks again.
    for _ in 0..2 {
        let notice = other.told("LockNotificationRequest");
        assert_eq!([&notice["lockKey"], &notice["owner"], &notice["notificationType"]], ["report", "b", "AVAILABLE"]);
    }
    assert_eq!([(); 2].map(|()| depth(&other, "ACQUIRE", "NON_REENTRANT", "b")), [Some(1), None]);
}

#[test]
fn a_refusal_is_counted_as_a_failure_and_logged_once() {
    let node = standalone_with(vec!["-Dmanagement.endpoints.web.exposure.include=prometheus".to_owned()]);
    let sdk = served_sdk(&node);
    for _ in 0..2 {
        assert_eq!(owned(&sdk, "ACQUIRE", "FAIR", "a")["success"], false);
        assert_eq!(sdk.ask("AgentDiscoveryRequest", json!({}))["errorCode"], 501);
        assert_eq!(node.call("GET /v3/client/ai/mcp", "User-Agent: Nacos-Java-Client:v3.3.0", b"").0, 404);
    }
    let (log, (_, metrics)) = (node.log(), node.get("/actuator/prometheus"));
    for (logged, labels) in [
        ("FAIR", ["LockOperationRequest", r#"success="false",errorCode="0""#]),
        ("AgentDiscoveryRequest", ["Other", r#"success="false""#]),
        ("GET /v3/client/ai/mcp", [r#"uri="NOT_FOUND""#, r#"status="404""#]),
    ] {
        let warnings: Vec<_> = log.lines().filter(|line| line.contains(logged)).collect();
        assert!(matches!(warnings[..], [line] if line.contains("WARN") && line.contains("-Client:v")), "{log}");
        let counts = |line: &&str| line.contains("_count{") && labels.iter().all(|label| line.contains(label));
        assert!(metrics.lines().find(counts).is_some_and(|line| line.ends_with(" 2")), "{labels:?}: {metrics}");
    }
}
