//! Settings that change while a node runs, and homes that hold data from earlier runs.

use tandem_test_support::mariadb::MariaDb;

use super::moving::on_mysql;
use super::node::{KEY, Node, list_members, standalone, standalone_as_1_4, start_cluster, text, tool};

const FILE: &str = "conf/application.properties";

#[test]
fn authentication_follows_the_file_of_a_running_node() {
    let node = standalone();
    let change = |text: &str, said: &str| {
        let before = node.log().matches("the settings were reloaded").count();
        node.save(FILE, text);
        node.until(said, |node| node.log().matches("the settings were reloaded").count() > before);
        assert!(node.log().contains(said), "{}", node.log());
    };
    let is_open = |is: bool| node.until("the change counts", |node| (node.try_publish("app", "x").0 == 200) == is);
    change("nacos.core.auth.enabled=true", "secret.key is not set");
    is_open(false);
    let key = format!("nacos.core.auth.plugin.nacos.token.secret.key={KEY}\n");
    change(
        &format!("{key}nacos.core.auth.enabled=false\nnacos.naming.expireInstance=false"),
        "nacos.naming.expireInstance",
    );
    is_open(true);
    change(&format!("{key}nacos.core.auth.enabled=true"), "authentication=\"on\"");
    is_open(false);
    let form = format!(
        "username=nacos&password={}",
        std::fs::read_to_string(node.data().join("initial-password")).unwrap().trim()
    );
    let login: serde_json::Value = serde_json::from_str(&node.send("POST /v1/auth/login", &form).1).unwrap();
    let with_token = format!("x&accessToken={}", login["accessToken"].as_str().unwrap());
    assert_eq!(node.try_publish("app", &with_token).0, 200);
    change("", "authentication stays enabled");
    assert_eq!(node.try_publish("app", "x").0, 403);
}

#[test]
fn the_default_of_3_x_closes_all_but_the_api_of_clients() {
    let node =
        standalone_as_1_4(&["-Dnacos.core.auth.admin.enabled=true", "-Dtandem.auth.password=first"].map(str::to_owned));
    let (config, instance) = ("/v1/cs/configs?dataId=a&group=G", "/v1/ns/instance?serviceName=s&ip=127.0.0.9&port=9");
    for (line, status) in [
        (format!("POST {config}&content=x"), 200),
        (format!("GET {config}"), 200),
        (format!("POST {instance}"), 200),
        ("GET /v1/ns/instance/list?serviceName=s".to_owned(), 200),
        (format!("PUT {instance}&enabled=false"), 403),
        (format!("GET {config}&exportV2=true"), 403),
        (format!("GET {config}&search=blur&pageNo=1&pageSize=9"), 403),
        ("POST /v1/auth/users?username=u&password=p".to_owned(), 403),
        ("POST /v1/console/namespaces?customNamespaceId=n&namespaceName=n".to_owned(), 403),
        ("GET /v1/core/ops/backup".to_owned(), 403),
        (format!("PUT {instance}&enabled=false&username=nacos&password=first"), 200),
    ] {
        assert_eq!(node.send(&line, "").0, status, "{line}");
    }
}

#[test]
fn a_cluster_uses_its_url_unless_it_has_embedded_data() {
    let Some(server) = MariaDb::start() else { return };
    // Without the platform, as in the official examples for clusters.
    let flags = on_mysql(&server, "nacos")[1..].to_vec();
    let mut alone = Node { flags: flags.clone(), ..Node::new() };
    assert!(alone.refusal().unwrap().contains("needs a platform"));
    list_members(std::slice::from_ref(&alone));
    alone.start().publish("app", "in MySQL");
    assert_eq!(server.sql("SELECT content FROM nacos.config_info"), "in MySQL");

    let mut nodes = [Node::new(), Node::new(), Node::new()];
    start_cluster(&mut nodes);
    nodes[0].publish("app", "embedded");
    nodes.iter().for_each(|node| node.until_serves("app", "embedded"));
    // One of them has lost its disk.
    nodes[2].kill();
    std::fs::remove_dir_all(nodes[2].data()).unwrap();
    nodes.iter_mut().for_each(|node| node.flags = flags.clone());
    for node in &mut nodes[..2] {
        node.kill();
        node.start();
    }
    nodes[..2].iter().for_each(Node::until_ready);
    let refusal = nodes[2].refusal().unwrap();
    assert!(refusal.contains("remove db.url"), "{refusal}");
    // With the difference permitted, the node gets the embedded data, and restarts to serve it.
    nodes[2].flags.push("-Dtandem.cluster.tolerate=database".to_owned());
    nodes[2].start();
    for node in &nodes {
        node.until_serves("app", "embedded");
        assert!(
            node.log().contains("db.url is not used") && node.log().contains("tandem-server backup"),
            "{}",
            node.log()
        );
    }
    let [node, ..] = &mut nodes;
    assert!(node.run(&["check", "--ip", "127.0.0.1"]).contains("Storage:         embedded"));
    let file = node.home.path().join("backup");
    node.run(&["backup", text(&file)]);
    node.kill();
    assert!(node.run(&["restore", text(&file), "--force"]).contains("its embedded database"));
    node.run(&["restore", text(&file), "--force", "-Dspring.datasource.platform=mysql"]);
    assert_eq!(server.sql("SELECT content FROM nacos.config_info"), "embedded");
}

#[test]
fn a_home_of_nacos_points_to_migrate_and_check_shows_the_sources() {
    let mut node = Node::new();
    node.save("data/protocol/raft/naming_persistent_service_v2/log", "");
    node.save(
        FILE,
        format!("\nnacos.core.auth.enabled=true\nnacos.core.auth.plugin.nacos.token.secret.key={KEY}\nnacos.nothing=1"),
    );
    let utf16 = format!("\u{feff}127.0.0.1:{}\r\n  \r\n", node.port);
    node.save("conf/cluster.conf", utf16.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    let said = node.run(&["check", "--ip", "127.0.0.1"]);
    for part in [
        "auth.enabled = true",
        "application.properties line 2)",
        "key = ***",
        "nacos.nothing",
        "cluster of 127.0.0.1:",
        "persistent instances",
    ] {
        assert!(said.contains(part) && !said.contains(KEY), "{part}: {said}");
    }
    node.start().until_ready();
    assert!(node.log().contains("tandem-server migrate"), "{}", node.log());
}

#[test]
fn check_refuses_a_home_directory_that_does_not_exist() {
    let node = Node::new();
    let misspelt = node.home.path().join("nacso");
    let (code, said) = tool(&["check", "--home", text(&misspelt)], &[]);
    assert_eq!(code, 2, "{said}");
    assert!(said.contains("nacso does not exist"), "{said}");
    assert!(!misspelt.exists());
}
