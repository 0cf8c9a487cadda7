//! A form changes no field that its user has not edited, however untidy the stored value is.

use serde_json::{Value, json};

use super::releases::notes;
use super::tab::Tab;
use crate::clients::{Api, PASSWORD, closed_node};

const APP: &str = "group=DEFAULT_GROUP&dataId=app";

#[test]
fn attributes_outlast_an_edit_a_rollback_a_restore_and_a_beta() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let cases: [&[(&str, &str)]; 3] = [
        &[("desc", "Order service\nOwner: team A"), ("type", "text")],
        &[("desc", " d "), ("config_tags", "订单、支付, b"), ("type", "unset"), ("appName", "\r\nshop\r\n")],
        &[],
    ];
    for (number, attributes) in cases.into_iter().enumerate() {
        let name = format!("app{number}");
        let named = [("group", "DEFAULT_GROUP"), ("dataId", &name), ("content", "first")];
        api.done("POST /v1/cs/configs", &[&named[..], attributes].concat());
        let stored = notes(&api, "", &name);
        let editor = format!("edit?group=DEFAULT_GROUP&dataId={name}");

        // A refused review does not tidy the other fields either.
        tab.go(&editor).fill(&[("content", "second"), ("beta", "wrong")]).act("review").shows("#error", "IP addresses");
        tab.browser.eval("document.querySelector('[name=beta]').value = ''");
        tab.act("review").lacks(".changed").keep_picture(&format!("attributes{number}"));
        tab.act("publish").shows("#done", "Published");
        assert_eq!(notes(&api, "", &name), stored);

        tab.follow("", "History").follow("changed", "Back to before").act("publish").shows("#done", "Published");
        assert_eq!(api.read("", &name).unwrap(), "first");
        assert_eq!(notes(&api, "", &name), stored);

        tab.go(&editor).fill(&[("content", "beta"), ("beta", "10.0.0.1")]).act("review").act("publish");
        tab.press("#promote").act("publish").shows("#content", "beta");
        assert_eq!(notes(&api, "", &name), stored);

        tab.act("delete").confirm().go("deleted").follow(&name, "Restore").act("publish").shows("#done", "Published");
        let as_text = |notes: [Value; 4]| notes.map(|note| note.as_str().unwrap_or_default().to_owned());
        assert_eq!(as_text(notes(&api, "", &name)), as_text(stored));
    }
    tab.go("edit?group=DEFAULT_GROUP&dataId=app0").fill(&[("desc", "Order service\nOwner: team B")]);
    tab.act("review").act("publish").had_no_errors();
    assert_eq!(notes(&api, "", "app0")[1], "Order service\nOwner: team B");
}

#[test]
fn an_imported_configuration_keeps_its_missing_type_and_its_long_description() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let metadata = format!("metadata:\n- {{group: DEFAULT_GROUP, dataId: app, desc: {}}}\n", "x".repeat(200));
    let archive = super::transfers::archive(&[(".metadata.yml", &metadata), ("DEFAULT_GROUP/app", "first")]);
    let head = b"--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let form = [head, archive.as_slice(), b"\r\n--B--\r\n"].concat();
    let line = format!("POST /v1/cs/configs?import=true&accessToken={}", api.token);
    node.call(&line, "Content-Type: multipart/form-data; boundary=B", &form);
    let stored = notes(&api, "", "app");
    assert_eq!(stored[0], Value::Null);

    tab.go(&format!("edit?{APP}")).fill(&[("content", "second")]).act("review").act("publish");
    tab.follow("", "Edit").fill(&[("beta", "10.0.0.1")]).act("review").act("publish").shows("#done", "some clients");
    tab.had_no_errors();
    assert_eq!(api.read("", "app").unwrap(), "second");
    assert_eq!(notes(&api, "", "app"), stored);
}

