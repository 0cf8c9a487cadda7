//! An administrator does every task at a fresh node, and the API shows the effects. Then a read-only user looks around.

use serde_json::json;

use super::tab::Tab;
use crate::clients::{Api, Sdk, closed_node};
use crate::node::{Node, text};

const APP: &str = "ns=dev&group=DEFAULT_GROUP&dataId=app.yaml";

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn an_administrator_does_every_task_and_a_reader_changes_nothing() {
    let node = closed_node(&["-Dtandem.auth.allow=default-password", "-Dtandem.peer.trust-loopback=true"]);
    let Some(mut tab) = Tab::open(&node) else { return };
    tab.lacks("nav")
        .fill(&[("login_password", "first"), ("login_password_again", "other")])
        .enter(0)
        .shows("#error", "differ");
    tab.fill(&[("login_password", "first"), ("login_password_again", "first")])
        .enter(0)
        .shows("h1", "Configurations")
        .lacks("#open");
    let api = Api::log_in(&node, "nacos", "first");
    let sdk = Sdk::connect(&api, "checkout");
    namespaces(&mut tab);
    configurations(&mut tab, &api);
    beta_and_listeners(&mut tab, &api, &sdk);
    transfers(&mut tab, &api);
    services(&mut tab, &api, &sdk);
    cluster(&mut tab);
    access(&mut tab);
    reader(&mut tab, &api);
    tab.had_no_errors();
}

fn namespaces(tab: &mut Tab) {
    tab.follow("", "Namespaces").fill(&[("id", "no good"), ("name", "Development")]).act("create");
    tab.shows("#error", "letters").shows("[name=name]", "Development").fill(&[("id", "dev")]).act("create");
    for id in ["prod", "old"] {
        tab.fill(&[("id", id), ("name", id)]).act("create");
    }
    tab.follow("prod", "Edit").fill(&[("name", "Production")]).act("rename");
    tab.follow("old", "Delete").press("#cancel").follow("old", "Delete").confirm();
    assert_eq!(tab.text("tbody th"), "publicthe default namespace\nDevelopment\nProduction");
}

fn configurations(tab: &mut Tab, api: &Api<'_>) {
    tab.go("configs?ns=dev");
    for (name, bad, good) in [
        ("a.json", "{\n\"a\": }", "{\"pool\": 1}"),
        ("a.toml", "a = 1\na = 2", "a = 1"),
        ("a.xml", "<a>\n</b>", "<a/>"),
        ("a.properties", "a=1\nb=\\u00g", "a=1"),
        ("app.yaml", "a: 1\nb: c: d", "port: 1\n"),
    ] {
        tab.go("edit?ns=dev").fill(&[("dataId", name), ("content", bad)]).act("review").shows("#mistake", "line 2");
        tab.act("publish").shows("#error", "syntax error").shows("textarea", bad);
        assert_eq!(api.read("dev", name), None);
        tab.fill(&[("content", good)]).enter(2).shows("#valid", "valid").act("publish").shows("#content", good);
        assert_eq!(api.read("dev", name).unwrap(), good);
    }
    tab.follow("", "Edit").fill(&[("content", "port: 2\n"), ("desc", "the shop")]).enter(0);
    tab.shows(".del", "port: 1").shows(".ins", "port: 2");
    // What was typed after the diff gets a diff of its own first.
    tab.fill(&[("content", "port: 3\n")]).act("publish").shows(".ins", "port: 3");
    assert_eq!(api.read("dev", "app.yaml").unwrap(), "port: 1\n");
    tab.act("publish").shows("dl", "the shop").follow("", "History").follow("changed", "Diff").shows(".del", "port: 1");
    tab.follow("", "Roll back").shows(".ins", "port: 1").shows(".changed del", "the shop").act("publish");
    assert_eq!(api.read("dev", "app.yaml").unwrap(), "port: 1\n");

    tab.go("configs?ns=dev").fill(&[("q", "APP")]).enter(0);
    assert_eq!(tab.text("tbody th"), "app.yaml");
    tab.go("configs?ns=dev").fill(&[("text", "pool")]).enter(0);
    assert_eq!(tab.text("tbody th"), "a.json");
    tab.follow("", "a.json").act("delete");
    assert!(api.read("dev", "a.json").is_some());
    tab.confirm();
    assert_eq!(api.read("dev", "a.json"), None);
    tab.follow("deleted", "Back to before").act("publish");
    assert_eq!(api.read("dev", "a.json").unwrap(), "{\"pool\": 1}");
}

