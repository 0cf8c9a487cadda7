//! A lock has one holder: who may release it, renewals, and the notices of waiters. All clients here have the same address.

use rustix::process::{Signal, kill_process};
use serde_json::json;

use super::{LONG_MS, acquire, ask, depth, owned, release, served_sdk};
use crate::clients::{Api, PASSWORD, Sdk, closed_node};
use crate::node::{Node, cluster, standalone};

#[test]
fn a_new_connection_releases_a_lock_only_after_that_of_its_holder_has_ended() {
    let mut nodes = cluster();
    let holder = served_sdk(&nodes[0]);
    for key in ["a", "b", "c"] {
        assert_eq!(acquire(&holder, key, LONG_MS), Some(true));
    }
    nodes.iter().for_each(|node| drop(served_sdk(node)));
    let [here, elsewhere] = [&nodes[0], &nodes[1]].map(served_sdk);
    assert_eq!([release(&here, "a"), release(&elsewhere, "a")], [Some(false); 2]);

    drop(holder);
    nodes[0].until("the holder returns to its node", |_| release(&here, "a") == Some(true));
    nodes[1].until("the holder returns to another node", |_| release(&elsewhere, "b") == Some(true));
    nodes[0].kill();
    nodes[1].until("the node of the holder is gone", |_| release(&elsewhere, "c") == Some(true));
}

#[test]
fn a_late_release_frees_no_lock_after_both_processes_have_reconnected() {
    let mut node = standalone();
    let (slow, next) = (served_sdk(&node), served_sdk(&node));
    assert_eq!(acquire(&slow, "a", 100), Some(true));
    node.until("the lock expires", |_| acquire(&next, "a", LONG_MS) == Some(true));
    assert_eq!(acquire(&next, "undisputed", LONG_MS), Some(true));
    node.start().until_ready();
    let returned = served_sdk(&node);
    assert_eq!([release(&returned, "a"), acquire(&returned, "a", 1)], [Some(false); 2]);
    assert_eq!(release(&returned, "undisputed"), Some(true));
}

#[test]
fn a_renewal_outlasts_a_leader_that_hangs() {
    let nodes = cluster();
    nodes[0].until("one leads", |_| nodes.iter().any(Node::leads));
    let (leaders, followers): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| node.leads());
    let holder = served_sdk(followers[0]);
    assert_eq!(depth(&holder, "ACQUIRE", "REENTRANT", "a"), Some(1));
    // The leader hangs amid the renewals, so that it may have logged one of them without a response.
    std::thread::scope(|scope| {
        let renewals = scope.spawn(|| Vec::from_iter((0..200).map(|_| depth(&holder, "RENEW", "REENTRANT", "a"))));
        assert_eq!(depth(&holder, "RENEW", "REENTRANT", "a"), Some(1));
        kill_process(leaders[0].pid(), Signal::STOP).unwrap();
        assert_eq!(renewals.join().unwrap(), [Some(1); 200]);
    });
}

#[test]
fn a_waiter_gets_a_notice_before_it_loses_its_place() {
    let node = standalone();
    let holder = served_sdk(&node);
    let mut waiter = served_sdk(&node);
    assert_eq!(depth(&holder, "ACQUIRE", "REENTRANT", "a"), Some(1));
    let mut next_notice_after = |request: &dyn Fn(&Sdk)| {
        request(&waiter);
        let notice = waiter.told("LockNotificationRequest");
        json!([notice["owner"], notice["notificationType"]])
    };
    let wait_briefly = |sdk: &Sdk| {
        ask(sdk, "ACQUIRE", json!({"key": "report", "lockType": "REENTRANT", "owner": "brief", "waitTime": 100}));
    };
    assert_eq!(next_notice_after(&wait_briefly), json!(["brief", "TIMEOUT"]));
    let wait_while_node_stops = |sdk: &Sdk| {
        assert_eq!(owned(sdk, "ACQUIRE", "REENTRANT", "patient")["lockResult"]["waitPosition"], 0);
        kill_process(node.pid(), Signal::TERM).unwrap();
    };
    assert_eq!(next_notice_after(&wait_while_node_stops), json!(["patient", "AVAILABLE"]));
}

#[test]
fn locks_with_owners_need_a_permission_and_all_locks_do_with_the_api_of_3_3() {
    for (version, plain_lock) in [("3.1", Some(true)), ("3.3", None)] {
        let compat = format!("-Dtandem.compat={version}");
        let former_apis = "-Dnacos.core.api.compatibility.console.enabled=true";
        let node = closed_node(&[PASSWORD, &compat, former_apis]);
        let admin = Api::admin(&node);
        let guest = Sdk::connect(&admin.add_user("guest", &["dev:*:*", "*:*:lock/other"]), "shop");
        assert_eq!(owned(&guest, "ACQUIRE", "REENTRANT", "a")["errorCode"], 403);
        assert_eq!([acquire(&guest, "a", 1), acquire(&guest, "other", 1)], [plain_lock, Some(true)]);
        let worker = Sdk::connect(&admin.add_user("worker", &["public:*:lock/*"]), "shop");
        assert_eq!(depth(&worker, "ACQUIRE", "REENTRANT", "a"), Some(1));
    }
}
