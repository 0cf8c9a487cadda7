//! A flag applies to the targets that the command line names, or it is refused.

use std::time::Duration;

use tandem::results::experiments::listeners;
use tandem_targets::{Cluster, launch};
use tokio::process::Command;

use crate::{options, results_in};

async fn server() -> Cluster {
    launch(&"tandem".parse().unwrap(), &options()).await.unwrap()
}

/// The number of established connections whose local port is this one.
fn connections_at(port: u16) -> usize {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|path| std::fs::read_to_string(path).unwrap_or_default());
    let local_port = format!(":{port:04X}");
    let is_established = |line: &&str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        fields[1].ends_with(&local_port) && fields[3] == "01"
    };
    tables.iter().flat_map(|table| table.lines()).filter(is_established).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn listeners_wait_at_the_cluster_that_is_named() {
    let server = server().await;
    let node = &server.nodes[0];
    let http_port: u16 = node.address.rsplit(':').next().unwrap().parse().unwrap();
    for (protocol, port) in [("v1", http_port), ("grpc", http_port + 1000)] {
        let out = tempfile::tempdir().unwrap();
        let line =
            format!("bench config {} --protocol {protocol} --listeners 120 --samples 1 --full-speed", node.base_url());
        let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
        command.args(line.split(' ')).arg("--out").arg(out.path()).kill_on_drop(true);
        let mut run = std::pin::pin!(command.output());
        let mut most = 0;
        let output = loop {
            most = most.max(connections_at(port));
            if let Ok(output) = tokio::time::timeout(Duration::from_millis(250), &mut run).await {
                break output.unwrap();
            }
        };
        assert!(output.status.success(), "{output:?}");
        assert!(most >= 120, "{protocol}: the node had {most} connections");
        let results = results_in(out.path());
        assert_eq!(results.targets.len(), 1);
        assert_eq!(results.measurements.iter().filter(|row| row.experiment == listeners::TOLD.name).count(), 2);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flag_without_effect_on_the_targets_is_refused() {
    let server = server().await;
    let folder = tempfile::tempdir().unwrap();
    for (line, expected) in [
        ("bench latency URL --property a=b", "--property a applies to no target"),
        ("bench latency rnacos --property a=b", "--property a applies to no target"),
        ("bench latency tandem --property RNACOS_HTTP_WORKERS=2", "applies to no target"),
        ("bench load tandem --heap 2048", "--heap is for Nacos nodes"),
        ("bench load URL --reference maven", "--reference is for Nacos nodes"),
        ("bench load URL --max-rate 200 --warm-up 1m", "--warm-up sends requests at full speed"),
        ("bench load tandem rnacos --setup database=mariadb", "r-nacos uses none"),
        ("bench config URL --max-rate 200 --listeners 1000", "needs --max-rate 500"),
        ("bench capacity URL --protocol v1 --per-connection 1", "--per-connection is for gRPC"),
        ("bench capacity URL --protocol grpc --connections 4", "--connections is for HTTP"),
        ("bench latency URL --kube-context none", "this run starts neither"),
        ("compare URL --nacos-home .", "--nacos-home is for Nacos nodes"),
        ("fault agreement URL --property a=b", "--property a applies to no target"),
        ("conform tandem/database --recordings-only", "leave out the suffix"),
        ("conform URL --recordings-only --property a=b", "--property a applies to no target"),
        ("up URL --auth", "--auth is for servers that the harness starts"),
        ("up 2xnacos@2.3.2+tandem --reference docker", "--reference docker cannot start"),
    ] {
        let line = line.replace("URL", &server.nodes[0].base_url());
        let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
        let output = command.args(line.split(' ')).current_dir(&folder).kill_on_drop(true).output().await.unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(expected), "{line}: {said}");
    }
}
