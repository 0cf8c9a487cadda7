//! A node writes the rows of a shared database as official nodes expect them (`compat/spec/members-2.md` §6).

use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::postgres::Postgres;

use super::layouts::database_of;
use super::node::{FORM, Node, standalone_with};

fn node_of(version: &str, server: &MariaDb) -> Node {
    let open = ["admin", "console"].map(|it| format!("-Dnacos.core.auth.{it}.enabled=false"));
    let own = [format!("-Dtandem.compat={version}"), "-Dnacos.core.api.compatibility.console.enabled=true".to_owned()];
    standalone_with([database_of(version, server), open.into(), own.into()].concat())
}

#[test]
fn the_time_of_a_row_never_goes_back() {
    let Some(server) = MariaDb::start() else { return };
    for version in ["2.3", "3.1"] {
        let (node, table) = (node_of(version, &server), format!("v{}.config_info", version.replace('.', "")));
        node.publish("app", "first");
        server.sql(&format!("UPDATE {table} SET gmt_modified = '2099-01-01 08:00:00' WHERE data_id = 'app'"));
        node.publish("app", "second");
        let rows = server.sql(&format!("SELECT DISTINCT content, gmt_modified FROM {table} WHERE data_id = 'app'"));
        assert_eq!(rows, "second|2099-01-01 08:00:00", "{version}");
    }
}

#[test]
fn a_row_is_dated_by_the_clock_that_the_version_uses() {
    let Some(server) = MariaDb::start() else { return };
    server.sql("SET GLOBAL time_zone = '+08:00'");
    // The zone of the URL, and from 2.4 on that of the database.
    for (version, hours) in [("2.3", "9"), ("2.5", "8")] {
        let mut node = node_of(version, &server);
        node.flags[2].push_str("?serverTimezone=Asia/Tokyo");
        node.start().until_ready();
        node.publish("app", "x");
        let ahead = "ROUND(TIMESTAMPDIFF(MINUTE, UTC_TIMESTAMP(), gmt_modified) / 60)";
        assert_eq!(
            server.sql(&format!("SELECT {ahead} FROM v{}.config_info", version.replace('.', ""))),
            hours,
            "{version}"
        );
    }
}

#[test]
fn a_row_under_public_does_not_make_the_tables_of_2_5_those_of_3_x() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = node_of("2.5", &server);
    server.sql(
        "INSERT INTO v25.config_info (data_id, group_id, tenant_id, content) VALUES ('stray', 'G', 'public', 'x')",
    );
    server.sql("INSERT INTO v25.config_info (data_id, group_id, content, gmt_modified) VALUES ('stray', 'G', 'older', '2020-01-01')");
    node.start().until_ready();
    assert_eq!(node.read("stray").1, "older");
    node.publish("app", "ours");
    assert_eq!(server.sql("SELECT tenant_id, content FROM v25.config_info WHERE data_id = 'app'"), "|ours");
}

#[test]
fn twins_and_gray_rows_have_their_history() {
    let Some(server) = MariaDb::start() else { return };
    let node = node_of("3.1", &server);
    node.publish("app", "first");
    node.publish("app", "second");
    for content in ["gray", "grayer"] {
        let form = format!("dataId=app&group=G&content={content}");
        assert_eq!(node.call("POST /v1/cs/configs", &format!("{FORM}\r\nbetaIps: 127.0.0.7"), form.as_bytes()).0, 200);
    }
    node.write("DELETE /v1/cs/configs?dataId=app&group=G&beta=true", "");
    node.write("DELETE /v1/cs/configs?dataId=app&group=G", "");
    for tenant in ["public", ""] {
        let entries = server.sql(&format!(
            "SELECT GROUP_CONCAT(TRIM(op_type), ' ', publish_type, ' ', content ORDER BY nid) FROM v31.his_config_info \
             WHERE data_id = 'app' AND tenant_id = '{tenant}'"
        ));
        assert_eq!(
            entries, "I formal first,U formal first,I gray gray,U gray gray,D gray grayer,D formal second",
            "{tenant:?}"
        );
    }
}

#[test]
fn the_history_has_the_attributes_that_a_rollback_publishes_again() {
    let Some(server) = MariaDb::start() else { return };
    let Some(postgres) = Postgres::start() else { return };
    let yaml = json!({"type": "yaml", "config_tags": "red,blue", "c_desc": "订单 \"1\""});
    let present = json!({"type": "json", "config_tags": "green", "c_desc": yaml["c_desc"]});
    for flags in [database_of("3.1", &server), database_of("2.3", &server), postgres.flags(), Vec::new()] {
        let node = standalone_with(flags);
        let data = |path: &str| {
            let body = node.get(&format!("/v3/admin/cs/{path}&dataId=app&groupName=G")).1;
            serde_json::from_str::<Value>(&body).unwrap()["data"].take()
        };
        let attributes = |age: usize| {
            let nid = data("history/list?")["pageItems"][age]["id"].take();
            let entry = data(&format!("history?nid={}", nid.as_str().unwrap()));
            serde_json::from_str::<Value>(entry["extInfo"].as_str().unwrap()).unwrap()
        };
        node.write(
            "POST /v1/cs/configs",
            "dataId=app&group=G&content=a&type=yaml&config_tags=red,blue&desc=订单 \"1\"",
        );
        node.write("POST /v1/cs/configs", "dataId=app&group=G&content=1&type=json&config_tags=green");
        assert_eq!([&attributes(0), &attributes(1)], [&yaml; 2]);
        node.write(&format!("DELETE /v3/admin/cs/config/batch?ids={}", data("config?")["id"].as_str().unwrap()), "");
        assert_eq!(attributes(0), present);
    }
}

#[test]
fn concurrent_publishes_with_tags_and_of_gray_releases_succeed() {
    let Some(server) = MariaDb::start() else { return };
    let node = node_of("3.1", &server);
    let publish = |writer: usize| {
        for round in 0..10 {
            let form =
                format!("dataId=app-{}&group=G&content={writer}.{round}&config_tags=a,t{round}", (writer + round) % 3);
            let header = if round % 3 == 2 { format!("{FORM}\r\nbetaIps: 127.0.0.7") } else { FORM.to_owned() };
            let (status, said) = node.call("POST /v1/cs/configs", &header, form.as_bytes());
            assert_eq!(status, 200, "{}", String::from_utf8_lossy(&said));
        }
    };
    std::thread::scope(|threads| (0..8).for_each(|writer| drop(threads.spawn(move || publish(writer)))));
    let versions = "SELECT COUNT(*), COUNT(DISTINCT data_id, content) FROM v31.config_info WHERE group_id = 'G'";
    assert_eq!(server.sql(versions), "6|3", "each twin equals its original");
}
