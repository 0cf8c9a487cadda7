//! Nodes as containers: faults, logs, and nothing left behind. Needs an engine and the image that
//! `compat/docker/build` makes; says so where there is none.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tandem_targets::{LaunchOptions, NodeKind, TargetSpec, launch};
use tandem_test_support::wait::eventually;
use tandem_test_support::{Need, skip};
use tokio::sync::{Mutex, MutexGuard};

use crate::options;

const IMAGE: &str = "tandem-server:latest";

/// Containers are told apart by the process that launched them, which is one for all tests of this file.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

/// What the official command line prints, without the last line break.
fn docker(args: &[&str]) -> Result<String, String> {
    let done = Command::new("docker").args(args).output().map_err(|error| format!("docker: {error}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    if done.status.success() { Ok(text(&done.stdout)) } else { Err(text(&done.stderr)) }
}

/// The right to use the engine, when one answers and has the image.
async fn engine() -> Option<MutexGuard<'static, ()>> {
    let turn = ONE_AT_A_TIME.lock().await;
    match docker(&["image", "inspect", IMAGE]) {
        Ok(_) => Some(turn),
        Err(why) => {
            skip(Need::Docker, format!("no Docker engine with the image {IMAGE} of compat/docker/build: {why}"));
            None
        }
    }
}

fn label(id: &str, name: &str) -> String {
    docker(&["inspect", "--format", &format!("{{{{index .Config.Labels {name:?}}}}}"), id]).unwrap()
}

/// Ids of the containers, running or not, that a process launched.
fn containers_of(pid: u32) -> Vec<String> {
    // One call, because a container may be removed between two.
    let format = r#"{{.Label "org.tandem.run"}} {{.ID}}"#;
    let all = docker(&["ps", "--all", "--format", format, "--filter", "label=org.tandem.run"]).unwrap();
    let of_pid = all.lines().filter(|line| line.starts_with(&format!("{pid}-")));
    of_pid.map(|line| line.rsplit(' ').next().unwrap().to_owned()).collect()
}

async fn wait_for_containers(pid: u32, count: usize) {
    eventually(format!("{count} containers"), async || containers_of(pid).len() == count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_take_faults_and_keep_their_logs() {
    let Some(_turn) = engine().await else { return };
    let spec: TargetSpec = format!("2xdocker:{IMAGE}").parse().unwrap();
    let options = options();
    let mut cluster = launch(&spec, &options).await.unwrap();
    let limit = Duration::from_secs(30);
    let answers = async |base: String| {
        let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(1)).build().unwrap();
        client.get(format!("{base}/v1/console/health/readiness")).send().await.is_ok()
    };

    let node = cluster.node(1).unwrap().clone();
    assert_eq!(node.kind, NodeKind::Tandem);
    assert!(node.artifact.contains("sha256:"), "{}", node.artifact);
    assert!(cluster.rss_bytes().iter().all(|bytes| *bytes > 1 << 20), "{:?}", cluster.rss_bytes());

    cluster.pause(1).await.unwrap();
    assert!(!answers(node.base_url()).await);
    cluster.resume(1).await.unwrap();
    assert!(answers(node.base_url()).await);

    cluster.kill_node(1).await.unwrap();
    assert!(!answers(node.base_url()).await);
    assert_eq!(cluster.rss_bytes()[1], 0);
    // A node that was killed is waited for, not mistaken for one that exited unexpectedly.
    let waited = cluster.wait_ready(Duration::from_millis(300), options.progress.as_ref()).await.unwrap_err();
    assert!(waited.to_string().contains("was not ready within"), "{waited}");
    cluster.start_node(1).await.unwrap();
    cluster.wait_ready(limit, options.progress.as_ref()).await.unwrap();

    cluster.stop_node(1).await.unwrap();
    cluster.start_node(1).await.unwrap();
    cluster.wait_ready(limit, options.progress.as_ref()).await.unwrap();
    assert!(cluster.nodes[1].pid.is_some());

    let kept = tempfile::tempdir().unwrap();
    cluster.keep_logs(kept.path()).await.unwrap();
    let said = std::fs::read_to_string(kept.path().join("node1/logs/stdout.log")).unwrap();
    assert!(said.contains("serving") && said.contains("SIGTERM"), "{said}");
    let members = std::fs::read_to_string(kept.path().join("node1/conf/cluster.conf")).unwrap();
    assert!(members.contains(&node.address), "{members}");

    assert_eq!(containers_of(std::process::id()).len(), 2);
    cluster.shutdown().await.unwrap();
    assert_eq!(containers_of(std::process::id()), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_official_minority_starts_and_keeps_its_member_list_at_a_restart() {
    let Some(_turn) = engine().await else { return };
    let official = "tandem/nacos-stand-in:1.4.1";
    if let Err(why) = docker(&["image", "inspect", official]) {
        return skip(Need::Docker, format!("no image {official} of compat/docker/stand-in/build: {why}"));
    }
    let options = options();
    let mut cluster = launch(&format!("docker:{official}+2xdocker:{IMAGE}").parse().unwrap(), &options).await.unwrap();
    cluster.kill_node(0).await.unwrap();
    cluster.start_node(0).await.unwrap();
    let program = format!("/proc/{}/comm", cluster.nodes[0].pid.unwrap());
    eventually("the end of the entry script", async || std::fs::read_to_string(&program).unwrap() == "java\n").await;
    let kept = tempfile::tempdir().unwrap();
    cluster.keep_logs(kept.path()).await.unwrap();
    let members = std::fs::read_to_string(kept.path().join("node0/conf/cluster.conf")).unwrap();
    assert!(cluster.nodes.iter().all(|node| members.contains(&node.address)), "{members:?}");
    cluster.shutdown().await.unwrap();
}

/// A harness that is killed whatever the test does.
struct Harness(Child);

impl Drop for Harness {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_container_remains_when_the_harness_is_killed() {
    let Some(_turn) = engine().await else { return };
    let work = tempfile::tempdir().unwrap();
    let mut harness = Harness(
        Command::new(env!("CARGO_BIN_EXE_tandem"))
            .args(["up", &format!("2xdocker:{IMAGE}"), "--work-dir"])
            .arg(work.path())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    let pid = harness.0.id();
    wait_for_containers(pid, 2).await;
    harness.0.kill().unwrap();
    harness.0.wait().unwrap();
    wait_for_containers(pid, 0).await;
}

/// A container that never ran, with these labels.
fn left_behind(run: &str, place: &str) -> String {
    let (run, place) = (format!("org.tandem.run={run}"), format!("org.tandem.place={place}"));
    docker(&["create", "--label", &run, "--label", &place, IMAGE]).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_start_removes_what_a_dead_run_left_here_and_leaves_what_is_of_elsewhere() {
    let Some(_turn) = engine().await else { return };
    let options = options();
    let spec: TargetSpec = format!("docker:{IMAGE}").parse().unwrap();
    let cluster = launch(&spec, &options).await.unwrap();
    let own = containers_of(std::process::id()).remove(0);
    let here = label(&own, "org.tandem.place");
    cluster.shutdown().await.unwrap();

    // The first process of a machine starts soon after the boot, and not then.
    let (here, elsewhere) = (left_behind("1-999999999-0", &here), left_behind("1-999999999-0", "another machine"));
    launch(&spec, &options).await.unwrap().shutdown().await.unwrap();
    let is_there = |id: &str| docker(&["inspect", id]).is_ok();
    let (is_here, is_elsewhere) = (is_there(&here), is_there(&elsewhere));
    for id in [here, elsewhere] {
        let _ = docker(&["rm", "--force", "--volumes", &id]);
    }
    assert_eq!((is_here, is_elsewhere), (false, true));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_that_ends_by_itself_is_reported_with_what_it_said() {
    let Some(_turn) = engine().await else { return };
    let spec: TargetSpec = format!("docker:{IMAGE}").parse().unwrap();
    let kept = tempfile::tempdir().unwrap();
    let options = LaunchOptions {
        keep_logs: Some(kept.path().to_owned()),
        properties: [("nacos.core.auth.enabled".to_owned(), "true".to_owned())].into(),
        ..options()
    };
    let error = format!("{:#}", launch(&spec, &options).await.unwrap_err());
    assert!(error.contains("exited unexpectedly") && error.contains("nacos.core.auth.enabled"), "{error}");
    let said = std::fs::read_to_string(kept.path().join("node0/logs/stdout.log")).unwrap();
    assert!(said.contains("nacos.core.auth.enabled"), "{said}");
    wait_for_containers(std::process::id(), 0).await;
}
