//! Every page: with markup in everything that users name, and as a picture. A cluster shows its members.

use std::path::Path;

use serde_json::json;

use super::tab::{DESKTOP, PHONE, Tab};
use crate::ai::{entry, release, serve};
use crate::clients::{Api, Sdk, closed_node, encoded};
use crate::library;
use crate::node::{AS_1_4, KEY, Node, start_cluster};

/// Leaves an attribute, a text area and a title, and fits the 50 characters of a user's name.
const MARKUP: &str = "\"'></textarea></title><u><script>x=1</script>";

const SERVER_ID: &str = "11111111-1111-4111-8111-111111111111";

/// Fills the namespace `dev`, with `text` wherever a node takes any text.
fn fill(api: &Api<'_>, text: &str, content: &str) -> Sdk {
    api.done(
        "POST /v1/console/namespaces",
        &[("customNamespaceId", "dev"), ("namespaceName", text), ("namespaceDesc", text)],
    );
    let named = [("tenant", "dev"), ("group", "DEFAULT_GROUP"), ("dataId", "shop.yaml"), ("type", "yaml")];
    for content in [content, &content.replace("20", "50")] {
        api.done(
            "POST /v1/cs/configs",
            &[&named[..], &[("content", content), ("desc", text), ("appName", text)]].concat(),
        );
    }
    let beta =
        encoded(&[&named[..], &[("content", &*content.replace("20", "80")), ("accessToken", &api.token)]].concat());
    api.node.until("the beta is published", |node| {
        node.call(&format!("POST /v1/cs/configs?{beta}"), &format!("betaIps: {text}"), b"").0 == 200
    });
    let rule = format!("team={}", text.replace('=', ""));
    let gray = [("namespaceId", "dev"), ("groupName", "DEFAULT_GROUP"), ("grayName", "canary"), ("grayRuleExp", &rule)];
    api.done(
        "POST /v3/admin/cs/config/gray",
        &[&gray[..], &[named[2], ("content", &content.replace("20", "60"))]].concat(),
    );
    for name in ["gateway.json", "logging.xml", "payment.properties"] {
        api.publish("dev", name, "a=1");
    }
    api.done("POST /v1/auth/users", &[("username", text), ("password", "p")]);
    api.done("POST /v1/auth/roles", &[("username", text), ("role", text)]);
    api.done("POST /v1/auth/permissions", &[("role", text), ("resource", &format!("dev:{text}:*")), ("action", "r")]);
    let sdk = Sdk::connect(api, text);
    sdk.register("dev", "shop", "10.0.0.2", json!({"version": "2.4.1", "team": text}));
    sdk.subscribe("dev", "shop");
    let checker = json!({"type": "HTTP", "path": text, "headers": text}).to_string();
    let cluster = [
        ("clusterName", "DEFAULT"),
        ("checkPort", "80"),
        ("useInstancePort4Check", "true"),
        ("healthChecker", &checker),
    ];
    api.done("PUT /v1/ns/cluster", &[&cluster[..], &[("namespaceId", "dev"), ("serviceName", "shop")]].concat());
    sdk.listen("dev", "shop.yaml", content);
    for version in ["1", "2"] {
        let mut entry = entry("weather", version, text);
        entry["id"] = SERVER_ID.into();
        release(&sdk, "dev", &entry);
    }
    serve(&sdk, "dev", "weather", "10.0.0.5");
    let variables = json!([{"name": "city", "description": text}]).to_string();
    let prompt = [
        ("namespaceId", "dev"),
        ("promptKey", "greeting"),
        ("template", text),
        ("description", text),
        ("variables", &variables),
    ];
    api.done("POST /v3/admin/ai/prompt", &prompt);
    library::release(api, "skills", "forecast", "Tells the weather of a city.");
    api.publish("", "shop.yaml", content);
    api.publish("dev", "legacy.xml", "<a/>");
    api.done("DELETE /v1/cs/configs", &[named[0], named[1], ("dataId", "legacy.xml")]);
    sdk
}