fn beta_and_listeners(tab: &mut Tab, api: &Api<'_>, sdk: &Sdk) {
    tab.go(&format!("listeners?{APP}")).shows("#total", "0");
    sdk.listen("dev", "app.yaml", "port: 1\n");
    tab.comes_to_show("tbody", "up to date").shows("tbody", "10.9.8.7");
    tab.follow("", "Edit").fill(&[("content", "port: 4\n"), ("beta", "10.9.8.7")]).act("review").act("publish");
    assert_eq!(api.read("dev", "app.yaml").unwrap(), "port: 1\n");
    tab.shows("#beta .ins", "port: 4").follow("", "Listeners").shows("tbody", "Beta").shows("tbody", "stale");
    tab.follow("", "Content").follow("", "Edit the beta").fill(&[("beta", "127.0.0.1")]).act("review").act("publish");
    assert_eq!(api.read("dev", "app.yaml").unwrap(), "port: 4\n");
    tab.act("stop-beta").confirm().lacks("#beta");
    assert_eq!(api.read("dev", "app.yaml").unwrap(), "port: 1\n");
    tab.follow("", "Edit").fill(&[("content", "port: 5\n"), ("beta", "10.0.0.1")]).act("review").act("publish");
    tab.press("#promote").act("publish").lacks("#beta");
    assert_eq!(api.read("dev", "app.yaml").unwrap(), "port: 5\n");
}

fn transfers(tab: &mut Tab, api: &Api<'_>) {
    tab.go("configs?ns=dev").browser.click("[aria-label='app.yaml']");
    tab.act("choose").choose("to", "prod").act("clone").shows("#result", "Written: 1");
    assert_eq!([api.read("prod", "app.yaml"), api.read("prod", "a.xml")], [Some("port: 5\n".to_owned()), None]);
    tab.act("clone")
        .shows("#result", "Stopped")
        .choose("policy", "OVERWRITE")
        .act("clone")
        .confirm()
        .shows("#result", "Written: 1");
    let archive = tab.go("configs?ns=dev").download("export", "zip");
    tab.go("configs?ns=prod")
        .follow("", "Import")
        .upload(&api.node.home.path().join("log"))
        .shows("#result", "Nothing was imported");
    tab.choose("policy", "SKIP").upload(&archive).shows("#result", "Written: 4. Skipped: 1.");
    assert_eq!(api.read("prod", "a.xml").unwrap(), "<a/>");
    tab.go("configs?ns=prod&q=a.").browser.click("[data-all]");
    tab.act("delete").confirm().shows("#total", "0");
    assert_eq!(tab.go("configs?ns=prod").text("tbody th"), "app.yaml");
}

fn services(tab: &mut Tab, api: &Api<'_>, sdk: &Sdk) {
    tab.go("configs?ns=dev").follow("", "Services").shows("#total", "0");
    api.register("dev", "shop", "10.0.0.1", json!({"zone": "east"}));
    tab.comes_to_show("tbody", "1 / 1").follow("", "shop").shows("tbody", "zone=east").shows("tbody", "healthy");
    // An instance of 1.x is changed itself, one of a gRPC client by a layer over its registration.
    sdk.register("dev", "shop", "10.0.0.2", json!({}));
    tab.comes_to_show("tbody", "10.0.0.2:8080").fill(&[("weight", "heavy")]).act("weight").shows("#error", "to 10000");
    tab.shows("[name=weight]", "heavy").fill(&[("weight", "2.5")]).enter(0);
    tab.follow("10.0.0.1", "Take offline").confirm().shows("tbody .warn", "offline");
    assert_eq!(api.hosts("dev", "shop"), ["10.0.0.2 1.0"]);
    tab.follow("10.0.0.1", "Take online").follow("10.0.0.2", "Take offline").confirm();
    assert_eq!(api.hosts("dev", "shop"), ["10.0.0.1 2.5"]);
    tab.follow("10.0.0.2", "Take online");
    assert_eq!(api.hosts("dev", "shop"), ["10.0.0.1 2.5", "10.0.0.2 1.0"]);
    sdk.subscribe("dev", "shop");
    tab.follow("", "Subscribers").shows("tbody", "Nacos-Java-Client:v2.3.2");
}

