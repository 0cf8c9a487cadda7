//! Beta, tag and gray releases leave a history in every kind of tables. Readers that would take such an entry for a content for
//! all clients do not get it.

use serde_json::Value;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::postgres::Postgres;

use super::clients::{Api, anybody};
use super::layouts::database_of;
use super::node::standalone_with;

const APP: [(&str, &str); 3] = [("dataId", "app"), ("group", "DEFAULT_GROUP"), ("groupName", "DEFAULT_GROUP")];

fn with<'a>(more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    [&APP[..], more].concat()
}

/// The entries of `/v3` with their contents, the oldest first.
fn entries(api: &Api<'_>) -> Vec<Value> {
    let list = api.data("/v3/admin/cs/history/list", &APP);
    let whole = |listed: &Value| {
        let entry = api.data("/v3/admin/cs/history", &with(&[("nid", listed["id"].as_str().unwrap())]));
        assert_eq!(entry["publishType"], listed["publishType"]);
        entry
    };
    list["pageItems"].as_array().unwrap().iter().rev().map(whole).collect()
}

/// The operation, the name and the clients of an entry's release, and its content.
fn summary(entry: &Value) -> String {
    let text = |name: &str| entry[name].as_str().unwrap().trim().to_owned();
    if entry["publishType"] == "formal" {
        return format!("{} {}", text("opType"), text("content"));
    }
    let parsed = |json: &Value| serde_json::from_str::<Value>(json.as_str().unwrap()).unwrap();
    let clients = parsed(&parsed(&entry["extInfo"])["gray_rule"])["expr"].take();
    format!("{} {} {} {}", text("opType"), text("grayName"), clients.as_str().unwrap(), text("content"))
}

fn releases_leave_a_history(flags: Vec<String>, has_rules: bool) {
    let node = standalone_with(flags);
    let api = anybody(&node);
    api.publish("", "app", "for all");
    api.publish_beta("app", "first", "10.0.0.1");
    api.publish_beta("app", "second", "10.0.0.2");
    api.done("DELETE /v1/cs/configs", &with(&[("beta", "true")]));
    api.done("POST /v1/cs/configs", &with(&[("tag", "blue"), ("content", "tagged")]));
    api.done("POST /v1/cs/configs", &with(&[("tenant", "other"), ("tag", "blue"), ("content", "elsewhere")]));
    let mut expected = vec![
        "I for all",
        "I beta 10.0.0.1 first",
        "U beta 10.0.0.1 first",
        "D beta 10.0.0.2 second",
        "I tag_blue blue tagged",
    ];
    if has_rules {
        api.publish_gray("app", "gray", "canary", "zone=a");
        api.publish_gray("app", "grayer", "canary", "zone=b");
        api.done("DELETE /v3/admin/cs/config/gray", &with(&[("grayName", "canary")]));
        expected.extend(["I canary zone=a gray", "U canary zone=a gray", "D canary zone=b grayer"]);
    }
    api.done("DELETE /v1/cs/configs", &APP);
    expected.extend(["D for all", "D tag_blue blue tagged"]);
    let found = entries(&api);
    assert_eq!(found.iter().map(summary).collect::<Vec<_>>(), expected);

    assert_eq!(api.data("/v2/cs/history/list", &APP)["totalCount"], 2);
    assert_eq!(api.done("GET /v1/cs/history", &with(&[("nid", found[1]["id"].as_str().unwrap())])), "");
}

#[test]
fn the_embedded_database_has_a_history_of_releases() {
    releases_leave_a_history(Vec::new(), true);
}

#[test]
fn mysql_has_a_history_of_releases_and_older_tables_hide_it_from_official_nodes() {
    let Some(server) = MariaDb::start() else { return };
    releases_leave_a_history(database_of("3.1", &server), true);
    for (version, database) in [("1.4", "v14"), ("2.3", "v23")] {
        releases_leave_a_history(database_of(version, &server), false);
        let visible = "tenant_id IN ('', 'other') OR op_type <> 'A'";
        assert_eq!(server.sql(&format!("SELECT count(*) FROM {database}.his_config_info WHERE {visible}")), "2");
    }
}

#[test]
fn postgresql_has_a_history_of_releases() {
    let Some(server) = Postgres::start() else { return };
    releases_leave_a_history(server.flags(), false);
}

#[test]
fn from_nacos_2_5_on_the_earlier_apis_list_releases_too() {
    let node = standalone_with(vec!["-Dtandem.compat=2.5".to_owned()]);
    let api = anybody(&node);
    api.publish_beta("app", "first", "10.0.0.1");
    api.publish_beta("app", "second", "10.0.0.1");
    api.publish_gray("app", "gray", "canary", "zone=a");
    api.publish_beta("app", "third", "10.0.0.1");
    let list = api.data("/v2/cs/history/list", &APP)["pageItems"].take();
    assert_eq!([&list[0]["publishType"], &list[0]["grayName"]], ["gray", "beta"]);
    for (place, contents) in [(0, ["second", "third"]), (2, ["first", "second"])] {
        let detail = api.data("/v2/cs/history/detail", &with(&[("nid", list[place]["id"].as_str().unwrap())]));
        assert_eq!([&detail["originalContent"], &detail["updatedContent"]], contents);
    }
}

#[test]
fn an_encrypted_beta_keeps_its_key_and_many_betas_displace_no_version_for_all() {
    let node = standalone_with(vec!["-Dtandem.history.max-versions=2".to_owned()]);
    let api = anybody(&node);
    api.publish("", "app", "for all");
    for content in ["1", "2", "3"] {
        let line = format!(
            "POST /v1/cs/configs?dataId=app&group=DEFAULT_GROUP&content={content}&encryptedDataKey=key{content}"
        );
        assert_eq!(node.call(&line, "betaIps: 10.0.0.1", b"").0, 200);
    }
    api.done("DELETE /v1/cs/configs", &with(&[("beta", "true")]));
    node.until("the history is trimmed", |_| api.data("/v3/admin/cs/history/list", &APP)["totalCount"] == 3);
    let keys: Vec<_> = entries(&api).iter().map(|entry| entry["encryptedDataKey"].clone()).collect();
    assert_eq!(keys, ["", "key2", "key3"]);
}
