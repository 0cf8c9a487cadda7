//! A node compares itself with its members before it starts. The harness has the same beside real nodes.

use tandem_test_support::mariadb::MariaDb;

use super::kinds::STATED;
use super::moving::on_mysql;
use super::node::{KEY, Node, start_cluster};

const CLOSED: &str = "-Dnacos.core.auth.enabled=true";

fn with_key(key: &str) -> String {
    format!("-Dnacos.core.auth.plugin.nacos.token.secret.key={key}")
}

fn check(node: &Node) -> (i32, String) {
    node.tool(&["check", "--ip", "127.0.0.1", "--port", &node.port.to_string()])
}

#[test]
fn a_node_that_would_open_or_split_its_cluster_does_not_start() {
    let Some(server) = MariaDb::start() else { return };
    let identity = ["-Dnacos.core.auth.server.identity.key=id", "-Dnacos.core.auth.server.identity.value=ours"];
    let shared = [STATED, CLOSED, "-Dtandem.auth.allow=default-password", &with_key(KEY), identity[0], identity[1]];
    let flags = [on_mysql(&server, "ours"), shared.map(str::to_owned).into()].concat();
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node { flags: flags.clone(), ..Node::new() });
    start_cluster(&mut nodes);
    nodes[1].publish("app", "secret&username=nacos&password=nacos");
    let [node, member, _] = &mut nodes;
    node.kill();
    assert_eq!(check(node).0, 0);

    let other_key = with_key(&KEY.replace("c29t", "b3Ro"));
    let other_database = on_mysql(&server, "theirs").swap_remove(2);
    for (flag, why, topic) in [
        ("-Dnacos.core.auth.enabled=false", "would serve its data to anybody", "authentication"),
        (&other_key, "has another signing key", "signing-key"),
        (&other_database, "uses another database", "database"),
    ] {
        node.flags = [flags.clone(), vec![flag.to_owned()]].concat();
        let ((code, checked), refused) = (check(node), node.refusal().expect(flag));
        assert!(code == 2 && checked.contains(why) && refused.contains(why), "{checked}\n{refused}");
        let line = format!("tandem.cluster.tolerate={topic}");
        assert!(refused.contains(&line), "{refused}");
        node.flags.push(format!("-D{line}"));
        assert!(matches!(check(node), (0, said) if said.contains(why)), "{line}");
    }

    node.flags = [flags.clone(), vec![other_key, "-Dtandem.cluster.tolerate=signing-key".to_owned()]].concat();
    node.start().until_ready();
    member.until("it raises the alarm", |member| member.has_alarm("other_settings"));

    // These restarts are over before the member takes the node for down.
    let differing = std::mem::replace(&mut node.flags, flags);
    node.start().until_ready();
    member.until("it ends the alarm", |member| !member.has_alarm("other_settings"));
    node.flags = differing;
    node.start().until_ready();
    member.until("it raises the alarm again", |member| member.has_alarm("other_settings"));
}

#[test]
fn a_node_knows_its_host_name_in_the_member_list() {
    let Some(server) = MariaDb::start() else { return };
    let flags = [on_mysql(&server, "names"), vec![STATED.to_owned()]].concat();
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node { flags: flags.clone(), ..Node::new() });
    let list: String = nodes.iter().map(|node| format!("localhost:{}\n", node.port)).collect();
    for node in &mut nodes {
        node.save("conf/cluster.conf", &list);
        node.start();
    }
    nodes.iter().for_each(Node::until_ready);
    nodes[0].write("POST /v1/ns/instance", "serviceName=s&ip=127.0.0.9&port=9&ephemeral=false");
    for node in &nodes {
        let members = node.get("/v1/core/cluster/nodes").1;
        assert_eq!(members.matches(r#""address":"localhost:"#).count(), 3, "{members}");
        assert!(!members.contains(r#""address":"127."#), "{members}");
        node.until("it has the instance", |node| {
            node.get("/v1/ns/instance/list?serviceName=s").1.contains("127.0.0.9")
        });
    }

    let [node, ..] = &mut nodes;
    node.save("conf/cluster.conf", format!("{list}127.0.0.1:{}\n", node.port));
    assert!(node.refusal().unwrap().contains("contains this node twice"));
    node.save("conf/cluster.conf", list.replace("localhost", "127.0.0.1"));
    assert!(node.refusal().unwrap().contains("so the nodes would disagree about the members"));
}
