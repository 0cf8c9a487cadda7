//! What a login at the console is worth: nothing to stored content, and nothing after the logout.

use serde_json::json;

use super::tab::Tab;
use crate::clients::{Api, PASSWORD, closed_node, closing};
use crate::kinds::Kind;
use crate::node::{Node, start_cluster};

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
