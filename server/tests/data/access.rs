//! Access ends when it should, and nobody gets it by a guess, an address or a public key.

use std::thread;

use serde_json::json;
use tandem_auth::token::TokenSigner;
use tandem_common::clock::now_ms;
use tandem_settings::auth::SigningKey;
use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, PASSWORD, Sdk, closed_node, closing};
use super::kinds::Kind;
use super::moving::on_mysql;
use super::node::{FORM, KEY, Node, standalone, text, tool};

/// From the official manual.
pub(super) const PUBLIC_KEY: &str = "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=";
const USERS: &str = "GET /v1/auth/users";
const PAGE: [(&str, &str); 3] = [("search", "accurate"), ("pageNo", "1"), ("pageSize", "9")];

/// With a token as an official node signs it.
fn signed<'a>(node: &'a Node, key: &str, user: &str, age_ms: i64) -> Api<'a> {
    Api { node, token: TokenSigner::new(SigningKey::parse(key).unwrap(), 18_000).sign(user, now_ms() - age_ms) }
}

fn login(node: &Node, name: &str, password: &str) -> u16 {
    node.send("POST /v1/auth/login", &format!("username={name}&password={password}")).0
}

fn ends_at_every_member(kind: &Kind, more: &[String]) {
    let nodes = kind.cluster_with(&[closing(&[PASSWORD]), more.to_vec()].concat());
    let admin = Api::admin(&nodes[0]);
    admin.publish("dev", "app", "first");
    let endings: [(_, &[_]); 2] = [("PUT /v1/auth/users", &[("newPassword", "other")]), ("DELETE /v1/auth/users", &[])];
    for (name, (line, params)) in ["reset", "deleted"].into_iter().zip(endings) {
        let user = admin.add_user(name, &["dev:*:*"]);
        let logins = || nodes.iter().flat_map(|node| [user.at(node), signed(node, KEY, name, 60_000)]);
        nodes.iter().for_each(|node| node.until("it reads", |node| user.at(node).read("dev", "app").is_some()));
        let mut sdk = Sdk::connect(&user.at(&nodes[2]), "shop");
        sdk.listen("dev", "app", &admin.read("dev", "app").unwrap());
        let listeners = [("tenant", "dev"), ("dataId", "app"), ("group", "DEFAULT_GROUP")];
        let listens = |node: &Node| admin.at(node).done("GET /v1/cs/configs/listener", &listeners).contains("10.9.8.7");
        nodes[2].until("it listens", listens);

        admin.done(line, &[&[("username", name)], params].concat());
        for former in logins() {
            // A node reads users and roles by two queries, so it may see the rights end a moment before the token.
            let asks_for_login =
                |_: &Node| former.browse("GET /console/configs?ns=dev", "").1.contains("login_password");
            former.node.until("the token has ended", asks_for_login);
            assert_eq!(former.read("dev", "app"), None);
            assert_eq!(former.ask("PUT /v1/auth/users", &[("username", name), ("newPassword", "hunter2")]).0, 403);
        }
        nodes[2].until("its pushes have ended", |node| !listens(node));
        admin.publish("dev", "app", name);
        nodes[2].until("it has the change", |node| admin.at(node).read("dev", "app").as_deref() == Some(name));
        assert!(!sdk.client.was_told("ConfigChangeNotifyRequest"));
    }
    // A new user of the same name inherits neither roles nor tokens.
    let former = signed(&nodes[0], KEY, "deleted", 60_000);
    admin.done("POST /v1/auth/users", &[("username", "deleted"), ("password", "new")]);
    assert_eq!(Api::log_in(&nodes[0], "deleted", "new").read("dev", "app"), None);
    admin.done("POST /v1/auth/roles", &[("username", "deleted"), ("role", "reset")]);
    assert_eq!(former.read("dev", "app"), None);
    assert!(signed(&nodes[0], KEY, "deleted", 0).read("dev", "app").is_some(), "a new token of an official node");
}

at_both_kinds!(a_new_password_or_a_deletion_ends_tokens_logins_and_pushes_at_every_member);

fn a_new_password_or_a_deletion_ends_tokens_logins_and_pushes_at_every_member(kind: &Kind) {
    ends_at_every_member(kind, &[]);
}

