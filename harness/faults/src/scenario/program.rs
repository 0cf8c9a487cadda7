//! The process of an official client that goes with a scenario (`compat/clients/README.md`).

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use serde::Deserialize;
use tandem_targets::Cluster;
use tandem_targets::process::Running;
use tempfile::TempDir;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

/// Time limit for a step of a client. The first step includes the start of Java.
const STEP_LIMIT: Duration = Duration::from_secs(90);

/// The program of an installed client.
#[derive(Debug)]
pub struct Program {
    /// The name of its SDK.
    pub name: String,
    /// The command that starts it.
    pub command: Command,
    /// Whether it speaks gRPC.
    pub speaks_grpc: bool,
    /// How long it may wait after a new connection before it subscribes anew.
    pub redo_period: Duration,
}

/// A line of a program's output.
#[derive(Debug, Deserialize)]
pub(crate) struct Step {
    step: String,
    ok: bool,
    #[serde(default)]
    pub(super) saw: serde_json::Value,
}

/// A running client. If the harness is killed, the client ends with its standard input.
pub(super) struct RunningProgram {
    pub(super) name: String,
    pub(super) redo_period: Duration,
    process: Running,
    steps: UnboundedReceiver<String>,
    _home: TempDir,
}

impl Program {
    /// Starts the program. `mode` is a flag such as `--stay`, and gets the list of all nodes.
    pub(super) fn start(self, mode: &str, service: &str, cluster: &Cluster) -> Result<RunningProgram> {
        let Program { name, mut command, redo_period, .. } = self;
        let (home, guard) = (tempfile::tempdir().context("cannot create a directory")?, cluster.guard()?);
        guard.dir(home.path());
        let nodes: Vec<_> = cluster.nodes.iter().map(|node| node.address.as_str()).collect();
        command.args([mode, &nodes.join(","), "--service", service, "--group", "DEFAULT_GROUP", "--namespace", ""]);
        command.args(cluster.access().user().into_iter().flat_map(|user| ["--user", user, "--password", user]));
        command.current_dir(home.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = Running::spawn(command, guard)?;
        let output = process.child_mut().stdout.take().context("the client has no output")?;
        let (sender, steps) = unbounded_channel();
        std::thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
        });
        Ok(RunningProgram { name, redo_period, process, steps, _home: home })
    }
}

impl RunningProgram {
    pub(super) async fn next(&mut self) -> Result<Step> {
        let line = timeout(STEP_LIMIT, self.steps.recv()).await.ok().flatten();
        let line = line.with_context(|| format!("the official client {} stopped making progress", self.name))?;
        serde_json::from_str(&line)
            .with_context(|| format!("the official client {} printed the unexpected line {line:?}", self.name))
    }

    pub(super) async fn passes(&mut self, count: usize) -> Result<()> {
        for _ in 0..count {
            if let Step { step, ok: false, saw } = self.next().await? {
                bail!("the official client {} fails in its step {step}: {saw}", self.name);
            }
        }
        Ok(())
    }

    /// Lets the program go on with its last steps.
    pub(super) fn close_input(&mut self) {
        self.process.child_mut().stdin.take();
    }
}
