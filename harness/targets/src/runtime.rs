//! Where a node runs, as one interface. Which server it is ([`NodeKind`](super::NodeKind)) does not matter here.
//!
//! | runtime | stop and start | pause | edit the member list | replace the server |
//! |---|---|---|---|---|
//! | process (`local`) | yes | yes | yes | yes |
//! | container (`docker`) | yes | yes | yes | yes |
//! | pod (`kubernetes`) | yes | yes | no | no |
//! | [`Remote`] | no | no | no | no |

use std::fmt;
use std::path::Path;

use anyhow::{Result, anyhow};
use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};

use super::local::Process;
use super::{NOT_OURS, procfs};

/// Something that not every runtime can do with a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capability {
    /// Kill, stop, start, pause and resume it.
    Control,
    /// Change its member list while it runs.
    EditMembers,
    /// Put another server at its address.
    Replace,
}

/// One life of a node, from a start to its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Identity {
    /// Id and start time of a process of this machine.
    Process(u32, u64),
    /// Name of a pod. No name is used twice.
    Pod(String),
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process(pid, _) => write!(f, "process {pid}"),
            Self::Pod(name) => write!(f, "pod {name}"),
        }
    }
}

/// The result of an operation on a node.
pub(crate) type Done<'a> = BoxFuture<'a, Result<()>>;

/// Runs one node. The node keeps its address and its data from one start to the next. The provided methods suit a
/// server that is a process of this machine.
pub(crate) trait Runtime: fmt::Debug + Send + Sync {
    /// Why the runtime lacks a capability, as the rest of a sentence about the node; `None` if it has it.
    fn lacks(&self, capability: Capability) -> Option<&'static str>;

    /// Starts a stopped or killed node, without waiting until it is usable.
    fn start(&mut self) -> Done<'_>;

    /// Sends SIGKILL.
    fn kill(&mut self) -> Done<'_>;

    /// Sends SIGTERM, and SIGKILL after the grace time.
    fn stop(&mut self) -> Done<'_>;

    /// Freezes the node, or lets it go on. Its sockets stay open.
    fn set_paused(&mut self, is_paused: bool) -> Done<'_>;

    /// Replaces the content of `cluster.conf`.
    fn write_members<'a>(&'a self, lines: &'a str) -> Done<'a>;

    /// How the node ended, if it did so by itself.
    fn ended(&mut self) -> BoxFuture<'_, Option<String>>;

    /// The standard output and error so far, or their end.
    fn output(&self) -> BoxFuture<'_, String>;

    /// Copies the logs into the folder `dest`.
    fn keep_logs<'a>(&'a self, dest: &'a Path) -> Done<'a>;

    /// Removes what belongs to this node alone.
    fn remove(self: Box<Self>) -> Done<'static> {
        ready(Ok(())).boxed()
    }

    /// Id of the node's first process, if it runs on this machine.
    fn pid(&self) -> Option<u32>;

    /// Id of the process whose CPU time and memory are those of the server.
    fn server_pid(&self) -> Option<u32> {
        self.pid()
    }

    /// The present life; `None` while the node is stopped.
    fn identity(&self) -> Option<Identity> {
        self.pid().and_then(|pid| Some(Identity::Process(pid, procfs::start_time(pid)?)))
    }

    /// Whether a life is known to be over.
    fn is_gone<'a>(&'a self, identity: &'a Identity) -> BoxFuture<'a, bool> {
        ready(matches!(identity, Identity::Process(pid, started) if !procfs::is_alive(*pid, *started))).boxed()
    }

    /// Whether the kernel has stopped the server; `None` if that is unknown.
    fn is_frozen(&self) -> BoxFuture<'_, Option<bool>> {
        ready(self.pid().and_then(procfs::state).map(|state| state == 'T')).boxed()
    }

    /// CPU time of the present life in seconds; `None` if no server runs.
    fn cpu_seconds(&self) -> BoxFuture<'_, Option<f64>> {
        ready(self.server_pid().and_then(procfs::cpu_seconds)).boxed()
    }

    /// The child process, for upgrades, thread dumps and destructors.
    fn as_process(&mut self) -> Option<&mut Process> {
        None
    }
}

/// An operation that is refused, with the rest of a sentence about the node.
pub(super) fn refused(why: &'static str) -> Done<'static> {
    ready(Err(anyhow!("the node {why}"))).boxed()
}

/// A server that the harness did not start.
#[derive(Debug)]
pub(super) struct Remote;

impl Runtime for Remote {
    fn lacks(&self, _: Capability) -> Option<&'static str> {
        Some("was not started by this harness")
    }

    fn start(&mut self) -> Done<'_> {
        refused(NOT_OURS)
    }

    fn kill(&mut self) -> Done<'_> {
        refused(NOT_OURS)
    }

    fn stop(&mut self) -> Done<'_> {
        refused(NOT_OURS)
    }

    fn set_paused(&mut self, _: bool) -> Done<'_> {
        refused(NOT_OURS)
    }

    fn write_members<'a>(&'a self, _: &'a str) -> Done<'a> {
        refused("was not started by this harness, so its member list cannot be changed")
    }

    fn ended(&mut self) -> BoxFuture<'_, Option<String>> {
        ready(None).boxed()
    }

    fn output(&self) -> BoxFuture<'_, String> {
        ready(String::new()).boxed()
    }

    fn keep_logs<'a>(&'a self, _: &'a Path) -> Done<'a> {
        ready(Ok(())).boxed()
    }

    fn pid(&self) -> Option<u32> {
        None
    }
}
