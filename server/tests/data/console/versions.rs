//! The version of an MCP server or agent that the console shows as the latest is the one that clients get, with the protocol and
//! the addresses that its user has entered.

use serde_json::{Value, json};

use super::tab::Tab;
use crate::ai::{entry, release};
use crate::clients::{Api, PASSWORD, Sdk, closed_node};

fn server(api: &Api<'_>) -> Value {
    api.data("/v3/admin/ai/mcp", &[("mcpName", "weather")])
}

fn create_server(tab: &mut Tab, address: &str) {
    tab.go("mcp-edit").fill(&[("name", "weather"), ("number", "1.0.0"), ("address", address)]).act("store");
}

#[test]
fn clients_get_the_version_of_a_server_that_is_shown_as_the_latest() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let sdk = Sdk::connect(&api, "shop");
    let is_latest = |tab: &mut Tab, version: &str| {
        let by_grpc = sdk.ask("QueryMcpServerRequest", json!({"mcpName": "weather"}))["mcpServerDetailInfo"].take();
        assert_eq!([&server(&api)["version"], &by_grpc["version"]], [version; 2]);
        tab.go("mcp-servers").shows("tbody td:nth-of-type(2)", version).follow("weather", "weather");
        assert_eq!(tab.text(".tabs a:has(.tag)"), format!("{version} latest"));
    };
    create_server(&mut tab, "10.0.0.1:80");
    tab.press("#new").fill(&[("number", "2.0.0")]).browser.click("[name=latest]");
    is_latest(tab.act("store"), "1.0.0");
    is_latest(tab.follow("", "2.0.0").act("make-latest"), "2.0.0");
    is_latest(tab.follow("", "1.0.0").act("make-latest"), "1.0.0");
    release(&sdk, "", &entry("weather", "3.0.0", "by a client"));
    is_latest(&mut tab, "3.0.0");

    tab.press("#new").fill(&[("number", "4.0.0"), ("description", "local")]).choose("protocol", "stdio").act("store");
    tab.act("delete-version").shows("li", "will get 3.0.0").confirm();
    is_latest(&mut tab, "3.0.0");
    assert_eq!(tab.go("mcp-servers").text("tbody td"), "mcp-sse\n3.0.0\n3\nby a client");
    assert_eq!(api.data("/v3/admin/ai/mcp/list", &[])["pageItems"][0]["protocol"], "mcp-sse");
    tab.had_no_errors();
}

#[test]
fn the_list_of_agents_forgets_a_deleted_version() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    tab.go("agent-edit").fill(&[("name", "planner"), ("number", "1"), ("url", "not a url"), ("description", "kept")]);
    tab.act("store").shows("#error", "The URL of an agent").fill(&[("url", "http://agent.test")]).act("store");
    tab.press("#new").fill(&[("number", "2"), ("description", "deleted")]).act("store");
    tab.act("delete-version")
        .shows("li", "get nothing")
        .confirm()
        .shows("#no-latest", "get nothing")
        .keep_picture("no-latest");
    assert_eq!(tab.go("agents").text("tbody td"), "\n1\nkept");
    assert_eq!(api.data("/v3/admin/ai/a2a/list", &[("search", "blur")])["pageItems"][0]["description"], "kept");
    tab.had_no_errors();
}

#[test]
fn the_protocol_for_clients_follows_the_protocol_unless_it_was_chosen() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let protocols = || ["protocol", "frontProtocol"].map(|name| server(&api)[name].take());
    create_server(&mut tab, "10.0.0.1:80");
    tab.press("#edit").choose("protocol", "mcp-sse").keep_picture("front-protocol").act("store");
    assert_eq!(protocols(), ["mcp-sse", "mcp-sse"]);
    tab.press("#new").fill(&[("number", "2")]).choose("protocol", "stdio").act("store");
    assert_eq!(protocols(), ["stdio", "stdio"]);
    tab.press("#edit").choose("protocol", "http").choose("front", "mcp-sse").act("store");
    tab.press("#edit").fill(&[("description", "behind a gateway")]).act("store");
    assert_eq!(protocols(), ["http", "mcp-sse"]);
    tab.press("#edit").fill(&[("rest", r#"{"frontProtocol": "stdio"}"#)]).act("store");
    tab.shows("#error", "frontProtocol: Remove this key").had_no_errors();
}

#[test]
fn a_further_address_changes_no_other_endpoint() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let endpoints = || {
        let url = |it: &Value| format!("{}://{}", it["protocol"].as_str().unwrap(), it["address"].as_str().unwrap());
        let mut all: Vec<_> = server(&api)["backendEndpoints"].as_array().unwrap().iter().map(url).collect();
        all.sort();
        all
    };
    create_server(&mut tab, "http://10.0.0.1:80");
    tab.press("#edit").fill(&[("address", "https://10.0.0.2:80")]).act("store").shows("#error", "share one scheme");
    assert_eq!(endpoints(), ["http://10.0.0.1"]);
    tab.fill(&[("address", "10.0.0.2:0")]).act("store").shows("#error", "An address is");
    tab.fill(&[("address", "https://10.0.0.1:80")]).act("store");
    tab.press("#edit").fill(&[("address", "10.0.0.2:80")]).act("store");
    assert_eq!(endpoints(), ["https://10.0.0.1", "https://10.0.0.2"]);

    // The way back to endpoints that are offline stays open, and they end with their version.
    tab.follow("", "weather::1.0.0").act("offline").confirm().act("offline").confirm();
    tab.go("mcp-servers").follow("weather", "weather").shows("h2 a", "weather::1.0.0").act("delete-entry").confirm();
    tab.go("services").shows("#total", "0");

    tab.go("mcp-edit").fill(&[("name", "weather"), ("number", "1"), ("backend", "other")]).act("store").press("#edit");
    tab.browser.eval("document.querySelector('[name=backend]').value = ''");
    tab.act("store").shows("#done", "Saved").had_no_errors();
    assert_eq!(server(&api)["remoteServerConfig"]["serviceRef"]["serviceName"], "weather::1");
}
