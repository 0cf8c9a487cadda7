//! Limits the memory of open calls. One connection can have hundreds of them, each with a small message or answer.
//!
//! The first few calls of a connection are always admitted, so that no other client can starve it. Each further call takes
//! a share of the memory for bodies, until the client has read its answer.
//!
//! `h2` keeps the memory for the most calls that a connection ever had at once. A connection with many calls therefore counts
//! as several connections until it ends.

use std::sync::Arc;

use tandem_common::budget::Share;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::client::Client;

/// Maximum number of simultaneous requests of a client.
pub(crate) const STREAMS_MAX: u32 = 256;
/// Open calls of a connection that need no share.
const FREE_CALLS: usize = 4;
/// This many calls take as much memory in `h2` as a connection.
const CALLS_PER_CONNECTION: usize = 32;

/// The open calls of one connection.
pub(crate) struct CallLimits {
    free: Arc<Semaphore>,
    /// Every open call holds a clone.
    open: Arc<()>,
    /// Calls of the current burst, including refused ones, and those that were open when it began.
    at_once: usize,
    extra_connections: Share,
}

/// The place of an open call, given back when dropped.
pub(crate) struct CallPermit {
    _free: Option<OwnedSemaphorePermit>,
    _share: Share,
    _open: Arc<()>,
}

impl CallLimits {
    pub(crate) fn new(client: &Client) -> Self {
        let extra_connections = client.node.budgets.connections.open(client.asker);
        CallLimits { free: Arc::new(Semaphore::new(FREE_CALLS)), open: Arc::default(), at_once: 0, extra_connections }
    }

    /// Counts a new call. Returns false if the connection must end, because its address has too many.
    pub(crate) fn count(&mut self, begins_burst: bool) -> bool {
        self.at_once = if begins_burst { Arc::strong_count(&self.open) } else { self.at_once + 1 };
        let extra = self.at_once.min(STREAMS_MAX as usize) / CALLS_PER_CONNECTION;
        self.extra_connections.grow(extra.saturating_sub(self.extra_connections.amount()))
    }

    /// Admits another call. `None` if no memory is left for it.
    pub(crate) fn admit(&self, client: &Client) -> Option<CallPermit> {
        let free = Arc::clone(&self.free).try_acquire_owned().ok();
        let bytes = if free.is_some() { 0 } else { client.node.settings.limits.small_bytes };
        Some(CallPermit {
            _free: free,
            _share: client.node.budgets.bodies.take(client.asker, bytes)?,
            _open: Arc::clone(&self.open),
        })
    }
}
