//! Creates unnamed namespaces. A thread creates a namespace for itself, and a file descriptor keeps it alive. The
//! namespace ends with its last process and descriptor, so none is left behind.
//!
//! Threads and processes inherit the network namespace of the thread that starts them. To start something in a
//! namespace, a thread enters it first.

use std::fs::File;
use std::future::Future;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use nix::sched::{CloneFlags, setns, unshare};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tun_rs::{DeviceBuilder, SyncDevice};

use super::netlink;

/// Name of the device in a node's namespace. In the harness' own namespace, a number follows.
const DEVICE: &str = "tandem";

/// Maximum size of a packet in bytes, like Ethernet with jumbo frames. The size is small enough for realistic effects
/// of packet loss and slow links, and large enough to send a snapshot of 10,000 instances in a few hundred packets.
const MTU: u16 = 9000;

/// Number of packets that a device holds while the switch is not scheduled. The kernel's default of 500 overflows in a
/// burst.
const DEVICE_QUEUE: u32 = 10_000;

/// Prefix length of the network with all endpoints, in bits.
const PREFIX: u8 = 24;

/// Prefix length of an address without a network.
const SINGLE_HOST: u8 = 32;

/// The namespaces of one node.
#[derive(Debug)]
pub(crate) struct Namespace {
    net: File,
    /// Index of the device to the switch.
    device: u32,
    mounts: Option<File>,
}

impl Namespace {
    /// Creates a network namespace with a loopback device and a device to the switch.
    pub(super) fn with_device(address: Ipv4Addr) -> anyhow::Result<(Self, SyncDevice)> {
        in_thread(|| {
            unshare(CloneFlags::CLONE_NEWNET).context("cannot create a network namespace")?;
            netlink::set_up(netlink::LOOPBACK)?;
            let device = open_device(DEVICE, &[address])?;
            Ok((Self { net: own("net")?, device: device.if_index()?, mounts: None }, device))
        })?
    }

    /// Makes `new` the address from which the node connects. It still accepts connections at `old`.
    pub(super) fn change_address(&self, old: Ipv4Addr, new: Ipv4Addr) -> anyhow::Result<()> {
        self.within(|| {
            netlink::remove_address(self.device, old, PREFIX)?;
            netlink::add_address(self.device, new, PREFIX)?;
            netlink::add_address(self.device, old, SINGLE_HOST)
        })?
    }

    /// Adds a mount namespace. `mount` runs inside of it, and its changes are invisible outside.
    pub(crate) fn with_mounts(self, mount: impl FnOnce() -> anyhow::Result<()> + Send) -> anyhow::Result<Self> {
        let mounts = in_thread(|| {
            unshare(CloneFlags::CLONE_NEWNS).context("cannot create a mount namespace")?;
            let private = rustix::mount::MountPropagationFlags::PRIVATE | rustix::mount::MountPropagationFlags::REC;
            rustix::mount::mount_change("/", private).context("cannot make the mounts private to the namespace")?;
            mount()?;
            own("mnt")
        })??;
        Ok(Self { mounts: Some(mounts), ..self })
    }

    /// Runs `work` in a thread inside the namespaces. Processes that `work` starts are inside as well.
    pub(crate) fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> anyhow::Result<T> {
        in_thread(|| {
            setns(self.net.as_fd(), CloneFlags::CLONE_NEWNET).context("cannot enter a network namespace")?;
            if let Some(mounts) = &self.mounts {
                // Threads share their working directory, and the kernel refuses to move a thread that does.
                unshare(CloneFlags::CLONE_FS).context("cannot unshare the working directory")?;
                setns(mounts.as_fd(), CloneFlags::CLONE_NEWNS).context("cannot enter a mount namespace")?;
            }
            Ok(work())
        })?
    }
}

/// Opens the calling thread's namespace of the given kind.
fn own(kind: &str) -> anyhow::Result<File> {
    let path = PathBuf::from("/proc/thread-self/ns").join(kind);
    File::open(&path).with_context(|| format!("cannot open {}", path.display()))
}

/// Creates a non-blocking device in the calling thread's namespace, ready for use. Connections come from its first address.
pub(super) fn open_device(name: &str, addresses: &[Ipv4Addr]) -> anyhow::Result<SyncDevice> {
    let device = DeviceBuilder::new()
        .name(name)
        .mtu(MTU)
        .build_sync()
        .context("cannot create a network device from /dev/net/tun")?;
    device.set_nonblocking(true).context("cannot make a network device non-blocking")?;
    let index = device.if_index().context("a network device without index")?;
    netlink::set_up(index)?;
    netlink::lengthen_queue(index, DEVICE_QUEUE)?;
    for address in addresses {
        netlink::add_address(index, *address, PREFIX)?;
    }
    Ok(device)
}

/// Runs `work` in a temporary thread, so that no other code ever runs in its namespaces.
fn in_thread<T: Send>(work: impl FnOnce() -> T + Send) -> anyhow::Result<T> {
    std::thread::scope(|scope| scope.spawn(work).join()).map_err(|_| anyhow!("a thread in a namespace panicked"))
}

/// Whether the calling thread has a different network namespace than the process.
pub(super) fn is_apart() -> bool {
    let namespace = |of: &str| std::fs::read_link(Path::new("/proc").join(of).join("ns/net")).ok();
    matches!((namespace("self"), namespace("thread-self")), (Some(all), Some(own)) if all != own)
}

// === the harness' own side ===

/// Proof that the holder is in a network namespace from which clusters with their own network are reachable.
#[derive(Debug, Clone)]
pub struct ClientSide {
    outside: Handle,
}

impl ClientSide {
    /// Runs `work` in the normal network of the machine, for downloads and builds.
    pub(crate) async fn outside<T: Send + 'static>(
        &self,
        work: impl Future<Output = anyhow::Result<T>> + Send + 'static,
    ) -> anyhow::Result<T> {
        self.outside.spawn(work).await.context("work outside of the namespace panicked")?
    }
}

/// Runs `work` on a separate runtime whose threads are in a new network namespace. Connections that `work` opens reach
/// only clusters that are launched there.
///
/// # Errors
/// When namespaces cannot be created here (see [`super::check`]), and errors of `work`.
pub async fn inside<T, F>(work: impl FnOnce(ClientSide) -> F + Send + 'static) -> anyhow::Result<T>
where
    T: Send + 'static,
    F: Future<Output = anyhow::Result<T>>,
{
    let side = ClientSide { outside: Handle::current() };
    let (done, result) = oneshot::channel();
    std::thread::Builder::new().name("client-side".to_owned()).spawn(move || {
        let _ = done.send(run_inside(side, work));
    })?;
    result.await.context("the thread of the client side panicked")?
}

fn run_inside<T, F>(side: ClientSide, work: impl FnOnce(ClientSide) -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    unshare(CloneFlags::CLONE_NEWNET).context("cannot create a network namespace")?;
    netlink::set_up(netlink::LOOPBACK)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let result = runtime.block_on(work(side));
    runtime.shutdown_background();
    result
}
