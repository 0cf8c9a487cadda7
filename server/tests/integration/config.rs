//! The configuration service over HTTP: the calls of the recording, one after the other, with the answers that real
//! Nacos 1.4.1 gave to them; and what a recording cannot show, listeners above all.

use std::collections::HashMap;
use std::io::{Cursor, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use reqwest::{Client, Method, Response};
use serde_json::Value;
use tandem_common::compat::Compat;
use tandem_database::sql;
use tandem_settings::storage::StorageSettings;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process::ask;
use tandem_test_support::sweep;
use tandem_test_support::wait::{eventually, eventually_ok, until};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use crate::node::{Node, cluster, cluster_with, standalone_with};
use crate::wire::Server;

/// Calls that are not made, and why.
const LEFT_OUT: &[(&str, &str)] = &[
    ("pub-dataId-256", "acknowledged there, but not stored: later lists lack it"),
    ("pub-group-129", "the same"),
    ("pub-group-257", "the same"),
    ("pub-over-2MiB-form", "stored here, so later lists would have it"),
    ("show-pubns", "names the default namespace here, which `public` is"),
    ("lp-timeout-30000", "takes half a minute; the time is tested with `config::poll_time`"),
    ("lp-timeout-1000", "takes ten seconds"),
    ("lp-fixed-mismatch", "takes ten seconds"),
    ("listeners-by-", "a listener that the recording does not hold was there; see `who_listens_is_known`"),
    ("comm-configWatchers", "the same"),
    ("comm-watcherConfigs", "the same"),
    ("cap-", "the official embedded database cannot do it; see `capacities_are_shown_and_set`"),
    ("ops-removal-nofile", "an endpoint that runs SQL does not exist here"),
    ("ops-derby-", "the same; the answer is that of an official node with MySQL"),
];

/// Answers that differ on purpose: the call, and what stands in the place of the recorded status and body.
const DIFFERENT: &[(&str, u16, &str)] = &[
    // Here the content is served as soon as its publication is acknowledged.
    ("get-min", 200, "hello"),
    // Here the tenant `public` is the default namespace.
    ("get-pubns-tenant-public", 200, "pubns"),
    ("get-pubns-no-tenant", 200, "pubns"),
    // Here the entry at fault is named.
    (
        "import-bad-path",
        200,
        r#"{"code":100003,"message":"未读取到合法数据","data":{"succCount":0,"unrecognizedCount":1,"unrecognizedData":[{"itemName":"x.txt","reason":"it is not named GROUP/DATA_ID"}]}}"#,
    ),
    (
        "import-bad-meta",
        200,
        r#"{"code":100002,"message":"导入的元数据非法","data":{"succCount":0,"unrecognizedCount":1,"unrecognizedData":[{"itemName":".meta.yml","reason":"line 1: expected GROUP.DATA~ID.app=NAME"}]}}"#,
    ),
];

/// What later calls need of earlier answers: the call, the name, the place in the answer.
const KEPT: &[(&str, &str, &str)] = &[
    ("show-all-full", "id.full", "/id"),
    ("show-all-min", "id.min", "/id"),
    ("search-for-ids", "id.impp", "/pageItems/0/id"),
    ("hist-list", "nid.newest", "/pageItems/0/id"),
    ("hist-list", "nid.oldest", "/pageItems/3/id"),
];

/// The archives that were imported; the recording has their sizes only.
const ARCHIVES: &[(&str, &[(&str, &str)])] = &[
    (
        "import-ok",
        &[("G1/imp1.properties", "a=1"), ("G1/imp2.yaml", "a: 1"), (".meta.yml", "G1.imp1~properties.app=impapp\r\n")],
    ),
    ("import-abort", &[("G1/new1.txt", "x"), ("G1/imp1.properties", "a=2"), ("G1/imp3.txt", "x")]),
    ("import-skip", &[("G1/imp1.properties", "a=2"), ("G1/new2.txt", "x")]),
    ("import-overwrite", &[("G1/imp1.properties", "a=2"), ("G1/new2.txt", "y")]),
    ("import-bad-ns", &[("G1/x.txt", "x")]),
    ("import-bad-path", &[("x.txt", "x")]),
    ("import-bad-meta", &[("G1/x.txt", "x"), (".meta.yml", "G1.x~txt.app")]),
    ("import-empty-zip", &[]),
    ("import-public-ns", &[("G1/impp.txt", "p")]),
];

fn archive(id: &str) -> Vec<u8> {
    let Some((_, entries)) = ARCHIVES.iter().find(|(known, _)| *known == id) else { return b"hello".to_vec() };
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in *entries {
        archive.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        archive.write_all(content.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

/// Values of a parameter as texts. Long ones are described in the recording: `<200000 chars: aaaaaaaa x 200000>`.
fn values(value: &Value) -> Vec<String> {
    let text = |value: &Value| match value {
        Value::String(text) => match text.strip_prefix('<').and_then(|text| text.split_once(" chars: ")) {
            Some((count, what)) => what[..1].repeat(count.parse().unwrap()),
            None => text.clone(),
        },
        other => other.to_string(),
    };
    value.as_array().map_or_else(|| vec![text(value)], |values| values.iter().map(text).collect())
}

/// Makes a recorded call.
async fn call(client: &Client, port: u16, case: &Value, kept: &HashMap<&str, String>) -> Response {
    let filled = |text: &str| {
        kept.iter().fold(text.to_owned(), |text, (name, value)| text.replace(&format!("{{{{{name}}}}}"), value))
    };
    let (mut query, mut form) = (Vec::new(), Vec::new());
    let in_query: Vec<_> = case["query_params"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    for (name, value) in case["params"].as_object().into_iter().flatten() {
        for (at, value) in values(value).into_iter().enumerate() {
            let is_in_query = match case["params_in"].as_str() {
                Some("query+form") => at == 0 && in_query.contains(&name.as_str()),
                place => place != Some("form"),
            };
            (if is_in_query { &mut query } else { &mut form }).push((name.clone(), filled(&value)));
        }
    }
    let encoded =
        |pairs: &[(String, String)]| url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    let url = format!("http://127.0.0.1:{port}{}?{}", case["path"].as_str().unwrap(), encoded(&query));
    let method: Method = case["method"].as_str().unwrap().parse().unwrap();
    let mut request = client.request(method, url);
    for (name, value) in case["headers"].as_object().into_iter().flatten() {
        request = request.header(name, value.as_str().unwrap());
    }
    if let Some(body) = case["request_body"].as_str() {
        request = request.body(filled(body));
    } else if case["multipart"].is_array() {
        let mut body = b"--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"x.zip\"\r\n\r\n".to_vec();
        body.extend(archive(case["id"].as_str().unwrap()));
        body.extend(b"\r\n--B--\r\n");
        request = request.header("content-type", "multipart/form-data; boundary=B").body(body);
    } else if !form.is_empty() {
        if case["headers"]["Content-Type"].is_null() {
            request = request.header("content-type", "application/x-www-form-urlencoded");
        }
        // `pub-gbk-body` was encoded in GBK.
        let body = if case["id"] == "pub-gbk-body" {
            encoded(&form).replace("%E9%85%8D%E7%BD%AE", "%C5%E4%D6%C3")
        } else {
            encoded(&form)
        };
        request = request.body(body);
    }
    request.send().await.unwrap()
}

/// Without ids and times, which differ from run to run.
fn comparable(body: &str) -> String {
    let rules = [
        (r#""(id|cfgId)":"\d+""#, r#""$1":"ID""#),
        (r#""(createTime|modifyTime)":\d+"#, r#""$1":TIME"#),
        (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}[+-]\d{4}", "TIME"),
    ];
    rules.iter().fold(body.to_owned(), |body, (pattern, with)| {
        regex::Regex::new(pattern).unwrap().replace_all(&body, *with).into_owned()
    })
}

/// What differs between an answer and the recorded one. With a database server, official nodes send contents without
/// chunks, and do not pad the operations in the history.
async fn differences(case: &Value, answer: Response, is_shared: bool) -> (Vec<String>, String) {
    let id = case["id"].as_str().unwrap();
    let (status, headers) = (answer.status().as_u16(), answer.headers().clone());
    let body = answer.bytes().await.unwrap();
    let text = String::from_utf8_lossy(&body).into_owned();
    let mut wrong = Vec::new();
    let mut check = |what: &str, expected: &str, found: &str| {
        if expected != found {
            wrong.push(format!("{id}: {what} is {found:.300?}, not {expected:.300?}"));
        }
    };
    if let Some((_, expected, content)) = DIFFERENT.iter().find(|(known, ..)| *known == id) {
        check("status", &expected.to_string(), &status.to_string());
        check("body", content, &text);
        return (wrong, text);
    }
    check("status", &case["status"].to_string(), &status.to_string());
    let header = |name: &str| headers.get(name).map_or("", |value| value.to_str().unwrap());
    check("type", case["content_type"].as_str().unwrap(), header("content-type"));
    for (name, value) in case["resp_headers"].as_object().into_iter().flatten() {
        // Times, and the size and name of archives.
        let is_framing = is_shared && name == "Transfer-Encoding";
        if !is_framing
            && !matches!(name.as_str(), "Last-Modified" | "Vary" | "Allow")
            && case["body_encoding"].is_null()
        {
            check(name, value.as_str().unwrap(), header(name));
        }
    }
    if case["body_encoding"].is_null() {
        let (expected, text) = (comparable(case["body"].as_str().unwrap_or_default()), comparable(&text));
        let expected = if is_shared { expected.replace("         \"", "\"") } else { expected };
        // The recording has only the beginning of a long answer.
        match expected.split_once("…<truncated") {
            Some((beginning, _)) => check("beginning", beginning, text.get(..beginning.len()).unwrap_or_default()),
            None => check("body", &expected, &text),
        }
    } else {
        check("archive", "PK", text.get(..2).unwrap_or_default());
    }
    (wrong, text)
}

#[tokio::test]
async fn answers_are_those_of_the_recording() {
    replay(StorageSettings::Embedded).await;
}

pub(crate) async fn replay(storage: StorageSettings) {
    let server = Server::with(|settings| {
        settings.compat = Compat::OF_1_4;
        settings.storage = storage;
    })
    .await;
    let client = Client::new();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/recordings/1.4.1/config-api-observed.jsonl");
    let recording = std::fs::read_to_string(path).unwrap();
    let cases = recording.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let (mut kept, mut wrong, mut calls) = (HashMap::new(), Vec::new(), 0);
    for case in cases.filter(|case| case["suite"] == "auth-off") {
        let id = case["id"].as_str().unwrap();
        if id == "ns-create" {
            namespace(&server.node, "h6ns").await;
        }
        if id == "show-pubns-tenant-public" {
            // Later lists would count it.
            assert_eq!(server.ask("DELETE /nacos/v1/cs/configs?dataId=h6.pubns&group=G1").await.status(), 200);
        }
        let is_ours = case["path"].as_str().unwrap().starts_with("/nacos/v1/cs/");
        if !is_ours || LEFT_OUT.iter().any(|(start, _)| id.starts_with(start)) {
            continue;
        }
        let answer = call(&client, server.port, &case, &kept).await;
        let (differing, text) = differences(&case, answer, server.node.database().unwrap().is_shared()).await;
        wrong.extend(differing);
        for (_, name, place) in KEPT.iter().filter(|(of, ..)| *of == id) {
            let answer: Value = serde_json::from_str(&text).unwrap_or_default();
            kept.insert(*name, answer.pointer(place).and_then(Value::as_str).unwrap_or_default().to_owned());
        }
        calls += 1;
    }
    assert!(wrong.is_empty(), "{} of {calls} calls:\n{}", wrong.len(), wrong.join("\n"));
    assert!(calls > 150, "{calls} calls");
    contents_are_searched_for_exact_text(&server).await;
    crate::storages::empty(server.node.database().unwrap()).await;
}

async fn contents_are_searched_for_exact_text(server: &Server) {
    for (name, content) in [("one", "x5%25_y"), ("two", "5%25_y"), ("pattern", "x5abcy"), ("upper", "5%25_Y")] {
        let line = format!("POST /nacos/v1/cs/configs?dataId={name}&group=G&content={content}");
        assert_eq!(server.ask(&line).await.status(), 200);
    }
    let store = &server.node.configs().unwrap().store;
    let mut found = store.containing("", "5%_y").await.unwrap();
    found.sort();
    assert_eq!(found.iter().map(|key| key.as_str()).collect::<Vec<_>>(), ["one+G", "two+G"]);
    assert_eq!(store.containing("h6ns", "5%_y").await.unwrap(), []);
}

async fn namespace(node: &tandem_node::Node, id: &str) {
    let text =
        "INSERT INTO tenant_info (kp, tenant_id, tenant_name, gmt_create, gmt_modified) VALUES ('1', ?, ?, 0, 0)";
    node.database().unwrap().write(vec![sql(text).bind(id).bind(id)]).await.unwrap();
}

/// A client of one node.
#[derive(Clone)]
pub(crate) struct Configs {
    client: Client,
    url: String,
}

impl Configs {
    fn of(port: u16) -> Self {
        Configs { client: Client::new(), url: format!("http://127.0.0.1:{port}/nacos/v1/cs") }
    }

    async fn get(&self, path: &str) -> (u16, String) {
        let answer = self.client.get(format!("{}{path}", self.url)).send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    }

    async fn publish(&self, data_id: &str, content: &str) {
        let url = format!("{}/configs?dataId={data_id}&group=G&content={content}", self.url);
        assert_eq!(self.client.post(url).send().await.unwrap().text().await.unwrap(), "true");
    }

    /// Waits for a change of a configuration whose sum the client has. Returns the answer and when it came.
    fn listen(&self, data_id: &str, md5: &str, address: &str) -> JoinHandle<(String, Instant)> {
        let request = self
            .client
            .post(format!("{}/configs/listener", self.url))
            .header("Long-Pulling-Timeout", "30000")
            .header("X-Forwarded-For", address)
            .header("content-type", "application/x-www-form-urlencoded")
            .body(format!("Listening-Configs={data_id}%02G%02{md5}%01"));
        tokio::spawn(async move { (request.send().await.unwrap().text().await.unwrap(), Instant::now()) })
    }
}

/// Clearly less than the 30 s for which the polls of these tests wait.
const BEFORE_POLL_TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test]
async fn listeners_are_answered_as_soon_as_something_changes() {
    let server = Server::start(true).await;
    let (configs, node) = (Configs::of(server.port), Arc::clone(&server.node));
    configs.publish("a", "1").await;
    let polls = &node.configs().unwrap().polls;
    let waiting: Vec<_> =
        (0..50).map(|_| configs.listen("a", "c4ca4238a0b923820dcc509a6f75849b", "10.0.0.1")).collect();
    let absent = configs.listen("b", "", "10.0.0.1");
    eventually("waiting", async || polls.len() == 51).await;
    configs.publish("a", "1").await;
    assert_eq!(polls.len(), 51, "the same content wakes nobody");
    configs.publish("a", "2").await;
    for listener in waiting {
        // A poll that reaches its timeout gets an empty response.
        assert_eq!(listener.await.unwrap().0, "a%02G%01\n");
    }
    configs.publish("b", "1").await;
    assert_eq!(absent.await.unwrap().0, "b%02G%01\n");
    assert!(polls.is_empty());
}

#[tokio::test]
async fn a_node_that_stops_lets_its_listeners_go() {
    let mut server = Server::start(true).await;
    let listener = Configs::of(server.port).listen("a", "", "10.0.0.1");
    let node = Arc::clone(&server.node);
    eventually("waiting", async || node.configs().unwrap().polls.len() == 1).await;
    let stopped = Instant::now();
    server.stop();
    let (answer, at) = listener.await.unwrap();
    assert_eq!((answer.as_str(), at.duration_since(stopped) < BEFORE_POLL_TIMEOUT), ("", true));
}

#[tokio::test]
async fn a_listener_that_leaves_is_forgotten() {
    let server = Server::start(true).await;
    let listener = Configs::of(server.port).listen("a", "", "10.0.0.1");
    let polls = &server.node.configs().unwrap().polls;
    eventually("waiting", async || polls.len() == 1).await;
    listener.abort();
    eventually("leaving", async || polls.is_empty()).await;
}

/// alibaba/nacos#7059: nginx without further settings asks in HTTP/1.0.
#[tokio::test]
async fn a_proxy_with_http_1_0_gets_its_answer_at_once() {
    let server = Server::start(true).await;
    let polls = &server.node.configs().unwrap().polls;
    let body = "Listening-Configs=a%02G%02%01";
    let request = format!(
        "POST /nacos/v1/cs/configs/listener HTTP/1.0\r\nHost: a\r\nConnection: upgrade\r\nLong-Pulling-Timeout: 30000\r\n\
         Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(("127.0.0.1", server.port)).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    eventually("waiting", async || polls.len() == 1).await;
    Configs::of(server.port).publish("a", "1").await;
    let mut answer = String::new();
    tokio::time::timeout(BEFORE_POLL_TIMEOUT, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    assert!(answer.ends_with("\r\n\r\na%02G%01\n"), "{answer}");
}

/// alibaba/nacos#1839
#[tokio::test]
async fn contents_are_sent_as_they_are() {
    let server = Server::start(true).await;
    let configs = Configs::of(server.port);
    configs.publish("a", "1&type=yaml").await;
    let read = configs.client.get(format!("{}/configs?dataId=a&group=G", configs.url));
    let answer = read.header("accept", "application/json").send().await.unwrap();
    assert_eq!(answer.headers()["content-type"], "text/plain;charset=UTF-8");
    assert_eq!(answer.text().await.unwrap(), "1");
}

#[tokio::test]
async fn who_listens_is_known() {
    let server = Server::start(true).await;
    let configs = Configs::of(server.port);
    let md5 = "c4ca4238a0b923820dcc509a6f75849b";
    configs.publish("a", "1").await;
    let listener = configs.listen("a", md5, "10.1.1.1");
    let node = Arc::clone(&server.node);
    eventually("waiting", async || node.configs().unwrap().polls.len() == 1).await;
    // listeners-by-config, listeners-by-ip, comm-configWatchers, comm-watcherConfigs, comm-watcherConfigs-none
    for (path, expected) in [
        (
            "/configs/listener?dataId=a&group=G",
            format!(r#"{{"collectStatus":200,"lisentersGroupkeyStatus":{{"10.1.1.1":"{md5}"}}}}"#),
        ),
        ("/listener?ip=10.1.1.1", format!(r#"{{"collectStatus":200,"lisentersGroupkeyStatus":{{"a+G":"{md5}"}}}}"#)),
        (
            "/communication/configWatchers?dataId=a&group=G",
            format!(r#"{{"lisentersGroupkeyStatus":{{"10.1.1.1":"{md5}"}}}}"#),
        ),
        ("/communication/watcherConfigs?ip=10.1.1.1", format!(r#"{{"lisentersGroupkeyStatus":{{"a+G":"{md5}"}}}}"#)),
        ("/communication/watcherConfigs?ip=10.1.1.9", r#"{"lisentersGroupkeyStatus":{}}"#.to_owned()),
    ] {
        assert_eq!(configs.get(path).await, (200, expected), "{path}");
    }
    listener.abort();
}

#[tokio::test]
async fn capacities_are_shown_and_set() {
    let server = Server::start(true).await;
    let configs = Configs::of(server.port);
    configs.publish("a", "1").await;
    let capacity = |quota: u32, max_size: u32| {
        format!(
            r#"{{"code":200,"message":null,"data":{{"id":"1","quota":{quota},"usage":1,"maxSize":{max_size},"maxAggrCount":10000,"maxAggrSize":1024,"gmtCreate":null,"gmtModified":null,"group":"G"}}}}"#
        )
    };
    assert_eq!(configs.get("/capacity?group=G").await, (200, capacity(200, 102_400)));
    let url = format!("{}/capacity?group=G&quota=300&maxSize=2048", configs.url);
    let set = configs.client.post(url).send().await.unwrap().text().await.unwrap();
    assert_eq!(set, r#"{"code":200,"message":"成功更新group为G的容量信息配置","data":true}"#);
    assert_eq!(configs.get("/capacity?group=G").await, (200, capacity(300, 2048)));
    // cap-none, cap-blank-tenant
    let refused = |message: &str| (400, format!(r#"{{"code":400,"message":"{message}","data":null}}"#));
    assert_eq!(configs.get("/capacity").await, refused("参数group和tenant不能同时为空"));
    assert_eq!(configs.get("/capacity?tenant=").await, refused("tenant不能为空字符串"));
}

/// Returns a client of the configuration API for each node.
pub(crate) fn configs_of(nodes: &[Node; 3]) -> [Configs; 3] {
    nodes.each_ref().map(|node| Configs::of(node.port))
}

/// Time in which a change must reach every node.
const SPREAD_MAX: Duration = Duration::from_secs(10);

/// A change at any node reaches the listeners of every other; writes from all nodes at once leave the same on all.
pub(crate) async fn changes_reach_every_node(configs: &[Configs; 3]) {
    for (at, publisher) in configs.iter().enumerate() {
        let name = format!("at{at}");
        publisher.publish(&name, "1").await;
        for reader in configs {
            let answer = eventually_ok(SPREAD_MAX, async || {
                let answer = reader.get(&format!("/configs?dataId={name}&group=G")).await;
                if answer.0 == 200 { Ok(answer) } else { Err(format!("{name}: {answer:?}")) }
            })
            .await;
            assert_eq!(answer, (200, "1".to_owned()), "{name}");
        }
        let waiting: Vec<_> =
            configs.iter().map(|reader| reader.listen(&name, "c4ca4238a0b923820dcc509a6f75849b", "10.0.0.1")).collect();
        tokio::time::sleep(Duration::from_millis(300)).await;
        let published = Instant::now();
        publisher.publish(&name, "2").await;
        for (reader, listener) in configs.iter().zip(waiting) {
            let (answer, at) = listener.await.unwrap();
            println!("{name}: a listener was told after {:?}", at.saturating_duration_since(published));
            assert_eq!(answer, format!("{name}%02G%01\n"));
            assert_eq!(reader.get(&format!("/configs?dataId={name}&group=G")).await.1, "2");
        }
    }
    let writes = (0..300).map(|number| {
        let configs = configs[number % 3].clone();
        async move { configs.publish(&format!("many{}", number % 20), &number.to_string()).await }
    });
    futures::future::join_all(writes).await;
    for number in 0..20 {
        let path = format!("/configs?dataId=many{number}&group=G");
        eventually_ok(SPREAD_MAX, async || {
            let found = futures::future::join_all(configs.iter().map(|reader| reader.get(&path))).await;
            let agree = found.iter().all(|answer| answer.0 == 200 && *answer == found[0]);
            agree.then_some(()).ok_or_else(|| format!("{path}: {found:?}"))
        })
        .await;
        for reader in configs {
            let history = reader.get(&format!("/history?search=accurate&dataId=many{number}&group=G")).await.1;
            assert!(history.starts_with(r#"{"totalCount":15,"#), "{history:.100}");
        }
    }
}

pub(crate) fn mysql_flags(port: u16) -> Vec<String> {
    let url = format!("-Ddb.url.0=jdbc:mysql://127.0.0.1:{port}/nacos?serverTimezone=UTC");
    ["-Dspring.datasource.platform=mysql", &url, "-Ddb.user=probe", "-Ddb.password=secret"].map(str::to_owned).to_vec()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a database; .ci/acceptance runs it"]
async fn with_database_nodes_with_one_database_serve_the_same() {
    let Some(database) = MariaDb::start() else { return };
    database.command("select 1").await;
    let mut nodes = cluster_with(&mysql_flags(database.port));
    let configs = configs_of(&nodes);
    changes_reach_every_node(&configs).await;
    // What a node serves does not depend on the database.
    database.pause(true);
    assert_eq!(configs[0].get("/configs?dataId=at1&group=G").await, (200, "2".to_owned()));
    database.pause(false);
    // A write that nobody was told of.
    let text =
        "INSERT INTO nacos.config_info (data_id, group_id, tenant_id, content, md5) VALUES ('sql', 'G', '', '1', 'x')";
    database.command(text).await;
    let text = "INSERT INTO nacos.his_config_info (id, data_id, group_id, tenant_id, content, op_type) \
                VALUES (0, 'sql', 'G', '', '1', 'I')";
    database.command(text).await;
    for port in nodes.each_ref().map(|node| node.port) {
        let line = "GET /nacos/v1/cs/configs?dataId=sql&group=G";
        until("the row is found", || ask(port, line).is_some_and(|(status, _)| status == 200));
    }
    nodes[2].kill();
    configs[0].publish("at1", "3").await;
    nodes[2].start();
    nodes.iter().for_each(Node::until_ready);
    assert_eq!(configs[2].get("/configs?dataId=at1&group=G").await, (200, "3".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_without_a_database_server_keep_configurations_in_their_log() {
    let mut nodes = cluster();
    let configs = configs_of(&nodes);
    changes_reach_every_node(&configs).await;
    nodes[2].kill();
    // A write that is forwarded to a dead leader has an unknown outcome.
    let leaders = [0, 1].map(|index| format!(r#""leader":"127.0.0.1:{}""#, nodes[index].port - 1000));
    until("a running node leads", || {
        let (_, report) = ask(nodes[0].port, "GET /nacos/v1/core/cluster/self").unwrap();
        leaders.iter().any(|leader| report.contains(leader))
    });
    configs[0].publish("at1", "3").await;
    nodes[2].start();
    nodes.iter().for_each(Node::until_ready);
    assert_eq!(configs[2].get("/configs?dataId=at1&group=G").await, (200, "3".to_owned()));
}

/// Publications of each round, and their writers. With one writer, most kills would fall between two requests.
const PUBLICATIONS: usize = 1000;
const WRITERS: usize = 4;

/// Kills a node several times during 1,000 publications, and reads all that were acknowledged from the next one.
async fn acknowledged_publications_survive_kills(more: &[String]) {
    let mut node = standalone_with(more.to_vec());
    let configs = Configs::of(node.port);
    for round in 0..sweep::size(2, 5) {
        let count = Arc::new(AtomicUsize::new(0));
        let writers = (0..WRITERS).map(|first| {
            let (writer, count) = (configs.clone(), Arc::clone(&count));
            tokio::spawn(async move {
                let mut acknowledged = Vec::new();
                for number in (first..PUBLICATIONS).step_by(WRITERS) {
                    let url = format!("{}/configs?dataId=r{round}n{number}&group=G&content={number}", writer.url);
                    let Ok(answer) = writer.client.post(url).send().await else { break };
                    if answer.text().await.is_ok_and(|text| text == "true") {
                        acknowledged.push(number);
                        count.fetch_add(1, Ordering::Relaxed);
                    }
                }
                acknowledged
            })
        });
        let writers: Vec<_> = writers.collect();
        // Each round ends at another place.
        eventually("the publications", async || count.load(Ordering::Relaxed) > 20 + 180 * round).await;
        node.kill();
        let acknowledged: Vec<_> =
            futures::future::join_all(writers).await.into_iter().flat_map(Result::unwrap).collect();
        assert!(acknowledged.len() < PUBLICATIONS, "the kill came too late");
        node.start().until_ready();
        for number in &acknowledged {
            let path = format!("/configs?dataId=r{round}n{number}&group=G");
            assert_eq!(configs.get(&path).await, (200, number.to_string()), "{round}: of {}", acknowledged.len());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_acknowledged_publication_is_lost_by_a_kill() {
    acknowledged_publications_survive_kills(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a database; .ci/acceptance runs it"]
async fn with_database_no_acknowledged_publication_is_lost_by_a_kill_with_mysql() {
    let Some(database) = MariaDb::start() else { return };
    database.command("select 1").await;
    acknowledged_publications_survive_kills(&mysql_flags(database.port)).await;
}
