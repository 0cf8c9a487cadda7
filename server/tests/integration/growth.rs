//! A cluster that grows or is misconfigured, as processes: bad member lists, and what one node knew before it became
//! one of three.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use tandem_test_support::process::{Process, ask, ports};
use tandem_test_support::wait::until;

/// What a busy machine may take for anything.
const PATIENCE: Duration = Duration::from_secs(120);

/// The program on loopback with these arguments; its log goes to `log` below the home directory.
fn command(home: &Path, port: u16, more: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem-server"));
    command.args(["--port", &port.to_string(), "--home"]).arg(home);
    command.args(more).arg("-Dserver.address=127.0.0.1").stdin(Stdio::null());
    command
}

pub(crate) fn start(home: &Path, port: u16, more: &[&str]) -> Process {
    std::fs::create_dir_all(home).unwrap();
    let log = std::fs::File::options().create(true).append(true).open(home.join("log")).unwrap();
    let errors = log.try_clone().unwrap();
    Process(command(home, port, more).stdout(log).stderr(errors).spawn().unwrap())
}

pub(crate) fn write_list(home: &Path, text: &str) -> PathBuf {
    let path = home.join("conf/cluster.conf");
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, text).unwrap();
    path
}

/// Runs a node that is not expected to start.
fn refused(home: &Path, port: u16) -> Output {
    let mut child =
        command(home, port, &["--ip", "127.0.0.1"]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let begun = Instant::now();
    while child.try_wait().unwrap().is_none() {
        if begun.elapsed() > PATIENCE {
            child.kill().unwrap();
            panic!("it starts");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    child.wait_with_output().unwrap()
}

#[test]
fn an_unusable_member_list_is_no_cluster_of_one() {
    let [port] = ports();
    for (text, reason) in [
        ("", "lists no member"),
        ("# 127.0.0.1:8848\n", "lists no member"),
        ("127.0.0.1:1\n127.0.0.1;8849\n", "line 2: The IPv4 address(\"127.0.0.1;8849\") is incorrect."),
        ("127.0.0.1:x\n", "line 1: For input string: \"x\""),
    ] {
        let home = tempfile::tempdir().unwrap();
        let path = write_list(home.path(), text);
        let output = refused(home.path(), port);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{text:?}: {said}");
        assert!(said.contains(reason) && said.contains(path.to_str().unwrap()), "{text:?}: {said}");
        assert_eq!(said.trim().lines().count(), 1, "one sentence: {said}");
    }
    // Permissions do not keep root out, but even root cannot read a folder as a file.
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(home.path().join("conf/cluster.conf")).unwrap();
    let output = refused(home.path(), port);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!((output.status.code(), said.contains("cannot be read: Is a directory")), (Some(2), true), "{said}");
    let home = tempfile::tempdir().unwrap();
    let path = write_list(home.path(), "127.0.0.1:1\n");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o0)).unwrap();
    if std::fs::read(&path).is_err() {
        let said = String::from_utf8_lossy(&refused(home.path(), port).stderr).into_owned();
        assert!(said.contains("Permission denied"), "{said}");
    }
}

#[test]
fn a_list_that_breaks_while_the_node_runs_changes_nothing() {
    let home = tempfile::tempdir().unwrap();
    let [port, other] = ports();
    let good = format!("127.0.0.1:{port}\n");
    write_list(home.path(), &good);
    let _node = start(home.path(), port, &["--ip", "127.0.0.1"]);
    let members = || {
        let (_, body) = ask(port, "GET /nacos/v1/core/cluster/nodes").unwrap_or_default();
        body.matches("\"address\"").count()
    };
    // A node that still starts would refuse the broken list.
    let line = "GET /nacos/v1/console/health/readiness";
    until("it serves", || ask(port, line).is_some_and(|(status, _)| status == 200));
    assert_eq!(members(), 1);
    write_list(home.path(), &format!("{good}127.0.0.1;{other}\n"));
    let log = || std::fs::read_to_string(home.path().join("log")).unwrap();
    until("file, line and reason are in the log", || log().contains("cluster.conf line 2: The IPv4 address"));
    until("it answers", || {
        let answer = ask(port, "GET /nacos/v1/core/cluster/nodes").filter(|(status, _)| *status == 200);
        answer.is_some_and(|(_, body)| {
            assert_eq!(body.matches("\"address\"").count(), 1, "{body}");
            true
        })
    });
    write_list(home.path(), &format!("{good}127.0.0.1:{other}\n"));
    until("the repaired list counts", || members() == 2);
}

/// The instances of `db` that a node shows.
fn shown(port: u16) -> BTreeSet<String> {
    let (_, list) = ask(port, "GET /nacos/v1/ns/instance/list?serviceName=db").unwrap_or_default();
    list.split("\"ip\":\"").skip(1).filter_map(|rest| rest.split('"').next()).map(str::to_owned).collect()
}

fn register(port: u16, ip: &str) {
    let line = format!("POST /nacos/v1/ns/instance?serviceName=db&ip={ip}&port=80&ephemeral=false");
    until(format!("{ip} is acknowledged"), || {
        ask(port, &line).is_some_and(|(status, body)| (status, &*body) == (200, "ok"))
    });
}

/// Whether a node has the configuration that [`publish`] left.
fn is_published(port: u16) -> bool {
    ask(port, "GET /nacos/v1/cs/configs?dataId=a&group=G") == Some((200, "kept".to_owned()))
}

fn publish(port: u16) {
    let line = "POST /nacos/v1/cs/configs?dataId=a&group=G&content=kept";
    until("the configuration is acknowledged", || ask(port, line).is_some_and(|(status, _)| status == 200));
}

/// What the nodes logged, when a test fails.
pub(crate) struct Logs(pub(crate) Vec<PathBuf>);

impl Drop for Logs {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for home in &self.0 {
                eprintln!("--- {}\n{}", home.display(), std::fs::read_to_string(home.join("log")).unwrap_or_default());
            }
        }
    }
}

