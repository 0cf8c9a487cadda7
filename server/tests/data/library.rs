//! Prompts, skills and agent specifications, and the fields that later versions have added to servers and agents. The official
//! clients judge them in the nightly group `newest-clients`.

mod access;
mod sizes;
mod versions;

use std::io::{Cursor, Read as _, Write as _};

use serde_json::{Value, json};
use tandem_http_api::routes;
use zip::write::SimpleFileOptions;

use super::ai::entry;
use super::clients::{Api, PASSWORD, Sdk, closed_node, closing, encoded};
use super::node::{Node, start_cluster, text};

const LATER: &str = "-Dtandem.compat=3.2";
const KINDS: [&str; 3] = ["prompt", "skills", "agentspecs"];
const LOGO: &[u8] = &[0, 159, 146, 150];

/// The parameters that name an entry of any kind.
fn named<'a>(name: &'a str, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    [&["name", "promptKey", "skillName", "agentSpecName"].map(|key| (key, name)), more].concat()
}

fn zip_of(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (path, content) in files {
        zip.start_file(*path, SimpleFileOptions::default()).unwrap();
        zip.write_all(content).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fn upload(api: &Api<'_>, kind: &str, query: &str, files: &[(&str, &[u8])]) -> (u16, String) {
    send_file(api, &format!("/v3/admin/ai/{kind}/upload"), query, &zip_of(files))
}

fn send_file(api: &Api<'_>, path: &str, query: &str, zip: &[u8]) -> (u16, String) {
    let head = b"--edge\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let body = [head, zip, b"\r\n--edge--\r\n"].concat();
    let line = format!("POST {path}?accessToken={}&{query}", api.token);
    let (status, said) = api.node.call(&line, "Content-Type: multipart/form-data; boundary=edge", &body);
    (status, String::from_utf8_lossy(&said).into_owned())
}

/// Writes a draft with these words in its text.
fn draft(api: &Api<'_>, kind: &str, name: &str, words: &str) -> (u16, String) {
    let (path, main) = match kind {
        "prompt" => return api.ask("POST /v3/admin/ai/prompt/draft", &named(name, &[("template", words)])),
        "skills" => ("SKILL.md", format!("---\nname: {name}\ndescription: {words}\n---\n{words}")),
        _ => ("manifest.json", json!({"description": words, "worker": {"suggested_name": name}}).to_string()),
    };
    upload(api, kind, "", &[(path, main.as_bytes()), ("assets/logo.png", LOGO)])
}

pub(super) fn release(api: &Api<'_>, kind: &str, name: &str, words: &str) {
    let (status, said) = draft(api, kind, name, words);
    assert_eq!(status, 200, "{said}");
    api.done(&format!("POST /v3/admin/ai/{kind}/submit"), &named(name, &[]));
}

/// What a client gets: the response, or the main file of a skill. Else the status.
fn served(api: &Api<'_>, kind: &str, name: &str, more: &[(&str, &str)]) -> Result<String, u16> {
    let line = format!("GET /v3/client/ai/{kind}?accessToken={}&{}", api.token, encoded(&named(name, more)));
    match api.node.call(&line, "Accept: */*", b"") {
        (200, body) if kind == "skills" => {
            let mut zip = zip::ZipArchive::new(Cursor::new(body)).unwrap();
            let [main, logo] = ["SKILL.md", "assets/logo.png"].map(|path| {
                let mut content = Vec::new();
                zip.by_name(&format!("{name}/{path}")).unwrap().read_to_end(&mut content).unwrap();
                content
            });
            assert_eq!(logo, LOGO);
            Ok(String::from_utf8(main).unwrap())
        }
        (200, body) => Ok(String::from_utf8(body).unwrap()),
        (status, _) => Err(status),
    }
}

fn data(api: &Api<'_>, path: &str, params: &[(&str, &str)]) -> Value {
    serde_json::from_str::<Value>(&api.ask(&format!("GET /v3/admin/{path}"), params).1).unwrap()["data"].take()
}

#[test]
fn clients_get_the_online_versions_of_every_kind_also_from_a_backup() {
    let (mut node, mut restored) = (closed_node(&[PASSWORD]), Node { flags: closing(&[PASSWORD]), ..Node::new() });
    let (admin, name) = (Api::admin(&node), "报告 One");
    for kind in KINDS {
        release(&admin, kind, name, "first");
        release(&admin, kind, name, "second");
        assert_eq!([(); 2].map(|()| draft(&admin, kind, name, "third").0), [200, 409]);
        let label =
            |labels| admin.ask(&format!("PUT /v3/admin/ai/{kind}/labels"), &named(name, &[("labels", labels)])).0;
        assert_eq!([r#"{"stable":"0.0.3"}"#, r#"{"stable":"9"}"#, r#"{"stable":"0.0.1"}"#].map(label), [400, 404, 200]);
    }
    let file = node.home.path().join("backup");
    node.kill();
    node.run(&["backup", text(&file)]);
    restored.run(&["restore", text(&file)]);
    restored.start().until_ready();
    let admin = Api::admin(&restored);
    for kind in KINDS {
        let get = |more: &[(&str, &str)]| served(&admin, kind, name, more);
        let change = |method: &str, path: &str, version| {
            admin.done(&format!("{method} /v3/admin/ai/{kind}{path}"), &named(name, &[("version", version)]));
        };
        assert!(get(&[]).unwrap().contains("second") && get(&[("label", "stable")]).unwrap().contains("first"));
        assert!(!get(&[]).unwrap().contains("third"), "nothing of a draft is served");
        assert_eq!(get(&[("version", "0.0.3")]), Err(404));
        assert_eq!(data(&admin, &format!("ai/{kind}/list"), &[])["totalCount"], 1);
        for version in ["0.0.2", ""] {
            change("POST", "/offline", version);
            assert_eq!(get(&[("version", version)]), Err(404));
            change("POST", "/online", version);
        }
        change("POST", "/submit", "");
        assert!(get(&[]).unwrap().contains("third"));
        assert_eq!(draft(&admin, kind, name, "fourth").0, 200);
        change("DELETE", "/draft", "");
        change("DELETE", "", "");
    }
    assert_eq!(data(&admin, "cs/config/list", &[])["totalCount"], 0);
}

#[test]
fn a_client_that_has_the_prompt_is_told_so() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let sdk = Sdk::connect(&admin, "shop");
    let query = |md5: &Value| sdk.ask("QueryPromptRequest", json!({"promptKey": "hello", "md5": md5}));
    release(&admin, "prompt", "hello", " Hello {{name}}\n");
    let prompt = query(&Value::Null)["promptInfo"].take();
    assert_eq!(prompt["template"], " Hello {{name}}\n");
    assert_eq!(query(&prompt["md5"])["errorCode"], 304);
    assert_eq!(served(&admin, "prompt", "hello", &[("md5", prompt["md5"].as_str().unwrap())]), Err(304));
    release(&admin, "prompt", "hello", " Hello {{name}}\n");
    assert_eq!(query(&prompt["md5"])["promptInfo"]["version"], "0.0.2");
}

#[test]
fn versions_that_are_published_at_once_are_all_kept() {
    let mut nodes: [Node; 3] = std::array::from_fn(|_| Node { flags: closing(&[PASSWORD]), ..Node::new() });
    start_cluster(&mut nodes);
    let admin = Api::admin(&nodes[0]);
    let apis = nodes.each_ref().map(|node| admin.at(node));
    apis.iter().for_each(|api| api.publish("", "warm", "x"));
    std::thread::scope(|scope| {
        for api in apis.iter().chain(&apis) {
            scope.spawn(|| api.done("POST /v3/admin/ai/prompt", &named("hello", &[("template", "Hello")])));
        }
    });
    for api in &apis {
        api.node
            .until("it has all versions", |_| data(api, "ai/prompt/versions", &named("hello", &[]))["totalCount"] == 6);
    }
}

#[test]
fn a_refused_upload_leaves_nothing() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let main = |matter: &str| format!("---\n{matter}\n---\nBody");
    let (good, large) = (main("name: a\ndescription: b"), vec![0; 8 << 20]);
    for (main, other, cause) in [
        (&good, ("../outside", LOGO), "stays inside the archive"),
        (&good, ("large", &large), "7 MiB"),
        (&main("name: ../a\ndescription: b"), ("logo", LOGO), "a name has"),
        (&main("name: a\ndescription: b\nversion: 1+x"), ("logo", LOGO), "a version has"),
        (&main(&format!("name: a\ndescription: {}", "b".repeat(5000))), ("logo", LOGO), "4096 bytes"),
        (&main("name: a"), ("logo", LOGO), "description is required"),
    ] {
        let (status, said) = upload(&admin, "skills", "", &[("SKILL.md", main.as_bytes()), other]);
        assert!(status == 400 && said.contains(cause), "{cause}: {said}");
    }
    assert_eq!(data(&admin, "cs/config/list", &[])["totalCount"], 0);
    let with = |query| upload(&admin, "skills", query, &[("SKILL.md", good.as_bytes())]).0;
    assert_eq!(["", "", "overwrite=true"].map(with), [200, 409, 200]);
}

#[test]
fn a_user_reaches_neither_other_names_nor_private_entries() {
    const FOREIGN: &str = "f0re1gn";
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let user = admin.add_user("user", &["public:*:ai/own*"]);
    for kind in KINDS {
        release(&admin, kind, "other", FOREIGN);
        release(&user, kind, "own", "mine");
    }
    for kind in ["skills", "agentspecs"] {
        release(&admin, kind, "own-private", FOREIGN);
        admin.done(&format!("PUT /v3/admin/ai/{kind}/scope"), &named("own-private", &[("scope", "PRIVATE")]));
    }
    let state = || KINDS.map(|kind| data(&admin, &format!("ai/{kind}/list"), &[]));
    let before = state();
    for (name, kinds) in [("other", &KINDS[..]), ("own-private", &KINDS[1..])] {
        let texts = ["template", "description", "bizTags"].map(|key| (key, "changed"));
        let params =
            named(name, &[&texts[..], &[("version", "0.0.1"), ("scope", "PUBLIC"), ("labels", "{}")]].concat());
        for kind in kinds {
            for route in routes::all().iter().filter(|it| it.path.contains(&format!("/ai/{kind}"))) {
                let (status, said) = user.ask(&format!("{} {}", route.method, route.path), &params);
                assert!(
                    (status != 200 || route.path.ends_with("/list")) && !said.contains(FOREIGN),
                    "{}: {said}",
                    route.path
                );
            }
            assert_ne!(draft(&user, kind, name, "changed").0, 200);
            assert_eq!(data(&user, &format!("ai/{kind}/list"), &[])["totalCount"], 1);
        }
    }
    assert_eq!(Sdk::connect(&user, "shop").ask("QueryPromptRequest", json!({"promptKey": "other"}))["errorCode"], 403);
    assert_eq!(state(), before);
}

#[test]
fn servers_and_agents_keep_the_fields_of_later_versions() {
    let node = closed_node(&[PASSWORD, LATER]);
    let sdk = Sdk::connect(&Api::admin(&node), "shop");
    let name = format!("io.github.acme/{}", "t".repeat(100));
    let (mut server, tool) = (entry(&name, "1", ""), json!({"name": "drop", "annotations": {"destructiveHint": true}}));
    server["websiteUrl"] = "http://a.test".into();
    let parts = json!({"serverSpecification": server, "toolSpecification": {"tools": [tool]}, "resourceSpecification": {"a": 1}});
    sdk.done("ReleaseMcpServerRequest", parts);
    let query = || sdk.ask("QueryMcpServerRequest", json!({"mcpName": name}))["mcpServerDetailInfo"].take();
    let mut read = query();
    assert_eq!([&read["websiteUrl"], &read["toolSpec"]["tools"][0]], [&server["websiteUrl"], &tool]);
    assert_eq!(read["resourceSpec"], json!({"a": 1}));
    // What a response or the storage adds is never taken from a publisher.
    read["toolsDescriptionRef"] = format!("{}-1-mcp-tools.json", read["id"].as_str().unwrap()).into();
    read["versionDetail"]["version"] = "2".into();
    sdk.done("ReleaseMcpServerRequest", json!({"serverSpecification": read}));
    assert_eq!([&query()["version"], &query()["toolSpec"]], [&json!("2"), &Value::Null]);

    let interface =
        |url, binding| json!({"url": url, "protocolBinding": binding, "protocolVersion": "1.0", "transport": binding});
    let interfaces = json!([interface("http://a.test", "JSONRPC"), interface("grpc://a.test", "GRPC")]);
    let card = json!({"name": "planner", "version": "1", "supportedInterfaces": interfaces, "signatures": [{"a": 1}]});
    sdk.done("ReleaseAgentCardRequest", json!({"agentCard": card}));
    let query = || sdk.ask("QueryAgentCardRequest", json!({"agentName": "planner"}))["agentCardDetailInfo"].take();
    let read = query();
    assert_eq!(
        [&read["supportedInterfaces"], &read["signatures"], &read["url"]],
        [&interfaces, &card["signatures"], &interfaces[0]["url"]]
    );
    let endpoint = json!({"address": "10.0.0.1", "port": 90, "version": "1", "transport": "GRPC", "protocol": "grpc", "query": "a=b"});
    sdk.done("BatchAgentEndpointRequest", json!({"agentName": "planner", "endpoints": [endpoint]}));
    assert_eq!(query()["supportedInterfaces"], json!([interface("grpc://10.0.0.1:90?a=b", "GRPC")]));
}
