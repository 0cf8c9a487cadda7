//! Gray releases by the labels of gRPC clients. `compat/clients/ecosystem/Labels.java` has official clients.

use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, PASSWORD, Sdk, closed_node, closing};
use super::layouts::database_of;
use super::node::{Node, standalone_with, start_cluster, text};

const GRAY: &str = "/v3/admin/cs/config/gray";
const APP: [(&str, &str); 2] = [("dataId", "app"), ("groupName", "DEFAULT_GROUP")];

fn release(api: &Api<'_>, name: &str, rule: &str, priority: i32, content: &str) -> (u16, String) {
    let priority = priority.to_string();
    let rule = [("grayName", name), ("grayMatchRuleExp", rule), ("grayPriority", &priority), ("content", content)];
    api.ask(&format!("POST {GRAY}"), &[&APP[..], &rule].concat())
}

/// Repeats a write that an election has interrupted.
#[track_caller]
fn released(api: &Api<'_>, name: &str, rule: &str, priority: i32, content: &str) {
    api.node.until("it is released", |_| release(api, name, rule, priority, content).0 == 200);
}

/// Name, rule and content of each release, in the order in which they are tried.
fn listed(api: &Api<'_>) -> Vec<String> {
    let list: Value = serde_json::from_str(&api.done(&format!("GET {GRAY}"), &APP)).unwrap();
    let line = |it: &Value| ["grayName", "grayRule", "content"].map(|name| it[name].as_str().unwrap()).join(" ");
    list["data"].as_array().unwrap().iter().map(line).collect()
}

fn read(sdk: &Sdk) -> Value {
    sdk.ask("ConfigQueryRequest", json!({"dataId": "app", "group": "DEFAULT_GROUP"}))
}

/// Makes a change, and checks that the client is told and then reads this content.
#[track_caller]
fn comes_to_read(sdk: &mut Sdk, content: &str, change: impl FnOnce()) {
    sdk.listen("", "app", read(sdk)["content"].as_str().unwrap());
    change();
    while read(sdk)["content"] != content {
        sdk.told("ConfigChangeNotifyRequest");
    }
}

#[test]
fn clients_get_the_release_of_their_labels_at_every_member_until_it_ends() {
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node { flags: closing(&[PASSWORD]), ..Node::new() });
    start_cluster(&mut nodes);
    let admin = Api::admin(&nodes[0]);
    admin.publish("", "app", "all");
    nodes.iter().for_each(|node| node.until("it has the content", |_| admin.at(node).read("", "app").is_some()));
    let connect = |node: usize, labels| Sdk::with_labels(&admin.at(&nodes[node]), "shop", labels);
    let mut east = connect(1, json!({"app_zone": "east", "app_env": "test"}));
    let mut west = connect(2, json!({"app_zone": "west", "zone": "east"}));
    let mut canary = connect(2, json!({"app_zone": "east", "app_Vipserver-Tag": "canary"}));

    comes_to_read(&mut east, "east", || released(&admin, "zones", "zone=east,north", 1, "east"));
    let tagged = [("dataId", "app"), ("group", "DEFAULT_GROUP"), ("tag", "canary"), ("content", "tagged")];
    comes_to_read(&mut canary, "tagged", || drop(admin.done("POST /v1/cs/configs", &tagged)));
    assert_eq!(
        [&read(&canary)["tag"], &read(&east)["tag"], &read(&west)["content"]],
        [&json!("canary"), &json!(null), &json!("all")]
    );
    comes_to_read(&mut east, "test", || released(&admin, "tests", "AppName=shop&&env=test", 2, "test"));
    // The same name replaces the rule.
    comes_to_read(&mut west, "west", || released(&admin, "zones", "zone=west", 1, "west"));
    assert_eq!(
        listed(&admin),
        [
            r#"tests {"type":"tagv2","version":"1.1.0","expr":"AppName=shop&&env=test","priority":2} test"#,
            r#"zones {"type":"tagv2","version":"1.0.0","expr":"zone=west","priority":1} west"#
        ]
    );
    let (_, review) = admin.browse(
        "POST /console/edit?dataId=app&group=DEFAULT_GROUP",
        "do=review&content=x&gray=g&rule=zone=east&priority=3",
    );
    assert!(review.contains("<b>1 / 3</b>") && review.contains("env=test"), "{review}");
    for (sdk, name) in [(&mut east, "tests"), (&mut west, "zones")] {
        comes_to_read(sdk, "all", || {
            drop(admin.done(&format!("DELETE {GRAY}"), &[APP[0], APP[1], ("grayName", name)]))
        });
    }
    assert_eq!((listed(&admin).len(), admin.read("", "app").unwrap()), (0, "all".to_owned()));
}

#[test]
fn a_wrong_release_changes_nothing_and_says_why() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    (0..10).for_each(|number| released(&admin, &format!("n{number}"), "a=b", 0, "gray"));
    let before = listed(&admin);
    for (name, rule, part) in
        [("n0", "a!=b", "is not a valid term"), ("beta", "a=b", "are reserved for"), ("n10", "a=b", "at most 10")]
    {
        let (status, said) = release(&admin, name, rule, 0, "other");
        assert!(status == 400 && said.contains(part), "{said}");
    }
    let stale = [("grayName", "n0"), ("grayRuleExp", "c=d"), ("content", "other"), ("casMd5", "stale")];
    assert!(admin.ask(&format!("POST {GRAY}"), &[&APP[..], &stale].concat()).1.contains("Cas publish fail"));
    let stranger = admin.add_user("stranger", &["other:*:*"]);
    for method in ["GET", "POST", "DELETE"] {
        assert_eq!(stranger.ask(&format!("{method} {GRAY}"), &[&APP[..], &stale[..3]].concat()).0, 403);
    }
    assert_eq!((listed(&admin), admin.read("", "app")), (before, None));
}

#[test]
fn releases_survive_backups_between_all_tables_that_can_hold_them() {
    let Some(server) = MariaDb::start() else { return };
    let mut embedded = closed_node(&[PASSWORD]);
    let admin = Api::admin(&embedded);
    released(&admin, "zones", "zone=east||zone=中", -1, "east");
    let (right, file) = (listed(&admin), embedded.home.path().join("backup"));
    embedded.kill();
    embedded.run(&["backup", text(&file)]);
    let on = |version| Node { flags: [closing(&[PASSWORD]), database_of(version, &server)].concat(), ..Node::new() };

    let older = on("2.3");
    let (code, said) = older.tool(&["restore", text(&file), "--force"]);
    assert!(code == 2 && said.contains("lacks the table config_info_gray"), "{said}");
    let older = standalone_with(older.flags.clone());
    let (status, said) = release(&Api::admin(&older), "zones", "zone=east", 0, "east");
    assert!(status == 400 && said.contains("need the table config_info_gray"), "{said}");

    for mut node in [on("3.1"), Node { flags: closing(&[]), ..Node::new() }] {
        node.run(&["restore", text(&file), "--force"]);
        node.start().until_ready();
        let admin = Api::admin(&node);
        assert_eq!(listed(&admin), right);
        assert_eq!(read(&Sdk::with_labels(&admin, "shop", json!({"app_zone": "中"})))["content"], "east");
        released(&admin, "zones", "zone=west", 0, "west");
        released(&admin, "zones", "zone=east||zone=中", -1, "east");
        assert_eq!(listed(&admin), right);
        node.kill();
        assert!(node.run(&["backup", text(&file), "--force"]).contains(" 1 tag releases"));
    }
}
