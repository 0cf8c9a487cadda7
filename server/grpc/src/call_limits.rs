//! Limits the memory that the open calls of one connection use. A connection can have hundreds of calls at once.
//!
//! A connection may always have a few calls open, so that no other client can starve it. Each further open call takes a
//! share of the node's budget for request bodies, until the client has read the response.
//!
//! The library `h2` keeps the memory for the largest number of calls that a connection has ever had at once. So a connection
//! with many calls counts as several connections against its address's limit, until it ends.

use std::sync::Arc;

use tandem_common::budget::Share;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::client::Client;

/// The maximum number of open calls of a connection. Each call is one HTTP/2 stream.
pub(crate) const STREAMS_MAX: u32 = 256;
/// The number of open calls of a connection that need no share of the budget.
const FREE_CALLS: usize = 4;
/// This many calls take as much memory in `h2` as a connection.
const CALLS_PER_CONNECTION: usize = 32;

/// Counts and admits the calls of one connection.
pub(crate) struct CallLimits {
    free: Arc<Semaphore>,
    /// Every open call holds a clone, so the reference count is the number of open calls plus one.
    open: Arc<()>,
    /// The calls of the current burst, plus those that were open when the burst began. A burst ends when the connection has no
    /// further call to accept. Refused calls count too, because `h2` has allocated memory for them already.
    calls_in_burst: usize,
    /// The additional connections that this connection counts as.
    extra_connections: Share,
}

/// The right of one call to use memory. Dropping it returns that memory.
pub(crate) struct CallPermit {
    _free: Option<OwnedSemaphorePermit>,
    _share: Share,
    _open: Arc<()>,
}

impl CallLimits {
    pub(crate) fn new(client: &Client) -> Self {
        // This share starts empty.
        let extra_connections = client.node.budgets.connections.open(client.asker);
        CallLimits {
            free: Arc::new(Semaphore::new(FREE_CALLS)),
            open: Arc::default(),
            calls_in_burst: 0,
            extra_connections,
        }
    }

    /// Counts a new call, and charges the additional connections that it causes. Call this before [`CallLimits::admit`].
    ///
    /// Returns false if the connection must end, because its address is over its limit of connections.
    pub(crate) fn charge_call(&mut self, begins_burst: bool) -> bool {
        // The reference count includes this struct's own reference, which stands for the new call.
        self.calls_in_burst = if begins_burst { Arc::strong_count(&self.open) } else { self.calls_in_burst + 1 };
        let extra = self.calls_in_burst.min(STREAMS_MAX as usize) / CALLS_PER_CONNECTION;
        self.extra_connections.grow(extra.saturating_sub(self.extra_connections.amount()))
    }

    /// Admits another call. Returns `None` if no memory is left for it.
    pub(crate) fn admit(&self, client: &Client) -> Option<CallPermit> {
        let free = Arc::clone(&self.free).try_acquire_owned().ok();
        // A call is charged as much as a small message may take. A share of no bytes is always granted.
        let bytes = if free.is_some() { 0 } else { client.node.settings.limits.small_bytes };
        Some(CallPermit {
            _free: free,
            _share: client.node.budgets.bodies.take(client.asker, bytes)?,
            _open: Arc::clone(&self.open),
        })
    }
}
