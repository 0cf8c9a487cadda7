//! A backup of a mixed cluster is restored at its Tandem node, and the official nodes join with empty folders.

use std::process::Command;

use tandem_test_support::wait::eventually_ok;
use tokio::task::block_in_place;

use super::{INSTANCE, Mixed, WAIT};

const TANDEM: usize = 2;

async fn official_nodes_join_a_restored_cluster(version: &str) {
    let mut mixed = Mixed::start(&format!("2xnacos@{version}+tandem"), crate::options()).await;
    tokio::join!(mixed.persistent(0, "0"), mixed.configs(0, "0"));
    let node = mixed.cluster.nodes[TANDEM].clone();
    let program = std::fs::read_link(format!("/proc/{}/exe", node.pid.unwrap())).unwrap();
    let home = node.logs.as_ref().unwrap().parent().unwrap();
    let run = |words: &[&str]| {
        let mut command = Command::new(&program);
        let output = block_in_place(|| command.args(words).env("NACOS_PASSWORD", "nacos").current_dir(home).output());
        let output = output.unwrap();
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    };
    run(&["backup", "backup", "--from", &node.base_url(), "--user", "nacos"]);
    mixed.write(0, &format!("DELETE {INSTANCE}"), "serviceName=stored-0&ip=127.0.0.1&port=2&ephemeral=false").await;
    mixed.write(0, "POST /v1/cs/configs", "dataId=kept-0&group=G&content=later").await;
    for node in 0..3 {
        mixed.cluster.kill_node(node).await.unwrap();
    }

    run(&["restore", "backup", "--force", "--home", home.to_str().unwrap()]);
    for official in &mixed.cluster.nodes[..TANDEM] {
        std::fs::remove_dir_all(official.logs.as_ref().unwrap().with_file_name("data")).unwrap();
    }
    for node in [TANDEM, 0, 1] {
        mixed.cluster.start_node(node).await.unwrap();
        eventually_ok(3 * WAIT, async || match mixed.ask(node, "GET /v1/ns/service", "serviceName=stored-0").await {
            (200, body) if body.contains("team") => Ok(()),
            other => Err(format!("{}: {other:?}", mixed.name(node))),
        })
        .await;
    }
    mixed.has_stored("0").await;
    mixed.until_all("GET /v1/cs/configs", "dataId=kept-0&group=G", |_, body| body == "new").await;
    mixed.persistent(1, "after").await;
    mixed.cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn at_both_versions() {
    let _permit = crate::reference().await.unwrap();
    for version in ["2.3.2", "3.1.0"] {
        eprintln!("{version}");
        official_nodes_join_a_restored_cluster(version).await;
    }
}
