//! A rolling upgrade with authentication, from the program in `TANDEM_FORMER_SERVER`.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

use serde_json::json;

use super::access::PUBLIC_KEY;
use super::clients::{Api, PASSWORD, Sdk, closing};
use super::node::{KEY, Node, PROGRAM, start_cluster};

/// Publishes through all ports in turn, and never logs in again. Returns the acknowledged names.
fn application(ports: [u16; 3], token: &str, name: &str, is_done: &AtomicBool) -> Vec<String> {
    let nodes = ports.map(|port| Node { port, ..Node::new() });
    let turns = nodes.iter().cycle().enumerate().take_while(|_| !is_done.load(SeqCst));
    let acknowledged = turns.filter_map(|(number, node)| {
        thread::sleep(std::time::Duration::from_millis(20));
        let (api, name) = (Api { node, token: token.to_owned() }, format!("{name}-{number}"));
        let config = [("tenant", "dev"), ("group", "DEFAULT_GROUP"), ("dataId", &name), ("content", &name)];
        let (status, body) = api.ask("POST /v1/cs/configs", &config);
        assert_ne!(status, 403, "{name} is logged out: {body}");
        (status == 200).then_some(name)
    });
    acknowledged.collect()
}

pub(super) fn former_program() -> PathBuf {
    std::env::var_os("TANDEM_FORMER_SERVER").unwrap_or_else(|| panic!("TANDEM_FORMER_SERVER is not set")).into()
}

pub(super) fn former_cluster(flags: &[String]) -> [Node; 3] {
    let mut nodes = std::array::from_fn(|_| Node { flags: flags.to_vec(), program: former_program(), ..Node::new() });
    start_cluster(&mut nodes);
    nodes
}

/// Replaces the program of one node after the other.
pub(super) fn restart_with(nodes: &mut [Node], program: impl AsRef<Path>) {
    for node in nodes {
        node.program = program.as_ref().to_owned();
        node.start().until_ready();
    }
}

fn upgrade(key: &str) {
    let mut flags = closing(&[PASSWORD, &format!("-Dnacos.core.auth.default.token.secret.key={key}")]);
    if key == PUBLIC_KEY {
        flags.push("-Dtandem.auth.allow=public-key".to_owned());
    }
    let mut nodes = former_cluster(&flags);
    let (ports, is_done) = (nodes.each_ref().map(|node| node.port), &AtomicBool::new(false));
    let admin = Api::admin(&nodes[0]);
    let mut tokens = vec![admin.add_user("app", &["dev:*:*"]).token, admin.token];
    let is_known =
        |node: &Node| Api { node, token: tokens[0].clone() }.browse("GET /console/configs?ns=dev", "").0 == 200;
    nodes.iter().for_each(|node| node.until("it knows the permission", is_known));

    let acknowledged: Vec<_> = thread::scope(|scope| {
        let start =
            |at: usize, token: String| scope.spawn(move || application(ports, &token, &format!("a{at}"), is_done));
        let mut applications = vec![start(0, tokens[0].clone()), start(1, tokens[1].clone())];
        let rolled = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for at in 0..3 {
                nodes[at].program = PROGRAM.into();
                nodes[at].start().until_ready();
                // Former members must take the tokens of the present program too.
                tokens.push(Api::log_in(&nodes[at], "app", "hunter2").token);
                applications.push(start(at + 2, tokens[at + 2].clone()));
                for (node, token) in nodes.iter().flat_map(|node| tokens.iter().map(move |token| (node, token))) {
                    Sdk::connect(&Api { node, token: token.clone() }, "shop").register(
                        "dev",
                        "s",
                        "10.0.0.1",
                        json!({}),
                    );
                }
                thread::sleep(std::time::Duration::from_secs(2));
            }
        }));
        is_done.store(true, SeqCst);
        rolled.unwrap();
        applications.into_iter().flat_map(|it| it.join().unwrap()).collect()
    });
    println!("{} acknowledged writes of {} applications", acknowledged.len(), tokens.len());
    assert!(acknowledged.len() > 50);
    for node in &nodes {
        let api = Api { node, token: tokens[0].clone() };
        acknowledged.iter().for_each(|name| node.until(name, |_| api.read("dev", name).as_ref() == Some(name)));
        node.until("the cluster has an id", |node| node.folder().join("cluster").exists());
    }
    let ids = nodes.each_ref().map(|node| std::fs::read(node.folder().join("cluster")).unwrap());
    assert!(ids.iter().all(|id| *id == ids[0]));
}

#[test]
#[ignore = "needs the program of a former release"]
fn no_application_is_logged_out_and_no_write_is_lost() {
    upgrade(KEY);
}

#[test]
#[ignore = "needs the program of a former release"]
fn the_same_holds_with_a_public_key() {
    upgrade(PUBLIC_KEY);
}
