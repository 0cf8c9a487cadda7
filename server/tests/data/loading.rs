//! A node loads all that is stored, whatever its size. What it cannot read raises an alarm, and stops nothing else.

use serde_json::json;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::postgres::Postgres;

use super::clients::{Api, PASSWORD, closing};
use super::moving::on_mysql;
use super::node::{Node, standalone, standalone_with, text};

fn tag_content(number: usize) -> String {
    format!("{number:x}").repeat(10_000_000)
}

fn publish_tags(node: &Node, count: usize) {
    node.publish("big", "old");
    (0..count).for_each(|it| node.publish("big", &format!("{}&tag=t{it}", tag_content(it))));
}

fn serves_tags(node: &Node, count: usize) {
    node.publish("big", &format!("new{}", node.pid().as_raw_nonzero()));
    assert_eq!(node.read("big").1, format!("new{}", node.pid().as_raw_nonzero()));
    assert!([0, count - 1].into_iter().all(|it| node.read(&format!("big&tag=t{it}")).1 == tag_content(it)));
}

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn releases_that_no_query_can_hold_are_served() {
    let mut node = standalone();
    publish_tags(&node, 7);
    serves_tags(&node, 7);
    node.start().until_ready();
    serves_tags(&node, 7);
}

/// Tandem 0.1.0 and official nodes accept that many.
#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn stored_releases_beyond_the_limit_are_served() {
    let Some(server) = MariaDb::start() else { return };
    let mut shared = standalone_with(on_mysql(&server, "nacos"));
    shared.publish("big", "old");
    shared.kill();
    for number in 0..15 {
        let content = format!("REPEAT('{number:x}', 10000000)");
        server.sql(&format!(
            "INSERT INTO nacos.config_info_tag (data_id, group_id, tag_id, content, md5) \
             VALUES ('big', 'G', 't{number}', {content}, MD5({content}))"
        ));
    }
    shared.start().until_ready();
    let backup = shared.home.path().join("backup");
    shared.run(&["backup", text(&backup)]);
    let mut embedded = Node::new();
    embedded.run(&["restore", text(&backup)]);
    embedded.start().until_ready();
    for node in [&shared, &embedded] {
        serves_tags(node, 15);
        assert!(node.try_publish("big", "x&tag=more").1.contains("at most 128 MiB"));
    }
}

#[test]
fn the_console_shows_an_alarm_only_to_those_who_may_see_the_cluster() {
    let Some(server) = Postgres::start() else { return };
    let mut node = standalone_with([server.flags(), closing(&[PASSWORD])].concat());
    Api::admin(&node).publish("other", "secret-name", "text");
    server.sql("CREATE CAST (bytea AS text) WITHOUT FUNCTION");
    server.sql("UPDATE config_info SET content = decode('ff', 'hex')::text");
    node.start().until_ready();
    let (admin, page) = (Api::admin(&node), "GET /console/configs?ns=own");
    node.until("the banner names it", |_| admin.browse(page, "").1.contains("secret-name"));
    let (status, shown) = admin.add_user("user", &["own:*:*"]).browse(page, "");
    assert!(status == 200 && !shown.contains("needs attention"), "{shown}");
}

#[test]
fn an_unreadable_configuration_is_named_and_the_others_are_served() {
    let Some(server) = Postgres::start() else { return };
    let mut node = standalone_with(server.flags());
    ["good", "bad"].iter().for_each(|name| node.publish(name, "text"));
    // Bytes that are no text, as a damaged page has them.
    server.sql("CREATE CAST (bytea AS text) WITHOUT FUNCTION");
    server.sql("UPDATE config_info SET content = decode('ff', 'hex')::text WHERE data_id = 'bad'");
    assert_eq!((node.refusal(), node.read("good").1.as_str()), (None, "text"));
    node.until("the alarm names it", |node| node.has_alarm("unreadable") && node.log().contains("bad+G"));
    assert_eq!(node.read("bad").0, 500, "a 404 would make clients drop their copy");
    node.publish("bad", "mended");
    node.until("the alarm ends", |node| !node.has_alarm("unreadable") && node.read("bad").1 == "mended");
}

#[test]
fn revocations_hold_beside_a_large_role_and_while_permissions_cannot_be_read() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = standalone_with([closing(&[PASSWORD]), on_mysql(&server, "nacos")].concat());
    let admin = Api::admin(&node);
    admin.publish("dev", "app", "secret");
    admin.add_user("staff", &["dev:*:*"]);
    let numbers = |count: usize| Vec::from_iter((0..count).map(|it| format!("SELECT {it} AS n"))).join(" UNION ALL ");
    let users = format!("(SELECT CONCAT('u', a.n * 50 + b.n) AS name FROM ({}) a, ({0}) b) names", numbers(50));
    server.sql(&format!(
        "USE nacos; INSERT INTO users SELECT name, password, 1 FROM {users}, users WHERE username = 'staff'; \
         INSERT INTO roles SELECT name, 'staff' FROM {users}; \
         INSERT INTO permissions SELECT 'staff', CONCAT(name, ':*:*'), 'r' FROM {users}"
    ));
    node.start().until_ready();
    let admin = Api::admin(&node);
    let [first, second, staying] = ["u1", "u2", "u2499"].map(|name| Api::log_in(&node, name, "hunter2"));
    admin.done("DELETE /v1/auth/users", &[("username", "u1")]);
    assert_eq!([first.read("dev", "app"), second.read("dev", "app")], [None, Some("secret".to_owned())]);

    server.sql("RENAME TABLE nacos.permissions TO nacos.elsewhere; DELETE FROM nacos.users WHERE username = 'u2'");
    node.until("the alarm is raised", |node| node.has_alarm("stale_rights"));
    assert_eq!([second.read("dev", "app"), staying.read("dev", "app")], [None, Some("secret".to_owned())]);
    server.sql("RENAME TABLE nacos.elsewhere TO nacos.permissions");
    node.until("the alarm ends", |node| !node.has_alarm("stale_rights"));
}

/// A database that hangs fails the refresh in the same way, and a query would then hold up each request.
#[test]
fn requests_do_not_ask_a_database_of_which_no_table_of_rights_could_be_read() {
    const REQUESTS: u32 = 300;
    let Some(server) = MariaDb::start() else { return };
    let node = standalone_with([closing(&[PASSWORD]), on_mysql(&server, "nacos")].concat());
    let admin = Api::admin(&node);
    admin.register("dev", "web", "10.0.0.1", json!({}));
    server.sql("USE nacos; RENAME TABLE users TO a, roles TO b, permissions TO c");
    node.until("the alarm is raised", |node| node.has_alarm("stale_rights"));
    let status = "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'QUERIES'";
    let queries = || server.sql(status).parse::<u32>().unwrap();
    let before = queries();
    (0..REQUESTS).for_each(|_| assert_eq!(admin.hosts("dev", "web").len(), 1));
    assert!(queries() - before < REQUESTS);
}
