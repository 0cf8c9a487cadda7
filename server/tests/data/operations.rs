//! Routes of operators whose effect no recording shows, and the responses of Nacos 3.2, which has no reference.

use serde_json::{Value, json};

use super::clients::{Api, PASSWORD, Sdk, closed_node, closing};
use super::node::{AS_1_4, FORM, Node, standalone_with, start_cluster};

const OPEN: [&str; 2] = ["-Dnacos.core.auth.admin.enabled=false", "-Dnacos.core.auth.console.enabled=false"];

fn data((status, body): (u16, String)) -> Value {
    assert_eq!(status, 200, "{body}");
    serde_json::from_str::<Value>(&body).unwrap()["data"].clone()
}

#[test]
fn an_operator_changes_the_log_level() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let set = |api: &Api<'_>, level: &str| {
        let (line, body) = (
            format!("PUT /v3/admin/core/ops/log?accessToken={}", api.token),
            json!({"logName": "core", "logLevel": level}),
        );
        node.call(&line, "Content-Type: application/json\r\nX-Forwarded-For: 10.0.0.1", body.to_string().as_bytes()).0
    };
    let is_logged = |app: &str| {
        drop(Sdk::connect(&admin, app));
        node.log().contains(app)
    };
    assert_eq!([set(&admin.add_user("user", &[":*:*"]), "debug"), set(&admin, "loud")], [403, 400]);
    assert!(!is_logged("first-app"));
    assert!(set(&admin, "DEBUG") == 200 && is_logged("second-app"));
    assert!(set(&admin, "info") == 200 && !is_logged("third-app"));
}

#[test]
fn clients_at_all_members_report_their_contents() {
    let mut nodes: [Node; 2] = std::array::from_fn(|_| Node { flags: closing(&[PASSWORD]), ..Node::new() });
    start_cluster(&mut nodes);
    let admin = Api::admin(&nodes[0]);
    admin.publish("", "app", "x");
    let _sdks = [
        Sdk::with_labels(&admin.at(&nodes[1]), "shop", json!({"module": "config"})),
        Sdk::with_labels(&admin, "shop", json!({"module": "naming"})),
    ];
    let named = [("ip", "10.9.8.7"), ("dataId", "app"), ("groupName", "DEFAULT_GROUP")];
    assert_eq!(data(admin.ask("GET /v3/admin/cs/metrics/ip", &named)), json!({}));
    for stranger in [Api { token: String::new(), ..admin }, admin.add_user("user", &[":*:*"])] {
        assert_eq!(stranger.ask("GET /v3/admin/cs/metrics/ip", &named).0, 403);
    }
    nodes[0].until("the other member's client reports", |_| {
        data(admin.ask("GET /v3/admin/cs/metrics/cluster", &named))["data"]["asked"][0]
            == json!({"type": "cacheData", "key": "app+DEFAULT_GROUP"})
    });
    nodes[0].write(
        "POST /v1/cs/configs",
        &format!("accessToken={}&dataId=app&group=DEFAULT_GROUP&content={}", admin.token, "x".repeat(30_000)),
    );
    assert!(admin.ask("GET /v3/admin/cs/metrics/ip", &named).1.contains("at most 24576 bytes"));
}

#[test]
fn a_history_entry_has_the_contents_before_and_after() {
    let node = standalone_with(vec!["-Dtandem.compat=2.5".to_owned()]);
    ["a", "b", "c"].iter().for_each(|content| node.publish("app", content));
    let contents = |nid: u32| {
        let found = data(node.get(&format!("/v2/cs/history/detail?dataId=app&group=G&nid={nid}")));
        ["opType", "originalContent", "updatedContent"].map(|key| found[key].as_str().unwrap().to_owned()).join(" ")
    };
    assert_eq!([1, 2, 3].map(contents), ["I  a", "U a b", "U b c"]);
    node.write("DELETE /v1/cs/configs?dataId=app&group=G", "");
    assert_eq!([3, 4].map(contents), ["U b c", "D c "]);
    assert_eq!(node.get("/v2/cs/history/detail?dataId=other&group=G&nid=1").0, 403);
}

#[test]
fn a_permission_is_looked_up_and_the_actuator_lists_its_endpoints() {
    let node = closed_node(&[PASSWORD, "-Dtandem.compat=2.5"]);
    let admin = Api::admin(&node);
    admin.add_user("user", &["own:*:*"]);
    let exists = |resource| {
        data(admin.ask("GET /v1/auth/permissions", &[("role", "user"), ("resource", resource), ("action", "rw")]))
    };
    assert_eq!(["own:*:*", "other:*:*"].map(exists), [true, false]);
    let links: Value = serde_json::from_slice(&node.call("GET /actuator", "Host: node", b"").1).unwrap();
    assert_eq!(links["_links"]["prometheus"]["href"], "http://node/nacos/actuator/prometheus");
}

#[test]
fn the_subscribers_of_a_namespace_are_not_those_of_a_longer_one() {
    lists_the_subscribers_of_one_namespace(&closing(&[PASSWORD]));
}

