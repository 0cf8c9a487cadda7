//! Data folders of nodes in network namespaces. Each is a separate file system in memory, so it can be full or
//! read-only for one node. It is visible only in the namespace of its node.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags, mount as mount_file_system, mount_bind, mount_remount, unmount};

use super::{Proof, list, own_network};
use crate::Cluster;

/// Size of a data folder in bytes. The file system uses memory only for its contents. Nacos 2.x reserves space for the
/// log of each of its Raft groups, and more than 512 MiB in all after restarts.
const DATA_BYTES: u64 = 4 << 30;

/// Errors of writes to a full and to a read-only folder.
pub(super) const FULL: Errno = Errno::NOSPC;
pub(super) const READ_ONLY: Errno = Errno::ROFS;

/// Name of the file for test writes.
const PROBE: &str = ".tandem-probe";

/// Size of a test write in bytes, larger than the free rest of a used block.
const PROBE_BYTES: usize = 64 << 10;

/// Maximum number of attempts to shrink a folder. An attempt fails when the node writes more than the new size
/// meanwhile.
const FILL_TRIES: usize = 100;

/// Mounts a new file system at the existing folder `data`, in the calling thread's mount namespace.
pub fn mount(data: &Path) -> anyhow::Result<()> {
    let options = c_string(&format!("size={DATA_BYTES}"))?;
    mount_file_system("tandem", data, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, options.as_c_str())
        .with_context(|| format!("cannot mount a file system at {}", data.display()))?;
    // Shared memory gets its own file system as well, so that the leftovers of a killed process end with the namespace.
    let shared = Path::new("/dev/shm");
    if shared.is_dir() {
        mount_file_system("tandem", shared, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, None)
            .context("cannot mount a file system at /dev/shm")?;
    }
    Ok(())
}

fn c_string(text: &str) -> anyhow::Result<std::ffi::CString> {
    std::ffi::CString::new(text).context("options of a mount")
}

/// The data folder of a node.
fn data_of(cluster: &Cluster, node: usize) -> anyhow::Result<PathBuf> {
    let home = cluster.node(node)?.logs.as_deref().and_then(Path::parent);
    Ok(home.context("the node has no directory")?.join("data"))
}

/// Runs `work` on a node's data folder, in the namespace of the node.
fn within<T: Send>(
    cluster: &Cluster,
    node: usize,
    work: impl FnOnce(&Path) -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    let data = data_of(cluster, node)?;
    let namespace = own_network(cluster)?.namespace(node).context("the node has no network namespace")?;
    namespace.within(|| work(&data))?.with_context(|| format!("the data directory of node {node}"))
}

/// Runs `work` on the data folders of several nodes.
pub(super) fn each(
    cluster: &Cluster,
    nodes: &[usize],
    work: impl Fn(&Path) -> anyhow::Result<()> + Send + Sync,
) -> anyhow::Result<()> {
    nodes.iter().try_for_each(|node| within(cluster, *node, &work))
}

/// Shrinks the file system to the size of its contents.
pub(super) fn fill(data: &Path) -> anyhow::Result<()> {
    for _ in 0..FILL_TRIES {
        let now = statvfs(data).context("cannot read the disk usage")?;
        // A size of 0 would mean no limit.
        let used = now.f_blocks.saturating_sub(now.f_bfree).max(1) * now.f_frsize;
        match resize(data, used) {
            Err(Errno::INVAL) => {}
            other => return other.context("cannot make the file system smaller"),
        }
    }
    bail!("the node writes faster than the file system can be made smaller")
}

fn resize(data: &Path, bytes: u64) -> Result<(), Errno> {
    let options = std::ffi::CString::new(format!("size={bytes}")).map_err(|_| Errno::INVAL)?;
    mount_remount(data, MountFlags::NOSUID | MountFlags::NODEV, options.as_c_str())
}

/// Covers the folder with a read-only view of itself. The whole file system cannot become read-only while a file in it
/// is open for writing.
pub(super) fn make_read_only(data: &Path) -> anyhow::Result<()> {
    mount_bind(data, data).context("cannot mount the directory over itself")?;
    let flags = MountFlags::BIND | MountFlags::RDONLY | MountFlags::NOSUID | MountFlags::NODEV;
    mount_remount(data, flags, c"").context("cannot make the directory read-only")
}