/// Every page that a URL leads to, and whether it shows the text of [`fill`].
fn pages() -> Vec<(&'static str, String, bool)> {
    let (config, service) = ("ns=dev&group=DEFAULT_GROUP&dataId=shop.yaml", "ns=dev&service=DEFAULT_GROUP@@shop");
    let of_config =
        [("config", ""), ("edit", ""), ("review", "&from=promote"), ("history", "&version=2"), ("listeners", "")];
    let of_config = of_config
        .map(|(name, more)| (name, format!("{}?{config}{more}", name.replace("review", "edit")), name != "listeners"));
    let of_service = ["service", "subscribers", "settings"].map(|name| (name, format!("{name}?{service}"), true));
    let further = [
        ("new", "edit?ns=dev".to_owned(), false),
        ("new-service", "settings?ns=dev".to_owned(), false),
        ("instance", format!("instance?{service}&instance=DEFAULT/8080/10.0.0.2"), false),
        ("compare", format!("compare?{config}&with="), true),
        ("deleted", "deleted?ns=dev".to_owned(), false),
        ("listening", "listening?ns=dev&q=10.9.8.7".to_owned(), false),
        ("filters", "configs?ns=dev&byType=yaml".to_owned(), false),
        ("mcp-server", format!("mcp-server?ns=dev&entry={SERVER_ID}&version=1"), true),
        ("agent", "agent?ns=dev&entry=weather".to_owned(), true),
        ("prompt", "library-entry?ns=dev&entry=greeting".to_owned(), true),
        ("skills", "library?shelf=skill".to_owned(), false),
        ("skill", "library-entry?shelf=skill&entry=forecast".to_owned(), false),
        ("new-mcp", "mcp-edit?ns=dev".to_owned(), false),
        ("mcp-edit", format!("mcp-edit?ns=dev&entry={SERVER_ID}&version=1"), true),
        ("new-agent", "agent-edit?ns=dev".to_owned(), false),
        ("agent-edit", "agent-edit?ns=dev&entry=weather&version=1&create=1".to_owned(), true),
        ("gray", format!("edit?{config}&from=gray:canary"), true),
    ];
    let lists = [
        "configs",
        "clone",
        "services",
        "namespaces",
        "users",
        "roles",
        "permissions",
        "clients",
        "mcp-servers",
        "agents",
        "library",
    ];
    let others = ["import", "cluster", "password"].map(|name| (name, format!("{name}?ns=dev"), false));
    let lists = lists.map(|name| (name, format!("{name}?ns=dev"), true));
    [&lists[..], &of_config, &of_service, &others, &further].concat()
}

#[test]
fn markup_stays_text_on_every_page() {
    // Later versions refuse most markup in names.
    let node = closed_node(&["-Dtandem.auth.password=secret", AS_1_4]);
    let Some(mut tab) = Tab::open(&node) else { return };
    let api = Api::log_in(&node, "nacos", "secret");
    let _sdk = fill(&api, MARKUP, &format!("# {MARKUP} 20\n"));
    api.register("dev", "shop", MARKUP, json!({MARKUP: MARKUP}));
    api.register(MARKUP, "shop", "10.0.0.1", json!({}));
    let check = |tab: &mut Tab, shows_it: bool| {
        tab.lacks("u, body script");
        assert_eq!(tab.browser.eval("window.x"), json!(null));
        let shown = tab.browser.eval("document.querySelector('main').textContent").to_string()
            + &json!(tab.text("input")).to_string();
        assert!(!shows_it || shown.contains(json!(MARKUP).to_string().trim_matches('"')), "{shown}");
    };
    check(tab.go("").log_in(MARKUP, "wrong"), true);
    tab.log_in("nacos", "secret").browser.resize(PHONE);
    let planted = encoded(
        &[
            "ns", "q", "g", "text", "dataId", "group", "service", "instance", "edit", "from", "page", "entry", "with",
            "of", "create", "pick", "done", "byApp", "byTag", "byType", "order",
        ]
        .map(|name| (name, MARKUP)),
    );
    for (_, url, shows_it) in pages() {
        check(tab.go(&url).lacks("#error"), shows_it);
        assert_eq!(
            tab.browser.number("document.documentElement.scrollWidth"),
            i64::from(PHONE.0),
            "{url} fits a phone"
        );
        check(tab.go(&format!("{}?{planted}", url.split('?').next().unwrap())), false);
    }
    check(tab.go("users").follow(MARKUP, "Delete"), true);
    // A live region is parsed again by the script.
    tab.go("service?ns=dev&service=DEFAULT_GROUP@@shop");
    api.register("dev", "shop", "10.0.0.77", json!({}));
    check(tab.comes_to_show("tbody", "10.0.0.77"), true);
    check(tab.follow(&format!("{MARKUP}:80"), "Take offline"), true);
    tab.confirm().shows("tbody .warn", "offline").had_no_errors();
}

