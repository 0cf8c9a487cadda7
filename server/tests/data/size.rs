//! The largest configuration, and archives that do not fit into a request of the usual size.

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tandem_common::limits::CONTENT_BYTES_MAX;
use tandem_test_support::mariadb::MariaDb;

use super::moving::on_mysql;
use super::node::{Node, cluster_with, standalone};

fn takes_10_mib_and_no_more(writer: &Node, readers: &[Node]) {
    // A form and JSON both make more of a quotation mark.
    let [sent, content] = ["%22", "\""].map(|mark| format!("{mark}{}", "x".repeat(63)).repeat(CONTENT_BYTES_MAX / 64));
    writer.publish("large", &sent);
    readers.iter().for_each(|node| node.until("it serves it", |node| node.read("large").1 == content));
    for (sent, status) in [("x".repeat(CONTENT_BYTES_MAX + 1), 500), ("x".repeat(4 * CONTENT_BYTES_MAX), 413)] {
        let refusal = writer.try_publish("larger", &sent);
        assert!(refusal.0 == status && refusal.1.contains("10 MiB"), "{refusal:?}");
    }
}

#[test]
fn an_embedded_cluster_takes_10_mib_and_no_more() {
    // Unoptimised nodes take seconds for this write on a busy machine.
    let nodes = cluster_with(&[
        "-Dnacos.core.protocol.raft.data.rpc_request_timeout_ms=60000",
        "-Dnacos.core.protocol.raft.data.election_timeout_ms=3000",
    ]);
    let follower =
        nodes.iter().find(|node| node.metric(r#"nacos_monitor{module="naming",name="leaderStatus"}"#) == Some(0.0));
    takes_10_mib_and_no_more(follower.unwrap(), &nodes);
}

#[test]
fn mysql_takes_10_mib_and_no_more() {
    let Some(server) = MariaDb::start() else { return };
    let mut node = Node { flags: on_mysql(&server, "nacos"), ..Node::new() };
    node.start().until_ready();
    takes_10_mib_and_no_more(&node, std::slice::from_ref(&node));
}

#[test]
fn what_a_node_exports_a_node_imports() {
    let (source, target, mut random) = (standalone(), standalone(), SmallRng::seed_from_u64(1));
    let content = |_| (0..500_000).map(|_| char::from(random.sample(rand::distr::Alphanumeric))).collect();
    let contents: Vec<String> = (0..13).map(content).collect();
    for (number, content) in contents.iter().enumerate() {
        source.write("POST /v1/cs/configs", &format!("dataId=app{number}&group=G&appName=a%3Db&content={content}"));
    }
    let (status, archive) = source.call("GET /v1/cs/configs?export=true&ids=", "Accept: */*", b"");
    assert!(status == 200 && archive.len() > 4 << 20, "{status} {}", archive.len());
    target.publish("app0", "overwritten");
    let head = "--edge\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let end = "\r\n--edge\r\nContent-Disposition: form-data; name=\"policy\"\r\n\r\nOVERWRITE\r\n--edge--\r\n";
    let import = |parts: &[&[u8]]| {
        let kind = "Content-Type: multipart/form-data; boundary=edge";
        let (status, answer) = target.call("POST /v1/cs/configs?import=true&namespace=", kind, &parts.concat());
        (status, String::from_utf8(answer).unwrap())
    };

    let mut damaged = archive.clone();
    damaged[archive.len() * 9 / 10] ^= 1;
    assert!(import(&[head.as_bytes(), &damaged, end.as_bytes()]).1.contains(r#""succCount":0"#));
    assert_eq!(import(&[head.as_bytes(), &archive]).0, 400);
    assert_eq!((target.read("app0").1.as_str(), target.read("app1").0), ("overwritten", 404));

    let answer = import(&[head.as_bytes(), &archive, end.as_bytes()]);
    assert!(answer.1.contains(r#""succCount":13"#), "{answer:?}");
    assert!(contents.iter().enumerate().all(|(number, content)| target.read(&format!("app{number}")).1 == *content));
}
