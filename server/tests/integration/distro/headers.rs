//! Compares requests to official nodes with those that official nodes send each other (compat/spec/distro.md §6,
//! compat/spec/membership.md §6.1).

use tandem_cluster::members::Members;
use tandem_common::compat::Compat;
use tandem_common::peers::PeerError;
use tandem_common::peers::client::PeerClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

/// A server that answers every request with `ok` and reports the head of each.
pub(super) async fn listener() -> (String, tokio::sync::mpsc::UnboundedReceiver<String>) {
    answering("200", "ok").await
}

/// The same with another answer. `PORT` in it stands for the port of the server.
pub(super) async fn answering(
    status: &'static str,
    answer: &'static str,
) -> (String, tokio::sync::mpsc::UnboundedReceiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let answer = answer.replace("PORT", address.rsplit_once(':').unwrap().1);
    let answer = format!("HTTP/1.1 {status} \r\nContent-Length: {}\r\n\r\n{answer}", answer.len());
    let (heads, received) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let (heads, answer) = (heads.clone(), answer.clone());
            tokio::spawn(async move {
                let mut text = Vec::new();
                while stream.read_buf(&mut text).await.unwrap() > 0 {
                    let whole = String::from_utf8_lossy(&text).into_owned();
                    let Some((head, body)) = whole.split_once("\r\n\r\n") else { continue };
                    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
                    if body.len() >= length.map_or(0, |length| length.parse().unwrap()) {
                        heads.send(head.to_owned()).unwrap();
                        stream.write_all(answer.as_bytes()).await.unwrap();
                        text.clear();
                    }
                }
            });
        }
    });
    (address, received)
}

/// A node next to an official one at this address, and a service that the official one owns.
pub(super) async fn beside(official: &str) -> (Cluster, ServiceId) {
    let cluster = Cluster::start(1).await;
    let entry = |port| Entry { host: "127.0.0.1".to_owned(), port };
    let port = official.rsplit_once(':').unwrap().1.parse().unwrap();
    let members = &cluster.node(0).members;
    members.replace(&[entry(cluster.addresses[0].port()), entry(port)]);
    let name =
        (0..).map(|n| format!("DEFAULT_GROUP@@official{n}")).find(|name| !members.responsible(name, true)).unwrap();
    let id = ServiceId::new("public", name);
    (cluster, id)
}

/// First line and sorted headers, because their order has no meaning. `Accept: */*` is dropped, because it equals a
/// missing header.
fn sorted(head: &str) -> Vec<String> {
    let mut lines: Vec<String> = head.lines().map(str::to_owned).filter(|line| line != "Accept: */*").collect();
    lines[1..].sort();
    lines
}

/// The client of 127.0.0.1:9201, which has `peer` in its member list.
fn client_of(peer: &str, identity: Option<&(String, String)>) -> PeerClient {
    let members =
        Members::new(&Settings { standalone: false, compat: Compat::OF_1_4, ..Settings::loopback("/nowhere", 9201) });
    members.replace(&[Entry { host: "127.0.0.1".to_owned(), port: peer.rsplit_once(':').unwrap().1.parse().unwrap() }]);
    PeerClient::new("127.0.0.1:9201", Box::new(move |address| members.is_member(address)), "/nacos", identity)
}