#[test]
fn a_cluster_shows_its_members_and_every_member_takes_changes() {
    let flags = [format!("-Dnacos.core.auth.default.token.secret.key={KEY}")];
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node { flags: flags.to_vec(), ..Node::new() });
    start_cluster(&mut nodes);
    let Some(mut tab) = Tab::open(&nodes[0]) else { return };
    tab.shows("#open", "Authentication is disabled")
        .follow("", "Cluster")
        .comes_to_show("#up", "3 / 3")
        .comes_to_show("#replicas", "agree");
    tab.wait("document.querySelector('th:has(.accent)')?.textContent.includes(document.querySelector('#leader').textContent)");

    // At least two of the members are not the owner of the service.
    let api = Api::log_in(&nodes[1], "nacos", "nacos");
    api.register("", "cart", "10.0.0.1", json!({}));
    for (weight, node) in (2..).zip(&nodes) {
        let form = format!("do=weight&ip=10.0.0.1&port=80&cluster=DEFAULT&weight={weight}");
        node.until("it takes the change", |node| {
            node.send("POST /console/service?service=DEFAULT_GROUP@@cart", &form).0 == 303
        });
        node.until("another member has it", |_| api.hosts("", "cart") == [format!("10.0.0.1 {weight}.0")]);
    }
    // A node measures the lag of the services that it owns.
    (0..3).for_each(|number| api.register("", &format!("stock{number}"), "10.0.0.1", json!({})));
    tab.comes_to_show("tbody", " ms");
    let content =
        "server:\n  port: 8080\n  shutdown: graceful\ndatasource:\n  url: jdbc:mysql://db:3306/shop\n  pool-size: 20\n";
    let sdk = fill(&api, "shop-team", content);
    tab.go("listeners?ns=dev&group=DEFAULT_GROUP&dataId=shop.yaml").comes_to_show("tbody", "10.9.8.7");
    tab.go("subscribers?ns=dev&service=DEFAULT_GROUP@@shop").comes_to_show("tbody", "Nacos-Java-Client");

    tab.press("#lang").shows("header nav", "配置").press("#theme").go("cluster").shows("h1", "集群");
    assert_eq!(tab.browser.eval("getComputedStyle(document.documentElement).colorScheme"), "dark");
    if let Some(folder) = std::env::var_os("TANDEM_SCREENSHOTS") {
        tab.root = format!("http://127.0.0.1:{}/nacos/", nodes[1].port);
        let changed =
            [("namespaceId", "dev"), ("serviceName", "shop"), ("ip", "10.0.0.2"), ("port", "8080"), ("weight", "5")];
        api.done("PUT /v1/ns/instance", &changed);
        api.register("dev", "shop", "10.0.0.1", json!({"version": "2.4.0"}));
        pictures(&mut tab, &api, Path::new(&folder));
        tab.root = format!("http://127.0.0.1:{}/nacos/", nodes[0].port);
    }
    tab.go("cluster?lang=en").had_no_errors();
    drop(sdk);
    nodes[2].kill();
    tab.comes_to_show("#up", "2 / 3").comes_to_show("#replicas", "not all compared");
    tab.comes_to_show("#alarms", "Changes need 2 of the 3 members");
    nodes[1].kill();
    tab.comes_to_show("#alarms .bad", "no quorum").go("edit?lang=zh").shows("#alarms .bad", "集群未达到法定人数");
    if let Some(folder) = std::env::var_os("TANDEM_SCREENSHOTS") {
        picture(&mut tab, Path::new(&folder), ("alarm", "cluster?"), |_| ());
    }
    nodes[1].start();
    nodes[2].start();
    tab.wait("!document.querySelector('#alarms .banner')");
    nodes[0].kill();
    tab.wait("!document.querySelector('#stale').hidden");
}

fn pictures(tab: &mut Tab, api: &Api<'_>, folder: &Path) {
    std::fs::create_dir_all(folder).unwrap();
    let more = [
        ("login", "login?"),
        ("confirm", "users?"),
        ("error", "service?service=none"),
        ("conflict", "edit?ns=dev&group=DEFAULT_GROUP&dataId=payment.properties"),
        ("password-conflict", "users?edit=shop-team"),
    ];
    for (name, url, _) in pages().into_iter().chain(more.map(|(name, url)| (name, url.to_owned(), false))) {
        picture(tab, folder, (name, &url), |tab| match name {
            "confirm" => _ = tab.act("delete-user"),
            "gray" => _ = tab.fill(&[("rule", "AppName=shop-team")]).act("review"),
            "conflict" => {
                api.publish("dev", "payment.properties", &format!("a={}", rand::random::<u32>()));
                tab.fill(&[("content", "a=mine")]).act("review");
            }
            "password-conflict" => {
                api.done("PUT /v1/auth/users", &[("username", "shop-team"), ("newPassword", "other")]);
                tab.fill(&[("password", "mine"), ("password_again", "mine")]).act("set-password");
            }
            _ => {}
        });
    }
}

/// Keeps a page in every language, theme and size.
fn picture(tab: &mut Tab, folder: &Path, (name, url): (&str, &str), prepare: impl Fn(&mut Tab)) {
    for (lang, theme) in [("en", "light"), ("en", "dark"), ("zh", "light"), ("zh", "dark")] {
        prepare(tab.go(&format!("{url}&lang={lang}&theme={theme}")));
        for (device, size) in [("phone", PHONE), ("desktop", DESKTOP)] {
            tab.browser.resize(size);
            std::fs::write(folder.join(format!("{device}-{lang}-{theme}-{name}.png")), tab.browser.picture()).unwrap();
        }
    }
}
