//! Fuzz targets (see [`tandem_raft::fuzz`]) for everything in this crate that reads foreign bytes.

use std::io::Cursor;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_ai::library::{Kind, Package};
use tandem_auth::resource;
use tandem_auth::token::TokenSigner;
use tandem_cluster::conf_syntax;
use tandem_cluster::member::{Member, Outcome};
use tandem_common::compat::Compat;
use tandem_distro::from_strangers;
use tandem_grpc as grpc;
use tandem_http_api::form::Pairs;
use tandem_http_api::{guard, routes, server};
use tandem_java::charset::Charset;
use tandem_java::jackson;
use tandem_naming::datum::keys::Key;
use tandem_naming::datum::{health, instances, overrides, record};
use tandem_naming::model::{health_checker, metadata, selector};
use tandem_naming::push::acknowledged;
use tandem_node::Node;
use tandem_persistent::state::archive;
use tandem_persistent::state::command::Command;
use tandem_raft::fuzz::Target;
use tandem_settings::Settings;
use tandem_settings::auth::SigningKey;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

/// Bytes on a connection to the HTTP port: heads, forms, beats, metadata, instance lists, checksums, reports and
/// changes, including their effect on the node.
pub const HTTP: Target = Target { name: "http", run: http, seeds: http_seeds };
/// Everything that does not arrive in an HTTP request: acknowledgements of pushes, answers of members, log entries,
/// snapshots.
pub const TEXT: Target = Target { name: "text", run: text, seeds: text_seeds };
/// Connections after which the node is replaced, because it keeps the data that it receives.
const CONNECTIONS_PER_NODE: u32 = 2000;
/// The port of the member that this node is, so that seeds can speak as that member.
const PORT: u16 = 8848;

struct Place {
    runtime: Runtime,
    port: u16,
    connections_left: u32,
}

impl Place {
    /// Time is paused: it jumps ahead as soon as every task waits. A request that is cut off in the middle therefore
    /// costs no waiting.
    fn new() -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build()?;
        let port = runtime.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let port = listener.local_addr()?.port();
            let node = Node::new(Settings {
                compat: Compat::OF_1_4,
                ..Settings::loopback(std::env::temp_dir().join("tandem-fuzz"), PORT)
            });
            node.status.consensus_is_ready();
            node.status.started();
            tokio::spawn(server::serve(listener, None, Arc::clone(&node), std::future::pending()));
            // Time moves in small steps, so that it does not jump over messages that are under way.
            tokio::spawn(async {
                loop {
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            });
            std::io::Result::Ok(port)
        })?;
        Ok(Place { runtime, port, connections_left: CONNECTIONS_PER_NODE })
    }

    fn send(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.connections_left -= 1;
        self.runtime.block_on(async {
            let mut stream = TcpStream::connect(("127.0.0.1", self.port)).await?;
            stream.write_all(bytes).await?;
            let mut answers = Vec::new();
            stream.read_to_end(&mut answers).await?;
            Ok(())
        })
    }
}

fn http(bytes: &[u8]) {
    static PLACE: Mutex<Option<Place>> = Mutex::new(None);
    let mut place = PLACE.lock();
    if place.as_ref().is_none_or(|place| place.connections_left == 0) {
        *place = Place::new().ok();
    }
    // If the node ends a connection early, that is an answer, too.
    let _ = place.as_mut().map(|place| place.send(bytes));
}

