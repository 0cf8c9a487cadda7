//! An operator manages services and instances without the API.

use serde_json::{Value, json};

use super::tab::Tab;
use crate::clients::{Api, Sdk, closed_node};
use crate::node::AS_1_4;

#[test]
fn a_service_is_created_checked_described_emptied_and_deleted() {
    let node = closed_node(&["-Dtandem.auth.password=secret"]);
    let Some(mut tab) = Tab::open(&node) else { return };
    let api = Api::log_in(&node, "nacos", "secret");
    let named = [("serviceName", "db"), ("ip", "127.0.0.1"), ("port", "9"), ("ephemeral", "false")];
    let get = |path: &str| serde_json::from_str::<Value>(&api.done(&format!("GET {path}"), &named)).unwrap();

    tab.go("services").log_in("nacos", "secret").press("#new").choose("kind", "persistent");
    tab.fill(&[("name", "db"), ("threshold", "0.5"), ("metadata", "{\"team\": 1}")]).act("create");
    tab.shows("#error", "JSON object of strings").shows("[name=name]", "db").shows("[name=kind]", "persistent");
    tab.fill(&[("metadata", "{\"team\": \"data\"}")]).act("create").shows("#done", "Saved");
    tab.fill(&[("threshold", "0.25")]).act("save");
    let service = get("/v3/admin/ns/service")["data"].take();
    assert_eq!(
        ["protectThreshold", "metadata", "ephemeral"].map(|it| &service[it]),
        [&json!(0.25), &json!({"team": "data"}), &json!(false)]
    );

    tab.choose("kind", "MYSQL")
        .fill(&[("cluster", "DEFAULT"), ("user", "probe"), ("password", "hunter2"), ("port", "0")])
        .act("check");
    tab.shows("#error", "A port is").shows("[name=user]", "probe");
    tab.fill(&[("password", "hunter2"), ("port", "9")]).act("check").fill(&[("query", "SELECT 2")]).act("check");
    assert!(!tab.browser.eval("document.body.innerHTML").to_string().contains("hunter2"));
    api.done("POST /v2/ns/instance", &[&named[..], &[("metadata", "old=1")]].concat());
    let cluster = get("/v3/admin/ns/service")["data"]["clusterMap"]["DEFAULT"].take();
    assert_eq!(
        cluster["healthChecker"],
        json!({"type": "MYSQL", "user": "probe", "pwd": "hunter2", "cmd": "SELECT 2"})
    );
    assert_eq!([&cluster["healthyCheckPort"], &cluster["useInstancePortForCheck"]], [&json!(9), &json!(false)]);

    tab.browser.write("[id='check '] [name=cluster]", "DEFAULT");
    tab.press("[id='check '] button").shows("#error", "already exists");
    // The login cannot keep a password, so nothing is saved without it.
    tab.fill(&[("password", "another")]).end_login().act("check").shows("#login", "password or file again");
    tab.log_in("nacos", "secret").shows("#error", "enter it again").shows("[name=user]", "probe");
    assert_eq!(get("/v3/admin/ns/service")["data"]["clusterMap"]["DEFAULT"], cluster);
    tab.choose("kind", "HTTP")
        .fill(&[("headers", "Host:shop:8080|Accept")])
        .act("check")
        .shows("#error", "Accept: Write a header");

    tab.act("delete").confirm().shows("#error", "has instances").follow("", "Instances").follow("", "127.0.0.1:9");
    tab.shows("textarea", "\"old\": \"1\"").act("remove").confirm().shows("#done", "Deleted").shows("#total", "0");
    tab.follow("", "Settings").act("delete").confirm().shows("#total", "0").had_no_errors();
}

#[test]
fn metadata_is_replaced_in_a_record_and_laid_over_a_registration() {
    let node = closed_node(&["-Dtandem.auth.password=secret", AS_1_4]);
    let Some(mut tab) = Tab::open(&node) else { return };
    let api = Api::log_in(&node, "nacos", "secret");
    let metadata = |service| {
        let list = api.done("GET /v1/ns/instance/list", &[("serviceName", service)]);
        serde_json::from_str::<Value>(&list).unwrap()["hosts"][0]["metadata"].take()
    };
    api.done(
        "POST /v1/ns/instance",
        &[("serviceName", "db"), ("ip", "127.0.0.1"), ("port", "9"), ("ephemeral", "false"), ("metadata", "a=1")],
    );
    tab.go("service?service=DEFAULT_GROUP@@db").log_in("nacos", "secret").follow("", "127.0.0.1:9");
    tab.fill(&[("metadata", r#"{"b": "x=1,\n中"}"#)]).act("save");
    assert_eq!(metadata("db"), json!({"b": "x=1,\n中"}));

    let sdk = Sdk::connect(&api, "shop");
    sdk.register("public", "web", "10.0.0.1", json!({"version": "1", "zone": "a"}));
    tab.go("service?service=DEFAULT_GROUP@@web").follow("", "10.0.0.1:8080").lacks("[value=remove]");
    tab.fill(&[("metadata", r#"{"zone": "b"}"#)]).act("save").shows("#error", "version").shows("textarea", "\"b\"");
    tab.fill(&[("metadata", r#"{"version": "1", "zone": "b"}"#)]).act("save").had_no_errors();
    sdk.register("public", "web", "10.0.0.1", json!({"version": "2", "zone": "a"}));
    assert_eq!(metadata("web"), json!({"version": "2", "zone": "b"}));
}
