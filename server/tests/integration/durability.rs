//! A node alone that is killed at any moment has every acknowledged persistent write when it comes back.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tandem_test_support::process::ask;
use tandem_test_support::wait::until;

use crate::node::Node;

/// Kills; more of them with this variable.
const ROUNDS: u32 = 8;
const ROUNDS_VARIABLE: &str = "TANDEM_KILL_ROUNDS";

/// Writes one instance after the other until the node is gone; those that were acknowledged.
fn write_on(port: u16, writer: u32, round: u32, count: &AtomicUsize) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for n in 0.. {
        let ip = format!("10.{writer}.{round}.{n}");
        let line = format!("POST /nacos/v1/ns/instance?serviceName=s{writer}&ip={ip}&port=80&ephemeral=false");
        match ask(port, &line) {
            Some((200, body)) if body == "ok" => acknowledged.push(ip),
            Some(refused) => panic!("{ip}: {refused:?}"),
            None => break,
        }
        count.fetch_add(1, Ordering::Relaxed);
    }
    acknowledged
}

#[test]
fn acknowledged_writes_survive_being_killed() {
    let rounds = std::env::var(ROUNDS_VARIABLE).ok().and_then(|rounds| rounds.parse().ok()).unwrap_or(ROUNDS);
    let mut node = Node::new();
    let port = node.port;
    let mut acknowledged: [BTreeSet<String>; 3] = Default::default();
    for round in 0..rounds {
        node.start().until_ready();
        for (writer, known) in acknowledged.iter().enumerate().filter(|(_, known)| !known.is_empty()) {
            let line = format!("GET /nacos/v1/ns/instance/list?serviceName=s{writer}");
            let (_, list) = ask(port, &line).unwrap();
            let missing: Vec<&String> = known.iter().filter(|ip| !list.contains(&format!("\"ip\":\"{ip}\""))).collect();
            assert!(missing.is_empty(), "round {round}: acknowledged and gone: {missing:?}");
        }
        let count = &AtomicUsize::new(0);
        let written = std::thread::scope(|scope| {
            let writers: Vec<_> =
                (0..3).map(|writer| scope.spawn(move || write_on(port, writer, round, count))).collect();
            until("ten writes are acknowledged", || count.load(Ordering::Relaxed) >= 10);
            // Each kill falls at another moment.
            std::thread::sleep(Duration::from_millis(100 + u64::from(round * 67 % 300)));
            node.kill();
            writers.into_iter().map(|writer| writer.join().unwrap()).collect::<Vec<_>>()
        });
        for (known, written) in acknowledged.iter_mut().zip(written) {
            known.extend(written);
        }
    }
    let count: usize = acknowledged.iter().map(BTreeSet::len).sum();
    assert!(count >= 10 * rounds as usize, "too few were acknowledged to mean anything: {count}");
}
