//! A fault scenario from its file to its verdict, at a cluster of this project's own server.
//!
//! Where the machine allows no namespaces the test says so and is skipped; `TANDEM_REQUIRE_NAMESPACES=1` makes that a
//! failure.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use tandem_targets::{network, server_program};
use tandem_test_support::{Need, skip};

/// Short enough for a test: a kill, then a partition that lasts less than any official window.
///
/// The first client leaves 3 s after the kill. Ephemeral writes are replicated after their acknowledgement, so an owner
/// that is killed just then loses a deregistration, and a busy machine widens that moment to tenths of a second.
const SCENARIO: &str = r#"
title = "One node is killed, then one is cut off for 4 s"
why = "The test of the harness itself."

[load]
services = 3
instances = 12
rate = 4
lifetime = 6

[times]
before = 2
after = 3

[[step]]
do = "kill"
nodes = ["owner-of:0"]
for = 1

[[step]]
at = 2
do = "partition"
nodes = ["last"]
for = 4

[hold]
checks = ["agreement", "no-lost-instance", "no-resurrection"]
agree-within = 15
"#;

#[test]
fn a_scenario_is_run_recorded_and_judged() {
    if let Err(why) = network::check() {
        return skip(Need::Namespaces, why);
    }
    let dir = tempfile::tempdir().unwrap();
    let (file, out) = (dir.path().join("short.toml"), dir.path().join("out"));
    std::fs::write(&file, SCENARIO).unwrap();
    let run = Command::new(env!("CARGO_BIN_EXE_tandem"))
        .args(["fault", "--strict", "3xtandem", "--seed", "3", "--out"])
        .arg(&out)
        .arg(&file)
        .env("TANDEM_CACHE", dir.path())
        .output()
        .unwrap();
    let said = format!("{}\n{}", String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{said}");
    assert!(said.contains("pass: short on 3xtandem"), "{said}");
    let history = std::fs::read_to_string(out.join("history/short-3xtandem.jsonl")).unwrap();
    for event in ["run", "phase", "fault", "healed", "proof", "op", "look", "push"] {
        assert!(history.contains(&format!(r#"{{"event":"{event}""#)), "no {event} in the history");
    }
    let again = Command::new(env!("CARGO_BIN_EXE_tandem")).arg("judge").arg(&out).output().unwrap();
    assert!(again.status.success(), "{}", String::from_utf8_lossy(&again.stdout));
}

#[test]
fn a_slip_in_a_file_is_told_before_anything_is_started() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("slip.toml");
    std::fs::write(&file, SCENARIO.replace("\"kill\"", "\"kil\"")).unwrap();
    let run = Command::new(env!("CARGO_BIN_EXE_tandem")).arg("fault").arg(&file).output().unwrap();
    assert_eq!(run.status.code(), Some(2));
    let said = String::from_utf8_lossy(&run.stderr).into_owned();
    assert!(said.contains("slip.toml is not a valid scenario") && said.contains("did you mean \"kill\"?"), "{said}");
    assert_eq!(said.trim().lines().count(), 1, "{said}");
}

/// The scenario `kills-under-writes`, as short as a test may be.
const KILLS: &str = r#"
title = "Nodes are killed again and again while persistent data are written"
why = "The test of the harness itself."

[needs]
nodes = 1

[load]
instances = 6
rate = 0
subscribers = 0
registers = 200
processes = 3
turns = 40

[times]
before = 1
after = 1
final = 1

[[step]]
do = "random"
of = ["kill"]
every = 0.3
for = 5

[hold]
checks = ["no-lost-write", "linearizable-writes"]
"#;

#[test]
fn acknowledged_writes_survive_kills_at_any_moment() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("kills.toml");
    std::fs::write(&file, KILLS).unwrap();
    let run = Command::new(env!("CARGO_BIN_EXE_tandem"))
        .args(["fault", "--strict", "tandem", "3xtandem", "--out"])
        .arg(dir.path().join("out"))
        .arg(&file)
        .env("TANDEM_CACHE", dir.path())
        .output()
        .unwrap();
    let said = format!("{}\n{}", String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{said}");
    assert!(said.contains("pass: kills on tandem") && said.contains("pass: kills on 3xtandem"), "{said}");
}

/// One kill of a single node.
const RESTART: &str = r#"
title = "The node is killed and started again"
why = "The test of the harness itself."
needs = { nodes = 1 }
load = { instances = 6, rate = 0, subscribers = 0, publishes = 10 }
times = { before = 1, after = 1, final = 1 }
step = [{ do = "kill", nodes = [0], for = 0.2 }]
hold = { checks = ["no-lost-config"] }
"#;

/// Runs that scenario with a server whose second start prints these words and ends. Returns the output and the history.
fn with_failed_restart(words: &str) -> (std::process::Output, String) {
    let dir = tempfile::tempdir().unwrap();
    let server = server_program(&crate::options()).unwrap();
    let script = format!(
        "#!/bin/sh\n[ \"$1\" = --home ] && echo >>\"$2/starts\" && [ \"$(wc -l <\"$2/starts\")\" = 2 ] && echo '{words}' && exit 1\n\
         exec '{}' \"$@\"\n",
        server.display()
    );
    let (program, file) = (dir.path().join("server"), dir.path().join("restart.toml"));
    std::fs::write(&program, script).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::write(&file, RESTART).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
    command.args(["fault", "tandem", "--loopback", "--out"]).arg(dir.path().join("out")).arg(&file);
    let output = command.env("TANDEM_SERVER_BIN", &program).output().unwrap();
    (output, std::fs::read_to_string(dir.path().join("out/history/restart-tandem.jsonl")).unwrap())
}

#[test]
fn a_restart_is_repeated_only_after_the_known_race_of_nacos() {
    let (repeated, history) = with_failed_restart("dumpservice bean construction failure");
    let said = String::from_utf8_lossy(&repeated.stderr);
    assert!(repeated.status.success() && said.contains("it is started again"), "{said}");
    assert!(!history.contains("is_invalid"), "this scenario does not judge refusals");

    let (ended, _) = with_failed_restart("the disk is full");
    let said = String::from_utf8_lossy(&ended.stdout);
    assert!(
        ended.status.code() == Some(1) && said.contains("exited unexpectedly") && said.contains("the disk is full"),
        "{said}"
    );
}