#[test]
fn namespaces_checks_servers_and_agents_keep_their_other_fields() {
    let node = closed_node(&[PASSWORD, "-Dtandem.compat=3.2", "-Dnacos.core.api.compatibility.admin.enabled=true"]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let untidy = " two\r\nlines \n";

    let namespace = [("namespaceId", "dev"), ("namespaceName", "Dev"), ("namespaceDesc", "two\nlines")];
    api.done("POST /v3/admin/core/namespace", &namespace);
    tab.go("namespaces?edit=dev").keep_picture("namespace-lines").fill(&[("name", "Renamed")]).act("rename");
    let renamed = api.data("/v3/admin/core/namespace", &namespace[..1]);
    assert_eq!([&renamed["namespaceShowName"], &renamed["namespaceDesc"]], ["Renamed", "two\nlines"]);

    let service = [("serviceName", "db")];
    api.done("POST /v3/admin/ns/instance", &[service[0], ("ip", "127.0.0.1"), ("port", "9"), ("ephemeral", "false")]);
    let checker = json!({"type": "MYSQL", "user": " probe", "pwd": "p", "cmd": "SELECT 1\nFROM dual"});
    let text = checker.to_string();
    let check =
        [("clusterName", "DEFAULT"), ("checkPort", "9"), ("useInstancePort4Check", "false"), ("healthChecker", &text)];
    api.done("PUT /v3/admin/ns/cluster", &[&service[..], &check].concat());
    tab.go("settings?service=DEFAULT_GROUP@@db").fill(&[("port", "10")]).act("check").shows("#done", "Saved");
    assert_eq!(api.data("/v3/admin/ns/service", &service)["clusterMap"]["DEFAULT"]["healthChecker"], checker);

    let server =
        json!({"name": "files", "version": "1", "protocol": "stdio", "description": untidy, "localServerConfig": {}});
    let id: Value =
        serde_json::from_str(&api.done("POST /v3/admin/ai/mcp", &[("serverSpecification", &server.to_string())]))
            .unwrap();
    tab.go(&format!("mcp-edit?entry={}", id["data"].as_str().unwrap())).browser.click("[name=enabled]");
    tab.act("store").shows("#done", "Saved");
    let edited = api.data("/v3/admin/ai/mcp", &[("mcpName", "files")]);
    assert_eq!(
        ["enabled", "description", "localServerConfig", "frontProtocol"].map(|name| edited[name].clone()),
        [json!(false), json!(untidy), json!({}), Value::Null]
    );

    let interface = json!({"url": "http://a.test", "protocolBinding": "GRPC", "protocolVersion": "1.0"});
    let card = json!({
        "name": "planner", "version": "1", "description": untidy, "url": "http://a.test", "preferredTransport": "JSONRPC",
        "protocolVersion": "0.3.0", "supportedInterfaces": [interface],
    });
    api.done("POST /v3/admin/ai/a2a", &[("agentCard", &card.to_string())]);
    let read_card = || api.data("/v3/admin/ai/a2a", &[("agentName", "planner")]);
    let stored = read_card();
    tab.go("agent-edit?entry=planner").act("store").shows("#done", "Saved").had_no_errors();
    assert_eq!(read_card(), stored);
}

#[test]
fn input_outlasts_another_form_a_theme_and_the_end_of_what_it_edits() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    api.publish("", "app", "first");
    tab.go(&format!("edit?{APP}")).fill(&[("content", "draft")]).press("#theme").press("#lang");
    tab.shows("[name=content]", "draft").shows("#restored:not([hidden])", "之前的输入").press("#lang");

    api.done("POST /v1/ns/service", &[("serviceName", "db")]);
    tab.go("settings?service=DEFAULT_GROUP@@db").fill(&[("cluster", "east"), ("threshold", "0.5")]).act("save");
    tab.shows("#done", "Saved").shows("[name=cluster]", "east").shows("#restored:not([hidden])", "earlier input");

    api.done("DELETE /v1/ns/service", &[("serviceName", "db")]);
    tab.fill(&[("metadata", r#"{"typed": "at length"}"#)]).act("save");
    tab.shows("#error", "not registered").shows(".unsaved", "at length").keep_picture("unsaved").had_no_errors();
}
