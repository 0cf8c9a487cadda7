//! What a login at the console is worth: nothing to stored content, and nothing after the logout.

use serde_json::json;

use super::tab::Tab;
use crate::clients::{Api, PASSWORD, closed_node, closing};
use crate::kinds::Kind;
use crate::node::{Node, start_cluster, text, tool};

#[test]
fn a_stored_page_runs_no_script_in_the_browser_of_an_administrator() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::open(&node) else { return };
    let admin = Api::admin(&node);
    let user = admin.add_user("dev", &["dev:*:*"]);
    tab.log_in("nacos", PASSWORD.split_once('=').unwrap().1);
    let page =
        r#"<html xmlns="http://www.w3.org/1999/xhtml"><p>stored</p><script>window.hasRun = true</script></html>"#;
    for kind in ["html", "xml", "text"] {
        let key = [("tenant", "dev"), ("group", "G"), ("dataId", kind)];
        user.done("POST /v1/cs/configs", &[key[0], key[1], key[2], ("type", kind), ("content", page)]);
        for route in ["v1/cs/configs", "v2/cs/config", "v3/client/cs/config", "console/config"] {
            let query = format!("tenant=dev&namespaceId=dev&ns=dev&group=G&groupName=G&dataId={kind}");
            tab.browser.navigate(&format!("{}{route}?{query}&accessToken={}", tab.root, user.token));
            let seen = tab.browser.eval("[document.documentElement.textContent.includes('stored'), !!window.hasRun]");
            assert_eq!(seen, json!([true, false]), "{kind} at {route}");
        }
    }
}

at_both_kinds!(
    a_logout_ends_that_login_at_every_member_and_no_other (nacos2 at night),
);

fn a_logout_ends_that_login_at_every_member_and_no_other(kind: &Kind) {
    let mut nodes = kind.cluster_with(&closing(&[PASSWORD]));
    let other = Api::admin(&nodes[0]).token;
    let Some(mut tab) = Tab::open(&nodes[0]) else { return };
    tab.log_in("nacos", PASSWORD.split_once('=').unwrap().1);
    let cookies = tab.browser.call("Network.getCookies", json!({}));
    let cookie = cookies["cookies"].as_array().unwrap().iter().find(|it| it["name"] == "tandem_session").unwrap();
    let copied = cookie["value"].as_str().unwrap();
    let passes = |node: &Node, token: &str| {
        Api { node, token: token.to_owned() }
            .ask("GET /v1/auth/users", &[("search", "accurate"), ("pageNo", "1"), ("pageSize", "1")])
            .0
            == 200
    };
    nodes.iter().for_each(|node| node.until("the login counts", |node| passes(node, copied)));
    tab.act("logout");
    nodes.iter().for_each(|node| node.until("it has ended", |node| !passes(node, copied) && passes(node, &other)));
    start_cluster(&mut nodes);
    for node in &nodes {
        node.until("the other one still counts", |node| passes(node, &other));
        assert!(!passes(node, copied));
    }
}

#[test]
fn one_login_serves_both_ports_and_a_logout_at_either_ends_it() {
    let [port] = tandem_test_support::process::ports();
    let node = closed_node(&[PASSWORD, "-Dtandem.compat=3.1", &format!("-Dnacos.console.port={port}")]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let roots = [tab.root.clone(), format!("http://127.0.0.1:{port}/nacos/")];
    for (first, second) in [(0, 1), (1, 0)] {
        tab.browser.navigate(&roots[first]);
        tab.shows("#user", "nacos").act("logout").shows("#login", "Log in").browser.navigate(&roots[second]);
        tab.lacks("#user").log_in_again();
    }
    // A browser may have a second cookie, from a time when the node had one port.
    let logins = [(); 2].map(|()| {
        tab.end_login().go("users").log_in_again();
        tab.browser.call("Network.getCookies", json!({}))["cookies"][0]["value"].take()
    });
    tab.browser.call(
        "Network.setCookie",
        json!({"name": "tandem_session", "value": logins[0], "url": roots[0], "path": "/nacos/"}),
    );
    tab.act("logout").go("users").lacks("#user").log_in_again().shows("#user", "nacos").had_no_errors();
}

#[test]
fn every_kind_of_permission_can_be_granted_and_a_useless_one_is_refused() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let admin = Api::admin(&node);
    let bob = admin.add_user("bob", &[]);
    admin.add_user("bobby", &["dev:*:*"]);
    assert_eq!(tab.go("users").press("[href$='of=bob']").text("tbody th"), "bob");
    tab.follow("bob", "Permissions");
    for useless in ["config/*", "G:c-prod", "G:configs/*"] {
        tab.fill(&[("within", useless)]).act("add-permission").shows("#error", "match nothing");
    }
    tab.keep_picture("useless-permission");
    tab.fill(&[("within", "nacos/admin")])
        .act("add-permission")
        .choose("kind", "naming/switches")
        .act("add-permission");
    assert_eq!(bob.browse("GET /console/cluster", "").0, 200);
    let mut of_bob = Tab::open(&node).unwrap();
    of_bob.log_in("bob", "hunter2").shows("h1", "Cluster");
    tab.choose("kind", "pattern").fill(&[("pattern", "dev*:*:*")]).act("add-permission");
    let mut granted: Vec<_> = tab.text("tbody code").lines().map(str::to_owned).collect();
    granted.sort();
    assert_eq!(granted, ["dev*:*:*", "nacos/admin", "naming/switches"]);
    for page in ["settings", "edit", "mcp-edit", "agent-edit"] {
        of_bob.go(&format!("{page}?ns=dev1")).shows("#error", "no permission to change");
    }
    tab.go("users").follow("bobby", "Delete").shows("li", "its permissions are deleted too (1)").had_no_errors();
}

#[test]
fn a_member_that_restarts_without_a_quorum_says_why_it_has_no_console() {
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node { flags: closing(&[PASSWORD]), ..Node::new() });
    start_cluster(&mut nodes);
    Api::admin(&nodes[0]);
    let Some(mut tab) = Tab::of_admin(&nodes[0]) else { return };
    nodes.iter_mut().for_each(Node::kill);
    nodes[0].start().until("it names the reason", |node| node.get("/console/cluster").1.contains("has no quorum"));
    tab.go("cluster").shows("#error", "cannot check logins").lacks("#login").keep_picture("unavailable");
    tab.press("#lang").shows("#error", "未达到法定人数").keep_picture("unavailable-zh").press("#lang");
    let (_, status) = tool(&["status", "--home", text(nodes[0].home.path())], &[]);
    assert!(status.contains(&format!("127.0.0.1:{}", nodes[2].port)), "{status}");

    tab.go("cluster");
    nodes[1].start();
    nodes[0].until_ready();
    tab.follow("", "Try again").shows("h1", "Cluster").shows("#user", "nacos");
}

#[test]
fn a_live_page_says_that_its_permission_was_revoked() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    admin.add_user("bob", &[":*:*"]);
    admin.register("", "web", "10.0.0.1", json!({}));
    let Some(mut tab) = Tab::open(&node) else { return };
    tab.log_in("bob", "hunter2").go("service?service=DEFAULT_GROUP@@web").shows("tbody", "10.0.0.1");
    admin.done("DELETE /v1/auth/permissions", &[("role", "bob"), ("resource", ":*:*"), ("action", "rw")]);
    tab.comes_to_show("#error", "no permission").lacks("#stale:not([hidden])").had_no_errors();
}
