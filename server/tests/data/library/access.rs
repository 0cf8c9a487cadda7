//! Owners and scopes, on every path to the data of an entry.

use serde_json::{Value, json};
use tandem_http_api::routes;

use super::{KINDS, data, draft, named, release, served};
use crate::clients::{Api, PASSWORD, Sdk, closed_node, encoded};
use crate::node::{AS_1_4, Node, tool};

const SECRET: &str = "s3cret-recipe";
/// The default of Nacos 3.1: operators must log in, and clients need not.
const ONLY_OPERATORS: [&str; 3] = [PASSWORD, "-Dnacos.core.auth.enabled=false", "-Dnacos.core.auth.admin.enabled=true"];
/// Data id and group of the configurations of the prompt `recipe`.
const STORED: [(&str, &str); 2] = [("prompt.recipe", "ai-library"), ("prompt.recipe:0.0.1", "ai-library-version")];

fn set_scope(api: &Api<'_>, kind: &str, name: &str, scope: &str) -> u16 {
    api.ask(&format!("PUT /v3/admin/ai/{kind}/scope"), &named(name, &[("scope", scope)])).0
}

fn publish_secret(api: &Api<'_>) {
    api.done("POST /v3/admin/ai/prompt", &named("recipe", &[("template", SECRET), ("description", SECRET)]));
}

fn query_prompt(api: &Api<'_>, name: &str) -> Value {
    Sdk::connect(api, "shop").ask("QueryPromptRequest", json!({"promptKey": name}))
}

/// Sends every write of a kind with valid parameters. Returns the statuses that differ from 403.
fn writes_not_denied(api: &Api<'_>, kind: &str, name: &str) -> Vec<String> {
    let mut passed = Vec::new();
    let prefix = format!("/v3/admin/ai/{kind}");
    for route in routes::all().iter().filter(|it| it.method != "GET" && it.path.starts_with(&prefix)) {
        let own = match route.path.rsplit('/').next().unwrap() {
            "publish" | "force-publish" | "online" | "offline" => ("version", "0.0.1"),
            "scope" => ("scope", "PUBLIC"),
            "labels" => ("labels", "{}"),
            _ => ("template", "changed"),
        };
        let params = named(name, &[own, ("bizTags", "changed"), ("description", "changed")]);
        let (status, said) = match route.path.ends_with("/upload") {
            true => draft(api, kind, name, "changed"),
            false => api.ask(&format!("{} {}", route.method, route.path), &params),
        };
        if status != 403 {
            passed.push(format!("{} {}: {said}", route.method, route.path));
        }
    }
    passed
}

#[test]
fn a_new_entry_is_private_and_only_its_owner_changes_a_public_one() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let ann = admin.add_user("ann", &["public:*:*"]);
    let bob = admin.add_user("bob", &["*:*:*"]);
    let grants = ["prompt", "skill", "agentspec"].map(|kind| format!("@@visibility/public/{kind}/plan"));
    let colleague = admin.add_user("colleague", &["public:*:ai/*", &grants[0], &grants[1], &grants[2]]);
    for kind in KINDS {
        release(&ann, kind, "plan", "of Ann");
        let listed = |api| data(api, &format!("ai/{kind}/list"), &[])["pageItems"].take();
        assert_eq!([&ann, &admin, &colleague].map(|api| served(api, kind, "plan", &[]).is_ok()), [true; 3]);
        assert_eq!(served(&bob, kind, "plan", &[]), Err(404));
        assert_eq!(listed(&bob), json!([]));
        assert_eq!(writes_not_denied(&bob, kind, "plan"), [""; 0]);

        assert_eq!(set_scope(&ann, kind, "plan", "PUBLIC"), 200);
        assert_eq!(writes_not_denied(&bob, kind, "plan"), [""; 0]);
        assert!(served(&bob, kind, "plan", &[]).unwrap().contains("of Ann"));
        assert_eq!([&ann, &bob].map(|api| listed(api)[0]["writable"].take()), [true, false]);

        release(&colleague, kind, "plan", "of a colleague");
        assert_eq!(listed(&admin)[0]["owner"], "ann");
        assert_eq!(set_scope(&admin, kind, "plan", "PRIVATE"), 200);
    }
    assert_eq!(query_prompt(&bob, "plan")["errorCode"], 404);
    assert_eq!(bob.ask("GET /v3/client/ai/skills/info", &named("plan", &[])).0, 404);
}

