//! A list of instances stays live while it is edited, and explains thresholds and an operator's changes.

use serde_json::json;

use super::tab::Tab;
use crate::clients::{Api, PASSWORD, Sdk, closed_node};

#[test]
fn input_pauses_no_update_and_an_override_can_be_seen_and_removed() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let sdk = Sdk::connect(&api, "shop");
    let register = |weight: u8| {
        let instance = json!({"ip": "10.0.0.1", "port": 80, "weight": weight});
        let named = json!({"groupName": "DEFAULT_GROUP", "serviceName": "web", "type": "registerInstance", "instance": instance});
        sdk.done("InstanceRequest", named);
    };
    register(1);
    tab.go("service?service=DEFAULT_GROUP@@web").fill(&[("weight", "abc")]).act("weight").shows("#error", "A weight");
    api.register("", "web", "10.0.0.2", json!({}));
    tab.comes_to_show("tbody", "10.0.0.2").shows("[name=weight]", "abc");

    tab.fill(&[("weight", "5")]).enter(0).shows("td a.tag", "changed by an operator").fill(&[("weight", "1")]).enter(0);
    register(3);
    assert_eq!(api.hosts("", "web")[0], "10.0.0.1 3.0");
    tab.wait("document.querySelector('[name=weight]').value === '3'")
        .lacks("td a.tag")
        .fill(&[("weight", "7")])
        .enter(0);
    tab.follow("10.0.0.1", "Take offline").confirm().press("td a.tag");
    assert_eq!(tab.text("#changes tbody td"), "Weight\n3\n7\nState\nonline\noffline");
    tab.act("hand-back").shows("li", "goes online again").confirm().lacks("#changes");
    assert_eq!(api.hosts("", "web")[0], "10.0.0.1 3.0");

    tab.follow("", "web").browser.eval("getSelection().selectAllChildren(document.querySelector('tbody th'))");
    tab.wait("!document.querySelector('#paused').hidden");
    tab.go("subscribers?service=DEFAULT_GROUP@@none").shows("#unknown", "not registered").had_no_errors();
}

#[test]
fn health_is_set_where_no_check_runs_and_a_threshold_in_effect_is_explained() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    tab.go("settings").shows("#service", "is removed after a few minutes").choose("kind", "persistent");
    tab.fill(&[("name", "db"), ("threshold", "0.6")]).act("create");
    tab.fill(&[("cluster", "DEFAULT")]).choose("kind", "NONE").act("check");
    for ip in ["127.0.0.1", "127.0.0.2"] {
        api.done("POST /v1/ns/instance", &[("serviceName", "db"), ("ip", ip), ("port", "9"), ("ephemeral", "false")]);
    }
    let is_protected = || {
        api.done("GET /v2/ns/instance/list", &[("serviceName", "db")]).contains(r#""reachProtectionThreshold":true"#)
    };
    tab.follow("", "Instances")
        .lacks("#protected")
        .act("unhealthy")
        .shows("#protected", "in effect")
        .shows(".tag.bad", "unhealthy");
    assert!(is_protected());
    tab.act("healthy").lacks("#protected, .tag.bad").had_no_errors();
    assert!(!is_protected());
}
