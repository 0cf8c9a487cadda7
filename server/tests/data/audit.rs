//! The audit log names who did what on every protocol, and holds no secret.

use std::time::Duration;

use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, PASSWORD, Sdk, closed_node, closing};
use super::moving::on_mysql;
use super::node::{Node, files, standalone_with};

fn written(node: &Node) -> String {
    files(&node.home.path().join("logs")).into_values().map(|bytes| String::from_utf8(bytes).unwrap()).collect()
}

#[test]
fn logins_denials_and_changes_are_recorded_without_secrets() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let user = admin.add_user("zoe", &["dev:*:*"]);
    user.publish("dev", "by-http", "hunter2");
    let config = |tenant| json!({"tenant": tenant, "group": "G", "dataId": "by-grpc", "content": "hunter2"});
    let sdk = Sdk::connect(&user, "shop");
    sdk.done("ConfigPublishRequest", config("dev"));
    sdk.ask("ConfigPublishRequest", config("prod"));
    user.browse("POST /console/config?ns=dev&group=G&dataId=by-grpc", "do=delete&confirmed=yes");
    node.send("POST /v1/auth/login", "username=zoe&password=hunter2-mistyped");
    admin.done("GET /v1/core/ops/backup", &[]);
    let instance =
        [("namespaceId", "dev"), ("serviceName", "db"), ("ip", "127.0.0.9"), ("port", "9"), ("ephemeral", "false")];
    for line in [
        "POST /v2/ns/service",
        "POST /v2/ns/instance",
        "PUT /v2/ns/instance",
        "DELETE /v2/ns/instance",
        "PUT /v2/ns/service",
        "DELETE /v2/ns/service",
    ] {
        user.done(line, &instance);
    }
    admin.done("PUT /v1/auth/users", &[("username", "zoe"), ("newPassword", "hunter2-next")]);

    for right in [
        "nacos http login ok nacos",
        "nacos http user.create ok zoe",
        "nacos http permission.grant ok",
        "zoe http config.publish ok dev:DEFAULT_GROUP:config/by-http",
        "zoe grpc config.publish ok dev:G:config/by-grpc",
        "zoe grpc write denied prod:G:config/by-grpc",
        "zoe http config.delete ok dev:G:config/by-grpc",
        "zoe http service.create ok dev:DEFAULT_GROUP:naming/db",
        "zoe http instance.register ok dev:DEFAULT_GROUP:naming/db 127.0.0.9:9@DEFAULT",
        "zoe http instance.update ok dev:DEFAULT_GROUP:naming/db 127.0.0.9:9@DEFAULT",
        "zoe http instance.deregister ok dev:DEFAULT_GROUP:naming/db 127.0.0.9:9@DEFAULT",
        "zoe http service.update ok dev:DEFAULT_GROUP:naming/db",
        "zoe http service.delete ok dev:DEFAULT_GROUP:naming/db",
        " http login denied zoe",
        "nacos http backup ok",
        "nacos http user.password ok zoe",
    ] {
        let is_it = |record: Value| {
            let words = ["user", "via", "action", "outcome", "subject"].map(|key| record[key].as_str().unwrap_or(""));
            words.join(" ").contains(right) && record["address"] == "127.0.0.1" && record["time"].is_string()
        };
        let what = std::fmt::from_fn(|out| write!(out, "{right} in\n{}", written(&node)));
        tandem_test_support::wait::until(what, || written(&node).lines().flat_map(serde_json::from_str).any(is_it));
    }
    let all = written(&node);
    assert!(["hunter2", "$2a$", &admin.token, &user.token].iter().all(|secret| !all.contains(secret)), "{all}");
}

#[test]
fn a_publish_is_recorded_after_its_caller_has_gone() {
    let Some(server) = MariaDb::start() else { return };
    let node = standalone_with([closing(&[PASSWORD]), on_mysql(&server, "nacos")].concat());
    let admin = Api::admin(&node);
    let sdk = Sdk::connect(&admin, "shop");
    let config = |name| json!({"group": "DEFAULT_GROUP", "dataId": name, "content": "stored"});
    sdk.done("ConfigPublishRequest", config("awaited"));
    server.pause(true);
    let publish = sdk.client.ask("ConfigPublishRequest", config("cancelled"));
    assert!(sdk.runtime.block_on(async { tokio::time::timeout(Duration::from_secs(1), publish).await }).is_err());
    drop(sdk);
    server.pause(false);
    node.until("it is stored and recorded", |node| {
        admin.read("", "cancelled").is_some()
            && written(node).lines().any(|it| it.contains("config/cancelled") && it.contains(r#""outcome":"ok""#))
    });
}

#[test]
fn records_continue_after_a_rotation_and_no_log_has_a_control_character() {
    for format in ["text", "json"] {
        let hasty =
            ["initial-delay-ms=0", "period-time-ms=100"].map(|it| format!("-Dnacos.naming.empty-service.clean.{it}"));
        let node = standalone_with([&hasty[..], &[format!("--log-format={format}")]].concat());
        node.publish("first", "x");
        node.until("it is recorded", |node| written(node).contains("config/first"));
        std::fs::remove_file(node.home.path().join("logs/audit-changes.jsonl")).unwrap();
        let (api, name) = (Api { node: &node, token: String::new() }, "red\x1b[31m\u{9b}\x07");
        api.done("POST /v1/auth/users", &[("username", name), ("password", "hunter2")]);
        Sdk::connect(&api, "shop").register("", name, "10.0.0.1", json!({}));
        node.until("both logs have the name", |node| node.log().contains("[31m") && written(node).contains("[31m"));
        let all = node.log() + &written(&node);
        assert!(!all.contains(|c: char| c.is_control() && c != '\n'), "{all:?}");
    }
}
