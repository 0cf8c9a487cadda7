//! Nodes with `tandem.compat`. The harness compares their responses with real Nacos; here is what it cannot see.

use serde_json::Value;

use super::node::{AS_1_4, KEY, Node, standalone_as_1_4, start_cluster};

const INSTANCE: &str = "/v1/ns/instance";

fn as_version(version: &str) -> Node {
    Node::with(&[&format!("-Dtandem.compat={version}")])
}

fn restart_as(node: &mut Node, flags: &[&str]) {
    node.flags = flags.iter().map(ToString::to_string).collect();
    node.start().until_ready();
}

fn json(node: &Node, path: &str) -> Value {
    let (_, body) = node.get(path);
    serde_json::from_str(&body).unwrap_or_else(|error| panic!("{error}: {body}"))
}

/// Cluster, weight and metadata of each listed instance.
fn listed(node: &Node, service: &str) -> Vec<String> {
    let list = json(node, &format!("{INSTANCE}/list?serviceName={service}"));
    let shown =
        |host: &Value| format!("{} {} {}", host["clusterName"].as_str().unwrap(), host["weight"], host["metadata"]);
    list["hosts"].as_array().unwrap().iter().map(shown).collect()
}

#[track_caller]
fn until_listed(nodes: &[Node], service: &str, wanted: &[&str]) {
    for node in nodes {
        node.until(&format!("{service} has {wanted:?}"), |node| listed(node, service) == wanted);
    }
}

#[test]
fn an_instance_follows_its_address_through_every_member() {
    let mut nodes = std::array::from_fn::<_, 3, _>(|_| as_version("2.3"));
    start_cluster(&mut nodes);
    // Each member takes each kind of write, so also as the owner of the service and not.
    for (first, ephemeral) in (0..3).flat_map(|first| [(first, true), (first, false)]) {
        let (node, service) = (|step: usize| &nodes[(first + step) % 3], format!("api$v1-{ephemeral}"));
        let address = format!("serviceName={service}&ip=127.0.0.1&port={}", nodes[0].port);
        let patient = "preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000";
        let own = r#"{"preserved.heart.beat.timeout":"600000","preserved.ip.delete.timeout":"600000"}"#;
        let clusters = ["blue", "green"].map(|color| format!("{color}{first}"));
        for (step, cluster) in clusters.iter().enumerate() {
            let form = format!("{address}&clusterName={cluster}&ephemeral={ephemeral}&metadata={patient}");
            node(step).write(&format!("POST {INSTANCE}"), &form);
            let is_there =
                |node: &Node| listed(node, &service).iter().map(|it| it.split(' ').next()).eq([Some(&**cluster)]);
            nodes.iter().for_each(|node| node.until("it is listed once", is_there));
        }
        let (_, beat) = node(2).send(&format!("PUT {INSTANCE}/beat"), &address);
        assert!(beat.contains(if ephemeral { "10200" } else { "20404" }), "{beat}");
        node(0).write(&format!("PUT {INSTANCE}"), &format!("{address}&clusterName={}&weight=5", clusters[1]));
        let has_both = |node: &Node| {
            let host = json(node, &format!("{INSTANCE}/list?serviceName={service}"))["hosts"][0].clone();
            host["weight"] == 5.0 && host["metadata"] == serde_json::from_str::<Value>(own).unwrap()
        };
        nodes.iter().for_each(|node| node.until("the update is a layer", has_both));
        let (status, refusal) = node(1).send("DELETE /v1/ns/service", &format!("serviceName={service}"));
        assert!(status == 500 && refusal.contains("is not empty"), "{status} {refusal}");
        node(2).write(&format!("DELETE {INSTANCE}"), &format!("{address}&ephemeral={ephemeral}"));
        until_listed(&nodes, &service, &[]);
    }
}

#[test]
fn members_that_disagree_say_so_until_they_agree() {
    let mut nodes = [as_version("2.3"), as_version("2.3.0"), as_version("2.3")];
    start_cluster(&mut nodes);
    restart_as(&mut nodes[2], &[AS_1_4]);
    nodes.iter().for_each(|node| node.until("it has the alarm", |node| node.has_alarm("other_version")));
    let said =
        format!("the member 127.0.0.1:{} emulates the API of Nacos 1.4.1, but this node emulates 2.3.2", nodes[2].port);
    nodes[0].until("it names the member", |node| node.log().contains(&said));
    nodes[0].write(&format!("POST {INSTANCE}"), "serviceName=a$b&ip=127.0.0.1&port=1&ephemeral=false");
    until_listed(&nodes, "a$b", &["DEFAULT 1.0 {}"]);

    restart_as(&mut nodes[2], &["-Dtandem.compat=2.3"]);
    nodes.iter().for_each(|node| node.until("the alarm has ended", |node| !node.has_alarm("other_version")));
    let members = json(&nodes[0], "/v1/core/cluster/nodes");
    let mut versions: Vec<_> = (0..3).map(|at| members["data"][at]["extendInfo"]["version"].as_str()).collect();
    versions.sort_unstable();
    assert_eq!(versions, ["2.3.0", "2.3.2", "2.3.2"].map(Some));
}