#[tokio::test(start_paused = true)]
async fn every_call_carries_the_official_headers() {
    count_only_idle_time();
    let (peer, mut heads) = listener().await;
    let client = client_of(&peer, None);
    let mut expect = async |text: &str| {
        let expected = sorted(&text.replace("PEER", &peer));
        assert_eq!(sorted(&heads.recv().await.unwrap()), expected);
    };
    client.push(&peer, b"{\"k\":1}".to_vec(), None).await.unwrap();
    expect(
        "PUT /nacos/v1/ns/distro/datum HTTP/1.1\nContent-Type: application/json;charset=UTF-8\n\
         Accept-Charset: UTF-8\nAccept-Encoding: gzip,deflate,sdch\nUser-Agent: Nacos-Server:1.4.1\n\
         Content-Encoding: gzip\nConnection: Keep-Alive\nClient-Version: 1.4.1\nHost: PEER\nContent-Length: 7",
    )
    .await;
    client.verify(&peer, b"{}".to_vec().into(), None).await.unwrap();
    expect(
        "PUT /nacos/v1/ns/distro/checksum?source=127.0.0.1:9201 HTTP/1.1\n\
         Content-Type: application/json;charset=UTF-8\nAccept-Charset: UTF-8\nAccept-Encoding: gzip\n\
         User-Agent: Nacos-Server:1.4.1\nConnection: Keep-Alive\nClient-Version: 1.4.1\nHost: PEER\n\
         Content-Length: 2",
    )
    .await;
    client.datum(&peer, &["a".to_owned(), "b".to_owned()]).await.unwrap();
    expect(
        "GET /nacos/v1/ns/distro/datum HTTP/1.1\nContent-Type: application/json;charset=UTF-8\n\
         Accept-Charset: UTF-8\nAccept-Encoding: gzip\nHost: PEER\nConnection: Keep-Alive\n\
         User-Agent: Apache-HttpClient/4.5 (Java/1.8.0_282)\nContent-Length: 14",
    )
    .await;
    // Only a node that does not know yet whether the member is a Tandem node adds its ring.
    for (ring, added) in [(None, ""), (Some("ring"), "\nTandem-Node: 127.0.0.1:9201\nTandem-Ring: ring")] {
        client.datums(&peer, SOON, ring).await.unwrap();
        let official = "GET /nacos/v1/ns/distro/datums?encoding=UTF-8&nofix=1 HTTP/1.1\n\
             Content-Type: application/x-www-form-urlencoded;charset=UTF-8\nAccept-Charset: UTF-8\n\
             Accept-Encoding: gzip\nClient-Version: 1.4.1\nUser-Agent: Nacos-Server:1.4.1\nConnection: Keep-Alive\n\
             Request-Source: 127.0.0.1:9201\nHost: PEER";
        expect(&format!("{official}{added}")).await;
    }
    client.status(&peer, "{}".to_owned()).await.unwrap();
    expect(
        "POST /nacos/v1/ns/service/status HTTP/1.1\nContent-Type: application/json;charset=UTF-8\n\
         Accept-Charset: UTF-8\nAccept-Encoding: gzip\nHost: PEER\nConnection: Keep-Alive\n\
         User-Agent: Nacos-Server:1.4.1\nContent-Length: 2",
    )
    .await;
    client.statuses(&peer, "public", "DEFAULT_GROUP@@h2p0").await.unwrap();
    expect(
        "GET /nacos/v1/ns/instance/statuses?key=public%23%23DEFAULT_GROUP%40%40h2p0&encoding=UTF-8&nofix=1 \
         HTTP/1.1\nContent-Type: application/x-www-form-urlencoded;charset=UTF-8\nAccept-Charset: UTF-8\n\
         Accept-Encoding: gzip,deflate,sdch\nClient-Version: 1.4.1\nUser-Agent: Nacos-Server:1.4.1\n\
         Connection: Keep-Alive\nContent-Encoding: gzip\nRequest-Source: 127.0.0.1:9201\nHost: PEER",
    )
    .await;
}

