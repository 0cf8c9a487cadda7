//! A review tells all that a publication will do or refuse, and a question all that a deletion ends.

use serde_json::{Value, json};

use super::tab::Tab;
use crate::clients::{Api, PASSWORD, Sdk, closed_node};

const APP: &str = "group=DEFAULT_GROUP&dataId=app.yaml";

/// Type, description, application and tags, as the API serves them.
pub(super) fn notes(api: &Api<'_>, namespace: &str, data_id: &str) -> [Value; 4] {
    let named = [("show", "all"), ("tenant", namespace), ("group", "DEFAULT_GROUP"), ("dataId", data_id)];
    let detail: Value = serde_json::from_str(&api.done("GET /v1/cs/configs", &named)).unwrap();
    ["type", "desc", "appName", "configTags"].map(|name| detail[name].clone())
}

#[test]
fn attributes_are_tidied_checked_at_the_review_and_restored() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    api.publish("", "taken.json", "{}");
    let merges = "a: &a {x: 1}\nb:\n  y: 2\n  <<: [*a]\n";
    tab.go("edit")
        .fill(&[("dataId", "订单.yaml"), ("content", merges)])
        .act("review")
        .shows("#error", "ASCII")
        .lacks("#review");
    tab.fill(&[("dataId", "taken.json"), ("tags", "1,2,3,4,5,6")]).act("review").shows("#error", "at most 5 tags");
    tab.fill(&[("tags", "red, blue，绿，red"), ("desc", "text"), ("app", "shop")])
        .act("review")
        .shows("#conflict", "exists");
    tab.fill(&[("dataId", "app.yaml")]).act("review").lacks("#conflict").shows("#valid", "yaml").act("publish");
    let published = ["yaml", "text", "shop", "red,blue,绿"].map(Value::from);
    assert_eq!(notes(&api, "", "app.yaml"), published);
    // Back passes both reviews without an error of the browser.
    tab.back().shows("textarea", merges).back().shows("[name=dataId]", "app.yaml");

    tab.go(&format!("edit?{APP}"))
        .choose("type", "text")
        .fill(&[("desc", "other"), ("tags", "x")])
        .act("review")
        .act("publish");
    tab.follow("", "History").follow("changed", "Back to before").shows(".changed", "other → text").act("publish");
    assert_eq!(notes(&api, "", "app.yaml"), published);
    tab.go("configs?byTag=blue").browser.click("[name^=pick]");
    tab.act("delete").confirm().shows("[name=byTag]", "blue").shows("#total", "0");
    tab.go("deleted").follow("app.yaml", "Restore").act("publish").had_no_errors();
    assert_eq!(notes(&api, "", "app.yaml"), published);
}

#[test]
fn releases_for_some_clients_are_shown_and_never_end_in_silence() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    api.publish("", "app.yaml", "all");
    let clients = ["east", "west"].map(|zone| Sdk::with_labels(&api, "shop", json!({"app_zone": zone})));
    clients.iter().for_each(|sdk| sdk.listen("", "app.yaml", "all"));
    let editor = format!("edit?{APP}");

    tab.go(&editor)
        .fill(&[("content", "beta"), ("beta", "127.0.0.2:8080")])
        .act("review")
        .shows("#error", "without ports");
    tab.fill(&[("beta", "127.0.0.2;127.0.0.3"), ("desc", "lost")]).act("review").shows("#error", "has only content");
    tab.browser.eval("document.querySelector('[name=desc]').value = ''");
    tab.act("review").shows("#reach .warn", "0 / 2").act("publish").shows("#beta", "127.0.0.2,127.0.0.3");
    tab.go(&editor).fill(&[("content", "next"), ("beta", "127.0.0.1")]).act("review");
    tab.shows("#review .warn", "ends the current beta release, which is for: 127.0.0.2,127.0.0.3")
        .browser
        .click("summary");
    tab.fill(&[("gray", "first"), ("rule", "zone=east")]).act("review").shows("#error", "either a rule or beta");
    tab.browser.eval("document.querySelector('[name=beta]').value = ''");
    tab.act("review").act("publish").shows("#done", "some clients");

    tab.follow("", "Edit the release").fill(&[("gray", "second")]).act("review").shows("#reach", "1 / 2");
    assert_eq!(tab.shows("#review .warn", "ends with the publication: first").act("publish").text(".gray b"), "second");
    assert_eq!(tab.follow("", "Listeners").text("th .tag"), "Gray second");
    assert_eq!(tab.go("configs").text("th .tag"), "Beta\nGray");
    tab.go(&editor).prepend("x").act("review").shows("#reach", "1 / 2");

    // The question is asked again for what has changed since.
    tab.go(&format!("config?{APP}")).act("delete").shows("li", "beta for 127.0.0.2").shows("li", "second ends");
    let gray = [
        ("groupName", "DEFAULT_GROUP"),
        ("dataId", "app.yaml"),
        ("grayName", "third"),
        ("grayRuleExp", "a=b"),
        ("content", "x"),
    ];
    api.done("POST /v3/admin/cs/config/gray", &gray);
    tab.confirm().shows("li", "third ends").confirm().go("configs").shows("#total", "0").had_no_errors();
    assert_eq!(api.read("", "app.yaml"), None);
}
