//! The audit log names who did what on every protocol, and holds no secret.

use serde_json::{Value, json};

use super::clients::{Api, PASSWORD, Sdk, closed_node};
use super::node::{Node, files};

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
    admin.done("PUT /v1/auth/users", &[("username", "zoe"), ("newPassword", "hunter2-next")]);

    for right in [
        "nacos http login ok nacos",
        "nacos http user.create ok zoe",
        "nacos http permission.grant ok",
        "zoe http config.publish ok dev:DEFAULT_GROUP:config/by-http",
        "zoe grpc config.publish ok dev:G:config/by-grpc",
        "zoe grpc write denied prod:G:config/by-grpc",
        "zoe http config.delete ok dev:G:config/by-grpc",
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
