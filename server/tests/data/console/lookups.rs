//! Finding things: filters and orders, deleted configurations, listeners, comparisons, MCP servers and agents.

use serde_json::json;

use super::tab::Tab;
use crate::ai::{entry, release, serve};
use crate::clients::{Api, PASSWORD, Sdk, closed_node};

#[test]
fn a_user_finds_compares_and_restores_configurations() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::open(&node) else { return };
    let admin = Api::admin(&node);
    for id in ["dev", "prod", "secret"] {
        admin.done("POST /v1/console/namespaces", &[("customNamespaceId", id), ("namespaceName", id)]);
        admin.publish(id, "pool", &format!("size={id}"));
    }
    for (name, group, app, tags, kind) in [("a", "Z", "shop", "red,big", "yaml"), ("b", "A", "cart", "red", "json")] {
        let notes = [("appName", app), ("config_tags", tags), ("type", kind), ("content", "1")];
        admin.done(
            "POST /v1/cs/configs",
            &[&notes[..], &[("tenant", "dev"), ("dataId", name), ("group", group)]].concat(),
        );
    }
    admin.add_user("user", &["dev:*:*", "prod:*:*"]);
    tab.log_in("user", "hunter2").go("configs?ns=dev").browser.click("summary");
    assert_eq!(tab.fill(&[("byTag", "red")]).enter(0).text("tbody th"), "a\nb");
    assert_eq!(tab.fill(&[("byApp", "cart")]).enter(0).text("tbody th"), "b");
    for (query, names) in [
        ("byType=yaml", "a"),
        ("order=group", "b\npool\na"),
        ("order=type", "b\npool\na"),
        ("order=oldest", "pool\na\nb"),
        ("order=newest", "b\na\npool"),
    ] {
        assert_eq!(tab.go(&format!("configs?ns=dev&{query}")).text("tbody th"), names, "{query}");
    }

    tab.follow("pool", "pool").follow("", "Compare").choose("with", "prod").follow("", "Show the diff");
    tab.shows(".del", "size=dev").shows(".ins", "size=prod");
    tab.fill(&[("withDataId", "none")]).enter(0).shows(".absent", "prod / DEFAULT_GROUP / none");
    tab.go("compare?ns=dev&group=G&dataId=none&with=dev&withGroup=Z&withDataId=a").shows(".absent", "dev / G / none");
    tab.go("compare?ns=dev&group=A&dataId=b&with=dev&withGroup=Z&withDataId=a").shows(".changed", "red → red,big");
    tab.go("compare?ns=dev&group=DEFAULT_GROUP&dataId=pool&with=secret").shows("#error", "no permission");

    let sdk = Sdk::connect(&admin, "shop");
    [("dev", "size=dev"), ("prod", "size=prod"), ("secret", "size=secret")]
        .iter()
        .for_each(|(id, content)| sdk.listen(id, "pool", content));
    admin.publish("prod", "pool", "size=2");
    tab.go("configs?ns=dev").follow("", "By listener").fill(&[("q", "10.9.8.7")]).enter(0);
    assert_eq!(
        (tab.text("tbody td:nth-of-type(1)"), tab.text("tbody .tag")),
        ("prod\ndev".into(), "stale\nup to date".into())
    );

    for id in ["dev", "secret"] {
        admin.done("DELETE /v1/cs/configs", &[("tenant", id), ("dataId", "pool"), ("group", "DEFAULT_GROUP")]);
    }
    assert_eq!(tab.go("configs?ns=dev").follow("", "Deleted").text("tbody th"), "pool");
    tab.follow("pool", "pool").shows("#version .del", "size=dev");
    tab.go("deleted?ns=dev").follow("pool", "Restore").act("publish");
    assert_eq!(admin.read("dev", "pool").unwrap(), "size=dev");
    tab.go("deleted?ns=dev").lacks("tbody tr").go("deleted?ns=secret").shows("#error", "no permission").had_no_errors();
}

#[test]
fn servers_and_agents_show_versions_tools_and_endpoints() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::open(&node) else { return };
    let admin = Api::admin(&node);
    let sdk = Sdk::connect(&admin, "shop");
    for version in ["1", "2"] {
        let mut entry = entry("weather", version, &format!("Forecasts {version}"));
        entry["versionDetail"]["is_latest"] = false.into();
        release(&sdk, "", &entry);
    }
    tab.log_in("nacos", PASSWORD.split_once('=').unwrap().1).follow("", "AI").follow("weather", "weather");
    tab.shows("#tools", "Forecasts 1").shows("#tools .pair", "city").shows("#endpoints", "No healthy instance");
    serve(&sdk, "", "weather", "10.0.0.1");
    tab.comes_to_show("#endpoints", "10.0.0.1:80").follow("", "2").shows("#tools", "Forecasts 2");
    tab.follow("", "AI").follow("", "Agents").follow("weather", "weather");
    assert_eq!(tab.shows("#skills", "Forecasts 1").text("#endpoints tbody th"), "http://10.0.0.1:80");
    tab.follow("", "2").shows("#endpoints .warn", "http://agent.test").lacks("#endpoints table").had_no_errors();
}

/// The Python SDK reads a changed content at once, and reports its MD5 minutes later.
#[test]
fn a_listener_that_has_read_the_new_content_is_up_to_date() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    api.publish("", "app", "for all");
    let mut sdk = Sdk::with_labels(&api, "shop", json!({"app_zone": "a"}));
    sdk.listen("public", "app", "for all");
    let changes: [&dyn Fn(); 3] =
        [&|| api.publish("", "app", "next"), &|| api.publish_gray("app", "gray", "canary", "zone=a"), &|| {
            api.publish_beta("app", "beta", "10.9.8.7")
        }];
    for change in changes {
        change();
        sdk.told("ConfigChangeNotifyRequest");
        tab.go("listeners?group=DEFAULT_GROUP&dataId=app").shows("td .tag", "stale");
        sdk.ask("ConfigQueryRequest", json!({"tenant": "public", "group": "DEFAULT_GROUP", "dataId": "app"}));
        tab.comes_to_show("td .tag", "up to date").go("listening?q=10.9.8.7").shows("td .tag", "up to date");
    }
    tab.had_no_errors();
}