/// Sends every request about configurations with the names of the prompt's documents. Returns those whose response shows them.
fn leaks(api: &Api<'_>) -> Vec<String> {
    let mut leaks = Vec::new();
    let mut check = |request: &str, response: &str, is_named: bool| {
        if response.contains(SECRET) || !is_named && response.contains("prompt.recipe") {
            leaks.push(request.to_owned());
        }
    };
    let page = [("pageNo", "1"), ("pageSize", "9"), ("tenant", ""), ("namespaceId", "public"), ("ns", "")];
    let mut requests = Vec::new();
    for (id, (data_id, group)) in ["2", "1"].into_iter().zip(STORED) {
        let names = [("dataId", data_id), ("group", group), ("groupName", group)];
        let ids = ["id", "ids", "nid", "version"].map(|name| (name, id));
        for selector in [("show", "all"), ("search", "accurate"), ("export", "true"), ("content", "changed")] {
            requests.push(([&names[..], &ids, &page, &[selector]].concat(), true));
        }
    }
    let searches = [("config_detail", "s3cret"), ("configDetail", "s3cret"), ("text", "s3cret")];
    let all = [("dataId", ""), ("group", ""), ("groupName", ""), ("search", "blur")];
    requests.push(([&all[..], &page].concat(), false));
    requests.push(([&all[..], &page, &searches].concat(), false));
    // Writes come last, so that the reads of an administrator find the data.
    let mut routes = routes::all();
    routes.retain(|it| it.path.contains("/cs/") && !it.path.contains("/ops") || it.path.ends_with("/tandem/configs"));
    routes.sort_by_key(|it| it.method != "GET");
    for (_, page) in tandem_console::routes().filter(|(method, _)| *method == "GET") {
        for (params, is_named) in &requests {
            check(page, &api.browse(&format!("GET {page}?{}", encoded(params)), "").1, *is_named);
        }
    }
    for route in &routes {
        let line = format!("{} {}", route.method, route.path);
        for (params, is_named) in &requests {
            check(&line, &api.ask(&line, params).1, *is_named);
        }
    }
    leaks
}

/// Tries the configurations of the prompt over gRPC.
fn is_denied_over_grpc(api: &Api<'_>) {
    let mut sdk = Sdk::connect(api, "shop");
    for (data_id, group) in STORED {
        let context = json!({"dataId": data_id, "group": group, "tenant": "", "md5": ""});
        let request = json!({"dataId": data_id, "group": group, "content": "changed", "listen": true, "configListenContexts": [context]});
        for kind in ["ConfigQueryRequest", "ConfigBatchListenRequest", "ConfigPublishRequest", "ConfigRemoveRequest"] {
            assert_eq!(sdk.ask(kind, request.clone())["errorCode"], 403, "{kind}");
        }
    }
    sdk.done(
        "ConfigFuzzyWatchRequest",
        json!({"groupKeyPattern": "public>>*>>*", "watchType": "WATCH", "initializing": true}),
    );
    let names = sdk.told("ConfigFuzzyWatchSyncRequest")["contexts"].take();
    assert_eq!(names, json!([{"groupKey": "plain+DEFAULT_GROUP+public", "changedType": "ADD_CONFIG"}]));
}

