//! Releases all resources, even when the harness is killed with SIGKILL.
//!
//! The destructor of a cluster cleans up after an orderly end. For all other cases there is a guard: a second process
//! (`tandem __guard`) in its own session. It reads the list of resources from a pipe. When the pipe ends, it kills the
//! remaining processes, removes their files, and exits.
//!
//! The pipe carries lines: `run ID`, `pid PID STARTTIME`, `forget PID`, `dir PATH`, `containers`,
//! `namespace NAME CONTEXT`.

mod watch;

use std::ffi::{OsStr, OsString};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context, bail};
use parking_lot::Mutex;

use crate::procfs;

pub use watch::watch;

/// Name of the hidden subcommand.
pub const SUBCOMMAND: &str = "__guard";

/// Line that the guard prints when it is in its own session.
const READY: &str = "ready";

/// How long the guard may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an orderly end waits for the guard.
const END_TIMEOUT: Duration = Duration::from_secs(30);

/// The pipe to a guard. Dropping it closes the pipe and waits for the guard.
#[derive(Debug)]
pub struct Guard {
    run: String,
    child: Child,
    pipe: Mutex<Option<ChildStdin>>,
}

impl Guard {
    /// Starts a guard. Tests name the `tandem` executable in `program`.
    pub fn start(program: Option<&Path>) -> anyhow::Result<Self> {
        let program = match program {
            Some(program) => program.to_owned(),
            None => find_program()?,
        };
        let mut child = Command::new(&program)
            .arg0("tandem")
            .arg(SUBCOMMAND)
            .current_dir("/")
            .envs(["KUBECONFIG", "PATH"].into_iter().filter_map(absolute_paths))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .with_context(|| format!("cannot start the clean-up process {}", program.display()))?;
        let pipe = child.stdin.take();
        let stdout = child.stdout.take();
        let guard = Self { run: new_run_id(), child, pipe: Mutex::new(pipe) };
        if stdout.and_then(first_line).as_deref() != Some(READY) {
            bail!("{} did not start as the clean-up process", program.display());
        }
        guard.say(format_args!("run {}", guard.run));
        Ok(guard)
    }

    /// Unique name of this run: `PID-STARTTIME-N` of the harness. It shows whether the harness still runs.
    pub(crate) fn run(&self) -> &str {
        &self.run
    }

    /// Registers a process. Its group is killed when the harness ends.
    pub(crate) fn pid(&self, pid: u32, started: u64) {
        self.say(format_args!("pid {pid} {started}"));
    }

    /// Removes a process that has ended from the list.
    pub fn forget(&self, pid: u32) {
        self.say(format_args!("forget {pid}"));
    }

    /// Registers a directory. It is removed when the harness ends.
    pub fn dir(&self, dir: &Path) {
        match dir.to_str() {
            Some(text) if !text.contains('\n') => self.say(format_args!("dir {text}")),
            _ => tracing::warn!(dir = %dir.display(), "the clean-up process cannot handle a directory with this name"),
        }
    }

    /// Registers the containers with the label of this run. They are removed when the harness ends.
    pub(crate) fn containers(&self) {
        self.say(format_args!("containers"));
    }

    /// Registers a Kubernetes namespace. It is removed when the harness ends.
    pub(crate) fn namespace(&self, context: &str, name: &str) {
        self.say(format_args!("namespace {name} {context}"));
    }

    /// Writes to the guard. Errors are ignored: without a guard, only the protection against SIGKILL is lost.
    fn say(&self, line: std::fmt::Arguments<'_>) {
        let mut pipe = self.pipe.lock();
        if let Some(open) = pipe.as_mut()
            && let Err(error) = open.write_all(format!("{line}\n").as_bytes())
        {
            tracing::warn!(%error, "the clean-up process has ended, so nodes and data will be left behind if this process is killed");
            *pipe = None;
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        *self.pipe.lock() = None;
        let deadline = std::time::Instant::now() + END_TIMEOUT;
        while matches!(self.child.try_wait(), Ok(None)) {
            if std::time::Instant::now() > deadline {
                tracing::warn!("the clean-up process is still running");
                return;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// A variable with a list of paths, made independent of the working directory, which the guard leaves.
fn absolute_paths(variable: &str) -> Option<(&str, OsString)> {
    let list = std::env::var_os(variable)?;
    let paths = std::env::split_paths(&list).filter_map(|it| std::path::absolute(it).ok());
    Some((variable, std::env::join_paths(paths).ok()?))
}

/// Reads the first line of the guard, at most for [`START_TIMEOUT`].
fn first_line(stdout: std::process::ChildStdout) -> Option<String> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut line = String::new();
        if BufReader::new(stdout).read_line(&mut line).is_ok() {
            let _ = sender.send(line.trim_end().to_owned());
        }
    });
    receiver.recv_timeout(START_TIMEOUT).ok()
}

fn new_run_id() -> String {
    static COUNTER: AtomicU32 = AtomicU32::new(0);
    let pid = std::process::id();
    let started = procfs::start_time(pid).unwrap_or_default();
    format!("{pid}-{started}-{}", COUNTER.fetch_add(1, Ordering::Relaxed))
}

/// Whether the harness with this run id still runs. False for invalid ids.
pub(crate) fn is_run_alive(run: &str) -> bool {
    let mut parts = run.split('-').map(str::parse::<u64>);
    match (parts.next(), parts.next()) {
        (Some(Ok(pid)), Some(Ok(started))) => {
            u32::try_from(pid).is_ok_and(|pid| procfs::start_time(pid) == Some(started))
        }
        _ => false,
    }
}

/// The `tandem` executable: this process, or, for a test binary, the one built next to it.
fn find_program() -> anyhow::Result<PathBuf> {
    let own = std::env::current_exe().context("cannot find the running executable")?;
    if own.file_stem() == Some(OsStr::new("tandem")) {
        // A build may replace the file at the path of this program, but not this link.
        return Ok(PathBuf::from("/proc/self/exe"));
    }
    own.ancestors().skip(1).take(3).map(|dir| dir.join("tandem")).find(|candidate| candidate.is_file()).context(
        "cannot start the clean-up process, because there is no `tandem` executable in the directory of this \
             program",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_id_tells_whether_its_harness_lives() {
        let run = new_run_id();
        assert!(is_run_alive(&run), "{run}");
        let pid = std::process::id();
        assert!(!is_run_alive(&format!("{pid}-1-0")), "another process of the same pid");
        assert!(!is_run_alive("not a run") && !is_run_alive(""));
    }
}
