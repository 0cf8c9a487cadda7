//! The phases of a node ([`tandem_cluster::phase`]), in an order that no client notices.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::BoxFuture;
use tandem_cluster::phase::Phase;
use tokio::time::{Instant, sleep_until};

use super::Node;

impl Node {
    /// Takes this node's share of the services as soon as it has the data of the cluster.
    pub(crate) fn serve_when_up(&self) {
        let (status, reporter) = (Arc::clone(&self.status), self.reporter.clone());
        let has_joined = Arc::clone(&self.has_joined);
        self.tasks.spawn("joining", async move {
            status.wait_up().await;
            reporter.enter(Phase::Serving).await;
            has_joined.store(true, Ordering::Relaxed);
        });
    }

    /// Whether this node was asked to stop.
    pub fn is_leaving(&self) -> bool {
        self.members.phase() == Phase::Leaving
    }

    /// Turns unready, and hands services and leadership over. Returns when load balancers have had the time of
    /// `tandem.shutdown-delay-secs` to notice. Clients are served all the while.
    pub fn leave(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let end = Instant::now() + self.settings.shutdown_delay;
            self.reporter.enter(Phase::Leaving).await;
            if let Some(raft) = self.raft() {
                raft.hand_over().await;
            }
            self.distro.flush().await;
            sleep_until(end).await;
        })
    }

    /// Sends the last changes, and leaves the voters. Call it after the last request was served.
    pub fn resign(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.distro.flush().await;
            self.replication.take_leave().await;
            if let Some(raft) = self.raft() {
                raft.resign().await;
            }
        })
    }
}
