//! A common mistake on the command line gets a message that says what to do.

use std::path::Path;

use tandem_targets::{Cluster, launch};
use tokio::process::Command;

use crate::options;

/// The commands that connect to a running server in different ways.
const COMMANDS: [&str; 3] = ["verify", "bench latency", "conform --recordings-only"];

async fn server() -> Cluster {
    launch(&"tandem".parse().unwrap(), &options()).await.unwrap()
}

/// Runs a command that must be refused, and returns its standard error.
async fn refusal(directory: &Path, line: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
    command.args(line.split(' ')).current_dir(directory).env("TANDEM_CACHE", directory).kill_on_drop(true);
    let output = command.output().await.unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(2), "{line}: {stderr}");
    stderr
}

async fn assert_every_command_advises(url: &str, advice: &str) {
    let directory = tempfile::tempdir().unwrap();
    for command in COMMANDS {
        let stderr = refusal(directory.path(), &format!("{command} {url}")).await;
        assert!(stderr.contains(advice), "{command} {url}: {stderr}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_grpc_port_in_a_url_is_recognised() {
    let server = server().await;
    let (host, http_port) = server.nodes[0].address.rsplit_once(':').unwrap();
    let grpc_port = http_port.parse::<u16>().unwrap() + 1000;
    assert_every_command_advises(&format!("http://{host}:{grpc_port}"), "this may be the gRPC port").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn https_on_a_plain_port_suggests_http() {
    let server = server().await;
    let url = format!("https://{}", server.nodes[0].address);
    assert_every_command_advises(&url, "try http:// instead of https://").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_url_of_the_console_has_a_wrong_context_path() {
    let server = server().await;
    let url = format!("http://{}/nacos", server.nodes[0].address);
    let advice =
        format!("the context path /nacos/index.html is wrong, because index.html is a page of the console; use {url}");
    assert_every_command_advises(&format!("{url}/index.html"), &advice).await;
}

#[tokio::test]
async fn a_node_that_does_not_exist_is_refused_before_the_cluster_starts() {
    let directory = tempfile::tempdir().unwrap();
    let scenario = "title = 't'\nwhy = 'w'\nstep = [{ do = 'partition', nodes = [0], from = [3] }]\n\
                    hold = { checks = ['agreement'] }\n";
    std::fs::write(directory.path().join("mine.toml"), scenario).unwrap();
    let stderr = refusal(directory.path(), "fault mine.toml 3xtandem").await;
    let expected = "tandem: the scenario mine cannot run on 3xtandem: the step partition: there is no node 3";
    assert!(stderr.starts_with(expected), "{stderr}");
    assert!(!directory.path().join("tandem-results").exists(), "a run has begun");
}
