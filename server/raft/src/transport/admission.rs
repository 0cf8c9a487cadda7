//! Admission to the raft port: who may call, and how many connections each address may have.
//!
//! Calls on this port change durable data, so only members may make them. Idle connections are closed before they fill
//! the port: a port scanner or a leaking health check must not lock out a member.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use crate::core::PeerId;

/// Maximum connections of one address. A member has one or two, and several members may share an address.
const OF_ADDRESS_MAX: usize = 64;
/// Maximum connections of all unknown addresses together. Some are needed, because a member that is being added calls
/// before it is in the list of this node.
const OF_STRANGERS_MAX: usize = 16;
/// Timeout for the beginning of HTTP/2.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// The client's preface and the head of its first frame. After that, pings detect dead connections.
const HANDSHAKE_BYTES: usize = 24 + 9;

/// The header with a proof of membership.
pub(super) const PROOF: &str = "tandem-proof";
/// The header with the id of the caller's cluster.
pub(super) const CLUSTER: &str = "tandem-cluster";

/// A connection, in plain text or with TLS.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Tells members from other callers.
pub trait Admission: Send + Sync {
    /// Whether calls from this address are admitted.
    fn admits(&self, address: IpAddr) -> bool;

    /// Whether a call is admitted, by its address and the proof that it carries.
    fn admits_call(&self, address: IpAddr, _proof: Option<&[u8]>) -> bool {
        self.admits(address)
    }

    /// Whether a call from the cluster with this id is admitted. `replicates` means that it brings entries or a snapshot.
    fn admits_cluster(&self, _cluster: &[u8], _replicates: bool) -> bool {
        true
    }

    /// Whether a peer that is not in the group yet may lead it.
    fn knows(&self, peer: &PeerId) -> bool;
}

/// Number of open connections by address. Those of unknown addresses are counted together, under `None`.
#[derive(Debug, Clone, Default)]
pub(super) struct Places(Arc<Mutex<HashMap<Option<IpAddr>, usize>>>);

/// A connection that counts until this is dropped.
#[derive(Debug)]
pub(super) struct Place {
    places: Places,
    of: Option<IpAddr>,
}

impl Places {
    /// Counts a connection. Returns `None` if the address has too many.
    pub(super) fn take(&self, address: IpAddr, is_member: bool) -> Option<Place> {
        let (of, max) = if is_member { (Some(address), OF_ADDRESS_MAX) } else { (None, OF_STRANGERS_MAX) };
        let mut open = self.0.lock();
        let count = open.entry(of).or_default();
        if *count >= max {
            return None;
        }
        *count += 1;
        Some(Place { places: self.clone(), of })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut open = self.places.0.lock();
        if let Some(count) = open.get_mut(&self.of) {
            *count -= 1;
            if *count == 0 {
                open.remove(&self.of);
            }
        }
    }
}

/// A connection that is closed after [`HANDSHAKE_MAX`] without a handshake.
pub(super) struct Admitted {
    stream: Box<dyn Duplex>,
    _place: Place,
    /// The timeout of the handshake, and the bytes that are still missing.
    handshake: Option<(Pin<Box<Sleep>>, usize)>,
}

impl Admitted {
    pub(super) fn new(stream: Box<dyn Duplex>, place: Place) -> Self {
        Admitted { stream, _place: place, handshake: Some((Box::pin(sleep(HANDSHAKE_MAX)), HANDSHAKE_BYTES)) }
    }
}

impl AsyncRead for Admitted {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        let read = Pin::new(&mut this.stream).poll_read(cx, buf);
        if let Some((due, missing)) = &mut this.handshake {
            *missing = missing.saturating_sub(buf.filled().len() - before);
            if *missing == 0 {
                this.handshake = None;
            } else if due.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the handshake timed out")));
            }
        }
        read
    }
}

impl AsyncWrite for Admitted {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
