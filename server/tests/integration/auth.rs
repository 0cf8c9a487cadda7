//! Logins, rights and the console's calls, beside what a real 1.4.1 node answered
//! (compat/recordings/1.4.1/config-api-observed.jsonl).

use std::collections::HashMap;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;
use tandem_auth::resource::{Action, PASSWORD};
use tandem_auth::token::TokenSigner;
use tandem_common::clock::now_ms;
use tandem_common::compat::Compat;
use tandem_http_api::route::{Guard, Resource};
use tandem_http_api::routes;
use tandem_settings::auth::SigningKey;
use tandem_settings::storage::StorageSettings;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process;
use tandem_test_support::wait::until;
use url::form_urlencoded;

use crate::config::mysql_flags;
use crate::node::{Node, cluster_with};
use crate::wire::{Raw, Server};

/// 32 bytes in Base64.
const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
/// The key of the official package.
const PUBLISHED_KEY: &str = "SecretKey012345678901234567890123456789012345678901234567890123456789";
/// Signed with [`KEY`], but by HS512. Valid until 2286.
const OTHER_ALGORITHM: &str = "eyJhbGciOiJIUzUxMiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6OTk5OTk5OTk5OX0.xZQejpZD6sZLhbRZh8VBXf\
                               xnBPm4ujw5t7HNVHWebIdb-3iUz-aesgYddhTPYId4I9ZRo-eAYu_PeXMZNMXD8A";
const UNSIGNED: &str = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJuYWNvcyIsImV4cCI6OTk5OTk5OTk5OX0.";

/// Recorded calls that are answered otherwise on purpose, with the status here and the row of compat/DIFFERENCES.md.
const KEPT: &[(&str, u16, &str)] = &[
    ("cors-get", 403, "A14"),
    ("a-ns-show-noauth", 200, "A23"),
    ("a-identity-users", 403, "A3"),
    ("a-users-trailing-slash", 403, "A2"),
    ("a-users-create-trailing-slash", 403, "A2"),
    ("a-configs-trailing-slash", 403, "A2"),
    // The second user could not be created.
    ("a-users-list", 200, "A2"),
    ("a-login-new-immediately", 200, "A8"),
    ("uawhite-users-ua", 403, "A1"),
    ("uawhite-users-ua-prefix", 403, "A1"),
    ("uawhite-users-create-ua", 403, "A1"),
    ("uawhite-users-clientversion", 403, "A1"),
    ("uawhite-get-ua", 403, "A1"),
    ("noidentity-users-ua", 403, "A1"),
    ("noidentity-users-ua-prefix", 403, "A1"),
    ("noidentity-users-ua-lower", 403, "A1"),
    ("noidentity-users-create-ua", 403, "A1"),
    ("noidentity-users-clientversion", 403, "A1"),
    ("noidentity-login", 200, "A1"),
    ("noidentity-state", 200, "A1"),
    ("noidentity-readiness", 200, "A1"),
    ("noidentity-get-noauth", 403, "A1"),
    ("noidentity-get-ua", 403, "A1"),
    ("noidentity-dataChange", 200, "A1"),
    ("a-token-forged-default-key", 403, "A4"),
    ("a-history-noauth", 403, "A5"),
    ("a-listenerByIp-noauth", 403, "A5"),
    ("a-capacity-noauth", 403, "A5"),
    ("a-user-listener-other-ns", 403, "A15"),
    ("a-deleted-user-token", 403, "A11"),
    ("a-pub-header-accessToken", 200, "B50"),
    // An endpoint without effect here, open to operators.
    ("a-derby-noauth", 200, "B36"),
    ("a-derby-trailing-slash", 200, "B36"),
];

