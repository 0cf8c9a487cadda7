//! A real node that hangs at its start is started once more. A debugger decides the race that makes 1.4.1 hang
//! (`compat/spec/reference-targets.md` §5).

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{ChildStdout, Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use tandem_targets::{LaunchOptions, launch};
use tandem_test_support::process::{Process, Signal, ports, send_signal};
use tandem_test_support::{Need, skip};
use tempfile::TempDir;

use crate::common::{options, results_in};
use crate::reference;

const STATE_MACHINE: &str = "com.alibaba.nacos.core.distributed.raft.NacosStateMachine";

/// How long the debugger holds the thread that is to lose the race.
const HOLD: Duration = Duration::from_secs(3);

/// Stands in for `$JAVA_HOME/bin/java`, and gives each start of Nacos the next debugger of the file `ports`.
const JAVA: &str = r#"#!/bin/sh
case "$*" in *com.alibaba.nacos.Nacos*) ;; *) exec java "$@" ;; esac
echo >>"$JAVA_HOME/starts"
port=$(sed -n "$(wc -l <"$JAVA_HOME/starts")p" "$JAVA_HOME/ports")
exec java "-agentlib:jdwp=transport=dt_socket,address=127.0.0.1:$port" "$@"
"#;

/// The debugger `jdb`, for one start.
struct Debugger {
    process: Process,
    output: Lines<BufReader<ChildStdout>>,
}

impl Debugger {
    fn listen(port: u16) -> std::io::Result<Self> {
        let mut command = Command::new("jdb");
        let connector = format!("com.sun.jdi.SocketListen:localAddress=127.0.0.1,port={port}");
        command.args(["-J-Duser.language=en", "-connect", &connector]);
        let mut process = Process(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
        let mut debugger = Debugger { output: BufReader::new(process.0.stdout.take().unwrap()).lines(), process };
        debugger.read_until("Listening at");
        Ok(debugger)
    }

    fn read_until(&mut self, text: &str) {
        assert!(self.output.any(|line| line.unwrap().contains(text)), "jdb ended before it said {text:?}");
    }

    fn send(&mut self, command: &str) {
        writeln!(self.process.0.stdin.as_mut().unwrap(), "{command}").unwrap();
    }

    /// Lets the node run until a thread enters this method of a state machine, and holds that thread.
    fn hold_in(&mut self, method: &str) {
        self.send(&format!("stop thread in {STATE_MACHINE}.{method}"));
        self.send("resume");
        self.read_until("Breakpoint hit");
        thread::sleep(HOLD);
    }

    /// Decides the race in both Raft groups. The group of naming is created first.
    fn decide_race(mut self, naming_hangs: bool) {
        self.read_until("VM Started");
        self.hold_in(if naming_hangs { "setNode" } else { "onLeaderStart" });
        self.send(&format!("clear {STATE_MACHINE}.setNode"));
        self.hold_in("onLeaderStart");
        self.send("exit");
        self.process.0.wait().unwrap();
    }
}

/// The outcome of a benchmark at a node that is alone in its cluster.
struct Run {
    folder: TempDir,
    has_passed: bool,
    output: String,
}

/// Runs a benchmark whose first start of Nacos hangs. It must start Nacos twice.
async fn run_after_a_hang(second_hangs: bool) -> Option<Run> {
    let _processor = reference().await?;
    let ports = ports::<2>();
    let [Ok(first), Ok(second)] = ports.map(Debugger::listen) else {
        skip(Need::Reference, "no jdb on the PATH");
        return None;
    };
    let debuggers = [first.process.0.id(), second.process.0.id()];
    let races = [(first, true), (second, second_hangs)].map(|(it, hangs)| thread::spawn(move || it.decide_race(hangs)));
    let folder = tempfile::tempdir().unwrap();
    let java = folder.path().join("bin/java");
    fs::create_dir(folder.path().join("bin")).unwrap();
    fs::write(&java, JAVA).unwrap();
    fs::set_permissions(&java, fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(folder.path().join("ports"), format!("{}\n{}\n", ports[0], ports[1])).unwrap();

    let done = Command::new(env!("CARGO_BIN_EXE_tandem"))
        .args(
            "bench latency --push nacos@1.4.1 --mode cluster --reference maven --samples 1 --rounds 1 --out".split(' '),
        )
        .arg(folder.path())
        .env("JAVA_HOME", folder.path())
        .output()
        .unwrap();
    // A debugger whose start never came would wait for ever.
    for (_, pid) in races.iter().zip(debuggers).filter(|(race, _)| !race.is_finished()) {
        send_signal(pid, Signal::KILL);
    }
    let output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    assert!(races.into_iter().all(|race| race.join().is_ok()), "{output}");
    assert_eq!(fs::read_to_string(folder.path().join("starts")).unwrap().lines().count(), 2, "{output}");
    assert_eq!(output.matches("leader for persistent data), so it is started again").count(), 1, "{output}");
    Some(Run { folder, has_passed: done.status.success(), output })
}

#[tokio::test]
async fn a_node_that_hangs_is_started_once_more_and_the_results_say_so() {
    let Some(run) = run_after_a_hang(false).await else { return };
    assert!(run.has_passed, "{}", run.output);
    let launch = &results_in(run.folder.path()).targets[0].nodes[0].launch;
    assert!(launch.ends_with("started again after a failed start"), "{launch}");
}

#[tokio::test]
async fn a_second_hang_fails_the_run() {
    let Some(run) = run_after_a_hang(true).await else { return };
    assert!(!run.has_passed && run.output.contains("the second start failed too"), "{}", run.output);
}

#[tokio::test]
async fn no_start_is_repeated_beside_a_tandem_node() {
    let Some(_processor) = reference().await else { return };
    let options = LaunchOptions { ready_timeout: Duration::from_millis(100), ..options() };
    let error = launch(&"2xnacos@1.4.1+tandem".parse().unwrap(), &options).await.unwrap_err().to_string();
    assert!(error.starts_with("2xnacos@1.4.1+tandem was not ready within"), "{error}");
}
