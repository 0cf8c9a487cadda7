//! What a node refuses for safety, and allows by name: the cases of applications and scripts on other hosts.

use serde_json::Value;
use tandem_test_support::mariadb::MariaDb;

use super::moving::on_mysql;
use super::node::{FORM, KEY, Node, standalone_with};

const LOGIN: &str = "POST /v1/auth/users/login";
const PUBLISH_3: &str = "POST /v3/admin/cs/config?dataId=a&groupName=G&content=x";

/// The flags of a node that takes its callers for strangers.
fn flags(more: &[&str]) -> Vec<String> {
    let own = [&format!("nacos.core.auth.plugin.nacos.token.secret.key={KEY}"), "tandem.peer.trust-loopback=false"];
    own.iter().chain(more).map(|it| format!("-D{it}")).collect()
}

/// Such a node with tables that it has not created, so that it leaves their default password.
fn on_official_tables(server: &MariaDb, more: &[&str]) -> Node {
    drop(standalone_with(on_mysql(server, "users")));
    server.sql("DROP TABLE users.tandem_schema");
    standalone_with([on_mysql(server, "users"), flags(more)].concat())
}

fn from_elsewhere(node: &Node, line: &str, form: &str) -> (u16, String) {
    let (status, body) = node.call(line, &format!("{FORM}\r\nX-Forwarded-For: 203.0.113.7"), form.as_bytes());
    (status, String::from_utf8(body).unwrap())
}

fn token(node: &Node, user: &str, password: &str) -> Option<String> {
    let (_, said) = from_elsewhere(node, LOGIN, &format!("username={user}&password={password}"));
    Some(serde_json::from_str::<Value>(&said).ok()?["accessToken"].as_str()?.to_owned())
}

/// Restarts a node with the line that its log advises.
#[track_caller]
fn allow(node: &mut Node, name: &str) {
    let line = format!("tandem.auth.allow={name}");
    node.until("the log names the line", |node| node.log().contains(&format!("add {line}")));
    node.flags.push(format!("-D{line}"));
    node.start().until_ready();
    assert!(node.log().contains(&format!("tandem.auth.allow has {name}: ")), "{}", node.log());
}

#[test]
fn applications_keep_the_default_password() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = on_official_tables(&server, &["nacos.core.auth.enabled=true", "tandem.compat=2.3"]);
    assert_eq!(token(&node, "nacos", "nacos"), None);
    allow(&mut node, "default-password");
    let token = token(&node, "nacos", "nacos").unwrap();
    for line in
        ["POST /v1/cs/configs?dataId=a&group=G&content=x", "POST /v1/ns/instance?serviceName=s&ip=127.0.0.9&port=9"]
    {
        assert_eq!(from_elsewhere(&node, line, "").0, 403);
        assert_eq!(from_elsewhere(&node, line, &format!("accessToken={token}")).0, 200, "{line}");
    }
}

#[test]
fn a_script_sets_the_first_password_and_runs_again() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = on_official_tables(&server, &["tandem.compat=3.1"]);
    let set = |node: &Node| from_elsewhere(node, "POST /v3/auth/user/admin", "password=from-a-script");
    assert_eq!(set(&node).0, 400);
    allow(&mut node, "first-password");
    assert!(matches!(set(&node), (200, said) if said.contains(r#""code":0"#)));
    let token = token(&node, "nacos", "from-a-script").unwrap();
    assert_eq!(from_elsewhere(&node, PUBLISH_3, &format!("accessToken={token}")).0, 200);
    assert!(matches!(set(&node), (200, said) if said.contains(r#""code":409"#)));
}

#[test]
fn the_switches_for_operators_and_for_the_console_act_separately() {
    let of_console = "POST /v1/console/namespaces?customNamespaceId=n&namespaceName=n";
    for (switch, statuses) in [("admin", [200, 403]), ("console", [403, 200])] {
        let off = format!("nacos.core.auth.{switch}.enabled=false");
        let older = "nacos.core.api.compatibility.console.enabled=true";
        let Some(server) = MariaDb::start() else { return };
        let node = on_official_tables(&server, &["tandem.compat=3.1", "nacos.core.auth.enabled=false", older, &off]);
        assert_eq!([PUBLISH_3, of_console].map(|line| from_elsewhere(&node, line, "").0), statuses, "{off}");
        // Some clients do not start without a login. Its token must not open the other side.
        if let Some(token) = token(&node, "nacos", "nacos") {
            let with_token = |line| from_elsewhere(&node, line, &format!("accessToken={token}")).0;
            assert_eq!([PUBLISH_3, of_console].map(with_token), statuses, "{off}");
        } else {
            assert_eq!(switch, "console");
        }
    }
}

#[test]
fn check_names_the_permissions_and_the_password_that_would_lock_applications_out() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = on_official_tables(&server, &["nacos.core.auth.enabled=true"]);
    server.sql(
        "USE users; INSERT INTO users SELECT 'shop', password, enabled FROM users; INSERT INTO roles VALUES ('shop', 'shop'); \
         INSERT INTO permissions VALUES ('shop', ':(SHOP|PAY):config/*', 'r')",
    );
    let reads = |node: &Node| {
        let token = token(node, "shop", "nacos").unwrap();
        ["SHOP", "HR"].map(|group| node.get(&format!("/v1/cs/configs?dataId=a&group={group}&accessToken={token}")).0)
    };
    node.until("it knows the user", |node| token(node, "shop", "nacos").is_some());
    assert_eq!(reads(&node), [403, 403]);
    let (code, said) = node.tool(&["check", "--mode=standalone"]);
    assert!(code == 1 && said.contains("\":(SHOP|PAY):config/*\" of the role \"shop\""), "{said}");

    allow(&mut node, "regex-permissions");
    assert_eq!(reads(&node), [404, 403]);
    let (code, said) = node.tool(&["check", "--mode=standalone"]);
    assert!(code == 1 && said.contains("add tandem.auth.allow=regex-permissions,default-password"), "{said}");
    node.flags.last_mut().unwrap().push_str(",default-password");
    node.run(&["check", "--mode=standalone"]);
}

#[test]
fn an_unknown_name_is_refused() {
    let said = Node::with(&["-Dtandem.auth.allow=default-passwd"]).refusal().unwrap();
    assert!(said.contains("it accepts only default-password, first-password, public-key, regex-permissions"), "{said}");
}
