//! A change to an MCP server or agent is whole or absent, and its services are its own.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::sweep;
use tandem_test_support::wait::until;

use super::ai::entry;
use super::clients::{Api, PASSWORD, closed_node, encoded};
use super::moving::on_mysql;
use super::node::{Node, standalone, start_cluster};

const MCP: &str = "/v3/admin/ai/mcp";
const A2A: &str = "/v3/admin/ai/a2a";

/// The parameters that write a version of a server or an agent, at a fixed address.
fn version_at(specification: &Value, address: &str) -> String {
    let endpoint = json!({"type": "DIRECT", "data": {"address": address, "port": "80"}}).to_string();
    let document = specification.to_string();
    encoded(&[("serverSpecification", &document), ("agentCard", &document), ("endpointSpecification", &endpoint)])
}

fn named(name: &str, version: &str) -> String {
    format!("mcpName={name}&agentName={name}&version={version}")
}

fn data(response: (u16, String)) -> Value {
    serde_json::from_str::<Value>(&response.1).unwrap_or_default()["data"].clone()
}

fn addresses(server: &Value) -> Vec<&str> {
    server["backendEndpoints"].as_array().into_iter().flatten().filter_map(|it| it["address"].as_str()).collect()
}

/// Repeats a request at any node until it has an outcome. After a failure, `done_before` is the status of one that has taken effect.
fn complete(nodes: &[Node], random: &mut SmallRng, line: &str, form: &str, done_before: u16) {
    let mut has_failed = false;
    until(line, || {
        let (status, body) = nodes[random.random_range(0..nodes.len())].send(line, form);
        let is_done = status == 200 || has_failed && status == done_before;
        // A node may not have heard of the entry yet.
        assert!(is_done || matches!(status, 0 | 404 | 500..), "{line} {form}: {status} {body}");
        has_failed |= status != 404;
        is_done
    });
}

/// Creates an entry, and then releases its version 2 while version 1 is deleted. A server gets another name with it.
fn race(nodes: &[Node], random: &mut SmallRng, path: &str, name: &str) {
    complete(nodes, random, &format!("POST {path}"), &version_at(&entry(name, "1", ""), "127.0.0.11"), 409);
    let (mut second, mut first) = (entry(name, "2", ""), named(name, "1"));
    if path == MCP {
        let mut id = Value::Null;
        until("it is served", || {
            id = data(nodes[random.random_range(0..nodes.len())].get(&format!("{path}?{first}")))["id"].clone();
            !id.is_null()
        });
        first = format!("mcpId={}&version=1", id.as_str().unwrap());
        (second["id"], second["name"]) = (id, format!("{name}-renamed").into());
    }
    let (mut other, second) = (SmallRng::seed_from_u64(random.random()), version_at(&second, "127.0.0.12"));
    std::thread::scope(|scope| {
        scope.spawn(|| complete(nodes, &mut other, &format!("DELETE {path}?{first}"), "", 404));
        // If the deletion comes first, the entry has ended.
        until("version 2 is released", || {
            let node = &nodes[random.random_range(0..nodes.len())];
            ["PUT", "POST"].iter().any(|method| node.send(&format!("{method} {path}"), &second).0 == 200)
        });
    });
}

