//! MCP servers and agents are managed without the API.

use serde_json::{Value, json};

use super::tab::Tab;
use crate::clients::{Api, PASSWORD, closed_node};

fn read(api: &Api<'_>, kind: &str, version: &str) -> Value {
    let named = [("mcpName", "Weather"), ("agentName", "Weather"), ("version", version)];
    serde_json::from_str::<Value>(&api.ask(&format!("GET /v3/admin/ai/{kind}"), &named).1).unwrap()["data"].take()
}

#[test]
fn a_server_is_created_edited_published_switched_and_deleted() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let schema = json!({"properties": {"city": {"type": "string", "description": "Where", "enum": ["Oslo"]}}, "required": ["city"]});
    let tools = json!({"tools": [{"name": "forecast", "inputSchema": schema}]}).to_string();
    tab.go("mcp-servers").press("#new").fill(&[
        ("name", "Weather"),
        ("number", "1.0"),
        ("address", "https://10.0.0.1:8443"),
    ]);
    tab.fill(&[("path", "/mcp"), ("tools", "{\n\"tools\": }"), ("rest", r#"{"repository": {"url": "git"}}"#)]);
    tab.act("store").shows("#error", "line 2").fill(&[("tools", &tools)]).act("store");
    tab.shows("#endpoints", "10.0.0.1:8443/mcphttps")
        .shows("#tools", "city string · required Where")
        .shows("#tools pre", "Oslo");
    let first = read(&api, "mcp", "1.0");
    assert_eq!(
        [&first["toolSpec"]["tools"][0]["inputSchema"], &first["backendEndpoints"][0]["port"]],
        [&schema, &json!(8443)]
    );
    tab.press("#edit").act("store").shows("#done", "Saved");
    let undated = |mut detail: Value| (detail["allVersions"].take(), detail["versionDetail"].take(), detail).2;
    assert_eq!(undated(read(&api, "mcp", "1.0")), undated(first), "an edit without a change keeps every field");

    tab.follow("forecast", "Disable").shows("#tools .tag", "disabled");
    assert_eq!(read(&api, "mcp", "1.0")["toolSpec"]["toolsMeta"]["forecast"]["enabled"], false);
    tab.press("#new")
        .fill(&[("number", "1.0")])
        .act("store")
        .shows("#error", "already exists")
        .browser
        .click("[name=latest]");
    tab.fill(&[("number", "2.0")]).act("store").shows("#endpoints", "10.0.0.1:8443").shows("#tools .tag", "disabled");
    let is_latest = |version| read(&api, "mcp", version)["versionDetail"]["is_latest"].take();
    assert_eq!(["1.0", "2.0"].map(is_latest), [true, false]);
    tab.act("make-latest").shows("#tools", "forecast");
    assert_eq!(["1.0", "2.0"].map(is_latest), [false, true]);

    // A permission for the entry does not open the page of its service.
    let page = format!("GET /console/mcp-server?entry={}", read(&api, "mcp", "1.0")["id"].as_str().unwrap());
    let has_link = |api: &Api<'_>| api.browse(&page, "").1.contains("service=mcp-endpoints");
    assert_eq!([has_link(&api), has_link(&api.add_user("user", &[":*:ai/Weather"]))], [true, false]);

    tab.act("delete-version").shows("li", "latest version").confirm().shows("#done", "Deleted");
    assert_eq!(tab.text(".tabs a"), "1.0 latest");
    tab.go("mcp-servers?q=weath").follow("Weather", "Weather").act("delete-entry").confirm().shows("#total", "0");
    tab.press("#new").choose("protocol", "stdio").fill(&[("name", "Weather"), ("number", "3")]);
    tab.fill(&[("command", r#"{"command": "npx", "args": ["-y", "weather"]}"#)]).act("store");
    tab.shows("#command", "npx -y weather").lacks("#endpoints").had_no_errors();
    assert_eq!(read(&api, "mcp", "3")["localServerConfig"]["command"], "npx");
}

#[test]
fn an_agent_is_created_edited_published_and_deleted() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    tab.go("agents").press("#new").fill(&[("name", "Weather"), ("number", "1.1"), ("url", "http://agent.test")]);
    tab.fill(&[("description", "released"), ("rest", r#"{"skills": 1}"#)]).act("store").shows("#error", "wrong type");
    tab.fill(&[("rest", r#"{"skills": [{"id": "plan"}]}"#)])
        .act("store")
        .shows("#skills", "plan")
        .shows("#endpoints table", "agent.test");
    let first = read(&api, "a2a", "");
    tab.press("#edit").act("store").press("#new").fill(&[("number", "2.0"), ("description", "unreleased")]);
    tab.choose("registration", "SERVICE").browser.click("[name=latest]");
    tab.act("store").shows("#endpoints .warn", "No healthy instance");
    assert_eq!(read(&api, "a2a", ""), first);
    assert_eq!(tab.go("agents?q=WEATHER").text("tbody td"), "1.1\n2\nreleased");
    tab.follow("Weather", "Weather").follow("", "2.0").act("make-latest");
    assert_eq!(read(&api, "a2a", "")["description"], "unreleased");
    tab.act("delete-version").confirm().act("delete-version").shows("li", "All its versions").confirm();
    tab.shows("#total", "0").had_no_errors();
    assert_eq!(read(&api, "a2a", "1.1")["name"], Value::Null);
}

#[test]
fn prompts_skills_and_agent_specifications_are_read_and_a_later_card_gets_its_new_url() {
    let node = closed_node(&[PASSWORD, "-Dtandem.compat=3.2"]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    for (kind, title) in [("prompt", "Prompts"), ("skills", "Skills"), ("agentspecs", "Agent specifications")] {
        for words in ["former", "<u>present</u>"] {
            crate::library::release(&api, kind, &format!("my-{kind}"), words);
        }
        assert_eq!(
            tab.go("agents").follow("", title).fill(&[("q", "MY")]).enter(0).text("tbody th"),
            format!("my-{kind}")
        );
        tab.press("tbody a").shows("#content", "<u>present</u>").lacks("u").shows("dl", "online");
        tab.press(".tabs a").shows("#content", "former");
    }
    tab.shows("#files", "assets/logo.png");

    tab.go("agent-edit").fill(&[("name", "Weather"), ("number", "1"), ("url", "http://former.test")]).act("store");
    tab.press("#edit").fill(&[("url", "http://new.test")]).act("store").had_no_errors();
    assert_eq!(read(&api, "a2a", "1")["supportedInterfaces"][0]["url"], "http://new.test");
}