#[test]
fn the_same_holds_on_mysql() {
    let Some(server) = MariaDb::start() else { return };
    ends_at_every_member(&Kind::Own, &on_mysql(&server, "nacos"));
}

/// Revokes the access of four users in four ways, with their names as `spelt` writes them.
fn revocations_count_at_once_and_reach_every_member(flags: &[String], spelt: fn(&str) -> String) {
    let nodes = Kind::Own.cluster_with(&[closing(&[PASSWORD]), flags.to_vec()].concat());
    let admin = Api::admin(&nodes[0]);
    admin.publish("dev", "app", "secret");
    for (name, line, keys, more) in [
        ("ann", "DELETE /v1/auth/permissions", &["role"][..], &[("resource", "dev:*:*"), ("action", "rw")][..]),
        ("bob", "DELETE /v1/auth/roles", &["role", "username"], &[]),
        ("cy", "DELETE /v1/auth/roles", &["role"], &[]),
        ("dee", "DELETE /v1/auth/users", &["username"], &[]),
    ] {
        let user = admin.add_user(name, &["dev:*:*"]);
        nodes.iter().for_each(|node| node.until("it reads", |node| user.at(node).read("dev", "app").is_some()));
        let written = spelt(name);
        let named = keys.iter().map(|key| (*key, written.as_str()));
        admin.done(line, &Vec::from_iter(named.chain(more.iter().copied())));
        assert_eq!(user.read("dev", "app"), None, "{name}");
        nodes.iter().for_each(|node| node.until("it refuses", |node| user.at(node).read("dev", "app").is_none()));
    }
}

#[test]
fn every_revocation_counts_in_an_embedded_cluster() {
    revocations_count_at_once_and_reach_every_member(&[], str::to_owned);
}

#[test]
fn every_revocation_counts_on_mysql_in_any_case_of_the_names() {
    let Some(server) = MariaDb::start() else { return };
    revocations_count_at_once_and_reach_every_member(&on_mysql(&server, "nacos"), str::to_uppercase);
}

#[test]
fn a_token_signed_with_a_public_key_makes_no_administrator() {
    let node = closed_node(&[
        PASSWORD,
        "-Dtandem.auth.allow=public-key",
        &format!("-Dnacos.core.auth.default.token.secret.key={PUBLIC_KEY}"),
    ]);
    let admin = Api::admin(&node);
    admin.publish("dev", "app", "secret");
    assert!(admin.add_user("app", &["dev:*:*"]).read("dev", "app").is_some());
    assert!(signed(&node, PUBLIC_KEY, "app", 0).read("dev", "app").is_some(), "the client of an official node");
    let forged = signed(&node, PUBLIC_KEY, "nacos", 0);
    assert_eq!([&admin, &forged].map(|api| api.ask(USERS, &PAGE).0), [200, 403]);
    assert_eq!(forged.read("dev", "app"), None);
    assert_eq!(forged.ask("PUT /v1/auth/users", &[("username", "nacos"), ("newPassword", "mine")]).0, 403);
    assert_eq!(forged.ask("GET /v1/core/ops/backup", &[]).0, 403);
    assert_eq!(forged.browse("GET /console/users", "").0, 403);
    // Nor does a login with it return a better one.
    let again: serde_json::Value = serde_json::from_str(&forged.ask("POST /v1/auth/login", &[]).1).unwrap_or_default();
    let again = Api { node: &node, token: again["accessToken"].as_str().unwrap_or_default().to_owned() };
    assert_eq!(again.ask(USERS, &PAGE).0, 403);
}

#[test]
fn the_placeholder_of_an_ldap_user_is_no_password() {
    let node = closed_node(&[PASSWORD]);
    let create = |name| Api::admin(&node).ask("POST /v1/auth/users", &[("username", name), ("password", "nacos")]).0;
    assert_eq!(["LDAP_alice", "bob"].map(create), [400, 200]);
    assert_eq!(["LDAP_alice", "bob"].map(|name| login(&node, name, "nacos")), [403, 200]);
}

