//! `tandem verify` at Tandem nodes. `jvm/verify.rs` has real Nacos.

use std::io::Write as _;

use tandem_targets::launch;
use tandem_test_support::process::ports;
use tandem_test_support::sweep;
use tandem_test_support::wait::{PATIENCE, eventually_ok};

use crate::verifying::{self, SECRET, Tap, two_apart, urls, verify, write};

#[tokio::test]
async fn every_kind_of_difference_is_found() {
    verifying::every_kind_of_difference_is_found("tandem").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn churn_raises_no_alarm_and_nothing_is_written() {
    let mut options = crate::options();
    options.authenticate();
    options.properties.insert("tandem.compat".to_owned(), "2.3".to_owned());
    let cluster = launch(&"3xtandem".parse().unwrap(), &options).await.unwrap();
    verifying::churn_raises_no_alarm_and_nothing_is_written(&cluster, sweep::size(2, 20)).await;

    let (all, [closed]) = (urls(&cluster.nodes), ports());
    for (words, code, named) in [
        (all.clone(), 2, "is forbidden: specify a user with --user"),
        (format!("{} --user nacos", cluster.nodes[1].address), 0, "3 nodes serve the same"),
        (
            format!("{all},{} --user nacos", urls(&cluster.nodes[..1]).replace("127.0.0.1", "localhost")),
            2,
            "are the same node",
        ),
        (format!("{} {} --user nacos", cluster.nodes[0].address, cluster.nodes[1].address), 2, "are the same node"),
        (format!("{all} --user nacos --namespace absent"), 2, "no node has anything to compare in \"absent\""),
        (format!("{all},http://127.0.0.1:{closed}/nacos --user nacos"), 2, "cannot connect to"),
        (format!("{all}?grpc={closed} --user nacos"), 1, "port for gRPC clients differs on"),
        (format!("{all} --user nobody"), 2, "check the user name and the password"),
    ] {
        let (found, said, _) =
            verify(&format!("{words} --lasting 1s --skip configurations,gray-releases,instances")).await;
        assert!(found == code && said.contains(named), "{words}: {said:.2000}");
    }
}

#[tokio::test]
async fn an_access_log_gives_the_same_however_it_is_saved_and_only_its_reads_are_sent() {
    let servers = two_apart("tandem").await;
    let mut taps = Vec::new();
    for (server, tag) in servers.iter().zip([SECRET, "other"]) {
        let node = server.node(0).unwrap();
        write(node, "POST /v1/cs/configs", "dataId=app&group=G&content=same").await;
        write(node, "POST /v1/cs/configs", &format!("dataId=app&group=G&tag=blue&content={tag}")).await;
        write(node, "POST /v1/ns/instance", "serviceName=web&ip=10.0.0.1&port=80&metadata=preserved.heart.beat.timeout=3600000,preserved.ip.delete.timeout=3600000").await;
        taps.push(Tap::before(node.address.clone()).await);
    }
    let requests = [
        "GET /nacos/v1/cs/configs?dataId=app&group=G&accessToken=LOGGED",
        "GET /nacos/v1/cs/configs?dataId=app&group=G&tag=blue&username=u&password=LOGGED",
        "GET /nacos/v1/ns/instance/list?serviceName=web&udpPort=9&clientIP=127.0.0.1",
        "DELETE /nacos/v1/cs/configs?dataId=app&group=G&accessToken=LOGGED",
    ];
    let line = |it: &&str| {
        format!("10.0.0.7 - - [31/Dec/2026:10:00:00 +0800] \"{it} HTTP/1.1\" 200 4 1 Nacos-Java-Client:v1.4.1 -\n")
    };
    let log = requests.iter().map(line).collect::<String>() + "中 LOGGED\n";
    let mut compressed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    compressed.write_all(log.as_bytes()).unwrap();
    let of_windows = format!("\u{feff}{}", log.replace('\n', "\r\n"));
    let utf_16 = of_windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let folder = tempfile::tempdir().unwrap();
    let replay = async |name: &str, bytes: Vec<u8>| {
        let file = folder.path().join(name);
        std::fs::write(&file, bytes).unwrap();
        let urls = format!("http://127.0.0.1:{} http://127.0.0.1:{}", taps[0].port, taps[1].port);
        verify(&format!("{urls} --user nacos --lasting 1s --skip gray-releases --access-log {}", file.display())).await
    };
    for (name, bytes) in [
        ("plain.log", log.clone().into_bytes()),
        ("packed.log.gz", compressed.finish().unwrap()),
        ("windows.log", of_windows.into_bytes()),
        ("utf-16.log", utf_16),
    ] {
        let (code, said, results) = replay(name, bytes).await;
        let found = results.unwrap().agreements.remove(0);
        assert!(code == 1 && !said.contains("LOGGED") && !said.contains(SECRET), "{said:.2000}");
        assert!(
            found.differing == 1
                && found.differences[0].starts_with("request GET /v1/cs/configs?dataId=app&group=G&tag=blue"),
            "{found:?}"
        );
        let notes = [
            "Access log: 5 lines, 3 distinct reads, 1 unreadable lines",
            "Not sent: 1 × DELETE /v1/cs/configs; Tandem supports this endpoint",
        ];
        assert_eq!(found.notes[1..], notes);
    }
    assert!(taps.iter().all(|it| it.saw("LOGGED|udpPort|DELETE").is_empty()));
    let unmarked = log.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(
        matches!(replay("unmarked.log", unmarked).await, (2, said, None) if said.contains("save the file as UTF-8"))
    );
}

#[tokio::test]
async fn a_cluster_without_a_leader_is_a_finding() {
    let mut cluster = launch(&"3xtandem".parse().unwrap(), &crate::options()).await.unwrap();
    for node in [1, 2] {
        cluster.stop_node(node).await.unwrap();
    }
    let line = format!("{} --lasting 1s --skip configurations,gray-releases,users", cluster.nodes[0].address);
    eventually_ok(PATIENCE, async || match verify(&line).await {
        (1, said, _) if said.contains("knows no leader") && said.matches("Not read: the node").count() == 2 => Ok(()),
        (code, said, _) => Err(format!("{code}: {said:.1500}")),
    })
    .await;
}

#[tokio::test]
async fn what_clients_get_beside_the_content_is_compared() {
    let servers = two_apart("tandem").await;
    for (server, value) in servers.iter().zip(["yaml", "json"]) {
        let node = server.node(0).unwrap();
        for (line, form) in [
            ("POST /v1/cs/configs", format!("dataId=typed&content=1&type={value}")),
            ("POST /v1/cs/configs", format!("dataId=cipher-a&content=1&encryptedDataKey={value}")),
            ("POST /v1/cs/configs", format!("dataId=tagged&content={value}&tag=blue")),
            ("POST /v1/cs/configs", format!("dataId=__behind__&content={value}")),
            ("POST /v1/cs/configs betaIps:127.0.0.1", "dataId=__behind__&content=same".to_owned()),
            ("PUT /v1/ns/operator/switches", format!("entry=pushEnabled&value={}", value == "yaml")),
        ] {
            write(node, line, &format!("{form}&group=G")).await;
        }
    }
    let [one, other] = servers.each_ref().map(|it| urls(&it.nodes));
    for protocol in ["v1", "grpc"] {
        let (code, said, results) =
            verify(&format!("{one} {other} --user nacos --lasting 1s --protocol {protocol}")).await;
        let found = results.unwrap().agreements.remove(0).differences;
        let right = [
            "switch pushEnabled",
            "configuration public/G/__behind__",
            "attribute encryptedDataKey of public/G/cipher-a",
            "attribute type of public/G/typed",
            "gray release tag blue of public/G/tagged",
        ];
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.split_once(" differs on").unwrap().0)), right);
        assert!(code == 1 && said.contains(r"\_\_behind\_\_"), "{said:.1500}");
    }
}
