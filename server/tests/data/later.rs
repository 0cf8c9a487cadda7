//! Stored data of the later APIs: the two spellings of the default namespace, and an operator's changes to instances.

use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::postgres::Postgres;

use super::moving::on_mysql;
use super::node::{Node, standalone, standalone_with, text};

/// What a reader gets under each spelling and by each API.
fn contents(node: &Node, name: &str) -> Vec<String> {
    let of_v3 = |tenant| {
        let (_, answer) = node.get(&format!("/v3/client/cs/config?dataId={name}&groupName=G&namespaceId={tenant}"));
        serde_json::from_str::<serde_json::Value>(&answer).unwrap()["data"]["content"].as_str().map(str::to_owned)
    };
    let of_v1 = |tenant| Some(node.read(&format!("{name}&tenant={tenant}"))).filter(|it| it.0 == 200).map(|it| it.1);
    ["", "public"].into_iter().flat_map(|tenant| [of_v1(tenant), of_v3(tenant)]).flatten().collect()
}

#[test]
fn the_default_namespace_is_one_however_it_is_spelled() {
    let postgres = Postgres::start();
    for flags in [Vec::new()].into_iter().chain(postgres.iter().map(Postgres::flags)) {
        let node = standalone_with(flags);
        for (tenant, content) in [("public", "one"), ("", "two")] {
            node.publish(&format!("a&tenant={tenant}"), content);
            assert_eq!(contents(&node, "a"), [content; 4]);
        }
        node.write("DELETE /v2/cs/config?dataId=a&group=G&namespaceId=public", "");
        assert_eq!(contents(&node, "a"), [""; 0]);
    }
}

#[test]
fn rows_that_nacos_2_stored_under_public_stay_readable() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = standalone_with(on_mysql(&server, "twins"));
    server.sql(
        "INSERT INTO twins.config_info (data_id, group_id, tenant_id, content) \
         VALUES ('only', 'G', 'public', 'alone'), ('twice', 'G', 'public', 'hidden'), ('twice', 'G', '', 'served')",
    );
    node.start().until_ready();
    assert_eq!([contents(&node, "only"), contents(&node, "twice")], [["alone"; 4], ["served"; 4]]);
    for name in ["only", "twice"] {
        node.publish(name, "new");
        assert_eq!(contents(&node, name), ["new"; 4]);
    }
    // An official node on the same tables reads the row under `public`, and the content that it replaced is not lost.
    assert_eq!(server.sql("SELECT content FROM twins.config_info WHERE tenant_id = 'public'"), "new\nnew");
    assert_eq!(server.sql("SELECT count(*) FROM twins.his_config_info WHERE content = 'hidden'"), "1");
    node.write("DELETE /v1/cs/configs?dataId=twice&group=G", "");
    node.start().until_ready();
    assert_eq!(contents(&node, "twice"), [""; 0]);
}

#[test]
fn changes_to_instances_outlast_restarts_snapshots_and_backups() {
    let instance = "serviceName=providers:a$b:*&ip=10.0.0.9&port=1";
    let weight = |node: &Node| {
        node.write("POST /v2/ns/instance", instance);
        let (_, answer) = node.get(&format!("/v2/ns/instance?{instance}"));
        serde_json::from_str::<serde_json::Value>(&answer).unwrap()["data"]["weight"].as_f64()
    };
    let mut node = standalone();
    assert_eq!(weight(&node), Some(1.0));
    node.write("PUT /v2/ns/instance", &format!("{instance}&weight=7"));
    node.start().until_ready();
    assert_eq!(weight(&node), Some(7.0));
    node.snapshot();
    node.start().until_ready();
    assert_eq!(weight(&node), Some(7.0));
    let (backup, mut other) = (node.home.path().join("backup"), Node::new());
    node.run(&["backup", text(&backup)]);
    other.run(&["restore", text(&backup)]);
    other.start().until_ready();
    assert_eq!(weight(&other), Some(7.0));
}
