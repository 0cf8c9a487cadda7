//! PostgreSQL as people have it: the official schemas, search paths, time zones and PgBouncer.

use std::thread;

use serde_json::Value;
use tandem_test_support::postgres::Postgres;
use tandem_test_support::wait::until;

use super::node::{FORM, Node, standalone, standalone_with, text};

const LONG_ADDRESS: &str = "2001:db8:1111:2222:3333:4444:5555:6666";

fn flags(server: &Postgres, port: u16, parameters: &str) -> Vec<String> {
    [server.flags(), vec![format!("-Ddb.url.0=jdbc:postgresql://127.0.0.1:{port}/postgres?{parameters}")]].concat()
}

/// Gives the tables that a node creates the types, widths and keys of the official ones.
fn make_official(server: &Postgres) {
    drop(standalone_with(server.flags()));
    for table in ["config_info", "config_info_beta", "config_info_tag", "his_config_info"] {
        server.sql(&format!(
            "ALTER TABLE {table} ALTER src_ip TYPE varchar(20), ALTER gmt_create TYPE timestamp, ALTER gmt_modified TYPE timestamp"
        ));
    }
    for table in ["group_capacity", "tenant_capacity"] {
        server.sql(&format!("ALTER TABLE {table} ALTER usage DROP DEFAULT, ALTER max_history_count DROP DEFAULT"));
    }
    server.sql(
        "ALTER TABLE tenant_info ALTER gmt_create TYPE timestamp USING NULL, ALTER gmt_modified TYPE timestamp USING NULL; \
         ALTER TABLE his_config_info ALTER op_type TYPE char(10); ALTER TABLE users DROP CONSTRAINT users_pkey",
    );
}

fn publish_from_afar(node: &Node, more: &str) {
    let headers = format!("{FORM}\r\nX-Forwarded-For: {LONG_ADDRESS}");
    let form = format!("dataId=far&group=F&content=x{more}");
    assert_eq!(node.call("POST /v1/cs/configs", &headers, form.as_bytes()), (200, b"true".to_vec()));
}

fn detail(node: &Node, name: &str) -> Value {
    serde_json::from_str(&node.get(&format!("/v1/cs/configs?show=all&{name}")).1).unwrap()
}