fn acknowledged_versions_outlast_races_and_kills(flags: &[String]) {
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node { flags: flags.to_vec(), ..Node::new() });
    start_cluster(&mut nodes);
    // The same ports, for the clients.
    let doors = nodes.each_ref().map(|node| Node { port: node.port, ..Node::new() });
    let (count, is_over) = (AtomicUsize::new(0), AtomicBool::new(false));
    let name = |number: usize| {
        format!("entry-{}", number.to_string().bytes().map(|digit| char::from(digit + 49)).collect::<String>())
    };
    std::thread::scope(|scope| {
        for seed in 0..4 {
            let (doors, count, is_over) = (&doors, &count, &is_over);
            scope.spawn(move || {
                let mut random = SmallRng::seed_from_u64(seed);
                while !is_over.load(Relaxed) {
                    let number = count.fetch_add(1, Relaxed);
                    race(doors, &mut random, [MCP, A2A][number % 2], &name(number));
                }
            });
        }
        let mut random = SmallRng::seed_from_u64(9);
        for _ in 0..sweep::size(2, 12) {
            let next = count.load(Relaxed) + random.random_range(6..12);
            until("entries are written", || count.load(Relaxed) >= next);
            nodes[random.random_range(0..3)].start().until_ready();
        }
        is_over.store(true, Relaxed);
    });
    for number in 0..count.into_inner() {
        let (path, name) = if number % 2 == 0 { (MCP, name(number) + "-renamed") } else { (A2A, name(number)) };
        for node in &nodes {
            node.until(&format!("it serves only version 2 of {name}"), |node| {
                let second = data(node.get(&format!("{path}?{}", named(&name, "2"))));
                let is_whole = second["name"] == *name && (path == A2A || addresses(&second) == ["127.0.0.12"]);
                is_whole && node.get(&format!("{path}?{}", named(&name, "1"))).0 == 404
            });
        }
    }

    let statuses = std::thread::scope(|scope| {
        let create = |at: usize| {
            let mut server = entry("one-name", "1", "");
            server["id"] = format!("11111111-1111-4111-8111-11111111111{at}").into();
            let node = &doors[at % 3];
            scope.spawn(move || {
                node.send(&format!("POST {MCP}"), &version_at(&server, &format!("127.0.0.{}", 20 + at))).0
            })
        };
        [0, 1, 2, 3, 4, 5].map(create).map(|it| it.join().unwrap())
    });
    let winners: Vec<_> = (0..6).filter(|at| statuses[*at] == 200).map(|at| format!("127.0.0.{}", 20 + at)).collect();
    assert_eq!(winners.len(), 1, "{statuses:?}");
    nodes[0].until("it has only the winner", |node| {
        addresses(&data(node.get(&format!("{MCP}?mcpName=one-name")))) == winners
    });
}

#[test]
fn with_the_embedded_database() {
    acknowledged_versions_outlast_races_and_kills(&[]);
}

#[test]
fn on_mysql_as_well() {
    let Some(server) = MariaDb::start() else { return };
    acknowledged_versions_outlast_races_and_kills(&on_mysql(&server, "nacos"));
}

#[test]
fn the_former_name_of_a_server_gives_no_hold_on_its_addresses() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let send = |api: &Api<'_>, method: &str, query: &str| {
        let response = node.send(&format!("{method} {MCP}?accessToken={}&{query}", api.token), "");
        assert_eq!(response.0, 200, "{method} {query}: {}", response.1);
        data(response)
    };
    let mut renamed = entry("billing", "2", "");
    renamed["id"] = send(&admin, "POST", &version_at(&entry("weather", "1", ""), "127.0.0.11"));
    send(&admin, "PUT", &version_at(&renamed, "127.0.0.12"));
    let user = admin.add_user("team", &[":*:ai/weather"]);
    send(&user, "POST", &version_at(&entry("weather", "1", ""), "127.0.0.13"));
    assert_eq!(addresses(&send(&user, "GET", &named("weather", "1"))), ["127.0.0.13"]);
    assert_eq!(addresses(&send(&admin, "GET", &named("billing", "1"))), ["127.0.0.11"]);
    send(&user, "DELETE", "mcpName=weather");
    assert_eq!(addresses(&send(&admin, "GET", &named("billing", "1"))), ["127.0.0.11"]);
    send(&admin, "DELETE", "mcpName=billing");
    assert!(
        admin
            .done("GET /v1/ns/service/list", &[("groupName", "mcp-endpoints"), ("pageNo", "1"), ("pageSize", "9")])
            .contains(r#""count":0"#)
    );
}

#[test]
fn a_version_keeps_its_tools_unless_they_are_named_and_its_endpoints_have_a_size() {
    let (node, mut server) = (standalone(), entry("weather", "1", ""));
    let tools_after = |method: &str, more: &str| {
        node.write(&format!("{method} {MCP}"), &format!("{}{more}", version_at(&server, "127.0.0.11")));
        data(node.get(&format!("{MCP}?mcpName=weather")))["toolSpec"]["tools"][0]["name"].clone()
    };
    let tools = r#"&toolSpecification={"tools":[{"name":"forecast"}]}"#;
    assert_eq!(
        [tools_after("POST", tools), tools_after("PUT", ""), tools_after("PUT", "&toolSpecification=")],
        [json!("forecast"), json!("forecast"), Value::Null]
    );
    server["remoteServerConfig"] = json!({"exportPath": "p".repeat(9000)});
    let (status, said) = node.send(&format!("PUT {MCP}"), &version_at(&server, "127.0.0.11"));
    assert!(status == 400 && said.contains("at most 8192 bytes"), "{said}");
}
