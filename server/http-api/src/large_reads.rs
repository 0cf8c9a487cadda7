//! Responses that contain all data of a node. Clients get them one at a time, because a few at once would delay all heartbeats.

use tandem_common::tasks;
use tokio::sync::Semaphore;

use crate::request::Request;

/// Waits until no other client gets such a response, and then does the work apart from other requests. Members do not wait.
pub(crate) async fn one_at_a_time<T>(large_reads: &Semaphore, request: &Request, work: impl Future<Output = T>) -> T {
    let _permit = if request.is_member { None } else { large_reads.acquire().await.ok() };
    tasks::apart(work).await
}
