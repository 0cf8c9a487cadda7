//! An official node with persistent data becomes a mixed cluster, and nothing is lost.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::Value;
use tandem_targets::spec::Kind;
use tandem_targets::{Cluster, LaunchOptions, Mode, Silent, launch};
use tandem_test_support::wait::eventually_ok;

use crate::{options, reference};

/// For a JVM to start, an election, or a member to be let into a group, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);

async fn ask(cluster: &Cluster, node: usize, method: &str, path: &str) -> String {
    let url = format!("{}/v1/ns{path}", cluster.nodes[node].base_url());
    let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(20)).build().unwrap();
    match client.request(method.parse().unwrap(), url).send().await {
        Ok(answer) => answer.text().await.unwrap_or_default(),
        Err(error) => error.to_string(),
    }
}

async fn register(cluster: &Cluster, node: usize, ip: &str) {
    let begun = Instant::now();
    let path = format!("/instance?serviceName=db&ip={ip}&port=80&ephemeral=false");
    while ask(cluster, node, "POST", &path).await != "ok" {
        assert!(begun.elapsed() < PATIENCE, "{ip} is not acknowledged");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn wait_until_shown(cluster: &Cluster, nodes: impl IntoIterator<Item = usize>, known: &BTreeSet<String>) {
    for node in nodes {
        eventually_ok(PATIENCE, async || {
            let list = ask(cluster, node, "GET", "/instance/list?serviceName=db").await;
            let hosts = serde_json::from_str::<Value>(&list).unwrap_or_default();
            let hosts = hosts["hosts"].as_array().cloned().unwrap_or_default();
            let shown: BTreeSet<String> = hosts.iter().filter_map(|it| Some(it["ip"].as_str()?.to_owned())).collect();
            (shown == *known).then_some(()).ok_or_else(|| format!("node {node} shows {shown:?}, not {known:?}: {list}"))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_official_node_with_persistent_data_becomes_a_mixed_cluster() {
    let Some(_processor) = reference().await else { return };
    // Alone, but started as a member: a standalone official node keeps persistent data elsewhere.
    let options = LaunchOptions { single_mode: Mode::Cluster, heap_mb: Some(384), ..options() };
    let mut cluster = launch(&"nacos@1.4.1".parse().unwrap(), &options).await.unwrap();
    cluster.wait_consensus_switch().await.unwrap();
    let mut known: BTreeSet<String> = (1..=20).map(|n| format!("10.0.0.{n}")).collect();
    for ip in &known {
        register(&cluster, 0, ip).await;
    }
    wait_until_shown(&cluster, [0], &known).await;

    for _ in 0..2 {
        cluster.add_node(&Kind::Tandem, &options).await.unwrap();
        // An official node writes a new member list back, over a newer one that came meanwhile.
        cluster.wait_ready(PATIENCE, &Silent).await.unwrap();
    }
    wait_until_shown(&cluster, 0..3, &known).await;
    for (node, ip) in [(1, "10.1.0.1"), (2, "10.1.0.2")] {
        register(&cluster, node, ip).await;
        known.insert(ip.to_owned());
    }
    wait_until_shown(&cluster, 0..3, &known).await;
    // The new members do not only show the data, they have it.
    cluster.kill_node(0).await.unwrap();
    register(&cluster, 1, "10.2.0.1").await;
    known.insert("10.2.0.1".to_owned());
    wait_until_shown(&cluster, 1..3, &known).await;
    cluster.shutdown().await.unwrap();
}