#[test]
fn changing_the_version_loses_nothing() {
    let mut node = standalone_as_1_4(&[]);
    let (address, name) = ("serviceName=db&ip=127.0.0.1&port=1", "%E5%BA%93");
    node.write(&format!("POST {INSTANCE}"), &format!("{address}&ephemeral=false&metadata=a=1"));
    node.publish(name, "kept");

    restart_as(&mut node, &["-Dtandem.compat=2.3"]);
    assert_eq!(json(&node, "/v1/console/server/state")["version"], "2.3.2");
    node.write(&format!("PUT {INSTANCE}"), &format!("{address}&weight=3&metadata=b=2"));
    // Nacos 2.3 refuses this name. What has it can still be read.
    assert_eq!((node.try_publish(name, "new").0, node.read(name)), (400, (200, "kept".to_owned())));

    restart_as(&mut node, &[AS_1_4]);
    assert_eq!(json(&node, "/v1/console/server/state")["version"], "1.4.1");
    let host = &json(&node, &format!("{INSTANCE}/list?serviceName=db"))["hosts"][0];
    assert_eq!((&host["weight"], &host["metadata"]), (&3.0.into(), &serde_json::json!({"a": "1", "b": "2"})));
}

/// An image of 3.x with a mounted file of 2.x, which has no key about administrators.
#[test]
fn a_node_in_the_place_of_nacos_3_is_no_more_open() {
    let mut node = as_version("3.0");
    let file = format!("nacos.core.auth.enabled=false\nnacos.core.auth.plugin.nacos.token.secret.key={KEY}\n");
    node.save("conf/application.properties", &file);
    node.start().until_ready();
    node.publish("app", "open to clients");
    let statuses = |node: &Node| {
        let paths = [
            "/v1/cs/configs?dataId=app&group=G",
            "/v3/client/cs/config?dataId=app&groupName=G",
            "/v3/admin/cs/config?dataId=app&groupName=G",
            "/v1/cs/configs?dataId=app&group=G&show=all",
            "/v2/cs/config?dataId=app&group=G",
            "/v1/ns/api/srvIPXT?dom=a",
        ];
        paths.map(|path| node.get(path).0)
    };
    assert_eq!(statuses(&node), [200, 200, 403, 410, 410, 501]);
    assert!(node.get("/v2/ns/service/list").1.contains("nacos.core.api.compatibility.admin.enabled=true"));
    // A route that is not retired still needs a login.
    assert_eq!(node.call("GET /v2/cs/config?dataId=app&group=G", "User-Agent: tandem-server", b"").0, 403);

    node.save("conf/application.properties", file + "nacos.core.api.compatibility.admin.enabled=true\n");
    node.start().until_ready();
    assert_eq!(statuses(&node), [200, 200, 403, 410, 403, 501]);
    node.save("conf/application.properties", format!("nacos.core.auth.plugin.nacos.token.secret.key={KEY}\n"));
    restart_as(&mut node, &["-Dtandem.compat=3.3"]);
    assert_eq!(statuses(&node)[..3], [403; 3]);
}

#[test]
fn migrate_fills_a_node_without_the_old_api_and_names_the_version() {
    let (mut source, mut target) = (as_version("2.3"), as_version("3.1"));
    target.flags.extend(["admin", "console"].map(|api| format!("-Dnacos.core.auth.{api}.enabled=false")));
    let mut older = as_version("1.4");
    [&mut source, &mut target, &mut older].into_iter().for_each(|node| node.start().until_ready());
    source.publish("app", "moved");
    source.write("POST /v1/ns/service", "serviceName=db&protectThreshold=0.5");
    source.write(&format!("POST {INSTANCE}"), "serviceName=db&ip=127.0.0.1&port=1&ephemeral=false");
    let migrate = |to: &Node| {
        let [from, to] = [source.port, to.port].map(|port| format!("http://127.0.0.1:{port}"));
        source.run(&["migrate", "--from", &from, "--to", &to])
    };
    for to in [&target, &older] {
        let said = migrate(to);
        assert!(said.contains("0 different") && said.contains("set tandem.compat=2.3"), "{said}");
        assert_eq!((to.read("app").1, listed(to, "db").len()), ("moved".to_owned(), 1));
    }
    restart_as(&mut older, &["-Dtandem.compat=2.3"]);
    assert!(!migrate(&older).contains("tandem.compat"));
}