/// Grows as often as `GROWTH_RUNS` says, once by default.
fn grows_from_one_to_three(alone_at: &str, alone_on: usize, order: [usize; 3], pause: Duration) {
    let runs = std::env::var("GROWTH_RUNS").map_or(1, |runs| runs.parse::<u32>().unwrap());
    for run in 1..=runs {
        println!("{alone_at} {order:?}: run {run} of {runs}");
        grow(alone_at, alone_on, order, pause);
    }
}

/// A node keeps persistent data alone, at an address and port; then three nodes are started with the same list. `order`
/// is that in which they start, with pauses between.
fn grow(alone_at: &str, alone_on: usize, order: [usize; 3], pause: Duration) {
    let folder = tempfile::tempdir().unwrap();
    let homes = ["1", "2", "3"].map(|name| folder.path().join(name));
    let logs = Logs(homes.to_vec());
    let ports: [u16; 3] = ports();
    let mut known: BTreeSet<String> = (1..=20).map(|n| format!("10.0.0.{n}")).collect();
    let port = ports[alone_on];
    let node = start(&homes[0], port, &["--ip", alone_at, "--mode", "standalone"]);
    known.iter().for_each(|ip| register(port, ip));
    publish(port);
    node.stop();

    let list: String = ports.iter().map(|port| format!("127.0.0.1:{port}\n")).collect();
    homes.iter().for_each(|home| drop(write_list(home, &list)));
    let run = |index: usize| start(&homes[index], ports[index], &["--ip", "127.0.0.1"]);
    let mut nodes: Vec<Process> = Vec::new();
    for index in order {
        nodes.push(run(index));
        std::thread::sleep(pause);
    }
    for port in ports {
        until("all that was acknowledged is on every node", || shown(port) == known && is_published(port));
    }
    for (port, ip) in ports.into_iter().zip(["10.1.0.1", "10.1.0.2", "10.1.0.3"]) {
        register(port, ip);
        known.insert(ip.to_owned());
    }
    drop(nodes);
    let _again: Vec<Process> = (0..3).map(run).collect();
    for port in ports {
        until("it is there after all were killed, too", || shown(port) == known && is_published(port));
    }
    drop(logs);
}

#[test]
fn one_node_with_persistent_data_becomes_three() {
    grows_from_one_to_three("127.0.0.1", 0, [0, 1, 2], Duration::ZERO);
}

#[test]
fn the_empty_nodes_wait_for_the_one_with_the_data() {
    grows_from_one_to_three("127.0.0.1", 0, [2, 1, 0], Duration::from_secs(3));
}

#[test]
fn a_changed_address_loses_nothing() {
    grows_from_one_to_three("127.0.0.9", 0, [1, 2, 0], Duration::from_millis(100));
    // The address that it had alone is that of another member now.
    grows_from_one_to_three("127.0.0.1", 1, [1, 2, 0], Duration::from_millis(100));
}