/// Replaces values that differ from run to run.
fn normal(text: &str) -> String {
    static CHANGING: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        let pattern = |pattern: &str| Regex::new(pattern).unwrap();
        vec![
            (pattern(r"eyJ[\w-]+\.[\w-]+\.[\w-]+"), "TOKEN"),
            (pattern(r"\$2a\$10\$[./\w]{53}|\*{60}"), "HASH"),
            (pattern(r#""timestamp":"[^"]+"|<div id='created'>[^<]*"#), "TIME"),
            (pattern(r#""(configCount|createTime|modifyTime)":\d+"#), "NUMBER"),
            (pattern(r#""id":"\d+""#), "ID"),
            (pattern(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}"), "UUID"),
        ]
    });
    let replace = |text: String, (pattern, by): &(Regex, &str)| pattern.replace_all(&text, *by).into_owned();
    CHANGING.iter().fold(text.to_owned(), replace)
}

/// Texts of one recorded object, with the tokens of this run in place.
fn texts(value: &Value, tokens: &HashMap<&str, String>) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let filled =
        |value| tokens.iter().fold(text(value), |text, (name, token)| text.replace(&format!("{{{{{name}}}}}"), token));
    value.as_object().unwrap().iter().map(|(name, value)| (name.clone(), filled(value))).collect()
}

async fn call(server: &Server, case: &Value, tokens: &HashMap<&str, String>) -> Raw {
    let params = texts(&case["params"], tokens);
    let in_query = |name: &str| match case["params_in"].as_str().unwrap() {
        "query" => true,
        "query+form" => name == "accessToken",
        _ => false,
    };
    let encoded = |wanted: bool| {
        let pairs = params.iter().filter(|(name, _)| in_query(name) == wanted);
        form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
    };
    let (query, form) = (encoded(true), encoded(false));
    let mark = if query.is_empty() { "" } else { "?" };
    let line = format!("{} {}{mark}{query}", case["method"].as_str().unwrap(), case["path"].as_str().unwrap());
    let mut headers: Vec<_> =
        texts(&case["headers"], tokens).into_iter().map(|(name, value)| format!("{name}: {value}")).collect();
    if !form.is_empty() {
        headers.push("Content-Type: application/x-www-form-urlencoded".to_owned());
    }
    let headers: Vec<&str> = headers.iter().map(String::as_str).collect();
    server.send(&line, &headers, &form).await
}

/// Whether a call is one of these endpoints, or shows the guard of configurations and services.
fn is_compared(case: &Value) -> bool {
    let path = case["path"].as_str().unwrap();
    if path.starts_with("/nacos/v1/cs") {
        return case["suite"] != "auth-off";
    }
    let is_own = ["/nacos/v1/auth", "/nacos/v1/console", "/nacos/v1//auth"].iter().any(|own| path.starts_with(own));
    is_own || (path.starts_with("/nacos/v1/ns") && case["status"] == 403)
}

#[tokio::test]
async fn answers_are_those_of_a_real_node() {
    replay(StorageSettings::Embedded).await;
}

pub(crate) async fn replay(storage: StorageSettings) {
    let text = include_str!("../../../compat/recordings/1.4.1/config-api-observed.jsonl");
    let cases: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let mut compared = 0;
    for suite in ["auth-off", "auth-on", "auth-uawhite", "auth-noidentity"] {
        let server = Server::with(|settings| {
            settings.compat = Compat::OF_1_4;
            settings.storage = storage.clone();
            settings.auth.is_enabled = suite != "auth-off";
            settings.auth.key = SigningKey::parse(KEY).unwrap();
            settings.identity = (suite == "auth-on").then(|| ("h6key".to_owned(), "h6value".to_owned()));
        })
        .await;
        let signed = |user, seconds| TokenSigner::new(SigningKey::parse(KEY).unwrap(), seconds).sign(user, now_ms());
        let published = TokenSigner::new(SigningKey::parse(PUBLISHED_KEY).unwrap(), 60);
        let mut tokens = HashMap::from([
            ("expired", signed("nacos", -60)),
            ("forgednouser", signed("nobody", 60)),
            ("forged", published.sign("nacos", now_ms())),
            ("forged512", OTHER_ALGORITHM.to_owned()),
            ("none", UNSIGNED.to_owned()),
        ]);
        for case in cases.iter().filter(|case| case["suite"] == suite && is_compared(case)) {
            let id = case["id"].as_str().unwrap();
            let answer = call(&server, case, &tokens).await;
            compared += 1;
            if let Some(name) = HashMap::from([("a-login", "admin"), ("a-login-new-later", "user")]).get(id) {
                let answer: Value = serde_json::from_str(&answer.body).unwrap();
                tokens.insert(*name, answer["accessToken"].as_str().unwrap().to_owned());
            }
            // A new password ends the tokens of its user (A11).
            let params = texts(&case["params"], &tokens);
            let param = |wanted: &str| params.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.as_str());
            if let (Some(user), Some(password), 200) = (param("username"), param("newPassword"), answer.status()) {
                let login = format!("POST /nacos/v1/auth/login?username={user}&password={password}");
                let login: Value = serde_json::from_str(&server.send(&login, &[], "").await.body).unwrap();
                let token = login["accessToken"].as_str().unwrap().to_owned();
                tokens.insert(if user == "nacos" { "admin" } else { "user" }, token);
            }
            if let Some((_, status, row)) = KEPT.iter().find(|(kept, ..)| *kept == id) {
                assert_eq!(answer.status(), *status, "{id} ({row}): {}", answer.body);
                continue;
            }
            let recorded = (case["status"].as_u64().unwrap(), normal(case["body"].as_str().unwrap()));
            assert_eq!((u64::from(answer.status()), normal(&answer.body)), recorded, "{id}");
            assert_eq!(answer.header("Content-Type"), case["content_type"].as_str(), "{id}");
        }
        crate::storages::empty(server.node.database().unwrap()).await;
    }
    assert!(compared >= 100, "{compared}");
}

/// `@Secured` in the source of 1.4.1.
const OFFICIAL: &[(&str, &str, Resource, Action)] = {
    use Action::{Read, Write};
    use Resource::{Config, Named, Service};
    const USERS: Resource = Named("console/users");
    const ROLES: Resource = Named("console/roles");
    const PERMISSIONS: Resource = Named("console/permissions");
    const NAMESPACES: Resource = Named("console/namespaces");
    const SWITCHES: Resource = Named("naming/switches");
    &[
        ("POST", "/v1/ns/instance", Service, Write),
        ("DELETE", "/v1/ns/instance", Service, Write),
        ("PUT", "/v1/ns/instance", Service, Write),
        ("PATCH", "/v1/ns/instance", Service, Write),
        ("GET", "/v1/ns/instance", Service, Read),
        ("GET", "/v1/ns/instance/list", Service, Read),
        ("PUT", "/v1/ns/instance/beat", Service, Write),
        ("PUT", "/v1/ns/instance/metadata/batch", Service, Write),
        ("DELETE", "/v1/ns/instance/metadata/batch", Service, Write),
        ("POST", "/v1/ns/api", Service, Write),
        ("DELETE", "/v1/ns/api", Service, Write),
        ("PUT", "/v1/ns/api", Service, Write),
        ("PATCH", "/v1/ns/api", Service, Write),
        ("GET", "/v1/ns/api", Service, Read),
        ("GET", "/v1/ns/api/list", Service, Read),
        ("PUT", "/v1/ns/api/beat", Service, Write),
        ("PUT", "/v1/ns/api/metadata/batch", Service, Write),
        ("DELETE", "/v1/ns/api/metadata/batch", Service, Write),
        ("POST", "/v1/ns/service", Service, Write),
        ("DELETE", "/v1/ns/service", Service, Write),
        ("GET", "/v1/ns/service", Service, Read),
        ("PUT", "/v1/ns/service", Service, Write),
        ("GET", "/v1/ns/service/list", Resource::Services, Read),
        ("GET", "/v1/ns/service/names", Resource::Services, Read),
        ("GET", "/v1/ns/service/subscribers", Service, Read),
        ("PUT", "/v1/ns/cluster", Service, Write),
        ("GET", "/v1/ns/catalog/service", Service, Read),
        ("GET", "/v1/ns/catalog/services", Resource::Services, Read),
        ("GET", "/v1/ns/catalog/instances", Service, Read),
        ("PUT", "/v1/ns/health", Named(""), Write),
        ("PUT", "/v1/ns/health/instance", Named(""), Write),
        ("PUT", "/v1/ns/operator/switches", SWITCHES, Write),
        ("PUT", "/v1/ns/ops/switches", SWITCHES, Write),
        ("POST", "/v1/auth", USERS, Write),
        ("DELETE", "/v1/auth", USERS, Write),
        ("PUT", "/v1/auth", Named(PASSWORD), Write),
        ("GET", "/v1/auth", USERS, Read),
        ("GET", "/v1/auth/search", USERS, Write),
        ("POST", "/v1/auth/users", USERS, Write),
        ("DELETE", "/v1/auth/users", USERS, Write),
        ("PUT", "/v1/auth/users", Named(PASSWORD), Write),
        ("GET", "/v1/auth/users", USERS, Read),
        ("GET", "/v1/auth/users/search", USERS, Write),
        ("GET", "/v1/auth/roles", ROLES, Read),
        ("GET", "/v1/auth/roles/search", ROLES, Read),
        ("POST", "/v1/auth/roles", ROLES, Write),
        ("DELETE", "/v1/auth/roles", ROLES, Write),
        ("GET", "/v1/auth/permissions", PERMISSIONS, Read),
        ("POST", "/v1/auth/permissions", PERMISSIONS, Write),
        ("DELETE", "/v1/auth/permissions", PERMISSIONS, Write),
        ("POST", "/v1/console/namespaces", NAMESPACES, Write),
        ("PUT", "/v1/console/namespaces", NAMESPACES, Write),
        ("DELETE", "/v1/console/namespaces", NAMESPACES, Write),
        ("GET", "/v1/cs/configs", Config, Read),
        ("POST", "/v1/cs/configs", Config, Write),
        ("DELETE", "/v1/cs/configs", Config, Write),
        ("GET", "/v1/cs/configs/catalog", Config, Read),
        ("POST", "/v1/cs/configs/listener", Config, Read),
        ("GET", "/v1/cs/configs/listener", Config, Read),
        ("GET", "/v1/cs/ops/derby", Resource::Everything, Read),
    ]
};

/// Open at official nodes although they show or change the same data (row A5 of compat/DIFFERENCES.md).
const CLOSED_HERE: &[(&str, &str, Resource, Action)] = &[
    ("GET", "/v1/ns/api/srvIPXT", Resource::LegacyService, Action::Read),
    ("GET", "/v1/ns/api/clientBeat", Resource::LegacyService, Action::Write),
    ("GET", "/v1/ns/catalog/rt/service", Resource::Service, Action::Read),
    ("PUT", "/v1/ns/service/checksum", Resource::Service, Action::Read),
    ("GET", "/v1/ns/api/allDomNames", Resource::Everything, Action::Read),
    ("GET", "/v1/ns/instance/statuses", Resource::Everything, Action::Read),
    ("GET", "/v1/ns/api/statuses", Resource::Everything, Action::Read),
    ("GET", "/v1/ns/distro/datum", Resource::Everything, Action::Read),
    ("GET", "/v1/ns/distro/datums", Resource::Everything, Action::Read),
    ("GET", "/v1/cs/history", Resource::FoundConfigs, Action::Read),
    ("GET", "/v1/cs/history/previous", Resource::FoundConfigs, Action::Read),
    ("GET", "/v1/cs/listener", Resource::FoundConfigs, Action::Read),
    ("GET", "/v1/cs/communication/configWatchers", Resource::Everything, Action::Read),
    ("GET", "/v1/cs/communication/watcherConfigs", Resource::Everything, Action::Read),
    ("GET", "/v1/cs/capacity", Resource::Config, Action::Read),
    ("POST", "/v1/cs/capacity", Resource::Everything, Action::Write),
];

#[test]
fn the_same_endpoints_are_guarded_as_at_official_nodes() {
    let mut expected: HashMap<_, _> = OFFICIAL
        .iter()
        .chain(CLOSED_HERE)
        .chain(&[("GET", "/v1/core/ops/tandem/namespaces", Resource::Named("nacos/admin"), Action::Read)])
        .chain(&[("GET", "/v1/core/ops/tandem/configs", Resource::FoundConfigs, Action::Read)])
        .chain(&[("GET", "/v1/core/ops/backup", Resource::Named("nacos/admin"), Action::Write)])
        .chain(&[("GET", "/v1/core/ops/status", Resource::Everything, Action::Read)])
        .chain(&[("GET", "/v1/core/ops/clients", Resource::Everything, Action::Read)])
        .chain(&[("GET", "/v1/cs/communication/tandem/listeners", Resource::Everything, Action::Read)])
        .chain(&[("GET", "/v1/core/cluster/tandem/connection", Resource::Everything, Action::Read)])
        .map(|&(method, path, resource, action)| ((method, path), Guard { resource, action }))
        .collect();
    // The tests in `permissions` ask the routes of later versions.
    for route in routes::all().into_iter().filter(|route| !crate::permissions::is_later(route)) {
        assert_eq!(route.guard, expected.remove(&(route.method, route.path)), "{} {}", route.method, route.path);
    }
    assert!(expected.is_empty(), "guarded at official nodes, and not there: {expected:?}");
}

async fn closed() -> Server {
    Server::with(|settings| {
        settings.compat = Compat::OF_1_4;
        settings.auth.is_enabled = true;
        settings.auth.key = SigningKey::parse(KEY).unwrap();
    })
    .await
}

#[tokio::test]
async fn credentials_count_wherever_official_clients_put_them() {
    let server = closed().await;
    let list = "GET /nacos/v1/ns/instance/list?serviceName=s";
    let login = server.ask("POST /nacos/v1/auth/users/login?username=nacos&password=nacos").await;
    let token = login.header("Authorization").unwrap().strip_prefix("Bearer ").unwrap().to_owned();
    let key = || SigningKey::parse(KEY).unwrap();
    let expired = TokenSigner::new(key(), -60).sign("nacos", now_ms());
    let unknown = TokenSigner::new(key(), 60).sign("nobody", now_ms());
    let foreign = TokenSigner::new(SigningKey::random(), 60).sign("nacos", now_ms());
    for (query, header, expected) in [
        ("", format!("Authorization: Bearer {token}"), None),
        (&*format!("&accessToken={token}"), String::new(), None),
        ("&username=nacos&password=nacos", String::new(), None),
        // The official console sends this header besides the parameter.
        (&format!("&accessToken={token}"), format!("Authorization: {{\"accessToken\":\"{token}\"}}"), None),
        ("", format!("accessToken: {token}"), None),
        ("", format!("accessToken: {expired}"), Some("token expired!")),
        ("", String::new(), Some("unknown user!")),
        ("&username=nacos&password=wrong", String::new(), Some("unknown user!")),
        ("&accessToken=abc", String::new(), Some("token invalid!")),
        (&format!("&accessToken={foreign}"), String::new(), Some("token invalid!")),
        (&format!("&accessToken={expired}"), String::new(), Some("token expired!")),
        (&format!("&accessToken={unknown}"), String::new(), Some("authorization failed!")),
    ] {
        let header = if header.is_empty() { "Accept: */*".to_owned() } else { header };
        let answer = server.send(&format!("{list}{query}"), &[&header], "").await;
        match expected {
            None => assert_eq!(answer.status(), 200, "{query} {header}: {}", answer.body),
            Some(message) => {
                assert_eq!(answer.status(), 403, "{query} {header}");
                let refused = format!(
                    r#","status":403,"error":"Forbidden","message":"{message}","path":"/nacos/v1/ns/instance/list"}}"#
                );
                assert!(answer.body.ends_with(&refused), "{}", answer.body);
            }
        }
    }
}

/// Ids, archives and lists of listeners name configurations that no parameter does.
#[tokio::test]
async fn permission_is_needed_for_every_configuration_of_a_request() {
    let server = closed().await;
    let bearer = async |name: &str, password: &str| {
        let answer = server.ask(&format!("POST /nacos/v1/auth/login?username={name}&password={password}")).await;
        format!("Authorization: {}", answer.header("Authorization").unwrap())
    };
    let admin = bearer("nacos", "nacos").await;
    for call in [
        "auth/users?username=u&password=p",
        "auth/roles?username=u&role=r",
        "auth/permissions?role=r&resource=own:*:*&action=rw",
        "console/namespaces?customNamespaceId=own&namespaceName=own",
        "cs/configs?tenant=own&group=G&dataId=mine&content=1",
        "cs/configs?tenant=other&group=G&dataId=secret&content=1",
        // Only changes know the id of their configuration.
        "cs/configs?tenant=own&group=G&dataId=mine&content=2",
        "cs/configs?tenant=other&group=G&dataId=secret&content=2",
    ] {
        assert_eq!(server.send(&format!("POST /nacos/v1/{call}"), &[&admin], "").await.status(), 200, "{call}");
    }
    let user = bearer("u", "p").await;
    let id = async |tenant: &str, name: &str| {
        let line = format!("GET /nacos/v1/cs/configs?show=all&tenant={tenant}&group=G&dataId={name}");
        let answer: Value = serde_json::from_str(&server.send(&line, &[&admin], "").await.body).unwrap();
        assert_eq!(answer["createUser"], "nacos");
        answer["id"].as_str().unwrap().to_owned()
    };
    let (mine, secret) = (id("own", "mine").await, id("other", "secret").await);
    let history = async |tenant: &str, name: &str| {
        let line = format!("GET /nacos/v1/cs/history?search=accurate&tenant={tenant}&group=G&dataId={name}");
        let answer: Value = serde_json::from_str(&server.send(&line, &[&admin], "").await.body).unwrap();
        answer["pageItems"][0]["id"].as_str().unwrap().to_owned()
    };
    let (mine_first, secret_first) = (history("own", "mine").await, history("other", "secret").await);
    let listened = |tenant: &str, name: &str| format!("Listening-Configs={name}%02G%02x%02{tenant}%01");
    let (form, json) =
        ("Content-Type: application/x-www-form-urlencoded", "Content-Type: application/json; charset=utf-8");
    for (line, header, body, status) in [
        (format!("GET /nacos/v1/cs/history?nid={mine_first}"), form, String::new(), 200),
        (format!("GET /nacos/v1/cs/history?nid={secret_first}"), form, String::new(), 403),
        (format!("GET /nacos/v1/cs/history/previous?id={mine}"), form, String::new(), 200),
        (format!("GET /nacos/v1/cs/history/previous?id={secret}"), form, String::new(), 403),
        ("GET /nacos/v1/cs/history?search=accurate&group=G&dataId=a".to_owned(), form, String::new(), 403),
        ("POST /nacos/v1/cs/configs/listener?tenant=own".to_owned(), form, listened("own", "mine"), 200),
        ("POST /nacos/v1/cs/configs/listener?tenant=own".to_owned(), form, listened("other", "secret"), 403),
        (format!("GET /nacos/v1/cs/configs?export=true&tenant=own&ids={mine},{secret}"), form, String::new(), 403),
        (
            "POST /nacos/v1/cs/configs?clone=true&tenant=own&policy=SKIP".to_owned(),
            json,
            format!(r#"[{{"cfgId":"{secret}","dataId":"copy","group":"G"}}]"#),
            403,
        ),
        (format!("DELETE /nacos/v1/cs/configs?delType=ids&tenant=other&ids={secret}"), form, String::new(), 403),
        // This deletes nothing, because the namespace has no such id.
        (format!("DELETE /nacos/v1/cs/configs?delType=ids&tenant=own&ids={secret}"), form, String::new(), 200),
        (format!("DELETE /nacos/v1/cs/configs?delType=ids&tenant=own&ids={mine}"), form, String::new(), 200),
    ] {
        let answer = server.send(&line, &[&user, header], &body).await;
        assert_eq!(answer.status(), status, "{line} {body}: {}", answer.body);
    }
    // Importing into another namespace than the one that the permission was checked for.
    let import = "POST /nacos/v1/cs/configs?import=true&tenant=own&namespace=other";
    let file = "--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"x\"\r\n\r\nx\r\n--B--\r\n";
    let answer = server.send(import, &[&user, "Content-Type: multipart/form-data; boundary=B"], file).await;
    assert_eq!(answer.status(), 403, "{}", answer.body);
    let kept = server.send("GET /nacos/v1/cs/configs?tenant=other&group=G&dataId=secret", &[&admin], "").await;
    assert_eq!((kept.status(), kept.body.as_str()), (200, "2"));
}

/// The token of a user that can log in.
fn token(port: u16, user: &str, password: &str) -> Option<String> {
    let (_, login) = process::ask(port, &format!("POST /nacos/v1/auth/login?username={user}&password={password}"))?;
    // The body is sent in chunks.
    let (_, rest) = login.split_once(r#""accessToken":""#)?;
    Some(rest.split_once('"')?.0.to_owned())
}

/// A user that one member creates logs in at every other, and its token counts at all.
fn members_share_users(more: &[String]) {
    let key = format!("-Dnacos.core.auth.default.token.secret.key={KEY}");
    let own = [
        "-Dnacos.core.auth.enabled=true",
        &key,
        "-Dnacos.core.auth.caching.enabled=false",
        "-Dtandem.auth.password=first-word",
    ];
    let nodes = cluster_with(&own.into_iter().map(str::to_owned).chain(more.iter().cloned()).collect::<Vec<_>>());
    let ports = nodes.each_ref().map(|node| node.port);
    let [first, second, third] = ports;
    let ask = |port, line: &str| process::ask(port, line).unwrap();
    for (path, asked) in [
        ("users", "username=u&password=p&accessToken="),
        ("roles", "username=u&role=r&accessToken="),
        ("permissions", "role=r&resource=:*:*&action=rw&accessToken="),
    ] {
        let line = format!("POST /nacos/v1/auth/{path}?{asked}{}", token(second, "nacos", "first-word").unwrap());
        assert_eq!(ask(first, &line).0, 200, "{line}");
    }
    until("the other member knows the user", || token(third, "u", "p").is_some());
    let token = token(third, "u", "p").unwrap();
    for port in ports {
        let line = format!("GET /nacos/v1/ns/service/list?pageNo=1&pageSize=1&accessToken={token}");
        until("every member knows the permission", || ask(port, &line).0 == 200);
    }
    // Some of the services have another owner, to which the member hands the request.
    for number in 0..10 {
        for port in ports {
            let line = format!("POST /nacos/v1/ns/instance?serviceName=s{number}&ip=10.0.0.1&port={port}");
            assert_eq!(ask(port, &line).0, 403, "{line}");
            let answer = ask(port, &format!("{line}&accessToken={token}"));
            assert_eq!(answer, (200, "ok".to_owned()), "{line}");
        }
    }
}

#[test]
fn members_share_users_through_their_log() {
    members_share_users(&[]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a database; .ci/acceptance runs it"]
async fn with_database_members_share_users_in_one_database() {
    let Some(database) = MariaDb::start() else { return };
    database.command("select 1").await;
    let flags = mysql_flags(database.port);
    tokio::task::spawn_blocking(move || members_share_users(&flags)).await.unwrap();
}

#[tokio::test]
async fn no_other_spelling_leads_around_the_guard() {
    let server = closed().await;
    for line in [
        "GET /nacos/v1/auth/users/?pageNo=1&pageSize=9",
        "GET /nacos/v1/%61uth/users?pageNo=1&pageSize=9",
        "POST /nacos/v1/auth/users?username=a&password=b&_method=post",
        "POST /nacos/v1/console/namespaces?_method=delete&namespaceId=a",
        "POST /nacos/v1/ns/instance?_method=delete&serviceName=s&ip=a&port=1",
        "GET /nacos/v1/ns/api/clientBeat?dom=s&ip=a&port=1",
        "GET /nacos/console/users/",
    ] {
        for header in ["Accept: */*", "User-Agent: Nacos-Server:v1.4.1", "Client-Version: Nacos-Server"] {
            let answer = server.send(line, &[header], "").await;
            assert_eq!(answer.status(), 403, "{line} {header}: {}", answer.body);
        }
    }
    let (port, head) = (server.port, "HEAD /nacos/v1/auth/users?pageNo=1&pageSize=9");
    let answer = tokio::task::spawn_blocking(move || process::ask(port, head)).await.unwrap();
    assert_eq!(answer, Some((403, String::new())));
    // The group in the name counts, and not the one that is sent beside it.
    let admin = "username=nacos&password=nacos";
    for call in [
        "POST /nacos/v1/auth/users?username=u&password=p",
        "POST /nacos/v1/auth/roles?username=u&role=r",
        "POST /nacos/v1/auth/permissions?role=r&resource=:own:*&action=rw",
    ] {
        let token = server.ask(&format!("POST /nacos/v1/auth/login?{admin}")).await;
        let token = format!("Authorization: {}", token.header("Authorization").unwrap());
        assert_eq!(server.send(call, &[&token], "").await.status(), 200, "{call}");
    }
    for (service, status) in [("own@@s", 200), ("other@@s&groupName=own", 403), ("s&groupName=own", 200)] {
        let line = format!("GET /nacos/v1/ns/instance/list?username=u&password=p&serviceName={service}");
        assert_eq!(server.ask(&line).await.status(), status, "{service}");
    }
}

#[test]
fn a_node_without_a_key_does_not_start() {
    let said = Node::with(&["-Dnacos.core.auth.enabled=true"]).refusal().unwrap();
    assert_eq!(said.lines().count(), 1, "{said}");
    assert!(said.contains("openssl rand -base64 32"), "{said}");
}

#[test]
fn no_log_has_a_password_or_a_token() {
    let key = format!("-Dnacos.core.auth.default.token.secret.key={KEY}");
    let defines =
        ["-Dnacos.core.auth.enabled=true", &key, "-Dtandem.auth.password=initial-word", "--log-level", "trace"];
    let mut node = Node::with(&defines);
    let port = node.port;
    node.start();
    let ask = |line: &str| process::ask(port, line).unwrap_or_default();
    until("the node is ready", || ask("GET /nacos/v1/console/health/readiness").0 == 200);
    let first = token(port, "nacos", "initial-word").unwrap();
    let change = format!("PUT /nacos/v1/auth/users?username=nacos&newPassword=changed-word&accessToken={first}");
    assert_eq!(ask(&change).0, 200);
    let token = token(port, "nacos", "changed-word").unwrap();
    for line in [
        format!("POST /nacos/v1/auth/users?username=u&password=first-word&accessToken={token}"),
        format!("GET /nacos/v1/ns/instance/list?serviceName=s&accessToken={token}"),
        "GET /nacos/v1/ns/instance/list?serviceName=s&username=nacos&password=changed-word".to_owned(),
    ] {
        assert_eq!(ask(&line).0, 200, "{line}");
    }
    assert_eq!(ask("POST /nacos/v1/auth/login?username=nacos&password=guessed-word").0, 403);
    node.stop();
    let log = node.log();
    node.start();
    until("the node is ready", || ask("GET /nacos/v1/console/health/readiness").0 == 200);
    assert_eq!(ask("POST /nacos/v1/auth/login?username=nacos&password=nacos").0, 403, "users outlast a restart");
    assert_eq!(ask("POST /nacos/v1/auth/login?username=nacos&password=changed-word").0, 200);
    assert!(log.contains("serving"), "{log}");
    for secret in [&*token, KEY, "initial-word", "changed-word", "first-word", "guessed-word", "$2a$10$"] {
        assert!(!log.contains(secret), "{secret} is in the log");
    }
}

#[tokio::test]
async fn the_console_is_served_from_where_the_operator_has_it() {
    let pages = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(pages.path().join("static/css")).unwrap();
    std::fs::write(pages.path().join("static/index.html"), "<html>console</html>").unwrap();
    std::fs::write(pages.path().join("static/css/main.css"), "body {}").unwrap();
    let server = Server::with(|settings| {
        settings.console = Some(pages.path().to_owned());
        settings.auth.is_enabled = true;
    })
    .await;
    for (path, status, content_type) in [
        ("/nacos/", 200, Some("text/html;charset=UTF-8")),
        ("/nacos/index.html", 200, Some("text/html;charset=UTF-8")),
        ("/nacos/css/main.css", 200, Some("text/css;charset=UTF-8")),
        ("/nacos/css/../index.html", 500, Some("application/json;charset=UTF-8")),
        ("/nacos/css/other.css", 404, Some("application/json;charset=UTF-8")),
        ("/css/main.css", 404, Some("text/html;charset=utf-8")),
    ] {
        let answer = server.ask(&format!("GET {path}")).await;
        assert_eq!((answer.status(), answer.header("Content-Type")), (status, content_type), "{path}");
    }
    let first = server.ask("GET /nacos/").await;
    assert_eq!(first.body, "<html>console</html>");
    let known = format!("If-Modified-Since: {}", first.header("Last-Modified").unwrap());
    assert_eq!(server.send("GET /nacos/", &[&known], "").await.status(), 304);
}

#[tokio::test]
async fn a_user_changes_no_other_password() {
    let server = closed().await;
    let login = async |name: &str, password: &str| {
        let answer = server.ask(&format!("POST /nacos/v1/auth/login?username={name}&password={password}")).await;
        answer.header("Authorization").map(|bearer| format!("Authorization: {bearer}"))
    };
    let admin = login("nacos", "nacos").await.unwrap();
    let create = "POST /nacos/v1/auth/users?username=u&password=Y!k%2B%23t%403%25%26Z";
    assert_eq!(server.send(create, &[&admin], "").await.status(), 200);
    // Encoded twice, as clients before 1.4 send it.
    assert_eq!(login("u", "Y!k%252B%2523t%25403%2525%2526Z").await, None);
    let user = login("u", "Y!k%2B%23t%403%25%26Z").await.unwrap();
    let change = |name: &str| format!("PUT /nacos/v1/auth/users?username={name}&newPassword=changed");
    assert_eq!(server.send(&change("nacos"), &[&user], "").await.status(), 403);
    assert!(login("nacos", "nacos").await.is_some() && login("nacos", "changed").await.is_none());
    // The console of 1.4.0 adds the name once more.
    assert_eq!(server.send(&change("u&username=u"), &[&user], "").await.status(), 200);
    assert!(login("u", "changed").await.is_some());
    assert_eq!(server.send(&change("u&username=nacos"), &[&admin], "").await.body, "caused: user u,nacos not exist!;");
}

#[tokio::test]
async fn a_page_of_another_site_speaks_for_no_operator() {
    let server = Server::start(true).await;
    let create = "POST /nacos/v1/auth/users?username=u&password=p";
    let own = format!("Origin: http://127.0.0.1:{}", server.port);
    for (origin, status) in [("Origin: http://elsewhere.example", 403), ("Origin: null", 403), (&own, 200)] {
        assert_eq!(server.send(create, &[origin], "").await.status(), status, "{origin}");
    }
}
