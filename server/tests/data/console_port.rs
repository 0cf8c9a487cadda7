//! The port that a node has for its console when it stands in for Nacos 3.

use std::net::TcpListener;

use serde_json::{Value, json};
use tandem_test_support::process::{ask, ports};

use super::node::{KEY, Node, standalone_with};

const OPEN: [&str; 2] = ["nacos.core.auth.admin.enabled=false", "nacos.core.auth.console.enabled=false"];

/// A node, and the port of its console.
fn started(settings: &[&str]) -> (Node, u16) {
    let [port] = ports();
    let own = ["tandem.compat=3.1".to_owned(), format!("nacos.console.port={port}")];
    let settings = own.iter().map(String::as_str).chain(settings.iter().copied());
    (standalone_with(settings.map(|setting| format!("-D{setting}")).collect()), port)
}

fn status(port: u16, line: &str) -> u16 {
    ask(port, line).unwrap().0
}

#[track_caller]
fn json(port: u16, line: &str) -> Value {
    let (status, body) = ask(port, line).unwrap();
    assert_eq!(status, 200, "{line}: {body}");
    serde_json::from_str(body.lines().find(|line| line.starts_with('{')).unwrap()).unwrap()
}

#[track_caller]
fn data(port: u16, line: &str) -> Value {
    json(port, line)["data"].take()
}

#[test]
fn a_deployment_script_publishes_there_and_clients_read_at_the_main_port() {
    let (node, port) = started(&OPEN);
    assert_eq!(data(port, "GET /v3/console/health/readiness"), "ok");
    assert_eq!(data(port, "GET /v3/console/core/namespace/exist?customNamespaceId=dev"), false);
    assert_eq!(data(port, "POST /v3/console/core/namespace?customNamespaceId=dev&namespaceName=Dev"), true);
    assert_eq!(data(port, "GET /v3/console/core/namespace/exist?customNamespaceId=dev"), true);
    let config = "namespaceId=dev&groupName=G&dataId=app";
    assert_eq!(data(port, &format!("GET /v3/console/cs/config?{config}")), Value::Null);
    assert_eq!(data(port, &format!("POST /v3/console/cs/config?{config}&content=a")), true);
    assert_eq!(node.get("/v1/cs/configs?tenant=dev&group=G&dataId=app"), (200, "a".to_owned()));
    assert_eq!(data(port, "GET /v3/console/cs/config/list?namespaceId=dev&dataId=a*")["totalCount"], 1);
    node.write("POST /v3/admin/ns/instance", "serviceName=web&ip=10.0.0.1&port=80");
    let instances = data(port, "GET /v3/console/ns/instance/list?serviceName=web");
    assert_eq!((&instances["totalCount"], &instances["pageItems"][0]["ip"]), (&json!(1), &json!("10.0.0.1")));
}

#[test]
fn each_port_serves_only_its_own_api() {
    // The console's API is open here, and that of operators is not.
    let (node, port) = started(&[OPEN[1], "nacos.console.contextPath=/ui"]);
    assert_eq!(status(port, "GET /ui/v3/console/cs/config/list"), 200);
    assert_eq!(node.get("/v3/console/cs/config/list").0, 404);
    assert_eq!(node.get("/v3/admin/cs/config/list").0, 403);
    for path in ["/v3/console/cs/config/list", "/ui/v3/admin/core/state", "/ui/v1/cs/configs?dataId=a&group=G"] {
        assert_eq!(status(port, &format!("GET {path}")), 404, "{path}");
    }
    assert!(ask(port, "GET /ui/console/configs").unwrap().1.contains("<h1>Configurations</h1>"));
}

#[test]
fn by_default_it_needs_a_login_with_the_generated_password() {
    let (node, port) = started(&[&format!("nacos.core.auth.plugin.nacos.token.secret.key={KEY}")]);
    let state = json(port, "GET /v3/console/server/state");
    assert_eq!(["login_page_enabled", "auth_admin_request"].map(|name| state[name] == "true"), [true, false]);
    assert_eq!(status(port, "GET /v3/console/cs/config/list"), 403);
    assert_eq!(json(port, "POST /v3/auth/user/admin?password=secret")["code"], 409);
    let password = std::fs::read_to_string(node.data().join("initial-password")).unwrap();
    let login = json(port, &format!("POST /v3/auth/user/login?username=nacos&password={}", password.trim()));
    let token = login["accessToken"].as_str().unwrap();
    assert_eq!(status(port, &format!("GET /v3/console/cs/config/list?accessToken={token}")), 200);
}

#[test]
fn a_node_starts_without_a_port_that_is_taken_or_invalid() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let in_use = format!("nacos.console.port={}", taken.local_addr().unwrap().port());
    for (setting, reason) in [
        (&*in_use, "is in use by another process"),
        ("nacos.console.port=none", "a port from 1 to 65535"),
        ("tandem.compat=2.3", "needs tandem.compat=3.0"),
    ] {
        let log = started(&[setting]).0.log();
        assert!(log.lines().any(|line| line.contains(reason) && line.contains("port stays closed")), "{log}");
    }
}

#[test]
fn the_announcement_is_read_from_the_file_of_its_language_and_no_other() {
    let (node, port) = started(&OPEN);
    std::fs::create_dir_all(node.home.path().join("conf")).unwrap();
    node.save("conf/announcement_en-US.conf", "Freeze on Friday");
    let announcement = |language: &str| data(port, &format!("GET /v3/console/server/announcement?language={language}"));
    assert_eq!(announcement("en-US"), "Freeze on Friday");
    assert_eq!([announcement("zh-CN"), announcement("../announcement_en-US")], [Value::Null, Value::Null]);
}