/// Reverts all faults of a folder.
pub(super) fn heal(data: &Path) -> anyhow::Result<()> {
    while statvfs(data).context("cannot read the mount flags")?.f_flag.contains(StatVfsMountFlags::RDONLY) {
        unmount(data, UnmountFlags::DETACH).context("cannot unmount the directory")?;
    }
    resize(data, DATA_BYTES).context("cannot make the file system larger")
}

/// Empties the data folders of stopped nodes. Returns the number of removed files.
pub(super) fn wipe(cluster: &Cluster, nodes: &[usize]) -> anyhow::Result<usize> {
    let mut removed = 0;
    for node in nodes {
        if cluster.node(*node)?.pid.is_some() {
            bail!("cannot empty the data directory of node {node} while the node is running");
        }
        removed += within(cluster, *node, |data| {
            heal(data)?;
            let files = count(data).context("cannot read it")?;
            for entry in std::fs::read_dir(data).context("cannot read it")? {
                let path = entry?.path();
                let gone = if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
                gone.with_context(|| format!("cannot remove {}", path.display()))?;
            }
            Ok(files)
        })?;
    }
    Ok(removed)
}

/// Proves that the folders are empty. The number of removed files does not matter, because a node may have had none.
pub(super) fn are_empty(cluster: &Cluster, nodes: &[usize], removed: usize) -> Proof {
    let left: anyhow::Result<usize> =
        nodes.iter().map(|node| within(cluster, *node, |data| count(data).context("cannot read it"))).sum();
    match left {
        Ok(0) => Proof::new(true, format!("{removed} files removed, the data directory of {} is empty", list(nodes))),
        Ok(left) => Proof::new(false, format!("{left} files remain in the data directory of {}", list(nodes))),
        Err(error) => Proof::new(false, format!("{error:#}")),
    }
}

/// Number of files below a folder.
fn count(folder: &Path) -> io::Result<usize> {
    let mut files = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        files += if entry.file_type()?.is_dir() { count(&entry.path())? } else { 1 };
    }
    Ok(files)
}

/// Writes a test file and removes it.
fn probe(data: &Path) -> io::Result<()> {
    let path = data.join(PROBE);
    let written = std::fs::File::create(&path).and_then(|mut file| file.write_all(&[1; PROBE_BYTES]));
    let _ = std::fs::remove_file(&path);
    written
}

/// The result of a test write to each folder.
fn outcomes(cluster: &Cluster, nodes: &[usize]) -> anyhow::Result<Vec<io::Result<()>>> {
    nodes.iter().map(|node| within(cluster, *node, |data| Ok(probe(data)))).collect()
}

pub(super) fn refuses(cluster: &Cluster, nodes: &[usize], with: Errno) -> Proof {
    match outcomes(cluster, nodes) {
        Err(error) => Proof::new(false, format!("{error:#}")),
        Ok(outcomes) => {
            let expected = |outcome: &io::Result<()>| {
                outcome.as_ref().is_err_and(|error| error.raw_os_error() == Some(with.raw_os_error()))
            };
            if outcomes.iter().all(expected) {
                let error = io::Error::from_raw_os_error(with.raw_os_error());
                return Proof::new(true, format!("writing to the data directory of {} fails: {error}", list(nodes)));
            }
            Proof::new(false, format!("writing to the data directories of {} gave {outcomes:?}", list(nodes)))
        }
    }
}

pub(super) fn accepts(cluster: &Cluster, nodes: &[usize]) -> Proof {
    match outcomes(cluster, nodes) {
        Ok(outcomes) if outcomes.iter().all(Result::is_ok) => {
            Proof::new(true, format!("{PROBE_BYTES} bytes written to the data directory of {}", list(nodes)))
        }
        Ok(outcomes) => {
            Proof::new(false, format!("writing to the data directories of {} gave {outcomes:?}", list(nodes)))
        }
        Err(error) => Proof::new(false, format!("{error:#}")),
    }
}
