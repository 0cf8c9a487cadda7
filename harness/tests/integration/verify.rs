//! `tandem verify` at Tandem nodes. `jvm/verify.rs` has real Nacos.

use std::io::Write as _;

use tandem::cluster::launch;
use tandem_test_support::process::ports;
use tandem_test_support::sweep;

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
        (all.clone(), 2, "is forbidden: name a user with --user"),
        (
            format!("{} --user nacos", urls(&cluster.nodes[1..])),
            2,
            "the cluster has 3 members, and the command names 2",
        ),
        (format!("{all},http://127.0.0.1:{closed}/nacos --user nacos"), 2, "nothing answers at"),
        (format!("{all}?grpc={closed} --user nacos"), 1, "port for gRPC clients differs at"),
        (format!("{all} --user nobody"), 2, "check name and password"),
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
        verify(&format!("{urls} --user nacos --lasting 1s --access-log {}", file.display())).await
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
            "Not sent: 1 × DELETE /v1/cs/configs; Tandem serves it",
        ];
        assert_eq!(found.notes[1..], notes);
    }
    assert!(taps.iter().all(|it| it.saw("LOGGED|udpPort|DELETE").is_empty()));
    let unmarked = log.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(
        matches!(replay("unmarked.log", unmarked).await, (2, said, None) if said.contains("save the file as UTF-8"))
    );
}
