//! Large requests are read one after the other, so that a processor is always left for heartbeats.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use tandem_common::tasks;
use tokio::sync::Semaphore;

/// A request with more bytes than this in its query and body is large. Smaller ones are read within a few milliseconds.
const SMALL_BYTES_MAX: usize = 64 * 1024;
/// Large archives and backups at a time. Each archive may take its size on disk.
const TRANSFERS_MAX: usize = 4;

/// Whether a request of this size is read apart from the others.
pub fn is_large(bytes: usize) -> bool {
    bytes > SMALL_BYTES_MAX
}

/// The turns of large requests. Those of clients and members do not wait for each other.
#[derive(Debug)]
pub struct LargeRequests {
    /// Held while a large request of a client is read.
    pub clients: Semaphore,
    /// Held while a large request of a member is read.
    pub members: Semaphore,
    /// Held while a large archive or a backup is transferred.
    pub transfers: Arc<Semaphore>,
}

impl Default for LargeRequests {
    fn default() -> Self {
        LargeRequests {
            clients: Semaphore::new(1),
            members: Semaphore::new(1),
            transfers: Arc::new(Semaphore::new(TRANSFERS_MAX)),
        }
    }
}

impl LargeRequests {
    /// Completes `work`, which reads and answers a request of this many bytes.
    ///
    /// The turn ends when the work waits for something, usually for another node: by then, the request is read.
    pub async fn handle<T>(&self, bytes: usize, is_member: bool, mut work: Pin<&mut impl Future<Output = T>>) -> T {
        if is_large(bytes) {
            let turns = if is_member { &self.members } else { &self.clients };
            let _turn = turns.acquire().await;
            if let Poll::Ready(answer) = tasks::apart(async { futures::poll!(work.as_mut()) }).await {
                return answer;
            }
        }
        work.await
    }
}