/// The addresses come from other nodes, and every call would contain the identity of the cluster.
#[tokio::test(start_paused = true)]
async fn only_members_are_called() {
    count_only_idle_time();
    let (stranger, mut heads) = listener().await;
    let cluster = Cluster::start(2).await;
    let (at, node) = (cluster.addresses[0], cluster.node(0));
    let id = cluster.service_of(1, "theirs");
    register(cluster.node(1), &id, 1);
    within("pushed", SOON, || seen(node, &id).is_some()).await;

    let checksums = format!(r#"{{"com.alibaba.nacos.naming.iplist.ephemeral.public##{}":"other"}}"#, id.name);
    let statuses = format!(r#"{{"namespaceId":"public","serviceName2Checksum":{{"{}":"other"}}}}"#, id.name);
    let json = "content-type: application/json";
    for source in [stranger.clone(), format!("{stranger}/x?"), format!("{}@{stranger}", cluster.addresses[1])] {
        let uri = format!("/nacos/v1/ns/distro/checksum?source={source}");
        let (status, _, body) = raw::call(at, "PUT", &uri, &[json], &checksums).await;
        assert_eq!((status, body.as_str()), (200, "ok"), "{source}");
        node.distro.receive_status(&source, &statuses);
    }
    let report = serde_json::json!({ "clientIP": stranger, "statuses": statuses }).to_string();
    let (_, _, body) = raw::call(at, "POST", "/nacos/v1/ns/service/status", &[json], &report).await;
    assert_eq!(body, format!("caused: ip: {stranger} is not in serverlist;"));

    // The client refuses every call to a stranger.
    let client = node.distro.client();
    let refused = Some(PeerError::NoMember);
    assert_eq!(client.push(&stranger, b"{}".to_vec(), None).await.err(), refused);
    assert_eq!(client.datums(&stranger, SOON, None).await.err(), refused);
    assert_eq!(client.reach(&stranger, SOON).await.err(), refused);
    let forwarded = client.forward(http::Method::PUT, &stranger, "/", &http::HeaderMap::new(), "x".into()).await;
    assert_eq!(forwarded.err(), refused);

    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(heads.try_recv().is_err(), "no member, and called");
    assert_eq!(seen(node, &id), Some(vec![(1, true)]));
}

#[tokio::test(start_paused = true)]
async fn a_compressed_answer_is_read() {
    count_only_idle_time();
    use std::io::Write as _;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peer = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(b"{\"ips\":[]}").unwrap();
        let body = encoder.finish().unwrap();
        let head = format!("HTTP/1.1 200 \r\nContent-Encoding: gzip\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all(&[head.as_bytes(), &body].concat()).await.unwrap();
    });
    let client = client_of(&peer, None);
    assert_eq!(client.statuses(&peer, "public", "a@@b").await.unwrap(), "{\"ips\":[]}");
}

/// An official node gets whole lists and never one of Tandem's own paths. A silent node delays no other.
#[tokio::test(start_paused = true)]
async fn an_official_member_sees_official_messages_only() {
    count_only_idle_time();
    let (official, mut heads) = listener().await;
    let cluster = Cluster::start(2).await;
    let port = official.rsplit_once(':').unwrap().1.parse().unwrap();
    let mut entries: Vec<Entry> =
        cluster.addresses.iter().map(|one| Entry { host: "127.0.0.1".to_owned(), port: one.port() }).collect();
    entries.push(Entry { host: "127.0.0.1".to_owned(), port });
    for node in 0..2 {
        cluster.node(node).members.replace(&entries);
        cluster.node(node).members.accept_report(Member::own("127.0.0.1", port).as_official(), 1);
    }
    let id = cluster.service_of(0, "mixed");
    for port in 1..=3 {
        register(cluster.node(0), &id, port);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    within("at the Tandem peer", SOON, || seen(cluster.node(1), &id).is_some_and(|list| list.len() == 3)).await;
    for head in heads_with_a_push(&cluster, &mut heads).await {
        assert!(!head.to_ascii_lowercase().contains("tandem"), "{head}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_push_names_its_sender_to_a_member_that_has_not_reported() {
    count_only_idle_time();
    let (unknown, mut heads) = listener().await;
    let (cluster, _) = beside(&unknown).await;
    for head in heads_with_a_push(&cluster, &mut heads).await {
        assert!(!head.contains("/tandem/"), "{head}");
        assert_eq!(head.contains("Tandem-Node"), head.starts_with(PUSH), "{head}");
    }
}

/// All heads up to a pause after a push. Keeps writing, because the task for a new member begins a moment after it is listed.
async fn heads_with_a_push(cluster: &Cluster, heads: &mut tokio::sync::mpsc::UnboundedReceiver<String>) -> Vec<String> {
    let (mut all, mut port) = (Vec::new(), 0);
    let reading = async {
        while !all.iter().any(|head: &String| head.starts_with(PUSH)) {
            port += 1;
            register(cluster.node(0), &cluster.service_of(0, "pushed"), port);
            while let Ok(head) = tokio::time::timeout(Duration::from_millis(300), heads.recv()).await {
                all.push(head.unwrap());
            }
        }
    };
    assert!(tokio::time::timeout(10 * SOON, reading).await.is_ok(), "no push: {all:?}");
    all
}

const PUSH: &str = "PUT /nacos/v1/ns/distro/datum HTTP/1.1";