fn cluster(tab: &mut Tab) {
    tab.follow("", "Cluster")
        .shows("#up", "1 / 1")
        .shows("#leader", "127.0.0.1:")
        .comes_to_show("#plot-instances b", "2 peak 2");
    let backup = tab.download("backup", "backup");
    let mut restored = Node::new();
    restored.run(&["restore", text(&backup)]);
    restored.start().until_ready();
    assert_eq!(restored.get("/v1/cs/configs?tenant=dev&group=DEFAULT_GROUP&dataId=app.yaml").1, "port: 5\n");
    tab.follow("", "Clients").shows("tbody", "checkout");
}

fn access(tab: &mut Tab) {
    tab.follow("", "Access");
    for name in ["reader", "gone"] {
        tab.fill(&[("name", name), ("password", "one"), ("password_again", "one")]).act("add-user");
    }
    tab.follow("gone", "Delete")
        .confirm()
        .follow("nacos", "Delete")
        .confirm()
        .shows("#error", "administrator cannot be deleted");
    assert_eq!(tab.text("tbody th"), "nacos\nreader");
    tab.follow("reader", "Set password").fill(&[("password", "two"), ("password_again", "two")]).act("set-password");
    tab.follow("reader", "Roles")
        .fill(&[("role", "spare")])
        .act("add-role")
        .fill(&[("role", "readers")])
        .act("add-role");
    tab.follow("spare", "Remove").confirm().shows("#total", "1").follow("readers", "Permissions");
    tab.choose("namespace", "prod")
        .choose("access", "rw")
        .act("add-permission")
        .choose("namespace", "dev")
        .act("add-permission");
    tab.follow("prod:*:*", "Revoke").confirm();
    assert_eq!(tab.text("tbody code"), "dev:*:*");
    tab.act("logout").lacks("#first").log_in("reader", "one").shows("#error", "wrong");
}

fn reader(tab: &mut Tab, api: &Api<'_>) {
    tab.log_in("reader", "two").shows("tbody", "app.yaml");
    assert_eq!(
        [tab.text("[name=ns] option"), tab.text("header nav .wide, header nav a + a")],
        ["dev", "Configurations\nServices\nAI\nNamespaces"]
    );
    let shop = "ns=dev&service=DEFAULT_GROUP@@shop";
    let views = ["config", "history", "listeners"].map(|page| format!("{page}?{APP}"));
    for url in views.into_iter().chain([format!("service?{shop}"), "configs?ns=dev".into(), "namespaces".into()]) {
        tab.go(&url)
            .lacks("#error, a[href^=edit], a[href^=import], main [name=do]:not([value=export], [value=choose])");
    }
    assert_eq!(tab.text("tbody th"), "Development");
    for url in ["configs?ns=prod", "services", "users", "cluster", &format!("edit?{APP}")] {
        tab.go(url).lacks("main table, textarea");
        assert_ne!(tab.text("#error"), "", "{url}");
    }
    tab.go("configs?ns=dev").act("choose").act("clone").shows("#error", "no permission");
    tab.press("#user")
        .fill(&[("password", "three"), ("password_again", "three")])
        .act("change")
        .shows("#done", "Saved");
    assert_eq!(Api::log_in(api.node, "reader", "three").read("dev", "app.yaml").unwrap(), "port: 5\n");
}
