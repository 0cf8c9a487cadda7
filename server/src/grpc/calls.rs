//! Limits the memory of open calls. One connection can have hundreds of them, each with a small message or answer.
//!
//! The first few calls of a connection are always admitted, so that no other client can starve it. Each further call takes
//! a share of the memory for bodies, until the client has read its answer.

use std::sync::Arc;

use tandem_common::budget::Share;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::client::Client;

/// Open calls of a connection that need no share.
const FREE_CALLS: usize = 4;

/// The open calls of one connection.
pub(super) struct Calls(Arc<Semaphore>);

/// The place of an open call, given back when dropped.
pub(super) struct Admission {
    _free: Option<OwnedSemaphorePermit>,
    _share: Share,
}

impl Calls {
    pub(super) fn new() -> Self {
        Calls(Arc::new(Semaphore::new(FREE_CALLS)))
    }

    /// Admits another call. `None` if no memory is left for it.
    pub(super) fn admit(&self, client: &Client) -> Option<Admission> {
        let free = Arc::clone(&self.0).try_acquire_owned().ok();
        let bytes = if free.is_some() { 0 } else { client.node.settings.limits.small_bytes };
        Some(Admission { _free: free, _share: client.node.budgets.bodies.take(client.asker, bytes)? })
    }
}