#[test]
fn subscribers_of_a_longer_namespace_are_hidden_when_only_operators_log_in() {
    let flags = closing(&[PASSWORD, AS_1_4]).into_iter().map(|it| it.replace("auth.enabled", "auth.admin.enabled"));
    lists_the_subscribers_of_one_namespace(&flags.collect::<Vec<_>>());
}

fn lists_the_subscribers_of_one_namespace(flags: &[String]) {
    let mut nodes: [Node; 2] = std::array::from_fn(|_| Node { flags: flags.to_vec(), ..Node::new() });
    start_cluster(&mut nodes);
    let admin = Api::admin(&nodes[0]);
    let _sdks = [(0, "dev-secret"), (1, "dev-secret"), (1, "dev")].map(|(at, namespace)| {
        let sdk = Sdk::connect(&admin.at(&nodes[at]), &format!("app-of-{namespace}"));
        sdk.subscribe(namespace, "web");
        sdk
    });
    let user = admin.add_user("user", &["dev:*:*"]);
    let named = [("namespaceId", "dev"), ("serviceName", "web"), ("pageNo", "1"), ("pageSize", "9")];
    for line in ["GET /v1/ns/service/subscribers", "GET /v3/admin/ns/service/subscribers"] {
        nodes[0].until("the other member's subscriber is listed", |_| {
            let listed = user.ask(line, &named).1;
            assert!(!listed.contains("secret"), "{listed}");
            listed.contains("app-of-dev")
        });
    }
}

#[test]
fn the_catalog_of_later_versions_has_their_pages_and_names() {
    let old_apis = ["admin", "console"].map(|it| format!("-Dnacos.core.api.compatibility.{it}.enabled=true"));
    let mut node = Node::with(&["-Dtandem.compat=3.1", OPEN[0], OPEN[1], &old_apis[0], &old_apis[1]]);
    node.start().until_ready();
    let get = |path: &str| serde_json::from_str::<Value>(&node.get(path).1).unwrap();
    (1..=3).for_each(|it| node.write("POST /v1/ns/service", &format!("namespaceId=ns-r&serviceName=r{}", it * 2)));
    let page = |number: u8| format!("/v1/ns/catalog/services?namespaceId=ns-r&pageNo={number}&pageSize=1");
    // The order of the case R17 at real 2.3.2.
    let names = [1, 2, 3].map(|it| get(&format!("{}&withInstances=true", page(it)))[0]["serviceName"].take());
    assert_eq!(names, ["r6", "r4", "r2"]);
    assert_eq!(get(&page(4)), json!({"count": 3, "serviceList": []}));

    let cluster = r#"namespaceId=ns-r&serviceName=r2&clusterName=C&checkPort=0&healthChecker={"type":"TCP"}"#;
    for line in ["PUT /v1/ns/cluster", "PUT /v3/admin/ns/cluster"] {
        let statuses = [true, false].map(|it| node.send(line, &format!("{cluster}&useInstancePort4Check={it}")).0);
        assert_eq!(statuses, [200, 400], "{line}");
    }
    let cluster = get("/v1/ns/catalog/service?namespaceId=ns-r&serviceName=r2")["clusters"][0].take();
    assert!(cluster["useIpPort4Check"] == true && cluster["useIPPort4Check"] == true, "{cluster}");
    for switches in [get("/v1/ns/operator/switches"), get("/v2/ns/operator/switches")["data"].take()] {
        assert!(switches["pushVersionOfJava"] == "0.1.0" && switches["pushJavaVersion"] == "0.1.0", "{switches}");
    }
}

#[test]
fn nacos_3_2_responds_differently() {
    let observed = ["3.1", "3.2"].map(|version| {
        let mut node = Node::with(&[&format!("-Dtandem.compat={version}"), OPEN[0], OPEN[1]]);
        node.start().until_ready();
        node.write("POST /v3/admin/ns/instance", "serviceName=s&ip=10.0.0.1&port=80&clusterName=east");
        node.write("POST /v3/admin/cs/config", "dataId=app&groupName=G&namespaceId=other&content=x&schema=s");
        let config = "dataId=app&groupName=G&namespaceId=other";
        let export = node.call("GET /v3/admin/cs/config/export?ids=1&namespaceId=own", FORM, b"").1;
        [
            data(node.get("/v3/client/ns/instance/list?serviceName=s"))[0]["clusterName"] == "east",
            node.get("/v3/admin/ns/instance/list?serviceName=s").0 == 200,
            node.get("/v3/admin/ns/instance/list?serviceName=a%20b").1.starts_with(r#"{"code":20002"#),
            node.send("POST /v3/admin/cs/config", "dataId=..&groupName=G&content=x").0 == 400,
            node.send("POST /v3/admin/cs/config/gray", &format!("{config}&content=x&grayName=.&grayRuleExp=a%3Db")).0
                == 400,
            data(node.get(&format!("/v3/admin/cs/config?{config}")))["schema"] == "s",
            data(node.get(&format!("/v3/admin/cs/history?{config}&nid=1"))).get("schema").is_some(),
            !export.windows(5).any(|part| part == b"G/app"),
        ]
    });
    assert_eq!(observed, [[false; 8], [true; 8]]);
}
