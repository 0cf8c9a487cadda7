//! Child processes. Each has its own process group, is registered with the guard, and ends when its owner is dropped.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

use super::procfs;
use super::seat::Seat;
use crate::guard::Guard;
use crate::network::Namespace;

/// Time between SIGTERM and SIGKILL, as with `docker stop`.
pub(crate) const GRACE: Duration = Duration::from_secs(10);

/// Environment variables that a node inherits. Others could change the measurement, because variables such as `MODE`
/// configure the official image and `tandem-server`.
pub const INHERITED: [&str; 8] = ["PATH", "HOME", "LANG", "TZ", "TMPDIR", "JAVA_HOME", "RUST_LOG", "RUST_BACKTRACE"];

/// The command of a node, kept for restarts.
#[derive(Debug, Clone)]
pub struct CommandLine {
    pub(crate) program: PathBuf,
    pub(crate) args: Vec<OsString>,
    pub(crate) dir: PathBuf,
    /// File to which standard output and error are appended.
    pub(crate) output: PathBuf,
    /// Additional environment variables.
    pub(crate) variables: Vec<(OsString, OsString)>,
    /// Namespaces of the process, if they are not those of the harness.
    pub(crate) namespace: Option<Arc<Namespace>>,
}

impl CommandLine {
    /// The command of the node at a seat.
    pub(crate) fn new(program: PathBuf, args: Vec<OsString>, seat: &Seat) -> Self {
        let (dir, output) = (seat.home.clone(), seat.output());
        Self { program, args, dir, output, variables: Vec::new(), namespace: None }
    }

    /// Starts the process in its own group and registers it with the guard.
    pub(crate) fn spawn(&self, guard: &Guard) -> anyhow::Result<Running> {
        let output = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.output)
            .with_context(|| format!("cannot write {}", self.output.display()))?;
        let errors = output.try_clone().context("cannot share the output file")?;
        let inherited = INHERITED.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        let mut command = Command::new(&self.program);
        command
            .args(&self.args)
            .current_dir(&self.dir)
            .env_clear()
            .envs(inherited)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(errors);
        match &self.namespace {
            Some(namespace) => namespace.within(|| Running::spawn(command, guard))?,
            None => Running::spawn(command, guard),
        }
    }
}

/// A running child process. Dropping it kills its process group.
#[derive(Debug)]
pub struct Running {
    child: Child,
    group: Pid,
    ended: Option<ExitStatus>,
}

impl Running {
    /// Starts any command in its own group, marks it with the run, and registers it with the guard.
    pub fn spawn(mut command: Command, guard: &Guard) -> anyhow::Result<Self> {
        let child = command
            .process_group(0)
            .env(procfs::RUN_VARIABLE, guard.run())
            .spawn()
            .with_context(|| format!("cannot start {}", command.get_program().to_string_lossy()))?;
        let pid = child.id();
        let Some(group) = i32::try_from(pid).ok().and_then(Pid::from_raw) else {
            bail!("the system gave the unusable process id {pid}");
        };
        let running = Self { child, group, ended: None };
        guard.pid(pid, procfs::start_time(pid).unwrap_or_default());
        Ok(running)
    }

    /// The id of the process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The child's own handle, for its pipes.
    pub fn child_mut(&mut self) -> &mut Child {
        &mut self.child
    }

    /// The exit status, if the process has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        if self.ended.is_none()
            && let Ok(Some(status)) = self.child.try_wait()
        {
            // Remaining processes of its group end with it.
            self.signal_group(Signal::KILL);
            self.ended = Some(status);
        }
        self.ended
    }

    /// Waits for the end without a time limit.
    pub(crate) fn wait(&mut self) -> anyhow::Result<ExitStatus> {
        self.child.wait().context("cannot wait for a process")?;
        self.ended().context("a process ended without a status")
    }

    /// Sends a signal to the whole group, unless the process has ended.
    pub(crate) fn signal(&mut self, signal: Signal) {
        if self.ended().is_none() {
            self.signal_group(signal);
        }
    }

    fn signal_group(&self, signal: Signal) {
        // A signal fails only if the process has ended.
        let _ = kill_process_group(self.group, signal);
    }

    /// Whether all threads have stopped after SIGSTOP. Until then, some may still answer requests.
    pub(crate) fn is_frozen(&self) -> bool {
        let seen = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        matches!(waitid(WaitId::Pid(self.group), seen), Ok(Some(_)))
    }

    /// Sends SIGTERM, and SIGCONT so that a paused process can end.
    pub(crate) fn ask_to_end(&mut self) {
        self.signal(Signal::TERM);
        self.signal(Signal::CONT);
    }

    /// Kills the group with SIGKILL and waits for the end.
    pub fn kill(&mut self) {
        if self.ended.is_none() {
            self.signal_group(Signal::KILL);
            self.ended = self.child.wait().ok();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Ends several processes: sends SIGTERM to all, waits up to [`GRACE`], and kills the rest.
pub(crate) async fn end_all(running: &mut [&mut Running]) {
    running.iter_mut().for_each(|process| process.ask_to_end());
    let deadline = Instant::now() + GRACE;
    while Instant::now() < deadline && running.iter_mut().any(|process| process.ended().is_none()) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    running.iter_mut().for_each(|process| process.kill());
}

/// Like [`end_all`], but without a runtime, for destructors.
pub(crate) fn end_all_blocking(running: &mut [&mut Running]) {
    running.iter_mut().for_each(|process| process.ask_to_end());
    let deadline = Instant::now() + GRACE;
    while Instant::now() < deadline && running.iter_mut().any(|process| process.ended().is_none()) {
        std::thread::sleep(Duration::from_millis(10));
    }
    running.iter_mut().for_each(|process| process.kill());
}

/// Last lines of a file without their secrets, for an error message; empty when it cannot be read.
pub fn tail(path: &Path, lines: usize) -> String {
    let text = std::fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
    let all: Vec<&str> = text.lines().collect();
    tandem_results::secrets::masked(&all[all.len().saturating_sub(lines)..].join("\n"))
}