/// Waits for a node to end by itself.
fn ended(mut node: Process) -> Option<i32> {
    let mut code = None;
    until("the node ends", || {
        let status = node.0.try_wait().unwrap();
        code = status.and_then(|status| status.code());
        status.is_some()
    });
    code
}

#[test]
fn two_histories_are_refused_in_words_and_none_is_lost() {
    let folder = tempfile::tempdir().unwrap();
    let homes = ["1", "2"].map(|name| folder.path().join(name));
    let _logs = Logs(homes.to_vec());
    let ports: [u16; 2] = ports();
    let alone = |index: usize| start(&homes[index], ports[index], &["--ip", "127.0.0.1", "--mode", "standalone"]);
    for (index, port) in ports.into_iter().enumerate() {
        let node = alone(index);
        register(port, &format!("10.0.0.{index}"));
        node.stop();
    }
    let list: String = ports.iter().map(|port| format!("127.0.0.1:{port}\n")).collect();
    homes.iter().for_each(|home| drop(write_list(home, &list)));
    let nodes = [0, 1].map(|index| start(&homes[index], ports[index], &["--ip", "127.0.0.1"]));
    // The other one may stop first, and then nothing is in the way of the second.
    until("a node says what is wrong", || {
        homes.iter().any(|home| {
            let log = std::fs::read_to_string(home.join("log")).unwrap();
            log.contains("this node has its own persistent data") && log.contains("move data/protocol/raft")
        })
    });
    let [first, second] = nodes;
    let said = |home: &Path| std::fs::read_to_string(home.join("log")).unwrap().contains("this node stops");
    let stopped = if said(&homes[0]) { first } else { second };
    assert_eq!(ended(stopped), Some(1));
}

#[test]
fn health_tells_whether_clients_are_served() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path().join("home");
    let _logs = Logs(vec![home.clone()]);
    let ports: [u16; 2] = ports();
    let healthy = |port: u16| {
        let asked = command(&folder.path().join("nowhere"), port, &["--health"]).stderr(Stdio::null()).status();
        asked.unwrap().success()
    };
    let status = |path: &str| ask(ports[0], path).map(|(status, _)| status);
    let list = "GET /nacos/v1/ns/service/list?pageNo=1&pageSize=1";
    let readiness = "GET /nacos/v1/console/health/readiness";

    // Without the other member there is no majority.
    write_list(&home, &format!("127.0.0.1:{}\n127.0.0.1:{}\n", ports[0], ports[1]));
    let node = start(&home, ports[0], &["--ip", "127.0.0.1"]);
    until("it answers", || status(readiness).is_some());
    assert_eq!((status(list), status(readiness), healthy(ports[0])), (Some(503), Some(500), false));
    assert_eq!(status("GET /nacos/v1/console/health/liveness"), Some(200), "a restart would not help");
    assert_eq!(status("GET /nacos/actuator/health"), Some(503));
    node.stop();

    let node = start(&home, ports[0], &["--ip", "127.0.0.1", "--mode", "standalone"]);
    until("it is ready", || status(readiness) == Some(200));
    assert_eq!((status(list), healthy(ports[0])), (Some(200), true));
    node.stop();
}

#[test]
fn the_only_log_left_is_given_to_members_that_lost_their_disks() {
    let folder = tempfile::tempdir().unwrap();
    let homes = ["1", "2", "3"].map(|name| folder.path().join(name));
    let _logs = Logs(homes.to_vec());
    let ports: [u16; 3] = ports();
    let list: String = ports.iter().map(|port| format!("127.0.0.1:{port}\n")).collect();
    homes.iter().for_each(|home| drop(write_list(home, &list)));
    let run = |index: usize| start(&homes[index], ports[index], &["--ip", "127.0.0.1"]);
    let nodes: Vec<Process> = (0..3).map(run).collect();
    register(ports[1], "10.0.0.1");
    until("every node has it", || ports.iter().all(|port| shown(*port).len() == 1));
    drop(nodes);
    for home in &homes[1..] {
        std::fs::remove_dir_all(home.join("data")).unwrap();
    }
    let _again: Vec<Process> = (0..3).map(run).collect();
    until("every node has it again", || ports.iter().all(|port| shown(*port).len() == 1));
}