#[test]
fn the_last_administrator_stays_and_a_command_resets_its_password() {
    let mut node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    for line in ["DELETE /v1/auth/users", "DELETE /v1/auth/roles", "DELETE /v3/auth/user", "DELETE /v3/auth/role"] {
        for who in [&[("username", "nacos"), ("role", "ROLE_ADMIN")][..], &[("role", "ROLE_ADMIN")]] {
            assert_ne!(admin.ask(line, who).0, 200, "{line} {who:?}");
        }
    }
    assert_eq!(admin.ask(USERS, &PAGE).0, 200);
    let token = admin.token;
    node.kill();
    let said = node.run(&["reset-password"]);
    let password = said.lines().find_map(|line| line.strip_prefix("New password of nacos: ")).unwrap();
    node.start().until("the reset is logged", |node| node.is_ready() && node.log().contains("password was reset"));
    assert_eq!(Api::log_in(&node, "nacos", password).ask(USERS, &PAGE).0, 200);
    assert_eq!(Api { node: &node, token }.ask(USERS, &PAGE).0, 403);

    let reset = ["reset-password", "--home", text(node.home.path())];
    assert_eq!(tool(&reset, &[("NACOS_PASSWORD", "nacos")]).0, 2);
    assert_eq!(tool(&reset, &[("NACOS_PASSWORD", "start that Nacos node")]).0, 0);
    node.until("it is applied", |node| !node.data().join("reset-password.json").exists());
    assert_eq!(Api::log_in(&node, "nacos", "start that Nacos node").ask(USERS, &PAGE).0, 200);
}

#[test]
fn a_forwarded_request_gets_no_rights_from_its_address() {
    let (open, closed) = (standalone(), closed_node(&[]));
    for header in ["X-Forwarded-For: 192.0.2.9", "Forwarded: for=192.0.2.9", "X-Real-IP: 192.0.2.9", "Via: 1.1 proxy"] {
        let headers = format!("{FORM}\r\n{header}");
        assert_eq!(open.call("GET /v1/core/ops/backup", &headers, b"").0, 403, "{header}");
        assert_eq!(closed.call("POST /v1/auth/login", &headers, b"username=nacos&password=nacos").0, 403, "{header}");
        closed.call("POST /v3/auth/user/admin", &headers, b"password=mine");
        assert_eq!(login(&closed, "nacos", "mine"), 403, "{header}");
    }
    assert_eq!((open.get("/v1/core/ops/backup").0, login(&closed, "nacos", "nacos")), (200, 403));
}

