//! An instance that is taken offline in the console stays offline until an operator undoes that, and is listed meanwhile.

use serde_json::json;

use super::tab::Tab;
use crate::clients::{Api, PASSWORD, Sdk, closed_node, closing};
use crate::kinds::Kind;
use crate::node::{Node, start_cluster};

/// Changes to instances, and empty services, end within a second.
const HASTY: [&str; 4] = [
    PASSWORD,
    "-Dnacos.naming.clean.expired-metadata.expired-time=1000",
    "-Dnacos.naming.empty-service.clean.initial-delay-ms=0",
    "-Dnacos.naming.empty-service.clean.period-time-ms=200",
];
const WEB: &str = "service?service=DEFAULT_GROUP@@web";

at_both_kinds!(
    an_instance_stays_offline_while_it_is_gone_and_its_service_has_ended (nacos2 at night),
    removing_the_changes_of_an_operator_lasts,
);

fn has_reset(node: &Node, ip: &str) -> bool {
    let log = std::fs::read_to_string(node.home.path().join("logs/audit-changes.jsonl")).unwrap_or_default();
    log.lines().any(|line| line.contains("instance.reset") && line.contains(ip))
}

fn an_instance_stays_offline_while_it_is_gone_and_its_service_has_ended(kind: &Kind) {
    let mut nodes = kind.cluster_with(&closing(&HASTY));
    let Some(mut tab) = Tab::of_admin(&nodes[0]) else { return };
    let api = Api::admin(&nodes[0]);
    let register_both = |api: &Api<'_>| {
        ["10.0.0.1", "10.0.0.2"].map(|ip| {
            let sdk = Sdk::connect(api, "shop");
            sdk.register("public", "web", ip, json!({}));
            sdk
        })
    };
    let clients = register_both(&api);
    tab.go(WEB).follow("10.0.0.1", "Take offline").shows("h1", "stays offline").keep_picture("take-offline").confirm();
    tab.follow("10.0.0.1", "changed by an operator").shows("#changes", "stays offline").keep_picture("stays-offline");
    // A stop hook takes both offline. That ends with the second instance, and does not shorten the time of the first.
    for ip in ["10.0.0.1", "10.0.0.2"] {
        api.done("PUT /v2/ns/instance", &[("serviceName", "web"), ("ip", ip), ("port", "8080"), ("enabled", "false")]);
    }
    // Here an empty service ends before the cleaner's next check, and takes the record of its departed instances with it.
    nodes[0].until("the cleaner has seen the changed instance", |node| {
        std::fs::read_to_string(node.data().join("used-settings.json")).is_ok_and(|state| state.contains("10.0.0.2"))
    });
    drop(clients);
    nodes[0].until("the stop hook's change ends", |_| nodes.iter().any(|node| has_reset(node, "10.0.0.2")));
    start_cluster(&mut nodes);

    let api = Api::admin(&nodes[0]);
    tab.go("services?troubled=on").shows("tbody", "1 offline").keep_picture("services-offline").follow("web", "web");
    assert_eq!(tab.shows(".absent", "not registered").text("tbody th"), "10.0.0.1:8080DEFAULT");
    tab.keep_picture("absent").press("#lang").keep_picture("absent-zh").press("#lang");
    let _clients = register_both(&api);
    assert_eq!(api.hosts("", "web"), ["10.0.0.2 1.0"]);
    tab.go(WEB).lacks(".absent").follow("10.0.0.1", "Take online");
    assert_eq!(api.hosts("", "web"), ["10.0.0.1 1.0", "10.0.0.2 1.0"]);
}

/// In a cluster from Nacos 2.x, members write a removed layer again while its instance is registered.
fn removing_the_changes_of_an_operator_lasts(kind: &Kind) {
    let nodes = kind.cluster_with(&closing(&[PASSWORD, "--log-level=info,tandem_nacos2::groups::rescue=debug"]));
    let api = Api::admin(&nodes[0]);
    let sdk = Sdk::connect(&api, "shop");
    sdk.register("public", "web", "10.0.0.1", json!({}));
    let act = |page: &str, form: &str| {
        let line = format!("POST /console/{page}?service=DEFAULT_GROUP@@web&instance=DEFAULT/8080/10.0.0.1");
        nodes[0].until(form, |_| api.browse(&line, &format!("{form}&confirmed=yes")).0 == 303);
    };
    act("service", "do=offline&ip=10.0.0.1&port=8080&cluster=DEFAULT");
    for node in nodes.iter().filter(|node| node.is_of_nacos_2()) {
        node.until("it has followed a leader for a while", |node| node.log().contains("now restores the overrides"));
    }
    act("instance", "do=hand-back");
    for node in &nodes {
        node.until("the instance is online", |node| api.at(node).hosts("", "web") == ["10.0.0.1 1.0"]);
    }
}

#[test]
fn the_instance_of_a_1_x_client_stays_offline_and_goes_online_while_it_is_gone() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    api.register("", "web", "10.0.0.1", json!({}));
    tab.go(WEB).act("offline").confirm();
    api.register("", "web", "10.0.0.1", json!({}));
    assert_eq!(api.hosts("", "web"), [""; 0]);

    api.done("DELETE /v1/ns/instance", &[("serviceName", "web"), ("ip", "10.0.0.1"), ("port", "80")]);
    tab.comes_to_show(".absent", "not registered")
        .follow("", "Settings")
        .act("delete")
        .shows("#error", "offline instances");
    tab.go(WEB).act("online").shows("#done", "no longer offline").lacks(".absent").had_no_errors();
    api.register("", "web", "10.0.0.1", json!({}));
    assert_eq!(api.hosts("", "web"), ["10.0.0.1 1.0"]);
}

#[test]
fn a_removed_instance_takes_the_changes_of_an_operator_with_it() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let instance = [("serviceName", "web"), ("ip", "127.0.0.1"), ("port", "9"), ("ephemeral", "false")];
    api.done("POST /v2/ns/instance", &instance);
    tab.go(WEB).fill(&[("weight", "5")]).act("weight").act("offline").confirm().follow("", "127.0.0.1:9");
    tab.fill(&[("metadata", r#"{"old": "yes"}"#)]).act("save").follow("", "127.0.0.1:9").act("remove");
    api.done("PUT /v2/ns/instance", &[&instance[..], &[("weight", "6")]].concat());
    tab.confirm().shows("#changed", "Nothing was done").confirm().shows("#total", "0").had_no_errors();

    api.done("POST /v2/ns/instance", &instance);
    let fresh = api.data("/v2/ns/instance", &instance);
    assert_eq!([&fresh["weight"], &fresh["metadata"]], [&json!(1.0), &json!({})]);
    assert_eq!(api.hosts("", "web"), ["127.0.0.1 1.0"]);
}
