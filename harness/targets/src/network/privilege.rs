//! Checks whether this process may create namespaces, and lets unprivileged processes do so.

use std::path::Path;
use std::sync::OnceLock;

use anyhow::Context;
use nix::sched::{CloneFlags, unshare};
use procfs::process::Process;
use rustix::process::{getgid, getuid};

use super::Endpoint;
use super::namespace::Namespace;

/// Environment variable for machines that must support namespaces. With `1`, missing support is an error instead of a
/// skip.
pub const REQUIRE_VARIABLE: &str = "TANDEM_REQUIRE_NAMESPACES";

/// Instructions for enabling namespaces.
const HOW: &str = "network and disk faults need the device /dev/net/tun, and either root or a kernel that lets users \
    create user namespaces (sysctl user.max_user_namespaces above 0, kernel.apparmor_restrict_unprivileged_userns=0)";

/// Bits of the kernel's capability sets.
const CAP_NET_ADMIN: u32 = 12;
const CAP_SYS_ADMIN: u32 = 21;

/// Whether clusters with their own network can be launched here. The first call creates a namespace with all necessary
/// parts as a test; later calls return the same result.
///
/// # Errors
/// A sentence with the requirements and the missing part.
pub fn check() -> Result<(), String> {
    static FOUND: OnceLock<Result<(), String>> = OnceLock::new();
    FOUND.get_or_init(|| try_out().map_err(|error| format!("{HOW}; on this machine: {error:#}"))).clone()
}

fn try_out() -> anyhow::Result<()> {
    let (namespace, _device) = Namespace::with_device(super::address(0, Endpoint::Node(0)))?;
    namespace.with_mounts(|| Ok(())).map(drop)
}

/// Lets an unprivileged process create namespaces: the process becomes the owner of a user namespace and keeps its user
/// id. A privileged process stays unchanged. Call this function while the process has a single thread. If it fails,
/// [`check`] reports the reason.
pub fn enter_user_namespace() {
    if !is_privileged()
        && let Err(error) = try_to_enter()
    {
        tracing::debug!("no user namespace: {error:#}");
    }
}

fn try_to_enter() -> anyhow::Result<()> {
    let (user, group) = (getuid().as_raw(), getgid().as_raw());
    unshare(CloneFlags::CLONE_NEWUSER)?;
    let write = |file: &str, text: String| {
        let path = Path::new("/proc/self").join(file);
        std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))
    };
    write("uid_map", format!("{user} {user} 1"))?;
    // Otherwise, the kernel refuses a mapping of groups from an unprivileged user.
    write("setgroups", "deny".to_owned())?;
    write("gid_map", format!("{group} {group} 1"))
}

fn is_privileged() -> bool {
    let capabilities = Process::myself().and_then(|process| process.status()).map_or(0, |status| status.capeff);
    [CAP_NET_ADMIN, CAP_SYS_ADMIN].iter().all(|bit| capabilities & (1 << bit) != 0)
}