#[test]
fn many_right_logins_pass_at_once_and_guesses_lock_nobody_out() {
    let mut node = closed_node(&[PASSWORD]);
    Api::admin(&node).add_user("app", &[]);
    node.start().until_ready();
    let at_once = |count: usize, password: &(dyn Fn(usize) -> String + Sync)| {
        let node = &node;
        thread::scope(|scope| {
            let all: Vec<_> = (0..count).map(|at| scope.spawn(move || login(node, "app", &password(at)))).collect();
            all.into_iter().map(|it| it.join().unwrap()).collect::<Vec<_>>()
        })
    };
    assert_eq!(at_once(200, &|_| "hunter2".to_owned()), [200; 200]);
    let guesses = at_once(40, &|at| format!("guess{at}"));
    assert!(guesses.contains(&429) && guesses.iter().all(|it| [403, 429].contains(it)), "{guesses:?}");
    assert_eq!(login(&node, "app", "hunter2"), 200);
    assert_eq!(node.metric(r#"tandem_logins_total{result="ok"}"#), Some(201.0));
}

#[test]
fn a_revoked_permission_ends_a_subscription_and_keeps_the_instance() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let mut sdk = Sdk::connect(&admin.add_user("app", &["dev:*:*"]), "shop");
    sdk.register("dev", "orders", "10.0.0.1", json!({}));
    sdk.subscribe("dev", "orders");
    let page = "GET /console/subscribers?ns=dev&service=DEFAULT_GROUP@@orders";
    let is_subscribed = |_: &Node| admin.browse(page, "").1.contains("Nacos-Java-Client");
    node.until("it is subscribed", is_subscribed);
    let permission = [("role", "app"), ("resource", "dev:*:*"), ("action", "rw")];
    admin.done("DELETE /v1/auth/permissions", &permission);
    node.until("the subscription has ended", |node| !is_subscribed(node));
    assert_eq!(admin.hosts("dev", "orders").len(), 1);
    admin.done("POST /v1/auth/permissions", &permission);
    sdk.told("ConnectResetRequest");
}

#[test]
fn credentials_count_in_headers_at_every_api() {
    let node = closed_node(&[PASSWORD]);
    let token = Api::admin(&node).add_user("zoe", &[":G:*"]).token;
    for path in ["/v1/ns/instance/list", "/v2/ns/instance/list", "/v3/client/ns/instance/list", "/v3/admin/ns/service"]
    {
        let is_let_in = |group: &str, headers: &str| {
            node.call(&format!("GET {path}?serviceName=s&groupName={group}"), headers, b"").0 != 403
        };
        for right in [format!("accessToken: {token}"), "userName: zoe\r\npassword: hunter2".to_owned()] {
            assert_eq!((is_let_in("G", &right), is_let_in("H", &right)), (true, false), "{path} {right}");
        }
        for wrong in ["accessToken: nonsense", "username: zoe"] {
            assert!(!is_let_in("G", wrong), "{path} {wrong}");
        }
    }
    let wrong =
        node.call("GET /v1/ns/instance/list?serviceName=s&groupName=G", "username: zoe\r\npassword: other", b"");
    assert_eq!(wrong.0, 403);
}

#[test]
fn credentials_in_headers_create_a_user() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let (zoe, token) = (admin.add_user("zoe", &[":G:*"]), format!("accessToken: {}", admin.token));
    let login = format!("username: nacos\r\npassword: {}", PASSWORD.split_once('=').unwrap().1);
    for (number, path) in ["/v1/auth", "/v1/auth/users", "/v3/auth/user"].iter().enumerate() {
        let create = |name: &str, headers: &str| {
            node.call(&format!("POST {path}?username={name}&password=hunter2"), headers, b"").0
        };
        for (name, headers) in [(format!("ann{number}"), &token), (format!("bob{number}"), &login)] {
            assert_eq!(create(&name, headers), 200, "{path} {headers}");
            Api::log_in(&node, &name, "hunter2");
        }
        for headers in [&format!("accessToken: {}", zoe.token), "accessToken: nonsense", "X-None: 1"] {
            assert_eq!(create("eve", headers), 403, "{path} {headers}");
        }
    }
    let read = "GET /v1/ns/instance/list?serviceName=s&groupName=H&username=zoe&password=hunter2";
    assert_eq!(node.call(read, &token, b"").0, 403, "elsewhere the parameters are the credentials");
}

#[test]
fn pushes_end_when_their_login_would_be_refused() {
    let settings = |key: &str, is_on: bool| {
        format!("nacos.core.auth.plugin.nacos.token.secret.key={key}\nnacos.core.auth.enabled={is_on}")
    };
    let mut node = Node::with(&[PASSWORD]);
    node.save("conf/application.properties", settings(KEY, false));
    node.start().until_ready();
    let subscribe = |api: &Api<'_>, app: &str| {
        let sdk = Sdk::connect(api, app);
        sdk.register("", "orders", app, json!({}));
        sdk.subscribe("", "orders");
        sdk.listen("", "app", "");
        sdk
    };
    let mut stranger = subscribe(&Api { node: &node, token: String::new() }, "stranger");
    let mut user = subscribe(&signed(&node, KEY, "nacos", 0), "user");
    let are_subscribed = |admin: &Api<'_>, count: usize| {
        let (status, page) = admin.browse("GET /console/subscribers?ns=&service=DEFAULT_GROUP@@orders", "");
        status == 200 && page.matches("Nacos-Java-Client").count() == count
    };
    node.save("conf/application.properties", settings(KEY, true));
    node.until("it is closed", |node| node.read("app").0 == 403);
    let admin = Api::admin(&node);
    node.until("one is left", |_| are_subscribed(&admin, 1));
    admin.publish("", "app", "secret");
    user.told("ConfigChangeNotifyRequest");
    assert!(!stranger.client.was_told("ConfigChangeNotifyRequest"));

    let other_key = KEY.replace("c29t", "b3Ro");
    node.save("conf/application.properties", settings(&other_key, true));
    node.until("none is left", |node| are_subscribed(&signed(node, &other_key, "nacos", 0), 0));
}
