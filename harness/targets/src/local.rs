//! The runtime of a node that is a child process of the harness.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use rustix::process::Signal;

use super::guard::Guard;
use super::process::{self, CommandLine, Running};
use super::runtime::{Capability, Done, Runtime};
use super::seat::write_lines;

/// Time limit until all threads of a process have stopped after SIGSTOP.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(1);

/// Lines of output that are read to explain an end.
const OUTPUT_LINES: usize = 200;

/// A child process; nothing runs between stop and start.
#[derive(Debug)]
pub(crate) struct Process {
    pub(super) command: CommandLine,
    pub(super) running: Option<Running>,
    guard: Arc<Guard>,
}

impl Process {
    /// Starts the command, whose directory is the home of the node.
    pub(super) fn spawn(command: CommandLine, guard: &Arc<Guard>) -> Result<Self> {
        Ok(Self { running: Some(command.spawn(guard)?), command, guard: guard.clone() })
    }
}

impl Runtime for Process {
    fn lacks(&self, _: Capability) -> Option<&'static str> {
        None
    }

    fn start(&mut self) -> Done<'_> {
        Box::pin(async move {
            ensure!(self.running.is_none(), "the node is already running");
            self.running = Some(self.command.spawn(&self.guard)?);
            Ok(())
        })
    }

    fn kill(&mut self) -> Done<'_> {
        if let Some(mut running) = self.running.take() {
            running.kill();
            self.guard.forget(running.pid());
        }
        ready(Ok(())).boxed()
    }

    fn stop(&mut self) -> Done<'_> {
        Box::pin(async move {
            if let Some(mut running) = self.running.take() {
                process::end_all(&mut [&mut running]).await;
                self.guard.forget(running.pid());
            }
            Ok(())
        })
    }

    fn set_paused(&mut self, is_paused: bool) -> Done<'_> {
        Box::pin(async move {
            let running = self.running.as_mut().context("the node is not running")?;
            running.signal(if is_paused { Signal::STOP } else { Signal::CONT });
            let deadline = Instant::now() + FREEZE_TIMEOUT;
            while is_paused && !running.is_frozen() && Instant::now() < deadline {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            Ok(())
        })
    }

    fn write_members<'a>(&'a self, lines: &'a str) -> Done<'a> {
        ready(write_lines(&self.command.dir, lines)).boxed()
    }

    fn ended(&mut self) -> BoxFuture<'_, Option<String>> {
        ready(self.running.as_mut().and_then(Running::ended).map(|status| status.to_string())).boxed()
    }

    fn output(&self) -> BoxFuture<'_, String> {
        ready(process::tail(&self.command.output, OUTPUT_LINES)).boxed()
    }

    fn keep_logs<'a>(&'a self, dest: &'a Path) -> Done<'a> {
        let keep = |part| copy_tree(&self.command.dir.join(part), &dest.join(part));
        ready(["logs", "conf"].into_iter().try_for_each(keep).map_err(Into::into)).boxed()
    }

    fn pid(&self) -> Option<u32> {
        self.running.as_ref().map(Running::pid)
    }

    fn as_process(&mut self) -> Option<&mut Process> {
        Some(self)
    }
}

/// Copies files and directories. A missing source copies as nothing, and so do files that disappear meanwhile, such as
/// rotated logs.
pub(super) fn copy_tree(from: &Path, to: &Path) -> std::io::Result<()> {
    if !from.is_dir() {
        return Ok(());
    }
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let target = to.join(entry.file_name());
        let copied = if kind.is_dir() {
            copy_tree(&entry.path(), &target)
        } else if kind.is_file() {
            std::fs::copy(entry.path(), target).map(drop)
        } else {
            Ok(())
        };
        if entry.path().exists() {
            copied?;
        }
    }
    Ok(())
}