#[test]
fn the_official_schema_takes_every_write_and_every_backup() {
    let Some(server) = Postgres::start() else { return };
    make_official(&server);
    let (mut node, embedded) = (standalone_with(server.flags()), standalone());
    for node in [&node, &embedded] {
        node.fill(0);
        node.write("PUT /v1/console/namespaces", "namespace=ns0&namespaceShowName=renamed");
        ["", "2", "&tag=blue"].iter().for_each(|more| publish_from_afar(node, more));
    }
    assert_eq!(detail(&node, "dataId=far&group=F")["createIp"], LONG_ADDRESS[..20]);
    assert_eq!(server.sql("SELECT tenant_name FROM tenant_info WHERE gmt_create > '2020-01-01'"), "renamed");
    node.send("POST /v1/cs/capacity", "group=G&quota=7");
    assert_eq!(server.sql("SELECT quota FROM group_capacity WHERE group_id = 'G'"), "7");
    node.publish("app", "x");
    assert_eq!(node.get("/v1/cs/configs?search=blur&dataId=*%5C&group=&pageNo=1&pageSize=9").0, 200);
    assert_eq!(node.try_publish("app", "a%00").0, 400);

    let folder = tempfile::tempdir().unwrap();
    let (there, back, other) = (folder.path().join("there"), folder.path().join("back"), Node::new());
    server.sql("INSERT INTO users SELECT * FROM users");
    node.run(&["backup", text(&back)]);
    embedded.run(&["backup", text(&there)]);
    node.kill();
    node.run(&["restore", text(&there), "--force"]);
    other.run(&["restore", text(&back)]);
    for mut node in [node, other] {
        node.start().until_ready();
        assert!(node.get("/v1/auth/users?search=accurate&pageNo=1&pageSize=9").1.contains(r#""totalCount":2"#));
        assert!(node.get("/v1/console/namespaces").1.contains("renamed"));
        assert_eq!(detail(&node, "dataId=far&group=F")["content"], "x2");
    }
}

#[test]
fn users_are_added_once_without_a_unique_key() {
    let Some(server) = Postgres::start() else { return };
    make_official(&server);
    server.sql("DELETE FROM users; DELETE FROM roles");
    let flags = [server.flags(), vec!["-Dtandem.auth.password=of-the-chart".to_owned()]].concat();
    let nodes = thread::scope(|scope| {
        [(); 3].map(|()| scope.spawn(|| standalone_with(flags.clone()))).map(|it| it.join().unwrap())
    });
    nodes[0].until("there is an administrator", |_| server.sql("SELECT username FROM roles") == "nacos");
    let statuses = thread::scope(|scope| {
        let create = |node: &Node| node.send("POST /v1/auth/users", "username=zoe&password=hers").0;
        nodes.each_ref().map(|node| scope.spawn(move || create(node))).map(|it| it.join().unwrap())
    });
    assert_eq!(statuses.iter().filter(|status| **status == 200).count(), 1, "{statuses:?}");
    assert_eq!(server.sql("SELECT username FROM users ORDER BY 1"), "nacos\nzoe");
}

#[test]
fn local_times_are_those_of_the_zone_in_the_url() {
    let Some(server) = Postgres::start() else { return };
    make_official(&server);
    for (name, zone, hours) in [("a", "Asia/Shanghai", 8), ("b", "Asia/Tokyo", 9), ("c", "GMT-3", -3)] {
        let node = standalone_with(flags(&server, server.port, &format!("serverTimezone={zone}")));
        node.publish(name, "x");
        let ahead = "round(extract(epoch FROM gmt_create - (now() AT TIME ZONE 'UTC')) / 3600)";
        assert_eq!(server.sql(&format!("SELECT {ahead} FROM config_info WHERE data_id = '{name}'")), hours.to_string());
        server.sql("UPDATE config_info SET gmt_modified = '1970-01-02 00:00'");
        assert_eq!(detail(&node, &format!("dataId={name}&group=G"))["modifyTime"], (24 - hours) * 3_600_000, "{zone}");
    }
}

#[test]
fn tables_are_found_later_in_the_search_path() {
    let Some(server) = Postgres::start() else { return };
    let mut node = standalone_with(server.flags());
    node.publish("app", "in public");
    server.sql("CREATE SCHEMA probe");
    node.start().until_ready();
    assert_eq!(node.read("app").1, "in public");
    assert_eq!(server.sql("SELECT count(*) FROM pg_tables WHERE schemaname = 'probe'"), "0");

    let folder = tempfile::tempdir().unwrap();
    let (file, mut other) = (folder.path().join("backup"), Node::new());
    node.run(&["backup", text(&file)]);
    other.run(&["restore", text(&file)]);
    other.start().until_ready();
    assert_eq!(other.read("app").1, "in public");
}

#[test]
fn nodes_work_behind_pgbouncer_in_both_modes() {
    let Some(server) = Postgres::start() else { return };
    for mode in ["session", "transaction"] {
        let Some(pooler) = server.pooler(mode) else { return };
        let schema = format!("by_{mode}");
        server.sql(&format!("CREATE SCHEMA {schema}"));
        let flags = flags(&server, pooler.port, &format!("currentSchema={schema}&prepareThreshold=0"));
        let nodes = [(); 2].map(|()| standalone_with(flags.clone()));
        thread::scope(|scope| {
            for (writer, node) in nodes.iter().cycle().take(6).enumerate() {
                scope.spawn(move || {
                    for number in 0..5 {
                        let name = format!("{writer}-{number}");
                        node.publish(&name, mode);
                        assert_eq!(detail(node, &format!("dataId={name}&group=G"))["content"], mode);
                    }
                });
            }
        });
        nodes[1].until_serves("0-4", mode);
        assert_eq!(server.sql(&format!("SELECT count(*) FROM {schema}.config_info")), "30");
        nodes[0].run(&["backup", text(&nodes[0].home.path().join("backup"))]);
    }
    assert_eq!(server.sql("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"), "0");
}

#[test]
fn a_mode_that_verifies_nothing_takes_the_certificates_that_psql_takes() {
    let Some(server) = Postgres::start() else { return };
    let certificate = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/keys/version-1.pem");
    server.show_certificate(&std::fs::read(certificate).unwrap());
    let verifying = flags(&server, server.port, &format!("sslmode=verify-full&sslrootcert={certificate}"));
    let verifying = Node { flags: verifying, ..Node::new() };
    // The advice also shows that the server has loaded the certificate.
    until("the way out is named", || {
        let (code, said) = verifying.tool(&["check", "--mode", "standalone"]);
        code == 2 && said.contains("UnsupportedCertVersion") && said.contains("needs an X.509 v3 certificate")
    });
    // The server takes no connection without TLS.
    for parameters in ["", "sslmode=require"] {
        let node = standalone_with(flags(&server, server.port, parameters));
        let content = format!("{parameters}{}", "x".repeat(1 << 20));
        node.publish("app", &content);
        assert_eq!(detail(&node, "dataId=app&group=G")["content"], content);
        assert!(node.run(&["check", "--mode", "standalone"]).contains("; with TLS"));
    }
}

#[test]
fn a_node_starts_on_a_read_only_server_and_writes_when_it_can() {
    let Some(server) = Postgres::start() else { return };
    let mut node = standalone_with(server.flags());
    node.publish("app", "old");
    node.kill();
    let set_read_only = |is_on: bool| {
        server.sql(&format!("ALTER SYSTEM SET default_transaction_read_only = {is_on}"));
        server.sql("SELECT pg_reload_conf()");
        until("the setting holds", || (server.sql("SHOW default_transaction_read_only") == "on") == is_on);
    };
    set_read_only(true);
    node.start().until_serves("app", "old");
    let (status, said) = node.try_publish("app", "new");
    assert!(status == 500 && said.contains("read-only") && node.log().contains("no database accepts writes"), "{said}");
    set_read_only(false);
    node.publish("app", "new");
    assert_eq!(node.read("app").1, "new");
}

#[test]
fn a_value_that_the_database_cannot_hold_is_the_fault_of_the_request() {
    let Some(server) = Postgres::start() else { return };
    let node = standalone_with(server.flags());
    for (line, form) in [
        ("POST /v1/console/namespaces", "customNamespaceId=dev&namespaceName=a%00b"),
        ("POST /v3/admin/core/namespace", "namespaceId=dev&namespaceName=dev&namespaceDesc=a%00b"),
        ("POST /v1/auth/users", "username=a%00b&password=Secret-2024"),
        ("POST /v1/auth/roles", "username=nacos&role=a%00b"),
        ("GET /v1/cs/configs?search=blur&dataId=a%00b&group=&pageNo=1&pageSize=1", ""),
    ] {
        let (status, said) = node.send(line, form);
        assert_eq!(status, 400, "{line}: {said}");
    }
    node.publish("app", "still works");
}

#[test]
fn the_url_may_keep_the_parameters_of_the_template_for_mysql() {
    let Some(server) = Postgres::start() else { return };
    let template = "characterEncoding=utf8&connectTimeout=1000&socketTimeout=3000&autoReconnect=true&useUnicode=true\
                    &useSSL=false&serverTimezone=UTC&allowPublicKeyRetrieval=true";
    let node = standalone_with(flags(&server, server.port, template));
    node.publish("app", "1");
    assert_eq!(server.sql("SELECT content FROM config_info"), "1");
    assert!(node.log().contains("useSSL"), "{}", node.log());
}