fn http_seeds() -> Vec<Vec<u8>> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/recordings/1.4.1/naming-api-observed.jsonl.gz");
    let recorded = tandem_text::open_unpacked(&file).and_then(std::io::read_to_string);
    let recorded = recorded.unwrap_or_else(|error| panic!("cannot read {}: {error}", file.display()));
    let mut seeds: Vec<Vec<u8>> = recorded.lines().filter_map(recorded_request).collect();
    let datum = r#"{"com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@s":{"key":"com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@s","value":{"instanceList":[{"ip":"1.1.1.1","port":80,"weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,"clusterName":"DEFAULT","serviceName":"DEFAULT_GROUP@@s","metadata":{"a":"b"},"lastBeat":1795244586200}]},"timestamp":1}}"#;
    let changes = r#"{"session":"","sequence":1,"services":[{"namespace":"public","name":"DEFAULT_GROUP@@s","put":[],"gone":[{"ip":"1.1.1.1","port":80,"cluster":"DEFAULT","until":1}]}]}"#;
    let report = r#"{"ip":"127.0.0.1","port":8848,"state":"UP","extendInfo":{"version":"1.4.1","raftPort":"7848"},"address":"127.0.0.1:8848","failAccessCnt":0,"abilities":{}}"#;
    for (line, body) in [
        ("PUT /nacos/v1/ns/distro/datum", datum),
        (
            "PUT /nacos/v1/ns/distro/checksum?source=127.0.0.1:8848",
            r#"{"com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@s":"0"}"#,
        ),
        (
            "GET /nacos/v1/ns/distro/datum",
            r#"{"keys":"com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@s"}"#,
        ),
        ("POST /nacos/v1/ns/distro/tandem/changes", changes),
        ("POST /nacos/v1/ns/distro/tandem/digest", "1-0000000000000001"),
        (
            "POST /nacos/v1/ns/distro/tandem/writes",
            r#"[{"params":[["serviceName","s"],["ip","1.1.1.1"],["port","80"]],"accept":"*/*"}]"#,
        ),
        (
            "POST /nacos/v1/ns/distro/tandem/writes",
            r#"[{"params":[],"typed":{"namespace":"public","name":"G@@s","action":{"register":[{"ip":"1.1.1.1","port":80,"tandem":{"connection":"c","twins":[{"weight":2}]}}]}}}]"#,
        ),
        ("POST /nacos/v1/ns/distro/tandem/beats", r#"[["public","DEFAULT_GROUP@@s","DEFAULT","1.1.1.1",80,1]]"#),
        ("POST /nacos/v1/ns/distro/tandem/clients", r#"{"127.0.0.1:8848/1":1}"#),
        ("POST /nacos/v1/ns/distro/tandem/logouts", r#"{"0123456789abcdef0123456789abcdef":1}"#),
        (
            "POST /nacos/v1/ns/distro/tandem/client-changes",
            r#"{"header":{"holder":"h","pulse":1,"silence":0,"head":1,"digest":0,"after":0,"through":1},"publications":[{"revision":1,"connection":"c","namespace":"public","name":"G@@s","at":1,"confirmed":1,"held":[[{"ip":"1.1.1.1","port":80}]],"withdrawn":[{"ip":"1.1.1.1","port":81,"cluster":"DEFAULT"}]}]}"#,
        ),
        ("POST /nacos/v1/core/cluster/report", report),
        ("POST /nacos/v1/core/cluster/server/leave", r#"["127.0.0.2:8848"]"#),
        ("POST /nacos/v1/core/ops/raft", r#"{"command":"transferLeader","value":"127.0.0.1:7848"}"#),
    ] {
        let length = body.len();
        seeds.push(format!("{line} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nTandem-Node: 127.0.0.1:8848\r\nContent-Length: {length}\r\n\r\n{body}").into_bytes());
    }
    let form = "serviceName=s&ip=1.1.1.1&port=80&metadata=%7B%22a%22%3A%22b%22%7D";
    for route in routes::all().iter().filter(|route| !route.path.starts_with("/v1/")) {
        let (method, path, more) = (route.method, route.path, "weight=2&dataId=d&groupName=G&pageNo=1&pageSize=9");
        seeds.push(
            format!("{method} /nacos{path}?{form}&{more} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
                .into_bytes(),
        );
    }
    seeds.push(format!("POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nTransfer-Encoding: chunked\r\n\r\n{:x}\r\n{form}\r\n0\r\n\r\n", form.len()).into_bytes());
    seeds.push(b"POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: x\r\nContent-Type: multipart/form-data; boundary=B\r\nContent-Length: 65\r\n\r\n--B\r\nContent-Disposition: form-data; name=\"ip\"\r\n\r\n1.1.1.1\r\n--B--\r\n".to_vec());
    seeds
}

/// A recorded request, on a connection that ends after it.
fn recorded_request(line: &str) -> Option<Vec<u8>> {
    let recorded: serde_json::Value = serde_json::from_str(line).ok()?;
    let params = recorded["params"].as_array()?.iter().filter_map(|pair| {
        let encoded = |at: usize| {
            let text = pair.get(at)?.as_str()?;
            Some(percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string())
        };
        Some(format!("{}={}", encoded(0)?, encoded(1)?))
    });
    let (method, path) = (recorded["method"].as_str()?, recorded["path"].as_str()?);
    let query = params.collect::<Vec<_>>().join("&");
    Some(format!("{method} {path}?{query} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").into_bytes())
}

fn text(bytes: &[u8]) {
    let _ = acknowledged(bytes);
    grpc::parse(bytes);
    let _ = instances::read_map(bytes);
    let _ = from_strangers::keys(bytes);
    let _ = jackson::read_bytes::<Member>(bytes);
    let _ = Outcome::of_answer(200, bytes);
    let _ = Command::read(bytes);
    let _ = archive::unpack(Cursor::new(bytes));
    let _ = tandem_config::archive::read(bytes);
    let _ = [Kind::Skill, Kind::AgentSpec].map(|kind| Package::unpack(kind, bytes));
    let _ = tandem_text::Text::decode(bytes).map(|text| text.properties());
    let _ = Key::of(bytes);
    let _ = record::meta(bytes);
    let _ = record::list(bytes);
    let _ = record::switches(bytes);
    let _ = overrides::service(bytes);
    let _ = (overrides::read(bytes), overrides::address(bytes), health::address(bytes));
    let mut pairs = Pairs::at_most(1000);
    pairs.add_urlencoded(bytes);
    pairs.add_multipart("B", bytes);
    let _ = Charset::named("GBK").map(|charset| pairs.add_spring_form(bytes, charset));
    pairs.into_params(true);
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let _ = metadata::parse(text);
    let _ = selector::parse(text);
    let _ = health_checker::parse(text);
    let _ = conf_syntax::parse(text);
    let _ = guard::basic_login(text);
    let _ = tandem_common::yaml::flatten(text, &mut |_| Ok(()));
    let _ = TokenSigner::new(SigningKey::random(), 1).user(text, 0);
    let (pattern, name) = text.split_once(' ').unwrap_or((text, text));
    resource::is_match(pattern, name);
}

fn text_seeds() -> Vec<Vec<u8>> {
    [
        r#"{"type":"push-ack","lastRefTime":"2103804206713","data":""}"#,
        r#"{"k":{"key":"k","value":{"instanceList":[{"ip":"1.1.1.1","port":"80","weight":1,"metadata":{"a":null}}]},"timestamp":1}}"#,
        r#"{"key":"k","value":{"name":"g@@s","protectThreshold":0.5,"metadata":{"a":"b"},"selector":{"type":"label","expression":"CONSUMER.label.a = PROVIDER.label.a"},"clusterMap":{"C":{"name":"C","healthChecker":{"type":"HTTP","path":"/x","headers":"a:b","expectedResponseCode":201},"defCkport":81,"defIPPort":81}}}}"#,
        r#"{"ip":"1.1.1.1","port":8848,"state":"UP","extendInfo":{"raftPort":"7848"},"address":"1.1.1.1:8848","failAccessCnt":0}"#,
        r#"{"type":"TCP"}"#,
        "CONSUMER.label.a = PROVIDER.label.a & CONSUMER.label.b = PROVIDER.label.b",
        "# members\n10.0.0.1:8848\n[::1]:8848,host\r\n",
        "a=b,c=d",
        "metadata:\n- &a {dataId: \"a\", group: G}\n- <<: *a\n  desc: |\n    text\n---\n",
        "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6MTc5NzU2MDg1OX0.vNTAVG3j92st5LDijCgvjyJflU4zzRcqPfq58zLgu5w",
        "dev:*:config/* dev:G:config/a",
        "Basic bmFjb3M6bmFjb3M=",
        r#"{"groupKeyPattern":"public>>G>>a*","watchType":"WATCH","receivedGroupKeys":["a+G"]}"#,
        r#"[[{"ip":"1.1.1.1","port":80,"cluster":"C"},{"weight":1.0,"enabled":false,"metadata":{"a":"b"}}]]"#,
        "serviceName=s&a=%20&a=+&a",
        "--B\r\nContent-Disposition: form-data; name=\"ip\"\r\n\r\n127.1.14.5\r\n--B--\r\n",
        r#"{"serviceName":"s","instance":{"port":1},"instances":[{}],"configListenContexts":[{"md5":""}],"additionMap":{}}"#,
        "\u{12}\u{5}\u{1a}\u{3}abc\u{1a}\u{4}\u{12}\u{2}{}",
    ]
    .map(|seed| seed.as_bytes().to_vec())
    .to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_take_any_bytes() {
        HTTP.check(&[]);
        TEXT.check(&[]);
    }
}