#[test]
fn only_administrators_reach_the_configurations_of_an_entry() {
    let node = closed_node(&[PASSWORD, "-Dtandem.compat=2.3"]);
    let admin = Api::admin(&node);
    let ann = admin.add_user("ann", &["public:*:*"]);
    let bob = admin.add_user("bob", &["public:*:*"]);
    publish_secret(&ann);
    bob.publish("", "plain", "x");
    let stored = || data(&admin, "cs/config/list", &[("groupName", "ai-*"), ("search", "blur")]);
    let before = stored();
    assert_eq!(before["totalCount"], 2);

    is_denied_over_grpc(&bob);
    assert_eq!(data(&bob, "cs/config/list", &[])["totalCount"], 1);
    let namespaces: Value = serde_json::from_str(&bob.done("GET /v1/console/namespaces", &[])).unwrap();
    assert_eq!(namespaces["data"][0]["configCount"], 1);
    let export = format!("GET /v1/cs/configs?export=true&ids=&accessToken={}", bob.token);
    let exported = zip::ZipArchive::new(std::io::Cursor::new(node.call(&export, "Accept: */*", b"").1)).unwrap();
    assert_eq!(exported.len(), 1);
    for chosen in [json!({"cfgId": 1, "dataId": "copy", "group": "G"}), json!({"cfgId": 3, "group": "ai-library"})] {
        let line = format!("POST /v1/cs/configs?clone=true&tenant=&accessToken={}", bob.token);
        assert_eq!(node.call(&line, "Content-Type: application/json", json!([chosen]).to_string().as_bytes()).0, 403);
    }
    let forged = super::zip_of(&[("ai-library/prompt.recipe", b"{}")]);
    assert_eq!(super::send_file(&bob, "/v1/cs/configs", "import=true&policy=OVERWRITE", &forged).0, 403);
    assert_eq!(bob.ask("DELETE /v1/cs/configs", &[("delType", "ids"), ("ids", "1,2")]).0, 403);
    assert_eq!(leaks(&bob), [""; 0]);
    assert_eq!(stored(), before);

    let found = leaks(&admin);
    for request in ["/console/config", "/console/configs", "GET /v1/cs/configs", "GET /v1/cs/history"] {
        assert!(found.iter().any(|it| it == request), "the parameters do not find the data: {request}");
    }
}

#[test]
fn a_client_without_a_login_gets_only_public_entries() {
    let node = closed_node(&[&ONLY_OPERATORS[..], &[AS_1_4]].concat());
    let admin = Api::admin(&node);
    let ann = admin.add_user("ann", &["public:*:*"]);
    let stranger = Api { node: &node, token: String::new() };
    publish_secret(&ann);
    stranger.publish("", "plain", "x");
    is_denied_over_grpc(&stranger);
    assert_eq!(leaks(&stranger), [""; 0]);
    assert_eq!(query_prompt(&stranger, "recipe")["errorCode"], 404);
    assert_eq!(query_prompt(&ann, "recipe")["promptInfo"]["template"], SECRET);
    for kind in KINDS {
        release(&ann, kind, "plan", "of Ann");
        assert_eq!([&stranger, &ann].map(|api| served(api, kind, "plan", &[]).is_ok()), [false, true]);
        assert_eq!(set_scope(&ann, kind, "plan", "PUBLIC"), 200);
        assert!(served(&stranger, kind, "plan", &[]).is_ok());
    }
}

#[test]
fn a_migration_by_an_administrator_keeps_owners_and_scopes() {
    let source = closed_node(&[PASSWORD]);
    let target = closed_node(&ONLY_OPERATORS);
    publish_secret(&Api::admin(&source).add_user("ann", &["public:*:*"]));
    let url = |node: &Node| format!("http://127.0.0.1:{}", node.port);
    let password = PASSWORD.split_once('=').unwrap().1;
    let (code, said) = tool(
        &["migrate", "--from", &url(&source), "--user", "nacos", "--to", &url(&target), "--to-user", "nacos"],
        &[("NACOS_PASSWORD", password), ("NACOS_TO_PASSWORD", password)],
    );
    assert_eq!(code, 0, "{said}");
    let admin = Api::admin(&target);
    let entry = data(&admin, "ai/prompt/governance", &named("recipe", &[]));
    assert_eq!([&entry["owner"], &entry["scope"]], ["ann", "PRIVATE"]);
    assert!(served(&admin, "prompt", "recipe", &[]).unwrap().contains(SECRET));
}
